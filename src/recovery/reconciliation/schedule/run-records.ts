/** The rows of `reconciliation_runs`. A run whose process died is marked as failed by the next one. */
import { storedCodeSql, type FailureCode } from '../../../base/core/failure-codes.ts'
import { randomUUID } from 'node:crypto'
import type { Database } from '../../../base/postgres/executor.ts'
import type { Coverage } from '../scan/coverage.ts'
import type { RunTrigger, RunReport } from '../report.ts'
import { hasEndedSql, silentMs } from './due.ts'

export interface NewRun {
  readonly source: string
  readonly how: RunTrigger
  readonly actor: string
}

export interface OpenedRun {
  readonly runId: string
  readonly how: RunTrigger
  readonly startedAt: Date
}

/** Inserts a run, even if another one is active. */
export async function openRun(db: Database, run: NewRun): Promise<OpenedRun> {
  await endSilentRuns(db, run.source)
  const opened = await insertRun(db, run, null)
  if (opened === null) throw new Error('the run was not recorded')
  return opened
}

/**
 * Inserts a run unless one is active or began within `everyMs`. Two reconcilers may both insert one at
 * the same moment, which only costs duplicate requests.
 */
export async function openDueRun(
  db: Database,
  run: Omit<NewRun, 'how'>,
  { everyMs, deepEveryMs }: { readonly everyMs: number; readonly deepEveryMs: number },
): Promise<OpenedRun | null> {
  await endSilentRuns(db, run.source)
  const how = (await isDeepDue(db, run.source, deepEveryMs)) ? 'deep' : 'scheduled'
  const opened = await insertRun(db, { ...run, how }, everyMs)
  if (opened !== null && how === 'deep') await dropOldRuns(db, run.source)
  return opened
}

async function insertRun(
  db: Database,
  { source, how, actor }: NewRun,
  everyMs: number | null,
): Promise<OpenedRun | null> {
  const [row] = await db.query<{ run_id: string; started_ms: string }>({
    text: `insert into ${db.schema}reconciliation_runs (run_id, source, how, actor)
      select $1::uuid, $2, $3, $4
      where $5::bigint is null or not exists (
        select from ${db.schema}reconciliation_runs r
        where r.source = $2 and r.how <> 'range'
          and (r.state = 'running' or r.started_at > now() - $5::bigint * interval '1 millisecond'))
      returning run_id::text as run_id, floor(extract(epoch from started_at) * 1000)::bigint::text as started_ms`,
    values: [randomUUID(), source, how, actor, everyMs],
  })
  return row === undefined
    ? null
    : { runId: row.run_id, how, startedAt: new Date(Number(row.started_ms)) }
}

/** An incomplete deep run is repeated, unless a finding shows that it would only fail again. */
async function isDeepDue(db: Database, source: string, deepEveryMs: number): Promise<boolean> {
  const [row] = await db.query<{ due: boolean }>({
    text: `select not exists (
        select from ${db.schema}reconciliation_runs r
        where source = $1 and how = 'deep' and (${hasEndedSql} or state = 'incomplete' and exists (
            select from ${db.schema}findings f
            where f.kind in ('key_refused', 'malformed_record', 'account_unreadable') and f.state in ('open', 'repairing')
              and f.evidence ->> 'source' = $1 and f.last_seen_at >= r.started_at))
          and started_at > now() - $2::bigint * interval '1 millisecond') as due`,
    values: [source, deepEveryMs],
  })
  return row?.due ?? false
}

async function endSilentRuns(db: Database, source: string): Promise<void> {
  await db.query({
    text: `update ${db.schema}reconciliation_runs set
        state = 'failed', finished_at = now(),
        error = $3::text, error_code = ${storedCodeSql("'unknown'", '$3::text')}
      where source = $1 and state = 'running' and seen_at < now() - $2::bigint * interval '1 millisecond'`,
    values: [
      source,
      silentMs,
      'its process ended before it did: the next pass went on from where it was',
    ],
  })
}

const keptDays = 90

/** A run that a checkpoint names is kept, because it shows whether that position was compared. */
async function dropOldRuns(db: Database, source: string): Promise<void> {
  await db.query({
    text: `delete from ${db.schema}reconciliation_runs r
      where source = $1 and started_at < now() - $2::integer * interval '1 day' and state <> 'running'
        and not exists (select from ${db.schema}reconciliation_checkpoints c where c.run_id = r.run_id)`,
    values: [source, keptDays],
  })
}

export interface RunCounts {
  readonly coverage: Coverage
  readonly calls: number
  readonly opened: number
  readonly closed: number
  readonly repaired: number
}

/** Records the heartbeat and the counts so far. */
export async function touchRun(db: Database, runId: string, counts: RunCounts): Promise<void> {
  await db.query({
    text: `update ${db.schema}reconciliation_runs set seen_at = now(), ${countsSql}
      where run_id = $1::uuid and state = 'running'`,
    values: [runId, ...countValues(counts)],
  })
}

/** Records that the objects read so far were compared, so the next run can resume after them. */
export async function markCompared(db: Database, runId: string): Promise<void> {
  await db.query({
    text: `update ${db.schema}reconciliation_runs set compared_at = now() where run_id = $1::uuid`,
    values: [runId],
  })
}

export async function closeRun(
  db: Database,
  runId: string,
  end: Pick<RunReport, 'state' | 'error'> & { readonly errorCode: FailureCode },
  counts: RunCounts,
): Promise<Date> {
  const [row] = await db.query<{ finished_ms: string }>({
    text: `update ${db.schema}reconciliation_runs set
        seen_at = now(), finished_at = now(), state = $7, error = $8::text, error_code = ${storedCodeSql('$9::text', '$8::text')}, ${countsSql}
      where run_id = $1::uuid
      returning floor(extract(epoch from finished_at) * 1000)::bigint::text as finished_ms`,
    values: [runId, ...countValues(counts), end.state, end.error, end.errorCode],
  })
  // The row is missing if a failover lost it.
  return row === undefined ? new Date() : new Date(Number(row.finished_ms))
}

const countsSql = `coverage = $2::text::jsonb, calls = $3, injected = (select coalesce(sum((c.value ->> 'injected')::integer), 0)
        from jsonb_each($2::text::jsonb) c), opened = $4, closed = $5, repaired = $6`

function countValues({
  coverage,
  calls,
  opened,
  closed,
  repaired,
}: RunCounts): (string | number)[] {
  return [JSON.stringify(coverage), calls, opened, closed, repaired]
}
