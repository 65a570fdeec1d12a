/** Processes events, operations and background jobs within a time budget, for hosts without a long-lived worker. */
import { setTimeout as sleep } from 'node:timers/promises'
import { conditionsQuery } from '../../base/postgres/conditions.ts'
import { withOptions, type TransactionOptions } from '../../base/postgres/executor.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { urgentTypes } from '../workflow/define/urgent-types.ts'
import { suspectCondition } from './claim/claim.ts'
import { runDueJobs, type JobsContext } from './upkeep/due-jobs.ts'
import type { Gatherer } from './fetch/fetch.ts'
import { runBatch, runSuspect } from './recover-batch.ts'
import type { RunReport } from './batch-report.ts'
import { Scan, type ChainRunner } from './schedule/scan.ts'
import type { WorkContext } from './batch.ts'
import { heldMs } from '../outbox/dispatch/due.ts'
import type { LazyDispatcher } from '../outbox/dispatch/lazy-dispatcher.ts'
import { emitReport } from './write/outcome-signals.ts'

/** The result of `runOnce`. */
export interface WorkDone {
  /** Events that were decided. */
  readonly events: number
  /** Operations that ended. */
  readonly operations: number
  /** True when nothing was left to do, false when work is left for the next call. */
  readonly idle: boolean
}

/** What it needs. */
export interface RunOnceParts extends JobsContext {
  readonly work: WorkContext
  readonly dispatcher: LazyDispatcher
  /** Null if no workflow fetches from a provider. */
  readonly gatherer: Gatherer | null
  /** The same list that a worker runs. */
  readonly jobs: readonly Job[]
}

/** Runs all due jobs, and then those of `last`, until none is due or `until` (by `performance.now()`) has come. */
export async function drain(
  parts: RunOnceParts,
  until: number,
  last: readonly Job[] = [],
): Promise<WorkDone> {
  const { jobs, done } = invocationJobs(parts)
  const inOrder = ['sweep', undefined, 'periodic'].flatMap((phase) =>
    jobs.filter((job) => job.phase === phase),
  )
  // The sweep runs once, so that a failing event is not retried for the whole budget.
  let hasRetries = false
  const retries: Job = {
    name: 'due retries',
    condition: `exists (select from ${parts.db.schema}inbox_delayed where due_at <= now())`,
    async turn() {
      hasRetries = true
      return false
    },
  }
  const isIdle = await runDueJobs(parts, [...inOrder, ...last, retries], until)
  return { ...done, idle: isIdle && done.idle && !hasRetries }
}

/**
 * Processes received events, and then runs the due jobs that have no phase. Its own fetches come first,
 * because in a burst every other fetch has an instance too. Returns whether a lock kept an event from running.
 */
export async function drainReceived(
  parts: RunOnceParts,
  keys: readonly bigint[],
  until: number,
): Promise<boolean> {
  const { signals } = parts
  let known: ReadonlySet<string> | undefined
  const takeKnown = (): typeof known => {
    const taken = known
    known = undefined
    return taken
  }
  const thenRead: TransactionOptions['thenRead'] = () => {
    known = undefined
    return { ...query.statement, onRows: (rows) => void (known = query.read(rows)) }
  }
  const work = { ...parts.work, db: withOptions(parts.work.db, { thenRead }) }
  let isLocked = false
  const fetchFor = async ({ asked, cooling }: RunReport): Promise<void> => {
    isLocked ||= cooling.length > 0
    if (asked.length === 0) return
    known = undefined
    if (await fetchNow(parts, asked, until))
      emitReport(
        signals,
        await runBatch(work, { kind: 'these', keys: asked.map(({ key }) => key) }),
      )
  }
  const jobs = invocationJobs({ ...parts, work }, takeKnown, fetchFor).jobs.filter(
    (job) => job.phase === undefined,
  )
  const query = conditionsQuery(jobs.map(({ condition }) => condition))

  const report = await runBatch(work, { kind: 'these', keys })
  emitReport(signals, report)
  await fetchFor(report)
  await runDueJobs(parts, jobs, until, takeKnown)
  return isLocked
}

/** Runs the fetches of these events, before any others. Returns whether an event has become ready. */
async function fetchNow(
  { gatherer, signals }: RunOnceParts,
  events: RunReport['asked'],
  until: number,
): Promise<boolean> {
  const isReady = await gatherer?.serve(events, until).catch((error: unknown) => {
    signals.emit('worker.loop.failed', { loop: 'gather', message: describeDatabaseError(error) })
  })
  return isReady === true
}

