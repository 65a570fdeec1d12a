/** The items of a subscription: adding, changing and removing them, and the prorations that follow. */
import type Stripe from 'stripe'
import { stripeId } from '../builders/stripe-ids.ts'
import { invalidRequest, missing, refused } from '../api/api-error.ts'
import { buildSubscriptionItem, itemPrice, type ItemInput } from './billing-objects.ts'
import { intervalOf, periodOf } from './billing-period.ts'
import { activeDiscounts, amountOff } from '../catalog/discounts.ts'
import { buildInvoiceItem } from '../invoices/invoice-objects.ts'
import { usageLine } from '../catalog/meters.ts'
import type { LineInput } from '../state/object-kinds.ts'
import { amountFor, billedItems, inCurrency, isMetered } from '../catalog/price-amounts.ts'
import type { Transaction } from '../state/transaction.ts'

type Item = Stripe.SubscriptionItem

/** One price of a subscription, and how many of it. */
export interface NewItem {
  price: string
  /** 1 when absent. */
  quantity?: number
  /** Gives it a `current_trial` of so many days, as a trial offer does. It does not end by itself: change the item's price to end it. */
  offerDays?: number
}

/** One change to the items of a subscription. */
export interface ItemChange {
  /** Which item; a new one when absent. */
  id?: string
  price?: string
  quantity?: number
  /** Takes the item away. */
  deleted?: boolean
}

/** What a price and a quantity make; prices must be recurring. */
export function newItem(tx: Transaction, item: NewItem, at: number): ItemInput {
  const param = `items[${at}][price]`
  const price = tx.get('price', item.price, param)
  if (!price.recurring) throw refused('The price is not recurring.', { param })
  return { price, quantity: item.quantity ?? 1, offerDays: item.offerDays }
}

/** The items after these changes. Nothing is stored. */
export function changedItems(
  tx: Transaction,
  subscription: Stripe.Subscription,
  changes: readonly ItemChange[],
): Stripe.Subscription['items'] {
  let data = [...subscription.items.data]
  for (const change of changes) data = changeItem(tx, subscription, data, change)
  if (data.length === 0) throw refused('A subscription must have at least one active item.')
  const prices = data.map(({ price }) => price)
  requireOneInterval(subscription, prices)
  for (const price of prices) inCurrency(price, subscription.currency)
  return { ...subscription.items, data }
}

/** @throws StripeApiError 400 for mixed intervals in classic billing mode */
export function requireOneInterval(
  of: { billing_mode: { type: string } },
  prices: readonly Stripe.Price[],
): void {
  if (new Set(prices.map(intervalOf)).size > 1 && of.billing_mode.type === 'classic')
    throw refused(
      'All prices on a subscription must have the same interval in classic billing mode.',
    )
}

function changeItem(
  tx: Transaction,
  subscription: Stripe.Subscription,
  items: Item[],
  change: ItemChange,
): Item[] {
  if (change.id === undefined) {
    const { price, quantity = 1 } = change
    if (price === undefined) throw invalidRequest('Missing required param: items[0][price].')
    const input = newItem(tx, { price, quantity }, 0)
    return [...items, buildSubscriptionItem(tx, subscription.id, input, periodOf(subscription))]
  }
  const item = items.find((each) => each.id === change.id)
  if (!item) throw missing('subscription item', change.id, 'items[0][id]')
  if (change.deleted) return items.filter((each) => each !== item)
  const { quantity = 1, ...rest } = item
  const price =
    change.price === undefined ? item.price : newItem(tx, { price: change.price }, 0).price
  const changed = {
    ...rest,
    ...itemPrice(price),
    ...(price.id !== item.price.id && { current_trial: null }),
    ...(!isMetered(price) && { quantity: change.quantity ?? quantity }),
  }
  return items.map((each) => (each === item ? changed : each))
}

/** Whether a subscription follows the rules of flexible billing mode. */
export function isFlexible(tx: Transaction, subscription: Stripe.Subscription): boolean {
  return tx.behavior.billingMode !== undefined && subscription.billing_mode.type === 'flexible'
}

/** The items of one subscription that the other does not have at the same price and quantity. */
export function itemsOnlyIn(one: Stripe.Subscription, other: Stripe.Subscription): Item[] {
  return billedItems(one).filter(
    ({ id, price, quantity }) =>
      !other.items.data.some(
        (each) => each.id === id && each.price.id === price.id && each.quantity === quantity,
      ),
  )
}

