/**
 * Translates Lemon Squeezy's orders, invoices and subscriptions. A new subscription has both an order and an
 * initial invoice for one payment: the order is the sale. Ids are numbers per type, so sales get a prefix.
 */
import * as z from 'zod'
import { lemonSqueezyEventKind } from '../seller/event-kinds.ts'
import type {
  BillingAdapter,
  Route,
  SaleEvents,
  SubscriptionEvents,
} from '../../billing/adapter.ts'
import type { Buyer, Item, Line, Sale, SaleFacts, SubscriptionStatus } from '../../billing/facts.ts'
import { HookledgerError } from '../../core/errors.ts'
import { money } from '../../core/money.ts'
import { name } from '../../workflow/resolution.ts'
import type { AnyEvent } from '../../workflow/workflow.ts'
import { fieldOf } from '../define-source.ts'
import { allPages, type Json } from '../seller/newest-first.ts'
import { orMissing, type RestApi } from '../seller/rest-api.ts'
import { customerFor, id, metadata, optional, periodFrom, read, time } from '../seller/translate.ts'
import { get, pages, paidStatuses, type Resource } from './lists.ts'

function resource<T extends object>(attributes: z.ZodType<T>): z.ZodType<T & { id: string }> {
  return z.object({ id, attributes }).transform((each) => ({ ...each.attributes, id: each.id }))
}

const common = z.object({
  customer_id: id,
  user_email: optional(z.string()),
  status: z.string(),
  created_at: time,
})
const payment = common.extend({
  total: z.int(),
  currency: z.string(),
  refunded_amount: optional(z.int()),
})
const item = z.object({ variant_id: id, product_id: id })
const order = resource(
  payment.extend({
    first_order_item: item.extend({ price_id: optional(id), quantity: optional(z.int()) }),
  }),
)
const invoice = resource(payment.extend({ subscription_id: id, billing_reason: z.string() }))
const price = resource(
  z.object({
    renewal_interval_unit: optional(z.string()),
    renewal_interval_quantity: optional(z.int()),
    trial_interval_unit: optional(z.string()),
  }),
)
const subscription = resource(
  common.extend({
    ...item.shape,
    first_subscription_item: optional(z.object({ quantity: z.int() })),
    pause: optional(z.object({ mode: z.string() })),
    trial_ends_at: optional(time),
    renews_at: optional(time),
    ends_at: optional(time),
    updated_at: time,
  }),
)
type Payment = z.infer<typeof payment>

/** Only webhooks carry the checkout's custom data. The API never returns it. */
const customData = (event: AnyEvent): Buyer['metadata'] =>
  read(metadata, fieldOf(event, 'meta.custom_data'))

/** Variant and product ids can be the same number, so a product is listed as `product:<id>`. */
function itemOf(
  { variant_id, product_id }: z.infer<typeof item>,
  quantity: number | undefined,
): Item {
  return { ids: [variant_id, `product:${product_id}`], quantity: quantity || 1 }
}

function periodOf(start: string, plan: z.infer<typeof price> | undefined): Line['period'] {
  return plan?.renewal_interval_unit
    ? periodFrom(start, plan.renewal_interval_unit, plan.renewal_interval_quantity ?? 1)
    : undefined
}

async function priceOf(api: RestApi, current: Resource): Promise<Resource | undefined> {
  const found = fieldOf(current, 'attributes.first_subscription_item.price_id')
  return found ? get(api, 'price', String(found)) : undefined
}

/** For older orders, which name no price. */
async function newestPrice(api: RestApi, variant: string): Promise<Resource> {
  const [newest] = (await pages('price', 'variant_id', variant)(api, undefined)).items
  if (!newest) throw new Error("the order's variant has no price")
  return newest as Resource
}

function opening(
  event: AnyEvent,
  opens: string,
  { status, customer_id: customer, created_at: paidAt }: Payment,
): Route {
  if (!paidStatuses.includes(status)) return { names: [], ignore: 'it is not paid' }
  return {
    opens,
    names: [name('sale', opens)],
    customer,
    paidAt,
    tag: customData(event)['hookledger'],
  }
}

/** An order and its initial invoice report the same total, so both use one key. */
function refundOf({ refunded_amount, status, total, currency }: Payment): SaleFacts {
  return {
    refunded: {
      payment: 'total',
      cumulative: money(status === 'refunded' ? total : (refunded_amount ?? 0), currency),
    },
  }
}

