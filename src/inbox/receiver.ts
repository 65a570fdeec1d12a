/**
 * Verifies a delivery, stores it, and chooses the response. Nothing is stored before its signature is verified.
 *
 * The 200 comes from `#store`, once `Intake` has confirmed that the body, its event ids and a row for this
 * delivery are committed and flushed. The only other 200 is for a notification whose source finds nothing to
 * store. If the outcome is uncertain, the response is 503, and the provider delivers again.
 */
import type { ErrorCode } from '../core/errors.ts'
import { reach } from '../core/failpoints.ts'
import type { Limits } from '../core/limits.ts'
import type { SignalMap, Signals } from '../core/signals.ts'
import type { Tracing } from '../core/tracing.ts'
import { warnUnknown } from '../core/unknown-options.ts'
import type { Database } from '../postgres/executor.ts'
import { withTimeout } from '../runtime/timeout.ts'
import type { IncomingDelivery } from './intake-statement.ts'
import { toIncoming } from './intake-events.ts'
import type { StoredEvent } from './intake-store.ts'
import type { IntakeOptions, NotStored } from './intake.ts'
import { Intake } from './intake.ts'
import { withRecoveredId } from './late-copy.ts'
import type { HeadersInput } from './request-headers.ts'
import { headerLookup } from './request-headers.ts'
import { Rejections, unknownSource } from './rejections.ts'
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

/** The result of `hookledger.ingest`, with the HTTP status to respond with. */
export type IngestOutcome =
  | { readonly status: 200; readonly events: readonly StoredEvent[]; readonly reply?: string }
  | IngestRefusal

/** What a receiver needs. */
export interface ReceiverOptions {
  readonly database: Database
  /** By configured name. */
  readonly sources: ReadonlyMap<string, InboxSource>
  readonly limits: Pick<
    Limits,
    'bodyBytes' | 'intakeBatch' | 'intakeQueue' | 'lockTimeoutMs' | 'requestTimeoutMs'
  >
  readonly signals: Signals
  /** Milliseconds since 1970, to judge a delivery's age by. Default Date.now. */
  readonly now?: () => number
  /** See {@link IntakeOptions}. */
  readonly intake?: Pick<IntakeOptions, 'lanes' | 'queueBytes' | 'batchBytes' | 'handOver'>
  /** Absent or null: traces are off. */
  readonly tracing?: Tracing | null
}

/** How long a sender is asked to wait after 503, in seconds. */
const retryAfterSeconds = 5

/** Verifies and stores deliveries. */
export class Receiver {
  readonly #options: ReceiverOptions
  readonly #fetchMs: number
  readonly #now: () => number
  readonly #intake: Intake
  readonly #rejections: Rejections

  constructor(options: ReceiverOptions) {
    const { database, limits, signals } = options
    this.#options = options
    this.#now = options.now ?? Date.now
    this.#rejections = new Rejections(database, signals)
    // Half of the timeout is for reading the request, and half for storing it.
    const answerWithinMs = Math.ceil(limits.requestTimeoutMs / 2)
    this.#fetchMs = answerWithinMs
    this.#intake = new Intake({ ...options.intake, database, limits, signals, answerWithinMs })
  }

  /** Whether a source of this name is configured. */
  hasSource(name: string): boolean {
    return this.#options.sources.has(name)
  }

  /** Whether this source's routes name a merchant. */
  hasAccounts(name: string): boolean {
    return this.#options.sources.get(name)?.forAccount !== undefined
  }

