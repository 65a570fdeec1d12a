/**
 * Follows the refund or dispute of a row that was paid before the first start. Its payment is recorded only then, as
 * one that the app has already fulfilled, so `changed` runs and `fulfill` does not. Pure.
 */
import { contradict, type Decision } from '../../../engine/workflow/decision.ts'
import { largestOrZero } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { fetchedEvent, hasReturns } from '../route/read-report.ts'
import type { AppRow } from '../rows/app-rows.ts'
import type { RowContext } from '../rows/lock-rows.ts'
import { unopened } from '../sales/events.ts'
import { flawOf, snapshotOf, totalOf } from './state.ts'

/** Whether this is the first report of such a payment with its amount, and some of it has gone back. */
export function isEarlierReturn(
  facts: OrderFacts,
  { row, startedMs, sourceId }: RowContext,
  payment: ProviderPayment,
): boolean {
  return (
    row?.wasPaidEarlier === true &&
    facts.fulfillment === undefined &&
    facts.payment({ source: sourceId, payment: payment.id }) === undefined &&
    payment.amount !== undefined &&
    isReturnedFromBefore(payment, startedMs)
  )
}

/** A payment without a time may be a later one that was made by mistake, whose refund must not end the order. */
export function isReturnedFromBefore(payment: ProviderPayment, startedMs: number): boolean {
  return hasReturns(payment) && Number(payment.paidAt ?? payment.createdAt) < startedMs
}

/** The refund of a deposit or of a second payment does not show that the buyer has all their money back. */
export function refusePart(row: AppRow, payment: ProviderPayment): Decision | undefined {
  const isDuplicate = payment.refunds?.some((refund) => refund.duplicate)
  if (!isDuplicate && isWhole(row, payment)) return undefined
  const why = isDuplicate
    ? 'is refunded as a duplicate'
    : "is refunded or disputed, but it does not cover the row's total"
  return contradict(
    `payment ${payment.id} from before the first start ${why}, so the order's other payments are unknown: update the row yourself`,
  )
}

function isWhole(row: AppRow, { amount }: ProviderPayment): boolean {
  if (flawOf(row) !== null || amount?.currency !== row.currency) return false
  return amount.amount >= (totalOf(row) ?? 0n)
}

/** Call it after the payment is recorded. What the previous code has accepted is no overpayment. */
export function addEarlierFulfillment(
  facts: OrderFacts,
  row: AppRow,
  payment: ProviderPayment,
): void {
  facts.add('fulfillment', '', {
    ...snapshotOf(facts, row),
    state: 'paid',
    fulfilled: true,
    total: String(largestOrZero([totalOf(row) ?? 0n, payment.amount?.amount ?? 0n])),
    rowHash: row.hash,
    isShipped: true,
  })
}

/**
 * Skips an event about a payment that the previous code has dealt with. A tagged refund that lacks its payment leaves a
 * copy without the tag. That waits for the payment, as an untagged refund does, so `start/earlier-returns.ts` fetches it.
 */
export function skipEarlier(
  { row, sourceId }: RowContext,
  payment: ProviderPayment | null,
): Decision {
  const reason = 'the order was settled before Hookledger took over'
  if (!row?.wasPaidEarlier || !payment || payment.amount || !hasReturns(payment))
    return unopened(reason)
  const { id, refunds, disputes } = payment
  const event = fetchedEvent({ id, refunds, disputes })
  return unopened(reason, { followUps: [{ sourceId, event }] })
}