function saleOf(
  event: AnyEvent,
  paid: Payment,
  fetched: unknown,
  sale: Omit<Sale, 'buyer' | 'total' | 'paidAt'>,
): SaleFacts {
  // A resent webhook shows the refunded amount of its first delivery.
  const { latest } = read(z.object({ latest: optional(resource(payment)) }), fetched)
  const total = money(Math.max(0, paid.total), paid.currency)
  const buyer = { metadata: customData(event), email: paid.user_email }
  return {
    ...refundOf(latest ?? paid),
    payment: { id: sale.id, money: total },
    sale: { ...sale, buyer, total, paidAt: paid.created_at },
  }
}

const orders: SaleEvents<RestApi> = {
  types: ['order_created'],
  route(event) {
    const paid = read(order, event['data'])
    return opening(event, `order-${paid.id}`, paid)
  },
  async gather({ api, event, withHistory }) {
    const { id, first_order_item: line } = read(order, event['data'])
    const latest = withHistory && !event.synthetic ? await get(api, 'order', id) : undefined
    const plan = line.price_id
      ? await get(api, 'price', line.price_id)
      : await newestPrice(api, line.variant_id)
    if (plan.attributes['category'] !== 'subscription') return { plan, latest }
    const listed = pages('subscription', 'order_id', id)
    const [current] = await allPages(api, listed, ['attributes.order_id', id])
    if (!current) throw new Error("the order's subscription is not listed yet")
    return { plan, current, latest }
  },
  facts(event, fetched) {
    const paid = read(order, event['data'])
    const { plan, current } = read(
      z.object({ plan: price, current: optional(subscription) }),
      fetched,
    )
    // The trial's end may be cleared once it has passed.
    const isTrial = current?.trial_ends_at ?? (plan.trial_interval_unit && paid.total === 0)
    const line = {
      id: '1',
      ...itemOf(paid.first_order_item, paid.first_order_item.quantity),
      recurring: !!current,
      period: current && periodOf(paid.created_at, plan),
      share: 1,
    }
    const reason = current ? (isTrial ? 'trial' : 'period') : 'purchase'
    return {
      ...saleOf(event, paid, fetched, {
        id: `order-${paid.id}`,
        record: 'order',
        subscription: current?.id,
        lines: [line],
        reason,
      }),
      names: current && [name('initial_invoice', current.id)],
    }
  },
}

const invoices: SaleEvents<RestApi> = {
  types: ['subscription_payment_success'],
  route(event) {
    const paid = read(invoice, event['data'])
    if (paid.billing_reason === 'initial') return { names: [], ignore: 'its order is the sale' }
    return { ...opening(event, `invoice-${paid.id}`, paid), subscription: paid.subscription_id }
  },
  // An invoice has no lines and no period.
  async gather({ api, event, withHistory }) {
    const { id, subscription_id } = read(invoice, event['data'])
    const current = await get(api, 'subscription', subscription_id)
    const latest =
      withHistory && !event.synthetic ? await get(api, 'subscription-invoice', id) : undefined
    return { current, plan: await priceOf(api, current), latest }
  },
  facts(event, fetched) {
    const paid = read(invoice, event['data'])
    const { plan, current } = read(
      z.object({ plan: optional(price), current: subscription }),
      fetched,
    )
    const renews = paid.billing_reason === 'renewal'
    const line = {
      id: '1',
      ...itemOf(current, current.first_subscription_item?.quantity),
      recurring: true,
      period: periodOf(paid.created_at, plan),
      share: renews ? 1 : null,
    }
    return saleOf(event, paid, fetched, {
      id: `invoice-${paid.id}`,
      record: 'subscription-invoice',
      subscription: current.id,
      lines: [line],
      reason: renews ? 'period' : 'change',
    })
  },
}

const refunds: SaleEvents<RestApi> = {
  types: ['order_refunded', 'subscription_payment_refunded'],
  route(event) {
    if (fieldOf(event, 'data.type') === 'orders')
      return { names: [name('sale', `order-${read(order, event['data']).id}`)] }
    const { id, billing_reason: reason, subscription_id } = read(invoice, event['data'])
    return {
      names: [
        reason === 'initial'
          ? name('initial_invoice', subscription_id)
          : name('sale', `invoice-${id}`),
      ],
    }
  },
  facts: (event) => refundOf(read(resource(payment), event['data'])),
}

const statuses = new Map<string, SubscriptionStatus>([
  ...(['active', 'past_due', 'paused', 'unpaid'] as const).map((same) => [same, same] as const),
  ['on_trial', 'trialing'],
  // It runs until `ends_at`.
  ['cancelled', 'active'],
  ['expired', 'ended'],
])

