/**
 * Invoices: every period and every change that costs something is billed by one, which a payment intent
 * pays and an invoice payment connects with it. What an invoice comes to is what its subscription becomes.
 */
import type Stripe from 'stripe'
import { refused } from './api-error.ts'
import { firstPage } from './billing-objects.ts'
import { periodOf } from './billing-period.ts'
import { declines } from './cards.ts'
import {
  buildInvoice,
  buildInvoicePayment,
  type BillingReason,
  type InvoiceInput,
  wholePeriod,
} from './invoice-objects.ts'
import type { LineInput, Metadata } from './object-kinds.ts'
import { createPaymentIntent, payPaymentIntent, settlePaymentIntent } from './payment-verbs.ts'
import { resolveUpdate } from './pending-updates.ts'
import type { Transaction } from './transaction.ts'

type Outcome = 'paid' | 'failed' | 'processing'

/** What an invoice is made for, and how its first payment goes. */
export interface BillInput {
  reason: BillingReason
  /** Default: as the card decides. `failed` leaves it open, and so does a bank debit that is `processing`. */
  outcome?: Outcome
  invoiceMetadata?: Metadata
  /** What it bills; every item for the whole period when absent. */
  lines?: readonly LineInput[]
  /** Minor units taken off. */
  discount?: number
}

/** Pays an open invoice: the payment's events, `invoice_payment.paid`, `invoice.paid`, `invoice.payment_succeeded`. */
export function payInvoice(
  tx: Transaction,
  id: string,
  input: { outcome?: 'paid' | 'failed' } = {},
): Stripe.Invoice {
  return settleInvoice(tx, openInvoice(tx, id, 'paid'), input.outcome ?? 'paid')
}

/**
 * The bank debit of a subscription's first invoice ends. If it fails, Stripe voids the invoice and
 * leaves the subscription active: `invoice.payment_failed`, `invoice.voided`.
 */
export function settleDebit(
  tx: Transaction,
  id: string,
  outcome: 'succeeded' | 'failed',
): Stripe.Invoice {
  const invoice = openInvoice(tx, id, 'settled')
  const payment = tx.list('invoice_payment').find((each) => each.invoice === id)
  if (payment === undefined) throw refused('This invoice has no payment under way.')
  settlePaymentIntent(tx, payment.payment.payment_intent as string, outcome)
  if (outcome === 'succeeded') return markPaidBy(tx, invoice, payment)
  tx.emit('invoice.payment_failed', invoice)
  return voidInvoice(tx, id)
}

/** Gives an open invoice up as a mistake: `invoice.voided`. */
export function voidInvoice(tx: Transaction, id: string): Stripe.Invoice {
  const invoice = openInvoice(tx, id, 'voided')
  const voided = tx.change(invoice, {
    status: 'void',
    auto_advance: false,
    status_transitions: { ...invoice.status_transitions, voided_at: tx.now },
  })
  tx.emit('invoice.voided', voided)
  resolveUpdate(tx, voided)
  return voided
}

/** Writes an open invoice off: `invoice.marked_uncollectible`. */
export function markUncollectible(tx: Transaction, id: string): Stripe.Invoice {
  const invoice = openInvoice(tx, id, 'marked uncollectible')
  const marked = tx.change(invoice, {
    status: 'uncollectible',
    status_transitions: { ...invoice.status_transitions, marked_uncollectible_at: tx.now },
  })
  tx.emit('invoice.marked_uncollectible', marked)
  return marked
}

/** The due date of a sent invoice passes: `customer.subscription.updated` (past_due). */
export function missDueDate(tx: Transaction, id: string): Stripe.Subscription {
  const invoice = openInvoice(tx, id, 'overdue')
  if (invoice.due_date === null) throw refused('This invoice has no due date.')
  const subscription = tx.get(
    'subscription',
    invoice.parent?.subscription_details?.subscription as string,
  )
  const late = tx.change(subscription, { status: statusAfter(subscription, invoice) })
  tx.emit('customer.subscription.updated', late)
  return late
}

