/**
 * Every effect that the provider's objects ask for, whatever events told of them: what else the ledger has, nobody
 * asked for. No event, no workflow and no table is read.
 */
import type Stripe from 'stripe'
import { expectedOutcomes } from '../demo/simulation/expected-outcome.ts'
import type { StripeVerbs } from '../src/testing/simulators/stripe/verbs.ts'

/** One effect of an order. */
export interface EffectKey {
  readonly order: string
  readonly type: string
  /** '' for an effect that an order has once. */
  readonly reference: string
}

/** One text an effect. */
export function effectText({ order, type, reference }: EffectKey): string {
  return `${order}/${type}/${reference}`
}

/** All of them. */
export function askedEffects(double: StripeVerbs): ReadonlySet<string> {
  return new Set(
    [...ofLicenses(double), ...ofSubscriptions(double), ...ofTickets(double)].map(effectText),
  )
}

/** Who may use what by which order, as `order/subject/entitlement`. */
export function askedEntitlements(double: StripeVerbs): ReadonlySet<string> {
  const asked = new Set<string>()
  for (const [order, { entitled, subject }] of expectedOutcomes(double))
    if (entitled && subject !== null) asked.add(`${order}/${subject}/pro`)
  for (const { id, metadata, items } of double.all('subscription'))
    for (const { price } of items.data)
      asked.add(`${id}/org:${metadata['org']}/${price.lookup_key?.replace('_monthly', '')}`)
  return asked
}

/** Of a refund that was given and taken back, both. */
function* ofRefund(order: string, id: string, status: string | null): Iterable<EffectKey> {
  if (status === 'succeeded' || status === 'failed' || status === 'canceled')
    yield { order, type: 'refund', reference: id }
  if (status === 'failed' || status === 'canceled')
    yield { order, type: 'refund:reversed', reference: id }
}

/** Billing grants nothing for the checkout of a ticket order, and records it as a receipt. */
function* ofTickets(double: StripeVerbs): Iterable<EffectKey> {
  for (const { id, payment_intent: intent } of double.all('checkout.session'))
    if (double.find('payment_intent', idOf(intent) ?? '')?.metadata['hookledger_order'])
      yield { order: `stripe:sale:${id}`, type: 'receipt', reference: id }
}

function* ofLicenses(double: StripeVerbs): Iterable<EffectKey> {
  const sessions = new Map(double.all('checkout.session').map((each) => [each.id, each]))
  for (const session of sessions.values()) {
    const order = session.client_reference_id ?? session.metadata?.['order_id']
    if (order === undefined) continue
    if (session.status === 'expired') yield { order, type: 'expired', reference: session.id }
    if (session.status === 'complete' && session.payment_status !== 'unpaid')
      yield { order, type: 'buyer', reference: session.id }
  }
  for (const [order, { licenses, payments, refunds, disputes }] of expectedOutcomes(double)) {
    if (licenses > 0) yield { order, type: 'license', reference: '' }
    for (const { id } of payments) yield { order, type: 'buyer', reference: id }
    for (const { id, status } of refunds) yield* ofRefund(order, id, status)
    for (const { id, status } of disputes) {
      yield { order, type: 'disputeOpened', reference: id }
      if (!/needs_response|under_review/.test(status))
        yield { order, type: 'disputeClosed', reference: id }
    }
  }
}

function* ofSubscriptions(double: StripeVerbs): Iterable<EffectKey> {
  const subscriptionOf = new Map<string, string>()
  for (const invoice of double.all('invoice')) {
    const order = idOf(invoice.parent?.subscription_details?.subscription)
    if (order === null || invoice.status !== 'paid') continue
    subscriptionOf.set(invoice.id, order)
    if (invoice.amount_paid > 0) yield { order, type: 'credits', reference: invoice.id }
  }
  const boughtBy = new Map<string, string>()
  for (const { invoice, payment } of double.all('invoice_payment')) {
    const order = subscriptionOf.get(idOf(invoice) ?? '')
    const reference = idOf(payment.payment_intent)
    if (order === undefined || reference === null) continue
    boughtBy.set(reference, order)
    yield { order, type: 'payment', reference }
  }
  for (const { id, status, payment_intent: intent } of double.all('refund')) {
    const order = boughtBy.get(idOf(intent) ?? '')
    if (order !== undefined) yield* ofRefund(order, id, status)
  }
  for (const { id, status, payment_intent: intent } of double.all('dispute')) {
    const order = boughtBy.get(idOf(intent) ?? '')
    if (order !== undefined && status === 'lost') yield { order, type: 'chargeback', reference: id }
  }
}

function idOf(
  of:
    | string
    | Stripe.PaymentIntent
    | Stripe.Invoice
    | Stripe.Subscription
    | Stripe.DeletedInvoice
    | null
    | undefined,
): string | null {
  return typeof of === 'string' ? of : (of?.id ?? null)
}
