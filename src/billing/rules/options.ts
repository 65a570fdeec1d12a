/** The `billing` option, and the names that TypeScript infers from it. */
import type { TransactionClient } from '../../base/core/transaction-client.ts'
import type { CreditRule } from './credits/line-lots.ts'
import type { PaymentFailure } from './facts.ts'
import type { TopUpStopped } from './top-ups.ts'

/**
 * The name of a billing hook.
 *
 * Each is called for:
 *
 * - `paid`: each sale, including a free one. A line that returns unused time has a negative quantity.
 * - `refunded` and `refundFailed`: each refund. They can arrive in either order. After a failure,
 *   reconciliation also opens `refund_failed`.
 * - `disputed`: each change of `fact.status`, which is `inquiry`, `open`, `won` or `lost`.
 * - `subscribed` and `ended`: each subscription, once.
 * - `pastDue`: each time that a subscription becomes past due, or Stripe pauses it for a failed payment, except on import.
 * - `trialEnding`: the provider's notice that a trial ends, once per end date and not after it. Stripe sends
 *   it three days before.
 */
export type Hook =
  | 'paid'
  | 'refunded'
  | 'refundFailed'
  | 'disputed'
  | 'subscribed'
  | 'pastDue'
  | 'trialEnding'
  | 'ended'

/** The argument of a hook. */
export interface HookEvent<ProductName extends string = string> {
  /** The same on every retry. Use it as an idempotency key. */
  readonly key: string
  /** The hook that is called. */
  readonly hook: Hook
  /** The id of the sale's or the subscription's order. */
  readonly order: string
  /** The source's name in the configuration. */
  readonly source: string
  /** The buyer. */
  readonly subject: string
  /** The catalogue's products that were sold or subscribed to. */
  readonly items: readonly { readonly product: ProductName; readonly quantity: number }[]
  /** The sale, refund, dispute or subscription that the hook is about. */
  readonly fact: {
    readonly id: string
    /** In minor units. */
    readonly amount?: number
    readonly currency?: string
    /** Of a refund or dispute. */
    readonly status?: string
    /** Of a sale. */
    readonly reason?: 'purchase' | 'trial' | 'period' | 'change'
    /** Of `pastDue`, if there is a grace period. */
    readonly graceUntil?: string
    /** Of `pastDue`, if the provider says why the payment failed. The buyer may be told. */
    readonly failure?: PaymentFailure['reason']
    /** Of `trialEnding`. */
    readonly trialEnd?: string
  }
  /** The order's state when the hook runs, which can be later than the fact. */
  readonly state: string
}

/** Functions to call for all products, or for one. */
export interface Hooks<ProductName extends string = string> {
  /**
   * Runs in the transaction that records the fact. A throw rolls back and retries the event.
   *
   * The calls of `has`, `overview` and credits inside it join that transaction.
   */
  readonly inTransaction?:
    | {
        readonly [H in Hook]?: (
          event: HookEvent<ProductName> & { readonly db: TransactionClient },
        ) => unknown
      }
    | undefined
  /**
   * A function or a destination's name. Runs after the commit, at least once. A function that throws is retried for
   * three days. After a timeout or a crash it gets only ten calls, and then an operator decides.
   *
   * An order's hooks run in sequence, through the outbox destination `billing-hooks`. If a full refund or a dispute
   * stops the retries of `paid`, `refunded` and `disputed` still run, because the failed call may have done a part of
   * its work. A destination receives the event without `state`.
   */
  readonly afterCommit?:
    | { readonly [H in Hook]?: string | ((event: HookEvent<ProductName>) => unknown) }
    | undefined
}

