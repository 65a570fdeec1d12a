/**
 * Stage 1: locks ready events for one transaction.
 *
 * `for update skip locked` on an event's `inbox_ready` row is what keeps two workers from taking it. The lock
 * ends with the transaction, so there is no lease to expire. A claim has two steps:
 *
 * - `claimStatement` selects the events, and their keys are committed to `inbox_batches` as a crash marker. The
 *   marker reserves nothing: another worker may lock its events first, and then runs them instead.
 * - The batch's transaction calls `open_batch` (sql/inbox.sql), which deletes the marker and takes the locks
 *   that count. If the process dies, the marker reappears, and `upkeep/crashed-batches.ts` finds it.
 *
 * In a backlog of lone events, `chain.ts` takes both steps with the commit of the previous event.
 */
import { idleTimeoutMs, type Limits } from '../../../base/core/limits.ts'
import type { Opening, Row, Settings, Statement } from '../../../base/postgres/executor.ts'
import type { Database, Executor, TransactionOptions } from '../../../base/postgres/executor.ts'
import { keyedSettings, setConfig } from '../../../base/postgres/keyed-plans.ts'
import { hasBilling, type Registry } from '../../workflow/define/registry.ts'
import type { ClaimedBatch, Selection } from '../shared/batch-data.ts'
import { BodyBudget } from '../shared/body-budget.ts'
import type { EventReading } from '../shared/stored-events.ts'
import { withPeeked, type Chain } from './chain.ts'
import { claimedColumns, lockedEvent, readClaimed, type LockedEvent } from './read-claimed.ts'
import { DatabaseChanged, RestoreCheck, restoreColumns } from './restore-check.ts'
import type { RestoreContext } from './restore-check.ts'
import { randomUUID } from 'node:crypto'

export type { Chain }

/** What claiming needs. */
export interface ClaimContext extends RestoreContext {
  readonly db: Database
  readonly reading: EventReading
  readonly registry: Registry
  readonly limits: Limits
  /** Names this worker in crash markers. */
  readonly worker: string
  readonly tracing?: object | null
}

/** Receives the keys as soon as any are locked, and how many events at most are ready after them. */
export type OnClaimed = (keys: readonly bigint[], backlog: number) => void

interface ClaimHooks extends Pick<TransactionOptions, 'beforeCommit' | 'afterCommit'> {
  readonly onClaimed?: OnClaimed | undefined
  /** Its open link takes the place of the claim, and the commit may begin another. */
  readonly chain?: Chain | undefined
}

/** Runs `work` in a transaction that has locked the selected events. Returns null if there are none. */
export async function withClaimed<T>(...claim: Parameters<typeof claimOnce<T>>): Promise<T | null> {
  return claimOnce(...claim).catch(async (error: unknown) => {
    if (!(error instanceof DatabaseChanged)) throw error
    await claim[0].restore.run()
    return claimOnce(...claim)
  })
}

async function claimOnce<T>(
  ctx: ClaimContext,
  selection: Selection,
  { onClaimed, chain, ...hooks }: ClaimHooks,
  work: (tx: Executor, claimed: ClaimedBatch) => Promise<T>,
): Promise<T | null> {
  const { db } = ctx
  const link = chain?.take()
  const marker = link?.marker ?? randomUUID()
  const check =
    link?.check ?? new RestoreCheck(ctx, selection.kind === 'next' && selection.after > 0n)
  const deleteMarker = `delete from ${db.schema}inbox_batches where batch_id =`
  const budget = new BodyBudget(ctx.reading)
  let locked: readonly LockedEvent[] = []
  const onSetup = (rows: Row[]): void => {
    if (rows[0] !== undefined) check.require(rows[0])
    locked = (link ? withPeeked(link, rows) : rows).map(lockedEvent)
  }
  const readAndWork = async (tx: Executor): Promise<T | null> => {
    if (locked[0] === undefined) return null
    const rows = locked.map(({ row }) => row)
    onClaimed?.(
      rows.map(({ key }) => key),
      Number(locked[0].stored.last_key) - Number(rows.at(-1)?.key),
    )
    const { open, unread } = await readClaimed(db, tx, locked, ctx.reading, budget)
    const unfinished = new Set([...open.map(({ row }) => row.key), ...unread])
    const finished = rows.filter(({ key }) => !unfinished.has(key))
    const enginePlanner = link && expectsHandler(ctx) ? setConfig(keyedSettings) : undefined
    return work(tx, { selection, rows, open, unread, finished, budget, enginePlanner })
  }
  try {
    return await (link?.db ?? db).transaction(readAndWork, {
      ...hooks,
      ...(link === undefined && { opening: markAndLock(ctx, selection, marker, check) }),
      onSetup,
      sequel:
        chain &&
        ((tx, canKeep) =>
          chain.beforeCommit(tx, {
            marker,
            link,
            next: canKeep && locked.length === 1 ? linkSettings(ctx) : undefined,
          })),
      // A rollback restores the marker, which would look like a crash.
      afterRollback: `${deleteMarker} '${marker}'`,
    })
  } catch (error) {
    // The connection may be lost. If this fails too, the events become suspects, which is slower but safe.
    await db.query({ text: `${deleteMarker} $1`, values: [marker] }).catch(() => {})
    if (selection.kind === 'suspect' && locked[0] !== undefined)
      await db.query(takeBackCrash(db.schema, locked[0].row)).catch(() => {})
    throw error
  } finally {
    budget.release()
  }
}

