/** Starts reconciliation runs: on a schedule, within a time budget, or on request. `run.ts` is the run itself. */
import type { Signals } from '../../base/core/signals.ts'
import type { Poller } from '../../base/postgres/poller.ts'
import { createLoop } from '../../base/runtime/loop.ts'
import { within } from '../../base/runtime/timeout.ts'
import type { ReconcileReport, RunOptions } from './report.ts'
import { reconcile } from './run.ts'
import { outOfTime, reconcileCondition } from './schedule/due.ts'
import { openDueRuns } from './schedule/schedule.ts'
import { startupWait } from './schedule/startup-wait.ts'
import { createSetup, type ReconcileParts, type ReconcileSetup } from './setup.ts'

/** The reconcile role of a process. Any number of them may share a database. */
export interface Reconciler {
  /** Starts the schedule. Does nothing if none is configured, or if no source has API access. */
  start(): void
  /** Aborts the current run, and returns whether it ended within `timeoutMs`. */
  stop(timeoutMs: number): Promise<boolean>
  /**
   * Reconciles now. A run that could not read everything is not `complete`, and gives the reason.
   *
   * @throws HookledgerError HKL_RECONCILE_NO_RECORDS if no selected source has API access
   */
  run(options: RunOptions): Promise<ReconcileReport>
  /** Runs what is due, ending by `until` (of `performance.now()`). Null if nothing is due. */
  runDue(until: number): Promise<ReconcileReport | null>
}

export interface ReconcilerOptions {
  /** Decides the recovered events in this process. Default: the workers do. */
  readonly decides?: boolean | undefined
  /** The same, with the caller's own function. */
  readonly decide?: (() => Promise<unknown>) | undefined
}

const minPollMs = 100
const maxPollMs = 10_000
const maxTimerMs = 2 ** 31 - 1

export function createReconciler(parts: ReconcileParts & { readonly poller?: Poller }): Reconciler {
  const { db, signals, config } = parts
  const schedule = config.reconcile
  const setup = createSetup(parts)
  const wait = startupWait(db, schedule?.everyMs ?? 0)
  let stopping = new AbortController()
  const pollMs = Math.min(maxPollMs, Math.max(minPollMs, (schedule?.everyMs ?? 0) / 20))
  const loop = createLoop({
    name: 'reconcile',
    minIdleMs: pollMs,
    maxIdleMs: pollMs,
    watch: parts.poller?.when(reconcileCondition(db.schema, config, parts.features)),
    signals,
    turn: async () => {
      const waitMs = await wait()
      if (waitMs > 0) return waitMs
      await reconcileDue(setup, { signal: stopping.signal })
      return false
    },
  })
  return {
    start() {
      if (schedule === null || setup.apiSources.length === 0) return
      stopping = new AbortController()
      loop.start()
    },
    async stop(timeoutMs) {
      stopping.abort()
      return within(timeoutMs, loop.stop())
    },
    async runDue(until) {
      if (schedule === null) return null
      const leftMs = Math.min(maxTimerMs, Math.max(0, Math.ceil(until - performance.now())))
      // The second half of the time is for processing and comparing what was listed.
      const listUntil = until - leftMs / 2
      const checkUntil = until - leftMs / 4
      return reconcileDue(setup, { signal: AbortSignal.timeout(leftMs), listUntil, checkUntil })
    },
    run: async (options) => emitRuns(signals, await reconcile(setup, options)),
  }
}

async function reconcileDue(
  setup: ReconcileSetup,
  limits: Pick<RunOptions, 'signal' | 'listUntil' | 'checkUntil'>,
): Promise<ReconcileReport | null> {
  const options = { ...limits, actor: `reconciler:${process.pid}` }
  const due = await openDueRuns(setup, options)
  const [first] = due
  if (first === undefined) return null
  const sources = due.map(({ source }) => source)
  const report = await reconcile(setup, { ...options, how: first.how, sources, isDue: true }, due)
  return emitRuns(setup.signals, report)
}

function emitRuns(signals: Signals, report: ReconcileReport): ReconcileReport {
  for (const { coverage, startedAt, finishedAt, ...run } of report.runs) {
    const records = Object.values(coverage).reduce((sum, each) => sum + each.records, 0)
    const durationMs = finishedAt.getTime() - startedAt.getTime()
    signals.emit('reconcile.run.ended', {
      ...run,
      records,
      durationMs,
      isOutOfTime: run.error === outOfTime,
    })
  }
  return report
}
