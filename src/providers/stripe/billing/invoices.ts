/**
 * A paid invoice is a sale, unless Checkout created it for a purchase. Shapes from before and after
 * 2025-03-31 are read.
 *
 * Each line grants what it sells, so a backdated line that bills two months grants two months.
 * Prorations that are invoiced by hand count for the subscription that their lines name, also as
 * paid time if it stops in the same period. Any other paid invoice without a subscription is a
 * purchase if it has a catalogue price, also if it is marked as paid outside Stripe.
 */
import type Stripe from 'stripe'
import type { SaleEvents, SaleGatherInput } from '../../../billing/rules/adapter.ts'
import type { Buyer, Line, Sale, SaleFacts } from '../../../billing/rules/facts.ts'
import { names } from '../../../engine/workflow/route/resolution.ts'
import { operationMetadata } from '../destination/stripe-objects.ts'
import { sessionOfInvoice, wholePayments } from '../origins.ts'
import { idIn, recordIn, recordsIn, textIn, timeOf, type Json } from '../records/json-fields.ts'
import { subscriptionMetadataOf, subscriptionOf } from '../stripe-names.ts'
import { invoiceLines, lineDetails, priceFinder, withPrices } from '../subscription/prices.ts'
import { fetchSubscriber } from './buyer.ts'
import { creditNoteFacts, fetchCreditNotes, type FetchedNote } from './credit-notes.ts'
import { asBilled } from './credited-lines.ts'
import { metadataIn, moneyIn, objectOf, timeIn, unexpected } from './fields.ts'
import { readInvoiceLine, unknownOfInvoice } from './invoice-lines.ts'
import {
  fetchPayments,
  ownPayments,
  paymentFacts,
  paymentIds,
  paymentNames,
} from './invoice-payments.ts'
import { balanceAdded } from './line-amounts.ts'
import { isPlainRenewal, withKnownPrices } from './renewals.ts'
import { fetchReturns, returnFacts, type Returns } from './returns.ts'
import { withEndedOffers } from './trial-offers.ts'

/** What an invoice's event lacks. */
export interface FetchedInvoice extends Returns {
  /** The Checkout Session that created the invoice for a purchase. */
  readonly checkout?: string | undefined
  /** Empty if the invoice has none. */
  readonly subscription: Json
  readonly buyer: Buyer
  /** Each with its whole price, and with what `withEndedOffers` has added. */
  readonly lines: readonly Json[]
  /** In the shape of invoice payments. */
  readonly payments: readonly Json[]
  readonly creditNotes?: readonly FetchedNote[]
}

/** The events about a paid invoice. */
export const invoiceEvents: readonly SaleEvents<Stripe>[] = [
  {
    types: ['invoice.paid'],
    route(event) {
      const invoice = objectOf(event)
      const lines = recordIn(invoice, 'lines') ?? {}
      const [subscription] = billedSubscriptions(invoice, recordsIn(lines, 'data'))
      if (subscription === undefined) {
        if (textIn(invoice, 'billing_reason')?.startsWith('subscription'))
          throw unexpected('parent')
        // Without a payment, the invoice of a free checkout cannot be recognized reliably.
        if (invoice['total'] === 0 || (Number(invoice['total']) < 0 && lines['has_more'] !== true))
          return { names: [], ignore: 'it bills no subscription and no amount' }
      }
      return {
        opens: invoice.id,
        names: [...names({ invoice: invoice.id }), ...paymentNames(invoice)],
        subscription,
        tag: (subscriptionOf(invoice) ? subscriptionMetadataOf(invoice) : metadataIn(invoice))[
          'hookledger'
        ],
        customer: idIn(invoice, 'customer') ?? undefined,
      }
    },
    gather,
    // The payment follows with `invoice_payment.paid`.
    renewal: {
      matches: (event) => isPlainRenewal(objectOf(event)),
      complete(event, prices): FetchedInvoice | undefined {
        const invoice = objectOf(event)
        const lines = withKnownPrices(invoice, prices)
        const buyer = { metadata: subscriptionMetadataOf(invoice) }
        return lines && { subscription: {}, buyer, lines, payments: ownPayments(invoice) }
      },
    },
    facts: (event, fetched) => invoiceFacts(objectOf(event), fetched as FetchedInvoice),
  },
  {
    types: ['invoice_payment.paid'],
    route: (event) => ({ names: names({ invoice: idIn(objectOf(event), 'invoice') }) }),
    isComplete: (event) => !isAttached(objectOf(event)),
    gather: async ({ api, event }) =>
      fetchReturns(api, paymentIds([objectOf(event)].filter(isAttached))),
    facts: (event, fetched) => ({
      ...returnFacts(fetched ?? {}),
      ...paymentFacts([objectOf(event)]),
    }),
  },
]

