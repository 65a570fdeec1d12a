/** An order's state and findings, from its facts and its row. Decisions, reconciliation and repairs share these rules. */
import { fingerprint } from '../../../base/core/fingerprint.ts'
import { formatMoney } from '../../../base/core/money.ts'
import type { Flag } from '../../../engine/workflow/decision.ts'
import { heldPhrases } from '../held-reasons.ts'
import { isPending, requestsFor, requestsOf } from '../requests/facts.ts'
import {
  authorizations,
  capturedPart,
  reservations,
  underWay,
  wasAuthorized,
  type Authorization,
} from '../facts/attempts.ts'
import { whyExcluded } from './exclusions.ts'
import { largestOrZero, least, sum } from '../facts/amounts.ts'
import type { PaymentKey, Snapshot, Standing } from '../facts/fact-data.ts'
import { isSame, type Capture, type OrderFacts } from '../facts/order-facts.ts'
import type { OrderState } from '../options/options.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { anyRow, isFree } from '../sales/row.ts'
import { debtProblems, doubleReturns } from './returns.ts'
import {
  afterReturns,
  keptPlusEarlierRefunds,
  keptOrCompensated,
  paidOffTotal,
  keptAfterOpenRefunds,
} from '../facts/paid-amounts.ts'

/** The findings about an order's money. Decisions open and close them, under the order's lock. */
export const moneyKinds: readonly string[] = [
  'payment_held',
  'payment_without_order',
  'paid_twice',
  'overpaid',
  'reversal_unreturned',
  'credit_unreturned',
  'refund_failed',
]

export const rowStates: readonly (string | null)[] = ['open', 'paid', 'closed', 'external']

/** The first rule that matches wins. An order that is `paid` and has no fulfillment is due for one. */
export function stateOf(facts: OrderFacts, row: AppRow | undefined): OrderState {
  const { captures } = facts
  if (isFree(facts))
    return facts.fulfillment || (row && whyHeld(facts, row) === null) ? 'paid' : 'held'
  if (captures.length === 0) return underWay(facts).length > 0 ? 'processing' : 'unpaid'
  if (captures.every(({ kept }) => kept === 0n))
    return captures.some(({ isLost }) => isLost) ? 'lost' : 'refunded'
  const counted = countedCaptures(facts, row)
  const isPaid = counted.some(({ kept }) => kept > 0n)
  if ((isPaid ? counted : captures).some(({ isDisputed }) => isDisputed)) return 'disputed'
  if (facts.fulfillment !== undefined) return isPaid ? 'paid' : 'held'
  if (row === undefined || whyHeld(facts, row) !== null) return 'held'
  return isCovered(facts, row) ? 'paid' : 'partly_paid'
}

export function snapshotOf(facts: OrderFacts, row: AppRow | undefined): Snapshot {
  const kept = keptCaptures(facts)
  const own = facts.fulfillment?.currency ?? row?.currency
  const shown = kept.find((each) => each.currency === own) ?? kept[0]
  // XXX is the ISO code for no currency.
  const currency =
    shown?.currency ?? (isCurrency(own) ? own : (facts.payments[0]?.currency ?? 'XXX'))
  const fulfilled = facts.fulfillment !== undefined
  return { state: stateOf(facts, row), fulfilled, kept: String(keptIn(kept, currency)), currency }
}

export function standingOf(facts: OrderFacts, row: AppRow | undefined): Standing {
  const isValid = row !== undefined && flawOf(row) === null
  const reason = problemsOf(facts, row)[0]?.figures?.['reason']
  const currency = (isValid ? row.currency : null) ?? snapshotOf(facts, row).currency
  const cancels = requestsOf(facts).filter((each) => each.kind === 'cancel' && isPending(each))
  // An app may ship on this sum, so it leaves out what a cancellation is about to release.
  const isReleased = (key: PaymentKey): boolean =>
    cancels.some(({ plan }) => plan === undefined) || requestsFor(cancels, 'cancel', key).length > 0
  const usable = authorizations(facts).filter(
    (each) => each.currency === currency && !isReleased(each) && !whyExcluded(facts, row, each),
  )
  return {
    total: isValid ? String(totalOf(row)) : null,
    due: String(balanceOf(facts, row)),
    authorized: String(sum(usable.map(({ amount }) => amount))),
    currency,
    reason: typeof reason === 'string' ? reason : null,
  }
}

