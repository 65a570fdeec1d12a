/** The demo shop in this process, lived through for a few seconds and come to rest: what a judge finds nothing wrong with. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Healed } from '../../campaign/after-healing.ts'
import type { Judged } from '../../campaign/judge.ts'
import { openWorld, signingSecret } from '../../campaign/world.ts'
import { createHookledger, partsOf } from '../../src/hookledger.ts'
import { createDatabase } from '../../src/base/postgres/connection/pool.ts'
import { openCarts } from '../../demo/simulation/ticket-lives.ts'
import { runSimulation } from '../../demo/simulation/run-simulation.ts'
import { freePort } from '../support/free-port.ts'
import { createTestDatabase } from '../support/test-database.ts'

/** A shop at rest. */
export interface ShopAtRest {
  readonly healed: Healed
  /** What there is to judge, on a copy of its database that this statement changed. */
  tampered(statement: string): Promise<Judged & { close(): Promise<void> }>
  close(): Promise<void>
}

const members = (['receive-1', 'work-1', 'gather-1', 'dispatch-1', 'reconcile-1'] as const).map(
  (name) => ({ name, pid: process.pid }),
)

/** Lives one. Its configuration is read when it is first imported, so this comes before anything else of the shop. */
export async function liveToRest(): Promise<ShopAtRest> {
  const directory = mkdtempSync(join(tmpdir(), 'hookledger-at-rest-'))
  const world = await openWorld('judge', directory)
  process.env['STRIPE_API_BASE'] = world.providerUrl
  process.env['STRIPE_WEBHOOK_SECRET'] = signingSecret
  process.env['SHOP_EMAIL_URL'] = world.mailUrl
  process.env['CAMPAIGN_COMMITS'] = world.commitsFile
  const { hookledger: configured, setup } = await import('../../examples/demo/hookledger.config.ts')
  const { prepareBuyers, spendDuring } = await import('../../campaign/buyers.ts')
  const { runMembers } = await import('../../campaign/members.ts')
  const { enrollPayers } = await import('../../campaign/payers.ts')
  const { enrollSales, openSales } = await import('../../campaign/sales.ts')
  const { campaignOptions } = await import('../../campaign/shop-options.ts')
  const { startRole } = await import('../../campaign/role.ts')
  const { roleOf } = await import('../../campaign/schedule.ts')
  const { prepare } = await import('../across/infrastructure/support/shop-on.ts')
  const { handledTypes, restOf } = await import('../../campaign/shop.ts')

  const database = await createTestDatabase()
  await prepare(database.url)
  const pool = database.pool()
  await setup(pool)
  const sales = await openSales(pool)
  const buyers = prepareBuyers(world.double, 10)
  const options = campaignOptions(partsOf(configured).options, {
    databaseUrl: database.url,
    mutant: null,
    isUpgraded: true,
  })
  const product = createHookledger(options)
  const port = await freePort()
  const hearts = members.map(({ name }) => partsOf(product).heartbeat([roleOf(name)]))
  const ends: (() => Promise<unknown>)[] = []
  for (const { name } of members)
    ends.push(await startRole(product, { role: roleOf(name), port, mutant: null }))
  const traffic = {
    pool,
    double: world.double,
    sender: world.deliverTo(port),
    seed: 'judge',
    spreadMs: 3000,
  }
  const caller = { ...traffic, port, until: performance.now() + 180_000 }
  await Promise.all([enrollPayers(buyers.payers, caller), enrollSales(sales, caller)])
  const carts = await openCarts(createDatabase(pool, 'hookledger'), 10)
  const living = runSimulation({
    ...traffic,
    orders: 30,
    carts,
    organizations: 3,
    buyers: buyers.subjects,
  })
  const [result] = await Promise.all([
    spendDuring(living, port, buyers, traffic.spreadMs),
    runMembers(buyers.members, buyers.payers, sales, {
      ...traffic,
      port,
      until: performance.now() + 180_000,
    }),
  ])
  const healed: Healed = { at: Date.now(), fleet: { members, absent: [] } }
  for (const heart of hearts) heart.start()
  const judged = { world, result, buyers, carts, sales, handled: handledTypes() }
  const rested = await restOf(
    { ...judged, pool, db: createDatabase(pool, 'hookledger') },
    180_000,
    healed,
  )
  if (rested === null) {
    const { notDoneSince } = await import('../../campaign/after-healing.ts')
    const { judge } = await import('../../campaign/judge.ts')
    const all = { ...judged, pool, db: createDatabase(pool, 'hookledger') }
    const found = [...(await judge(all, true)), ...(await notDoneSince(healed, all))]
    throw new Error(`the shop did not come to rest: ${JSON.stringify(found)}`)
  }
  // hearts that are stopped take their rows with them, and the copies need those
  await pool.query('create table public.heard as select * from hookledger.processes')
  await Promise.all(hearts.map((heart) => heart.stop()))
  await Promise.all(ends.map((end) => end()))
  await product.stop()
  await partsOf(product).close()
  await pool.query('insert into hookledger.processes select * from public.heard')
  await pool.end()
  return {
    healed,
    async tampered(statement) {
      const copy = await createTestDatabase({ from: database.name })
      const copied = copy.pool({ options: '-c search_path=hookledger,public' })
      await copied.query(
        `set session_replication_role = replica; ${statement}; set session_replication_role = origin`,
      )
      return { ...judged, pool: copied, db: createDatabase(copied, 'hookledger'), close: copy.drop }
    },
    async close() {
      await world.close()
      await database.drop()
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
