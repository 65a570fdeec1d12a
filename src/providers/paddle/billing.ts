/** Translates Paddle's transactions, adjustments and subscriptions. */
import * as z from 'zod'
import { paddleEventKind } from '../seller/event-kinds.ts'
import type {
  BillingAdapter,
  BuyerSearch,
  SaleEvents,
  SubscriptionEvents,
} from '../../billing/adapter.ts'
import type { Buyer, Line, Sale, SaleFacts } from '../../billing/facts.ts'
import { HookledgerError } from '../../core/errors.ts'
import { money } from '../../core/money.ts'
import { name } from '../../workflow/resolution.ts'
import { allPages, type Json } from '../seller/newest-first.ts'
import { orMissing, path, type RestApi } from '../seller/rest-api.ts'
import { customerFor, id, metadata, optional, periodFrom, read, time } from '../seller/translate.ts'
import { pages } from './lists.ts'

const period = optional(
  z
    .object({ starts_at: time, ends_at: time })
    .transform((each) => ({ start: each.starts_at, end: each.ends_at })),
)
const cycle = optional(z.object({ interval: z.string(), frequency: z.int() }))
const price = z.object({ id, product_id: id, billing_cycle: cycle, trial_period: cycle })
const owned = z.object({ id, customer_id: optional(id), custom_data: metadata })
const transaction = owned.extend({
  status: z.string(),
  origin: z.string(),
  subscription_id: optional(id),
  currency_code: z.string(),
  created_at: time,
  billed_at: optional(time),
  billing_period: period,
  billing_details: optional(z.object({ payment_terms: cycle })),
  items: z.array(z.object({ price: optional(price) })),
  details: z.object({
    totals: z.object({ grand_total: z.string() }),
    line_items: z.array(
      z.object({
        id,
        price_id: id,
        quantity: z.int(),
        product: optional(z.object({ id })),
        proration: optional(z.object({ rate: z.coerce.number(), billing_period: period })),
      }),
    ),
  }),
})
const adjustment = z.object({
  id,
  transaction_id: id,
  action: z.string(),
  status: z.enum(['pending_approval', 'approved', 'rejected', 'reversed']),
  currency_code: z.string(),
  totals: z.object({ total: z.string() }),
})
const adjusted = z.object({ adjustments: z.array(adjustment) })
const subscription = owned.extend({
  status: z.string(),
  created_at: time,
  items: z.array(z.object({ price, quantity: z.int() })),
  current_billing_period: period,
  scheduled_change: optional(z.object({ action: z.string(), effective_at: time })),
  fetched: optional(z.object({ email: optional(z.string()), transactions: z.array(transaction) })),
})
type Transaction = z.infer<typeof transaction>

/** The customer whose email address is needed to find the subject. */
function customerToFetch(search: BuyerSearch, object: unknown): string | undefined {
  const { customer_id: customer, custom_data } = read(owned, object)
  const isNeeded = customer && search.needsBuyer && search.needsEmail({ metadata: custom_data })
  return isNeeded ? customer : undefined
}

async function emailOf(
  api: RestApi,
  search: BuyerSearch,
  object: unknown,
): Promise<Buyer['email']> {
  const customer = customerToFetch(search, object)
  if (customer === undefined) return undefined
  return (await api.get<{ data: { email: string } }>(path`/customers/${customer}`)).data.email
}

function linesOf({ items, details, billing_period }: Transaction): Line[] {
  return details.line_items.map(({ id, price_id, product, quantity, proration }) => {
    const price = items.find((item) => item.price?.id === price_id)?.price
    const recurring = !!(proration ?? price?.billing_cycle)
    return {
      id,
      ids: [price_id, product?.id ?? price?.product_id ?? []].flat(),
      quantity: Math.abs(quantity),
      recurring,
      period: recurring ? (proration?.billing_period ?? billing_period) : undefined,
      share: (quantity < 0 ? -1 : 1) * (proration?.rate ?? 1),
    }
  })
}

