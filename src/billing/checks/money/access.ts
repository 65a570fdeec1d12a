/**
 * Compares a subscription's access with its paid lines. Pure.
 *
 * A subscription is stopped if it is paused, unpaid, or past due beyond its grace period. `access_unpaid`
 * opens if:
 *
 * - A stopped subscription gives more than its paid lines, or lasts over a day longer, or a grace period is
 *   longer than configured. A bill for today that is pending or waived exempts it.
 * - An active subscription has only failed bills for today, and its collection is not paused.
 * - An active subscription's renewal has been a draft for five days, and its collection is not paused.
 * - Paused collection that is not in `pausedBy` gives a third period without payment. This has low severity.
 *
 * `access_missing` opens if:
 *
 * - A stopped subscription gives less than its paid lines, or a bill for today was paid after its end. A
 *   refund, a dispute, or a pause that returned the unused time exempts it.
 * - A subscription has ended although its end is still ahead, or a grace period is shorter than configured.
 * - The buyer paid an overdue bill, but the subscription stays unpaid because its current bill is a draft.
 */
import {
  addUnits,
  buysTime,
  covers,
  entitlementsOf,
  productOf,
  returnedAmount,
  returnedFraction,
  signOf,
  type Units,
} from './lines.ts'
import { dayMs } from '../../../base/core/durations.ts'
import type { Bill, Held, Line, Mismatch, Sale, Subscription, Terms } from './records.ts'

/** The entitlements that are paid until each time, latest first. */
type PaidTime = { readonly untilMs: number; readonly entitlements: Map<string, number> }[]

type Figures = Pick<Mismatch, 'has' | 'paidFor' | 'cause'>

/** What each comparison works on. `held` is the access that has not ended. */
interface Facts {
  readonly terms: Terms
  readonly of: Subscription
  readonly bills: Bill[]
  readonly held: Held[]
  readonly nowMs: number
}

export function accessMismatches(terms: Terms, of: Subscription, nowMs: number): Mismatch[] {
  const key = of.memo.periodEnd ?? ''
  const bills = withoutUnproven(of, allBills(of))
  const held = of.held.filter(({ untilMs }) => (untilMs ?? Infinity) > nowMs)
  const facts: Facts = { terms, of, bills, held, nowMs }
  let unpaid: Figures | undefined
  let missing: Figures | undefined
  if (of.state === 'active') {
    unpaid = activeButFailed(facts) ?? leftAsDraft(facts)
  } else if (of.state === 'ended') {
    missing = paidAfterEnd(facts) ?? endedEarly(facts)
  } else if (isStopped(facts)) {
    unpaid = beyondPaidTime(facts)
    missing = belowPaidTime(facts) ?? lockedOut(facts)
  } else if (of.state === 'past_due') {
    // The provider's clock can be ahead of ours, and the grace period then starts by that one.
    unpaid = beyondPaidTime(facts, overdueMs(of, bills) + dayMs)
    missing = belowGrace(facts)
  }
  return [
    ...(unpaid ? [{ kind: 'access_unpaid', key, ...unpaid } as const] : []),
    ...(missing ? [{ kind: 'access_missing', key, ...missing } as const] : []),
    ...longPause(facts),
  ]
}

/** Sellers pause collection to give a month or two away. A longer pause may have been forgotten. */
const longPausePeriods = 3
const mostDays: Readonly<Record<string, number>> = { day: 1, week: 7, month: 31, year: 366 }

