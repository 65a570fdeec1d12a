/**
 * Decides whether a request is authentic, and names its events. It uses no table, so inline handlers share it.
 *
 * Every invalid signature gets the same 400 (401 on Shopify), and only counts by source and reason are
 * stored. Signed JSON that is malformed or too complex is stored as a dead event, so that the provider stops
 * retrying. An unusable event id is replaced by the body's hash.
 */
import type { ErrorCode } from '../../base/core/errors.ts'
import { warnUnknown } from '../../base/core/unknown-options.ts'
import { toIncoming } from './intake-events.ts'
import type { IncomingDelivery } from './intake-statement.ts'
import type { NotStored } from './intake.ts'
import { bodyLimit } from './large-bodies.ts'
import { headerLookup, type HeadersInput } from './request-headers.ts'
import { VerificationFailure, type InboxSource, type RawRequest } from './source.ts'

/** One request as a route hands it in. */
export interface IngestRequest {
  /** The name under which the source is configured. */
  readonly source: string
  /** For a `perAccount` source, the merchant's id from the route. Other sources ignore it. */
  readonly account?: string | undefined
  /** A `Headers`, Node's `request.headers`, a plain record, or a function from lower-case name to value. */
  readonly headers: HeadersInput
  /** The body's bytes exactly as they came. */
  readonly rawBody: Uint8Array
}

/** A request that was not stored. `message` may be shown to the sender. */
export interface IngestRefusal {
  readonly status: 400 | 401 | 404 | 413 | 503
  readonly code: ErrorCode
  readonly message: string
  readonly retryAfterSeconds?: number
}

/** An authentic request. */
export interface Verified {
  readonly source: InboxSource
  /** The bodies that the source has made of it. If there are none, the request's own body counts. */
  readonly unpacked: readonly Uint8Array[]
  /** Names the events of one body. */
  name(rawBody: Uint8Array): IncomingDelivery
}

/** A request without a usable event, and its response. */
export interface Unverified {
  readonly reason: string
  readonly outcome:
    | IngestRefusal
    | { readonly status: 200; readonly events: []; readonly reply?: string }
  /** For the log only. */
  readonly detail?: string | undefined
}

type Checked = Verified | Unverified

/** Never fails. Returns a promise only if the source has to look something up. */
export function verifyRequest(
  configured: InboxSource | undefined,
  request: IngestRequest,
  { bodyBytes, fetchMs, nowMs }: Record<'bodyBytes' | 'fetchMs' | 'nowMs', number>,
): Checked | Promise<Checked> {
  // The deliveries of hookledger/testing also have their bytes as `body`.
  warnUnknown('ingest()', request, ['source', 'account', 'headers', 'rawBody'], 'body')
  if (configured === undefined) return { reason: 'unknown_source', outcome: notFound }
  if (!isBytes(request.rawBody)) return { reason: 'not_bytes', outcome: notBytes }
  if (request.rawBody.byteLength > bodyLimit(bodyBytes, configured.provider))
    return { reason: 'too_large', outcome: tooLarge }
  const delivery = { headers: headerLookup(request.headers), rawBody: request.rawBody }
  const unpack = (signer: InboxSource | string): Checked | Promise<Checked> => {
    if (typeof signer === 'string') {
      const status = configured.invalidSignatureStatus ?? notAuthentic.status
      return { reason: signer, outcome: { ...notAuthentic, status } }
    }
    if (!signer.unpack) return accepted(signer, [], delivery, nowMs)
    const unpacking = Promise.resolve(signer.unpack(delivery, AbortSignal.timeout(fetchMs)))
    return unpacking.then((bodies) => accepted(signer, bodies, delivery, nowMs), failed)
  }
  try {
    return (configured.forAccount ?? configured.prepare) === undefined
      ? unpack(verified(configured, delivery, nowMs))
      : signerOf(configured, request.account, delivery, nowMs, fetchMs).then(unpack).catch(failed)
  } catch (error) {
    return failed(error)
  }
}

function accepted(
  source: InboxSource,
  unpacked: readonly Uint8Array[] | null,
  delivery: RawRequest,
  nowMs: number,
): Checked {
  const { reply } = source
  // It has a reason, because an API key of the wrong account has the same result as a forged request.
  if (unpacked === null)
    return {
      reason: 'unknown_object',
      outcome: { status: 200, events: [], ...(reply && { reply }) },
    }
  const accountFor = (named: string): string => source.accountFor?.(named, delivery, nowMs) ?? named
  const { headers } = delivery
  return {
    source,
    unpacked,
    name: (rawBody) => toIncoming(source, { headers, rawBody }, accountFor),
  }
}

/** The event may be genuine, so the provider must deliver it again. */
function failed(error: unknown): Unverified {
  const failure = error instanceof VerificationFailure ? error : undefined
  const reason = failure?.reason ?? 'verify_failed'
  return { reason, outcome: unavailable('unavailable'), detail: failure?.message }
}

/** The source that verifies the delivery, or the reason why none does. */
async function signerOf(
  configured: InboxSource,
  account: string | undefined,
  delivery: RawRequest,
  nowMs: number,
  fetchMs: number,
): Promise<InboxSource | string> {
  const check = async (source: InboxSource | null): Promise<InboxSource | string> => {
    if (source === null) return 'unknown_account'
    if (source.prepare) await source.prepare(delivery, AbortSignal.timeout(fetchMs))
    return verified(source, delivery, nowMs)
  }
  if (configured.forAccount === undefined) return check(configured)
  const signer = await check(await configured.forAccount(account, 'cached'))
  // The merchant may have a new secret.
  return signer === 'mismatch' ? check(await configured.forAccount(account, 'recent')) : signer
}

/** How long a sender is asked to wait after 503, in seconds. */
const retryAfterSeconds = 5

/** `instanceof` would reject a Uint8Array from another realm. */
function isBytes(body: unknown): boolean {
  return Object.prototype.toString.call(body) === '[object Uint8Array]'
}

/** 503, because the provider must not give the event up for a mistake in the app. */
const notBytes: IngestRefusal = {
  status: 503,
  code: 'HKL_INBOX_BODY_CONSUMED',
  message:
    'rawBody is not a Uint8Array, so the signature cannot be checked: read the raw body before any body parser (express.raw(), request.arrayBuffer()) and pass its bytes',
  retryAfterSeconds: 60,
}

const notFound: IngestRefusal = {
  status: 404,
  code: 'HKL_INBOX_SOURCE_UNKNOWN',
  message: 'no source of this name is configured',
}

export const tooLarge: IngestRefusal = {
  status: 413,
  code: 'HKL_INBOX_BODY_TOO_LARGE',
  message: "the body exceeds this endpoint's size limit",
}

/** The sender does not learn which check failed. */
const notAuthentic: IngestRefusal = {
  status: 400,
  code: 'HKL_INBOX_SIGNATURE_INVALID',
  message: 'the signature is invalid or expired',
}

const causes: Partial<Record<NotStored, string>> = {
  unstorable: "the delivery could not be stored; the receiver's log has the cause",
  sequences_behind: `the database's sequences are behind its tables: run "hookledger migrate" as an administrator`,
}

export function unavailable(reason: NotStored): IngestRefusal {
  const message = causes[reason] ?? 'the delivery was not stored; retry it'
  return { status: 503, code: 'HKL_INBOX_UNAVAILABLE', message, retryAfterSeconds }
}

/** The source if it verifies the delivery, or else the reason. */
function verified(source: InboxSource, delivery: RawRequest, nowMs: number): InboxSource | string {
  const verdict = source.verify(delivery, nowMs)
  return verdict.ok ? source : verdict.reason
}
