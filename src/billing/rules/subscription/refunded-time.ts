/**
 * Subscriptions that give time whose payment went back. Pure.
 *
 * A sale either buys a period, or changes the seats or the product within one. Each sale that is not kept is compared
 * with the subscriptions that run on its time: its own, and one that continues it at another source.
 */
import { dayMs } from '../../../base/core/durations.ts'
import { periodSlackMs } from './paid-time.ts'
import { isMostlyKept, keptUnits, paidUntilMs } from './payments.ts'
import type { BoughtPeriod, PaidSubscription, SubscriptionSale } from './payments.ts'

type PeriodSale = SubscriptionSale & { readonly period: BoughtPeriod }
type BoughtLine = BoughtPeriod['lines'][number]
type Units = Pick<BoughtLine, 'product' | 'quantity'>

/** So much time may run out without a problem after a partial refund, or one that billing may not act on. */
const quietMs = 31 * dayMs

/** A subscription that runs on the time of a refunded or lost sale. Other money can still cover all of that time. */
export interface RefundedTime {
  readonly sale: string
  readonly subscription: PaidSubscription
  /** False if the sale bills the subscription that this one has replaced. */
  readonly isOwn: boolean
  /** Whether enough time is left for a problem that no kept payment covers. See `runsLong`. */
  readonly isLong: boolean
  /** Set while a kept payment still covers the subscription, which must then not end now. */
  readonly paidUntil: string | undefined
  /** True if that payment is for only some of the seats or items. */
  readonly isPartlyPaid: boolean
}

/** Of one subject's subscriptions. Periods that have ended are left out. */
export function refundedTimes(given: readonly PaidSubscription[], nowMs: number): RefundedTime[] {
  // From here on, a sale is not kept if most of it, or its unused time, has gone back. See `keptMoneyOf` for the rest.
  const all = given.map((each) => ({
    ...each,
    sales: each.sales.map((sale) => ({
      ...sale,
      isKept: isMostlyKept(sale) && !isCutShort(each, sale),
    })),
  }))
  return all.flatMap((billed) =>
    billed.sales.flatMap((sale) => {
      if (sale.isKept) return []
      return sale.period === undefined
        ? refundedChange(all, billed, sale, nowMs)
        : refundedPeriod(all, billed, { ...sale, period: sale.period }, nowMs)
    }),
  )
}

/** Whether the buyer has left, and got the unused time back. While a subscription renews, such a refund may be goodwill. */
function isCutShort({ memo, state }: PaidSubscription, sale: SubscriptionSale): boolean {
  return sale.cutShortAtMs !== undefined && (state === 'ended' || memo?.endsAt !== undefined)
}

/** The part of its money that still counts, for a sale that is not kept. A small lost dispute leaves none. */
function keptMoneyOf(billed: PaidSubscription, sale: SubscriptionSale): number {
  return sale.returnedShare > 0.5 || isCutShort(billed, sale) ? 1 - sale.returnedShare : 0
}

/** The period's own sale went back. What is left of it, kept changes and other subscriptions can each cover a part. */
function refundedPeriod(
  all: readonly PaidSubscription[],
  billed: PaidSubscription,
  sale: PeriodSale,
  nowMs: number,
): RefundedTime[] {
  const { order, period } = sale
  if (period.endMs <= nowMs) return []
  const elsewhere = all.filter((each) => each.source !== billed.source)
  // After a move, the former source's payment also covers this subscription, even if that one has ended.
  const former = elsewhere.filter((each) => all.indexOf(each) < all.indexOf(billed))
  const keptEndMs = (each: PaidSubscription, lines: readonly Units[]): number =>
    Math.min(paidByOthersMs([each], lines), unrefundedEndMs(each))
  const formerEnds = new Map(former.map((each) => [each, keptEndMs(each, period.lines)]))
  const siblings = all.filter((each) => each !== billed && each.source === billed.source)
  // A refund of the time that another source was paid for leaves the rest covered.
  const overlapMs = elsewhere
    .map((each) => paidAtBothMs(billed, period, each, formerEnds.get(each)))
    .reduce((sum, ms) => sum + ms, 0)
  const units = keptUnits(billed.sales)
  const running = all.filter((each) => each !== billed && each.state !== 'ended')
  return runningOn(all, billed, period).map((subscription) => {
    const isOwn = subscription === billed
    const share = keptShareOf(sale, subscription, billed)
    const shareEndMs = share && period.startMs + (period.endMs - period.startMs) * share + overlapMs
    // A mover may have paid for added seats, and if this sale was a duplicate, for all at its source.
    const payers = isOwn ? [] : [subscription, ...siblings]
    const held = subscription.memo?.items ?? period.lines
    const otherEnds = [...formerEnds.values(), ...payers.map((each) => keptEndMs(each, held))]
    const moversUnits = payers
      .flatMap(({ sales }) => keptUnits(sales))
      .filter(({ plan }) => subscription.plans.includes(plan))
    const coveredMs = Math.max(Math.min(period.endMs, shareEndMs), ...otherEnds)
    // Some of the seats or items are paid until `keptMs`, and all of them until `wholeMs`.
    const keptMs = Math.max(paidUntilMs([...units, ...moversUnits]), coveredMs)
    const wholeMs = Math.max(nowMs, coveredMs, wholeUntilMs(billed, period, subscription))
    const others = running.filter((each) => !payers.includes(each))
    const fromMs = Math.max(wholeMs, period.startMs, paidByOthersMs(others, period.lines))
    const isPartlyPaid = keptMs > wholeMs
    // Where billing ends the access by itself, a problem would only be open until the next fetch.
    const isUrgent = isWhollyReturned(sale) && (!isOwn || isPartlyPaid)
    return {
      sale: order,
      subscription,
      isOwn,
      isLong: runsLong(subscription, fromMs, period.endMs, isUrgent),
      paidUntil: keptMs > nowMs ? new Date(Math.round(keptMs)).toISOString() : undefined,
      isPartlyPaid,
    }
  })
}

