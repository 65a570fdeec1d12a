/**
 * Builds the SQL condition under which a request waits, because an unfinished event may still bring its payment.
 *
 * For example, a buyer pays at 10:00, that webhook waits for a retry, and the app asks for a refund at 10:01.
 * The refund must wait too. Otherwise it would end as "nothing was refunded", and the order would be fulfilled later.
 *
 * An unfinished event is in one of four tables. In the first three, the *queues*, it does not name its order, so
 * the payment events of all orders count.
 *
 * | The event         | Table           | It counts if                                    | And it came by       |
 * | ----------------- | --------------- | ----------------------------------------------- | -------------------- |
 * | Is ready          | `inbox_ready`   | It is a sale's, or precedes those being decided | The request          |
 * | Waits for a retry | `inbox_delayed` | Always                                          | A minute after that  |
 * | Waits for a fetch | `inbox_gathers` | The fetch does not fail for another order       | A minute after that  |
 * | Is dead           | `inbox_dead`    | It is this order's                              | Any time             |
 *
 * In every function, `s` is the schema's prefix. In the SQL, `queued` is an event's row in its queue, and `stored`
 * is its row in `inbox_events`.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { commandType, fetchedType } from '../route/read-report.ts'
import { announcedType, saleType } from '../sales/events.ts'

/** What the condition needs from the statement around it. Each member is an SQL expression. */
interface Inputs {
  readonly orderId: string
  /** When the request's transaction began. */
  readonly requestedAt: string
  /** The array from `paymentTypes`. */
  readonly eventTypes: string
  /** The array of the keys of the events that are being decided. */
  readonly decidingKeys: string
}

/** A request has the time at which its transaction began. This margin covers what arrived before its commit. */
const commitMargin = '1 minute'

/** SQL that is true if the event is a sale's: one that Hookledger has made itself, while it fetches a sale. */
const isSaleEvent = `stored.event_type in ('${announcedType}', '${saleType}')`

/** SQL that is true if any row of the table above applies. */
export function mayGetPaymentSql(s: string, inputs: Inputs): string {
  return `
    -- 1. An event is ready, and belongs to a sale or was stored before those that are being decided.
    -- It needs no margin, because advance.ts also waits for any later ready event of this order.
    ${hasReadyEventSql(s, inputs)}
    -- 2. An event waits for a retry.
    or ${hasEventAwaitingRetrySql(s, inputs)}
    -- 3. An event waits for a fetch from the provider.
    or ${hasEventAwaitingFetchSql(s, inputs)}
    -- 4. An event of this order is dead. The decision that gave up on it names the order, and is not final,
    -- because an operator can replay the event. An internal command counts only if it carries a payment.
    or ${hasDeadEventSql(s, inputs)}`
}

function hasReadyEventSql(s: string, inputs: Inputs): string {
  const isNotBeingDecided = `queued.event_key <> all (${inputs.decidingKeys})`
  const isStoredEarlier = `queued.event_key < (select min(n) from unnest(${inputs.decidingKeys}) n)`
  return hasPaymentEventSql(s, inputs, {
    queue: 'inbox_ready',
    condition: `${isNotBeingDecided} and (${isSaleEvent} or ${isStoredEarlier})`,
    margin: '0',
  })
}

function hasEventAwaitingRetrySql(s: string, inputs: Inputs): string {
  return hasPaymentEventSql(s, inputs, {
    queue: 'inbox_delayed',
    condition: 'true',
    margin: commitMargin,
  })
}

function hasEventAwaitingFetchSql(s: string, inputs: Inputs): string {
  return hasPaymentEventSql(s, inputs, {
    queue: 'inbox_gathers',
    condition: `queued.waiting and not ${failsForAnotherOrderSql(s, inputs)}`,
    margin: commitMargin,
  })
}

interface QueueSearch {
  /** The queue's table. */
  readonly queue: string
  /** SQL that the event must satisfy. */
  readonly condition: string
  /** How long after the request the event may have arrived. */
  readonly margin: string
}

/** SQL that is true if the queue has a payment event that satisfies the condition, and came in time. */
function hasPaymentEventSql(
  s: string,
  { eventTypes, requestedAt }: Inputs,
  { queue, condition, margin }: QueueSearch,
): string {
  // A sale's event is stored some time after the payment, so the payment's own time counts for it.
  const eventTime = `least(stored.received_at, case when ${isSaleEvent} then stored.occurred_at end)`
  return `exists (
    select from ${s}${queue} queued
    cross join lateral (
      select event_type, received_at, occurred_at
      from ${s}inbox_events
      where event_key = queued.event_key
      offset 0) stored
    where stored.event_type = any (${eventTypes})
      and ${condition}
      and ${eventTime} <= ${requestedAt} + interval '${margin}')`
}

/**
 * SQL that is true if the fetch of the event `queued` fails in the app's function `orders.creates`, for another
 * order's sale. That can last for days, and must not hold up every order.
 */
function failsForAnotherOrderSql(s: string, { orderId }: Inputs): string {
  // Only the error's text names the sale, whose id is also its order's: "orders.creates threw ... for sale 7: ...".
  const namesASale = `failing.last_error like '%orders.creates % ${phrases.forSale} %:%'`
  const doesNotNameThisOrder = `strpos(failing.last_error, ' ${phrases.forSale} ' || ${orderId} || ':') = 0`
  return `exists (
    select from ${s}fetches failing
    where (failing.order_id, failing.source_id, failing.kind, failing.object_id)
        = (queued.order_id, queued.source_id, queued.kind, queued.object_id)
      and ${namesASale}
      and ${doesNotNameThisOrder})`
}

/** SQL that is true if this order has a dead event that may bring a payment when it is replayed. */
function hasDeadEventSql(s: string, { orderId }: Inputs): string {
  const carriesPayment = `decision.evidence ->> 'payment' is not null`
  const eventType = `(select event_type from ${s}inbox_events where event_key = dead.event_key)`
  return `exists (
    select from ${s}inbox_dead dead
    join ${s}ledger_decisions decision
      on decision.event_key = dead.event_key and not decision.final
    where decision.evidence ->> 'workflow' = '${ordersWorkflowName}'
      and decision.evidence ->> 'order' = ${orderId}
      and (${carriesPayment} or ${eventType} <> '${commandType}'))`
}

/** The types of the events that can lead to a payment of an order. */
export function paymentTypes({ sources, options }: OrdersSetup): string[] {
  const all = [...sources.values()].map(({ payments }) => payments)
  const ofSales = [announcedType, saleType, ...all.flatMap(({ saleTypes = [] }) => saleTypes)]
  const hasSales = options.creates !== undefined || options.fetchSale === true
  return [fetchedType, ...all.flatMap(({ types }) => types), ...(hasSales ? ofSales : [])]
}
