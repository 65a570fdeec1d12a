/** Sizes a worker's batches from what its user functions have cost so far. */
import type { Limits } from '../../core/limits.ts'

/** PostgreSQL caches 64 subtransactions per session. More slow down every other session. */
export const maxFunctions = 48

/** An event type runs unbatched once its function takes this many milliseconds. */
const slowMs = 1000
/** It rejoins batches after this many quick runs in a row. */
const quickRuns = 100
/** Growth of the conflict limit per successful function. It bounds the share of repeated runs. */
const growth = 0.07

/** A database that answers within this many milliseconds is near. */
const nearMs = 1

/** The measurements of one worker. */
export class Pacing {
  readonly #limits: Limits
  readonly #slowTypes = new Map<string, number>()
  /** The recent share of events that ran a function. */
  #share: number
  #functionMs: number
  #conflictLimit = maxFunctions
  /** How many functions fit into `maxFunctions` together with the savepoints that they make. */
  #savepointLimit = maxFunctions
  #roundTripMs = Infinity

  /** With `startSmall`, the first batch assumes that every event runs a function. */
  constructor(limits: Limits, startSmall: boolean) {
    this.#limits = limits
    this.#share = startSmall ? 1 : 0
    this.#functionMs = limits.workBatchMs / 20
  }

  /** How many functions a batch may run, given recent lock conflicts. */
  get functionLimit(): number {
    return Math.floor(this.#conflictLimit)
  }

  /** How many events to claim so that their functions fit into `workBatchMs` with a margin. */
  get size(): number {
    const { workBatch, workBatchMs } = this.#limits
    const inTime = (0.85 * workBatchMs) / this.#functionMs
    const functions = Math.min(this.functionLimit, this.#savepointLimit, inTime)
    return Math.min(workBatch, Math.max(1, Math.round(functions / this.#share)))
  }

  get isNear(): boolean {
    return this.#roundTripMs < nearMs
  }

  /** Records a batch's shortest round trip. Load lengthens most of them, so the recent minimum counts. */
  measured(ms: number): void {
    if (ms < Infinity) this.#roundTripMs = Math.min(ms, this.#roundTripMs * 1.05)
  }

  /** Records the savepoints of a batch's functions. An event that no longer fits is read and decided twice. */
  nested(functions: number, savepoints: number): void {
    if (functions > 0) this.#savepointLimit = maxFunctions / (1 + savepoints / functions)
  }

  isSlow(eventType: string): boolean {
    return this.#slowTypes.has(eventType)
  }

  /** Records how many of a batch's events have a function. */
  claimed(events: number, functions: number): void {
    const share = functions / events
    this.#share = Math.max(share, (this.#share + share) / 2)
  }

  /** Records one event's functions. `yielded` means that they gave way in a lock conflict. */
  ran(eventType: string, ms: number, yielded: boolean): void {
    const limit = this.#conflictLimit
    this.#conflictLimit = yielded
      ? Math.max(1, limit - Math.max(1, limit / 8))
      : Math.min(maxFunctions, limit + growth)
    const remaining = this.#slowTypes.get(eventType)
    if (ms >= slowMs) this.#slowTypes.set(eventType, quickRuns)
    else if (remaining === undefined) this.#functionMs += (ms - this.#functionMs) / 16
    else if (remaining > 1) this.#slowTypes.set(eventType, remaining - 1)
    else this.#slowTypes.delete(eventType)
  }
}
