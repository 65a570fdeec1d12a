/**
 * Polar's orders, which are both the sales and a subscription's bills. An item names only its price,
 * and no request leads from a price to its product. The subscription, its other orders and the list
 * of products supply that, also for archived prices.
 */
import * as z from 'zod'
import type { Bill, Interval, Line, Sale } from '../../billing/rules/facts.ts'
import {
  id,
  lengthOf,
  optional,
  periodFrom,
  read,
  time,
  type Period,
} from '../shared/seller/translate.ts'
import { Vocabulary } from '../shared/payments/vocabulary.ts'
import { intervalIn, price, recurrence, type Price } from './prices.ts'
import { countsOf, followCounts, isCredit, type Entry } from './seats.ts'
import { unitsOf } from './usage.ts'

const counted = { seats: optional(z.int()), units: optional(z.int()) }
const item = z.object({
  id: optional(id),
  label: optional(z.string()),
  amount: optional(z.int()),
  proration: z.boolean(),
  product_price_id: optional(id),
  start_timestamp: optional(time),
  end_timestamp: optional(time),
})
const shape = z.object({
  ...counted,
  id,
  created_at: time,
  status: optional(z.string()),
  billing_reason: z.string(),
  product_id: optional(id),
  product: optional(recurrence),
  discount_id: optional(id),
  total_amount: z.int(),
  applied_balance_amount: optional(z.int()),
  next_payment_attempt_at: optional(time),
  items: z.array(item),
  subscription: optional(
    recurrence.extend({
      ...counted,
      id,
      product_id: id,
      status: optional(z.string()),
      current_period_start: time,
      current_period_end: optional(time),
      trial_start: optional(time),
      trial_end: optional(time),
    }),
  ),
})
const lookup = z.object({
  prices: optional(z.array(price)),
  products: optional(z.array(recurrence.extend({ id, prices: z.array(price) }))),
  orders: optional(z.array(shape)),
})
type Order = z.infer<typeof shape>
type Plan = NonNullable<Order['subscription']>
type OrderItem = z.infer<typeof item>
type Lookup = z.infer<typeof lookup>

const reasons = {
  purchase: 'start',
  subscription_create: 'start',
  subscription_cycle: 'period',
  subscription_update: 'change',
  subscription_meter_cycle: 'usage',
} as const
const priceTypes = {
  fixed: 'flat',
  free: 'flat',
  custom: 'flat',
  seat_based: 'counted',
  unit_based: 'counted',
  metered_unit: 'usage',
  metered_tiers: 'usage',
} as const

/** An order of a subscription, with what was fetched for it. */
interface Context {
  readonly order: Order
  readonly plan: Plan
  readonly reason: (typeof reasons)[keyof typeof reasons] | undefined
  readonly known: Lookup
  readonly words: Vocabulary
}

/** An item with what is known of its price. `plan` is flat or counted. */
interface Charge {
  readonly item: OrderItem
  readonly kind: 'flat' | 'counted' | 'plan' | 'usage' | undefined
  readonly product: string | undefined
  readonly price: Price | undefined
}

type Group = Entry & Charge

function periodOfItem({
  start_timestamp: start,
  end_timestamp: end,
}: OrderItem): Period | undefined {
  return start && end ? { start, end } : undefined
}

/** Only a running subscription is billed in advance. Its closing order is also called a cycle. */
function isRenewal(
  { order, plan }: Context,
  { start_timestamp, end_timestamp }: OrderItem,
): boolean {
  return (
    (plan.status === 'active' || plan.status === 'past_due') &&
    start_timestamp === plan.current_period_start &&
    end_timestamp === plan.current_period_end &&
    order.created_at < (end_timestamp ?? '')
  )
}

function kindWithoutPrice(context: Context, item: OrderItem): Charge['kind'] {
  const { order, reason, known } = context
  // Usage is never prorated, and only the two kinds of cycle bill it.
  if (reason !== 'period' || item.proration || isRenewal(context, item)) return 'plan'
  const isSame = (other: OrderItem): boolean => other.product_price_id === item.product_price_id
  const wasBought = known.orders?.some(
    (each) => !each.billing_reason.endsWith('cycle') && each.items.some(isSame),
  )
  const renewed = order.items.filter((other) => !other.proration && isRenewal(context, other))
  if (wasBought || renewed.some(isSame)) return 'plan'
  const isOver = item.end_timestamp !== undefined && item.end_timestamp <= order.created_at
  return renewed.length > 0 && (isOver || unitsOf(item.label) !== undefined) ? 'usage' : undefined
}

/** An order's product is that of its whole periods, and of the last charge of a change. */
function ownsPrice({ items, billing_reason }: Order, priceId: string | undefined): boolean {
  const starts = items.map((each) => each.start_timestamp ?? '').sort()
  return items.some(
    (each) =>
      each.product_price_id === priceId &&
      (!each.proration ||
        (billing_reason === 'subscription_update' &&
          !isCredit(each) &&
          each.start_timestamp === starts.at(-1))),
  )
}

