/** The query that compares `columns.granted` with the money. Reconciliation and the audit share it. */
import { isFinishedSql } from '../../engine/inbox/event-failures.ts'
import { orderScope } from '../../engine/ledger/hand-deliveries.ts'
import { ordersWorkflowName as workflow } from '../rules/options/options.ts'
import { bucketMask, idHashSql, openBucketSql, type AppRows } from '../rules/rows/app-rows.ts'

const id = 'r.id::text collate "C"'
const isPaid = `(o.state is not distinct from 'paid')`

/** Conditions on the row `r` and its order `o`. Under each of them, either value of the column can be right. */
const excuses = (s: string): string[] => [
  `coalesce(o.workflow, '${workflow}') <> '${workflow}'`,
  `coalesce(o.state, 'unpaid') in ('processing', 'partly_paid', 'held', 'disputed')`,
  `r.state::text is not distinct from 'external'`,
  // The row itself disagrees with the ledger, which is for `row_differs` to judge.
  `(r.state::text is not distinct from 'paid') <> ${isPaid}`,
  // It was paid, or may have had a deposit, before the first start.
  `exists (select from ${s}earlier_paid_rows h
    where h.bucket in (${idHashSql} & ${bucketMask}, ${openBucketSql}) and ${idHashSql} = any (h.hashes) offset 0)`,
  // It was delivered by hand, whether or not its payment has arrived yet.
  `exists (select from ${s}hand_deliveries h where h.scope = '${orderScope}' and h.object_id = ${id} offset 0)`,
  `exists (select from ${s}fulfillment_effects x
    where x.order_id = o.order_id and x.effect_type = 'fulfillment' and x.data ? 'byHand' offset 0)`,
  // The ledger lacks a payment or refund whose hook fails.
  `exists (select from ${s}event_failures f where f.order_id = ${id} and not ${isFinishedSql(s, 'f.event_key')} offset 0)`,
  // A call may still grant or end the access.
  `exists (select from ${s}outbox_operations x
    where x.order_id = o.order_id and x.state in ('pending', 'sending', 'uncertain', 'dead') offset 0)`,
  // An app can end the access when it requests a refund, which can take days.
  `${isPaid} and exists (select from ${s}fulfillment_effects x join ${s}ledger_decisions d using (decision_id)
    where x.order_id = o.order_id and (x.effect_type = 'pendingRefund' or x.effect_type = 'request' and x.data ->> 'kind' = 'refund')
      and d.decided_at > now() - interval '14 days' offset 0)`,
]

/**
 * Returns `id`, `reason`, `decided_at` and `is_reported` for each row that differs, among those that `among` selects.
 * The caller spares the rows that have just changed.
 */
export function accessDifferencesSql(s: string, rows: AppRows, among = 'true'): string {
  return `select d.*, exists (select from ${s}findings f where f.order_id = d.id and f.kind = 'access_differs'
        and f.state <> 'closed' and f.evidence ->> 'reason' = d.reason offset 0) as is_reported
    from (select ${id} as id, o.updated_at as decided_at,
        case when ${isPaid} then 'the order is paid, but its access is not granted'
          else 'access is granted, but the order is ' || coalesce(o.state, 'unpaid') end collate "C" as reason
      from ${rows.from} left join lateral (select * from ${s}orders x where x.order_id = ${id} offset 0) o on true
      where ${among} and exists (select from ${s}earlier_paid_rows where bucket = -1)
        and case when ${rows.grantedSql} <> ${isPaid} then not (${excuses(s).join('\n or ')}) end) d`
}
