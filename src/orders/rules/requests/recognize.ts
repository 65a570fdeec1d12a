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
  const tries = triesOf(requestsOf(facts), request)
  const position = tries.findIndex(({ key }) => key === request.key)

  // If `B` and `C` both retry all 15 of `A`, the buyer needs only one of them. If `B` has returned only 5, then
  // `C` is still needed. A try that ended with a `reason` has returned less than it asked for.
  const wholeAmount = askedAmount(tries[0] ?? request)
  const asksForWholeAmount = ({ amount }: Request): boolean =>
    amount === null || (wholeAmount !== null && BigInt(amount) >= wholeAmount)
  const coversWholeAmount = (each: Request): boolean =>
    each.reason === null && asksForWholeAmount(each)

  // The try that this request names had failed then, but is `done` if its refund has turned up since.
  const seemedToFail = (each: Request): boolean =>
    each.status === 'failed' || each.key === request.retries

  const earlierTries = tries.slice(0, position)
  return [request, ...earlierTries.filter((each) => seemedToFail(each) || coversWholeAmount(each))]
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

  // Cases 1 and 2: look for the request's own refund, and then for that of each earlier try.
  for (const oneTry of equivalentTries(facts, request)) {
    const isEarlierTry = oneTry !== request
    const isMadeByTry = ({ operationId, payment }: RefundWithOperation): boolean =>
      ids.isOwn(operationId, oneTry.key, payment)
    const refund = refunds.find(
      (each) => isMadeByTry(each) && (!isEarlierTry || fulfills(each, oneTry)),
    )
    if (refund === undefined) continue

    if (isEarlierTry) planAsFound(refund, returnedBy(refund))
    else if (!isPlannedFor(request, refund.capture))
      planAsFound(refund, BigInt(request.amount ?? refundableBefore(refund)))
    return addReceipt(refund)
  }

  // Case 3. A failed request must not take the refund, because its pending retry would then find none, and send
  // another.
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
