/**
 * Reads three things that the rules about an order's *requests* (its refunds, captures and cancellations) cannot
 * learn from its facts:
 *
 * - In which sequence the facts were recorded.
 * - Which failures an operator has dismissed (`dismissalsSql`).
 * - Whether a payment may still be stuck in the inbox (`mayGetPaymentSql` in awaited-payment.ts).
 *
 * `readHistories` reads all three in one statement, before a decision. In every function, `s` is the schema's prefix.
 */
import type { BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { mayGetPaymentSql, paymentTypes } from './awaited-payment.ts'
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

/** Reads the history of each order. `deciding` has the keys of the events that the caller is deciding. */
export async function readHistories(
  sql: Pick<BuiltInSql, 'query'>,
  setup: OrdersSetup,
  orders: readonly string[],
  deciding: readonly bigint[] = [],
): Promise<Map<string, RequestHistory>> {
  const { schema: s, sources } = setup
  const mayGetPayment = mayGetPaymentSql(s, {
    orderId: 'given.id',
    requestedAt: 'request.created_at',
    eventTypes: '$2::text[]',
    decidingKeys: '$3::bigint[]',
  })

  // $1: the orders' ids. $2: the types of the payment events. $3: the keys of the events that are being decided.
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
              and (${mayGetPayment}))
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