/** The key and the figures stay the same as the pause goes on, so that one dismissal lasts. */
function longPause({ of, bills, held, nowMs }: Facts): Mismatch[] {
  if (of.state !== 'active' || of.memo.pause === undefined || held.length === 0) return []
  const endOf = ({ lines }: Bill): number =>
    Math.max(...lines.filter(buysTime).map(({ period }) => Date.parse(period?.end ?? '') || 0))
  const periods = bills
    .filter((bill) => bill.reason === 'period' && endOf(bill) > 0)
    .sort((a, b) => endOf(a) - endOf(b))
  const free = periods.slice(
    periods.findLastIndex(({ status }) => status === 'paid' || status === 'failed') + 1,
  )
  // Lemon Squeezy does not promise invoices during a free pause. Without any, the time counts.
  const billedUntilMs = Math.max(0, ...bills.map(endOf))
  const { unit = '', count = 1 } = of.memo.items?.[0]?.interval ?? {}
  const unbilled = (nowMs - billedUntilMs) / (count * (mostDays[unit] ?? Infinity) * dayMs)
  if ((free.length || (billedUntilMs && Math.ceil(unbilled))) < longPausePeriods) return []
  // A fetch lists only the latest bills, so the first free one can drop out. Sales stay.
  const paidUntilMs = Math.max(0, ...bills.filter(({ status }) => status === 'paid').map(endOf))
  const since = new Date(paidUntilMs || of.openedMs).toISOString()
  return [
    {
      kind: 'access_unpaid',
      severity: 'low',
      key: `pause:${since}`,
      has: describe(held),
      paidFor: `nothing since ${since}: collection is paused, and billing.pausedBy lets access continue`,
      cause: { cause_code: 'paused', cause_detail: String(of.memo.pause) },
    },
  ]
}

/** Stripe itself may hold a draft for three days. */
const draftPatienceMs = 5 * dayMs

/**
 * True if no sale or bill shows how the present period is paid. Its bills will tell. A paying subscription is asked a
 * day after its renewal. Any other is asked only where its bill can be a draft, and once that would be a problem.
 */
export function lacksBill(of: Subscription, nowMs: number): boolean {
  const { periodStart = '', periodEnd = '', pause, items = [] } = of.memo
  const startMs = Date.parse(periodStart)
  const isRenewed = startMs > of.openedMs
  const isPaying = isRenewed && startMs < nowMs - dayMs && of.sales.some(({ total }) => total > 0)
  const mayBeDraft = of.orderId.startsWith('stripe:') && startMs < nowMs - draftPatienceMs
  const bills = allBills(of).filter(({ lines }) => lines.some((line) => covers(line, nowMs)))
  const isUnknown =
    bills.length === 0
      ? isPaying || (mayBeDraft && (isRenewed || of.memo.bills === undefined))
      : mayBeDraft && bills.every((bill) => bill.status === 'pending' && bill.isDraft === undefined)
  return (
    of.state === 'active' &&
    pause === undefined &&
    Date.parse(periodEnd) > nowMs &&
    items.some(({ isUsage }) => isUsage !== true) &&
    isUnknown
  )
}

/** The fetched bills and the recorded sales, oldest first. A sale proves that its bill was paid since. */
function allBills({ memo, sales }: Subscription): Bill[] {
  const bills = new Map(memo.bills?.map((bill) => [bill.id, bill]))
  for (const sale of sales) bills.set(sale.id, billOf(sale, bills.get(sale.id)))
  return [...bills.values()].sort((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt))
}

/** A subscription cannot be overdue if every bill is paid. Those that no sale confirms are then not believed. */
function withoutUnproven({ state, sales }: Subscription, bills: Bill[]): Bill[] {
  const recordedSince = sales.find(({ imported }) => !imported)?.paidAt
  const isOverdue = state === 'past_due' || state === 'unpaid'
  if (!isOverdue || recordedSince === undefined || bills.some(({ status }) => status !== 'paid'))
    return bills
  return bills.map((bill) =>
    bill.createdAt > recordedSince && !sales.some(({ id }) => id === bill.id)
      ? { ...bill, status: 'failed' }
      : bill,
  )
}

