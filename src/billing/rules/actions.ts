/** What an adapter implements to change, cancel and refund. */
import type { Interval, Sale, Subscription } from './facts.ts'

/** Now, or at the end of the billing period. */
export type When = 'now' | 'period_end'

/** Whether an amount includes tax, or any tax is added to it. */
export type TaxBehavior = 'inclusive' | 'exclusive'

/** A quantity of a price. `price` is the provider's own id, and metered usage has the quantity 0. */
export interface Plan {
  readonly price: string
  readonly quantity: number
}

/** An item of a subscription, as the provider has it now. */
export interface CurrentItem extends Plan {
  /** The ids under which the catalogue may list it, most specific first. */
  readonly ids: readonly string[]
  readonly interval: Interval | undefined
  readonly isUsage?: boolean | undefined
  /** As in {@link CurrentPrice}. Without it, billing fetches the price. */
  readonly amount?: number | null | undefined
  /** Its own period. Set it if the subscription's items have different intervals. */
  readonly period?: { readonly start: string; readonly end: string } | undefined
}

/** A change of items. An adapter gets an optional field only if its `supports` lists the feature. */
export interface Change {
  readonly kind: 'change'
  readonly when: When
  /** The plan's item. */
  readonly to: Plan
  /** The complete target, including `to`. Set if the subscription has or gets several items. */
  readonly items?: readonly Plan[] | undefined
  /** Default: prorate and invoice now. */
  readonly prorate?: 'next_invoice' | 'none' | undefined
  /** Also withdraw the scheduled cancellation. An adapter gets it only with `resumes: 'with'`. */
  readonly resume?: boolean | undefined
  readonly endTrial?: boolean | undefined
  /** A coupon to add to the existing discounts. */
  readonly coupon?: string | undefined
  /** The provider's id of the promotion code that redeems `coupon`. */
  readonly promotion?: string | undefined
  /** Replaces `prorate`. `noCredit` credits no unused time, and `noCharge` bills nothing during a pause. */
  readonly step?: 'noCredit' | 'noCharge' | undefined
  /** True if `to` has another interval than the present plan. */
  readonly isNewInterval?: boolean | undefined
  /** True if one of `items` has a shorter interval than `to`. */
  readonly hasShorterItem?: boolean | undefined
  /** The customer's coupons, to add before `coupon` because that would hide them. */
  readonly keptCoupons?: readonly string[] | undefined
}

/**
 * A request of its own that clears the way for a command. Repeating it must be harmless.
 *
 * - `voidChange` withdraws `unpaid`, and `dropChange` withdraws `scheduled`.
 * - `dropPause` withdraws a scheduled pause.
 * - `stopRetries` stops the collection of every bill with `willRetry`.
 * - `collect` has every bill with `isUnattempted` charged. A failed payment is no error.
 * - `collectArrears` does so too, but first waives what the bill charges for a new period.
 */
export type Preparation =
  | 'voidChange'
  | 'dropChange'
  | 'dropPause'
  | 'stopRetries'
  | 'collect'
  | 'collectArrears'

/** What the table of actions can add to a command. `endNow` is sent as a cancellation `now`. */
export type Step = Preparation | 'noCredit' | 'noCharge' | 'endNow'

/** A step, a value of `prorate`, or an optional field of {@link Change}. `items` also covers checkouts. */
export type Feature = Step | 'next_invoice' | 'none' | 'items' | 'endTrial' | 'coupon'

