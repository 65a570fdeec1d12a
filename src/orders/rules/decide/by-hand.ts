/** A delivery by hand is the order's fulfillment, so nothing can fulfill it again. Pure. */
import { awaitTracing, isCheckoutId } from '../../../engine/ledger/hand-deliveries.ts'
import { largestOrZero } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import { isHeldFor } from '../held-reasons.ts'
import type { Command, Report } from '../route/read-report.ts'
import type { RowContext } from '../rows/lock-rows.ts'
import { anyRow, isFree } from '../sales/row.ts'
import { snapshotOf, totalOf } from './state.ts'

/**
 * Records the owner's answer, or takes it back. It needs no usable row, and excludes no payment, because the buyer
 * already has the goods. The reference of the fulfillment that runs `fulfill` stays free for after a wrong answer.
 */
export function followHandDelivery(
  facts: OrderFacts,
  { row, answeredUntilMs }: RowContext,
  action: Command['action'] | undefined,
): void {
  if (action === 'undelivered' && answeredUntilMs === undefined) return takeBack(facts)
  if (action !== 'delivered' && !isAnswered(facts, answeredUntilMs)) return
  if (facts.fulfillment !== undefined || (facts.payments.length === 0 && !isFree(facts))) return
  const snapshot = snapshotOf(facts, row)
  // Money in another currency cannot be compared with the total, so it is no excess.
  const uncompared =
    snapshot.currency === row?.currency && totalOf(row) !== null ? 0n : BigInt(snapshot.kept)
  facts.append('fulfillment', {
    ...snapshot,
    state: 'paid',
    fulfilled: true,
    total: String(largestOrZero([totalOf(row) ?? 0n, uncompared])),
    rowHash: row?.hash ?? anyRow,
    isShipped: true,
    byHand: true,
  })
}

/** Call it before `fulfill` runs. A fetched sale has its checkout, and so has a checkout's own event. @throws NotYet */
export function awaitCheckout(facts: OrderFacts, { untraced }: RowContext, report: Report): void {
  if (report.command || report.hasSale || report.saleIds?.some(isCheckoutId)) return
  awaitTracing(untraced, Math.min(...facts.captures.map((each) => facts.madeMs(each) ?? 0)))
}

/** `sales/doubts.ts` holds a payment that an answer does not cover. */
function isAnswered(facts: OrderFacts, untilMs: number | undefined): boolean {
  if (untilMs === undefined) return false
  return (
    untilMs === Infinity ||
    facts.captures.some((each) => (facts.madeMs(each) ?? Infinity) < untilMs)
  )
}

function takeBack(facts: OrderFacts): void {
  facts.reverseHandDelivery()
  if (isHeldFor(facts.last('hold')?.reason, 'paidAfterAnswer'))
    facts.append('hold', { reason: null, rowHash: anyRow })
}
