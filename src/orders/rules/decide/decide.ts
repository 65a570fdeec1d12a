/** Decides one event about an order, from its facts and its locked row. Pure. */
import { PermanentError } from '../../../base/core/errors.ts'
import { formatMoney } from '../../../base/core/money.ts'
import { NotYet, type RetryInput } from '../../../engine/workflow/define/built-in.ts'
import { maxKeyBytes } from '../../../engine/workflow/fold/checked-text.ts'
import {
  fulfill,
  skip,
  type Decision,
  type PaymentClaim,
} from '../../../engine/workflow/decision.ts'
import { withExtras } from '../../../engine/workflow/define/extras.ts'
import type { LedgerPayment } from '../../../engine/workflow/order.ts'
import type { DecideInput } from '../../../engine/workflow/workflow.ts'
import { heldPhrases } from '../held-reasons.ts'
import { advanceRequests } from '../requests/advance.ts'
import { isApprovedAgain, requestAutomatically, wantedRequest } from '../requests/automatic.ts'
import { requestFindings } from '../requests/findings.ts'
import { noHistory } from '../requests/history.ts'
import { hasReturns, type Command, type Report } from '../route/read-report.ts'
import {
  addEarlierFulfillment,
  isEarlierReturn,
  refusePart,
  skipEarlier,
} from './earlier-payments.ts'
import { recordExclusions } from './exclusions.ts'
import type { FactData, Snapshot } from '../facts/fact-data.ts'
import { numbered, OrderFacts, statusOf } from '../facts/order-facts.ts'
import { aboutOf } from '../hooks/hold.ts'
import type { RowContext } from '../rows/lock-rows.ts'
import { tagKey } from '../options/options.ts'
import { recordNotLost } from '../facts/lost-periods.ts'
import { recordPayment } from '../facts/record-payment.ts'
import type { AppRow } from '../rows/app-rows.ts'
import {
  flawOf,
  hashOf,
  holdOn,
  isExternal,
  isHoldOutdated,
  isPaidAndCovered,
  isShipped,
  moneyKinds,
  problemsOf,
  snapshotOf,
  standingOf,
  stateOf,
  totalOf,
  wasShipped,
  dueOf,
} from './state.ts'
import { refusalOf, stateDifference } from './row-difference.ts'
import { isOutdated } from './changes-without-event.ts'
import { saleToFetch, withSaleFetch } from '../sales/for-fulfill.ts'
import { lateDoubt } from '../sales/doubts.ts'
import { unopened } from '../sales/events.ts'
import { isFree, missedHook } from '../sales/row.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { withoutDismissed } from './dismissals.ts'
import { recordIfLate, recordIfLowered } from './after-fulfillment.ts'
import { awaitCheckout, followHandDelivery } from './by-hand.ts'
import { sum } from '../facts/amounts.ts'
import { awaitsRow, endsUnmarked, wasMarked } from './unmarked-row.ts'
import { unmarkedRow } from '../finding-kinds.ts'

export interface OrderInput extends DecideInput {
  /** Undefined in memory, where there are no rows. */
  readonly context?: RowContext
  readonly retry?: RetryInput
  /** The order's facts, with those that its sale has just added. */
  readonly facts?: OrderFacts
}

const noRow: RowContext = {
  row: undefined,
  requests: [],
  history: noHistory,
  sourceId: 0,
  twins: [],
  startedMs: 0,
  ageMs: Infinity,
  isAwaited: false,
  isFollowed: false,
  isBatch: false,
  lostPeriods: [],
  holds: [],
  wasBlocked: false,
  wasDismissed: false,
  keptPayments: [],
  dismissals: [],
}

