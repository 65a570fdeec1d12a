import { hookledger } from '@/hookledger.config'
import { formatDate, formatMoney, formatSeats } from '@/lib/format'
import { businessSeats, planNames } from '@/lib/plans'
import {
  addArchive,
  cancel,
  downgrade,
  keepBusiness,
  openPortal,
  removeArchive,
  resume,
} from '../actions'
import { RequestId, Seats } from '../fields'

type Overview = Awaited<ReturnType<typeof hookledger.billing.overview>>
type Subscription = Overview['subscriptions'][number]

/** Beside the plan, a subscription can have the add-on and the metered price. */
const planOf = ({ items }: Pick<Subscription, 'items'>) =>
  items.find(({ product }) => planNames[product])

export async function Plan({ subject }: { subject: string }) {
  const { subscriptions, purchases } = await hookledger.billing.overview(subject)
  const current = subscriptions.find(({ state }) => state !== 'ended' && state !== 'expired')
  return (
    <section aria-label="Plan">
      <h2>Plan: {current ? planNames[planOf(current)?.product ?? ''] : 'Free'}</h2>
      {current ? <Manage subscription={current} /> : <a href="/">Upgrade to Pro</a>}
      {subscriptions.length + purchases.length > 0 && (
        <form action={openPortal}>
          <button>Invoices and payment method</button>
        </form>
      )}
    </section>
  )
}

function Manage({ subscription }: { subscription: Subscription }) {
  const { interval, endsAt, scheduled } = subscription
  const plan = planOf(subscription)
  const isBusiness = plan?.product === 'business'
  const seats = isBusiness ? businessSeats : (plan?.quantity ?? 1)
  return (
    <>
      <p>
        {formatSeats(seats)}, billed every {interval}. {outlook(subscription)}
      </p>
      {!endsAt && !isBusiness && <ChangePro price={subscription.price} seats={seats} />}
      {!endsAt && isBusiness && (
        <form action={scheduled ? keepBusiness : downgrade}>
          <RequestId />
          {!scheduled && <Seats />}
          <button>{scheduled ? 'Keep Business' : 'Switch to Pro when the period ends'}</button>
        </form>
      )}
      {/* A change now would withdraw the scheduled one. */}
      {!endsAt && !scheduled && <Archive subscription={subscription} />}
      <form action={endsAt ? resume : cancel}>
        <RequestId />
        <button>{endsAt ? 'Resume subscription' : 'Cancel subscription'}</button>
      </form>
    </>
  )
}

function ChangePro({ price, seats }: { price: string | null; seats: number }) {
  return (
    <form action="/account/change" key={`${price} ${seats}`}>
      <select name="price" aria-label="Billing period" defaultValue={price ?? undefined}>
        <option value="pro_monthly">Monthly</option>
        <option value="pro_yearly">Yearly</option>
      </select>
      <Seats count={seats} />
      <button>Review change</button>
      <a href="/account/change?price=business_monthly">Upgrade to Business</a>
    </form>
  )
}

async function Archive({ subscription: { items, interval } }: { subscription: Subscription }) {
  const prices = await hookledger.billing.prices()
  const price = prices.find((each) => each.product === 'archive' && each.interval === interval)
  const hasIt = items.some(({ product }) => product === 'archive')
  if (!price) return null
  return (
    <form action={hasIt ? removeArchive : addArchive}>
      <RequestId />
      The archive shows your last 100 summaries, for {formatMoney(price)} a {interval}.
      <button>{hasIt ? 'Remove the archive' : 'Add the archive'}</button>
    </form>
  )
}

function outlook({ state, endsAt, trialEnd, periodEnd, scheduled }: Subscription) {
  if (state === 'paused') return 'It is paused.'
  if (state !== 'active' && state !== 'trialing')
    return 'A payment is outstanding. Update your payment method to keep your plan.'
  if (endsAt) return `Ends on ${formatDate(endsAt)}.`
  if (scheduled)
    return `Changes to ${planNames[planOf(scheduled)?.product ?? '']} on ${formatDate(scheduled.at)}.`
  if (state === 'trialing' && trialEnd) return `Your trial ends on ${formatDate(trialEnd)}.`
  return periodEnd && `Renews on ${formatDate(periodEnd)}.`
}
