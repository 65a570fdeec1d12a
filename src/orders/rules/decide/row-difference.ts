/** Whether an order's row and its payments disagree about its being paid. Pure. */
import { formatMoney } from '../../../base/core/money.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import type { OrderState } from '../options/options.ts'
import { isPending, requestsOf } from '../requests/facts.ts'
import type { AppRow } from '../rows/app-rows.ts'
import {
  balanceOf,
  countedCaptures,
  heldAfterFulfillment,
  isCovered,
  isExternal,
  isShipped,
  keptProblems,
  quoted,
  reservedFor,
  rowStates,
} from './state.ts'
import { sum } from '../facts/amounts.ts'
import { isUnmarked } from './unmarked-row.ts'
import { unmarkedRow } from '../finding-kinds.ts'

/** After this time, a refund that is still pending no longer explains a closed row. */
const pendingRefundMs = 14 * 86_400_000

/** How the row contradicts the ledger, or null. A row that is gone may have been archived. */
export function rowDifference(
  facts: OrderFacts,
  row: AppRow | undefined,
  nowMs: number,
): string | null {
  const refusal = refusalOf(facts)
  if (refusal?.isNewest === true) return refusal.reason
  const state = facts.lastChange?.state ?? 'unpaid'
  return stateDifference(facts, row, state, nowMs) ?? refusal?.reason ?? countedTwice(facts, row)
}

function countedTwice(facts: OrderFacts, row: AppRow | undefined): string | null {
  if (!facts.hasCopies || row?.state !== 'paid' || facts.last('acceptance')) return null
  return sum(facts.captures.map(({ amount }) => amount)) < BigInt(facts.fulfillment?.total ?? 0)
    ? 'the order was fulfilled because two sources reported one payment, which does not cover its total'
    : null
}

/** The last hold in `changed`, unless `restore` has ended it. */
export function refusalOf(facts: OrderFacts): { reason: string; isNewest: boolean } | undefined {
  const last = facts.all('change').findLast(({ data }) => data.refused !== undefined)?.data
  if (last?.refused == null) return undefined
  const kept = formatMoney({ amount: BigInt(last.kept), currency: last.currency })
  return {
    reason: `changed refused the state ${last.state}, with ${kept} kept: ${last.refused}`,
    isNewest: last === facts.lastChange,
  }
}

/** Null unless only one of the two counts as paid, and nothing explains that. */
export function stateDifference(
  facts: OrderFacts,
  row: AppRow | undefined,
  state: OrderState,
  nowMs: number,
): string | null {
  if (row === undefined || row.state === 'external' || isExternal(facts, row)) return null
  // During a dispute, the row may have either state.
  if (state === 'disputed' || (row.state === 'paid') === (state === 'paid')) return null
  // It is `fulfill` that marks a row as paid, and it has not run.
  if (state === 'paid' && facts.fulfillment?.byHand)
    return isUnmarked(facts, row) ? unmarkedRow : null
  // A held payment already has a finding about the row, unless it belongs to another order.
  const isReported =
    facts.fulfillment === undefined
      ? keptProblems(facts, row).length > 0
      : heldAfterFulfillment(facts, row).some((each) => facts.all('exclusion', each).length === 0)
  if (isReported) return null
  if (row.state === 'closed' && isBeingRefunded(facts, row, nowMs)) return null
  if (row.state === 'open' && facts.fulfillment !== undefined && balanceOf(facts, row) > 0n)
    return null
  if (isShipped(facts, row) && isCovered(facts, row, reservedFor(facts, row))) return null
  return differenceText(row.state, state)
}

export function differenceText(rowState: string | null, state: OrderState): string {
  return `the row is ${rowStates.includes(rowState) ? rowState : quoted(rowState)}, but the order is ${state}`
}

/** An app closes its row when it requests a refund, which can take days. A repair's refund keeps its finding. */
function isBeingRefunded(facts: OrderFacts, row: AppRow, nowMs: number): boolean {
  const requests = requestsOf(facts).filter((each) => each.kind === 'refund' && isPending(each))
  const isOwn = requests.length > 0 && requests.every(({ origin }) => origin !== 'repair')
  const times = [facts.last('pendingRefund'), ...requests].map((each) => each?.receivedMs ?? 0)
  return (
    nowMs - Math.max(...times) < pendingRefundMs &&
    countedCaptures(facts, row).every(({ kept, pending, leaving }) =>
      leaving === 0n ? pending === kept : isOwn && leaving === kept,
    )
  )
}
