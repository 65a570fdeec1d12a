/**
 * Chooses the events of a process's next batch. The scan continues after the last key that it claimed, and
 * starts over at the end or after a second. So events that were left behind are retried soon, and block no
 * others. It also skips the dead rows that pile up while vacuum is held back.
 *
 * With billing, a backlog is claimed by priority instead, and the scan takes what that leaves.
 */
import { firstPriority, priority, type Priority } from '../../core/priority.ts'
import { withOptions, type TransactionOptions } from '../../postgres/executor.ts'
import { keyedSettings, setConfig } from '../../postgres/keyed-plans.ts'
import { hasBilling } from '../../workflow/registry.ts'
import type { RunReport } from '../batch-report.ts'
import type { WorkContext } from '../batch.ts'
import type { SpareMarkers } from '../claim/spare-markers.ts'
import { runBatch, runCooled } from '../recover-batch.ts'
import type { ClaimTurn } from '../shared/turn.ts'
import { OrderQueue } from './arrival-order.ts'
import { BatchSize } from './batch-size.ts'

/** The first and the longest pause before an event that timed out on a lock is retried, in milliseconds. */
const firstCoolingMs = 250
const maxCoolingMs = 4000
const wrapMs = 1000
/** While the queue is crowded, as behind one busy key, starting over mostly finds the events that it has dropped. */
const crowdedWrapMs = 5000
/** Urgent events run in small batches, so that each is committed soon. */
const urgentBatch = 50

interface Cooling {
  readonly delayMs: number
  untilMs: number
}

interface Scanned {
  /** Whether to go on at once. */
  readonly more: boolean
  readonly report: RunReport
}

/** A scan over the ready list, shared by the claim loops of a process. */
export class Scan {
  readonly #ctx: WorkContext
  readonly #onFull: (() => void) | undefined
  readonly #markers: SpareMarkers | undefined
  readonly #size: BatchSize
  readonly #urgentLimit: number
  readonly #queue = new OrderQueue()
  readonly #cooling = new Map<bigint, Cooling>()
  readonly #highest: Priority
  /** When the next claim may go by priority, by `performance.now()`. */
  #rankedFrom: number
  #owesScan = false
  #rankedTurns = 0
  #after = -1n
  /** How many events at most followed the last claim. */
  #backlog = 0
  #wrappedAt = performance.now()

  /**
   * Starts at the beginning of the list. `onFull` is called when a claim reaches its limit,
   * because there may be work for another loop.
   * `startSmall` claims events one by one until it is known how many have a function.
   * `hasUrgentLoop` means that another loop calls `nextUrgent`.
   * `markers` needs a process that lives on to delete the unused ones.
   */
  constructor(
    ctx: WorkContext,
    onFull?: () => void,
    startSmall = false,
    hasUrgentLoop = false,
    markers?: SpareMarkers,
  ) {
    this.#size = new BatchSize(ctx.limits.workBatch, startSmall)
    // An urgent event with a function must not be postponed behind the backlog.
    this.#urgentLimit = startSmall ? 1 : Math.min(urgentBatch, ctx.limits.workBatch)
    this.#highest = hasUrgentLoop ? priority.change : priority.interactive
    this.#rankedFrom = hasBilling(ctx.registry) ? 0 : Infinity
    this.#ctx = ctx
    this.#onFull = onFull
    this.#markers = markers
  }

  /** Whether events are known to be waiting. */
  get hasBacklog(): boolean {
    return this.#after !== -1n || this.#queue.hasRunnable()
  }

  /** Starts over at the oldest event: something older may have become ready. */
  rewind(): void {
    this.#after = -1n
    this.#wrappedAt = performance.now()
  }

