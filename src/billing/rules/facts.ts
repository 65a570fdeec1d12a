/**
 * What billing knows about sales and subscriptions, independent of the provider. Adapters translate
 * into these types. Times are ISO 8601 strings in UTC, as `Date.toISOString` writes them.
 * Amounts that are plain numbers are minor units of the sale's currency.
 */
import type { Money } from '../../base/core/money.ts'
import type { Name } from '../../engine/workflow/order.ts'

/** What the provider knows about who bought. The tag is the metadata entry `hookledger`. */
export interface Buyer {
  readonly metadata: Readonly<Record<string, string>>
  /** The app's own reference, such as Stripe's `client_reference_id`. */
  readonly reference?: string | undefined
  readonly email?: string | undefined
}

/** A quantity of something that the catalogue may list. */
export interface Item {
  /** The ids to match, most specific first: lookup key, price, product. */
  readonly ids: readonly string[]
  /** The id among `ids` that never moves to another price. Set it if an earlier id can move. */
  readonly price?: string | undefined
  /** A whole number from 0. */
  readonly quantity: number
  /** True for metered usage, whose quantity is 0. A product with only such items counts once. */
  readonly isUsage?: boolean | undefined
  /** How often a subscription's item is billed. */
  readonly interval?: Interval | undefined
  /** The list price of one unit for one period. It tells an upgrade from a downgrade during the free days of a move. */
  readonly unitAmount?: number | undefined
}

/** The length of a billing period. */
export interface Interval {
  readonly unit: 'day' | 'week' | 'month' | 'year'
  readonly count: number
}

/** One line of a sale. */
export interface Line extends Item {
  /** Unique within the sale. */
  readonly id: string
  readonly recurring: boolean
  readonly period?: { readonly start: string; readonly end: string } | undefined
  /** The periods that it bills: 1, a signed number for a proration (may exceed 1), or null if unknown. */
  readonly share: number | null
  /** Whether it bills a trial. Default: whether it is recurring and the sale's reason is `trial`. */
  readonly trial?: boolean | undefined
  /** True if it is free, and the key may not read whether it bills a trial. It counts as paid, and opens `unknown_trial` if it has credits. */
  readonly mayBeTrial?: true | undefined
  /** Signed and before discounts. Copy it from the provider: the checks compare it with `share`. */
  readonly amount?: number | undefined
  /** True if `share` rightly has the other sign than `amount`, as when added seats reach a cheaper tier. */
  readonly isAgainstAmount?: boolean | undefined
  /** One unit for one period, on the basis of `amount`. Omit it for tiers, usage and discounted prorations. */
  readonly unitAmount?: number | undefined
  /** True if its price was made for this sale alone, so that an answer about it would cover no other. */
  readonly hasCustomPrice?: true | undefined
  /** Its part of the sale's `total`. A refund that names the line is measured against it. */
  readonly total?: number | undefined
}

/** A purchase or an invoice that is paid, or needs no payment. */
export interface Sale {
  readonly id: string
  /** The kind of provider record that has this id. */
  readonly record: string
  readonly buyer: Buyer
  readonly subscription?: string | undefined
  /** Including tax. Refunds are measured against it. */
  readonly total: Money
  readonly paidAt: string
  readonly lines: readonly Line[]
  readonly reason: 'purchase' | 'trial' | 'period' | 'change'
  /** True for an invoice that may bill anything. Without a listed id, it is not the catalogue's. */
  readonly isAdHoc?: boolean | undefined
  /** What it added to the customer's balance. Negative if it used some. */
  readonly balance?: number | undefined
}

