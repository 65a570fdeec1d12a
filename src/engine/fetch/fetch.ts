/**
 * The gatherer: requests beside each other, their numbers taken before and their answers written after, in
 * transactions of their own. Nothing is locked while a provider is asked, and nothing is given up.
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { reach } from '../../core/failpoints.ts'
import { firstPriority, priorities, urgentPriorities } from '../../core/priority.ts'
import { describeDatabaseError } from '../../postgres/sqlstate.ts'
import { within } from '../../runtime/timeout.ts'
import { makeRequest, RequestsUnderWay } from './call.ts'
import type { FinishedFetch, GatherContext, LeasedFetch } from './context.ts'
import { tellSettled } from './signals.ts'
import { leaseFetches } from './lease.ts'
import { Outcomes } from './outcomes.ts'
import { tellOverdue } from './overdue.ts'
import { settleFetches } from './settle.ts'
import type { Poller } from '../../postgres/poller.ts'
import type { Job } from '../../runtime/jobs.ts'
import { createLoop, type Loop, type Watch } from '../../runtime/loop.ts'

/** The gather role of one process. */
export interface Gatherer {
  /** What `start` runs, for a host that starts nothing. */
  readonly jobs: readonly Job[]
  start(): void
  /** Something may be due: it looks at once. */
  wake(): void
  /**
   * Works until nothing is due or `until` (by `performance.now()`) has come. Requests in hand are finished.
   * Resolves with the number of requests that ended.
   */
  drain(until: number): Promise<number>
  /**
   * Asks at once for what these events wait for, whenever it is due, and waits for requests of others under way.
   * Resolves whether none of them waits any more.
   */
  gatherNow(keys: readonly bigint[], until: number): Promise<boolean>
  /**
   * Fetches what these events wait for, if it is due and no other process has leased it. Resolves whether
   * an event became ready.
   */
  serve(keys: readonly bigint[], until: number): Promise<boolean>
  /**
   * Takes nothing more, and finishes the requests in hand; those that would take longer than `timeoutMs` are
   * ended a moment before. Resolves whether all was written.
   */
  stop(timeoutMs: number): Promise<boolean>
}

/** How an idle gatherer looks for work, in milliseconds. */
const minIdleMs = 10
const maxIdleMs = 1000
/** What may be asked within so many milliseconds is worth waiting for, for who works off what is due. */
const soonMs = 1000
/** Urgent fetches may exceed `concurrency` by this many, because a slow backlog can hold every slot for seconds. */
const urgentSlots = 2
/** How often overdue requests are looked for. */
const sweepEveryMs = 5000
/** Requests are ended so long before the bound of a stop that their outcomes can be written. */
const writingMs = 1500
/** How often somebody who waits for the request of another looks again. */
const lookEveryMs = 25
/** The most that `serve` adds to a wait for the rate limit. */
const spreadMs = 400

/** Creates a gatherer; nothing runs before `start`, `drain` or `gatherNow`. */
export function createGatherer(ctx: GatherContext, poller?: Poller): Gatherer {
  const condition = `exists (select from ${ctx.db.schema}fetches)`
  const rounds = new Rounds(ctx, poller?.when(condition))
  return {
    jobs: [
      {
        name: 'gather',
        condition,
        turn: async (until) => (await rounds.drain(until)) > 0,
      },
      {
        name: 'overdue fetches',
        phase: 'periodic',
        condition,
        turn: async () => (await tellOverdue(ctx)) > 0,
      },
    ],
    serve: (keys, until) => rounds.serve(keys, until),
    start: () => rounds.loop.start(),
    wake: () => rounds.loop.wake(),
    drain: (until) => rounds.drain(until),
    gatherNow: (keys, until) => gatherNow(ctx, keys, until),
    stop: (timeoutMs) => rounds.stopWithin(timeoutMs),
  }
}

class Rounds {
  readonly #ctx: GatherContext
  readonly #requests = new RequestsUnderWay()
  readonly #outcomes = new Outcomes()
  #underWay = 0
  #after: number | undefined
  #sweptAt = performance.now()
  #ended = 0
  #leases = 0
  readonly loop: Loop

