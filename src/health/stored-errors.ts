/**
 * Turns stored error texts into codes. Every release stores an error as text, and processes of two releases can share
 * a database, so this file knows those wordings. The rest of health branches only on its results.
 */
import { outOfTime } from '../reconciliation/provider/client.ts'
import { isBodyGone } from '../workflow/kinds/operation.ts'

const statusPattern = '(?:HTTP|status|returned|answered) ([1-5][0-9][0-9])(?![0-9])'

export function statusIn(error: string): number | undefined {
  return Number(RegExp(statusPattern).exec(error)?.[1]) || undefined
}

export const statusSql = (error: string): string => `substring(${error} from '${statusPattern}')`

/** The error within a dead event's reason. */
export const lastErrorSql = (reason: string): string =>
  `regexp_replace(${reason}, '^failed \\d+ times, last: ', '')`

/** An event waits for its row, or a purchase for the buyer's bank. Neither is a failure. */
export const isWaitSql = (error: string): string =>
  `(${error} like 'waits for %' or ${error} like '% is still being processed')`

/** The error's class, SQLSTATE or Hookledger's code. None of them can name a buyer. */
export function classIn(error: string): string | undefined {
  return /(?<=^|threw )[A-Z][A-Za-z]*Error\b|SQLSTATE [0-9A-Z]{5}\b|(?<=\()HKL_[A-Z_]+(?=\)$)/.exec(
    error,
  )?.[0]
}

/** The option that an error names, such as `orders.rows` or `destination "crm"`. */
export function optionIn(error: string): string | undefined {
  return /\borders\.(?:rows|creates)\b|\b(?:destination|source) "[\w-]+"/.exec(error)?.[0]
}

export type CallFailure =
  | 'other_account'
  | 'other_mode'
  | 'wrong_server'
  | 'unauthorized'
  | 'forbidden'
  | 'not_found'
  | 'rate_limit'
  | 'outage'
  | 'refused'
  | 'no_response'
  | 'threw'
  | 'unknown'

/** Why a call to a provider or a destination failed. */
export function callFailureOf(error: string): CallFailure {
  const status = statusIn(error) ?? 0
  if (
    /apiKey (?:may be of another|belongs to the) account|the API key is of the account/.test(error)
  )
    return 'other_account'
  if (/apiKey (?:is of the other mode|belongs to the \w+ environment)/.test(error))
    return 'other_mode'
  if (status === 429) return 'rate_limit'
  if (status >= 500 || status === 408) return 'outage'
  if (error.includes('check apiBase') || (status >= 300 && status < 400)) return 'wrong_server'
  if (status === 401) return 'unauthorized'
  if (status === 403 || error.includes('apiKey lacks the permission')) return 'forbidden'
  if (status === 404 || status === 410) return 'not_found'
  if (status >= 400) return 'refused'
  if (/timed out|connection|response within|\bE(?:CONN[A-Z]+|NOTFOUND)\b|TimeoutError/.test(error))
    return 'no_response'
  return error.includes('the function threw') ? 'threw' : 'unknown'
}

export type EventFailure =
  | 'gone'
  | 'crash'
  | 'missing_table'
  | 'privilege'
  | 'locked'
  | 'constraint'
  | 'database_full'
  | 'slow'
  | 'no_connection'
  | 'unknown'

/** Why an event's processing failed. */
export function eventFailureOf(error: string): EventFailure {
  const state = /SQLSTATE (\w{5})/.exec(error)?.[1] ?? ''
  if (isBodyGone(error)) return 'gone'
  if (error.startsWith('it crashed its worker')) return 'crash'
  if (['42P01', '42703', '42883', '3F000'].includes(state)) return 'missing_table'
  if (state === '42501') return 'privilege'
  if (state === '55P03' || state === '40P01') return 'locked'
  if (state.startsWith('23')) return 'constraint'
  if (state.startsWith('53')) return 'database_full'
  if (state === '57014' || /timed out|watchdogMs/.test(error)) return 'slow'
  return /fetch failed|\bE(?:CONN[A-Z]+|NOTFOUND)\b/.test(error) ? 'no_connection' : 'unknown'
}

/** Why a reconciliation run did not complete. */
export function runFailureOf(error: string): 'out_of_time' | 'provider' | 'unknown' {
  if (error === outOfTime) return 'out_of_time'
  return /\bAPI\b|\bHTTP \d/.test(error) && !error.includes('recovered events')
    ? 'provider'
    : 'unknown'
}

/** Why the provider's endpoint does not fit, with the event types that it lacks. */
export function endpointFailureOf(problem: string): {
  readonly code: 'none' | 'disabled' | 'unreadable' | 'types' | 'version'
  readonly types?: string
} {
  const types = /not delivered: ([\w., -]+)/.exec(problem)?.[1]
  if (types !== undefined) return { code: 'types', types }
  if (problem.includes('cannot be checked')) return { code: 'unreadable' }
  if (problem.includes('is disabled')) return { code: 'disabled' }
  return { code: problem.includes('API version') ? 'version' : 'none' }
}

/** The engine stores the hooks of the features as the functions of their effects. */
export function hookNameOf(hook: string): string {
  if (hook === 'the function for fulfillment of app-orders') return 'fulfill'
  if (hook === 'the function for change of app-orders') return 'changed'
  return hook.startsWith('the function for hook of billing-') ? 'inTransaction' : hook
}
