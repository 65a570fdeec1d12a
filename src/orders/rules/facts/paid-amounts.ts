/**
 * Computes how much the buyer has paid. The rules ask that for different purposes, and each counts refunds in
 * its own way. Pure.
 *
 * - A refund is a *return* if the order's total falls with it, as when one of two items is sent back.
 * - It is a *compensation* if the total stays, as for a scratched item. The buyer does not owe that money again.
 * - A *late payment* is one that arrives after the fulfillment, as for an added item.
 *
 * For example, an order of 49 is paid and fulfilled. The app refunds 15 as a compensation, and the owner refunds
 * 4 in the provider's dashboard. Then the total grows to 59, and the buyer pays 12.
 *
 * | Question                                     | Function               | Result                      |
 * | -------------------------------------------- | ---------------------- | --------------------------- |
 * | How much money does the seller have?         | keptAfterOpenRefunds   | 49 - 15 - 4 + 12 = 42       |
 * | How much is that with the compensations?     | keptOrCompensated      | 42 + 15 = 57                |
 * | How much of the total is no longer due?      | paidOffTotal           | 49 + 12, capped at 59       |
 * | Has the buyer paid more than the total?      | keptPlusEarlierRefunds | 42 + 15 + 4 = 61: yes, by 2 |
 *
 * In each function, `counted` has the payments that may pay the order, and `rowTotal` is the present total in the
 * app's own record of it.
 */
import { isPending, movedAmount, requestsFor, requestsOf } from '../requests/facts.ts'
import { largestOrZero, least, sum } from './amounts.ts'
import type { FactData } from './fact-data.ts'
import { isSame, type Capture, type OrderFacts } from './order-facts.ts'
import { refundsOf } from './refunds.ts'

/**
 * The part of a fulfilled order's total that is no longer due. Late payments raise it, and only returns lower it.
 *
 * @param latePaymentCount how many of the late payments to include, oldest first
 */
export function paidOffTotal(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
  latePaymentCount: number = Infinity,
): bigint {
  if (facts.fulfillment === undefined) return 0n

  // At the fulfillment, the whole total is paid off.
  const totalAtFulfillment = BigInt(facts.fulfillment.total ?? rowTotal)
  let paidOff = afterReturns(facts, totalAtFulfillment, 0)

  // A late payment adds its amount, but only up to the total at its arrival. It never lowers the result.
  const latePayments = facts.inOrder('latePayment').slice(0, latePaymentCount)
  for (const [index, late] of latePayments.entries()) {
    const amount = counted.find((each) => isSame(each, late))?.amount ?? 0n
    const totalAtArrival = BigInt(late.total ?? rowTotal)
    const withPayment = least(totalAtArrival, paidOff + amount)
    paidOff = afterReturns(facts, largestOrZero([paidOff, withPayment]), index + 1)
  }
  return paidOff
}

/**
 * Lowers a paid-off amount by the returns that came after exactly this many late payments. Each return has a
 * `lowered` fact with the amount that stays paid off, so the smallest one counts.
 */
export function afterReturns(facts: OrderFacts, paidOff: bigint, latePaymentCount: number): bigint {
  return facts
    .all('lowered')
    .flatMap(({ data }) => (data.after === latePaymentCount ? BigInt(data.amount) : []))
    .reduce(least, paidOff)
}

/**
 * What the seller will have once the requested (`leaving`) and pending refunds have succeeded. One refund can be
 * in both sums, so only the larger is subtracted.
 */
export function keptAfterOpenRefunds(captures: readonly Capture[]): bigint {
  return sum(captures.map(({ kept, leaving, pending }) => kept - largestOrZero([leaving, pending])))
}

/** `keptAfterOpenRefunds`, plus the refunds that the app has requested as compensations. */
export function keptOrCompensated(facts: OrderFacts, counted: readonly Capture[]): bigint {
  const compensations = requestsOf(facts).filter(({ purpose }) => purpose === 'compensation')
  return (
    keptAfterOpenRefunds(counted) +
    movedAmount(counted.flatMap((each) => requestsFor(compensations, 'refund', each)))
  )
}