/** Bills a subscription: the invoice's and the payment's events, then `customer.subscription.updated`. */
export function bill(
  tx: Transaction,
  subscription: Stripe.Subscription,
  input: BillInput,
): Stripe.Subscription {
  const pending = tx.find('pending_lines', `pending_${subscription.id}`)
  if (pending) tx.change(pending, { data: [] })
  const invoice = finalize(tx, {
    subscription,
    customer: tx.get('customer', subscription.customer as string),
    reason: input.reason,
    period: periodOf(subscription),
    metadata: input.invoiceMetadata ?? {},
    lines: [...(pending?.data ?? []), ...(input.lines ?? subscription.items.data.map(wholePeriod))],
    discount: input.discount ?? 0,
  })
  const billed = tx.change(subscription, { latest_invoice: invoice.id })
  tx.emit('invoice.created', invoice)
  tx.emit('invoice.finalized', invoice)
  const paused = subscription.pause_collection?.behavior
  if (paused === 'void') voidInvoice(tx, invoice.id)
  if (paused === 'mark_uncollectible') markUncollectible(tx, invoice.id)
  const byCard = declines(tx, subscription.customer as string) ? 'failed' : 'paid'
  if (paused || (invoice.due_date !== null && invoice.amount_due > 0))
    tx.emit('customer.subscription.updated', billed)
  else settleInvoice(tx, invoice, input.outcome ?? byCard)
  return tx.get('subscription', subscription.id)
}

/** Invoices a subscription's pending prorations by hand, and pays them. Only the lines name the subscription. */
export function invoicePendingItems(tx: Transaction, subscription: string): Stripe.Invoice {
  const pending = tx.find('pending_lines', `pending_${subscription}`)
  if (!pending?.data.length) throw refused('Nothing to invoice for this customer.')
  tx.change(pending, { data: [] })
  const { customer } = tx.get('subscription', subscription)
  const input = { customer: customer as string }
  return settleInvoice(tx, createManualInvoice(tx, input, pending.data), 'paid')
}

/** What an invoice without a subscription bills. */
export interface CreateInvoiceInput {
  customer: string
  /** One-time prices. */
  lines: readonly { price: string; quantity?: number }[]
  metadata?: Metadata
  /** Minor units taken off. */
  discount?: number
}

/** Finalizes an invoice without a subscription: `invoice.created`, `invoice.finalized`. It stays open. */
export function createInvoice(tx: Transaction, input: CreateInvoiceInput): Stripe.Invoice {
  if (input.lines.length === 0) throw refused('Nothing to invoice for this customer.')
  const lines = input.lines.map(({ price: id, quantity = 1 }) => {
    const price = tx.get('price', id, 'price')
    if (price.recurring) throw refused('An invoice item needs a one-time price.')
    const item = `ii_${tx.id('invoice_line').slice(3)}`
    return wholePeriod({ id: item, price, quantity, subscription: null })
  })
  return createManualInvoice(tx, input, lines)
}

function createManualInvoice(
  tx: Transaction,
  input: Omit<CreateInvoiceInput, 'lines'>,
  lines: readonly LineInput[],
): Stripe.Invoice {
  const invoice = finalize(tx, {
    subscription: null,
    customer: tx.get('customer', input.customer, 'customer'),
    reason: 'manual',
    period: { start: tx.now, end: tx.now },
    metadata: input.metadata ?? {},
    discount: input.discount ?? 0,
    lines,
  })
  tx.emit('invoice.created', invoice)
  tx.emit('invoice.finalized', invoice)
  return invoice
}

/** The invoice that Checkout creates after a purchase. It is paid with the session's own intent. */
export function createPaidInvoice(
  tx: Transaction,
  input: CreateInvoiceInput,
  intent: string | null,
): Stripe.Invoice {
  const invoice = createInvoice(tx, input)
  if (intent === null) return markPaid(tx, invoice)
  return markPaidBy(tx, invoice, tx.create(buildInvoicePayment(tx, invoice, intent)))
}

