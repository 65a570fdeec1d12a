/**
 * Standard Webhooks (and Svix, whose headers differ in name only): verifies id, timestamp and raw
 * bytes under `v1` (HMAC-SHA256) or `v1a` (Ed25519), and takes the event's id from the signed header.
 */
import { Buffer } from 'node:buffer'
import type { UntypedBody } from '../engine/workflow/events/event.ts'
import { nameEvent } from './shared/source/define-source.ts'
import { dateOfText, keepableName } from './shared/source/event-naming.ts'
import { withDeferredProblem } from './shared/source/deferred-problem.ts'
import type { NamedEvent, RawRequest, Source, Verdict } from './shared/source/provider.ts'
import type { SigningKey } from './shared/source/signature.ts'
import {
  decodeBase64,
  decodeBase64Digest,
  ed25519Key,
  findSigner,
  hmacKey,
  hmacSha256,
  judgeAge,
  parseTimestamp,
} from './shared/source/signature.ts'
import type { SourceOptions } from './shared/source/source-options.ts'
import {
  badSecret,
  givenMembers,
  invalid,
  requireSecrets,
  resolveSourceOptions,
  sourceOptions,
} from './shared/source/source-options.ts'
import { readTopLevel } from './shared/source/top-level.ts'
import { warnUnknown } from '../base/core/unknown-options.ts'
import { noPatterns } from './shared/source/type-forms.ts'

/** Options of `standardWebhooks()`, which accepts `webhook-*` and `svix-*` headers. */
export interface StandardWebhooksOptions extends SourceOptions {
  /**
   * The sender's secrets, copied as it shows them. Give both during a rotation.
   * Each is a `whsec_<base64>` of 24 bytes or more, a text of 24 characters or more such as `polar_whs_…`, or
   * a `whpk_<base64>` public key. A `whsec_` secret also works without its prefix, or with `v1,` before it.
   */
  readonly signingSecrets: readonly (string | undefined)[]
  /**
   * The top-level field of the body that holds the event type.
   * Default: the first of `type`, `event_type`, `eventType`, `event`, `event_name`, `eventName`.
   */
  readonly typeField?: string | undefined
  /** Accepts a text secret of any length, for senders that let users choose it. Default: `false`. */
  readonly textSecrets?: boolean | undefined
}

/** A sender of Standard Webhooks. */
export type StandardWebhooksSource<Events = Readonly<Record<string, UntypedBody>>> = Source<
  'standard-webhooks',
  Events
>

/** The fewest bytes of a shared secret that the specification permits. */
const fewestSecretBytes = 24

const ed25519KeyBytes = 32

/** The specification recommends `type`, but Svix leaves the name to each sender. */
const usualTypeFields = ['type', 'event_type', 'eventType', 'event', 'event_name', 'eventName']

/**
 * Receives Standard Webhooks. `Events` maps event types to bodies. An invalid option is reported at
 * startup.
 * @example
 * standardWebhooks<{ 'invoice.paid': { type: 'invoice.paid'; data: { id: string } } }>({
 *   signingSecrets: [process.env.BILLING_WEBHOOK_SECRET],
 * })
 */
export function standardWebhooks<Events = Readonly<Record<string, UntypedBody>>>(
  options: StandardWebhooksOptions,
): StandardWebhooksSource<Events> {
  warnUnknown('standardWebhooks()', options, [
    'signingSecrets',
    'typeField',
    'textSecrets',
    ...sourceOptions,
  ])
  return withDeferredProblem<StandardWebhooksSource<Events>>(
    'standard-webhooks',
    () => makeStandardWebhooks(options),
    givenMembers(options),
  )
}

function makeStandardWebhooks<Events>(
  options: StandardWebhooksOptions,
): StandardWebhooksSource<Events> {
  const maker = 'standardWebhooks()'
  const { account, environment, toleranceSeconds } = resolveSourceOptions(maker, options)
  const secrets = requireSecrets(maker, 'signingSecrets', options.signingSecrets)
  const keys = secrets.map((secret, index) =>
    toKey(secret, `signingSecrets[${index}]`, options.textSecrets === true),
  )
  const shared = secrets.find((secret) => !secret.startsWith('whpk_'))
  const nameMessage = messageNamer(options.typeField)
  return Object.freeze({
    provider: 'standard-webhooks',
    account,
    environment,
    allowsAccount: (other: string) => other === account,
    verify: (request: RawRequest, nowMs: number) =>
      verifyMessage(keys, request, nowMs, toleranceSeconds),
    misspelled: noPatterns,
    name: (request: RawRequest) => [nameMessage(request)],
    ...(shared !== undefined && { sign: signer(shared) }),
    ...givenMembers(options),
  })
}

