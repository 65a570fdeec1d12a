/**
 * Moves an order's *requests* forward, which are the refunds, captures and cancellations that Hookledger was
 * asked to make. Every decision does this before it may fulfill the order.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * A refund usually takes two decisions. The first records the request and *plans* it, which chooses its payment
 * and amount. The outbox then calls the provider, in an *operation*. The second decision sees the result, and
 * ends the request.
 *
 * A decided event has a provider's report about a `payment`, or a `command` of Hookledger's own, or both. A
 * command comes from the periodic check of open requests, or from an operator's repair.
 */
import { PermanentError } from '../../../base/core/errors.ts'
import type { Command, Report } from '../route/read-report.ts'
import { isSame, type OrderFacts } from '../facts/order-facts.ts'
import type { RowContext } from '../rows/lock-rows.ts'
import { keepsNothing, wantedRequest } from './automatic.ts'
import { endRequest } from './end.ts'
import { requestsOf } from './facts.ts'
import { recordIfOverdue } from './findings.ts'
import { recordNewRequests, type Operation } from './open.ts'
import { addPlan, planRequests } from './plan.ts'
import { recognizeRefund } from './recognize.ts'

/**
 * Adds the facts for each step that a request can take now.
 *
 * The third argument has what the worker has read besides the facts. `row` is the app's own record of the order.
 *
 * @param receivedMs when the decided event arrived, which becomes the time of the new requests
 * @param autoCapture whether Hookledger captures authorizations without being asked
 */
export function advanceRequests(
  facts: OrderFacts,
  { payment, command }: Report,
  {
    row,
    requests: openRequests,
    sourceId,
    isAwaited: isRefundWaiting,
    isFollowed: hasNextEvent,
    history,
  }: RowContext,
  receivedMs: number,
  autoCapture: boolean,
): void {
  // 1. Record the requests that were stored since the last decision, and an operator's retry of a failed one.
  //    The retry gets no time, because a repair must give the same result in its preview and when it is applied.
  recordNewRequests(facts, openRequests, receivedMs)
  if (command?.retry !== undefined) recordNewRequests(facts, [command.retry], 0)

  // 2. If a request's refund already exists, as after a database restore, link the two instead of refunding again.
  const operationsOf = (key: string): readonly Operation[] =>
    openRequests.find((each) => each.key === key)?.operations ?? []
  for (const request of requestsOf(facts))
    recognizeRefund(facts, request, operationsOf(request.key)[0], history)

  // 3. End the requests whose result is known.
  const reportedPayment = { source: sourceId, payment: payment?.id ?? '' }
  for (const request of requestsOf(facts)) {
    const isAboutItsPayment = request.plan?.targets.some((each) => isSame(each, reportedPayment))
    endRequest(facts, request, {
      operations: operationsOf(request.key),
      reported: isAboutItsPayment ? (payment?.refunds ?? []) : [],
      // The periodic check names the request whose payment it has fetched, and says if that fetch failed.
      isRecheck: command?.follows === request.key,
      hasFetchFailed: command?.isUnread === true,
    })
  }

  // 4. Plan the others. A request that finds no payment waits if one may still come.
  const isBehindStuckEvent = (key: string): boolean => history.behindEvents.includes(key)
  const isAboutToCaptureFirstMoney = (): boolean =>
    autoCapture && keepsNothing(facts) && wantedRequest(facts, row)?.kind === 'capture'
  const mayGetPayment = (key: string): boolean =>
    hasNextEvent || isBehindStuckEvent(key) || isAboutToCaptureFirstMoney()
  // A refund or dispute that has overtaken its payment is decided next, and changes how much is left.
  if (!isRefundWaiting) planRequests(facts, row, mayGetPayment)

  // 5. Carry out the rest of the command.
  if (command !== undefined) recordIfOverdue(facts, command)
  // An operator's retry is the newest request. If it has failed at once, the repair fails and stores nothing.
  const retry = command?.retry && requestsOf(facts).at(-1)
  if (retry?.status === 'failed') throw new PermanentError(retry.reason ?? 'it failed again')
  if (command?.request !== undefined) addRepairRefund(facts, command.request)
}

/** Records and plans a refund that an operator has chosen in a repair, if the payment still has enough left. */
function addRepairRefund(
  facts: OrderFacts,
  { key, ...target }: NonNullable<Command['request']>,
): void {
  const { amount, payment } = target
  const capture = facts.captures.find((each) => isSame(each, target))
  if (capture === undefined || capture.left < BigInt(amount))
    throw new PermanentError('the app has requested a refund of this payment too')
  facts.append('request', { name: key, kind: 'refund', amount, payment, origin: 'repair' })
  addPlan(facts, { key, kind: 'refund' }, [{ ...capture, amount: BigInt(amount) }])
}
