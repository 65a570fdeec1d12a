/**
 * Operations as calls of Stripe's official SDK, each with parameters that are fixed when it is recorded
 * and under the operation's key. What a call made is found again by the operation's id in its metadata.
 */
import { codeOfStatus } from '../../../base/core/failure-codes.ts'
import { deadlines } from '../../../base/core/deadlines.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { warnUnknown } from '../../../base/core/unknown-options.ts'
import type { Destination } from '../../../engine/outbox/destination.ts'
import type { DeclaredContract } from '../../../engine/outbox/destinations/declared-contract.ts'
import { declaredContract } from '../../../engine/outbox/destinations/declared-contract.ts'
import { withDeferredProblem } from '../../../engine/outbox/destinations/deferred-problem.ts'
import { early, ended } from '../../../engine/outbox/destinations/ended.ts'
import { checkedLookup } from '../../../engine/outbox/destinations/lookup-outcome.ts'
import { pickReceipt } from '../../../engine/outbox/destinations/receipt.ts'
import { createRedactor } from '../../../engine/outbox/destinations/redact.ts'
import { badSecret, invalid } from '../../shared/source/source-options.ts'
import type { StripeCall } from './stripe-call.ts'
import { readStripeCall, writeStripeCall } from './stripe-call.ts'
import { lookUpStripe, receiptFields, requestOptions } from './stripe-lookup.ts'
import { checkStripeMethod, stripeMethod } from './stripe-method.ts'
import { stripeContract } from './stripe-objects.ts'
import { createClient, type ClientOptions } from './stripe-sdk.ts'
import { stripeVerdict } from './stripe-verdict.ts'
import { createTransport } from '../../../engine/outbox/destinations/transport.ts'
import { checkUrl } from '../../../engine/outbox/destinations/url-rules.ts'
import { isWorkerd } from '../../../base/runtime/workerd.ts'
import { sdkProblem, sdkVersion } from '../sdk.ts'

/** Options of `stripeCalls()`. */
export interface StripeCallsOptions {
  /** A secret or restricted key that may make these calls. An organization key is rejected. */
  readonly apiKey: string | undefined
  /** The connected account of calls that name none. */
  readonly account?: string | undefined
  /** The URL of Stripe's API. Any host that you give here is allowed. Default: `https://api.stripe.com`. */
  readonly apiBase?: string | undefined
  /** The API version with which calls are recorded. Default: that of the `stripe` package. */
  readonly apiVersion?: string | undefined
  /** Overrides Stripe's own contract, under which a key is remembered for 24 hours and used for 22. */
  readonly contract?: DeclaredContract | undefined
}

const maker = 'stripeCalls()'

/**
 * A destination that calls Stripe's API. An invalid option is reported at startup.
 *
 * The parameters, `account` and the API version are fixed when the operation is recorded. Reads and
 * deletes are rejected. The SDK's own retries are off, so every attempt is visible. A response has
 * these results:
 *
 * - An object is sent. The receipt has its id, status, amount and currency.
 * - 401, 429, `rate_limit`, and a 400 with `Stripe-Should-Retry: true` are not done, and are
 *   retried.
 * - `idempotency_error`, 403, and a 404 for an unknown URL are rejected. An earlier uncertain call
 *   stays uncertain.
 * - Any other 400, a 402, and a 404 for a missing object are rejected, which also settles earlier
 *   calls.
 * - 409, 5xx, a lost connection and an invalid response are uncertain.
 *
 * A dead call is not retried slowly, because it may move money that an operator has moved by hand since.
 *
 * Stripe replays a key's first response for 24 hours, even a 500. After 22 hours, Hookledger
 * searches for `metadata.hookledger_operation` instead, and uses a new key only if the complete
 * list lacks the object. For objects that lists can omit, such as customers, products, prices,
 * coupons and invoices, an operator must decide.
 *
 * @example stripeCalls({ apiKey: process.env.STRIPE_API_KEY })
 */
export function stripeCalls(options: StripeCallsOptions): Destination<StripeCall> {
  warnUnknown('stripeCalls()', options, ['apiKey', 'account', 'apiBase', 'apiVersion', 'contract'])
  return withDeferredProblem<StripeCall>('stripe', () => destinationOf(options))
}

