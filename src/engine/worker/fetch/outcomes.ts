/**
 * Queues the results of requests for writing. One that cannot be written is retried alone, then recorded as a
 * failure, and finally left until its lease expires, so that it blocks no other.
 */
import { classify, describeDatabaseError } from '../../../base/postgres/sqlstate.ts'
import type { FinishedFetch, GatherContext } from './context.ts'
import { bytesAtOnce, bytesOf, oneOfEach, settleFetches, type SettleReport } from './settle.ts'

/** The most results that one transaction writes. */
const mostAtOnce = 50
/** How often the write of a single result is attempted. Losing it costs only another request. */
const maxWrites = 10

export interface Written {
  readonly report: SettleReport
  readonly requests: number
}

/** The results that one gatherer has not written yet. */
export class Outcomes {
  #waiting: FinishedFetch[] = []
  /** How many are written one by one, because their common write has failed. */
  #alone = 0
  readonly #tries = new WeakMap<FinishedFetch, number>()

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** More responses wait than one transaction writes, so no further request should begin. */
  get isFull(): boolean {
    return this.#waiting.reduce((sum, each) => sum + bytesOf(each), 0) >= bytesAtOnce
  }

  add(finished: FinishedFetch): void {
    this.#waiting.push(finished)
  }

  /** Writes the next results, or returns null if there are none. One that fails alone goes to the end of the queue. */
  async write(ctx: GatherContext, isHurried = false): Promise<Written | null> {
    const isAlone = this.#alone > 0
    const [now, rest] = oneOfEach(this.#waiting, isAlone ? 1 : mostAtOnce)
    if (now.length === 0) return null
    this.#waiting = rest
    if (isAlone) this.#alone--
    try {
      return { report: await settleFetches(ctx, now, isHurried), requests: now.length }
    } catch (error) {
      const [only] = now
      if (only === undefined || now.length > 1) {
        this.#alone = now.length
        // They go first, because `#alone` counts from the front.
        this.#waiting = [...now, ...this.#waiting]
      } else this.#waiting.push(...this.#after(only, error))
      throw error
    }
  }

  /** What to queue again after the write of this result alone has failed. */
  #after(finished: FinishedFetch, error: unknown): readonly FinishedFetch[] {
    const tries = (this.#tries.get(finished) ?? 0) + 1
    if (tries >= maxWrites) return []
    if (classify(error) !== 'poison') {
      this.#tries.set(finished, tries)
      return [finished]
    }
    if (finished.outcome.kind !== 'answered') return []
    const text = `the response could not be stored: ${describeDatabaseError(error)}`.slice(0, 300)
    const failure = { kind: 'unknown' } as const
    return [
      { fetch: finished.fetch, outcome: { kind: 'failed', failure, text, errorCode: 'unknown' } },
    ]
  }
}
