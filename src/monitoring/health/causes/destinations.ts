/** Emails, messages and requests that their destination does not take. */
import { returnedCallAdvice } from '../../../engine/workflow/kinds/operation.ts'
import type { CallFailure, StoredError } from '../../../base/core/failure-codes.ts'
import { hookDestinationName } from '../../../billing/rules/hooks.ts'
import { callFailureOf } from '../stored-errors.ts'
import { plural, quoting, type Cause, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

type Words = readonly [reason: string, step: string]

const wrongKey: Words = ['The service refuses the API key.', 'Deploy a valid key for the service.']
const wrongUrl: Words = [
  'The service does not know the address, or redirects it.',
  'Correct the destination’s URL, and deploy.',
]

const failures: Readonly<Record<CallFailure, Words>> = {
  unauthorized: wrongKey,
  other_account: wrongKey,
  other_mode: wrongKey,
  wrong_server: wrongUrl,
  not_found: wrongUrl,
  forbidden: [
    'The service forbids it, as for an unverified sender or a key without the permission.',
    'Allow the sender or the key at the service.',
  ],
  rate_limit: [
    'The service’s quota or rate limit is used up.',
    'Raise the service’s quota or rate limit, or wait until it resets.',
  ],
  outage: ['The service has an outage.', 'Wait until the service is back.'],
  no_response: [
    'The service does not respond.',
    'Check that the service is running and can be reached.',
  ],
  refused: ['The service rejects its content, such as an invalid address.', 'Check what was sent.'],
  threw: [
    'Your function threw without an HTTP status, so the service may never have been called, as when its API key is not set.',
    'Read the error in your app’s log (outbox.attempt.failed), fix it, and deploy.',
  ],
  unknown: ['No attempt has succeeded.', 'Read its attempts, and fix what they name.'],
}

/** Orders and billing name their destinations at a provider with a colon, except the one for repairs. */
const isProvider = (name: string): boolean =>
  name.includes(':') || name.startsWith('order-refunds-')

function wordsOf(name: string, failure: CallFailure): Words {
  if (name === hookDestinationName)
    return [
      'Your afterCommit hook throws.',
      'The error is in your app’s log (outbox.attempt.failed). Fix the afterCommit hook and deploy.',
    ]
  if (isProvider(name) && failure === 'forbidden')
    return [
      'The API key lacks the write permission for it.',
      'Give the key the write permissions that hookledger doctor lists.',
    ]
  return failures[failure]
}

type Failed = Pick<
  Facts['failingOperations'][number],
  'destination' | 'error' | 'errorCode' | 'count' | 'dead' | 'retried' | 'unknown'
>
type FailedWords = Pick<Cause, 'code' | 'name' | 'title' | 'reason' | 'action'>

/** A retry sends the same bytes, so it cannot help after the service has rejected them. */
export function canRetryHelp(stored: StoredError): boolean {
  return callFailureOf(stored) !== 'refused'
}

/** For one operation that is dead, or will be retried, or else is uncertain with nothing left to try. */
export function operationWords(
  destination: string,
  { error, errorCode }: StoredError,
  isDead: boolean,
  isRetried: boolean = false,
): FailedWords {
  return failedWords(
    {
      destination,
      error,
      errorCode,
      count: 1,
      dead: Number(isDead),
      retried: Number(isDead && isRetried),
      unknown: Number(!isDead && !isRetried),
    },
    false,
  )
}

function failedWords(
  { destination: name, count, dead, retried, unknown, ...stored }: Failed,
  canResend: boolean,
): FailedWords {
  const failure = callFailureOf(stored)
  const [reason, step] = wordsOf(name, failure)
  const isEmail = /^e?mails?$/i.test(name)
  const things = isEmail
    ? plural(count, 'email')
    : `${plural(count, isProvider(name) ? 'request' : 'message')} to ${name}`
  if (stored.errorCode === 'returned')
    return {
      code: 'destination_fails',
      name,
      title: `${things} ${count === 1 ? 'is' : 'are'} withheld`,
      reason: 'The payment was refunded or disputed before a call succeeded.',
      action: returnedCallAdvice,
    }
  const retry = `run hookledger outbox retry --destination ${name} --now --reason fixed`
  const next = [
    unknown > 0 &&
      `check there whether ${count === 1 ? 'it' : `${unknown} of them`} arrived, and record that with hookledger outbox resolve`,
    dead > 0 &&
      (canRetryHelp(stored)
        ? retry
        : `${isEmail && canResend ? 'use Send again on the order with the right address' : 'send a corrected one'}, or discard it`),
  ].filter(Boolean)
  const byHand =
    dead > 0 && canRetryHelp(stored)
      ? ` If you have done the work of ${count === 1 ? 'this' : 'one'} by hand, discard it first, or a retry repeats it.`
      : ''
  return {
    code: 'destination_fails',
    name,
    title: `${things} ${unknown === count ? 'may not have been sent' : `${count === 1 ? 'is' : 'are'} failing`}`,
    reason,
    action: `${step} ${next.length === 0 ? `It is retried, at once if you then ${retry}.` : `Then ${next.join(', and ')}.`}${byHand}${retried > 0 ? ' Retries continue meanwhile, for three days.' : ''}`,
  }
}

export function destinationCause(
  failed: Facts['failingOperations'][number],
  { config }: Facts,
): FoundCause {
  const {
    destination: name,
    dead: _dead,
    retried: _retried,
    unknown: _unknown,
    error,
    errorCode: _,
    order,
    ...about
  } = failed
  return quoting(error, {
    ...about,
    ...failedWords(failed, config.orders?.options.resend !== undefined),
    kind: 'operation',
    order_id: order,
    link: `/outbox?destination=${encodeURIComponent(name)}`,
    explains: [
      'findings operation_dead',
      'findings operation_uncertain',
      `circuit_breaker ${name}`,
    ],
    // A failed notification must not cause another one.
    ...(name.startsWith('notify-') && { brief: null }),
  })
}
