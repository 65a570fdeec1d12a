/**
 * When a running subscription's access ends because the whole payment for its period has gone back.
 *
 * A lost dispute ends it. A refund does so only once the subscription will not renew, because until then it may be
 * goodwill, and not if the owner has accepted the time as a gift. Time that any other kept payment covers stays, even
 * if that pays for only some of the seats. `refunded_but_running` reports what this rule leaves.
 *
 * What such a payment has led to goes with it: the grace period after it, the periods that its credit pays for, and the
 * free days that `billing.checkout` gave for it at another source. A subscription that the new provider has imported is
 * only reported. Nothing but dates links it to the old payment, and it looks like a paid one whose sale has not arrived.
 */
import type { Lookup } from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { unlessUnreadable } from '../context.ts'
import type { Subscription } from '../facts.ts'
import type { BillingSetup } from '../routing.ts'
import type { SubscriptionContext } from './bills.ts'
import type { Followed } from './input.ts'
import type { Memo } from './memo.ts'
import { periodSlackMs } from './paid-time.ts'
import { isMostlyKept, readPaidSubscriptions } from './payments.ts'
import type { PaidSubscription, SubscriptionSale } from './payments.ts'
import { isWhollyReturned, refundedTimes } from './refunded-time.ts'

/** Adds `payments` to the context where the rule can apply. Other subscriptions cost no statement. */
export function withPayments(setup: BillingSetup, lookup: Lookup<AnyEvent>): Lookup<AnyEvent> {
  return async (sql, inputs, purpose) => {
    const contexts = (await lookup(sql, inputs, purpose)) as (SubscriptionContext | undefined)[]
    const subjects = inputs.map(({ event, fetched }, index) => {
      const { subject, hasLostSale, memo } = contexts[index] ?? {}
      if (fetched === undefined || subject == null) return undefined
      const read = unlessUnreadable(() => setup.adapter.subscriptions.read(fetched, event))
      if (read?.status === 'trialing') return memo?.hasFreeDays ? subject : undefined
      if (read?.status !== 'active' && read?.status !== 'past_due') return undefined
      return hasLostSale || memo?.hasFreeDays || !renews(read) ? subject : undefined
    })
    const asked = subjects.filter((subject) => subject !== undefined)
    const found = await readPaidSubscriptions(sql.schema, sql, setup.catalogue, asked)
    return contexts.map((context, index) => {
      const payments = found.get(subjects[index] ?? '')
      return payments === undefined ? context : { ...context, payments }
    })
  }
}

/** The subscription whose sales pay for the access. `gone` are those of them that give none, and `last` bought the latest period. */
interface Returned {
  readonly own: PaidSubscription
  readonly billed: PaidSubscription
  readonly gone: ReadonlySet<SubscriptionSale>
  readonly last: SubscriptionSale
}

/** Both members are undefined if the access stays. Pure. */
export function returnedAccess(followed: Followed): Pick<Memo, 'returned' | 'hasNoGrace'> {
  const { input, subscription, to, at } = followed
  const found = lastReturned(followed)
  if (found === undefined) return {}
  const { own, billed, gone, last } = found
  if (to === 'past_due') {
    // A grace period is for a buyer who has been paying, even if only for some of the last sale's lines.
    const isPartlyKept = billed.sales.some((sale) => sale.order === last.order && !gone.has(sale))
    return isPartlyKept ? {} : { hasNoGrace: true }
  }
  const { payments = [], memo } = input.context ?? {}
  const isRenewing = renews(subscription)
  const dueMs = Date.parse(subscription.periodEnd ?? subscription.endsAt ?? '') - periodSlackMs
  if (to !== (billed === own ? 'active' : 'trialing') || !((last.period?.endMs ?? 0) >= dueMs)) {
    // A later period has begun, whose sale may only not have arrived. Ended access waits if the provider shows no payment.
    const isUnpaid = to === 'active' && subscription.isPaidUp === false && !subscription.pause
    return isUnpaid && memo?.returned ? { returned: { ...memo.returned, renews: isRenewing } } : {}
  }

  const sales = billed.sales.map((sale) => {
    const isKept = !gone.has(sale)
    return { ...sale, isKept, returnedShare: isKept ? 0 : 1, cutShortAtMs: undefined }
  })
  const all = payments.map((each) => ({
    ...each,
    ...(each === own && { state: to }),
    ...(each === billed && { sales }),
  }))
  const time = refundedTimes(all, +at).find(
    (each) => each.sale === last.order && each.subscription.order === own.order,
  )
  if (time === undefined || Date.parse(time.paidUntil ?? '') >= dueMs) return {}
  const since = new Date(Math.min(+at, Date.parse(memo?.returned?.at ?? '') || Infinity))
  return { returned: { at: time.paidUntil ?? since.toISOString(), renews: isRenewing } }
}