/** A refund, or other money that the seller gave back. `failed` is final. */
export interface Refund {
  readonly id: string
  readonly payment: string
  readonly money: Money
  readonly status: 'pending' | 'succeeded' | 'failed'
  /** Beside `failed`: the seller withdrew it, so the buyer is not waiting for it. */
  readonly canceled?: boolean | undefined
  /** When it was created, in milliseconds since 1970. Only a refund that began after a failure makes up for it. */
  readonly createdMs?: number | undefined
  /** The lines that bear it. What they and `tax` leave of `money` is spread over the sale. */
  readonly lines?: readonly RefundLine[] | undefined
  /** The part of `money` that only corrects tax. It takes nothing back. */
  readonly tax?: number | undefined
  /** Set if no payment was refunded, as with a credit note. `payment` is then any stable text. */
  readonly via?: 'balance' | 'out_of_band' | undefined
}

/** The part of a refund that one line bears. */
export interface RefundLine {
  /** The line's `id`. */
  readonly line: string
  /** On the basis of the line's `total`. */
  readonly amount: number
  /** True if the provider says that nothing of the line is left. */
  readonly isFull?: boolean | undefined
}

/** A value that the adapter does not list. It opens the finding `unknown_status`. */
export interface UnknownValue {
  /** The provider's name for the field, such as `billing_reason`. */
  readonly field: string
  readonly value: string
}

/** A dispute with its current status, which can change in any direction. Fraud is a `lost` one. */
export interface Dispute {
  readonly id: string
  readonly payment: string
  readonly money: Money
  readonly status: 'inquiry' | 'open' | 'lost' | 'won'
  /** The deadline for a response, in milliseconds since 1970. */
  readonly dueMs?: number | undefined
}

/** What one event, together with the data fetched for it, establishes about a sale. */
export interface SaleFacts {
  readonly sale?: Sale | undefined
  /** Instead of `sale`: the record `id` only documents the sale `of`, which has its own events. */
  readonly receipt?: { readonly id: string; readonly of: string } | undefined
  /** Instead of `sale`: it is not paid yet. Its order opens, so that a payment finds it by these names. */
  readonly awaits?: readonly Name[] | undefined
  readonly payment?: { readonly id: string; readonly money: Money } | undefined
  readonly refunds?: readonly Refund[] | undefined
  /** The total refunded so far, for providers whose refunds have no ids. */
  readonly refunded?: { readonly payment: string; readonly cumulative: Money } | undefined
  readonly disputes?: readonly Dispute[] | undefined
  /** True if the sale may be the only report of a change to its subscription, which `hint` then fetches. */
  readonly changesSubscription?: boolean | undefined
  /** Names of the sale that only the fetched data contains. */
  readonly names?: readonly Name[] | undefined
  /** Leave out the facts that depend on these values, or give their lines a null `share`. */
  readonly unknown?: readonly UnknownValue[] | undefined
}

/** An invoice of a subscription, as the provider has it now. */
export interface Bill<L extends Line = Line> {
  /** The id of the sale that records it once it is paid. */
  readonly id: string
  /** `failed` needs a failed attempt. `waived` was written off without one. */
  readonly status: 'paid' | 'pending' | 'failed' | 'waived'
  readonly createdAt: string
  /** For a pending bill: true if it is not issued yet, so that nobody collects it. */
  readonly isDraft?: boolean | undefined
  /** When the buyer must have paid an invoice that was sent. */
  readonly dueAt?: string | undefined
  /** `start` created the subscription. */
  readonly reason: 'start' | 'period' | 'change'
  /** From the function that translates the sale's lines. */
  readonly lines: readonly L[]
  /** True if all of its money went back. Billing also knows that from the recorded sale. */
  readonly isReturned?: boolean | undefined
  /** True if the invoice has no lines, and `lines` are the current items. The recorded sale wins. */
  readonly isEstimate?: boolean | undefined
  /** True if `lines` replace those of earlier bills. A line without a period keeps their end. */
  readonly replacesEarlier?: boolean | undefined
}

/** Why a payment failed. */
export interface PaymentFailure {
  /** What the buyer may be told. Suspected fraud, and a lost or stolen card, are `declined`. */
  readonly reason:
    | 'declined'
    | 'insufficient_funds'
    | 'expired_card'
    | 'incorrect_details'
    | 'authentication_required'
  /** The provider's own code, which is only for the seller. */
  readonly code: string
}

