/**
 * Why a request to Stripe came to nothing, in the words that reconciliation acts by. The messages name
 * what was asked, Stripe's codes and its request id, and nothing of any body, header or key.
 */
import { coded, codeOfStatus } from '../../../base/core/failure-codes.ts'
import { requestedWaitMs } from '../../../engine/outbox/destinations/retry-after.ts'
import { isRecord } from '../../../base/core/json-values.ts'
import {
  KeyRefused,
  RecordsError,
  type RecordsTrouble,
} from '../../../engine/workflow/provider-reads/records.ts'
import { fieldOf } from '../../shared/source/define-source.ts'
import { largestAnswerBytes, TooLong, type SeenAnswer } from './stripe-sdk.ts'

/** What was asked for. */
export interface Asked {
  /** `GET /v1/events`. */
  readonly what: string
  readonly callMs: number
  readonly signal: AbortSignal
  /** The page is asked for after this record; it may be gone. */
  readonly isContinued: boolean
}

/** Stripe says that there is no such object: an answer, and no trouble. */
export class NoSuchObject extends Error {}

/** The fix for a 401. */
export const invalidKeyFix: string =
  'apiKey is invalid, expired or revoked; set a current key from the Stripe Dashboard'

/**
 * The permission that a 403 names, in one form whatever its quotes are. The rest of the message is never shown,
 * because it quotes the key.
 */
export function missingPermission(message: string): string | undefined {
  const [, label, name] =
    /\bEnabling\W+(\w[\w ,&-]{0,79}?)\W+([a-z_]{1,60}_(?:read|write))\b/.exec(message) ?? []
  return /\brak_[a-z_]{1,60}\b/.exec(message)?.[0] ?? (name && `"${label}" ('${name}')`)
}

/** The fix for a 403, with the permission that Stripe names. */
export function permissionFix(error: unknown, request: string): string {
  if (fieldsOf(error).code === 'account_invalid')
    return 'apiKey has no access to this account; check the key and the connect option'
  const permission = missingPermission(messageOf(error)) ?? `for ${request}`
  return `apiKey lacks the permission ${permission}; grant it in the Stripe Dashboard ("hookledger doctor" lists the permissions)`
}

/** A 403, which also reveals the account that a restricted key belongs to. */
export class PermissionMissing extends KeyRefused {
  readonly account: string | undefined

  constructor(context: string, error: unknown, request: string) {
    super('request', context, permissionFix(error, request))
    this.account = /\bon account\W+(acct_\w{1,60})/.exec(messageOf(error))?.[1]
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : ''
}

/** The trouble of a request that failed in the SDK (`error`), or that was answered with no success. */
export function stripeTrouble(
  error: unknown,
  seen: SeenAnswer,
  asked: Asked,
): RecordsError | NoSuchObject {
  if (error instanceof RecordsError) return error
  const { status } = seen
  const make = (trouble: RecordsTrouble, said: string, code = codeOfStatus(status)): RecordsError =>
    coded(
      code,
      new RecordsError(trouble, `Stripe, ${asked.what}: ${said}`, {
        // what Stripe said in its own words may quote what was sent to it
        ...(status === undefined && { cause: error }),
        retryAfterMs:
          trouble === 'unavailable' ? requestedWaitMs((name) => seen.headers[name]) : null,
      }),
    )
  if (seen.failure?.error instanceof TooLong && !asked.signal.aborted) {
    return make('garbage', `the response is larger than ${largestAnswerBytes / 1024 / 1024} MiB`)
  }
  if (status === undefined)
    return make(
      'unavailable',
      unanswered(asked, seen),
      asked.signal.aborted ? 'unknown' : 'no_response',
    )
  const line = lineOf(error, status, seen.headers['request-id'])
  if (status === 429 || status === 408 || status === 409 || status >= 500) {
    return make('unavailable', `${line}: will be retried`)
  }
  if (!seen.isJson || status < 400) {
    return make(
      'garbage',
      `${line} is not a Stripe response; check apiBase and any proxy`,
      'wrong_server',
    )
  }
  const { code, param } = fieldsOf(error)
  const context = `Stripe, ${asked.what}: ${line}`
  if (status === 401)
    return coded('unauthorized', new KeyRefused('request', context, invalidKeyFix))
  if (status === 403) return coded('forbidden', new PermissionMissing(context, error, asked.what))
  if (code === 'rate_limit') return make('unavailable', `${line}: will be retried`)
  if (code === 'resource_missing') {
    if (asked.isContinued && (param === undefined || param === 'starting_after')) {
      return make('cursor_lost', `${line}: the pagination cursor's record no longer exists`)
    }
    return new NoSuchObject()
  }
  return make('refused', `${line}: Stripe rejected the request as invalid`)
}

function unanswered({ signal, callMs }: Asked, { failure }: SeenAnswer): string {
  if (signal.aborted) return 'aborted before the response'
  const isTimeUp = failure?.error instanceof Error && failure.error.name === 'TimeoutError'
  if (failure === undefined || isTimeUp) return `no complete response within ${callMs} ms`
  // The system's code, such as ECONNREFUSED.
  const given = fieldOf(failure.error, 'cause.code')
  const code = typeof given === 'string' && /^\w{1,60}$/.test(given) ? ` (${given})` : ''
  return failure.hasBegun
    ? `the connection was closed before the response was complete${code}`
    : `the connection failed or was closed before a response arrived${code}`
}

/** `HTTP 403 StripePermissionError more_permissions_required_for_application req_1`. */
export function lineOf(error: unknown, status: number, requestId: string | undefined): string {
  const { type, code, param } = fieldsOf(error)
  const parts = [`HTTP ${status}`, type, code, param && `param ${param}`, requestId]
  return parts.filter((part) => part !== undefined).join(' ')
}

/** Type, code and parameter of an error of the SDK, where they have the form of such words. */
export function fieldsOf(error: unknown): Record<'type' | 'code' | 'param', string | undefined> {
  const given = isRecord(error) ? error : {}
  // Only what has the form of a code: other texts may quote what was sent.
  const word = (name: string): string | undefined => {
    const value = given[name]
    return typeof value === 'string' && /^[\w.[\]-]{1,80}$/.test(value) ? value : undefined
  }
  return { type: word('type'), code: word('code'), param: word('param') }
}
