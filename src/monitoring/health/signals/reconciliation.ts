/** Whether reconciliation keeps up. */
import { codeSql, type FailureCode } from '../../../base/core/failure-codes.ts'
import { list, ms, one, type SignalSql } from './signal.ts'

export interface SourceRuns {
  readonly name: string
  readonly hasRecords: boolean
  readonly completedAt: number | null
  /** The newest run. Its `since` is the start of the first run after the last complete one. */
  readonly run: {
    readonly state: string
    readonly error: string | null
    readonly errorCode: FailureCode | null
    readonly startedAt: number
    readonly seenAt: number
    readonly since: number | null
  } | null
  /** `completedAt`, or else the start of the first run, or else the installation. */
  readonly uncheckedSince: number
}

export interface ReconciliationSignals {
  /** The configured sources. */
  readonly sources: readonly SourceRuns[]
  /** `uncheckedSince` of every source that has a run, for a reader without the configuration. */
  readonly reconciled: readonly Pick<SourceRuns, 'name' | 'uncheckedSince'>[]
  readonly unverifiedRepairs: { readonly count: number; readonly since: number } | null
}

/** How long a source may go without a complete run. `patienceMs` is the host's. */
export function lateAfterMs(everyMs: number | undefined, patienceMs: number): number {
  return Math.max(3_600_000, 3 * (everyMs ?? Infinity), patienceMs)
}

/** A run over a given range moves no checkpoint, so it says nothing about the present. */
const lastComplete = (
  s: string,
): string => `left join lateral (select started_at, finished_at from ${s}reconciliation_runs
  where source = c.name and state = 'complete' and how <> 'range' order by started_at desc limit 1) done on true`

const uncheckedSince = (s: string, otherwise = 'null'): string =>
  `${ms(`coalesce(done.finished_at, (select min(started_at) from ${s}reconciliation_runs where source = c.name), ${otherwise})`)} as "uncheckedSince"`

export const reconciliationSignals: SignalSql<ReconciliationSignals> = {
  sources: (s) =>
    list(`select c.name, c."hasRecords", ${ms('done.finished_at')} as "completedAt", ${uncheckedSince(s, `(select created_at from ${s}installation)`)},
        ${one(`select state, error, ${codeSql('error')} as "errorCode", ${ms('started_at')} as "startedAt", ${ms('seen_at')} as "seenAt",
            case when state <> 'complete' or error is not null then (select ${ms('min(started_at)')} from ${s}reconciliation_runs
              where source = c.name and started_at > coalesce(done.started_at, '-infinity')) end as since
          from ${s}reconciliation_runs where source = c.name and (state <> 'running' or seen_at < now() - interval '5 minutes')
          order by started_at desc limit 1`)} as run
      from configured c ${lastComplete(s)}`),
  reconciled: (s) =>
    list(
      `select c.name, ${uncheckedSince(s)} from (select distinct source as name from ${s}reconciliation_runs) c ${lastComplete(s)}`,
    ),
  unverifiedRepairs: (s) =>
    one(
      `select count(*), ${ms('min(applied_at)')} as since from ${s}repairs where verified_at is null having count(*) > 0`,
    ),
}