/** Undefined unless the payment for the latest period that was bought has gone back. */
function lastReturned({ input, subscription }: Followed): Returned | undefined {
  const { payments = [] } = input.context ?? {}
  const own = payments.find(({ order }) => order === input.order.id)
  if (own === undefined) return undefined
  const billed = formerOf(own, payments) ?? own
  // Free days are given only for a subscription that is set to end.
  const mayBeGoodwill = billed === own && renews(subscription)
  const gone = withCreditedSales(
    billed.sales,
    (sale) => isWhollyReturned(sale) && (sale.isLost || !(mayBeGoodwill || sale.isGift)),
  )
  const startMs = Math.max(...billed.sales.map(({ period }) => period?.startMs ?? 0))
  const latest = billed.sales.filter(({ period }) => period?.startMs === startMs)
  const last = latest.findLast((sale) => gone.has(sale))
  return last && { own, billed, gone, last }
}

/**
 * The subscription at another source whose payment gave this one its free days, until this one has bought a period.
 * The latest can be a refunded duplicate, so one whose period ends with the free days comes first, and of those a kept one.
 */
function formerOf(
  own: PaidSubscription,
  all: readonly PaidSubscription[],
): PaidSubscription | undefined {
  if (own.memo?.hasFreeDays !== true || own.sales.some(({ period }) => period)) return undefined
  const hasBoughtPlan = ({ period }: SubscriptionSale): boolean =>
    period?.lines.some(({ plan }) => own.plans.includes(plan)) === true
  const trialEndMs = Date.parse(own.memo.trialEnd ?? '')
  const hasBoughtDays = (sale: SubscriptionSale): boolean =>
    hasBoughtPlan(sale) && Math.abs((sale.period?.endMs ?? 0) - trialEndMs) <= periodSlackMs
  const earlier = all.slice(0, all.indexOf(own)).filter(({ source }) => source !== own.source)
  const latestWith = (matches: typeof hasBoughtPlan): PaidSubscription | undefined =>
    earlier.findLast(({ sales }) => sales.some(matches))
  return (
    latestWith((sale) => hasBoughtDays(sale) && isMostlyKept(sale)) ??
    latestWith(hasBoughtDays) ??
    latestWith(hasBoughtPlan)
  )
}

/**
 * The returned sales, and those that only their credit has paid. A provider credits unused time even if its payment
 * went back, so a charged-back year that is changed to a monthly price pays for months. Any kept money ends that chain.
 */
function withCreditedSales(
  sales: readonly SubscriptionSale[],
  isReturned: (sale: SubscriptionSale) => boolean,
): Set<SubscriptionSale> {
  const gone = new Set(sales.filter(isReturned))
  /** What the returned period has left on the customer's balance. */
  let credit: number | undefined
  for (const sale of sales) {
    const { period, total, balance, bill } = sale
    if (gone.has(sale)) {
      if (period !== undefined) credit = 0
    } else if (credit !== undefined) {
      const usesCredit = balance < 0 || bill.lines.some(({ share }) => (share ?? 1) < 0)
      const isFree = period?.lines.every(({ amount }) => amount === 0) === true
      const isCredited = usesCredit && !isFree && total <= Math.min(credit, Math.max(0, -balance))
      if (isCredited) gone.add(sale)
      credit = isCredited ? credit + balance : undefined
    }
  }
  return gone
}

/** A subscription with a fixed term renews until its last period. */
function renews({ endsAt, periodEnd = '' }: Subscription): boolean {
  return endsAt === undefined || Date.parse(endsAt) > Date.parse(periodEnd) + periodSlackMs
}
