/**
 * Finds the failed refunds, captures and cancellations of an order that still need an operator. Pure.
 *
 * If a refund of 15 fails, the buyer is owed 15 until one of these happens:
 *
 * - A retry succeeds, which is a new request that names the failed one in `retries`.
 * - The whole payment goes back in another way.
 * - An operator dismisses the finding about it.
 *
 * Another refund of 15 is not enough, because it may be for a second ticket at the same price.
 *
 * The exception is a failure that release 0.6.0 recorded. It had no `retries`, so an app repeated a failed refund
 * of 15 by simply asking for 15 again. Such a *legacy retry* still makes up for one such failure.
 */
import type { PaymentKey } from '../facts/fact-data.ts'
import { numbered, type OrderFacts } from '../facts/order-facts.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { reinstatedDebt } from '../decide/returns.ts'
import { balanceOf, flawOf } from '../decide/state.ts'
import { captureOf, isReleased } from './end.ts'
import { askedAmount, movedAmount, requestsOf, triesOf, type Request } from './facts.ts'
import type { RequestHistory } from './history.ts'
import { capturedDespiteCancel } from './plan.ts'

/**
 * Whether the request has left something undone. `needsRetry` also covers a refund that could return only a
 * part. An expected failure, such as a declined automatic capture, does not count.
 */
function hasFailed({ status, needsRetry, isExpected }: Request): boolean {
  return (status === 'failed' || needsRetry) && !isExpected
}

/** The failed requests that are still owed, oldest first. `row` is the app's own record of the order. */
export function openFailures(
  facts: OrderFacts,
  row: AppRow | undefined,
  history: RequestHistory,
): Request[] {
  const requests = requestsOf(facts)

  const lastDismissed = lastDismissedEnd(requests, history)
  const isAfterDismissals = (failure: Request): boolean => failure.endNumber > lastDismissed

  // Each legacy retry makes up for only one failure. `delete` uses it up, and returns false if it is gone.
  const unusedLegacyRetries = new Set(requests.filter(canBeLegacyRetry).map(({ key }) => key))
  const takeLegacyRetry = (failure: Request): boolean =>
    similarRequests(requests, failure, history).some(({ key }) => unusedLegacyRetries.delete(key))

  return requests.filter((each) => {
    if (!hasFailed(each) || !isAfterDismissals(each)) return false
    const isMadeUpFor =
      stillOwed(requests, each) === 0n ||
      isAimReached(facts, row, each) ||
      (isLegacyFailure(each) && takeLegacyRetry(each))
    return !isMadeUpFor
  })
}

/**
 * How far the dismissals reach. Requests are numbered as they end (`endNumber`), so a dismissal after three have
 * ended covers those `through` number 3. Zero covers nothing.
 */
function lastDismissedEnd(requests: readonly Request[], { dismissed }: RequestHistory): number {
  // A dismissal by an older release has the failed request's key instead of a number.
  const endOfLegacyFailure = (key: string | undefined): number | undefined =>
    requests.find((each) => each.key === key && isLegacyFailure(each))?.endNumber
  return Math.max(
    0,
    ...dismissed.map(({ through, key }) => through ?? endOfLegacyFailure(key) ?? 0),
  )
}

/** Whether release 0.6.0 has recorded this failure. Every later release sets `needsRetry`. */
function isLegacyFailure({ needsRetry }: Request): boolean {
  return !needsRetry
}

/**
 * Whether this request can make up for a failure of 0.6.0. It must be marked with `mayBeRetry`. It
 * counts if it has succeeded, or if it has also failed, and is now owed in the first one's place.
 */
function canBeLegacyRetry({ mayBeRetry, kind, status, plan, isExpected }: Request): boolean {
  if (!mayBeRetry || kind === 'cancel') return false
  if (status === 'failed') return !isExpected
  return status === 'done' && plan !== undefined
}

/**
 * The part of the failed amount that no retry has covered: 10, if 15 failed and a retry has returned 5. Null if
 * the amount is unknown.
 */
export function stillOwed(requests: readonly Request[], failure: Request): bigint | null {
  const done = triesOf(requests, failure).filter(({ status }) => status === 'done')
  const asked = askedAmount(failure)
  // The request was for "everything", and failed before that was worked out. Only a retry for everything covers it.
  if (asked === null) return done.some(({ amount }) => amount === null) ? 0n : null
  const moved = movedAmount(done.filter(({ key }) => key !== failure.key))
  return moved < asked ? asked - moved : 0n
}

/** The requests of the same kind and amount that were made after the failure, and are not declared as retries. */
export function similarRequests(
  requests: readonly Request[],
  failure: Request,
  { decisions }: RequestHistory,
): Request[] {
  // Decision ids grow with time. A fact that has none is being added now, and so is the newest.
  const decisionOf = (type: 'request' | 'requestEnd', number: number): number =>
    decisions[`${type} ${numbered(number)}`] ?? Infinity
  const failingDecision = decisionOf('requestEnd', failure.endNumber)

  // If the failed amount is unknown, only another request for everything has the same.
  const hasSameAmount = (each: Request): boolean =>
    askedAmount(failure) === null
      ? each.amount === null
      : askedAmount(each) === askedAmount(failure)

  return requests.filter((each, index) => {
    const isAfterFailure = decisionOf('request', index + 1) > failingDecision
    const isDeclaredRetry = each.retries !== undefined
    return isAfterFailure && each.kind === failure.kind && !isDeclaredRetry && hasSameAmount(each)
  })
}

/** Whether the request's aim was reached in another way. */
function isAimReached(facts: OrderFacts, row: AppRow | undefined, request: Request): boolean {
  const { kind, plan, payment } = request
  // A capture is no longer needed once the order's row is valid, and nothing is due.
  if (kind === 'capture')
    return row !== undefined && flawOf(row) === null && balanceOf(facts, row) === 0n

  // The others are not needed once the buyer has the money: it was released uncaptured, or nothing of it is kept.
  const isBackWithBuyer = (key: PaymentKey): boolean => {
    const capture = captureOf(facts, key)
    if (capture === undefined) return isReleased(facts, key)
    return capture.kept === 0n && reinstatedDebt(facts, capture) === 0n
  }
  // A cancellation also concerns the payments that were captured although it had been requested.
  if (kind === 'cancel')
    return [...(plan?.targets ?? []), ...capturedDespiteCancel(facts, request)].every(
      isBackWithBuyer,
    )
  // A refund that failed before its payment was chosen concerns the one that it named, or else all.
  const matchesRequest = (each: PaymentKey): boolean => (payment ?? each.payment) === each.payment
  const payments: readonly PaymentKey[] = plan?.targets ?? facts.captures.filter(matchesRequest)
  return payments.length > 0 && payments.every(isBackWithBuyer)
}