function resolve(options: StripeCallsOptions): ClientOptions & Pick<Destination, 'contract'> {
  const { apiKey, account, apiBase } = options
  const problem = sdkProblem()
  if (problem !== undefined) throw new HookledgerError('HKL_CONFIG_INVALID', problem)
  if (typeof apiKey !== 'string' || apiKey === '' || /\s/.test(apiKey)) {
    throw badSecret(maker, 'apiKey', 'is missing or invalid; check its environment variable')
  }
  if (apiKey.startsWith('sk_org')) {
    const fix = 'use a key of the account that makes the calls'
    throw badSecret(maker, 'apiKey', `is an organization key; ${fix}`)
  }
  if (account !== undefined && !/^acct_\w+$/.test(account)) {
    throw invalid(maker, 'account', 'must be an id, acct_…')
  }
  const given = apiBase !== undefined && apiBase !== '' && URL.canParse(apiBase)
  // Whoever names another API means it; Stripe's own name has to lead to a public address.
  const rules = { allow: given ? [new URL(apiBase).host] : [] }
  const { url, isListed } = checkUrl(maker, apiBase || 'https://api.stripe.com', rules)
  const contract = declaredContract(maker, options.contract, stripeContract)
  const transport = createTransport({
    origin: url.origin,
    connections: contract.concurrency,
    // Workers cannot check addresses, and Stripe's host is as fixed as a listed one.
    isListed: isListed || isWorkerd(),
    timeoutMs: Math.min(contract.callMs, deadlines.connectDestination),
    ca: undefined,
  })
  return { apiKey, base: url, transport, callMs: contract.callMs, contract }
}

function destinationOf(options: StripeCallsOptions): Destination<StripeCall> {
  const resolved = resolve(options)
  const { account, apiVersion: given } = options
  const redactor = createRedactor([resolved.apiKey])
  /** Calls, with their number of ids, that the SDK was found to have. */
  const checked = new Set<string>()
  return Object.freeze<Destination<StripeCall>>({
    kind: 'stripe',
    contract: resolved.contract,
    encode({ body, operationId }) {
      const apiVersion = given ?? sdkVersion() ?? null
      const bytes = writeStripeCall(body, { operationId, account, apiVersion })
      const { call: name, ids = [] } = body
      const form = `${name} ${ids.length}`
      if (!checked.has(form)) {
        checkStripeMethod(createClient(resolved, AbortSignal.abort()), name, ids)
        checked.add(form)
      }
      return bytes
    },
    async call(request, signal) {
      const stored = readStripeCall(request.request)
      if (stored === undefined) {
        return { kind: 'refused', error: 'the stored call cannot be read', settlesEarlier: false }
      }
      if (signal.aborted) return { kind: 'retry', error: 'not called in time' }
      try {
        const method = stripeMethod(createClient(resolved, signal), stored.call)
        const keyed = { idempotencyKey: request.key, maxNetworkRetries: 0 }
        const sent = { ...requestOptions(stored), ...keyed }
        const made = await ended(signal, () => method(...stored.ids, stored.params, sent))
        if (made === early)
          return { kind: 'uncertain', error: 'timed out', errorCode: 'no_response' }
        return { kind: 'sent', receipt: pickReceipt(made, receiptFields), ...statusOf(made) }
      } catch (error) {
        return stripeVerdict(error, resolved.contract, redactor)
      }
    },
    lookup: (request, signal) =>
      checkedLookup(signal, resolved.callMs, redactor, async (until) => {
        const stored = readStripeCall(request.request)
        if (stored === undefined)
          return { kind: 'no_answer', error: 'the stored call cannot be read' }
        try {
          return await lookUpStripe(createClient(resolved, until), stored, request, until)
        } catch (error) {
          const failed = stripeVerdict(error, resolved.contract, redactor)
          if (failed.kind === 'sent') return { kind: 'no_answer', error: 'no answer' }
          const errorCode = failed.errorCode ?? codeOfStatus(failed.status)
          const delay = 'retryAfterMs' in failed ? { retryAfterMs: failed.retryAfterMs } : {}
          return { kind: 'no_answer', error: failed.error, errorCode, ...delay }
        }
      }),
    close: () => resolved.transport.close(),
  })
}

function statusOf(made: unknown): { status?: number } {
  const last = (made as { lastResponse?: { statusCode?: unknown } } | null)?.lastResponse
  return typeof last?.statusCode === 'number' ? { status: last.statusCode } : {}
}
