/** What can happen to a checkout. The local checkout page and `simulateStripe` share these actions. */
import type Stripe from 'stripe'
import { invalidRequest, missing, refused } from '../api/api-error.ts'
import { declines } from '../payments/cards.ts'
import { subscriptionIdOf } from '../invoices/invoice-objects.ts'
import { defined } from '../api/parameter-readers.ts'
import { openInvoices } from '../clocks/timeline.ts'
import type { StripeVerbs } from '../verbs.ts'
import type { ShippingInput } from './shipping.ts'

/** A PaymentIntent's captured charge, and what became of it. */
export interface PaymentState {
  readonly intent: Stripe.PaymentIntent | undefined
  readonly charge: Stripe.Charge | undefined
  readonly refund: Stripe.Refund | undefined
  readonly dispute: Stripe.Dispute | undefined
}

/** A checkout, its subscription, and its latest successful payment. */
export interface CheckoutState extends PaymentState {
  readonly session: Stripe.Checkout.Session
  readonly subscription: Stripe.Subscription | undefined
}

/** Details of an action. */
export interface ActionInput {
  /** For `pay`: the address that the buyer enters. */
  readonly email?: string | undefined
  /** For `pay`: the buyer's name. */
  readonly name?: string | undefined
  /** For `pay`, if the checkout collects a shipping address. Default: an example in its first country. */
  readonly shipping?: ShippingInput | undefined
  /** For `refund`, `capture` and `dispute`, in minor units. Default: all that is left. */
  readonly amount?: number | undefined
}

/** The button text of each action. */
export const actionLabels = {
  pay: 'Pay',
  decline: 'Decline',
  capture: 'Capture',
  release: 'Release the authorization',
  refund: 'Refund',
  failRefund: 'Fail the refund',
  dispute: 'Dispute',
  winDispute: 'Win the dispute',
  loseDispute: 'Lose the dispute',
  renew: 'Renew',
  failRenewal: 'Fail the renewal',
  declineCard: 'Decline future payments',
  fixCard: 'Fix the card',
  cancel: 'Cancel the subscription',
} as const

/** The name of an action. */
export type CheckoutAction = keyof typeof actionLabels

export type Actions = Partial<Record<CheckoutAction, (input: ActionInput) => unknown>>

/** @throws StripeApiError 404 if there is no such checkout. */
export function checkoutState(stripe: StripeVerbs, id: string): CheckoutState {
  const session = stripe.find('checkout.session', id)
  if (!session) throw missing('checkout.session', id, 'id')
  const subscription = stripe.find('subscription', session.subscription as string)
  const isOwn = ({ status, invoice }: Stripe.InvoicePayment): boolean =>
    status === 'paid' &&
    subscriptionIdOf(stripe.find('invoice', invoice as string)) === subscription?.id
  const intent = subscription
    ? stripe.all('invoice_payment').findLast(isOwn)?.payment.payment_intent
    : session.payment_intent
  return { session, subscription, ...paymentState(stripe, intent as string) }
}

export function paymentState(stripe: StripeVerbs, intent: string): PaymentState {
  const charge = stripe
    .all('charge')
    .findLast((each) => each.captured && each.payment_intent === intent)
  return {
    intent: stripe.find('payment_intent', intent),
    charge,
    refund: stripe
      .all('refund')
      .findLast((each) => each.charge === charge?.id && each.status === 'succeeded'),
    dispute: stripe.all('dispute').findLast((each) => each.charge === charge?.id),
  }
}

/** The actions that are possible in a state. */
export function possibleActions(stripe: StripeVerbs, state: CheckoutState): Actions {
  const { session, subscription } = state
  if (session.status !== 'open')
    return {
      ...paymentActions(stripe, state),
      ...(subscription && subscriptionActions(stripe, subscription)),
    }
  return {
    pay: ({ email, name, shipping }) =>
      stripe.completeSession(session.id, defined({ email, name, shipping })),
    decline: () => stripe.declineSession(session.id),
  }
}

