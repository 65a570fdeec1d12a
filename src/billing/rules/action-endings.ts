/** How billing records the end of an action, in the receipt of its operation. */

/** Why an action was not carried out. */
export type RefusalCode =
  | 'declined'
  | 'superseded'
  | 'expired'
  | 'provider'
  | 'unpaid'
  | 'ending'
  | 'paused'
  | 'no_payment_method'
  | 'would_lose'

/** A refusal. Its `detail` names the next step. */
export type Refusal = { readonly code: RefusalCode; readonly detail?: string }

/** A change that made no bill. Billing keeps it in the receipt, because some providers report it nowhere. */
export type UnbilledChange = {
  /** The newest bill at that time. */
  readonly afterBill: string
  /** What one period cost before and after, by list prices. */
  readonly listFrom: number
  readonly listTo: number
  /** The share of the difference that the next invoice settles. */
  readonly share: number
}

/** How an action ended. It is the operation's receipt. */
export type Ending =
  | {
      readonly status: 'done'
      readonly id?: string
      readonly record?: string
      readonly endsAt?: string
      readonly appliedPrice?: string
      readonly appliedQuantity?: number
    }
  | { readonly status: 'needs_payment'; readonly invoice: string; readonly endsAt?: string }
  | ({ readonly status: 'refused' } & Refusal)
