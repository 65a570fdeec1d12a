/**
 * Chooses the events of a process's next batch. The scan continues after the last key that it claimed, and
 * starts over at the end or after a second. So events that were left behind are retried soon, and block no
 * others. It also skips the dead rows that pile up while vacuum is held back.
 *
 * With billing, a backlog is claimed by priority instead, and the scan takes what that leaves. Without it, a backlog
 * of lone events runs in chains. In both cases, `urgent-turns.ts` lets the events of `orders` go first.
 */
import { firstPriority, priority, type Priority } from '../../../base/core/priority.ts'
import {
  withOptions,
  type Executor,
  type TransactionOptions,
} from '../../../base/postgres/executor.ts'
import { keyedSettings, setConfig } from '../../../base/postgres/keyed-plans.ts'
import { hasBilling } from '../../workflow/define/registry.ts'
import { urgentTypes } from '../../workflow/define/urgent-types.ts'
import type { RunReport } from '../batch-report.ts'
import type { WorkContext } from '../batch.ts'
import { Chain } from '../claim/chain.ts'
import type { OnClaimed } from '../claim/claim.ts'
import { aheadEvents, ReadAhead, type Peeked } from '../claim/read-ahead.ts'
import { runBatch, runCooled } from '../recover-batch.ts'
import type { ClaimTurn } from '../shared/turn.ts'
import { OrderQueue } from './arrival-order.ts'
import { BatchSize } from './batch-size.ts'
import { raiseStoredEvents } from './stored-priorities.ts'
import { UrgentTurns } from './urgent-turns.ts'

/** The first and the longest pause before an event that timed out on a lock is retried, in milliseconds. */
const firstCoolingMs = 250
const maxCoolingMs = 4000
const wrapMs = 1000
/** While the queue is crowded, as behind one busy key, starting over mostly finds the events that it has dropped. */
const crowdedWrapMs = 5000
/** Urgent events run in small batches, so that each is committed soon. */
const urgentBatch = 50
const urgentClasses = { from: priority.interactive, to: priority.access }

interface Cooling {
  readonly delayMs: number
  untilMs: number
}

interface Scanned {
  /** Whether to go on at once. */
  readonly more: boolean
  readonly report: RunReport
  /** The turn was for events that go before the backlog. */
  readonly isUrgent?: true | undefined
}

/** The result of one claim. `isEmpty` means that its commit saw an empty list. */
type Claimed = Scanned & { readonly isEmpty?: boolean }

/** The caller of `nextChain`. */
export interface ChainRunner {
  /** Runs one batch, and takes its report. The next event is locked by then, so it must not wait for anything else. */
  each(batch: () => Promise<Scanned>): Promise<Scanned>
  /** Asked before each commit. False ends the chain there. */
  mayGoOn(): boolean
}

/** A scan over the ready list, shared by the claim loops of a process. */
export class Scan {
  readonly #ctx: WorkContext
  readonly #onFull: (() => void) | undefined
  readonly #ahead: ReadAhead
  readonly #size: BatchSize
  readonly #urgentLimit: number
  /** Undefined unless the configuration has both `orders` and other events. */
  readonly #urgent: UrgentTurns | undefined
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
   */
  constructor(ctx: WorkContext, onFull?: () => void, startSmall = false, hasUrgentLoop = false) {
    this.#size = new BatchSize(ctx.limits.workBatch, startSmall)
    // An urgent event with a function must not be postponed behind the backlog.
    this.#urgentLimit = startSmall ? 1 : Math.min(urgentBatch, ctx.limits.workBatch)
    this.#highest = hasUrgentLoop ? priority.change : priority.interactive
    this.#rankedFrom = hasBilling(ctx.registry) ? 0 : Infinity
    const isUrgent = urgentTypes(ctx.registry)
    this.#urgent = isUrgent && new UrgentTurns(isUrgent, !hasBilling(ctx.registry))
    this.#ctx = ctx
    this.#onFull = onFull
    this.#ahead = new ReadAhead(ctx.db.schema)
  }

