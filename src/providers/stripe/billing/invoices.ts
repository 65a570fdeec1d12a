/**
 * A paid invoice is a sale, unless Checkout created it for a purchase. Shapes from before and after
 * 2025-03-31 are read.
 */
import type Stripe from 'stripe'
import type { SaleEvents, SaleGatherInput } from '../../../billing/adapter.ts'
import type { Buyer, SaleFacts } from '../../../billing/facts.ts'
import type { Name } from '../../../workflow/order.ts'
import { names } from '../../../workflow/resolution.ts'
import { idIn, recordIn, recordsIn, textIn, type Json } from '../records/json-fields.ts'
import { paymentOf, subscriptionMetadataOf, subscriptionOf } from '../stripe-names.ts'
import { allOf, matching } from '../subscription/pages.ts'
import { timeOf } from '../subscription/period.ts'
import { invoiceLines, priceFinder } from '../subscription/prices.ts'
import { fetchSubscriber } from './buyer.ts'
import { metadataIn, moneyIn, objectOf, timeIn, unexpected } from './fields.ts'
import { isTrialLine, readInvoiceLine } from './invoice-lines.ts'
import { fetchReturns, returnFacts, type Returns } from './returns.ts'

interface Fetched extends Returns {
  /** The Checkout Session that created the invoice for a purchase. */
  readonly checkout?: string | undefined
  /** Empty if the invoice has none. */
  readonly subscription: Json
  readonly buyer: Buyer
  /** Each with its whole price. */
  readonly lines: readonly Json[]
  /** In the shape of invoice payments. */
  readonly payments: readonly Json[]
}

/** The events about a paid invoice. */
export const invoiceEvents: readonly SaleEvents<Stripe>[] = [
  {
    types: ['invoice.paid'],
    route(event) {
      const invoice = objectOf(event)
      const subscription = subscriptionOf(invoice) ?? undefined
      if (subscription === undefined) {
        if (textIn(invoice, 'billing_reason')?.startsWith('subscription'))
          throw unexpected('parent')
        // Without a payment, the invoice of a free checkout cannot be recognized reliably.
        if (Number(invoice['total']) <= 0)
          return { names: [], ignore: 'it bills no subscription and no amount' }
      }
      return {
        opens: invoice.id,
        names: [...names({ invoice: invoice.id }), ...paymentNames(invoice)],
        subscription,
        tag: (subscription ? subscriptionMetadataOf(invoice) : metadataIn(invoice))['hookledger'],
        customer: idIn(invoice, 'customer') ?? undefined,
      }
    },
    gather,
    facts: (event, fetched) => invoiceFacts(objectOf(event), fetched as Fetched),
  },
  {
    types: ['invoice_payment.paid'],
    route: (event) => ({ names: names({ invoice: idIn(objectOf(event), 'invoice') }) }),
    facts: (event) => paymentFacts([objectOf(event)]),
  },
]

async function gather(input: SaleGatherInput<Stripe>): Promise<Fetched> {
  const { api, withHistory } = input
  const invoice = objectOf(input.event)
  const id = subscriptionOf(invoice)
  const subscription = id === null ? null : { ...(await api.subscriptions.retrieve(id)) }
  const priceOf = priceFinder(api, subscription ?? {})
  const lines: Json[] = []
  for (const line of await invoiceLines(api, invoice))
    lines.push({ ...line, price: await priceOf(line) })
  const payments = await fetchPayments(api, invoice)
  const metadata = { ...subscriptionMetadataOf(invoice), ...subscription?.metadata }
  const email = textIn(invoice, 'customer_email') ?? undefined
  const paidBy = payments.flatMap(
    (each) => paymentNames(recordIn(each, 'payment') ?? {})[0]?.value ?? [],
  )
  return {
    subscription: subscription ?? {},
    ...(subscription === null
      ? {
          buyer: { metadata: metadataIn(invoice), email },
          checkout: await fetchCheckout(api, invoice, paidBy),
        }
      : { buyer: await fetchSubscriber(api, { ...subscription, metadata }, input, email) }),
    lines,
    payments,
    ...(withHistory && (await fetchReturns(api, paidBy))),
  }
}

