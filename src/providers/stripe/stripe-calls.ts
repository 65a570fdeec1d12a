/**
 * Stripe's API as mirrors and `gather` ask it: the official SDK for one account, whose calls end by the signal
 * and are repeated by nobody. Stripe also answers 404 to a key of another account, so an object that it never
 * deletes counts as `gone` only if the key's account is verified.
 */
import { carriedCode, codeOfStatus, type FailureCode } from '../../base/core/failure-codes.ts'
import type Stripe from 'stripe'
import { requestedWaitMs } from '../../engine/outbox/destinations/retry-after.ts'
import type { Priority } from '../../base/core/priority.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ProviderApi } from '../../engine/workflow/provider-reads/provider-api.ts'
import { RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { cleanReason } from '../shared/payments/provider-reason.ts'
import { headerAccount, type ConnectOptions } from './records/connected.ts'
import { KeyAccount } from './records/stripe-key.ts'
import { createStripeClient, NotStripes, type StripeReach } from './records/stripe-sdk.ts'
import { fieldsOf, invalidKeyFix, lineOf, permissionFix } from './records/stripe-trouble.ts'

/** How to call Stripe. */
export type StripeCallsApiOptions = ConnectOptions &
  Pick<StripeReach, 'base' | 'key' | 'apiVersion' | 'limits'>

/** What a failure says. */
type Failure = ReturnType<ProviderApi['failureOf']>

/** The signal ends a call; this is the bound for a caller that gave none that does. In milliseconds. */
const longestCallMs = 60_000

/** Stripe's API for mirrors and `gather`. Loads the SDK with the first call. */
export function stripeCallsApi(options: StripeCallsApiOptions): ProviderApi {
  const access = { ...options, callMs: longestCallMs }
  const keyAccount = new KeyAccount(access, options.account)
  return Object.freeze({
    client: (account: string, signal: AbortSignal, priority?: Priority): unknown => {
      const stripeAccount = headerAccount(options, account)
      // If this fails the key stays unverified, which is what `failureOf` reports.
      const onNotFound = (): Promise<void> => keyAccount.verify(signal).catch(() => {})
      const reach = { ...access, stripeAccount, isStrict: true, onNotFound, priority }
      return createStripeClient(reach, signal).client
    },
    allow: (perSecond: number) => options.limits?.allow(perSecond),
    failureOf: (error: unknown) => stripeFailure(error, keyAccount.isVerified),
  })
}

/** What a failed call means; never throws, and its `text` says nothing of any body, header or key. */
export function stripeFailure(error: unknown, isKeyVerified = false): Failure {
  if (error instanceof RecordsError) return { ...ofTrouble(error), errorCode: carriedCode(error) }
  const given = (typeof error === 'object' && error !== null ? error : {}) as StripeErrorLike
  const { exception } = (given.raw ?? {}) as { readonly exception?: unknown }
  if (exception instanceof NotStripes) return ofOther(exception)
  if (typeof given.statusCode === 'number')
    return {
      errorCode: codeOfStatus(given.statusCode),
      ...ofStatus(given, given.statusCode, isKeyVerified),
    }
  if (given.type === 'StripeConnectionError') {
    return later("Stripe's API: the connection failed or timed out", 'no_response')
  }
  if (given.name === 'AbortError' || given.name === 'TimeoutError') {
    return later("Stripe's API: the request timed out", 'no_response')
  }
  if (error instanceof HookledgerError) return { kind: 'unknown', text: error.message }
  // what other code says of its failure may quote what it was given
  const name =
    typeof given.name === 'string' && /^\w{1,60}$/.test(given.name) ? given.name : 'error'
  return { kind: 'unknown', text: `${name} in the code that calls Stripe`, errorCode: 'app' }
}

/** An error of the SDK, whose fields have not been checked. */
type StripeErrorLike = Partial<Record<keyof Stripe.errors.StripeError, unknown>>

function ofStatus(error: StripeErrorLike, status: number, isKeyVerified: boolean): Failure {
  const { requestId } = error
  const isId = typeof requestId === 'string' && /^req_\w{1,60}$/.test(requestId)
  const text = `Stripe's API: ${lineOf(error, status, isId ? requestId : undefined)}`
  const { code } = fieldsOf(error)
  const headers = textsOf(error.headers)
  const isThrottled = status === 429 || code === 'rate_limit'
  if (isThrottled || status === 408 || status === 409 || status === 425 || status >= 500) {
    // a lock that another request holds says nothing about how much is asked
    const isRateLimit = isThrottled && code !== 'lock_timeout'
    return {
      kind: 'later',
      isRateLimit,
      retryAfterMs: requestedWaitMs((name) => headers[name]),
      text,
    }
  }
  if (status === 401) return { kind: 'refused', text: `${text}: ${invalidKeyFix}` }
  if (status === 403)
    return { kind: 'refused', text: `${text}: ${permissionFix(error, 'this object')}` }
  if (status === 404 && code === 'resource_missing') return ofMissing(error, text, isKeyVerified)
  // Since 23.2, the SDK puts the request's id before the message, and `text` already has it.
  const reason = cleanReason(error.message)?.replace(/^\[req_\w{1,60}\] /, '')
  return {
    kind: 'unknown',
    text: `${text}: Stripe rejected the request as invalid`,
    reason,
    // Its code is `resource_missing`, as for any unknown id, so only the message tells them apart.
    ...(/no attached payment source/i.test(reason ?? '') && { needsPaymentMethod: true }),
  }
}

/** A 404 that names an object which sellers can delete. Since 23.2, the SDK puts the request's id before the message. */
const deletable =
  /\bNo such\W+(?!\W|(?:object|subscription|checkout.session|payment.intent|charge|refund|dispute|price)\b)/i

function ofMissing(error: StripeErrorLike, line: string, isKeyVerified: boolean): Failure {
  const message = typeof error.message === 'string' ? error.message : ''
  const mode = /exists in (live|test) mode/i.exec(message)?.[1]
  if (mode !== undefined)
    return {
      kind: 'refused',
      text: `${line}: apiKey is of the other mode; use a ${mode} key`,
      errorCode: 'other_mode',
    }
  if (isKeyVerified || deletable.test(message)) return { kind: 'gone', text: line }
  const text = `${line}: apiKey may be of another account; use a key of the account that sends the webhooks (for deleted test data, set the account option), then run "hookledger reconcile"`
  return { kind: 'refused', isObjectMissing: true, text, errorCode: 'other_account' }
}

function ofOther({ status }: NotStripes): Failure {
  const text = `HTTP ${status} is not a Stripe response; check apiBase and any proxy`
  return status >= 500 || status === 429 || status === 408
    ? later(text, codeOfStatus(status))
    : { kind: 'unknown', text, errorCode: 'wrong_server' }
}

function ofTrouble({ trouble, message: text, retryAfterMs }: RecordsError): Failure {
  if (trouble === 'unavailable' || trouble === 'cursor_lost')
    return { ...later(text), retryAfterMs }
  return { kind: trouble === 'refused' ? 'refused' : 'unknown', text }
}

function later(text: string, errorCode?: FailureCode): Extract<Failure, { kind: 'later' }> {
  return { kind: 'later', isRateLimit: false, retryAfterMs: null, text, errorCode }
}

function textsOf(headers: unknown): Readonly<Record<string, string>> {
  if (typeof headers !== 'object' || headers === null) return {}
  return Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      typeof value === 'string' ? [[name.toLowerCase(), value]] : [],
    ),
  )
}
