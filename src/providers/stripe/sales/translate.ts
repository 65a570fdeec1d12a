/** Translates the objects of one sale. */
import type Stripe from 'stripe'
import { money, type Money } from '../../../core/money.ts'
import type { ProviderSale } from '../../../orders/rules/options/payments.ts'
import type { SaleAddress, SaleItem } from '../../../orders/rules/options/sale.ts'
import { metadataIn, moneyIn, required, timeIn, wholeNumber } from '../billing/fields.ts'
import { integerIn, lineTotal } from '../billing/line-amounts.ts'
import { idIn, listIn, objectIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { chargeOf } from '../records/stripe-facts.ts'
import {
  embeddedPrice,
  isCreditLine,
  lineDetails,
  priceFinder,
  priceIds,
  withPrices,
} from '../subscription/prices.ts'

/** The session and the invoice have all their lines. */
export interface SaleObjects {
  readonly session: Json | null
  readonly invoice: Json | null
  /** The invoice of a session in payment mode, if it was read. */
  readonly receipt: Json | null
  readonly intents: readonly Json[]
  /** The invoice's paid PaymentIntents, in the shape of invoice payments. */
  readonly payments: readonly Json[]
  /** Those of its payments that are charges without a PaymentIntent. */
  readonly charges: readonly Json[]
}

export function translateSale(
  objects: SaleObjects,
): Omit<ProviderSale, 'payments' | 'catalogueIds'> {
  const { session, invoice, intents, payments } = objects
  const [checkout, bill, intent] = [session ?? {}, invoice ?? {}, intents[0] ?? {}]
  const main = session ?? invoice ?? intent
  const charge = chargeOf(intent)
  const total = totalOf(objects)
  const collected = (paid: readonly Json[]): Money =>
    money(
      paid.reduce((sum, each) => sum + moneyIn(each, 'amount_paid').amount, 0n),
      total.currency,
    )
  const subscription = subscriptionDetails(bill)
  const reference = textIn(checkout, 'client_reference_id')
  const metadata = {
    ...(reference !== null && { client_reference_id: reference }),
    ...metadataIn(bill),
    ...metadataIn(checkout),
  }
  const buyer = (field: 'email' | 'name'): string | null =>
    textIn(objectIn(checkout, 'customer_details'), field) ??
    textIn(bill, `customer_${field}`) ??
    (field === 'email' ? textIn(intent, 'receipt_email') : null) ??
    textIn(objectIn(charge ?? {}, 'billing_details'), field)
  return {
    due: invoice ? collected(payments) : total,
    untracked: collected(objects.charges),
    canceled: money(integerIn(bill, 'pre_payment_credit_notes_amount') ?? 0, total.currency),
    createdAt: new Date(timeIn(main, 'created')),
    metadata: {
      ...metadataIn(objects.receipt ?? objectIn(checkout, 'invoice_creation', 'invoice_data')),
      ...metadata,
    },
    sale: {
      id: required(textIn(main, 'id'), 'id'),
      total,
      paidAt: new Date(
        invoice
          ? timeIn(objectIn(invoice, 'status_transitions'), 'paid_at')
          : timeIn(charge ?? main, 'created'),
      ),
      metadata: {
        ...subscription.metadata,
        ...metadata,
        ...(intents.length === 1 && metadataIn(intent)),
      },
      buyer: { email: buyer('email'), name: buyer('name'), customer: idIn(main, 'customer') },
      shipping: addressOf(
        recordIn(objectIn(checkout, 'collected_information'), 'shipping_details') ??
          recordIn(checkout, 'shipping_details') ??
          recordIn(bill, 'shipping_details') ??
          recordIn(intent, 'shipping') ??
          recordIn(bill, 'customer_shipping'),
      ),
      items: linesOf(objects)
        .filter((line) => !isCreditLine(line) && lineDetails(line)['proration'] !== true)
        .map((line) => itemOf(line, total.currency)),
      checkout: textIn(checkout, 'id'),
      invoice: textIn(invoice ?? objects.receipt ?? {}, 'id') ?? idIn(checkout, 'invoice'),
      subscription: subscription.id ?? idIn(checkout, 'subscription'),
      isRenewal: bill['billing_reason'] === 'subscription_cycle',
      raw: { session, invoice, intents },
    },
  }
}

/** Since 2025-03-31 an invoice's line lacks its lookup key, so its price is fetched. */
export async function catalogueIds(api: Stripe, objects: SaleObjects): Promise<string[]> {
  const lines = await withPrices(linesOf(objects), priceFinder(api, {}))
  return lines.flatMap((line) => priceIds(recordIn(line, 'price')).ids)
}

export function subscriptionDetails(invoice: Json): {
  id: string | null
  metadata: Readonly<Record<string, string>>
} {
  const details = objectIn(recordIn(invoice, 'parent') ?? invoice, 'subscription_details')
  return {
    id: idIn(details, 'subscription') ?? idIn(invoice, 'subscription'),
    metadata: metadataIn(details),
  }
}

/** The invoice of a downgrade can have a negative total, for which nothing was bought. */
function totalOf({ session, invoice, intents }: SaleObjects): Money {
  if (invoice)
    return moneyIn({ ...invoice, total: Math.max(0, integerIn(invoice, 'total') ?? NaN) }, 'total')
  return session ? moneyIn(session, 'amount_total') : moneyIn(intents[0] ?? {}, 'amount')
}

function linesOf({ session, invoice }: SaleObjects): readonly Json[] {
  return session ? listIn(session, 'line_items') : listIn(invoice ?? {}, 'lines')
}

function itemOf(line: Json, currency: string): SaleItem {
  const [price, details] = [embeddedPrice(line) ?? {}, objectIn(line, 'pricing', 'price_details')]
  const total = integerIn(line, 'amount_total') ?? lineTotal(line) ?? integerIn(line, 'amount')
  return {
    price: textIn(price, 'id') ?? idIn(details, 'price'),
    product: idIn(price, 'product') ?? idIn(details, 'product'),
    description: textIn(line, 'description'),
    quantity: wholeNumber(line['quantity'] ?? 1, 'quantity'),
    total: money(required(total, 'amount'), currency),
  }
}

function addressOf(shipping: Json | null): SaleAddress | null {
  if (shipping === null) return null
  const part = (field: string): string | null => textIn(objectIn(shipping, 'address'), field)
  return {
    name: textIn(shipping, 'name'),
    line1: part('line1'),
    line2: part('line2'),
    city: part('city'),
    state: part('state'),
    postalCode: part('postal_code'),
    country: part('country'),
  }
}
