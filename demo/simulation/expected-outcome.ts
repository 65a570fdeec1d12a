/**
 * What the shop's database must say in the end, worked out from the provider's own objects alone. It
 * shares nothing with the engine that it is compared with: no event, no workflow, no table.
 */
import type Stripe from 'stripe'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'
import { listPrice } from './simulated-order.ts'

/** Where an order stands; `pending` also where the shop need not know the order at all. */
export type OrderState = 'pending' | 'paid' | 'disputed' | 'refunded' | 'lost' | 'canceled'

/** Money captured for an order, or a purchase that needed none. */
export interface ExpectedPayment {
  /** The payment intent; the session where nothing had to be paid. */
  id: string
  /** Minor units captured. */
  amount: number
  currency: string
  /** Minor units given back for good. */
  refunded: number
  /** Why it pays for nothing: less than the list price, or another currency. */
  refusal: 'underpaid' | 'wrong_currency' | null
}

/** What must be true of an order. */
export interface ExpectedOutcome {
  orderId: string
  state: OrderState
  /** Whether the customer may use what was bought. */
  entitled: boolean
  /** Whose license it is, where it is known: `email:` and the address in lower case. */
  subject: string | null
  /** How many licenses were ever given: one, however many payments and events there were. */
  licenses: 0 | 1
  payments: ExpectedPayment[]
  /** Payments after the first that counts: each a finding `paid_twice`. */
  paidAgain: number
  refunds: { id: string; amount: number; status: string }[]
  disputes: { id: string; status: string }[]
}

/** What the provider's objects say about every order that they name, by the order's id. */
export function expectedOutcomes(double: StripeVerbs): Map<string, ExpectedOutcome> {
  const sessions = double.all('checkout.session')
  const named = sessions.filter((session) => orderOfSession(session) !== undefined)
  const orderOfIntent = new Map(named.map((each) => [each.payment_intent, orderOfSession(each)]))
  const facts: Facts = {
    sessions: Map.groupBy(sessions, orderOfSession),
    intents: Map.groupBy(
      double.all('payment_intent'),
      (intent) => orderOfIntent.get(intent.id) ?? intent.metadata['order_id'],
    ),
    refunds: Map.groupBy(double.all('refund'), (refund) => refund.payment_intent as string),
    disputes: Map.groupBy(double.all('dispute'), (dispute) => dispute.payment_intent as string),
  }
  const orders = new Set([...facts.sessions.keys(), ...facts.intents.keys()])
  const ids = [...orders].filter((orderId) => orderId !== undefined)
  return new Map(ids.map((orderId) => [orderId, judge(orderId, facts)]))
}

interface Facts {
  sessions: Map<string | undefined, Stripe.Checkout.Session[]>
  intents: Map<string | undefined, Stripe.PaymentIntent[]>
  refunds: Map<string, Stripe.Refund[]>
  disputes: Map<string, Stripe.Dispute[]>
}

function orderOfSession(session: Stripe.Checkout.Session): string | undefined {
  return session.client_reference_id ?? session.metadata?.['order_id']
}

function judge(orderId: string, facts: Facts): ExpectedOutcome {
  const sessions = facts.sessions.get(orderId) ?? []
  const payments = [...paymentsOf(orderId, facts), ...freePurchases(sessions)]
  const counted = payments.filter((payment) => payment.refusal === null)
  const refunds = payments.flatMap((payment) => facts.refunds.get(payment.id) ?? [])
  const disputes = payments.flatMap((payment) => facts.disputes.get(payment.id) ?? [])
  const state = stateOf(sessions, counted, disputes)
  return {
    orderId,
    state,
    entitled: state === 'paid',
    subject: subjectOf(sessions, facts.intents.get(orderId) ?? []),
    licenses: counted.length > 0 ? 1 : 0,
    payments,
    paidAgain: Math.max(0, counted.length - 1),
    refunds: refunds.map(({ id, amount, status }) => ({ id, amount, status: status ?? 'unknown' })),
    disputes: disputes.map(({ id, status }) => ({ id, status })),
  }
}

function stateOf(
  sessions: Stripe.Checkout.Session[],
  counted: ExpectedPayment[],
  disputes: Stripe.Dispute[],
): OrderState {
  if (disputes.some((dispute) => /^(?:needs_response|under_review)$/.test(dispute.status)))
    return 'disputed'
  if (disputes.some((dispute) => dispute.status === 'lost')) return 'lost'
  if (counted.some((payment) => payment.amount === 0 || payment.refunded < payment.amount))
    return 'paid'
  if (counted.length > 0) return 'refunded'
  return sessions.some((session) => session.status === 'expired') ? 'canceled' : 'pending'
}

function paymentsOf(orderId: string, facts: Facts): ExpectedPayment[] {
  return (facts.intents.get(orderId) ?? [])
    .filter((intent) => intent.status === 'succeeded')
    .map((intent) => ({
      id: intent.id,
      amount: intent.amount_received,
      currency: intent.currency,
      refunded: (facts.refunds.get(intent.id) ?? [])
        .filter((refund) => refund.status === 'succeeded')
        .reduce((sum, refund) => sum + refund.amount, 0),
      refusal: refusalOf(intent),
    }))
}

function refusalOf(intent: Stripe.PaymentIntent): ExpectedPayment['refusal'] {
  if (intent.currency !== listPrice.currency) return 'wrong_currency'
  return intent.amount_received < listPrice.amount ? 'underpaid' : null
}

function freePurchases(sessions: Stripe.Checkout.Session[]): ExpectedPayment[] {
  return sessions
    .filter((session) => session.payment_status === 'no_payment_required')
    .map(({ id, currency }) => ({
      id,
      amount: 0,
      currency: currency ?? 'usd',
      refunded: 0,
      refusal: null,
    }))
}

/** The address that was typed when the order was bought; the intent's own only where there was no session. */
function subjectOf(
  sessions: Stripe.Checkout.Session[],
  intents: Stripe.PaymentIntent[],
): string | null {
  const bought = sessions.filter(
    (session) => session.status === 'complete' && session.payment_status !== 'unpaid',
  )
  const typed = bought.at(-1)?.customer_details?.email
  const named = intents.find((intent) => intent.status === 'succeeded')?.metadata['email']
  const email = typed ?? named
  return email === undefined || email === null ? null : `email:${email.toLowerCase()}`
}
