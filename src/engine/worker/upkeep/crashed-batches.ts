/**
 * Finds the event that ends its worker's process, without blaming the others.
 *
 * A crash rolls the whole batch back and leaves its marker, and the batch's events become suspects. A suspect
 * runs while its process runs nothing else. Only such a crash counts, and `limits.loneStarts` of them make the
 * event a dead letter. A blocked event loop is the same case, because `runtime/watchdog.ts` ends the process.
 *
 * A marker counts as a crash only after a short grace period. A worker that starts within it can claim the events
 * again, and that crash is then not counted.
 */
import { storedCodeSql } from '../../../base/core/failure-codes.ts'
import { withKeyedPlans } from '../../../base/postgres/transactions.ts'
import type { Limits } from '../../../base/core/limits.ts'
import { storedPriority } from '../../inbox/wake-parts.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { SourceLookup } from '../../inbox/known-source.ts'
import { deadOutcome } from '../../workflow/route/orderless-outcome.ts'
import { stopFetchingPart } from '../write/fetch-parts.ts'
import { deadBatch } from '../write/ledger-parts.ts'
import { readHeads } from './event-heads.ts'

/** What handling crashes needs. */
export interface CrashContext {
  readonly db: Database
  readonly ledger: Ledger
  readonly sources: SourceLookup
  readonly limits: Limits
  readonly worker: string
  readonly onDeadBatches?: (batches: number) => void
}

/** Removes the markers that no worker has locked, and returns how many there were. */
export async function adoptDeadBatches(ctx: CrashContext): Promise<number> {
  const { db } = ctx
  const s = db.schema
  const dead = await withKeyedPlans(db, async (tx) => {
    // A younger marker may be about to be locked by its worker. Sorting would walk the index, which costs a
    // page for each dead row while vacuum is held back.
    const batches = await tx.query<{ event_keys: string[]; alone: boolean }>({
      text: `delete from ${s}inbox_batches where batch_id = any (array(
          select batch_id from ${s}inbox_batches where started_at < clock_timestamp() - interval '250 milliseconds'
          limit 20 for update skip locked))
        returning event_keys::text[] as event_keys, alone`,
    })
    if (batches.length === 0) return 0
    const shared = batches.filter((batch) => !batch.alone).flatMap((batch) => batch.event_keys)
    const lone = batches.filter((batch) => batch.alone).flatMap((batch) => batch.event_keys)
    if (shared.length > 0) {
      await tx.query({
        text: `with locked as materialized (
            select event_key from ${s}inbox_ready where event_key = any ($1::bigint[]) order by event_key for update skip locked),
          gone as (delete from ${s}inbox_ready r using locked l where r.event_key = l.event_key
            returning r.event_key, r.received_on, r.attempts, r.deadline_at, r.waits_for, r.overdue)
          insert into ${s}inbox_suspects (event_key, received_on, attempts, deadline_at, waits_for, overdue)
          select * from gone order by event_key on conflict (event_key) do nothing`,
        values: [shared],
      })
    }
    if (lone.length > 0) await countLoneCrashes(ctx, tx, lone)
    return batches.length
  })
  if (dead > 0) ctx.onDeadBatches?.(dead)
  return dead
}

/** SQL for whether there are too many suspects to run each alone. Up to 50 take less time than another crash. */
export function manySuspectsCondition(schema: string): string {
  return `exists (select from ${schema}inbox_suspects offset 50)`
}

/**
 * Returns a backlog of suspects to the ready list, because most crashes are no event's fault. Each event gets
 * this chance once, so a culprit causes one more crash and then runs alone. Returns how many were moved.
 */
export async function requeueSuspects(db: Database): Promise<number> {
  const s = db.schema
  const rows = await db.query({
    text: `with noted as (
        insert into ${s}inbox_requeued (event_key)
        select event_key from ${s}inbox_suspects u where starts = 0 and ${manySuspectsCondition(s)}
          and not exists (select from ${s}inbox_requeued r where r.event_key = u.event_key offset 0)
        order by event_key limit 5000 for update skip locked
        on conflict (event_key) do nothing returning event_key),
      expired as (delete from ${s}inbox_requeued where requeued_at < now() - interval '7 days' and exists (select from noted)),
      gone as (delete from ${s}inbox_suspects where event_key = any (array(select event_key from noted))
        returning event_key, received_on, attempts, deadline_at, waits_for, overdue)
      insert into ${s}inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue, priority)
      select *, ${storedPriority(s, 'gone.event_key')} from gone order by event_key on conflict (event_key) do nothing returning 1`,
  })
  return rows.length
}

async function countLoneCrashes(
  ctx: CrashContext,
  tx: Executor,
  keys: readonly string[],
): Promise<void> {
  const s = ctx.db.schema
  const { loneStarts } = ctx.limits
  const counted = await tx.query<{ event_key: string; starts: number }>({
    text: `update ${s}inbox_suspects u set starts = u.starts + 1, attempts = u.attempts + 1,
        due_at = now() + interval '1 second' * power(2, u.starts)
      where u.event_key in (
        select event_key from ${s}inbox_suspects where event_key = any ($1::bigint[]) order by event_key for update skip locked)
      returning u.event_key, u.starts`,
    values: [[...keys]],
  })
  const finished = counted.filter((row) => row.starts >= loneStarts).map((row) => row.event_key)
  if (finished.length === 0) return
  const events = await readHeads(ctx, tx, finished)
  const reason = `it crashed its worker ${loneStarts} times when run in isolation`
  const cause = 'it crashed its worker when run in isolation'
  const dead = events.map(({ event, decisionId, attempts }) => ({
    outcome: deadOutcome(event, decisionId, { reason, errorCode: 'crash' }),
    attempts,
  }))
  await ctx.ledger.apply(tx, deadBatch(dead, ctx.worker, ctx.ledger), [
    {
      name: 'died',
      sql: `gone_suspects as (delete from ${s}inbox_suspects where event_key = any (:1::bigint[]) returning event_key, received_on, attempts),
          died as (insert into ${s}inbox_dead (event_key, received_on, reason, error_code, attempts, rearmed_by)
            select event_key, received_on, :2::text, ${storedCodeSql("'crash'", ':2::text')}, attempts, 'operator'
            from gone_suspects order by event_key returning 1)`,
      values: [finished, cause],
    },
    {
      // The list of unserved sales needs the ids that the event reports.
      name: 'failures',
      sql: `failures as (insert into ${s}event_failures (event_key, sale_ids, cause)
        select key, coalesce(${s}ids_of_event(key), '{}'), :2::text from unnest(:1::bigint[]) key order by key
        on conflict (event_key) do nothing returning 1)`,
      values: [finished, cause],
    },
    stopFetchingPart(s, finished),
  ])
}
