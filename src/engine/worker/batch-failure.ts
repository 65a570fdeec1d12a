/** Classifies the errors of a batch and of its events. */
import { eventCodeIn } from '../../base/core/codes-in-text.ts'
import { carriedCode, codeOfSqlstate, type FailureCode } from '../../base/core/failure-codes.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import { isLockWait, isMarkedAsBusy, isMarkedAsOwn } from '../../base/postgres/busy-lock.ts'
import { isRefusedCommit } from '../../base/postgres/connection/held-connection.ts'
import { HookledgerError, isPermanent, RetryAfter } from '../../base/core/errors.ts'
import { backoffMs } from '../../base/core/backoff.ts'
import type { Limits } from '../../base/core/limits.ts'
import { classify, describeDatabaseError, sqlstateOf } from '../../base/postgres/sqlstate.ts'
import { CaughtSqlError } from '../../base/transaction/db/caught-sql-error.ts'
import { NotYet } from '../workflow/define/built-in.ts'

/** The SQL or function of one known event failed, so the others can continue without it. */
export class EventFailure extends Error {
  readonly key: bigint
  /** The name of the user function that failed, if one did. */
  readonly hook: string | undefined
  /** The effect whose function it is. */
  effect: { readonly type: string; readonly reference: string } | undefined

  constructor(key: bigint, cause: unknown, hook?: string) {
    super('one event of the batch failed', { cause })
    this.name = 'EventFailure'
    this.key = key
    this.hook = hook
  }
}

/** A concurrent write has changed what the batch read, so it must decide again. */
export class BatchOutdated extends Error {
  constructor() {
    super('the ledger changed under the batch')
    this.name = 'BatchOutdated'
  }
}

/** What to do with a failed batch. After any lock timeout, it first runs without the events that open orders. */
export type BatchRemedy =
  | 'without_event'
  | 'decide_again'
  | 'without_new_orders'
  | 'run_again'
  | 'split'
  | 'give_up'

/** Judges the failure of a batch. */
export function remedyOf(error: unknown): BatchRemedy {
  // Not the event's fault: it yields as it does to a locked order, without using an attempt.
  if (error instanceof EventFailure && isMarkedAsBusy(error.cause) && isMarkedAsOwn(error.cause))
    return 'without_new_orders'
  if (error instanceof EventFailure) return 'without_event'
  if (error instanceof BatchOutdated) return 'decide_again'
  if (error instanceof HookledgerError) {
    if (error.code === 'HKL_LEDGER_CLAIM_LOST') return 'decide_again'
    if (error.code === 'HKL_TRANSACTION_UNKNOWN') return 'run_again'
    return 'give_up'
  }
  if (isFailureAtCommit(error)) return 'split'
  if (sqlstateOf(error) === '55P03' || (isRefusedCommit(error) && isLockWait(error)))
    return 'without_new_orders'
  const failure = classify(error)
  if (failure === 'retry' || failure === 'unknown' || failure === 'reconnect') return 'run_again'
  return failure === 'poison' ? 'split' : 'give_up'
}

/**
 * Whether a deferred trigger or constraint has refused what an event wrote. Its code then says nothing about the
 * installation: a trigger that lacks a right fails only the events that reach it.
 */
function isFailureAtCommit(error: unknown): boolean {
  const isCrowding = ['40001', '53300', '57P03'].includes(sqlstateOf(error) ?? '')
  return isRefusedCommit(error) && !isLockWait(error) && !isCrowding
}

/** What becomes of an event whose own function or SQL failed. */
type Verdict =
  | {
      readonly dead: true
      readonly reason: string
      /** Only an operator may retry it, because a redelivery brings the same input. */
      readonly poison?: true
      /** Set if it has only run out of attempts. */
      readonly lastError?: string
      /** Whether slow retries follow. */
      readonly isRetried?: boolean
    }
  | {
      readonly dead: false
      readonly delayMs: number
      readonly error: string
      readonly isWait?: true
    }

export type EventVerdict = Verdict & { readonly errorCode: FailureCode }

type RetryLimits = Pick<Limits, 'maxAttempts' | 'firstRetryMs' | 'maxRetryMs' | 'slowRetryMs'>

/** Judges the failure of one event, given how often it failed before. `isApps` is true if one of the app's functions threw. */
export function judgeEventFailure(
  thrown: unknown,
  failures: number,
  limits: RetryLimits,
  isApps: boolean = false,
): EventVerdict {
  const { errorCode, ...failure } = readable(thrown)
  return { ...verdictOn(failure, failures, limits, isApps), errorCode }
}

function verdictOn(
  { error, message }: Omit<Failure, 'errorCode'>,
  failures: number,
  limits: RetryLimits,
  isApps: boolean,
): Verdict {
  if (error instanceof NotYet)
    return { dead: false, delayMs: error.delayMs, error: message, isWait: true }
  if (isPermanent(error)) return { dead: true, reason: message }
  // The app's next migration or deploy may accept the same input. Only its triggers and constraints are deferred.
  if (!isApps && !isRefusedCommit(error) && isHopeless(error))
    return { dead: true, reason: message, poison: true }
  // An adapter may come from another copy of the package, as after a hot reload.
  if (
    error instanceof Error &&
    error.name === 'HookledgerError' &&
    !(error as HookledgerError).retryable
  )
    return { dead: true, reason: message }
  if (failures + 1 >= limits.maxAttempts)
    return {
      dead: true,
      reason: `failed ${failures + 1} ${phrases.lastError} ${message}`,
      lastError: message,
      isRetried: limits.slowRetryMs > 0,
    }
  const options = { firstMs: limits.firstRetryMs, maxMs: limits.maxRetryMs }
  return {
    dead: false,
    delayMs:
      requestedDelay(error, limits.maxRetryMs) ?? backoffMs(failures + 1, Math.random(), options),
    error: message,
  }
}