export function decideOrder(input: OrderInput, report: Report, setup: OrdersSetup): Decision {
  const { rowWaitMs } = setup
  const { autoCapture = false, acceptPaidRows = false } = setup.options
  const { event, order, context = noRow } = input
  const { row, sourceId, ageMs, lostPeriods } = context
  const { payment, command, isFetched, account } = report
  const facts =
    input.facts ??
    new OrderFacts(
      input.payments as readonly LedgerPayment[],
      input.effects,
      input.context?.sameSources,
    )
  const hadPayments = facts.payments.length > 0
  const isEarlier = row && payment && isEarlierReturn(facts, context, payment)
  const refusal = isEarlier && refusePart(row, payment)
  if (refusal) return refusal
  if (!isEarlier && !hadPayments && command === undefined && facts.last('sale') === undefined) {
    if (isFromBefore(input, report, facts)) return skipEarlier(context, payment)
    if (row === undefined && ageMs < rowWaitMs)
      throw new NotYet(
        `waits for the row of order ${order.id}`,
        Math.min(250 + ageMs / 2, 10_000, rowWaitMs - ageMs),
      )
  }
  const origin = { event, sourceId, isFetched, account, lostPeriods }
  const captured = payment === null ? undefined : recordPayment(facts, payment, origin)
  if (captured !== undefined) recordIfLate(facts, row, { source: sourceId, payment: captured.id })
  if (isEarlier) addEarlierFulfillment(facts, row, payment)
  if (command?.notLost !== undefined) recordNotLost(facts, command.notLost)
  advanceRequests(facts, report, context, event.receivedAt.getTime(), autoCapture)
  followHandDelivery(facts, context, command?.action)
  if (command !== undefined) applyCommand(facts, command, row, report.items)

  const wasPaused = (hadPayments || isFree(facts)) && order.state === 'processing'
  const hasNews = captured !== undefined || facts.added.length > 0 || command?.action === 'restore'
  const isRetry = command?.retries === true || isApprovedAgain(facts, report, origin)
  const isAccepted = acceptPaidRows && row !== undefined && isPaidAndCovered(facts, row)
  const isReviewed =
    (command !== undefined || isRetry) &&
    (isOutdated(facts, row) ||
      isAccepted ||
      (autoCapture && wantedRequest(facts, row, isRetry) !== null))
  if (!hasNews && !wasPaused && !isReviewed) return nothingNew(facts, report, sourceId)
  recordIfLowered(facts, row)
  if (isHoldOutdated(facts, row))
    facts.append('hold', { reason: holdOn(facts, row), rowHash: row.hash })
  if (row && isShipped(facts, row) && isPaidAndCovered(facts, row)) addFulfillment(facts, row)
  if (isAccepted) addFulfillment(facts, row, { isShipped: true })
  if (context.wasBlocked && row?.state === 'paid' && facts.fulfillment === undefined)
    facts.append('hold', { reason: blockedReason, rowHash: row.hash })
  const isDue = facts.fulfillment === undefined && stateOf(facts, row) === 'paid'
  // A refund that overtook its payment is decided right after this commit, and must find nothing shipped.
  const isBehind = wasPaused ? context.isFollowed : context.isAwaited
  const isOvertaken = isDue && (isBehind || input.retry?.isReturned === true)
  const missing =
    isDue && !isOvertaken && !report.hasSale ? saleToFetch(setup, order.id, facts, row) : undefined
  if (missing && !hasNews && facts.lastChange?.awaitsSale)
    return withSaleFetch(nothingNew(facts, report, sourceId), input, facts, missing)
  const isPaused = isOvertaken || missing !== undefined
  const isTried = isDue && !isPaused && row !== undefined
  if (isTried) fulfillOrHold(facts, row, context, report)
  if (autoCapture && !isPaused) requestAutomatically(facts, row, isRetry)
  const decision = change(input, facts, {
    captured,
    hasNews:
      isTried ||
      missedHook(facts, row) ||
      wasMarked(facts, row) ||
      captured !== undefined ||
      facts.added.some(({ type }) => !report.isForeign && !untold.includes(type)),
    isPaused,
    awaitsSale: missing !== undefined,
    action: command?.action,
  })
  return missing ? withSaleFetch(decision, input, facts, missing) : decision
}

const blockedReason = `${heldPhrases.rowPaid}, probably by fulfill through another connection after it timed out: if so, choose keep, and run its queries on db`

/** Facts that do not run `changed` by themselves. */
const untold: readonly string[] = [
  'pendingRefund',
  'refundOperation',
  'canceledRefund',
  'reinstatement',
  'reversal',
  'replacement',
  'expiry',
  'unrefundable',
  'release',
  'hold',
  'lowered',
  'request',
  'requestPlan',
  'requestReceipt',
  'requestOverdue',
]

function fulfillOrHold(facts: OrderFacts, row: AppRow, context: RowContext, report: Report): void {
  const held = context.holds.find((note) => note.hook === 'fulfill' && note.rowHash === row.hash)
  const hold = held ? { reason: held.reason, rowHash: row.hash } : lateDoubt(facts, row, context)
  if (hold !== undefined) return facts.append('hold', hold)
  awaitCheckout(facts, context, report)
  addFulfillment(facts, row, report.items)
}

