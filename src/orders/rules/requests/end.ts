/**
 * Decides when a *request* (a refund, capture or cancellation that Hookledger was asked to make) is over.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * A request's *plan* has its *targets*, which are the payments to act on. For each, an outbox *operation* calls
 * the provider. The response alone ends nothing. It only gives a *receipt*, such as the id `re_1` of a refund.
 *
 * - The request is `done` once the order's facts show the result, such as that `re_1` has succeeded.
 * - It has `failed` if they show another result, or if the provider refused the call.
 *
 * A refusal counts only at the *recheck*, which fetches the payment after the call, and so would show a result.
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
  // Only a refund is checked again after its end, because it can still fail, or turn up late.
  // A request without a target has no plan yet.
  if (target === undefined || (status !== 'pending' && kind !== 'refund')) return

  // 1. Record the receipt, if it is new.
  const receipt = stored.receipt ?? receiptOf(facts, stored, progress)
  if (receipt !== undefined && stored.receipt === undefined)
    facts.append('requestReceipt', { name: key, id: receipt })

  // 2. Work out the end, and stop if there is none, or it is already recorded.
  const request = { ...stored, receipt }
  const end =
    kind === 'cancel'
      ? cancelEnd(facts, request, progress)
      : (kind === 'refund' ? refundEnd : captureEnd)(facts, request, target, progress)
  if (end === null || end.status === status) return

  // 3. Record it, and discard the dead operations, so that no operator retries the call of an ended request.
  const discards = progress.operations.flatMap(({ id, state }) => (state === 'dead' ? id : []))
  facts.append('requestEnd', { name: key, ...end, discards })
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

  // Without it, a refund is recognized by the operation's id in its metadata. If no response will bring an id
  // any more, an unexplained refund of the planned amount is taken instead.
  const withOperationId = reported.find(({ operationId }) => operationId === operation.id)
  const willGetNoId = operation.state === 'sent' || (operation.state === 'discarded' && isRecheck)
  return (withOperationId ?? (willGetNoId ? unclaimedEqualRefund(facts, request) : undefined))?.id
}

/** A refund ends with the status of the provider's refund, if that is the one that was asked for. */
function refundEnd(
  facts: OrderFacts,
  { receipt, amount: askedAmount, payment: askedPayment, status, retries, plan }: Request,
  target: Target,
  progress: Progress,
): End | null {
  const capture = facts.captures.find((each) => isSame(each, target))
  // The request was for everything (no amount), and nothing is left to refund: the payment has no money any more,
  // or all of it is in pending refunds. The request has then reached its goal, whichever refunds did that.
  const isFullyRefunded =
    askedAmount === null && capture !== undefined && capture.kept === capture.pending

  if (receipt !== undefined) {
    // 1. Find the refund with the receipt's id. If it has failed, so has the request, even after `done`. Nothing
    //    changes if it is not reported yet, or if the request is already done.
    const refund = refundsOf(facts, target).find(({ id }) => id === receipt)
    if (refund?.status === 'failed')
      return failed(`the provider accepted refund ${receipt}, and it failed`)
    if (refund === undefined || status === 'done') return null

    // 2. Fail if it has another amount or payment than was asked for. That happens if a database restore loses a
    //    request, and the app then uses its key for another one. Suppose that the key `A` refunded `pi_1` before
    //    the restore, and now asks for `pi_2`. The request finds the earlier refund, so its target becomes `pi_1`.
    const planned = { amount: BigInt(target.amount), currency: target.currency }
    if (refund.amount.amount !== planned.amount && !isFullyRefunded)
      return failed(
        `refund ${receipt} with this key is for ${formatMoney(refund.amount)}, not ${formatMoney(planned)}`,
      )
    // A retry is exempt, because it may have taken over its first request's refund, on whichever payment.
    const isOtherPayment = typeof askedPayment === 'string' && askedPayment !== target.payment
    if (isOtherPayment && retries === undefined)
      return failed(
        `refund ${receipt} with this key is for payment ${target.payment}, not ${askedPayment}`,
      )

    // 3. Wait until it has succeeded. The request is then done, unless the plan has `withheld` a part.
    if (refund.status !== 'succeeded') return null
    if (plan?.withheld === undefined) return done

    // 4. The provider cannot refund that part, such as a voucher's. The request is `done` with the other members
    //    of a failure, so that a finding reports the part as owed.
    const rest = formatMoney({ ...planned, amount: BigInt(plan.withheld) })
    return {
      ...failed(`the provider cannot refund the other ${rest}: return it in another way`),
      status: 'done',
    }
  }

  // 5. There is no receipt, so only a refusal of the call (the first and only one) ends the request.
  const refusal = refusalOf(progress, 0)
  if (refusal === null) return null
  return isFullyRefunded
    ? { status: 'done', reason: 'nothing was refunded: the money had already gone back' }
    : failed(refusal)
}

