/** What a host without a long-lived worker does in one invocation: after a webhook, or on a schedule. */
import { setTimeout as sleep } from 'node:timers/promises'
import { deadlines } from '../../base/core/deadlines.ts'
import { invalid } from '../../base/core/config-problem.ts'
import type { Signals } from '../../base/core/signals.ts'
import { checkAction } from '../../base/core/unknown-options.ts'
import {
  decideGathering,
  drain,
  drainReceived,
  type RunOnceParts,
  type WorkDone,
} from '../../engine/worker/run-once.ts'
import type { RestoreCheck } from '../../engine/maintenance/restore-check.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import type { ReconcileReport } from '../../recovery/reconciliation/report.ts'
import {
  outOfTime,
  reconcileCondition,
  type ChecksWithoutApi,
} from '../../recovery/reconciliation/schedule/due.ts'
import type { Reconciler, ReconcilerOptions } from '../../recovery/reconciliation/reconciler.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { deliveryOf, forDeliveries, type Delivery } from '../../base/runtime/own-context.ts'
import { within } from '../../base/runtime/timeout.ts'
import { userFunctionsOf } from '../../base/runtime/user-functions.ts'
import type { AppConfig } from './app-config.ts'

/** Options of `runOnce`. */
export interface RunOnceOptions {
  /** No new work starts after this many milliseconds. Work in progress is finished. */
  readonly budgetMs: number
  /** Whether to advance the restore check's counter and run reconciliation and the audit when they are due. Default: true. */
  readonly checks?: boolean | undefined
}

/** What `runOnce` did. */
export interface RunOnceResult extends WorkDone {
  /** Present if reconciliation was due. */
  readonly reconciliation?: ReconcileReport
  /** Present if a check, a background job or the `rows` query failed, with one line for each. Other events are processed regardless. */
  readonly failures?: readonly string[]
}

/** The parts that an invocation uses. */
export interface InvocationParts {
  readonly signals: Signals
  readonly config: AppConfig
  features(which: 'configured'): Promise<readonly ChecksWithoutApi[]>
  runOnceParts(): Promise<RunOnceParts>
  reconciler(options: ReconcilerOptions): Promise<Reconciler>
  auditJob(of: 'invocation'): Job
  readonly restoreCheck: RestoreCheck
}

const busyKeyMs = 250
/** How long processing waits for the response, which the app's route may be holding back. */
const responseMs = 1000

/** Holds what a warm instance remembers between invocations. No timer outlives an invocation. */
export class Invocations {
  readonly #parts: InvocationParts
  readonly #deliveries = new Set<Delivery>()
  #closing = new AbortController()
  #received: bigint[] = []
  #processing: Promise<void> = Promise.resolve()
  #finishing: Promise<void> = Promise.resolve()

  constructor(parts: InvocationParts) {
    this.#parts = parts
  }

