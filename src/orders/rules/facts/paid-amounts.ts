/**
 * Computes how much the buyer has paid. The rules ask that for different purposes, and each counts refunds in
 * its own way. Pure.
 *
 * - A refund is a *return* if the order's total falls with it, as when one of two items is sent back.
 * - It is a *compensation* if the app requests it and the total stays, as for a scratched item. The buyer
 *   does not owe that money again.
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
 * The amount that is compared with the total to find an overpayment: the kept money, less the open refunds, plus
 * the refunds that `addedBackAt` explains.
 *
 * Only refunds from before a late payment are added back. A refund after the last one lowers the result, because
 * that is how an owner returns an overpayment.
 */
export function keptPlusEarlierRefunds(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
): bigint {
  const latePayments = keptLatePayments(facts, counted, rowTotal)
  const addedBack = latePayments.reduce((previous, late) => addedBackAt(late, previous), 0n)

  // Money counts as `kept` until its refund has succeeded, so the open refunds are subtracted. Those include a
  // return that is only requested, because a buyer can pay for an exchange before its refund is sent. One refund
  // can be both pending and requested, so only the larger sum counts.
  const pendingEarlierRefunds = latePayments.at(-1)?.before.pendingRefunds ?? 0n
  const requestedReturns = movedAmount(
    requestsOf(facts).filter((each) => each.purpose === 'return' && isPending(each)),
  )
  const openRefunds = largestOrZero([pendingEarlierRefunds, requestedReturns])

  return sum(counted.map(({ kept }) => kept)) - openRefunds + addedBack
}

/**
 * How much of the refunds before this late payment is *added back* to the kept money, which alone would hide an
 * overpayment. `previous` is the result for the late payment before it, and this result replaces that.
 *
 * For example, a buyer pays a total of 100, gets 30 back while the total stays, and then pays 20 by mistake. The
 * seller keeps only 90, yet the 20 are too much. So the 30 are added back, which gives 120.
 */
function addedBackAt(late: LatePayment, previous: bigint): bigint {
  // Had the total become 90, the kept 70 and the new 20 would pay it exactly. The 30 were then a return.
  if (late.isExchange) return 0n

  // The buyer does not owe again what was paid off and then refunded, whoever made that refund: 100 - 70 = 30.
  const paidOffButNotKept = late.paidOffBefore - late.before.kept

  // At a second late payment, the mistaken 20 are among the kept money, so that difference is only 100 - 90 = 10.
  // The previous 30 are therefore carried over, unless goods were returned between the two payments.
  const carriedOver = late.followsReturn ? 0n : previous

  // Never add back more than was refunded.
  return least(late.before.refunded, largestOrZero([paidOffButNotKept, carriedOver]))
}

/** The situation in which a late payment arrived. */
interface LatePayment {
  readonly before: MoneyBefore
  /** `paidOffTotal` just before this payment. */
  readonly paidOffBefore: bigint
  /** The total has changed since the previous late payment or the fulfillment, and this completes it exactly. */
  readonly isExchange: boolean
  /** Goods were returned since the previous late payment or the fulfillment. */
  readonly followsReturn: boolean
}

/** The late payments of which the seller still keeps something, oldest first. */
function keptLatePayments(
  facts: OrderFacts,
  counted: readonly Capture[],
  rowTotal: bigint,
): LatePayment[] {
  const latePayments = facts.inOrder('latePayment')
  return latePayments.flatMap((late, index) => {
    const capture = counted.find((each) => isSame(each, late) && each.kept > 0n)
    if (capture === undefined) return []

    const before = moneyBefore(facts, counted, late, latePayments.slice(index))
    const previous = index === 0 ? facts.fulfillment : latePayments[index - 1]
    const hasTotalChanged = late.total !== previous?.total
    return {
      before,
      paidOffBefore: paidOffTotal(facts, counted, rowTotal, index),
      isExchange: hasTotalChanged && late.total === String(before.kept + capture.amount),
      followsReturn: facts.all('lowered').some(({ data }) => data.after === index),
    }
  })
}

/** The order's money just before a late payment. */
interface MoneyBefore {
  /** The refunds that had begun by then, and have not failed. */
  readonly refunded: bigint
  /** The part of `refunded` that has not succeeded yet. */
  readonly pendingRefunds: bigint
  /** The earlier payments, less `refunded`. */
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
