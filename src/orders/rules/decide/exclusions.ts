/** Payments that are recorded for an order and must not pay it, until an operator accepts them. */
import type { PaymentKey } from '../facts/fact-data.ts'
import { isSame, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import { isFromLostPeriod } from '../facts/lost-periods.ts'
import { heldPhrases } from '../held-reasons.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { derivedHash } from '../sales/row.ts'

/** An app may insert its row this long after the payment. */
const lateRowMs = 60_000

const fromLostPeriod = `${heldPhrases.paidInLostPeriod}, so it may be for an earlier order with this id`

/** Why the payment or attempt does not count, or null. The wording is a finding's evidence. */
export function whyExcluded(
  facts: OrderFacts,
  row: AppRow | undefined,
  key: PaymentKey,
): string | null {
  if (facts.all('acceptance', key).length > 0) return null
  // After the fulfillment, a change to the row no longer moves the payments that were judged by it.
  if (facts.fulfillment === undefined || facts.payment(key) === undefined)
    return againstRow(facts, row, key)
  const recorded = facts.all('exclusion', key)[0]?.data.reason
  if (recorded !== undefined) return recorded
  return paidAgain(facts).some((each) => isSame(each, key))
    ? `${heldPhrases.refundedBefore}, and fulfill does not run again`
    : null
}

/** Records which of these payments the row excludes. Call it at the fulfillment, and for each later payment. */
export function recordExclusions(
  facts: OrderFacts,
  row: AppRow | undefined,
  keys: readonly PaymentKey[],
): void {
  for (const { source, payment } of keys) {
    const key = { source, payment }
    const reason = facts.all('acceptance', key).length > 0 ? null : againstRow(facts, row, key)
    if (reason !== null) facts.append('exclusion', { ...key, reason })
  }
}

/**
 * A restore rewinds the app's sequence, so a new order can get the id of one that was lost. It also reopens the rows
 * that were shipped or canceled in the lost period, and `notBefore` cannot show that.
 */
function againstRow(facts: OrderFacts, row: AppRow | undefined, key: PaymentKey): string | null {
  if (row === undefined) return null
  if (row.payers?.includes(key.source) === false) return heldPhrases.otherAccount
  if (row.notBeforeMs !== null && (facts.madeMs(key) ?? Infinity) < row.notBeforeMs - lateRowMs)
    return `${heldPhrases.olderThanRow}, so it may be for an earlier order with this id`
  // A sale without a row has a hold of its own, from `sales/doubts.ts`.
  return row.hash !== derivedHash && isFromLostPeriod(facts, key) ? fromLostPeriod : null
}

/** The payments that were made after everything before them had been refunded. */
function paidAgain(facts: OrderFacts): Capture[] {
  const late = facts.all('latePayment').map(({ data }) => data)
  if (late.length === 0) return []
  const captures = facts.captures.filter((each) => facts.all('exclusion', each).length === 0)
  const earlier = captures.filter((each) => !late.some((one) => isSame(one, each)))
  if (earlier.length === 0 || earlier.some(({ kept }) => kept > 0n)) return []
  const again: Capture[] = []
  const timeOf = (key: PaymentKey): number => facts.madeMs(key) ?? Number.MAX_SAFE_INTEGER
  for (const arrival of late.sort((a, b) => timeOf(a) - timeOf(b))) {
    const capture = captures.find((each) => isSame(each, arrival))
    if (capture === undefined) continue
    const refundTimes = earlier.flatMap((each) => facts.refundTimes(each))
    const laterByMs = (facts.madeMs(arrival) ?? NaN) - Math.max(...refundTimes)
    // Providers give whole seconds, so arrival decides within one, and where a time is unknown.
    const isLater =
      Number.isFinite(laterByMs) && Math.abs(laterByMs) >= 1000
        ? laterByMs > 0
        : arrival.wasRefunded
    const isAgain =
      isLater &&
      earlier.every(({ kept, isLost }) => kept === 0n && !isLost) &&
      facts.all('acceptance', arrival).length === 0
    if (isAgain) again.push(capture)
    else earlier.push(capture)
  }
  return again
}