/** Credits the rest of the period for these items. Flexible mode credits what was billed, classic the present price. */
export function unusedTime(
  tx: Transaction,
  subscription: Stripe.Subscription,
  from: number,
  items: readonly Item[] = billedItems(subscription),
): LineInput[] {
  return items
    .map((item) => {
      const line = prorate(tx, subscription, item, from, 'Unused time')
      const rest = isFlexible(tx, subscription) ? billedRest(tx, item, from) : line
      return { ...line, ...rest, amount: -rest.amount }
    })
    .filter(isListed)
}

/** A full discount leaves a proration on the invoice, with an amount of 0. */
function isListed({ amount, item, description }: LineInput): boolean {
  return amount !== 0 || (!isMetered(item.price) && description.includes('100.0% off'))
}

/** Credits what a change removes, and bills what it adds. Classic mode loses the usage of a removed item. */
export function prorationLines(
  tx: Transaction,
  before: Stripe.Subscription,
  after: Stripe.Subscription,
  from: number,
): LineInput[] {
  const removed = itemsOnlyIn(before, after)
  return [
    ...unusedTime(tx, before, from, removed),
    ...itemsOnlyIn(after, before)
      .map((item) => prorate(tx, after, item, from, 'Remaining time'))
      .filter(isListed),
    ...removed
      .filter(({ price }) => price.recurring?.meter && before.billing_mode.type === 'flexible')
      .map((item) => usageLine(tx, before, item, from)),
  ]
}

/** Keeps lines for the subscription's next invoice: `invoiceitem.created`. */
export function addPending(
  tx: Transaction,
  subscription: string,
  lines: readonly LineInput[],
): void {
  const id = `pending_${subscription}`
  const earlier = tx.find('pending_lines', id)?.data ?? []
  tx.create({ id, object: 'pending_lines', data: [...earlier, ...lines] })
  const { customer } = tx.get('subscription', subscription)
  for (const [at, line] of lines.entries())
    tx.emit('invoiceitem.created', {
      ...buildInvoiceItem(tx, customer as string, line),
      id: stripeId('ii', line.item.id, earlier.length + at),
    })
}

/** A proration has its discounts inside its amount. */
function prorate(
  tx: Transaction,
  subscription: Stripe.Subscription,
  item: Item,
  from: number,
  text: string,
): LineInput {
  const listed = ({ price, quantity = 1 }: Item): number =>
    isMetered(price) ? 0 : amountFor(price, quantity)
  const total = billedItems(subscription).reduce((sum, each) => sum + listed(each), 0)
  const off = total && amountOff(tx, activeDiscounts(tx, subscription, from), total) / total
  const { current_period_start: start, current_period_end: end } = item
  const note = off ? ` (with ${(off * 100).toFixed(1)}% off)` : ''
  return {
    item,
    amount: Math.round(listed(item) * (1 - off) * ((end - from) / (end - start))),
    description: `${text} on ${item.quantity ?? 1} × ${item.price.nickname ?? 'plan'}${note}`,
    prorated: { start: from, end },
  }
}

/** The unused part of the last line that billed this item in its period. */
function billedRest(
  tx: Transaction,
  item: Item,
  from: number,
): Pick<LineInput, 'amount' | 'credited'> {
  const end = item.current_period_end
  const invoiced = tx
    .list('invoice')
    .filter(({ status }) => status !== 'void')
    .flatMap(({ id, lines }) => (tx.find('invoice_lines', `lines_${id}`) ?? lines).data)
    .filter(({ parent }) => parent?.subscription_item_details?.subscription_item === item.id)
    .map((line) => ({
      ...line.period,
      credited: { invoice: line.invoice!, invoice_line_items: [line.id] },
      amount: line.amount - (line.discount_amounts?.[0]?.amount ?? 0),
    }))
  const pending = (tx.find('pending_lines', `pending_${item.subscription}`)?.data ?? [])
    .filter((line) => line.item.id === item.id)
    .flatMap(({ prorated, amount }) =>
      prorated ? [{ ...prorated, amount, credited: undefined }] : [],
    )
  const last = [...invoiced, ...pending].findLast((line) => line.end === end)
  if (!last || last.amount < 0) return { amount: 0 }
  const amount = last.amount && Math.round((last.amount * (end - from)) / (end - last.start))
  return { amount, ...(last.credited && { credited: last.credited }) }
}
