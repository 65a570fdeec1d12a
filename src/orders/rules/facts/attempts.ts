/**
 * Works out where an order's payments stand before they are paid. Pure.
 *
 * Each report about such a payment is stored as an `attempt` fact. There are three kinds of payment:
 *
 * - An *authorization* reserves money on a card until the seller captures or releases it. Its attempt has the
 *   status `processing` and an `authorized` amount.
 * - A *debit*, as from a bank account, is `processing` without that amount. It succeeds or fails by itself.
 * - An *approval* is a PayPal buyer's consent to pay. It reserves nothing.
 *
 * On Stripe, a payment keeps one id throughout. On PayPal, each step gets a new id, and a `replacement` fact
 * links it to the old one. For example, the PayPal order O1 is replaced by the authorization A1 of 100. That is
 * captured in two parts, C1 of 30 and C2 of 70, each of which is `processing` until it is paid:
 *
 * | Stage            | Can still be captured (`authorizations`) | Is reserved and not paid (`reservations`) |
 * | ---------------- | ---------------------------------------- | ----------------------------------------- |
 * | A1 is authorized | 100                                      | 100                                       |
 * | C1 is processing | 70                                       | 100                                       |
 * | C1 is paid       | 70                                       | 70                                        |
 * | C2 is processing | none                                     | 70                                        |
 * | C2 is paid       | none                                     | none                                      |
 *
 * PayPal can also *renew* A1. The new authorization A2 then replaces O1 too, and stands for the same money.
 */
import { largestOrZero, sum } from './amounts.ts'
import type { FactData, PaymentKey } from './fact-data.ts'
import { isSame, type OrderFacts } from './order-facts.ts'
import type { OrderPaymentStatus } from '../options/options.ts'

type Attempt = FactData['attempt']

/** Money that a payment still reserves. */
export interface Authorization extends PaymentKey {
  readonly amount: bigint
  readonly currency: string
}

/** A capture of a part of an authorization, under an id of its own, like C1. */
type PartialCapture = Omit<Authorization, 'currency'>

/** The buyer has agreed to pay, and the seller must capture. It reserves nothing. */
export interface Approval extends PaymentKey {
  readonly approvedMs: number
  /** Null unless a capture request can take it. */
  readonly amount: bigint | null
  readonly currency: string
}

/** A payment that has ended this one by replacing it, such as its capture. C1 alone does not end A1. */
export function replacedBy(facts: OrderFacts, key: PaymentKey): PaymentKey | undefined {
  return endingReplacements(facts, key)[0]
}

/** The attempts that are processing: the authorizations, debits and captures that have not ended. */
export function underWay(facts: OrderFacts): Attempt[] {
  return attemptsThatCanSucceed(facts).filter(
    (each) => each.status === 'processing' && !replacedBy(facts, each),
  )
}

/** The payments that are under way, and are not authorizations. */
export function debits(facts: OrderFacts): PaymentKey[] {
  const reserved = authorizations(facts)
  return underWay(facts).filter((each) => !reserved.some((one) => isSame(one, each)))
}

/** The authorizations that can still be captured, oldest first. Each has the amount that it still offers. */
export function authorizations(facts: OrderFacts): Authorization[] {
  return authorizationsAmong(underWay(facts)).map((each) => ({
    ...each,
    amount: largestOrZero([each.amount - capturedInTotal(facts, each)]),
  }))
}

/** The sum of an authorization's partial captures, whether they have its id or their own. */
export function capturedInTotal(facts: OrderFacts, key: PaymentKey): bigint {
  return capturedPart(facts, key) + sumOfCaptures(partialCapturesOf(facts, key))
}

/**
 * What was captured under the authorization's own id, as on Stripe. That part becomes a payment of the order
 * only when the authorization ends.
 */
export function capturedPart(facts: OrderFacts, key: PaymentKey): bigint {
  return largestOrZero(facts.all('attempt', key).map(({ data }) => BigInt(data.captured ?? 0)))
}

