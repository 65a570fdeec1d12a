/**
 * Records the reports about a payment that is not captured yet, as `attempt` facts. `attempts.ts` reads them.
 *
 * One payment can have several attempts, as when a card is declined and the buyer tries another. An
 * *authorization* is an attempt that reserves money on a card: it is `processing`, with an `authorized` amount.
 */
import type { FactData, PaymentKey, Sighting } from './fact-data.ts'
import type { OrderFacts } from './order-facts.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { sightingOf, timeOf, type Origin } from './report-origin.ts'

/** How long a fetch can take from reading the payment to being stored. */
const slowFetchMs = 60_000

/** Records a report about a payment that is not captured: it is open, authorized, processing or has failed. */
export function recordAttempt(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  origin: Origin,
): void {
  // `approved` is a PayPal buyer's consent to pay, and `capturable` is its amount.
  const { status, attempt = payment.id, authorized, approved, capturable, canceled } = payment
  if (status === undefined || status === 'paid') return
  const { account, isFetched } = origin
  // The time of an authorization's creation tells which of its renewals is the newest.
  const created = authorized && payment.createdAt && { createdMs: payment.createdAt.getTime() }

  // An attempt gets a time only once the buyer has agreed to pay. An open payment page has none.
  const hasBuyerAgreed = status === 'processing' || approved === true
  addAttempt(
    facts,
    {
      ...key,
      attempt,
      status,
      ...(authorized && { authorized: String(authorized.amount), currency: authorized.currency }),
      ...(payment.captured && { captured: String(payment.captured.amount) }),
      ...(approved && { approved }),
      ...(capturable && { capturable: String(capturable.amount), currency: capturable.currency }),
      ...(canceled && { canceled }),
    },
    hasBuyerAgreed
      ? { ...sightingOf(origin, undefined), ...created }
      : { ...(account !== undefined && { account }) },
  )

  // If a fetch shows that nothing is processing, the earlier attempts have failed, although no webhook said so.
  if (!isFetched || status === 'processing') return
  for (const { data } of facts.all('attempt', key)) {
    // A fresh authorization is spared, because a slow fetch may have read the payment just before it.
    const ageMs = (timeOf(origin) ?? 0) - (data.madeMs ?? 0)
    const isFreshAuthorization = data.authorized && ageMs < slowFetchMs
    if (data.status === 'processing' && !isFreshAuthorization)
      addAttempt(facts, { ...key, attempt: data.attempt, status: 'failed' })
  }
}

/**
 * Records that a captured payment was authorized first, if the capture's report has overtaken the
 * authorization's. An app may ship on an authorization, so this explains an order that it marked as paid before
 * the capture.
 */
export function recordMissedAuthorization(
  facts: OrderFacts,
  key: PaymentKey,
  { authorized }: ProviderPayment,
): void {
  if (authorized === undefined || facts.all('attempt', key).some(({ data }) => data.authorized))
    return
  addAttempt(facts, {
    ...key,
    attempt: key.payment,
    status: 'processing',
    authorized: String(authorized.amount),
    currency: authorized.currency,
  })
}

/**
 * Adds the attempt, unless a recorded one has the same value in each member of `report`. The `sighting` (where and
 * when it was made) is stored with it, but not compared, because each repetition of a report has another time.
 */
function addAttempt(facts: OrderFacts, report: FactData['attempt'], sighting: Sighting = {}): void {
  const members = Object.keys(report) as (keyof typeof report)[]
  const isKnown = facts
    .all('attempt', report)
    .some(({ data }) => members.every((member) => data[member] === report[member]))
  if (!isKnown) facts.append('attempt', { ...report, ...sighting })
}