  constructor(ctx: GatherContext, watch: Watch | undefined) {
    this.#ctx = ctx
    this.loop = createLoop({
      name: 'gather',
      minIdleMs,
      maxIdleMs,
      signals: ctx.signals,
      watch,
      describe: describeDatabaseError,
      isBusy: (failures) => failures <= 3 && !this.#isEmpty(),
      turn: async (stopping) => {
        const waitMs = await this.#turn(stopping)
        if (!this.#outcomes.isEmpty) return true
        return waitMs !== null && waitMs <= soonMs && waitMs
      },
    })
  }

  async drain(until: number): Promise<number> {
    const before = this.#ended
    await this.loop.drain(until, soonMs)
    return this.#ended - before
  }

  async serve(only: readonly bigint[], until: number): Promise<boolean> {
    const ctx = this.#ctx
    while (performance.now() < until) {
      const { leased, waitMs } = await leaseFetches(ctx, { most: ctx.settings.concurrency, only })
      if (leased.length > 0) {
        // A result that cannot be written now stays here, and `drain` tries again.
        for (const finished of await request(ctx, leased, this.#requests))
          this.#outcomes.add(finished)
        return (await this.#settle()) > 0
      }
      if (waitMs === null || waitMs > soonMs) break
      // Instances that wait for the same budget must not all return at once.
      await sleep(waitMs + Math.random() * spreadMs)
    }
    return false
  }

  async stopWithin(timeoutMs: number): Promise<boolean> {
    const ending = setTimeout(
      () => {
        this.#requests.stop()
      },
      Math.max(timeoutMs / 2, timeoutMs - writingMs),
    )
    try {
      const running = this.loop.stop()
      return await within(timeoutMs, running)
    } finally {
      clearTimeout(ending)
    }
  }

  /** One look: answers 0 for more at once, null for the usual pause, else milliseconds. */
  async #turn(stopping: boolean): Promise<number | null> {
    // answers of the same turn of the loop come together
    await nextTurn()
    await this.#settle()
    if (!stopping) await this.#sweep()
    const free = this.#ctx.settings.concurrency - this.#underWay
    const most = stopping ? 0 : free > 0 ? free : free + urgentSlots
    if (most <= 0) return this.#outcomes.isEmpty ? maxIdleMs : 0
    const first = firstPriority(this.#leases)
    const classes =
      free > 0 ? [first, ...priorities.filter((each) => each !== first)] : urgentPriorities
    const lease = await leaseFetches(this.#ctx, { most, after: this.#after, classes })
    if (lease.leased.length > 0) this.#leases++
    this.#after = lease.leased.at(-1)?.sourceId ?? this.#after
    await this.#begin(lease.leased)
    if (lease.leased.length === 0) return lease.waitMs === 0 ? null : lease.waitMs
    return lease.leased.length < most ? lease.waitMs : maxIdleMs
  }

  /** Returns how many events became ready. */
  async #settle(): Promise<number> {
    const written = await this.#outcomes.write(this.#ctx)
    if (written === null) return 0
    this.#ended += written.requests
    tellSettled(this.#ctx.signals, written.report)
    return written.report.readied
  }

  #isEmpty(): boolean {
    return this.#underWay === 0 && this.#outcomes.isEmpty
  }

  async #sweep(): Promise<void> {
    const now = performance.now()
    if (now - this.#sweptAt < sweepEveryMs) return
    this.#sweptAt = now
    await tellOverdue(this.#ctx)
  }

  async #begin(leased: readonly LeasedFetch[]): Promise<void> {
    if (leased.length === 0) return
    this.#underWay += leased.length
    await atStep('G2')
    for (const fetch of leased) {
      void makeRequest(this.#ctx, fetch, this.#requests).then(async (outcome) => {
        await atStep('G3')
        this.#underWay--
        this.#outcomes.add({ fetch, outcome })
        this.loop.wake()
      })
    }
  }
}

/** A step between two transactions: what is thrown there is the planner's own business. */
async function atStep(step: 'G2' | 'G3'): Promise<void> {
  try {
    await reach(step)
  } catch {
    // there is no transaction to be rolled back: the request goes its way
  }
}

async function request(
  ctx: GatherContext,
  leased: readonly LeasedFetch[],
  requests: RequestsUnderWay,
): Promise<FinishedFetch[]> {
  await atStep('G2')
  const finished = await Promise.all(
    leased.map(async (fetch) => ({ fetch, outcome: await makeRequest(ctx, fetch, requests) })),
  )
  await atStep('G3')
  return finished
}

async function gatherNow(
  ctx: GatherContext,
  keys: readonly bigint[],
  until: number,
): Promise<boolean> {
  const requests = new RequestsUnderWay()
  const stop = setTimeout(
    () => {
      requests.stop()
    },
    Math.max(1, until - performance.now()),
  )
  try {
    for (;;) {
      if (performance.now() >= until) return !(await isWaiting(ctx, keys))
      const { leased, waitMs } = await leaseFetches(ctx, {
        most: ctx.settings.concurrency,
        only: keys,
        isEarly: true,
      })
      if (leased.length === 0) {
        if (!(await isWaiting(ctx, keys))) return true
        const left = until - performance.now()
        await sleep(Math.max(1, Math.min(left, Math.max(lookEveryMs, waitMs ?? 0), 250)))
        continue
      }
      const finished = await request(ctx, leased, requests)
      tellSettled(ctx.signals, await settleFetches(ctx, finished))
      if (!(await isWaiting(ctx, keys))) return true
      // a provider that does not answer now is the usual gatherer's to ask again
      if (finished.some(({ outcome }) => outcome.kind === 'failed')) return false
    }
  } finally {
    clearTimeout(stop)
  }
}

async function isWaiting({ db }: GatherContext, keys: readonly bigint[]): Promise<boolean> {
  const rows = await db.query({
    text: `select 1 from ${db.schema}inbox_gathers where event_key = any ($1::bigint[]) and waiting limit 1`,
    values: [keys.map(String)],
  })
  return rows.length > 0
}
