/** `busy-shop`: what pages, exports and jobs cost at `--records` sales a day, and at a tenth of that. */
import type pg from 'pg'
import { rounded } from '../figures.ts'
import type { BenchContext, Report } from '../report.ts'
import type { BenchServer } from '../server.ts'
import { fillShop } from './data.ts'
import { meterOf } from './meter.ts'
import { withDatabase } from './server.ts'
import { createShop } from './shop.ts'
import { measureStorage } from './storage.ts'
import { serveCopies } from './stripe-copies.ts'
import { consoleWork, jobWork, optionalWork, runWork } from './work.ts'

type Costs = Record<string, Record<string, number>>
/** Prints and keeps one item's figures, or its error. */
type Recorder = (work: string, measure: () => Promise<Costs[string]>) => Promise<void>

/** By sales a day. */
const budgets: Readonly<Record<number, Costs>> = {
  200: {
    '/sales': { buffers: 40_000, cpu_ms: 1000 },
    '/export/payments.csv': { cpu_ms: 4000 },
    'takings, daily': { buffers: 250_000 },
    'takings()': { buffers: 80_000 },
  },
  2000: {
    '/sales': { buffers: 400_000, cpu_ms: 3500 },
    // The audit takes 1.4 million of these buffers.
    'daily checks on cron': { requests: 780, buffers: 5_000_000, calls: 8, longest_cpu_ms: 1000 },
  },
}

/**
 * How much each cost may grow with ten times the sales. That adds a level to an index, so a lookup may read four pages
 * where it read three. CPU time can double between runs. Below `from`, a cost is mostly that of a new connection.
 */
const growth = {
  buffers: { most: (10 * 4) / 3, from: 1000 },
  statements: { most: 11, from: 100 },
  requests: { most: 11, from: 10 },
  cpu_ms: { most: 20, from: 3000 },
}

export async function benchBusyShop(context: BenchContext): Promise<Report> {
  const { server, options, log } = context
  const volumes = [Math.ceil(options.records / 10), options.records] as const
  const [ratios, results, measured]: [Record<string, number>, object[], Costs[]] = [{}, [], []]
  for (const perDay of volumes) {
    const costs: Costs = {}
    measured.push(costs)
    const fail = (work: string, error: unknown): void => {
      log(`${perDay} a day, ${work} failed: ${String(error)}`)
      results.push({ sales_per_day: perDay, work, error: String(error) })
      ratios[`succeeded ${work} at ${perDay}`] = 0
    }
    const record: Recorder = async (work, measure) => {
      if (options.only?.some((part) => work.includes(part)) === false) return
      const cost = await measure().catch((error: unknown) => fail(work, error))
      if (!cost) return
      costs[work] = cost
      log(`${perDay} a day, ${work}: ${JSON.stringify(cost)}`)
      results.push({ sales_per_day: perDay, work, ...cost })
      for (const [unit, budget] of Object.entries(budgets[perDay]?.[work] ?? {}))
        ratios[`budget_vs_${unit} ${work} at ${perDay}`] = rounded(budget / cost[unit]!)
    }
    await withDatabase(server, (pool) => measureShop(server, pool, perDay, record)).catch(
      (error: unknown) => fail('the shop', error),
    )
    if (perDay === volumes[0])
      await record('storage', () => withDatabase(server, (pool) => measureStorage(pool, perDay)))
  }
  const [small, large] = measured as [Costs, Costs]
  for (const [work, cost] of Object.entries(large))
    for (const [unit, { most, from }] of Object.entries(growth))
      if (small[work] && cost[unit]! >= from)
        ratios[`linear_vs_${unit} ${work}`] = rounded((most * small[work][unit]!) / cost[unit]!)
  const floors = Object.fromEntries(Object.keys(ratios).map((name) => [name, 1]))
  return { bench: 'busy-shop', unit: 'buffers', conditions: {}, results, ratios, floors }
}

async function measureShop(
  server: BenchServer,
  pool: pg.Pool,
  perDay: number,
  record: Recorder,
): Promise<void> {
  const meter = await meterOf(server, pool)
  const copies = await fillShop(pool, perDay)
  const served = await serveCopies(copies, () => meter.requests++)
  const hookledger = createShop(pool, served.url)
  try {
    const all = {
      ...(await jobWork(hookledger)),
      ...(await runWork(hookledger, meter, copies.atMs)),
      ...(await consoleWork(pool, hookledger)),
      ...(await optionalWork(pool, hookledger)),
    }
    for (const [name, work] of Object.entries(all))
      await record(name, async () => {
        if (work.before) await pool.query(work.before)
        const figures = {}
        return { ...(await meter.measure(() => work.run(figures))), ...figures }
      })
    const { rows } = await pool.query(
      `select kind, evidence from findings where owner <> 'bench' limit 3`,
    )
    if (rows.length > 0) throw new Error(`the copies have findings: ${JSON.stringify(rows)}`)
  } finally {
    await hookledger.stop()
    await served.close()
  }
}
