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
 * In a backlog of lone events, `spare-markers.ts` takes the first step for many claims at once.
 */
import type { Limits } from '../../core/limits.ts'
import type { Settings, Statement } from '../../postgres/executor.ts'
import type { Database, Executor, TransactionOptions } from '../../postgres/executor.ts'
import { keyedSettings } from '../../postgres/keyed-plans.ts'
import { hasBilling, type Registry } from '../../workflow/registry.ts'
import type { ClaimedBatch, Selection } from '../shared/batch-data.ts'
import { BodyBudget } from '../shared/body-budget.ts'
import type { EventReading } from '../shared/stored-events.ts'
import { claimedColumns, lockedEvent, readClaimed, type LockedEvent } from './read-claimed.ts'
import { randomUUID } from 'node:crypto'

/** What claiming needs. */
export interface ClaimContext {
  readonly db: Database
  readonly reading: EventReading
  readonly registry: Registry
  readonly limits: Limits
  /** Names this worker in crash markers. */
  readonly worker: string
  readonly installationId: string
  readonly restore: RestoreGuard
}

/** Keeps a batch from deciding on a database whose restore has not been recorded. */
interface RestoreGuard {
  /** The arguments of `is_known_database` (sql/ledger.sql). */
  confirmed(installationId: string): { readonly mark: string; readonly beat: number }
  /** Records the restore. It needs its own connection, so no transaction may be open. */
  run(): Promise<void>
  /** Asks in a statement of its own, and records a restore. */
  require(): Promise<void>
}

class DatabaseChanged extends Error {}

/**
 * The restore check costs a tenth of a lone event's time in the database. Within a backlog, a server that has passed
 * it is trusted for this many milliseconds, which is too short for a restore that keeps the server and its tables.
 */
const trustedMs = 100
const checked = new WeakMap<EventReading, { readonly server: string; readonly at: number }>()

function trustedServer({ reading }: ClaimContext, selection: Selection): string {
  const last = selection.kind === 'next' && selection.after > 0n ? checked.get(reading) : undefined
  return last !== undefined && performance.now() - last.at < trustedMs ? last.server : ''
}

/** Receives the keys as soon as any are locked, and how many events at most are ready after them. */
export type OnClaimed = (keys: readonly bigint[], backlog: number) => void

interface ClaimHooks extends Pick<TransactionOptions, 'beforeCommit' | 'afterCommit'> {
  readonly onClaimed?: OnClaimed | undefined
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
  { onClaimed, ...hooks }: ClaimHooks,
  work: (tx: Executor, claimed: ClaimedBatch) => Promise<T>,
): Promise<T | null> {
  const { db } = ctx
  const marker = (selection.kind === 'next' && selection.marker) || randomUUID()
  const deleteMarker = `delete from ${db.schema}inbox_batches where batch_id =`
  const budget = new BodyBudget(ctx.reading)
  const [trusted, at] = [trustedServer(ctx, selection), performance.now()]
  let locked: readonly LockedEvent[] = []
  const readAndWork = async (tx: Executor): Promise<T | null> => {
    if (locked.length === 0) return null
    if (locked[0]?.stored.is_same_database !== 'true')
      throw new DatabaseChanged('the database was restored or replaced: the batch is retried')
    const { server = '' } = locked[0].stored
    if (server !== trusted) checked.set(ctx.reading, { server, at })
    const rows = locked.map(({ row }) => row)
    onClaimed?.(
      rows.map(({ key }) => key),
      Number(locked[0].stored.last_key) - Number(rows.at(-1)?.key),
    )
    const { open, unread } = await readClaimed(db, tx, locked, ctx.reading, budget)
    const unfinished = new Set([...open.map(({ row }) => row.key), ...unread])
    const finished = rows.filter(({ key }) => !unfinished.has(key))
    return work(tx, { selection, rows, open, unread, finished, budget })
  }
  try {
    return await db.transaction(readAndWork, {
      ...hooks,
      opening: markAndLock(ctx, selection, marker, trusted),
      onSetup: (rows) => void (locked = rows.map(lockedEvent)),
      // A rollback restores the marker, which would look like a crash.
      afterRollback: `${deleteMarker} '${marker}'`,
    })
  } catch (error) {
    // The connection may be lost. If this fails too, the events become suspects, which is slower but safe.
    await db.query({ text: `${deleteMarker} $1`, values: [marker] }).catch(() => {})
    throw error
  } finally {
    budget.release()
  }
}

const genericPlans = { plan_cache_mode: 'force_generic_plan' }

/** The two steps. The marker needs no flush, because a server that loses it has also ended the batch. */
function markAndLock(
  { db: { schema }, reading, registry, limits, worker, installationId, restore }: ClaimContext,
  selection: Selection,
  marker: string,
  trusted: string,
): NonNullable<TransactionOptions['opening']> {
  // The reads of `orders` take longer to plan than to run. Billing's large batches are worth their own plans.
  const keepsPlans =
    !hasBilling(registry) &&
    [...registry.workflows.values()].some(({ builtIn }) => builtIn?.feature === 'orders')
  const settings = { ...claimSettings(limits), ...(keepsPlans && genericPlans) }
  const isMarked = selection.kind === 'next' && selection.marker !== undefined
  const server = `concat_ws(' ', pg_postmaster_start_time(), current_database(), '${schema}installation'::regclass::oid)`
  const lock = `select ${claimedColumns(schema, reading)},
    (select max(event_key)::text from ${schema}inbox_ready) as last_key,
    (select ${server}) as server,
    (select case when ${server} = $4::text then 'true' else ${schema}is_known_database($2::uuid, $3::bigint)::text end) as is_same_database
    from ${schema}${isMarked ? 'open_event($1::uuid, $5::bigint)' : 'open_batch($1::uuid)'} b`
  const confirmed = restore.confirmed(installationId)
  const lockValues = [
    marker,
    confirmed.mark,
    confirmed.beat,
    trusted,
    ...(isMarked ? [String(selection.after)] : []),
  ]
  const locking = {
    settings,
    statement: { text: lock, values: lockValues, repeated: true, isPublic: true },
  }
  if (isMarked) return [locking]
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

/** The lock timeout is shorter than `deadlock_timeout`, so that a worker yields before the app has to. */
export function claimSettings(
  limits: Pick<Limits, 'lockTimeoutMs' | 'statementTimeoutMs'>,
): Settings {
  return {
    lock_timeout: Math.trunc(limits.lockTimeoutMs),
    statement_timeout: Math.trunc(limits.statementTimeoutMs),
    ...keyedSettings,
  }
}

/** SQL for whether an event of a crashed batch is due to run alone. */
export function suspectCondition(schema: string): string {
  return `exists (select from ${schema}inbox_suspects where due_at <= now())`
}
