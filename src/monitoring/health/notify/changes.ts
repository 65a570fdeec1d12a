/**
 * Compares what is wrong with what was already announced. The new state and its messages commit together under a
 * lock, so any number of processes announce a change once.
 *
 * A webhook or a function gets the released types of `problems.ts` in the words of their cause, and `problem` for
 * a cause that has none of them. A person reads Slack, so it gets each cause once, and not what the cause explains.
 */
import { randomUUID } from 'node:crypto'
import type { Notification } from '../../../library/config/notification-options.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'
import type { Database, Executor, Statement } from '../../../base/postgres/executor.ts'
import type { AppOperation } from '../../../engine/workflow/outbox-port.ts'
import { titleWith, type FoundCause } from '../causes/cause.ts'
import { disputeEnding } from '../causes/disputes.ts'
import type { Facts } from '../causes/facts.ts'
import { hostOf } from '../causes/host.ts'
import { findCauses } from '../diagnose.ts'
import { ms, total } from '../signals/signal.ts'
import { readSnapshot } from '../snapshot.ts'
import {
  conditionOf,
  explains,
  mostReasons,
  pathOf,
  textOf,
  problemSignals,
  problemsOf,
  type Problem,
  type ProblemFacts,
} from './problems.ts'

/** What notifying needs of a configured Hookledger. */
export interface NotifyContext {
  readonly config: ResolvedConfig
  database(): Database
  addOperation(tx: Executor, operation: AppOperation): Promise<unknown>
}

/** A present or recovered problem, compared with what was sent about it. */
interface Compared extends Problem {
  readonly isOver: boolean
  readonly hasChanged: boolean
  readonly text: string
}

interface Announced {
  readonly code: string
  readonly name: string
  readonly total: string
  /** Null if release 0.8.0 announced it. */
  readonly title: string | null
  /** Whether every channel got it, and not only Slack. */
  readonly is_problem: boolean
  readonly may_repeat: boolean
  readonly notified_ms: number
  /** Null while it lasts. */
  readonly is_over: boolean | null
}

/** One change: what to store, and what to send to which channels. */
interface Change {
  readonly writes: readonly Statement[]
  readonly message?: Pick<Notification, 'type' | 'status' | 'name' | 'count' | 'text'> & {
    readonly path: string
  }
  readonly to?: 'slack' | 'others' | 'all'
}

const notRunning = ['cannot_start', 'no_worker', 'no_cron']

/**
 * Adds a message for each new, grown or recovered problem to the outbox, and returns their number.
 *
 * @param isHost - The caller is the worker or a scheduled call, so it does not report its own absence.
 */
export async function notifyChanges(context: NotifyContext, isHost = false): Promise<number> {
  const { config } = context
  if (Object.keys(config.notifications.channels).length === 0) return 0
  const db = context.database()
  const { found, facts, blocked } = await findCauses(db, config, problemSignals)
  // The outbox cannot run either, so the caller raises the alarm directly.
  if (facts === undefined || facts.server.locks.length > 0)
    throw blocked ?? new Error(found[0]?.text)
  const causes = found.filter(({ code }) => !(isHost && notRunning.includes(code)))
  const isResuming = isHost && isBackFromSilence(facts, found)
  const read = async (
    on: Pick<Database, 'schema' | 'query'>,
    seen: ProblemFacts,
  ): Promise<Change[]> => {
    const present = problemsOf(seen, config, hostOf(facts).patienceMs).map((each) =>
      isResuming && each.kind === 'reconciliation_stalled' ? { ...each, count: 0 } : each,
    )
    const problems = await compare(on, present, (each) => textOf(each, causes, facts))
    const announced = await on.query<Announced>({
      text: `select code, name, total::text, title, is_problem, ${mayRepeat},
        (extract(epoch from notified_at) * 1000)::double precision as notified_ms,
        gone_at < now() - interval '50 seconds' as is_over from ${db.schema}announced_causes`,
    })
    return changesOf(db.schema, facts, causes, problems, announced)
  }
  if ((await read(db, facts)).length === 0) return 0
  return db.transaction(
    async (tx) => {
      // Another process may have announced a newer state while this one waited for the lock.
      const locked = { schema: db.schema, query: tx.query.bind(tx) }
      const changes = await read(locked, await readSnapshot(locked, problemSignals, config))
      for (const change of changes) await announce(context, tx, change)
      return changes.filter(({ message }) => message !== undefined).length
    },
    { setup: `lock table ${db.schema}notified_problems in share row exclusive mode` },
  )
}

/** The first scheduled call or worker after a silence is about to reconcile. */
function isBackFromSilence(facts: Facts, found: readonly FoundCause[]): boolean {
  const { now, invocations, roles } = facts
  const { kind, patienceMs } = hostOf(facts)
  if (kind !== 'worker')
    return !invocations.cron?.result && found.some(({ code }) => code === 'no_cron')
  const startedAt = roles['work']?.aliveSince ?? now
  return startedAt - (invocations.worker?.completedAt ?? now) > patienceMs
}

