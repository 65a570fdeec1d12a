/** Collecting an open invoice. What its newest invoice comes to is what a subscription becomes. */
import type Stripe from 'stripe'
import { answerTo } from '../questions/answers.ts'
import { cardState, defaultMethod } from '../payments/cards.ts'
import { openDispute } from '../payments/dispute-verbs.ts'
import { buildInvoicePayment, subscriptionIdOf } from './invoice-objects.ts'
import { isOlder } from '../api/older-shapes.ts'
import { createPaymentIntent, payPaymentIntent } from '../payments/payment-verbs.ts'
import { resolveUpdate } from '../subscriptions/pending-updates.ts'
import type { Transaction } from '../state/transaction.ts'

/** How a payment goes. `processing` is a bank debit under way, `action` a demand for 3-D Secure, and `unconfirmed` waits for the buyer. */
export type Outcome = 'paid' | 'failed' | 'processing' | 'action' | 'disputed' | 'unconfirmed'

const outcomes = {
  works: 'paid',
  declines: 'failed',
  authenticates: 'action',
  debits: 'processing',
  disputes: 'disputed',
} as const
const retryDays = [3, 5, 7]

/** The subscription that an invoice bills. */
export function billedSubscription(
  tx: Transaction,
  invoice: Stripe.Invoice,
): Stripe.Subscription | undefined {
  return tx.find('subscription', subscriptionIdOf(invoice)!)
}

/** How a charge to this payment method would go; by default, to the one that Stripe would choose. */
export function outcomeByCard(tx: Transaction, invoice: Stripe.Invoice, method?: string): Outcome {
  const chosen = method ?? defaultMethod(tx, billedSubscription(tx, invoice) ?? invoice)
  return outcomes[cardState(tx, invoice.customer as string, chosen)]
}

/** The payment intent of an invoice that has been attempted. */
export function intentOf(
  tx: Transaction,
  { id }: Stripe.Invoice,
): Stripe.PaymentIntent | undefined {
  const payment = tx.list('invoice_payment').find(({ invoice }) => invoice === id)
  return tx.find('payment_intent', payment?.payment.payment_intent as string)
}

/** One attempt to collect: the payment's and the invoice's events, then `customer.subscription.updated`. */
export function settleInvoice(
  tx: Transaction,
  invoice: Stripe.Invoice,
  outcome: Outcome,
): Stripe.Invoice {
  const attempted = tx.change(invoice, {
    ...(outcome !== 'unconfirmed' && { attempted: true, attempt_count: invoice.attempt_count + 1 }),
    next_payment_attempt: null,
  })
  const settled =
    invoice.amount_due === 0 ? markPaid(tx, attempted) : charge(tx, attempted, outcome)
  followInvoice(tx, settled, outcome === 'processing')
  return settled
}

/** Applies a waiting update, or else sets the status that follows from the invoice. */
export function followInvoice(
  tx: Transaction,
  invoice: Stripe.Invoice,
  isProcessing = false,
): void {
  const subscription = billedSubscription(tx, invoice)
  if (!subscription || resolveUpdate(tx, invoice)) return
  const reason = subscription.status_details?.paused.subscription.type
  if (
    subscription.status === 'paused' &&
    reason?.endsWith('_payment_failure') &&
    invoice.status === 'paid'
  ) {
    const active = tx.update('customer.subscription.updated', subscription, { status: 'active' })
    return void tx.emit('customer.subscription.resumed', active)
  }
  const status = statusAfter(subscription, invoice, isProcessing)
  if (status !== 'canceled') tx.update('customer.subscription.updated', subscription, { status })
}

/** What the newest invoice says of a subscription; older ones, and those of what has ended, say nothing. */
export function statusAfter(
  { status, latest_invoice: latest }: Stripe.Subscription,
  invoice: Stripe.Invoice,
  isProcessing = false,
): Stripe.Subscription.Status {
  if (latest !== invoice.id) return status
  if (invoice.status !== 'open' || isProcessing)
    return status === 'incomplete' || status === 'past_due' || status === 'unpaid'
      ? 'active'
      : status
  return status === 'active' || status === 'trialing' ? 'past_due' : status
}

