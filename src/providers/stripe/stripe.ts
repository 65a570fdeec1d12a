/**
 * Stripe: verifies `Stripe-Signature` on the raw bytes and names the event that the body carries,
 * with the connected account and environment that it says it belongs to.
 */
import { Buffer } from 'node:buffer'
import { isSameRelease } from '../../base/core/api-release.ts'
import { PermanentError } from '../../base/core/errors.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { bodyIdentity, keepableName } from '../shared/source/event-naming.ts'
import { withDeferredProblem } from '../shared/source/deferred-problem.ts'
import { environmentOf, fieldOf, nameEvent } from '../shared/source/define-source.ts'
import type { NamedEvent, RawRequest, Source, Verdict } from '../shared/source/provider.ts'
import type { SigningKey } from '../shared/source/signature.ts'
import {
  decodeHexDigest,
  findSigner,
  hmacKey,
  hmacSha256,
  judgeAge,
  parseTimestamp,
} from '../shared/source/signature.ts'
import type { SourceOptions } from '../shared/source/source-options.ts'
import {
  badSecret,
  givenMembers,
  invalid,
  requireAccount,
  requireSecret,
  requireSecrets,
  resolveSourceOptions,
  signedOptions,
} from '../shared/source/source-options.ts'
import type { StripeEvents } from './stripe-event-types.ts'
import { stripeBilling } from './billing/adapter.ts'
import type { StripeAccess, StripeRefundParams, StripeCaptureParams } from './payment-requests.ts'
import { stripePaymentEvents, stripePayments } from './payments.ts'
import { RequestLimits } from './request-limits.ts'
import { stripeCallsApi } from './stripe-calls.ts'
import { stripeEventTypes } from './stripe-event-types.ts'
import { stripeRecords } from './records/stripe-records.ts'
import { knownRelease, sdkVersion } from './sdk.ts'
import type { TopLevelValue } from '../shared/source/top-level.ts'
import { readTopLevel } from '../shared/source/top-level.ts'
import { stripeTypes } from '../shared/source/type-forms.ts'

/** Options of `stripe()`. */
export interface StripeOptions extends SourceOptions {
  /**
   * The endpoint's `whsec_…` secrets, exactly as the dashboard shows them. List the old and the new one
   * during a rotation, and one for each endpoint that posts to this source.
   */
  readonly signingSecrets: readonly (string | undefined)[]
  /**
   * A secret or restricted key. Checkout sales, refunds, captures, billing, mirrors, `confirm` and
   * reconciliation need it. If it is unset or empty, the API is not used, and an app that is tied to a `stripe`
   * package before version 17 can still receive webhooks. An organization key also needs `account`.
   *
   * An authorization's deadline is not in its event, so without a key no problem warns you before it expires.
   */
  readonly apiKey?: string | undefined
  /**
   * The API version of your endpoint's events. Default: that of the `stripe` package.
   *
   * If your own handlers or workflows read webhooks, one of another release opens `api_version_differs`. Objects are
   * always fetched in the package's version. Functions such as `subscriptionOf` and `paymentOf` read any version.
   */
  readonly apiVersion?: string | undefined
  /** The URL of Stripe's API. Default: `https://api.stripe.com`. */
  readonly apiBase?: string | undefined
  /**
   * The connected accounts whose events are allowed: `true` for all, or a list of ids. Default: `false`.
   *
   * `true` needs a key that may read Accounts.
   *
   * With `true`, an account that Stripe does not list, as can happen with Accounts v2, is still
   * reconciled if it was listed earlier or has sent an event. A deep run opens `endpoint_unfit` if
   * the Connect endpoint is disabled or has another API version.
   *
   * If the provider has several sources, a delivery for an account that its signer does not allow is stored
   * under a name such as `acct_A (claimed through b)`. If it was genuine, add the account here, and then
   * resend the event from Stripe or run `hookledger reconcile --deep`.
   *
   * With `orders.accounts`, only one source can have `true`, because a stored event does not say which
   * source received it. With several, list the accounts of each. An account that several allow counts
   * as the first one's. Refunds, captures and cancellations go to the account of the recorded payment.
   *
   * With up to 50 accounts, every reconciliation reads them all. Above that, a scheduled run reads
   * those with a decision in the last hour and a share of the others, so that each is read within a
   * day, because Stripe allows only 500 reads per transaction. `hookledger reconcile` reads every
   * account.
   */
  readonly connect?: boolean | readonly string[] | undefined
  /**
   * The id (`we_…`) or URL of the webhook endpoint that posts to this source. Set it if other tools have endpoints
   * in the same account. Default: reconciliation checks all endpoints together.
   */
  readonly endpoint?: string | undefined
  /** For refunds of `orders` on Connect: `reverse_transfer` and `refund_application_fee`. Default: neither. */
  readonly refundParams?: StripeRefundParams | undefined
  /**
   * For partial captures of `orders` on Connect: returns `application_fee_amount` or `transfer_data`.
   * Default: those of the intent.
   *
   * It must return the same result for a retry.
   */
  readonly captureParams?: StripeCaptureParams | undefined
}

