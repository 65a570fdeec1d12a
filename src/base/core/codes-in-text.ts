/**
 * Finds the code of an error that has only a text: one that 0.12.0 or an earlier release has stored, or one in the
 * words of the app or a library. No writer imports these phrases, and they never change.
 */
import {
  codeOfSqlstate,
  codeOfStatus,
  codeSql,
  type CallFailure,
  type FailureCode,
  type EndpointFailure,
} from './failure-codes.ts'
import { phrases } from './stored-phrases.ts'

export const statusPattern: string = `(?:HTTP|status|${phrases.returnedStatus}|answered) ([1-5][0-9][0-9])(?![0-9])`

export function statusIn(error: string): number | undefined {
  return Number(RegExp(statusPattern).exec(error)?.[1]) || undefined
}

const timeout = /TimeoutError|ETIMEDOUT|timed out|no complete response within|did not return within/

/** Node's `fetch` gives its error no code, so that one is known only by its message. */
const noConnection =
  /fetch failed|\bE(?:CONN[A-Z]+|NOTFOUND)\b|no response|no connection|host name|unreachable|connection (?:failed|refused|reset|broke|closed|was closed)/

export function callCodeIn(error: string): CallFailure {
  if (
    /apiKey (?:belongs to the|may be of another) account|check that the API key is of the account/.test(
      error,
    )
  )
    return 'other_account'
  if (/apiKey is of the other mode|but this schema holds/.test(error)) return 'other_mode'
  const ofStatus = codeOfStatus(statusIn(error))
  if (ofStatus === 'rate_limit' || ofStatus === 'outage') return ofStatus
  if (/check apiBase/.test(error)) return 'wrong_server'
  if (/apiKey lacks the permission/.test(error)) return 'forbidden'
  if (ofStatus !== undefined) return ofStatus
  if (timeout.test(error) || noConnection.test(error)) return 'no_response'
  return /the function threw/.test(error) ? 'threw' : 'unknown'
}

export function eventCodeIn(error: string): FailureCode {
  const gone = /the provider no longer has event \S+(?: (run|if) )?/.exec(error)
  if (gone?.[1] !== undefined) return gone[1] === 'run' ? 'gone_return' : 'gone_sale'
  if (gone !== null || /^payload expired/.test(error)) return 'gone'
  if (/^unreadable: the body/.test(error)) return 'unreadable'
  if (/^it crashed its worker/.test(error)) return 'crash'
  const ofState = codeOfSqlstate(/SQLSTATE (\w{5})/.exec(error)?.[1])
  if (ofState !== undefined) return ofState
  if (/watchdogMs/.test(error) || timeout.test(error)) return 'slow'
  return noConnection.test(error) ? 'no_connection' : 'unknown'
}

export function fetchCodeIn(error: string): FailureCode {
  if (error === 'retry requested') return 'postponed'
  if (/\(limits\.fetchedBytes\)/.test(error)) return 'too_large'
  if (/orders\.creates /.test(error)) return 'creates'
  const ofApp =
    /in fetch or gather|in your code|in the code that calls Stripe|^(?:fetch returned|gather returned|the result)/
  return ofApp.test(error) ? 'app' : callCodeIn(error)
}

const outOfTime = 'the time budget ran out: the next run continues from here'

export function runCodeIn(error: string): FailureCode {
  if (error === outOfTime) return 'out_of_time'
  return /recovered events/.test(error) ? 'undecided' : callCodeIn(error)
}

/** Also returns the event types that the endpoint lacks. */
export function endpointFailureIn(problem: string): {
  readonly code: EndpointFailure
  readonly types?: string
} {
  const types = /not delivered: ([\w., -]+)/.exec(problem)?.[1]
  if (types !== undefined) return { code: 'types', types }
  if (/the source's option endpoint matches nothing/.test(problem)) return { code: 'unmatched' }
  if (/the endpoint cannot be checked/.test(problem)) return { code: 'unreadable' }
  if (/every endpoint is disabled/.test(problem)) return { code: 'disabled' }
  return { code: /delivered in API version/.test(problem) ? 'version' : 'none' }
}

/** The codes that SQL must tell, as patterns of `like`. A longer one comes before its prefix. */
const patterns: readonly (readonly [FailureCode, string])[] = [
  ['tracing', 'waits for the payment of a checkout that was delivered by hand to be known'],
  ['wait', 'waits for %'],
  ['wait', '% is still being processed'],
  ['postponed', 'retry requested'],
  ['out_of_time', outOfTime],
  ['left_unknown', 'some checks are left for a later run%'],
]

/** SQL for the code of a stored error. It is null only if there is no error, and `other` for most older ones. */
export function anyCodeSql(text: string, stored?: string): string {
  const cases = patterns.map(([code, pattern]) => `when ${text} like '${pattern}' then '${code}'`)
  return `coalesce(${codeSql(text, stored)}, case ${cases.join(' ')} when ${text} is not null then 'other' end)`
}