  /** Stores a delivery. Never rejects; storing and each fetch get half of `limits.requestTimeoutMs`. */
  async ingest(request: IngestRequest): Promise<IngestOutcome> {
    // The deliveries of hookledger/testing also have their bytes as `body`.
    warnUnknown('ingest()', request, ['source', 'account', 'headers', 'rawBody'], 'body')
    const { sources, limits, tracing } = this.#options
    const configured = sources.get(request.source)
    if (configured === undefined) return this.refuse(unknownSource, 'unknown_source', notFound)
    if (!isBytes(request.rawBody)) return this.refuse(request.source, 'not_bytes', notBytes)
    if (request.rawBody.byteLength > limits.bodyBytes) {
      return this.refuse(request.source, 'too_large', tooLarge)
    }
    const delivery = { headers: headerLookup(request.headers), rawBody: request.rawBody }
    let bodies: readonly Uint8Array[] | null = []
    const nowMs = this.#now()
    let source: InboxSource
    try {
      // Without a lookup nothing is awaited, so that a request from before `stop` is still stored.
      const signer =
        (configured.forAccount ?? configured.prepare) === undefined
          ? verified(configured, delivery, nowMs)
          : await this.#signer(configured, request.account, delivery, nowMs)
      if (typeof signer === 'string') {
        const status = configured.invalidSignatureStatus ?? notAuthentic.status
        return this.refuse(request.source, signer, { ...notAuthentic, status })
      }
      source = signer
      if (source.unpack) bodies = await source.unpack(delivery, AbortSignal.timeout(this.#fetchMs))
    } catch (error) {
      const failure = error instanceof VerificationFailure ? error : undefined
      // The event may be genuine, so the provider must deliver it again.
      return this.refuse(
        request.source,
        failure?.reason ?? 'verify_failed',
        unavailable('unavailable'),
        failure?.message,
      )
    }
    if (bodies === null) {
      // It is counted, because an API key of the wrong account has the same result as a forged request.
      const nothing = {
        status: 200,
        events: [],
        ...(source.reply && { reply: source.reply }),
      } as const
      return this.refuse(request.source, 'unknown_object', nothing)
    }
    if (source.hasCopies === true) bodies = await this.#withRecoveredIds(source, bodies)
    if (bodies === null)
      return this.refuse(request.source, 'unavailable', unavailable('unavailable'))
    const accountFor = (named: string): string =>
      source.accountFor?.(named, delivery, nowMs) ?? named
    const store = (rawBody: Uint8Array): Promise<IngestOutcome> => {
      const incoming = toIncoming(source, { headers: delivery.headers, rawBody }, accountFor)
      if (tracing == null) return this.#store(request.source, incoming)
      return this.#storeTraced(tracing, request.source, incoming)
    }
    const outcome =
      bodies.length === 0
        ? await store(delivery.rawBody)
        : combined(await Promise.all(bodies.map(store)))
    return source.reply && outcome.status === 200 ? { ...outcome, reply: source.reply } : outcome
  }

  /** Counts a request that a transport refused before `ingest`, and returns the refusal. */
  refuse<R extends { readonly status: number }>(
    source: string,
    reason: string,
    refusal: R,
    detail?: string,
  ): R {
    const known = this.hasSource(source) ? source : unknownSource
    this.#rejections.count(known, reason, refusal.status, detail)
    this.#emitVerdict(known, 'refused')
    return refusal
  }

  /** Resolves when the rejected requests so far are counted in the database. */
  counted(): Promise<void> {
    return this.#rejections.written()
  }

  /** Refuses new deliveries, finishes the accepted ones, and writes the counts of rejections. */
  async stop(): Promise<void> {
    await this.#intake.stop()
    await this.#rejections.stop()
  }

  /** The source that verifies the delivery, or the reason why none does. */
  async #signer(
    configured: InboxSource,
    account: string | undefined,
    delivery: RawRequest,
    nowMs: number,
  ): Promise<InboxSource | string> {
    const check = async (source: InboxSource | null): Promise<InboxSource | string> => {
      if (source === null) return 'unknown_account'
      if (source.prepare) await source.prepare(delivery, AbortSignal.timeout(this.#fetchMs))
      return verified(source, delivery, nowMs)
    }
    if (configured.forAccount === undefined) return check(configured)
    const signer = await check(await configured.forAccount(account, 'cached'))
    // The merchant may have a new secret.
    return signer === 'mismatch' ? check(await configured.forAccount(account, 'recent')) : signer
  }

  /** Null if the database does not answer. */
  #withRecoveredIds(
    source: InboxSource,
    bodies: readonly Uint8Array[],
  ): Promise<Uint8Array[] | null> {
    const all = bodies.map((body) => withRecoveredId(this.#options.database, source, body))
    return withTimeout(this.#fetchMs, Promise.all(all), () => null).catch(() => null)
  }

  #emitVerdict(source: string, verdict: SignalMap['inbox.request.answered']['verdict']): void {
    if (this.#options.signals.has('inbox.request.answered'))
      this.#options.signals.emit('inbox.request.answered', { source, verdict })
  }

  async #storeTraced(
    tracing: Tracing,
    name: string,
    incoming: IncomingDelivery,
  ): Promise<IngestOutcome> {
    const span = tracing.delivery(name)
    const outcome = await this.#store(name, { ...incoming, trace: span.context })
    const isStored = outcome.status === 200
    span.end({
      eventIds: incoming.events.map(({ eventId }) => eventId),
      duplicate: isStored && outcome.events.every(isDuplicate),
      error: isStored ? null : 'unavailable',
    })
    return outcome
  }

  async #store(name: string, incoming: IncomingDelivery): Promise<IngestOutcome> {
    try {
      const step = reach('R3')
      if (step !== undefined) await step
    } catch {
      return this.refuse(name, 'unavailable', unavailable('unavailable'))
    }
    const result = await this.#intake.submit(incoming)
    if (result.stored) {
      this.#emitVerdict(name, result.events.every(isDuplicate) ? 'duplicate' : 'stored')
      return { status: 200, events: result.events }
    }
    return this.refuse(name, result.reason, unavailable(result.reason))
  }
}

/** A batch gets 200 only if all of it is stored. On a retry, the stored part is a duplicate. */
function combined(outcomes: readonly IngestOutcome[]): IngestOutcome {
  const events = outcomes.flatMap((each) => (each.status === 200 ? each.events : []))
  return outcomes.find((each) => each.status !== 200) ?? { status: 200, events }
}

const isDuplicate = ({ duplicate }: StoredEvent): boolean => duplicate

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
