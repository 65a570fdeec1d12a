/**
 * It is `fulfill` that marks a row as paid, so a delivery by hand can leave the row open. `changed` does not run on that
 * row, because it could end the access that the owner has given. It runs once the row is paid. Pure.
 */
import type { OrderFacts } from '../facts/order-facts.ts'
import type { OrderState } from '../options/options.ts'
import type { AppRow } from '../rows/app-rows.ts'
import { derivedHash } from '../sales/row.ts'

/** Whether this decision leaves `changed` out. Money that goes back later is reported all the same. */
export function awaitsRow(facts: OrderFacts, row: AppRow | undefined, state: OrderState): boolean {
  if (!facts.fulfillment?.byHand || row?.state !== 'open' || row.hash === derivedHash) return false
  const adds = (...types: string[]): boolean => facts.added.some(({ type }) => types.includes(type))
  return (
    (state === 'paid' || state === 'disputed') &&
    (adds('fulfillment') || !adds('refund', 'dispute'))
  )
}

/** An answer that an earlier release has recorded ran `changed`, and opens no problem. */
export function isUnmarked(facts: OrderFacts, row: AppRow | undefined): boolean {
  return row?.state === 'open' && facts.all('change').some(({ data }) => data.awaitsRow)
}

/** Whether the row has been marked, and `changed` has not run since it was left out. */
export function wasMarked(facts: OrderFacts, row: AppRow | undefined): boolean {
  if (row?.state !== 'paid' || !facts.fulfillment?.byHand) return false
  const last = facts
    .inOrder('change')
    .findLast((each) => each.awaitsRow ?? (each.runsHook || each.refused))
  return last?.awaitsRow === true
}

/** Whether this decision takes back such an answer, which ends its problem. */
export function endsUnmarked(facts: OrderFacts, row: AppRow | undefined): boolean {
  return (
    facts.added.some(({ type, reversal }) => type === 'fulfillment' && reversal) &&
    isUnmarked(facts, row)
  )
}
