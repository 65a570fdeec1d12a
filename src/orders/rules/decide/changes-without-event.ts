/** What reconciliation must notice about an order although no event reports it. Pure. */
import { authorizations, type Authorization } from '../facts/attempts.ts'
import { refundsOf } from '../facts/refunds.ts'
import { sum } from '../facts/amounts.ts'
import type { OrderFacts } from '../facts/order-facts.ts'
import { isPending, requestsOf } from '../requests/facts.ts'
import type { AppRow } from '../rows/app-rows.ts'
import {
  balanceOf,
  hashOf,
  isHoldOutdated,
  isShipped,
  problemsOf,
  stateOf,
  usableFor,
  loweredTo,
} from './state.ts'
import { missedHook } from '../sales/row.ts'
import { wasMarked } from './unmarked-row.ts'

/** A day, and an hour for the pause between two reconciliation runs. */
const warningMs = 25 * 3_600_000

/** Whether the row has changed so that the last decision no longer holds. */
export function isOutdated(facts: OrderFacts, row: AppRow | undefined): boolean {
  const last = facts.lastChange
  if (last === undefined) return false
  if (facts.hasUnjudgedRepeats || loweredTo(facts, row) !== null || wasMarked(facts, row))
    return true
  if (isHoldOutdated(facts, row) || missedHook(facts, row) || hasUnnoticedFailure(facts))
    return true
  return last.state !== stateOf(facts, row) || last.problems !== hashOf(problemsOf(facts, row))
}

/**
 * Whether a refund has failed although its request is `done`. A worker of 0.5.0, as during a rollback, records a
 * refund's failure without failing its request.
 */
function hasUnnoticedFailure(facts: OrderFacts): boolean {
  const done = requestsOf(facts).flatMap(({ key, status }) => (status === 'done' ? key : []))
  return (
    done.length > 0 &&
    facts.captures.some((each) =>
      refundsOf(facts, each).some(
        ({ key, status }) => status === 'failed' && done.includes(key ?? ''),
      ),
    )
  )
}

/** The reason of a `row_differs` finding if a shipped order depends on an authorization that expires soon. */
export function expiryWarning(
  facts: OrderFacts,
  row: AppRow | undefined,
  nowMs: number,
): string | null {
  if (row === undefined || !isShipped(facts, row)) return null
  if (requestsOf(facts).some((each) => each.kind === 'capture' && isPending(each))) return null
  const expiryOf = (key: Authorization): number =>
    Math.max(0, ...facts.all('expiry', key).map(({ data }) => data.expiresMs)) || Infinity
  const open = usableFor(facts, row, authorizations(facts))
  const lasting = open.filter((each) => expiryOf(each) > nowMs + warningMs)
  const expiring = open.find((each) => !lasting.includes(each))
  if (expiring === undefined || sum(lasting.map(({ amount }) => amount)) >= balanceOf(facts, row))
    return null
  return `the row is paid on authorization ${expiring.payment}, which must be captured before ${new Date(expiryOf(expiring)).toISOString()}`
}
