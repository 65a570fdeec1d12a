/**
 * What an operator wants to know first: how much is in which state, how old the oldest of it is, and
 * what is late. Unfinished work is counted exactly, and the totals of a long history are estimated.
 */
import { z } from 'zod'
import type { Database } from '../../postgres/executor.ts'
import { newestMigration } from '../../postgres/schema/migrate.ts'
import { gatheringStatus, type GatheringStatus } from '../events/looks.ts'
import { wentBackProblems } from './went-back.ts'
import { reconciliationStatus, type ReconciliationStatus } from '../findings/reconciliation.ts'
import { countOrders } from '../ledger/workflows.ts'
import { destinationStatus, type DestinationStatus } from '../outbox/destinations.ts'
import { age, count, flag, queryOne, time } from '../shared/columns.ts'
import { counted, type Count, type IsoTime } from '../shared/row-values.ts'
import { isSampled, sampled, sampledCount, withSamples } from '../shared/sampled.ts'
import { findingCounts, refusedLately, schemaFacts, type FindingCounts } from './overview-parts.ts'
import { shadowStatus, type ShadowStatus } from './shadow.ts'
import { retentionStatus, type RetentionStatus } from './upkeep.ts'

/** The answer of `hookledger status`; the keys are what `--json` prints. Ages are in milliseconds. */
export interface StatusReport {
  readonly schema: string
  readonly environment: string
  readonly migration: number
  /** The totals of finished events, deliveries, orders and entitlements may come from samples. */
  readonly estimated: boolean
  readonly events: {
    readonly total: Count
    readonly pending: Count
    readonly deferred: Count
    readonly processed: Count
    readonly ignored: Count
    readonly dead: Count
  }
  readonly pending: {
    readonly ready: Count
    /** Failed, to be tried again when due. */
    readonly delayed: Count
    /** Were in the hands of a worker that died; they run alone. */
    readonly suspects: Count
    /** Wait for an answer of their provider. */
    readonly gathering: Count
    readonly oldest_age_ms: Count | null
  }
  readonly waiting: {
    readonly events: Count
    /** Past their deadline; still woken when what they wait for comes. */
    readonly overdue: Count
    readonly next_deadline_at: IsoTime | null
  }
  readonly deliveries: {
    readonly total: Count
    /** Deliveries of events that were stored already. */
    readonly duplicates: Count
    readonly last_new_event_at: IsoTime | null
  }
  readonly orders: readonly {
    readonly workflow: string
    readonly state: string
    readonly orders: Count
  }[]
  readonly entitlements: { readonly active: Count }
  readonly findings: FindingCounts['by_kind']
  /** One line for each open `database_went_back`, by whether commits are known to be lost. */
  readonly failovers: { readonly lost: readonly string[]; readonly perhaps: readonly string[] }
  /** Where operations go, and what of them is not finished. */
  readonly destinations: readonly DestinationStatus[]
  /** Reads reconciliation's checkpoints, runs and repairs. */
  readonly reconciliation: ReconciliationStatus
  /** Requests to providers for what events are decided from; null where there are none. */
  readonly gathering: GatheringStatus | null
  /** Workflows that decide and grant nothing; null where there are none. */
  readonly shadow: ShadowStatus | null
  readonly workers: {
    /** Batches in work now, each held by one worker. */
    readonly batches: Count
    /** Processes heard of in the last 30 seconds, by what they do; what nobody does is absent. */
    readonly processes: readonly { readonly role: string; readonly processes: Count }[]
    readonly oldest_batch_age_ms: Count | null
    readonly decided_last_minute: Count
  }
  /** Requests refused in the last 24 hours. */
  readonly rejections: readonly {
    readonly source: string
    readonly reason: string
    readonly times: Count
  }[]
  /** The last complete round of retention, and the error of the latest one. */
  readonly retention: RetentionStatus
  /** The last day for which bodies have a partition of their own. */
  readonly partitions_until: string | null
}

