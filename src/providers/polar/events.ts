/** Polar's events about sales and subscriptions, and what is fetched for them. */
import * as z from 'zod'
import type { Route, SaleEvents, SubscriptionEvents } from '../../billing/rules/adapter.ts'
import type {
  Buyer,
  Dispute,
  Interval,
  Line,
  Refund,
  SaleFacts,
} from '../../billing/rules/facts.ts'
import type { PaymentFailure, Subscription, SubscriptionStatus } from '../../billing/rules/facts.ts'
import { money } from '../../base/core/money.ts'
import { name } from '../../engine/workflow/route/resolution.ts'
import type { AnyEvent } from '../../engine/workflow/workflow.ts'
import { fieldOf } from '../shared/source/define-source.ts'
import { allPages, type Json } from '../shared/seller/newest-first.ts'
import { path, type RestApi } from '../shared/seller/rest-api.ts'
import {
  id,
  intervalUnit,
  metadata,
  optional,
  periodFrom,
  read,
  time,
} from '../shared/seller/translate.ts'
import { Vocabulary } from '../shared/payments/vocabulary.ts'
import { isPaidRenewal, ordersOf, pages } from './lists.ts'
import { billsOf, needsLookup, saleOf } from './orders.ts'
import { costIn, price } from './prices.ts'
import { paymentFailure } from '../shared/payments/payment-failure.ts'
import { dateOfText } from '../shared/source/event-naming.ts'

const bought = z.object({
  id,
  metadata,
  created_at: time,
  customer_id: id,
  customer: z.object({ email: optional(z.string()), external_id: optional(z.string()) }),
})
const order = bought.extend({
  total_amount: z.int(),
  currency: z.string(),
  subscription: optional(z.object({ id })),
  checkout_id: optional(z.string()),
  billing_reason: optional(z.string()),
  items: z.array(z.object({ proration: z.boolean() })),
})
const subscription = bought.extend({
  status: z.string(),
  product_id: id,
  seats: optional(z.int()),
  units: optional(z.int()),
  amount: optional(z.int()),
  checkout_id: id.nullish(),
  prices: optional(z.array(z.object({ amount_type: z.string() }))),
  recurring_interval: intervalUnit,
  recurring_interval_count: optional(z.int()),
  started_at: optional(time),
  current_period_start: time,
  current_period_end: optional(time),
  trial_end: optional(time),
  ends_at: optional(time),
  ended_at: optional(time),
  past_due_at: optional(time),
  pending_update: optional(
    z.object({
      applies_at: optional(time),
      product_id: optional(id),
      seats: optional(z.int()),
      units: optional(z.int()),
    }),
  ),
})
const returned = z.object({
  id,
  order_id: id,
  status: z.string(),
  amount: z.int(),
  tax_amount: z.int(),
  currency: z.string(),
  created_at: z.string().nullish(),
})
const returns = z.object({ refunds: z.array(returned), disputes: z.array(returned) })

const refundStatuses = {
  pending: 'pending',
  succeeded: 'succeeded',
  failed: 'failed',
  canceled: 'failed',
} as const
/** A prevented dispute comes with a refund, which is what takes the access. */
const disputeStatuses = {
  early_warning: 'inquiry',
  needs_response: 'open',
  under_review: 'open',
  lost: 'lost',
  won: 'won',
  prevented: 'won',
} as const

/** Translates fetched `refunds` and `disputes`. */
export function returnsOf(fetched: unknown, words: Vocabulary = new Vocabulary()): SaleFacts {
  const { refunds, disputes } = read(returns, fetched)
  // The amount excludes tax, and the order's total includes it.
  const common = (each: z.infer<typeof returned>): Omit<Refund, 'status'> => ({
    id: each.id,
    payment: each.order_id,
    money: money(each.amount + each.tax_amount, each.currency),
  })
  return {
    refunds: refunds.flatMap((each): Refund[] => {
      const status = words.meaning('refund status', each.status, refundStatuses)
      const isTax = each.amount === 0 && each.tax_amount > 0
      const createdMs = dateOfText(each.created_at)?.getTime()
      const canceled = each.status === 'canceled' && { canceled: true }
      return status
        ? [
            {
              ...common(each),
              status,
              createdMs,
              ...canceled,
              ...(isTax && { tax: each.tax_amount }),
            },
          ]
        : []
    }),
    disputes: disputes.flatMap((each): Dispute[] => {
      const status = words.meaning('dispute status', each.status, disputeStatuses)
      return status ? [{ ...common(each), status }] : []
    }),
    unknown: words.unknown,
  }
}

function buyerOf({ metadata, customer }: z.infer<typeof bought>): Buyer {
  return { metadata, email: customer.email, reference: customer.external_id }
}

function opening(
  kind: string,
  { id, customer_id: customer, metadata }: z.infer<typeof bought>,
): Route {
  return { opens: id, names: [name(kind, id)], customer, tag: metadata['hookledger'] }
}

/**
 * A subscription's orders back to the second last paid renewal, because the last one may prorate the
 * period before it. With a proration among them, also the products.
 */
