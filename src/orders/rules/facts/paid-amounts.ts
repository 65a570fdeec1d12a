/**
 * Four answers to "how much has the buyer paid?", which differ in how they count refunds. Pure.
 *
 * - A refund is a *return* if the order's total falls with it, as when one of two items is sent back.
 * - It is a *compensation* if the total stays, as for a scratched item. The buyer does not owe that money again.
 * - A *late payment* is one that arrives after the fulfillment, as for an added item.
 *
 * For example, an order of 49 is paid and fulfilled. The app refunds 15 as a compensation, and the owner refunds
 * 4 in the provider's dashboard. Then the total grows to 59, and the buyer pays 12.
 *
 * | Function               | Result           | Meaning                                            |
 * | ---------------------- | ---------------- | -------------------------------------------------- |
 * | keptAfterOpenRefunds   | 49 - 19 + 12: 42 | The seller has 42.                                 |
 * | keptOrCompensated      | 42 + 15: 57      | The app's 15 are gone, but will never be due.      |
 * | paidOffTotal           | 49 + 10: 59      | All 59 of the total are settled: nothing is due.   |
 * | keptPlusEarlierRefunds | 42 + 19: 61      | The buyer has paid 2 more than the total of 59.    |
 *
 * In each function, `counted` has the order's payments, without those that may not pay it.
 */
import { isPending, movedAmount, requestsFor, requestsOf } from '../requests/facts.ts'
import { largestOrZero, least, sum } from './amounts.ts'
import { isSame, type Capture, type OrderFacts } from './order-facts.ts'
import { refundsOf } from './refunds.ts'

/**
 * The part of a fulfilled order's total that is no longer due. Late payments raise it, and only returns lower it.
 *
 * @param rowTotal the order's present total, which stands in where a fact has recorded none
 * @param latePaymentCount how many of the late payments to include, oldest first
 */
export function paidOffTotal(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
  latePaymentCount: number = Infinity,
): bigint {
  if (facts.fulfillment === undefined) return 0n

  // At the fulfillment, the whole total is paid off: 49.
  let paidOff = afterReturns(facts, BigInt(facts.fulfillment.total ?? rowTotal), 0)

  // A late payment adds its amount, but only up to the total at its arrival: 49 + 12 is capped at 59.
  for (const [index, late] of facts.inOrder('latePayment').slice(0, latePaymentCount).entries()) {
    const amount = counted.find((each) => isSame(each, late))?.amount ?? 0n
    paidOff = afterReturns(
      facts,
      largestOrZero([paidOff, least(BigInt(late.total ?? rowTotal), paidOff + amount)]),
      index + 1,
    )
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

/** The same, plus the refunds that the app has requested as compensations. */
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
 * The kept money alone would hide one. Suppose that a buyer pays a total of 49, and gets 15 back as a
 * compensation. They then pay 10 by mistake. The seller keeps only 44, yet the 10 are too much, so the 15 are
 * *added back*. Later the total grows to 55, and they pay those 6. The loop runs once for each late payment:
 *
 * | Late payment | Refunded before | Kept before | Paid off before | Added back          | Result       | Total |
 * | ------------ | --------------- | ----------- | --------------- | ------------------- | ------------ | ----- |
 * | 10           | 15              | 34          | 49              | 49 - 34 = 15        | 44 + 15 = 59 | 49    |
 * | 6            | 15              | 44          | 49              | still 15, not 49-44 | 50 + 15 = 65 | 55    |
 *
 * Both times, the result is 10 above the total. A refund after the last late payment is never added back,
 * because that is how an owner returns such an excess.
 */
export function keptPlusEarlierRefunds(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
): bigint {
  const latePayments = facts.inOrder('latePayment')
  // The table's column "Added back". Each turn computes it anew, and step 5 sees the previous turn's value.
  let addedBack = 0n
  // The part of the column "Refunded before" that has not succeeded yet. Only the last turn's value is used.
  let pendingEarlierRefunds = 0n

  for (const [index, late] of latePayments.entries()) {
    // A late payment that has been refunded in full does not count.
    const capture = counted.find((each) => isSame(each, late) && each.kept > 0n)
    if (capture === undefined) continue

    // 1. Find the refunds that had begun before this payment: 15. None counts if an operator has accepted this
    //    payment as one that pays the order, which is then judged by the kept money alone.
    const isAccepted = facts.all('acceptance', capture).length > 0
    const thisAndLaterPayments = latePayments.slice(index)
    const earlierPayments = counted.filter(
      (each) => !thisAndLaterPayments.some((one) => isSame(one, each)),
    )
    const earlierRefunds = (isAccepted ? [] : earlierPayments)
      .flatMap((each) => refundsOf(facts, each))
      .filter(({ id, status }) => status !== 'failed' && late.refunds?.includes(id))
    const refunded = sum(earlierRefunds.map(({ amount }) => amount.amount))
    pendingEarlierRefunds = sum(
      earlierRefunds.map(({ amount, status }) => (status === 'pending' ? amount.amount : 0n)),
    )

    // 2. Find what the seller had just before this payment: 49 - 15 = 34.
    const keptBefore = sum(earlierPayments.map(({ amount }) => amount)) - refunded

    // 3. Recognize an exchange: the total has changed, and this payment completes it exactly. Had the total become
    //    44, then 34 + 10 would pay it. The 15 were a return in that case, and nothing is added back.
    const previous = index === 0 ? facts.fulfillment : latePayments[index - 1]
    const isExchange =
      late.total !== previous?.total && late.total === String(keptBefore + capture.amount)

    // 4. The compensation is what was paid off, but no longer kept: 49 - 34 = 15. Had the 15 been a return, only
    //    34 would be paid off, which gives 0.
    const earlierLateCount = index
    const paidOffButGone = paidOffTotal(facts, counted, rowTotal, earlierLateCount) - keptBefore

    // 5. In the table's second line, that gives only 49 - 44 = 5, because the mistaken 10 are among the kept money.
    //    So the previous turn's 15 stay, unless a return (`lowered`) has come between the two payments.
    const hasReturnSince = facts.all('lowered').some(({ data }) => data.after === earlierLateCount)
    const compensation = largestOrZero([paidOffButGone, hasReturnSince ? 0n : addedBack])
    addedBack = isExchange ? 0n : least(refunded, compensation)
  }

  // Money counts as `kept` until its refund has succeeded, so two kinds of open refund are subtracted here:
  // - An earlier refund that is pending. If the 15 are, the table's first result is 59 - 15 + 15 = 59 again.
  // - A return that is only requested, because a buyer can pay for an exchange before its refund is sent.
  // One refund can be of both kinds, so only the larger sum counts.
  const requestedReturns = movedAmount(
    requestsOf(facts).filter((each) => each.purpose === 'return' && isPending(each)),
  )
  const openRefunds = largestOrZero([pendingEarlierRefunds, requestedReturns])
  return sum(counted.map(({ kept }) => kept)) - openRefunds + addedBack
}
