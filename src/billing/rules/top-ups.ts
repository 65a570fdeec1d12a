/** Top-up rules as the app and operators read them. The rules themselves are in sql/top-ups.sql. */
import { presentSubject } from '../../base/postgres/present-subject.ts'
import type { Queryable } from './credits/call.ts'

/** Why a rule buys nothing more. Only `at_limit` ends by itself, with the UTC month. */
export type TopUpStopReason = 'declined' | 'no_payment_method' | 'refunded' | 'at_limit' | 'failed'

/** The argument of the hook `topUpStopped`. */
export interface TopUpStopped {
  /** The same on every retry. Use it as an idempotency key. */
  readonly key: string
  readonly subject: string
  readonly credit: string
  readonly reason: TopUpStopReason
}

/** A subject's rule for one credit. */
export interface TopUp<Product extends string = string, Credit extends string = string> {
  readonly credit: Credit
  readonly below: number
  readonly product: Product
  readonly quantity: number
  /** Set only if the rule has any. */
  readonly addOns?: { readonly [Name in Product]?: number }
  readonly maxPerMonth: number
  /** Purchases of this UTC month that were charged or are under way. */
  readonly boughtThisMonth: number
  readonly state: 'on' | 'buying' | 'at_limit' | 'stopped'
  /** Set only if the state is `stopped`. */
  readonly reason?: TopUpStopReason
}

/** The rules of the subject, or of the one that it was merged into. */
export async function topUpsOf(s: string, q: Queryable, subject: string): Promise<TopUp[]> {
  const rows = await q.query<Omit<TopUp, 'reason'> & { reason: TopUpStopReason | null }>({
    text: `select credit, below::float8 as below, product, quantity, nullif(add_ons, '{}') as "addOns", max_per_month as "maxPerMonth",
        bought_this_month as "boughtThisMonth", state, stop_reason as reason
      from ${s}top_ups where subject = ${presentSubject(s, '$1::text')} order by credit`,
    values: [subject],
    repeated: true,
  })
  return rows.map(({ reason, addOns, ...rule }) => ({
    ...rule,
    ...(addOns && { addOns }),
    ...(reason !== null && { reason }),
  }))
}
