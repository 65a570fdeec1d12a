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

  // An order's requests are numbered as they end (`endNumber`). If three have ended when an operator dismisses
  // the finding, that covers the failures `through` number 3. An older release stored the failed request's key instead.
  const dismissedThrough = history.dismissed.map(
    ({ through, key }) =>
      through ?? requests.find((each) => each.key === key && !each.needsRetry)?.endNumber ?? 0,
  )

  // This set is empty unless the order has requests of release 0.6.0 (`mayBeRetry`). That had no `retries`, so
  // an app repeated a failed refund of 15 by simply asking for 15 again. These are the requests that can be such
  // a repetition: they have succeeded, or have failed too and are then owed in the first one's place.
  const unusedLegacyRetries = new Set(
    requests
      .filter((each) => each.mayBeRetry && each.kind !== 'cancel')
      .filter(({ status, plan, isExpected }) =>
        status === 'failed' ? !isExpected : status === 'done' && plan,
      )
      .map(({ key }) => key),
  )

  return requests.filter(
    (each) =>
      hasFailed(each) &&
      each.endNumber > Math.max(0, ...dismissedThrough) &&
      stillOwed(requests, each) !== 0n &&
      !isAimReached(facts, row, each) &&
      // Only a failure of 0.6.0 lacks `needsRetry`. A later request of the same amount makes up for it. `delete`
      // returns true only once, so each such request makes up for one failure.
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
  const failingDecision = decisions[`requestEnd ${numbered(failure.endNumber)}`] ?? Infinity
  return requests.filter(
    (each, index) =>
      (decisions[`request ${numbered(index + 1)}`] ?? Infinity) > failingDecision &&
      each.kind === failure.kind &&
      each.retries === undefined &&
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
