/**
 * Compares a finished period with its invoices. Only one that is paid, or still being collected,
 * bills usage.
 *
 * Without an invoice, the comparison waits four days, or for a running subscription's next invoice
 * if that can still bill the units. If the price bills packages of units, or a billing threshold
 * was reached, only a missing or unpaid invoice is reported. If the meter was added in this period,
 * only missing units are. Units that are too few for a finding still appear in
 * `hookledger export usage`.
 *
 * Typical causes of a mismatch are an older job that still sends events, a cancellation without a
 * final invoice, and an invoice that is void or no longer retried. The finding closes if that invoice
 * is paid within 180 days.
 */
import { dayMs, hourMs } from '../../../base/core/durations.ts'
import type { BillingUsage, InvoicedUsage, ProviderMeter } from '../../rules/usage/adapter.ts'
import { money, type Money } from '../../../base/core/money.ts'
import { billedByTime, billedOnArrival } from './billed-units.ts'
import type { Billed, Span, Units } from './billed-units.ts'

/** Stripe can keep an invoice as a draft for 72 hours. */
const invoiceWaitMs = 4 * dayMs
/** An open invoice or a pause excuses missing units this long. They are followed for twice that time. */
const patienceMs = 90 * dayMs
/** In minor units. Every finding becomes overdue and alerts, so a failed card with less usage opens none. */
const negligible = 100n
/** In minor units. A smaller loss at an end or on an unpaid invoice has the severity `low`. */
const small = 500n

/** A period whose comparison is due. Times are milliseconds on billing's clock. */
export interface DuePeriod extends Span, Record<'id' | 'order' | 'meter' | 'customer', string> {
  /** Set if other code may have sent the usage before this time. */
  readonly since: number | null
  readonly now: number
  /** The state of the subscription's order. */
  readonly state: string
}

export interface Comparison {
  readonly api: unknown
  readonly usage: BillingUsage
  readonly meter: ProviderMeter
  readonly period: DuePeriod
  readonly batches: readonly Units[]
}

interface Figures {
  readonly reported: number
  readonly provider: number
  readonly agree: boolean
}

export interface Result {
  /** When to compare again. Null once nothing can change. */
  readonly dueAt: number | null
  readonly figures?: Figures | undefined
  /** The text of a line whose units the adapter cannot read. */
  readonly unreadable?: string | undefined
  /** Set if fewer units are billed than were reported. */
  readonly shortage?: {
    /** The invoices that have the units, but that nothing collects. */
    readonly unpaid: readonly string[]
    readonly worth: Money | undefined
    readonly size: 'negligible' | 'small' | undefined
  }
}

const total = (lines: readonly InvoicedUsage[], of: 'quantity' | 'credited' | 'amount'): number =>
  lines.reduce((sum, line) => sum + (line[of] ?? 0), 0)

/** It reads the invoices from `since` on. */
export async function withInvoices(
  comparison: Comparison,
  since: number = comparison.period.start,
): Promise<Result> {
  const { api, usage, meter, period, batches } = comparison
  const { order, end, now } = period
  const subscription = order.replace(/^[^:]+:[^:]+:/, '')
  const all = await usage.invoiced(api, {
    subscription,
    since: new Date(since).toISOString(),
    meter,
    price: period.prices.at(-1),
  })
  const billed = (usage.billsOnArrival ? billedOnArrival : billedByTime)(period, all, batches)
  const age = now - end
  if (!billed.isClosed && age < invoiceWaitMs)
    return { dueAt: Math.min(now + Math.max(hourMs, age), end + invoiceWaitMs) }
  const again = now + Math.min(Math.max(dayMs, age / 8), 7 * dayMs)
  const isLost = ({ unpaid }: InvoicedUsage): boolean =>
    unpaid !== undefined && (unpaid !== 'open' || age > patienceMs)
  const lost = billed.lines.filter(isLost)
  const figures = figuresOf(comparison, billed, lost)
  if (figures === undefined || figures.provider >= figures.reported) {
    const isOpen = billed.due > 0 && billed.lines.some((line) => line.unpaid && !isLost(line))
    const { unreadable } = billed.lines.find((line) => line.unreadable !== undefined) ?? {}
    // A newer release may read it.
    const isWaiting = unreadable !== undefined && age < 2 * patienceMs
    return { dueAt: isOpen || isWaiting ? again : null, figures, unreadable }
  }
  if (!billed.isClosed && awaitsInvoice(comparison, all)) return { dueAt: again }
  const worth = await worthOf(comparison, figures)
  const isBelow = (limit: bigint): boolean =>
    (period.next === null || lost.length > 0) && worth !== undefined && worth.amount < limit
  const size =
    isBelow(negligible) && all.some(isLost) ? 'negligible' : isBelow(small) ? 'small' : undefined
  const mayChange = period.state === 'paused' || (age < 2 * patienceMs && size !== 'negligible')
  const unpaid = [...new Set(lost.map(({ invoice }) => invoice))].sort()
  return { dueAt: mayChange ? again : null, figures, shortage: { unpaid, worth, size } }
}

/** Undefined if the lines do not state their units, and nothing shows that they are unpaid. */
function figuresOf(
  { meter, period }: Comparison,
  { lines, due, optional }: Billed,
  lost: readonly InvoicedUsage[],
): Figures | undefined {
  const kept = lines.filter((line) => !lost.includes(line))
  if (meter.transformsQuantity === true || lines.some(({ quantity }) => quantity === null)) {
    // Another invoice may replace a void one.
    const owed = total(
      lost.filter(({ unpaid }) => unpaid !== 'void'),
      'amount',
    )
    if (due === 0 || (kept.length > 0 && owed <= 0)) return undefined
    const paid = Math.max(0, total(kept, 'amount'))
    return {
      reported: due,
      provider: paid && Math.floor((due * paid) / (paid + owed)),
      agree: false,
    }
  }
  const stated = total(kept, 'quantity')
  const provider = Math.max(stated, Math.min(due, stated + total(kept, 'credited')))
  const reported = Math.max(due, Math.min(provider, due + optional))
  const agree = provider === reported || (period.since !== null && provider > reported)
  return { reported, provider, agree }
}

/**
 * Whether the subscription's next invoice may still bill the period. Stripe defers the usage of a price
 * that was removed. Polar keeps usage through a pause, a restarted period and a change of product.
 */
function awaitsInvoice({ usage, period }: Comparison, all: readonly InvoicedUsage[]): boolean {
  const { state, end, next, now } = period
  const isLater = (line: InvoicedUsage): boolean =>
    Date.parse(line.issuedAt ?? line.period.start) >= end - 60_000
  if (all.some(isLater)) return false
  if (state === 'paused') return now - end < patienceMs
  if (!['active', 'trialing', 'past_due'].includes(state)) return false
  return usage.billsOnArrival === true || next === null
}

/** What the missing units cost at the dearest of the period's list prices. */
async function worthOf(
  { api, usage, meter, period }: Comparison,
  { reported, provider }: Figures,
): Promise<Money | undefined> {
  let most: Money | undefined
  for (const id of period.prices) {
    const rate = await usage.rate?.(api, id, meter)
    const amount = Math.round(
      Number(rate?.costOf(reported)) - Number(provider && rate?.costOf(provider)),
    )
    if (rate === undefined || !Number.isSafeInteger(amount)) return undefined
    if (most === undefined || amount > most.amount) most = money(Math.max(0, amount), rate.currency)
  }
  return most
}