async function historyOf(api: RestApi, subscription_id: string): Promise<Json> {
  const renewals: Json[] = []
  const isLast = (each: Json): boolean => isPaidRenewal(each) && renewals.push(each) > 1
  const all = await ordersOf(api, subscription_id, isLast)
  const orders = renewals[1] ? all.slice(0, all.indexOf(renewals[1]) + 1) : all
  const hasProration = orders.some(({ items }) =>
    [items].flat().some((each) => fieldOf(each, 'proration')),
  )
  const products = hasProration ? await allPages(api, pages('product', {})) : []
  return {
    orders: orders.map(({ customer: _, billing_address: __, ...rest }) => rest),
    products: products.map(({ id, prices, recurring_interval, recurring_interval_count }) => ({
      id,
      prices,
      recurring_interval,
      recurring_interval_count,
    })),
  }
}

const isProrated = (event: AnyEvent): boolean =>
  read(order, event['data']).items.some(({ proration }) => proration)

/** The current prices explain most renewals. A change also bills prices that the subscription has lost. */
async function lookUp(api: RestApi, event: AnyEvent): Promise<Json> {
  const plan = read(order, event['data']).subscription?.id
  if (plan === undefined || !(isProrated(event) || needsLookup(event['data'])))
    return { prices: [] }
  const { prices } = await api.get<Json>(path`/v1/subscriptions/${plan}`)
  const needsMore = isProrated(event) || needsLookup(event['data'], { prices })
  return { prices, ...(needsMore && (await historyOf(api, plan))) }
}

/** The reasons of the orders that a checkout creates, also one that upgrades a free plan. Its id must not name their renewals. */
const firstOrders = ['purchase', 'subscription_create', 'subscription_update']

const toOrder = (event: AnyEvent): Route => ({
  names: [name('polar_order', read(returned, event['data']).order_id)],
})

/** The events about orders, refunds and disputes. */
export const sales: readonly SaleEvents<RestApi>[] = [
  {
    types: ['order.paid'],
    route(event) {
      const sale = read(order, event['data'])
      const checkout = firstOrders.includes(sale.billing_reason ?? '')
        ? sale.checkout_id
        : undefined
      return { ...opening('polar_order', sale), subscription: sale.subscription?.id, checkout }
    },
    async gather({ api, event, withHistory }) {
      const { id } = read(order, event['data'])
      const history = async (kind: string): Promise<Json[]> =>
        withHistory ? allPages(api, pages(kind, { order_id: id }), ['order_id', id]) : []
      return {
        ...(await lookUp(api, event)),
        refunds: await history('refund'),
        disputes: await history('dispute'),
      }
    },
    isComplete: (event) => !isProrated(event) && !needsLookup(event['data']),
    facts(event, fetched = { refunds: [], disputes: [] }) {
      const sale = read(order, event['data'])
      const words = new Vocabulary()
      const total = money(Math.max(0, sale.total_amount), sale.currency)
      return {
        payment: { id: sale.id, money: total },
        sale: {
          id: sale.id,
          record: 'order',
          buyer: buyerOf(sale),
          subscription: sale.subscription?.id,
          total,
          paidAt: sale.created_at,
          ...saleOf(event['data'], fetched, words),
        },
        ...returnsOf(fetched, words),
      }
    },
  },
  {
    types: ['refund.created', 'refund.updated'],
    route: toOrder,
    facts: (event) => returnsOf({ refunds: [event['data']], disputes: [] }),
  },
  {
    types: ['dispute.created', 'dispute.updated'],
    route: toOrder,
    mirror: {
      object: (event) => name('dispute', read(returned, event['data']).id),
      fetch: ({ api, object }) => api.get(path`/v1/disputes/${object.value}`),
    },
    facts: (_, current) => returnsOf({ refunds: [], disputes: [current] }),
  },
]

/** What a subscription's status means. */
export const statuses: Readonly<Record<string, SubscriptionStatus>> = {
  incomplete: 'pending',
  incomplete_expired: 'expired',
  trialing: 'trialing',
  active: 'active',
  past_due: 'past_due',
  paused: 'paused',
  unpaid: 'unpaid',
  // A trial without a card has run out. The buyer can still pay until Polar revokes it.
  trial_ended: 'unpaid',
  canceled: 'ended',
}
const isStopped = (status: unknown): boolean =>
  ['past_due', 'paused', 'unpaid'].includes(statuses[String(status)] ?? '')

/**
 * The API subscribes a customer to a free product without a checkout, and creates no order for its
 * first period. That period may be over when the subscription's subject becomes known.
 */
function unbilledPeriod(current: z.infer<typeof subscription>, interval: Interval): Line['period'] {
  const { started_at: start, current_period_end: end } = current
  const isFree = current.status === 'active' && current.checkout_id === null && current.amount === 0
  if (!isFree || !start || !end) return undefined
  if (start === current.current_period_start) return { start, end }
  // A subscription that was moved to Polar started long before it was created there.
  const isOwn = Math.abs(Date.parse(start) - Date.parse(current.created_at)) < 60_000
  return isOwn ? periodFrom(start, interval) : undefined
}

