/** What `billing sync` does with an `unknown_price` that the owner has dismissed. */
import { closeSql, reopenDueSql, settledUntil } from '../../base/core/finding-states.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { isDeliveredSql } from '../../engine/ledger/hand-deliveries.ts'

/**
 * SQL for whether the `unknown_price` of the order `o` has been settled, and its buyer has got manual credits since
 * the payment. The owner may then have served the sale without saying so. It stays true after the problem has reopened,
 * until the owner answers. A sale without a tag has no subject before it is granted, so any manual grant counts for it.
 */
export function isSettledByHandSql(s: string): string {
  const isManual = `e.kind = 'grant' and e.key is not null and e.act_id is not null and e.recorded_at >= (sale.data ->> 'paidAt')::timestamptz`
  return `exists (select from ${s}findings f
    join ${s}fulfillment_effects sale on (sale.order_id, sale.effect_type) = (f.order_id, 'sale')
    where f.order_id = o.order_id and f.kind || '' = 'unknown_price' and f.state <> 'closed' and case
      when not exists (select from ${s}operator_acts where target = 'finding:' || f.finding_id
        and act = 'findings dismiss' and details ->> 'until' = '${settledUntil().toISOString()}' offset 0) then false
      when ${isDeliveredSql(s, `split_part(o.order_id, ':', 1)`, 'array[sale.effect_reference]')} then false
      when o.subject is null then exists (select from ${s}credit_entries e where ${isManual} offset 0)
      else exists (select from ${s}credit_accounts a join ${s}credit_entries e on e.account_id = any (a.merged_ids || a.account_id)
        where a.subject = ${presentSubject(s, 'o.subject')} and ${isManual} offset 0) end offset 0)`
}

export async function reopenPrice(db: Database, orderId: string): Promise<void> {
  await db.query({
    text: `${reopenDueSql(db.schema)}
      where order_id = $1 and kind || '' = 'unknown_price' and state = 'dismissed'`,
    values: [orderId],
  })
}

/** A decision closes only open problems. This closes the dismissed ones that these events did not find again. */
export async function closeDismissedPrices(db: Database, keys: readonly bigint[]): Promise<void> {
  const s = db.schema
  await db.query({
    text: `${closeSql(s)}
      where state = 'dismissed' and finding_id = any (array(
        select f.finding_id from ${s}ledger_decisions d cross join lateral (
          select * from ${s}findings where order_id = d.order_id and kind || '' = 'unknown_price' offset 0) f
        where d.event_key = any ($1::bigint[]) and d.final and d.kind not in ('contradicted', 'skipped')
          and f.last_seen_at < (select received_at from ${s}inbox_events where event_key = d.event_key)))`,
    values: [keys.map(String)],
  })
}
