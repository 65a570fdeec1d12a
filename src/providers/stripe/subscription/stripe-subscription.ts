/**
 * A ready part of a workflow for Stripe's subscriptions: an order is one subscription, its state is Stripe's
 * status as it is now, and what it entitles to follows its prices. What is not known leaves access as it was.
 */
import type Stripe from 'stripe'
import { memoLookup } from '../../../billing/rules/subscription/memo.ts'
import type { FetchInput } from '../../../engine/workflow/provider-reads/gathering.ts'
import type { Name } from '../../../engine/workflow/order.ts'
import {
  name,
  notOurs,
  orderId,
  waitFor,
  type Resolution,
} from '../../../engine/workflow/route/resolution.ts'
import { fetchSessionBuyer } from '../billing/buyer.ts'
import { recordsIn } from '../records/json-fields.ts'
import {
  stripeNames,
  subscriptionMetadataOf,
  subscriptionOf,
  type InvoiceLike,
  type InvoicePaymentLike,
  type PaymentLike,
} from '../stripe-names.ts'
import {
  customerToLink,
  decideSubscription,
  type SubscriptionDecision,
  type SubscriptionInput,
} from './decide.ts'
import { fetchSubscription } from './look.ts'
import {
  checkSubscriptionOptions,
  type StripeSubscriptionOptions,
  type SubscriptionHint,
} from './options.ts'
import { unlessRefused } from './pages.ts'
import { planKey } from './plan-set.ts'
import { embeddedPrice, priceIds } from './prices.ts'
import {
  subscriptionEventTypes,
  subscriptionStates,
  type SubscriptionEventType,
  type SubscriptionStates,
} from './states.ts'
import { isUnmarked } from './unmarked.ts'

/** An event of Stripe's, also where the source's name gives it no types. */
export interface Carrying {
  readonly event: { readonly data: unknown }
}

/** How events find their order: to be spread into a handler, beside its `decide`. */
export interface Correlation {
  readonly order: (input: Carrying) => Resolution
  readonly learn: (input: Carrying) => readonly Name[]
  readonly unclaimed: 'ignore'
  readonly unclaimedAfterMs?: number
}

/** The mirror of a subscription, for `.mirror(types, mirror)`. */
export interface SubscriptionMirror extends Correlation {
  readonly object: (input: Carrying) => Name
  readonly fetch: (input: FetchInput) => Promise<Stripe.Subscription | null>
  readonly customer: (
    input: Carrying & { readonly current: Stripe.Subscription | null },
  ) => string | null
  readonly decide: (input: SubscriptionInput) => SubscriptionDecision
}

/** What `stripeSubscription()` answers: the parts of a workflow. */
export interface StripeSubscription {
  /** States and transitions, to be spread into `defineWorkflow`. */
  readonly workflow: SubscriptionStates
  /** A subscription stays active when its first bank debit fails, and only `invoice.voided` shows that. */
  readonly types: readonly (SubscriptionEventType | 'invoice.voided')[]
  readonly mirror: SubscriptionMirror
  /** For `invoice.…`: the order is the subscription that the invoice bills. */
  readonly invoices: Correlation
  /** For `invoice_payment.paid`: which payment paid which invoice. */
  readonly invoicePayments: Correlation
  /** For refunds, disputes, charges and payment intents: the order is the one whose payment it was. */
  readonly payments: Correlation
}

/**
 * The parts of a workflow that follows Stripe's subscriptions.
 *
 * Access follows the subscription's status:
 *
 * - `trialing` and `active` give what `plans` lists. A scheduled cancellation ends that on time, even
 *   without an event.
 * - `past_due` gives access until `grace` ends.
 * - `incomplete`, `unpaid` and `paused` give none until the subscription is active again.
 * - `canceled` and `incomplete_expired` give none.
 * - A subscription that Stripe leaves active after a failed first bank debit gives none, and has the
 *   state `unpaid`.
 * - A subscription that is not found gives none, and has the state `gone`, if the key's account is
 *   verified. Otherwise nothing changes.
 * - An unknown status changes nothing, and opens `unknown_status`.
 * - With a price that has no plan, the known prices apply and current entitlements run to their end.
 *   `unknown_price` stays open until every price is known or the subscription ends.
 *
 * Spread the result's `invoices`, `invoicePayments` or `payments` into `.on(…)` to find the order of
 * an invoice, of `invoice_payment.paid`, or of a refund or dispute.
 *
 * @throws HookledgerError HKL_WORKFLOW_INVALID naming the option that cannot be
 * @example
 * const subscription = stripeSubscription({ plans: { pro_monthly: 'pro' }, grace: { days: 3 } })
 * defineWorkflow('saas', { sources: ['stripe'], opens: 'event', ...subscription.workflow, effects: {} })
 *   .mirror(subscription.types, subscription.mirror)
 */
