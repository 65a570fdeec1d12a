import { hookledger } from '@/hookledger.config'
import { formatDate, formatSeats } from '@/lib/format'
import { cancel, openPortal, resume } from '../actions'
import { RequestId, Seats } from '../fields'

type Overview = Awaited<ReturnType<typeof hookledger.billing.overview>>
type Subscription = Overview['subscriptions'][number]

export async function Plan({ subject }: { subject: string }) {
  const { subscriptions, purchases } = await hookledger.billing.overview(subject)
  const current = subscriptions.find(({ state }) => state !== 'ended' && state !== 'expired')
  return (
    <section aria-label="Plan">
      <h2>Plan: {current ? 'Pro' : 'Free'}</h2>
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
  const { price, interval, items, endsAt } = subscription
  const seats = items[0]?.quantity ?? 1
  return (
    <>
      <p>
        {formatSeats(seats)}, billed every {interval}. {outlook(subscription)}
      </p>
      {!endsAt && (
        <form action="/account/change" key={`${price} ${seats}`}>
          <select name="price" aria-label="Billing period" defaultValue={price ?? undefined}>
            <option value="pro_monthly">Monthly</option>
            <option value="pro_yearly">Yearly</option>
          </select>
          <Seats count={seats} />
          <button>Review change</button>
        </form>
      )}
      <form action={endsAt ? resume : cancel}>
        <RequestId />
        <button>{endsAt ? 'Resume subscription' : 'Cancel subscription'}</button>
      </form>
    </>
  )
}

function outlook({ state, endsAt, trialEnd, periodEnd }: Subscription) {
  if (state === 'paused') return 'It is paused.'
  if (state !== 'active' && state !== 'trialing')
    return 'A payment is outstanding. Update your payment method to keep Pro.'
  if (endsAt) return `Ends on ${formatDate(endsAt)}.`
  if (state === 'trialing' && trialEnd) return `Your trial ends on ${formatDate(trialEnd)}.`
  return periodEnd && `Renews on ${formatDate(periodEnd)}.`
}
