/** A platform on the simulated Stripe, over one database per test file. */
import { afterAll, beforeAll, onTestFinished } from 'vitest'
import { createHookledger, stripe, type HookledgerOptions } from 'hookledger'
import { perAccount } from 'hookledger/providers'
import { simulateStripe } from '../../../src/testing/simulators/stripe/simulate-stripe.ts'
import { partsOf } from '../../../src/hookledger.ts'
import type { RunOptions } from '../../../src/recovery/reconciliation/report.ts'
import { shopTables } from '../../orders/own-shop.ts'
import { createBench, type Bench } from '../../support/hookledger-database.ts'
import { emptyTables } from '../../support/probe.ts'

export const ways = ['connect', 'keys'] as const

/** With `connect` the merchants are connected accounts, and with `keys` each has keys of its own. */
export function usePlatform() {
  let bench: Bench
  beforeAll(async () => {
    bench = await createBench({ sources: {} })
    await bench.pool.query(`${shopTables}; alter table shop.carts add account text;
      update installation set created_at = now() - interval '2 days'`)
  })
  afterAll(() => bench.close())
  return async (way: (typeof ways)[number], count: number, more: Partial<HookledgerOptions>) => {
    await emptyTables(bench.pool)
    await bench.pool.query('delete from workflow_versions')
    // The checkpoints and accounts of an earlier test must not count as this platform's.
    await bench.pool.query(`update sources set provider = 'earlier ' || source_id`)
    return open(bench, way, count, more)
  }
}

async function open(
  { pool, rows }: Bench,
  way: string,
  count: number,
  { moreSources, ...more }: Partial<HookledgerOptions> & { moreSources?: object },
) {
  const simulated = await simulateStripe()
  const { double } = simulated
  const ids = Array.from({ length: count }, (_, n) => (way === 'keys' ? `m${n}` : `acct_m${n}`))
  const accountOf = (id: string) => (way === 'keys' ? `acct_${id}` : id)
  const keys = new Map(way === 'keys' ? ids.map((id) => [id, simulated.merchant(id)]) : [])
  for (const id of ids) double.forAccount(accountOf(id))
  const source =
    way === 'keys'
      ? perAccount(stripe, { find: (id) => keys.get(id), list: () => [...keys.keys()], cacheMs: 0 })
      : stripe({ ...simulated.options, connect: true })
  const hookledger = createHookledger({
    database: pool,
    sources: { stripe: source, ...moreSources },
    limits: { partitionsAheadDays: 3 },
    ...more,
    reconcile: { callsPerSecond: 10_000, lagMs: 0, ...more.reconcile },
  })
  onTestFinished(async () => {
    await hookledger.stop()
    await simulated.close()
  })
  const parts = partsOf(hookledger)
  await parts.register()
  if (more.sources === undefined) simulated.connect(hookledger)
  const reconciler = await parts.reconciler({ decides: true })
  const column = async (text: string) =>
    (await rows(text)).map((row) => String(Object.values(row)[0]))
  return {
    ...{ hookledger, parts, simulated, double, ids, keys, pool, rows, column, accountOf },
    verbs: (id: string) => double.forAccount(accountOf(id)),
    findings: () =>
      column(
        `select kind from findings where state = 'open' and kind <> 'event_missing' order by 1`,
      ),
    /** One run, with the requests that it made. Windows end at a whole second, so it waits for the next. */
    async run(how: RunOptions['how'], options: Partial<RunOptions> = {}) {
      const newest = Math.max(0, ...double.log.entries('event').map(({ at }) => at))
      await new Promise((resolve) =>
        setTimeout(resolve, Math.max(0, newest + 1000 - (newest % 1000) - Date.now())),
      )
      const before = double.log.entries('api_call').length
      const { runs } = await reconciler.run({
        how,
        actor: 'test',
        isDue: how !== 'manual',
        ...options,
      })
      return { ...runs[0], requests: double.log.entries('api_call').slice(before) }
    },
  }
}
