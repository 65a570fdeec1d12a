/** Assigns and dismisses findings. The audit record commits with the change. */
import { HookledgerError } from '../../core/errors.ts'
import { nameFlaw, reasonFlaw, type ActReason } from '../../core/recorded-text.ts'
import { recordAction } from '../../ledger/operator-actions.ts'
import type { Database, Executor } from '../../postgres/executor.ts'

export interface FindingActReport {
  readonly kind: string
  readonly state: string
  readonly owner: string
  /** Set if a repeat was skipped, so that nothing was changed or recorded. */
  readonly isUnchanged?: true
}

interface ActionOptions {
  /** Does nothing if the finding is already as requested, as after a double click. */
  readonly skipRepeat?: boolean
}

interface Standing extends Omit<FindingActReport, 'isUnchanged'> {
  /** Null unless the present evidence is dismissed. */
  readonly dismissed_until: Date | string | null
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
 * Dismisses a finding's present evidence until a date. Different evidence reopens it earlier.
 *
 * @throws HookledgerError HKL_FINDING_UNKNOWN, or HKL_FINDING_NOT_OPEN for one that is closed
 */
export async function dismissFinding(
  db: Database,
  findingId: string,
  until: Date,
  by: ActReason,
  { skipRepeat = false }: ActionOptions = {},
): Promise<FindingActReport> {
  requireRecordable(by)
  return db.transaction(async (tx) => {
    const {
      kind,
      state: from,
      owner,
      dismissed_until: current,
    } = await lockFinding(db.schema, tx, findingId)
    const report = { kind, state: 'dismissed', owner }
    if (skipRepeat && current !== null && new Date(current).getTime() === until.getTime())
      return { ...report, isUnchanged: true }
    const day = until.toISOString()
    const rows = await tx.query({
      text: `update ${db.schema}findings set state = 'dismissed', dismissed_until = $2::timestamptz, dismissed_evidence = evidence
        where finding_id = $1::uuid and $2::timestamptz > now() returning 1`,
      values: [findingId, day],
    })
    if (rows.length === 0)
      throw new HookledgerError('HKL_CLI_USAGE', 'the dismissal must end in the future')
    const act = { action: 'findings dismiss', target: `finding:${findingId}`, by }
    await recordAction(db.schema, tx, { ...act, details: { from, until: day } })
    return report
  })
}

/** Reopens the findings whose dismissal has expired, with a new due date, and returns their number. */
export async function reopenDismissed(
  db: Database,
  dueMs: Readonly<Record<'lag' | 'contradiction', number>>,
): Promise<number> {
  const s = db.schema
  const rows = await db.query({
    text: `update ${s}findings set state = 'open', escalations = 0,
        due_at = now() + (case class when 'lag' then $1::bigint else $2::bigint end) * interval '1 millisecond'
      where finding_id in (select finding_id from ${s}findings where state = 'dismissed' and dismissed_until <= now()
        order by finding_id limit 1000 for update skip locked)
      returning 1`,
    values: [dueMs.lag, dueMs.contradiction],
  })
  return rows.length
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
    text: `select kind, state, owner,
        case when state = 'dismissed' and dismissed_evidence = evidence then dismissed_until end as dismissed_until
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
