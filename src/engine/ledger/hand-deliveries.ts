/** The sales that a person has delivered. Orders and billing look here before they deliver anything. */
import { coded } from '../../base/core/failure-codes.ts'
import { toJson } from '../../base/core/json.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import { NotYet } from '../workflow/define/built-in.ts'

/** The scope of a delivery that is recorded under the id of one of the app's orders. */
export const orderScope = 'order'

/** By credit, how many the owner has given in advance for a sale of billing. */
export type GivenCredits = Readonly<Record<string, number>>

export interface HandDelivery {
  /** The provider that gave the ids, or {@link orderScope}. */
  readonly scope: string
  readonly sale: string
  /** Its other ids. */
  readonly objects: readonly string[]
  /** Its row of `skipped_sales`, if it had one. */
  readonly question?: object | null | undefined
  /**
   * It covers only a payment that was made before this time. That is set if a later sale could get the id, as the next
   * order does after a mistyped row.
   */
  readonly untilMs?: number | null | undefined
  /** No payment was recorded for it yet, so reconciliation watches it. */
  readonly isUnmatched?: boolean | undefined
  /** It names a checkout whose payment could not be found out yet. */
  readonly isUntraced?: boolean | undefined
}

/** The answer that decides about a sale of billing. */
export interface BilledAnswer {
  /** Set for "Give the rest". Otherwise the owner gives all of it. */
  readonly given: GivenCredits | null
  readonly untilMs: number | null
}

/** SQL that is true if a person has delivered a sale with one of these ids. Both arguments are SQL. */
export function isDeliveredSql(s: string, scope: string, ids: string): string {
  return `exists (select from ${s}hand_deliveries hand where hand.scope = ${scope} and hand.object_id = any (${ids}) offset 0)`
}

/**
 * SQL for the {@link BilledAnswer} about a sale with one of these ids, as JSON, or null. The marker is read from the row
 * of the answer's own id, because release 0.11.0 links further ids without it.
 */
export function billedAnswerSql(s: string, scope: string, ids: string): string {
  return `(select jsonb_build_object('untilMs', extract(epoch from hand.covers_before) * 1000, 'given', own.given)
    from ${s}hand_deliveries hand cross join lateral (select (select given from ${s}hand_deliveries x
      where (x.scope, x.object_id, x.sale) = (hand.scope, hand.sale, hand.sale)) offset 0) own
    where hand.scope = ${scope} and hand.object_id = any (${ids}) order by own.given is null, hand.covers_before desc limit 1)`
}

/** SQL that is true if billing withholds the sale of this order. After "Give the rest", the sale counts as billing's own. */
export function isBilledDeliveredSql(s: string, orderId: string): string {
  const payments = `array(select payment_id from ${s}ledger_payments p where p.order_id = ${orderId})`
  const ids = `split_part(${orderId}, ':sale:', 2) || ${payments}`
  const paidMs = `(select extract(epoch from (data ->> 'paidAt')::timestamptz) * 1000 from ${s}fulfillment_effects sold
    where sold.order_id = ${orderId} and sold.effect_type = 'sale' limit 1)`
  return `exists (select from ${billedAnswerSql(s, `split_part(${orderId}, ':', 1)`, ids)} answer(found)
    where found -> 'given' = 'null' or (found ->> 'untilMs')::numeric <= ${paidMs} offset 0)`
}

/** SQL for whether the answer under this id is "Settled", which only the audit log tells from a delivery by hand. */
export function isRefundAnswerSql(s: string, sale: string): string {
  return `(select details ->> 'refunded' = 'true' from ${s}operator_acts
    where target = 'order:' || ${sale} and act = 'takings delivered' order by act_id desc limit 1) is true`
}

/** SQL that is true if billing withholds the sale of this order because it was settled as refunded. */
export function isSettledSaleSql(s: string, orderId: string): string {
  return `exists (select from ${s}hand_deliveries h
    where h.scope = split_part(${orderId}, ':', 1) and h.object_id = split_part(${orderId}, ':sale:', 2)
      and ${isRefundAnswerSql(s, 'h.sale')} offset 0)`
}

/** Whether it is the id of one of Stripe's checkouts. Other providers' payments name their sale. */
export function isCheckoutId(id: string): boolean {
  return id.startsWith('cs_')
}

/** SQL for the time, in milliseconds, of the scope's newest answer for an untraced checkout. */
export function untracedMsSql(s: string, scope: string): string {
  return `(select extract(epoch from max(marked_at))::float8 * 1000 from ${s}hand_deliveries where is_untraced and scope = ${scope})`
}

/**
 * The events of a payment or an invoice do not name its checkout, so a sale that was paid before such an answer may be
 * the served one. It waits for the checkout's own event, or until reconciliation has traced the answer. The wait has no
 * deadline, because a delivery cannot be undone. After an hour, `delivery_unmatched` asks the owner to end it.
 *
 * @throws NotYet
 */
export function awaitTracing(untraced: Untraced | null | undefined, paidMs: number): void {
  if (!untraced || paidMs > untraced.answeredMs) return
  const text = 'waits for the payment of a checkout that was delivered by hand to be known'
  throw coded('tracing', new NotYet(text, Math.min(250 + untraced.eventAgeMs / 2, 60_000)))
}

export type Untraced = Readonly<Record<'answeredMs' | 'eventAgeMs', number>>

/** SQL for the scope of the sales of a stored source. */
export function scopeSql(s: string, sourceId: string): string {
  return `(select origin.provider from ${s}sources origin where origin.source_id = ${sourceId})`
}

/**
 * Returns the sales that were not recorded before, or that now cover a payment of any time. A subscription's id is
 * left out, so that its renewals are delivered.
 */
export async function storeDeliveries(
  s: string,
  tx: Pick<Executor, 'query'>,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const stored = await tx.query<{ sale: string; object_id: string }>({
    text: `insert into ${s}hand_deliveries as h (scope, object_id, sale, question, covers_before, is_unmatched, is_untraced)
      select distinct on (1, 2, 3) scope, id, sale, case when id = sale then question end, to_timestamp("untilMs" / 1000), "isUnmatched" is true, "isUntraced" is true
      from jsonb_to_recordset($1::text::jsonb) g(scope text, sale text, objects text[], question jsonb, "untilMs" float8, "isUnmatched" boolean, "isUntraced" boolean),
        unnest(objects || sale) id
      where id = sale or id not like 'sub\\_%' order by 1, 2, 3
      on conflict (scope, object_id, sale) do update set covers_before = null
      where h.covers_before is not null and excluded.covers_before is null returning sale, object_id`,
    values: [toJson(deliveries)],
  })
  return [...new Set(stored.flatMap(({ sale, object_id: id }) => (id === sale ? sale : [])))]
}
