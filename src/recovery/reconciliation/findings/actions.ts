/** Assigns and dismisses findings. The audit record commits with the change. */
import { comparedSql } from '../../../engine/workflow/kinds/causes.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { nameFlaw, reasonFlaw, type ActReason } from '../../../base/core/recorded-text.ts'
import {
  closeIfSql,
  dismissSql,
  isKeptSql,
  isSettled,
  isSettledSql,
} from '../../../base/core/finding-states.ts'
import { recordAction } from '../../../engine/ledger/operator-actions.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { keepDead } from './keep-dead.ts'

export interface FindingActReport {
  readonly kind: string
  readonly state: string
  readonly owner: string
  /** Set if a repeat or a needless reminder was skipped, so that nothing was changed or recorded. */
  readonly isUnchanged?: true
}

interface ActionOptions {
  /** Does nothing if the finding is already as requested, as after a double click. */
  readonly skipRepeat?: boolean
  /** The problems of the same sale, which a reminder puts off too. */
  readonly also?: readonly string[]
}

interface Standing extends Omit<FindingActReport, 'isUnchanged'> {
  /** Null unless the present evidence is dismissed. */
  readonly dismissed_until: Date | string | null
  readonly event_key: string | null
}

/**
 * Changes a finding's owner.
 *
 * @throws HookledgerError HKL_CLI_USAGE for a name or reason that cannot be recorded, HKL_FINDING_UNKNOWN, or
 * HKL_FINDING_NOT_OPEN for one that is closed
 */
export async function assignFinding(
  db: Database,
  findingId: string,
  owner: string,
  by: ActReason,
  { skipRepeat = false }: ActionOptions = {},
): Promise<FindingActReport> {
  const name = owner.trim()
  const flaw = name === '' ? 'is empty' : nameFlaw(name)
  if (flaw !== null) throw new HookledgerError('HKL_CLI_USAGE', `the owner ${flaw}`)
  requireRecordable(by)
  return db.transaction(async (tx) => {
    const { kind, state, owner: from } = await lockFinding(db.schema, tx, findingId)
    const report = { kind, state, owner: name }
    if (skipRepeat && from === name) return { ...report, isUnchanged: true }
    await tx.query({
      text: `update ${db.schema}findings set owner = $2 where finding_id = $1::uuid`,
      values: [findingId, name],
    })
    const act = { action: 'findings assign', target: `finding:${findingId}`, by }
    await recordAction(db.schema, tx, { ...act, details: { from, to: name } })
    return report
  })
}

/**
 * Dismisses a finding's present evidence until a date, which `settledUntil` gives for a settled one. Different evidence
 * reopens it earlier. A date does not replace a settlement by a delivery or a refund, because the event could then run.
 *
 * @throws HookledgerError HKL_FINDING_UNKNOWN, or HKL_FINDING_NOT_OPEN for one that is closed
 */
export async function dismissFinding(
  db: Database,
  findingId: string,
  until: Date,
  by: ActReason,
  { skipRepeat = false, also = [] }: ActionOptions = {},
): Promise<FindingActReport> {
  requireRecordable(by)
  return db.transaction(async (tx) => {
    const others = await lockPostponable(db.schema, tx, also)
    const {
      kind,
      state: from,
      owner,
      dismissed_until: current,
      event_key: event,
    } = await lockFinding(db.schema, tx, findingId)
    const report = { kind, state: 'dismissed', owner }
    const isRepeat = current !== null && new Date(current).getTime() === until.getTime()
    if (kind === 'dead_event' && event !== null && isSettled(until))
      await keepDead(db.schema, tx, event)
    if (skipRepeat && isRepeat) return { ...report, isUnchanged: true }
    if (isSettled(current) && !isSettled(until) && (await wasAnswered(db.schema, tx, findingId)))
      return { ...report, isUnchanged: true }
    const day = until.toISOString()
    const rows = await tx.query({
      text: `${dismissSql(db.schema, '$2::timestamptz')}
        where finding_id = any ($1::uuid[]) and $2::timestamptz > now() returning 1`,
      values: [[findingId, ...others], day],
    })
    if (rows.length === 0)
      throw new HookledgerError('HKL_CLI_USAGE', 'the dismissal must end in the future')
    const act = { action: 'findings dismiss', target: `finding:${findingId}`, by }
    await recordAction(db.schema, tx, { ...act, details: { from, until: day } })
    return report
  })
}

