/**
 * Turns a provider's report about one payment into facts of its order. It runs at the start of each decision,
 * and `recordPayment` has the steps. Pure.
 *
 * A report is either a webhook, which may be late and show only one refund, or a fetch, which shows the payment
 * as it is now. Reports repeat and arrive in any order, so each step adds only what the facts lack.
 *
 * A *lost period* is the time between a backup and the failure after which the database was restored from it.
 */
import { money } from '../../../base/core/money.ts'
import type { PaymentClaim } from '../../../engine/workflow/decision.ts'
import type { EventMeta } from '../../../engine/workflow/events/event.ts'
import { least, sum } from './amounts.ts'
import type { FactData, PaymentKey, Sighting } from './fact-data.ts'
import { endsOfLostPeriodsAfter } from './lost-periods.ts'
import { refundId, refundSuffix, type OrderFacts } from './order-facts.ts'
import { isRelease, recordIfRelease, recordLimits } from './record-limits.ts'
import type { ProviderDispute, ProviderPayment } from '../options/payments.ts'
import { beganMs, hasCause, refundsOf, reportsOf } from './refunds.ts'

/** Where a payment's report came from. */
export interface Origin {
  readonly event: Pick<EventMeta, 'receivedAt' | 'occurredAt'>
  readonly sourceId: number
  /** True for a fetch, and false for a webhook. */
  readonly isFetched: boolean
  /** The connected account that has the payment. Undefined for the source's own account. */
  readonly account?: string | undefined
  /** The start and end of each lost period, in milliseconds. */
  readonly lostPeriods?: readonly (readonly [number, number])[]
}

/** How long a fetch can take from reading the payment to being stored. */
const slowFetchMs = 60_000

/** Returns the payment if this report is the first to show it as captured, so that the ledger records its money. */
export function recordPayment(
  facts: OrderFacts,
  payment: ProviderPayment,
  origin: Origin,
): PaymentClaim | undefined {
  const { id, amount, replaces = [] } = payment
  const { sourceId: source } = origin
  const key = { source, payment: id }

  // 1. Record the capture. Only the report of a captured payment has an amount.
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

  // 2. Record what precedes a capture, such as an authorization or a declined card.
  if (!wasCaptured && !isNewCapture) recordAttempt(facts, key, payment, origin)
  else if (facts.fulfillment === undefined) recordMissedAuthorization(facts, key, payment)

  // 3. Link the payment to those that it replaces. On PayPal, a capture has another id than its authorization.
  //    `part` is set if it took only some of the authorized money, and the rest is still reserved.
  const part = payment.part && { part: String(payment.part.amount) }
  for (const replacedId of replaces.filter((each) => each !== id)) {
    const replaced = { source, payment: replacedId }
    const knownLinks = facts.all('replacement', replaced).filter(({ data }) => data.by === id)
    const addsLink =
      knownLinks.length === 0
        ? // A new link is added, unless both this payment and the fulfillment are already recorded.
          !wasCaptured || facts.fulfillment === undefined
        : // A known link is added again if the capture was partial so far, and is now reported as final.
          !part && knownLinks.every(({ data }) => data.part)
    if (addsLink) facts.append('replacement', { ...replaced, by: id, ...part })
  }

  // 4. Record the authorization's expiry, and the money that has gone back.
  recordLimits(facts, key, payment, timeOf(origin))
  recordRefunds(facts, key, payment, origin)
  recordDisputes(facts, key, payment, origin)
  restoreReversals(facts, key)
  return isNewCapture ? { id, money: amount } : undefined
}

/**
 * When the reported change happened. A fetch does not say, so the time of its receipt stands in. Undefined for
 * the report of an operator's repair, whose time is zero.
 */
function timeOf({ event, isFetched }: Origin): number | undefined {
  return ((isFetched ? null : event.occurredAt) ?? event.receivedAt).getTime() || undefined
}

