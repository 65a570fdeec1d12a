/**
 * The one query for the paid sales that are not served. It reads facts, so only a delivery, a recorded full refund or an
 * answer removes a sale, and a dismissal does not. It starts from the failed events and the problems that are not
 * closed, so its cost does not grow with the history.
 */
import { isKeptSql, isSettledSql } from '../../base/core/finding-states.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import { literal } from '../../base/postgres/literal.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { waitingOrdersSql } from '../../billing/checks/subject-waits.ts'
import {
  isBuiltInSql,
  isFinishedSql,
  isRetriedWhenDeadSql,
} from '../../engine/inbox/event-failures.ts'
import { isBilledDeliveredSql } from '../../engine/ledger/hand-deliveries.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import { unpaidTypes } from './trace.ts'

/** A sale with several causes shows the first. `failing` is retried, and `stopped` needs a replay. */
export const unservedCauses = ['held', 'unknown_price', 'no_user', 'failing', 'stopped'] as const
export type UnservedCause = (typeof unservedCauses)[number]

/** The kinds of problem that only say that a sale is not served. A sale's buttons act on the first that it has. */
export const unservedKinds: readonly string[] = [
  'payment_held',
  'unknown_price',
  'wait_overdue',
  'dead_event',
  'payment_without_order',
  'paid_there',
  'event_stuck',
  'event_missing',
  'fetch_overdue',
]

/** Before this migration, settling a problem was the way to record a delivery by hand. */
const answersMigration = 100

/** An event without an order counts as a sale only if its type says that somebody has paid. */
const paidTypes = [
  'checkout.session.completed',
  'checkout.session.async_payment_succeeded',
  'invoice.paid',
  'invoice.payment_succeeded',
  'payment_intent.succeeded',
  'charge.succeeded',
  'transaction.paid',
  'transaction.completed',
  'order.paid',
  'order_created',
  'subscription_payment_success',
  'payment.updated',
  'PAYMENT.CAPTURE.COMPLETED',
  'PAYMENT.SALE.COMPLETED',
]

/** SQL for two arrays that narrow the list: the ids of orders, and the keys of events. */
export type Among = Readonly<Record<'orders' | 'keys', string>>

const texts = (values: readonly string[]): string => `array[${values.map(literal).join()}]`
const rank = (cause: UnservedCause): number => unservedCauses.indexOf(cause) + 1

function isAmong(among: Among | undefined, orderId: string, eventKey: string = 'null'): string {
  return among
    ? `(${orderId} = any (${among.orders}) or ${eventKey} = any (${among.keys}))`
    : 'true'
}

function effectCount(s: string, type: string): string {
  return `(select count(*) from ${s}fulfillment_effects e where e.order_id = x.order_id and e.effect_type = '${type}')`
}

/** Each state has its own index. One problem covers all sales that wait for one user, so it may name another order. */
function problemsSql(s: string, among: Among | undefined): string {
  return `select finding_id, kind, state, order_id, event_key, first_seen_at, dismissed_until, ${isSettledSql('f')} as is_settled,
      ${isKeptSql(s, 'f')} or ${isSettledSql('f')}
        and first_seen_at <= (select applied_at from ${s}migrations where migration_id = ${answersMigration}) as is_answer
    from (select * from ${s}findings where state in ('open', 'repairing') union all select * from ${s}findings where state = 'dismissed') f
    where kind = any (${texts(unservedKinds)}) and (kind = 'wait_overdue' or ${isAmong(among, 'order_id', 'event_key')})`
}

/**
 * An event that failed under an earlier release has only its row in a queue. A sale is announced under a placeholder.
 * Only the app knows what an order of its own workflow owes, so such an event counts like a handler's, without its order.
 */
