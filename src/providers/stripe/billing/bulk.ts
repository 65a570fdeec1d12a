/** For `billing import`: four lists, read once, in place of several requests per subscriber and invoice. */
import type Stripe from 'stripe'
import type { BulkReader } from '../../../billing/rules/adapter.ts'
import type { Buyer } from '../../../billing/rules/facts.ts'
import type { ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import { idIn, listIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { subscriptionMetadataOf, subscriptionOf } from '../stripe-names.ts'
import { invoiceLines, priceFinder, priceIdOf, withPrices } from '../subscription/prices.ts'
import { fetchSubscriber, sessionBuyer } from './buyer.ts'
import { fetchCreditNotes } from './credit-notes.ts'
import { objectOf } from './fields.ts'
import { fetchPayments, paymentIds, paymentNames } from './invoice-payments.ts'
import type { FetchedInvoice } from './invoices.ts'
import { picked, pricesOf, withKnownPrices } from './renewals.ts'
import { findOffer, withEndedOffers, type OfferFinder } from './trial-offers.ts'

/** Only these are kept in memory: the fields that invoices and refunds are read with. */
const sharedFields = ['current_period_start', 'current_period_end', 'discount', 'discounts']
const itemFields = [...sharedFields, 'id', 'current_trial']
const subscriptionFields = [
  ...sharedFields,
  'status',
  ...['customer', 'metadata', 'trial_start', 'trial_end', 'billing_cycle_anchor', 'cancel_at'],
]
const returnFields = ['id', 'amount', 'currency', 'status']

/** See `BillingAdapter.bulk`. */
export async function readInBulk(
  list: (kind: string) => AsyncIterable<ProviderRecord>,
): Promise<BulkReader<Stripe>> {
  const subscriptions = new Map<string, Json>()
  const prices: Record<string, unknown> = {}
  // Buyers are kept by subscription, and refunds and disputes by payment.
  const sessions = new Map<string, Buyer>()
  const returns = { refund: new Map<string, Json[]>(), dispute: new Map<string, Json[]>() }
  for await (const { id, object } of list('subscription')) {
    const items = listIn(object, 'items')
    const data = items.map((item) => ({
      ...picked(item, itemFields),
      price: { id: priceIdOf(item) },
    }))
    subscriptions.set(id, { ...picked(object, subscriptionFields), items: { data } })
    Object.assign(prices, pricesOf(object))
  }
  for await (const { object } of list('checkout.session')) {
    const subscription = idIn(object, 'subscription')
    if (subscription !== null) sessions.set(subscription, sessionBuyer(object))
  }
  for (const kind of ['refund', 'dispute'] as const)
    for await (const { object } of list(kind)) {
      const names = paymentNames(object)
      const ids = Object.fromEntries(names.map((name) => [name.kind, name.value]))
      const short = { ...picked(object, returnFields), ...ids }
      for (const { value } of names)
        returns[kind].set(value, [...(returns[kind].get(value) ?? []), short])
    }
  const sessionOf = (subscription: string): Buyer => sessions.get(subscription) ?? { metadata: {} }
  const offers = new Map<string, Awaited<ReturnType<OfferFinder>>>()
  const findOnce: OfferFinder = async (api, price) => {
    const offer = offers.get(price) ?? (await findOffer(api, price))
    offers.set(price, offer)
    return offer
  }
  return {
    buyer: (api, { id, object }, search) =>
      fetchSubscriber(api, { ...object, id }, { ...search, known: sessionOf(id) }),
    async gather(input, record): Promise<FetchedInvoice | undefined> {
      const { api } = input
      const invoice = objectOf(input.event)
      const id = (record.kind === 'invoice' && subscriptionOf(invoice)) || ''
      const subscription = subscriptions.get(id)
      if (subscription === undefined) return undefined
      const data = await invoiceLines(api, invoice)
      let lines = withKnownPrices({ lines: { data } }, prices)
      if (lines === undefined) {
        lines = await withPrices(data, priceFinder(api, {}))
        Object.assign(prices, pricesOf({ items: { data: lines } }))
      }
      const payments = await fetchPayments(api, invoice, recordIn(record.object, 'payments'))
      const paidBy = paymentIds(payments)
      const metadata = { ...subscriptionMetadataOf(invoice), ...recordIn(subscription, 'metadata') }
      const search = { ...input, known: sessionOf(id) }
      const email = textIn(invoice, 'customer_email') ?? undefined
      return {
        subscription,
        buyer: await fetchSubscriber(api, { ...subscription, id, metadata }, search, { email }),
        lines: await withEndedOffers(api, lines, subscription, findOnce),
        payments,
        creditNotes: await fetchCreditNotes(api, invoice),
        refunds: paidBy.flatMap((payment) => returns.refund.get(payment) ?? []),
        disputes: paidBy.flatMap((payment) => returns.dispute.get(payment) ?? []),
      }
    },
  }
}