/** Whether a newer authorization stands for the same money. */
export function isRenewed(facts: OrderFacts, key: PaymentKey): boolean {
  return !isSame(renewalsOf(facts, key).at(-1) ?? key, key)
}

/** All authorizations that stand for the same money as this one, oldest first: A1 and A2, for either of them. */
function renewalsOf(facts: OrderFacts, key: PaymentKey): PaymentKey[] {
  // A1 and A2 are related only through O1, which both have replaced.
  const [, ...replacedPayments] = facts.lineage(key)
  const attemptsOfSiblings = replacedPayments
    .flatMap((replaced) => facts.all('replacement', replaced))
    .flatMap(({ data }) => facts.all('attempt', { ...key, payment: data.by }))
  const unpaidAuthorizations = attemptsOfSiblings
    .flatMap(({ data }) => (data.authorized && !facts.payment(data) ? data : []))
    .sort((a, b) => createdMsOf(a) - createdMsOf(b))

  // Any other payment, such as a capture, has no renewals and stands alone.
  const isAmongThem = unpaidAuthorizations.some((each) => isSame(each, key))
  return isAmongThem ? byPayment(unpaidAuthorizations).map(([first]) => first) : [key]
}

function createdMsOf({ createdMs, madeMs }: Attempt): number {
  return createdMs ?? madeMs ?? 0
}

/** The stored links from this payment or its renewals to their replacements, including partial captures. */
function replacementFacts(facts: OrderFacts, key: PaymentKey): FactData['replacement'][] {
  return renewalsOf(facts, key).flatMap((each) =>
    facts.all('replacement', each).map(({ data }) => data),
  )
}

/** The authorization's partial captures that have not failed. Their `replacement` facts have the amount in `part`. */
function partialCapturesOf(facts: OrderFacts, key: PaymentKey): PartialCapture[] {
  return replacementFacts(facts, key)
    .flatMap(({ source, by, part }) => (part ? { source, payment: by, amount: BigInt(part) } : []))
    .filter((each) => facts.all('attempt', each).every(({ data }) => data.status !== 'failed'))
}

function sumOfCaptures(captures: readonly PartialCapture[]): bigint {
  return sum(captures.map(({ amount }) => amount))
}

/** Whether the payment, or a renewal of it, was canceled. */
function isCanceled(facts: OrderFacts, key: PaymentKey): boolean {
  return renewalsOf(facts, key).some((each) =>
    facts.all('attempt', each).some(({ data }) => data.canceled),
  )
}

/**
 * The authorized money that is not recorded as a payment yet.
 *
 * This differs from `authorizations` while a capture is processing. If all of A1 is being captured, nothing more
 * can be captured, but its 100 are still reserved. Without them, the order would look underpaid meanwhile.
 */
export function reservations(facts: OrderFacts): Authorization[] {
  const processing = underWay(facts)
  const isProcessing = (key: PaymentKey): boolean => processing.some((each) => isSame(each, key))
  const paidCapturesOf = (key: PaymentKey): PartialCapture[] =>
    partialCapturesOf(facts, key).filter((each) => facts.payment(each))

  const stillReserves = (authorization: PaymentKey): boolean => {
    const endingCaptures = endingReplacements(facts, authorization)
    const isOpen = endingCaptures.length === 0
    if (isOpen) return true

    // After its end, it reserves money only while its unpaid captures are processing, like C2.
    const unpaidCaptures = endingCaptures.filter(
      (each) => !paidCapturesOf(authorization).some((paid) => isSame(paid, each)),
    )
    return unpaidCaptures.length > 0 && unpaidCaptures.every(isProcessing)
  }

  const reserving = authorizationsAmong(attemptsThatCanSucceed(facts).filter(stillReserves))
  return reserving.map((each) => ({
    ...each,
    amount: largestOrZero([each.amount - sumOfCaptures(paidCapturesOf(each))]),
  }))
}

