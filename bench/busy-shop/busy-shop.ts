/** `busy-shop`: what pages, exports and jobs cost at `--records` sales a day, and at a tenth of that. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCluster } from '../../test/infrastructure/support/cluster.ts'
import { rounded } from '../figures.ts'
import type { BenchContext, Report } from '../report.ts'
import { createBenchPool } from '../server.ts'
import { fillShop } from './data.ts'
import { Meter } from './meter.ts'
import { createShop } from './shop.ts'
import { serveCopies } from './stripe-copies.ts'
import { consoleWork, jobWork, runWork } from './work.ts'

type Costs = Record<string, Record<string, number>>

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
    'daily checks on cron': { requests: 780, buffers: 3_600_000, calls: 8, longest_ms: 1000 },
  },
}

/** Ten times the rows add a level to an index, so a lookup may read four pages where it read three. */
const mostGrowth = (10 * 4) / 3
/** Fewer are mostly the catalogs that a new connection reads. */
const fewestBuffers = 1000

export async function benchBusyShop(context: BenchContext): Promise<Report> {
  const volumes = [Math.ceil(context.options.records / 10), context.options.records]
  const [ratios, results, measured]: [Record<string, number>, object[], Costs[]] = [{}, [], []]
  for (const perDay of volumes) {
    const costs = await measure(perDay, context)
    measured.push(costs)
    for (const [work, cost] of Object.entries(costs)) {
      results.push({ sales_per_day: perDay, work, ...cost })
      for (const [unit, budget] of Object.entries(budgets[perDay]?.[work] ?? {}))
        ratios[`budget_vs_${unit} ${work} at ${perDay}`] = rounded(budget / cost[unit]!)
    }
  }
  const [small, large] = measured as [Costs, Costs]
  for (const [work, { buffers = 0 }] of Object.entries(large))
    if (buffers >= fewestBuffers)
      ratios[`linear_vs_growth ${work}`] = rounded(
        (mostGrowth * small[work]!['buffers']!) / buffers,
      )
  const floors = Object.fromEntries(Object.keys(ratios).map((name) => [name, 1]))
  return { bench: 'busy-shop', unit: 'buffers', conditions: {}, results, ratios, floors }
}

/** It starts a server of its own, because `pg_stat_statements` must be loaded at the start. */
async function measure(perDay: number, { options, log }: BenchContext): Promise<Costs> {
  const cluster = await createCluster({
    shared_preload_libraries: 'pg_stat_statements',
    search_path: 'hookledger,public',
    // This is PostgreSQL's default, which the tests' clusters lower.
    shared_buffers: '128MB',
  })
  const pool = createBenchPool(cluster.url, 10)
  const closers = [() => pool.end(), () => cluster.remove()]
  try {
    const serverPid = Number.parseInt(
      readFileSync(join(cluster.dataDir, 'postmaster.pid'), 'utf8'),
      10,
    )
    const meter = new Meter(pool, serverPid)
    const copies = await fillShop(pool, perDay)
    const served = await serveCopies(copies, () => meter.requests++)
    const hookledger = createShop(pool, served.url)
    closers.unshift(
      () => hookledger.stop(),
      () => served.close(),
    )
    const all = {
      ...(await jobWork(hookledger)),
      ...(await runWork(hookledger, meter, copies.atMs)),
      ...(await consoleWork(pool, hookledger)),
    }
    const costs: Costs = {}
    for (const [name, work] of Object.entries(all)) {
      if (options.only?.some((part) => name.includes(part)) === false) continue
      if (work.before) await pool.query(work.before)
      const figures = {}
      costs[name] = { ...(await meter.measure(() => work.run(figures))), ...figures }
      log(`${perDay} a day, ${name}: ${JSON.stringify(costs[name])}`)
    }
    const { rows } = await pool.query(
      `select kind, evidence from findings where owner <> 'bench' limit 3`,
    )
    if (rows.length > 0) throw new Error(`the copies have findings: ${JSON.stringify(rows)}`)
    return costs
  } finally {
    for (const close of closers) await close()
  }
}
