/**
 * The access that a subscription gives. `billing` and `stripeSubscription` share these rules.
 *
 * An active or trialing subscription gives what its items say. One that is past due, unpaid or
 * paused gives what its paid invoices add up to, per product and period end, plus any grace. If
 * four seats were paid and a paid change left one, a pause therefore leaves one seat. A partial
 * refund changes nothing, and an invoice that was returned in full, or a trial, leaves no paid
 * time. Canceling while paused or past due adds no access.
 */
import { dayMs } from '../../../base/core/durations.ts'
import type { EntitlementClaim } from '../../../engine/workflow/decision.ts'
import type { Entitlement } from '../../../engine/workflow/order.ts'
import type { Item, SubscriptionTerms } from '../facts.ts'
import { recalled, type Memo } from './memo.ts'
import { countedItems, latestEnd, paidTime, priceKey, type ItemKey } from './paid-time.ts'

/** What access follows from. */
export interface AccessInput<I extends Item> {
  readonly subject: string
  readonly terms: SubscriptionTerms<I>
  /** `stopped` is paused or unpaid: only what is paid for remains. */
  readonly standing: 'current' | 'past_due' | 'stopped'
  readonly graceDays: number
  /** Set if access ends before the subscription does, because its payment has gone back. */
  readonly returnedAt?: string | undefined
  /** The entitlements of these items, and the ids that are not listed. */
  readonly grants: (items: readonly I[]) => {
    readonly quantities: ReadonlyMap<string, number>
    readonly unknown: readonly string[]
  }
  /** The product of an item. Default: its price. */
  readonly keyOf?: ItemKey<I> | undefined
  /** True if some of the facts are unknown, so that nothing may be taken away. */
  readonly isUncertain?: boolean | undefined
  /** The order before this decision. */
  readonly before: {
    readonly state: string
    readonly entitlements: readonly Entitlement[]
    readonly memo: Memo | null | undefined
  }
  /** When the event was received, on billing's clock. */
  readonly at: Date | undefined
}

/** The result of {@link accessOf}. */
export interface Access {
  /** Undefined if a list entry cannot tell: access stays as it is. */
  readonly entitle: readonly EntitlementClaim[] | undefined
  readonly unknown: readonly string[]
  /** The end of the current items' access, if they have one. */
  readonly until: Date | null
  /** The end of the grace period, if there is one. */
  readonly graceUntil: Date | null
  readonly hasPaidTime: boolean
}

/** By entitlement. Times are milliseconds: `Infinity` never ends, and `-Infinity` is no access. */
type Held = Map<string, { readonly quantity: number; readonly until: number }>

/** Computes the whole set of entitlements. Pure. */
export function accessOf<I extends Item>(input: AccessInput<I>): Access {
  const { terms, standing, before, subject } = input
  const items = countedItems(recalled(terms.items, before.memo), input.keyOf)
  const { quantities, unknown } = input.grants(items)
  const ends = [terms.endsAt, input.returnedAt].filter((time) => time !== undefined)
  const end = Math.min(...ends.map((time) => Date.parse(time)))
  const grace = standing === 'past_due' ? graceEnd(input) : -Infinity
  const until = standing === 'current' ? end : Math.min(grace, end)
  const result = { unknown, until: dateOf(until), graceUntil: dateOf(grace) }

  const hadPaidTime = standing !== 'current' && before.memo?.hasPaidTime === true
  if (terms.hasMoreItems === true || (terms.isSummary === true && hadPaidTime))
    return { ...result, entitle: undefined, hasPaidTime: hadPaidTime }

  const held: Held = new Map()
  for (const [name, quantity] of quantities) hold(held, name, quantity, until)
  if (unknown.length > 0 || input.isUncertain === true) keepCurrent(held, input, until)
  const hasPaidTime = standing !== 'current' && addPaidTime(held, input, end)
  const entitle = [...held]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([entitlement, each]) => ({
      subject,
      entitlement,
      quantity: each.quantity,
      validUntil: dateOf(each.until),
    }))
  return { ...result, entitle, hasPaidTime }
}

function graceEnd<I extends Item>({ terms, graceDays, before }: AccessInput<I>): number {
  const since = terms.unpaidSince ?? terms.periodStart
  if (graceDays === 0 || since === undefined) return -Infinity
  // Without its invoices, a list entry cannot show whether its period is the first unpaid one.
  const ends = before.entitlements.flatMap(({ validUntil }) => validUntil?.getTime() ?? [])
  if (terms.isSummary === true && before.state === 'past_due' && ends.length > 0)
    return Math.max(...ends)
  return Date.parse(since) + graceDays * dayMs
}

/** An unknown price takes nothing away. An end is lifted if it has not passed, or the debt is paid. */
function keepCurrent<I extends Item>(
  held: Held,
  { before, standing, at }: AccessInput<I>,
  until: number,
): void {
  for (const { entitlement, quantity, validUntil, active } of before.entitlements) {
    if (!active) continue
    const wasUnpaid = before.state === 'past_due' || before.memo?.returned !== undefined
    const isLifted =
      validUntil === null ||
      (standing === 'current' && (wasUnpaid || validUntil > (at ?? validUntil)))
    hold(held, entitlement, quantity, isLifted ? until : Math.min(validUntil.getTime(), until))
  }
}

function addPaidTime<I extends Item>(held: Held, input: AccessInput<I>, end: number): boolean {
  const { terms, before, at, keyOf = priceKey } = input
  if (terms.returnsUnusedTime === true) return false
  const bills = terms.bills?.map((bill) => ({ ...bill, lines: recalled(bill.lines, before.memo) }))
  const paid = bills === undefined ? (terms.paid ?? []) : paidTime(bills, keyOf)
  for (const time of new Set(paid.map(({ until }) => until))) {
    // Of the periods that have passed, only the last one says when access ended.
    if (at !== undefined && new Date(time) <= at && time !== latestEnd(paid)) continue
    // The provider's clock can be ahead of ours, as a test clock is. Its period is then over anyway.
    if (at !== undefined && new Date(time) > at && time <= (terms.periodStart ?? '')) continue
    const items = paid.filter(({ until }) => until === time)
    const { quantities, unknown } = input.grants(recalled(items, input.before.memo))
    const until = Math.min(Date.parse(time), end)
    for (const [name, quantity] of quantities) hold(held, name, quantity, until)
    if (unknown.length > 0) keepCurrent(held, input, until)
  }
  return paid.length > 0
}

/** An order has one quantity and end per entitlement: the later end wins, then the larger quantity. */
function hold(held: Held, name: string, quantity: number, until: number): void {
  const known = held.get(name) ?? { quantity: Infinity, until: -Infinity }
  if (until > known.until || (until === known.until && quantity > known.quantity))
    held.set(name, { quantity, until })
}

function dateOf(ms: number): Date | null {
  return Number.isFinite(ms) ? new Date(ms) : null
}
