/** Saves and resumes the progress of a pass over one source. */
import type { Database } from '../../postgres/executor.ts'
import { readContinuation, saveContinuation, type Continuation } from './continuation.ts'
import { retryTransient } from '../retry-transient.ts'
import type { SourceRun } from '../pass-context.ts'
import type { RunOptions } from '../report.ts'
import type { WindowSeen } from '../ports.ts'

/** The progress of one pass, including what earlier invocations of its run achieved. */
export class PassProgress {
  readonly #db: Database
  readonly #run: SourceRun
  readonly #options: RunOptions
  readonly #seen: WindowSeen
  #resumed: Continuation | undefined
  #finished: string[] = []
  #isSaved = false

  constructor(db: Database, run: SourceRun, options: RunOptions, seen: WindowSeen) {
    this.#db = db
    this.#run = run
    this.#options = options
    this.#seen = seen
  }

  /** From when earlier invocations left local payments uncompared, in epoch milliseconds. */
  get localFromMs(): number | undefined {
    return this.#resumed?.localFromMs
  }

  /** Whether the resumed progress was saved by another kind of run. */
  get isFromOtherRun(): boolean {
    return this.#resumed !== undefined && this.#resumed.how !== this.#run.how
  }

  /** Loads the saved progress, unless the pass covers only a range or some kinds. */
  async resume(): Promise<void> {
    const { how, source } = this.#run
    if (how === 'range' || this.#options.kinds !== undefined) return
    const saved = await retryTransient(() => readContinuation(this.#db, source.name))
    if (saved === undefined) return
    this.#resumed = saved
    for (const hash of saved.confirmed) this.#seen.confirmed.addHash(hash)
    if (saved.how !== how || this.#options.listUntil === undefined) return
    this.#finished = [...saved.finished]
    for (const hash of saved.compared) this.#seen.compared.addHash(hash)
  }

  /** Whether this list was read to its end. */
  isFinished(kind: string, account: string): boolean {
    return this.#finished.includes(`${kind} ${account}`)
  }

  /** Notes that this list was read to its end. */
  finish(kind: string, account: string): void {
    this.#finished.push(`${kind} ${account}`)
  }

  /** Saves the progress for the next invocation. */
  async save(comparedFrom: Date): Promise<void> {
    this.#isSaved = true
    await this.#write({
      how: this.#run.how,
      finished: this.#finished,
      confirmed: this.#seen.confirmed.hashes(),
      compared: this.#seen.compared.hashes(),
      localFromMs: comparedFrom.getTime(),
    })
  }

  /** Removes the resumed progress, because the run has ended. */
  async clear(): Promise<void> {
    this.#isSaved = true
    if (this.#resumed !== undefined) await this.#write(null)
  }

  /**
   * The next invocation lists what this one listed, and skips what it compared.
   * Returns whether this one compared anything new.
   */
  async saveAfterAbort(comparedFrom: Date): Promise<boolean> {
    if (this.#isSaved && this.#resumed !== undefined) return false
    const { how } = this.#run
    const before = this.#resumed?.how === how ? this.#resumed : undefined
    const compared = this.#seen.compared.hashes()
    await this.#write({
      finished: before?.finished ?? [],
      confirmed: this.#resumed?.confirmed ?? [],
      localFromMs: comparedFrom.getTime(),
      how,
      compared,
    })
    return compared.length > (before?.compared.length ?? 0)
  }

  #write(progress: Continuation | null): Promise<void> {
    return retryTransient(() => saveContinuation(this.#db, this.#run.source.name, progress))
  }
}
