/**
 * Invoices and what connects them with their payments, as Stripe's API writes them since 2025: an
 * invoice names its subscription under `parent`, and only the invoice payment knows both the invoice
 * and the payment intent.
 */
import type Stripe from 'stripe'
import { list, type Period } from './billing-objects.ts'
import { defaults } from './object-defaults.ts'
import type { LineInput, Metadata } from './object-kinds.ts'
import { spread } from './session-lines.ts'
import type { Transaction } from './transaction.ts'

/** Why a subscription is billed. */
export type BillingReason = 'subscription_create' | 'subscription_cycle' | 'subscription_update'

/** What an invoice asks for. */
export interface InvoiceInput {
  subscription: Stripe.Subscription | null
  customer: Stripe.Customer
  reason: BillingReason | 'manual'
  period: Period
  /** The invoice's own metadata; that of the subscription stands under `parent`. */
  metadata: Metadata
  lines: readonly LineInput[]
  /** Minor units taken off. */
  discount: number
}

/** A new invoice, finalized and open. */
export function buildInvoice(tx: Transaction, input: InvoiceInput): Stripe.Invoice {
  const { subscription, customer } = input
  const id = tx.id('invoice')
  const discounts = spread(input.discount, input.lines)
  const lines = input.lines.map((line, index) =>
    buildInvoiceLine(tx, id, line, input.period, discounts[index]!),
  )
  const subtotal = lines.reduce((sum, line) => sum + line.amount, 0)
  const days = subscription?.days_until_due ?? null
  return {
    ...defaults.invoice,
    id,
    account_name: 'Simulated shop',
    ...amountsOf(subtotal, input.discount, customer.balance),
    attempt_count: 0,
    attempted: false,
    auto_advance: true,
    billing_reason: input.reason,
    collection_method: subscription?.collection_method ?? 'charge_automatically',
    created: tx.now,
    currency: subscription?.currency ?? lines[0]!.currency,
    ...billedCustomer(customer),
    due_date: days === null ? null : input.period.start + days * 86_400,
    effective_at: tx.now,
    hosted_invoice_url: tx.origin === undefined ? null : `${tx.origin}/i/${id}`,
    invoice_pdf: null,
    lines: list(`/v1/invoices/${id}/lines`, lines),
    livemode: tx.livemode,
    metadata: input.metadata,
    number: `${customer.id.slice(4, 12).toUpperCase()}-${String(customer.next_invoice_sequence ?? 1).padStart(4, '0')}`,
    parent: subscription && {
      quote_details: null,
      subscription_details: { metadata: subscription.metadata, subscription: subscription.id },
      type: 'subscription_details',
    },
    period_end: input.period.start,
    period_start: input.period.start,
    status: 'open',
    status_transitions: {
      finalized_at: tx.now,
      marked_uncollectible_at: null,
      paid_at: null,
      voided_at: null,
    },
    webhooks_delivered_at: tx.now,
  }
}

/** An invoice that nobody has paid anything of. What the customer has over (a balance below zero) is used first. */
function amountsOf(subtotal: number, discount: number, balance: number) {
  const total = subtotal - Math.min(discount, Math.max(0, subtotal))
  const due = Math.max(0, total + balance)
  return {
    amount_due: due,
    amount_paid: 0,
    amount_remaining: due,
    ending_balance: Math.min(0, total + balance),
    starting_balance: balance,
    subtotal,
    subtotal_excluding_tax: subtotal,
    total,
    total_discount_amounts: discountAmounts(subtotal - total),
    total_excluding_tax: total,
  }
}

/** The customer as an invoice copies it at the moment it is made. */
function billedCustomer(customer: Stripe.Customer) {
  return {
    customer: customer.id,
    customer_email: customer.email,
    customer_name: customer.name ?? null,
  }
}

function discountAmounts(amount: number) {
  return amount === 0 ? [] : [{ amount, discount: 'di_simulated' }]
}

/** The line that bills an item at its full price. */
export function wholePeriod(item: LineInput['item']): LineInput {
  if (item.price.recurring?.usage_type === 'metered')
    return { item: { ...item, quantity: 0 }, amount: 0, description: 'Usage' }
  return {
    item,
    amount: (item.price.unit_amount ?? 0) * (item.quantity ?? 1),
    description: `${item.quantity ?? 1} × ${item.price.nickname ?? 'plan'}`,
  }
}

function buildInvoiceLine(
  tx: Transaction,
  invoice: string,
  { item, amount, description, prorated, used }: LineInput,
  period: Period,
  discount: number,
): Stripe.InvoiceLineItem {
  const details = {
    proration: prorated !== undefined,
    proration_details: { credited_items: null },
    subscription: item.subscription,
  }
  const recurs = item.price.recurring !== null
  return {
    ...defaults.invoice.lines.data[0]!,
    id: tx.id('invoice_line'),
    amount,
    currency: item.price.currency,
    description,
    discount_amounts: discountAmounts(discount),
    invoice,
    livemode: tx.livemode,
    parent: {
      invoice_item_details: recurs ? null : { invoice_item: item.id, ...details },
      subscription_item_details: recurs
        ? { invoice_item: null, ...details, subscription_item: item.id }
        : null,
      type: recurs ? 'subscription_item_details' : 'invoice_item_details',
    },
    period: prorated ?? used ?? (recurs ? period : { start: period.start, end: period.start }),
    pricing: {
      price_details: { price: item.price.id, product: item.price.product as string },
      type: 'price_details',
      unit_amount_decimal: item.price.unit_amount_decimal,
    },
    quantity: item.quantity ?? 1,
    quantity_decimal: String(item.quantity ?? 1) as unknown as Stripe.Decimal,
    subscription: item.subscription,
    subtotal: amount,
  }
}

/** The bridge between an invoice and the payment intent that pays it. */
export function buildInvoicePayment(
  tx: Transaction,
  invoice: Stripe.Invoice,
  intent: string,
): Stripe.InvoicePayment {
  return {
    id: tx.id('invoice_payment'),
    object: 'invoice_payment',
    amount_paid: null,
    amount_requested: invoice.amount_due,
    created: tx.now,
    currency: invoice.currency,
    invoice: invoice.id,
    is_default: true,
    livemode: tx.livemode,
    payment: { payment_intent: intent, type: 'payment_intent' },
    status: 'open',
    status_transitions: { canceled_at: null, paid_at: null },
  }
}
