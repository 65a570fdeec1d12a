/** Translates Polar's orders, refunds, disputes and subscriptions. */
import * as z from 'zod'
import { polarEventKind } from '../seller/event-kinds.ts'
import type {
  BillingAdapter,
  CheckoutInput,
  Route,
  SaleEvents,
  SubscriptionEvents,
} from '../../billing/adapter.ts'
import type { Dispute, Line, Refund, Sale, SubscriptionStatus } from '../../billing/facts.ts'
import { HookledgerError } from '../../core/errors.ts'
import { money } from '../../core/money.ts'
import { name } from '../../workflow/resolution.ts'
import type { AnyEvent } from '../../workflow/workflow.ts'
import { allPages, type Json } from '../seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../seller/rest-api.ts'
import { customerFor, id, metadata, optional, periodFrom, read, time } from '../seller/translate.ts'
import { pages } from './lists.ts'

const bought = z.object({
  id,
  metadata,
  created_at: time,
  customer_id: id,
  seats: optional(z.int()),
  units: optional(z.int()),
  customer: z.object({ email: optional(z.string()), external_id: optional(z.string()) }),
})
const terms = z.object({
  id,
  product_id: id,
  seats: optional(z.int()),
  units: optional(z.int()),
  current_period_start: time,
  current_period_end: optional(time),
  recurring_interval: z.string(),
  recurring_interval_count: optional(z.int()),
  trial_end: optional(time),
})
const order = bought.extend({
  product_id: optional(id),
  billing_reason: z.string(),
  total_amount: z.int(),
  currency: z.string(),
  subscription: optional(terms),
  items: z.array(
    z.object({
      proration: z.boolean(),
      product_price_id: optional(id),
      start_timestamp: optional(time),
      end_timestamp: optional(time),
    }),
  ),
})
const subscription = bought.extend({
  ...terms.shape,
  status: z.string(),
  ends_at: optional(time),
  past_due_at: optional(time),
})
const returned = z.object({
  id,
  order_id: id,
  amount: z.int(),
  tax_amount: z.int(),
  currency: z.string(),
})
const gathered = z.object({
  prices: z.array(z.object({ id, amount_type: z.string() })),
  refunds: z.array(z.unknown()),
  disputes: z.array(z.unknown()),
})
type Order = z.infer<typeof order>

function returnOf<S>(
  object: unknown,
  statuses: Readonly<Record<string, S>>,
): Omit<Refund, 'status'> & { status: S } {
  const each = read(returned.extend({ status: z.enum(Object.keys(statuses)) }), object)
  // The amount excludes tax, and the order's total includes it.
  return {
    id: each.id,
    payment: each.order_id,
    money: money(each.amount + each.tax_amount, each.currency),
    status: statuses[each.status] as S,
  }
}

const refundOf = (object: unknown): Refund =>
  returnOf(object, {
    pending: 'pending',
    succeeded: 'succeeded',
    failed: 'failed',
    canceled: 'failed',
  } as const)
/** A prevented dispute comes with a refund, which is what takes the access. */
const disputeOf = (object: unknown): Dispute =>
  returnOf(object, {
    early_warning: 'inquiry',
    needs_response: 'open',
    under_review: 'open',
    lost: 'lost',
    won: 'won',
    prevented: 'won',
  } as const)

function buyerOf({ metadata, customer }: z.infer<typeof bought>): Sale['buyer'] {
  return { metadata, email: customer.email, reference: customer.external_id }
}

function opening(
  kind: string,
  { id, customer_id: customer, metadata }: z.infer<typeof bought>,
): Route {
  return { opens: id, names: [name(kind, id)], customer, tag: metadata['hookledger'] }
}

/** For items without a period. An order read later carries the subscription's period of that later time. */
function periodOf(created: string, current: z.infer<typeof terms>): Line['period'] {
  const { current_period_start: start, current_period_end: end } = current
  if (end && start <= created && created < end) return { start, end }
  return periodFrom(created, current.recurring_interval, current.recurring_interval_count ?? 1)
}

function linesOf(sale: Order, metered: readonly string[]): Line[] {
  const { billing_reason: reason, subscription: plan, items } = sale
  const product = sale.product_id ?? plan?.product_id
  const billed = items.find(
    ({ proration, product_price_id: price }) => !proration && price && !metered.includes(price),
  )
  // The closing invoice of a cancellation is also called a cycle, but only bills usage.
  if (!product || (reason.endsWith('cycle') && !billed)) return []
  const { start_timestamp: start, end_timestamp: end } = billed ?? {}
  return [
    {
      id: product,
      ids: [product],
      quantity: sale.seats ?? sale.units ?? plan?.seats ?? plan?.units ?? 1,
      recurring: plan !== undefined,
      period: plan && (start && end ? { start, end } : periodOf(sale.created_at, plan)),
      share: reason === 'subscription_update' ? null : 1,
    },
  ]
}

function reasonOf({ billing_reason: reason, subscription }: Order): Sale['reason'] {
  if (!subscription) return 'purchase'
  if (reason === 'subscription_update') return 'change'
  return reason === 'subscription_create' && subscription.trial_end ? 'trial' : 'period'
}

/** The subscription that an order renews. Only its prices tell which lines are metered. */
function renewedBy({ subscription, billing_reason: reason }: Order): string | undefined {
  return reason.endsWith('cycle') ? subscription?.id : undefined
}

const toOrder = (event: AnyEvent): Route => ({
  names: [name('polar_order', read(returned, event['data']).order_id)],
})

