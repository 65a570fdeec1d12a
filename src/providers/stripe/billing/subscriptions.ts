/** Stripe's subscriptions for `billing`. */
import type Stripe from 'stripe'
import type { SubscriptionEvents } from '../../../billing/rules/adapter.ts'
import type { Buyer, Subscription, SubscriptionStatus } from '../../../billing/rules/facts.ts'
import { paidDaysKey } from '../../../billing/rules/subscription/trials.ts'
import { names } from '../../../engine/workflow/route/resolution.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { idIn, recordIn, recordsIn, timeOf, type Json } from '../records/json-fields.ts'
import { subscriptionMetadataOf, subscriptionOf } from '../stripe-names.ts'
import { retrieveSubscription, withDetails } from '../subscription/look.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { itemOf, termsOf, type LookedSubscription } from '../subscription/period.ts'
import {
  pausedCollection,
  pausedCollections,
  subscriptionEventTypes,
} from '../subscription/states.ts'
import { fetchSubscriber, sessionBuyer } from './buyer.ts'
import { fetchFailure } from './failures.ts'
import { metadataIn, objectOf, unexpected, wholeNumber } from './fields.ts'
import { isMetered } from './line-amounts.ts'
import { priceTerms } from './price-terms.ts'
import { pricesOf } from './renewals.ts'
import { fetchScheduled } from './schedules.ts'

const updated = 'customer.subscription.updated'

const statuses = new Map<string, SubscriptionStatus>([
  ['incomplete', 'pending'],
  ['trialing', 'trialing'],
  ['active', 'active'],
  ['past_due', 'past_due'],
  ['unpaid', 'unpaid'],
  ['paused', 'paused'],
  ['canceled', 'ended'],
  ['incomplete_expired', 'expired'],
])

/**
 * The completed session may be the first to name the buyer. When a first bank debit fails, Stripe
 * voids the invoice and sends no event about the subscription, which stays active.
 */
export const subscriptionEvents: SubscriptionEvents<Stripe> = {
  types: [
    ...subscriptionEventTypes,
    'customer.subscription.trial_will_end',
    'checkout.session.completed',
    'checkout.session.async_payment_failed',
    'invoice.voided',
  ],
  pauses: pausedCollections,
  route(event) {
    const object = objectOf(event)
    const isSession = String(event['type']).startsWith('checkout.')
    const isInvoice = event['type'] === 'invoice.voided'
    const id = isInvoice
      ? subscriptionOf(object)
      : isSession
        ? idIn(object, 'subscription')
        : object.id
    if (id === null)
      return { names: [], ignore: `it ${isInvoice ? 'bills' : 'starts'} no subscription` }
    return {
      opens: id,
      names: names({ subscription: id }),
      tag: (isInvoice ? subscriptionMetadataOf(object) : metadataIn(object))['hookledger'],
      customer: idIn(object, 'customer') ?? undefined,
    }
  },
  snapshot: (event) =>
    event['type'] === updated ? recordIn(event, 'data')?.['object'] : undefined,
  hint: (id) => ({ eventType: updated, body: { type: updated, data: { object: { id } } } }),
  async fetch({ api, object, withBills, ...search }) {
    const { isInDoubt, isPaidUp, ...fetched } = await retrieveSubscription(api, object.value)
    const found = { ...fetched.found }
    if (found.id !== object.value || !hasItems(found)) return found
    const isStopped =
      ['paused', 'unpaid'].includes(found.status) || pausedCollection(found) !== null
    const detailed = await withDetails(api, found, withBills === true || isStopped || isInDoubt)
    const owed = isOverdue(found)
      ? detailed.recent_invoices?.find((each) => each['status'] === 'open')
      : undefined
    return {
      ...detailed,
      payment_failure: owed && (await fetchFailure(api, owed.id)),
      buyer: await fetchSubscriber(api, found, search, { invoice: fetched.latest }),
      is_paid_up: isPaidUp,
      scheduled_change: await fetchScheduled(api, found),
      unit_costs: await fetchUnitCosts(api, found),
    }
  },
  read(current, event) {
    const found = current as LookedSubscription & Json
    if (found.id !== subscriptionEvents.route(event).opens) throw unexpected('subscription id')
    if (!hasItems(found)) throw unexpected('items')
    const terms = termsOf(found)
    // An item without a quantity counts as one, which is safe only if the subscription says so too.
    const isSingle = 'quantity' in found && found.quantity === 1
    for (const { item, isUsage } of terms.items)
      wholeNumber(item.quantity ?? (isUsage || isSingle ? 1 : undefined), 'quantity')
    if (found.status === 'past_due' && (terms.unpaidSince ?? terms.periodStart) === undefined)
      throw unexpected('current_period_start')
    const costs = (found['unit_costs'] ?? {}) as Record<string, number>
    return {
      ...terms,
      items: terms.items.map((each) => {
        const unitAmount = costs[each.price ?? '']
        return unitAmount === undefined ? each : { ...each, unitAmount }
      }),
      isSummary: found.buyer === undefined,
      id: found.id,
      prices: pricesOf(found),
      isPaidUp: found['is_paid_up'] === true,
      ...buyersOf(found, event),
      createdAt: timeOf(found.created),
      endedAt: timeOf(found.ended_at),
      trialEnd: timeOf(found.trial_end),
      isTrialEnding: event['type'] === 'customer.subscription.trial_will_end',
      status: statusOf(found),
      ...(isPausedUnpaid(found) && { isPausedUnpaid: true, returnsUnusedTime: false }),
      schedule: idIn(found, 'schedule') ?? undefined,
      scheduled: found['scheduled_change'] as Subscription['scheduled'],
      unpaidChange: found.pending_update
        ? {
            expiresAt: timeOf(found.pending_update.expires_at),
            items: found.pending_update.subscription_items?.map(itemOf) ?? terms.items,
          }
        : undefined,
      failure: found['payment_failure'] as Subscription['failure'],
      pause: pausedCollection(found) ?? undefined,
    }
  },
}

