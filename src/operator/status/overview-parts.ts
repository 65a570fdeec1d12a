/** The parts of the overview. `status` shares several of them. */
import { z } from 'zod'
import { isAliveSql } from '../../monitoring/health/signals/hosts.ts'
import { ageOf, earliest, total } from '../../monitoring/health/signals/signal.ts'
import type { Snapshot } from '../../monitoring/health/snapshot.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { count, flag, queryView, text, time, type View } from '../shared/columns.ts'
import { requiredTime, type Count, type IsoTime } from '../shared/row-values.ts'

/** What is unfinished at one stage. */
export const stageView = z.strictObject({
  stage: z.enum(['inbox', 'waiting', 'gathering', 'outbox', 'findings', 'reconciliation']),
  unfinished: count,
  /** For findings, how many separate cases those are. Two dead events of one sale are one. */
  cases: count.optional(),
  /** The age of the oldest unfinished item or, for reconciliation, of the oldest checkpoint. */
  oldest_age_ms: count.nullable(),
  dead: count,
  overdue: count,
  uncertain: count,
})
export type Stage = View<typeof stageView>

/** The inbox, waiting, gathering and findings stages. */
export function stagesOf(
  snapshot: Snapshot<'inbox' | 'deferredAt' | 'fetches' | 'findingCounts'>,
): Stage[] {
  const { now, inbox, deferredAt, fetches, findingCounts } = snapshot
  const { open, overdue } = findingCountsOf(snapshot)
  const stage = (name: Stage['stage'], unfinished: number, since: number | null): Stage => ({
    dead: 0,
    overdue: 0,
    uncertain: 0,
    stage: name,
    unfinished,
    oldest_age_ms: ageOf(now, since),
  })
  return [
    {
      ...stage('inbox', inbox.ready + inbox.delayed + inbox.suspects, inbox.pendingAt),
      dead: inbox.dead,
    },
    { ...stage('waiting', inbox.deferred, deferredAt), overdue: inbox.overdue },
    stage('gathering', inbox.gathers, fetches.since),
    {
      ...stage('findings', open, earliest(findingCounts.map(({ since }) => since))),
      cases: total(findingCounts, ({ cases }) => cases),
      overdue,
    },
  ]
}

const kindCount = z.strictObject({ class: text, kind: text, open: count, overdue: count })

/** Open findings. A lag is late work, and a contradiction is a mismatch. */
export const findingCountsView = z.strictObject({
  open: count,
  overdue: count,
  lag: count,
  contradiction: count,
  by_kind: z.array(kindCount),
})
export type FindingCounts = View<typeof findingCountsView>

/** Counts open findings by class and kind. */
export function findingCountsOf({ findingCounts }: Snapshot<'findingCounts'>): FindingCounts {
  const kinds = [...Map.groupBy(findingCounts, (each) => each.class)].flatMap(([name, ofClass]) =>
    [...Map.groupBy(ofClass, ({ kind }) => kind)].map(([kind, rows]) => ({
      class: name,
      kind,
      open: total(rows, (row) => row.count),
      overdue: total(rows, (row) => row.overdue),
    })),
  )
  return {
    open: total(kinds, (row) => row.open),
    overdue: total(kinds, (row) => row.overdue),
    lag: total(kinds, (row) => (row.class === 'lag' ? row.open : 0)),
    contradiction: total(kinds, (row) => (row.class === 'contradiction' ? row.open : 0)),
    by_kind: kinds,
  }
}

export const processView = z.strictObject({
  process_id: text,
  host: text,
  pid: count,
  roles: z.array(text),
  version: text,
  started_at: time,
  seen_at: time,
  /** It sent a heartbeat in the last 30 seconds. */
  alive: flag,
})
export type ProcessView = View<typeof processView>

/** The processes with a heartbeat in the last hour, live ones first. */
export async function processesHeardOf(db: Database): Promise<ProcessView[]> {
  return queryView(db, processView, {
    text: `select process_id::text as process_id, host, pid, roles, version, started_at, seen_at,
        ${isAliveSql} as alive
      from ${db.schema}processes where seen_at > clock_timestamp() - interval '1 hour'
      order by alive desc, seen_at desc, process_id limit 200`,
  })
}

export const schemaView = z.strictObject({
  name: text,
  environment: text,
  migration: count,
  newest: count,
  /** `older` needs a migration. `newer` was migrated by a later version, and still works with this one. */
  drift: z.enum(['none', 'older', 'newer']),
  /** The last day that has a partition for bodies. */
  partitions_until: text.nullable(),
})
export type SchemaFacts = View<typeof schemaView>

/** Also returns the database's time. */
export async function schemaFacts(
  db: Database,
  newest: Count,
): Promise<{ readonly at: IsoTime; readonly facts: SchemaFacts }> {
  const s = db.schema
  type Stored = 'environment' | 'migration' | 'partitions_until'
  const [row] = await db.query<Pick<SchemaFacts, Stored> & { at: Date | string }>({
    text: `select i.environment, (select max(migration_id) from ${s}migrations) as migration, clock_timestamp() as at,
        (select to_char(max(to_date(right(c.relname, 8), 'YYYYMMDD')), 'YYYY-MM-DD')
         from pg_inherits h join pg_class c on c.oid = h.inhrelid join pg_class p on p.oid = h.inhparent
         join pg_namespace n on n.oid = p.relnamespace
         where n.nspname = $1 and p.relname = 'payloads' and c.relname ~ '^payloads_\\d{8}$') as partitions_until
      from ${s}installation i`,
    values: [db.schemaName],
  })
  if (row === undefined) throw new Error('a schema without an installation')
  const { environment, migration, partitions_until } = row
  const drift = migration === newest ? 'none' : migration < newest ? 'older' : 'newer'
  const facts = { name: db.schemaName, environment, migration, newest, drift, partitions_until }
  return { at: requiredTime(row.at), facts: facts as SchemaFacts }
}

export const rejectionCount = z.strictObject({
  source: text,
  reason: text,
  times: count,
  last_at: time,
})
type RejectionCount = View<typeof rejectionCount>

/** Rejected requests of the last 24 hours. A null limit returns every group. */
export async function refusedLately(db: Database, limit: number | null): Promise<RejectionCount[]> {
  return queryView(db, rejectionCount, {
    text: `select source, reason, sum(times)::bigint as times, max(last_at) as last_at from ${db.schema}rejections
      where last_at > now() - interval '24 hours' group by source, reason order by source, reason limit $1::integer`,
    values: [limit],
  })
}
