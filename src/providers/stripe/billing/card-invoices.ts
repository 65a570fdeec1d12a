/**
 * Charges a saved card with a one-off invoice. Only the payment has an idempotency key: a second
 * draft is never finalized, and a repeated item makes the invoice `altered`.
 */
import type Stripe from 'stripe'
import type {
  CardInvoice,
  CardItem,
  CardPurchase,
  ChargedTopUp,
  PurchaseAdapter,
} from '../../../billing/rules/purchases.ts'
import { operationMetadata } from '../destination/stripe-objects.ts'
import { patienceMs } from '../origins.ts'
import { idIn } from '../records/json-fields.ts'
import { unlessMissing } from '../subscription/pages.ts'
import { invoiceLines, lineDetails } from '../subscription/prices.ts'
import { invalid, priceToSell } from './checkout.ts'
import { required, timeIn } from './fields.ts'
import { hasInvoicePayments, intentOf } from './invoice-payments.ts'
import { priceTerms, taxOf } from './price-terms.ts'
import { invoiceSettings, invoiceTerms } from './saved-card.ts'

/** How far Stripe's clock may be behind the database's. */
const skewSeconds = 3600
/** The metadata entry with the number of items, if there are several. */
const itemCount = 'hookledger_items'
/** The metadata entry with the credit of a top-up. */
const topUpCredit = 'hookledger_top_up'
/** Stripe's smallest charges in minor units, where they are above or below 50. */
const smallestCharges: Readonly<Record<string, number>> = {
  ...{ aed: 200, czk: 1500, dkk: 250, gbp: 30, hkd: 400, huf: 17_500, mxn: 1000 },
  ...{ myr: 200, nok: 300, pln: 200, ron: 200, sek: 300, thb: 1000 },
}

async function read(api: Stripe, invoice: Stripe.Invoice): Promise<CardInvoice> {
  const { status, lines } = invoice
  const id = required(invoice.id, 'id')
  if (status === 'void') return { id, state: 'void' }
  // The smallest charge depends on the account's settlement currency, so `finalize` cannot always foresee it.
  if (status === 'paid')
    return {
      id,
      state: 'paid',
      isUncharged: invoice.amount_due === 0 && Number(invoice.ending_balance) > 0,
    }
  const missing = Number(invoice.metadata?.[itemCount] ?? 1) - lines.data.length
  if (missing < 0 || lines.has_more || new Set(lines.data.map(priceOf)).size < lines.data.length)
    return { id, state: 'altered' }
  if (status === 'draft') return { id, state: missing > 0 ? 'empty' : 'draft' }
  if (status !== 'open' || missing > 0) return { id, state: 'altered' }
  const intent = await intentOf(api, invoice)
  // An attempt that is not listed yet may be a debit, so it does not count as declined for a day.
  const isUnlisted =
    intent === undefined &&
    invoice.attempted &&
    Date.now() - Number(invoice.status_transitions.finalized_at) * 1000 < patienceMs.proof
  if (isUnlisted || intent?.status === 'processing' || intent?.status === 'succeeded')
    return { id, state: 'processing' }
  const hasFailed =
    invoice.attempted || intent?.status === 'requires_action' || Boolean(intent?.last_payment_error)
  return { id, state: hasFailed ? 'declined' : 'open' }
}

/** Before 2025-03-31, a line has `price` instead of `pricing`. */
function priceOf(line: Stripe.InvoiceLineItem): string | null {
  return idIn({ ...(line.pricing?.price_details ?? line) }, 'price')
}

async function fetch(api: Stripe, id: string): Promise<CardInvoice> {
  const invoice = await unlessMissing(api.invoices.retrieve(id))
  return invoice === null ? { id, state: 'void' } : read(api, invoice)
}

async function oneTimePrice(api: Stripe, id: string): Promise<Stripe.Price> {
  const price = await priceToSell(api, id)
  if (price.active && !price.recurring) return price
  throw invalid(
    `the price "${id}" is archived or recurring: list an active one-time price first in the product's ids`,
  )
}

function itemsOf({ id, quantity, addOns = [] }: CardPurchase): readonly CardItem[] {
  return [{ id, quantity }, ...addOns]
}

/** The buyer's usual currency if every price has it, and otherwise the first price's own. */
async function currencyFor(
  api: Stripe,
  items: readonly CardItem[],
  usual?: string,
): Promise<string> {
  const prices = await Promise.all(items.map(({ id }) => oneTimePrice(api, id)))
  const { currency: own } = required(prices[0], 'price')
  if (usual === undefined) return own
  for (const { id } of prices.filter(({ currency }) => currency !== usual)) {
    const { currency_options } = await api.prices.retrieve(id, { expand: ['currency_options'] })
    if (currency_options?.[usual] === undefined) return own
  }
  return usual
}

