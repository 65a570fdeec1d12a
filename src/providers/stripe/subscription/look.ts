/**
 * Looks at a subscription as Stripe has it now. What comes back is that subscription with all of its items and,
 * while it is past due, since when it is unpaid; or null where Stripe itself says that there is none. Anything
 * else is no answer.
 */
import type Stripe from 'stripe'
import type { FetchInput } from '../../../workflow/gathering.ts'
import { garbage, pagesOf, type PageParameters } from './pages.ts'
import { paidItems } from './paid-items.ts'
import { termsOf, type LookedSubscription } from './period.ts'
import { pausedCollection } from './states.ts'
import { recentInvoices, unpaidSince } from './unpaid.ts'

const path = 'GET /v1/subscriptions/…'

/**
 * The subscription as it is now.
 *
 * @throws the SDK's error where Stripe did not answer, and RecordsError where the answer cannot be true
 */
export async function fetchSubscription(
  { api, object }: FetchInput<Stripe>,
  pausedBy: readonly string[] = [],
): Promise<LookedSubscription> {
  const found = await api.subscriptions.retrieve(object.value)
  requireSubscription(found, object.value)
  return withDetails(api, found, pausedBy.includes(pausedCollection(found) ?? ''))
}

/** Adds the remaining items and, if it is past due or `isStopped`, what its invoices show. */
export async function withDetails(
  api: Stripe,
  found: Stripe.Subscription,
  isStopped: boolean,
): Promise<LookedSubscription> {
  const whole = found.items.has_more ? await withAllItems(api, found) : found
  if (whole.status !== 'past_due' && !isStopped) return whole
  const invoices = await recentInvoices(api, whole.id)
  const periodStart = Date.parse(termsOf(whole).periodStart ?? '') / 1000
  return {
    ...whole,
    unpaid_since: unpaidSince(invoices),
    paid_items: await paidItems(api, whole, invoices, periodStart),
  }
}

/** The object carries the first items only. */
async function withAllItems(api: Stripe, found: Stripe.Subscription): Promise<Stripe.Subscription> {
  const data = await allItems(api, found.id)
  return { ...found, items: { ...found.items, data, has_more: false } }
}

async function allItems(api: Stripe, subscription: string): Promise<Stripe.SubscriptionItem[]> {
  const items: Stripe.SubscriptionItem[] = []
  const ask = (page: PageParameters) => api.subscriptionItems.list({ subscription, ...page })
  const isForeign = (each: Partial<Stripe.SubscriptionItem>) =>
    (each.subscription ?? subscription) !== subscription
  for await (const data of pagesOf<Stripe.SubscriptionItem>({
    path: 'GET /v1/subscription_items',
    ask,
    isForeign,
  }))
    items.push(...data)
  return items
}

/** What something on the way answers under 200 must not become what the order is. */
function requireSubscription(found: unknown, id: string): asserts found is Stripe.Subscription {
  const { object, id: own, status, items } = (found ?? {}) as Readonly<Record<string, unknown>>
  const { data } = (items ?? {}) as { readonly data?: unknown }
  if (object !== 'subscription' || own !== id)
    throw garbage(path, 'the response is a different object')
  if (typeof status !== 'string' || !Array.isArray(data))
    throw garbage(path, 'it has no status or items')
}
