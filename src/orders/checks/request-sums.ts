/**
 * Compares what an order's refund requests asked for with its recorded refunds. It is a second opinion, so it shares
 * only the reading of dismissals with the rules, and reads no plan. Where the payment of a request is unknown, it assumes the least debt.
 *
 * It compares only sums, so it cannot report a refund that was made and counts as failed, two
 * requests that refund the same thing, or a fault in a capture or cancellation.
 */
import type { Executor } from '../../base/postgres/executor.ts'
import { dismissalsSql } from '../rules/requests/history.ts'
import { refundIdsOf } from '../rules/requests/operations.ts'
import { saleType } from '../rules/sales/events.ts'
import type { OrdersSetup } from '../rules/options/setup.ts'

/** The facts of order `o`, and its refunds and payments. A pending refund counts as gone back. A partially won dispute returns at most the refunds. */
const moneySql = (s: string): string => `
  facts as materialized (select effect_type as type, effect_reference as reference, data, amount, decision_id, recorded_at,
      data ->> 'payment' as payment, data ->> 'name' as key, substring(effect_reference from '^no[.]([0-9]{1,9})$')::integer as number
    from ${s}fulfillment_effects where order_id = o.order_id and effect_type <> 'change'),
  refunds as (select payment, coalesce(data ->> 'refund', (select n.id from (select coalesce(data ->> 'refund', data ->> 'id') as id from facts) n
        where starts_with(f.reference, n.id || ':') limit 1), reference) as id,
      max(coalesce((data ->> 'amount')::numeric, amount)) as amount, min(recorded_at) as recorded_at, bool_or(type = 'refund:reversed') as has_failed
    from facts f where type in ('refund', 'pendingRefund', 'refund:reversed') group by 1, 2),
  losses as (select payment, max(coalesce((data ->> 'amount')::numeric, 'infinity')) as amount
    from facts where type = 'dispute' and data ->> 'status' = 'lost' group by payment, data ->> 'dispute'),
  reinstated as (select payment, max((data ->> 'amount')::numeric) as amount
    from facts where type = 'reinstatement' group by payment, data ->> 'dispute'),
  payments as (select payment_id as payment, source_id, amount, currency, recorded_at, greatest(0, amount
      - (select coalesce(sum(amount), 0) from refunds where payment = payment_id and not has_failed)
      - (select coalesce(sum(amount), 0) from losses where payment = payment_id)
      + least((select coalesce(sum(amount), 0) from reinstated where payment = payment_id),
        (select coalesce(sum(amount), 0) from refunds where payment = payment_id))) as kept
    from ${s}ledger_payments where order_id = o.order_id and applied)`

/** A claim is a request with all its retries, and `owned` are the refunds that carry their ids. */
const claimsSql = (s: string): string => `
  requests as (select key as claim, r.* from ${s}order_requests r where order_id = o.order_id and kind = 'refund' and retries is null
    union all select q.claim, r.* from requests q join ${s}order_requests r on r.order_id = o.order_id and r.retries = q.key),
  owned as (select distinct q.claim, r.* from requests q, refunds r, facts f
    where f.type = 'requestReceipt' and f.key = q.key and f.data ->> 'id' = r.id
        and (select count(*) from refunds where id = r.id) = 1
      or f.type = 'refundOperation' and f.payment = r.payment and f.data ->> 'refund' = r.id and r.amount = coalesce(q.amount, r.amount)
        and (f.data ->> 'operationId' = any (q.operations::text[]) or $1::jsonb ->> (f.data ->> 'operationId') = q.key)),
  others as (select * from refunds where (payment, id) not in (select payment, id from owned)),
  claims as (select q.*, (select coalesce(sum(amount), 0) from owned where claim = q.key and not has_failed) as returned,
      (select max(number) from facts where type = 'requestEnd' and key = q.key) as end_number
    from requests q where retries is null)`

/** 0.6.0 had no `retries`. Each equal request that it stored after a failure, and did not fail too, stands for one retry. */
const excusedSql = (s: string): string => `
  old_failures as (select c.key, c.amount, c.created_at, f.number, f.recorded_at as at
    from claims c join facts f on f.type = 'requestEnd' and f.number = c.end_number
    where f.data ->> 'status' = 'failed' and not f.data ? 'needsRetry' and c.returned = 0),
  old_requests as (select c.amount, c.created_at as at from claims c join facts f on f.type = 'request' and f.key = c.key
    where not f.data ? 'captured' and c.key not in (select key from old_failures)),
  excused as (select f.key from old_failures f join old_requests q on q.at >= f.at and q.amount is not distinct from f.amount
    where (select count(*) from old_requests where amount is not distinct from f.amount and at between f.at and q.at)
      >= (select count(*) from old_failures where amount is not distinct from f.amount and number >= f.number and at <= q.at)
    union all select c.key from claims c, (${dismissalsSql(s, 'o.order_id')}) d
    where c.end_number <= coalesce((d.evidence ->> 'through')::integer,
      (select max(number) from facts where type = 'requestEnd' and key = d.evidence ->> 'key')))`