interface Change {
  readonly captured: PaymentClaim | undefined
  readonly hasNews: boolean
  readonly isPaused: boolean
  readonly awaitsSale: boolean
  readonly action: Command['action'] | undefined
}

function change(
  { order, payments, context }: OrderInput,
  facts: OrderFacts,
  { captured, hasNews, isPaused, awaitsSale, action }: Change,
): Decision {
  const row = context?.row
  const snapshot = { ...snapshotOf(facts, row), ...(isPaused && { state: 'processing' as const }) }
  const problems = problemsOf(facts, row)
  const flags = withoutDismissed(problems, facts, context?.dismissals ?? [])
  // The app can do nothing about an opened payment page, or a refund whose payment has not arrived.
  const isNotable =
    facts.payments.length > 0 ||
    isFree(facts) ||
    facts.added.some(({ type }) => type === 'requestEnd') ||
    facts.added.some(({ type, data }) => type === 'attempt' && data?.['status'] !== 'open')
  const isHookDue =
    !isPaused &&
    !isExternal(facts, row) &&
    ((hasNews && isNotable) || snapshot.state !== order.state)
  const hook = hookOf(facts, context, snapshot, { isHookDue, action })
  const hadRow = row !== undefined && facts.last('sale') !== undefined
  const sameSources = context?.sameSources
  const marks = {
    ...(sameSources && { sameSources }),
    ...(awaitsSale && { awaitsSale }),
    ...(hadRow && { hadRow }),
  }
  facts.append('change', { ...snapshot, problems: hashOf(problems), ...hook, ...marks })
  const refusal = hook.refused ? refusalOf(facts)?.reason : undefined
  const isFulfilling = facts.added.some(({ type, reversal }) => type === 'fulfillment' && !reversal)
  const pause = awaitsSale
    ? 'its sale is fetched first'
    : 'earlier events about the payment are decided first'
  const why = isPaused ? pause : (problems[0]?.figures?.['reason'] ?? refusal)
  if (refusal !== undefined) flags.push({ kind: 'row_differs', figures: { reason: refusal } })
  else if (hook.awaitsRow && snapshot.state === 'paid')
    flags.push({ kind: 'row_differs', figures: { reason: unmarkedRow } })
  const requests = requestFindings(facts, row, context?.history)
  const subject = row?.subject ?? ''
  const decision: Decision = {
    kind: isFulfilling ? 'fulfill' : 'move',
    to: snapshot.state,
    payment: captured,
    effects: facts.added,
    subject: subject !== '' && Buffer.byteLength(subject) <= maxKeyBytes ? subject : undefined,
    reason: `${formatMoney(statusOf(order.id, snapshot).kept)} is kept${why ? `, and ${why}` : ''}`,
    evidence: row && { row_state: row.state, row_total: row.total, row_currency: row.currency },
  }
  const settles =
    payments.length === 0 && !isFree(facts)
      ? []
      : moneyKinds.filter((kind) => !flags.some((flag) => flag.kind === kind))
  return withExtras(decision, {
    flags: [...flags, ...requests.flags],
    settles: [
      ...settles,
      ...requests.settles,
      ...(!refusal && endsUnmarked(facts, row) ? ['row_differs'] : []),
    ],
    source: 'app',
  })
}

/** Whether `changed` runs, and what it is told beyond the facts. */
function hookOf(
  facts: OrderFacts,
  { row, holds, isBatch }: RowContext = noRow,
  snapshot: Snapshot,
  { isHookDue, action }: Pick<Change, 'action'> & { readonly isHookDue: boolean },
): Omit<FactData['change'], keyof Snapshot | 'problems'> {
  const isRestore = action === 'restore'
  const waits = isHookDue && !isRestore && awaitsRow(facts, row, snapshot.state)
  const isDue = row !== undefined && (isHookDue || isRestore) && !waits
  const refusal = holds.find((note) => note.hook === 'changed' && note.about === aboutOf(snapshot))
  const endsRefusal = isRestore && refusalOf(facts) !== undefined
  // A repair has no clock. A pending refund explains a closed row only if the finding may be about a hold.
  const nowMs = endsRefusal ? 0 : Infinity
  // `restoring` has the hook overwrite the row, which would reopen one that was shipped or canceled.
  const isRestoring = isRestore && stateDifference(facts, row, snapshot.state, nowMs) !== null
  return {
    runsHook: isDue && refusal === undefined,
    ...(waits && { awaitsRow: true }),
    ...(isBatch && { standing: standingOf(facts, row) }),
    ...(isDue && refusal !== undefined && { refused: refusal.reason }),
    ...(endsRefusal && { refused: null }),
    ...(isRestoring && { restoring: true }),
  }
}

