/** Watches the answers that were given before their sale was recorded, until a payment has matched each. */
import { anyCodeSql } from '../../base/core/codes-in-text.ts'
import { dayMs } from '../../base/core/durations.ts'
import { restSalesSql } from '../../billing/recovery/answered-sales.ts'
import {
  isBilledDeliveredSql,
  orderScope,
  storeDeliveries,
  type HandDelivery,
} from '../../engine/ledger/hand-deliveries.ts'
import type { Database } from '../../base/postgres/executor.ts'
import {
  resolveOthers,
  type CheckDeps,
  type CheckResult,
} from '../../recovery/reconciliation/checks/check.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import {
  discrepancy,
  type Discrepancy,
} from '../../recovery/reconciliation/findings/discrepancy.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import { finding } from '../payments/finding-kinds.ts'
import {
  billedSalesOf,
  coveredUntilMs,
  ordersOf,
  recordedDeliveries,
  wasAlsoDelivered,
  type RecordedDelivery,
} from './ledger.ts'
import { reopenOwed } from './reopen.ts'
import { eventsNaming, fetchIds, linkedIds, reportsPayment } from './trace.ts'
import { closeAnswered } from './unhandled.ts'
import { replayServed } from './served-events.ts'

function unmatched(db: Database): Promise<RecordedDelivery[]> {
  return recordedDeliveries(db.schema, db, 'bool_or(is_unmatched)', [])
}

/**
 * Adds the ids that could not be found at the time of the answer. It precedes recovery, because a payment's event does
 * not name its checkout. After a day, only a deep run asks the provider again, unless payments may be waiting.
 */
export async function linkDeliveries(
  config: TakingsConfig,
  { db }: CheckDeps,
  { run }: CheckRun,
): Promise<void> {
  for (const each of await unmatched(db)) {
    if (each.scope === orderScope) continue
    run.signal.throwIfAborted()
    await linkDelivery(
      config,
      db,
      each,
      each.isUntraced === true || each.ageMs < dayMs || !run.isRoutine,
    )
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
  await reopenOwed(db)
  await replayServed(deps)
  const watched = isWatching ? await unmatched(db) : []
  // An id of unknown origin is stored in several scopes.
  for (const [sale, answer] of Map.groupBy(watched, (each) => each.sale)) {
    const match = await matchOf(config, db, answer)
    if (match === 'paid')
      await db.query({
        text: `update ${db.schema}hand_deliveries set is_unmatched = false, is_untraced = false where sale = $1 and is_unmatched`,
        values: [sale],
      })
    else if (answer.some(({ isUntraced }) => isUntraced) && (await hasLongWait(db))) {
      // A dismissal does not end the buyers' wait, so the changing number reopens the problem each day.
      const days = Math.floor(Math.max(...answer.map(({ ageMs }) => ageMs)) / dayMs)
      found.push(
        discrepancy(
          finding('delivery_unmatched', `sale:${sale}`, { sale, found: 'untraced', days }),
        ),
      )
    } else if (match === 'nothing' ? answer.some(({ ageMs }) => ageMs > dayMs) : match !== 'open')
      found.push(discrepancy(finding('delivery_unmatched', `sale:${sale}`, { sale, found: match })))
  }
  for (const { sale } of await stillWithheld(db))
    found.push(
      discrepancy(finding('delivery_unmatched', `sale:${sale}`, { sale, found: 'withheld' })),
    )
  for (const { sale } of await restNotGiven(db))
    found.push(
      discrepancy(finding('delivery_unmatched', `sale:${sale}`, { sale, found: 'unlisted' })),
    )
  return resolveOthers(deps, found, {
    kinds: ['delivery_unmatched'],
    because: 'a payment has matched it, or it was taken back',
  })
}

/**
 * On a shared account, an unlisted price opens no problem of its own, although the owner has called the sale theirs.
 * Once it is listed, the sale stays foreign while it waits for its user, which has its own problem.
 */
async function restNotGiven(db: Database): Promise<{ sale: string }[]> {
  const s = db.schema
  const answers = await db.query({
    text: `select from ${s}hand_deliveries where given is not null limit 1`,
  })
  if (answers.length === 0) return []
  return db.query({
    text: `select distinct split_part(order_id, ':sale:', 2) as sale from (${restSalesSql(s)}) r
      where (select state from ${s}orders o where o.order_id = r.order_id) = 'foreign'
        and not exists (select from ${s}inbox_waits w where (w.kind, w.source_id, w.name) = ('order', 0, r.order_id) offset 0)`,
  })
}

/** Release 0.11.0 takes an answer back without granting the sale, and so does a command that cannot reach the provider. */
async function stillWithheld(db: Database): Promise<{ sale: string }[]> {
  const s = db.schema
  const reported = await db.query<{ sale: string }>({
    text: `select evidence ->> 'sale' as sale from ${s}findings
      where kind = 'delivery_unmatched' and (state = 'open' or state = 'dismissed')`,
  })
  if (reported.length === 0) return []
  return db.query({
    text: `select distinct sale from unnest($1::text[]) f(sale)
      cross join lateral (select order_id, state from ${s}orders
        where order_id = any (array(select distinct provider || ':sale:' || f.sale from ${s}sources)) offset 0) o
      where o.state = 'paid' and not ${isBilledDeliveredSql(s, 'o.order_id')}
        and not exists (select from ${s}fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item' offset 0)`,
    values: [reported.map(({ sale }) => sale)],
  })
}

/** Whether an event that came over an hour ago waits for a checkout to be traced. */
async function hasLongWait(db: Database): Promise<boolean> {
  const rows = await db.query({
    text: `select from ${db.schema}inbox_delayed d join ${db.schema}inbox_events e using (event_key)
      where ${anyCodeSql('d.last_error')} = 'tracing' and e.received_at < now() - interval '1 hour' limit 1`,
  })
  return rows.length > 0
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
  // Billing has recorded the sale and withheld its lines. Release 0.10.0 had no hold for such an order either.
  if (sales.length > 0 || orders.some(({ byHand }) => byHand)) return 'later'
  if (orders.some(({ wasPaidLater }) => wasPaidLater)) return 'open'
  const events = (await Promise.all(answer.map((each) => eventsNaming(config, db, each)))).flat()
  const paying = events.filter(({ type, atMs }) => reportsPayment(type) && atMs < untilMs)
  if (paying.some(({ isUnfinished }) => isUnfinished)) return 'open'
  // A sale may have only handlers, and then no order ever records it.
  return paying.length > 0 && orders.length === 0 ? 'paid' : 'nothing'
}
