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
  if (isKnown) return

  const [usualDays, daysIfUnderWay] = overdueDays
  const allowedDays = isUnderWay(facts, request) ? daysIfUnderWay : usualDays
  if (days >= allowedDays) facts.append('requestOverdue', { name: request.key })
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

/** What a decision does about one kind of finding. */
interface Change {
  readonly closes: boolean
  readonly opens: Flag | undefined
}

/**
 * Returns the findings to open (`flags`), and the kinds to close (`settles`). A finding opens only in a
 * decision that adds a fact which can cause it, so that a dismissed one does not return with every event.
 */
export function requestFindings(
  facts: OrderFacts,
  row: AppRow | undefined,
  history: RequestHistory = noHistory,
): { flags: Flag[]; settles: string[] } {
  const requests = requestsOf(facts)
  const settles: string[] = []

  // A lost dispute can cause an excess too, so this kind is checked even without a request.
  const excess = excessChange(facts, requests)
  if (excess.closes) settles.push('refund_excess')
  if (requests.length === 0) return { flags: [], settles }

  const failure = failureChange(facts, requests, row, history)
  if (failure.closes) settles.push('request_failed')

  const overdue = overdueChange(facts, requests)
  if (overdue.closes) settles.push('request_overdue')

  return { flags: [failure, overdue, excess].flatMap(({ opens }) => opens ?? []), settles }
}

/** Whether the present decision has added a fact of one of these types. */
function hasAdded(facts: OrderFacts, ...types: string[]): boolean {
  return facts.added.some(({ type }) => types.includes(type))
}

/** `refund_excess` opens when a request's refund causes an excess, and closes once nothing is in excess. */
function excessChange(facts: OrderFacts, requests: readonly Request[]): Change {
  const refundRequests = requests.filter(({ kind, receipt }) => kind === 'refund' && receipt)
  const excesses = refundRequests.flatMap((each) => excessOf(facts, each) ?? [])
  const figures = excesses.findLast(({ isNew }) => isNew)?.figures

  // `doubleReturns` finds the other cause of this finding, which is a dispute that is lost after a refund.
  const mayHaveFinding = refundRequests.length > 0 || facts.all('dispute').length > 0
  return {
    closes: mayHaveFinding && excesses.length === 0 && doubleReturns(facts).length === 0,
    opens: figures && { kind: 'refund_excess', figures },
  }
}

/** `request_failed` opens when a request, a refund or a partial win leaves money owed, and closes once nothing is owed. */
function failureChange(
  facts: OrderFacts,
  requests: readonly Request[],
  row: AppRow | undefined,
  history: RequestHistory,
): Change {
  // `needsRetry` means that money was owed at a request's end: it has failed, or could refund only a part.
  const ends = facts.all('requestEnd')
  const hasEverFailed = (): boolean =>
    ends.some(({ data }) => data.status === 'failed' || data.needsRetry)
  const failures = openFailures(facts, row, history)
  const closes = failures.length === 0 && hasEverFailed()

  // Release 0.6.0 did not set `needsRetry`, so its failures open nothing by themselves.
  const newest = failures.findLast(({ needsRetry }) => needsRetry)
  if (!newest || !hasAdded(facts, 'requestEnd', 'refund', 'reinstatement'))
    return { closes, opens: undefined }

  // The finding names a later request of the same amount, because the app may have meant it as a retry.
  const similar = failures
    .flatMap((each) => similarRequests(requests, each, history))
    .findLast(({ status }) => status !== 'failed')
  // If an operator dismisses the finding, `through` says how many of the order's ended requests that covers.
  const details = { through: ends.length, ...(similar && { similar: similar.key }) }
  const figures = { ...figuresOf(newest, failures), ...details }
  return { closes, opens: { kind: 'request_failed', figures } }
}

/** `request_overdue` opens when a request becomes overdue, and closes once every overdue request has ended. */
function overdueChange(facts: OrderFacts, requests: readonly Request[]): Change {
  const everOverdueKeys = facts.all('requestOverdue').map(({ data }) => data.name)
  const overdue = requests.filter((each) => isPending(each) && everOverdueKeys.includes(each.key))
  const closes = everOverdueKeys.length > 0 && overdue.length === 0

  const newest = overdue.at(-1)
  if (!newest || !hasAdded(facts, 'requestOverdue')) return { closes, opens: undefined }
  return { closes, opens: { kind: 'request_overdue', figures: figuresOf(newest, overdue) } }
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
  if (excess <= 0n) return null
  const includesOwnRefund = refunds.some(({ id }) => id === receipt)
  if (!includesOwnRefund) return null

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
