/**
 * How far each check has read the orders of its period. Only runs with a time budget store this: they may never get
 * through a busy day if they start again, and the next run's period does not include what they left.
 */
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import { readPosition, savePosition } from './positions.ts'

const position = 'checked-through'

interface Stored {
  readonly throughMs?: Record<string, number>
  /** By check and order: whether the provider was asked. It is kept until no check has an order left. */
  readonly fetches?: Record<string, Record<string, boolean>>
}

export class CheckProgress {
  readonly #deps: RunDeps
  readonly #run: SourceRun
  readonly #fromMs: number
  #throughMs: Record<string, number> = {}
  #fetches: NonNullable<Stored['fetches']> = {}
  #hasFetchesLeft = false

  private constructor(deps: RunDeps, run: SourceRun, from: Date) {
    this.#deps = deps
    this.#run = run
    this.#fromMs = from.getTime()
  }

  /** `from` is the start of the period that is new to the run. */
  static async load(deps: RunDeps, run: SourceRun, from: Date): Promise<CheckProgress> {
    const progress = new CheckProgress(deps, run, from)
    if (!progress.#isStored) return progress
    const stored = JSON.parse((await readPosition(deps.db, position)) ?? '{}') as Stored
    progress.#throughMs = stored.throughMs ?? {}
    progress.#fetches = stored.fetches ?? {}
    return progress
  }

  get isOver(): boolean {
    const { signal, options } = this.#run
    return signal.aborted || performance.now() >= (options.checkUntil ?? Infinity)
  }

  /** With `repeats`, a deep run checks its day once more, because some rules apply only after a grace period. */
  startMs(check: string, repeats: boolean): number {
    const { isRoutine, now } = this.#run
    const throughMs = this.#throughMs[check] ?? this.#fromMs
    if (isRoutine || !repeats || !this.#isStored) return throughMs
    return Math.min(throughMs, this.#fromMs, now.getTime() - this.#deps.settings.deepEveryMs)
  }

  /** Without `stoppedMs`, the check has finished. The lag is then read again, because a decision commits after its time. */
  reached(check: string, stoppedMs: number | undefined): void {
    this.#throughMs[check] = stoppedMs ?? this.#run.settledBefore.getTime()
    if (stoppedMs !== undefined) this.#run.continueLater()
  }

  /** The orders that `fetchEach` had no time for. The check must select them again. */
  unfetched(check: string): string[] {
    return Object.entries(this.#fetches[check] ?? {}).flatMap(([id, isDone]) => (isDone ? [] : id))
  }

  /**
   * Calls `fetch` once for each order, over as many parts of a run as that takes. The end of the time is no error,
   * because the findings of the other checks are not written yet.
   */
  async fetchEach(
    check: string,
    orders: readonly string[],
    fetch: (order: string) => Promise<void>,
  ): Promise<void> {
    const { signal } = this.#run
    const isDone = (this.#fetches[check] ??= {})
    const due = orders.filter((id) => isDone[id] !== true)
    for (const id of due) isDone[id] = false
    try {
      for (const id of due) {
        signal.throwIfAborted()
        await fetch(id)
        isDone[id] = true
        if (this.isOver) break
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
    if (due.every((id) => isDone[id])) return
    this.#hasFetchesLeft = true
    this.#run.continueLater()
  }

  /** Call this after the findings are written. */
  async save(): Promise<void> {
    const stored: Stored = {
      throughMs: this.#throughMs,
      fetches: this.#hasFetchesLeft ? this.#fetches : {},
    }
    if (this.#isStored) await savePosition(this.#deps.db, position, JSON.stringify(stored))
  }

  get #isStored(): boolean {
    return this.#run.options.checkUntil !== undefined
  }
}