/**
 * What an action can lose without being asked to.
 *
 * - `paid_time` is the date up to which the plan is paid. It is lost by a change to a longer
 *   interval that a scheduled cancellation would cut short, unless you pass `resume`.
 * - `usage` is units on no invoice that is paid or being collected. It is lost by canceling while
 *   their invoice has failed. On Stripe, it is also lost by replacing a metered price now in
 *   classic billing mode or without proration, and on Polar by ending an overdue or paused plan.
 * - `proration` is charges that wait for the next invoice. They are lost by canceling on Stripe if
 *   their renewal fails, by an end now on Polar, and by any cancellation on Paddle and Lemon
 *   Squeezy. Lemon Squeezy also loses a charge that is deferred while the subscription is set to
 *   cancel.
 * - `schedule` is the next period's items and terms that Hookledger did not schedule. A change
 *   loses them, because the renewal would undo it. Confirming the present quantity keeps them. On
 *   Stripe, so does changing a quantity that the schedule also changes: going from 20 to 21 seats
 *   keeps a renewal with 50.
 * - `discount` is lost on Stripe by passing `coupon` beside a customer's coupon that is limited or
 *   can no longer be redeemed. An endless one is copied to the subscription. On Paddle, it is lost
 *   by moving the plan from a price in the discount's `restrict_to` to a paid one outside it.
 *
 * What you ask for is no loss: an end now gives up paid time, a cancellation drops any schedule,
 * and a successful change withdraws Hookledger's own schedule. Neither is a discount that has
 * expired or is used up.
 */
export type LossKind = 'paid_time' | 'usage' | 'proration' | 'schedule' | 'discount'

/** Something that an action loses. `detail` is for your staff, and gives the date, the units or the amount. */
export type Loss = { readonly kind: LossKind; readonly detail: string }

/** The usage on an invoice. `amount` is in minor units. */
export interface BilledUsage {
  readonly units: number
  readonly amount: number
}

/** A discount that applies to a subscription. */
export interface CurrentDiscount {
  readonly coupon: string
  readonly endsAt?: string | undefined
  /** True if the next invoice may use it up. */
  readonly isOnce?: boolean | undefined
  /** Set if it is the customer's, and a coupon on the subscription would hide it. A `movable` one can be added there. */
  readonly inherited?: 'movable' | 'fixed' | undefined
  /** If set, a command that forfeits discounts loses this one only by moving the plan to one of these prices. */
  readonly lostAt?: readonly string[] | undefined
}

/** Why the buyer cancels. `reason` is one of Stripe's values for `cancellation_details.feedback`. */
export interface CancelFeedback {
  readonly reason?: string | undefined
  /** At most 500 characters. */
  readonly comment?: string | undefined
}

/** An invoice of a subscription. Amounts are minor units with tax. */
export interface CurrentBill {
  readonly id: string
  /** `period` starts or renews the subscription. */
  readonly reason: 'period' | 'change'
  /**
   * `pending` is a draft, or is not due yet. `processing` is a bank debit under way. `failed` is
   * still owed after a failed attempt or its due date. `waived` was voided, written off or put on hold.
   */
  readonly status: 'paid' | 'pending' | 'processing' | 'failed' | 'waived'
  /** When it was drafted. It bills no later change. */
  readonly createdAt?: string | undefined
  /** Before the customer's balance is applied. Negative if it added to that balance. */
  readonly total: number
  /** What is left to pay, after the customer's balance. Default: `total`. */
  readonly due?: number | undefined
  /** What went back by refunds, credit notes and lost disputes. Default: 0. */
  readonly returned?: number | undefined
  /** True while a dispute is open. */
  readonly isDisputed?: boolean | undefined
  /** True if the buyer is asked to pay it, and is not charged automatically. */
  readonly isSent?: boolean | undefined
  /** True if it failed or its debit may fail, and the provider will then charge it again. */
  readonly willRetry?: boolean | undefined
  /** True if it belongs to an earlier period. */
  readonly isEarlier?: boolean | undefined
  /** Null if it bills no usage, and undefined if that is unknown. */
  readonly usage?: BilledUsage | null | undefined
  /** Of a renewal: the sum of the deferred prorations that it bills. */
  readonly prorated?: number | undefined
  /** True if it charges for the past: usage or deferred prorations. */
  readonly hasArrears?: boolean | undefined
  /** True if it awaits its first charge, as a draft does. After the end, only if the provider will not make that itself. */
  readonly isUnattempted?: boolean | undefined
  /** True if it is unpaid, and the provider no longer collects it. */
  readonly isStopped?: boolean | undefined
}

