/** The checks of the app's own orders. They read only the tables, and share nothing with the rules. */
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { accessDifferencesSql } from '../checks/access-differences.ts'
import { lostOperations, requestSumsSql } from '../checks/request-sums.ts'
import { ordersWorkflowName as workflow } from '../rules/options/options.ts'
import { bucketMask, idHashSql } from '../rules/rows/app-rows.ts'
import type { AuditCheck } from '../../library/calls/audit-check.ts'

const unreported = (s: string, id: string, kinds: string): string =>
  `not exists (select from ${s}findings f where f.order_id = ${id} and f.kind in (${kinds}) and f.state <> 'closed')`

const hasEffect = (s: string, type: string, more = 'true'): string =>
  `exists (select from ${s}fulfillment_effects x where x.order_id = o.order_id and x.effect_type = '${type}' and ${more}
    and not exists (select from ${s}fulfillment_effects y where (y.order_id, y.effect_type, y.effect_reference) = (x.order_id, '${type}:reversed', x.effect_reference)))`

const rowTotal = `substring(r.total::text from '^[0-9]+')::numeric`

const awaitsBalance = (s: string): string =>
  `r.state::text = 'open' and exists (select from ${s}fulfillment_effects x where x.order_id = o.order_id
    and x.effect_type = 'fulfillment' and ${rowTotal} > substring(x.data ->> 'total' from '^[0-9]+$')::numeric)`

const awaitsOperations = (s: string): string =>
  `exists (select from ${s}waiting_orders w join ${s}outbox_operations x using (order_id)
    where w.order_id = o.order_id and w.fetched_at = 'infinity' and x.state in ('pending', 'sending', 'uncertain'))`

const awaitsCapture = (s: string): string =>
  `coalesce(o.state in ('processing', 'partly_paid') and ${rowTotal} <= (select sum(amount) from (
      select max(amount) as amount from (
        select data ->> 'payment' as payment_id, (data ->> 'authorized')::numeric as amount from ${s}fulfillment_effects
          where order_id = o.order_id and effect_type = 'attempt'
        union all select payment_id, amount from ${s}ledger_payments where order_id = o.order_id) p
      group by payment_id) p), false)`

const awaitsRefund = (s: string): string =>
  `r.state::text = 'closed' and exists (select from ${s}fulfillment_effects x
    join ${s}ledger_decisions d on d.decision_id = x.decision_id
    where x.order_id = o.order_id and (x.effect_type = 'pendingRefund' or x.effect_type = 'request' and x.data ->> 'kind' = 'refund')
      and d.decided_at > now() - interval '14 days')`

const recently = `now() - interval '15 minutes'`

const watchedSql = (s: string): string =>
  `select seen ->> 0 from json_array_elements(${storedValues.grantedRows.sql(s)}::json) seen
    where to_timestamp((seen ->> 1)::float8 / 1000) < ${recently}`

const hasFailed = (s: string): string =>
  `exists (select from ${s}findings where kind = 'audit_failed' and state in ('open', 'repairing')
    and evidence ->> 'check' = 'access_differs_unreported')`

function accessChecks({ rows }: ResolvedOrders): AuditCheck[] {
  if (rows.grantedSql === undefined) return []
  return [
    {
      promise: 'P4',
      name: 'access_differs_unreported',
      holds: 'the access in your table agrees with the payments or is reported as a problem',
      marksRecent: true,
      // `$1` names the column that says when a row was made, if there is one. No column says when its access changed.
      // So a difference counts only if it was seen earlier, by reconciliation or by the audit that runs by itself.
      sql: (s) => `select 'order:' || id as key, reason as detail,
          not ($2::boolean or id in (${watchedSql(s)}) or ${hasFailed(s)}) as is_recent
        from (${accessDifferencesSql(s, rows, `((to_jsonb(r) ->> $1::text)::timestamptz > ${recently}) is not true`)}) v
        where not is_reported and (decided_at > ${recently}) is not true`,
      values: async ({ isScheduled = false }, _schema, tx) => [
        (await rows.shape(tx)).notBefore ?? null,
        isScheduled,
      ],
    },
  ]
}

