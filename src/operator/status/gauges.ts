/**
 * The figures of `/metrics` that only the database knows: two queries over small tables and partial indexes,
 * whatever the size of inbox, ledger and outbox.
 */
import type { Gauge } from '../../library/calls/feature.ts'
import { featureSchemas } from '../../monitoring/registry/schemas.ts'
import { unprocessedAt } from '../../monitoring/health/signals/inbox.ts'
import { ageOf, earliest, total } from '../../monitoring/health/signals/signal.ts'
import { readSnapshot, type Snapshot } from '../../monitoring/health/snapshot.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { gatheringOf } from '../events/looks.ts'
import { findingCountsOf } from './overview-parts.ts'
import { tellingCheckpointsSql } from './telling-checkpoints.ts'

/** One family of figures. */
export interface GaugeFigures extends Pick<Gauge, 'help' | 'isCounter'> {
  /** Without the prefix `hookledger_`. */
  readonly name: string
  readonly labels: readonly string[]
  readonly values: readonly { readonly labels: readonly string[]; readonly value: number }[]
}

const signals = [
  'inbox',
  'deadNeedingAction',
  'fetches',
  'fetchBreakers',
  'destinations',
  'findingCounts',
  'roles',
  'reconciled',
  'unverifiedRepairs',
  'retention',
] as const

interface HealthGauge extends Pick<Gauge, 'help' | 'label'> {
  /** The value or, with a label, one for each value of that label. */
  readonly of: (snapshot: Snapshot<(typeof signals)[number]>) => number | [string, number][]
}

const seconds = (now: number, since: number | null): number => (ageOf(now, since) ?? 0) / 1000