/**
 * A capture is done once the order has a payment of the planned amount.
 *
 * The second argument of `failed` marks a failure as *expected*, so that it opens no finding. That applies only
 * to an automatic request (`auto`), which the app did not ask for.
 */
function captureEnd(
  facts: OrderFacts,
  request: Request,
  target: Target,
  progress: Progress,
): End | null {
  const state = progress.operations[0]?.state
  const isAuto = request.origin === 'auto'
  const refusal = refusalOf(progress, 0)

  // 1. Look for the payment that was captured from the authorization `A1`. Its expected id depends on the case:
  //
  //    | The order has                                   | Expected payment |
  //    | ----------------------------------------------- | ---------------- |
  //    | The call's receipt `C1`                         | `C1`             |
  //    | No receipt, but `C1` has replaced `A1` (PayPal) | `C1`             |
  //    | Neither, as on Stripe, which keeps the id       | `A1`             |
  //
  //    If that is missing, any capture of `A1` is taken, such as one from the provider's dashboard. Payments from
  //    before the plan (`known`) are skipped.
  const expectedPayment = request.receipt
    ? { source: target.source, payment: request.receipt }
    : (replacedBy(facts, target) ?? target)
  const captured =
    captureOf(facts, expectedPayment, request.plan?.known) ??
    captureOf(facts, target, request.plan?.known)

  // 2. If it has the planned amount, the request is done once its operation has left the queue. If 30 were
  //    captured earlier under the same id and the plan is for 70, the payment must show 100.
  const capturedEarlier = captured && isSame(captured, target) ? BigInt(target.captured ?? 0) : 0n
  if (captured?.amount === plannedAmount(request) + capturedEarlier)
    return state === 'pending' ? null : done

  // 3. Anything else is judged only once the call has succeeded or been refused.
  if (refusal === null && state !== 'sent') return null

  // 4. Another amount shows that something else has captured too, such as the provider's dashboard.
  if (captured !== undefined)
    return failed(`${formatMoney(captured)} was captured, some or all of it elsewhere`, isAuto)

  // 5. Nothing is captured. A failure is expected if the capture was dropped before it was sent, because the app
  //    changed or canceled the order, or if PayPal has declined it, which the app's own page tells the buyer.
  const isExpectedFailure =
    isAuto && (refusal === rowChanged || refusal === canceledFirst || isApproval(facts, target))
  if (refusal !== null) return failed(refusal, isExpectedFailure)
  return isReleased(facts, expectedPayment)
    ? failed('the provider accepted the capture, and it failed', isExpectedFailure)
    : null
}

/** A cancellation ends once each of its authorizations has an outcome. It is done only if all were released. */
function cancelEnd(facts: OrderFacts, request: Request, progress: Progress): End | null {
  const { plan, origin } = request
  const ends = (plan?.targets ?? []).map((target, index) => {
    const state = progress.operations[index]?.state
    const refusal = refusalOf(progress, index)

    // 1. A capture has overtaken the cancellation, if it is not among the payments from before the plan (`known`).
    //    It may have succeeded, or so far only have replaced the authorization. That is a failure, as soon as the
    //    call is accepted or refused.
    const replacement = replacedBy(facts, target)
    const hasNewCapture = captureOf(facts, target, plan?.known) !== undefined
    const hasNewReplacement =
      replacement !== undefined && !plan?.known?.includes(replacement.payment)
    if (hasNewCapture || hasNewReplacement)
      return refusal === null && state !== 'sent'
        ? null
        : failed(`payment ${target.payment} was captured first`, origin === 'auto')

    // 2. The authorization is released. An old replacement shows that too: if 30 of 100 were captured before the
    //    plan, that capture replaces the authorization only once the other 70 are gone.
    if (replacement || isReleased(facts, target)) return state === 'pending' ? null : done

    // 3. It is still open, so only a refusal ends it.
    return refusal === null ? null : failed(refusal)
  })

  // An authorization that was not among the targets may have been captured meanwhile too.
  const late = capturedDespiteCancel(facts, request).find((each) => wasAuthorized(facts, each))
  if (late !== undefined) ends.push(failed(`payment ${late.payment} was captured first`))

  // Wait for every outcome. The first failure, if there is one, then stands for the request.
  return ends.includes(null) ? null : (ends.find((each) => each?.status === 'failed') ?? done)
}

/** Why the call for the target at `index` had no effect. Null if it may have had one, and before the recheck. */
function refusalOf(
  { operations, isRecheck, hasFetchFailed }: Progress,
  index: number,
): string | null {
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