function chargeOf(context: Context, item: OrderItem): Charge {
  const { order, plan, reason, known, words } = context
  const { prices = [], products = [], orders = [] } = known
  const all = [...prices, ...products.flatMap((each) => each.prices)]
  const listed = all.find((each) => each.id === item.product_price_id)
  // A switch has no item for seats that are free, so the product's fixed price stands for them.
  const hasFreeSeats =
    item.proration &&
    all.some((each) => each.product === listed?.product && each.isCounted && each.unitAmount === 0)
  const owner = [order, ...orders].find((each) => ownsPrice(each, item.product_price_id))
  const kind = listed
    ? words.meaning('amount_type', listed.type, priceTypes)
    : kindWithoutPrice(context, item)
  return {
    item,
    kind: reason === 'usage' ? 'usage' : hasFreeSeats ? 'plan' : kind,
    product: listed?.product ?? (owner && (owner.product_id ?? plan.product_id)),
    price: listed,
  }
}

function intervalOf({ order, plan, known }: Context, product: string): Interval | undefined {
  const found = [
    known.products?.find((each) => each.id === product),
    ...[order, ...(known.orders ?? [])].map((each) => each.product_id === product && each.product),
    plan.product_id === product && plan,
  ].find((each) => each && each.recurring_interval)
  return found ? intervalIn(found) : undefined
}

/** For items without a period. An order read later carries the subscription's period of that later time. */
function assumedPeriod(context: Context, product: string): Period | undefined {
  const { current_period_start: start, current_period_end: end } = context.plan
  const { created_at: created } = context.order
  if (end && start <= created && created < end) return { start, end }
  const interval = intervalOf(context, product) ?? intervalOf(context, context.plan.product_id)
  return interval && periodFrom(created, interval)
}

/** The part of its billing period that a proration covers. */
function partOf(context: Context, product: string, { start, end }: Period): number | undefined {
  const { plan, known } = context
  const interval = intervalOf(context, product)
  if (interval && periodFrom(start, interval).end === end) return 1
  const billed = known.orders
    ?.flatMap((each) => each.items)
    .find(
      (each) =>
        !each.proration && each.end_timestamp === end && chargeOf(context, each).kind !== 'usage',
    )
  const from =
    (plan.current_period_end === end ? plan.current_period_start : billed?.start_timestamp) ??
    (interval && periodFrom(end, { ...interval, count: -interval.count }).end)
  return from === undefined || from >= end
    ? undefined
    : Math.min(1, lengthOf({ start, end }) / lengthOf({ start: from, end }))
}

/** A product with a flat and a seat price has two items for one period, and must grant once. */
function groupsOf(context: Context): Group[] {
  const { order, known } = context
  const groups = new Map<string, Charge[]>()
  for (const item of order.items) {
    const charge = chargeOf(context, item)
    const kind = item.product_price_id === undefined ? undefined : charge.kind
    const role = kind === 'usage' || kind === undefined ? kind : 'plan'
    const time = [item.proration, item.start_timestamp, item.end_timestamp]
    const key = String([charge.product, role, time, isCredit(item), countsOf(item)?.from])
    groups.set(key, [...(groups.get(key) ?? []), { ...charge, kind }])
  }
  // A proration's amount is already discounted, by the discount that applied at the change.
  const hasDiscount = [order, ...(known.orders ?? [])].some((each) => each.discount_id)
  return [...groups.values()].map((charges) => {
    const [first] = charges as [Charge]
    const { item, product } = first
    const period = periodOfItem(item)
    const isPlaced = product !== undefined && period !== undefined && item.amount !== undefined
    const part = item.proration ? (isPlaced ? partOf(context, product, period) : undefined) : 1
    return { ...first, order, charges, part, isDiscounted: item.proration && hasDiscount }
  })
}

/** The seats that each of the order's groups adds. Those of a proration depend on the orders before it. */
function seatsAdded(context: Context, own: readonly Group[]): Map<Group, number | undefined> {
  const { order, known } = context
  const listed = own.some(({ item }) => item.proration) ? (known.orders ?? []) : []
  const earlier = listed
    .slice(listed.findIndex(({ id }) => id === order.id) + 1)
    .filter((each) => each.created_at <= order.created_at && each.status !== 'draft')
    .filter((each) => each.billing_reason !== 'subscription_meter_cycle')
    // Nearly every order states its count, and a large team has hundreds in a period.
    .slice(0, 3)
    .reverse()
    .flatMap((each) => {
      const words = new Vocabulary()
      const reason = words.meaning('billing_reason', each.billing_reason, reasons)
      return groupsOf({ ...context, order: each, reason, words })
    })
  return followCounts([...earlier, ...own].filter(({ kind }) => kind !== 'usage'))
}

