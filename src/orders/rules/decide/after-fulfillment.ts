/** Records how the row stood at the decisions after the fulfillment, because its earlier versions are not kept. */
import type { PaymentKey } from '../facts/fact-data.ts'
import { isSame, type OrderFacts } from '../facts/order-facts.ts'
import { beganMs, refundsOf } from '../facts/refunds.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { recordExclusions } from './exclusions.ts'
import { loweredTo, totalOf } from './state.ts'

/** Notes how a payment after the fulfillment found the row and the order. */
export function recordIfLate(facts: OrderFacts, row: AppRow | undefined, key: PaymentKey): void {
  if (facts.fulfillment === undefined) return
  const others = facts.captures.filter((each) => !isSame(each, key))
  // The row closes because money goes back, so a payment that was made before that found it open.
  const returnTimes = others.flatMap((each) => [
    ...facts.refundTimes(each),
    ...facts.all('pendingRefund', each).map(({ data }) => data.receivedMs),
    ...facts.disputes(each).flatMap(({ status, atMs }) => (status === 'lost' ? atMs : [])),
    facts.all('latePayment', each).length === 0 ? (facts.madeMs(each) ?? 0) : 0,
  ])
  const wasOpen = (facts.madeMs(key) ?? Infinity) <= Math.max(0, ...returnTimes) - 1000
  const refunds = others.flatMap((each) =>
    refundsOf(facts, each).flatMap(({ id }) =>
      beganMs(facts, each, id) <= (facts.madeMs(key) ?? Infinity) ? id : [],
    ),
  )
  facts.append('latePayment', {
    ...key,
    refunds,
    total: totalOf(row)?.toString() ?? facts.fulfillment.total,
    isClosed: row?.state === 'closed' && !wasOpen,
    wasRefunded: facts.lastChange?.state === 'refunded' || facts.lastChange?.state === 'held',
  })
  recordExclusions(facts, row, [key])
}

export function recordIfLowered(facts: OrderFacts, row: AppRow | undefined): void {
  const amount = loweredTo(facts, row)
  if (amount !== null)
    facts.append('lowered', { amount: String(amount), after: facts.all('latePayment').length })
}
