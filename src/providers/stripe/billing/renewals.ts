/** What a renewal's invoice lacks, taken from the prices that its subscription had when it was last fetched. */
import type { Subscription } from '../../../billing/rules/facts.ts'
import { idIn, listIn, objectIn, recordIn, recordsIn, type Json } from '../records/json-fields.ts'
import { subscriptionOf } from '../stripe-names.ts'
import { embeddedPrice, lineDetails } from '../subscription/prices.ts'

type Prices = NonNullable<Subscription['prices']>

const priceFields = [
  'id',
  'lookup_key',
  'type',
  'currency',
  'unit_amount',
  'unit_amount_decimal',
  'billing_scheme',
  'transform_quantity',
]

/** The fields of an object that are not null. */
export function picked(object: Json, fields: readonly string[]): Json {
  return Object.fromEntries(
    fields.flatMap((field) => (object[field] == null ? [] : [[field, object[field]]])),
  )
}

/** The subscription's prices by id, with only the fields that invoice lines are read with. */
export function pricesOf(subscription: Json): Prices {
  const prices = listIn(subscription, 'items').flatMap((item) => {
    const price = recordIn(item, 'price')
    const recurring = recordIn(price ?? {}, 'recurring')
    if (price === null || recurring === null) return []
    const short = {
      ...picked(price, priceFields),
      product: idIn(price, 'product'),
      recurring: picked(recurring, ['interval', 'interval_count', 'usage_type']),
    }
    return [[String(price['id']), short] as const]
  })
  return Object.fromEntries(prices)
}

/** Prorations and free lines are read with the subscription's dates, and credit notes must be listed. */
export function isPlainRenewal(invoice: Json): boolean {
  const page = recordIn(invoice, 'lines') ?? {}
  const lines = recordsIn(page, 'data')
  return (
    invoice['billing_reason'] === 'subscription_cycle' &&
    subscriptionOf(invoice) !== null &&
    Number(invoice['total']) > 0 &&
    !invoice['pre_payment_credit_notes_amount'] &&
    !invoice['post_payment_credit_notes_amount'] &&
    page['has_more'] === false &&
    lines.length > 0 &&
    lines.every((line) => Number(line['amount']) > 0 && lineDetails(line)['proration'] === false)
  )
}

/** The lines, each with its price in `price`. Undefined if one of the prices is not known. */
export function withKnownPrices(invoice: Json, prices: Prices): Json[] | undefined {
  const lines = listIn(invoice, 'lines').map((line) => {
    const details = objectIn(line, 'pricing', 'price_details')
    const known = recordIn(prices, idIn(details, 'price') ?? '')
    return { ...line, price: embeddedPrice(line) ?? embeddedPrice(details) ?? known }
  })
  return lines.every(({ price }) => price !== null) ? lines : undefined
}