/** A lost connection frees the marker while its function still runs, so the sweep may have counted a crash. This process lives. */
function takeBackCrash(schema: string, { key, attempts }: LockedEvent['row']): Statement {
  return {
    text: `update ${schema}inbox_suspects set starts = starts - 1, attempts = attempts - 1 where event_key = $1::bigint and attempts > $2::integer and starts > 0`,
    values: [String(key), attempts],
  }
}

const genericPlans = { plan_cache_mode: 'force_generic_plan' }

function batchSettings({ registry, limits }: ClaimContext): Settings {
  // The reads of `orders` take longer to plan than to run. Billing's large batches are worth their own plans.
  const keepsPlans =
    !hasBilling(registry) &&
    [...registry.workflows.values()].some(({ builtIn }) => builtIn?.feature === 'orders')
  return { ...claimSettings(limits), ...(keepsPlans && genericPlans) }
}

/** Whether a link's event will probably take the direct path, on which the engine plans no statement. */
function expectsHandler({ registry, tracing }: ClaimContext): boolean {
  return registry.workflows.size === 0 && !tracing
}

function linkSettings(ctx: ClaimContext): Settings {
  return expectsHandler(ctx) ? timeouts(ctx.limits) : batchSettings(ctx)
}

/** The two steps. The marker needs no flush, because a server that loses it has also ended the batch. */
function markAndLock(
  ctx: ClaimContext,
  selection: Selection,
  marker: string,
  check: RestoreCheck,
): readonly Opening[] {
  const { db, reading, worker } = ctx
  const { schema } = db
  const settings = batchSettings(ctx)
  const lock = `select ${claimedColumns(schema, reading)}, ${restoreColumns(schema)},
    (select max(event_key)::text from ${schema}inbox_ready) as last_key
    from ${schema}open_batch($4::uuid) b`
  const locking = {
    settings,
    statement: { text: lock, values: [...check.values, marker], repeated: true, isPublic: true },
  }
  const { text, values = [], repeated = false } = claimStatement(schema, selection)
  const mark = `insert into ${schema}inbox_batches (batch_id, event_keys, alone, worker)
    select $${values.length + 1}::uuid, array_agg(event_key), ${selection.kind === 'suspect'}, $${values.length + 2}::text
    from (${text}) c having count(*) > 0`
  return [
    {
      settings: { ...settings, ...genericPlans },
      statement: { text: mark, values: [...values, marker, worker], repeated, isPublic: true },
    },
    locking,
  ]
}

/** Selects the keys for the crash marker. Exported so that its plan can be asserted. */
export function claimStatement(schema: string, selection: Selection): Statement {
  if (selection.kind === 'suspect') {
    const only = selection.key === undefined ? '' : `and event_key = ${selection.key}`
    return {
      text: `select event_key from ${schema}inbox_suspects where due_at <= now() ${only}
        order by due_at, event_key limit 1 for update skip locked`,
    }
  }
  if (selection.kind === 'ranked') {
    const { from, to, except, limit } = selection
    // An equality would let the planner walk the primary key through a backlog of another class.
    return {
      text: `select event_key from ${schema}inbox_ready
        where priority between ${from} and ${to} and event_key <> all ('{${except.join()}}')
        order by priority, event_key limit ${limit} for update skip locked`,
    }
  }
  const [which, ...values] =
    selection.kind === 'these'
      ? ['event_key = any ($1::bigint[]) order by event_key', selection.keys.map(String)]
      : [
          'event_key > $1::bigint and event_key not in (select unnest($2::bigint[])) order by event_key limit $3::integer',
          String(selection.after),
          selection.except?.map(String) ?? [],
          selection.limit,
        ]
  const text = `select event_key from ${schema}inbox_ready where ${which as string} for update skip locked`
  return { text, values, repeated: true }
}

type Timeouts = Pick<Limits, 'lockTimeoutMs' | 'statementTimeoutMs' | 'watchdogMs'>

/** The lock timeout is shorter than `deadlock_timeout`, so that a worker yields before the app has to. */
function timeouts(limits: Timeouts): Settings {
  return {
    lock_timeout: Math.trunc(limits.lockTimeoutMs),
    statement_timeout: Math.trunc(limits.statementTimeoutMs),
    idle_in_transaction_session_timeout: idleTimeoutMs(limits),
  }
}

/** The settings under which the engine's statements run. */
export function claimSettings(limits: Timeouts): Settings {
  return { ...timeouts(limits), ...keyedSettings }
}

/** SQL for whether an event of a crashed batch is due to run alone. */
export function suspectCondition(schema: string): string {
  return `exists (select from ${schema}inbox_suspects where due_at <= now())`
}
