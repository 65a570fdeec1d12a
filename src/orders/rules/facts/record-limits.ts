/**
 * Records three details of a payment that limit its capture and its refunds: when its authorization expires,
 * what the provider cannot refund, and what was released.
 *
 * If a seller captures 70 of an authorization of 100, the provider can report the other 30 as a refund. Counted
 * as one, that would leave the order with 40. So the capture records that a *release* of 30 is expected, and the
 * refund that matches it is ignored.
 */
import type { PaymentKey } from './fact-data.ts'
import { refundId, type OrderFacts } from './order-facts.ts'
import type { ProviderPayment, ProviderRefund } from '../options/payments.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'

/** A release is reported with its capture, so a later refund of the same amount is a real one. */
const releaseWindowMs = 60_000

/** Runs for each report about a payment, after any capture in it was recorded. `atMs` is the report's time. */
export function recordLimits(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  atMs: number | undefined,
): void {
  const { status, expiresAt, unrefundable, released } = payment

  // 1. Record the expiry, if it is later than any known one.
  const expiresMs = expiresAt?.getTime()
  const isLatestExpiry =
    expiresMs !== undefined &&
    facts.all('expiry', key).every(({ data }) => data.expiresMs < expiresMs)
  if (isLatestExpiry) facts.append('expiry', { ...key, expiresMs })

  // 2. Record the part that cannot be refunded, such as a voucher's, if it has changed.
  const unrefundableAmount = unrefundable?.amount ?? 0n
  if (status === 'paid' && unrefundableAmount !== unrefundableOf(facts, key))
    facts.append('unrefundable', { ...key, amount: String(unrefundableAmount) })

  // 3. Expect a release, if this decision has recorded a capture that left a rest. Hookledger's own captures are
  //    sent in a way that causes no such refund.
  const isJustCaptured = facts.added.some(({ type }) => type === 'captured')
  if (released === undefined || !isJustCaptured) return
  const isOwnCapture = requestsFor(requestsOf(facts), 'capture', key).some(
    (each) => each.status !== 'failed',
  )
  if (isOwnCapture) return
  facts.append('release', { ...key, amount: String(released.amount), atMs: atMs ?? 0 })

  // 4. The release may have been reported before the capture, and is then among the `earlyRefund` facts.
  for (const { reference, data } of facts.all('earlyRefund', key)) {
    const id = refundId(key, reference)
    const operationFact = facts.all('refundOperation', key).find((each) => each.data.refund === id)
    const early = {
      id,
      amount: { ...released, amount: BigInt(data.amount) },
      operationId: operationFact?.data.operationId,
    }
    recordIfRelease(facts, key, early, data.atMs)
  }
}

/** Whether this refund has been identified as the payment's release. */
export function isRelease(facts: OrderFacts, key: PaymentKey, refund: string): boolean {
  return facts.all('release', key).some(({ data }) => data.refund === refund)
}

/** The part of a payment that its provider cannot return, by the newest report. */
export function unrefundableOf(facts: OrderFacts, key: PaymentKey): bigint {
  return BigInt(facts.inOrder('unrefundable', key).at(-1)?.amount ?? 0)
}

/** Returns true if this refund is only the payment's release, and records that. A payment has at most one. */
export function recordIfRelease(
  facts: OrderFacts,
  key: PaymentKey,
  { id, amount, operationId, createdAt }: Omit<ProviderRefund, 'status'>,
  reportedMs: number | undefined,
): boolean {
  const releases = facts.all('release', key).map(({ data }) => data)
  // The first fact announces the release, and the second names its refund.
  const [expected, identified] = releases
  // If none is expected, or it has been found already, there is nothing to record.
  if (expected === undefined || identified !== undefined) return isRelease(facts, key, id)

  // Only a refund that Hookledger has made has an operation id.
  if (operationId !== undefined) return false

  const hasExpectedAmount = String(amount.amount) === expected.amount
  const refundMs = createdAt?.getTime() ?? reportedMs ?? Infinity
  const isLongAfterCapture = refundMs > expected.atMs + releaseWindowMs
  if (!hasExpectedAmount || isLongAfterCapture || facts.hasRefund(key, id)) return false

  facts.append('release', { ...expected, refund: id })
  return true
}
