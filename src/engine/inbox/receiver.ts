/**
 * Verifies a delivery, stores it, and chooses the response. Nothing is stored before its signature is verified.
 *
 * The 200 comes from `#store`, once `Intake` has confirmed that the body, its event ids and a row for this
 * delivery are committed and flushed. The only other 200 is for a notification whose source finds nothing to
 * store. If the outcome is uncertain, the response is 503, and the provider delivers again.
 */
import { reach } from '../../base/core/failpoints.ts'
import type { Limits } from '../../base/core/limits.ts'
import type { SignalMap, Signals } from '../../base/core/signals.ts'
import type { Tracing } from '../../base/core/tracing.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { withTimeout } from '../../base/runtime/timeout.ts'
import type { IncomingDelivery } from './intake-statement.ts'
import type { StoredEvent } from './intake-store.ts'
import type { IntakeOptions, NotStored } from './intake.ts'
import { Intake } from './intake.ts'
import { withRecoveredId } from './late-copy.ts'
import { Rejections, unknownSource } from './rejections.ts'
import type { SetupLog } from './setup-log.ts'
import type { InboxSource } from './source.ts'
import { unavailable, verifyRequest, type IngestRefusal, type IngestRequest } from './verify.ts'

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
  readonly setupLog?: SetupLog
  /** Milliseconds since 1970, to judge a delivery's age by. Default Date.now. */
  readonly now?: () => number
  /** See {@link IntakeOptions}. */
  readonly intake?: Pick<IntakeOptions, 'lanes' | 'queueBytes' | 'batchBytes' | 'handOver'>
  /** Absent or null: traces are off. */
  readonly tracing?: Tracing | null
}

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

  providerOf(name: string): string | undefined {
    return this.#options.sources.get(name)?.provider
  }

  /** Whether this source's routes name a merchant. */
  hasAccounts(name: string): boolean {
    return this.#options.sources.get(name)?.forAccount !== undefined
  }

  /** Stores a delivery. Never rejects; storing and each fetch get half of `limits.requestTimeoutMs`. */
  async ingest(request: IngestRequest): Promise<IngestOutcome> {
    const { sources, limits, tracing, setupLog } = this.#options
    const checking = verifyRequest(sources.get(request.source), request, {
      bodyBytes: limits.bodyBytes,
      fetchMs: this.#fetchMs,
      nowMs: this.#now(),
    })
    // Without a lookup nothing is awaited, so that a request from before `stop` is still stored.
    const checked = checking instanceof Promise ? await checking : checking
    if ('reason' in checked)
      return this.refuse(request.source, checked.reason, checked.outcome, checked.detail)
    const { source } = checked
    let bodies = checked.unpacked
    try {
      if (source.hasCopies === true) bodies = await this.#withRecoveredIds(source, bodies)
    } catch (error) {
      return this.#notStored(request.source, 'unavailable', error)
    }
    const store = (rawBody: Uint8Array): Promise<IngestOutcome> => {
      const incoming = checked.name(rawBody)
      for (const { namespace } of incoming.events)
        if (namespace.environment !== source.environment)
          setupLog?.otherEnvironment(request.source, namespace.environment)
      if (tracing == null) return this.#store(request.source, incoming)
      return this.#storeTraced(tracing, request.source, incoming)
    }
    const outcome =
      bodies.length === 0
        ? await store(request.rawBody)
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
    const { setupLog, sources } = this.#options
    setupLog?.refused(known, reason, refusal.status, detail, sources.get(known)?.provider)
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

  #withRecoveredIds(source: InboxSource, bodies: readonly Uint8Array[]): Promise<Uint8Array[]> {
    const all = bodies.map((body) => withRecoveredId(this.#options.database, source, body))
    return withTimeout(this.#fetchMs, Promise.all(all), () => {
      throw new Error(`it did not answer within ${this.#fetchMs} ms`)
    })
  }

  #notStored(source: string, reason: NotStored, error: unknown): IngestRefusal {
    const refusal = unavailable(reason)
    if (error === undefined) return this.refuse(source, reason, refusal)
    this.#options.setupLog?.databaseFailed(source, error)
    this.#rejections.count(source, reason, refusal.status)
    this.#emitVerdict(source, 'refused')
    return refusal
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
    return this.#notStored(name, result.reason, result.error)
  }
}

/** A batch gets 200 only if all of it is stored. On a retry, the stored part is a duplicate. */
function combined(outcomes: readonly IngestOutcome[]): IngestOutcome {
  const events = outcomes.flatMap((each) => (each.status === 200 ? each.events : []))
  return outcomes.find((each) => each.status !== 200) ?? { status: 200, events }
}

const isDuplicate = ({ duplicate }: StoredEvent): boolean => duplicate
