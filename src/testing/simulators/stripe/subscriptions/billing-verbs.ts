/**
 * How a subscription begins, goes on and ends. Each verb makes the events that Stripe makes, some of them
 * within one second; every event carries the object as it was at that moment.
 */
import type Stripe from 'stripe'
import { answerTo } from '../questions/answers.ts'
import { list } from '../builders/stripe-lists.ts'
import { invalidRequest, refused } from '../api/api-error.ts'
import { buildSubscriptionItem } from './billing-objects.ts'
import { after, changesInterval, inPeriods, periodOf } from './billing-period.ts'
import { lacksMethod } from '../payments/cards.ts'
import { redeem, type DiscountInput } from '../catalog/discounts.ts'
import { subscriptionIdOf, wholePeriod, type BillingReason } from '../invoices/invoice-objects.ts'
import { bill, voidInvoice } from '../invoices/invoice-verbs.ts'
import { usageLine } from '../catalog/meters.ts'
import { defaults } from '../state/object-defaults.ts'
import type { LineInput, Metadata } from '../state/object-kinds.ts'
import { defined } from '../api/parameter-readers.ts'
import { billedItems, isMetered } from '../catalog/price-amounts.ts'
import { closeSchedule, enterPhase } from './schedule-phases.ts'
import { addPending, newItem, unusedTime, type NewItem } from './subscription-items.ts'
import type { Transaction } from '../state/transaction.ts'

/** What a subscription is about. */
export interface CreateSubscriptionInput extends NewItem {
  customer: string
  /** Further prices, billed together with the first. */
  more?: readonly NewItem[]
  /** One-time prices to add to the first invoice. */
  oneTime?: readonly NewItem[]
  /** Minor units taken off the first invoice. */
  discount?: number
  /** Coupons to redeem. */
  discounts?: readonly DiscountInput[]
  /** Further fields, such as `automatic_tax` or `default_payment_method`. */
  settings?: Partial<Stripe.Subscription>
  /** Uses `send_invoice`: invoices stay open and are due this many days after their period starts. */
  daysUntilDue?: number
  /** Metadata of the subscription; invoices show it under `parent.subscription_details`. */
  metadata?: Metadata
  /** Metadata of the first invoice itself. */
  invoiceMetadata?: Metadata
  /** Nothing is billed for so many days, and the subscription is `trialing`. */
  trialDays?: number
  /** When its first period began, in seconds since 1970; now when absent, else as a test clock would have it. */
  start?: number
  /** `billing_cycle_anchor`, in seconds since 1970. The first period ends then, and is billed as a proration. */
  anchor?: number
  /** With `anchor`, the first period is free: the subscription is `active` at once, and has no invoice until then. */
  proration?: 'none'
  /** How the first payment goes; `failed` leaves the subscription `incomplete`. With `processing` it is `active`, until `settleDebit`. */
  outcome?: 'paid' | 'failed' | 'processing' | 'unconfirmed'
}

/** How the billing of a period goes. */
export interface RenewInput {
  /** Default: as the card decides. `failed` leaves the invoice open and the subscription past due. */
  outcome?: 'paid' | 'failed'
  invoiceMetadata?: Metadata
  /** Starts the new period now, instead of at the end of the current one. */
  early?: boolean
  /** Minor units taken off the invoice. */
  discount?: number
}

/**
 * Starts a subscription and bills its first period: `customer.subscription.created`, the invoice's and
 * the payment's events, `invoice.paid`, `customer.subscription.updated` (incomplete → active). A trial is
 * billed by an invoice over nothing.
 */
