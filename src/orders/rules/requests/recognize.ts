/** Finds the refund that a request has already made, as before a restore, on any of the order's payments. Pure. */
import { refundsOf } from '../facts/refunds.ts'
import { isSame, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import type { OrderRefund } from '../options/options.ts'
import type { ProviderRefund } from '../options/payments.ts'
import { askedAmount, requestsOf, triesOf, type Request } from './facts.ts'
import type { RequestHistory } from './history.ts'
import type { Operation } from './open.ts'
import type { RefundIds } from './operations.ts'
import { addPlan } from './plan.ts'

/** The request, and the earlier tries whose refund would make it unnecessary. */
export function claimantsOf(facts: OrderFacts, request: Request): Request[] {
  const tries = triesOf(requestsOf(facts), request)
  const position = tries.findIndex(({ key }) => key === request.key)
  // A failed try becomes `done` when its refund is reported. One that returned only a part leaves the rest owed.
  const whole = askedAmount(tries[0] ?? request)
  const isWhole = (each: Request): boolean =>
    each.reason === null &&
    (each.amount === null || (whole !== null && BigInt(each.amount) >= whole))
  const isClaimant = (each: Request): boolean =>
    each.status === 'failed' || each.key === request.retries || isWhole(each)
  return [request, ...tries.slice(0, position).filter(isClaimant)]
}

/** Whether a refund with the id of an earlier try is what that try asked for. */
export function fulfills({ status, amount }: ProviderRefund, earlier: Request): boolean {
  return status !== 'failed' && amount.amount === (askedAmount(earlier) ?? amount.amount)
}

/**
 * Whether the refund was made by a retry of this request that the database does not know, and that no request has
 * taken for its own. Only a restore leads to one.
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

/** Points the request's plan and receipt at its refund. `endRequest` then compares the amounts. */
export function recognizeRefund(
  facts: OrderFacts,
  request: Request,
  operation: Operation | undefined,
  { ids }: RequestHistory,
): void {
  if (request.kind !== 'refund' || request.receipt !== undefined || request.status === 'done')
    return
  // An operation that can still call the provider looks for the refund itself.
  if (['pending', 'sending', 'uncertain'].includes(operation?.state ?? '')) return
  const refunds = namedRefunds(facts, operation)
  const take = ({ id, capture }: NamedRefund, amount: bigint, isPlanned = false): void => {
    if (!isPlanned) addPlan(facts, request, [{ ...capture, amount }], { isFound: true })
    facts.append('requestReceipt', { name: request.key, id })
  }
  for (const claimant of claimantsOf(facts, request)) {
    const isOwn = claimant === request
    const refund = refunds.find(
      (each) =>
        ids.isOwn(each.operationId, claimant.key, each.payment) &&
        (isOwn || fulfills(each, claimant)),
    )
    if (refund === undefined) continue
    const { capture, status, amount } = refund
    const made = status === 'failed' ? 0n : amount.amount
    if (!isOwn) return take(refund, made)
    const isPlanned = request.plan?.targets.some((target) => isSame(target, capture))
    return take(refund, BigInt(request.amount ?? made + capture.kept - capture.pending), isPlanned)
  }
  // A failed request takes none, because its pending retry would then no longer find it, and would send another.
  if (request.status !== 'pending') return
  const isEqual = ({ id, amount, capture }: NamedRefund): boolean =>
    id === operation?.receipt ||
    (request.amount === null
      ? capture.kept === capture.pending
      : BigInt(request.amount) === amount.amount)
  const lost = refunds.find((each) => isOfLostRetry(facts, request, ids, each) && isEqual(each))
  if (lost !== undefined) take(lost, lost.amount.amount)
}

interface NamedRefund extends OrderRefund {
  readonly operationId: string
  readonly payment: string
  readonly capture: Capture
}

/** The order's refunds whose operation id is known, from their reports or from the check before a call. */
function namedRefunds(facts: OrderFacts, operation: Operation | undefined): NamedRefund[] {
  return facts.captures.flatMap((capture) => {
    const { payment } = capture
    const named = facts.all('refundOperation', capture).map(({ data }) => data)
    const found = operation?.found?.payment === payment ? operation.found.operationId : undefined
    return refundsOf(facts, capture).flatMap((refund) => {
      const operationId =
        (refund.id === operation?.receipt ? found : undefined) ??
        named.find((each) => each.refund === refund.id)?.operationId
      return operationId === undefined ? [] : { ...refund, operationId, payment, capture }
    })
  })
}