/** Locks them in the order in which workers do, and returns those that have no repair or settlement. */
async function lockPostponable(s: string, tx: Executor, ids: readonly string[]): Promise<string[]> {
  if (ids.length === 0) return []
  const rows = await tx.query<{ id: string; isPostponable: boolean }>({
    text: `select finding_id::text as id, state in ('open', 'dismissed') and not ${isSettledSql('f')} and not ${isKeptSql(s, 'f')} as "isPostponable"
      from ${s}findings f where finding_id = any ($1::uuid[]) order by finding_id for update`,
    values: [ids],
  })
  return rows.flatMap(({ id, isPostponable }) => (isPostponable ? id : []))
}

/** Whether a recorded delivery or a refund is part of the present settlement. Their actions count as a new start. */
async function wasAnswered(s: string, tx: Executor, findingId: string): Promise<boolean> {
  const [first] = await tx.query<{ isAnswer: boolean }>({
    text: `select details ? 'answer' as "isAnswer" from ${s}operator_acts
      where target = $1 and act = 'findings dismiss' and details ->> 'from' = 'open' order by act_id desc limit 1`,
    values: [`finding:${findingId}`],
  })
  return first?.isAnswer === true
}

/**
 * Reopens the findings whose dismissal has expired, with a new due date, and returns their number. Two kinds have no
 * check that would close them again, so they close here if no event has shown them for a day. The next one reopens them.
 */
export async function reopenDismissed(
  db: Database,
  dueMs: Readonly<Record<'lag' | 'contradiction', number>>,
): Promise<number> {
  const s = db.schema
  const hasEnded = `kind in ('api_version_differs', 'thin_events') and last_seen_at < now() - interval '1 day'`
  const rows = await db.query<{ state: string }>({
    text: `${closeIfSql(s, hasEnded, `'no recent event shows it'`, `'open'`)}, escalations = 0,
        due_at = now() + (case class when 'lag' then $1::bigint else $2::bigint end) * interval '1 millisecond'
      where finding_id in (select finding_id from ${s}findings where state = 'dismissed' and dismissed_until <= now()
        order by finding_id limit 1000 for update skip locked)
      returning state`,
    values: [dueMs.lag, dueMs.contradiction],
  })
  return rows.filter(({ state }) => state === 'open').length
}

/** @throws HookledgerError HKL_CLI_USAGE */
export function requireRecordable({ reason, actor }: ActReason): void {
  const [ofReason, ofActor] = [reasonFlaw(reason), nameFlaw(actor)]
  if (ofReason !== null) throw new HookledgerError('HKL_CLI_USAGE', `the reason ${ofReason}`)
  if (ofActor !== null) throw new HookledgerError('HKL_CLI_USAGE', `the actor ${ofActor}`)
}

/** Locks the row until the action is recorded. */
async function lockFinding(s: string, tx: Executor, findingId: string): Promise<Standing> {
  const [row] = await tx.query<Standing>({
    text: `select kind, state, owner, event_key::text,
        case when state = 'dismissed' and ${comparedSql('dismissed_evidence')} = ${comparedSql('evidence')} then dismissed_until end as dismissed_until
      from ${s}findings where finding_id = $1::uuid for update`,
    values: [findingId],
  })
  if (row === undefined) throw unknownFinding(findingId)
  if (row.state === 'closed')
    throw new HookledgerError(
      'HKL_FINDING_NOT_OPEN',
      `problem ${findingId} is closed: it reopens automatically if it returns`,
    )
  return row
}

export function unknownFinding(findingId: string): HookledgerError {
  return new HookledgerError(
    'HKL_FINDING_UNKNOWN',
    `there is no problem ${findingId}: see "hookledger problems list --state all"`,
  )
}
