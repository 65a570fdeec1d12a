/**
 * Compares what is wrong with what was already announced. The new state and its messages commit together under a
 * lock, so any number of processes announce a change once.
 *
 * A webhook or a function gets the released types of `problems.ts` in the words of their cause, and `problem` for
 * a cause that has none of them. A person reads Slack, so it gets each cause once, and not what the cause explains.
 */
import { randomUUID } from 'node:crypto'
import type { Notification } from '../../config/notification-options.ts'
import type { ResolvedConfig } from '../../config/options.ts'
import { groupBy } from '../../core/group-by.ts'
import type { Database, Executor, Statement } from '../../postgres/executor.ts'
import type { AppOperation } from '../../workflow/outbox-port.ts'
import type { FoundCause } from '../causes/cause.ts'
import { findCauses } from '../diagnose.ts'
import { describeProblem, problemsSql, type ProblemType } from './problems.ts'

/** What notifying needs of a configured Hookledger. */
export interface NotifyContext {
  readonly config: ResolvedConfig
  database(): Database
  addOperation(tx: Executor, operation: AppOperation): Promise<unknown>
}

interface Problem {
  readonly kind: ProblemType
  readonly name: string
  /** Null: recovered. */
  readonly total: string | null
  readonly newest_at: string | null
  readonly has_changed: boolean
}

interface Announced {
  readonly code: string
  readonly name: string
  readonly total: string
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
  const { found, host } = await findCauses(db, config)
  const causes = found.filter(
    ({ code, brief }) => brief !== null && !(isHost && notRunning.includes(code)),
  )
  const read = async (on: Pick<Executor, 'query'>): Promise<Change[]> => {
    const problems = await on.query<Problem>(
      problemsStatement(db.schema, config, host?.patienceMs ?? 0),
    )
    const announced = await on.query<Announced>({
      text: `select code, name, total::text, is_problem, notified_at < now() - interval '15 minutes' as may_repeat,
        (extract(epoch from notified_at) * 1000)::double precision as notified_ms,
        gone_at < now() - interval '50 seconds' as is_over from ${db.schema}announced_causes`,
    })
    return changesOf(db.schema, causes, problems, announced)
  }
  if ((await read(db)).length === 0) return 0
  return db.transaction(
    async (tx) => {
      const changes = await read(tx)
      for (const change of changes) await announce(context, tx, change)
      return changes.filter(({ message }) => message !== undefined).length
    },
    { setup: `lock table ${db.schema}notified_problems in share row exclusive mode` },
  )
}

/** A problem that keeps growing is repeated at most every 15 minutes. */
function problemsStatement(
  s: string,
  { notifications, sources, reconcile }: ResolvedConfig,
  patienceMs: number,
): Statement {
  const reconciled = [...sources.values()].filter(
    ({ source }) => reconcile !== null && source.records !== undefined,
  )
  return {
    text: `select kind, name, p.total::text, p.newest_at::text, (p.total is null or p.total > 0 and (n.total is null
        or (p.total > n.total or p.newest_at > n.newest_at) and n.notified_at < now() - interval '15 minutes')) is true as has_changed
      from (${problemsSql(s)}) p full join ${s}notified_problems n using (kind, name) order by kind, name`,
    values: [
      Object.keys(notifications.channels),
      reconciled.map(({ name }) => name),
      Math.max(3_600_000, 3 * (reconcile?.everyMs ?? 0), patienceMs),
    ],
  }
}

function explains({ explains: keys }: FoundCause, { kind, name, total }: Problem): boolean {
  return total !== null && (keys.includes(kind) || keys.includes(`${kind} ${name}`))
}

