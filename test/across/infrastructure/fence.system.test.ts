// @module-tag infrastructure
/**
 * A database that comes back without commits that were confirmed, in the three ways in which that happens. Each time
 * events are really lost that their sender was told were kept; the fence says so, and the provider's records bring them back.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import type { SimulationResult } from '../../../demo/simulation/simulation-report.ts'
import { missing } from '../../../campaign/judge.ts'
import { openAddress, type Address } from './support/address.ts'
import { lostOn, together } from './support/histories.ts'
import { openings } from './support/scene.ts'
import { backUp, clusterIn, createCluster, createStandby, type Cluster } from './support/cluster.ts'
import { openShopOn, prepare, type ShopOn } from './support/shop-on.ts'
import { until } from '../../support/until.ts'

const { add, keep } = openings()

interface Scene {
  readonly primary: Cluster
  readonly address: Address
  readonly shop: ShopOn
}

async function openScene(env: Readonly<Record<string, string>> = {}): Promise<Scene> {
  const primary = keep(await createCluster())
  await prepare(primary.url)
  const address = await openAddress(primary.port)
  add(() => address.close())
  const shop = await openShopOn(address.port, primary, { seed: 'fence', env })
  add(() => shop.close())
  return { primary, address, shop }
}

/** A life that is whole before anything happens: every process has been told a number since. */
async function firstLife({ shop }: Scene): Promise<SimulationResult> {
  const result = await shop.live(25, 4000)
  expect(await shop.rest(60_000)).not.toBeNull()
  await sleep(6000)
  return result
}

interface Finding {
  readonly state: string
  readonly commits: string
  readonly provider_events: string | null
}

const findingsOn = (cluster: Cluster): Promise<Finding[]> =>
  cluster.ask<Finding>(
    `select state, evidence ->> 'commits' as commits, evidence ->> 'provider_events' as provider_events from hookledger.findings
     where kind = 'database_went_back' order by first_seen_at`,
  )

/**
 * Everything is what the provider says, and no email came twice. What no database can know any more is how often somebody
 * was answered or called by the part of it that is gone.
 */
async function expectWhole(shop: ShopOn, result: SimulationResult): Promise<void> {
  expect(await shop.rest(90_000)).not.toBeNull()
  // whose text depends on what came first may be asked for otherwise under the id that it had: its destination refuses
  const refused = await shop.judged.pool.query<{ id: string }>(
    `select o.operation_id::text as id from hookledger.outbox_operations o join hookledger.findings f
       on f.kind = 'operation_dead' and f.state = 'open' and f.evidence ->> 'operation' = o.operation_id::text
     where o.state = 'dead'`,
  )
  const told = refused.rows.map((row) => row.id)
  const found = await shop.judgeOn(result)
  // If the lost call had failed, the service has no email under that id and accepts the new text.
  const lostCalls = found.flatMap(({ key }) => /^(email .+) was called/.exec(key)?.[1] ?? [])
  const violations = found.filter(
    ({ invariant, key }) =>
      invariant !== 'I1_ack_without_write' &&
      invariant !== 'audit_database_went_back' &&
      !(
        invariant === 'I8_mail_differs' &&
        (key.includes('was called') ||
          told.some((id) => key.includes(id)) ||
          lostCalls.some((email) => key.startsWith(`${email} `) && key.includes('same bytes')))
      ),
  )
  expect(violations).toEqual([])
  expect(await missing(shop.judged)).toEqual([])
  const twice = [...shop.judged.world.mail.log.keys()].filter(({ emails }) => emails.length > 1)
  expect(twice).toEqual([])
}

describe('a database that went back', () => {
  it('as a standby that was promoted without the last commits: said, and made whole by reconciliation', async () => {
    const scene = await openScene()
    const { primary, address, shop } = scene
    const standby = keep(await createStandby(primary, 'follower'))
    const first = await firstLife(scene)
    const receiver = standby.walReceiver()
    expect(receiver).not.toBeNull()
    process.kill(receiver!, 'SIGSTOP')
    const second = await shop.live(25, 6000)
    await primary.kill()
    // stopped, it has what it had; going on, it would still read what came in
    process.kill(receiver!, 'SIGKILL')
    await standby.promote()
    expect(await lostOn(standby, shop)).toBeGreaterThan(10)
    address.leadTo(standby.port)
    const said = await until(
      () => findingsOn(standby),
      ([finding]) => finding?.commits === 'lost',
    )
    expect(said).toHaveLength(1)
    expect(said[0]).toMatchObject({ commits: 'lost' })
    await expectWhole(shop, together(first, second))
    const recovered = await until(
      () => findingsOn(standby),
      ([finding]) => finding?.provider_events === 'recovered',
    )
    expect(recovered).toMatchObject([{ state: 'open' }])
  })

  it('as an older backup that was restored under running processes: said, and made whole', async () => {
    const scene = await openScene()
    const { primary, address, shop } = scene
    const first = await firstLife(scene)
    const backup = keep(await clusterIn(await backUp(primary)))
    const second = await shop.live(25, 6000)
    await primary.kill()
    await backup.start()
    expect(await lostOn(backup, shop)).toBeGreaterThan(10)
    address.leadTo(backup.port)
    const said = await until(
      () => findingsOn(backup),
      ([finding]) => finding !== undefined,
    )
    expect(said).toMatchObject([{ commits: 'lost' }])
    await expectWhole(shop, together(first, second))
  })

  it('as a copy of older data that was started while nobody was at work: said by the file of the fence', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'hookledger-fence-file-'))
    add(() => rmSync(directory, { recursive: true, force: true }))
    const scene = await openScene({ HOOKLEDGER_FENCE_FILE: join(directory, 'fence.json') })
    const { primary, address, shop } = scene
    const first = await firstLife(scene)
    const older = join(primary.dataDir, '..', 'older')
    await primary.stop('fast')
    // with owners and modes, as the server wants them
    execFileSync('cp', ['-Rp', primary.dataDir, older])
    await primary.start()
    const second = await shop.live(25, 6000)
    expect(await shop.rest(60_000)).not.toBeNull()
    await sleep(6000)
    // nobody is at work, and nobody remembers but the file
    await shop.fleet.halt()
    await primary.stop('fast')
    const restored = await clusterIn(older)
    add(() => restored.stop('immediate'))
    await restored.start()
    expect(await lostOn(restored, shop)).toBeGreaterThan(10)
    address.leadTo(restored.port)
    await shop.fleet.start()
    const said = await until(
      () => findingsOn(restored),
      ([finding]) => finding !== undefined,
    )
    expect(said).toMatchObject([{ commits: 'lost' }])
    await expectWhole(shop, together(first, second))
  })
})