export function createSubscription(
  tx: Transaction,
  input: CreateSubscriptionInput,
): Stripe.Subscription {
  const customer = tx.get('customer', input.customer, 'customer')
  const items = [input, ...(input.more ?? [])].map((item, at) => newItem(tx, item, at))
  const start = input.start ?? tx.billingNow
  const trialEnd =
    input.trialDays === undefined ? null : start + Math.round(input.trialDays * 86_400)
  const { anchor, outcome, invoiceMetadata, discount } = input
  const latest = Math.min(...items.map(({ price }) => after(start, price)))
  if (anchor !== undefined && (anchor <= start || anchor > latest || trialEnd !== null))
    throw invalidRequest(
      'The anchor must be within the first period, and is not simulated with a trial.',
      { param: 'billing_cycle_anchor' },
    )
  const id = tx.id('subscription')
  const data = items.map((item) =>
    buildSubscriptionItem(tx, id, item, {
      start,
      end: trialEnd ?? anchor ?? after(start, item.price),
    }),
  )
  const subscription = tx.create<Stripe.Subscription>({
    ...defaults.subscription,
    id,
    billing_cycle_anchor: anchor ?? start,
    ...(tx.behavior.billingMode === 'classic' && {
      billing_mode: { flexible: null, type: 'classic' },
    }),
    created: tx.billingNow,
    currency: items[0]!.price.currency,
    customer: customer.id,
    items: list(`/v1/subscription_items?subscription=${id}`, data),
    latest_invoice: null,
    livemode: tx.livemode,
    metadata: input.metadata ?? {},
    start_date: start,
    status: trialEnd === null ? 'incomplete' : 'trialing',
    trial_end: trialEnd,
    trial_start: trialEnd === null ? null : start,
    ...input.settings,
    discounts: redeem(tx, { id, customer: customer.id }, input.discounts ?? []),
    test_clock: customer.test_clock ?? null,
    ...(input.daysUntilDue !== undefined && {
      collection_method: 'send_invoice',
      days_until_due: input.daysUntilDue,
      status: trialEnd === null ? 'active' : 'trialing',
    }),
  })
  if (anchor !== undefined && input.proration === 'none')
    return tx.emit('customer.subscription.created', tx.change(subscription, { status: 'active' }))
  const oneTime = (input.oneTime ?? []).map(({ price, quantity = 1 }, index) =>
    wholePeriod({
      id: `ii_${subscription.id.slice(4)}${index}`,
      price: tx.get('price', price, 'add_invoice_items'),
      quantity,
      subscription: subscription.id,
    }),
  )
  tx.emit('customer.subscription.created', subscription)
  const billed = bill(tx, subscription, {
    reason: 'subscription_create',
    ...defined({ outcome, invoiceMetadata, discount }),
    lines: [
      ...oneTime,
      ...(trialEnd === null
        ? billedItems(subscription).map(anchor === undefined ? wholePeriod : untilAnchor)
        : trialLines(subscription)),
    ],
  })
  if (tx.behavior.firstStatus === 'active' && billed.status !== 'incomplete') {
    tx.retract((each) => each.object === 'event' && each.type.startsWith('customer.subscription.'))
    tx.emit('customer.subscription.created', billed)
  }
  return billed
}

function untilAnchor(item: Stripe.SubscriptionItem): LineInput {
  const { current_period_start: start, current_period_end: end } = item
  const line = wholePeriod(item)
  const amount = Math.round((line.amount * (end - start)) / (after(start, item.price) - start))
  return { ...line, amount, description: `Time on ${line.description}`, prorated: { start, end } }
}

/**
 * The period ends. Items move on (a trial becomes `active`), an invoice bills them, and is paid or not: of a
 * failure, the first of two `customer.subscription.updated` still says `active`. A subscription that was to be
 * canceled then ends instead: `customer.subscription.deleted`.
 */
