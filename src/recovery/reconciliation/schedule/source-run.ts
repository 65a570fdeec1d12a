/** The state of one run over one source: its row and heartbeat, its API client, and what it has counted. */
import { callFailures, type FailureCode } from '../../../base/core/failure-codes.ts'
import type { RunDeps } from '../run-deps.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { describeDatabaseError, sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { SeenRecords } from '../compare/seen-records.ts'
import { createProviderClient, type ProviderClient } from '../provider/client.ts'
import { KeyFindings } from '../provider/key-findings.ts'
import type { ApiSource } from '../provider/sources.ts'
import { Steps } from '../provider/steps.ts'
import { UnreadableAccounts } from '../provider/unreadable-accounts.ts'
import type { RunOptions, RunReport, StageProgress } from '../report.ts'
import { retryTransient } from '../retry-transient.ts'
import { Coverage } from '../scan/coverage.ts'
import { MalformedRecords } from '../scan/malformed-records.ts'
import { RunPlan } from './plan.ts'
import { heartbeatMs } from './due.ts'
import { closeRun, touchRun, type OpenedRun, type RunCounts } from './run-records.ts'

export class SourceRun {
  readonly runId: string
  readonly source: ApiSource
  readonly options: RunOptions
  readonly signal: AbortSignal
  /** The database's time when the run began. */
  readonly now: Date
  /** `now` minus the lag. Providers list newer records unreliably, so those are left for the next run. */
  readonly settledBefore: Date
  readonly client: ProviderClient
  readonly steps: Steps
  readonly unreadable: UnreadableAccounts
  readonly plan: RunPlan
  readonly malformed: MalformedRecords
  readonly seen: SeenRecords = new SeenRecords()
  readonly coverage: Coverage = new Coverage()
  readonly counts: Record<'opened' | 'closed' | 'repaired', number> = {
    opened: 0,
    closed: 0,
    repaired: 0,
  }
  /** The requests of takings, which have a budget of their own. */
  takingsCalls = 0
  readonly #db: Database
  readonly #opened: OpenedRun
  readonly #heartbeat: NodeJS.Timeout
  /** By error, the checks that it has stopped. */
  readonly #failures = new Map<string, string[]>()
  #leftBecause: string | undefined
  #hasRest = false
  #hasAdvanced = false

