/**
 * What to do about what is wrong, the worst first: what keeps paying customers waiting comes before what only a
 * person can end, and that before what is late. Pure.
 */
import { z } from 'zod'
import {
  frequentCheckpoints,
  newestRuns,
  type ReconciliationStatus,
} from '../findings/reconciliation.ts'
import { text, type View } from '../shared/columns.ts'
import { duration, relative } from '../shared/durations.ts'
import { reference, type Reference } from '../shared/reference.ts'
import type { FirstThings, OverviewFacts, ProcessView, Stage } from './overview-parts.ts'

export const adviceView = z.strictObject({
  /** A stable name, such as `no_worker`. */
  code: text,
  text: text,
  /** With `id`, the page to open. Null if the advice is about a process. */
  kind: reference.shape.kind.nullable(),
  id: text.nullable(),
})
export type Advice = View<typeof adviceView>

/** What the rules read. The overview and the status report both supply it. */
export interface AdviceFacts
  extends
    ReconciliationStatus,
    Pick<OverviewFacts, 'at' | 'destinations' | 'gathering' | 'decided_last_minute' | 'asking'> {
  readonly wentBack: boolean
  readonly rejections?: readonly { readonly source: string; readonly reason: string }[]
  readonly unserved: Pick<OverviewFacts['unserved'], 'events' | 'items'>
  readonly stages: readonly Partial<Stage>[]
  readonly findings: Pick<OverviewFacts['findings'], 'overdue' | 'contradiction'>
  readonly processes: readonly Pick<ProcessView, 'alive' | 'roles'>[]
  readonly schema?: OverviewFacts['schema']
  readonly firsts: Partial<FirstThings>
}

/** Something due for so long while its process should be there deserves a question, in milliseconds. */
export const lateMs = 60_000
/** How old a checkpoint may be, in milliseconds. */
const checkpointMs = 3_600_000
/** A run that did not show itself for so long was left behind by a process that died, in milliseconds. */
const silentMs = 300_000

/** The result of a rule, which is false if the rule does not apply. */
type Ruling = Advice | false

/** Everything that there is to do. */
export function adviceOf(facts: AdviceFacts): Advice[] {
  return [
    ...storageAdvice(facts),
    ...workAdvice(facts),
    ...personAdvice(facts),
    ...sendAdvice(facts),
    ...reconcileAdvice(facts, Date.parse(facts.at)),
  ].filter((each) => each !== false)
}

export function advice(code: string, text: string, about: Reference | null = null): Advice {
  return { code, text, kind: about?.kind ?? null, id: about?.id ?? null }
}