/** Where and when the payment was made (a *sighting*), and whether that time is in a lost period. */
function sightingOf(origin: Origin, at: Date | undefined): Sighting {
  const { account, lostPeriods = [] } = origin
  const madeMs = at?.getTime() ?? timeOf(origin)
  const isLost = lostPeriods.some(([from, to]) => madeMs && madeMs >= from && madeMs <= to)
  return {
    ...(account !== undefined && { account }),
    ...(madeMs !== undefined && { madeMs }),
    ...(isLost && { isFromLostPeriod: true }),
  }
}

/**
 * Marks a slow payment that may have succeeded in a lost period, so that its order is not fulfilled twice.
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

  // It cannot have succeeded before it was made, before its webhook's time, before its last attempt, or before
  // the request to capture it.
  const earliestMs = Math.max(
    madeMs,
    isFetched ? 0 : (event.occurredAt?.getTime() ?? 0),
    ...underWay.map(({ data }) => data.madeMs ?? 0),
    ...facts
      .all('request')
      .map(({ data }) => (data.kind === 'capture' ? (data.receivedMs ?? 0) : 0)),
  )
  const doubtedTimes = endsOfLostPeriodsAfter(lostPeriods, earliestMs)
  return doubtedTimes.length > 0 ? { doubtedTimes } : {}
}

/** Records a report about a payment that is not captured: it is open, authorized, processing or has failed. */
function recordAttempt(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  origin: Origin,
): void {
  const { status, attempt = payment.id, authorized, approved, capturable, canceled } = payment
  if (status === undefined || status === 'paid') return
  const { account, isFetched } = origin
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
    const isFresh = data.authorized && (timeOf(origin) ?? 0) - (data.madeMs ?? 0) < slowFetchMs
    if (data.status === 'processing' && !isFresh)
      addAttempt(facts, { ...key, attempt: data.attempt, status: 'failed' })
  }
}

/**
 * Records that a captured payment was authorized first, if the capture's report has overtaken the
 * authorization's. An app may ship on an authorization, so this explains an order that it marked as paid before
 * the capture.
 */
