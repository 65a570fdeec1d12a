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
  /** The time that partial refunds have paid back, less what earlier overlaps have used of it. */
  refundedMs: number
}

/** Of one subject's subscriptions, which come oldest first. Only a refund shortens an overlap: a cancellation returns no money. */
export function overlapsOf(all: readonly PaidSubscription[]): Overlap[] {
  const payments = all.flatMap(paymentsOf)
  const pairs = payments.flatMap((older, at) =>
    payments
      .slice(at + 1)
      .filter(({ of }) => of.source !== older.of.source)
      .filter(({ lines }) => lines.some((a) => older.lines.some((b) => a.plan === b.plan)))
      .map((newer) => ({ older, newer, endMs: Math.min(older.endMs, newer.endMs) })),
  )
  const overlaps: Overlap[] = []
  for (const { older, newer, endMs } of pairs.sort((a, b) => a.endMs - b.endMs)) {
    let leftMs = endMs - Math.max(older.startMs, newer.startMs)
    if (leftMs <= toleratedDays * dayMs) continue
    for (const payment of [older, newer]) {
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

/** A period that a new interval has replaced was credited toward that one. A closing credit alone stays at the old source. */
function paymentsOf(of: PaidSubscription): Payment[] {
  const buying = of.sales.filter(({ bill }) => bill.lines.some(({ share }) => (share ?? 1) > 0))
  const ends = keptUnits(buying).map(({ until }) => Date.parse(until))
  return buying.flatMap(({ order, openedMs, isKept, returned, period, bill }) => {
    if (!isKept || !period || period.amount <= 0 || !ends.includes(period.endMs)) return []
    // In the first minutes of an imported period, a proration covers all of it, but also credits it.
    const isCredited = bill.lines.some(
      (line) => (line.share ?? 1) < 0 && Date.parse(line.period?.end ?? '') === period.endMs,
    )
    if (isCredited && bill.reason === 'change') return []
    const refundedMs = ((period.endMs - period.startMs) * returned) / period.amount
    return { ...period, order, openedMs, of, refundedMs }
  })
}
