/** Periods of one plan that two sources were paid for. Pure. */
import { dayMs } from '../../base/core/durations.ts'
import { keptUnits, toleratedDays } from '../rules/subscription/payments.ts'
import type { BoughtPeriod, PaidSubscription } from '../rules/subscription/payments.ts'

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
  /** The time that partial refunds have paid back. */
  readonly allRefundedMs: number
  /** The same, less what earlier overlaps have used of it. */
  refundedMs: number
}

/** Of one subject's subscriptions, which come oldest first. Only a refund shortens an overlap: a cancellation returns no money. */
export function overlapsOf(all: readonly PaidSubscription[]): Overlap[] {
  const payments = all.flatMap(paymentsOf)
  const pairs = payments.flatMap((older, at) =>
    payments
      .slice(at + 1)
      .filter(({ of, base }) => of.source !== older.of.source && base === undefined)
      .filter((newer) => isPaidAgain(older, newer))
      .map((newer) => ({ older, newer, endMs: Math.min(older.endMs, newer.endMs) })),
  )
  const overlaps: Overlap[] = []
  for (const { older, newer, endMs } of pairs.sort((a, b) => a.endMs - b.endMs)) {
    let leftMs = endMs - Math.max(older.startMs, newer.startMs)
    if (leftMs <= toleratedDays * dayMs) continue
    // A change runs beside its period, so the newer sale's refund counts for both.
    const refunded = older.base ? { refundedMs: newer.allRefundedMs } : newer
    for (const payment of [older, refunded]) {
      const usedMs = Math.min(leftMs, payment.refundedMs)
      payment.refundedMs -= usedMs
      leftMs -= usedMs
    }
    if (leftMs <= toleratedDays * dayMs) continue
    const [earlier, later] = older.openedMs <= newer.openedMs ? [older, newer] : [newer, older]
    overlaps.push({
      order: later.order,
      earlier: earlier.order,
      older: older.of.order,
      refund: older.order,
      amount: Math.max(1, Math.floor((older.amount * leftMs) / (older.endMs - older.startMs))),
      endMs,
    })
  }
  return overlaps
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
  return buying.flatMap(({ order, openedMs, isKept, returned, period, change }) => {
    const base = change && buying.find((each) => each.period?.endMs === change.endMs)?.period
    const paid = base ? change : period
    if (!isKept || !paid || paid.amount <= 0 || !ends.includes(paid.endMs)) return []
    const refundedMs = ((paid.endMs - paid.startMs) * returned) / paid.amount
    return {
      ...paid,
      ...(base && { base }),
      order,
      openedMs,
      of,
      refundedMs,
      allRefundedMs: refundedMs,
    }
  })
}