function recordMissedAuthorization(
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

/** Adds the attempt, unless a recorded one has the same value in each of its members. */
function addAttempt(facts: OrderFacts, report: FactData['attempt'], sighting: Sighting = {}): void {
  const members = Object.keys(report) as (keyof typeof report)[]
  const isKnown = facts
    .all('attempt', report)
    .some(({ data }) => members.every((member) => data[member] === report[member]))
  if (!isKnown) facts.append('attempt', { ...report, ...sighting })
}

/** Records each reported refund by its status. */
function recordRefunds(
  facts: OrderFacts,
  key: PaymentKey,
  payment: ProviderPayment,
  origin: Origin,
): void {
  const atMs = timeOf(origin)
  for (const refund of payment.refunds ?? []) {
    // 1. Skip the uncaptured rest of an authorization, which some providers report as a refund.
    if (recordIfRelease(facts, key, refund, atMs)) continue
    const { id, amount, status, reversal, operationId } = refund

    // 2. If Hookledger has made the refund, its metadata has the id of that outbox operation. Anyone with access
    //    to the provider can write metadata, so only a UUID is accepted.
    const hasOperationId = operationId !== undefined && /^[\da-f-]{36}$/.test(operationId)
    if (
      hasOperationId &&
      !facts.all('refundOperation', key).some((each) => each.data.refund === id)
    )
      facts.append('refundOperation', { ...key, refund: id, operationId })

    const createdMs = refund.createdAt?.getTime() ?? null
    const data = { ...key, amount: String(amount.amount), currency: amount.currency, createdMs }
    const reference = refundReference(facts, key, id)

    // 3. Note a *reversal*, which is a refund that the provider has made by itself because of a dispute.
    if (reversal && !facts.all('reversal', key).some((each) => each.data.refund === id))
      facts.append('reversal', { ...key, refund: id })

    // 4. Record a failure, and its cause. After `failedRefund`, the buyer is still owed the money. Nothing is
    //    owed if the seller has canceled the refund, or if it was a reversal.
    const isNewFailure = status === 'failed' && facts.failRefund(reference, data)
    if (isNewFailure && !refund.canceled && !reversal)
      facts.append('failedRefund', {
        ...key,
        refund: id,
        currency: data.currency,
        ...circumstancesOfFailure(facts, payment, origin),
      })
    if (
      status === 'failed' &&
      refund.canceled &&
      (isNewFailure || endedWithoutCause(facts, key, id))
    )
      facts.append('canceledRefund', { ...key, refund: id })

    // 5. Record a success, or a pending refund that is not known yet.
    if (status === 'succeeded')
      addRefund(facts, reference, { ...data, ...(atMs !== undefined && { atMs }) })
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
 * or was canceled. A new report can then supply the cause.
 */
function endedWithoutCause(facts: OrderFacts, key: PaymentKey, id: string): boolean {
  return !hasCause(facts, key, id) && reportsOf(facts, key, id).at(-1)?.atMs !== undefined
}

/**
 * When a refund failed, and which refunds existed then. If a refund of 15 fails, only a refund that begins
 * afterwards can make up for it.
 */
function circumstancesOfFailure(
  facts: OrderFacts,
  { status, refunds = [] }: ProviderPayment,
  origin: Origin,
): Pick<FactData['failedRefund'], 'atMs' | 'known' | 'isEarly'> {
  const recorded = facts.captures.flatMap((capture) =>
    refundsOf(facts, capture).map(({ id }) => ({ id, ms: beganMs(facts, capture, id) })),
  )
  const reported = refunds.map(({ id, createdAt }) => ({
    id,
    ms: createdAt?.getTime() ?? timeOf(origin) ?? 0,
  }))
  const all = [...recorded, ...reported]
  const newestMs = Math.max(0, ...all.map(({ ms }) => ms).filter(Number.isFinite))

  return {
    // A fetch of the whole payment, which has a status, does not say when the refund failed. The start of the
    // newest refund stands in, because any refund that the fetch lacks began after that.
    atMs: origin.isFetched && status !== undefined ? newestMs : (timeOf(origin) ?? newestMs),
    known: [...new Set(all.map(({ id }) => id))],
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
  const amount = money(
    least(BigInt(data.amount), captured.amount - sum(earlierAmounts)),
    data.currency,
  )

  // The ledger adds up the refunds that name a payment. If an older release recorded this payment twice, under
  // two sources, that sum could count a refund twice, so the refund names no payment.
  facts.add('refund', reference, data, {
    amount,
    payment: facts.hasCopies ? undefined : data.payment,
  })
}

/**
 * Gives the order its money back after a won dispute. For example, the provider takes a disputed 30 as a refund
 * (a reversal), and credits 30 again when the seller wins. That refund is then marked as failed.
 */
function restoreReversals(facts: OrderFacts, key: PaymentKey): void {
  const won = facts.disputes(key).filter(({ status }) => status === 'won')
  // Earlier decisions have used a part of the credit for other reversals.
  const alreadyRestored = facts.all('reversal', key).flatMap(({ data }) =>
    facts
      .all('refund', key)
      .filter(({ reference, reversed }) => reversed && refundId(key, reference) === data.refund)
      .map((each) => BigInt(each.data.amount)),
  )
  let unusedCredit = sum(won.map(({ restored }) => BigInt(restored ?? 0))) - sum(alreadyRestored)

  for (const { reference, amount, currency } of facts.reversals(key)) {
    if (amount > unusedCredit) continue
    unusedCredit -= amount
    facts.failRefund(reference, { ...key, amount: String(amount), currency })
  }
}

/**
 * The unique reference under which a refund is stored. It is the refund's id, unless a refund of another payment
 * has that id too. It then gets a suffix, repeatedly if that is taken as well.
 */
function refundReference(facts: OrderFacts, key: PaymentKey, id: string): string {
  const isTaken = (about?: PaymentKey): boolean =>
    [...facts.all('refund', about), ...facts.all('earlyRefund', about)].some(
      ({ reference }) => reference === id,
    )
  return isTaken() && !isTaken(key) ? refundReference(facts, key, id + refundSuffix(key)) : id
}

/** Adds a fact for each dispute whose status or sums have changed. Its status is `open`, or a verdict: won or lost. */
function recordDisputes(
  facts: OrderFacts,
  key: PaymentKey,
  { disputes = [] }: ProviderPayment,
  { event, isFetched }: Origin,
): void {
  for (const reported of disputes) {
    const { id: dispute, status } = reported
    recordReinstatement(facts, key, reported)
    const receivedMs = event.receivedAt.getTime()
    const atMs = isFetched ? receivedMs : (event.occurredAt?.getTime() ?? receivedMs)

    // 1. An opening that arrives late must not undo a verdict.
    const known = facts.disputes(key).find((each) => each.dispute === dispute)
    if (known !== undefined && status === 'open') continue

    // 2. Of two verdicts, the later one counts. Providers give whole seconds, and a fetch gives no time. So
    //    within one second, and for a fetch, the order of arrival decides.
    const isOlderVerdict =
      known !== undefined &&
      known.status !== 'open' &&
      (isFetched || Math.abs(atMs - known.atMs) < 1000
        ? receivedMs < known.receivedMs
        : atMs < known.atMs)

    // 3. A report with the recorded status can only add or correct sums. One with another status replaces the
    //    recorded one, unless it is older.
    let data = { ...key, dispute, status, atMs, receivedMs, ...sumsOf(reported) }
    if (known?.status === status) {
      if (known.hasFinalSums) continue
      const [older, newer] = isOlderVerdict ? [data, known] : [known, data]
      // The older report fills in the sums that the newer one leaves null.
      data = { ...data, ...older, ...withoutNulls(newer) }
      if (sumNames.every((each) => data[each] === known[each])) continue
    } else if (isOlderVerdict) continue

    // 4. Record the change under the next number.
    const due = status === 'open' && reported.dueAt && { dueMs: reported.dueAt.getTime() }
    const number = facts.all('dispute').length + 1
    facts.add('dispute', `${dispute}:${number}`, { ...data, ...due, number })
  }
}

/**
 * Records money that the bank has given back after a lost dispute, because the seller had already refunded it.
 * That does not change what the order keeps, so it is a separate fact, which runs no hook.
 */
function recordReinstatement(
  facts: OrderFacts,
  key: PaymentKey,
  { id, status, restored }: ProviderDispute,
): void {
  if (status !== 'lost' || !restored?.amount) return
  if (facts.all('reinstatement', key).some(({ data }) => data.dispute === id)) return
  facts.append('reinstatement', { ...key, dispute: id, amount: String(restored.amount) })
}

const sumNames = ['amount', 'refunded', 'restored'] as const

/** The dispute's sums as strings. What is `restored` after a loss is left to `recordReinstatement`. */
function sumsOf(
  dispute: ProviderDispute,
): Pick<FactData['dispute'], (typeof sumNames)[number] | 'currency'> {
  const currency = (dispute.amount ?? dispute.refunded ?? dispute.restored)?.currency
  return {
    amount: dispute.amount?.amount.toString() ?? null,
    refunded: dispute.refunded?.amount.toString() ?? null,
    restored: dispute.status === 'lost' ? null : (dispute.restored?.amount.toString() ?? null),
    ...(currency !== undefined && { currency }),
  }
}

function withoutNulls<T extends object>(data: T): Partial<T> {
  return Object.fromEntries(
    Object.entries(data).filter(([, value]) => value !== null),
  ) as Partial<T>
}
