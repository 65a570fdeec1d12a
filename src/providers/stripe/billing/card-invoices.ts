/**
 * Charges a saved card with a one-off invoice. Only the payment has an idempotency key: a second
 * draft is never finalized, and a second item makes the invoice `altered`.
 */
import type Stripe from 'stripe'
import type { CardInvoice, CardPurchase, PurchaseAdapter } from '../../../billing/purchases.ts'
import { HookledgerError } from '../../../core/errors.ts'
import { operationMetadata } from '../destination/stripe-objects.ts'
import { idIn, recordIn } from '../records/json-fields.ts'
import { unlessMissing } from '../subscription/pages.ts'
import { priceToSell } from './checkout.ts'
import { required } from './fields.ts'
import { hasInvoicePayments, listPayments } from './invoice-payments.ts'
import { invoiceSettings } from './saved-card.ts'

/** How far Stripe's clock may be behind the database's. */
const skewSeconds = 3600

async function read(api: Stripe, invoice: Stripe.Invoice): Promise<CardInvoice> {
  const { status, lines } = invoice
  const id = required(invoice.id, 'id')
  if (status === 'paid' || status === 'void')
    return { id, state: status === 'paid' ? 'paid' : 'void' }
  if (status === 'draft' && lines.data.length < 2)
    return { id, state: lines.data.length === 0 ? 'empty' : 'draft' }
  if (status !== 'open' || lines.data.length !== 1) return { id, state: 'altered' }
  const intent = await intentOf(api, invoice)
  if (intent?.status === 'processing' || intent?.status === 'succeeded')
    return { id, state: 'processing' }
  const hasFailed =
    invoice.attempted || intent?.status === 'requires_action' || Boolean(intent?.last_payment_error)
  return { id, state: hasFailed ? 'declined' : 'open' }
}

async function intentOf(
  api: Stripe,
  invoice: Stripe.Invoice,
): Promise<Stripe.PaymentIntent | undefined> {
  const payments = hasInvoicePayments(api)
    ? (await listPayments(api, { invoice: String(invoice.id) }, { limit: 100 })).data
    : [{ payment: invoice }]
  const [id] = payments.flatMap(
    (each) => idIn(recordIn({ ...each }, 'payment') ?? {}, 'payment_intent') ?? [],
  )
  return id === undefined ? undefined : api.paymentIntents.retrieve(id)
}

async function fetch(api: Stripe, id: string): Promise<CardInvoice> {
  const invoice = await unlessMissing(api.invoices.retrieve(id))
  return invoice === null ? { id, state: 'void' } : read(api, invoice)
}

async function oneTimePrice(api: Stripe, id: string): Promise<Stripe.Price> {
  const price = await priceToSell(api, id)
  if (price.active && !price.recurring) return price
  throw new HookledgerError(
    'HKL_BILLING_INVALID',
    `the price "${id}" is archived or recurring: list an active one-time price first in the product's ids`,
  )
}

/** The buyer's usual currency if the price has it, and otherwise the price's own. */
async function currencyFor(api: Stripe, price: Stripe.Price, usual?: string): Promise<string> {
  if (usual === undefined || usual === price.currency) return price.currency
  const { currency_options } = await api.prices.retrieve(price.id, { expand: ['currency_options'] })
  return currency_options?.[usual] === undefined ? price.currency : usual
}

async function addItem(api: Stripe, invoice: string, purchase: CardPurchase): Promise<void> {
  const { customer, quantity } = purchase
  const { id: price } = await oneTimePrice(api, purchase.id)
  const priced = hasInvoicePayments(api) ? { pricing: { price } } : { price }
  await api.invoiceItems.create({ customer, invoice, quantity, ...priced })
}

/** Stripe replays a key's server error for a day. The invoice was just seen unattempted, so the next key is safe. */
async function pay(api: Stripe, id: string, operation: string, round = 1): Promise<Stripe.Invoice> {
  const idempotencyKey = `${operation}:pay:${round}`
  return api.invoices
    .pay(id, { off_session: true }, { idempotencyKey })
    .catch((error: Stripe.errors.StripeError) => {
      if (Number(error.statusCode) >= 500 && error.headers?.['idempotent-replayed'] === 'true')
        return pay(api, id, operation, round + 1)
      throw error
    })
}

/** The purchases of every Stripe source. */
export const stripePurchases: PurchaseAdapter<Stripe> = {
  async find(api, { customer, operation, recordedAt }) {
    const created = { gte: Math.floor(recordedAt.getTime() / 1000) - skewSeconds }
    const own: Stripe.Invoice[] = []
    for await (const invoice of api.invoices.list({ customer, created, limit: 100 }))
      if (invoice.metadata?.[operationMetadata] === operation) own.push(invoice)
    const found = own.find(({ status }) => status !== 'draft') ?? own[0]
    return found && read(api, found)
  },
  async create(api, { customer, id, operation, tag }) {
    const settings = await invoiceSettings(api, customer)
    if (settings === undefined) return undefined
    const invoice = await api.invoices.create({
      ...settings,
      customer,
      currency: await currencyFor(api, await oneTimePrice(api, id), settings.currency),
      auto_advance: false,
      collection_method: 'charge_automatically',
      pending_invoice_items_behavior: 'exclude',
      // A coupon that makes the invoice free would leave no sale, and so no credits.
      discounts: '',
      metadata: { ...tag, [operationMetadata]: operation },
    })
    return read(api, invoice)
  },
  fetch,
  async advance(api, { id, state }, purchase) {
    if (state === 'open') return read(api, await pay(api, id, purchase.operation))
    if (state === 'draft')
      return read(api, await api.invoices.finalizeInvoice(id, { auto_advance: false }))
    await addItem(api, id, purchase)
    return fetch(api, id)
  },
  async withdraw(api, id) {
    const invoice = await unlessMissing(api.invoices.retrieve(id))
    if (invoice === null || invoice.status === 'void') return
    if (invoice.status !== 'draft') return void (await api.invoices.voidInvoice(id))
    // An item that outlived its draft would be billed with the next renewal.
    for (const item of (await api.invoiceItems.list({ invoice: id })).data)
      await api.invoiceItems.del(item.id)
    await api.invoices.del(id)
  },
}
