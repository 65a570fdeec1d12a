/**
 * Reads three things that the rules about an order's *requests* (its refunds, captures and cancellations) cannot
 * learn from its facts:
 *
 * - In which sequence the facts were recorded.
 * - Which failures an operator has dismissed (`dismissalsSql`).
 * - Whether a payment may still be stuck in the inbox (`mayGetPaymentSql`).
 *
 * Start at `readHistories`, which reads all three in one statement. In every function, `s` is the schema's prefix.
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
  // The first select reads the dismissals that are in force. `dismissed_evidence` has their `through` or `key`.
  // A finding stores only its last dismissal, so a temporary one can overwrite an earlier `keep`. The second select
  // rebuilds that `keep` from the record of its repair, and counts the requests that had ended by then.
  return `select dismissed_evidence || jsonb_build_object('isKept', not ${isTemporary}) as evidence
    from ${s}findings finding
    where finding.order_id = ${order} and finding.kind = 'request_failed'
      and dismissed_until > now()

    union all

    select jsonb_build_object(
      'isKept', true,
      'through', (
        select count(*)
        from ${s}fulfillment_effects
        where order_id = ${order}
          and effect_type = 'requestEnd'
          and decision_id <= repair.decision_id))
    from ${s}repairs repair, ${s}findings finding
    where finding.order_id = ${order} and finding.kind = 'request_failed'
      and ${isTemporary}
      and repair.finding_id = finding.finding_id
      and repair.plan ->> 'choice' = 'keep'`
}

/**
 * SQL that is true if an unfinished event may still bring the payment that a request needs.
 *
 * For example, a buyer pays at 10:00, that webhook waits for a retry, and the app asks for a refund at 10:01.
 * The refund must wait too. Otherwise it would end as "nothing was refunded", and the order would be fulfilled later.
 *
 * A queued event does not name its order, so the payment events of all orders count. The SQL uses:
 *
 * - `given.id` and `request`: the order's id and the request's row, from the statement in `readHistories`.
 * - $2 and $3: the event types that can bring a payment, and the keys of the events that are being decided.
 * - `queued` and `stored`: an event's row in its queue and in `inbox_events`, from `hasEventIn`.
 */
function mayGetPaymentSql(s: string): string {
  // Hookledger stores these two types itself while it fetches a sale, some time after the payment. Their arrival
  // and their key are thus too late to compare with, and the time of the payment (`occurred_at`) counts instead.
  const isOfSale = `stored.event_type in ('${announcedType}', '${saleType}')`

  // Whether this queue has a payment event that meets `condition`, and came at most `margin` after the request.
  // A request has the time at which its transaction began, so a margin covers what arrived before its commit.
  const hasEventIn = (table: string, condition: string, margin: string): string =>
    `exists (
      select from ${s}${table} queued
      cross join lateral (
        select event_type, received_at, occurred_at
        from ${s}inbox_events
        where event_key = queued.event_key offset 0) stored
      where stored.event_type = any ($2::text[])
        and ${condition}
        and least(stored.received_at, case when ${isOfSale} then stored.occurred_at end)
          <= request.created_at + interval '${margin}')`

  // A sale's fetch can fail for days in the app's function `orders.creates`, and must not hold up every order.
  // Only the error's text names the sale, whose id is also its order's: "orders.creates threw ... for sale 7: ...".
  // `like` finds an error of that form, and `strpos(...) = 0` means that it does not name this order.
  const failsForAnotherOrder = `exists (
    select from ${s}fetches failing
    where (failing.order_id, failing.source_id, failing.kind, failing.object_id)
        = (queued.order_id, queued.source_id, queued.kind, queued.object_id)
      and failing.last_error like '%orders.creates % ${phrases.forSale} %:%'
      and strpos(failing.last_error, ' ${phrases.forSale} ' || given.id || ':') = 0)`

  return `
    -- 1. An event is ready, and belongs to a sale or was stored before those that are being decided.
    -- It needs no margin, because advance.ts also waits for any later ready event of this order.
    ${hasEventIn(
      'inbox_ready',
      `queued.event_key <> all ($3::bigint[])
        and (${isOfSale} or queued.event_key < (select min(n) from unnest($3::bigint[]) n))`,
      '0',
    )}
    -- 2. An event waits for a retry.
    or ${hasEventIn('inbox_delayed', 'true', '1 minute')}
    -- 3. An event waits for a fetch from the provider.
    or ${hasEventIn('inbox_gathers', `queued.waiting and not ${failsForAnotherOrder}`, '1 minute')}
    -- 4. An event of this order is dead. The decision that gave up on it names the order, and is not final,
    -- because an operator can replay the event. An internal command counts only if it carries a payment.
    or exists (
      select from ${s}inbox_dead dead
      join ${s}ledger_decisions decision on decision.event_key = dead.event_key and not decision.final
      where decision.evidence ->> 'workflow' = '${ordersWorkflowName}'
        and decision.evidence ->> 'order' = given.id
        and (decision.evidence ->> 'payment' is not null
          or (select event_type from ${s}inbox_events where event_key = dead.event_key) <> '${commandType}'))`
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

  // $1: the orders' ids. $2: the event types that can bring a payment. $3: the keys in `deciding`.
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
      from unnest($1::text[]) given(id)`,
    values: [orders, paymentTypes(setup), deciding.map(String)],
  })
  return new Map(
    rows.map(({ id, installation, history }) => {
      const ids = refundIdsOf(installation, sources.keys(), id)
      return [id, { ...(JSON.parse(history) as RequestHistory), ids }]
    }),
  )
}
