/** What Stripe does by itself as time passes. */
import type Stripe from 'stripe'
import { periodOf } from './billing-period.ts'
import type { StripeVerbs } from './verbs.ts'

/** Something that happens at `at`, in seconds since 1970. Running it removes it from the timeline. */
export interface Due {
  readonly at: number
  run(): unknown
}

const day = 86_400
const trialNotice = 3 * day
const firstPaymentWindow = 23 * 3600
/** An account chooses this period and what follows it. Here the subscription is canceled. */
const pastDueWindow = 14 * day

/** The earliest step of each subscription and open checkout, in time order. */
export function timeline(stripe: StripeVerbs): Due[] {
  const announced = new Set(
    stripe
      .all('event')
      .flatMap(({ type, data }) =>
        type === 'customer.subscription.trial_will_end' ? [data.object.id] : [],
      ),
  )
  const subscriptions = stripe.all('subscription').flatMap((subscription) =>
    stepsOf(stripe, subscription, announced.has(subscription.id))
      .filter((step) => step !== false)
      .sort(byTime)
      .slice(0, 1),
  )
  const checkouts = stripe
    .all('checkout.session')
    .filter(({ status }) => status === 'open')
    .map(({ id, expires_at }) => ({ at: expires_at, run: () => stripe.expireSession(id) }))
  return [...subscriptions, ...checkouts].sort(byTime)
}

/** The open invoices of a subscription, oldest first. */
export function openInvoices(stripe: StripeVerbs, subscription: string): Stripe.Invoice[] {
  return stripe
    .all('invoice')
    .filter(
      ({ status, parent }) =>
        status === 'open' && parent?.subscription_details?.subscription === subscription,
    )
}

function stepsOf(
  stripe: StripeVerbs,
  subscription: Stripe.Subscription,
  isAnnounced: boolean,
): (Due | false)[] {
  const { id, status, created, pending_update: update } = subscription
  if (status === 'incomplete')
    return [{ at: created + firstPaymentWindow, run: () => stripe.expireSubscription(id) }]
  if (status !== 'active' && status !== 'trialing' && status !== 'past_due') return []
  const { end } = periodOf(subscription)
  const open = openInvoices(stripe, id)
  const [oldest] = open
  const latest = open.find((invoice) => invoice.id === subscription.latest_invoice)
  return [
    status === 'trialing' &&
      !isAnnounced && { at: end - trialNotice, run: () => stripe.announceTrialEnd(id) },
    status === 'past_due' &&
      oldest !== undefined && {
        at: (oldest.due_date ?? oldest.created) + pastDueWindow,
        run: () => stripe.giveUpPayment(id, 'canceled'),
      },
    status === 'active' &&
      typeof latest?.due_date === 'number' && {
        at: latest.due_date,
        run: () => stripe.missDueDate(latest.id),
      },
    update !== null &&
      latest !== undefined && {
        at: Math.min(update.expires_at, end),
        run: () => stripe.voidInvoice(latest.id),
      },
    { at: end, run: () => stripe.renewSubscription(id) },
  ]
}

function byTime(one: Due, other: Due): number {
  return one.at - other.at
}
