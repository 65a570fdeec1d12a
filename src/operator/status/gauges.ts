/**
 * The figures of `/metrics` that only the database knows: one query over small tables and partial indexes,
 * whatever the size of inbox, ledger and outbox.
 */
import type { Gauge } from '../../app/feature.ts'
import { featureSchemas } from '../../features/schemas.ts'
import type { Database } from '../../postgres/executor.ts'
import { tellingCheckpointsSql } from './telling-checkpoints.ts'

/** One family of figures. */
export interface GaugeFigures extends Pick<Gauge, 'help' | 'isCounter'> {
  /** Without the prefix `hookledger_`. */
  readonly name: string
  readonly labels: readonly string[]
  readonly values: readonly { readonly labels: readonly string[]; readonly value: number }[]
}

/** The age in seconds of the earliest time in `column`, or 0 without rows. */
function oldest(column: string, from: string): string {
  return `coalesce((select greatest(0, extract(epoch from clock_timestamp() - min(${column}))) from ${from}), 0)`
}

const generic: Readonly<Record<string, Gauge>> = {
  inbox_oldest_unprocessed_seconds: {
    help: 'The age of the oldest event that is neither decided nor waiting for something; 0 when there is none.',
    sql: (s) =>
      oldest('e.received_at', `${s}inbox_events e where e.event_key in (${unprocessed(s)})`),
  },
  inbox_overdue: {
    help: 'Waiting events past their deadline.',
    sql: (s) => `(select count(*) from ${s}inbox_deferred where overdue)`,
  },
  database_lost_commits: {
    help: 'Losses of confirmed commits that reconciliation has not covered yet.',
    sql: (s) => `(select count(*) from ${s}findings
      where kind = 'database_went_back' and state in ('open', 'repairing') and evidence ->> 'commits' = 'lost')`,
  },
  fetches_open: {
    help: 'Provider fetches that are due, in progress or waiting for a retry.',
    sql: (s) => `(select count(*) from ${s}fetches)`,
  },
  fetches_failing: {
    help: 'Provider fetches whose last attempt failed.',
    sql: (s) => `(select count(*) from ${s}fetches where attempts > 0)`,
  },
  fetches_oldest_seconds: {
    help: 'The age of the oldest unfinished fetch; 0 when there is none.',
    sql: (s) => oldest('asked_at', `${s}fetches`),
  },
  fetch_budgets_paused: {
    help: 'Sources and accounts with an open circuit breaker.',
    sql: (s) => `(select count(*) from ${s}fetch_budgets where closed_until > now())`,
  },
  outbox_oldest_due_seconds: {
    help: 'For how long the oldest operation has been due; 0 when none is.',
    sql: (s) =>
      oldest('next_attempt_at', `${s}outbox_operations where next_attempt_at is not null`),
  },
  outbox_destinations_paused: {
    help: 'Destinations with an open circuit breaker.',
    sql: (s) =>
      `(select count(*) from ${s}outbox_destinations where closed_until > now() and paused_at is null)`,
  },
  findings_overdue: {
    help: 'Open findings past their due date.',
    sql: (s) =>
      `(select count(*) from ${s}findings where state in ('open', 'repairing') and due_at < now())`,
  },
  reconciliation_oldest_unresolved_seconds: {
    help: 'The age of the oldest open finding; 0 when there is none.',
    sql: (s) => oldest('first_seen_at', `${s}findings where state in ('open', 'repairing')`),
  },
  reconciliation_oldest_checkpoint_seconds: {
    help: 'Age of the oldest reconciliation checkpoint; 0 when nothing is reconciled.',
    sql: (s) => oldest('through', `${tellingCheckpointsSql(s)} c`),
  },
  repaired_contradictions_total: {
    help: 'Repairs of contradictions after which both sides agreed.',
    sql: (s) => `(select count(*) from ${s}repairs r join ${s}findings f using (finding_id)
      where r.verified_at is not null and f.class = 'contradiction')`,
    isCounter: true,
  },
  repairs_unverified: {
    help: 'Repairs not yet verified.',
    sql: (s) => `(select count(*) from ${s}repairs where verified_at is null)`,
  },
  retention_failing: {
    help: '1 if a step of the latest round of retention failed, otherwise 0.',
    sql: (s) => `(select count(last_error) from ${s}retention)`,
  },
  schema_version: {
    help: 'The newest migration.',
    sql: (s) => `coalesce((select max(migration_id) from ${s}migrations), 0)`,
  },
  inbox_backlog: {
    help: 'Unfinished events: ready, delayed (awaiting retry), suspects (their worker died), gathers (awaiting a fetch), deferred (waiting), dead.',
    label: 'state',
    sql: (s) =>
      ['ready', 'delayed', 'suspects', 'deferred', 'dead']
        .map((state) => `select '${state}', count(*) from ${s}inbox_${state}`)
        .concat(`select 'gathers', count(*) from ${s}inbox_gathers where waiting`)
        .join(' union all '),
  },
  outbox_backlog: {
    help: 'Unfinished operations: pending, sending, uncertain (outcome unknown), dead.',
    label: 'state',
    sql: (
      s,
    ) => `select 'pending', count(*) from ${s}outbox_operations where next_attempt_at is not null and state = 'pending'
      union all select 'sending', count(*) from ${s}outbox_operations where state = 'sending'
      union all select 'uncertain', count(*) from ${s}outbox_operations where state in ('dead', 'uncertain') and state = 'uncertain'
      union all select 'dead', count(*) from ${s}outbox_operations where state in ('dead', 'uncertain') and state = 'dead'`,
  },
  processes: {
    help: 'Processes with a heartbeat in the last 30 seconds, by role.',
    label: 'role',
    sql: (s) => `select r.role, count(p.process_id)
      from (values ('work'), ('dispatch'), ('reconcile'), ('gather')) as r(role)
      left join ${s}processes p on r.role = any (p.roles) and p.seen_at > clock_timestamp() - interval '30 seconds'
      group by r.role`,
  },
  reconcile_differences: {
    help: 'Open findings by kind.',
    label: 'kind',
    sql: (s) =>
      `select kind, count(*) from ${s}findings where state in ('open', 'repairing') group by kind`,
  },
  findings: {
    help: 'Open findings: a lag is late work, a contradiction is a mismatch. Most of both need an operator.',
    label: 'class',
    sql: (
      s,
    ) => `select c.class, count(f.finding_id) from (values ('lag'), ('contradiction')) as c(class)
      left join ${s}findings f on f.class = c.class and f.state in ('open', 'repairing') group by c.class`,
  },
  reconcile_last_success_timestamp_seconds: {
    help: 'Unix time of the last complete reconciliation run, or else the start of the first.',
    label: 'source',
    sql: (s) => `select c.source, extract(epoch from coalesce((
        select r.finished_at from ${s}reconciliation_runs r
        where r.source = c.source and r.state = 'complete' order by r.started_at desc limit 1), (
        select min(r.started_at) from ${s}reconciliation_runs r where r.source = c.source)))
      from (select distinct source from ${s}reconciliation_runs) c`,
  },
}

const all = [generic, ...featureSchemas.map((each) => each.gauges)].flatMap((each) =>
  Object.entries(each),
)

/** The first of each list: an index scan of one row. */
function unprocessed(s: string): string {
  return ['inbox_ready', 'inbox_delayed', 'inbox_suspects', 'inbox_gathers']
    .map((table) => `(select min(event_key) from ${s}${table})`)
    .join(', ')
}

/** Reads all figures at once. */
export async function gauges(db: Database): Promise<readonly GaugeFigures[]> {
  const selects = all.map(([name, { label, sql }]) =>
    label === undefined
      ? `select '${name}' as family, array[]::text[] as labels, (${sql(db.schema)})::double precision as value`
      : `select '${name}', array[label collate "default"], value::double precision from (${sql(db.schema)}) g (label, value)`,
  )
  const rows = await db.query<{ family: string; labels: string[]; value: number | null }>({
    text: selects.join('\nunion all '),
  })
  return all.map(([name, { help, label, isCounter }]) => ({
    name,
    help,
    labels: label === undefined ? [] : [label],
    values: rows
      .filter(({ family, value }) => family === name && value !== null)
      .map(({ labels, value }) => ({ labels, value: Number(value) })),
    ...(isCounter && { isCounter }),
  }))
}