/** The shared jobs, and those for which a long-lived process has loops of their own. `done` counts as they run. */
function invocationJobs(
  parts: RunOnceParts,
  takeKnown?: () => ReadonlySet<string> | undefined,
  fetchFor?: (report: RunReport) => Promise<void>,
): { jobs: Job[]; done: WorkDone } {
  const { db, dispatcher, gatherer, work } = parts
  const done = { events: 0, operations: 0, idle: true }
  const scan = new Scan(work)
  const count = (report: RunReport): boolean => {
    emitReport(parts.signals, report)
    done.events += report.settled.length
    return report.settled.length + report.asked.length + report.retried.length > 0
  }
  // An ordinary turn meets these too, if they are at the head of a backlog.
  const isPayment = ({ source, eventType }: RunReport['asked'][number]): boolean =>
    urgentTypes(work.registry)?.(source.name, eventType) === true
  const ready: Job = {
    name: 'claim',
    condition: `exists (select from ${db.schema}inbox_ready)`,
    async turn(until) {
      const pauseAt = performance.now() + work.limits.workBatchMs
      let hasWorked = false
      const runner: ChainRunner = {
        async each(batch) {
          const next = await batch()
          hasWorked = count(next.report) || hasWorked
          return next
        },
        mayGoOn: () => performance.now() < Math.min(pauseAt, until),
      }
      // The job that fetches runs only when no event is ready, and a sale must not wait for that.
      const urgent: RunReport['asked'] = []
      for (let more = true; more && performance.now() < until;) {
        // Work that follows a response fetches between its batches, so it cannot keep a transaction open.
        const next = await (fetchFor ? runner.each(() => scan.next()) : scan.nextChain(runner))
        await fetchFor?.(next.report)
        // Asking which jobs are due costs a round trip, so a backlog does not do that after each event.
        more = hasWorked ? scan.hasBacklog && performance.now() < pauseAt : next.more
        if (!fetchFor)
          urgent.push(...next.report.asked.filter((event) => next.isUrgent || isPayment(event)))
        const mayFindMore = more && next.isUrgent && next.report.claimed.length > 0
        if (urgent.length > 0 && !mayFindMore) await fetchNow(parts, urgent.splice(0), until)
      }
      return hasWorked
    },
  }
  const suspects: Job = {
    name: 'suspects',
    condition: suspectCondition(db.schema),
    turn: async () => count(await runSuspect(work)),
  }
  const others = [ready, suspects, ...(gatherer?.jobs ?? []), ...parts.jobs]
  const dispatch: Job = {
    name: 'dispatch',
    condition: dispatcher.condition,
    async turn(until) {
      // A slow destination must not delay the events that lead to other calls. A lasting error is met again afterwards.
      const usual = others.filter(({ phase }) => phase === undefined)
      const sent = await dispatcher.drain(until, () =>
        runDueJobs(parts, usual, until, takeKnown).catch(() => false),
      )
      done.operations += sent.operations
      done.idle = sent.idle
      return sent.operations > 0
    },
  }
  const skipped: Job = {
    name: 'skipped operations',
    condition: dispatcher.skippedCondition,
    async turn(until) {
      done.idle &&= performance.now() + heldMs < until
      if (done.idle) await sleep(heldMs)
      return done.idle
    },
  }
  return { jobs: [...others, dispatch, skipped], done }
}

/** Decides until nothing is ready or `until` (by `performance.now()`) has come. Returns how many events. */
export async function decideUntil(
  { work, signals }: Pick<RunOnceParts, 'work' | 'signals'>,
  until: number,
): Promise<number> {
  const scan = new Scan(work)
  let events = 0
  for (let more = true; more;) {
    if (performance.now() >= until) return events
    const next = await scan.next()
    const suspect = next.more ? null : await runSuspect(work)
    for (const report of suspect === null ? [next.report] : [next.report, suspect]) {
      emitReport(signals, report)
      events += report.settled.length
    }
    more = next.more || (suspect !== null && suspect.settled.length > 0)
  }
  return events
}

/** The same, and also runs the fetches that those events wait for. */
export async function decideGathering(
  parts: Pick<RunOnceParts, 'work' | 'signals' | 'gatherer'>,
  until: number,
): Promise<number> {
  let events = 0
  for (let more = true; more;) {
    events += await decideUntil(parts, until)
    const requests = (await parts.gatherer?.drain(until)) ?? 0
    more = requests > 0 && performance.now() < until
  }
  return events
}

/** Decides exactly these events, if they are ready. */
export async function workOff(work: WorkContext, keys: readonly bigint[]): Promise<void> {
  emitReport(work.signals, await runBatch(work, { kind: 'these', keys }))
  // `confirm` stops waiting at its own timeout, which is a minute at most.
  await work.functions.finished(60_000, { keys })
}
