/** What a stored error means. The rest of health branches only on these results, and never on a message. */
import {
  anyCodeSql,
  callCodeIn,
  eventCodeIn,
  fetchCodeIn,
  runCodeIn,
  statusPattern,
} from '../../base/core/codes-in-text.ts'
import {
  callFailures,
  eventFailures,
  goneFailures,
  type CallFailure,
  type EventFailure,
  type FailureCode,
  type StoredError,
} from '../../base/core/failure-codes.ts'
import { phrases } from '../../base/core/stored-phrases.ts'

export const statusSql = (error: string): string => `substring(${error} from '${statusPattern}')`

/** The error within a dead event's reason. */
export const lastErrorSql = (reason: string): string =>
  `regexp_replace(${reason}, '^\\w+ \\d+ ${phrases.lastError} ', '')`

/** An event waits for its row, or a purchase for the buyer's bank. Neither is a failure. */
export const isWaitSql = (error: string, stored?: string): string =>
  `(${anyCodeSql(error, stored)} in ('wait', 'tracing'))`

/** The column `error_code` of whichever row has the last error of the event with this key. */
export const eventCodeSql = (s: string, key: string): string =>
  `(select error_code from ${s}inbox_delayed where event_key = ${key}
    union all select error_code from ${s}inbox_dead where event_key = ${key}
    union all select f.error_code from ${s}inbox_gathers g join ${s}fetches f using (order_id, source_id, kind, object_id)
      where g.event_key = ${key} and g.waiting limit 1)`

/** Whether an unfinished event's last error is a failure, and not a wait or a delay that the provider asked for. */
export const hasFailedSql = (attempts: string, error: string, stored: string): string =>
  `(${anyCodeSql(error, stored)} <> 'postponed' and (${attempts} > 0 or not ${isWaitSql(error, stored)}))`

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

/** A code of another kind of work, or of a later release, is `unknown`. */
export function callFailureOf({ error, errorCode }: StoredError): CallFailure {
  const code = errorCode?.replace(/^left_/, '') ?? callCodeIn(error)
  return callFailures.find((each) => each === code) ?? 'unknown'
}

export function eventCodeOf({ error, errorCode }: StoredError): FailureCode {
  return errorCode ?? eventCodeIn(error)
}

export function eventFailureOf(stored: StoredError): EventFailure {
  const code = eventCodeOf(stored)
  if (goneFailures.some((each) => each === code)) return 'gone'
  if (code === 'no_response') return 'no_connection'
  return eventFailures.find((each) => each === code) ?? 'unknown'
}

export function fetchCodeOf({ error, errorCode }: StoredError): FailureCode {
  return errorCode ?? fetchCodeIn(error)
}

/** Why a reconciliation run did not complete. */
export function runFailureOf({
  error,
  errorCode,
}: StoredError): 'out_of_time' | 'provider' | 'unknown' {
  const code = errorCode ?? runCodeIn(error)
  if (code === 'out_of_time') return code
  return callFailureOf({ error, errorCode: code }) === 'unknown' ? 'unknown' : 'provider'
}

/** The engine stores the hooks of the features as the functions of their effects. */
export function hookNameOf(hook: string): string {
  const [effect, , workflow = ''] = hook.split(' ').slice(-3)
  if (workflow === 'app-orders' && effect === 'fulfillment') return 'fulfill'
  if (workflow === 'app-orders' && effect === 'change') return 'changed'
  return effect === 'hook' && workflow.startsWith('billing-') ? 'inTransaction' : hook
}