function toKey(secret: string, place: string, isText: boolean): SigningKey {
  const wrong = (problem: string): Error => badSecret('standardWebhooks()', place, problem)
  if (secret.startsWith('whsk_')) {
    throw wrong('is a private key; use the public key (whpk_…) instead')
  }
  if (secret.startsWith('whpk_')) {
    const publicKey = decodeSecret(secret.slice('whpk_'.length))
    if (publicKey?.byteLength === ed25519KeyBytes) return ed25519Key('v1a', publicKey)
    throw wrong(`is not a public key of ${ed25519KeyBytes} bytes`)
  }
  // Supabase shows its secrets as `v1,whsec_…`.
  const encoded = secret.replace(/^(?:v1,)?whsec_/, '')
  const bytes = decodeSecret(encoded)
  const textKey = hmacKey('v1', Buffer.from(secret, 'utf8'))
  if (bytes !== undefined && bytes.byteLength >= fewestSecretBytes) {
    // Polar signs with either form, and a secret does not show which.
    const keys = [hmacKey('v1', bytes), textKey]
    return { scheme: 'v1', matches: (...signed) => keys.some((key) => key.matches(...signed)) }
  }
  if (isText || (encoded === secret && secret.length >= fewestSecretBytes)) return textKey
  if (bytes === undefined) throw wrong('is not base64; copy the whole secret again')
  throw wrong(`decodes to fewer than ${fewestSecretBytes} bytes`)
}

/** Unlike a signature, a secret may lack its padding or use the URL-safe alphabet. */
function decodeSecret(text: string): Uint8Array | undefined {
  return /^[\w+/-]+={0,2}$/.test(text) ? Buffer.from(text, 'base64') : undefined
}

function signer(secret: string): Source['sign'] {
  const bytes = decodeSecret(secret.replace(/^(?:v1,)?whsec_/, ''))
  const key = bytes && bytes.byteLength >= fewestSecretBytes ? bytes : secret
  return ({ id, body }, nowMs) => {
    const time = String(Math.floor(nowMs / 1000))
    const digest = hmacSha256(key, { prefix: `${id}.${time}.`, body: Buffer.from(body) })
    const signature = `v1,${digest.toString('base64')}`
    return {
      body,
      headers: { 'webhook-id': id, 'webhook-timestamp': time, 'webhook-signature': signature },
    }
  }
}

/**
 * The id, timestamp and signature, all from one family of names: a header of the other family is never signed,
 * so mixing them would let anybody put a new id on an old signature. Verification and naming both read here.
 */
function messageHeaders(headers: RawRequest['headers']): (string | undefined)[] {
  const family = headers('webhook-signature') === undefined ? 'svix' : 'webhook'
  return ['id', 'timestamp', 'signature'].map((name) => headers(`${family}-${name}`))
}

function verifyMessage(
  keys: readonly SigningKey[],
  { headers, rawBody }: RawRequest,
  nowMs: number,
  toleranceSeconds: number,
): Verdict {
  const [id, sentAt, signature] = messageHeaders(headers)
  if (!id || !sentAt || !signature) return { ok: false, reason: 'missing' }
  const timestamp = parseTimestamp(sentAt)
  const signatures = parseSignatures(signature)
  if (timestamp === undefined || signatures === undefined) return { ok: false, reason: 'malformed' }
  const content = { prefix: `${id}.${timestamp}.`, body: rawBody }
  const secret = findSigner(keys, content, (scheme) => signatures[scheme] ?? [])
  if (secret === -1) return { ok: false, reason: 'mismatch' }
  const age = judgeAge(timestamp, nowMs, toleranceSeconds)
  return age === undefined ? { ok: true, secret } : { ok: false, reason: age }
}

/**
 * `v1,<base64> v1a,<base64> …` by scheme; versions that we do not know are skipped. Undefined when an
 * element has not exactly one comma: two headers were joined, or it is no list of signatures.
 */
function parseSignatures(header: string): Record<string, Uint8Array[]> | undefined {
  const signatures = { v1: [] as Uint8Array[], v1a: [] as Uint8Array[] }
  for (const element of header.split(' ')) {
    if (element === '') continue
    const [scheme, text, ...more] = element.split(',')
    if (scheme === undefined || text === undefined || more.length > 0) return undefined
    if (scheme !== 'v1' && scheme !== 'v1a') continue
    const bytes = scheme === 'v1' ? decodeBase64Digest(text) : decodeBase64(text)
    if (bytes !== undefined) signatures[scheme].push(bytes)
  }
  return signatures
}

function messageNamer(typeField: string | undefined): (request: RawRequest) => NamedEvent {
  if (typeField !== undefined && keepableName(typeField) === undefined) {
    throw invalid('standardWebhooks()', 'typeField', 'must be the name of a top-level field')
  }
  const typeFields = typeField === undefined ? usualTypeFields : [typeField]
  const wanted = new Set([...typeFields, 'timestamp'])
  return (request) =>
    nameEvent(request, ({ headers, rawBody }) => {
      const [id, sentAt = ''] = messageHeaders(headers)
      const fields = readTopLevel(rawBody, wanted)
      const type = typeFields.map((field) => fields?.get(field)).find(keepableName)
      const time = fields?.get('timestamp')
      return { id, type, time: dateOfText(time) ? time : parseTimestamp(sentAt) }
    })
}