function finalize(tx: Transaction, input: InvoiceInput): Stripe.Invoice {
  const { customer } = input
  const whole = buildInvoice(tx, input)
  const { url, data } = whole.lines
  const invoice = tx.create({ ...whole, lines: firstPage(url, data) })
  if (invoice.lines.has_more)
    tx.create({ id: `lines_${invoice.id}`, object: 'invoice_lines', data })
  tx.change(customer, {
    next_invoice_sequence: (customer.next_invoice_sequence ?? 1) + 1,
    balance: invoice.ending_balance ?? 0,
  })
  return invoice
}

function openInvoice(tx: Transaction, id: string, done: string): Stripe.Invoice {
  const invoice = tx.get('invoice', id)
  if (invoice.status !== 'open')
    throw refused(`This invoice is ${invoice.status}: it cannot be ${done}.`)
  return invoice
}

function settleInvoice(tx: Transaction, invoice: Stripe.Invoice, outcome: Outcome): Stripe.Invoice {
  const attempted = tx.change(invoice, {
    attempted: true,
    attempt_count: invoice.attempt_count + 1,
  })
  const settled =
    invoice.amount_due === 0 ? markPaid(tx, attempted) : charge(tx, attempted, outcome)
  const id = invoice.parent?.subscription_details?.subscription
  if (typeof id !== 'string' || resolveUpdate(tx, settled)) return settled
  const subscription = tx.get('subscription', id)
  const status = statusAfter(subscription, settled, outcome === 'processing')
  tx.emit('customer.subscription.updated', tx.change(subscription, { status }))
  return settled
}

/** What the newest invoice says of a subscription; older ones, and those of what has ended, say nothing. */
function statusAfter(
  { status, latest_invoice: latest }: Stripe.Subscription,
  invoice: Stripe.Invoice,
  isProcessing = false,
): Stripe.Subscription.Status {
  if (latest !== invoice.id) return status
  if (invoice.status === 'paid' || isProcessing)
    return status === 'incomplete' || status === 'past_due' || status === 'unpaid'
      ? 'active'
      : status
  return status === 'active' || status === 'trialing' ? 'past_due' : status
}

/** An invoice over nothing is paid without any payment. */
function markPaid(tx: Transaction, invoice: Stripe.Invoice): Stripe.Invoice {
  const paid = tx.change(invoice, {
    amount_paid: invoice.amount_due,
    amount_remaining: 0,
    status: 'paid',
    status_transitions: { ...invoice.status_transitions, paid_at: tx.now },
  })
  tx.emit('invoice.paid', paid)
  tx.emit('invoice.payment_succeeded', paid)
  return paid
}

function charge(tx: Transaction, invoice: Stripe.Invoice, outcome: Outcome): Stripe.Invoice {
  const known = tx.list('invoice_payment').find((payment) => payment.invoice === invoice.id)
  const intent = (known?.payment.payment_intent as string | undefined) ?? intentFor(tx, invoice).id
  const payment = known ?? tx.create(buildInvoicePayment(tx, invoice, intent))
  payPaymentIntent(tx, intent, {
    outcome: outcome === 'paid' ? 'succeeded' : outcome,
    ...(invoice.customer_email !== null && { email: invoice.customer_email }),
  })
  if (outcome === 'processing') return invoice
  if (outcome === 'failed') {
    tx.emit('invoice.payment_failed', invoice)
    return invoice
  }
  return markPaidBy(tx, invoice, payment)
}

function markPaidBy(
  tx: Transaction,
  invoice: Stripe.Invoice,
  payment: Stripe.InvoicePayment,
): Stripe.Invoice {
  const done = tx.change(payment, {
    status: 'paid',
    amount_paid: invoice.amount_due,
    status_transitions: { canceled_at: null, paid_at: tx.now },
  })
  tx.emit('invoice_payment.paid', done)
  return markPaid(tx, invoice)
}

function intentFor(tx: Transaction, invoice: Stripe.Invoice): Stripe.PaymentIntent {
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
    orderReference: invoice.id,
  })
}