function failuresSql(s: string, among: Among | undefined): string {
  const queued = (table: string, isRetried: boolean): string =>
    `select event_key, order_id, workflow, hook, amount, currency, null, null, null, null, null, null, ${isRetried}
      from ${s}${table} q where not exists (select from ${s}event_failures f where f.event_key = q.event_key)`
  return `select * from (select event_key, case when ${isBuiltInSql('x')} then regexp_replace(order_id, '^announced:', '') end collate "C" as order_id, workflow, hook,
      amount, currency, subject, parent_id, sale_ids, effect_type, effect_reference, cause as error, is_retried from (
        select event_key, order_id, workflow, hook, amount, currency, subject, parent_id, sale_ids, effect_type, effect_reference, cause,
          not exists (select from ${s}inbox_dead d where d.event_key = f.event_key) or ${isRetriedWhenDeadSql(s, 'f')} is true as is_retried
        from ${s}event_failures f where not is_returned and not ${isFinishedSql(s, 'f.event_key')}
        union all ${queued('inbox_dead', false)}
        union all ${queued('inbox_delayed', true)} and attempts > 0) x) x
    where ${isAmong(among, 'order_id', 'event_key')}`
}

/** Whether the buyer of the failure `x`, whose event is `e`, still lacks what they have paid for. */
function withholdsSql(s: string): string {
  const count = (type: string): string => effectCount(s, type)
  const isHandler = `(x.hook like '${phrases.handlerOf} %') is true`
  // The hook that serves a buyer can also run for the event of a failed refund or a won dispute.
  const isSaleEvent = `(e.event_type !~* '${unpaidTypes}|processing' or x.effect_type = 'fulfillment' or x.effect_reference ~ '^paid(:|$)')`
  const hasPayment = `exists (select from ${s}ledger_payments p where p.order_id = x.order_id offset 0)`
  const isKnown = `exists (select from ${s}ledger_payments p where p.source_id = e.source_id and p.payment_id = any (x.sale_ids)
    union all select from ${s}hand_deliveries h where h.object_id = any (x.sale_ids) offset 0)`
  // An order shows its delivery by hand until the event that takes it back succeeds.
  const isUndo = `starts_with(e.event_id, 'undelivered:')`
  return `case
    when x.order_id is null then e.event_type = any (${texts(paidTypes)}) and x.sale_ids is distinct from '{}' and not x.is_settled
      and (${isHandler} or not ${isKnown})
    when x.workflow = '${ordersWorkflowName}' then ${isUndo} or ${isSaleEvent} and ${count('fulfillment')} = ${count('fulfillment:reversed')}
      and (x.effect_type is distinct from 'change' or x.amount is not null or ${hasPayment})
    when x.workflow like 'billing-%-sale' then ${isSaleEvent} and (${count('item')} = 0 and (${count('sale')} = 0 or not ${isHandler})
      or x.event_key in (select event_key from ${s}sale_reviews))
    when x.workflow like 'billing-%-subscription' then ${count('subscribed')} = 0 and not ${isHandler}
    else false end`
}

/**
 * A subscription that cannot start is the same purchase as its failing sale. The events of a sale without an order
 * share the id of its payment or invoice. No retry notices the refund of a sale that died under an earlier release.
 */
function failingSql(s: string): string {
  const payment = `coalesce((select max(id) from unnest(x.sale_ids) id where id ~ '^(pi|in)_'), x.sale_ids[1], x.event_key::text)`
  return `select case when x.order_id is null then 'event:' || min(x.event_key) over purchase
        when x.workflow like '%-subscription' then coalesce(min(x.order_id) filter (where x.parent_id is not null) over purchase, x.order_id)
        else x.order_id end as id,
      case when x.is_retried and not x.is_settled then ${rank('failing')} else ${rank('stopped')} end as cause, e.received_at as since,
      x.event_key, x.subject, x.parent_id, x.amount, x.currency, x.error
    from (select *, event_key in (select event_key from dead_problems where is_settled) as is_settled from failures
      where event_key not in (select event_key from dead_problems where is_answer)) x
    cross join lateral (select * from ${s}inbox_events where event_key = x.event_key offset 0) e
    where case when ${withholdsSql(s)} then exists (select from ${s}event_failures f where f.event_key = x.event_key offset 0)
      or coalesce(${s}is_payment_returned(x.event_key, null), ${s}is_payment_returned(x.event_key, x.order_id)) is not true end
    window purchase as (partition by coalesce(x.parent_id, x.order_id, (e.source_id || ' ' || ${payment}) collate "C"))`
}

