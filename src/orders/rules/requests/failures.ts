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

  // 1. Find how far each dismissal reaches. Requests are numbered as they end (`endNumber`), so a dismissal after
  //    three have ended covers those `through` number 3. An older release stored the failed request's key
  //    instead, which is turned into its number here. Zero covers nothing.
  const dismissedThrough = history.dismissed.map(
    ({ through, key }) =>
      through ?? requests.find((each) => each.key === key && !each.needsRetry)?.endNumber ?? 0,
  )

  // 2. Collect the requests that can be a legacy retry. Only those of 0.6.0 have `mayBeRetry`, so this is usually
  //    empty. One counts if it has succeeded, or if it has failed too and is now owed in the first one's place.
  const unusedLegacyRetries = new Set(
    requests
      .filter((each) => each.mayBeRetry && each.kind !== 'cancel')
      .filter(({ status, plan, isExpected }) =>
        status === 'failed' ? !isExpected : status === 'done' && plan,
      )
      .map(({ key }) => key),
  )

  // 3. Keep the failures that are not dismissed, not covered by a retry, and not made up for in another way.
  return requests.filter(
    (each) =>
      hasFailed(each) &&
      each.endNumber > Math.max(0, ...dismissedThrough) &&
      stillOwed(requests, each) !== 0n &&
      !isAimReached(facts, row, each) &&
      // Today's failures all have `needsRetry`, and pass. One of 0.6.0 is dropped if it finds a legacy retry.
      // `delete` returns true if the set had the key, and so uses each retry up.
      (each.needsRetry ||
        !similarRequests(requests, each, history).some(({ key }) =>
          unusedLegacyRetries.delete(key),
        )),
  )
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
  // `decisions` has the id of the decision that recorded each fact, under keys such as `request no.2`.
  // Ids grow with time, and a fact without one is being added now, so `Infinity` makes it the newest.
  const failingDecision = decisions[`requestEnd ${numbered(failure.endNumber)}`] ?? Infinity
  return requests.filter(
    (each, index) =>
      (decisions[`request ${numbered(index + 1)}`] ?? Infinity) > failingDecision &&
      each.kind === failure.kind &&
      each.retries === undefined &&
      // If the failed amount is unknown, only another request for everything is similar.
      (askedAmount(failure) === null
        ? each.amount === null
        : askedAmount(each) === askedAmount(failure)),
  )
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
    return capture === undefined ? isReleased(facts, key) : capture.kept === 0n
  }
  // A cancellation also concerns the payments that were captured although it had been requested.
  if (kind === 'cancel')
    return [...(plan?.targets ?? []), ...capturedDespiteCancel(facts, request)].every(
      isBackWithBuyer,
    )
  // A refund that failed before its payment was chosen concerns the one that it named, or else all.
  const payments: readonly PaymentKey[] =
    plan?.targets ?? facts.captures.filter((each) => (payment ?? each.payment) === each.payment)
  return payments.length > 0 && payments.every(isBackWithBuyer)
}