/** Schedules the next retry, if there is one: `invoice.payment_failed`. */
export function markFailed(tx: Transaction, invoice: Stripe.Invoice): Stripe.Invoice {
  const first = invoice.status_transitions.finalized_at!
  const next = retryDays.map((days) => first + days * 86_400).find((at) => at > tx.billingNow)
  const isRetried =
    tx.behavior.retries &&
    invoice.auto_advance &&
    invoice.collection_method === 'charge_automatically'
  const failed = tx.change(invoice, { next_payment_attempt: (isRetried && next) || null })
  return tx.emit('invoice.payment_failed', failed)
}

/** An invoice over nothing is paid without any payment. */
export function markPaid(tx: Transaction, invoice: Stripe.Invoice): Stripe.Invoice {
  const paid = tx.update('invoice.paid', invoice, {
    amount_paid: invoice.amount_due,
    amount_remaining: 0,
    auto_advance: false,
    status: 'paid',
    status_transitions: { ...invoice.status_transitions, paid_at: tx.billingNow },
  })
  return tx.emit('invoice.payment_succeeded', paid)
}

/** `invoice_payment.paid`, `invoice.paid`, `invoice.payment_succeeded`. */
export function markPaidBy(
  tx: Transaction,
  invoice: Stripe.Invoice,
  payment: Stripe.InvoicePayment,
): Stripe.Invoice {
  tx.update('invoice_payment.paid', payment, {
    status: 'paid',
    amount_paid: invoice.amount_due,
    status_transitions: { canceled_at: null, paid_at: tx.billingNow },
  })
  return markPaid(tx, invoice)
}

function charge(tx: Transaction, invoice: Stripe.Invoice, outcome: Outcome): Stripe.Invoice {
  const known = tx.list('invoice_payment').find((payment) => payment.invoice === invoice.id)
  const intent = (known?.payment.payment_intent as string | undefined) ?? intentFor(tx, invoice).id
  const payment = known ?? tx.create(buildInvoicePayment(tx, invoice, intent))
  if (outcome === 'unconfirmed') {
    const secret = tx.get('payment_intent', intent).client_secret ?? ''
    return tx.change(invoice, {
      confirmation_secret: { client_secret: secret, type: 'payment_intent' },
    })
  }
  if (outcome === 'action') {
    const waiting = tx.change(tx.get('payment_intent', intent), { status: 'requires_action' })
    tx.emit('payment_intent.requires_action', waiting)
    tx.emit('invoice.payment_action_required', invoice)
    return markFailed(tx, invoice)
  }
  payPaymentIntent(tx, intent, {
    outcome: outcome === 'paid' || outcome === 'disputed' ? 'succeeded' : outcome,
    ...(invoice.customer_email !== null && { email: invoice.customer_email }),
  })
  if (outcome === 'processing') return invoice
  if (outcome === 'failed') return markFailed(tx, invoice)
  const paid = markPaidBy(tx, invoice, payment)
  if (outcome === 'disputed') openDispute(tx, { paymentIntent: intent })
  return paid
}

function intentFor(tx: Transaction, invoice: Stripe.Invoice): Stripe.PaymentIntent {
  const answer = isOlder(tx.behavior.endpointApiVersion)
    ? 'invoice'
    : answerTo('invoice-reference', tx.behavior)
  return createPaymentIntent(tx, {
    amount: invoice.amount_due,
    currency: invoice.currency,
    customer: invoice.customer as string,
    description:
      invoice.billing_reason === 'subscription_create'
        ? 'Subscription creation'
        : invoice.parent === null
          ? 'Payment for Invoice'
          : 'Subscription update',
    ...(answer !== 'absent' && {
      orderReference: answer === 'cut' ? invoice.id.slice(0, 25) : invoice.id,
    }),
    namesMethods: true,
  })
}