/** The approvals that are neither captured nor withdrawn, oldest first. */
export function approvals(facts: OrderFacts): Approval[] {
  const open = attemptsThatCanSucceed(facts).filter(
    (each) => each.approved && !replacedBy(facts, each),
  )
  return byPayment(open).map((reports) => {
    const { source, payment, capturable, currency } =
      reports.find((each) => each.capturable !== undefined) ?? reports[0]
    return {
      source,
      payment,
      approvedMs: Math.min(...reports.map(({ madeMs = 0 }) => madeMs)),
      amount: capturable === undefined ? null : BigInt(capturable),
      // XXX is the ISO code for no currency.
      currency: currency ?? 'XXX',
    }
  })
}

/** Whether the payment was authorized first, under its own id or one that it replaces. */
export function wasAuthorized(facts: OrderFacts, key: PaymentKey): boolean {
  return facts
    .lineage(key)
    .some((each) => facts.all('attempt', each).some(({ data }) => data.authorized !== undefined))
}

/** The status that `orders.get` shows for one payment. */
export function paymentStatus(facts: OrderFacts, key: PaymentKey): OrderPaymentStatus {
  // `facts.payment` finds only a captured payment.
  if (facts.payment(key) !== undefined) return 'paid'
  const running = underWay(facts).filter((each) => isSame(each, key))
  if (running.length > 0)
    return running.some(({ authorized }) => authorized !== undefined) ? 'authorized' : 'processing'
  const reports = facts.all('attempt', key).map(({ data }) => data)
  if (isCanceled(facts, key)) return 'canceled'
  return reports.some(({ status }) => status === 'failed') ? 'failed' : 'open'
}

/**
 * The payments that have ended this one by replacing it. After C1 there are none, because A1 still offers 70.
 * After C2, they are C1 and C2.
 */
function endingReplacements(facts: OrderFacts, key: PaymentKey): PaymentKey[] {
  const replacements = replacementFacts(facts, key)
  const hasOnlyPartialCaptures = replacements.every(({ part }) => part)
  const hasUncapturedRest = (): boolean =>
    facts
      .all('attempt', key)
      .some(({ data }) => BigInt(data.authorized ?? 0) > capturedInTotal(facts, key))
  if (hasOnlyPartialCaptures && hasUncapturedRest()) return []
  return replacements.map(({ source, by }) => ({ source, payment: by }))
}

/**
 * The attempts that can still succeed. A declined card ends only its own attempt, because the buyer can try
 * another card for the same payment. A capture, cancellation or renewal ends every attempt of the payment.
 */
function attemptsThatCanSucceed(facts: OrderFacts): Attempt[] {
  const isPaid = (report: Attempt): boolean => facts.payment(report) !== undefined
  const hasFailed = (report: Attempt): boolean =>
    facts
      .all('attempt', report)
      .some(({ data }) => data.status === 'failed' && data.attempt === report.attempt)
  return facts
    .all('attempt')
    .map(({ data }) => data)
    .filter(
      (each) =>
        !isPaid(each) && !hasFailed(each) && !isCanceled(facts, each) && !isRenewed(facts, each),
    )
}

/** One authorization for each payment. Its amount can only be raised, so the largest reported one is the newest. */
function authorizationsAmong(attempts: readonly Attempt[]): Authorization[] {
  return byPayment(attempts.filter(({ authorized }) => authorized !== undefined)).map((reports) => {
    const [{ source, payment, currency = 'XXX' }] = reports
    const amount = largestOrZero(reports.map(({ authorized = '0' }) => BigInt(authorized)))
    return { source, payment, amount, currency }
  })
}

/** Groups the attempts by their payment. */
function byPayment(attempts: readonly Attempt[]): [Attempt, ...Attempt[]][] {
  const grouped = Map.groupBy(attempts, ({ source, payment }) => `${source} ${payment}`)
  return [...grouped.values()] as [Attempt, ...Attempt[]][]
}
