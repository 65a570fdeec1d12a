/** Finds the events of a replay, by id or by a filter. It only reads. */
import { HookledgerError } from '../../../base/core/errors.ts'
import { isSettledEventSql } from '../../../base/core/finding-states.ts'
import { errorGroupSql } from '../../../engine/inbox/event-failures.ts'
import type { Database, Value } from '../../../base/postgres/executor.ts'
import { requireKnown } from '../../../base/core/config-problem.ts'

/** Every way in which the source `n` is printed or typed. */
const sourceNames = `array[n.provider, n.provider_account, n.provider || ':' || n.provider_account,
  concat_ws(':', n.provider, n.provider_account, n.environment)]`

/** @throws HookledgerError HKL_CONFIG_UNKNOWN_NAME unless a stored source has this name */
export async function requireSource(db: Database, source: string): Promise<void> {
  const rows = await db.query<{ name: string }>({
    text: `select unnest(${sourceNames}) as name from ${db.schema}sources n`,
  })
  requireKnown(
    'source',
    source,
    rows.map(({ name }) => name),
  )
}

/** The final decision of an event. */
export interface RecordedDecision {
  readonly decision_id: string
  readonly kind: string
  readonly order_id: string | null
  readonly from_state: string | null
  readonly to_state: string | null
  readonly reason: string
  readonly decided_at: Date | string
}

/** An event, and its final decision if it has one. */
export interface ReplayableEvent {
  readonly event_key: string
  readonly decision: RecordedDecision | null
}

/**
 * Finds an event by its id, or by `event:<number>`.
 *
 * @throws HookledgerError HKL_INBOX_EVENT_UNKNOWN if there is none, or HKL_INBOX_NOT_REPLAYABLE if several sources
 * have one
 */
export async function findReplayable(
  db: Database,
  id: string,
  source: string | undefined,
): Promise<ReplayableEvent> {
  const s = db.schema
  const number = /^event:(\d{1,18})$/.exec(id)?.[1] ?? null
  // Without a decision, all of its columns are null.
  const rows = await db.query<
    { event_key: string; source: string } & (RecordedDecision | { decision_id: null })
  >({
    text: `select e.event_key, n.provider || ':' || n.provider_account as source,
        d.decision_id, d.kind, d.order_id, d.from_state, d.to_state, d.reason, d.decided_at
      from ${s}sources n
      join ${s}inbox_events e on e.source_id = n.source_id and ${number === null ? 'e.event_id = $1' : 'e.event_key = $1::bigint'}
      left join ${s}ledger_decisions d on d.event_key = e.event_key and d.final
      where $2::text is null or $2 = any (${sourceNames})
      order by e.event_key`,
    values: [number ?? id, source ?? null],
  })
  const [row] = rows
  if (row === undefined) {
    throw new HookledgerError(
      'HKL_INBOX_EVENT_UNKNOWN',
      `no event ${id} was ever received${source === undefined ? '' : ` from ${source}`}; check the id, or ask the provider to send it`,
    )
  }
  if (rows.length > 1) {
    throw new HookledgerError(
      'HKL_INBOX_NOT_REPLAYABLE',
      `${rows.length} sources have an event ${id} (${rows.map((each) => each.source).join(', ')}): name one with --source`,
    )
  }
  const { event_key, source: _, ...decision } = row
  return { event_key, decision: decision.decision_id === null ? null : decision }
}

/** An event must match every field that is given. */
export interface ReplayFilter {
  readonly types?: readonly string[] | undefined
  /** Provider, account, or both, with or without the environment. */
  readonly source?: string | undefined
  /** Received at or after, and before. */
  readonly since?: Date | undefined
  readonly until?: Date | undefined
  /** Leaves out dead events that died earlier. */
  readonly failedSince?: Date | undefined
  /** An error group of `listFailures`. */
  readonly error?: string | undefined
  /** Includes the events whose `dead_event` is settled. Their buyers may have been served by hand. */
  readonly withSettled?: boolean | undefined
}

/** SQL from the FROM clause on, for the events `t` of a table or subquery that match a filter. It binds six values. */
function matching(
  s: string,
  table: string,
  filter: ReplayFilter,
): { sql: string; values: Value[] } {
  const skipsSettled = table === `${s}inbox_dead` && filter.withSettled !== true
  return {
    sql: `from ${table} t
      join ${s}inbox_events e on e.event_key = t.event_key
      join ${s}sources n on n.source_id = e.source_id
      where (cardinality($1::text[]) = 0 or e.event_type = any ($1::text[]))
      and ($2::text is null or $2 = any (${sourceNames}))
      and ($3::timestamptz is null or e.received_at >= $3::timestamptz)
      and ($4::timestamptz is null or e.received_at < $4::timestamptz)
      and ($5::timestamptz is null or not exists (
        select from ${s}inbox_dead x where x.event_key = e.event_key and x.died_at < $5::timestamptz))
      and ($6::text is null or $6 = (
        select ${errorGroupSql('v.last_error')} from ${s}webhook_inbox v where v.event_key = e.event_key))
      -- an app had handled it before Hookledger was there: it has no body, and nothing is to be done
      and e.via <> 'app'${skipsSettled ? ` and not ${isSettledEventSql(s, 't.event_key')}` : ''}`,
    values: [
      filter.types ?? [],
      filter.source ?? null,
      filter.since?.toISOString() ?? null,
      filter.until?.toISOString() ?? null,
      filter.failedSince?.toISOString() ?? null,
      filter.error ?? null,
    ],
  }
}

/** Counts the matching events of a table or subquery. */
export async function countIn(db: Database, table: string, filter: ReplayFilter): Promise<number> {
  const { sql, values } = matching(db.schema, table, filter)
  const [row] = await db.query<{ count: string }>({ text: `select count(*) ${sql}`, values })
  return Number(row?.count ?? 0)
}

/** Counts the matching dead events that are left out because they are settled. */
export async function countSettled(db: Database, filter: ReplayFilter): Promise<number> {
  const s = db.schema
  const settled = `(select event_key from ${s}inbox_dead x where ${isSettledEventSql(s, 'x.event_key')})`
  return filter.withSettled ? 0 : countIn(db, settled, filter)
}

/** Counts the matching events that have a final decision. */
export function countFinal(db: Database, filter: ReplayFilter): Promise<number> {
  return countIn(db, `(select event_key from ${db.schema}ledger_decisions where final)`, filter)
}

/** The next matching keys of one state after a given key, in order of arrival. */
export async function nextKeys(
  db: Database,
  table: string,
  filter: ReplayFilter,
  after: string,
  limit: number,
): Promise<string[]> {
  const { sql, values } = matching(db.schema, db.schema + table, filter)
  const rows = await db.query<{ event_key: string }>({
    text: `select t.event_key ${sql} and t.event_key > $7::bigint order by t.event_key limit $8`,
    values: [...values, after, limit],
  })
  return rows.map((row) => row.event_key)
}
