/**
 * Computes how much of one payment the seller still has, and how much of that may still be refunded. Pure.
 *
 * A refund has three stages: Hookledger is asked for it (*requested*), the provider has begun it (*pending*),
 * and it has succeeded. Take a payment of 100 with a succeeded refund of 10, a pending one of 20 and a requested
 * one of 30. The seller has `kept` 90, and 40 are `left` for a new refund.
 */

/** What has happened to a payment. All amounts are in its currency. */
export interface PaymentHistory {
  readonly amount: bigint
  /** The succeeded refunds, as the provider reported them. */
  readonly refunds: readonly bigint[]
  readonly pendingRefunds: readonly bigint[]
  readonly disputes: readonly {
    readonly status: 'open' | 'won' | 'lost'
    /** What the seller loses with the dispute, apart from `refunded`. Null stands for the whole payment. */
    readonly amount: bigint | null
    /** What the seller loses in the form of a refund, which the provider lists in `refunds` too. */
    readonly refunded: bigint
  }[]
  /** The sum of the requested refunds that the provider has not reported yet. Null if no request is open. */
  readonly requested: bigint | null
  /** True if a refund or cancellation was requested, but its payment and amount are not chosen yet. */
  readonly hasUnplannedRefundOrCancel: boolean
  /**
   * For a refund that an operator's repair sent in an older release, which stored no request. That refund has
   * succeeded once `refunds` add up to this. Zero if there is none.
   */
  readonly repairedUpTo: bigint
}

export interface Amounts {
  readonly refunded: bigint
  /** What the seller has now. */
  readonly kept: bigint
  /** The part of `kept` that the provider has begun to refund. */
  readonly pending: bigint
  /** The part of `kept` that Hookledger is about to refund, and that therefore cannot pay for the order. */
  readonly leaving: bigint
  /** What a new refund may take. */
  readonly left: bigint
  /** True if a dispute of the payment is lost, wholly or in part. */
  readonly isLost: boolean
  readonly isDisputed: boolean
}

export function amountsOf(history: PaymentHistory): Amounts {
  const isDisputed = history.disputes.some(({ status }) => status === 'open')
  const kept = keptOf(history)
  return {
    refunded: refundedOf(history),
    kept,
    pending: least(sum(history.pendingRefunds), kept),
    leaving: least(leavingOf(history), kept),
    // Nothing may be refunded during a dispute. If the seller then lost it, the buyer would have the money twice.
    left: isDisputed ? 0n : largestOrZero([kept - committedRefundsOf(history)]),
    isLost: history.disputes.some(({ status }) => status === 'lost'),
    isDisputed,
  }
}

/** A shop can refund more than was paid, as for return postage. That does not make the payment negative. */
function refundedOf({ amount, refunds }: PaymentHistory): bigint {
  return least(amount, sum(refunds))
}

/**
 * The payment's amount, less its refunds and lost disputes.
 *
 * Stripe reports a lost dispute once, so it is simply subtracted. PayPal reports a loss of 30 twice, in the
 * verdict and as a refund of 30, and either can arrive first. So only the larger of those two sums is
 * subtracted, and a payment of 100 keeps 70.
 */
function keptOf(history: PaymentHistory): bigint {
  const losses = history.disputes.filter(({ status }) => status === 'lost')
  const refundedOrLostAsRefund = largestOrZero([
    refundedOf(history),
    sum(losses.map(({ refunded }) => refunded)),
  ])
  const lostWithoutRefund = sum(losses.map(({ amount }) => amount ?? history.amount))
  return largestOrZero([history.amount - refundedOrLostAsRefund - lostWithoutRefund])
}

/** The part of an older repair's refund (see `repairedUpTo`) that has not succeeded yet. */
function pendingRepairsOf(history: PaymentHistory): bigint {
  return largestOrZero([history.repairedUpTo - refundedOf(history)])
}

/**
 * The sum of all refunds that are requested or pending.
 *
 * An older repair does not know its refund's id. If it has sent 20 and the provider shows a pending refund of
 * 20, that may be the same money, so only the larger of the two counts.
 */
function committedRefundsOf(history: PaymentHistory): bigint {
  return (
    largestOrZero([pendingRepairsOf(history), sum(history.pendingRefunds)]) +
    (history.requested ?? 0n)
  )
}

/**
 * What Hookledger is about to refund. A refund that is pending at the provider counts only while a request is
 * open too, because otherwise it was made elsewhere, as in the provider's dashboard.
 */
function leavingOf(history: PaymentHistory): bigint {
  // The request may turn out to be for any payment, and for all of it.
  if (history.hasUnplannedRefundOrCancel) return history.amount
  return history.requested === null ? pendingRepairsOf(history) : committedRefundsOf(history)
}

export function sum(amounts: readonly bigint[]): bigint {
  return amounts.reduce((total, each) => total + each, 0n)
}

export function least(a: bigint, b: bigint): bigint {
  return a < b ? a : b
}

export function largestOrZero(amounts: readonly bigint[]): bigint {
  return amounts.reduce((most, each) => (each > most ? each : most), 0n)
}