/** Reads the status of a schema. */
export async function status(db: Database): Promise<StatusReport> {
  const [
    { facts: about },
    row,
    orders,
    findings,
    rejections,
    destinations,
    reconciliation,
    shadow,
    gatherings,
    processes,
    failovers,
  ] = await Promise.all([
    schemaFacts(db, newestMigration),
    withSamples(db, (tx) => queryOne(tx, totals, { text: countsSql(db.schema) })),
    countOrders(db),
    findingCounts(db),
    refusedLately(db, null),
    destinationStatus(db),
    reconciliationStatus(db),
    shadowStatus(db),
    gatheringStatus(db),
    processesAtWork(db),
    wentBackProblems(db),
  ])
  const { ready, delayed, suspects, gathering } = row
  return {
    schema: db.schemaName,
    environment: about.environment,
    migration: about.migration,
    estimated: row.estimated,
    events: {
      total: row.events,
      pending: ready + delayed + suspects + gathering,
      deferred: row.deferred,
      processed: row.processed,
      ignored: row.ignored,
      dead: row.dead,
    },
    pending: {
      ready,
      delayed,
      suspects,
      gathering,
      oldest_age_ms: row.oldest_pending_ms,
    },
    waiting: {
      events: row.deferred,
      overdue: row.overdue,
      next_deadline_at: row.next_deadline_at,
    },
    deliveries: {
      total: row.deliveries,
      duplicates: Math.max(0, row.deliveries - row.delivered),
      last_new_event_at: row.last_new_event_at,
    },
    orders: orders.map((each) => ({ ...each, orders: counted(each.orders) })),
    entitlements: { active: row.entitled },
    findings: findings.by_kind,
    failovers,
    destinations,
    reconciliation,
    gathering: gatherings,
    shadow,
    workers: {
      batches: row.batches,
      processes,
      oldest_batch_age_ms: row.oldest_batch_ms,
      decided_last_minute: row.decided,
    },
    rejections: rejections.map(({ source, reason, times }) => ({ source, reason, times })),
    retention: await retentionStatus(db),
    partitions_until: about.partitions_until,
  }
}

const totals = z.strictObject({
  estimated: flag,
  events: count,
  delivered: count,
  processed: count,
  ready: count,
  delayed: count,
  suspects: count,
  gathering: count,
  deferred: count,
  overdue: count,
  ignored: count,
  dead: count,
  deliveries: count,
  entitled: count,
  batches: count,
  decided: count,
  oldest_pending_ms: age.nullable(),
  oldest_batch_ms: age.nullable(),
  next_deadline_at: time.nullable(),
  last_new_event_at: time.nullable(),
})

/** Who was heard of lately, by what they do. */
async function processesAtWork(db: Database): Promise<StatusReport['workers']['processes']> {
  const rows = await db.query<{ role: string; processes: string }>({
    text: `select r.role, count(*) as processes from ${db.schema}processes p cross join unnest(p.roles) as r(role)
      where p.seen_at > clock_timestamp() - interval '30 seconds' group by r.role order by r.role`,
  })
  return rows.map(({ role, processes }) => ({ role, processes: counted(processes) }))
}

/**
 * A ready row whose event is finished already is only waiting to be dropped: it is not counted. The
 * oldest pending event is found by its key, since keys are given in order of arrival.
 */
function countsSql(s: string): string {
  const oldest = (table: string): string =>
    `(select event_key from ${s}${table} order by event_key limit 1)`
  return `select
    ${isSampled(s, 'inbox_events', 'ledger_decisions', 'inbox_ignored', 'deliveries', 'entitlements', 'orders')} as estimated,
    coalesce(sum(weight), 0)::bigint as events, coalesce(sum(weight) filter (where via = 'webhook'), 0)::bigint as delivered,
    ${sampledCount(`${s}ledger_decisions`, 'final and event_key is not null')} as processed,
    (select count(*) from ${s}inbox_ready r
     where not exists (select 1 from ${s}ledger_decisions d where d.event_key = r.event_key and d.final offset 0)) as ready,
    (select count(*) from ${s}inbox_delayed) as delayed,
    (select count(*) from ${s}inbox_suspects) as suspects,
    (select count(*) from ${s}inbox_gathers where waiting) as gathering,
    (select count(*) from ${s}inbox_deferred) as deferred,
    (select count(*) from ${s}inbox_deferred where overdue) as overdue,
    ${sampledCount(`${s}inbox_ignored`)} as ignored,
    (select count(*) from ${s}inbox_dead) as dead,
    ${sampledCount(`${s}deliveries`)} as deliveries,
    ${sampledCount(`${s}entitlements`, `active and (valid_until is null or valid_until > (select ${s}billing_time()))`)} as entitled,
    (select count(*) from ${s}inbox_batches) as batches,
    (select ceil(extract(epoch from clock_timestamp() - min(started_at)) * 1000)::bigint from ${s}inbox_batches) as oldest_batch_ms,
    (select count(*) from (select from ${s}ledger_decisions where decided_at > now() - interval '1 minute' limit 100000) l) as decided,
    (select min(deadline_at) from ${s}inbox_deferred where not overdue) as next_deadline_at,
    (select received_at from ${s}inbox_events order by event_key desc limit 1) as last_new_event_at,
    (select ceil(extract(epoch from clock_timestamp() - min(e.received_at)) * 1000)::bigint from ${s}inbox_events e
     where e.event_key in (${oldest('inbox_ready')}, ${oldest('inbox_delayed')}, ${oldest('inbox_suspects')},
       (select event_key from ${s}inbox_gathers where waiting order by event_key limit 1))) as oldest_pending_ms
    from ${sampled(`${s}inbox_events`)} stored`
}
