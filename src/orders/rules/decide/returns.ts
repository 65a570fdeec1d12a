/** The findings about an order's money that did not go back, or went back twice. Pure. */
import type { Flag } from '../../../engine/workflow/decision.ts'
import {
  debtFlags,
  debtsOf,
  excessFlags,
  excessOf,
  type Dismissal,
  type ReturnedSums,
  type TrackedRefund,
} from '../../../engine/workflow/refund-debts.ts'
import { largestOrZero, least, sum } from '../facts/amounts.ts'
import type { Capture, OrderFacts } from '../facts/order-facts.ts'
import { beganMs, hasCause, refundsOf, reportsOf } from '../facts/refunds.ts'
import { requestsOf } from '../requests/facts.ts'
import type { FactData } from '../facts/fact-data.ts'

/** A failed request is left out, because `request_failed` reports it until a retry names it. */
export function debtProblems(facts: OrderFacts, dismissal?: Dismissal): Flag[] {
  const currencies = new Set(
    facts.all('refund').flatMap(({ reversed, data }) => (reversed ? data.currency : [])),
  )
  return [...currencies].flatMap((currency) => {
    const captures = facts.captures.filter((each) => each.currency === currency)
    const refunds = captures.flatMap((each) => trackedRefunds(facts, each))
    const debts = debtsOf(refunds, dismissal).filter(({ id }) =>
      refunds.some((each) => each.id === id && !each.isRequested),
    )
    return debtFlags(debts, currency, dismissal)
  })
}

function trackedRefunds(facts: OrderFacts, capture: Capture): TrackedRefund[] {
  const retries = requestsOf(facts).filter((each) => each.retries !== undefined)
  return refundsOf(facts, capture).flatMap(({ id, status, key, amount: { amount } }) => {
    const failure = status === 'failed' ? failureOf(facts, capture, id) : undefined
    // A later fulfillment replaces a full refund, but not a partial one. Before 0.9.0, it replaced both.
    const isReplaced =
      failure?.isEarly && facts.fulfillment && (amount >= capture.amount || !failure.known)
    const isOwed = failure !== undefined && !isReplaced
    const hasOtherPurpose =
      retries.some((each) => each.key === key) ||
      facts.all('reversal', capture).some(({ data }) => data.refund === id)
    if (hasOtherPurpose || (status === 'failed' && (!isOwed || (key !== null && !failure.known))))
      return []
    return {
      id,
      amount,
      beganMs: Math.min(beganMs(facts, capture, id), failure?.atMs ?? Infinity),
      failure: failure && { atMs: failure.atMs, known: failure.known ?? [] },
      isRequested: key !== null,
      payment: `${capture.source} ${capture.payment}`,
      left: largestOrZero([capture.left, reinstatedDebt(facts, capture)]),
      isPooled: failure
        ? failure.known === undefined
        : reportsOf(facts, capture, id).some(({ createdMs }) => createdMs === undefined),
    }
  })
}

/** Earlier releases did not record every failure. A refund that had succeeded counts as failed, unless a fetch shows it as canceled. */
function failureOf(
  facts: OrderFacts,
  capture: Capture,
  id: string,
): Pick<FactData['failedRefund'], 'atMs' | 'known' | 'isEarly'> | undefined {
  const recorded = facts.all('failedRefund', capture).find(({ data }) => data.refund === id)
  if (hasCause(facts, capture, id)) return recorded?.data
  const { atMs, isEarly } = reportsOf(facts, capture, id).at(-1) ?? {}
  return atMs === undefined ? undefined : { atMs: atMs + 1, ...(isEarly && { isEarly }) }
}

/**
 * What the seller has of a partially won dispute beyond `kept`. The bank has returned that money for a refund, so the
 * buyer still lacks it if the refund has failed.
 */
export function reinstatedDebt(facts: OrderFacts, capture: Capture): bigint {
  const sums = returnedSums(facts, capture)
  if (!capture.isLost || capture.isDisputed || sums.restored === 0n) return 0n
  const failed = refundsOf(facts, capture).filter(({ status }) => status === 'failed')
  return least(largestOrZero([-excessOf(sums)]), sum(failed.map(({ amount }) => amount.amount)))
}

export function doubleReturns(facts: OrderFacts): Flag[] {
  return facts.captures.flatMap((each) =>
    each.isLost ? excessFlags(each.payment, each.currency, returnedSums(facts, each)) : [],
  )
}

/** A loss without an amount is left out, because PayPal reports that money as a refund. */
function returnedSums(facts: OrderFacts, capture: Capture): ReturnedSums {
  const losses = facts
    .disputes(capture)
    .filter(({ status, currency }) => status === 'lost' && currency === capture.currency)
  const refunds = refundsOf(facts, capture).filter(({ status }) => status !== 'failed')
  const restored = facts.all('reinstatement', capture).map(({ data }) => BigInt(data.amount))
  return {
    paid: capture.amount,
    refunded: sum(refunds.map(({ amount }) => amount.amount)),
    lost: sum(losses.map(({ amount }) => BigInt(amount ?? 0))),
    restored: sum(restored),
  }
}

/** A failed refund is not owed after a whole loss, but the bank can still return a part to the seller for it. */
export function mayHideDebt(facts: OrderFacts, capture: Capture): boolean {
  if (!capture.isLost || facts.all('reinstatement', capture).length > 0) return false
  return refundsOf(facts, capture).some(({ status }) => status === 'failed')
}

/** The payments whose findings a fetch could change: the refund was only canceled, or the dispute partially won. */
export function doubtedReturns(facts: OrderFacts): Capture[] {
  const twice = doubleReturns(facts).map(({ figures }) => figures?.['payment'])
  const isOwed = debtProblems(facts).length > 0
  return facts.captures.filter(
    (each) =>
      twice.includes(each.payment) ||
      mayHideDebt(facts, each) ||
      (isOwed &&
        trackedRefunds(facts, each).some(
          ({ id, failure }) => failure && !hasCause(facts, each, id),
        )),
  )
}