const sales: SaleEvents<RestApi>[] = [
  {
    types: ['order.paid'],
    route(event) {
      const sale = read(order, event['data'])
      return { ...opening('polar_order', sale), subscription: sale.subscription?.id }
    },
    async gather({ api, event, withHistory }) {
      const sale = read(order, event['data'])
      const plan = renewedBy(sale)
      const history = async (kind: string): Promise<Json[]> =>
        withHistory ? allPages(api, pages(kind, { order_id: sale.id }), ['order_id', sale.id]) : []
      const prices = plan ? (await api.get<Json>(path`/v1/subscriptions/${plan}`))['prices'] : []
      return { prices, refunds: await history('refund'), disputes: await history('dispute') }
    },
    isComplete: (event) => renewedBy(read(order, event['data'])) === undefined,
    facts(event, fetched = { prices: [], refunds: [], disputes: [] }) {
      const sale = read(order, event['data'])
      const { prices, refunds, disputes } = read(gathered, fetched)
      const metered = prices
        .filter((price) => price.amount_type.startsWith('metered'))
        .map((price) => price.id)
      const total = money(Math.max(0, sale.total_amount), sale.currency)
      return {
        payment: { id: sale.id, money: total },
        refunds: refunds.map(refundOf),
        disputes: disputes.map(disputeOf),
        sale: {
          id: sale.id,
          record: 'order',
          buyer: buyerOf(sale),
          subscription: sale.subscription?.id,
          total,
          paidAt: sale.created_at,
          lines: linesOf(sale, metered),
          reason: reasonOf(sale),
        },
      }
    },
  },
  {
    types: ['refund.created', 'refund.updated'],
    route: toOrder,
    facts: (event) => ({ refunds: [refundOf(event['data'])] }),
  },
  {
    // Polar sends no such webhook. Reconciliation makes it from the list of disputes.
    types: ['dispute.updated'],
    route: toOrder,
    mirror: {
      object: (event) => name('dispute', read(returned, event['data']).id),
      fetch: ({ api, object }) => api.get(path`/v1/disputes/${object.value}`),
    },
    facts: (_, current) => ({ disputes: [disputeOf(current)] }),
  },
]

const statuses = new Map<string, SubscriptionStatus>([
  ...(['trialing', 'active', 'past_due', 'paused', 'unpaid'] as const).map(
    (same) => [same, same] as const,
  ),
  ['incomplete', 'pending'],
  ['incomplete_expired', 'expired'],
  ['canceled', 'ended'],
])

const subscriptions: SubscriptionEvents<RestApi> = {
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
  ].map((each) => `subscription.${each}`),
  route: (event) => opening('subscription', read(bought, event['data'])),
  fetch: ({ api, object }) => api.get(path`/v1/subscriptions/${object.value}`),
  read(object) {
    const current = read(subscription, object)
    return {
      id: current.id,
      buyer: buyerOf(current),
      createdAt: current.created_at,
      status: statuses.get(current.status) ?? { unknown: current.status },
      items: [{ ids: [current.product_id], quantity: current.seats ?? current.units ?? 1 }],
      periodStart: current.current_period_start,
      periodEnd: current.current_period_end,
      endsAt: current.ends_at,
      unpaidSince: current.past_due_at,
    }
  },
}

/** Polar counts seats or units, depending on the product's price. */
async function quantityOf(api: RestApi, { id, quantity }: CheckoutInput): Promise<Json> {
  if (quantity === 1) return {}
  const { prices } = await api.get<{ prices: Json[] }>(path`/v1/products/${id}`)
  const has = (type: string): boolean => prices.some((price) => price['amount_type'] === type)
  if (has('seat_based')) return { seats: quantity }
  if (has('unit_based')) return { units: quantity }
  throw new HookledgerError(
    'HKL_BILLING_INVALID',
    `Polar product ${id} has no seat-based or unit-based price: add one, or use quantity 1`,
  )
}

/** Billing on Polar. */
export const polarBilling: BillingAdapter<RestApi> = {
  kindOf: polarEventKind,
  sales,
  subscriptions,
  records: { sales: ['order'], subscription: 'subscription' },
  simulate: async () => new (await import('./simulator.ts')).PolarSimulator(),
  async checkout(api, input) {
    const { id, url } = await api.post<{ id: string; url: string }>('/v1/checkouts/', {
      ...input.params,
      products: [input.id],
      seats: undefined,
      units: undefined,
      ...(await quantityOf(api, input)),
      metadata: { ...(input.params['metadata'] as Json), ...input.tag },
      customer_id: await customerFor(
        input,
        async (email) => (await api.post<{ id: string }>('/v1/customers/', { email })).id,
      ),
      external_customer_id: undefined,
      success_url: input.successUrl,
      return_url: input.cancelUrl,
    })
    return { id, url }
  },
  async findCheckout(api, id) {
    const found = await orMissing(api.get(path`/v1/checkouts/${id}`))
    if (found === null) return null
    const checkout = read(z.object({ metadata, created_at: time }), found)
    const paid = (
      await allPages(api, pages('order', { checkout_id: id }), ['checkout_id', id])
    ).find((each) => each['paid'])
    const sale = paid && read(order, paid)
    return {
      tag: checkout.metadata['hookledger'],
      createdAt: checkout.created_at,
      subscription: sale?.subscription?.id,
      sale: sale && { id: sale.id, record: 'order' },
    }
  },
  async portal(api, { customer, returnUrl }) {
    const session = await api.post<{ customer_portal_url: string }>('/v1/customer-sessions/', {
      customer_id: customer,
      return_url: returnUrl,
    })
    return { url: session.customer_portal_url }
  },
  knows: async (api, id) => (await orMissing(api.get(path`/v1/products/${id}`))) !== null,
}