/** An invoice does not name its session. They share a payment intent, which the session has first. */
async function fetchCheckout(
  api: Stripe,
  invoice: Json & { readonly id: string },
  paidBy: readonly string[],
): Promise<string | undefined> {
  const intent = paidBy.find((each) => each.startsWith('pi_'))
  const customer = idIn(invoice, 'customer')
  const filter = intent ? { payment_intent: intent } : customer ? { customer } : undefined
  if (filter === undefined) return undefined
  const page = await api.checkout.sessions.list({ ...filter, limit: 100 })
  const sessions = matching('GET /v1/checkout/sessions', filter, recordsIn({ ...page }, 'data'))
  const session = sessions.find(
    (each) => idIn(each, 'payment_intent') === intent || idIn(each, 'invoice') === invoice.id,
  )
  return textIn(session ?? {}, 'id') ?? undefined
}

async function fetchPayments(
  api: Stripe,
  invoice: Json & { readonly id: string },
): Promise<Json[]> {
  const { id, amount_paid, currency, payment_intent, charge } = invoice
  if (amount_paid === 0) return []
  if (paymentNames(invoice).length > 0)
    return [{ amount_paid, currency, payment: { payment_intent, charge } }]
  if (!('parent' in invoice)) return []
  const [path, filter] = ['GET /v1/invoice_payments', { invoice: id }]
  const found = await allOf({
    path,
    ask: (page) => api.invoicePayments.list({ ...filter, ...page }),
  })
  return matching(path, filter, found).filter(
    (each) => each['status'] === 'paid' && idIn(each, 'invoice') === id,
  )
}

function invoiceFacts(invoice: Json & { readonly id: string }, fetched: Fetched): SaleFacts {
  const { subscription, buyer, checkout } = fetched
  if (checkout !== undefined) return { receipt: { id: invoice.id, of: checkout } }
  if (invoice['status'] !== 'paid') throw unexpected('status')
  if (fetched.lines.length === 0 && invoice['total'] !== 0) throw unexpected('lines')
  const lines = fetched.lines.map((line, index) =>
    readInvoiceLine(line, index, invoice, subscription),
  )
  const isTrial = fetched.lines.some(
    (line, index) => lines[index]?.recurring === true && isTrialLine(line, invoice, subscription),
  )
  const billed = subscriptionOf(invoice)
  const isChange = invoice['billing_reason'] === 'subscription_update'
  // A downgrade's total is negative: it goes to the customer's balance.
  const total = Number(invoice['total']) < 0 ? 0 : invoice['total']
  return {
    ...returnFacts(fetched),
    ...paymentFacts(fetched.payments),
    sale: {
      id: invoice.id,
      record: 'invoice',
      buyer,
      total: moneyIn({ ...invoice, total }, 'total'),
      paidAt:
        timeOf(recordIn(invoice, 'status_transitions')?.['paid_at']) ?? timeIn(invoice, 'created'),
      lines,
      ...(billed === null
        ? { reason: 'purchase', isAdHoc: true }
        : { reason: isTrial ? 'trial' : isChange ? 'change' : 'period', subscription: billed }),
    },
  }
}

/** A decision records one payment. Further ones arrive with their own events. */
function paymentFacts(payments: readonly Json[]): SaleFacts {
  const [first] = payments
  const id = first === undefined ? null : paymentOf({ payment: recordIn(first, 'payment') })
  return {
    payment:
      first === undefined || id === null ? undefined : { id, money: moneyIn(first, 'amount_paid') },
    names: payments.flatMap((each) => paymentNames(recordIn(each, 'payment') ?? {})),
  }
}

function paymentNames(object: Json): Name[] {
  return names({ payment_intent: idIn(object, 'payment_intent'), charge: idIn(object, 'charge') })
}
