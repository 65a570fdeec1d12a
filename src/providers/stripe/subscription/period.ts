/**
 * The moments of a subscription, as figures of the object itself: nothing is counted from when it was seen.
 * Since 2025-03-31 the periods stand on the items, before on the subscription; both are read.
 */
import type Stripe from 'stripe'
import type {
  Buyer,
  Interval,
  Item,
  Subscription,
  SubscriptionTerms,
} from '../../../billing/rules/facts.ts'
import { readBills, type PricedInvoice } from '../billing/bills.ts'
import { isMetered } from '../billing/line-amounts.ts'
import { recordIn, timeOf, type Json } from '../records/json-fields.ts'
import { embeddedPrice, priceIds } from './prices.ts'

/** A subscription as it was looked at. */
export type LookedSubscription = Stripe.Subscription & {
  /** When its oldest unpaid invoice fell due, in Unix seconds. Absent if its invoices were not read. */
  readonly unpaid_since?: number | null
  /** Its recent invoices, newest first. Absent if they were not read. */
  readonly recent_invoices?: readonly PricedInvoice[]
  /** Responses that were stored before bills existed have this instead. */
  readonly paid_items?: readonly Stripe.SubscriptionItem[]
  /** Includes what only its Checkout Session knows. */
  readonly buyer?: Buyer
}

/** An item with Stripe's own object, which plan functions receive. */
export type StripeItem = Item & { readonly item: Stripe.SubscriptionItem }

/** Translates the items and dates of a subscription. */
export function termsOf(
  subscription: LookedSubscription,
): SubscriptionTerms<StripeItem> & Pick<Subscription, 'unknown'> {
  const { items, unpaid_since: unpaidSince } = subscription
  const periodEnd = latest(subscription, 'end')
  const present = items.data
    .filter((item) => (item as { readonly deleted?: unknown }).deleted !== true)
    .map(itemOf)
  // Only a metered item may lack a quantity. Another counts as one only if the subscription says so too.
  const isSingle = 'quantity' in subscription && subscription.quantity === 1
  const isUncounted =
    !isSingle && present.some(({ item, isUsage }) => !isUsage && item.quantity == null)
  const billed = billsOf(subscription)
  return {
    items: present,
    periodStart: latest(subscription, 'start'),
    periodEnd,
    // Older versions leave `cancel_at` out if the subscription ends with its period.
    endsAt:
      timeOf(subscription.cancel_at) ??
      (subscription.cancel_at_period_end === true ? periodEnd : undefined),
    unpaidSince: timeOf(unpaidSince),
    ...billed,
    ...(isUncounted && {
      unknown: [{ field: 'quantity', value: 'missing' }, ...(billed.unknown ?? [])],
    }),
    returnsUnusedTime: subscription.status === 'paused',
    paid: subscription.paid_items?.flatMap((item) => {
      const until = timeOf(item.current_period_end)
      return until === undefined ? [] : { ...itemOf(item), until }
    }),
    isSummary: unpaidSince === undefined,
    hasMoreItems: items.has_more,
  }
}

/** Plan functions take an item, so each line gets the most similar one, with the line's price. */
function billsOf(
  subscription: LookedSubscription,
): Pick<SubscriptionTerms<StripeItem>, 'bills'> & Pick<Subscription, 'unknown'> {
  const { recent_invoices: invoices, items } = subscription
  if (invoices === undefined) return {}
  const { bills, unknown } = readBills(invoices, { ...subscription })
  const prices = new Map(
    invoices
      .flatMap(({ lines }) => lines.map(embeddedPrice))
      .map((price) => [price?.['id'], price]),
  )
  const withItem = <L extends Item>(line: L): L & StripeItem => {
    const like = items.data.find(({ price }) => price?.id === line.price) ?? items.data[0]
    const item = { ...like, price: prices.get(line.price) } as unknown as Stripe.SubscriptionItem
    return { ...line, item }
  }
  return { bills: bills.map((bill) => ({ ...bill, lines: bill.lines.map(withItem) })), unknown }
}

/** Translates an item of a subscription or of its pending update. */
export function itemOf(item: Stripe.SubscriptionItem): StripeItem {
  const price = embeddedPrice({ ...item }) ?? {}
  return {
    ...priceIds(price),
    ...(isMetered(price) ? { quantity: 0, isUsage: true } : { quantity: item.quantity ?? 1 }),
    interval: intervalOf(recordIn(price, 'recurring') ?? price),
    ...(typeof price['unit_amount'] === 'number' && { unitAmount: price['unit_amount'] }),
    item,
  }
}

/** The interval of a price's `recurring`, or of a plan. */
export function intervalOf({ interval, interval_count: count }: Json): Interval | undefined {
  const unit = (['day', 'week', 'month', 'year'] as const).find((each) => each === interval)
  return unit && { unit, count: Number(count ?? 1) }
}

function latest(subscription: Stripe.Subscription, bound: 'start' | 'end'): string | undefined {
  const holders = [subscription, ...subscription.items.data] as Partial<Stripe.SubscriptionItem>[]
  return holders
    .flatMap((each) => timeOf(each[`current_period_${bound}`]) ?? [])
    .sort()
    .at(-1)
}
