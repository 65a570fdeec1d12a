/**
 * Finds the refund that a request has already made, so that it is not made again.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * For example, the app refunds 15 under the key `A`, a database restore loses that request, and the app repeats
 * it. The provider's refund carries an *operation id*, which is derived from the key. So the request is linked
 * to that refund, and nothing is sent.
 *
 * A failed request can be retried under a new key, and together they are its *tries*. If `B` retries `A`, there
 * are three cases:
 *
 * 1. A request finds its own refund, as above.
 * 2. An earlier try has made the refund, as when `A` seemed to fail, but its refund exists. `B` takes that one.
 * 3. `B` made the refund, a restore lost both requests, and the app repeats only `A`. `A` takes that one.
 *
 * The call to the provider, which is an *operation* of the outbox, also checks for such a refund just before it is
 * made. If it finds one, it makes no call, and stores the refund's id as its `receipt`, and the rest as `found`.
 *
 * Start at `recognizeRefund`.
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

/** For cases 1 and 2: the request itself, and its earlier tries whose refund would make it unnecessary. */
export function equivalentTries(facts: OrderFacts, request: Request): Request[] {
  const tries = triesOf(requestsOf(facts), request)
  const position = tries.findIndex(({ key }) => key === request.key)

  // An earlier try counts in three situations:
  // - It seemed to fail.
  // - This request names it in `retries`. It had failed then, but is `done` if its refund has turned up since.
  // - It is another retry for the whole amount, as when `B` and `C` both retry `A`. The buyer needs only one of
  //   them. A try with a `reason` has fallen short, and so is not for the whole amount.
  // So another retry that has returned only 5 of 15 does not count, because 10 are still owed.
  const wholeAmount = askedAmount(tries[0] ?? request)
  const isForWholeAmount = (each: Request): boolean =>
    each.reason === null &&
    (each.amount === null || (wholeAmount !== null && BigInt(each.amount) >= wholeAmount))
  const isEquivalent = (each: Request): boolean =>
    each.status === 'failed' || each.key === request.retries || isForWholeAmount(each)
  return [request, ...tries.slice(0, position).filter(isEquivalent)]
}

/** For case 2: whether an earlier try's refund has done that try's job, so it has not failed and has its amount. */
export function fulfills({ status, amount }: ProviderRefund, earlier: Request): boolean {
  return status !== 'failed' && amount.amount === (askedAmount(earlier) ?? amount.amount)
}

/**
 * For case 3: whether the refund's operation id is that of some retry of this request, but of none that the
 * order knows.
 */
export function isOfLostRetry(
  facts: OrderFacts,
  request: Request,
  ids: RefundIds,
  refund: Pick<ProviderRefund, 'id' | 'status' | 'operationId'> & { readonly payment: string },
): boolean {
  const { payment, id, status, operationId } = refund
  const tries = triesOf(requestsOf(facts), request)
  return (
    operationId !== undefined &&
    status !== 'failed' &&
    ids.isRetry(operationId, tries[0]?.key ?? request.key) &&
    tries.every(({ key, receipt }) => receipt !== id && !ids.isOwn(operationId, key, payment))
  )
}

/**
 * Links the request to its existing refund, if it has one. `endRequest` later checks that the amounts agree.
 *
 * @param operation the request's call to the provider in the outbox, if it has one
 */
export function recognizeRefund(
  facts: OrderFacts,
  request: Request,
  operation: Operation | undefined,
  { ids }: RequestHistory,
): void {
  if (request.kind !== 'refund' || request.receipt !== undefined || request.status === 'done')
    return
  // An operation that may still call the provider looks for the refund itself, just before the call.
  if (['pending', 'sending', 'uncertain'].includes(operation?.state ?? '')) return

  const refunds = refundsWithOperation(facts, operation)

  // Linking takes two facts. A plan says which payment and amount the request expects, and `isFound` keeps it from
  // sending anything. The receipt is the refund's id. `endRequest` then fails a request whose refund has another
  // amount than its plan, as when the app has used the key `A` for 15 before a restore, and for 20 afterwards.
  const planAsFound = ({ capture }: RefundWithOperation, amount: bigint): void =>
    addPlan(facts, request, [{ ...capture, amount }], { isFound: true })
  const addReceipt = ({ id }: RefundWithOperation): void =>
    facts.append('requestReceipt', { name: request.key, id })

  // Cases 1 and 2: look for a refund with the operation id of this request, and then of each earlier try.
  for (const candidate of equivalentTries(facts, request)) {
    const isOwn = candidate === request
    const refund = refunds.find(
      (each) =>
        ids.isOwn(each.operationId, candidate.key, each.payment) &&
        (isOwn || fulfills(each, candidate)),
    )
    if (refund === undefined) continue

    const { capture, status, amount } = refund
    const refunded = status === 'failed' ? 0n : amount.amount

    if (!isOwn) {
      // Case 2 expects the refund's own amount, because `fulfills` has already checked that.
      planAsFound(refund, refunded)
    } else if (!request.plan?.targets.some((target) => isSame(target, capture))) {
      // Case 1 keeps a plan for this payment. Without one, it expects what the request has asked for. If that is
      // everything, and this refund returned 15 of 49, it expects 15 + 34, and so fails. A failed refund counts as
      // zero, because its money is still in `kept`.
      const everything = refunded + capture.kept - capture.pending
      planAsFound(refund, BigInt(request.amount ?? everything))
    }
    return addReceipt(refund)
  }

  // Case 3. A failed request must not take the refund, because its pending retry would then find none, and send
  // another.
  if (request.status !== 'pending') return
  // The refund fits if the operation's own check has found it, or if it has the requested amount. If the request
  // was for everything, nothing may be left to refund.
  const hasAskedAmount = ({ id, amount, capture }: RefundWithOperation): boolean =>
    id === operation?.receipt ||
    (request.amount === null
      ? capture.kept === capture.pending
      : BigInt(request.amount) === amount.amount)
  const lost = refunds.find(
    (each) => isOfLostRetry(facts, request, ids, each) && hasAskedAmount(each),
  )
  if (lost === undefined) return
  // As in case 2, the amount is already checked.
  planAsFound(lost, lost.amount.amount)
  addReceipt(lost)
}

interface RefundWithOperation extends OrderRefund {
  readonly operationId: string
  readonly payment: string
  readonly capture: Capture
}

/**
 * The order's refunds whose operation id is known: from their metadata, or from the operation's check before its call.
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
