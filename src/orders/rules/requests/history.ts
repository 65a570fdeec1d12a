/**
 * Reads three things that the rules about an order's *requests* (its refunds, captures and cancellations) cannot
 * learn from its facts:
 *
 * - In which sequence the facts were recorded.
 * - Which failures an operator has dismissed (`dismissalsSql`).
 * - Whether a payment may still be stuck in the inbox (`mayGetPaymentSql`).
 *
 * `readHistories` reads all three in one statement, before a decision. In every function, `s` is the schema's prefix.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import type { BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import { commandType, fetchedType } from '../route/read-report.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { announcedType, saleType } from '../sales/events.ts'
import { refundIdsOf, type RefundIds } from './operations.ts'

export interface RequestHistory {
  /** Recognizes the refunds that this order's requests have made, by the operation id in their metadata. */
  readonly ids: RefundIds
  /**
   * The id of the decision that recorded each fact, under a key such as `request no.2`. Ids grow with time, so they
   * tell whether a request, a refund or an operator's acceptance came after a failure.
   */
  readonly decisions: Readonly<Record<string, number>>
  /** The dismissals of the order's finding `request_failed`. */
  readonly dismissed: readonly {
    /** It covers the failures among the first `through` requests that ended. */
    readonly through?: number
    /** The failed request. Older releases stored only this. */
    readonly key?: string
    /** True if it is permanent, as when an operator has chosen the repair `keep` (keep the money). */
    readonly isKept: boolean
  }[]
  /** The keys of the requests that must wait, because an unfinished event may still bring their payment. */
  readonly behindEvents: readonly string[]
}

export const noHistory: RequestHistory = {
  ids: { isOwn: () => false, isRetry: () => false },
  decisions: {},
  dismissed: [],
  behindEvents: [],
}

/** SQL that is true for a finding whose dismissal has a real end date. A permanent one has a date far ahead. */
export const isTemporary = `dismissed_until < now() + interval '5 years'`

/** SQL with one row for each entry of `RequestHistory.dismissed`. `order` is SQL for the order's id. */
export function dismissalsSql(s: string, order: string): string {
  const isFindingOfOrder = `finding.order_id = ${order}
    and finding.kind = 'request_failed'`

  // `dismissed_evidence` has the dismissal's `through` or `key`.
  const dismissalsInForce = `select dismissed_evidence || jsonb_build_object('isKept', not ${isTemporary}) as evidence
    from ${s}findings finding
    where ${isFindingOfOrder}
      and dismissed_until > now()`

  // A finding stores only its last dismissal, so a temporary one can overwrite an earlier `keep`. This rebuilds
  // that `keep` from the record of its repair. It covers the requests that had ended by then.
  const overwrittenKeeps = `select jsonb_build_object(
      'isKept', true,
      'through', (
        select count(*)
        from ${s}fulfillment_effects
        where order_id = ${order}
          and effect_type = 'requestEnd'
          and decision_id <= repair.decision_id))
    from ${s}repairs repair, ${s}findings finding
    where ${isFindingOfOrder}
      and ${isTemporary}
      and repair.finding_id = finding.finding_id
      and repair.plan ->> 'choice' = 'keep'`

  return `${dismissalsInForce} union all ${overwrittenKeeps}`
}

/** The parameters of the statement in `readHistories`. */
const param = {
  orderIds: '$1::text[]',
  /** The event types that can bring a payment. */
  paymentTypes: '$2::text[]',
  /** The keys of the events that are being decided. */
  decidingKeys: '$3::bigint[]',
}

/** SQL that is true if the event `stored` is one that Hookledger has made itself, while it fetches a sale. */
const isSaleEvent = `stored.event_type in ('${announcedType}', '${saleType}')`

/**
 * SQL that is true if an unfinished event may still bring the payment that a request needs. It is a part of the
 * statement in `readHistories`, where `given.id` is the order's id, and `request` is the request's row.
 *
 * For example, a buyer pays at 10:00, that webhook waits for a retry, and the app asks for a refund at 10:01.
 * The refund must wait too. Otherwise it would end as "nothing was refunded", and the order would be fulfilled later.
 *
 * A queued event does not name its order, so the payment events of all orders count.
 */
function mayGetPaymentSql(s: string): string {
  const isNotBeingDecided = `queued.event_key <> all (${param.decidingKeys})`
  const isStoredEarlier = `queued.event_key < (select min(n) from unnest(${param.decidingKeys}) n)`
  const ready = hasPaymentEventSql(s, {
    queue: 'inbox_ready',
    condition: `${isNotBeingDecided} and (${isSaleEvent} or ${isStoredEarlier})`,
    margin: '0',
  })
  const awaitsRetry = hasPaymentEventSql(s, {
    queue: 'inbox_delayed',
    condition: 'true',
    margin: '1 minute',
  })
  const awaitsFetch = hasPaymentEventSql(s, {
    queue: 'inbox_gathers',
    condition: `queued.waiting and not ${failsForAnotherOrderSql(s)}`,
    margin: '1 minute',
  })

  return `
    -- 1. An event is ready, and belongs to a sale or was stored before those that are being decided.
    -- It needs no margin, because advance.ts also waits for any later ready event of this order.
    ${ready}
    -- 2. An event waits for a retry.
    or ${awaitsRetry}
    -- 3. An event waits for a fetch from the provider.
    or ${awaitsFetch}
    -- 4. An event of this order is dead. The decision that gave up on it names the order, and is not final,
    -- because an operator can replay the event. An internal command counts only if it carries a payment.
    or ${hasDeadEventSql(s)}`
}