export function stripeSubscription(options: StripeSubscriptionOptions): StripeSubscription {
  checkSubscriptionOptions(options)
  return Object.freeze({
    workflow: subscriptionStates,
    types: Object.freeze([...subscriptionEventTypes, 'invoice.voided'] as const),
    mirror: mirrorOf(options),
    invoices: foreignSoon<InvoiceLike>((invoice) => billedOrder(options, invoice)),
    invoicePayments: foreignSoon<InvoicePaymentLike>(({ invoice }) =>
      waitFor([name('invoice', invoice)]),
    ),
    payments: correlation<PaymentLike>((payment) => waitFor(stripeNames(payment))),
  })
}

function claimed(options: StripeSubscriptionOptions, hint: SubscriptionHint): Resolution {
  if (options.claims === undefined || options.claims(hint)) return orderId(hint.id)
  // without its mark it may be ours all the same: it had one before, or got one since
  return waitFor([name('subscription', hint.id)])
}

function billedOrder(options: StripeSubscriptionOptions, invoice: InvoiceLike): Resolution {
  const id = subscriptionOf(invoice)
  if (id === null) return notOurs('it bills no subscription')
  return claimed(options, { id, metadata: subscriptionMetadataOf(invoice) })
}

function mirrorOf(options: StripeSubscriptionOptions): SubscriptionMirror {
  return Object.freeze({
    ...foreignSoon<Stripe.Subscription | Stripe.Invoice>((object) => {
      if (object.object === 'invoice') return billedOrder(options, object)
      const { id, metadata, items } = object
      const hint = { id, metadata: metadata ?? {} }
      const resolution = claimed(options, hint)
      if (resolution.kind !== 'wait' || !isUnmarked(options, hint)) return resolution
      const hasPlan = recordsIn({ ...items }, 'data').some(
        (item) => planKey(options.plans, priceIds(embeddedPrice(item)).ids) !== undefined,
      )
      return hasPlan ? { ...resolution, precedence: { rank: 'last', opens: id } } : resolution
    }),
    lookup: memoLookup,
    object: ({ event }: Carrying) => {
      const object = objectOf<Stripe.Subscription | Stripe.Invoice>(event)
      const billed = object.object === 'invoice' ? subscriptionOf(object) : null
      return name('subscription', billed ?? object.id)
    },
    fetch: (input: FetchInput) => fetchWithBuyer(options, input as FetchInput<Stripe>),
    customer: ({ current }: { readonly current: Stripe.Subscription | null }) =>
      customerToLink(options, current),
    decide: (input: SubscriptionInput) => decideSubscription(options, input),
  })
}

/** Adds the Checkout Session's metadata if neither the order nor the subscription names a subject. */
async function fetchWithBuyer(
  options: StripeSubscriptionOptions,
  input: FetchInput<Stripe>,
): Promise<Stripe.Subscription> {
  const found = await fetchSubscription(input, options.pausedBy)
  if (input.subject != null || options.subject === undefined) return found
  try {
    if (customerToLink(options, found) === null) return found
  } catch {
    // `decide` reports what the app's own functions throw.
    return found
  }
  // Reading Checkout Sessions is an optional permission here.
  const buyer = await unlessRefused(fetchSessionBuyer(input.api, { ...found }), [403])
  return { ...found, ...(buyer && { buyer: { metadata: buyer.metadata } }) }
}

/**
 * An account has many subscriptions that are none of ours: their events are soon ignored, and woken all the same
 * by a name that comes later.
 */
function foreignSoon<Object extends object>(resolve: (object: Object) => Resolution): Correlation {
  return Object.freeze({ ...correlation(resolve), unclaimedAfterMs: 60_000 })
}

function correlation<Object extends object>(resolve: (object: Object) => Resolution): Correlation {
  return Object.freeze({
    order: ({ event }: Carrying) => resolve(objectOf<Object>(event)),
    learn: ({ event }: Carrying) => stripeNames(objectOf(event)),
    unclaimed: 'ignore' as const,
  })
}

function objectOf<Object extends object>({ data }: Carrying['event']): Object {
  return (data as { readonly object: Object }).object
}
