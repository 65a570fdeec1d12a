/**
 * What passes by itself ends no pass: a lock in somebody's hands, a connection that is lost. A process that
 * was stopped in the middle of a transaction keeps its locks for as long as the server lets it do nothing.
 */
import { classify, sqlstateOf } from '../postgres/sqlstate.ts'
import { retry, retryPause } from '../runtime/retry.ts'

/** For so long, in milliseconds: longer than the server leaves a transaction alone that does nothing. */
export const patienceMs = 30_000
const longestPauseMs = 500

/** Runs `step` again while it fails for what passes. It must be safe to run it twice. */
export async function retryTransient<T>(step: () => Promise<T>): Promise<T> {
  return retry(step, { when: isPassing, forMs: patienceMs, maxPauseMs: longestPauseMs })
}

/** Between two tries. */
export async function pause(tries: number): Promise<void> {
  await retryPause(tries, longestPauseMs)
}

/** Whether the same can be done by trying again: a lock, a lost connection, a COMMIT of unknown outcome. */
export function isPassing(error: unknown): boolean {
  if (sqlstateOf(error) !== undefined)
    return ['retry', 'reconnect', 'unknown'].includes(classify(error))
  // A DOMException is the reason of an abort signal, and its message may mention a timeout.
  if (!(error instanceof Error) || error instanceof DOMException) return false
  const code = 'code' in error && typeof error.code === 'string' ? error.code : ''
  return (
    /^(?:HKL_TRANSACTION_UNKNOWN|HKL_LEDGER_CLAIM_LOST|E[A-Z]+)$/.test(code) ||
    /connection|timeout/i.test(error.message)
  )
}