/**
 * Seats or a product that were added within a period, whose payment went back while the subscription still has them.
 * If no kept payment covers the period, the period's own sale is reported instead.
 */
function refundedChange(
  all: readonly PaidSubscription[],
  billed: PaidSubscription,
  sale: SubscriptionSale,
  nowMs: number,
): RefundedTime[] {
  const { lines = [], endMs = 0 } = sale.change ?? {}
  // After a move, the period and its changes can have been paid at different sources.
  const payers = all.filter((each) => each === billed || each.source !== billed.source)
  const sales = payers.map((each) => each.sales)
  const isPeriodKept = sales
    .flat()
    .some(({ isKept, period }) => isKept && period && period.endMs >= endMs - periodSlackMs)
  if (endMs <= nowMs || !isPeriodKept) return []
  const sold = sales.map((own) => own.map((o) => (o === sale ? { ...o, isKept: true } : o)))
  const keptShare = keptMoneyOf(billed, sale)
  const lacksUnits = (subscription: PaidSubscription, product: string): boolean => {
    const [without, bought] = [unitsOf(sales, product, endMs), unitsOf(sold, product, endMs)]
    const paid = Math.round(without + keptShare * (bought - without))
    return paid < Math.min(bought, heldOf(subscription, product) ?? 0)
  }
  return runningOn(all, billed, { lines, endMs })
    .filter((subscription) => lines.some(({ product }) => lacksUnits(subscription, product)))
    .map((subscription) => ({
      sale: sale.order,
      subscription,
      isOwn: subscription === billed,
      isLong: runsLong(subscription, nowMs, endMs, isWhollyReturned(sale)),
      paidUntil: new Date(endMs).toISOString(),
      isPartlyPaid: true,
    }))
}

/** The subscriptions that give the time which `billed` has sold. */
function runningOn(
  all: readonly PaidSubscription[],
  billed: PaidSubscription,
  bought: Pick<BoughtPeriod, 'lines' | 'endMs'>,
): PaidSubscription[] {
  const isRunning = ({ state, memo }: PaidSubscription): boolean =>
    state === 'paused' ? memo?.hasPaidTime === true : state === 'active' || state === 'trialing'
  return all
    .filter((each) => isRunning(each) || isLockedOut(each))
    .filter((each) => each === billed || continues(each, billed, bought))
}

/** A mover whose free days have ended is still reported, because no new checkout opens until this subscription is canceled. */
function isLockedOut({ state, memo, sales }: PaidSubscription): boolean {
  return state === 'unpaid' && memo?.returned !== undefined && sales.every(({ period }) => !period)
}

/** Whether all of its money for this time went back, in a way that billing may act on. */
export function isWhollyReturned({ returnedShare, hasOwnReturn }: SubscriptionSale): boolean {
  return returnedShare >= 1 && hasOwnReturn
}

/**
 * Whether more than 31 days, or four if it `isUrgent`, lie between `fromMs` and the first of `endMs`, the end of the
 * subscription's access and its renewal.
 */
function runsLong(
  subscription: PaidSubscription,
  fromMs: number,
  endMs: number,
  isUrgent: boolean,
): boolean {
  const { endsAt, returned, periodEnd } = subscription.memo ?? {}
  const times = [endsAt, isLockedOut(subscription) ? undefined : returned?.at, periodEnd]
  const ends = times.map((time) => Date.parse(time ?? '') || Infinity)
  return Math.min(endMs, ...ends) - fromMs > (isUrgent ? periodSlackMs : quietMs)
}

function heldOf({ memo }: PaidSubscription, product: string): number | undefined {
  return memo?.items?.find((item) => item.product === product)?.quantity
}

/** The units of a product that the sales of several subscriptions have together paid until about this time. */
function unitsOf(
  bySubscription: readonly (readonly SubscriptionSale[])[],
  product: string,
  endMs: number,
): number {
  return bySubscription
    .flatMap((sales) => keptUnits(sales))
    .filter((each) => each.product === product && Date.parse(each.until) >= endMs - periodSlackMs)
    .reduce((sum, { quantity }) => sum + quantity, 0)
}