function billOf(sale: Sale, fetched?: Bill): Bill {
  const { id, lines, total, paidAt } = sale
  // A bill is not believed to be returned if the provider's own bodies show no refund at all.
  // One that only credit has paid can be gone with the payment that left this credit.
  const isCredited = total <= Math.max(0, -(sale.balance ?? 0))
  const mayBeReturned = sale.statedReturns?.length !== 0 || isCredited
  const isReturned =
    (fetched?.isReturned === true && mayBeReturned) || (total > 0 && returnedAmount(sale) >= total)
  // Without its bill, a change of unknown share may add to the earlier lines or replace them.
  const isEstimate = fetched === undefined && lines.some(({ share }) => share === null)
  return { createdAt: paidAt, ...fetched, id, status: 'paid', lines, isReturned, isEstimate }
}

function isStopped({ terms: { graceDays }, of, bills, nowMs }: Facts): boolean {
  if (of.state !== 'past_due') return of.state === 'paused' || of.state === 'unpaid'
  return nowMs > overdueMs(of, bills) + (graceDays + 1) * dayMs
}

function overdueMs({ memo }: Subscription, bills: Bill[]): number {
  const failedAt = bills.findLast(({ status }) => status === 'failed')?.createdAt
  return Math.max(...[failedAt, memo.periodStart].map((at) => Date.parse(at ?? '') || 0))
}

/** The grace period cannot have started before the current period and every unpaid bill. */
function belowGrace({ terms, of: { memo }, bills, held, nowMs }: Facts): Figures | undefined {
  const unpaid = bills.filter(({ status }) => status !== 'paid')
  if (!unpaid.some(({ status }) => status === 'failed')) return undefined
  const starts = unpaid.flatMap(({ createdAt, lines }) => [
    createdAt,
    ...lines.map(({ period }) => period?.start),
  ])
  const sinceMs = Math.min(
    ...[memo.periodStart, ...starts].map((at) => Date.parse(at ?? '') || Infinity),
  )
  const untilMs = Math.min(
    sinceMs + terms.graceDays * dayMs,
    Date.parse(memo.endsAt ?? '') || Infinity,
  )
  if (terms.graceDays === 0 || memo.hasNoGrace || untilMs - dayMs <= nowMs) return undefined
  const units = new Map(memo.items?.map(({ product, quantity }) => [product, quantity]))
  const owed = latest([{ untilMs, entitlements: entitlementsOf(terms, units) }]).filter(
    ({ entitlement }) =>
      !held.some(
        (each) => each.entitlement === entitlement && (each.untilMs ?? Infinity) > untilMs - dayMs,
      ),
  )
  if (owed.length === 0) return undefined
  return { has: describe(held), paidFor: `${describe(owed)}, including the grace period` }
}

function statusesToday(bills: readonly Bill[], nowMs: number): Bill['status'][] {
  const today = bills.filter(({ lines }) =>
    lines.some((line) => line.quantity > 0 && covers(line, nowMs)),
  )
  return today.map(({ status }) => status)
}

function activeButFailed({ of, bills, held, nowMs }: Facts): Figures | undefined {
  const statuses = statusesToday(bills, nowMs)
  if (of.memo.pause !== undefined || held.length === 0 || statuses.length === 0) return undefined
  if (!statuses.every((status) => status === 'failed')) return undefined
  return { has: describe(held), paidFor: 'nothing: the bill for the current period failed' }
}

/** Of several drafts in a row the first one counts, so that the problem does not pause at each renewal. */
function leftAsDraft({ of, bills, held, nowMs }: Facts): Figures | undefined {
  const periods = bills.filter(
    ({ reason, lines }) =>
      reason !== 'change' && lines.some((line) => buysTime(line) && line.amount !== 0),
  )
  const drafts = periods.slice(
    periods.findLastIndex(({ status, isDraft }) => status !== 'pending' || isDraft !== true) + 1,
  )
  const isOld = Date.parse(drafts[0]?.createdAt ?? '') < nowMs - draftPatienceMs
  if (of.memo.pause !== undefined || !isOld) return undefined
  return {
    has: describe(held),
    paidFor: `nothing: the invoice ${drafts.at(-1)?.id} is still a draft`,
    cause: { cause_code: 'draft_invoice' },
  }
}

