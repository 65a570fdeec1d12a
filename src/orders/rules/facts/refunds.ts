/** The refunds of one payment, each in its present status. */
import type { OrderRefund } from '../options/options.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'
import { type PaymentKey, type FactData } from './fact-data.ts'
import { refundId, type OrderFacts } from './order-facts.ts'
import { isRelease } from './record-limits.ts'

/** A later fact about a refund replaces the earlier one. The released rest of an authorization is no refund. */
export function refundsOf(facts: OrderFacts, key: PaymentKey): OrderRefund[] {
  const requests = requestsFor(requestsOf(facts), 'refund', key)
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
      key: requests.find(({ receipt }) => receipt === id)?.key ?? null,
    })
  for (const { data } of facts.all('pendingRefund', key)) set(data.refund, 'pending', data)
  for (const { reference, data } of facts.all('earlyRefund', key))
    set(refundId(key, reference), 'succeeded', data)
  for (const { reference, data, reversed } of facts.all('refund', key))
    set(refundId(key, reference), reversed ? 'failed' : 'succeeded', data)
  return [...refunds.values()].filter(({ id }) => !isRelease(facts, key, id))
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

/** Whether a fact says that the refund has failed by itself, or that it was canceled. */
export function hasCause(facts: OrderFacts, key: PaymentKey, id: string): boolean {
  const causes = [...facts.all('failedRefund', key), ...facts.all('canceledRefund', key)]
  return causes.some(({ data }) => data.refund === id)
}