function lineOf(context: Context, group: Group, added: number | undefined, index: number): Line {
  const { order, plan, reason } = context
  const { item, kind, product: found, charges, part } = group
  const product = found ?? order.product_id ?? plan.product_id
  const given = periodOfItem(item)
  const amount =
    item.amount === undefined
      ? undefined
      : charges.reduce((sum, each) => sum + (each.item.amount ?? 0), 0)
  const line = {
    id: item.id ?? String(index),
    ids: [product],
    recurring: true,
    trial: false,
    amount,
  }
  if (kind === 'usage') return { ...line, quantity: 0, isUsage: true, share: 1, period: given }
  const listed = charges.length === 1 && !group.isDiscounted ? group.price?.unitAmount : undefined
  const stated = added && Math.abs(added)
  const sign = Math.sign(added ?? 0) || (isCredit(item) ? -1 : 1)
  const quantity =
    stated ?? wholeNumber(Math.abs(amount ?? NaN) / ((listed ?? NaN) * (part ?? NaN)))
  const isKnown = reason && kind && part !== undefined && quantity !== undefined
  // The item of a whole period without seats is a copy of its price.
  const unit = !item.proration && quantity === 1 ? amount : listed
  return {
    ...line,
    quantity: quantity ?? 1,
    period: given ?? assumedPeriod(context, product),
    share: isKnown ? sign * part : null,
    ...(sign * (amount ?? 0) < 0 && { isAgainstAmount: true }),
    unitAmount: (stated && unit) || undefined,
  }
}

/** Allows for the rounding of the amount. */
function wholeNumber(value: number): number | undefined {
  return value > 0.5 && Math.abs(value - Math.round(value)) < 0.02 ? Math.round(value) : undefined
}

/** A trial's order has one free item without a price. */
function isTrial({ order, plan, reason }: Context): boolean {
  if (order.total_amount !== 0 || (reason !== 'start' && reason !== 'change')) return false
  const isDuring =
    order.created_at < (plan.trial_end ?? '') && (plan.trial_start ?? '') <= order.created_at
  return (
    order.items.length > 0 &&
    order.items.every(
      (each) => !each.proration && (!each.product_price_id || (isDuring && !each.amount)),
    )
  )
}

function linesOf(order: Order, known: Lookup, words: Vocabulary): Line[] {
  const { subscription: plan, product_id: product, items } = order
  const reason = words.meaning('billing_reason', order.billing_reason, reasons)
  const quantity = order.seats ?? order.units ?? plan?.seats ?? plan?.units ?? 1
  if (plan === undefined) {
    const amount = items.reduce((sum, each) => sum + (each.amount ?? 0), 0)
    const unitAmount = (quantity === 1 && amount) || undefined
    const line = {
      quantity,
      recurring: false,
      trial: false,
      share: reason ? 1 : null,
      amount,
      unitAmount,
    }
    return product ? [{ ...line, id: product, ids: [product] }] : []
  }
  const context = { order, plan, reason, known, words }
  if (isTrial(context)) {
    const id = product ?? plan.product_id
    const period = periodOfItem(items[0] as OrderItem) ?? assumedPeriod(context, id)
    return [{ id, ids: [id], quantity, recurring: true, trial: true, share: 1, amount: 0, period }]
  }
  const groups = groupsOf(context)
  const added = seatsAdded(context, groups)
  return groups.map((group, index) => lineOf(context, group, added.get(group), index))
}

/** Whether the order's lines need more than `fetched`: its `prices`, `orders` and `products`. */
export function needsLookup(object: unknown, fetched: unknown = {}): boolean {
  const order = read(shape, object)
  const lines = linesOf(order, read(lookup, fetched), new Vocabulary())
  return order.subscription !== undefined && lines.some(({ share }) => share === null)
}

/** What the order says about its sale. */
export function saleOf(
  object: unknown,
  fetched: unknown,
  words: Vocabulary,
): Pick<Sale, 'lines' | 'reason' | 'balance'> {
  const order = read(shape, object)
  const lines = linesOf(order, read(lookup, fetched), words)
  const { subscription, billing_reason, total_amount: total, applied_balance_amount } = order
  const reason = billing_reason === 'subscription_update' ? 'change' : 'period'
  return {
    lines,
    reason: !subscription ? 'purchase' : lines.some(({ trial }) => trial) ? 'trial' : reason,
    balance: total < 0 ? -total : applied_balance_amount,
  }
}

/** The fetched `orders` as bills, or undefined if there is no such list. Drafts are left out. */
export function billsOf(
  fetched: unknown,
  isOverdue: boolean,
  words: Vocabulary,
): Bill[] | undefined {
  const known = read(lookup, fetched)
  return known.orders?.flatMap((order): Bill[] => {
    const hasFailed = isOverdue || order.next_payment_attempt_at !== undefined
    const status = words.meaning<Bill['status'] | null>('order status', order.status ?? '', {
      draft: null,
      pending: hasFailed ? 'failed' : 'pending',
      paid: 'paid',
      partially_refunded: 'paid',
      refunded: 'paid',
      void: hasFailed ? 'failed' : 'waived',
    })
    const reason = words.meaning('billing_reason', order.billing_reason, reasons)
    if (!status || reason === undefined || reason === 'usage') return []
    // Polar calls an order refunded even if the part that the balance paid is kept.
    const isReturned = order.status === 'refunded' && (order.applied_balance_amount ?? 0) >= 0
    const lines = linesOf(order, known, words)
    return [{ id: order.id, status, reason, createdAt: order.created_at, lines, isReturned }]
  })
}