/** Something that you sell. */
export interface Product extends Hooks {
  /**
   * One id or a list, by source name. An id matches a price's lookup key, then the price, then its product.
   * `checkout` sells the first.
   *
   * If a lookup key moved before Hookledger saw a subscription, list the old price id or the
   * product id too.
   */
  readonly ids: Readonly<Record<string, string | readonly string[]>>
  /**
   * A list of names, or quantities per unit by name. Quantities add up across orders, but for a name in a
   * list, the largest quantity counts. `{ flat: 50 }` counts once per product in a subscription or purchase,
   * and `Infinity` is unlimited.
   */
  readonly entitlements?:
    | readonly string[]
    | Readonly<Record<string, number | { readonly flat: number }>>
    | undefined
  /**
   * A subject has one subscription and one trial per group.
   *
   * Give an add-on its own price. A price that is also a plan can have no group, so `checkout`
   * would allow a second plan, and `change` would need `subscription`.
   */
  readonly group?: string | undefined
  /**
   * Products that always come with this plan. `checkout` adds them, and `change` replaces them.
   *
   * In Stripe's flexible billing mode, a metered item keeps its own interval, and `change` can add
   * one with a shorter interval. `checkout` cannot, so sell a yearly plan with monthly usage as a
   * monthly plan, and then change it.
   */
  readonly with?: readonly string[] | undefined
  /**
   * The name under which the usage of this product's metered price is reported.
   *
   * Paddle and Lemon Squeezy cannot count usage exactly once, so startup refuses it there. Nothing is
   * sent to a meter that would miscount, and `doctor` says why. If the price already has subscribers,
   * a worker opens their periods after the deploy, and `usage_withheld` reports earlier units.
   *
   * On Stripe, a change in mid-period between plans with different metered prices bills the usage so
   * far at the old price. A period cannot be rated at its last plan. On Polar, the next renewal
   * bills each unit at the price that applied when it was used.
   *
   * To retire a meter, stop reporting, and wait until the metric `hookledger_usage_unsent_periods` is
   * 0 and the outbox is empty. Then remove this option. A source without meters sends nothing, so
   * `doctor` and `usage_late` report anything that was left.
   */
  readonly meter?: string | undefined
  /**
   * The most units that one call can ask for. A change to this product lowers an inherited quantity to it, so
   * give a flat plan 1.
   */
  readonly maxQuantity?: number | undefined
  /**
   * `checkout` starts a trial of this length, once per subject and group (or product).
   *
   * A trial in the checkout's `params` takes precedence. Paddle and Lemon Squeezy keep trials on
   * the price, so startup refuses the option there.
   */
  readonly trialDays?: number | undefined
  /**
   * A number or a credit rule, by credit name. It counts per unit, for each purchase or paid period. Unused
   * credits carry over, unless the rule sets `expires`.
   */
  readonly credits?: Readonly<Record<string, CreditRule>> | undefined
}

/** Products by name. */
export type Products = Readonly<Record<string, Product>>

/** What every subject gets without buying anything. */
export interface FreePlan<Entitlement extends string = string> {
  /** The plan applies while the subject has none of these entitlements. */
  readonly unless: readonly Entitlement[]
  /** Names, or quantities. Every subject has at least these, also on a paid plan. */
  readonly entitlements?: readonly string[] | Readonly<Record<string, number>> | undefined
  /** An allowance, by credit name. */
  readonly credits?: Readonly<Record<string, Allowance>> | undefined
}

/**
 * Free credits that end with the UTC day, week (from Monday) or month.
 *
 * `balance` includes an allowance that is due, and the period's first `spend`, `reserve` or
 * `settle` records it. A recorded one stays to its end after an upgrade or an edit of the rule.
 * When paid access ends or is disputed, the free plan applies at once, with at most one allowance
 * per period. An allowance pays off debt in each period in which a spend is attempted: a debt of
 * 130 and an allowance of 100 leave 70 in the second period.
 */
export interface Allowance {
  /** Free credits per period. They do not carry over. */
  readonly amount: number
  /** The period, in UTC. */
  readonly every: 'day' | 'week' | 'month'
}

/** The free plan of a catalogue whose type names none. */
export type DefaultFreePlan<P extends Products> = string extends keyof P ? FreePlan : never

/** The argument of `billing.subject`. */
export interface SubjectInput {
  readonly source: string
  readonly metadata: Readonly<Record<string, string>>
  readonly reference: string | undefined
  /** Trimmed and in lower case. */
  readonly email: string | undefined
}

/**
 * The `billing` option of `createHookledger`.
 *
 * An event follows the order that owns its payment, session or subscription. A new sale is
 * billing's if it has your tag or none of your workflows claims it. A plain handler for the same
 * event type runs as well, once, in the transaction of billing's first decision.
 */
export interface BillingOptions<
  P extends Products = Products,
  F extends FreePlan = DefaultFreePlan<P>,