function applyCommand(
  facts: OrderFacts,
  { action, refund }: Command,
  row: AppRow | undefined,
  items: Report['items'],
): void {
  if (refund !== undefined) facts.append('refundRequest', refund)
  if (action !== 'accept') return
  const flaw = row === undefined ? 'orders.rows has no row with this id' : flawOf(row)
  if (row === undefined || flaw !== null) throw new PermanentError(`${flaw}: correct that first`)
  const kept = facts.captures.filter((each) => each.kept > each.leaving)
  if (kept.length === 0 && !isFree(facts))
    throw new PermanentError(
      'no payment is left to accept: each is refunded, being refunded or lost',
    )
  // Accepting ends the hold. It does not say that the buyer meant to pay twice.
  const own = kept.filter(({ currency }) => currency === row.currency)
  const isTwice = kept.some(
    (each) =>
      !own.includes(each) && kept.some((other) => other !== each && other.amount === each.amount),
  )
  const excess = (isTwice || sum(own.map((each) => each.kept)) > dueOf(facts, row)) && {
    leavesExcess: true as const,
  }
  for (const { source, payment } of kept)
    if (facts.all('acceptance', { source, payment }).length === 0)
      facts.append('acceptance', { source, payment, ...excess })
  const sale = kept.length === 0 ? facts.last('sale') : undefined
  if (sale) facts.append('acceptance', { source: sale.source, payment: row.id })
  addFulfillment(facts, row, items)
}

function addFulfillment(
  facts: OrderFacts,
  row: AppRow,
  more?: Partial<FactData['fulfillment']>,
): void {
  if (facts.fulfillment !== undefined) return
  recordExclusions(facts, row, facts.captures)
  const snapshot = snapshotOf(facts, row)
  const state = snapshot.state === 'disputed' ? 'disputed' : 'paid'
  facts.add('fulfillment', '', {
    ...snapshot,
    state,
    fulfilled: true,
    total: String(totalOf(row)),
    rowHash: row.hash,
    ...(wasShipped(facts, row) && { isShipped: true }),
    ...more,
  })
}

/** Naming a recorded effect makes the engine absorb the event. */
function nothingNew(facts: OrderFacts, { payment }: Report, source: number): Decision {
  if (payment === null) return skip('the row still leads to the same decision')
  const key = { source, payment: payment.id }
  const recorded = facts.payment(key)
  const { id, amount } = payment
  const absorbed = fulfill({
    effects: [{ type: 'change', reference: numbered(facts.all('change').length) }],
  })
  if (recorded !== undefined && amount !== undefined) {
    // The engine would record the payment again under a second source.
    const decision = facts.hasSameSources ? absorbed : fulfill({ payment: { id, money: amount } })
    if (formatMoney(recorded) === formatMoney(amount)) return decision
    const figures = { payment: id, recorded: formatMoney(recorded), named: formatMoney(amount) }
    return withExtras(decision, { flags: [{ kind: 'amount_differs', figures }] })
  }
  if (facts.lastChange === undefined) return unopened('it reports nothing that counts yet')
  return absorbed
}

/** Whether the app's previous handler has dealt with the payment. A new payment for a settled row is held instead. */
function isFromBefore(
  { event, context }: OrderInput,
  { payment, isFetched }: Report,
  facts: OrderFacts,
): boolean {
  if (context === undefined || payment === null || context.row?.state === 'open') return false
  const { row, startedMs } = context
  const isTagged = payment.metadata?.[tagKey] !== undefined
  const arrival = isTagged && !isFetched ? event.receivedAt : null
  // An old refund proves that its payment is old too. A new one proves nothing.
  const isNewReturn = hasReturns(payment) && (event.occurredAt?.getTime() ?? Infinity) > startedMs
  const paidAt = payment.paidAt ?? (isNewReturn ? null : (event.occurredAt ?? arrival))
  const earlierByMs = paidAt === null ? 0 : startedMs - paidAt.getTime()
  if (earlierByMs < 0) return false
  // Providers give whole seconds, so a smaller difference proves nothing.
  if (earlierByMs >= 1000) return isExternal(facts, row) || (!isTagged && row?.state !== 'paid')
  return isExternal(facts, row) && (!isTagged || row?.wasPaidEarlier === true)
}