/** One row for each reason why a sale is not served. */
function reasonsSql(s: string, among: Among | undefined): string {
  const reason = (cause: UnservedCause, since: string, key = 'null', parent = 'null'): string =>
    `select x.order_id, ${rank(cause)}, ${since}, ${key}, null, ${parent}, null, null, null`
  const subscription = `(select split_part(x.order_id, ':', 1) || ':subscription:' || (data ->> 'subscription')
    from ${s}fulfillment_effects e where e.order_id = x.order_id and effect_type = 'sale' limit 1)`
  const state = `(select state from ${s}orders o where o.order_id = x.order_id)`
  // A decision leaves a problem alone while it is put off.
  const isGranted = `(select count(distinct data -> 'line') filter (where effect_type = 'item')
    >= max(jsonb_array_length(data -> 'lines')) filter (where effect_type = 'sale') from ${s}fulfillment_effects e where e.order_id = x.order_id)`
  const arrival = `(select received_at from ${s}inbox_events e where e.event_key = x.event_key)`
  return `${failingSql(s)}
    union all ${reason('held', 'first_seen_at')} from problems x
      where kind in ('payment_held', 'payment_without_order') and not is_answer and ${state} = 'held'
    union all ${reason('unknown_price', 'first_seen_at', 'null', subscription)} from problems x
      where kind = 'unknown_price' and not is_answer and order_id like '%:sale:%' and ${isGranted} is not true
    union all ${reason('no_user', arrival, 'event_key')} from (${waitingOrdersSql(s)}) x
      where order_id like '%:sale:%' and ${isAmong(among, 'order_id', 'event_key')}
        and event_key not in (select event_key from problems where is_answer and event_key is not null)
    -- An answer was taken back, and billing still has to fetch the sale.
    union all ${reason('failing', 'asked_at')} from ${s}sale_reviews x
      where ${isAmong(among, 'order_id')} and ${state} = 'paid' and ${effectCount(s, 'item')} = 0 and not ${isFinishedSql(s, 'x.event_key')}
        and not exists (select from failures f where f.event_key = x.event_key)`
}

/** The columns are those of `UnservedSale`. */
export function unservedSql(s: string, among?: Among): string {
  const joined = (sales: string, on: string): string =>
    `select x.id, f.* from (${sales}) x join problems f on ${on}`
  return `with problems as materialized (${problemsSql(s, among)}),
    dead_problems as (select * from problems where kind = 'dead_event' and event_key is not null),
    failures as (${failuresSql(s, among)}),
    reasons as materialized (${reasonsSql(s, among)}),
    named as (${joined('select id from reasons', 'f.order_id = x.id')}
      union ${joined('select id, event_key from reasons', 'f.event_key = x.event_key')}
      union ${joined('select id, parent_id from reasons', `f.order_id = x.parent_id and f.kind = 'unknown_price'`)}),
    sales as (select id, min(cause) as cause, min(since) as since, min(subject) as subject, max(amount) as amount, min(currency) as currency,
        (array_agg(error order by event_key) filter (where error is not null))[1] as error,
        array_remove(array_agg(event_key order by event_key), null) as events
      from reasons group by id),
    summed as (select id, bool_or(state <> 'dismissed') as is_open, min(dismissed_until) filter (where not is_settled and not is_answer) as until,
        array_agg(finding_id::text order by is_settled, array_position(${texts(unservedKinds)}, kind), first_seen_at, finding_id) as ids
      from named group by id)
    select x.id, (${texts(unservedCauses)})[x.cause] as cause, x.since, ${presentSubject(s, 'coalesce(o.subject, x.subject)')} as subject,
      coalesce(paid.amount, x.amount)::text as amount, coalesce(paid.currency, x.currency) as currency, x.error, x.events::text[] as events,
      coalesce(p.ids, '{}') as problems, p.is_open is true as "hasOpenProblem", case when not p.is_open then p.until end as "remindAt"
    from sales x left join summed p using (id)
    left join lateral (select subject, state from ${s}orders where order_id = x.id offset 0) o on true
    left join lateral (select sum(amount) as amount, currency from ${s}ledger_payments where order_id = x.id group by currency limit 1) paid on true
    where coalesce(o.state, '') not in ('refunded', 'lost', 'receipt') and (x.id not like '%:sale:%' or not ${isBilledDeliveredSql(s, 'x.id')})`
}