function plural(count: number, one: string, many = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`
}

function at(facts: AdviceFacts, role: string): number {
  return facts.processes.filter((each) => each.alive && each.roles.includes(role)).length
}

function storageAdvice({ wentBack, firsts, schema, rejections = [] }: AdviceFacts): Ruling[] {
  return [
    wentBack &&
      advice(
        'database_went_back',
        'the database lost commits in a restore or failover: reconciliation recovers provider events, and the finding lists what else to check',
        firsts.went_back,
      ),
    schema?.drift === 'older' &&
      advice(
        'schema_older',
        `the database is at migration ${schema.migration}, this version knows ${schema.newest}: hookledger migrate`,
      ),
    ...rejections
      .filter(({ reason }) => reason === 'api_key_refused')
      .map(({ source, reason }) =>
        advice(
          reason,
          `webhooks of ${source} were not stored in the last 24 hours because the provider refused its apiKey: correct the key before the provider stops retrying`,
        ),
      ),
  ]
}

function workAdvice(facts: AdviceFacts): Ruling[] {
  const { unserved, stages, decided_last_minute: decided, gathering } = facts
  const waiting = plural(unserved.events, 'event')
  const isGathering = (stages.find(({ stage }) => stage === 'gathering')?.unfinished ?? 0) > 0
  const onlyGathering =
    isGathering && stages.every(({ stage, unfinished }) => stage !== 'inbox' || unfinished === 0)
  const isStalled = unserved.events > 0 && !onlyGathering && decided === 0
  const unasked =
    gathering !== null &&
    gathering.failing === 0 &&
    gathering.paused.length === 0 &&
    (gathering.oldest_age_ms ?? 0) > lateMs
  return [
    isStalled &&
      (at(facts, 'work') === 0
        ? advice(
            'no_worker',
            `${waiting} arrived and no worker is running: start a worker (hookledger start --roles work)`,
          )
        : advice(
            'worker_stuck',
            `${waiting} arrived, but the worker processed nothing in the last minute: check its log`,
          )),
    unasked &&
      advice(
        'no_gatherer',
        'no process is fetching from providers: start a gatherer (hookledger start --roles gather)',
      ),
  ]
}

function personAdvice({ firsts, findings, unserved, stages, asking }: AdviceFacts): Ruling[] {
  const dead = stages.find(({ stage }) => stage === 'inbox')?.dead ?? 0
  const overdue = stages.find(({ stage }) => stage === 'waiting')?.overdue ?? 0
  const order = unserved.items.find(({ about }) => about.kind !== 'event')
  const mismatches = plural(findings.contradiction, 'mismatch', 'mismatches')
  return [
    dead > 0 &&
      advice(
        'dead_events',
        `${plural(dead, 'dead event')}: fix the cause, then replay`,
        firsts.dead_event,
      ),
    asking > 0 &&
      advice(
        'operations_ask',
        `${plural(asking, 'operation')} that an operator must resolve`,
        firsts.asking_operation,
      ),
    order !== undefined && advice('unserved', unservedText(order), order.about),
    findings.overdue > 0
      ? advice('findings_overdue', `${plural(findings.overdue, 'finding')} overdue`, firsts.finding)
      : findings.contradiction > 0 &&
        advice('contradictions', `${mismatches} to review`, firsts.finding),
    overdue > 0 &&
      advice(
        'waits_overdue',
        `${plural(overdue, 'event waits', 'events wait')} past the deadline`,
        firsts.overdue_event,
      ),
  ]
}

function unservedText({
  order_id: order,
  subject,
  why,
}: AdviceFacts['unserved']['items'][number]): string {
  if (order === null) return why
  return `order ${order}: ${why}${subject === null ? '' : ` (customer ${subject})`}`
}

function sendAdvice(facts: AdviceFacts): Ruling[] {
  const late = facts.destinations.filter(
    (each) =>
      (each.oldest_due_age_ms ?? 0) > lateMs && each.closed_until === null && !each.paused_at,
  )
  const paused = facts.destinations.filter((each) => each.closed_until !== null)
  const names = late.map((each) => each.destination).join(', ')
  return [
    late.length > 0 &&
      advice(
        'dispatch_late',
        at(facts, 'dispatch') === 0
          ? `operations to ${names} are due and no dispatcher is running: start a dispatcher (hookledger start --roles dispatch)`
          : `operations to ${names} are late: check that a dispatcher has this destination, and its rate limit`,
      ),
    ...facts.destinations
      .filter((each) => each.paused_at)
      .map(({ destination, pending }) =>
        advice(
          'destination_paused',
          `${destination} is paused with ${pending} queued: hookledger outbox resume ${destination}`,
        ),
      ),
    ...paused.map((each) =>
      advice(
        'destination_paused',
        `${each.destination}: circuit breaker open until ${each.closed_until}; it failed ${plural(each.failures, 'time')} in a row`,
      ),
    ),
  ]
}

/** The rules about reconciliation. */
export function reconcileAdvice(
  { checkpoints, runs, repairs }: ReconciliationStatus,
  now: number,
): Advice[] {
  const newest = newestRuns(runs)
  const late = frequentCheckpoints(checkpoints).filter((each) => each.age_ms > checkpointMs)
  return [
    ...newest
      .filter((run) => run.state === 'failed' || run.state === 'incomplete')
      .map((run) =>
        advice(
          'pass_failed',
          `the last reconciliation of ${run.source} is ${run.state}: ${run.error ?? 'no error was recorded'}`,
        ),
      ),
    ...newest
      .filter((run) => run.state === 'running' && now - Date.parse(run.seen_at) > silentMs)
      .map((run) =>
        advice(
          'pass_left',
          `a reconciliation of ${run.source} was interrupted ${relative(run.seen_at, now)}: the next one resumes it (hookledger reconcile)`,
        ),
      ),
    late.length > 0 &&
      advice(
        'reconcile_late',
        `reconciliation is ${duration(Math.max(...late.map((each) => each.age_ms)))} behind: start a reconciler (hookledger start --roles reconcile)`,
      ),
    (repairs.oldest_unverified_age_ms ?? 0) > checkpointMs &&
      advice(
        'repairs_unverified',
        `${plural(repairs.unverified, 'repair')} not verified: run hookledger reconcile`,
      ),
  ].filter((each) => each !== false)
}
