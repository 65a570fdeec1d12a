/** The object that `createInline` returns: its time limit, its log and its shutdown. */
import { invalid } from '../../base/core/config-problem.ts'
import type { Limits } from '../../base/core/limits.ts'
import { checkAction } from '../../base/core/unknown-options.ts'
import { warnOnce } from '../../base/core/warn-once.ts'
import { fewestDays, pruneIds } from '../../engine/inbox/inline-table.ts'
import { createRequestReceiver, type ReceiveOptions } from '../../engine/inbox/receive-request.ts'
import type { IngestOutcome } from '../../engine/inbox/receiver.ts'
import { providerKey } from '../../engine/inbox/large-bodies.ts'
import { countRefusal } from '../../engine/inbox/rejection-reasons.ts'
import type { IngestRequest } from '../../engine/inbox/verify.ts'
import { processWide } from '../../base/runtime/process-wide.ts'
import { within, withTimeout } from '../../base/runtime/timeout.ts'
import { isWorkerd } from '../../base/runtime/workerd.ts'
import { applyDelivery, failed, ingestDelivery } from './delivery.ts'
import {
  checkOptions,
  openInline,
  unreachableInline,
  type InlineOptions,
  type InlineParts,
} from './options.ts'
import { reporterOf } from './reporter.ts'
import type { Call, InlineResult } from './run-event.ts'

/** What `createInline` returns. The Node, Express and Fastify mounts accept it. */
export interface Inline {
  /** The limits, with their defaults. */
  readonly limits: Limits
  /**
   * Receives a webhook as a Fetch `Request`, and responds once its handler's transaction has ended.
   *
   * - 200: the event was processed, is a duplicate, has no handler, or is a test event in live mode.
   * - 400: the signature is wrong.
   * - 503 with `HKL_INBOX_UNAVAILABLE`: any failure, also a `PermanentError`, because the sender has the only
   *   copy. So is a live event in test mode, and a Mollie payment that the API key cannot find.
   *
   * A request without a result gets 503 after 90% of `limits.requestTimeoutMs`, which includes `gather`. Its
   * handler may still commit until `limits.watchdogMs`.
   *
   * The thin form of a handled Stripe event, such as `v1.invoice.paid`, gets 503 until a snapshot of its type has
   * been handled without `notOurs`. If you receive both styles, avoid those errors with `handle('stripe',
   * 'v1.invoice.paid', async () => {})`.
   */
  receive(request: Request, options: ReceiveOptions): Promise<Response>
  /** Receives a webhook whose body your route has already read. */
  ingest(request: IngestRequest): Promise<IngestOutcome>
  /** Runs a delivery without checking its signature. Returns a result for each event, or rejects with the handler's error. */
  apply(request: IngestRequest): Promise<InlineResult[]>
  /** Deletes the ids that are older than `days` (default 400, at least 30), and returns their number. */
  prune(options?: { readonly days?: number }): Promise<number>
  /** Waits for running requests, and ends a pool that it opened. */
  stop(): Promise<void>
}

/** By instance, for the command line. */
export const optionsOfInline: WeakMap<object, InlineOptions> = processWide(
  'inline',
  () => new WeakMap(),
)

/**
 * Runs each event's handler once, inside the webhook's request. It needs one table and no worker.
 *
 * Call it at the top of a module, without a global cache. It neither connects nor needs its secrets until the
 * first webhook, so a build works without them. On Cloudflare Workers, call it inside `fetch`, with `database:
 * env.HYPERDRIVE.connectionString`. A handler runs in its request's async context, so Next.js's `revalidatePath`,
 * `headers` and `after` work in it. `outbox.add` is refused. After `notOurs`, the writes stay and the id does not,
 * so a replay runs again.
 *
 * Handlers leave one connection of your pool free, if it has more than one, and further events wait. An event
 * holds a connection while it waits for its `oneAtATime` key, and then restarts its transaction under a session's
 * advisory lock, so that `now()` follows the turns. PgBouncer is tested with that, and other poolers are not. On
 * pg, an event takes two round trips beside your statements, and a key adds one, or two on postgres.js and five on
 * Prisma.
 *
 * On a large machine, Node lets its young heap grow in a long burst. `--max-semi-space-size=16` keeps it at 32 MB.
 */
export function createInline(options: InlineOptions): Inline {
  const { limits } = checkOptions(options)
  for (const message of unreachableInline(options)) warnOnce(message)
  const reporter = reporterOf(options)
  const onIdle: (() => void)[] = []
  let opened: InlineParts | undefined
  let [calls, running] = [0n, 0]

  // On Workers a connection belongs to the request that opened it, and the runtime closes it afterwards.
  const open = (): InlineParts =>
    isWorkerd() ? openInline(options) : (opened ??= openInline(options))

  function track<T>(work: Promise<T>): Promise<T> {
    running++
    work.then(end, end)
    return work
  }

  function end(): void {
    if (--running === 0) for (const resolve of onIdle.splice(0)) resolve()
  }

  async function ingest(request: IngestRequest): Promise<IngestOutcome> {
    const call: Call = { key: ++calls, source: request.source, isOverdue: false }
    // The rest of the limit is for reading the request and sending the response.
    const ms = Math.ceil(limits.requestTimeoutMs * 0.9)
    const deadline = performance.now() + ms
    try {
      const parts = open()
      const work = track(ingestDelivery(parts, call, request, reporter))
      const outcome = await withTimeout(ms, work, () => {
        call.isOverdue = true
        throw new Error(
          `no result after ${ms} ms (limits.requestTimeoutMs): check the handler, the pool and the database`,
        )
      })
      // A serverless host may freeze the process after the response, so `onCommit` callbacks come first.
      await parts.functions.finished(deadline - performance.now(), { keys: [call.key] })
      return outcome
    } catch (error) {
      reporter.fail(error, request.source)
      return failed
    }
  }

  const providerOf = (name: string): string | undefined => options.sources[name]?.provider
  const inline = Object.freeze<Inline>({
    limits,
    receive: createRequestReceiver({
      receiver: { ...reporter, ingest, providerOf },
      limits,
      workOff: async () => {},
    }),
    ingest: Object.assign(ingest, {
      [providerKey]: providerOf,
      [countRefusal]: (source: string, reason: string, status: number) =>
        reporter.refuse(source, reason, { status }),
    }),
    async apply(request) {
      const [parts, call] = [open(), { key: ++calls, source: request.source, isOverdue: false }]
      const callbacks = (): Promise<void> =>
        parts.functions.finished(limits.watchdogMs, { keys: [call.key] })
      return track(applyDelivery(parts, call, request)).finally(callbacks)
    },
    async prune(given = {}) {
      checkAction('prune()', given, ['days'])
      const { days = limits.identityRetentionDays } = given
      if (!Number.isSafeInteger(days) || days < fewestDays)
        throw invalid(
          `days must be a whole number from ${fewestDays}, or a late retry would run again`,
        )
      const { connected, table } = open()
      return track(pruneIds(connected.database, table, days))
    },
    async stop() {
      const parts = opened
      opened = undefined
      const ms = limits.requestTimeoutMs + limits.watchdogMs
      if (running > 0) await within(ms, new Promise<void>((resolve) => onIdle.push(resolve)))
      await parts?.functions.finished(limits.watchdogMs)
      await parts?.connected.close?.()
    },
  })
  optionsOfInline.set(inline, options)
  return inline
}