/**
 * The amount that is compared with the total to find an overpayment.
 *
 * The kept money alone would hide one. Suppose that a buyer pays a total of 49, gets 15 back as a compensation,
 * and then pays 10 by mistake. The seller keeps only 44, yet the 10 are too much. So the 15 are *added back*,
 * which gives 59.
 *
 * Only refunds from before a late payment are added back. A refund after the last one lowers the result, because
 * that is how an owner returns an overpayment.
 */
export function keptPlusEarlierRefunds(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
): bigint {
  // Each late payment overwrites these two, so the result uses the values of the last one.
  let addedBack = 0n
  let pendingEarlierRefunds = 0n

  const latePayments = facts.inOrder('latePayment')
  for (const [index, late] of latePayments.entries()) {
    // A late payment that has been refunded in full does not count.
    const capture = counted.find((each) => isSame(each, late) && each.kept > 0n)
    if (capture === undefined) continue
    const before = moneyBefore(facts, counted, late, latePayments.slice(index))
    pendingEarlierRefunds = before.pendingRefunds

    // In an exchange, the total has changed, and this payment completes it exactly. Had the total become 44, the
    // kept 34 and the new 10 would pay it. The 15 were then a return, so nothing is added back.
    const previous = index === 0 ? facts.fulfillment : latePayments[index - 1]
    const hasTotalChanged = late.total !== previous?.total
    const isExchange = hasTotalChanged && late.total === String(before.kept + capture.amount)

    // A compensation is money that was paid off, but is no longer kept: 49 - 34 = 15.
    const paidOffButGone = paidOffTotal(facts, counted, rowTotal, index) - before.kept

    // At a second late payment, the mistaken 10 are among the kept money, so that gives only 49 - 44 = 5. The 15
    // are therefore carried over, unless goods were returned between the two payments.
    const hasReturnSincePrevious = facts.all('lowered').some(({ data }) => data.after === index)
    const carriedOver = hasReturnSincePrevious ? 0n : addedBack

    const compensation = largestOrZero([paidOffButGone, carriedOver])
    addedBack = isExchange ? 0n : least(before.refunded, compensation)
  }

  // Money counts as `kept` until its refund has succeeded, so the open refunds are subtracted. Those include a
  // return that is only requested, because a buyer can pay for an exchange before its refund is sent. One refund
  // can be both pending and requested, so only the larger sum counts.
  const requestedReturns = movedAmount(
    requestsOf(facts).filter((each) => each.purpose === 'return' && isPending(each)),
  )
  const openRefunds = largestOrZero([pendingEarlierRefunds, requestedReturns])
  return sum(counted.map(({ kept }) => kept)) - openRefunds + addedBack
}

/** The order's money just before a late payment. */
interface MoneyBefore {
  /** The refunds that had begun by then, and have not failed: 15 in the example. */
  readonly refunded: bigint
  /** The part of `refunded` that has not succeeded yet. */
  readonly pendingRefunds: bigint
  /** The earlier payments, less `refunded`: 49 - 15 = 34. */
  readonly kept: bigint
}

function moneyBefore(
  facts: OrderFacts,
  counted: readonly Capture[],
  late: FactData['latePayment'],
  thisAndLaterPayments: readonly FactData['latePayment'][],
): MoneyBefore {
  // If an operator has accepted the late payment, it is judged by the kept money alone, so no refund is added back.
  const isAccepted = facts.all('acceptance', late).length > 0
  const earlierPayments = counted.filter(
    (each) => !thisAndLaterPayments.some((one) => isSame(one, each)),
  )
  const earlierRefunds = (isAccepted ? [] : earlierPayments)
    .flatMap((each) => refundsOf(facts, each))
    .filter(({ id, status }) => status !== 'failed' && late.refunds?.includes(id))

  const refunded = sum(earlierRefunds.map(({ amount }) => amount.amount))
  const pendingRefunds = sum(
    earlierRefunds.map(({ amount, status }) => (status === 'pending' ? amount.amount : 0n)),
  )
  const kept = sum(earlierPayments.map(({ amount }) => amount)) - refunded
  return { refunded, pendingRefunds, kept }
}