const lockWaits = {
  '55P03': "the handler ran out of time after waiting for another transaction's lock",
  '40P01': 'the handler was in a deadlock with another transaction',
  '40001': "the handler's commit conflicted with another transaction",
} as const

/** A handler's transaction on the option `client` has had to give way to another transaction. */
export class LockWait extends Error {
  /** PostgreSQL's code, by which `status` names the cause. */
  readonly code: keyof typeof lockWaits

  constructor(code: LockWait['code'], cause: unknown) {
    super(lockWaits[code], { cause })
    this.code = code
  }
}

/** The longest pause after a lock timeout. An event that is old when it first meets a lock waits no longer either. */
const maxLockPauseMs = 30_000

/**
 * If an event's own connection has waited for a lock, until a timeout or a deadlock, its function has done nothing
 * wrong. So it uses no attempt, and the pause grows with the event's age instead. Returns undefined for any other error.
 */
export function judgeLockWait(
  thrown: unknown,
  ageMs: number,
  { firstRetryMs, maxRetryMs }: Pick<Limits, 'firstRetryMs' | 'maxRetryMs'>,
):
  | { readonly delayMs: number; readonly error: string; readonly errorCode: FailureCode }
  | undefined {
  const { error, message, errorCode } = readable(thrown)
  const original = error instanceof CaughtSqlError ? error.cause : error
  const hasWaited = isMarkedAsOwn(original) && isLockWait(original)
  if (!hasWaited && !(error instanceof LockWait)) return undefined
  const firstMs = Math.max(firstRetryMs, Math.min(ageMs / 4, maxLockPauseMs))
  const delayMs = backoffMs(1, Math.random(), { firstMs, maxMs: maxRetryMs })
  return { delayMs, error: message, errorCode }
}

interface Failure {
  readonly error: unknown
  readonly message: string
  readonly errorCode: FailureCode
}

/** Even reading a thrown value can throw, and that must not fail the batch. */
function readable(thrown: unknown): Failure {
  try {
    isPermanent(thrown)
    const message = describe(thrown)
    return { error: thrown, message, errorCode: codeOf(thrown) ?? eventCodeIn(message) }
  } catch {
    return { error: null, message: 'an unreadable error was thrown', errorCode: 'unknown' }
  }
}

/** Undefined for an error that says nothing but its message, as the app's own do. */
function codeOf(error: unknown): FailureCode | undefined {
  const code = carriedCode(error) ?? codeOfSqlstate(sqlstateOf(error))
  if (code !== undefined) return code
  if (error instanceof NotYet) return 'wait'
  // With a message of its own, `RetryAfter` reports a failure.
  const isPlain = error instanceof RetryAfter && error.message === new RetryAfter(0).message
  return isPlain ? 'postponed' : undefined
}

/** The delay of a valid `RetryAfter`, or null. */
function requestedDelay(error: unknown, maxMs: number): number | null {
  if (!(error instanceof RetryAfter) || !Number.isFinite(error.delayMs)) return null
  return Math.min(Math.max(error.delayMs, 0), maxMs)
}

/** Whether the same input can never be written. Another transaction may still resolve a key conflict, or a check on a balance. */
function isHopeless(error: unknown): boolean {
  const state = sqlstateOf(error)
  if (state === undefined) return false
  return classify(error) === 'poison' && !['23503', '23505', '23514', '23P01'].includes(state)
}

/** The text to store. It omits a database error's details, which may quote values. */
function describe(error: unknown): string {
  if (sqlstateOf(error) !== undefined && !(error instanceof CaughtSqlError))
    return describeDatabaseError(error)
  if (error instanceof Error)
    return clean(`${error.name === 'Error' ? '' : `${error.name}: `}${error.message}`)
  return 'a value that is not an error was thrown'
}

function clean(text: string): string {
  const flat = text
    .toWellFormed()
    .replace(/[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]+/g, ' ')
    .trim()
  return flat === '' ? 'an error without a message' : flat.slice(0, 500)
}

/** A lookup has failed and needs a fix. Its events wait, and the rest of the batch runs again. */
export class LookupFailure extends Error {
  readonly keys: readonly bigint[]
  readonly wait: NotYet

  constructor(keys: readonly bigint[], wait: NotYet) {
    super(wait.message)
    this.keys = keys
    this.wait = wait
  }
}

/** A lock timeout, too many connections and a starting server are never the fault of an event. */
const crowded: ReadonlySet<string> = new Set(['55P03', '53300', '57P03'])

/** Whether an error that outlasts all reruns may come from one event, such as a trigger that fails at COMMIT. */
export function mayBeOneEvent(error: unknown): boolean {
  const state = sqlstateOf(error)
  const isRefusal = state !== undefined && !crowded.has(state) && classify(error) === 'retry'
  // These come from a bug, never from a connection.
  const isFault = error instanceof TypeError || error instanceof RangeError
  return isRefusal || isFault || isFailureAtCommit(error)
}
