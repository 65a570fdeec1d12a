/** The prices of items and invoice lines, in the shapes from before and after 2025-03-31. */
import type Stripe from 'stripe'
import type { Item } from '../../../billing/rules/facts.ts'
import { idIn, listIn, objectIn, recordIn, textIn, type Json } from '../records/json-fields.ts'
import { allOf, matching, unlessMissing } from './pages.ts'

/** The ids under which a price can be listed: its lookup key, its own and its product's. */
export function priceIds(given: Json | null): Pick<Item, 'ids' | 'price'> {
  const price = given ?? {}
  const id = textIn(price, 'id')
  const ids = [textIn(price, 'lookup_key'), id, idIn(price, 'product')]
  return { ids: ids.filter((each) => each !== null), price: id ?? undefined }
}

/** The embedded price, or the plan that versions before 2020 have instead. */
export function embeddedPrice(holder: Json): Json | null {
  return recordIn(holder, 'price') ?? recordIn(holder, 'plan')
}

/** Returns a function that finds a line's whole price. It fetches those that the subscription lacks, once. */
export function priceFinder(api: Stripe, subscription: Json): (line: Json) => Promise<Json | null> {
  const own = listIn(subscription, 'items').map(embeddedPrice)
  const known = new Map(own.map((price) => [price?.['id'], price]))
  return async (line) => {
    const details = objectIn(line, 'pricing', 'price_details')
    const embedded = embeddedPrice(line) ?? embeddedPrice(details)
    const id = idIn(details, 'price')
    if (embedded !== null || id === null) return embedded
    if (!known.has(id))
      known.set(id, {
        id,
        product: details['product'],
        ...(await unlessMissing(api.prices.retrieve(id))),
      })
    return known.get(id) ?? null
  }
}

/** The lines, each with its whole price in `price`. */
export async function withPrices(
  lines: readonly Json[],
  priceOf: ReturnType<typeof priceFinder>,
): Promise<Json[]> {
  const priced: Json[] = []
  for (const line of lines) priced.push({ ...line, price: await priceOf(line) })
  return priced
}

/** All lines of an invoice, which itself carries only the first few. */
export async function invoiceLines(api: Stripe, invoice: Json): Promise<readonly Json[]> {
  const id = String(invoice['id'])
  const path = 'GET /v1/invoices/…/lines'
  const first = recordIn(invoice, 'lines') ?? {}
  const lines = await allOf(path, (page) => api.invoices.listLineItems(id, page), first)
  return first['has_more'] === true ? matching(path, { invoice: id }, lines) : lines
}

/** All lines of a Checkout Session, whose expanded `line_items` has only the `first` few. */
export function sessionLines(
  api: Stripe,
  id: string,
  first?: object | null,
): Promise<readonly Json[]> {
  const path = 'GET /v1/checkout/sessions/…/line_items'
  return allOf(path, (page) => api.checkout.sessions.listLineItems(id, page), first)
}

/** The part of a line that has its proration fields. */
export function lineDetails(line: Json): Json {
  const parent = recordIn(line, 'parent') ?? {}
  return (
    recordIn(parent, 'subscription_item_details') ??
    recordIn(parent, 'invoice_item_details') ??
    line
  )
}

/** Whether the line gives unused time back. Under a full discount its amount is zero. */
export function isCreditLine(line: Json): boolean {
  const proration = recordIn(lineDetails(line), 'proration_details') ?? {}
  return Number(line['amount']) < 0 || recordIn(proration, 'credited_items') !== null
}

/** The id of a line's price. */
export function priceIdOf(line: Json): unknown {
  const details = objectIn(line, 'pricing', 'price_details')
  return embeddedPrice(line)?.['id'] ?? idIn(details, 'price')
}
