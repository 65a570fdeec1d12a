/**
 * The life of a bulk act: planned, started, approved by another person where that is asked for, canceled. Each step
 * is taken once, under the row's lock, with its record; what was planned never changes on the way.
 */
import { deadlines } from '../../base/core/deadlines.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { mostTargets, type BulkWork } from './actions.ts'
import { bulkTargets, type Selection } from './targets.ts'
import { readBulk, type BulkState, type BulkView } from './views.ts'

/** A plan is started within so many hours: later it is likely not what somebody would plan now. */
const freshHours = 24

/**
 * Plans: writes down what is to be done with what, and does nothing of it. Asked twice under one id it is planned once.
 *
 * @throws HookledgerError HKL_BULK_INVALID where nothing fits or too much does, HKL_BULK_STATE where the id is taken
 */
export async function planBulk(
  db: Database,
  { bulkId, work, needsApproval }: BulkPlanRequest,
  by: ActReason,
): Promise<BulkView> {
  const { targets, details: noted } = await bulkTargets(db, work)
  const s = db.schema
  return db.transaction(async (tx) => {
    const known = await tx.query<{ actor: string }>({
      text: `select actor from ${s}bulk_acts where bulk_id = $1::uuid`,
      values: [bulkId],
    })
    if (known.length > 0) return planned(await readBulk(db, bulkId, tx), by)
    requireFitting(targets.length, noted)
    const rows = await tx.query({
      text: `insert into ${s}bulk_acts (bulk_id, act, filter, details, targets, reason, actor, needs_approval)
        values ($1::uuid, $2, $3::text::jsonb, $4::text::jsonb, $5, $6, $7, $8) on conflict do nothing returning 1`,
      values: [
        bulkId,
        work.act,
        JSON.stringify(work.filter),
        JSON.stringify({ ...work.details, ...noted }),
        targets.length,
        by.reason,
        by.actor,
        needsApproval(targets.length),
      ],
    })
    if (rows.length === 0) return planned(await readBulk(db, bulkId, tx), by)
    await tx.query({
      text: `insert into ${s}bulk_items (bulk_id, number, target, was)
        select $1::uuid, t.number, t.target, t.was from unnest($2::text[], $3::text[]) with ordinality as t(target, was, number)`,
      values: [bulkId, targets.map(({ target }) => target), targets.map(({ was }) => was)],
      withinMs: deadlines.bulkPlan,
    })
    const details = { act: work.act, targets: targets.length }
    await recordAction(s, tx, { action: 'bulk plan', target: `bulk:${bulkId}`, by, details })
    return readBulk(db, bulkId, tx)
  })
}

/** What is to be planned. */
export interface BulkPlanRequest {
  /** Chosen by whoever asks. */
  readonly bulkId: string
  readonly work: BulkWork
  /** Whether so many targets need a second person. */
  readonly needsApproval: (targets: number) => boolean
}

function planned(bulk: BulkView, by: ActReason): BulkView {
  if (bulk.actor === by.actor && bulk.state === 'planned') return bulk
  throw wrongState('another bulk action has this id: create a new plan')
}

function requireFitting(targets: number, noted: Selection['details']): void {
  const invalid = (message: string): Error => new HookledgerError('HKL_BULK_INVALID', message)
  if (targets === 0 && noted?.skipped_settled)
    throw invalid(
      `only settled events match this filter (${noted.skipped_settled}): set include_settled to replay them`,
    )
  if (targets === 0 && noted?.skipped_unserved)
    throw invalid(
      `only problems of unserved sales or unrecorded events match this filter (${noted.skipped_unserved}): answer each, or give a date within 31 days for a reminder`,
    )
  if (targets === 0 && noted?.skipped_conditions)
    throw invalid(
      'only problems about a condition match this filter: give the date until which to dismiss them',
    )
  if (targets === 0) throw invalid('nothing matches this filter: there is nothing to do')
  if (targets > mostTargets)
    throw invalid(`more than ${mostTargets} match this filter: narrow it by time, type or order`)
}

type Confirmed = ActReason & { readonly confirm: string }

/**
 * Starts what oneself has planned: it runs, or waits for a second person. Asked twice it is started once.
 *
 * @throws HookledgerError HKL_NOT_FOUND, HKL_BULK_STATE, HKL_API_CONFIRM
 */