/** What is wanted of a subscription. Targets are absolute, so a repeat changes nothing. */
export type Command =
  | Change
  | { readonly kind: 'cancel'; readonly when: When; readonly feedback?: CancelFeedback | undefined }
  | { readonly kind: 'resume' }

/** A record of the source's `records`. */
export type RecordName = Pick<Sale, 'id' | 'record'>

/** A subscription as the provider has it now. */
export interface CurrentSubscription<Raw = unknown> {
  readonly id: string
  readonly customer: string | undefined
  /** Of its first item. Billing passes the subscription back with its plan's item here. */
  readonly plan: Plan
  /** The ids under which the catalogue may list that item, most specific first. */
  readonly ids: readonly string[]
  readonly itemCount: number
  readonly interval: Interval | undefined
  readonly periodEnd: string | undefined
  /** `later` is a cancellation after the current period. */
  readonly ends: 'never' | 'period_end' | 'later' | 'ended'
  /** A change that applies at the next renewal. */
  readonly scheduled?: Plan | undefined
  /** All items after that change. Default: only `scheduled`. */
  readonly scheduledItems?: readonly Plan[] | undefined
  /** The names of whatever else the schedule changes, such as `discounts`. */
  readonly scheduledTerms?: readonly string[] | undefined
  /** True if a metered item may have another interval than the plan, and false if that is refused. */
  readonly mixesIntervals?: boolean | undefined
  /** The currency that it is billed in. */
  readonly currency?: string | undefined
  /** Set if the subscription, and not each price, decides it. */
  readonly tax?: TaxBehavior | undefined
  /** A change whose invoice is not paid. `items` are all of its items, by default only `plan`. */
  readonly unpaid?:
    | {
        readonly plan: Plan
        readonly invoice: string
        readonly items?: readonly Plan[] | undefined
        readonly endsTrial?: boolean | undefined
        readonly coupons?: readonly string[] | undefined
      }
    | undefined
  /** Without it, the subscription counts as paid, and commands are sent without steps. */
  readonly status?: Subscription['status'] | undefined
  /** The mode of a billing pause that leaves the status unchanged. */
  readonly pause?: string | undefined
  readonly hasScheduledPause?: boolean | undefined
  /** When a scheduled pause will end. */
  readonly resumesAt?: string | undefined
  readonly periodStart?: string | undefined
  /** When a scheduled cancellation takes effect. Default: `periodEnd`. */
  readonly endsAt?: string | undefined
  /** All items. Required for the feature `items`. */
  readonly items?: readonly CurrentItem[] | undefined
  /** The coupons of its discounts. Required for the feature `coupon`. */
  readonly coupons?: readonly string[] | undefined
  /** Fetched after a change, so that its credits need not wait for the webhook. */
  readonly latestSale?: RecordName | undefined
  /** Whatever the adapter's other functions need. It is not stored. */
  readonly raw: Raw
}

/** A sale's money as the provider has it now. */
export interface CurrentSale<Raw = unknown> {
  /** Minor units with tax that can still be refunded. Pending refunds count as made. */
  readonly rest: number
  readonly isDisputed: boolean
  /** Its refunds with the operations that made them. Undefined if the provider has only a total. */
  readonly refunds?: readonly (MadeRefund & { readonly operation: unknown })[] | undefined
  readonly raw: Raw
}

/** A refund that the provider accepted. With `record`, that record is fetched afterwards. */
export interface MadeRefund {
  readonly id: string
  readonly record?: string | undefined
}

