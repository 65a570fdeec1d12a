/** Invoices as a buyer sees them. Amounts are minor units with tax, and times are ISO 8601 strings. */
import type { Change, CurrentPrice, CurrentSubscription } from '../actions.ts'
import type { PaymentFailure } from '../facts.ts'

/** An invoice, or a stored sale of a provider that lists none. */
export interface Invoice {
  readonly id: string
  readonly number: string | null
  /** The provider's id of the subscription that it bills. */
  readonly subscription: string | null
  /** `open`, `paid`, `void` or `uncollectible`. A sale that went back has its order's state, such as `refunded`. */
  readonly state: string
  /** The total, or what is left to pay of an open invoice. */
  readonly amount: number
  /** What went back through refunds and lost disputes. Absent if nothing did. */
  readonly returned?: number
  readonly currency: string
  readonly date: string
  /** Where the buyer can read and pay it. Anyone who has this address can, so do not store it. */
  readonly url: string | null
  readonly pdf: string | null
}

/** The result of `billing.invoices`, newest first. `cursor` is null on the last page. */
export interface InvoicePage {
  readonly invoices: readonly Invoice[]
  readonly cursor: string | null
}

/** A saved payment method. */
export interface SavedPaymentMethod {
  /** The provider's word, such as `card` or `sepa_debit`. */
  readonly type: string
  /** Of a card, such as `visa`. */
  readonly brand: string | null
  readonly last4: string | null
}

/** What an adapter implements for `invoices`. */
export interface BillingStatements<Api = unknown> {
  /** The customer's issued invoices. Null if the provider does not know the cursor. */
  invoices(
    api: Api,
    page: { readonly customer: string; readonly cursor: string | undefined; readonly size: number },
  ): Promise<InvoicePage | null>
}

/** What an adapter knows of a subscriber's own charges. */
export interface BillingOutlook<Api = unknown, Subscribed = unknown> {
  /** The prices that its items really have, in its currency and with their tiers. They can differ from today's. */
  prices(api: Api, current: CurrentSubscription<Subscribed>): Promise<readonly CurrentPrice[]>
  /**
   * The provider's preview of the next charge, as it would be `after` a cancellation at the period's end or
   * its withdrawal. Null if nothing will be collected, and undefined if not even its date is known.
   */
  next?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    after?: 'cancel' | 'resume',
  ): Promise<{ readonly at: string; readonly amount: number | null } | null | undefined>
  /** How the next renewal is paid. `missing` says what the end of a trial without a payment method leads to. */
  payer?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
  ): Promise<{
    readonly method: SavedPaymentMethod | null
    readonly missing?: 'ends' | 'owes' | undefined
  }>
  /** Why the last attempt to pay this bill failed. */
  failure?(api: Api, bill: string): Promise<PaymentFailure | undefined>
  /** When a trial ends after a change to `price`, if the change moves that date. */
  trialEnd?(
    current: CurrentSubscription<Subscribed>,
    change: Change,
    price: CurrentPrice,
  ): string | undefined
  /** True if it has a discount that `discounts` does not list, such as one on a single item. */
  hasUnlistedDiscount?(current: CurrentSubscription<Subscribed>): boolean
  /** What the discounts leave of a renewal's `amount` after a change, which `isBilled` if it makes an invoice `now`. */
  discounted?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    change: Change,
    renewal: Readonly<Record<'now' | 'at', string> & { amount: number; isBilled: boolean }>,
  ): Promise<number | null>
}
