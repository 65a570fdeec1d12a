/**
 * Finds the refund that a request has already made, so that the buyer is not refunded twice. Every decision of an
 * order does that, in `recognizeRefund`. It does no I/O, and only adds to the order's `facts` in memory.
 *
 * Each refund that Hookledger makes carries an *operation id* at the provider, which is derived from the request's
 * key. A failed request `A` can be retried under a new key `B`, and the two are then called *tries*. That id
 * identifies the refund in three cases:
 *
 * 1. *Its own refund.* `A` has made it, a database restore loses `A`, and the app repeats `A`.
 * 2. *An earlier try's refund.* `A` seemed to fail, but its refund exists. `B` takes that one.
 * 3. *A lost retry's refund.* `B` has made it, a restore loses both requests, and the app repeats only `A`.
 *
 * The outbox makes the same check just before it calls the provider, with the other exports of this file.
 */
import { refundsOf } from '../facts/refunds.ts'
import { isSame, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import type { OrderRefund } from '../options/options.ts'
import type { ProviderRefund } from '../options/payments.ts'
import { askedAmount, requestsOf, triesOf, type Request } from './facts.ts'
import type { RequestHistory } from './history.ts'
import type { Operation } from './open.ts'
import type { RefundIds } from './operations.ts'
import { addPlan } from './plan.ts'

/** The request itself, and its earlier tries whose refund would make it unnecessary (cases 1 and 2). */
export function equivalentTries(facts: OrderFacts, request: Request): Request[] {
  return [request, ...earlierEquivalentTries(facts, request)]
}

/**
 * The earlier tries whose refund would make this request unnecessary, oldest first. Suppose that `A` asked for 15
 * and failed, `B` retried it, and the request `C` retries it again:
 *
 * | Earlier try               | If its refund exists       | Why                                          |
 * | ------------------------- | -------------------------- | -------------------------------------------- |
 * | `A`, or a `B` that failed | `C` takes that refund      | `C` was requested because it seemed missing. |
 * | `B` for all 15            | `C` takes that refund      | The buyer needs the 15 only once.            |
 * | `B` for only 5            | `C` makes a refund as well | The buyer is still owed 10.                  |
 */
function earlierEquivalentTries(facts: OrderFacts, request: Request): Request[] {
  const tries = triesOf(requestsOf(facts), request)
  const position = tries.findIndex(({ key }) => key === request.key)
  const wholeAmount = askedAmount(tries[0] ?? request)
  return tries
    .slice(0, position)
    .filter((earlier) => seemedToFail(earlier, request) || coversWholeAmount(earlier, wholeAmount))
}

/** Whether the earlier try has failed, or had when the request was made. */
function seemedToFail(earlier: Request, request: Request): boolean {
  // The try that a request names in `retries` had failed then, but is `done` if its refund has turned up since.
  return earlier.status === 'failed' || earlier.key === request.retries
}

/** Whether the try returns all that the first try asked for. `wholeAmount` is null if that is unknown. */
function coversWholeAmount({ amount, reason }: Request, wholeAmount: bigint | null): boolean {
  // A try that ended with a `reason` has returned less than it asked for.
  if (reason !== null) return false
  const isForEverything = amount === null
  return isForEverything || (wholeAmount !== null && BigInt(amount) >= wholeAmount)
}

/** Whether an earlier try's refund has done that try's job: it has not failed, and has the try's amount (case 2). */
export function fulfills({ status, amount }: ProviderRefund, earlier: Request): boolean {
  return status !== 'failed' && amount.amount === (askedAmount(earlier) ?? amount.amount)
}

/** Whether a retry of this request has made the refund, although the order knows no such retry (case 3). */
export function isOfLostRetry(
  facts: OrderFacts,
  request: Request,
  ids: RefundIds,
  refund: Pick<ProviderRefund, 'id' | 'status' | 'operationId'> & { readonly payment: string },
): boolean {
  const { payment, id, status, operationId } = refund
  const tries = triesOf(requestsOf(facts), request)
  if (operationId === undefined || status === 'failed') return false

  const firstKey = tries[0]?.key ?? request.key
  const hasMadeRefund = ({ key, receipt }: Request): boolean =>
    receipt === id || ids.isOwn(operationId, key, payment)
  return ids.isRetry(operationId, firstKey) && !tries.some(hasMadeRefund)
}

/**
 * Links the request to its existing refund, if it has one. That takes two facts: a *plan* with the payment and the
 * amount that the request expects, and a *receipt* with the refund's id. `endRequest` later fails the request if
 * the amounts differ, as when the app has used the key `A` for 15 before a restore, and for 20 afterwards.
 *
 * @param operation the request's call to the provider in the outbox, if it has one
 */
export function recognizeRefund(
  facts: OrderFacts,
  request: Request,
  operation: Operation | undefined,
  { ids }: RequestHistory,
): void {
  const lacksRefund =
    request.kind === 'refund' && request.receipt === undefined && request.status !== 'done'
  if (!lacksRefund) return
  // Such an operation looks for the refund itself, just before the call.
  const mayStillCall = ['pending', 'sending', 'uncertain'].includes(operation?.state ?? '')
  if (mayStillCall) return

  const refunds = refundsWithOperation(facts, operation)

  // `isFound` keeps the plan from sending anything.
  const planAsFound = ({ capture }: RefundWithOperation, expectedAmount: bigint): void =>
    addPlan(facts, request, [{ ...capture, amount: expectedAmount }], { isFound: true })
  const addReceipt = ({ id }: RefundWithOperation): void =>
    facts.append('requestReceipt', { name: request.key, id })
  const refundsMadeBy = ({ key }: Request): RefundWithOperation[] =>
    refunds.filter(({ operationId, payment }) => ids.isOwn(operationId, key, payment))

  // Case 1. Its own refund is the request's result, even if it has failed or has another amount. So the plan must
  // expect what the request asks for, or `endRequest` would see no difference. A plan for this payment already does.
  const [own] = refundsMadeBy(request)
  if (own !== undefined) {
    if (!isPlannedFor(request, own.capture))
      planAsFound(own, BigInt(request.amount ?? refundableBefore(own)))
    return addReceipt(own)
  }

  // Case 2. An earlier try's refund counts only if it has done that try's job. Its amount is then right, so the
  // plan expects that amount, whatever this request asks for.
  for (const earlier of earlierEquivalentTries(facts, request)) {
    const refund = refundsMadeBy(earlier).find((each) => fulfills(each, earlier))
    if (refund === undefined) continue
    planAsFound(refund, returnedBy(refund))
    return addReceipt(refund)
  }

  // Case 3. A lost retry's refund counts only if it has the amount that this request asks for. A failed request
  // must not take it, because its pending retry would then find none, and send another.
  if (request.status !== 'pending') return
  const lost = refunds.find(
    (each) => isOfLostRetry(facts, request, ids, each) && fitsRequest(each, request, operation),
  )
  if (lost === undefined) return
  planAsFound(lost, lost.amount.amount)
  addReceipt(lost)
}

function isPlannedFor({ plan }: Request, capture: Capture): boolean {
  return plan?.targets.some((target) => isSame(target, capture)) === true
}

function returnedBy({ status, amount }: RefundWithOperation): bigint {
  return status === 'failed' ? 0n : amount.amount
}

/**
 * What a request for everything would return, had this refund not been made. If the refund has returned 15 of 49,
 * that is 15 + 34. The request then expects 49, and fails, because 34 are still owed.
 */
function refundableBefore(refund: RefundWithOperation): bigint {
  const { kept, pending } = refund.capture
  return returnedBy(refund) + kept - pending
}

/** Whether a lost retry's refund has the amount that the request asks for. */
function fitsRequest(
  { id, amount, capture }: RefundWithOperation,
  request: Request,
  operation: Operation | undefined,
): boolean {
  // The outbox's own check has chosen this refund.
  if (id === operation?.receipt) return true
  // A request for everything is met only if nothing is left to refund.
  if (request.amount === null) return capture.kept === capture.pending
  return BigInt(request.amount) === amount.amount
}

interface RefundWithOperation extends OrderRefund {
  readonly operationId: string
  readonly payment: string
  readonly capture: Capture
}

/**
 * The order's refunds whose operation id is known. It comes from a refund's metadata, or from the outbox's check,
 * which stores the refund's id as the operation's `receipt`, and its payment and operation id as `found`.
 */
function refundsWithOperation(
  facts: OrderFacts,
  operation: Operation | undefined,
): RefundWithOperation[] {
  return facts.captures.flatMap((capture) => {
    const { payment } = capture
    const fromMetadata = facts.all('refundOperation', capture).map(({ data }) => data)
    const fromCheck =
      operation?.found?.payment === payment ? operation.found.operationId : undefined
    return refundsOf(facts, capture).flatMap((refund) => {
      const operationId =
        (refund.id === operation?.receipt ? fromCheck : undefined) ??
        fromMetadata.find((each) => each.refund === refund.id)?.operationId
      return operationId === undefined ? [] : { ...refund, operationId, payment, capture }
    })
  })
}