async function addItems(api: Stripe, invoice: string, purchase: CardPurchase): Promise<void> {
  const { lines, currency } = await api.invoices.retrieve(invoice)
  for (const { id, quantity } of itemsOf(purchase).slice(lines.data.length)) {
    const { id: price } = await oneTimePrice(api, id)
    const priced = hasInvoicePayments(api) ? { pricing: { price } } : { price }
    await api.invoiceItems.create({
      customer: purchase.customer,
      invoice,
      currency,
      quantity,
      ...priced,
    })
  }
}

/** Stripe marks a smaller invoice paid without a charge, and the customer may never get another. */
async function finalize(api: Stripe, id: string): Promise<Stripe.Invoice> {
  const { total, currency, starting_balance: balance } = await api.invoices.retrieve(id)
  const least = smallestCharges[currency] ?? 50
  if (total < least && total + balance > 0)
    throw invalid(
      `the total of ${total} minor units of ${currency} is below Stripe's smallest charge of ${least}: raise quantity`,
    )
  return api.invoices.finalizeInvoice(id, { auto_advance: false })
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

/** For `buy`, the newest hundred always count, because its key can be repeated after a restore that nothing has noticed. */
async function recentInvoices(
  api: Stripe,
  { customer, recordedAt, credit }: CardPurchase,
): Promise<Stripe.Invoice[]> {
  const since = Math.floor(recordedAt.getTime() / 1000) - skewSeconds
  const filter = { customer, ...(credit !== undefined && { created: { gte: since } }) }
  const all: Stripe.Invoice[] = []
  for await (const invoice of api.invoices.list({ ...filter, limit: 100 }))
    if (all.push(invoice) >= 100 && invoice.created < since) break
  return all
}

/** The purchases of every Stripe source. */
export const stripePurchases: PurchaseAdapter<Stripe> = {
  async find(api, purchase) {
    const own = (await recentInvoices(api, purchase)).filter(
      ({ metadata }) => metadata?.[operationMetadata] === purchase.operation,
    )
    const found = own.find(({ status }) => status !== 'draft') ?? own[0]
    return found && read(api, found)
  },
  async charged(api, purchase) {
    const found: ChargedTopUp[] = []
    for (const invoice of await recentInvoices(api, purchase)) {
      const { [operationMetadata]: operation = '', [topUpCredit]: credit } = invoice.metadata ?? {}
      // Before 0.8.0 an invoice named no credit. Only a top-up's operation has a random id, of version 4.
      const isOwn = /^[\da-f]{8}-[\da-f]{4}-4[\da-f-]{21}$/.test(operation)
      if (!isOwn || (credit ?? purchase.credit) !== purchase.credit) continue
      const { id, state } = await read(api, invoice)
      if (state === 'paid' || state === 'processing')
        found.push({ operation, invoice: id, createdAt: timeIn({ ...invoice }, 'created') })
    }
    return found
  },
  async cannotCharge(api, customer, recent) {
    const settings = await invoiceSettings(api, customer, recent)
    return typeof settings === 'string' ? settings : undefined
  },
  async prices(api, customer, items) {
    const terms = await invoiceTerms(api, customer)
    const currency = await currencyFor(api, items, terms?.currency)
    return Promise.all(
      items.map(async ({ id }) => {
        const price = await priceTerms(api, await oneTimePrice(api, id), currency, true)
        return { ...price, tax: taxOf(terms?.rates) ?? price.tax }
      }),
    )
  },
  async create(api, purchase) {
    const { customer, operation, tag, credit } = purchase
    const { length } = itemsOf(purchase)
    const settings = await invoiceSettings(api, customer, purchase.recent)
    if (typeof settings !== 'object') return undefined
    const invoice = await api.invoices.create({
      ...settings,
      customer,
      currency: await currencyFor(api, itemsOf(purchase), settings.currency),
      auto_advance: false,
      collection_method: 'charge_automatically',
      pending_invoice_items_behavior: 'exclude',
      // A coupon that makes the invoice free would leave no sale, and so no credits.
      discounts: '',
      metadata: {
        ...tag,
        [operationMetadata]: operation,
        ...(credit !== undefined && { [topUpCredit]: credit }),
        ...(length > 1 && { [itemCount]: length }),
      },
    })
    return read(api, invoice)
  },
  fetch,
  async advance(api, { id, state }, purchase) {
    if (state === 'open') return read(api, await pay(api, id, purchase.operation))
    if (state === 'draft') return read(api, await finalize(api, id))
    await addItems(api, id, purchase)
    return fetch(api, id)
  },
  async withdraw(api, id) {
    const invoice = await unlessMissing(api.invoices.retrieve(id))
    if (invoice === null || invoice.status === 'void') return
    if (invoice.status !== 'draft') return void (await api.invoices.voidInvoice(id))
    // An item that outlived its draft would be billed with the next renewal.
    const lines = await invoiceLines(api, { ...invoice })
    for (const item of lines.flatMap((line) => idIn(lineDetails(line), 'invoice_item') ?? []))
      await api.invoiceItems.del(item)
    await api.invoices.del(id)
  },
}
