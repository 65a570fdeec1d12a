/**
 * Records the refunds in a provider's report about one payment. Reports repeat and arrive in any order, so each
 * step adds only what the order's facts lack. A refund's status decides which fact it gets:
 *
 * - Pending: a `pendingRefund`.
 * - Succeeded: a `refund`, or an `earlyRefund` until its payment has been reported.
 * - Failed: a `refund` that is marked as reversed. A `failedRefund` adds that the buyer is still owed the money,
 *   and a `canceledRefund` that the seller has withdrawn the refund.
 */
import { money } from '../../../base/core/money.ts'
import { least, sum } from './amounts.ts'
import type { FactData, PaymentKey } from './fact-data.ts'
import { refundId, refundSuffix, type OrderFacts } from './order-facts.ts'
import { isRelease, recordIfRelease } from './record-limits.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { beganMs, hasCause, refundsOf, reportsOf } from './refunds.ts'
import { timeOf, type Origin } from './report-origin.ts'

/** Anyone with access to the provider can write metadata, so an operation id must at least look like a UUID. */
const uuidLike = /^[\da-f-]{36}$/

/** Records each reported refund by its status. */
export function recordRefunds(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  origin: Origin,
): void {
  const atMs = timeOf(origin)
  const isRecorded = (type: 'refundOperation' | 'reversal', id: string): boolean =>
    facts.all(type, key).some(({ data }) => data.refund === id)

  for (const refund of payment.refunds ?? []) {
    // 1. Skip the uncaptured rest of an authorization, which some providers report as a refund.
    if (recordIfRelease(facts, key, refund, atMs)) continue
    const { id, amount, status, reversal, operationId } = refund

    // 2. If Hookledger has made the refund, its metadata has the id of that outbox operation. Link the two.
    const hasOperationId = operationId !== undefined && uuidLike.test(operationId)
    if (hasOperationId && !isRecorded('refundOperation', id))
      facts.append('refundOperation', { ...key, refund: id, operationId })

    const createdMs = refund.createdAt?.getTime() ?? null
    const data = { ...key, amount: String(amount.amount), currency: amount.currency, createdMs }
    const reference = refundReference(facts, key, id)

    // 3. Note a *reversal*, which is a refund that the provider has made by itself because of a dispute.
    if (reversal && !isRecorded('reversal', id)) facts.append('reversal', { ...key, refund: id })

    // 4. Record a failure. `failRefund` returns false if it is already recorded.
    const isNewFailure = status === 'failed' && facts.failRefund(reference, data)
    const isBuyerStillOwed = !refund.canceled && !reversal
    if (isNewFailure && isBuyerStillOwed)
      facts.append('failedRefund', {
        ...key,
        refund: id,
        currency: data.currency,
        ...circumstancesOfFailure(facts, payment, origin),
      })

    // 5. Record a cancellation. An older release stored one as a plain failure, which would count as money that
    //    is owed. So a repeated report adds the cancellation to such a failure too.
    const isCanceled = status === 'failed' && refund.canceled
    if (isCanceled && (isNewFailure || endedWithoutCause(facts, key, id)))
      facts.append('canceledRefund', { ...key, refund: id })

    // 6. Record a success, with its time.
    if (status === 'succeeded')
      addRefund(facts, reference, { ...data, ...(atMs !== undefined && { atMs }) })

    // 7. Record a pending refund, unless it is already known in any status.
    if (status !== 'pending' || facts.hasRefund(key, id)) continue
    const receivedMs = origin.event.receivedAt.getTime()
    facts.append('pendingRefund', { ...data, refund: id, receivedMs })
  }

  // The refunds that were reported before their payment count once it has arrived.
  for (const { reference, data } of facts.all('earlyRefund', key))
    if (!isRelease(facts, key, refundId(key, reference))) addRefund(facts, reference, data)
}

/**
 * Whether the refund succeeded and was then reversed, but an older release did not record whether it had failed
 * or was canceled.
 */
function endedWithoutCause(facts: OrderFacts, key: PaymentKey, id: string): boolean {
  // Only a success stores `atMs`, and a refund keeps it when it fails later.
  return !hasCause(facts, key, id) && reportsOf(facts, key, id).at(-1)?.atMs !== undefined
}

/**
 * The details of a failure that later show which refunds can make up for it. If a refund of 15 fails, only one that
 * begins afterwards can. Two members rule out the others:
 *
 * - `known` has the ids of the refunds that have been reported so far.
 * - `atMs` is the time of the failure. It rules out a refund that began earlier, but whose report is still to come.
 */
function circumstancesOfFailure(
  facts: OrderFacts,
  { status: paymentStatus, refunds = [] }: ProviderPayment,
  origin: Origin,
): Pick<FactData['failedRefund'], 'atMs' | 'known' | 'isEarly'> {
  const recorded = facts.captures.flatMap((capture) =>
    refundsOf(facts, capture).map(({ id }) => ({ id, ms: beganMs(facts, capture, id) })),
  )
  const reported = refunds.map(({ id, createdAt }) => ({
    id,
    ms: createdAt?.getTime() ?? timeOf(origin) ?? 0,
  }))
  const knownRefunds = [...recorded, ...reported]
  const newestMs = Math.max(0, ...knownRefunds.map(({ ms }) => ms).filter(Number.isFinite))

  // A webhook has the time of the failure, but a fetch does not. Suppose that a fetch of the whole payment lists
  // refunds from 10:00 and 10:30. A refund that is not in that list must have begun after 10:30, so 10:30 will do.
  // Only a report of the whole payment has its status.
  const listsAllRefunds = origin.isFetched && paymentStatus !== undefined
  return {
    atMs: listsAllRefunds ? newestMs : (timeOf(origin) ?? newestMs),
    known: [...new Set(knownRefunds.map(({ id }) => id))],
    ...(facts.fulfillment === undefined && { isEarly: true }),
  }
}

/** Records a succeeded refund, or keeps it as an `earlyRefund` until its payment arrives. */
function addRefund(facts: OrderFacts, reference: string, data: FactData['earlyRefund']): void {
  const captured = facts.payment(data)
  if (captured === undefined) return facts.add('earlyRefund', reference, data)

  // A shop can refund more than was paid, as for return postage. The ledger's amount is capped by what is left.
  const earlierAmounts = facts
    .all('refund', data)
    .map((each) => (each.reversed ? 0n : (each.amount ?? 0n)))
  const notYetRefunded = captured.amount - sum(earlierAmounts)
  const amount = money(least(BigInt(data.amount), notYetRefunded), data.currency)

  // The ledger adds up the refunds that name a payment. If an older release recorded this payment twice, under
  // two sources, that sum could count a refund twice, so the refund names no payment.
  facts.add('refund', reference, data, {
    amount,
    payment: facts.hasCopies ? undefined : data.payment,
  })
}

/**
 * The unique reference under which a refund is stored. It is the refund's id, unless a refund of another payment
 * has that id too. It then gets a suffix, repeatedly if that is taken as well.
 */
function refundReference(facts: OrderFacts, key: PaymentKey, id: string): string {
  const hasThisId = ({ reference }: { readonly reference: string }): boolean => reference === id
  const isUsedInOrder = [...facts.all('refund'), ...facts.all('earlyRefund')].some(hasThisId)
  const isUsedByThisPayment = (): boolean =>
    [...facts.all('refund', key), ...facts.all('earlyRefund', key)].some(hasThisId)
  const isTaken = isUsedInOrder && !isUsedByThisPayment()
  return isTaken ? refundReference(facts, key, id + refundSuffix(key)) : id
}