const ofHealth: Readonly<Record<string, HealthGauge>> = {
  inbox_oldest_unprocessed_seconds: {
    help: 'The age of the oldest event that is neither decided nor waiting for something; 0 when there is none.',
    of: ({ now, inbox }) => seconds(now, unprocessedAt(inbox)),
  },
  inbox_overdue: {
    help: 'Waiting events past their deadline.',
    of: ({ inbox }) => inbox.overdue,
  },
  inbox_dead_needing_action: {
    help: 'Dead events whose finding has not been dismissed.',
    of: ({ deadNeedingAction }) => deadNeedingAction.count,
  },
  database_lost_commits: {
    help: 'Losses of confirmed commits that reconciliation has not covered yet.',
    of: ({ findingCounts }) => total(findingCounts, (each) => each.lostCommits),
  },
  fetches_open: {
    help: 'Provider fetches that are due, in progress or waiting for a retry.',
    of: ({ fetches }) => fetches.count,
  },
  fetches_failing: {
    help: 'Provider fetches whose last attempt failed.',
    of: ({ fetches }) => fetches.failing,
  },
  fetches_oldest_seconds: {
    help: 'The age of the oldest unfinished fetch; 0 when there is none.',
    of: ({ now, fetches }) => seconds(now, fetches.since),
  },
  fetch_budgets_paused: {
    help: 'Sources and accounts with an open circuit breaker.',
    of: (snapshot) => gatheringOf(snapshot)?.paused.length ?? 0,
  },
  outbox_oldest_due_seconds: {
    help: 'For how long the oldest operation has been due; 0 when none is.',
    of: ({ now, destinations }) => seconds(now, earliest(destinations.map((each) => each.dueAt))),
  },
  outbox_destinations_paused: {
    help: 'Destinations with an open circuit breaker.',
    of: ({ destinations }) => destinations.filter((each) => each.isBreakerOpen).length,
  },
  findings_overdue: {
    help: 'Open findings past their due date.',
    of: (snapshot) => findingCountsOf(snapshot).overdue,
  },
  reconciliation_oldest_unresolved_seconds: {
    help: 'The age of the oldest open finding; 0 when there is none.',
    of: ({ now, findingCounts }) => seconds(now, earliest(findingCounts.map((each) => each.since))),
  },
  repairs_unverified: {
    help: 'Repairs not yet verified.',
    of: ({ unverifiedRepairs }) => unverifiedRepairs?.count ?? 0,
  },
  retention_failing: {
    help: '1 if a step of the latest round of retention failed, otherwise 0.',
    of: ({ retention }) => Number(retention?.error != null),
  },
  inbox_backlog: {
    help: 'Unfinished events: ready, delayed (awaiting retry), suspects (their worker died), gathers (awaiting a fetch), deferred (waiting), dead.',
    label: 'state',
    of: ({ inbox }) =>
      (['ready', 'delayed', 'suspects', 'deferred', 'dead', 'gathers'] as const).map((state) => [
        state,
        inbox[state],
      ]),
  },
  outbox_backlog: {
    help: 'Unfinished operations: pending, sending, uncertain (outcome unknown), dead.',
    label: 'state',
    of: ({ destinations }) =>
      (['pending', 'sending', 'uncertain', 'dead'] as const).map((state) => [
        state,
        total(destinations, (each) => each[state]),
      ]),
  },
  processes: {
    help: 'Processes with a heartbeat in the last 30 seconds, by role.',
    label: 'role',
    of: ({ roles }) =>
      ['dispatch', 'gather', 'reconcile', 'work'].map((role) => [role, roles[role]?.alive ?? 0]),
  },
  reconcile_differences: {
    help: 'Open findings by kind.',
    label: 'kind',
    of: ({ findingCounts }) =>
      [...Map.groupBy(findingCounts, ({ kind }) => kind)].map(([kind, rows]) => [
        kind,
        total(rows, ({ count }) => count),
      ]),
  },
  findings: {
    help: 'Open findings: a lag is late work, a contradiction is a mismatch. Most of both need an operator.',
    label: 'class',
    of: (snapshot) =>
      (['contradiction', 'lag'] as const).map((name) => [name, findingCountsOf(snapshot)[name]]),
  },
  reconcile_last_success_timestamp_seconds: {
    help: 'Unix time of the last complete reconciliation run, or else the start of the first.',
    label: 'source',
    of: ({ reconciled }) =>
      reconciled.map(({ name, uncheckedSince }) => [name, uncheckedSince / 1000]),
  },
}

/** No cause and no notification rests on these. */
const others: Readonly<Record<string, Gauge>> = {
  reconciliation_oldest_checkpoint_seconds: {
    help: 'Age of the oldest reconciliation checkpoint; 0 when nothing is reconciled.',
    sql: (s) =>
      `(select greatest(0, extract(epoch from clock_timestamp() - min(through))) from ${tellingCheckpointsSql(s)} c)`,
  },
  repaired_contradictions_total: {
    help: 'Repairs of contradictions after which both sides agreed.',
    sql: (s) => `(select count(*) from ${s}repairs r join ${s}findings f using (finding_id)
      where r.verified_at is not null and f.class = 'contradiction')`,
    isCounter: true,
  },
  schema_version: {
    help: 'The newest migration.',
    sql: (s) => `coalesce((select max(migration_id) from ${s}migrations), 0)`,
  },
}

const all = [others, ...featureSchemas.map((each) => each.gauges)].flatMap((each) =>
  Object.entries(each),
)

export async function gauges(db: Database): Promise<readonly GaugeFigures[]> {
  const snapshot = await readSnapshot(db, signals)
  const health = Object.entries(ofHealth).map(([name, { help, label, of }]) => {
    const found = of(snapshot)
    const values =
      typeof found === 'number'
        ? [{ labels: [], value: found }]
        : found.map(([key, value]) => ({ labels: [key], value }))
    return { name, help, labels: label === undefined ? [] : [label], values }
  })
  return [...health, ...(await queriedGauges(db))]
}

async function queriedGauges(db: Database): Promise<GaugeFigures[]> {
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
