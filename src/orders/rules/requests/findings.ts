/**
 * Opens and closes the findings about an order's *requests*, which are the refunds, captures and cancellations
 * that Hookledger was asked to make. A finding is a problem that is shown to an operator.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * - `request_failed`: a request has failed, and nothing has made up for it.
 * - `request_overdue`: a request still has no result.
 * - `refund_excess`: a requested refund has returned more than was paid.
 */
import { formatMoney } from '../../../base/core/money.ts'
import type { Flag } from '../../../engine/workflow/decision.ts'
import { debits, paymentStatus } from '../facts/attempts.ts'
import { refundsOf } from '../facts/refunds.ts'
import { sum } from '../facts/amounts.ts'
import { isSame, refundId, type OrderFacts } from '../facts/order-facts.ts'
import type { Command } from '../route/read-report.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { isPending, requestsOf, type Request } from './facts.ts'
import { openFailures, similarRequests } from './failures.ts'
import { noHistory, type RequestHistory } from './history.ts'
import { doubleReturns } from '../decide/returns.ts'

/** A request is overdue after 1 day, or after 14 if the provider reports that it is under way. */
export const overdueDays: readonly [number, number] = [1, 14]

/**
 * Adds a `requestOverdue` fact for a request that is too old, once. The command comes from the periodic check of
 * open requests, and has one request's key and its age in `days`.
 */
export function recordIfOverdue(facts: OrderFacts, { follows, waits, days = 0 }: Command): void {
  // The key is in `follows` if the request had a plan at that check, and in `waits` if it had none.
  const request = requestsOf(facts).find(
    (each) => isPending(each) && each.key === (each.plan ? follows : waits),
  )
  if (request === undefined) return
  const isKnown = facts.all('requestOverdue').some(({ data }) => data.name === request.key)
  // The first limit is 1 day, and the second 14.
  if (!isKnown && days >= overdueDays[isUnderWay(facts, request) ? 1 : 0])
    facts.append('requestOverdue', { name: request.key })
}

/** Whether the provider reports progress. `receipt` is its id of the request's refund or capture. */
function isUnderWay(facts: OrderFacts, { kind, plan, receipt }: Request): boolean {
  const [target] = plan?.targets ?? []
  // A request that has no payment yet may be waiting for a bank debit.
  if (target === undefined) return debits(facts).length > 0
  return kind === 'refund'
    ? refundsOf(facts, target).some(({ id }) => id === receipt)
    : paymentStatus(facts, { ...target, payment: receipt ?? target.payment }) === 'processing'
}

/**
 * Returns the findings to open (`flags`), and the kinds to close (`settles`). A finding opens only in a
 * decision that adds a fact which can cause it (`facts.added`), so that a dismissed one does not return with
 * every event.
 */
