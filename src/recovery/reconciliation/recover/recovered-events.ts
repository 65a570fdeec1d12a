/**
 * Inserts the events that one reconciliation run recovers, and waits until workers have decided them.
 *
 * For example, a run finds that a refund's webhook was lost, and inserts its event. The run compares the ledger with
 * the provider afterwards. Without the wait, it would report that refund as a difference, just before it vanishes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterRollback } from '../../../engine/inbox/requeue-ignored.ts'
import { injectEvents, type InjectedEvent, type NewEvent } from '../../../engine/inbox/inject.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import type { MadeEvent } from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'
import { sourceKey, type ApiSource } from '../provider/sources.ts'
import type { PageCount, PreparedPage, RecordList } from '../scan/page.ts'
import type { RunDeps } from '../run-deps.ts'
import type { SourceRun } from '../schedule/source-run.ts'

/** Returns those of the `missing` events that may be stored. `listed` has the whole page, for a list of events. */
export type RecoveryFilter = (
  list: RecordList,
  missing: readonly MadeEvent[],
  listed?: readonly MadeEvent[],
) => Promise<readonly MadeEvent[]>

export interface RecoveredDeps extends RunDeps {
  /** Decides ready events in this process. Default: the workers do. */
  readonly decide?: (() => Promise<unknown>) | undefined
}

/** What one page shows to be missing. */
interface MissingEvents {
  readonly events: readonly MadeEvent[]
  /** The finding that is opened with an event, if any. */
  findingFor(event: MadeEvent): Discrepancy | null
  /** The page's statistics, given how many of its events were inserted. */
  count(injected: number): PageCount
}

/** The first and last inbox key of a run's undecided events. Unlike a list, a range never grows in memory. */
interface KeyRange {
  readonly first: bigint
  readonly last: bigint
  /** Whether to wait also for the events that decisions have stored, such as a refund that one has fetched. */
  readonly hasInternal?: boolean
}

const firstPauseMs = 20
const maxPauseMs = 250

/**
 * After `waitUntilDecided`, three members tell how the wait has ended:
 *
 * | The events                          | `hasUndecided` | `isBehind` | `backoffError`                  |
 * | ----------------------------------- | -------------- | ---------- | ------------------------------- |
 * | Are all decided                     | false          | false      | null                            |
 * | Have failed, and wait for a retry   | true           | false      | One of their errors             |
 * | Were not all reached by the workers | true           | true       | null, unless each has an error  |
 */
export class RecoveredEvents {
  readonly #deps: RecoveredDeps
  readonly #run: SourceRun
  #undecided: KeyRange | null = null
  /** The error of one undecided event, if all of them are waiting for a retry. */
  backoffError: string | null = null
  /** Whether the last wait ended before the workers had tried every event. */
  isBehind: boolean = false

  constructor(deps: RecoveredDeps, run: SourceRun) {
    this.#deps = deps
    this.#run = run
  }

  get hasUndecided(): boolean {
    return this.#undecided !== null
  }