/** Undefined if a price cannot be read, which must not stop the subscription. */
function unitCost(object: unknown): number | undefined {
  const prices = z.array(price).safeParse(fieldOf(object, 'prices')).data ?? []
  return costIn(prices, undefined)?.costOf?.(1)
}

function scheduledChange(
  { pending_update: next, product_id, current_period_end }: z.infer<typeof subscription>,
  quantity: number,
): Subscription['scheduled'] {
  const at = next?.applies_at ?? current_period_end
  if (next === undefined || at === undefined) return undefined
  const ids = [next.product_id ?? product_id]
  return { at, items: [{ ids, quantity: next.seats ?? next.units ?? quantity }] }
}

/** The event that only causes a fetch. Polar has no such type. */
const refresh = 'subscription.refresh'

/** Polar serves reads from a replica, which can lag behind its webhooks. */
function isBehind(object: unknown, event: AnyEvent): boolean {
  const changedAt = (of: unknown): number =>
    Date.parse(String(fieldOf(of, 'modified_at') ?? fieldOf(of, 'created_at')))
  return changedAt(event['data']) > changedAt(object)
}

/** Why an order's payment failed. Undefined if the lookup fails, as without `payments:read`: it must not hold up `pastDue`. */
export async function fetchFailure(
  api: RestApi,
  order: string,
): Promise<PaymentFailure | undefined> {
  try {
    const query = { order_id: order, sorting: '-created_at' }
    const { items } = await api.get<{ items?: Json[] }>('/v1/payments/', query)
    return paymentFailure(items?.find((each) => each['order_id'] === order)?.['decline_reason'])
  } catch {
    return undefined
  }
}

/** The events about subscriptions. */
export const subscriptions: SubscriptionEvents<RestApi> = {
  types: [
    'created',
    'updated',
    'active',
    'canceled',
    'uncanceled',
    'past_due',
    'paused',
    'resumed',
    'cycled',
    'revoked',
  ]
    .map((each) => `subscription.${each}`)
    .concat(refresh),
  route(event) {
    if (event['type'] !== refresh) return opening('subscription', read(bought, event['data']))
    const opens = read(id, fieldOf(event, 'data.id'))
    return { opens, names: [name('subscription', opens)] }
  },
  hint: (id) => ({ eventType: refresh, body: { type: refresh, data: { id } } }),
  snapshot: (event) =>
    /^subscription\.(updated|active|cycled)$/.test(String(event['type']))
      ? event['data']
      : undefined,
  async fetch({ api, object, withBills }) {
    const current = await api.get<Json>(path`/v1/subscriptions/${object.value}`)
    if (!withBills && !isStopped(current['status'])) return current
    const whole = { ...current, ...(await historyOf(api, object.value)) }
    if (current['status'] !== 'past_due' && current['status'] !== 'unpaid') return whole
    const owed = billsOf(whole, true, new Vocabulary())?.find(({ status }) => status === 'failed')
    return { ...whole, decline_reason: owed && (await fetchFailure(api, owed.id))?.code }
  },
  read(object, event) {
    const current = read(subscription, object)
    const { id, status, product_id: product, prices = [] } = current
    const words = new Vocabulary()
    const bills = billsOf(object, status === 'past_due' || status === 'unpaid', words)
    const isUsage =
      prices.length > 0 && prices.every((each) => each.amount_type.startsWith('metered_'))
    const item = {
      ids: [product],
      ...(isUsage ? { isUsage, quantity: 0 } : { quantity: current.seats ?? current.units ?? 1 }),
    }
    const isCounted = prices.some((each) => /^(seat|unit)_based$/.test(each.amount_type))
    if (isCounted && (current.seats ?? current.units) === undefined)
      words.meaning('seats', 'missing', {})
    const interval = {
      unit: current.recurring_interval,
      count: current.recurring_interval_count ?? 1,
    }
    const period = unbilledPeriod(current, interval)
    return {
      id,
      buyer: buyerOf(current),
      createdAt: current.created_at,
      status: new Vocabulary().meaning('status', status, statuses) ?? { unknown: status },
      items: [
        { ...item, interval, ...(status === 'trialing' && { unitAmount: unitCost(object) }) },
      ],
      periodStart: current.current_period_start,
      periodEnd: current.current_period_end,
      trialEnd: current.trial_end,
      endsAt: current.ends_at,
      endedAt: current.ended_at,
      failure: paymentFailure(fieldOf(object, 'decline_reason')),
      unpaidSince: current.past_due_at,
      scheduled: scheduledChange(current, item.quantity),
      bills,
      unbilled: period && [
        { ...item, id: product, recurring: true, trial: false, share: 1, period },
      ],
      isCreation: event['type'] === 'subscription.created',
      isBehind: isBehind(object, event),
      isSummary: isStopped(status) && bills === undefined,
      unknown: words.unknown,
    }
  },
}