  constructor(
    deps: RunDeps,
    source: ApiSource,
    options: RunOptions & { readonly signal: AbortSignal },
    opened: OpenedRun,
    now: Date,
  ) {
    const { db, settings } = deps
    const { runId } = opened
    const { signal, listUntil } = options
    const { callsPerSecond, callsPerPass: budget } = settings
    this.#db = db
    this.#opened = opened
    this.runId = runId
    this.source = source
    this.options = options
    this.signal = signal
    this.now = now
    this.settledBefore = new Date(now.getTime() - settings.lagMs)
    this.client = createProviderClient(source, { callsPerSecond, budget, signal, listUntil })
    this.steps = new Steps(signal, new KeyFindings(deps, source.name))
    this.unreadable = new UnreadableAccounts(deps, source, this.steps)
    this.malformed = new MalformedRecords(deps, this)
    this.plan = new RunPlan(deps, this)
    // A lost heartbeat does not fail the run: its own statements will meet the same trouble.
    const beat = (): void => void touchRun(db, runId, this.#totals()).catch(() => {})
    this.#heartbeat = setInterval(beat, heartbeatMs).unref()
  }

  /** False if the daily checks are due: in a run by hand, and in the one part of a deep run in which its lists end. */
  get isRoutine(): boolean {
    return this.options.how === 'scheduled' || this.steps.isOutOfTime
  }

  /** A check calls this when it has stored progress. Only a run that made none fails when its time ends. */
  advanced(): void {
    this.#hasAdvanced = true
  }

  /** A check calls this when it has stored progress, and has no time for the rest. The run is then not complete. */
  continueLater(): void {
    this.advanced()
    this.#hasRest = true
  }

  /** A check calls this when it continues without a fetch that failed or had no call left. The run is then not complete. */
  leaveFetch(reason: string, code?: FailureCode): void {
    this.steps.noteCode(reason, code)
    this.#leftBecause ??= reason
  }

  count({ opened = 0, closed = 0 }: { readonly opened?: number; readonly closed?: number }): void {
    this.counts.opened += opened
    this.counts.closed += closed
  }

  progress(stage: StageProgress): void {
    const { records, injected } = this.coverage
    const position = { kind: null, reached: null, to: null, ...stage }
    this.options.onProgress?.({ ...position, source: this.source.name, records, injected })
  }

  /** Records an unexpected error as this run's failure, so that the other sources and checks continue. */
  async guard(stage: () => Promise<void>, check?: string): Promise<void> {
    try {
      await stage()
    } catch (error) {
      if (this.signal.aborted) return this.steps.interrupt()
      const failure = describeFailure(error)
      const checks = this.#failures.get(failure) ?? []
      this.#failures.set(failure, check === undefined ? checks : [...checks, check])
    }
  }

  /** Records what remains to be done, after the last stage that calls the provider. */
  async finishSource(): Promise<void> {
    if (this.signal.aborted && this.options.listUntil !== undefined)
      await this.plan.saveAfterAbort()
    for (const problem of this.malformed.problems.values()) this.steps.problems.push(problem)
    this.count(await retryTransient(() => this.steps.key.write()))
    this.count(await retryTransient(() => this.unreadable.write()))
  }

  /** After the last stage, leaves the unfinished checks to the next invocation. */
  async saveRest(): Promise<void> {
    const { steps, plan, options } = this
    if (this.#hasRest) steps.interrupt()
    if (!steps.isInterrupted || options.listUntil === undefined) return
    if (this.#hasAdvanced || plan.hasAdvanced) steps.reportAsOutOfTime()
    if (plan.hasEnded) await plan.saveForChecks()
  }

  stopHeartbeat(): void {
    clearInterval(this.#heartbeat)
  }

  async close(): Promise<RunReport> {
    const { runId, coverage } = this
    const failures = [...this.#failures].map(([failure, checks]) =>
      checks.length === 0 ? failure : `checking ${checks.join(', ')}: ${failure}`,
    )
    const problems = failures.length > 0 ? failures : this.steps.problems
    const because = this.#leftBecause
    const left =
      because === undefined || problems.includes(because)
        ? []
        : [`some checks are left for a later run: ${because}`]
    const error = [...problems, ...left].join('; ').slice(0, 1000) || null
    const code = this.steps.codeOf(
      because === undefined ? problems : [...new Set([...problems, because])],
    )
    // `hasEndedSql` holds only if the run has no other problem.
    const errorCode = problems.length === 0 ? leftCode(code) : code
    const state = failures.length > 0 ? 'failed' : error === null ? 'complete' : 'incomplete'
    const finishedAt = await retryTransient(() =>
      closeRun(this.#db, runId, { state, error, errorCode }, this.#totals()),
    )
    return {
      runId,
      source: this.source.name,
      how: this.#opened.how,
      state,
      error,
      coverage: coverage.toJSON(),
      calls: this.client.calls + this.takingsCalls,
      injected: coverage.injected,
      ...this.counts,
      startedAt: this.#opened.startedAt,
      finishedAt,
    }
  }

  #totals(): RunCounts {
    return { ...this.counts, coverage: this.coverage, calls: this.client.calls + this.takingsCalls }
  }
}

function leftCode(code: FailureCode): FailureCode {
  return `left_${callFailures.find((each) => each === code) ?? 'unknown'}`
}

/** The text is stored and shown, so it omits the values that a database error may quote. */
function describeFailure(error: unknown): string {
  if (sqlstateOf(error) !== undefined) return describeDatabaseError(error)
  return error instanceof Error ? error.message.slice(0, 500) : 'it failed without an error'
}
