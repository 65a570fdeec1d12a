/**
 * The code that is stored beside the text of an error. Readers branch only on the code, so a message can be reworded.
 * Never rename a code, because it is stored.
 */

export const callFailures = [
  'other_account',
  'other_mode',
  'wrong_server',
  'unauthorized',
  'forbidden',
  'not_found',
  'rate_limit',
  'outage',
  'refused',
  'no_response',
  'threw',
  'unknown',
] as const

/** Why a call to a provider or a destination failed. */
export type CallFailure = (typeof callFailures)[number]

/** The event's body is gone. The provider has deleted the event of a sale or of a return, or retention its payload. */
export const goneFailures = ['gone', 'gone_sale', 'gone_return'] as const

/** A handler is not retried, because of its payment's refund or dispute, or of a later event about its object. */
export const stoppedFailures = ['returned', 'overtaken'] as const

export const eventFailures = [
  'gone',
  'unreadable',
  'crash',
  'returned',
  'overtaken',
  'missing_table',
  'privilege',
  'locked',
  'constraint',
  'database_full',
  'slow',
  'no_connection',
  'unknown',
] as const

/** Why an event's processing failed. */
export type EventFailure = (typeof eventFailures)[number]

export const endpointFailures = [
  'none',
  'unmatched',
  'disabled',
  'unreadable',
  'types',
  'version',
] as const

/** Why the provider's webhook endpoint does not fit. */
export type EndpointFailure = (typeof endpointFailures)[number]

export type FailureCode =
  | CallFailure
  | EventFailure
  | (typeof goneFailures)[number]
  /** Nothing has failed: an event waits for its row or for a checkout to be traced, or a purchase for the bank. */
  | 'wait'
  | 'tracing'
  /** The code has thrown `RetryAfter`. */
  | 'postponed'
  /** A fetch has failed in the app's `fetch` or `gather`, in its `creates`, or at `limits.fetchedBytes`. */
  | 'app'
  | 'creates'
  | 'too_large'
  /** A reconciliation run has used its time, or the workers have not decided the events that it recovered. */
  | 'out_of_time'
  | 'undecided'
  /** A run has done everything except some fetches of its checks, which failed in this way. */
  | `left_${CallFailure}`

export interface StoredError {
  readonly error: string
  /** Null if 0.12.0 or an earlier release has stored the text. */
  readonly errorCode: FailureCode | null
}

export function codeOfStatus(status: number | null | undefined): CallFailure | undefined {
  if (status == null || status < 300) return undefined
  if (status === 429) return 'rate_limit'
  if (status >= 500 || status === 408) return 'outage'
  if (status < 400) return 'wrong_server'
  if (status === 401) return 'unauthorized'
  if (status === 403) return 'forbidden'
  return status === 404 || status === 410 ? 'not_found' : 'refused'
}

export function codeOfSqlstate(state: string = ''): EventFailure | undefined {
  if (['42P01', '42703', '42883', '3F000'].includes(state)) return 'missing_table'
  if (state === '42501') return 'privilege'
  if (state === '55P03' || state === '40P01') return 'locked'
  if (state.startsWith('23')) return 'constraint'
  if (state.startsWith('53')) return 'database_full'
  return state === '57014' ? 'slow' : undefined
}

/** It is a registered symbol, because an error may come from another copy of the package. */
const carried = Symbol.for('hookledger.failureCode')

/** Gives an error the code that will be stored with its message. */
export function coded<E extends Error>(code: FailureCode | undefined, error: E): E {
  return Object.defineProperty(error, carried, { value: code, configurable: true })
}

/** The code that `coded` gave to a thrown value. */
export function carriedCode(error: unknown): FailureCode | undefined {
  return (Object(error) as { [carried]?: FailureCode })[carried]
}

/**
 * SQL for the column `error_code`. A worker of 0.12.0 replaces a text and leaves that column alone, so it ends in the
 * hash of its text, as in `outage:12345`.
 */
export const storedCodeSql = (code: string, text: string): string =>
  `(${code} || ':' || hashtext(${text} collate "C"))`

/** SQL for the code in the column `stored`, or null if that was stored with another text. */
export const codeSql = (text: string, stored: string = 'error_code'): string =>
  `(case when split_part(${stored}, ':', 2) = hashtext(${text} collate "C")::text then split_part(${stored}, ':', 1) end)`
