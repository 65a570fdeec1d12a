/** The customer's plan and balances: what a support ticket usually asks about. */
import type { ReactNode } from 'react'
import { Day } from '../../components/moment.tsx'
import { Count, Money } from '../../components/money.tsx'
import { Section } from '../../components/page.tsx'
import { ProviderLink } from '../../components/provider-link.tsx'
import { StateBadge } from '../../components/state-badge.tsx'
import { groupedText } from '../../figures.ts'
import { useMay } from '../../session.tsx'
import { useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { Tone } from '../../words.ts'
import type { Account, Customer, Plan } from '../types.ts'
import { MoveButton } from './corrections.tsx'
import { CancelButton } from './money-actions.tsx'

const tones: Readonly<Record<string, Tone>> = {
  active: 'good',
  trialing: 'good',
  past_due: 'warn',
  unpaid: 'bad',
}

/** A subscription's status. */
export function PlanStatus({
  state,
  quiet = false,
}: {
  state: string
  quiet?: boolean
}): ReactNode {
  return <StateBadge quiet={quiet} state={state} tone={tones[state] ?? 'calm'} />
}

const hasEnded = ({ state }: Plan): boolean => state === 'ended' || state === 'expired'

/** Shows the current subscriptions, or else the last one. */
export function AccountSummary({
  account,
  customer,
}: {
  account: Account
  customer: Customer
}): ReactNode {
  const { plans, is_free: isFree, balances } = account
  const current = plans.filter((plan) => !hasEnded(plan))
  const mayOperate = useMay('operate')
  const mayCancel = mayOperate && customer.operator_actions.includes('cancel')
  return (
    <div className="columns account">
      <Section title="Plan">
        {current.length === 0 && (
          <p className="plan plan-name">{isFree ? 'Free plan' : 'No subscription'}</p>
        )}
        {(current.length > 0 ? current : plans.slice(0, 1)).map((plan) => (
          <PlanSummary key={plan.order_id} plan={plan} customer={customer}>
            {mayCancel && !hasEnded(plan) && (
              <CancelButton subject={customer.subjects[0] ?? ''} plan={plan} />
            )}
            {mayOperate && <MoveButton plan={plan} />}
          </PlanSummary>
        ))}
        {account.status === 'confirming' && (
          <p className="plan">The first payment is not confirmed yet.</p>
        )}
        {account.unpaid_change !== null && (
          <p className="plan">A change to {itemsText(account.unpaid_change)} awaits its payment.</p>
        )}
        {isFree && current.length > 0 && <p className="plan">The free plan applies.</p>}
      </Section>
      {balances.length > 0 && (
        <Section title="Credits">
          {balances.map(({ credit, balance, held, frozen, upcoming }) => (
            <div key={credit} className="plan">
              <div>
                <p className="plan-name">
                  <Count of={balance} /> {visibleText(credit)}
                </p>
                <p>{balance.startsWith('-') ? 'In debt' : 'Available now'}</p>
                {held !== '0' && <p>{groupedText(held)} more on hold for running work</p>}
                {frozen !== '0' && <p>{groupedText(frozen)} frozen by a dispute</p>}
                {upcoming !== '0' && <p>{groupedText(upcoming)} available later</p>}
              </div>
            </div>
          ))}
        </Section>
      )}
    </div>
  )
}

function itemsText(items: Plan['items']): string {
  const names = items.map(({ product, quantity }) =>
    quantity > 1 ? `${product} × ${quantity}` : product,
  )
  return visibleText(names.join(' + ') || 'Not in the catalogue')
}

interface PlanProps {
  readonly plan: Plan
  readonly customer: Customer
}

function PlanSummary({ plan, customer, children }: PlanProps & { children: ReactNode }): ReactNode {
  const { items, state, scheduled } = plan
  return (
    <div className="plan">
      <div>
        <p>
          <span className={hasEnded(plan) ? undefined : 'plan-name'}>{itemsText(items)}</span>{' '}
          <PlanStatus state={state} />
        </p>
        <Price plan={plan} />
        <Arrears plan={plan} customer={customer} />
        <NextDate plan={plan} />
        {scheduled !== null && !hasEnded(plan) && (
          <p>
            <strong>Changes to {itemsText(scheduled.items)}</strong> on <Day at={scheduled.at} />
          </p>
        )}
      </div>
      <div className="plan-actions">{children}</div>
    </div>
  )
}

/** What a subscription that is not being paid owes, and how long its access lasts. */
function Arrears({ plan, customer }: PlanProps): ReactNode {
  const { order_id: order, state, currency } = plan
  const { source, access_until: until = null } =
    customer.subscriptions.find((each) => each.order_id === order) ?? {}
  const hasAccess = customer.access?.grounds.some(
    (each) => each.order_id === order && each.in_force,
  )
  return (
    <>
      {plan.unpaid_bills.map(({ id, created_at: at, amount, has_failed: hasFailed }) => (
        <p key={id}>
          <strong>{hasFailed ? 'Payment failed' : 'Not paid yet'}</strong> for the invoice of{' '}
          <Day at={at} />
          {amount !== null && currency !== null && (
            <>
              {' ('}
              <Money amount={amount} currency={currency} /> before discounts and tax)
            </>
          )}
          : <ProviderLink source={source} id={id} />
        </p>
      ))}
      {['past_due', 'unpaid', 'paused'].includes(state) && until !== null && (
        <p>
          <strong>{hasAccess ? 'Access ends' : 'Access ended'}</strong> <Day at={until} />
        </p>
      )}
    </>
  )
}

function Price({ plan }: { plan: Plan }): ReactNode {
  const { items, interval, interval_count: count } = plan
  // Only a price that was never billed, as in a trial, is requested from the provider.
  const { data } = useGet('GET /prices', {}, { enabled: plan.unit_amount === null, refresh: 60 })
  const listed = data?.prices.find(({ price }) => price === plan.price)
  const amount = plan.unit_amount ?? listed?.amount ?? null
  const currency = plan.currency ?? listed?.currency
  const item = items.find(({ product }) => product === plan.product) ?? items[0]
  if (interval === null && amount === null) return null
  return (
    <p>
      {amount === null ? 'Billed' : <Money amount={amount} currency={currency} />}
      {amount !== null && (item?.quantity ?? 1) > 1 && ' each,'}
      {interval !== null &&
        ((count ?? 1) === 1 ? ` per ${interval}` : ` every ${count} ${interval}s`)}
      {plan.unit_amount === null && amount !== null && ' (list price)'}
      {items.length > 1 && ` for ${visibleText(item?.product ?? '')}`}
    </p>
  )
}

function NextDate({ plan }: { plan: Plan }): ReactNode {
  const { state, ends_at: end, period_end: renewal, trial_end: trialEnd } = plan
  const renews = state === 'active' || state === 'trialing'
  const at = end ?? (state === 'trialing' ? (trialEnd ?? renewal) : renewal)
  if (hasEnded(plan) || at === null) return null
  return (
    <p>
      <strong>{end !== null ? 'Ends' : renews ? 'Renews' : 'The period ends'}</strong>{' '}
      <Day at={at} />
      {end === null && state === 'trialing' && ', when the trial ends'}
    </p>
  )
}
