/**
 * Decides when a *request* is over, which is a refund, capture or cancellation that Hookledger was asked to make.
 * Every decision of an order checks that. It does no I/O, and only adds to the order's `facts` in memory.
 *
 * For example, the app asks for a refund of 15:
 *
 * 1. The request's *plan* chooses the payment `pi_1`, which is its *target*.
 * 2. An *operation* of the outbox calls the provider. The response names the refund `re_1`, which is the *receipt*.
 * 3. The provider reports that `re_1` has succeeded. Only now is the request `done`.
 *
 * A request has `failed` if the provider reports another result, or refuses the call. A refusal counts only at the
 * *recheck*, which fetches the payment after the call, and so would show if the call had an effect after all.
 *
 * `endRequest` calls `refundEnd`, `captureEnd` or `cancelEnd`. Each returns the end, or null to keep waiting.
 */
import { formatMoney } from '../../../base/core/money.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { paymentStatus, replacedBy, wasAuthorized } from '../facts/attempts.ts'
import { refundsOf } from '../facts/refunds.ts'
import type { PaymentKey } from '../facts/fact-data.ts'
import { isSame, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import type { ProviderRefund } from '../options/payments.ts'
import { canceledFirst, rowChanged } from './automatic.ts'
import { plannedAmount, type Request, type Target } from './facts.ts'
import type { Operation } from './open.ts'
import {
  capturedDespiteCancel,
  failed,
  isApproval,
  unclaimedEqualRefund,
  type End,
} from './plan.ts'

/** What a decision knows about a request besides the order's facts. */
export interface Progress {
  /**
   * One for each target, until the request has ended. These states matter here:
   *
   * - `pending`: the call has not been made yet.
   * - `sent`: the provider has accepted it.
   * - `dead`: it has failed permanently, as by a refusal.
   * - `discarded`: an operator has given up on it.
   * - `missing`: the payment's source cannot make such a call.
   */
  readonly operations: readonly Operation[]
  /** The refunds that the event reports for the request's payment. */
  readonly reported: readonly ProviderRefund[]
  /** True if the decided event is this request's recheck. */
  readonly isRecheck: boolean
  /** True if the recheck could not fetch the payment. */
  readonly hasFetchFailed: boolean
}

const done: End = { status: 'done', reason: null }

/** Records the request's receipt and its end, as far as they are known. */
export function endRequest(facts: OrderFacts, stored: Request, progress: Progress): void {
  const { key, kind, plan, status } = stored
  const [target] = plan?.targets ?? []
  // A request without a target has no plan yet.
  if (target === undefined) return
  // Only a refund is checked again after its end, because it can still fail, or turn up late.
  if (status !== 'pending' && kind !== 'refund') return

  // 1. Record the receipt, if it is new.
  const receipt = stored.receipt ?? receiptOf(facts, stored, progress)
  if (receipt !== undefined && stored.receipt === undefined)
    facts.append('requestReceipt', { name: key, id: receipt })

  // 2. Work out the end, and stop if there is none, or it is already recorded.
  const request = { ...stored, receipt }
  const end = endOf(facts, request, target, progress)
  if (end === null || end.status === status) return

  // 3. Record it, and discard the dead operations, so that no operator retries the call of an ended request.
  const discards = progress.operations.flatMap(({ id, state }) => (state === 'dead' ? id : []))
  facts.append('requestEnd', { name: key, ...end, discards })
}

function endOf(
  facts: OrderFacts,
  request: Request,
  target: Target,
  progress: Progress,
): End | null {
  if (request.kind === 'cancel') return cancelEnd(facts, request, progress)
  if (request.kind === 'refund') return refundEnd(facts, request, target, progress)
  return captureEnd(facts, request, target, progress)
}

/** The provider's id of the refund or captured payment that the request has made. */
function receiptOf(
  facts: OrderFacts,
  request: Request,
  { operations: [operation], reported, isRecheck }: Progress,
): string | undefined {
  // `found` means that the refund existed before the call. `recognize.ts` records that receipt.
  if (operation === undefined || operation.found || request.kind === 'cancel') return undefined

  // Usually, the provider's response has the id.
  if (operation.state === 'sent' && operation.receipt) return operation.receipt
  if (request.kind === 'capture') return undefined

  // Without it, a refund is recognized by the operation's id in its metadata.
  const withOperationId = reported.find(({ operationId }) => operationId === operation.id)
  if (withOperationId !== undefined) return withOperationId.id

  // If no response will bring an id any more, an unexplained refund of the planned amount is taken instead.
  const willGetNoId = operation.state === 'sent' || (operation.state === 'discarded' && isRecheck)
  return willGetNoId ? unclaimedEqualRefund(facts, request)?.id : undefined
}

/** A refund request ends with the status of the provider's refund, or with a refusal of the call. */
function refundEnd(
  facts: OrderFacts,
  request: Request,
  target: Target,
  progress: Progress,
): End | null {
  // A request for everything has reached its goal once all of the payment is refunded or being refunded,
  // whichever refunds did that.
  const capture = facts.captures.find((each) => isSame(each, target))
  const isForEverything = request.amount === null
  const isGoalReached = isForEverything && capture !== undefined && capture.kept === capture.pending

  if (request.receipt !== undefined) return endByReceipt(facts, request, target, isGoalReached)

  const refusal = refusalOf(progress)
  if (refusal === null) return null
  return isGoalReached
    ? { status: 'done', reason: 'nothing was refunded: the money had already gone back' }
    : failed(refusal)
}

/** The end of a refund request for which the provider has named a refund. */
function endByReceipt(
  facts: OrderFacts,
  { receipt, payment: askedPayment, status, retries, plan }: Request,
  target: Target,
  isGoalReached: boolean,
): End | null {
  // 1. If that refund has failed, so has the request, even after `done`.
  const refund = refundsOf(facts, target).find(({ id }) => id === receipt)
  if (refund?.status === 'failed')
    return failed(`the provider accepted refund ${receipt}, and it failed`)
  if (refund === undefined || status === 'done') return null

  // 2. Fail if the refund has another amount or payment than was asked for. That happens if a database restore
  //    loses a request, and the app uses its key for a different one, which then finds the earlier refund.
  const planned = { amount: BigInt(target.amount), currency: target.currency }
  const isOtherAmount = refund.amount.amount !== planned.amount
  if (isOtherAmount && !isGoalReached)
    return failed(
      `refund ${receipt} with this key is for ${formatMoney(refund.amount)}, not ${formatMoney(planned)}`,
    )
  // A retry is exempt, because it may have taken over its first request's refund, on whichever payment.
  const isOtherPayment = typeof askedPayment === 'string' && askedPayment !== target.payment
  const isRetry = retries !== undefined
  if (isOtherPayment && !isRetry)
    return failed(
      `refund ${receipt} with this key is for payment ${target.payment}, not ${askedPayment}`,
    )

  // 3. The request is done once the refund has succeeded.
  if (refund.status !== 'succeeded') return null
  if (plan?.withheld === undefined) return done

  // 4. The plan has `withheld` a part that the provider cannot refund, such as a voucher's. The request is done,
  //    but gets the reason and `needsRetry` of a failure, so that a finding reports that part as owed.
  const rest = formatMoney({ ...planned, amount: BigInt(plan.withheld) })
  return {
    ...failed(`the provider cannot refund the other ${rest}: return it in another way`),
    status: 'done',
  }
}

/** A capture is done once the order has a new payment of the planned amount from the authorization, `target`. */
function captureEnd(
  facts: OrderFacts,
  request: Request,
  target: Target,
  progress: Progress,
): End | null {
  const state = progress.operations[0]?.state
  const refusal = refusalOf(progress)
  // A failure of a capture that the app did not ask for can be *expected*, which means that it opens no finding.
  const isAutomatic = request.origin === 'auto'

  // 1. Look for the captured payment. If it is missing, any other capture of the authorization is taken, such as
  //    one from the provider's dashboard.
  const paymentsBeforePlan = request.plan?.known
  const resultKey = keyOfCapture(facts, request, target)
  const captured =
    captureOf(facts, resultKey, paymentsBeforePlan) ?? captureOf(facts, target, paymentsBeforePlan)

  // 2. If it has the planned amount, the request is done once its operation has left the queue. If 30 were
  //    captured earlier under the same id and the plan is for 70, the payment must show 100.
  const capturedEarlier = captured && isSame(captured, target) ? BigInt(target.captured ?? 0) : 0n
  const hasPlannedAmount = captured?.amount === plannedAmount(request) + capturedEarlier
  if (hasPlannedAmount) return state === 'pending' ? null : done

  // 3. Anything else is judged only once the call has succeeded or been refused.
  const isCallOver = refusal !== null || state === 'sent'
  if (!isCallOver) return null

  // 4. Another amount shows that something else has captured too, such as the provider's dashboard.
  if (captured !== undefined)
    return failed(`${formatMoney(captured)} was captured, some or all of it elsewhere`, isAutomatic)

  // 5. Nothing is captured. That is expected if the app changed or canceled the order before the call, or if
  //    PayPal has declined the buyer's approval, which the app's own page tells the buyer.
  const wasDroppedUnsent = refusal === rowChanged || refusal === canceledFirst
  const isExpected = isAutomatic && (wasDroppedUnsent || isApproval(facts, target))
  if (refusal !== null) return failed(refusal, isExpected)
  return isReleased(facts, resultKey)
    ? failed('the provider accepted the capture, and it failed', isExpected)
    : null
}

/**
 * The id under which the capture of this authorization appears. Without a receipt, that is the payment that has
 * replaced the authorization, as on PayPal, or else the authorization's own id, as on Stripe.
 */
function keyOfCapture(facts: OrderFacts, { receipt }: Request, authorization: Target): PaymentKey {
  if (receipt) return { source: authorization.source, payment: receipt }
  return replacedBy(facts, authorization) ?? authorization
}

/** A cancellation ends once each of its authorizations has an outcome. It is done only if all were released. */
function cancelEnd(facts: OrderFacts, request: Request, progress: Progress): End | null {
  const { plan, origin } = request
  const paymentsBeforePlan = plan?.known
  const ends = (plan?.targets ?? []).map((target, index) => {
    const state = progress.operations[index]?.state
    const refusal = refusalOf(progress, index)
    const isCallOver = refusal !== null || state === 'sent'

    // 1. The cancellation fails if a capture has overtaken it. That capture may be paid already, or so far only
    //    have replaced the authorization.
    const replacement = replacedBy(facts, target)
    const hasNewCapture = captureOf(facts, target, paymentsBeforePlan) !== undefined
    const hasNewReplacement =
      replacement !== undefined && !paymentsBeforePlan?.includes(replacement.payment)
    if (hasNewCapture || hasNewReplacement)
      return isCallOver
        ? failed(`payment ${target.payment} was captured first`, origin === 'auto')
        : null

    // 2. It is done if the authorization is released. An old replacement shows that too: if 30 of 100 were
    //    captured before the plan, that capture replaces the authorization only once the other 70 are released.
    if (replacement || isReleased(facts, target)) return state === 'pending' ? null : done

    // 3. The authorization is still open, so only a refusal ends the cancellation.
    return refusal === null ? null : failed(refusal)
  })

  // An authorization that was not among the targets may have been captured meanwhile too.
  const late = capturedDespiteCancel(facts, request).find((each) => wasAuthorized(facts, each))
  if (late !== undefined) ends.push(failed(`payment ${late.payment} was captured first`))

  const isStillWaiting = ends.includes(null)
  if (isStillWaiting) return null
  const firstFailure = ends.find((each) => each?.status === 'failed')
  return firstFailure ?? done
}

/**
 * Why the call had no effect. Null if it may have had one, and before the recheck. Only a cancellation can have
 * several calls, of which `index` chooses one.
 */
function refusalOf({ operations, isRecheck, hasFetchFailed }: Progress, index = 0): string | null {
  const operation = operations[index]
  if (operation === undefined || !isRecheck) return null
  // The error's prefix only says that the call had no effect, so it is cut off.
  if (operation.state === 'dead')
    return (operation.error ?? 'refused').replace(`${phrases.notDone} `, '')
  if (operation.state === 'missing') return "the payment's source cannot make this request"
  // A discarded call may have reached the provider, and only a successful fetch shows that it did not.
  return operation.state === 'discarded' && !hasFetchFailed
    ? 'an operator discarded its operation'
    : null
}

/** The captured payment that has this id or has replaced it. The payments in `except` are skipped. */
export function captureOf(
  facts: OrderFacts,
  key: PaymentKey,
  except: readonly string[] = [],
): Capture | undefined {
  return facts.captures.find(
    (each) => !except.includes(each.payment) && facts.lineage(each).some((one) => isSame(one, key)),
  )
}

/** Whether the authorization has ended without a capture. */
export function isReleased(facts: OrderFacts, key: PaymentKey): boolean {
  return ['failed', 'canceled'].includes(paymentStatus(facts, key))
}
