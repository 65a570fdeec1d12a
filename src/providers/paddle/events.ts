/** Paddle's events about sales and subscriptions, and what is fetched for them. */
import * as z from 'zod'
import type {
  BuyerSearch,
  Route,
  SaleEvents,
  SubscriptionEvents,
} from '../../billing/rules/adapter.ts'
import type { Buyer, SubscriptionStatus } from '../../billing/rules/facts.ts'
import { name } from '../../engine/workflow/route/resolution.ts'
import { fieldOf } from '../shared/source/define-source.ts'
import { allPages, type Json } from '../shared/seller/newest-first.ts'
import { path, type RestApi } from '../shared/seller/rest-api.ts'
import { id, metadata, optional, read, time } from '../shared/seller/translate.ts'
import { Vocabulary } from '../shared/payments/vocabulary.ts'
import { returnsOf } from './adjustments.ts'
import { pages } from './lists.ts'
import { cycle, period } from './shapes.ts'
import { billsOf, failureIn, isCreditedInvoice, saleFacts } from './transactions.ts'

const owned = z.object({ id, customer_id: optional(id), custom_data: metadata })
const routed = owned.extend({ origin: z.string(), subscription_id: optional(id) })
const adjustment = z.object({ transaction_id: id })
const subscription = owned.extend({
  status: z.string(),
  created_at: time,
  canceled_at: optional(time),
  items: z.array(
    z.object({
      price: z.object({ id, product_id: id, billing_cycle: cycle }),
      quantity: z.int(),
      trial_dates: period,
    }),
  ),
  current_billing_period: period,
  scheduled_change: optional(z.object({ action: z.string(), effective_at: time })),
  fetched: optional(
    z.object({
      email: optional(z.string()),
      transactions: z.array(z.unknown()),
      withBills: optional(z.boolean()),
    }),
  ),
})

function opening(
  kind: string,
  { id, customer_id: customer, custom_data }: z.infer<typeof owned>,
): Route {
  return { opens: id, names: [name(kind, id)], customer, tag: custom_data['hookledger'] }
}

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

/** All adjustments of a transaction. */
export const adjustmentsOf = (api: RestApi, transaction_id: string): Promise<Json[]> =>
  allPages(api, pages('adjustments', { transaction_id }), ['transaction_id', transaction_id])

const completed: SaleEvents<RestApi> = {
  // `transaction.paid` comes earlier, but lacks the subscription's id.
  types: ['transaction.completed'],
  route(event) {
    const sale = read(routed, event['data'])
    if (sale.origin === 'subscription_payment_method_change')
      return { names: [], ignore: 'it only changes the payment method' }
    return { ...opening('transaction', sale), subscription: sale.subscription_id }
  },
  gather: async ({ api, event, withHistory, ...search }) => ({
    email: await emailOf(api, search, event['data']),
    adjustments:
      withHistory || isCreditedInvoice(event['data'])
        ? await adjustmentsOf(api, read(owned, event['data']).id)
        : [],
  }),
  isComplete: (event, search) =>
    !isCreditedInvoice(event['data']) && customerToFetch(search, event['data']) === undefined,
  facts: (event, fetched = { adjustments: [] }) => saleFacts(event['data'], fetched),
}

const adjusted: SaleEvents<RestApi> = {
  types: ['adjustment.created', 'adjustment.updated'],
  route: (event) => ({
    names: [name('transaction', read(adjustment, event['data']).transaction_id)],
  }),
  mirror: {
    object: (event) => name('adjustments', read(adjustment, event['data']).transaction_id),
    fetch: async ({ api, object }) => ({ adjustments: await adjustmentsOf(api, object.value) }),
  },
  facts(event, fetched) {
    const words = new Vocabulary()
    const { adjustments } = read(z.object({ adjustments: z.array(z.unknown()) }), fetched)
    // The list may not show the event's own adjustment yet, and no later event need follow.
    const isListed = adjustments.some((each) => fieldOf(each, 'id') === fieldOf(event, 'data.id'))
    const known = isListed ? fetched : { adjustments: [event['data'], ...adjustments] }
    return { ...returnsOf(known, words), unknown: words.unknown }
  },
}

/** The events about transactions and their adjustments. */
export const sales: readonly SaleEvents<RestApi>[] = [completed, adjusted]

/** What a subscription's status means. */
export const statuses: Readonly<Record<string, SubscriptionStatus>> = {
  trialing: 'trialing',
  active: 'active',
  past_due: 'past_due',
  paused: 'paused',
  canceled: 'ended',
}

/** Back to the last paid renewal. Earlier transactions bill time that is over. */
export const recentTransactions = (api: RestApi, subscription_id: string): Promise<Json[]> =>
  allPages(
    api,
    pages('transactions', { subscription_id }),
    ['subscription_id', subscription_id],
    ({ status, origin }) => status === 'completed' && origin === 'subscription_recurring',
  )

/** The events about subscriptions. */
export const subscriptions: SubscriptionEvents<RestApi> = {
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
  route: (event) => opening('subscription', read(owned, event['data'])),
  hint: (id) => ({
    eventType: 'subscription.updated',
    body: { event_type: 'subscription.updated', data: { id } },
  }),
  snapshot: (event) => (event['event_type'] === 'subscription.updated' ? event['data'] : undefined),
  async fetch({ api, object, withBills, ...search }) {
    const { data } = await api.get<{ data: Json }>(path`/subscriptions/${object.value}`)
    const needsBills = withBills || data['status'] === 'past_due' || data['status'] === 'paused'
    const transactions = needsBills ? await recentTransactions(api, object.value) : []
    return {
      ...data,
      fetched: { email: await emailOf(api, search, data), transactions, withBills },
    }
  },
  read(object) {
    const { id, fetched, items, scheduled_change: change, ...current } = read(subscription, object)
    const words = new Vocabulary()
    const status = new Vocabulary().meaning('status', current.status, statuses)
    const ends =
      change &&
      words.meaning('scheduled_change', change.action, {
        cancel: true,
        pause: false,
        resume: false,
      })
    const bills = fetched?.transactions.flatMap((each) => billsOf(each, words)) ?? []
    const isStopped = status === 'past_due' || status === 'paused'
    const hasBills = fetched && (fetched.withBills === true || bills.length > 0 || isStopped)
    return {
      id,
      buyer: { metadata: current.custom_data, email: fetched?.email },
      createdAt: current.created_at,
      status: status ?? { unknown: current.status },
      items: items.map(({ price, quantity }) => ({
        ids: [price.id, price.product_id],
        quantity,
        interval: price.billing_cycle,
      })),
      periodStart: current.current_billing_period?.start,
      periodEnd: current.current_billing_period?.end,
      trialEnd: items.find((item) => item.trial_dates)?.trial_dates?.end,
      endsAt: ends ? change?.effective_at : undefined,
      endedAt: current.canceled_at,
      unpaidSince: bills.flatMap((bill) => bill.overdueSince ?? []).sort()[0],
      bills: hasBills ? bills.map(({ overdueSince: _, ...bill }) => bill) : undefined,
      failure: fetched?.transactions.map(failureIn).find(Boolean),
      isSummary: !fetched,
      unknown: words.unknown,
    }
  },
}
