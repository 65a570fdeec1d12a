/** Periods of one plan that two sources were paid for. Pure. */
import { dayMs } from '../../base/core/durations.ts'
import { keptUnits, toleratedDays } from '../rules/subscription/payments.ts'
import type {
  BoughtPeriod,
  PaidSubscription,
  SubscriptionSale,
} from '../rules/subscription/payments.ts'

/** Two sales that have paid for the same time. `order` was recorded later. */
export interface Overlap {
  readonly order: string
  readonly earlier: string
  /** The older of their subscriptions, its sale, and what the overlap has cost there in minor units. */
  readonly older: string
  readonly refund: string
  readonly amount: number
  readonly endMs: number
}

interface Payment extends BoughtPeriod {
  readonly order: string
  readonly openedMs: number
  readonly of: PaidSubscription
  /** Set if the sale has added seats or a better product to this period. */
  readonly base?: BoughtPeriod
  readonly sale: SubscriptionSale
}

/** What the refunds of a payment mean for its overlaps. */
interface Refunds {
  /** What its time has cost, in minor units. */
  readonly cost: number
  /** The time that was paid back. */
  readonly allMs: number
  /** The same, less what earlier overlaps have used of it. */
  leftMs: number
}

/** Of one subject's subscriptions, which come oldest first. Only a refund shortens an overlap: a cancellation returns no money. */
export function overlapsOf(all: readonly PaidSubscription[]): Overlap[] {
  const payments = all.flatMap(paymentsOf)
  const pairs = payments.flatMap((older, at) =>
    payments
      .slice(at + 1)
      .filter(({ of, base }) => of.source !== older.of.source && base === undefined)
      .filter((newer) => isPaidAgain(older, newer))
      .map((newer) => ({
        older,
        newer,
        startMs: Math.max(older.startMs, newer.startMs),
        endMs: Math.min(older.endMs, newer.endMs),
      }))
      .filter(({ startMs, endMs }) => endMs - startMs > toleratedDays * dayMs),
  )
  const known = new Map<Payment, Refunds>()
  const overlaps: Overlap[] = []
  for (const { older, newer, startMs, endMs } of pairs.sort((a, b) => a.endMs - b.endMs)) {
    const ofOlder = known.get(older) ?? refundsOf(older, startMs)
    const ofNewer = known.get(newer) ?? refundsOf(newer, startMs)
    known.set(older, ofOlder).set(newer, ofNewer)
    let leftMs = endMs - startMs
    // A change runs beside its period, so the newer sale's refund counts for both.
    for (const refunds of [ofOlder, older.base ? { leftMs: ofNewer.allMs } : ofNewer]) {
      const usedMs = Math.min(leftMs, refunds.leftMs)
      refunds.leftMs -= usedMs
      leftMs -= usedMs
    }
    if (leftMs <= toleratedDays * dayMs) continue
    const [earlier, later] = older.openedMs <= newer.openedMs ? [older, newer] : [newer, older]
    overlaps.push({
      order: later.order,
      earlier: earlier.order,
      older: older.of.order,
      refund: older.order,
      amount: Math.max(1, Math.floor((ofOlder.cost * leftMs) / (older.endMs - older.startMs))),
      endMs,
    })
  }
  return overlaps
}

/**
 * A refund from before the payment's first overlap, as for seats that were given up, has only lowered its price.
 * If 750 of a year's 1,000 went back then, half a year's overlap has cost 125, and a refund of 125 ends it.
 */
function refundsOf({ sale, amount, startMs, endMs }: Payment, firstOverlapMs: number): Refunds {
  const priceCut = Math.min(sale.returned, sale.priceCutBefore(firstOverlapMs))
  const cost = amount - priceCut
  const allMs = cost > 0 ? ((endMs - startMs) * (sale.returned - priceCut)) / cost : Infinity
  return { cost, allMs, leftMs: allMs }
}

/** A change is paid again only if the newer period has more than the period that was changed. */
function isPaidAgain({ lines, base }: Payment, newer: Payment): boolean {
  return newer.lines.some(
    ({ plan, product, quantity }) =>
      lines.some((line) => (base ? line.product === product : line.plan === plan)) &&
      !base?.lines.some((line) => line.product === product && line.quantity >= quantity),
  )
}

/** A period that a new interval has replaced was credited toward that one. A closing credit alone stays at the old source. */
function paymentsOf(of: PaidSubscription): Payment[] {
  const buying = of.sales.filter(({ bill }) => bill.lines.some(({ share }) => (share ?? 1) > 0))
  const ends = keptUnits(buying).map(({ until }) => Date.parse(until))
  return buying.flatMap((sale) => {
    const { order, openedMs, isKept, period, change } = sale
    const base = change && buying.find((each) => each.period?.endMs === change.endMs)?.period
    const paid = base ? change : period
    if (!isKept || !paid || paid.amount <= 0 || !ends.includes(paid.endMs)) return []
    return { ...paid, ...(base && { base }), order, openedMs, of, sale }
  })
}
