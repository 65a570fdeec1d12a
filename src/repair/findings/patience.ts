/** Runs a transaction again while it cannot be: the order is in other hands, or the database was not there. */
import { deadlines } from '../../core/deadlines.ts'
import { HookledgerError } from '../../core/errors.ts'
import { OrderHeld } from '../../ledger/lock-orders.ts'
import { classify, sqlstateOf } from '../../postgres/sqlstate.ts'
import { retry } from '../../runtime/retry.ts'
import { MalformedRecord, RecordsError } from '../../workflow/records.ts'

/**
 * Runs until it has ended otherwise than by something that passes.
 *
 * @throws HookledgerError HKL_REPAIR_CHANGED when somebody else never let go of the order
 */
export async function patiently<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await retry(run, { when: isPassing, forMs: deadlines.lockedOrder, maxPauseMs: 200 })
  } catch (error) {
    if (!(error instanceof OrderHeld)) throw error
    throw new HookledgerError(
      'HKL_REPAIR_CHANGED',
      `order ${error.orderId} is locked by another transaction, so nothing was applied: try again`,
    )
  }
}

function isPassing(error: unknown): boolean {
  if (error instanceof OrderHeld) return true
  if (error instanceof HookledgerError)
    return error.code === 'HKL_LEDGER_CLAIM_LOST' || error.code === 'HKL_TRANSACTION_UNKNOWN'
  const verdict = classify(error)
  return verdict === 'retry' || verdict === 'reconnect' || sqlstateOf(error) === '55P03'
}

/** So many in a row that could not be asked about. */
const mostUnanswered = 3

/**
 * Works through many findings, and goes on after the failure of a single one. It ends early where the provider
 * does not answer any more: each of them would wait in vain.
 *
 * @throws what is no failure of a single finding
 */
export async function eachWhileAnswered<T>(
  items: readonly T[],
  signal: AbortSignal | undefined,
  work: (item: T) => Promise<void>,
): Promise<void> {
  let unanswered = 0
  for (const item of items) {
    signal?.throwIfAborted()
    if (unanswered >= mostUnanswered) break
    try {
      await work(item)
      unanswered = 0
    } catch (error) {
      if (!(error instanceof HookledgerError)) throw error
      unanswered = isUnanswered(error) ? unanswered + 1 : 0
    }
  }
}

/** A refusal or a malformed record is an answer. Otherwise one disconnected account would block all the others. */
function isUnanswered({ code, cause }: HookledgerError): boolean {
  const isRefused = cause instanceof RecordsError && cause.trouble === 'refused'
  return code === 'HKL_RECONCILE_UNAVAILABLE' && !isRefused && !(cause instanceof MalformedRecord)
}