/** How to reach Stripe's API. */
export interface StripeApi {
  /** Without a slash at the end. */
  readonly base: string
  readonly key: string
}

/** A Stripe source; `api` does not enumerate, so that printing the source shows no key. */
export interface StripeSource extends Source<'stripe', StripeEvents> {
  readonly api: StripeApi | undefined
}

const ignoredCharges =
  'orders ignores direct charges on connected accounts: set orders.accounts, unless you make only destination charges'

/** The only scheme that Stripe uses for real deliveries; `v0` exists to be ignored. */
const scheme = 'v1'

/** Shorter than this is no secret of Stripe's, and short enough to guess. */
const shortestSecret = 16

/**
 * Receives Stripe's webhooks. An invalid option is reported at startup.
 * @example stripe({ account: 'acct_1', signingSecrets: [process.env.STRIPE_WEBHOOK_SECRET] })
 */
export function stripe(options: StripeOptions): StripeSource {
  warnUnknown('stripe()', options, [
    ...signedOptions,
    'apiKey',
    'apiVersion',
    'apiBase',
    'connect',
    'endpoint',
    'refundParams',
    'captureParams',
  ])
  const kept = {
    billing: stripeBilling,
    standIn: standInOf(options),
    payments: stripePaymentEvents,
    ...knownTypes,
    ...givenMembers(options),
  }
  return withDeferredProblem<StripeSource>('stripe', () => makeStripe(options), kept)
}

const knownTypes = { misspelled: stripeTypes(stripeEventTypes), sends: stripeEventTypes }

function standInOf(options: StripeOptions): Source['standIn'] {
  return ({ secret, ...api }) =>
    stripe({ ...api, signingSecrets: [secret], environment: 'test', account: options.account })
}

function makeStripe(options: StripeOptions): StripeSource {
  const { account, environment, toleranceSeconds } = resolveSourceOptions('stripe()', options)
  const secrets = requireSecrets('stripe()', 'signingSecrets', options.signingSecrets)
  const keys = secrets.map(toKey)
  const admits = admittedAccounts(options.connect)
  const { apiVersion, connect, endpoint } = options
  const api = resolveApi(options)
  if (endpoint !== undefined && !/^(?:we_|https?:\/\/)\S+$/.test(endpoint)) {
    throw invalid('stripe()', 'endpoint', 'must be the id (we_…) or the URL of a webhook endpoint')
  }
  if (apiVersion !== undefined && !/^[\w.-]{1,40}$/.test(apiVersion)) {
    throw invalid('stripe()', 'apiVersion', 'must be a version such as 2026-10-28.endive')
  }
  const reach = api && { ...api, limits: new RequestLimits(api.key), apiVersion, account, connect }
  const records = reach && stripeRecords({ ...reach, environment, endpoint })
  const calls = reach && stripeCallsApi(reach)
  const access = paymentAccess(options, admits)
  const source: Source<'stripe', StripeEvents> = {
    provider: 'stripe',
    account,
    environment,
    ...knownTypes,
    billing: stripeBilling,
    standIn: standInOf(options),
    allowsAccount: (other) => other === account || admits(other),
    warning: ({ hasOrders, hasAccounts }) =>
      connect && hasOrders && !hasAccounts ? ignoredCharges : undefined,
    verify: (request, nowMs) => verifyStripe(keys, request, nowMs, toleranceSeconds),
    name: (request) => [nameStripeEvent(request, account)],
    sign({ body }, nowMs) {
      const time = Math.floor(nowMs / 1000)
      const digest = hmacSha256(secrets[0] ?? '', { prefix: `${time}.`, body: Buffer.from(body) })
      return { body, headers: { 'stripe-signature': `t=${time},v1=${digest.toString('hex')}` } }
    },
    requestKey,
    isThin: (type) =>
      type.startsWith('v1.') && stripeEventTypes.some((each) => each === type.slice(3)),
    otherVersion: (body, acceptsAny) =>
      acceptsAny === true && apiVersion === undefined ? null : otherVersion(body, apiVersion),
    ...(records !== undefined && { records }),
    ...(calls !== undefined && { calls }),
    payments:
      records && calls ? stripePayments(records, { ...access, calls }) : stripePaymentEvents,
    ...givenMembers(options),
  }
  return Object.freeze(Object.defineProperty(source, 'api', { value: api })) as StripeSource
}

