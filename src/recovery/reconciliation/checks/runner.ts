/**
 * Runs the checks, and keeps their time, requests and failures. A batch's findings commit with its position, so an
 * interrupted check loses nothing. A check that fails is reported, and stops no other.
 *
 * A check that sees everything in one statement returns its findings, usually from `resolveOthers`.
 * One that reads many rows uses `visit` with a selection from select.ts. One with rules about the
 * ledger's orders uses `OrderSweep`, which also closes findings and isolates damaged orders. One
 * that asks a provider uses `fetchEach`, and `request` before each fetch. An order that needs a
 * fetch is queued in its batch's commit, and its findings stay open until it is judged again.
 */
import { carriedCode } from '../../../base/core/failure-codes.ts'
import { deadlines } from '../../../base/core/deadlines.ts'
import { withTimeout } from '../../../base/core/with-timeout.ts'
import { RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import { BudgetSpent } from '../provider/client.ts'
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import type { Batch, CheckResult, CheckWindow } from './check.ts'

/**
 * - `before`: once, before any source is read.
 * - `source`: for each source, after its comparison.
 * - `database`: once, after all sources.
 * - `after`: for each source, after the automatic repairs.
 */
export type Stage = 'before' | 'source' | 'database' | 'after'

export interface Check<Deps> {
  /** The run's error names the check that failed. */
  readonly name: string
  readonly stage: Stage
  /** A check that sees everything at once returns its result. The others use `visit` and `fetchEach`. */
  run(deps: Deps, check: CheckRun): Promise<CheckResult | void>
}

export async function runChecks<Deps extends RunDeps>(
  deps: Deps & { readonly checks: readonly Check<Deps>[] },
  stage: Stage,
  run: SourceRun,
  window: CheckWindow,
): Promise<void> {
  const context = new CheckRun(deps, stage, run, window)
  for (const check of deps.checks.filter((each) => each.stage === stage))
    await run.guard(async () => {
      try {
        await context.commit((await check.run(deps, context)) ?? {})
      } catch (error) {
        if (!(error instanceof BudgetSpent)) throw error
        run.steps.report(error.message)
      }
    }, check.name)
}

export class CheckRun {
  /** A stage that belongs to no source uses the first source's run. */
  readonly run: SourceRun
  readonly window: CheckWindow
  readonly #deps: RunDeps
  readonly #until: number

  constructor(deps: RunDeps, stage: Stage, run: SourceRun, window: CheckWindow) {
    this.#deps = deps
    this.run = run
    this.window = window
    this.#until = run.options[stage === 'source' ? 'listUntil' : 'checkUntil'] ?? Infinity
  }

  /** Judges at least one batch, so that even the shortest runs get through a selection in the end. */
  async visit(
    selection: AsyncIterable<Batch> | Iterable<Batch>,
    judge: (ids: readonly string[]) => Promise<CheckResult | void>,
  ): Promise<void> {
    for await (const { ids, save, rest } of selection) {
      await this.commit((ids.length > 0 && (await judge(ids))) || {}, save)
      if (save && ids.length > 0 && rest !== 'optional') this.run.advanced()
      if (rest === undefined || !this.#isOver) continue
      if (rest === 'due') this.run.continueLater()
      return
    }
  }

  /**
   * Judges items that need requests, one at a time. It stops for lack of time only after a result with `save`, because
   * the next run would otherwise repeat the same items. Those beyond `callsPerPass` stay due for the next run.
   * `judge` returns 'stop' if the provider is down.
   */
  async fetchEach<T>(
    items: readonly T[],
    judge: (item: T) => Promise<CheckResult | 'stop'>,
  ): Promise<void> {
    for (const [index, item] of items.entries()) {
      const result = await judge(item).catch((error: unknown) => {
        if (!(error instanceof BudgetSpent)) throw error
        this.run.leaveFetch(error.message)
        return 'stop' as const
      })
      if (result === 'stop') return
      await this.commit(result)
      if (result.save === undefined) continue
      this.run.advanced()
      if (this.#isOver && index < items.length - 1) return this.run.continueLater()
    }
  }

  /** Call this before each fetch, and do not catch its error. It waits for the rate limit, and returns the fetch's signal. */
  async request(timeoutMs: number = deadlines.checkRead): Promise<AbortSignal> {
    const { signal, client } = this.run
    signal.throwIfAborted()
    await client.reserve()
    return withTimeout(signal, timeoutMs)
  }

  /**
   * Reports a failed fetch. A refusal is left out, because it can be permanent, as for a record of a former account.
   * It throws if the run was stopped, because a fetch that the time budget cuts off has not failed.
   */
  continueWithout(record: string, error: unknown): null {
    this.run.signal.throwIfAborted()
    const failure = error instanceof RecordsError ? error : undefined
    if (failure?.trouble !== 'refused')
      this.run.leaveFetch(
        `fetching ${record}: ${failure?.message ?? 'every attempt failed'}`,
        carriedCode(error),
      )
    return null
  }

  async commit(result: CheckResult, savePosition?: Batch['save']): Promise<void> {
    const saves = [result.save, savePosition].filter((each) => each !== undefined)
    this.run.count(await this.#deps.findings.writeWith(result, saves))
  }

  get #isOver(): boolean {
    return this.run.signal.aborted || performance.now() >= this.#until
  }
}