/** The causes come in their order, so that the first message names the root cause. */
function changesOf(
  s: string,
  causes: readonly FoundCause[],
  problems: readonly Problem[],
  announced: readonly Announced[],
): Change[] {
  const changed = problems.filter((each) => each.has_changed)
  const causeOf = (problem: Problem): FoundCause | undefined =>
    causes.find((each) => explains(each, problem))
  const keyOf = ({ code, name }: Announced | FoundCause): string => `${code} ${name}`
  const groups = groupBy(causes, keyOf)
  const current = [...groups].flatMap(([key, group]) => {
    const [cause] = group as [FoundCause]
    const count = group.reduce((sum, each) => sum + each.count, 0)
    const newestAt = Math.max(...group.map((each) => each.newestAt))
    const known = announced.find((each) => keyOf(each) === key)
    const isProblem = known?.is_problem ?? !problems.some((each) => causeOf(each) === cause)
    return [
      ...causeChange(s, { ...cause, count, newestAt }, known, isProblem),
      ...changed
        .filter((each) => causeOf(each) === cause)
        .map((each) => problemChange(s, each, cause, announced)),
    ]
  })
  // While nothing runs, a cause that is not seen may only be hidden.
  const isBlind = causes.some(({ code }) => notRunning.includes(code))
  const gone = announced.filter(
    (each) => !isBlind && each.code !== explained && !groups.has(keyOf(each)),
  )
  return [
    ...current,
    ...changed
      .filter((each) => !causeOf(each))
      .map((each) => problemChange(s, each, undefined, announced)),
    ...gone.flatMap((each) => goneChange(s, each)),
  ]
}

function store(
  s: string,
  code: string,
  name: string,
  total: number,
  isProblem: boolean,
): Statement {
  return {
    text: `insert into ${s}announced_causes (code, name, total, is_problem) values ($1, $2, $3::bigint, $4::boolean)
      on conflict (code, name) do update set total = excluded.total, notified_at = now(), gone_at = null`,
    values: [code, name, total, isProblem],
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
  const { code, name, count, brief, newestAt } = cause
  const hasGrown = count > Number(known?.total) || newestAt > Number(known?.notified_ms)
  if (known !== undefined && !(known.may_repeat && hasGrown))
    return known.is_over === null
      ? []
      : [{ writes: [onRow(`update ${s}announced_causes set gone_at = null`, known)] }]
  const message = causeMessage('firing', code, count, brief ?? '')
  return [
    { writes: [store(s, code, name, count, isProblem)], message, to: isProblem ? 'all' : 'slack' },
  ]
}

/** A failing event has no stored error during its retry, so a cause must be gone at two checks. */
function goneChange(s: string, known: Announced): Change[] {
  if (known.is_over === null)
    return [{ writes: [onRow(`update ${s}announced_causes set gone_at = now()`, known)] }]
  if (!known.is_over) return []
  const text = `Resolved: ${known.code.replaceAll('_', ' ')}${known.name && ` (${known.name})`}.`
  const message = causeMessage('resolved', known.code, 0, text)
  const writes = [onRow(`delete from ${s}announced_causes`, known)]
  return [{ writes, message, to: known.is_problem ? 'all' : 'slack' }]
}

/** A row with this code records that Slack did not get a problem, so that it does not get its recovery either. */
const explained = 'explained'

function problemChange(
  s: string,
  problem: Problem,
  cause: FoundCause | undefined,
  announced: readonly Announced[],
): Change {
  const { kind, name, total, newest_at: newest } = problem
  const mark = { code: explained, name: `${kind} ${name}` }
  const status = total === null ? 'resolved' : 'firing'
  const count = Number(total)
  const { path, [status]: text } = describeProblem(kind, name, count)
  const wasExplained = announced.some((each) => each.code === explained && each.name === mark.name)
  const writes = [
    {
      text: `delete from ${s}notified_problems where kind = $1 and name = $2`,
      values: [kind, name],
    },
    total !== null && {
      text: `insert into ${s}notified_problems (kind, name, total, newest_at) values ($1, $2, $3::bigint, $4::timestamptz)`,
      values: [kind, name, total, newest],
    },
    cause
      ? store(s, explained, mark.name, 0, false)
      : onRow(`delete from ${s}announced_causes`, mark),
  ].filter((each) => each !== false)
  const message = { type: kind, status, name, count, text: cause?.brief ?? text, path } as const
  return { writes, message, to: cause || (wasExplained && total === null) ? 'others' : 'all' }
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
