/**
 * Reads the refunds of one payment from its order's facts. One refund can have several facts, such as a
 * `pendingRefund` and later a `refund`. Pure.
 */
import type { OrderRefund } from '../options/options.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'
import { type PaymentKey, type FactData } from './fact-data.ts'
import { refundId, type OrderFacts } from './order-facts.ts'
import { isRelease } from './record-limits.ts'

/** The payment's refunds, each in its present status. */
export function refundsOf(facts: OrderFacts, payment: PaymentKey): OrderRefund[] {
  const requests = requestsFor(requestsOf(facts), 'refund', payment)
  const refunds = new Map<string, OrderRefund>()
  const set = (
    id: string,
    status: OrderRefund['status'],
    { amount, currency }: { readonly amount: string; readonly currency: string },
  ): void =>
    void refunds.set(id, {
      id,
      amount: Object.freeze({ amount: BigInt(amount), currency }),
      status,
      // The key of the request that has made this refund. Null for one made elsewhere, as in a dashboard.
      key: requests.find(({ receipt }) => receipt === id)?.key ?? null,
    })

  // Each loop overwrites the one before. An `earlyRefund` was reported before its payment.
  for (const { data } of facts.all('pendingRefund', payment)) set(data.refund, 'pending', data)
  for (const { reference, data } of facts.all('earlyRefund', payment))
    set(refundId(payment, reference), 'succeeded', data)
  for (const { reference, data, reversed } of facts.all('refund', payment))
    set(refundId(payment, reference), reversed ? 'failed' : 'succeeded', data)

  // Some providers report the uncaptured rest of an authorization as a refund, which it is not.
  return [...refunds.values()].filter(({ id }) => !isRelease(facts, payment, id))
}

/** What was recorded of a refund while it was pending, and at its end. */
export function reportsOf(
  facts: OrderFacts,
  key: PaymentKey,
  id: string,
): Partial<FactData['refund'] & FactData['pendingRefund']>[] {
  return [
    ...facts.all('pendingRefund', key).filter(({ data }) => data.refund === id),
    ...facts.all('refund', key).filter(({ reference }) => refundId(key, reference) === id),
  ].map(({ data }) => data)
}

/** When the provider created the refund, or else first reported it. Infinity if that is unknown. */
export function beganMs(facts: OrderFacts, key: PaymentKey, id: string): number {
  const reports = reportsOf(facts, key, id)
  return Math.min(
    ...reports.flatMap((each) => each.createdMs ?? each.atMs ?? each.receivedMs ?? []),
  )
}

/** Whether a fact says why the refund did not go through: it failed at the provider, or the seller canceled it. */
export function hasCause(facts: OrderFacts, key: PaymentKey, id: string): boolean {
  const causes = [...facts.all('failedRefund', key), ...facts.all('canceledRefund', key)]
  return causes.some(({ data }) => data.refund === id)
}
