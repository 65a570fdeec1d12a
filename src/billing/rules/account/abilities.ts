/** The status of an account, and the actions that a page can offer in it. Pure. */
import type { BillingAdapter } from '../adapter.ts'
import type { Catalogue, CatalogueProduct } from '../catalogue.ts'
import { decide, type Condition, type Intent, type Standing } from '../commands/table.ts'
import type { StoredAccount, StoredSubscription } from './stored.ts'

/**
 * What a page says first. The first status that matches applies.
 *
 * - `confirming`: the first payment is not confirmed. Offer to pay, but no second checkout.
 * - `paused`: any paid time ends at `accessUntil`.
 * - `lapsed`: a payment failed or was charged back, and access has ended.
 * - `past_due`: a payment failed, and access ends at `accessUntil`.
 * - `ending`: it is canceled, with access until `accessUntil`.
 * - `trialing` and `active`: it is running.
 * - `granted`: access comes from a grant or a one-time purchase.
 * - `ended`: it ended at `accessUntil`.
 * - `none`: the subject has the free plan, or nothing.
 */
export type AccountStatus =
  | 'confirming'
  | 'paused'
  | 'lapsed'
  | 'past_due'
  | 'ending'
  | 'trialing'
  | 'active'
  | 'granted'
  | 'ended'
  | 'none'

/** What a page can offer. It is advice: each action still decides on fresh data. */
export interface AccountAbilities {
  /** Start a plan. */
  readonly checkout: boolean
  /** Change the plan now. */
  readonly change: boolean
  /** Change it at the period's end. If only `change` is true, offer the portal for a downgrade. */
  readonly schedule: boolean
  /** Withdraw an unpaid change, or one that `change` has scheduled. */
  readonly keep: boolean
  readonly cancel: boolean
  readonly resume: boolean
  /** Pay an open invoice. */
  readonly pay: boolean
  readonly portal: boolean
  readonly topUp: boolean
}

/** The subscription that is the subject's plan. */
export interface PlanFacts extends StoredSubscription {
  readonly id: string
  readonly product: CatalogueProduct | undefined
  readonly isScheduled: boolean
}

/** The catalogue, and the adapters by provider. */
export interface AccountSetup {
  readonly catalogue: Catalogue
  readonly adapters: ReadonlyMap<string, BillingAdapter | undefined>
}

/** See {@link AccountStatus}. */
export function statusOf(stored: StoredAccount, plan: PlanFacts | undefined): AccountStatus {
  if (plan === undefined) {
    const has = (wanted: string): boolean => stored.subscriptions.some((o) => o.state === wanted)
    if (has('pending')) return 'confirming'
    if (stored.grant !== null) return 'granted'
    return has('ended') ? 'ended' : 'none'
  }
  const { state, memo, accessUntil, product } = plan
  if (state === 'active' && memo?.needsBills === true && plan.awaitsPayment) return 'confirming'
  if (state === 'paused') return 'paused'
  if (state === 'past_due' || state === 'unpaid') {
    // A plan of credits alone has no access that could end.
    const givesAccess = Object.keys(product?.entitlements ?? {}).length > 0
    const lasts = givesAccess ? (accessUntil ?? '') > stored.now : state === 'past_due'
    return lasts ? 'past_due' : 'lapsed'
  }
  if (memo?.endsAt !== undefined) return 'ending'
  return state === 'trialing' ? 'trialing' : 'active'
}

const standings: Readonly<Partial<Record<AccountStatus, Standing>>> = {
  confirming: 'undecided',
  paused: 'paused',
  lapsed: 'overdue',
  past_due: 'overdue',
}

/** Reads the table of actions with the stored state. */
export function abilitiesOf(
  { adapters }: AccountSetup,
  { linked, disputed }: StoredAccount,
  plan: PlanFacts | undefined,
  status: AccountStatus,
): AccountAbilities {
  const provider = plan?.order.split(':')[0] ?? ''
  const isLeftBehind = plan?.memo?.isUnreadable ?? plan?.memo?.repair?.problem === 'source_removed'
  const actions = isLeftBehind ? undefined : adapters.get(provider)?.actions
  const supports = actions?.supports ?? []
  const isUnpaid = plan?.memo?.unpaidChange !== undefined
  const standing = plan?.memo?.pause === undefined ? standings[status] : 'paused'
  const conditions: Condition[] = [
    standing ?? (disputed.includes(plan?.id ?? '') ? 'undecided' : 'paid'),
    ...(isUnpaid ? ['unpaidChange' as const] : []),
    ...(plan?.isScheduled ? ['scheduledChange' as const] : []),
  ]
  const allows = (intent: Intent): boolean =>
    actions !== undefined &&
    (intent === 'cancel' || linked.includes(provider)) &&
    decide(conditions, intent, supports).refusal === undefined
  const hasCredits = Object.keys(plan?.product?.credits ?? {}).length > 0
  const isChangeable = standing === undefined && !(hasCredits && actions?.hidesShare)
  // The portal cannot collect a first invoice that was voided, so that buyer starts again.
  const isNeverPaid = plan?.state === 'unpaid' && plan.memo?.needsBills === true
  // A chargeback leaves no invoice that the buyer could pay.
  const isOverdue = standings[status] === 'overdue' && plan?.memo?.returned === undefined
  const isOwing = status === 'confirming' || isOverdue
  const portal = linked.some((each) => adapters.get(each) !== undefined)
  return {
    checkout: plan === undefined ? status !== 'confirming' : isNeverPaid,
    change: isChangeable && allows('raise'),
    schedule: isChangeable && supports.includes('dropChange') && allows('later'),
    keep:
      (isUnpaid || (plan?.isScheduled === true && plan.ownsSchedule === true)) && allows('keep'),
    cancel: plan?.memo?.endsAt === undefined && allows('cancel'),
    resume: status === 'ending' && allows('resume'),
    pay: portal && !isNeverPaid && (isOwing || isUnpaid),
    portal,
    topUp: linked.some((each) => adapters.get(each)?.purchases !== undefined),
  }
}