export function requestFindings(
  facts: OrderFacts,
  row: AppRow | undefined,
  history: RequestHistory = noHistory,
): { flags: Flag[]; settles: string[] } {
  const requests = requestsOf(facts)
  const [flags, settles]: [Flag[], string[]] = [[], []]

  // 1. Close `refund_excess` if nothing is in excess. A dispute that is lost after a refund opens this kind too
  //    (`doubleReturns`), so that is checked as well. An order with neither has no such finding to close.
  const refundRequests = requests.filter(({ kind, receipt }) => kind === 'refund' && receipt)
  const excesses = refundRequests.flatMap((each) => excessOf(facts, each) ?? [])
  const mayHaveFinding = refundRequests.length > 0 || facts.all('dispute').length > 0
  if (mayHaveFinding && excesses.length === 0 && doubleReturns(facts).length === 0)
    settles.push('refund_excess')
  if (requests.length === 0) return { flags, settles }

  // 2. Close `request_failed` if the order has had a failure, and nothing is owed any more. `needsRetry` means that
  //    money was owed at a request's end: it has failed, or its refund could return only a part.
  const ends = facts.all('requestEnd')
  const failures = openFailures(facts, row, history)
  if (failures.length === 0 && ends.some(({ data }) => data.status === 'failed' || data.needsRetry))
    settles.push('request_failed')

  // 3. Open it if something is owed, and this decision has ended a request or a refund. 0.6.0 did not set
  //    `needsRetry`, so its failures open nothing by themselves.
  const failure = failures.findLast(({ needsRetry }) => needsRetry)
  if (failure && facts.added.some(({ type }) => type === 'requestEnd' || type === 'refund')) {
    // The finding names a later request of the same amount, because the app may have meant it as a retry.
    const similar = failures
      .flatMap((each) => similarRequests(requests, each, history))
      .findLast(({ status }) => status !== 'failed')
    // If an operator dismisses the finding, `through` says how many of the order's ended requests that covers.
    const details = { through: ends.length, ...(similar && { similar: similar.key }) }
    flags.push({ kind: 'request_failed', figures: { ...figuresOf(failure, failures), ...details } })
  }

  // 4. Close `request_overdue` once every overdue request has ended, and open it when one becomes overdue.
  const overdueKeys = facts.all('requestOverdue').map(({ data }) => data.name)
  const overdue = requests.filter((each) => isPending(each) && overdueKeys.includes(each.key))
  if (overdueKeys.length > 0 && overdue.length === 0) settles.push('request_overdue')
  const newest = overdue.at(-1)
  if (newest && facts.added.some(({ type }) => type === 'requestOverdue'))
    flags.push({ kind: 'request_overdue', figures: figuresOf(newest, overdue) })

  // 5. Open `refund_excess` if this decision brings a request's refund, and that one causes an excess.
  const figures = excesses.findLast(({ isNew }) => isNew)?.figures
  if (figures !== undefined) flags.push({ kind: 'refund_excess', figures })
  return { flags, settles }
}

/**
 * By how much the refunds of this request's payment exceed that payment, or null.
 *
 * For example, the owner refunds all of 49 in Mollie's dashboard just before Hookledger refunds 15, and Mollie
 * accepts both. `isNew` is true only if the excess comes with this request's refund. One that arises later is
 * deliberate, as for return postage.
 */
function excessOf(
  facts: OrderFacts,
  { key, plan, receipt }: Request,
): { readonly isNew: boolean; readonly figures: Record<string, string> } | null {
  const capture = facts.captures.find((each) => plan?.targets.some((one) => isSame(one, each)))
  // After a lost dispute, `doubleReturns` reports the excess instead.
  if (capture === undefined || capture.isLost) return null
  const { payment, currency } = capture
  const refunds = refundsOf(facts, capture).filter(({ status }) => status !== 'failed')
  const excess = sum(refunds.map((each) => each.amount.amount)) - capture.amount
  if (excess <= 0n || !refunds.some(({ id }) => id === receipt)) return null

  // The refund is new to the request in two cases. Either the order knew nothing of it before this decision, not
  // even as pending. Or it was reported earlier, and this decision has added the receipt that links the two.
  const reports = [
    ...facts.all('pendingRefund', capture).filter(({ data }) => data.refund === receipt),
    ...facts.all('refund', capture).filter((each) => refundId(capture, each.reference) === receipt),
  ]
  const receipts = facts.all('requestReceipt').filter(({ data }) => data.name === key)
  // A fact that this decision has added is in `facts.added`, with the same `data` object.
  const isAdded = (fact: { readonly data: unknown }): boolean =>
    facts.added.some(({ data }) => data === fact.data)
  return {
    isNew: reports.every(isAdded) || receipts.some(isAdded),
    figures: { key, payment, excess: formatMoney({ amount: excess, currency }) },
  }
}

/** The details that a finding shows: one request, and how many are affected. */
function figuresOf({ kind, key, reason }: Request, open: readonly Request[]): Flag['figures'] {
  return { request: kind, key, ...(reason && { reason }), requests: open.length }
}
