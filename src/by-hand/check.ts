/** Watches the answers that were given before their sale was recorded, until a payment has matched each. */
import { groupBy } from '../core/group-by.ts'
import { orderScope, storeDeliveries, type HandDelivery } from '../ledger/hand-deliveries.ts'
import type { Database } from '../postgres/executor.ts'
import { resolveOthers, type CheckDeps, type CheckResult } from '../reconciliation/checks/check.ts'
import type { CheckRun } from '../reconciliation/checks/runner.ts'
import { discrepancy, type Discrepancy } from '../reconciliation/findings/discrepancy.ts'
import type { TakingsConfig } from '../takings/coverage.ts'
import { finding } from '../takings/finding-kinds.ts'
import {
  billedSalesOf,
  coveredUntilMs,
  ordersOf,
  recordedDeliveries,
  wasAlsoDelivered,
  type RecordedDelivery,
} from './ledger.ts'
import { eventsNaming, fetchIds, linkedIds, reportsPayment } from './trace.ts'
import { closeAnswered } from './unhandled.ts'

const dayMs = 86_400_000

function unmatched(db: Database): Promise<RecordedDelivery[]> {
  return recordedDeliveries(db.schema, db, 'bool_or(is_unmatched)', [])
}

/**
 * Adds the ids that could not be found at the time of the answer. It precedes recovery, because a payment's event does
 * not name its checkout. After a day, only a deep run asks the provider again.
 */
export async function linkDeliveries(
  config: TakingsConfig,
  { db }: CheckDeps,
  { run }: CheckRun,
): Promise<void> {
  for (const each of await unmatched(db)) {
    if (each.scope === orderScope) continue
    run.signal.throwIfAborted()
    await linkDelivery(config, db, each, each.ageMs < dayMs || !run.isRoutine)
  }
}

export async function linkDelivery(
  config: TakingsConfig,
  db: Database,
  delivery: HandDelivery,
  mayFetch: boolean,
): Promise<void> {
  const linked = linkedIds(delivery, await eventsNaming(config, db, delivery))
  const hasOthers = linked.some((id) => id !== delivery.sale)
  const fetched = !hasOthers && mayFetch ? await fetchIds(config, delivery) : undefined
  const objects = [...linked, ...(fetched?.ids ?? [])]
  const isTraced = delivery.isUntraced === true && (hasOthers || fetched !== undefined)
  if (!isTraced && objects.every((id) => delivery.objects.includes(id))) return
  await db.transaction(async (tx) => {
    // An answer that was taken back meanwhile must not return.
    const own = await tx.query({
      text: `update ${db.schema}hand_deliveries set is_untraced = false where (scope, object_id, sale) = ($1, $2, $2) returning 1`,
      values: [delivery.scope, delivery.sale],
    })
    if (own.length > 0)
      await storeDeliveries(db.schema, tx, [{ ...delivery, objects, isUntraced: false }])
  })
}

export async function checkDeliveries(
  config: TakingsConfig,
  deps: CheckDeps,
): Promise<CheckResult> {
  const { db } = deps
  const found: Discrepancy[] = []
  const isWatching = (await unmatched(db)).length > 0
  await closeAnswered(db.schema, db, isWatching)
  const watched = isWatching ? await unmatched(db) : []
  // An id of unknown origin is stored in several scopes.
  for (const [sale, answer] of groupBy(watched, (each) => each.sale)) {
    const match = await matchOf(config, db, answer)
    if (match === 'paid')
      await db.query({
        text: `update ${db.schema}hand_deliveries set is_unmatched = false, is_untraced = false where sale = $1 and is_unmatched`,
        values: [sale],
      })
    else if (match === 'nothing' ? answer.some(({ ageMs }) => ageMs > dayMs) : match !== 'open')
      found.push(discrepancy(finding('delivery_unmatched', `sale:${sale}`, { sale, found: match })))
  }
  return resolveOthers(deps, found, {
    kinds: ['delivery_unmatched'],
    because: 'a payment has matched it, or it was taken back',
  })
}

/** `open` is no problem, but not final: the payment is under way, or its event or its hold has a problem of its own. */
async function matchOf(
  config: TakingsConfig,
  db: Database,
  answer: readonly RecordedDelivery[],
): Promise<'paid' | 'open' | 'later' | 'delivered' | 'nothing'> {
  const s = db.schema
  const untilMs = coveredUntilMs(answer)
  const [orders, sales] = [await ordersOf(s, db, answer), await billedSalesOf(s, db, answer)]
  const isCovered = ({ madeMs }: { madeMs: number | null }): boolean =>
    untilMs === Infinity || (madeMs ?? Infinity) < untilMs
  const covered = orders.filter(isCovered)
  if (covered.length > 0 || sales.some(isCovered)) {
    if (await wasAlsoDelivered(s, db, answer)) return 'delivered'
    if (sales.length > 0 || covered.some(({ isPaid }) => isPaid)) return 'paid'
    return covered.some(({ state }) => state === 'processing') ? 'open' : 'nothing'
  }
  // Billing has no hold, and neither had release 0.10.0 for this case.
  if (sales.length > 0 || orders.some(({ byHand }) => byHand)) return 'later'
  if (orders.some(({ wasPaidLater }) => wasPaidLater)) return 'open'
  const events = (await Promise.all(answer.map((each) => eventsNaming(config, db, each)))).flat()
  const paying = events.filter(({ type, atMs }) => reportsPayment(type) && atMs < untilMs)
  if (paying.some(({ isUnfinished }) => isUnfinished)) return 'open'
  // A sale may have only handlers, and then no order ever records it.
  return paying.length > 0 && orders.length === 0 ? 'paid' : 'nothing'
}