function reasonOf({ origin, subscription_id, items }: Transaction): Sale['reason'] {
  if (!subscription_id || origin === 'subscription_charge') return 'purchase'
  if (origin === 'subscription_update') return 'change'
  return origin !== 'subscription_recurring' && items.some(({ price }) => price?.trial_period)
    ? 'trial'
    : 'period'
}

const refundStatus = {
  pending_approval: 'pending',
  approved: 'succeeded',
  rejected: 'failed',
  reversed: 'failed',
} as const
const disputeStatus = {
  pending_approval: 'open',
  approved: 'lost',
  rejected: 'won',
  reversed: 'won',
} as const

/** A chargeback takes the money at once, and winning marks it reversed. A credit returns no money. */
function returnsOf(fetched: unknown): SaleFacts {
  const { adjustments } = read(adjusted, fetched)
  const of = <S>(actions: string[], statuses: Record<keyof typeof refundStatus, S>) =>
    adjustments
      .filter(({ action }) => actions.includes(action))
      .map((each) => ({
        id: each.id,
        payment: each.transaction_id,
        money: money(each.totals.total, each.currency_code),
        status: statuses[each.status],
      }))
  return {
    refunds: of(['refund'], refundStatus),
    disputes: of(['chargeback', 'chargeback_warning'], disputeStatus),
  }
}

const adjustmentsOf = (api: RestApi, transaction_id: string): Promise<Json[]> =>
  allPages(api, pages('adjustments', { transaction_id }), ['transaction_id', transaction_id])

const sales: SaleEvents<RestApi> = {
  // `transaction.paid` comes earlier, but lacks the subscription's id.
  types: ['transaction.completed'],
  route(event) {
    const sale = read(transaction, event['data'])
    if (sale.origin === 'subscription_payment_method_change')
      return { names: [], ignore: 'it only changes the payment method' }
    return {
      opens: sale.id,
      names: [name('transaction', sale.id)],
      subscription: sale.subscription_id,
      customer: sale.customer_id,
      tag: sale.custom_data['hookledger'],
    }
  },
  gather: async ({ api, event, withHistory, ...search }) => ({
    email: await emailOf(api, search, event['data']),
    adjustments: withHistory ? await adjustmentsOf(api, read(owned, event['data']).id) : [],
  }),
  isComplete: (event, search) => customerToFetch(search, event['data']) === undefined,
  facts(event, fetched = { adjustments: [] }) {
    const sale = read(transaction, event['data'])
    const total = money(sale.details.totals.grand_total, sale.currency_code)
    return {
      ...returnsOf(fetched),
      payment: { id: sale.id, money: total },
      sale: {
        id: sale.id,
        record: 'transaction',
        buyer: { metadata: sale.custom_data, email: (fetched as Buyer).email },
        subscription: sale.subscription_id,
        total,
        paidAt: sale.billed_at ?? sale.created_at,
        lines: linesOf(sale),
        reason: reasonOf(sale),
      },
    }
  },
}

const returns: SaleEvents<RestApi> = {
  types: ['adjustment.created', 'adjustment.updated'],
  route: (event) => ({
    names: [name('transaction', read(adjustment, event['data']).transaction_id)],
  }),
  mirror: {
    object: (event) => name('adjustments', read(adjustment, event['data']).transaction_id),
    fetch: async ({ api, object }) => ({ adjustments: await adjustmentsOf(api, object.value) }),
  },
  facts: (_, fetched) => returnsOf(fetched),
}

function dueAt({ billed_at, created_at, billing_details }: Transaction): string {
  const { interval = 'day', frequency = 0 } = billing_details?.payment_terms ?? {}
  return periodFrom(billed_at ?? created_at, interval, frequency).end
}

