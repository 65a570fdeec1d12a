/**
 * One pass over one source: events first, then objects kind by kind, then both sides against one another.
 * What could not be gone through is said, and is where the next pass goes on; the rest goes on without it.
 */
import { reach } from '../../core/failpoints.ts'
import {
  KeyRefused,
  RecordsError,
  type RecordKind,
  type RecordReference,
} from '../../workflow/records.ts'
import { lastMoves } from '../scan/checkpoint.ts'
import { beyondReach } from '../scan/beyond-reach.ts'
import type { Coverage } from '../scan/coverage.ts'
import { everyRequest, KeyFindings } from '../provider/key-findings.ts'
import { MalformedRecords } from '../scan/malformed-records.ts'
import { findingOf, openFindings } from '../findings/read.ts'
import { BudgetSpent, type PassContext, type SourceRun, type WalkTarget } from '../pass-context.ts'
import type { RunOptions } from '../report.ts'
import type { WindowSeen } from '../ports.ts'
import { retryTransient } from '../retry-transient.ts'
import { lookAgain, retryFailedFetches } from '../recover/refresh-stale.ts'
import { markCompared } from './run-records.ts'
import { settle, spanOf, type InjectedKeys } from '../recover/settle.ts'
import { withinReach, type Window } from '../scan/windows.ts'
import { sourceIds } from '../provider/sources.ts'
import { eventTrack, objectTrack, rangeTrack, type Track } from '../scan/list-progress.ts'
import { eventPages, type Injections } from '../recover/event-pages.ts'
import { objectPages } from '../recover/object-pages.ts'
import { walk } from '../scan/read-list.ts'
import { outOfTime } from './continuation.ts'
import { PassProgress } from './progress.ts'

/** What a run came to beyond its coverage. */
export interface SourceCounts {
  opened: number
  closed: number
}

/** What came in the way, in words; empty: the pass over this source is complete. */
export type Problems = string[]

/** How long events that did not settle in time are waited for again, in milliseconds. */
const onceMoreMs = 1000

const stopped = 'it was interrupted: the next run continues from here'

