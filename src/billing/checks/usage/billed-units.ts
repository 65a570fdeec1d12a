/** Compares a period's units with the lines that should bill them. Pure. Times are milliseconds. */
import { hourMs, minuteMs } from '../../../base/core/durations.ts'
import type { InvoicedUsage } from '../../rules/usage/adapter.ts'

/** A provider that bills on arrival may leave a period's last batches to the next invoice. Polar collects every 15 minutes. */
const carryOverMs = 30 * minuteMs
/** An invoice that is issued this soon after a period still bills that period. */
const invoiceDelayMs = 12 * hourMs

/** A period of one meter on one subscription. */
export interface Span {
  readonly prices: readonly string[]
  readonly start: number
  readonly end: number
  /** The start of the next period, which is later than `end` after a pause. Null if none follows. */
  readonly next: number | null
}

/** A batch, or the units that are in none yet. */
export interface Units {
  readonly amount: number
  /** The part of `amount` that was not sent, because the provider had it from before a restore. */
  readonly deducted: number
  readonly reportedAt: number
  readonly sentAt: number | null
  /** The prices and the end of its own period. */
  readonly prices: readonly string[]
  readonly periodEnd: number
}

/** What the invoices say about a period. */
export interface Billed {
  readonly lines: readonly InvoicedUsage[]
  /** Whether the invoice for the period's end exists. */
  readonly isClosed: boolean
  /** The units that its lines must bill, and further ones that may be on another period's invoice instead. */
  readonly due: number
  readonly optional: number
}

type Line = InvoicedUsage & Record<'from' | 'to', number>

/** The units of the batches that count. */
export function sum(all: readonly Units[], counts: (each: Units) => boolean): number {
  return all.reduce((total, each) => total + (counts(each) ? each.amount : 0), 0)
}

function linesOf(prices: readonly string[], all: readonly InvoicedUsage[]): Line[] {
  return all
    .filter(({ price }) => prices.includes(price))
    .map((line) => ({
      ...line,
      from: Date.parse(line.period.start),
      to: Date.parse(line.period.end),
    }))
}

function isWithin({ start, next }: Span, time: number): boolean {
  return time >= start && time < (next ?? Infinity)
}

/** For a provider that goes by timestamps. A change of price or tiers can split a period over several lines. */
export function billedByTime(
  span: Span,
  all: readonly InvoicedUsage[],
  batches: readonly Units[],
): Billed {
  // A line can begin and end a few minutes before its period does.
  const lines = linesOf(span.prices, all).filter(({ from, to }) =>
    isWithin(span, Math.min(from + hourMs, (from + to) / 2)),
  )
  return {
    lines,
    isClosed: lines.some(
      ({ from, to }) => to + Math.max(0, span.start - from) >= span.end - minuteMs,
    ),
    due: sum(batches, ({ reportedAt }) => isWithin(span, reportedAt)),
    optional: 0,
  }
}

/** For a provider that bills on arrival. A line runs from its first to its last event, or over its whole period. */
export function billedOnArrival(
  span: Span,
  all: readonly InvoicedUsage[],
  batches: readonly Units[],
): Billed {
  const { start, end, next } = span
  // An invoice also bills the periods that a change has cut short since the previous one.
  const isLastUse = ({ from, to, price }: Line): boolean =>
    from < end &&
    !batches.some(
      ({ reportedAt: at, prices }) =>
        at >= (next ?? Infinity) && at <= to && prices.includes(price),
    )
  const placeOf = (line: Line): number => {
    const { from, to, issuedAt, isExact } = line
    if (isExact) return (isLastUse(line) ? Math.min(to, end) : to) - 1
    if (issuedAt === undefined) return to
    const issued = Date.parse(issuedAt)
    return Math.max(to > issued + hourMs ? 0 : from, issued - invoiceDelayMs)
  }
  const lines = linesOf(span.prices, all).filter((line) => isWithin(span, placeOf(line)))
  const prices = new Set([...span.prices, ...batches.flatMap((each) => each.prices)])
  const others = linesOf([...prices], all).filter((line) => !isWithin(span, placeOf(line)))
  const standing = (batch: Units): 'due' | 'optional' | undefined => {
    const { reportedAt: at, sentAt, periodEnd } = batch
    const covers = ({ from, to }: Line): boolean => at >= from && at < to + 1000
    const own = lines.find(covers)
    const possible = others.filter(({ price }) =>
      [span, batch].some((o) => o.prices.includes(price)),
    )
    const earlier = possible.filter((line) => placeOf(line) < start && covers(line))
    // A line without dates seems to begin with this period, although it can have older units.
    const later = possible.filter(
      (line) => placeOf(line) > start && line.from <= Math.max(at, start) && at < line.to + 1000,
    )
    // A line that reaches the boundary does not tell whether it has the batches just before it.
    const isWhole = (line: Line, boundary: number): boolean => line.to > boundary - 1000
    const isLate = (boundary: number): boolean => (sentAt ?? 0) > boundary - carryOverMs
    if (at < start && periodEnd > start - 1000 && isLate(start)) {
      if (earlier[0]) return isWhole(earlier[0], start) ? 'optional' : undefined
      return own || later.length === 0 ? 'due' : 'optional'
    }
    // The units of a price that was left are billed with the first order that has the price again.
    if (at < start) {
      if (!own || earlier.some(({ price }) => price === own.price)) return undefined
      if (batch.prices.includes(own.price)) return earlier.length === 0 ? 'due' : 'optional'
      return isLate(periodEnd) ? 'optional' : undefined
    }
    if (!isWithin(span, at)) return undefined
    // After a time without the meter, no next period takes over the last batches.
    const isCarried = next !== null && (next <= end || lines.length > 0)
    if (isCarried && isLate(end)) return own && (isWhole(own, end) ? 'optional' : 'due')
    if (!own) return later.length === 0 ? 'due' : undefined
    return later.every(({ price }) => lines.some((o) => o.price === price)) ? 'due' : 'optional'
  }
  return {
    lines,
    isClosed: lines.some(({ issuedAt }) => !issuedAt || Date.parse(issuedAt) >= end - minuteMs),
    due: sum(batches, (each) => standing(each) === 'due'),
    optional: sum(batches, (each) => standing(each) === 'optional'),
  }
}
