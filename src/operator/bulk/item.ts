/**
 * One target of a bulk act: done in the very commit that records its answer, as long as nobody has canceled. A
 * second process, or the same one after it was killed, finds the answer and does nothing.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import { reach } from '../../base/core/failpoints.ts'
import { isSettled } from '../../base/core/finding-states.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { assignFinding } from '../../recovery/reconciliation/findings/actions.ts'
import {
  replayKeys,
  type ReplayableState,
  type ReplayedKeys,
} from '../../recovery/repair/replay/replay.ts'
import { actsOver } from '../outbox/controls.ts'
import type { AdminContext } from '../shared/config.ts'
import type { BulkTarget, BulkWork } from './actions.ts'
import { guarded } from './guarded-database.ts'
import { hasRows } from '../shared/row-values.ts'
import { dismissProblem } from '../findings/dismiss.ts'
import { requireFinding } from '../findings/findings.ts'

/** A bulk act that runs. */
export interface RunningBulk {
  readonly bulk_id: string
  readonly work: BulkWork
  readonly reason: string
  readonly actor: string
}

/** A target of it. */
export interface BulkItem extends BulkTarget {
  readonly number: number
}

/** A target in hand. */
export interface ItemTurn {
  readonly parts: AdminContext
  readonly db: Database
  readonly bulk: RunningBulk
  readonly item: BulkItem
}

/** Records in a transaction that the target is done. */
type Answer = (tx: Executor) => Promise<void>

/** The target is already as requested, or has changed state. Nothing was done or recorded. */
export class Unchanged extends Error {}

/** Somebody else has answered it, or the act was canceled: nothing was done. */
export class Overtaken extends Error {}

/**
 * Does one. It is answered in the commit of the act; where there was nothing to commit, in one of its own.
 *
 * @throws Overtaken; Unchanged where it is in another state by now; whatever the act itself throws
 */
export async function doItem(turn: ItemTurn): Promise<void> {
  let isAnswered = false
  await actOn(turn, async (tx) => {
    await answerItem(tx, turn, done)
    isAnswered = true
  })
  if (!isAnswered) await answerAlone(turn, done)
}

const done: ItemAnswer = { state: 'done', code: null, message: null }

/** What became of a target. */
export interface ItemAnswer {
  readonly state: 'done' | 'unchanged' | 'failed'
  readonly code: string | null
  readonly message: string | null
}

/** Records an answer in a commit of its own. @throws Overtaken */
export function answerAlone(turn: ItemTurn, answer: ItemAnswer): Promise<void> {
  return turn.db.transaction((tx) => answerItem(tx, turn, answer))
}

/** The bulk act's row is held until the commit: a cancel waits for it, and nothing is done after a cancel. */
async function answerItem(
  tx: Executor,
  { db, bulk, item }: ItemTurn,
  answer: ItemAnswer,
): Promise<void> {
  await holdRunning(db.schema, tx, bulk.bulk_id)
  const rows = await tx.query({
    text: `update ${db.schema}bulk_items set state = $3, code = $4, message = $5, answered_at = now()
      where bulk_id = $1::uuid and number = $2 and state = 'pending' returning 1`,
    values: [bulk.bulk_id, item.number, answer.state, answer.code, answer.message],
  })
  if (rows.length === 0) throw new Overtaken()
  await reach('B2')
}

/** @throws Overtaken where it was canceled */
async function holdRunning(s: string, tx: Executor, bulkId: string): Promise<void> {
  const sql = `select 1 from ${s}bulk_acts where bulk_id = $1::uuid and state = 'running' for share`
  if (!(await hasRows(tx, sql, [bulkId]))) throw new Overtaken()
}

/**
 * Holds a target before its act, for an act that passes over what somebody else holds: a second process waits here
 * for the first one, and goes on where that was killed.
 *
 * @throws Overtaken where it is answered
 */
async function holdItem(tx: Executor, { db, bulk, item }: ItemTurn): Promise<void> {
  await holdRunning(db.schema, tx, bulk.bulk_id)
  const sql = `select 1 from ${db.schema}bulk_items where bulk_id = $1::uuid and number = $2 and state = 'pending' for update`
  if (!(await hasRows(tx, sql, [bulk.bulk_id, item.number]))) throw new Overtaken()
}

