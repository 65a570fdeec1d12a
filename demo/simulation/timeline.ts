/**
 * Simulated time: entries run one after the other in the order of their moments, spread over as much
 * real time as the run may take. What an entry adds later takes its place among the others.
 */
import { setTimeout as sleep } from 'node:timers/promises'

interface Entry {
  atMs: number
  run: () => void | Promise<void>
}

/** How fast simulated time runs. */
export interface TimelineOptions {
  /** Milliseconds of simulated time that are planned. */
  plannedMs: number
  /** Milliseconds of real time that they take; 0 runs everything as fast as it goes. */
  spreadMs: number
  /** Ends the run at the next entry. */
  signal?: AbortSignal | undefined
}

/** A queue of moments. */
export class Timeline {
  readonly #entries: Entry[] = []
  /** The moment of the entry that runs now, in milliseconds of simulated time. */
  nowMs = 0

  /** Adds an entry; a moment that has passed means "as soon as possible". */
  add(atMs: number, run: () => void | Promise<void>): void {
    const entry: Entry = { atMs: Math.max(atMs, this.nowMs), run }
    // Equal moments keep their order.
    const before = this.#entries.findLastIndex((each) => each.atMs <= entry.atMs)
    this.#entries.splice(before + 1, 0, entry)
  }

  /** Runs all entries; resolves when none is left, or when the signal ends it. */
  async run({ plannedMs, spreadMs, signal }: TimelineOptions): Promise<void> {
    const started = Date.now()
    const pace = spreadMs / plannedMs
    for (let entry = this.#entries.shift(); entry; entry = this.#entries.shift()) {
      const waitMs = started + entry.atMs * pace - Date.now()
      if (waitMs > 1) await sleep(waitMs, undefined, { signal }).catch(() => {})
      if (signal?.aborted) return
      this.nowMs = entry.atMs
      await entry.run()
    }
  }
}