/** A price as the provider has it now. */
export interface CurrentPrice {
  /** The provider's own id, as in {@link Plan}. */
  readonly id: string
  /** Minor units for one unit. Null for tiers and usage. */
  readonly amount: number | null
  /** What one period of a quantity costs, where `amount` is null. Undefined if that is unknown. */
  readonly costOf?: ((quantity: number) => number | undefined) | undefined
  readonly currency: string
  /** True if the provider would bill an unknown amount in the requested currency, as after a conversion. */
  readonly isConverted?: boolean | undefined
  readonly tax?: TaxBehavior | undefined
  readonly interval: Interval | undefined
  readonly isUsage?: boolean | undefined
  /** The price's own trial, if the prices of one checkout must all have the same. */
  readonly trial?: Interval | undefined
  /** The product's name at the provider. It is needed only `withName`. */
  readonly name?: string | undefined
  /** Describes a price without an `amount`, and is needed only `withName`. A unit can cost a fraction of a minor unit. */
  readonly tiers?:
    | readonly {
        readonly upTo: number | null
        readonly unitAmount: number
        readonly flatAmount: number
      }[]
    | undefined
  /** With `volume`, the tier that a quantity reaches prices all its units. */
  readonly tiersMode?: 'graduated' | 'volume' | undefined
  /** The provider raises a lower quantity to this one. Default: 1. */
  readonly minQuantity?: number | undefined
  /** Whatever `cannotUpdate` needs to know of a change's price. It is not stored. */
  readonly raw?: unknown
}

/** The payment of a change. `url` is where the buyer can pay. */
export type ChangePayment = 'paid' | 'void' | { readonly url: string }

/**
 * The provider's side of actions. Billing decides whether and when to call: `update` and `refund`
 * only send, and always get a fresh result of `subscription` or `sale`.
 */
