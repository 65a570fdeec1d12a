/**
 * *Plans* the refunds, captures and cancellations that Hookledger was asked to make. A plan has a request's
 * *targets*: the payments to act on, with the amounts. The outbox then calls the provider for each.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * For example, an order has payments of 49 and, later, 10. A refund of 15 takes the payment of 49, because the
 * newest has too little left. A refund without an amount returns all of the newest. A refund of 55 fails
 * although 59 are left, because a request is never split between payments.
 *
 * Every decision of an order runs `planRequests`, which calls `planRefund`, `planCapture` or `planCancel`.
 */
import { formatMoney } from '../../../base/core/money.ts'
import {
  approvals,
  authorizations,
  capturedPart,
  debits,
  capturedInTotal,
  type Authorization,
} from '../facts/attempts.ts'
import { refundsOf } from '../facts/refunds.ts'
import { whyExcluded } from '../decide/exclusions.ts'
import { least } from '../facts/amounts.ts'
import type { PaymentKey } from '../facts/fact-data.ts'
import { isSame, numbered, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import { unrefundableOf } from '../facts/record-limits.ts'
import type { OrderRefund } from '../options/options.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { balanceOf, flawOf, isExternal } from '../decide/state.ts'
import {
  isPending,
  leftToRetry,
  plannedAmount,
  requestsFor,
  requestsOf,
  type Asked,
  type Request,
  type RequestFacts,
  type Target,
} from './facts.ts'

/** How a request has ended: `done` or `failed`, with the reason. */
export type End = Omit<RequestFacts['requestEnd'], 'name' | 'discards'>

/** The result of planning: the calls to make, an end without a call, or waiting for a later decision. */
type Verdict =
  | { readonly targets: readonly Authorization[]; readonly withheld?: string }
  | End
  | 'wait'

interface Situation {
  /** The app's own record of the order, with its total. */
  readonly row: AppRow | undefined
  /** True if an event that is not decided yet may bring a payment, so that a missing one proves nothing. */
  readonly mayGetPayment: boolean
}

/** Plans or ends each request that has no plan yet, oldest first, unless it has to wait. */
export function planRequests(
  facts: OrderFacts,
  row: AppRow | undefined,
  mayGetPayment: (key: string) => boolean,
): void {
  for (const asked of requestsOf(facts).filter((each) => isPending(each) && !each.plan)) {
    if (mustWait(facts, asked)) continue
    const planByKind = { refund: planRefund, capture: planCapture, cancel: planCancel }[asked.kind]
    const verdict = planByKind(facts, asked, { row, mayGetPayment: mayGetPayment(asked.key) })
    if (verdict === 'wait') continue
    if ('targets' in verdict)
      addPlan(facts, asked, verdict.targets, verdict.withheld ? { withheld: verdict.withheld } : {})
    else facts.append('requestEnd', { name: asked.key, ...verdict, discards: [] })
  }
}

/** Records a plan. `more` has its optional members. */
export function addPlan(
  facts: OrderFacts,
  { key, kind }: Pick<Asked, 'key' | 'kind'>,
  chosen: readonly Authorization[],
  more: Pick<RequestFacts['requestPlan'], 'rowHash' | 'isFound' | 'withheld'> = {},
): void {
  const targets = chosen.map(({ source, payment, amount, currency }): Target => {
    const account = facts.accountOf({ source, payment })
    const capturedEarlier = kind === 'capture' ? capturedInTotal(facts, { source, payment }) : 0n
    return {
      source,
      payment,
      amount: String(amount),
      currency,
      ...(account && { account }),
      ...(capturedEarlier > 0n && { captured: String(capturedEarlier) }),
    }
  })

  // The refunds or payments that exist now must not be mistaken for the request's result later.
  const known =
    kind === 'refund'
      ? chosen.flatMap((each) => refundsOf(facts, each).map(({ id }) => id))
      : facts.payments.map(({ id }) => id)
  facts.append('requestPlan', {
    name: key,
    kind,
    targets,
    ...(known.length > 0 && { known }),
    ...more,
  })
}

/** A refund that may be this request's own: no request has it yet, it has the planned amount, and it is new. */
export function unclaimedEqualRefund(facts: OrderFacts, request: Request): OrderRefund | undefined {
  const [target] = request.plan?.targets ?? []
  if (target === undefined) return undefined
  const existedAtPlan = (id: string): boolean => request.plan?.known?.includes(id) === true
  return refundsOf(facts, target).find(
    ({ id, key: requestKey, amount }) =>
      requestKey === null && amount.amount === plannedAmount(request) && !existedAtPlan(id),
  )
}

/** The authorizations and approvals that may pay this order, without those that are being canceled. */
export function capturable(facts: OrderFacts, row: AppRow | undefined): Authorization[] {
  const pendingRequests = requestsOf(facts).filter(isPending)
  const isBeingCanceled = (each: PaymentKey): boolean =>
    requestsFor(pendingRequests, 'cancel', each).length > 0
  const approvalsWithAmount = approvals(facts).flatMap(({ amount, ...each }) =>
    amount ? { ...each, amount } : [],
  )
  return [...approvalsWithAmount, ...authorizations(facts)].filter(
    (each) => !isBeingCanceled(each) && !whyExcluded(facts, row, each),
  )
}

/** Whether the amount can be captured. An authorization can be captured in part, but an approval only whole. */
export function covers(facts: OrderFacts, offer: Authorization, amount: bigint): boolean {
  return isApproval(facts, offer) ? offer.amount === amount : offer.amount >= amount
}

/** Whether this is a PayPal buyer's consent to pay. Unlike an authorization, it reserves no money. */
export function isApproval(facts: OrderFacts, key: PaymentKey): boolean {
  return facts.all('attempt', key).some(({ data }) => data.approved)
}

/** Whether the request must wait for another one that is under way. */
function mustWait(facts: OrderFacts, { kind }: Asked): boolean {
  // A capture changes what there is to refund, capture or cancel.
  const isCapture = (other: Request): boolean => other.kind === 'capture'

  // A webhook has reported a refund of 15, but the call that made it has not returned its id yet. Until it does,
  // the 15 are subtracted twice from what is left: as a refund, and as a request.
  const isCountedTwice = (other: Request): boolean =>
    other.kind === 'refund' && !other.receipt && unclaimedEqualRefund(facts, other) !== undefined

  return requestsOf(facts)
    .filter((other) => isPending(other) && other.plan)
    .some((other) => isCapture(other) || (kind === 'refund' && isCountedTwice(other)))
}

/** Whether the request may use this payment: it names this one, or none. */
function allowsPayment(asked: Asked, { payment }: PaymentKey): boolean {
  return (asked.payment ?? payment) === payment
}

/** Chooses the newest payment that has enough left. */
function planRefund(facts: OrderFacts, asked: Asked, { row, mayGetPayment }: Situation): Verdict {
  const { amount, retries } = asked
  const isForEverything = amount === null

  // The app's row says that the order was paid in another way, or before Hookledger took over.
  if (facts.payments.length === 0 && isExternal(facts, row))
    return failed('the order was settled without Hookledger, so its payment is not recorded')

  // A refund of everything needs at least 1 minor unit.
  const neededAmount = BigInt(amount ?? 1)

  // 1. A retry may not exceed what is still owed. If a refund of 15 failed and another retry returned 5, that is 10.
  const owed = retries === undefined ? null : leftToRetry(requestsOf(facts), retries)
  if (owed !== null && neededAmount > owed) {
    const rest = formatMoney({ amount: owed, currency: facts.payments[0]?.currency ?? 'XXX' })
    return failed(`other retries have made up the failed request, except for ${rest}`)
  }

  // 2. Plan the refund if a payment has enough left.
  const isAllowed = (each: PaymentKey): boolean => allowsPayment(asked, each)
  const candidates = facts.captures.filter(isAllowed)
  const chosen = newestFirst(facts, candidates).find(({ left }) => left >= neededAmount)
  if (chosen !== undefined)
    return isForEverything
      ? refundOfEverything(facts, asked, chosen, owed)
      : { targets: [{ ...chosen, amount: neededAmount }] }

  // 3. Otherwise wait if such a payment may still come: from a partial capture, an undecided event or a bank debit.
  if (partlyCaptured(facts).some(isAllowed)) return 'wait'
  if (mayGetPayment && (isForEverything || candidates.length === 0)) return 'wait'
  if (isForEverything && debits(facts).some(isAllowed)) return 'wait'

  return endWithoutRefund(asked, candidates)
}

/** The plan for a request without an amount. `owed` is null unless earlier retries have returned a part. */
function refundOfEverything(
  facts: OrderFacts,
  { retries }: Asked,
  capture: Capture,
  owed: bigint | null,
): Verdict {
  // The provider cannot return some parts of a payment, such as one that a voucher has paid. If nothing else is
  // left, the plan asks for that part anyway.
  const unrefundable = unrefundableOf(facts, capture)
  const withholdsPart = unrefundable > 0n && unrefundable < capture.left
  const refundable = withholdsPart ? capture.left - unrefundable : capture.left

  // A retry takes no more than is owed, and no more than its failed request had planned. If that was 34 and the
  // payment has 49 left by now, because a refund of 15 has failed too, the retry takes 34.
  const failedRequest = requestsOf(facts).find(({ key, plan }) => key === retries && plan)
  const plannedEarlier = failedRequest && plannedAmount(failedRequest)
  const amount = least(least(refundable, owed ?? refundable), plannedEarlier || refundable)

  const targets = [{ ...capture, amount }]
  return withholdsPart ? { targets, withheld: String(unrefundable) } : { targets }
}

/** Ends a refund for which none of the `candidates` has enough left. */
function endWithoutRefund({ amount, payment }: Asked, candidates: readonly Capture[]): End {
  if (payment !== null && candidates.length === 0)
    return failed(`the order has no captured payment ${payment}`)
  const why = candidates.map(whatIsLeft).join(', and ') || 'the order has no captured payment'

  if (amount === null) {
    // A refund of everything is done if nothing is left. During a dispute it fails instead, because a shop that
    // wins would keep money that the app meant to return.
    const isBlockedByDispute = candidates.some(
      ({ isDisputed, kept, pending }) => isDisputed && kept > pending,
    )
    const reason = `nothing was refunded: ${why}`
    return isBlockedByDispute ? failed(reason) : { status: 'done', reason }
  }

  const currency = candidates[0]?.currency
  const asked = currency ? formatMoney({ amount: BigInt(amount), currency }) : 'it'
  return failed(`${asked} cannot be refunded: ${why}`)
}

export function whatIsLeft({ payment, left, currency, isDisputed }: Capture): string {
  return isDisputed
    ? `payment ${payment} is disputed`
    : `${formatMoney({ amount: left, currency })} of payment ${payment} is left`
}

/**
 * Chooses the newest authorization that covers the amount, or else the newest such approval. The amount is by
 * default what is due.
 */
function planCapture(facts: OrderFacts, asked: Asked, { row, mayGetPayment }: Situation): Verdict {
  // 1. The row must be valid. A named payment must be this order's, or the app has made a mistake.
  const flaw = row === undefined ? 'orders.rows has no row with this id' : flawOf(row)
  if (flaw !== null) return failed(flaw)
  const ownPayments = [...facts.captures, ...facts.all('attempt').map(({ data }) => data)]
  const namesUnknownPayment =
    asked.payment !== null && ownPayments.every(({ payment }) => payment !== asked.payment)
  if (namesUnknownPayment)
    return mayGetPayment ? 'wait' : failed(`the order has no payment ${asked.payment}`)

  // 2. If nothing is due, the request is done. It first waits for a partial capture, which may change what is due.
  const amount = BigInt(asked.amount ?? balanceOf(facts, row))
  if (amount === 0n && partlyCaptured(facts).length > 0) return 'wait'
  if (amount === 0n) return { status: 'done', reason: 'nothing was captured: nothing is due' }

  // 3. Plan the capture if a payment covers the amount.
  const currency = row?.currency ?? ''
  const candidates = capturable(facts, row).filter(
    (each) => each.currency === currency && allowsPayment(asked, each),
  )
  const chosen = candidates.findLast((each) => covers(facts, each, amount))
  if (chosen !== undefined) return { targets: [{ ...chosen, amount }] }

  // 4. Otherwise wait if one may still come, or fail with the reason.
  if (mayGetPayment && candidates.length === 0) return 'wait'
  const descriptions = candidates.map((each) => {
    const offers = isApproval(facts, each) ? 'is approved for exactly' : 'reserves'
    return `payment ${each.payment} ${offers} ${formatMoney(each)}`
  })
  const named = asked.payment === null ? '' : ` ${asked.payment}`
  const why =
    descriptions.join(', and ') || `the order has no open authorization${named} in ${currency}`
  return failed(`${formatMoney({ amount, currency })} cannot be captured: ${why}`)
}

/** Chooses every open authorization that no other request is releasing. */
function planCancel(facts: OrderFacts, request: Request, { mayGetPayment }: Situation): Verdict {
  const requests = requestsOf(facts).filter(isPending)
  const targets = authorizations(facts).filter(
    (each) => requestsFor(requests, 'cancel', each).length === 0,
  )
  if (targets.length > 0) return { targets }

  // There is none: it was captured first, or may still come, or there is nothing to release.
  const [late] = capturedDespiteCancel(facts, request)
  if (late !== undefined) return failed(`payment ${late.payment} was captured first`)
  if (mayGetPayment || debits(facts).length > 0) return 'wait'
  return { status: 'done', reason: 'nothing was canceled: no other authorization is open' }
}

/**
 * The payments that were captured although this cancellation had been requested, and that still have money.
 * Those that the app itself asked to capture are left out.
 */
export function capturedDespiteCancel(facts: OrderFacts, { captured }: Request): PaymentKey[] {
  if (captured === undefined) return []
  // `captured` is how many payments the order had at the request. With two, their facts are `no.1` and `no.2`.
  const earlierReferences = Array.from({ length: captured }, (_, index) => numbered(index + 1))
  const appRequests = requestsOf(facts).filter(
    ({ origin, status }) => origin !== 'auto' && status !== 'failed',
  )
  const hasMoney = (key: PaymentKey): boolean =>
    facts.captures.some((each) => isSame(each, key) && each.kept > 0n)
  const wasRequestedByApp = (key: PaymentKey): boolean =>
    facts.lineage(key).some((each) => requestsFor(appRequests, 'capture', each).length > 0)

  const capturedSince = facts
    .all('captured')
    .flatMap(({ reference, data }) => (earlierReferences.includes(reference) ? [] : data))
  return capturedSince.filter(hasMoney).filter((key) => !wasRequestedByApp(key))
}

/** The open authorizations with a captured part, which becomes a payment only when the authorization ends. */
function partlyCaptured(facts: OrderFacts): Authorization[] {
  return authorizations(facts).filter((each) => capturedPart(facts, each) > 0n)
}

/** Sorts by the provider's time, because webhooks arrive in any order. */
function newestFirst(facts: OrderFacts, captures: readonly Capture[]): Capture[] {
  return captures.toSorted((a, b) => (facts.madeMs(a) ?? 0) - (facts.madeMs(b) ?? 0)).reverse()
}

/** A failed end. An expected failure, such as a declined automatic capture, opens no finding. */
export function failed(reason: string, isExpected = false): End {
  return { status: 'failed', reason, needsRetry: true, ...(isExpected && { isExpected }) }
}