function paymentAccess(
  { account: own, refundParams, captureParams }: StripeOptions,
  admits: (account: string) => boolean,
): Omit<StripeAccess, 'calls'> {
  const names = ['reverse_transfer', 'refund_application_fee']
  const isValid = ([name, value]: [string, unknown]): boolean =>
    names.includes(name) && (value === undefined || typeof value === 'boolean')
  if (
    typeof (refundParams ?? {}) !== 'object' ||
    !Object.entries(refundParams ?? {}).every(isValid)
  )
    throw invalid(
      'stripe()',
      'refundParams',
      `can set only ${names.join(' and ')}, to true or false`,
    )
  if (captureParams !== undefined && typeof captureParams !== 'function')
    throw invalid('stripe()', 'captureParams', 'must be a function')
  return {
    refundParams,
    captureParams,
    accountOf(account = '') {
      if (account === own || !account.startsWith('acct_')) return ''
      // Without its `Stripe-Account` header, the request would go to the platform.
      if (admits(account)) return account
      throw new PermanentError(`the source does not admit ${account}: add it to connect`)
    },
  }
}

/** Events carry the idempotency key of the API request that caused them; old ones only the request's id. */
function requestKey(body: Readonly<Record<string, unknown>>): string | null {
  const key = fieldOf(body, 'request.idempotency_key')
  return typeof key === 'string' ? key : null
}

/** Without a version that was given, the events should have the shapes of the SDK that is installed. */
function otherVersion(
  body: Readonly<Record<string, unknown>>,
  given: string | undefined,
): { readonly version: string; readonly expected: string } | null {
  const version = keepableName(body['api_version'])
  // thin events and those of other API families carry none
  if (version === undefined || body['object'] !== 'event') return null
  const release = given === undefined ? knownRelease() : undefined
  if (release !== undefined && version.endsWith(`.${release}`)) return null
  const expected = given ?? sdkVersion()
  return expected === undefined || isSameRelease(version, expected) ? null : { version, expected }
}

/** The whole secret, prefix included, is the key. */
function toKey(secret: string, index: number): SigningKey {
  const option = `signingSecrets[${index}]`
  if (/^(?:sk|rk|pk)_/.test(secret)) {
    throw badSecret('stripe()', option, 'is an API key; use the signing secret (whsec_…) instead')
  }
  if (secret.length < shortestSecret) {
    throw badSecret('stripe()', option, `is shorter than ${shortestSecret} characters`)
  }
  return hmacKey(scheme, Buffer.from(secret, 'utf8'))
}

function admittedAccounts(connect: StripeOptions['connect']): (account: string) => boolean {
  if (connect === undefined || connect === false) return () => false
  if (connect === true) return (account) => /^acct_\w+$/.test(account)
  if (!Array.isArray(connect)) {
    throw invalid('stripe()', 'connect', 'must be true or an array of account ids')
  }
  const admitted = new Set(
    connect.map((account, index) => requireAccount('stripe()', `connect[${index}]`, account)),
  )
  return (account) => admitted.has(account)
}