/** A problem that keeps growing is repeated at most every 15 minutes. */
const mayRepeat = `notified_at < now() - interval '15 minutes' as may_repeat`

async function compare(
  db: Pick<Database, 'schema' | 'query'>,
  present: readonly Problem[],
  describe: (problem: Problem) => string,
): Promise<Compared[]> {
  const sent = await db.query<Omit<Problem, 'count'> & { may_repeat: boolean }>({
    text: `select kind, name, total::float8 as cases, ${ms('newest_at')}::float8 as "newestAt", ${mayRepeat} from ${db.schema}notified_problems`,
  })
  const keyOf = ({ kind, name }: Pick<Problem, 'kind' | 'name'>): string => `${kind} ${name}`
  const left = new Map(sent.map((each) => [keyOf(each), each]))
  const lasting = present.map((each) => {
    const known = left.get(keyOf(each))
    left.delete(keyOf(each))
    const isNews =
      !known ||
      (known.may_repeat &&
        (each.cases > known.cases || Number(each.newestAt) > (known.newestAt ?? Infinity)))
    return { ...each, text: describe(each), isOver: false, hasChanged: each.count > 0 && isNews }
  })
  const over = [...left.values()].map((each) => ({
    ...each,
    count: 0,
    text: `Resolved: ${conditionOf(each)}.`,
    isOver: true,
    hasChanged: true,
  }))
  return [...lasting, ...over].sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
}

/** Causes with one code and name share a message, which begins with the newest. */
function merged(group: readonly FoundCause[]): FoundCause {
  const sorted = group.toSorted((a, b) => b.newestAt - a.newestAt)
  const briefs = [...new Set(sorted.map(({ brief }) => brief))].slice(0, mostReasons)
  return {
    ...(sorted[0] as FoundCause),
    count: total(group, ({ count }) => count),
    cases: total(group, ({ count, cases = count }) => cases),
    brief: briefs.join(' Also: '),
  }
}

/** The causes come in their order, so that the first message names the root cause. */
function changesOf(
  s: string,
  facts: Facts,
  found: readonly FoundCause[],
  problems: readonly Compared[],
  announced: readonly Announced[],
): Change[] {
  const changed = problems.filter((each) => each.hasChanged)
  const causeOf = (problem: Compared): FoundCause | undefined =>
    causes.find((each) => !problem.isOver && explains(each, problem))
  const keyOf = ({ code, name }: Announced | FoundCause): string => `${code} ${name}`
  const groups = Map.groupBy(
    found.filter(({ brief }) => brief !== null),
    keyOf,
  )
  const causes = [...groups.values()].map(merged)
  const current = causes.flatMap((cause) => {
    const known = announced.find((each) => keyOf(each) === keyOf(cause))
    // A new error can join a cause without changing its released problem, as when a second email is still retried.
    const isProblem =
      known?.is_problem === true ||
      !problems.some(
        (each) =>
          causeOf(each) === cause && (!known || each.hasChanged || each.count >= cause.count),
      )
    const own = problems.filter((each) => causeOf(each) === cause)
    const speaksForCause = !isProblem && (!known || own.length === 1)
    return [
      ...causeChange(s, cause, known, isProblem),
      ...own
        .filter((each) => each.hasChanged)
        .map((each, at) => problemChange(s, each, cause, announced, speaksForCause && at === 0)),
    ]
  })
  // While nothing runs, a cause that is not seen may only be hidden.
  const isBlind = causes.some(({ code }) => notRunning.includes(code))
  // Other events can be processed while those of a locked row go on waiting.
  const isStillWaiting = ({ code, notified_ms: at }: Announced): boolean =>
    code === 'worker_stuck' && facts.waiting !== null && facts.waiting.since < at
  const gone = announced.filter(
    (each) =>
      !isBlind &&
      each.code !== explained &&
      !found.some((one) => keyOf(one) === keyOf(each)) &&
      !isStillWaiting(each),
  )
  return [
    ...current,
    ...changed
      .filter((each) => !causeOf(each))
      .map((problem) => {
        const lasting = causes.find((each) => explains(each, problem))
        return problemChange(s, problem, lasting, announced)
      }),
    ...gone.flatMap((each) => goneChange(s, facts, each)),
  ]
}

function store(
  s: string,
  { code, name, count, title }: Pick<FoundCause, 'code' | 'name' | 'count' | 'title'>,
  isProblem: boolean,
): Statement {
  return {
    text: `insert into ${s}announced_causes (code, name, total, is_problem, title) values ($1, $2, $3::bigint, $4::boolean, $5)
      on conflict (code, name) do update set total = excluded.total, title = excluded.title, is_problem = excluded.is_problem, notified_at = now(), gone_at = null`,
    // A product can name its buyer, and an erasure does not look here.
    values: [
      code,
      name,
      count,
      isProblem,
      code === 'buyers_skipped' ? `Skipped sales of ${name}` : title,
    ],
  }
}

