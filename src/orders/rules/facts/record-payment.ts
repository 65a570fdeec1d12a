/**
 * Turns a provider's report about one payment into facts of its order, at the start of each decision. It does no
 * I/O, and only adds to the order's `facts` in memory.
 *
 * A report is either a webhook, which may be late and show only one refund, or a fetch, which shows the payment
 * as it is now. Reports repeat and arrive in any order, so each step adds only what the facts lack.
 */
import type { PaymentClaim } from '../../../engine/workflow/decision.ts'
import type { PaymentKey, Sighting } from './fact-data.ts'
import { endsOfLostPeriodsAfter, isRecovering } from './lost-periods.ts'
import type { OrderFacts } from './order-facts.ts'
import { recordAttempt, recordMissedAuthorization } from './record-attempts.ts'
import { recordDisputes, restoreReversals } from './record-disputes.ts'
import { recordLimits } from './record-limits.ts'
import { recordRefunds } from './record-refunds.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { requestsFor, requestsOf } from '../requests/facts.ts'
import { sightingOf, timeOf, type Origin } from './report-origin.ts'

/** Returns the payment if this report is the first to show it as captured, so that the ledger records its money. */
export function recordPayment(
  facts: OrderFacts,
  payment: ProviderPayment,
  origin: Origin,
): PaymentClaim | undefined {
  const { id, amount, replaces = [] } = payment
  const { sourceId: source } = origin
  const key = { source, payment: id }

  // 1. Record the capture, with where and when it was made (its *sighting*). Only a captured payment has an amount.
  const wasCaptured = facts.payment(key) !== undefined
  const isNewCapture = amount !== undefined && amount.amount > 0n && !wasCaptured
  if (isNewCapture) {
    facts.payments.push({ id, sourceId: source, ...amount, applied: true })
    const sighting = sightingOf(origin, payment.paidAt)
    facts.append('captured', {
      ...key,
      ...sighting,
      ...doubtedTimesOfSuccess(facts, key, sighting, origin),
    })
  }

  // 2. Record what precedes a capture, such as an authorization or a declined card. Once the payment is captured,
  //    only an authorization that is reported late is still of interest.
  if (!wasCaptured && !isNewCapture) recordAttempt(facts, key, payment, origin)
  else if (facts.fulfillment === undefined) recordMissedAuthorization(facts, key, payment)

  // 3. Link the payment to those that it replaces. On PayPal, a capture has another id than its authorization.
  //    `part` is set if it took only some of the authorized money, and the rest is still reserved.
  const part = payment.part && { part: String(payment.part.amount) }
  for (const replacedId of replaces.filter((each) => each !== id)) {
    const replaced = { source, payment: replacedId }
    const knownLinks = facts.all('replacement', replaced).filter(({ data }) => data.by === id)
    // Release 0.5.0 stored no links, and a repeated report must not change an order that it has fulfilled.
    const mayAddFirstLink = (): boolean => !wasCaptured || facts.fulfillment === undefined
    // A capture that was recorded as partial gets a second link when it is reported as final.
    const hasBecomeFinal = (): boolean => !part && knownLinks.every(({ data }) => data.part)

    const addsLink = knownLinks.length === 0 ? mayAddFirstLink() : hasBecomeFinal()
    if (addsLink) facts.append('replacement', { ...replaced, by: id, ...part })
  }

  // 4. Record the authorization's expiry and other limits, and the money that has gone back or come back.
  recordLimits(facts, key, payment, timeOf(origin))
  recordRefunds(facts, key, payment, origin)
  recordDisputes(facts, key, payment, origin)
  restoreReversals(facts, key)
  return isNewCapture ? { id, money: amount } : undefined
}

/**
 * Marks a slow payment that may have succeeded in a *lost period*, so that its order is not fulfilled twice.
 * Such a period is the time between a backup and the failure after which the database was restored from it.
 *
 * For example, a bank debit begins on Monday and succeeds on Thursday, and a restore loses Thursday's
 * fulfillment. The provider still dates the payment to Monday. So this finds the earliest time at which it can
 * have succeeded, and doubts every lost period since then.
 */
function doubtedTimesOfSuccess(
  facts: OrderFacts,
  key: PaymentKey,
  { madeMs = 0 }: Sighting,
  { event, isFetched, lostPeriods = [] }: Origin,
): Sighting {
  const underWay = facts.all('attempt', key).filter(({ data }) => data.status === 'processing')
  if (underWay.length === 0 || facts.fulfillment !== undefined) return {}

  // The success is taken to come after all of these times. Zero stands for one that is unknown.
  const webhookMs = isFetched ? 0 : (event.occurredAt?.getTime() ?? 0)
  const attemptTimes = underWay.map(({ data }) => data.madeMs ?? 0)
  // Until the lost events are recovered, a request may repeat a capture that the restore has lost, so it proves nothing.
  const captureRequestTimes = isRecovering(lostPeriods) ? [] : timesOfCaptureRequests(facts, key)
  const earliestMs = Math.max(madeMs, webhookMs, ...attemptTimes, ...captureRequestTimes)

  const doubtedTimes = endsOfLostPeriodsAfter(lostPeriods, earliestMs)
  return doubtedTimes.length > 0 ? { doubtedTimes } : {}
}

/** When a capture of this payment was asked for. The payment was then still waiting for it, unless the request failed. */
function timesOfCaptureRequests(facts: OrderFacts, key: PaymentKey): number[] {
  return requestsFor(requestsOf(facts), 'capture', key)
    .filter(({ status }) => status !== 'failed')
    .map(({ receivedMs = 0 }) => receivedMs)
}