/** What the first unit of each tiered price costs. Only the free days of a move need that, and an item lacks its tiers. */
async function fetchUnitCosts(api: Stripe, found: Stripe.Subscription): Promise<Json | undefined> {
  if (found.status !== 'trialing' || !(paidDaysKey in metadataIn({ ...found }))) return undefined
  const costs: Record<string, number | undefined> = {}
  for (const { price } of found.items.data)
    if (price.unit_amount === null && !isMetered({ ...price }))
      costs[price.id] = (await unlessRefused(priceTerms(api, price, undefined, true)))?.costOf?.(1)
  return costs
}

/** A session's own event has what the list of sessions may not have shown yet. */
function buyersOf(
  found: LookedSubscription & Json,
  event: AnyEvent,
): Pick<Subscription, 'buyer' | 'buyerWithoutCheckout'> {
  const own = metadataIn(found)
  const buyer: Buyer = found.buyer ?? { metadata: own }
  if (!String(event['type']).startsWith('checkout.')) return { buyer }
  const { metadata, reference, email = buyer.email } = sessionBuyer(objectOf(event))
  // An event that was made from the session can come long after a move.
  const isNews = !event.synthetic && own['hookledger'] === undefined
  return {
    buyer: { metadata: { ...metadata, ...buyer.metadata }, reference, email },
    buyerWithoutCheckout: isNews ? { metadata: own, email } : undefined,
  }
}

/** Translates a subscription's status. */
export function statusOf(subscription: Stripe.Subscription): Subscription['status'] {
  const { status } = subscription
  if (isPausedUnpaid(subscription)) return 'unpaid'
  return statuses.get(status) ?? { unknown: String(status) }
}

/** Whether a failed payment has changed the subscription's status. */
export function isOverdue(subscription: Stripe.Subscription): boolean {
  const status = statusOf(subscription)
  return status === 'past_due' || status === 'unpaid'
}

/** An account can have Stripe pause a subscription when its payment fails. That invoice stays payable. */
function isPausedUnpaid({ status, status_details: details }: Stripe.Subscription): boolean {
  const reason = details?.paused?.subscription?.type ?? ''
  return status === 'paused' && ['first_payment_failure', 'final_payment_failure'].includes(reason)
}

function hasItems(subscription: Json): boolean {
  const items = recordIn(subscription, 'items') ?? {}
  const { length } = recordsIn(items, 'data')
  return length > 0 && length === (items['data'] as unknown[]).length
}