/** The actions for a PaymentIntent that the app created itself. Paying one with manual capture authorizes it. */
export function intentActions(stripe: StripeVerbs, id: string): Actions {
  const state = paymentState(stripe, id)
  if (!state.intent) throw missing('payment_intent', id, 'id')
  if (state.intent.status !== 'requires_payment_method') return paymentActions(stripe, state)
  return {
    pay: ({ email, name }) => stripe.payPaymentIntent(id, defined({ email, name })),
    decline: () => stripe.payPaymentIntent(id, { outcome: 'failed' }),
  }
}

/** `id` is that of a checkout, a Payment Link or a PaymentIntent. @throws StripeApiError if the action is not possible now, naming those that are. */
export function runAction(
  stripe: StripeVerbs,
  id: string,
  action: string,
  input: ActionInput = {},
): void {
  if (id.startsWith('plink_'))
    return runAction(stripe, stripe.openPaymentLink(id).id, action, input)
  const isIntent = id.startsWith('pi_')
  if (!isIntent && stripe.find('checkout.session', id)?.status === 'expired')
    throw refused(`Cannot ${action} this checkout, because it has expired. Start a new one.`)
  const actions = isIntent
    ? intentActions(stripe, id)
    : possibleActions(stripe, checkoutState(stripe, id))
  if (!Object.hasOwn(actions, action))
    throw refused(
      `Cannot ${action} this ${isIntent ? 'payment' : 'checkout'} now. Possible actions: ${Object.keys(actions).join(', ') || 'none'}.`,
    )
  const { amount = 1 } = input
  if (!Number.isSafeInteger(amount) || amount < 1)
    throw invalidRequest('The amount must be a positive whole number of minor units, such as 500.')
  actions[action as CheckoutAction]!(input)
}

function paymentActions(
  stripe: StripeVerbs,
  { intent, charge, refund, dispute }: PaymentState,
): Actions {
  if (intent?.status === 'requires_capture')
    return {
      capture: ({ amount }) => stripe.capturePaymentIntent(intent.id, amount),
      release: () => stripe.cancelPaymentIntent(intent.id),
    }
  const actions: Actions = {}
  if (charge && !charge.refunded) {
    if (!dispute || dispute.is_charge_refundable)
      actions.refund = ({ amount }) => stripe.refund({ charge: charge.id, ...defined({ amount }) })
    if (!dispute)
      actions.dispute = ({ amount }) =>
        stripe.openDispute({ charge: charge.id, ...defined({ amount }) })
  }
  if (refund) actions.failRefund = () => stripe.failRefund(refund.id)
  if (dispute) {
    const { id, status } = dispute
    const close = (outcome: 'won' | 'lost') => () =>
      status === 'needs_response' ? stripe.closeDispute(id, outcome) : stripe.reverseDispute(id)
    if (status !== 'won') actions.winDispute = close('won')
    if (status !== 'lost') actions.loseDispute = close('lost')
  }
  return actions
}

function subscriptionActions(
  stripe: StripeVerbs,
  { id, status, latest_invoice, customer }: Stripe.Subscription,
): Actions {
  const fixCard = (): void => {
    stripe.setCard(customer as string, 'works')
    if (status !== 'past_due') return
    for (const invoice of openInvoices(stripe, id)) stripe.payInvoice(invoice.id)
  }
  const card: Actions = declines(stripe, customer as string)
    ? { fixCard }
    : { declineCard: () => stripe.setCard(customer as string, 'declines') }
  const cancel = (): unknown => stripe.cancelSubscription(id)
  if (status === 'past_due')
    return { renew: () => stripe.payInvoice(latest_invoice as string), ...card, fixCard, cancel }
  if (status !== 'active' && status !== 'trialing') return card.fixCard ? card : {}
  return {
    renew: () => stripe.renewSubscription(id, { early: true, outcome: 'paid' }),
    failRenewal: () => stripe.renewSubscription(id, { early: true, outcome: 'failed' }),
    ...card,
    cancel,
  }
}
