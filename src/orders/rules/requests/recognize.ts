/** Finds the refund that a request has already made, as before a restore, on any of the order's payments. Pure. */
import { refundsOf } from '../hooks/order-details.ts'
import { isSame, type OrderFacts } from '../facts/order-facts.ts'
import type { ProviderRefund } from '../options/payments.ts'
import { askedAmount, requestsOf, triesOf, type Request } from './facts.ts'
import type { RequestHistory } from './history.ts'
import type { Operation } from './open.ts'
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

/** Points the request's plan and receipt at its refund. `endRequest` then compares the amounts. */
export function recognizeRefund(
  facts: OrderFacts,
  request: Request,
  operation: Operation | undefined,
  history: RequestHistory,
): void {
  if (request.kind !== 'refund' || request.receipt !== undefined || request.status === 'done')
    return
  // An operation that can still call the provider looks for the refund itself.
  if (['pending', 'sending', 'uncertain'].includes(operation?.state ?? '')) return
  for (const claimant of claimantsOf(facts, request))
    for (const capture of facts.captures) {
      const isOwn = claimant === request
      const ids = history.idsOf(claimant.key, capture.payment)
      const named = facts
        .all('refundOperation', capture)
        .flatMap(({ data }) => (ids.includes(data.operationId) ? data.refund : []))
      if (
        operation?.found?.payment === capture.payment &&
        ids.includes(operation.found.operationId)
      )
        named.push(operation.receipt ?? '')
      const refund = refundsOf(facts, capture).find(
        (each) => named.includes(each.id) && (isOwn || fulfills(each, claimant)),
      )
      if (refund === undefined) continue
      const made = refund.status === 'failed' ? 0n : refund.amount.amount
      const amount = isOwn ? BigInt(request.amount ?? made + capture.kept - capture.pending) : made
      if (!isOwn || !request.plan?.targets.some((target) => isSame(target, capture)))
        addPlan(facts, request, [{ ...capture, amount }], { isFound: true })
      return facts.append('requestReceipt', { name: request.key, id: refund.id })
    }
}