async function gather(input: SaleGatherInput<Stripe>): Promise<FetchedInvoice> {
  const { api, withHistory } = input
  const invoice = objectOf(input.event)
  const data = await invoiceLines(api, invoice)
  const [id] = billedSubscriptions(invoice, data)
  const subscription = id === undefined ? null : { ...(await api.subscriptions.retrieve(id)) }
  const billed = await asBilled(api, subscription ?? {}, data, [invoice])
  const priced = await withPrices(billed, priceFinder(api, subscription ?? {}))
  const lines = subscription === null ? priced : await withEndedOffers(api, priced, subscription)
  // Only the payment of a possible receipt is awaited. Any other follows with `invoice_payment.paid`.
  const mayBeReceipt = subscription === null && metadataIn(invoice)[operationMetadata] === undefined
  const payments = await (mayBeReceipt ? wholePayments : fetchPayments)(api, invoice)
  const metadata = { ...subscriptionMetadataOf(invoice), ...subscription?.metadata }
  const email = textIn(invoice, 'customer_email') ?? undefined
  const paidBy = paymentIds(payments)
  const paid = { invoice, email, paidBy: paidBy.find((each) => each.startsWith('pi_')) }
  return {
    subscription: subscription ?? {},
    checkout: mayBeReceipt ? (await sessionOfInvoice({ api }, invoice, payments))?.id : undefined,
    buyer:
      subscription === null
        ? { metadata: metadataIn(invoice), email }
        : await fetchSubscriber(api, { ...subscription, metadata }, input, paid),
    lines,
    payments,
    creditNotes: await fetchCreditNotes(api, invoice),
    ...((withHistory || payments.some(isAttached)) && (await fetchReturns(api, paidBy))),
  }
}

/** Such a payment was made before it paid the invoice, so another order may have got its refunds. */
function isAttached(payment: Json): boolean {
  return payment['is_default'] === false
}

/** Prorations that were invoiced by hand name their subscription, although the invoice does not. */
function billedSubscriptions(invoice: Json, lines: readonly Json[]): string[] {
  const own = subscriptionOf(invoice)
  if (own !== null) return [own]
  const named = lines
    .map(lineDetails)
    .flatMap((each) => (each['proration'] === true && idIn(each, 'subscription')) || [])
  return [...new Set(named)]
}

function invoiceFacts(invoice: Json & { readonly id: string }, fetched: FetchedInvoice): SaleFacts {
  const { subscription, buyer, checkout } = fetched
  if (checkout !== undefined) return { receipt: { id: invoice.id, of: checkout } }
  const unknown = unknownOfInvoice(invoice, fetched.lines)
  if (unknown.some(({ field }) => field === 'status')) return { unknown }
  if (invoice['status'] !== 'paid') throw unexpected('status')
  if (fetched.lines.length === 0 && invoice['total'] !== 0) throw unexpected('lines')
  const lines = fetched.lines.map((line, index) =>
    readInvoiceLine(line, index, invoice, subscription),
  )
  const [billed, ...others] = billedSubscriptions(invoice, fetched.lines)
  // A sale has one subscription, so the unused time of the others cannot be taken back.
  if (others.length > 0) unknown.push({ field: 'further subscriptions', value: others.join(', ') })
  const returns = returnFacts(fetched)
  const credited = creditNoteFacts(fetched.creditNotes ?? [])
  // A downgrade's total is negative: it goes to the customer's balance.
  const total = Number(invoice['total']) < 0 ? 0 : invoice['total']
  return {
    ...returns,
    ...paymentFacts(fetched.payments),
    // A refund that a credit note names comes first, because only that entry has lines.
    refunds: [...(credited.refunds ?? []), ...(returns.refunds ?? [])],
    unknown: [...unknown, ...(returns.unknown ?? []), ...(credited.unknown ?? [])],
    sale: {
      id: invoice.id,
      record: 'invoice',
      buyer,
      total: moneyIn({ ...invoice, total }, 'total'),
      balance: balanceAdded(invoice),
      paidAt:
        timeOf(recordIn(invoice, 'status_transitions')?.['paid_at']) ?? timeIn(invoice, 'created'),
      lines,
      ...(billed === undefined
        ? { reason: 'purchase', isAdHoc: true }
        : { reason: reasonOf(invoice, lines), subscription: billed }),
    },
  }
}

function reasonOf(invoice: Json, lines: readonly Line[]): Sale['reason'] {
  const reason = invoice['billing_reason']
  // Later invoices list the trial's usage beside what they sell.
  const sold = lines.filter(
    ({ recurring, isUsage, share }) =>
      recurring && (share ?? 1) >= 0 && (isUsage !== true || reason === 'subscription_create'),
  )
  if (sold.length > 0 && sold.every(({ trial }) => trial)) return 'trial'
  return reason === 'subscription_update' || subscriptionOf(invoice) === null ? 'change' : 'period'
}
