/**
 * Lets more than two batches run only while they wait, for a distant database or a slow function. When the
 * process itself is the limit, more batches only split a burst into smaller ones, and each has a fixed cost.
 */

const fewBatches = 2
/** The process is the limit from this share of the event loop's time. */
const busyShare = 0.6
/** How often that is measured, and how often a waiting loop asks again, in milliseconds. */
const sampleMs = 50

/** The batches of one worker. */
export class Concurrency {
  readonly #mayLimit: () => boolean
  readonly #stalledMs: number
  readonly #running = new Set<{ readonly since: number }>()
  readonly #waiting = new Set<() => void>()
  #sample = { active: 0, idle: 0 }
  #sampledAt = 0
  #isBusy = false

  /** A batch that has run for `stalledMs` does not count, so that a slow function holds up no other event. */
  constructor(mayLimit: () => boolean, stalledMs: number) {
    this.#mayLimit = mayLimit
    this.#stalledMs = stalledMs
  }

  async run<T>(work: () => Promise<T>): Promise<T> {
    while (this.#isCrowded()) await this.#wait()
    const batch = { since: performance.now() }
    this.#running.add(batch)
    try {
      return await work()
    } finally {
      this.#running.delete(batch)
      const [next] = this.#waiting
      next?.()
    }
  }

  #isCrowded(): boolean {
    if (this.#running.size < fewBatches || !this.#mayLimit()) return false
    const now = performance.now()
    const recent = [...this.#running].filter(({ since }) => now - since < this.#stalledMs)
    if (now - this.#sampledAt >= sampleMs) {
      const before = this.#sample
      // Other runtimes lack the function or return zeros, so they are never limited.
      const { active, idle } = (this.#sample = performance.eventLoopUtilization?.() ?? before)
      this.#sampledAt = now
      const activeMs = active - before.active
      this.#isBusy = activeMs > busyShare * (activeMs + idle - before.idle)
    }
    return this.#isBusy && recent.length >= fewBatches
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer)
        this.#waiting.delete(done)
        resolve()
      }
      const timer = setTimeout(done, sampleMs)
      this.#waiting.add(done)
    })
  }
}