function beyondPaidTime(facts: Facts, dueMs = facts.nowMs): Figures | undefined {
  const { terms, of, bills, held, nowMs } = facts
  const statuses = statusesToday(bills, nowMs)
  if (of.memo.bills === undefined || statuses.includes('pending') || statuses.includes('waived'))
    return undefined
  const paid = paidTime(terms, bills, nowMs - dayMs)
  if (paid === undefined) return undefined
  // Grace starts when a bill falls due, which can be long after it was created.
  const graceMs = of.state === 'past_due' ? Math.max(nowMs, dueMs) + terms.graceDays * dayMs : 0
  const beyondGrace = held.filter(({ untilMs }) => (untilMs ?? Infinity) > graceMs)
  const excess = beyondGrace.filter(({ entitlement, quantity, untilMs }) =>
    paid.every(
      (each) =>
        (each.entitlements.get(entitlement) ?? 0) < quantity ||
        each.untilMs + dayMs < (untilMs ?? Infinity),
    ),
  )
  return excess.length === 0
    ? undefined
    : { has: describe(excess), paidFor: describe(latest(paid)) }
}

function belowPaidTime({ terms, of, bills, held, nowMs }: Facts): Figures | undefined {
  const { returnsUnusedTime, endsAt } = of.memo
  const today = bills.filter(({ lines }) =>
    lines.some((line) => !line.period || covers(line, nowMs)),
  )
  const isDisputed = ({ id }: Bill): boolean =>
    of.sales.some((sale) => sale.id === id && sale.state !== 'paid')
  const isUncertain = (bill: Bill): boolean => bill.isEstimate === true && bill.status === 'paid'
  if (returnsUnusedTime === true || today.some(isDisputed) || today.some(isUncertain))
    return undefined
  const endMs = Date.parse(endsAt ?? '') || Infinity
  const owed = latest(paidTime(terms, bills, nowMs)).filter(
    ({ entitlement, quantity, untilMs }) => {
      const dueMs = Math.min(untilMs ?? Infinity, endMs) - dayMs
      const given = held.find((each) => each.entitlement === entitlement)
      if (dueMs <= nowMs) return false
      return given === undefined || given.quantity < quantity || (given.untilMs ?? Infinity) < dueMs
    },
  )
  return owed.length === 0 ? undefined : { has: describe(held), paidFor: describe(owed) }
}

/** An unpaid subscription's new invoices stay drafts, so paying an older one leaves nothing that the buyer could pay. */
function lockedOut({ of: { state, sales }, bills, held, nowMs }: Facts): Figures | undefined {
  const statuses = statusesToday(bills, nowMs)
  if (state !== 'unpaid' || held.length > 0 || statuses.length === 0) return undefined
  const pending = bills.find(({ status }) => status === 'pending')
  if (pending === undefined || statuses.some((status) => status !== 'pending')) return undefined
  const late = sales.findLast(
    ({ state, total, paidAt }) => state === 'paid' && total > 0 && paidAt > pending.createdAt,
  )
  return (
    late && {
      has: 'nothing: the bill for the current period is not being collected',
      paidFor: `the overdue bill ${late.id}`,
      cause: { cause_code: 'draft_invoice' },
    }
  )
}

/** A final invoice is paid moments after the end, but only credits unused time or bills the past. */
function paidAfterEnd({ terms, of: { memo, sales }, nowMs }: Facts): Figures | undefined {
  const earlierEnds = sales
    .filter(({ paidAt }) => Date.parse(paidAt) <= Date.parse(memo.endedAt ?? ''))
    .flatMap(({ lines }) => lines.map(({ period }) => period?.end))
  // The final invoice also collects the deferred prorations of a period that was billed before.
  const isDeferred = ({ share, period }: Line): boolean =>
    Math.abs(share ?? 1) < 1 || earlierEnds.includes(period?.end)
  const kept = sales.map((sale) => ({
    ...sale,
    lines: sale.lines.filter((line) => returnedFraction(sale, line) < 1),
  }))
  const late = kept.filter(
    ({ paidAt, state, total, lines, reason }) =>
      state === 'paid' &&
      total > 0 &&
      Date.parse(paidAt) > Date.parse(memo.endedAt ?? '') &&
      lines.some((line) => covers(line, nowMs) && (reason === 'change' || !isDeferred(line))),
  )
  const bills = late.map((sale) => billOf(sale))
  const owed = latest(paidTime(terms, bills, nowMs))
  if (owed.length === 0) return undefined
  return { has: `nothing: the subscription ended on ${memo.endedAt}`, paidFor: describe(owed) }
}