/** The status of a subscription. `expired` ended without ever starting. */
export type SubscriptionStatus =
  | 'pending'
  | 'trialing'
  | 'active'
  | 'past_due'
  | 'paused'
  | 'unpaid'
  | 'ended'
  | 'expired'

/** The part of a subscription that determines access. */
export interface SubscriptionTerms<I extends Item = Item> {
  readonly items: readonly I[]
  readonly periodStart?: string | undefined
  readonly periodEnd?: string | undefined
  /** When a scheduled cancellation takes effect. */
  readonly endsAt?: string | undefined
  /** When the oldest unpaid invoice fell due. Default: `periodStart`. */
  readonly unpaidSince?: string | undefined
  /** The recent invoices, in any order. Needed while past due, unpaid or paused, and for `withBills`. */
  readonly bills?: readonly Bill<I & Line>[] | undefined
  /** True if the provider gave back the unused time when it paused, so that no paid time is left. */
  readonly returnsUnusedTime?: boolean | undefined
  /** Instead of `bills`: what is paid for, and until when. */
  readonly paid?: readonly (I & { readonly until: string })[] | undefined
  /** True for a list entry, which lacks what `fetch` adds: `unpaidSince`, `bills`, the checkout. */
  readonly isSummary?: boolean | undefined
  /** Set on the checkout's own event: the buyer as an earlier fetch saw them if it missed the checkout. */
  readonly buyerWithoutCheckout?: Buyer | undefined
  /** True for a list entry whose `items` are cut off. */
  readonly hasMoreItems?: boolean | undefined
}

/** A subscription in its current state. */
export interface Subscription extends SubscriptionTerms {
  readonly id: string
  readonly buyer: Buyer
  readonly createdAt?: string | undefined
  readonly status: SubscriptionStatus | { readonly unknown: string }
  /** The mode of a billing pause that leaves the status unchanged. Compared with `pausedBy`. */
  readonly pause?: string | undefined
  /** True if its scheduled end has replaced the status, which may have been paused. `bills` then decide. */
  readonly hidesPause?: boolean | undefined
  /** Identifies the items' prices where events lack their intervals. Renewals compare it instead. */
  readonly pricing?: string | undefined
  /** True if it is `unpaid` because the provider has paused it after a failed payment, which can skip `past_due`. */
  readonly isPausedUnpaid?: boolean | undefined
  /** Of its newest unpaid bill, if the provider says. */
  readonly failure?: PaymentFailure | undefined
  /** When it actually ended. */
  readonly endedAt?: string | undefined
  readonly trialEnd?: string | undefined
  /** The id of an object of the provider that holds scheduled changes. A new one causes a fetch. */
  readonly schedule?: string | undefined
  /** A change that applies later, with all items that the subscription will then have. */
  readonly scheduled?: { readonly at: string; readonly items: readonly Item[] } | undefined
  /** A change that applies once its invoice is paid, with all items that it would leave. */
  readonly unpaidChange?:
    | { readonly expiresAt?: string | undefined; readonly items: readonly Item[] }
    | undefined
  /** True if the event is the provider's notice that the trial ends soon. */
  readonly isTrialEnding?: boolean | undefined
  /** The lines of the first period, if the provider creates no sale for it. They grant credits once. */
  readonly unbilled?: readonly Line[] | undefined
  /** True if the event reports the subscription's creation. It then grants `unbilled` however late it arrives. */
  readonly isCreation?: boolean | undefined
  /** True if the event is newer than this response, as from a lagging replica. `hint` then fetches it again. */
  readonly isBehind?: boolean | undefined
  /** Plain JSON for `SaleEvents.renewal`, by price. It is stored permanently, so keep it short and impersonal. */
  readonly prices?: Readonly<Record<string, unknown>> | undefined
  /** True if its latest invoice is known to be paid, although `bills` were not fetched. */
  readonly isPaidUp?: boolean | undefined
  /** Values in its bills or items that the adapter does not list. Access is not reduced meanwhile. */
  readonly unknown?: readonly UnknownValue[] | undefined
}
