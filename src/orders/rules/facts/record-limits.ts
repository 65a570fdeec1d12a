/** Records what limits a payment's capture and its refunds. */
import type { PaymentKey } from './fact-data.ts'
import { refundId, type OrderFacts } from './order-facts.ts'
import type { ProviderPayment, ProviderRefund } from '../options/payments.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'

/** A release is reported with its capture, so a later refund of the same amount is a real one. */
const releaseMs = 60_000

export function recordLimits(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  atMs: number | undefined,
): void {
  const { status, expiresAt, unrefundable, released } = payment
  const expiresMs = expiresAt?.getTime()
  if (
    expiresMs !== undefined &&
    facts.all('expiry', key).every(({ data }) => data.expiresMs < expiresMs)
  )
    facts.append('expiry', { ...key, expiresMs })
  const amount = unrefundable?.amount ?? 0n
  if (status === 'paid' && amount !== unrefundableOf(facts, key))
    facts.append('unrefundable', { ...key, amount: String(amount) })
  const isNew = facts.added.some(({ type }) => type === 'captured')
  if (released === undefined || !isNew) return
  // Hookledger's own captures are sent so that they cause no such refund.
  const isOwn = requestsFor(requestsOf(facts), 'capture', key).some(
    (each) => each.status !== 'failed',
  )
  if (isOwn) return
  facts.append('release', { ...key, amount: String(released.amount), atMs: atMs ?? 0 })
  for (const { reference, data } of facts.all('earlyRefund', key)) {
    const id = refundId(key, reference)
    const named = facts.all('refundOperation', key).find((each) => each.data.refund === id)
    const early = {
      id,
      amount: { ...released, amount: BigInt(data.amount) },
      operationId: named?.data.operationId,
    }
    recordIfRelease(facts, key, early, data.atMs)
  }
}

export function isRelease(facts: OrderFacts, key: PaymentKey, refund: string): boolean {
  return facts.all('release', key).some(({ data }) => data.refund === refund)
}

/** The part of a payment that its provider cannot return, by the newest report. */
export function unrefundableOf(facts: OrderFacts, key: PaymentKey): bigint {
  return BigInt(facts.inOrder('unrefundable', key).at(-1)?.amount ?? 0)
}

/** Returns true if the refund is only the uncaptured rest of an authorization. A payment has at most one. */
export function recordIfRelease(
  facts: OrderFacts,
  key: PaymentKey,
  { id, amount, operationId, createdAt }: Omit<ProviderRefund, 'status'>,
  reportedMs: number | undefined,
): boolean {
  const releases = facts.all('release', key).map(({ data }) => data)
  const [expected, another] = releases
  if (expected === undefined || another !== undefined) return isRelease(facts, key, id)
  const isReal =
    operationId !== undefined ||
    String(amount.amount) !== expected.amount ||
    (createdAt?.getTime() ?? reportedMs ?? Infinity) > expected.atMs + releaseMs ||
    facts.hasRefund(key, id)
  if (!isReal) facts.append('release', { ...expected, refund: id })
  return !isReal
}