/** Empty without the `orders` option. */
export function appOrderChecks(orders: ResolvedOrders | null): AuditCheck[] {
  if (orders === null) return []
  return [
    {
      promise: 'P4',
      name: 'row_fulfilled_unpaid',
      holds:
        'every fulfilled row was open or shipped on an authorization, and was paid in full or accepted by an operator',
      sql: (s) => `select 'order:' || o.order_id as key,
          format('its row was %s with a total of %s, and %s was paid', o.evidence ->> 'row_state', e.data ->> 'total', p.paid) as detail
        from ${s}fulfillment_effects e join ${s}ledger_decisions o on o.decision_id = e.decision_id
        cross join lateral (select coalesce(sum(amount), 0) as paid from ${s}ledger_payments
          where order_id = e.order_id and currency = e.data ->> 'currency') p
        where o.workflow = '${workflow}' and e.effect_type = 'fulfillment' and not e.data ? 'byHand' and not ${hasEffect(s, 'acceptance')}
          and (o.evidence ->> 'row_state' <> case when e.data ? 'isShipped' then 'paid' else 'open' end
            or p.paid < substring(e.data ->> 'total' from '^[0-9]+$')::numeric)`,
    },
    {
      promise: 'P5',
      name: 'payment_kept_unreported',
      holds: 'every paid or held order of your table is fulfilled or is reported as a problem',
      sql: (
        s,
      ) => `select 'order:' || o.order_id as key, format('it is %s and not fulfilled', o.state) as detail
        from ${s}orders o where o.workflow = '${workflow}' and o.state in ('paid', 'held') and not ${hasEffect(s, 'fulfillment')}
          and ${unreported(s, 'o.order_id', `'payment_held', 'payment_without_order', 'tampered'`)}`,
    },
    {
      promise: 'P5',
      name: 'hold_unreported',
      holds:
        'every hold of changed is reported as a problem, and no order was fulfilled against a hold',
      sql: (
        s,
      ) => `select 'order:' || o.order_id as key, 'changed held it: ' || (x.data ->> 'refused') as detail
        from ${s}orders o cross join lateral (select data from ${s}fulfillment_effects
          where order_id = o.order_id and effect_type = 'change' and data ? 'refused' order by decision_id desc limit 1) x
        where o.workflow = '${workflow}' and x.data ->> 'refused' is not null and ${unreported(s, 'o.order_id', `'row_differs'`)}
        union all select 'order:' || o.order_id, 'it was fulfilled, although fulfill held this row: ' || (x.data ->> 'reason')
        from ${s}orders o cross join lateral (select data from ${s}fulfillment_effects
          where order_id = o.order_id and effect_type = 'hold' order by decision_id desc, length(effect_reference) desc, effect_reference desc limit 1) x
        join ${s}fulfillment_effects e on e.order_id = o.order_id and e.effect_type = 'fulfillment'
        where o.workflow = '${workflow}' and x.data ->> 'reason' is not null and x.data -> 'rowHash' = e.data -> 'rowHash'
          and not e.data ? 'isShipped' and not ${hasEffect(s, 'acceptance')}`,
    },
    {
      promise: 'P6',
      name: 'refunds_differ_unreported',
      holds:
        "every order's refunds are neither less nor more than its requests asked for, or that is reported as a problem",
      sql: (
        s,
      ) => `select 'order:' || order_id as key, format('request %s: %s minor units of %s %s', to_json(key), amount, currency,
          case kind when 'request_failed' then 'are owed' else 'too many went back' end) as detail
        from (${requestSumsSql(s, `select distinct order_id from ${s}order_requests where kind = 'refund'`)}) v
        where not is_under_way and reported_by = '{}'`,
      values: async (_limits, _schema, tx) => [await lostOperations(tx, orders, null)],
    },
    {
      promise: 'P7',
      name: 'row_differs_unreported',
      holds: 'every row of your table agrees with the ledger or is reported as a problem',
      sql: (s) => `select 'order:' || r.id::text as key,
          format('the row is %s, but the order is %s', r.state, coalesce(o.state, 'unpaid')) as detail
        from ${orders.rows.from} left join ${s}orders o on o.order_id = r.id::text collate "C"
        where exists (select from ${s}earlier_paid_rows where bucket = -1) and coalesce(o.workflow, '${workflow}') = '${workflow}'
          and r.state::text <> 'external' and o.state is distinct from 'disputed'
          and not (${awaitsRefund(s)})
          and (r.state::text = 'paid') <> (o.state is not distinct from 'paid')
          and not (o.state = 'paid' and ${hasEffect(s, 'fulfillment', `x.data ? 'byHand'`)})
          and not (${awaitsBalance(s)}) and not (${awaitsOperations(s)}) and not (${awaitsCapture(s)})
          and (${hasEffect(s, 'fulfillment')} or not exists (select from ${s}earlier_paid_rows h
            where h.bucket = ${idHashSql} & ${bucketMask} and ${idHashSql} = any (h.hashes)))
          and ${unreported(s, 'r.id::text collate "C"', `'row_differs', 'payment_held'`)}`,
    },
    ...accessChecks(orders),
  ]
}