/** Whether the provider had reported payment `p` as captured, or as a debit under way, when claim `c` was stored. */
const wasReportedSql = (
  s: string,
): string => `exists (select from facts f where f.payment = p.payment
    and (f.type = 'captured' or f.type = 'attempt' and f.data ->> 'status' = 'processing' and not f.data ? 'authorized'
      and not exists (select from facts where type = 'attempt' and payment = p.payment and data ->> 'status' = 'failed'))
    and c.created_at >= least(f.recorded_at, (select least(e.received_at, case e.event_type when '${saleType}' then e.occurred_at end) from ${s}ledger_decisions d
      join ${s}inbox_events e using (event_key) where d.decision_id = f.decision_id)))`

/** A request without an amount asks for what its payment had left, which excludes refunds that failed elsewhere. */
const debtsSql = (s: string): string => `
  debts as (select * from (select c.*, (select min(case when c.amount is not null then least(p.kept, c.amount - c.returned)
          else p.kept - (select coalesce(sum(amount), 0) from others where payment = p.payment and has_failed) end)
        from payments p where coalesce(p.payment = c.payment, (select bool_or(payment = p.payment) from owned where claim = c.key),
          p.amount > (select coalesce(sum(amount), 0) from refunds where payment = p.payment and not has_failed and recorded_at < c.created_at)
          and (c.amount is not null or p.kept = 0 or p.recorded_at <= c.created_at or ${wasReportedSql(s)}))) as owed
      from claims c where key not in (select key from excused)
        and not (amount is null and returned > 0 and exists (select from claims where returned = 0))) c where owed > 0)`

/**
 * SQL for the discrepancies of the orders that `orders` selects as `order_id`. `$1` is the result of {@link lostOperations}.
 * `is_under_way` says that a request may still move the money, and `reported_by` has the findings that say the same.
 */
export function requestSumsSql(s: string, orders: string): string {
  return `select o.order_id, v.*, v.kind = 'request_failed' and exists (select from ${s}order_requests
        where order_id = o.order_id and due_at is not null and created_at > now() - interval '15 days') as is_under_way,
      array(select finding_id::text from ${s}findings f where f.order_id = o.order_id and f.state <> 'closed' and case
        when f.kind = 'request_failed' then v.kind = f.kind and (f.state <> 'dismissed' or v.through = 0)
        when f.kind in ('request_overdue', 'operation_uncertain') then v.kind = 'request_failed' and v.through = 0
        else v.kind = f.kind end) as reported_by
    from (${orders}) o cross join lateral (
      with recursive ${[moneySql, claimsSql, excusedSql, debtsSql].map((part) => part(s)).join()}
      select kind, keys[1] as key, cardinality(keys) as requests, through, amount::text,
        (select min(currency) from payments) as currency, (select min(source_id) from payments) as source_id,
        exists (select from old_failures f join old_failures g on g.created_at >= f.at and g.amount is not distinct from f.amount
          where f.key = any (keys)) as may_be_retried from (
        select 'request_failed' as kind, array_agg(key order by sequence) as keys, coalesce(max(end_number), 0) as through,
          least((select sum(kept) from payments), coalesce(max(owed) filter (where amount is null), 0) + greatest(0, sum(owed) filter (where amount is not null)
            - (select coalesce(sum(amount), 0) from others where not has_failed and recorded_at >= (select min(created_at) from debts)))) as amount
        from debts
        union all select 'refund_excess', array_agg(key order by sequence), 0, sum(returned - asked) from claims c cross join lateral (
          select max(coalesce(q.amount, (select max(amount) from payments where q.retries is null and payment in (select payment from owned where claim = c.key)))) as asked
          from requests q where claim = c.key) a where returned > asked) v
      where amount > 0) v`
}

/**
 * The request's key for each refund whose operation a restore has lost, as JSON by operation id. PostgreSQL cannot
 * derive those ids, because it has no SHA-1. Null `ids` means all orders.
 */
export async function lostOperations(
  db: Pick<Executor, 'query'>,
  { schema: s, sources }: OrdersSetup,
  ids: readonly string[] | null,
): Promise<string> {
  const rows = await db.query<Record<'installation' | 'order' | 'key' | 'payment' | 'id', string>>({
    text: `select (select installation_id::text from ${s}installation) as installation, r.order_id as "order", r.key,
        f.data ->> 'payment' as payment, f.data ->> 'operationId' as id
      from ${s}order_requests r cross join lateral (select data from ${s}fulfillment_effects
        where order_id = r.order_id and effect_type = 'refundOperation' offset 0) f
      where ($1::text[] is null or r.order_id = any ($1)) and r.kind = 'refund' and not exists (select from ${s}order_requests
        where order_id = r.order_id and f.data ->> 'operationId' = any (operations::text[]))`,
    values: [ids],
  })
  const own = rows.filter(({ installation, order, key, payment, id }) =>
    refundIdsOf(installation, sources.keys(), order).isOwn(id, key, payment),
  )
  return JSON.stringify(Object.fromEntries(own.map(({ id, key }) => [id, key])))
}
