/**
 * One pass of `reconcile` in a process of its own, so that its memory is its own: told the database and
 * the provider, it tells the records, the time, and how much was alive on its heap at the most.
 */
import { partsOf } from '../src/hookledger.ts'
import { reconcileHookledger, subscriptionsHookledger } from './reconcile-license.ts'
import { createBenchPool } from './server.ts'
import { checkAllMoney } from '../src/testing/rehearsal/check-money.ts'

/** What a pass came to. */
export interface MeasuredPass {
  readonly complete: boolean
  readonly error: string | null
  readonly records: number
  readonly pages: number
  readonly injected: number
  readonly opened: number
  readonly seconds: number
  /** Alive after a collection, at the most, in MiB, beyond what was alive before the pass. */
  readonly heapMb: number
  /** The peak of the whole process, in MiB. */
  readonly residentMb: number
  /** How long the money checks take when they are repeated alone. */
  readonly moneySeconds: number
}

const [databaseUrl = '', schema = '', apiBase = '', shop = ''] = process.argv.slice(2)
const mebibyte = 1024 * 1024

function alive(): number {
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
}

async function measure(): Promise<MeasuredPass> {
  const pool = createBenchPool(databaseUrl, 8)
  const create = shop === 'subscriptions' ? subscriptionsHookledger : reconcileHookledger
  const parts = partsOf(create(pool, schema, apiBase))
  await parts.register()
  const reconciler = await parts.reconciler()
  const before = alive()
  let most = before
  // Forced collections would slow down only the run, and so flatter the checks.
  const watch = shop === '' ? setInterval(() => (most = Math.max(most, alive())), 250) : undefined
  const startedAt = performance.now()
  const report = await reconciler.run({ how: 'manual', actor: 'bench' })
  const seconds = (performance.now() - startedAt) / 1000
  clearInterval(watch)
  const checksAt = performance.now()
  await checkAllMoney(parts, ({ length }) =>
    Promise.reject(new Error(`${length} subscriptions are suspects`)),
  )
  const moneySeconds = (performance.now() - checksAt) / 1000
  await pool.end()
  const kinds = report.runs.flatMap(({ coverage }) => Object.values(coverage))
  const sum = (of: (kind: (typeof kinds)[number]) => number): number =>
    kinds.reduce((total, kind) => total + of(kind), 0)
  return {
    complete: report.complete,
    error: report.runs.map(({ error }) => error).find((error) => error !== null) ?? null,
    records: sum(({ records }) => records),
    pages: sum(({ pages }) => pages),
    injected: sum(({ injected }) => injected),
    opened: report.runs.reduce((total, { opened }) => total + opened, 0),
    seconds,
    moneySeconds,
    residentMb: process.resourceUsage().maxRSS / 1024,
    heapMb: (most - before) / mebibyte,
  }
}

process.send?.(await measure())
process.disconnect?.()