function resolveApi(options: StripeOptions): StripeApi | undefined {
  const base = options.apiBase || 'https://api.stripe.com'
  if (!URL.canParse(base) || !/^https?:$/.test(new URL(base).protocol)) {
    throw invalid('stripe()', 'apiBase', 'must be an http or https URL')
  }
  if (!options.apiKey) return undefined
  const key = requireSecret('stripe()', 'apiKey', options.apiKey)
  if (key.startsWith('sk_org') && options.account?.startsWith('acct_') !== true) {
    throw invalid(
      'stripe()',
      'account',
      'must be set to acct_… because apiKey is an organization key',
    )
  }
  return Object.freeze({ base: base.replace(/(?<!\/)\/+$/, ''), key })
}

/**
 * Judges `Stripe-Signature` with these keys. Signature first, then age: a forged delivery is a
 * mismatch whatever time it claims.
 */
export function verifyStripe(
  keys: readonly SigningKey[],
  { headers, rawBody }: RawRequest,
  nowMs: number,
  toleranceSeconds: number,
): Verdict {
  const header = headers('stripe-signature')
  if (!header) return { ok: false, reason: 'missing' }
  const parsed = parseSignatureHeader(header)
  if (parsed === undefined) return { ok: false, reason: 'malformed' }
  const content = { prefix: `${parsed.timestamp}.`, body: rawBody }
  const secret = findSigner(keys, content, () => parsed.signatures)
  if (secret === -1) return { ok: false, reason: 'mismatch' }
  const age = judgeAge(parsed.timestamp, nowMs, toleranceSeconds)
  return age === undefined ? { ok: true, secret } : { ok: false, reason: age }
}

/**
 * `t=…,v1=…[,v1=…][,v0=…]`: exactly one timestamp, at least one `v1`, none of them without a value;
 * other schemes ignored.
 * Whitespace never occurs in it: where it does, two headers were joined.
 */
function parseSignatureHeader(
  header: string,
): { timestamp: number; signatures: readonly Uint8Array[] } | undefined {
  if (/\s/.test(header)) return undefined
  const elements = header.split(',')
  const valuesOf = (key: string): string[] =>
    elements.flatMap((each) => (each.split('=', 1)[0] === key ? each.slice(key.length + 1) : []))
  const [times, digests] = [valuesOf('t'), valuesOf(scheme)]
  const timestamp = times.length === 1 ? parseTimestamp(times[0] ?? '') : undefined
  if (timestamp === undefined || digests.length === 0 || digests.includes('')) return undefined
  return { timestamp, signatures: digests.flatMap((each) => decodeHexDigest(each) ?? []) }
}

const named: ReadonlySet<string> = new Set([
  'id',
  'type',
  'account',
  'context',
  'livemode',
  'created',
  'api_version',
])

function nameStripeEvent(request: RawRequest, ownAccount: string | undefined): NamedEvent {
  const fields = readTopLevel(request.rawBody, named) ?? new Map<string, TopLevelValue>()
  const event = nameEvent(request, () => ({
    id: keepableName(fields.get('id')),
    type: fields.get('type'),
    // Snapshot events have Unix seconds, thin ones ISO text.
    time: fields.get('created'),
    environment: environmentOf(fields.get('livemode'), true, false),
    account: accountOf(fields, request.rawBody, ownAccount),
  }))
  const apiVersion = keepableName(fields.get('api_version'))
  return apiVersion === undefined ? event : { ...event, apiVersion }
}

/**
 * The account of a Connect event, or of a member of an organization: those events carry only a
 * `context`, a path that ends in the account, which says "another" only when our own is known.
 *
 * An account that is there and cannot be kept is never taken for our own: it gets a stand-in that no
 * source admits, so that the event is stored and grants nothing.
 */
function accountOf(
  fields: ReadonlyMap<string, TopLevelValue>,
  rawBody: Uint8Array,
  ownAccount: string | undefined,
): string | undefined {
  const account = fields.get('account') ?? undefined
  if (account !== undefined) return keepableName(account) ?? bodyIdentity(rawBody)
  const context = fields.get('context') ?? undefined
  if (context === undefined || ownAccount === undefined) return undefined
  const last = keepableName(context)?.split('/').at(-1)
  if (!last) return bodyIdentity(rawBody)
  return last === ownAccount ? undefined : last
}