export interface BillingActions<Api = unknown, Subscribed = unknown, Sold = unknown> {
  /** What a restricted key needs for actions, in the provider's names. `doctor` prints them. */
  readonly permissions?: readonly string[] | undefined
  /** True if a refund that is repeated under its `key` within a day is made once. */
  readonly hasIdempotencyKeys?: boolean | undefined
  /** What the adapter translates beyond a plain change, cancellation and resumption. Default: nothing. */
  readonly supports?: readonly Feature[] | undefined
  /**
   * When a change with `resume` withdraws the cancellation: `with` the change in one request, or by a
   * `resume` command `before` or `after` it. If the change is then refused, billing undoes `before`.
   * Default: `after`.
   */
  readonly resumes?: 'with' | 'before' | 'after' | undefined
  /**
   * True if a change now leaves the scheduled one in place. `dropChange` then follows the change.
   * Otherwise it comes first, and billing schedules the old change again if the new one is refused.
   */
  readonly keepsSchedule?: boolean | undefined
  /** True if the provider does not say what share of a period it prorates, so that `cannotUpdate` refuses plans with credits. */
  readonly hidesShare?: boolean | undefined
  /** Null if the catalogue id names no single price. One with several currencies is given in `currency` if it has that. */
  price(api: Api, id: string, withName?: boolean, currency?: string): Promise<CurrentPrice | null>
  /** The ids of a code that this customer can redeem on a change, or else null. */
  promotion?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    code: string,
  ): Promise<{ readonly promotion: string; readonly coupon: string } | null>
  subscription(api: Api, id: string): Promise<CurrentSubscription<Subscribed>>
  /**
   * The bills of the present period, and earlier ones that are still owed, newest first. Without it, `status` decides.
   * `returned` and `isDisputed` are needed only `withReturns`.
   */
  bills?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    withReturns: boolean,
  ): Promise<readonly CurrentBill[]>
  /** Required if `supports` lists a {@link Preparation}. Billing fetches the subscription again afterwards. */
  prepare?(api: Api, current: CurrentSubscription<Subscribed>, step: Preparation): Promise<unknown>
  /**
   * Whether the provider's records prove that it accepted `update` under this key, which was sent at
   * `since` or later. Without it, a change whose response was lost is not sent again if a bill appeared.
   */
  wasAccepted?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    call: { readonly key: string; readonly since: Date },
  ): Promise<boolean>
  /**
   * Why the provider cannot do it, then what to do instead. `hasCredits` is about either product, and
   * `price` is that of a change's `to`. With `resumes: 'before'`, `current` is shown as already resumed.
   */
  cannotUpdate(
    current: CurrentSubscription<Subscribed>,
    command: Command,
    hasCredits: boolean,
    price?: CurrentPrice,
  ): string | undefined
  /** Why this change would do harm at the provider, then what to do instead. It ends as `refused`, and does not throw. */
  refuses?(
    current: CurrentSubscription<Subscribed>,
    change: Change,
    price: CurrentPrice | undefined,
  ): string | undefined
  /**
   * What the provider discards when it gets this command. Billing reports a kind only if the
   * subscription has something of it at stake. It derives the loss of a schedule itself.
   */
  forfeits?(current: CurrentSubscription<Subscribed>, command: Command): readonly LossKind[]
  /** True if the usage of an item that a command closes is on a later bill, which reconciliation checks. */
  readonly defersUsage?: boolean | undefined
  /**
   * The prorations that wait for the next invoice, each in minor units and negative for a credit.
   * Without it, billing estimates them from its own changes with `prorate: 'next_invoice'`.
   */
  deferred?(api: Api, current: CurrentSubscription<Subscribed>): Promise<readonly number[]>
  /** The provider's history, which lasts `keptMs`. */
  readonly changeLog?: {
    readonly keptMs: number
    /** The amounts of a change's prorations by id. Empty if it had none, and undefined if that is unknown. */
    prorationsAt(
      api: Api,
      subscription: string,
      atMs: number,
    ): Promise<ReadonlyMap<string, number> | undefined>
  }
  /** Without `deferred`: estimates those of changes in the provider's portal. Billing asks before a cancellation now. */
  deferredInPortal?(api: Api, current: CurrentSubscription<Subscribed>): Promise<readonly number[]>
  /** The discounts that apply. The customer's are needed only `withInherited`. */
  discounts?(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    withInherited: boolean,
  ): Promise<readonly CurrentDiscount[]>
  /** Whether an error that is `declined` only demands 3-D Secure. */
  needsAuthentication?(error: unknown): boolean
  update(
    api: Api,
    current: CurrentSubscription<Subscribed>,
    command: Command,
    key: string,
  ): Promise<unknown>
  /** What a change costs now, and the `credit` that it adds to the balance, in minor units with tax. */
  preview?(
    this: void,
    api: Api,
    current: CurrentSubscription<Subscribed>,
    to: Plan,
    change?: Change,
  ): Promise<{
    readonly amount: number
    readonly currency: string
    readonly credit?: number | undefined
    /** True if the change starts a new period although the interval stays. */
    readonly isNewPeriod?: boolean | undefined
    /** What a renewal costs afterwards, with tax. It is quoted where the prices do not tell, as in a converted currency. */
    readonly renewal?: number | undefined
    /** The end of the period that the change bills. */
    readonly periodEnd?: string | undefined
  }>
  /** Required if `subscription` can return `unpaid`. */
  payment?(api: Api, invoice: string): Promise<ChangePayment>
  sale(api: Api, sale: RecordName): Promise<CurrentSale<Sold>>
  cannotRefund?(current: CurrentSale<Sold>, amount: number): string | undefined
  /** Marks the refund with `operation`, so that `sale` finds it after a lost response. */
  refund(
    api: Api,
    current: CurrentSale<Sold>,
    input: { readonly amount: number; readonly operation: string; readonly key: string },
  ): Promise<MadeRefund>
  /** What an error of `prepare`, `update` or `refund` proves. `retry` means that nothing was done yet. */
  failureOf(error: unknown): 'declined' | 'refused' | 'retry' | 'uncertain'
}
