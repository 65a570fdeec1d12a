/**
 * *Plans* the refunds, captures and cancellations that Hookledger was asked to make. A plan has a request's
 * *targets*: the payments to act on, with the amounts. The outbox then calls the provider for each.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * For example, an order has payments of 49 and, later, 10. A refund of 15 takes the payment of 49, because the
 * newest has too little left. A refund without an amount returns all of the newest. A refund of 60 fails,
 * because a request is never split between payments.
 *
 * Start at `planRequests`, which calls `planRefund`, `planCapture` or `planCancel`.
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
    const verdict = { refund: planRefund, capture: planCapture, cancel: planCancel }[asked.kind](
      facts,
      asked,
      { row, mayGetPayment: mayGetPayment(asked.key) },
    )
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
  return (target === undefined ? [] : refundsOf(facts, target)).find(
    ({ id, key, amount }) =>
      key === null &&
      amount.amount === plannedAmount(request) &&
      !request.plan?.known?.includes(id),
  )
}

/** The authorizations and approvals that may pay this order, without those that are being canceled. */
export function capturable(facts: OrderFacts, row: AppRow | undefined): Authorization[] {
  const requests = requestsOf(facts).filter(isPending)
  return [
    ...approvals(facts).flatMap(({ amount, ...each }) => (amount ? { ...each, amount } : [])),
    ...authorizations(facts),
  ].filter(
    (each) => requestsFor(requests, 'cancel', each).length === 0 && !whyExcluded(facts, row, each),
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
  return requestsOf(facts)
    .filter((each) => isPending(each) && each.plan)
    .some(
      (each) =>
        // A capture changes what there is to refund, capture or cancel.
        each.kind === 'capture' ||
        // A refund of 15 was reported by webhook, but the call that made it has not returned its id yet. Until
        // it does, the 15 are subtracted twice from what is left: as a refund, and as a request.
        (kind === 'refund' &&
          each.kind === 'refund' &&
          !each.receipt &&
          unclaimedEqualRefund(facts, each)),
    )
}

/**
 * Chooses the newest payment that has enough left. A null `amount` means all that is left, which must be at
 * least 1 minor unit. A null `payment` means any, and `retries` is the key of the failed request that this one repeats.
 */
function planRefund(
  facts: OrderFacts,
  { amount, payment, retries }: Asked,
  { row, mayGetPayment }: Situation,
): Verdict {
  // The app's row says that the order was paid in another way, or before Hookledger took over.
  if (facts.payments.length === 0 && isExternal(facts, row))
    return failed('the order was settled without Hookledger, so its payment is not recorded')

  // 1. A retry may not exceed what is still owed. If a refund of 15 failed and another retry returned 5, that is 10.
  const owed = retries === undefined ? null : leftToRetry(requestsOf(facts), retries)
  if (owed !== null && BigInt(amount ?? 1) > owed) {
    const rest = formatMoney({ amount: owed, currency: facts.payments[0]?.currency ?? 'XXX' })
    return failed(`other retries have made up the failed request, except for ${rest}`)
  }

  // 2. Plan the refund if a payment has enough left.
  const matchesRequest = (each: PaymentKey): boolean => (payment ?? each.payment) === each.payment
  const candidates = facts.captures.filter(matchesRequest)
  const chosen = newestFirst(facts, candidates).find(({ left }) => left >= BigInt(amount ?? 1))
  if (chosen !== undefined) {
    // A refund of everything leaves out what the provider cannot return, such as a part paid by voucher.
    const withheld = amount === null ? unrefundableOf(facts, chosen) : 0n

    // A retry without an amount takes no more than is owed, and no more than its failed request had planned. If
    // that was 34 and the payment has 49 left by now, because a refund of 15 has failed too, the retry takes 34.
    const failedRequest = requestsOf(facts).find(({ key, plan }) => key === retries && plan)
    const cappedForRetry = (left: bigint): bigint =>
      least(least(left, owed ?? left), (failedRequest && plannedAmount(failedRequest)) || left)

    return withheld > 0n && withheld < chosen.left
      ? {
          targets: [{ ...chosen, amount: cappedForRetry(chosen.left - withheld) }],
          withheld: String(withheld),
        }
      : { targets: [{ ...chosen, amount: BigInt(amount ?? cappedForRetry(chosen.left)) }] }
  }

  // 3. Otherwise wait if such a payment may still come: from a partial capture, an undecided event or a bank debit.
  if (partlyCaptured(facts).some(matchesRequest)) return 'wait'
  if (mayGetPayment && (amount === null || candidates.length === 0)) return 'wait'
  if (amount === null && debits(facts).some(matchesRequest)) return 'wait'

  // 4. Otherwise end the request, with the reason.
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
  const [{ currency } = { currency: '' }] = candidates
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
  if (asked.payment !== null && ownPayments.every(({ payment }) => payment !== asked.payment))
    return mayGetPayment ? 'wait' : failed(`the order has no payment ${asked.payment}`)

  // 2. If nothing is due, the request is done. It first waits for a partial capture, which may change what is due.
  const amount = BigInt(asked.amount ?? balanceOf(facts, row))
  if (amount === 0n && partlyCaptured(facts).length > 0) return 'wait'
  if (amount === 0n) return { status: 'done', reason: 'nothing was captured: nothing is due' }

  // 3. Plan the capture if a payment covers the amount.
  const currency = row?.currency ?? ''
  const candidates = capturable(facts, row).filter(
    (each) => each.currency === currency && (asked.payment ?? each.payment) === each.payment,
  )
  const chosen = candidates.findLast((each) => covers(facts, each, amount))
  if (chosen !== undefined) return { targets: [{ ...chosen, amount }] }

  // 4. Otherwise wait if one may still come, or fail with the reason.
  if (mayGetPayment && candidates.length === 0) return 'wait'
  const descriptions = candidates.map(
    (each) =>
      `payment ${each.payment} ${isApproval(facts, each) ? 'is approved for exactly' : 'reserves'} ${formatMoney(each)}`,
  )
  const none = `the order has no open authorization${asked.payment === null ? '' : ` ${asked.payment}`} in ${currency}`
  return failed(
    `${formatMoney({ amount, currency })} cannot be captured: ${descriptions.join(', and ') || none}`,
  )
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
  return facts
    .all('captured')
    .flatMap(({ reference, data }) => (earlierReferences.includes(reference) ? [] : data))
    .filter((key) => facts.captures.some((each) => isSame(each, key) && each.kept > 0n))
    .filter((key) =>
      facts.lineage(key).every((each) => requestsFor(appRequests, 'capture', each).length === 0),
    )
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
