/** What a destination's contract means for its operations: recorded with each, and shown to people. */
import type { Destination, DestinationContract } from './destination.ts'

/** `once` where the destination honors an id, else `at_least_once`. */
export type OperationPromise = 'once' | 'at_least_once'

/** The promise that holds for operations of a destination. */
export function promiseOf({ contract }: Destination): OperationPromise {
  return contract.idempotency === 'key' ? 'once' : 'at_least_once'
}

/**
 * The margin in force. A call that begins at the end of the window must reach the destination while it
 * still knows the key, so a declared margin below the lease is raised to it. A short retention keeps half
 * of its time for retries, as long as the other half covers one call.
 */
export function marginMsOf({
  marginMs,
  leaseMs,
  callMs,
  retentionMs,
}: DestinationContract): number {
  return Math.max(marginMs, callMs, Math.min(leaseMs, Math.floor(retentionMs / 2)))
}

/**
 * How long after the first call the same key and bytes may be sent again, in milliseconds: the retention
 * less its margin, 0 where no id is honored.
 */
export function windowMsOf(contract: DestinationContract): number {
  if (contract.idempotency === 'none') return 0
  return Math.max(0, contract.retentionMs - marginMsOf(contract))
}

const positive = [
  'callMs',
  'leaseMs',
  'concurrency',
  'maxAttempts',
  'firstRetryMs',
  'maxRetryMs',
  'breakerFailures',
  'breakerMs',
] as const

/** What is wrong with a contract, in one line that names it; null where nothing is. */
export function contractProblem(contract: DestinationContract): string | null {
  if (typeof contract !== 'object' || contract === null) return 'it declares no contract'
  for (const name of positive) {
    const value = contract[name]
    if (!Number.isSafeInteger(value) || value < 1) return `${name} must be a positive integer`
  }
  for (const name of ['retentionMs', 'marginMs'] as const) {
    const value = contract[name]
    if (!Number.isSafeInteger(value) || value < 0) return `${name} must be 0 or a positive integer`
  }
  const rate = contract.ratePerSecond
  if (rate !== null && !(Number.isFinite(rate) && rate > 0))
    return 'ratePerSecond must be a positive number, or null for no rate limit'
  if (contract.leaseMs < contract.callMs * 1.2)
    return 'leaseMs must be at least 1.2 times callMs: a call begins some time after its lease, and must end before it'
  if (contract.idempotency === 'key' && contract.retentionMs <= contract.marginMs)
    return 'retentionMs must be more than marginMs, or no call could be retried'
  return null
}
