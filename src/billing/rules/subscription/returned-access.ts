/**
 * When a running subscription's access ends because the whole payment for its period has gone back.
 *
 * A lost dispute ends it. A refund does so only once the subscription will not renew, because until then it may be
 * goodwill, and not if the owner has accepted the time as a gift. Time that any other kept payment covers stays, even
 * if that pays for only some of the seats. `refunded_but_running` reports what this rule leaves.
 *
 * What such a payment has led to goes with it: the grace period after it, the periods that its credit pays for, and the
 * time that a mover has for it at another source, by an import or as the free days of `billing.checkout`. Credit that
 * pays for another subscription is only reported, as `balance_unbacked`. The owner can change a balance without an
 * event, so no sale shows whose money it holds by then.
 */
import type { Lookup } from '../../../engine/workflow/define/built-in.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { unlessUnreadable } from '../context.ts'
import type { Bill, Subscription } from '../facts.ts'
import type { BillingSetup } from '../routing.ts'
import type { SubscriptionContext } from './bills.ts'
import type { Followed, SubscriptionInput } from './input.ts'
import type { Memo } from './memo.ts'
import { periodSlackMs } from './paid-time.ts'
import { readPaidSubscriptions } from './payments.ts'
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
      if (read === undefined || (read.status === 'ended' && !memo?.hasPaidTime)) return undefined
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
    // A mover's old subscription may have renewed by mistake. The payment for the time before the failed charge counts.
    const failedMs = Date.parse(subscription.unpaidSince ?? subscription.periodStart ?? '')
    const isDuplicate =
      billed !== own && billed.sales.some((sale) => !gone.has(sale) && endsAround(sale, failedMs))
    return isPartlyKept || isDuplicate ? {} : { hasNoGrace: true }
  }
  const { payments = [], memo } = input.context ?? {}
  const isRenewing = renews(subscription)
  const dueMs = Date.parse(subscription.periodEnd ?? subscription.endsAt ?? '') - periodSlackMs
  // Free days are a trial. An import can be one too.
  const isOnFreeDays = billed !== own && own.memo?.hasFreeDays === true
  const isRunning = to === 'trialing' ? billed !== own : to === 'active' && !isOnFreeDays
  if (!isRunning || !((last.period?.endMs ?? 0) >= dueMs)) {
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

/** Counts the bills that only the credit of a returned payment has paid as returned, so that they leave no paid time. Pure. */
export function withCreditedBills(
  subscription: Subscription,
  { order, context }: SubscriptionInput,
): Subscription {
  const own = context?.payments?.find((each) => each.order === order.id)
  if (own === undefined || subscription.bills === undefined) return subscription
  const gone = withCreditedSales(own.sales, (sale) => givesNoTime(sale, renews(subscription)))
  const credited = [...gone].filter((sale) => !isWhollyReturned(sale)).map(({ bill }) => bill.id)
  const bills = subscription.bills.map((bill) =>
    credited.includes(bill.id) ? { ...bill, isReturned: true } : bill,
  )
  return { ...subscription, bills }
}

function givesNoTime(sale: SubscriptionSale, mayBeGoodwill: boolean): boolean {
  return isWhollyReturned(sale) && (sale.isLost || !(mayBeGoodwill || sale.isGift))
}

/** Undefined unless the payment for the latest period that was bought has gone back. */
function lastReturned({ input, subscription }: Followed): Returned | undefined {
  const { payments = [] } = input.context ?? {}
  const own = payments.find(({ order }) => order === input.order.id)
  if (own === undefined) return undefined
  const billed = formerOf(own, subscription, payments) ?? own
  // Free days are given only for a subscription that is set to end.
  const mayBeGoodwill = (billed === own || !own.memo?.hasFreeDays) && renews(subscription)
  const gone = withCreditedSales(billed.sales, (sale) => givesNoTime(sale, mayBeGoodwill))
  const startMs = Math.max(...billed.sales.map(({ period }) => period?.startMs ?? 0))
  const latest = billed.sales.filter(({ period }) => period?.startMs === startMs)
  const last = latest.findLast((sale) => gone.has(sale))
  return last && { own, billed, gone, last }
}

/**
 * The subscription at another source whose payment this one runs on, until this one has bought a period. The latest
 * can be a refunded duplicate, so one whose period ends with the unpaid days comes first, and of those a kept one.
 */
function formerOf(
  own: PaidSubscription,
  subscription: Subscription,
  all: readonly PaidSubscription[],
): PaidSubscription | undefined {
  const hasFreeDays = own.memo?.hasFreeDays === true
  if (own.sales.some(({ period }) => period)) return undefined
  if (!hasFreeDays && !isUnbilled(own, subscription)) return undefined
  const hasBoughtPlan = ({ period }: SubscriptionSale): boolean =>
    period?.lines.some(({ plan }) => own.plans.includes(plan)) === true
  // An import's first charge is due at the end of its period. A past due one may owe that charge, or only an upgrade.
  const { periodStart, periodEnd, status } = subscription
  const importEnds = status === 'past_due' ? [periodStart, periodEnd] : [periodEnd]
  const ends = (hasFreeDays ? [own.memo?.trialEnd] : importEnds).map((end) => Date.parse(end ?? ''))
  const hasBoughtDays = (sale: SubscriptionSale): boolean =>
    hasBoughtPlan(sale) && ends.some((endMs) => endsAround(sale, endMs))
  const earlier = all.slice(0, all.indexOf(own)).filter(({ source }) => source !== own.source)
  const latestWith = (matches: typeof hasBoughtPlan): PaidSubscription | undefined =>
    earlier.findLast(({ sales }) => sales.some(matches))
  return (
    latestWith((sale) => hasBoughtDays(sale) && !givesNoTime(sale, false)) ??
    latestWith(hasBoughtDays) ??
    (hasFreeDays ? latestWith(hasBoughtPlan) : undefined)
  )
}

function endsAround({ period }: SubscriptionSale, ms: number): boolean {
  return Math.abs((period?.endMs ?? 0) - ms) <= periodSlackMs
}

/**
 * Whether its provider has taken no money for it, as after an import. Only the bills can show that, because a paid
 * subscription whose sale has not arrived looks the same.
 */
function isUnbilled({ sales, memo }: PaidSubscription, subscription: Subscription): boolean {
  const { bills = memo?.bills } = subscription
  const isCharged = ({ status, lines }: Bill): boolean =>
    status !== 'failed' && lines.reduce((sum, { amount = Infinity }) => sum + amount, 0) > 0
  return bills !== undefined && !bills.some(isCharged) && sales.every(({ total }) => total === 0)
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
function renews({ status, endsAt, periodEnd = '' }: Subscription): boolean {
  if (status === 'ended') return false
  return endsAt === undefined || Date.parse(endsAt) > Date.parse(periodEnd) + periodSlackMs
}
