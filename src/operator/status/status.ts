/**
 * What an operator wants to know first: how much is in which state, how old the oldest of it is, and
 * what is late. Unfinished work is counted exactly, and the totals of a long history are estimated.
 */
import { z } from 'zod'
import type { Database } from '../../postgres/executor.ts'
import { newestMigration } from '../../postgres/schema/migrate.ts'
import { gatheringStatus } from '../events/looks.ts'
import { wentBackProblems } from '../../health/setup/went-back.ts'
import { reconciliationStatus } from '../findings/reconciliation.ts'
import { countOrders } from '../ledger/workflows.ts'
import { destinationStatus } from '../outbox/destinations.ts'
import { age, count, flag, queryOne, queryView, text, time, type View } from '../shared/columns.ts'
import { counted } from '../shared/row-values.ts'
import { isSampled, sampled, sampledCount, withSamples } from '../shared/sampled.ts'
import { findingCounts, refusedLately, schemaFacts } from './overview-parts.ts'
import { shadowStatus } from './shadow.ts'
import { retentionStatus } from './upkeep.ts'

/** The answer of `hookledger status`; the keys are what `--json` prints. Ages are in milliseconds. */
export type StatusReport = Awaited<ReturnType<typeof status>>

/** Reads the status of a schema. */
export async function status(db: Database) {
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
    /** The totals of finished events, deliveries, orders and entitlements may come from samples. */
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
      /** Failed, to be tried again when due. */
      delayed,
      /** Were in the hands of a worker that died; they run alone. */
      suspects,
      /** Wait for an answer of their provider. */
      gathering,
      oldest_age_ms: row.oldest_pending_ms,
    },
    waiting: {
      events: row.deferred,
      /** Past their deadline; still woken when what they wait for comes. */
      overdue: row.overdue,
      next_deadline_at: row.next_deadline_at,
    },
    deliveries: {
      total: row.deliveries,
      /** Deliveries of events that were stored already. */
      duplicates: Math.max(0, row.deliveries - row.delivered),
      last_new_event_at: row.last_new_event_at,
    },
    orders: orders.map((each) => ({ ...each, orders: counted(each.orders) })),
    entitlements: { active: row.entitled },
    findings: findings.by_kind,
    /** One line for each open `database_went_back`, by whether commits are known to be lost. */
    failovers,
    destinations,
    reconciliation,
    gathering: gatherings,
    shadow,
    workers: {
      /** How many batches of events the workers are processing now. */
      batches: row.batches,
      processes,
      oldest_batch_age_ms: row.oldest_batch_ms,
      decided_last_minute: row.decided,
    },
    rejections: rejections.map(({ source, reason, times }) => ({ source, reason, times })),
    retention: await retentionStatus(db),
    /** The last day for which bodies have a partition of their own. */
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

const roleCount = z.strictObject({ role: text, processes: count })

/** The processes with a heartbeat in the last 30 seconds, by role. A role without any is absent. */
function processesAtWork(db: Database): Promise<View<typeof roleCount>[]> {
  return queryView(db, roleCount, {
    text: `select r.role, count(*) as processes from ${db.schema}processes p cross join unnest(p.roles) as r(role)
      where p.seen_at > clock_timestamp() - interval '30 seconds' group by r.role order by r.role`,
  })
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