const subscriptions: SubscriptionEvents<RestApi> = {
  types: [
    'created',
    'updated',
    'activated',
    'trialing',
    'past_due',
    'paused',
    'resumed',
    'canceled',
    'imported',
  ].map((each) => `subscription.${each}`),
  route(event) {
    const { id, customer_id: customer, custom_data } = read(owned, event['data'])
    return {
      opens: id,
      names: [name('subscription', id)],
      customer,
      tag: custom_data['hookledger'],
    }
  },
  async fetch({ api, object, ...search }) {
    const { data } = await api.get<{ data: Json }>(path`/subscriptions/${object.value}`)
    const isInterrupted = data['status'] === 'past_due' || data['status'] === 'paused'
    const latest = pages('transactions', {
      subscription_id: object.value,
      status: 'completed,past_due',
    })
    const transactions = isInterrupted ? (await latest(api, undefined)).items : []
    return { ...data, fetched: { email: await emailOf(api, search, data), transactions } }
  },
  read(current) {
    const { id, status, fetched, scheduled_change: change, ...rest } = read(subscription, current)
    const transactions = fetched?.transactions ?? []
    const paid = transactions.find(
      (each) =>
        each.status === 'completed' &&
        reasonOf(each) === 'period' &&
        each.origin !== 'subscription_payment_method_change',
    )
    const known = (['trialing', 'active', 'past_due', 'paused'] as const).find(
      (each) => each === status,
    )
    return {
      id,
      buyer: { metadata: rest.custom_data, email: fetched?.email },
      createdAt: rest.created_at,
      status: status === 'canceled' ? 'ended' : (known ?? { unknown: status }),
      items: rest.items.map(({ price, quantity }) => ({
        ids: [price.id, price.product_id],
        quantity,
      })),
      periodStart: rest.current_billing_period?.start,
      periodEnd: rest.current_billing_period?.end,
      endsAt: change?.action === 'cancel' ? change.effective_at : undefined,
      unpaidSince: transactions
        .filter((each) => each.status === 'past_due')
        .map(dueAt)
        .sort()[0],
      paid:
        paid &&
        linesOf(paid).flatMap(({ ids, quantity, period }) =>
          period ? { ids, quantity, until: period.end } : [],
        ),
      isSummary: !fetched,
    }
  },
}

/** Billing on Paddle. */
export const paddleBilling: BillingAdapter<RestApi> = {
  kindOf: paddleEventKind,
  sales: [sales, returns],
  subscriptions,
  records: { sales: ['transaction'], subscription: 'subscription' },
  simulate: async () => new (await import('./simulator.ts')).PaddleSimulator(),
  async checkout(api, input) {
    const { customer_email: _, ...params } = input.params
    const { data } = await api.post<{ data: { id: string; checkout?: { url?: string } } }>(
      '/transactions',
      {
        ...params,
        items: [{ price_id: input.id, quantity: input.quantity }],
        custom_data: { ...(params['custom_data'] as Json), ...input.tag },
        customer_id: await customerFor(
          input,
          async (email) =>
            (await api.post<{ data: { id: string } }>('/customers', { email })).data.id,
        ),
      },
    )
    // The URL is the app's own page with Paddle.js, which is the only place to set a success URL.
    if (!data.checkout?.url)
      throw new HookledgerError(
        'HKL_BILLING_REFUSED',
        "Paddle returned no checkout URL: set a default payment link in Paddle's checkout settings",
      )
    const url = new URL(data.checkout.url)
    url.searchParams.set('success_url', input.successUrl)
    return { id: data.id, url: url.href }
  },
  async findCheckout(api, id) {
    const found = await orMissing(api.get<{ data: Json }>(path`/transactions/${id}`))
    if (found === null) return null
    const { custom_data, created_at, subscription_id, status } = read(transaction, found.data)
    return {
      tag: custom_data['hookledger'],
      createdAt: created_at,
      subscription: subscription_id,
      sale: status === 'completed' ? { id, record: 'transaction' } : undefined,
    }
  },
  async portal(api, { customer }) {
    const { data } = await api.post<{ data: { urls: { general: { overview: string } } } }>(
      path`/customers/${customer}/portal-sessions`,
      {},
    )
    return { url: data.urls.general.overview }
  },
  knows: async (api, id) =>
    (await orMissing(api.get(path`/${id.startsWith('pro_') ? 'products' : 'prices'}/${id}`))) !==
    null,
}