interface QueueSearch {
  /** The queue's table. Its row is called `queued`, and the event's row in `inbox_events` is called `stored`. */
  readonly queue: string
  /** SQL that the event must satisfy. */
  readonly condition: string
  /**
   * How long after the request the event may have arrived. A request has the time at which its transaction began,
   * so this covers what arrived before its commit.
   */
  readonly margin: string
}

/** SQL that is true if the queue has a payment event from before the request. */
function hasPaymentEventSql(s: string, { queue, condition, margin }: QueueSearch): string {
  // A sale's event is stored some time after the payment, so the payment's own time counts for it.
  const eventTime = `least(stored.received_at, case when ${isSaleEvent} then stored.occurred_at end)`
  return `exists (
    select from ${s}${queue} queued
    cross join lateral (
      select event_type, received_at, occurred_at
      from ${s}inbox_events
      where event_key = queued.event_key
      offset 0) stored
    where stored.event_type = any (${param.paymentTypes})
      and ${condition}
      and ${eventTime} <= request.created_at + interval '${margin}')`
}

/**
 * SQL that is true if the fetch of the event `queued` fails in the app's function `orders.creates`, for another
 * order's sale. That can last for days, and must not hold up every order.
 */
function failsForAnotherOrderSql(s: string): string {
  // Only the error's text names the sale, whose id is also its order's: "orders.creates threw ... for sale 7: ...".
  const namesASale = `failing.last_error like '%orders.creates % ${phrases.forSale} %:%'`
  const doesNotNameThisOrder = `strpos(failing.last_error, ' ${phrases.forSale} ' || given.id || ':') = 0`
  return `exists (
    select from ${s}fetches failing
    where (failing.order_id, failing.source_id, failing.kind, failing.object_id)
        = (queued.order_id, queued.source_id, queued.kind, queued.object_id)
      and ${namesASale}
      and ${doesNotNameThisOrder})`
}

/** SQL that is true if this order has a dead event that may bring a payment when it is replayed. */
function hasDeadEventSql(s: string): string {
  const carriesPayment = `decision.evidence ->> 'payment' is not null`
  const eventType = `(select event_type from ${s}inbox_events where event_key = dead.event_key)`
  return `exists (
    select from ${s}inbox_dead dead
    join ${s}ledger_decisions decision
      on decision.event_key = dead.event_key and not decision.final
    where decision.evidence ->> 'workflow' = '${ordersWorkflowName}'
      and decision.evidence ->> 'order' = given.id
      and (${carriesPayment} or ${eventType} <> '${commandType}'))`
}

/** The types of the events that can lead to a payment of an order. */
function paymentTypes({ sources, options }: OrdersSetup): string[] {
  const all = [...sources.values()].map(({ payments }) => payments)
  const ofSales = [announcedType, saleType, ...all.flatMap(({ saleTypes = [] }) => saleTypes)]
  const hasSales = options.creates !== undefined || options.fetchSale === true
  return [fetchedType, ...all.flatMap(({ types }) => types), ...(hasSales ? ofSales : [])]
}

/** Reads the history of each order. `deciding` has the keys of the events that the caller is deciding. */
export async function readHistories(
  sql: Pick<BuiltInSql, 'query'>,
  setup: OrdersSetup,
  orders: readonly string[],
  deciding: readonly bigint[] = [],
): Promise<Map<string, RequestHistory>> {
  const { schema: s, sources } = setup

  const rows = await sql.query<{ id: string; installation: string; history: string }>({
    text: `select given.id,
        (select installation_id::text from ${s}installation) as installation,
        json_build_object(
          'decisions', (
            select coalesce(json_object_agg(effect_type || ' ' || effect_reference, decision_id), '{}')
            from ${s}fulfillment_effects
            where order_id = given.id
              and effect_type in ('request', 'requestEnd', 'refund', 'pendingRefund', 'acceptance')),
          'dismissed', array(select evidence from (${dismissalsSql(s, 'given.id')}) dismissal),
          'behindEvents', array(
            select request.key
            from ${s}order_requests request
            where request.order_id = given.id
              -- It has not ended, and has no call to the provider yet.
              and request.due_at is not null
              and request.operations = '{}'
              and (${mayGetPaymentSql(s)}))
        )::text as history
      from unnest(${param.orderIds}) given(id)`,
    values: [orders, paymentTypes(setup), deciding.map(String)],
  })
  return new Map(
    rows.map(({ id, installation, history }) => {
      const ids = refundIdsOf(installation, sources.keys(), id)
      return [id, { ...(JSON.parse(history) as RequestHistory), ids }]
    }),
  )
}