/** One pass over one source. */
export class SourcePass {
  readonly counts: SourceCounts = { opened: 0, closed: 0 }
  readonly problems: Problems = []
  readonly #context: PassContext
  readonly #run: SourceRun
  readonly #options: RunOptions
  readonly #coverage: Coverage
  readonly #seen: WindowSeen
  readonly #settledBefore: Date
  readonly #walked: { readonly track: Track; readonly holds: RecordKind['holds'] }[] = []
  readonly #key: KeyFindings
  readonly #malformed: MalformedRecords
  #isEventsOnly = false
  #isStopped = false
  /** No list can be asked for any more: whoever was not begun with comes first the next time. */
  #isSpent = false
  #undecided: InjectedKeys | null = null
  readonly #injections: Injections = {
    written: (events) => {
      const keys = events.map(({ eventKey }) => eventKey)
      this.#undecided = spanOf(this.#undecided, keys)
    },
    committed: (events, opened) => {
      this.counts.opened += opened
      if (events.length > 0) this.#context.injected(this.#run.source.name, events.length)
    },
  }
  #isLate = false
  readonly #progress: PassProgress

  constructor(context: PassContext, run: SourceRun, options: RunOptions, coverage: Coverage) {
    this.#context = context
    this.#run = run
    this.#options = options
    this.#coverage = coverage
    this.#key = new KeyFindings(context, run.source.name)
    this.#malformed = new MalformedRecords(context, run, this.counts)
    this.#seen = context.comparison.newSeen()
    this.#progress = new PassProgress(context.db, run, options, this.#seen)
    this.#settledBefore = new Date(run.now.getTime() - context.settings.lagMs)
  }

  /** Where what was decided here begins to be new to this pass. */
  get newFrom(): Date {
    return this.#newFrom(() => true)
  }

  /**
   * A list of events says nothing of what is paid: only objects can contradict what is here. Where only
   * some kinds were gone through, whatever the others would confirm had to be asked for one by one.
   */
  get #comparedFrom(): Date {
    if (this.#options.kinds !== undefined) return this.#settledBefore
    const own = this.#newFrom((holds) => holds === 'objects').getTime()
    return new Date(Math.min(own, this.#progress.localFromMs ?? own))
  }

  #newFrom(counts: (holds: RecordKind['holds']) => boolean): Date {
    const walked = this.#walked.filter(({ holds }) => counts(holds))
    const times = walked.map(({ track }) => track.unseenFrom.getTime())
    return new Date(Math.min(this.#settledBefore.getTime(), ...times))
  }

  /** Somebody ended the pass. */
  stop(): void {
    this.#isStopped = true
    if (!this.problems.includes(stopped)) this.problems.push(stopped)
  }

  /** Rejects only where nothing of the run can go on: the database, or a function that threw. */
  async run(): Promise<void> {
    const { source } = this.#run
    this.#isEventsOnly = await retryTransient(() => isEventsOnly(this.#context, this.#run))
    await this.#progress.resume()
    if (this.#progress.isFromOtherRun) this.#isEventsOnly = false
    await this.#attempt(`accounts of ${source.name}`, async () => {
      await this.#checkKey()
      const accounts = await this.#run.asker.accounts()
      const ids = await retryTransient(() => sourceIds(this.#context.db, source, accounts))
      if (this.#run.how !== 'scheduled')
        await retryTransient(() => retryFailedFetches(this.#context, [...ids.values()]))
      for (const account of await this.#inOrder(accounts, ids)) {
        if (this.#isStopped || this.#isSpent) break
        await this.#goThrough(account, ids.get(account) ?? 0)
      }
      await this.#lookAgain(ids)
    })
    if (!this.#isStopped) {
      await this.#settle('')
      // Comparing costs reads. After a lost webhook it is worth them, because it checks the endpoint.
      if (!this.#isEventsOnly || this.counts.opened > 0) await this.#compare()
      else await this.#saveProgress()
      if (this.#undecided !== null) this.problems.push(notDecided(this.#context.settings.settleMs))
    }
    if (this.#run.signal.aborted && this.#options.listUntil !== undefined) await this.#keepDue()
    this.problems.push(...this.#malformed.problems.values())
    const { opened, closed } = await retryTransient(() => this.#key.write())
    this.counts.opened += opened
    this.counts.closed += closed
  }

  get #isOutOfTime(): boolean {
    return this.problems.includes(outOfTime)
  }

  #saveProgress(): Promise<void> {
    return this.#isOutOfTime ? this.#progress.save(this.#comparedFrom) : this.#progress.clear()
  }

  /** An aborted run that has advanced counts as out of time, not as interrupted. */
  async #keepDue(): Promise<void> {
    const hasAdvanced = await this.#progress.saveAfterAbort(this.#comparedFrom)
    if (!hasAdvanced || !this.problems.includes(stopped)) return
    const others = this.problems.filter((problem) => problem !== stopped && problem !== outOfTime)
    this.problems.splice(0, Infinity, ...others, outOfTime)
  }

  async #checkKey(): Promise<void> {
    const { source, asker } = this.#run
    if (source.source.records.checkKey === undefined) return
    const open = await retryTransient(() => this.#key.open())
    const isInDoubt = open.some(({ evidence }) => evidence['step'] === everyRequest)
    await asker.checkKey(!this.#isEventsOnly || isInDoubt)
  }

  /** Accounts that waited longest come first: a budget must not end with the same ones every time. */
  async #inOrder(
    accounts: readonly string[],
    ids: ReadonlyMap<string, number>,
  ): Promise<readonly string[]> {
    if (accounts.length < 2) return accounts
    const { db } = this.#context
    const moved = await lastMoves(db, db.schema, [...ids.values()])
    const at = (account: string): number => moved.get(ids.get(account) ?? 0) ?? 0
    return [...accounts].sort((a, b) => at(a) - at(b))
  }

  async #goThrough(account: string, sourceId: number): Promise<void> {
    for (const kind of kindsOf(this.#run.source.source.records.kinds, this.#options.kinds)) {
      if (this.#isStopped || this.#isSpent) return
      if (this.#isEventsOnly && kind.holds === 'objects') continue
      if (this.#progress.isFinished(kind.kind, account)) continue
      const target = { account, sourceId, kind: kind.kind, reachMs: kind.reachMs }
      await this.#attempt(`${kind.kind} of ${account}`, () =>
        this.#goThroughKind(target, kind).catch((error: unknown) => {
          if (!this.#isUnneeded(kind.kind, error)) throw error
        }),
      )
      await this.#settle(account)
    }
  }

  /** A restricted key may lack the permission for a kind that no workflow depends on. */
  #isUnneeded(kind: string, error: unknown): boolean {
    if (!(error instanceof KeyRefused) || error.scope === 'key') return false
    if (this.#options.kinds !== undefined) return false
    const { name, source } = this.#run.source
    return source.records.needs?.(this.#context.handledTypes(name)).kinds.includes(kind) === false
  }

  async #goThroughKind(target: WalkTarget, kind: RecordKind): Promise<void> {
    const { holds } = kind
    const track = await this.#track(target, kind)
    await reach('C0')
    await this.#tellBeyond(target, track)
    const prepare =
      holds === 'events'
        ? eventPages(this.#context, this.#run, target, this.#injections)
        : objectPages(this.#context, this.#run, target, this.#injections, {
            seen: this.#seen,
            settledBefore: this.#settledBefore,
            heldUp: (createdAt) => track.heldUp(createdAt),
          })
    const reporting = this.#malformed.reporting(target.account, prepare)
    await walk(this.#context, this.#run, target, track, this.#coverage, reporting)
    if (track.window !== null) this.#key.succeeded(everyRequest)
    // a window that was not gone through to its end must not be closed with the others
    this.#walked.push({ track, holds })
    this.#progress.finish(target.kind, target.account)
    if (!this.#isEventsOnly) await retryTransient(() => this.#malformed.retry(target, prepare))
  }

  /** Part of whole passes only: a range, or some kinds, say nothing of what is old. */
  async #lookAgain(ids: ReadonlyMap<string, number>): Promise<void> {
    const { kinds, how } = this.#options
    if (this.#isStopped || this.#isSpent || kinds !== undefined || how === 'range') return
    await this.#attempt('looking again', async () => {
      await lookAgain(this.#context, this.#run, ids, this.#injections)
    })
  }

  #track(target: WalkTarget, { holds, isNewestFirst }: RecordKind): Promise<Track> | Track {
    const { how, from, to } = this.#options
    // Each slice would page through all newer records again.
    const settings = { ...this.#context.settings, ...(isNewestFirst && { sliceMs: Infinity }) }
    if (how !== 'range')
      return (holds === 'events' ? eventTrack : objectTrack)(
        { ...this.#context, settings },
        this.#run,
        target,
      )
    const until = to !== undefined && to < this.#settledBefore ? to : this.#settledBefore
    const asked = from === undefined || from >= until ? null : { from, to: until }
    return rangeTrack(asked, target.reachMs, this.#run.now, settings.sliceMs)
  }

  /** What a provider does not keep any more cannot be found by asking it: a person has to know. */
  async #tellBeyond({ account, kind, reachMs }: WalkTarget, track: Track): Promise<void> {
    const { source, now } = this.#run
    const to = track.window?.to ?? this.#settledBefore
    const asked: Window = { from: track.unseenFrom, to }
    const { beyond } = withinReach(asked, track.unseenFrom, reachMs, now)
    if (beyond === null) return
    const { db, findings } = this.#context
    const text = `${source.source.provider}:${account}:${source.environment}`
    const before = await retryTransient(() =>
      findingOf(db, findings.id('beyond_reach', text, kind)),
    )
    const found = beyondReach({ source: text, account, kind }, beyond, before?.evidence)
    const counts = await retryTransient(() => db.transaction((tx) => findings.found(tx, [found])))
    this.counts.opened += counts.opened
  }

  async #settle(account: string): Promise<void> {
    const keys = this.#undecided
    if (keys === null || this.#isStopped) return
    this.#run.progress({ account, step: 'settling', kind: null, reached: null, to: null })
    const { settleMs } = this.#context.settings
    // what did not settle in time once is not waited for at every kind
    const leftMs = (this.#options.listUntil ?? Infinity) - performance.now()
    const withinMs = Math.min(settleMs, leftMs, this.#isLate ? onceMoreMs : Infinity)
    await this.#attempt('waiting', async () => {
      const isSettled = await retryTransient(() => settle(this.#context, this.#run, keys, withinMs))
      if (isSettled) this.#undecided = null
      else this.#isLate = true
    })
  }

  async #compare(): Promise<void> {
    const { signal, source } = this.#run
    this.#run.progress({
      account: source.account,
      step: 'comparing',
      kind: null,
      reached: null,
      to: null,
    })
    await this.#attempt('comparing', async () => {
      const input = {
        source,
        seen: this.#seen,
        // Until every list is read, each unconfirmed payment would cost a request of its own.
        localFrom: this.#isOutOfTime ? this.#settledBefore : this.#comparedFrom,
        to: this.#settledBefore,
        settledBefore: this.#settledBefore,
        fetch: (_: unknown, reference: RecordReference) => this.#malformed.fetch(reference),
        signal,
      }
      const report = await retryTransient(() => this.#context.comparison.compareWindow(input))
      this.counts.opened += report.opened
      this.counts.closed += report.closed
      await this.#saveProgress()
      await retryTransient(() => markCompared(this.#context.db, this.#run.runId))
      for (const { track } of this.#walked) await track.close()
    })
  }

  /** Runs a step; what the provider could not answer is a problem of the pass and no failure of it. */
  async #attempt(what: string, step: () => Promise<void>): Promise<void> {
    try {
      await step()
      this.#key.succeeded(what)
    } catch (error) {
      if (this.#run.signal.aborted) {
        this.stop()
      } else if (error instanceof BudgetSpent) {
        this.#isSpent = true
        if (!this.problems.includes(error.message)) this.problems.push(error.message)
      } else if (error instanceof KeyRefused) {
        this.#isStopped = error.scope === 'key'
        this.#key.refused(what, error)
        this.problems.push(`${what}: ${error.message}`)
      } else if (error instanceof RecordsError) {
        // who does not answer one question will not answer the next either
        this.#isStopped = error.trouble === 'unavailable'
        this.problems.push(`${what}: ${error.message}`)
      } else {
        throw error
      }
    }
  }
}

/** Whether the run saves reads by listing only events. After a restore, objects are needed too. */
async function isEventsOnly(
  { db, settings }: PassContext,
  { how, source }: SourceRun,
): Promise<boolean> {
  const { isMetered = false } = source.source.records
  if (how !== 'scheduled' || settings.objects !== 'deep' || !isMetered) return false
  for await (const page of openFindings(db, ['database_went_back']))
    if (page.some(({ evidence }) => evidence['sources_without_records'] === null)) return false
  return true
}

/** Events first: what they bring need not be made from objects. */
function kindsOf(
  kinds: readonly RecordKind[],
  only: readonly string[] | undefined,
): readonly RecordKind[] {
  const wanted = kinds.filter(({ kind }) => only === undefined || only.includes(kind))
  return [
    ...wanted.filter(({ holds }) => holds === 'events'),
    ...wanted.filter(({ holds }) => holds === 'objects'),
  ]
}

function notDecided(settleMs: number): string {
  return `recovered events were not processed within ${settleMs / 1000} s: check that the work and gather roles are running (hookledger start); the next run compares the results`
}