  /** Returns whether it has started over. */
  #wrap(): boolean {
    const mayWrap = !this.#queue.isCrowded || performance.now() - this.#wrappedAt > crowdedWrapMs
    if (mayWrap) this.rewind()
    return mayWrap
  }

  /** Claims and runs the next batch. */
  async next(): Promise<Scanned> {
    const cooled = await this.#retryCooled()
    const turn = await this.#queue.begin()
    const { more, report, isEmpty } = await this.#run(turn).finally(() => turn.end())
    for (const key of report.cooling) this.#cool(key, firstCoolingMs)
    if (cooled !== null) {
      report.settled.push(...cooled.settled)
      report.retried.push(...cooled.retried)
      report.asked.push(...cooled.asked)
    }
    // A decision can make other events ready.
    const mayHaveWoken = report.settled.length > 0 && isEmpty !== true
    return { more: more || mayHaveWoken || this.#queue.hasRunnable(), report }
  }

  /** The same for urgent events only. */
  async nextUrgent(): Promise<Scanned> {
    const turn = await this.#queue.begin()
    const range = { from: priority.interactive, to: priority.access }
    const limit = this.#urgentLimit
    const report = await this.#runRanked(turn, { ...range, limit }).finally(() => turn.end())
    for (const key of report.cooling) this.#cool(key, firstCoolingMs)
    return { more: report.settled.length + report.asked.length > 0, report }
  }

  async #runRanked(
    turn: ClaimTurn,
    range: { readonly from: Priority; readonly to: Priority; readonly limit: number },
  ): Promise<RunReport> {
    const except = [...this.#cooling.keys(), ...this.#queue.keys()]
    const db = withOptions(this.#ctx.db, { withOpening: () => void turn.sent() })
    return runBatch({ ...this.#ctx, db, turn }, { kind: 'ranked', ...range, except }, (claimed) => {
      turn.claimed(claimed)
      if (claimed.length >= range.limit) this.#onFull?.()
    })
  }

  /** The scan gets the next turn once the classes run dry, and a fixed share for events without a class. */
  async #runByPriority(turn: ClaimTurn, limit: number): Promise<Scanned> {
    const first = firstPriority(this.#rankedTurns++)
    const from = first > this.#highest ? first : this.#highest
    const report = await this.#runRanked(turn, { from, to: priority.background, limit })
    this.#size.claimed(report.claimed.length, report.functions)
    const isDry = from === this.#highest && report.claimed.length < limit
    if (isDry || this.#rankedTurns % 20 === 0) this.#owesScan = true
    // Events that cannot run here would head every claim. The scan passes over them.
    const queued = new Set(this.#queue.keys())
    if (report.left.filter((key) => !queued.has(key)).length > limit / 2)
      this.#rankedFrom = performance.now() + wrapMs
    return { more: true, report }
  }

  /** Runs queued events if any can run, otherwise the next ones on the list. */
  async #run(turn: ClaimTurn): Promise<Scanned & { isEmpty?: boolean }> {
    const ctx = { ...this.#ctx, turn }
    const limit = this.#size.next
    if (performance.now() - this.#wrappedAt > wrapMs) this.#wrap()
    const keys = turn.take(limit)
    if (keys.length > 0) {
      if (this.#queue.hasRunnable()) this.#onFull?.()
      return { more: true, report: await runBatch(ctx, { kind: 'these', keys }) }
    }
    // Batches that claim at once would split the events of an order between them.
    if (limit === 1) turn.pass()
    if (!this.#owesScan && performance.now() >= this.#rankedFrom)
      return this.#runByPriority(turn, limit)
    const after = this.#after
    const except = [...this.#cooling.keys(), ...this.#queue.keys()].filter((key) => key > after)
    let full = false
    let isLone = false
    let isEmpty = false
    // Reading the list with a lone event's commit saves the empty claim that would follow.
    const thenRead: TransactionOptions['thenRead'] = () => {
      isEmpty = false
      if (!isLone || full || after !== -1n) return undefined
      return {
        before: [setConfig(keyedSettings)],
        text: `select event_key from ${ctx.db.schema}inbox_ready order by event_key limit 1`,
        repeated: true,
        onRows: (rows) => void (isEmpty = rows.length === 0),
      }
    }
    const isPlain = limit === 1 && except.length === 0 && after !== -1n
    const marker = isPlain ? await this.#markers?.take(after, this.#backlog) : undefined
    const selection = { kind: 'next', after, limit, except, marker } as const
    const db = withOptions(ctx.db, { thenRead, withOpening: () => void turn.sent() })
    const report = await runBatch({ ...ctx, db }, selection, (claimed, backlog) => {
      this.#backlog = backlog
      isLone = claimed.length === 1
      full ||= claimed.length >= limit && backlog > 0
      // other loops of this process go on after what this one has claimed, or start over at the end
      const last = claimed.at(-1) ?? -1n
      if (last > this.#after) this.#after = last
      if (!full) this.#wrap()
      turn.claimed(claimed)
      if (full) this.#onFull?.()
    })
    this.#size.claimed(report.claimed.length, report.functions)
    if (marker !== undefined && report.claimed.length === 0) {
      // Other workers have taken the marked events, which does not mean that the list has ended.
      this.#backlog = 0
      await this.#markers?.discard()
      return { more: true, report }
    }
    const hasWrapped = !full && this.#wrap()
    // An idle worker goes on scanning, which finds every class in one claim.
    if (full) this.#owesScan = false
    // This round has not yet scanned the keys before this claim.
    return { more: full || (hasWrapped && after !== -1n), report, isEmpty }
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