/**
 * The share of the period that a partly refunded sale still pays for. A refund for seats that were given up takes no
 * time from the others: a quarter of the price of 20 seats pays 5 seats for the whole period. Seats that a later sale
 * has paid for do not count. After a change to a cheaper product, the refund may be the difference of the prices, so the
 * share is infinite, unless the refund has returned the unused time.
 */
function keptShareOf(
  sale: PeriodSale,
  subscription: PaidSubscription,
  billed: PaidSubscription,
): number {
  const { period } = sale
  const [keptMoney, hasLeft] = [keptMoneyOf(billed, sale), isCutShort(billed, sale)]
  if (keptMoney === 0) return 0
  const sales = [...new Set([billed, subscription])].map((each) => each.sales)
  const isUpgraded = changesOf(sales.flat(), period)
    .filter(({ bill }) => bill.lines.reduce((sum, { amount = 0 }) => sum + amount, 0) > 0)
    .some(({ bill }) => bill.lines.some(({ product }) => heldOf(subscription, product)))
  const heldShares = period.lines.map(({ product, quantity }) => {
    const held = heldOf(subscription, product) ?? (isUpgraded || hasLeft ? quantity : 0)
    return Math.min(1, (held - unitsOf(sales, product, period.endMs)) / quantity)
  })
  return keptMoney / Math.max(0, ...heldShares)
}

/** The sales that have changed seats or products within this period. */
function changesOf(
  sales: readonly SubscriptionSale[],
  { endMs }: BoughtPeriod,
): SubscriptionSale[] {
  const isWithin = (end = ''): boolean => Math.abs(Date.parse(end) - endMs) <= periodSlackMs
  return sales.filter(
    ({ period, bill }) => !period && bill.lines.some((line) => isWithin(line.period?.end)),
  )
}

/** Any refund at a former source is taken to be for the end of its period, as after a move. */
function unrefundedEndMs({ sales }: PaidSubscription): number {
  const { period, returnedShare = 0 } = sales.findLast((each) => each.period) ?? {}
  return period ? period.endMs - returnedShare * (period.endMs - period.startMs) : Infinity
}

/** How much of a period another subscription's kept payments cover too, up to `untilMs`. Fewer seats cover none of it. */
function paidAtBothMs(
  billed: PaidSubscription,
  { startMs, endMs, lines }: BoughtPeriod,
  { sales }: PaidSubscription,
  untilMs: number = Infinity,
): number {
  const isCovered = ({ plan, product, quantity }: BoughtLine, other: BoughtLine): boolean =>
    other.plan === plan &&
    (other.product !== product ||
      other.quantity >= Math.min(quantity, heldOf(billed, product) ?? 0))
  return sales
    .flatMap(({ isKept, period }) => (isKept && period) || [])
    .filter((other) => lines.some((line) => other.lines.some((each) => isCovered(line, each))))
    .map((other) => Math.min(endMs, other.endMs, untilMs) - Math.max(startMs, other.startMs))
    .reduce((sum, ms) => sum + Math.max(0, ms), 0)
}

/**
 * Until when the kept units stand in for those of the refunded period that the subscription still has.
 * Added seats pay for no others, and an upgrade that has credited the refunded product pays only for the difference.
 */
function wholeUntilMs(
  billed: PaidSubscription,
  period: BoughtPeriod,
  subscription: PaidSubscription,
): number {
  const units = keptUnits(billed.sales)
  const changes = changesOf(billed.sales, period)
  const credits = changes.flatMap(({ bill }) => bill.lines.filter(({ share }) => (share ?? 1) < 0))
  const ends = period.lines.map(({ product, plan, quantity }) => {
    const held = heldOf(subscription, product)
    // The subscription has since changed to another product, or dropped an add-on.
    if (held === undefined)
      return credits.some((line) => line.product === product) ? 0 : paidUntilMs(units)
    const needed = Math.min(quantity + unitsOf([changes], product, period.endMs), held)
    return paidUntilMs(units.filter((each) => each.plan === plan && each.quantity >= needed))
  })
  return Math.min(...ends)
}

/** Until when other subscriptions have paid for each of these products, with at least as many units. */
function paidByOthersMs(others: readonly PaidSubscription[], lines: readonly Units[]): number {
  const units = others.flatMap(({ sales }) => keptUnits(sales))
  const ends = lines.map(({ product, quantity }) =>
    paidUntilMs(units.filter((each) => each.product === product && each.quantity >= quantity)),
  )
  return Math.min(...ends)
}

/**
 * Whether `next` runs on this time. After an import or a move by checkout, the new source charges nothing until it ends,
 * also if the buyer changes to another product of the plan.
 */
function continues(
  next: PaidSubscription,
  billed: PaidSubscription,
  bought: Pick<BoughtPeriod, 'lines' | 'endMs'>,
): boolean {
  const { periodEnd = '' } = next.memo ?? {}
  return (
    next.source !== billed.source &&
    next.sales.every(({ period }) => period === undefined) &&
    Math.abs(Date.parse(periodEnd) - bought.endMs) <= periodSlackMs &&
    bought.lines.some(({ plan }) => next.plans.includes(plan))
  )
}