export function renewSubscription(
  tx: Transaction,
  id: string,
  input: RenewInput = {},
): Stripe.Subscription {
  const { pending_update: update, latest_invoice: latest } = tx.get('subscription', id)
  // Stripe lets an unpaid change expire with its period at the latest, so paying the renewal cannot apply it.
  if (update !== null) voidInvoice(tx, latest as string)
  const subscription = tx.get('subscription', id)
  const { status } = subscription
  if (status !== 'active' && status !== 'trialing' && status !== 'past_due')
    throw refused(`A subscription that is ${status} is not renewed.`)
  const { end } = periodOf(subscription)
  const start = input.early ? tx.billingNow : end
  const endsAt = subscription.cancel_at ?? Infinity
  if (subscription.cancel_at_period_end || endsAt <= end)
    return endWithInvoice(tx, subscription, Math.min(start, endsAt))
  if (status === 'trialing' && lacksMethod(tx, subscription)) {
    const behavior = subscription.trial_settings?.end_behavior.missing_payment_method
    if (behavior === 'cancel') return cancelSubscription(tx, id)
    if (behavior === 'pause') {
      const paused = tx.update('customer.subscription.updated', subscription, { status: 'paused' })
      return tx.emit('customer.subscription.paused', paused)
    }
  }
  const phased = enterPhase(tx, subscription, end)
  const isRestarted = input.early || status === 'trialing' || changesInterval(subscription, phased)
  const anchor = isRestarted ? start : subscription.billing_cycle_anchor
  const isDue = (item: Stripe.SubscriptionItem): boolean =>
    isRestarted || item.current_period_end <= end
  const moved = tx.change(phased, {
    ...inPeriods(phased, (item) => isDue(item) && { start, end: after(start, item.price, anchor) }),
    ...((!input.early || status === 'trialing') && { billing_cycle_anchor: anchor }),
    ...(status === 'trialing' && { status: 'active' as const, trial_end: start }),
  })
  if (input.outcome === 'failed') tx.emit('customer.subscription.updated', moved)
  const lines = [
    ...billedItems(moved)
      .filter((item) => item.current_period_start === start && !isMetered(item.price))
      .map(wholePeriod),
    ...usageLines(tx, subscription, start, isDue),
  ]
  return bill(tx, moved, { reason: 'subscription_cycle', lines, waits: !input.early, ...input })
}

/** The usage of the metered items, from the start of their period until `end`. */
export function usageLines(
  tx: Transaction,
  subscription: Stripe.Subscription,
  end: number,
  isDue: (item: Stripe.SubscriptionItem) => boolean = () => true,
): LineInput[] {
  return billedItems(subscription)
    .filter((item) => isMetered(item.price) && isDue(item))
    .map((item) => usageLine(tx, subscription, item, end))
}

/**
 * Ends a subscription now: `customer.subscription.deleted`. Unbilled usage and pending prorations are lost,
 * unless `invoiceNow` bills them. `prorate` adds a credit for the unused time.
 */
export function cancelSubscription(
  tx: Transaction,
  id: string,
  input: { invoiceNow?: boolean; prorate?: boolean } = {},
): Stripe.Subscription {
  const subscription = tx.get('subscription', id)
  if (hasEnded(subscription))
    throw invalidRequest(`No such subscription: '${id}'`, { code: 'resource_missing', param: 'id' })
  if (input.prorate && subscription.status !== 'trialing')
    addPending(tx, id, unusedTime(tx, subscription, tx.billingNow))
  const reason = answerTo('closing-reason', tx.behavior)
  // The usage of this very second counts too.
  if (input.invoiceNow) return endWithInvoice(tx, subscription, tx.billingNow + 1, reason)
  if (!input.prorate) tx.remove(`pending_${id}`)
  return end(tx, subscription, 'cancellation_requested')
}

/** Ends a subscription, and bills its usage and pending prorations if it has any. */
function endWithInvoice(
  tx: Transaction,
  subscription: Stripe.Subscription,
  until: number,
  reason: BillingReason = 'subscription_cycle',
): Stripe.Subscription {
  const lines = usageLines(tx, subscription, until, ({ price }) => Boolean(price.recurring?.meter))
  const pending = tx.find('pending_lines', `pending_${subscription.id}`)?.data ?? []
  const canceled = end(tx, subscription, 'cancellation_requested')
  if (lines.length + pending.length === 0) return canceled
  const billed = bill(tx, canceled, { reason, lines, waits: true, at: until })
  if (tx.behavior.holdsFinalInvoices) stopCollecting(tx, billed)
  return billed
}