/** What the buyer has yet to pay, in the row's currency. After the fulfillment, only what the total has grown by. */
export function balanceOf(facts: OrderFacts, row: AppRow | undefined): bigint {
  if (row === undefined || flawOf(row) !== null) return 0n
  const total = totalOf(row) ?? 0n
  const own = countedCaptures(facts, row).filter(({ currency }) => currency === row.currency)
  const paid = facts.fulfillment
    ? largestOrZero([paidOffTotal(facts, own, total), keptOrCompensated(facts, own)])
    : sum(own.map(({ kept }) => kept))
  const parts = usableFor(facts, row, authorizations(facts)).map((each) =>
    capturedPart(facts, each),
  )
  return largestOrZero([total - sum(parts) - paid])
}

/**
 * What is still paid off, if the total has fallen below that and the money has gone back, except as a
 * compensation. Otherwise null.
 */
export function loweredTo(facts: OrderFacts, row: AppRow | undefined): bigint | null {
  const total = totalOf(row)
  if (total === null || row?.currency !== facts.fulfillment?.currency) return null
  const own = countedCaptures(facts, row).filter(({ currency }) => currency === row?.currency)
  const amount = largestOrZero([total, keptOrCompensated(facts, own)])
  return amount < paidOffTotal(facts, own, total) ? amount : null
}

/** Whether the app has marked the row as paid itself, and the captures make up its total. */
export function isPaidAndCovered(facts: OrderFacts, row: AppRow): boolean {
  if (flawOf(row) !== null || row.state !== 'paid' || facts.fulfillment || isExternal(facts, row))
    return false
  // A paid row says that the app has delivered, and not that a sale below its minimum was acceptable.
  if (facts.last('hold')?.rowHash === anyRow && holdOn(facts, row) !== null) return false
  // A refund that overtook the capture does not undo the shipment.
  const own = countedCaptures(facts, row).filter(({ currency }) => currency === row.currency)
  return (
    (own.length > 0 || isFree(facts)) &&
    sum(own.map(({ amount }) => amount)) >= (totalOf(row) ?? 0n)
  )
}

/** Whether the app has marked the row as paid on the strength of an authorization. */
export function isShipped(facts: OrderFacts, row: AppRow): boolean {
  return (
    row.state === 'paid' &&
    facts.fulfillment === undefined &&
    !isExternal(facts, row) &&
    (reservedFor(facts, row) > 0n ||
      countedCaptures(facts, row).some((each) => wasAuthorized(facts, each)))
  )
}

/** The same, or on an authorization that has ended uncaptured. */
export function wasShipped(facts: OrderFacts, row: AppRow): boolean {
  const hadAuthorization = facts
    .all('attempt')
    .some(({ data }) => data.authorized !== undefined && whyExcluded(facts, row, data) === null)
  return (
    isShipped(facts, row) || (row.state === 'paid' && !isExternal(facts, row) && hadAuthorization)
  )
}

/** The reason of the hold that `fulfill` has placed on this row. Closing the row does not end it. */
export function holdOn(facts: OrderFacts, row: AppRow): string | null {
  const hold = facts.fulfillment === undefined ? facts.last('hold') : undefined
  return hold !== undefined && ([row.hash, anyRow].includes(hold.rowHash) || row.state === 'closed')
    ? hold.reason
    : null
}

/** Whether the row differs from the one that the order's hold was recorded for. */
export function isHoldOutdated(facts: OrderFacts, row: AppRow | undefined): row is AppRow {
  const hold = facts.fulfillment === undefined ? facts.last('hold') : undefined
  return row !== undefined && hold?.reason != null && ![row.hash, anyRow].includes(hold.rowHash)
}

/** Whether the row was settled without Hookledger. */
export function isExternal(facts: OrderFacts, row: AppRow | undefined): boolean {
  return (
    facts.fulfillment === undefined && (row?.state === 'external' || row?.wasPaidEarlier === true)
  )
}

/** Null unless it is a whole number of minor units. */
export function totalOf(row: Pick<AppRow, 'total'> | undefined): bigint | null {
  const digits = /^(\d{1,18})(\.0+)?$/.exec(row?.total ?? '')?.[1]
  return digits === undefined ? null : BigInt(digits)
}

/** Why the row cannot be used, or null. */
export function flawOf(row: AppRow): string | null {
  if (row.isAmbiguous) return heldPhrases.severalRows
  if (!rowStates.includes(row.state))
    return `${heldPhrases.badState} ${quoted(row.state)}, not open, paid, closed or external`
  if (totalOf(row) === null)
    return `${heldPhrases.badTotal} ${quoted(row.total)}, not a whole number of minor units`
  return isCurrency(row.currency)
    ? null
    : `${heldPhrases.badCurrency} ${quoted(row.currency)}, not a three-letter code`
}

