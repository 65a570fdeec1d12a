/** The refunds of one payment, each in its present status. */
import type { OrderRefund } from '../options/options.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'
import type { PaymentKey } from './fact-data.ts'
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

/** When the refund was first reported as pending or succeeded. Infinity if that is unknown. */
export function beganMs(facts: OrderFacts, key: PaymentKey, id: string): number {
  const pending = facts.all('pendingRefund', key).find(({ data }) => data.refund === id)
  const ended = facts.all('refund', key).find(({ reference }) => refundId(key, reference) === id)
  return Math.min(pending?.data.receivedMs ?? Infinity, ended?.data.atMs ?? Infinity)
}