> extends Hooks<NoInfer<keyof P & string>> {
  /** What you sell, by name. */
  readonly products: P
  /** Hooks for all products, as functions or names of destinations. They run after the commit, at least once. */
  readonly afterCommit?:
    | (NonNullable<Hooks<NoInfer<keyof P & string>>['afterCommit']> & {
        /** A top-up rule has stopped, or has reached its monthly limit. */
        readonly topUpStopped?: string | ((event: TopUpStopped) => unknown)
      })
    | undefined
  /** What every subject gets without buying. */
  readonly free?: (F & Pick<FreePlan<NoInfer<UnlessNames<P>>>, 'unless'>) | undefined
  /**
   * Makes every billing call throw `HKL_BILLING_INVALID` for a field that it does not know, before
   * anything is recorded. With `false`, the call ignores the field and warns once. Default: `true`.
   *
   * Even with `false`, `refund` refuses every unknown field, and no call ignores one that asks for
   * the opposite of what would happen, such as `dryRun: true` or `preview: true`. Actions, `quote`,
   * `checkout`, `buy`, `setTopUp` and `report` also refuse a near spelling of a missing field.
   */
  readonly strict?: boolean | undefined
  /**
   * Distinguishes apps that share a provider account. It is part of every tag, and cannot contain a colon.
   * Default: `'app'`.
   *
   * A sale with another app's tag gets the state `foreign`, and opens no problem.
   */
  readonly app?: string | undefined
  /**
   * Names the subject of a sale that has no tag and no linked customer. Must be pure.
   *
   * It must be synchronous. Hookledger calls it several times, also without `email` and with a
   * sample address, to learn whether the real one must be fetched. A result such as
   * `user:undefined` counts as nothing. The input includes the values of a subscription's Checkout
   * Session.
   *
   * Stripe can show a subscription before its Checkout Session, so one without a tag may wait. It
   * waits up to five minutes if the customer has a checkout that is completing, and otherwise eight
   * seconds if this function reads `email` or misses a value. If the session comes later still and
   * names another subject, `subject_differs` opens. A tag in `subscription_data.metadata` avoids
   * all of this.
   *
   * Reconciliation opens `wait_overdue` for a sale without a subject after five minutes, and without
   * reconciliation that takes an hour. If you add this function later, `hookledger billing sync`
   * applies it to the waiting sales. Read the preview first, because a sync covers all past sales.
   */
  readonly subject?: ((of: SubjectInput) => string | null | undefined) | undefined
  /**
   * How long a past-due subscription keeps its access, from 0 to 366 days. Default: `{ days: 3 }`.
   *
   * It counts from when the oldest unpaid invoice fell due.
   */
  readonly grace?: { readonly days: number } | undefined
  /** Whether access survives a partial refund. Default: `'keep'`. */
  readonly partialRefund?: 'keep' | 'revoke' | undefined
  /** Whether an open dispute suspends access and freezes credits. Default: `'suspend'`. */
  readonly openDispute?: 'suspend' | 'keep' | undefined
  /**
   * Set it if the account also sells things that are not in this catalogue. An untagged sale of them then
   * opens no problem. It could be your own sale of a price that you forgot to list, so you are asked once
   * about each such price. Default: `false`.
   */
  readonly sharedAccount?: boolean | undefined
  /** The kinds of Stripe's paused collection that also pause access, such as `['void']`. Default: `[]`. */
  readonly pausedBy?: readonly string[] | undefined
  /**
   * What support may do in the console, the API and the CLI. `hookledger dev` allows both with test keys.
   * Default: `[]`.
   */
  readonly operatorActions?: readonly ('cancel' | 'refund')[] | undefined
  /**
   * Keeps each buyer's email address, name and country after the payload has expired, until an erasure. It
   * covers earlier sales in the same way as `orders.keepBuyers`. Default: `false`.
   */
  readonly keepBuyers?: boolean | undefined
}

type UnlessNames<P extends Products> = CatalogueNames<P, 'entitlements'> & string

type NamesIn<T> = T extends readonly (infer Name)[] ? Name & string : keyof T & string

/** The meters that a catalogue uses. */
export type MeterNames<P> = {
  [Name in keyof P]: 'meter' extends keyof P[Name]
    ? P[Name]['meter' & keyof P[Name]] & string
    : never
}[keyof P]

/** The entitlement or credit names that a catalogue uses. */
export type CatalogueNames<P, Field extends 'entitlements' | 'credits'> = {
  [Name in keyof P]: Field extends keyof P[Name] ? NamesIn<NonNullable<P[Name][Field]>> : never
}[keyof P]