  /** How long a wait may take if it begins now: the setting `settleMs`, or less if the run's time ends earlier. */
  get maxWaitMs(): number {
    const leftMs = (this.#run.options.listUntil ?? Infinity) - performance.now()
    return Math.min(this.#deps.settings.settleMs, leftMs)
  }

  /**
   * Inserts the events, and returns those that were new. They are tracked before the commit, because a COMMIT that
   * reports an error may have succeeded.
   */
  async insert(tx: Executor, events: readonly InjectedEvent[]): Promise<readonly NewEvent[]> {
    const inserted = await injectEvents(tx, this.#deps.db.schema, events, 'reconciliation')
    this.#track(inserted)
    return inserted
  }

  /** Inserts the events in a transaction of their own, and wakes the workers. */
  async store(events: readonly InjectedEvent[]): Promise<void> {
    this.announce(await this.#deps.db.transaction((tx) => this.insert(tx, events)))
  }

  /** Tracks stored events that were queued again, and wakes the workers. */
  requeued(keys: readonly bigint[]): void {
    this.#track(keys.map((eventKey) => ({ eventKey })))
    this.announce(keys)
  }

  /** Widens the range of undecided keys to include these events. */
  #track(events: readonly Pick<NewEvent, 'eventKey'>[]): void {
    for (const { eventKey: key } of events) {
      const { first, last } = this.#undecided ?? { first: key, last: key }
      this.#undecided = { first: key < first ? key : first, last: key > last ? key : last }
    }
  }

  /** Wakes the workers of this process. Call it after the commit that has stored these events. */
  announce({ length: events }: readonly unknown[]): void {
    const source = this.#run.source.name
    if (events > 0) this.#deps.signals.emit('reconcile.events.injected', { source, events })
  }

  /**
   * Prepares the write of a page's missing events and their findings. The scan calls `write` in its transaction,
   * and `committed` after it.
   */
  page({ sourceId }: RecordList, missing: MissingEvents): PreparedPage {
    const events = missing.events.map((event) => ({ sourceId, event }))
    const findingsByEventId = new Map(
      missing.events.map((each) => [each.eventId, missing.findingFor(each)]),
    )
    let inserted: readonly NewEvent[] = []
    let opened = 0
    return {
      write: async (tx) => {
        inserted = await this.insert(tx, events)
        // An event whose webhook arrived in the meantime is not inserted, and gets no finding.
        const findings = inserted.flatMap(({ eventId, eventKey }) => {
          const draft = findingsByEventId.get(eventId)
          return draft ? [{ ...draft, eventKey }] : []
        })
        opened = await this.#deps.findings.found(tx, findings)
      },
      committed: () => {
        this.#run.count({ opened })
        // They are tracked again, because another account's wait may have cleared the range before this commit.
        this.#track(inserted)
        this.announce(inserted)
        return missing.count(inserted.length)
      },
    }
  }

  /**
   * Polls until all events are decided, `withinMs` have passed, or waiting is pointless because the rest wait
   * for a later retry. {@link hasUndecided} then has the result.
   */
  async waitUntilDecided(withinMs: number = this.maxWaitMs): Promise<void> {
    const { db, decide } = this.#deps
    const deadline = performance.now() + withinMs
    for (let pauseMs = firstPauseMs; this.#undecided !== null;) {
      const range: KeyRange = this.#undecided
      await decide?.()
      const leftMs = deadline - performance.now()
      const {
        open: isAnyUndecided,
        backing_off: areAllBackingOff,
        error,
      } = await readUndecided(db, range, leftMs)
      this.backoffError = error
      this.isBehind = isAnyUndecided && !areAllBackingOff

      if (isAnyUndecided) {
        if (areAllBackingOff || performance.now() >= deadline) return
        await sleep(pauseMs, undefined, { signal: this.#run.signal })
      } else {
        // The accounts of a run share this object. If another one has widened the range meanwhile, the wait goes on.
        const isWidened = this.#undecided !== range
        if (!isWidened) this.#undecided = null
      }
      pauseMs = Math.min(maxPauseMs, pauseMs * 2)
    }
  }

  /**
   * Waits for the recovered events, and then for the internal events that their decisions have stored. Call it only
   * on an object that no other account uses, because `#track` would drop `hasInternal`.
   */
  async waitWithFollowUps(): Promise<void> {
    const { db } = this.#deps
    const range = this.#undecided
    const deadline = performance.now() + this.maxWaitMs
    await this.waitUntilDecided()
    if (range === null) return

    // The internal events have later keys, so the range is extended to the newest event.
    const [row] = await db.query<{ last: string }>({
      text: `select max(event_key)::text as last from ${db.schema}inbox_events`,
    })
    this.#undecided = { ...range, last: BigInt(row?.last ?? range.last), hasInternal: true }
    await this.waitUntilDecided(deadline - performance.now())
  }
}

/** The finding for an event whose webhook was lost. */
export function eventMissing(
  source: ApiSource,
  { account, sourceId }: RecordList,
  { eventId: id, eventType: type }: MadeEvent,
): Discrepancy {
  const draft = finding('event_missing', `event:${id}`, { event: id, type, source: source.name })
  const reference = { kind: 'event', id, account }
  return discrepancy(draft, { source: sourceKey(source, account), sourceId, reference })
}

interface Undecided {
  /** Whether any event is undecided. */
  readonly open: boolean
  /** Whether all of them wait for a retry that is not worth waiting for. */
  readonly backing_off: boolean
  /** One of their errors, if all have one. */
  readonly error: string | null
}

/**
 * Looks for the range's events in the four queues of undecided events. Deferred, ignored and dead events count
 * as decided. A sample of 1,000 is enough to tell whether to wait.
 *
 * $1 and $2: the first and last key. $3: how many milliseconds of the wait are left. $4: `hasInternal`.
 */
async function readUndecided(db: Database, range: KeyRange, leftMs: number): Promise<Undecided> {
  const { schema } = db
  const between = 'where event_key between $1::bigint and $2::bigint'
  const endOfWait = `now() + $3::float8 * interval '1 millisecond'`
  const isFetchPausing = `exists (
    select from ${schema}fetches f
    where f.order_id = g.order_id and f.source_id = g.source_id
      and f.kind = g.kind and f.object_id = g.object_id
      and f.told
      and f.leased_until is null
      and f.due_at > now()
    offset 0)`

  const [row] = await db.query<Undecided>({
    text: `select count(*) > 0 as open,
        bool_and(backing_off) is true as backing_off,
        case when count(error) = count(*) then min(error) end as error
      from (
        select u.*
        from (
          -- 1. Ready for a worker.
          select event_key, waits_for, false as backing_off, null as error
          from ${schema}inbox_ready ${between}
          union all
          -- 2. Waiting for a retry. Any of three things makes it backing_off, and so not worth waiting for.
          select event_key, waits_for,
            -- It has failed twice.
            attempts > 1
              -- It has been due for 3 seconds, so no worker seems to run.
              or due_at < now() - interval '3 seconds'
              -- It is due only after this wait.
              or due_at > ${endOfWait},
            last_error
          from ${schema}inbox_delayed ${between}
          union all
          -- 3. Suspected of having crashed a worker.
          select event_key, waits_for, false, null
          from ${schema}inbox_suspects ${between}
          union all
          -- 4. Waiting for a fetch, unless that has failed so long that it has a finding (told), and is pausing.
          select event_key, waits_for, false, null
          from ${schema}inbox_gathers g ${between}
            and waiting
            and not ${isFetchPausing}) u
        cross join lateral (
          select i.via
          from ${schema}inbox_events i
          where i.event_key = u.event_key
          offset 0) e
        -- New webhooks have keys in the same range, and do not count. An event counts if a run has recovered it,
        where e.via = 'reconciliation'
          -- if a catch-up has replayed it,
          or u.waits_for = '${afterRollback}'
          -- or, with $4, if a decision has stored it. Such events have the same via as those of confirm().
          or $4::boolean and e.via = 'confirm'
        limit 1000) some_events`,
    values: [range.first.toString(), range.last.toString(), leftMs, range.hasInternal === true],
  })
  return row ?? { open: false, backing_off: false, error: null }
}