  /** Whether events are known to be waiting. */
  get hasBacklog(): boolean {
    return this.#after !== -1n || this.#queue.hasRunnable()
  }

  /** Starts over at the oldest event: something older may have become ready. */
  rewind(): void {
    this.#after = -1n
    this.#ahead.clear()
    this.#wrappedAt = performance.now()
  }

  /** Returns whether it has started over. */
  #wrap(): boolean {
    const mayWrap = !this.#queue.isCrowded || performance.now() - this.#wrappedAt > crowdedWrapMs
    if (mayWrap) this.rewind()
    return mayWrap
  }

  /** Claims and runs the next batch. */
  async next(chain?: Chain): Promise<Scanned> {
    const cooled = await this.#retryCooled()
    const turn = await this.#queue.begin()
    const scanned = await this.#finish(turn, this.#run(turn, chain))
    if (cooled === null) return scanned
    const { more, report } = scanned
    report.settled.push(...cooled.settled)
    report.retried.push(...cooled.retried)
    report.asked.push(...cooled.asked)
    return { ...scanned, more: more || cooled.settled.length > 0 }
  }

  /** The same, and in a backlog of lone events also those that follow on its connection. Returns the last result. */
  async nextChain(runner: ChainRunner): Promise<Scanned> {
    const turns: ClaimTurn[] = []
    const chain = new Chain(this.#ctx, {
      upcoming: () => (runner.mayGoOn() ? this.#upcoming() : []),
      onClaiming: (tx) => {
        turns.push(this.#queue.join())
        return this.#readAhead(tx)
      },
    })
    const runLink = (): Promise<Scanned> => {
      const turn = turns.pop() as ClaimTurn
      return this.#finish(turn, this.#runNext(turn, 1, chain))
    }
    try {
      let scanned = await runner.each(() => this.next(chain))
      while (chain.hasLink) scanned = await runner.each(runLink)
      return scanned
    } finally {
      turns.pop()?.end()
      await chain.end()
    }
  }

  async #finish(turn: ClaimTurn, running: Promise<Claimed>): Promise<Scanned> {
    const { more, report, isEmpty, isUrgent } = await running.finally(() => turn.end())
    if (isUrgent) this.#urgent?.afterUrgentTurn(report)
    else this.#urgent?.afterOrdinaryTurn(report, this.hasBacklog)
    for (const key of report.cooling) this.#cool(key, firstCoolingMs)
    // A decision can make other events ready.
    const mayHaveWoken = report.settled.length > 0 && isEmpty !== true
    return { more: more || mayHaveWoken || this.#queue.hasRunnable(), report, isUrgent }
  }

  /** Whether events are claimed one by one, in the order of the list. */
  get #isSingly(): boolean {
    return this.#size.next === 1 && performance.now() < this.#rankedFrom
  }

  #readAhead(tx: Executor): Promise<void> | undefined {
    const isLong = this.#backlog >= aheadEvents && this.#isSingly
    const mayChain = isLong && this.#ctx.db.allowsSequels?.() !== false
    return mayChain ? this.#ahead.refill(tx, this.#after) : undefined
  }

  /** The events that a chain may claim. There are none if `next` would do anything else first. */
  #upcoming(): readonly Peeked[] {
    const events = this.#ahead.after(this.#after)
    if (events.length === 0 || !this.#isSingly || this.#queue.hasRunnable()) return []
    if (performance.now() - this.#wrappedAt > wrapMs || this.#dueCooled() !== undefined) return []
    if (this.#urgent?.endsChain()) return []
    const except = this.#except()
    return except.length === 0 ? events : events.filter(({ key }) => !except.includes(key))
  }

  /** The events after the scan's position that it must pass over. */
  #except(): bigint[] {
    return [...this.#cooling.keys(), ...this.#queue.keys()].filter((key) => key > this.#after)
  }

  /** The same for urgent events only. */
  async nextUrgent(): Promise<Scanned> {
    const turn = await this.#queue.begin()
    const range = { ...urgentClasses, limit: this.#urgentLimit }
    const report = await this.#runRanked(turn, range).finally(() => turn.end())
    // The other loops help with a burst of orders.
    this.#urgent?.afterUrgentTurn(report)
    for (const key of report.cooling) this.#cool(key, firstCoolingMs)
    return { more: report.settled.length + report.asked.length > 0, report }
  }

  /** Runs one event of an order from the queue, or else the most urgent one on the list. */
  async #runUrgent(turn: ClaimTurn): Promise<Claimed> {
    const keys = turn.take(1, 'of orders')
    turn.pass()
    const report = await (keys.length > 0
      ? runBatch({ ...this.#ctx, turn }, { kind: 'these', keys })
      : this.#runRanked(turn, { ...urgentClasses, limit: 1 }))
    return { more: true, report, isUrgent: true }
  }

  async #runRanked(
    turn: ClaimTurn,
    range: { readonly from: Priority; readonly to: Priority; readonly limit: number },
  ): Promise<RunReport> {
    await raiseStoredEvents(this.#ctx)
    const except = [
      ...this.#cooling.keys(),
      ...this.#queue.keys(),
      ...(this.#urgent?.skipped ?? []),
    ]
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
  async #run(turn: ClaimTurn, chain: Chain | undefined): Promise<Claimed> {
    if (this.#urgent?.take()) return this.#runUrgent(turn)
    const limit = this.#size.next
    if (performance.now() - this.#wrappedAt > wrapMs) this.#wrap()
    const keys = turn.take(limit)
    if (keys.length > 0) {
      if (this.#queue.hasRunnable()) this.#onFull?.()
      return { more: true, report: await runBatch({ ...this.#ctx, turn }, { kind: 'these', keys }) }
    }
    // Batches that claim at once would split the events of an order between them.
    if (limit === 1) turn.pass()
    if (!this.#owesScan && performance.now() >= this.#rankedFrom)
      return this.#runByPriority(turn, limit)
    return this.#runNext(turn, limit, chain)
  }

  /** Runs the next events on the list, or the one that the chain has locked. */
  async #runNext(turn: ClaimTurn, limit: number, chain: Chain | undefined): Promise<Claimed> {
    const ctx = this.#ctx
    const after = this.#after
    const isLink = chain?.hasLink === true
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
    const withOpening = (tx: Executor): Promise<void> | undefined => {
      turn.sent()
      return chain && this.#readAhead(tx)
    }
    const onClaimed: OnClaimed = (claimed, backlog) => {
      this.#backlog = backlog
      isLone = claimed.length === 1
      full ||= claimed.length >= limit && backlog > 0
      // other loops of this process go on after what this one has claimed, or start over at the end
      const last = claimed.at(-1) ?? -1n
      if (last > this.#after) this.#after = last
      if (!full) this.#wrap()
      turn.claimed(claimed)
      if (full) this.#onFull?.()
    }
    const selection = { kind: 'next', after, limit, except: this.#except() } as const
    const db = withOptions(ctx.db, { thenRead, withOpening })
    const report = await runBatch({ ...ctx, db, turn }, selection, onClaimed, chain)
    this.#size.claimed(report.claimed.length, report.functions)
    // Other workers have taken the events that the link was offered, which does not mean that the list has ended.
    if (isLink && report.claimed.length === 0) return { more: true, report }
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

  #dueCooled(): readonly [bigint, Cooling] | undefined {
    const now = performance.now()
    return [...this.#cooling].find(([, each]) => each.untilMs <= now)
  }

  /** One event that had to wait is tried alone: in a batch it would make all of it wait. */
  async #retryCooled(): Promise<RunReport | null> {
    const [key, state] = this.#dueCooled() ?? []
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