/**
 * The last attempt to collect what is past due fails. As the account's settings say, the subscription stays as
 * `unpaid` (`customer.subscription.updated`), is paused until that invoice is paid (also `customer.subscription.paused`),
 * or ends (`customer.subscription.deleted`). Its invoice stays open.
 */
export function giveUpPayment(
  tx: Transaction,
  id: string,
  becomes: 'unpaid' | 'paused' | 'canceled',
): Stripe.Subscription {
  const subscription = tx.get('subscription', id)
  if (subscription.status !== 'past_due')
    throw refused(`A subscription that is ${subscription.status} is not past due.`)
  if (becomes === 'canceled') return end(tx, subscription, 'payment_failed')
  if (becomes === 'unpaid')
    return tx.update('customer.subscription.updated', subscription, { status: 'unpaid' })
  const isFirst = tx.get('invoice', subscription.latest_invoice as string).attempt_count === 1
  const paused = tx.update('customer.subscription.updated', subscription, {
    status: 'paused',
    status_details: {
      paused: {
        type: 'subscription',
        subscription: { type: isFirst ? 'first_payment_failure' : 'final_payment_failure' },
        transitioned_at: tx.billingNow,
      },
    },
  })
  return tx.emit('customer.subscription.paused', paused)
}

/** A day has passed without its first payment: `invoice.voided`, `customer.subscription.updated` (incomplete_expired). */
export function expireSubscription(tx: Transaction, id: string): Stripe.Subscription {
  const subscription = tx.get('subscription', id)
  if (subscription.status !== 'incomplete')
    throw refused(`A subscription that is ${subscription.status} does not expire.`)
  voidInvoice(tx, subscription.latest_invoice as string)
  const expired = tx.change(subscription, { status: 'incomplete_expired', ended_at: tx.billingNow })
  return tx.emit('customer.subscription.updated', expired)
}

/** Says that a trial ends soon: `customer.subscription.trial_will_end`, three days before. */
export function announceTrialEnd(tx: Transaction, id: string): Stripe.Subscription {
  const subscription = tx.get('subscription', id)
  if (subscription.status !== 'trialing') throw refused('The subscription is not in a trial.')
  return tx.emit('customer.subscription.trial_will_end', subscription)
}

/** Whether nothing can happen to a subscription any more. */
export function hasEnded({ status }: Stripe.Subscription): boolean {
  return status === 'canceled' || status === 'incomplete_expired'
}

function end(
  tx: Transaction,
  subscription: Stripe.Subscription,
  reason: Stripe.Subscription.CancellationDetails.Reason,
): Stripe.Subscription {
  closeSchedule(tx, subscription, 'canceled')
  stopCollecting(tx, subscription)
  return tx.update('customer.subscription.deleted', subscription, {
    status: 'canceled',
    pending_update: null,
    canceled_at: subscription.canceled_at ?? tx.billingNow,
    ended_at: tx.billingNow,
    cancellation_details: { ...noComment, ...subscription.cancellation_details, reason },
  })
}

/** Stripe stops collecting the invoices, and leaves them open. */
function stopCollecting(tx: Transaction, subscription: Stripe.Subscription): void {
  for (const invoice of tx.list('invoice')) {
    if (invoice.auto_advance && subscriptionIdOf(invoice) === subscription.id)
      tx.change(invoice, {
        auto_advance: false,
        automatically_finalizes_at: null,
        next_payment_attempt: null,
      })
  }
}

/** The details of a cancellation that the customer said nothing about. */
export const noComment = { comment: null, feedback: null, feedback_option: null } as const

/** The free lines that start a trial. */
export function trialLines(subscription: Stripe.Subscription): LineInput[] {
  return billedItems(subscription).map((item) => ({
    item: { ...item, quantity: item.quantity ?? 0 },
    amount: 0,
    description: 'Trial period',
  }))
}
