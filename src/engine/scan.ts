/**
 * The way one process goes round the ready list. A scan starts after the last key it looked at and
 * wraps at the end, at least once a second: events left behind are looked at again soon, and never
 * stand in the way of those after them. The position doubles as a low-water hint, so that a pinned
 * horizon's dead rows are not read again and again.
 */
import type { WorkContext } from './work-batch.ts'
import { runBatch, runCooled, type RunReport } from './run-batch.ts'
import { OrderQueue, type Turn } from './order-queue.ts'
import { Pacing } from './pacing.ts'

/** How long an event that had to wait for somebody is not tried again, in milliseconds: at first, and at most. */
const firstCoolingMs = 250
const maxCoolingMs = 4000
const wrapMs = 1000

interface Cooling {
  readonly delayMs: number
  untilMs: number
}

/** A scan over the ready list, shared by the claim loops of a process. */
export interface Scan {
  /** Claims and runs the next batch. `more` says whether to go on at once. */
  next(): Promise<{ readonly more: boolean; readonly report: RunReport }>
  /** Starts over at the oldest event: something older may have become ready. */
  rewind(): void
}

/**
 * Creates a scan at the beginning of the list. `onFull` is told while a batch runs that took as many
 * events as it may: there may be work for another loop.
 * `startSmall` keeps batches small until the cost of user functions is known.
 */
export function createScan(
  ctx: WorkContext,
  onFull: () => void = () => {},
  startSmall = false,
): Scan {
  return new ReadyScan(ctx, onFull, new Pacing(ctx.limits, startSmall))
}

class ReadyScan implements Scan {
  readonly #ctx: WorkContext
  readonly #onFull: () => void
  readonly #pacing: Pacing
  readonly #queue = new OrderQueue()
  readonly #cooling = new Map<bigint, Cooling>()
  #after = -1n
  #wrappedAt = performance.now()

  constructor(ctx: WorkContext, onFull: () => void, pacing: Pacing) {
    this.#ctx = { ...ctx, pacing }
    this.#onFull = onFull
    this.#pacing = pacing
  }

  rewind(): void {
    this.#after = -1n
    this.#wrappedAt = performance.now()
  }

  async next(): ReturnType<Scan['next']> {
    const cooled = await this.#retryCooled()
    const turn = await this.#queue.begin()
    const { more, report } = await this.#run(turn).finally(() => turn.end())
    for (const key of report.cooling) this.#cool(key, firstCoolingMs)
    if (cooled !== null) {
      report.settled.push(...cooled.settled)
      report.retried.push(...cooled.retried)
      report.asked.push(...cooled.asked)
    }
    return { more: more || report.settled.length > 0 || this.#queue.hasRunnable(), report }
  }

  /** Runs queued events if any can run, otherwise the next ones on the list. */
  async #run(turn: Turn): ReturnType<Scan['next']> {
    const ctx = { ...this.#ctx, turn }
    const limit = this.#pacing.size
    if (performance.now() - this.#wrappedAt > wrapMs) this.rewind()
    const keys = turn.take(limit, this.#after !== -1n)
    if (keys.length > 0) {
      this.#onFull()
      const report = await runBatch(ctx, { kind: 'these', keys }, () => turn.claimed())
      return { more: true, report }
    }
    const after = this.#after
    const except = [...this.#cooling.keys(), ...this.#queue.keys].filter((key) => key > after)
    let full = false
    const report = await runBatch(ctx, { kind: 'next', after, limit, except }, (claimed) => {
      full ||= claimed.length >= limit
      // other loops of this process go on after what this one has claimed, or start over at the end
      const last = claimed.at(-1) ?? -1n
      if (!full) this.rewind()
      else if (last > this.#after) this.#after = last
      turn.claimed()
      if (full) this.#onFull()
    })
    if (!full) this.rewind()
    // the part before the start of this claim has not been looked at in this round
    return { more: full || after !== -1n, report }
  }

  #cool(key: bigint, delayMs: number): void {
    const untilMs = performance.now() + delayMs * (1 + Math.random() / 2)
    this.#cooling.set(key, { delayMs, untilMs })
  }

  /** One event that had to wait is tried alone: in a batch it would make all of it wait. */
  async #retryCooled(): Promise<RunReport | null> {
    const now = performance.now()
    const [key, state] = [...this.#cooling].find(([, each]) => each.untilMs <= now) ?? []
    if (key === undefined || state === undefined) return null
    state.untilMs = Number.POSITIVE_INFINITY // no other loop takes it meanwhile
    try {
      const report = await runCooled(this.#ctx, key)
      if (report.cooling.length > 0) this.#cool(key, Math.min(maxCoolingMs, state.delayMs * 2))
      else this.#cooling.clear() // the lock is free, so the other events may be too
      return report
    } catch (error) {
      this.#cool(key, state.delayMs)
      throw error
    }
  }
}