  /**
   * Processes received events, then the fetches, events and outbox operations that follow from them.
   * Concurrent requests share one run, which leaves connections free for receiving. Never rejects.
   */
  async afterResponse(keys: readonly bigint[]): Promise<void> {
    const delivery = deliveryOf(keys)
    const since = performance.now()
    const until = since + deadlines.afterResponse
    this.#deliveries.add(delivery)
    if (delivery.invocation?.responded) await within(responseMs, delivery.invocation.responded)
    const isQueued = this.#received.length > 0
    this.#received.push(...keys)
    // The next run waits for `#processing`, and must not wait for a retry or a callback.
    if (!isQueued)
      this.#finishing = forDeliveries(this.#deliveries, () => this.#processWithRetries(until))
    await this.#finishing
    this.#deliveries.delete(delivery)
    await userFunctionsOf(this.#parts).finished(until - performance.now(), { since })
  }

  /** Waits for the retries of the outbox, and of fetches that asked for one, that are due before `until`, because the next invocation may be a day away. */
  async #processWithRetries(until: number): Promise<void> {
    const { signal } = this.#closing
    let retries: number[] = []
    const run = async (keys: readonly bigint[]): Promise<void> => {
      retries = retries.filter((at) => at > performance.now())
      const stopListening = this.#parts.signals.on('outbox.attempt.failed', ({ nextInMs }) => {
        if (nextInMs !== null) retries.push(performance.now() + nextInMs)
      })
      const stopFetches = this.#parts.signals.on(
        'gather.request.failed',
        ({ errorCode, nextInMs }) => {
          if (errorCode === 'postponed') retries.push(performance.now() + nextInMs)
        },
      )
      try {
        const isLocked = await drainReceived(await this.#parts.runOnceParts(), keys, until)
        // The invocation that holds the event's `oneAtATime` key may end without processing it, so this one retries.
        if (isLocked && this.#parts.config.handlers.some(({ oneAtATime }) => oneAtATime))
          retries.push(performance.now() + busyKeyMs)
      } catch (error) {
        this.#report('work', error)
      } finally {
        stopListening()
        stopFetches()
      }
    }
    await (this.#processing = this.#processing.then(() => run(this.#received.splice(0))))
    while (Math.max(performance.now(), Math.min(...retries)) < until) {
      const waitMs = Math.max(1, Math.min(...retries) - performance.now())
      // Node warns of a leak if more than ten requests listen to one signal.
      await sleep(waitMs, undefined, { signal: AbortSignal.any([signal]) }).catch(() => {})
      if (signal.aborted) return
      await (this.#processing = this.#processing.then(() => run([])))
    }
  }

  /** Runs the restore check, all due work, and then reconciliation and the audit if they are due. */
  async runOnce(options: RunOnceOptions): Promise<RunOnceResult> {
    checkAction('runOnce()', options, ['budgetMs', 'checks'])
    const { budgetMs, checks = true } = options
    if (!(budgetMs >= 0)) throw invalid('runOnce: budgetMs must be a number, 0 or more')
    const since = performance.now()
    const until = since + budgetMs
    const parts = await this.#parts.runOnceParts()
    const failures = new Set<string>()
    const onLookupFailed = (message: string): void => void failures.add(message)
    const watched = {
      ...parts,
      onJobFailed: onLookupFailed,
      work: { ...parts.work, onLookupFailed },
    }
    try {
      const done = await (checks
        ? this.#withChecks(watched, until, failures)
        : drain(watched, until))
      const result = { ...done, idle: done.idle && !parts.jobs.some((job) => job.hasWorkLeft?.()) }
      return failures.size === 0 ? result : { ...result, failures: [...failures] }
    } finally {
      await parts.work.functions.finished(until - performance.now(), { since })
    }
  }

  async #withChecks(
    parts: RunOnceParts,
    until: number,
    failures: Set<string>,
  ): Promise<RunOnceResult> {
    const failed = (loop: string) => (error: unknown) =>
      void failures.add(this.#report(loop, error))

    await this.#parts.restoreCheck.run().catch(failed('fence'))
    let recovered = 0
    let reconciliation: ReconcileReport | null | undefined
    const decide = async (): Promise<void> => {
      const decided = await decideGathering(parts, until)
      recovered += decided
    }
    const features = await this.#parts.features('configured')
    const reconcile: Job = {
      name: 'reconcile',
      phase: 'periodic',
      condition: reconcileCondition(parts.db.schema, this.#parts.config, features, 'resumes'),
      turn: async () => {
        reconciliation = await this.#parts
          .reconciler({ decide })
          .then((reconciler) => reconciler.runDue(until))
          .catch(failed('reconcile'))
        return reconciliation != null
      },
    }
    const audit = this.#parts.auditJob('invocation')
    const { events, operations, idle } = await drain(parts, until, [reconcile, audit])
    const result: RunOnceResult = {
      events: events + recovered,
      operations,
      idle: idle && !reconciliation?.runs.some(({ error }) => error?.includes(outOfTime)),
      ...(reconciliation && { reconciliation }),
    }
    for (const { source, error } of result.reconciliation?.runs ?? [])
      if (error !== null && error !== outOfTime) failures.add(`reconcile ${source}: ${error}`)
    return result
  }

  /** Stops waiting for retries. */
  close(): void {
    this.#closing.abort()
    this.#closing = new AbortController()
  }

  #report(loop: string, error: unknown): string {
    const message = describeDatabaseError(error)
    this.#parts.signals.emit('worker.loop.failed', { loop, message })
    return `${loop}: ${message}`
  }
}
