/**
 * Decides whether a refund that the app requests after the fulfillment is a *return* or a *compensation*.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * Take a fulfilled order of 49. All 49 are *paid off*, which means that they are no longer due. The app refunds 15.
 *
 * - If it has lowered the total to 34, that is a return, and only 34 stay paid off. Should the total grow to 49
 *   again, 15 are due.
 * - If the total stays 49, as for a scratched item, that is a compensation. All 49 stay paid off.
 *
 * The total is the one that was stored with the request, so the result does not depend on when a worker runs.
 */
import { countedCaptures, totalOf } from '../decide/state.ts'
import { largestOrZero } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import { paidOffTotal } from '../facts/paid-amounts.ts'
import type { Asked } from './facts.ts'

/**
 * Returns the refund's purpose, and records what a return leaves paid off, as a `lowered` fact. Undefined leaves
 * the purpose open: a later decision treats the refund as a return if it sees the total fall. A capture, a
 * cancellation and a refund before the fulfillment have no purpose at all.
 */
export function recordPurpose(facts: OrderFacts, asked: Asked): Asked['purpose'] {
  const { fulfillment } = facts
  const { kind, purpose, retries, amount, rowTotal = null } = asked
  // Before the fulfillment, any refund makes its amount due.
  if (kind !== 'refund' || fulfillment === undefined) return undefined

  // 1. A compensation lowers nothing. Neither does a retry, because its first request has already done that.
  //    Without the row's total, nothing can be compared, so the app's word stands.
  const total = totalOf({ total: rowTotal })
  if (purpose === 'compensation' || retries || total === null) return purpose

  // 2. Find what was paid off when the request was stored. That includes the payments that came after the
  //    fulfillment. One that this decision has only just added was not known then, and is left out.
  const justAdded = facts.added.filter(({ type }) => type === 'latePayment')
  const latePaymentCount = facts.all('latePayment').length - justAdded.length
  const counted = countedCaptures(facts, undefined).filter(
    ({ currency }) => currency === fulfillment.currency,
  )
  const paidOff = paidOffTotal(facts, counted, total, latePaymentCount)

  // 3. It is a return if the total has fallen below that, or if the app says so.
  const hasFallen = total < paidOff
  if (!hasFallen && purpose !== 'return') return undefined

  // 4. Record what stays paid off. A refund of 15 lowers 49 to 34, and a refund of everything lowers it to 0.
  const afterRefund = amount == null ? 0n : paidOff - BigInt(amount)

  // But if the total has fallen only to 40, then 40 stay paid off, and the other 6 are a compensation. That does
  // not apply if the app calls all 15 a return, because it may still lower the total further.
  const isDeclaredReturn = purpose === 'return' && amount != null
  const lowerLimit = hasFallen && !isDeclaredReturn ? total : 0n
  const stillPaidOff = largestOrZero([afterRefund, lowerLimit])
  facts.append('lowered', { amount: String(stillPaidOff), after: latePaymentCount })
  return 'return'
}