const subscriptions: SubscriptionEvents<RestApi> = {
  types: ['created', 'updated', 'cancelled', 'resumed', 'expired', 'paused', 'unpaused'].map(
    (each) => `subscription_${each}`,
  ),
  pauses: ['free'],
  route(event) {
    const { id, customer_id: customer } = read(resource(common), event['data'])
    return {
      opens: id,
      names: [name('subscription', id)],
      customer,
      tag: customData(event)['hookledger'],
    }
  },
  async fetch({ api, object }) {
    const current = await get(api, 'subscription', object.value)
    if (!['past_due', 'unpaid', 'paused'].includes(String(current.attributes['status'])))
      return { ...current, bills: [] }
    const { items: bills } = await pages(
      'subscription-invoice',
      'subscription_id',
      current.id,
    )(api, undefined)
    return { ...current, bills, plan: await priceOf(api, current) }
  },
  read(object, event) {
    const current = read(subscription, object)
    const { bills, plan } = read(
      z.object({ bills: optional(z.array(invoice)), plan: optional(price) }),
      object,
    )
    const held = itemOf(current, current.first_subscription_item?.quantity)
    const paid = bills?.find(
      (each) => each.status === 'paid' && each.total > 0 && each.billing_reason !== 'updated',
    )
    const until = paid && periodOf(paid.created_at, plan)?.end
    const isFree = current.status === 'paused' && current.pause?.mode === 'free'
    return {
      id: current.id,
      buyer: { metadata: customData(event), email: current.user_email },
      createdAt: current.created_at,
      status: isFree ? 'active' : (statuses.get(current.status) ?? { unknown: current.status }),
      pause: isFree ? 'free' : undefined,
      items: [held],
      periodEnd: current.renews_at,
      endsAt: current.ends_at,
      unpaidSince:
        bills?.findLast(({ status }) => status === 'pending')?.created_at ??
        until ??
        current.updated_at,
      paid: until ? [{ ...held, until }] : [],
      isSummary: !bills,
    }
  },
}

/** Billing on Lemon Squeezy. */
export const lemonSqueezyBilling: BillingAdapter<RestApi> = {
  kindOf: lemonSqueezyEventKind,
  sales: [orders, invoices, refunds],
  subscriptions,
  records: { sales: ['order', 'subscription-invoice'], subscription: 'subscription' },
  simulate: async () => new (await import('./simulator.ts')).LemonSqueezySimulator(),
  async checkout(api, input) {
    const variant = await get(api, 'variant', input.id)
    const product = await get(api, 'product', String(variant.attributes['product_id']))
    const store = { data: { type: 'stores', id: String(product.attributes['store_id']) } }
    const create = async (type: string, attributes: Json, related: Json = {}): Promise<Resource> =>
      (
        await api.post<{ data: Resource }>(`/v1/${type}`, {
          data: { type, attributes, relationships: { store, ...related } },
        })
      ).data
    const { customer_email, ...params } = input.params
    const given = (params['checkout_data'] ?? {}) as Json
    const customer = await customerFor(
      input,
      async (email) => (await create('customers', { email, name: given['name'] ?? email })).id,
    )
    const { id, attributes } = await create(
      'checkouts',
      {
        ...params,
        product_options: {
          ...(params['product_options'] as Json),
          redirect_url: input.successUrl,
          enabled_variants: [Number(input.id)],
        },
        checkout_data: {
          ...given,
          // A checkout finds its customer by address.
          email: customer
            ? (await get(api, 'customer', customer)).attributes['email']
            : (customer_email ?? given['email']),
          custom: { ...(given['custom'] as Json), ...input.tag },
          variant_quantities: [{ variant_id: Number(input.id), quantity: input.quantity }],
        },
      },
      { variant: { data: { type: 'variants', id: input.id } } },
    )
    return { id, url: String(attributes['url']) }
  },
  // Nothing leads from a checkout to its order, so a confirmation stays pending.
  async findCheckout(api, id) {
    const found = await orMissing(get(api, 'checkout', id))
    return (
      found && {
        tag: read(metadata, fieldOf(found, 'attributes.checkout_data.custom'))['hookledger'],
        createdAt: String(found.attributes['created_at']),
      }
    )
  },
  async portal(api, { customer }) {
    const url = fieldOf(await get(api, 'customer', customer), 'attributes.urls.customer_portal')
    if (typeof url === 'string') return { url }
    throw new HookledgerError(
      'HKL_BILLING_REFUSED',
      'Lemon Squeezy has a portal only for customers with a subscription',
    )
  },
  knows: async (api, id) =>
    (await orMissing(
      id.startsWith('product:') ? get(api, 'product', id.slice(8)) : get(api, 'variant', id),
    )) !== null,
}