/** An end that is still ahead has ended access too soon. Only Stripe's test clocks run ahead of ours. */
function endedEarly({ terms, of, nowMs }: Facts): Figures | undefined {
  const { endedAt = '' } = of.memo
  if (!(Date.parse(endedAt) > nowMs + dayMs) || of.orderId.startsWith('stripe:')) return undefined
  const bills = of.sales.flatMap((sale) => (sale.state === 'paid' ? billOf(sale) : []))
  const owed = latest(paidTime(terms, bills, nowMs + dayMs))
  if (owed.length === 0) return undefined
  return { has: `nothing, although the subscription ends on ${endedAt}`, paidFor: describe(owed) }
}

/** Whether a paid bill gives back time that an earlier, unpaid one billed. Its units then do not add up. */
function creditsUnpaidTime(bills: readonly Bill[], afterMs: number): boolean {
  const unpaidEnds = new Set<string>()
  for (const { status, lines } of bills)
    for (const line of lines) {
      const end = line.period?.end ?? ''
      if (!(Date.parse(end) > afterMs)) continue
      if (status !== 'paid') unpaidEnds.add(end)
      else if (signOf(line) < 0 && unpaidEnds.has(end)) return true
    }
  return false
}

/** Undefined if a paid line has no product, because billing then keeps the access that it had. */
function paidTime(terms: Terms, bills: readonly Bill[], afterMs: number): PaidTime | undefined {
  if (creditsUnpaidTime(bills, afterMs)) return undefined
  const byEnd = new Map<number, Units>()
  for (const { status, isReturned, replacesEarlier, lines } of bills) {
    if (status !== 'paid' || isReturned === true) continue
    const earlierEndMs = replacesEarlier === true ? Math.max(...byEnd.keys()) : -Infinity
    if (replacesEarlier === true) byEnd.clear()
    for (const line of lines.filter(buysTime)) {
      const endMs = line.period === undefined ? earlierEndMs : Date.parse(line.period.end)
      const sign = replacesEarlier === true ? Number((line.share ?? 1) >= 0) : signOf(line)
      if (endMs <= afterMs) continue
      const product = productOf(terms, line)
      if (product === undefined) return undefined
      const units = byEnd.get(endMs) ?? new Map<string, number>()
      addUnits(units, product.name, sign * line.quantity)
      byEnd.set(endMs, units)
    }
  }
  return [...byEnd]
    .sort(([a], [b]) => b - a)
    .map(([untilMs, units]) => ({ untilMs, entitlements: entitlementsOf(terms, units) }))
}

/** Each entitlement with the latest time until which it is paid. */
function latest(paid: PaidTime = []): Held[] {
  const found = new Map<string, Held>()
  for (const { untilMs, entitlements } of paid)
    for (const [entitlement, quantity] of entitlements)
      if (!found.has(entitlement)) found.set(entitlement, { entitlement, quantity, untilMs })
  return [...found.values()]
}

function describe(held: readonly Held[]): string {
  const texts = held.map(({ entitlement, quantity, untilMs }) => {
    const end = untilMs === null ? 'without an end' : `until ${new Date(untilMs).toISOString()}`
    return `${entitlement} × ${quantity} ${end}`
  })
  return texts.sort().join(', ') || 'nothing'
}
