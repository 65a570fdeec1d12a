/**
 * The option `autoCapture`: decides which authorizations to capture or release, without a request of the app.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * For example, an order of 70 with an authorization of 100 gets a capture of 70. With two authorizations of 40,
 * the first is captured whole, and the next decision captures 30 of the second. If the app closes the order,
 * both are released.
 *
 * The *row* is the app's own record of the order, with its total and state. An *approval* is a PayPal buyer's
 * consent to pay. It is captured like an authorization, but only whole, and its capture can be declined.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import { authorizations, debits, type Authorization } from '../facts/attempts.ts'
import type { Report } from '../route/read-report.ts'
import { sum } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import type { Origin } from '../facts/report-origin.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { balanceOf, flawOf, holdOn, isExternal, isShipped } from '../decide/state.ts'
import { isPending, ownKeyPrefix, requestsFor, requestsOf, type Request } from './facts.ts'
import { addPlan, capturable, covers, isApproval } from './plan.ts'

/** Why an automatic capture was not sent. It is planned again from the new row. */
export const rowChanged = 'the row changed before the capture was sent'

/** Another reason for not sending it. */
export const canceledFirst = 'a cancellation was requested before the capture was sent'

/** The buyer's return to the shop may retry a declined capture, so one who keeps reloading needs a limit. */
const mostCaptures = 20

interface Wanted {
  readonly kind: 'capture' | 'cancel'
  readonly targets: readonly Authorization[]
}

/**
 * The capture or cancellation to request now, or null.
 *
 * @param isRetry allows another capture of a payment whose capture was refused
 */
export function wantedRequest(
  facts: OrderFacts,
  row: AppRow | undefined,
  isRetry = false,
): Wanted | null {
  // 1. Do nothing if the row is missing, invalid or was paid outside Hookledger, or while a capture is under way.
  if (row === undefined || flawOf(row) !== null || isExternal(facts, row)) return null
  const requests = requestsOf(facts)
  const isCapturing = requests.some((each) => isPending(each) && each.kind === 'capture')
  if (isCapturing) return null

  // 2. If the order needs no more money, release its authorizations.
  const due = balanceOf(facts, row)
  const needsNoMoney = row.state === 'closed' || (facts.fulfillment !== undefined && due === 0n)
  if (needsNoMoney) {
    const targets = authorizations(facts).filter((each) => !hasCancellation(requests, each))
    return targets.length === 0 ? null : { kind: 'cancel', targets }
  }

  // 3. Let the app's own requests choose their payments first.
  if (requests.some((each) => blocksCapture(facts, each))) return null

  // 4. Capture only if money is due, and that amount is certain. An order that the app has already shipped on
  //    its authorization still awaits the money.
  const awaitsMoney = row.state === 'open' || isShipped(facts, row)
  if (!awaitsMoney || due === 0n || isDueUncertain(facts, row)) return null

  // 5. Find what can be captured, and prefer one payment that covers all that is due.
  const offers = capturable(facts, row).filter(
    (each) =>
      each.currency === row.currency &&
      !hasCancellation(requests, each) &&
      !isWithdrawnApproval(facts, requests, each) &&
      mayTryCapture(requestsFor(requests, 'capture', each), isRetry),
  )
  const sufficient = offers.findLast((each) => covers(facts, each, due))
  if (sufficient !== undefined)
    return { kind: 'capture', targets: [{ ...sufficient, amount: due }] }

  // 6. Otherwise capture the oldest authorization, if all of them together are enough. Later decisions capture
  //    the others. An approval is left out, because a decline would leave the order partly paid.
  const parts = offers.filter((each) => each.amount > 0n && !isApproval(facts, each))
  const offeredInTotal = sum(parts.map(({ amount }) => amount))
  return offeredInTotal < due ? null : { kind: 'capture', targets: parts.slice(0, 1) }
}

/** An authorization that has had a cancellation, by the app or automatically, is not captured or released again. */
function hasCancellation(requests: readonly Request[], authorization: Authorization): boolean {
  return requestsFor(requests, 'cancel', authorization).length > 0
}

/** A request that has no payment chosen yet (no `plan`) goes first, because it may take the same authorization. */
function blocksCapture(facts: OrderFacts, request: Request): boolean {
  if (!isPending(request) || request.plan) return false
  // A refund of an order without money is itself waiting for this capture.
  const isWaitingForCapture = request.kind === 'refund' && keepsNothing(facts)
  return !isWaitingForCapture
}

/** An approval cannot be released at the provider. It counts as withdrawn if a cancellation was requested after it. */
function isWithdrawnApproval(
  facts: OrderFacts,
  requests: readonly Request[],
  offer: Authorization,
): boolean {
  if (!isApproval(facts, offer)) return false
  const approvedMs = facts.madeMs(offer) ?? Infinity
  return requests.some(({ kind, receivedMs = 0 }) => kind === 'cancel' && receivedMs >= approvedMs)
}

/** Without `isRetry`, a payment is tried again only if each earlier capture was dropped because the row changed. */
function mayTryCapture(earlierCaptures: readonly Request[], isRetry: boolean): boolean {
  if (earlierCaptures.length >= mostCaptures) return false
  return isRetry || earlierCaptures.every(({ reason }) => reason === rowChanged)
}

/** Whether the order has no captured payment, or all of its money has gone back. */
export function keepsNothing(facts: OrderFacts): boolean {
  return facts.captures.every(({ kept }) => kept === 0n)
}

/**
 * Whether this webhook justifies retrying a refused capture. It must report an approval, and either that is
 * newer than the first one, or the capture was refused because the buyer had not approved yet.
 */
export function isApprovedAgain(
  facts: OrderFacts,
  { payment }: Report,
  { event, sourceId, isFetched }: Origin,
): boolean {
  if (payment?.approved !== true || isFetched) return false
  const key = { source: sourceId, payment: payment.id }
  const refusal = requestsFor(requestsOf(facts), 'capture', key).at(-1)?.reason
  const isNewerApproval = (event.occurredAt?.getTime() ?? 0) > (facts.madeMs(key) ?? Infinity)
  if (refusal == null) return false
  // The phrase also matches PayPal's own code, ORDER_NOT_APPROVED.
  return isNewerApproval || refusal.toLowerCase().includes(phrases.notApproved)
}

/** Records the request that `wantedRequest` chooses, and its plan, from which the outbox calls the provider. */
export function requestAutomatically(
  facts: OrderFacts,
  row: AppRow | undefined,
  isRetry: boolean,
): void {
  const wanted = wantedRequest(facts, row, isRetry)
  if (wanted === null) return
  const { kind, targets } = wanted
  const key = `${ownKeyPrefix}${kind}:${facts.all('request').length + 1}`
  facts.append('request', { name: key, kind, amount: null, payment: null, origin: 'auto' })
  // A capture is sent only while the row still has this hash, because its total may change meanwhile.
  addPlan(facts, { key, kind }, targets, kind === 'capture' && row ? { rowHash: row.hash } : {})
}

/** Whether the amount that is due may still change. */
function isDueUncertain(facts: OrderFacts, row: AppRow): boolean {
  // A bank debit is under way.
  if (debits(facts).length > 0) return true
  if (facts.fulfillment !== undefined) return false

  // Before the fulfillment, the order may be on hold, or may be losing money to a refund or a dispute.
  return (
    holdOn(facts, row) !== null ||
    facts.captures.some(({ leaving, pending, isDisputed }) => leaving + pending > 0n || isDisputed)
  )
}
