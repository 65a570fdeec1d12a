/** What can happen to a checkout. The local checkout page and `simulateStripe` share these actions. */
import type Stripe from 'stripe'
import { invalidRequest, missing, refused } from './api-error.ts'
import { declines } from './cards.ts'
import { defined } from './parameter-readers.ts'
import { openInvoices } from './timeline.ts'
import type { StripeVerbs } from './verbs.ts'

/** A checkout, its subscription, and its latest successful payment with what became of it. */
export interface CheckoutState {
  readonly session: Stripe.Checkout.Session
  readonly subscription: Stripe.Subscription | undefined
  readonly charge: Stripe.Charge | undefined
  readonly refund: Stripe.Refund | undefined
  readonly dispute: Stripe.Dispute | undefined
}

/** Details of an action. */
export interface ActionInput {
  /** For `pay`: the address that the buyer enters. */
  readonly email?: string | undefined
  /** For `refund`, in minor units. Default: all that is left. */
  readonly amount?: number | undefined
}

/** The button text of each action. */
export const actionLabels = {
  pay: 'Pay',
  decline: 'Decline',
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

type Actions = Partial<Record<CheckoutAction, (input: ActionInput) => unknown>>

/** @throws StripeApiError 404 if there is no such checkout. */
export function checkoutState(stripe: StripeVerbs, id: string): CheckoutState {
  const session = stripe.find('checkout.session', id)
  if (!session) throw missing('checkout.session', id, 'id')
  const subscription = stripe.find('subscription', session.subscription as string)
  const intent = subscription
    ? stripe
        .all('invoice_payment')
        .findLast(
          ({ status, invoice }) =>
            status === 'paid' &&
            stripe.find('invoice', invoice as string)?.parent?.subscription_details
              ?.subscription === subscription.id,
        )?.payment.payment_intent
    : session.payment_intent
  const charge = stripe
    .all('charge')
    .findLast((each) => each.paid && each.payment_intent === intent)
  return {
    session,
    subscription,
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
    pay: ({ email }) => stripe.completeSession(session.id, defined({ email })),
    decline: () => stripe.declineSession(session.id),
  }
}

/** @throws StripeApiError if the action is not possible now, naming those that are. */
export function runAction(
  stripe: StripeVerbs,
  id: string,
  action: string,
  input: ActionInput = {},
): void {
  const actions = possibleActions(stripe, checkoutState(stripe, id))
  if (!Object.hasOwn(actions, action))
    throw refused(
      `Cannot ${action} this checkout now. Possible actions: ${Object.keys(actions).join(', ') || 'none'}.`,
    )
  const { amount = 1 } = input
  if (!Number.isSafeInteger(amount) || amount < 1)
    throw invalidRequest('The amount must be a positive whole number of minor units, such as 500.')
  actions[action as CheckoutAction]!(input)
}

function paymentActions(stripe: StripeVerbs, { charge, refund, dispute }: CheckoutState): Actions {
  const actions: Actions = {}
  if (charge && !charge.refunded) {
    if (!dispute || dispute.is_charge_refundable)
      actions.refund = ({ amount }) => stripe.refund({ charge: charge.id, ...defined({ amount }) })
    if (!dispute) actions.dispute = () => stripe.openDispute({ charge: charge.id })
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