/** The findings about the order's money. Their wording is evidence: changing it reopens dismissed ones. */
export function problemsOf(facts: OrderFacts, row: AppRow | undefined): Flag[] {
  const unreturned = facts.captures.filter((each) => {
    const disputes = facts.disputes(each)
    const isWon = disputes.length > 0 && disputes.every(({ status }) => status === 'won')
    return isWon && facts.reversals(each).length > 0
  })
  const reason = 'the dispute was won, but the provider does not show its reversal as returned'
  return [
    ...keptProblems(facts, row),
    ...(unreturned.length === 0 ? [] : [problem('reversal_unreturned', unreturned, reason)]),
    ...depositProblems(facts, row),
    ...creditProblems(facts, row),
    ...debtProblems(facts),
    ...doubleReturns(facts),
  ]
}

/** The previous handler may have taken a deposit, and the order would then wait for that money forever. */
function depositProblems(facts: OrderFacts, row: AppRow | undefined): Flag[] {
  const sinceMs = row?.openAtStartMs
  if (sinceMs == null || stateOf(facts, row) !== 'partly_paid') return []
  if (facts.captures.some((each) => (facts.madeMs(each) ?? Infinity) < sinceMs - 1000)) return []
  const reason = `${heldPhrases.earlierDeposit}, and its payments do not cover it: call orders.confirm for each earlier deposit, or choose keep if there was none`
  return [problem('payment_held', keptCaptures(facts), reason)]
}

/** If credit has paid 40 of 49, a refund or lost dispute of the other 9 ends the order, and the buyer may have lost 40. */
function creditProblems(facts: OrderFacts, row: AppRow | undefined): Flag[] {
  const { credit, currency = '' } = facts.last('sale') ?? {}
  if (credit === undefined || !['refunded', 'lost'].includes(stateOf(facts, row))) return []
  const reason = `${formatMoney({ amount: BigInt(credit), currency })} of the sale was paid from credit or outside the provider`
  return [{ kind: 'credit_unreturned', figures: { reason } }]
}

export function keptProblems(facts: OrderFacts, row: AppRow | undefined): Flag[] {
  const kept = keptCaptures(facts)
  if (kept.length === 0 && !isFree(facts)) return []
  if (facts.fulfillment === undefined) {
    if (row === undefined)
      return [problem('payment_without_order', kept, 'orders.rows has no row with this id')]
    const reason = whyHeld(facts, row)
    return reason === null ? [] : [problem('payment_held', kept, reason)]
  }
  const held = heldAfterFulfillment(facts, row)
  const counted = countedCaptures(facts, row).filter(({ kept }) => kept > 0n)
  // Dismissing the finding about a payment that does not count must not hide an excess of those that do.
  const excess = held.some((each) => counted.includes(each))
    ? []
    : excessProblems(facts, row, counted, facts.fulfillment.currency)
  const exclusion = held.map((each) => whyExcluded(facts, row, each)).find(Boolean)
  const reason = exclusion ?? heldPhrases.rowWasClosed
  if (held.length > 0) return [problem('payment_held', held, reason), ...excess]
  return excess.length > 0 ? excess : shortProblems(facts, row, counted)
}

/** Like a first payment, one for a grown total must cover it. What the total grows by after that payment is simply due. */
function shortProblems(
  facts: OrderFacts,
  row: AppRow | undefined,
  kept: readonly Capture[],
): Flag[] {
  const late = facts.last('latePayment')
  const last = late && kept.find((each) => isSame(each, late))
  if (!row || row.installments || !last || facts.all('acceptance', last).length > 0) return []
  const asked = least(totalOf(row) ?? 0n, recordedTotal(late, row))
  const amount = afterReturns(facts, asked, facts.all('latePayment').length)
  if (balanceOf(facts, { ...row, total: String(amount) }) <= reservedFor(facts, row)) return []
  const total = formatMoney({ amount, currency: last.currency })
  return [problem('payment_held', [last], `${heldPhrases.uncovered} the new total of ${total}`)]
}

/** The payments that do not count, and those that found the row closed. */
export function heldAfterFulfillment(facts: OrderFacts, row: AppRow | undefined): Capture[] {
  return keptCaptures(facts).filter(
    (each) =>
      facts.all('acceptance', each).length === 0 &&
      (whyExcluded(facts, row, each) !== null || facts.all('latePayment', each)[0]?.data.isClosed),
  )
}