function actOn(turn: ItemTurn, answer: Answer): Promise<void> {
  const { work } = turn.bulk
  if (work.act === 'replay') return replay(turn, answer)
  if (work.act === 'repair') return repair(turn, answer, work.details.choice)
  if (work.act === 'retry' || work.act === 'discard') return onOperation(turn, answer, work.act)
  return onFinding(turn, answer, work)
}

async function replay(turn: ItemTurn, answer: Answer): Promise<void> {
  const { bulk, item } = turn
  const { target, was } = item
  const after = async (tx: Executor, result: unknown): Promise<void> => {
    if ((result as ReplayedKeys).replayed.length > 0) await answer(tx)
  }
  const db = guarded(turn.db, { before: (tx) => holdItem(tx, turn), after })
  const withSettled = bulk.work.act === 'replay' && bulk.work.filter.include_settled
  const { replayed, expired } = await replayKeys(
    db,
    was as ReplayableState,
    [idOf(target)],
    bulk,
    withSettled,
  )
  if (expired > 0)
    throw new HookledgerError(
      'HKL_INBOX_PAYLOAD_EXPIRED',
      'payload expired: ask the provider to send it again',
    )
  if (replayed.length === 0)
    throw new Unchanged(`it is no longer ${was}, or it is settled or being processed`)
}

async function onOperation(
  turn: ItemTurn,
  answer: Answer,
  act: 'retry' | 'discard',
): Promise<void> {
  const { parts, db, bulk, item } = turn
  const id = idOf(item.target)
  // Locks in the same order as the action itself: the destination, then the operation.
  const before = async (tx: Executor): Promise<void> => {
    await tx.query({
      text: `select 1 from ${db.schema}outbox_destinations where destination =
        (select destination from ${db.schema}outbox_operations where operation_id = $1::uuid) for no key update`,
      values: [id],
    })
    const [row] = await tx.query<{ state: string }>({
      text: `select state from ${db.schema}outbox_operations where operation_id = $1::uuid for no key update`,
      values: [id],
    })
    if (row !== undefined && row.state !== item.was)
      throw new Unchanged(`it was ${item.was}, and is now ${row.state}`)
  }
  const acts = await actsOver(parts, guarded(db, { before, after: answer }))
  await acts[act](id, bulk)
}

async function onFinding(
  { db, bulk, item: { target } }: ItemTurn,
  answer: Answer,
  work: Extract<BulkWork, { readonly act: 'assign' | 'dismiss' }>,
): Promise<void> {
  const id = idOf(target)
  const before = async (tx: Executor): Promise<void> => {
    const [row] = await tx.query<{ owner: string; state: string }>({
      text: `select owner, state from ${db.schema}findings where finding_id = $1::uuid for update`,
      values: [id],
    })
    if (row?.state === 'closed') throw new Unchanged('it is already closed')
    if (work.act === 'assign' && row?.owner === work.details.owner)
      throw new Unchanged(`it is ${work.details.owner}'s already`)
  }
  const after = async (tx: Executor, result: unknown): Promise<void> => {
    const { isUnchanged } = (result ?? {}) as { readonly isUnchanged?: boolean }
    if (isUnchanged) throw new Unchanged('it is already settled')
    await answer(tx)
  }
  const over = guarded(db, { before, after })
  if (work.act === 'assign') return void (await assignFinding(over, id, work.details.owner, bulk))
  const { until } = work.details
  const date = until === undefined || isSettled(until) ? undefined : new Date(until)
  await dismissProblem(db, await requireFinding(db, id), date, bulk, { name: 'a date', over })
}

/** Each plan is made as its turn comes: what it changes is what both sides say then. */
async function repair(turn: ItemTurn, answer: Answer, choice: string | null): Promise<void> {
  let isDone = false
  const after = async (tx: Executor, result: unknown): Promise<void> => {
    const { kind } = (result ?? {}) as { readonly kind?: unknown }
    // the commit of the repair, and none of those that only read for it or verify it
    if (isDone || (kind !== 'applied' && kind !== 'recorded')) return
    await answer(tx)
    isDone = true
  }
  const repairs = await turn.parts.repairs(guarded(turn.db, { after }))
  await repairs.apply(idOf(turn.item.target), turn.bulk, { choice: choice ?? undefined })
}

function idOf(target: string): string {
  return target.slice(target.indexOf(':') + 1)
}
