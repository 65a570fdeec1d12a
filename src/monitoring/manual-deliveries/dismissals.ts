/**
 * Only a fact ends the problem of an unserved sale, or of an event that `orders` or billing has still to record. Settling
 * it would stop its retries, and a silent reminder would tell a script that its own delivery was recorded.
 */
import { dayMs, hourMs } from '../../base/core/durations.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { failedWorkOf, type FailedWork } from './failed-work.ts'
import { orderOf, ordersIn, unservedOf, type SaleProblem, type UnservedSale } from './unserved.ts'

/** The extra hour allows for a client's clock, and for the end of summer time. */
export const longestReminderMs: number = 31 * dayMs + hourMs

export interface Unfinished {
  /** Why the problem cannot be settled, and what ends it. */
  readonly advice: string
  /** The problems that its reminder covers. */
  readonly problems: readonly string[]
}

/** By id, for those of these problems that need a fact. */
export async function unfinishedOf(
  db: Database,
  problems: readonly SaleProblem[],
): Promise<Map<string, Unfinished>> {
  const salesOf = new Map<string, UnservedSale[]>()
  for (const sale of await unservedOf(db, problems))
    for (const id of sale.problems) salesOf.getOrInsert(id, []).push(sale)
  const keyOf = ({ kind, event_key: key }: SaleProblem): string | null =>
    kind === 'dead_event' ? key : null
  const work = await failedWorkOf(
    db,
    problems.flatMap((each) => keyOf(each) ?? []),
  )
  const found = new Map<string, Unfinished>()
  for (const each of problems) {
    const sales = salesOf.get(each.finding_id) ?? []
    const advice = adviceFor(each.finding_id, sales, work.get(keyOf(each) ?? ''))
    if (advice !== undefined)
      found.set(each.finding_id, { advice, problems: sales.flatMap((sale) => sale.problems) })
  }
  return found
}

function adviceFor(
  problem: string,
  sales: readonly UnservedSale[],
  work: FailedWork | undefined,
): string | undefined {
  const id = problem.slice(0, 8)
  const done = `"hookledger problems dismiss ${id} --done"`
  const refunded = `If you have refunded it in full, run "hookledger problems dismiss ${id} --refunded".`
  const [sale] = ordersIn(sales)
  if (sale !== undefined) {
    const other = sales.some(({ cause }) => cause === 'held')
      ? ` To deliver it or to keep its money, run "hookledger repair plan ${id}".`
      : work?.canSkip
        ? ` If you have done only the work of the function that fails, run ${done}.`
        : ''
    return `${sale} is paid and not served. If you have served its buyer, run "hookledger payments delivered ${sale}". ${refunded}${other}`
  }
  if (work?.isOwed)
    return `Its event is not recorded yet. Correct the error, and replay the event.${work.canSkip ? ` If you have done the work of the function that fails, run ${done}.` : ''}`
  if (!sales.some((each) => orderOf(each) === null)) return undefined
  return work?.isHandler
    ? `Its buyer has paid, and the handler has not run. If you have done its work, run ${done}. ${refunded}`
    : `Its buyer has paid, and is not served. Correct the error, and replay the event. If you have served the buyer, run ${done}, or for a sale of orders or billing "hookledger payments delivered SALE". ${refunded}`
}