export function startBulk(db: Database, bulkId: string, by: Confirmed): Promise<BulkView> {
  return step(db, bulkId, by, async (tx, bulk) => {
    if (bulk.actor !== by.actor)
      throw wrongState(
        `this was planned by ${bulk.actor}, and only they can start it: create your own plan`,
      )
    if (bulk.state === 'running' || bulk.state === 'waiting_approval') return null
    requireState(bulk, ['planned'], 'started')
    requireTyped(bulk, by.confirm)
    const [row] = await tx.query<{ is_old: boolean }>({
      text: `select planned_at < now() - interval '${freshHours} hours' as is_old from ${db.schema}bulk_acts where bulk_id = $1::uuid`,
      values: [bulkId],
    })
    if (row?.is_old === true)
      throw wrongState(`this was planned more than ${freshHours} hours ago: create a new plan`)
    const state = bulk.needs_approval ? 'waiting_approval' : 'running'
    return { name: 'bulk start', sets: `state = '${state}', started_at = now()` }
  })
}

/**
 * Approves what somebody else has planned and started: it runs from now on.
 *
 * @throws HookledgerError HKL_NOT_FOUND, HKL_BULK_STATE, HKL_API_CONFIRM, HKL_BULK_APPROVER for one's own
 */
export function approveBulk(db: Database, bulkId: string, by: Confirmed): Promise<BulkView> {
  return step(db, bulkId, by, (_, bulk) => {
    if (bulk.actor === by.actor)
      throw new HookledgerError(
        'HKL_BULK_APPROVER',
        'you planned this action: another user must approve or reject it',
      )
    if (bulk.state === 'running' && bulk.approved_by === by.actor) return null
    requireState(bulk, ['waiting_approval'], 'approved')
    requireTyped(bulk, by.confirm)
    const sets = `state = 'running', approved_by = $2, approved_at = now()`
    return { name: 'bulk approve', sets }
  })
}

/** Rejects what waits for a second person. @throws HookledgerError HKL_NOT_FOUND, HKL_BULK_STATE */
export function rejectBulk(db: Database, bulkId: string, by: ActReason): Promise<BulkView> {
  return step(db, bulkId, by, (_, bulk) => {
    if (bulk.state === 'rejected') return null
    requireState(bulk, ['waiting_approval'], 'rejected')
    return { name: 'bulk reject', sets: `state = 'rejected', ended_by = $2, finished_at = now()` }
  })
}

/** Cancels: what is done stays done, what is left is not begun. @throws HookledgerError HKL_NOT_FOUND, HKL_BULK_STATE */
export function cancelBulk(db: Database, bulkId: string, by: ActReason): Promise<BulkView> {
  return step(db, bulkId, by, (_, bulk) => {
    if (bulk.state === 'canceled') return null
    requireState(bulk, ['planned', 'waiting_approval', 'running'], 'canceled')
    // exact: whatever answers a target holds the row that is locked here
    const counts = `done = ${bulk.done}, unchanged = ${bulk.unchanged}, failed = ${bulk.failed}`
    const sets = `state = 'canceled', ended_by = $2, finished_at = now(), ${counts}`
    return { name: 'bulk cancel', sets }
  })
}

/** A step that is to be taken; `$2` in what it sets is the actor. */
interface Step {
  readonly name: string
  readonly sets: string
}

/** Null: it was taken before. An item in hand ends first, since it holds the row as well. */
function step(
  db: Database,
  bulkId: string,
  by: ActReason,
  decide: (tx: Executor, bulk: BulkView) => Promise<Step | null> | Step | null,
): Promise<BulkView> {
  return db.transaction(async (tx) => {
    await tx.query({
      text: `select 1 from ${db.schema}bulk_acts where bulk_id = $1::uuid for no key update`,
      values: [bulkId],
    })
    const bulk = await readBulk(db, bulkId, tx)
    const taken = await decide(tx, bulk)
    if (taken === null) return bulk
    const { name, sets } = taken
    await tx.query({
      text: `update ${db.schema}bulk_acts set ${sets} where bulk_id = $1::uuid and $2::text is not null`,
      values: [bulkId, by.actor],
    })
    const { done, failed, pending } = bulk
    const details = { from: bulk.state, done, failed, pending }
    await recordAction(db.schema, tx, { action: name, target: `bulk:${bulkId}`, by, details })
    return readBulk(db, bulkId, tx)
  })
}

function requireState(bulk: BulkView, states: readonly BulkState[], what: string): void {
  if (states.includes(bulk.state)) return
  throw wrongState(
    `nothing was changed: it is ${bulk.state.replace('_', ' for ')}, and cannot be ${what}`,
  )
}

function requireTyped(bulk: BulkView, typed: string): void {
  if (typed === bulk.confirm) return
  throw new HookledgerError(
    'HKL_API_CONFIRM',
    `nothing was done: type ${bulk.confirm} (the number of targets) to confirm`,
  )
}

function wrongState(message: string): HookledgerError {
  return new HookledgerError('HKL_BULK_STATE', message)
}