function excessProblems(
  facts: OrderFacts,
  row: AppRow | undefined,
  kept: readonly Capture[],
  currency: string,
): Flag[] {
  const acceptanceOf = (key: PaymentKey) => facts.all('acceptance', key)[0]?.data
  const open = kept.filter((each) => !acceptanceOf(each) || acceptanceOf(each)?.leavesExcess)
  const amount = dueOf(facts, row)
  const own = countedCaptures(facts, row).filter((each) => each.currency === currency)
  const hasExcess =
    keptPlusEarlierRefunds(facts, own, totalOf(row) ?? 0n) > amount ||
    open.some((each) => each.currency !== currency && (kept.length > 1 || !acceptanceOf(each)))
  if (open.length === 0 || !hasExcess) return []
  const isTwice =
    kept.length > 1 &&
    open.some((each) => acceptanceOf(each) || facts.all('latePayment', each).length > 0)
  const reason = `the total is ${formatMoney({ amount, currency })}`
  return [problem(isTwice ? 'paid_twice' : 'overpaid', kept, reason)]
}

/** What a fulfilled order may keep. A total that falls afterwards, as before a partial refund, is no overpayment. */
export function dueOf(facts: OrderFacts, row: AppRow | undefined): bigint {
  const last = facts.last('latePayment') ?? facts.fulfillment
  return largestOrZero([totalOf(row) ?? 0n, last === undefined ? 0n : recordedTotal(last, row)])
}

function recordedTotal({ total }: { total: string | null }, row: AppRow | undefined): bigint {
  return BigInt(total ?? totalOf(row) ?? 0n)
}

export function hashOf(problems: readonly Flag[]): string {
  return problems.length === 0 ? '' : fingerprint(problems)
}

function whyHeld(facts: OrderFacts, row: AppRow): string | null {
  const flaw = flawOf(row)
  if (flaw !== null) return flaw
  if (isExternal(facts, row)) return heldPhrases.rowSettled
  const hold = holdOn(facts, row)
  if (hold !== null) return hold
  const isAhead = isShipped(facts, row)
  if (row.state !== 'open' && !isAhead)
    return row.state === 'paid' ? heldPhrases.rowPaid : heldPhrases.rowClosed
  const isCapturing = requestsOf(facts).some((each) => each.kind === 'capture' && isPending(each))
  if (isCovered(facts, row, isAhead || isCapturing ? reservedFor(facts, row) : 0n)) return null
  const kept = keptCaptures(facts)
  const exclusion = kept.map((each) => whyExcluded(facts, row, each)).find(Boolean)
  if (exclusion) return exclusion
  const isEnough = keptIn(kept, row.currency ?? '') >= (totalOf(row) ?? 0n)
  if (kept.some(({ leaving, pending }) => leaving > 0n || (pending > 0n && isEnough)))
    return heldPhrases.beingRefunded
  const total = formatMoney({ amount: totalOf(row) ?? 0n, currency: row.currency ?? '' })
  if (kept.some(({ currency }) => currency !== row.currency))
    return `the total of ${total} ${heldPhrases.otherCurrency}`
  return row.installments && !isAhead && !isFree(facts)
    ? null
    : `${heldPhrases.uncovered} the total of ${total}`
}

export function isCovered(facts: OrderFacts, row: AppRow, reserved = 0n): boolean {
  const own = countedCaptures(facts, row).filter(({ currency }) => currency === row.currency)
  const staying = keptAfterOpenRefunds(own)
  return (staying + reserved > 0n || isFree(facts)) && staying + reserved >= (totalOf(row) ?? 0n)
}

export function reservedFor(facts: OrderFacts, row: AppRow): bigint {
  return sum(usableFor(facts, row, reservations(facts)).map(({ amount }) => amount))
}

export function usableFor(
  facts: OrderFacts,
  row: AppRow,
  offers: readonly Authorization[],
): Authorization[] {
  return offers.filter(
    (each) => each.currency === row.currency && whyExcluded(facts, row, each) === null,
  )
}

/** The payments that may pay the order. */
export function countedCaptures(facts: OrderFacts, row: AppRow | undefined): Capture[] {
  return facts.captures.filter((each) => whyExcluded(facts, row, each) === null)
}

function problem(kind: string, captures: readonly Capture[], reason: string): Flag {
  const currencies = [...new Set(captures.map(({ currency }) => currency))].sort()
  const kept = currencies.map((currency) =>
    formatMoney({ amount: keptIn(captures, currency), currency }),
  )
  const payments = captures.map(({ payment }) => payment).sort()
  return { kind, figures: { reason, payments: payments.join(', '), kept: kept.join(' and ') } }
}

function keptCaptures(facts: OrderFacts): Capture[] {
  return facts.captures.filter(({ kept }) => kept > 0n)
}

function keptIn(captures: readonly Capture[], currency: string): bigint {
  return sum(captures.map((each) => (each.currency === currency ? each.kept : 0n)))
}

function isCurrency(code: string | null | undefined): code is string {
  return /^[A-Z]{3}$/.test(code ?? '')
}

export function quoted(value: string | null): string {
  return value === null ? 'null' : JSON.stringify(value.slice(0, 40))
}