function onRow(action: string, { code, name }: Pick<Announced, 'code' | 'name'>): Statement {
  return { text: `${action} where code = $1 and name = $2`, values: [code, name] }
}

function causeMessage(status: Notification['status'], name: string, count: number, text: string) {
  return { type: 'problem', status, name, count, text, path: '/' } as const
}

function causeChange(
  s: string,
  cause: FoundCause,
  known: Announced | undefined,
  isProblem: boolean,
): Change[] {
  const { code, count, cases = count, brief, newestAt } = cause
  const hasGrown = cases > Number(known?.total) || newestAt > Number(known?.notified_ms)
  // A question is asked once, because another app may sell all day.
  if (known !== undefined && !(known.may_repeat && hasGrown && code !== 'buyers_skipped'))
    return known.is_over === null
      ? []
      : [{ writes: [onRow(`update ${s}announced_causes set gone_at = null`, known)] }]
  const message = causeMessage('firing', code, count, brief ?? '')
  return [
    {
      writes: [store(s, { ...cause, count: cases }, isProblem)],
      message,
      to: isProblem ? 'all' : 'slack',
    },
  ]
}

/** A failing event has no stored error during its retry, so a cause must be gone at two checks. */
function goneChange(s: string, facts: Facts, known: Announced): Change[] {
  if (known.is_over === null)
    return [{ writes: [onRow(`update ${s}announced_causes set gone_at = now()`, known)] }]
  if (!known.is_over) return []
  const title =
    known.title ?? `${known.code.replaceAll('_', ' ')}${known.name && ` (${known.name})`}`
  const text =
    known.code === 'dispute_open' ? disputeEnding(facts, known.notified_ms) : `Resolved: ${title}.`
  const message = causeMessage('resolved', known.code, 0, text)
  const writes = [onRow(`delete from ${s}announced_causes`, known)]
  return [{ writes, message, to: known.is_problem ? 'all' : 'slack' }]
}

/** A row with this code records that Slack did not get a problem, so that it does not get its recovery either. */
const explained = 'explained'

/** @param speaksForCause - No other type carries the cause's text, so this one need not name its condition. */
function problemChange(
  s: string,
  problem: Compared,
  cause: FoundCause | undefined,
  announced: readonly Announced[],
  speaksForCause = false,
): Change {
  const { kind, name, count, cases, newestAt, isOver, text } = problem
  const mark = { code: explained, name: `${kind} ${name}` }
  const status = isOver ? 'resolved' : 'firing'
  // A finding that needs a person or is overdue has a cause, which Slack gets instead.
  const isForPrograms = cause !== undefined || kind === 'findings' || kind === 'findings_overdue'
  const wasExplained = announced.find((each) => each.code === explained && each.name === mark.name)
  const writes = [
    {
      text: `delete from ${s}notified_problems where kind = $1 and name = $2`,
      values: [kind, name],
    },
    !isOver && {
      text: `insert into ${s}notified_problems (kind, name, total, newest_at) values ($1, $2, $3::bigint, to_timestamp($4::float8 / 1000))`,
      values: [kind, name, cases, newestAt],
    },
    isForPrograms && !isOver
      ? store(s, { ...mark, count: 0, title: cause?.title ?? '' }, false)
      : onRow(`delete from ${s}announced_causes`, mark),
    // Every channel is told that the cause lasts, so every channel must hear of its end.
    isOver &&
      cause !== undefined &&
      onRow(`update ${s}announced_causes set is_problem = true`, cause),
  ].filter((each) => each !== false)
  const title = isOver && wasExplained?.title
  const condition = conditionOf(problem)
  const named = title
    ? `Resolved: ${titleWith(title, [!title.startsWith(condition) && condition])}.`
    : text
  const message = {
    type: kind,
    status,
    name,
    count,
    text:
      (speaksForCause && cause?.brief) ||
      (isOver && cause ? `${text} Still open: ${cause.brief}` : named),
    path: pathOf(problem),
  } as const
  const skipsSlack = isOver
    ? wasExplained !== undefined || kind === 'findings_overdue'
    : isForPrograms
  return { writes, message, to: skipsSlack ? 'others' : 'all' }
}

async function announce(
  context: NotifyContext,
  tx: Executor,
  { writes, message, to }: Change,
): Promise<void> {
  for (const write of writes) await tx.query(write)
  if (message === undefined) return
  const { environment, notifications } = context.config
  const { path, ...fields } = message
  const url = notifications.consoleUrl === null ? null : notifications.consoleUrl + path
  const body: Notification = { ...fields, url, environment, timestamp: new Date().toISOString() }
  for (const channel of Object.keys(notifications.channels))
    if (to === 'all' || (to === 'slack') === (channel === 'notify-slack'))
      await context.addOperation(tx, {
        to: channel,
        key: `${body.type} ${body.status} ${randomUUID()}`,
        body,
      })
}
