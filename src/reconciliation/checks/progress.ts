/**
 * How far each check has read the orders of its period. Only runs with a time budget store this: they may never get
 * through a busy day if they start again, and the next run's period does not include what they left.
 */
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import { readPosition, savePosition } from './positions.ts'

const position = 'checked-through'

export class CheckProgress {
  readonly #deps: RunDeps
  readonly #run: SourceRun
  readonly #fromMs: number
  #throughMs: Record<string, number> = {}

  private constructor(deps: RunDeps, run: SourceRun, from: Date) {
    this.#deps = deps
    this.#run = run
    this.#fromMs = from.getTime()
  }

  /** `from` is the start of the period that is new to the run. */
  static async load(deps: RunDeps, run: SourceRun, from: Date): Promise<CheckProgress> {
    const progress = new CheckProgress(deps, run, from)
    if (progress.#isStored)
      progress.#throughMs = JSON.parse((await readPosition(deps.db, position)) ?? '{}') as Record<
        string,
        number
      >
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

  /** Call this after the findings are written. */
  async save(): Promise<void> {
    if (this.#isStored) await savePosition(this.#deps.db, position, JSON.stringify(this.#throughMs))
  }

  get #isStored(): boolean {
    return this.#run.options.checkUntil !== undefined
  }
}
