/** Dead and retrying events, singly and grouped by error, and the results of replays. */
import { z } from 'zod'
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { errorGroupSql } from '../../engine/inbox/event-failures.ts'
import {
  count,
  digits,
  flag,
  fromRow,
  queryView,
  text,
  time,
  type View,
} from '../shared/columns.ts'

/** Events that failed with the same error. */
export const failureGroup = z.strictObject({
  /** The message, with ids and numbers replaced by `*`. */
  error: text,
  example: text,
  dead: count,
  retrying: count,
  /** The dead ones whose problem is settled, which a replay skips. */
  settled: count,
  types: z.array(text),
  first_received_at: time,
})
export type FailureGroup = View<typeof failureGroup>

/** The 100 largest groups, and the number of events in all groups. Retrying events are failing now, so `since` keeps them. */
export async function listFailures(
  db: Database,
  since: Date | undefined,
): Promise<{ items: FailureGroup[]; total: number; settled: number }> {
  const s = db.schema
  const rows = await db.query<{ total: number; all_settled: number }>({
    text: `select ${errorGroupSql('f.message')} as error, min(f.message) as example,
        count(*) filter (where f.dead)::integer as dead, count(*) filter (where not f.dead)::integer as retrying,
        array_agg(distinct e.event_type) as types, min(e.received_at) as first_received_at,
        count(*) filter (where f.settled)::integer as settled, (sum(count(*)) over ())::integer as total,
        (sum(count(*) filter (where f.settled)) over ())::integer as all_settled
      from (select event_key, reason as message, true as dead, ${isSettledEventSql(s, 'x.event_key')} as settled
          from ${s}inbox_dead x where died_at >= $1::timestamptz
        union all select event_key, last_error, false, false from ${s}inbox_delayed) f
      join ${s}inbox_events e using (event_key)
      group by 1 order by count(*) desc, 1 limit 100`,
    values: [since?.toISOString() ?? '-infinity'],
  })
  return {
    items: rows.map((row) => fromRow(failureGroup, row)),
    total: rows[0]?.total ?? 0,
    settled: rows[0]?.all_settled ?? 0,
  }
}

/** Replayed events by their current state. `failed` is dead or retrying; `rejected` opened a finding. */
export const replayResultsView = z.strictObject({
  processed: count,
  rejected: count,
  failed: count,
  deferred: count,
  ignored: count,
  pending: count,
})
export type ReplayResults = View<typeof replayResultsView>

/** SQL for the result and error of the event with this key. */
export function eventResultSql(s: string, key: string): string {
  return `select case when v.last_error is not null then 'failed'
      when (select d.kind from ${s}ledger_decisions d where d.decision_id = v.decision_id) = 'contradicted' then 'rejected'
      else v.state end as result, v.last_error as error
    from ${s}webhook_inbox v where v.event_key = ${key} offset 0`
}

/** Counts the results of these events, or of those that a bulk replay has reached. */
export async function replayResults(
  db: Database,
  of: { readonly keys: readonly string[] } | { readonly bulkId: string },
): Promise<ReplayResults> {
  const keys =
    'keys' in of
      ? 'unnest($1::bigint[])'
      : `(select split_part(target, ':', 2)::bigint from ${db.schema}bulk_items where bulk_id = $1::uuid and state <> 'pending')`
  const rows = await db.query<{ result: keyof ReplayResults; events: number }>({
    text: `select r.result, count(*)::integer as events
      from ${keys} k(event_key), lateral (${eventResultSql(db.schema, 'k.event_key')}) r group by 1`,
    values: ['keys' in of ? of.keys : of.bulkId],
  })
  const results = { processed: 0, rejected: 0, failed: 0, deferred: 0, ignored: 0, pending: 0 }
  for (const { result, events } of rows) results[result] = events
  return results
}

const deadEvent = z.strictObject({
  event_key: digits,
  source: text,
  event_id: text,
  event_type: text,
  reason: text,
  attempts: count,
  /** What can give it new attempts: a `redelivery` by the provider, or only an `operator`. */
  rearmed_by: text,
  /** When a redelivery last did so. That happens at most once an hour. */
  rearmed_at: time.nullable(),
  received_at: time,
  died_at: time,
  deliveries: count,
  /** Whether its body is still stored. Without it, the event cannot be replayed. */
  has_body: flag,
  /** Whether its problem is settled, so that only a replay that names it retries it. */
  settled: flag,
})
export type DeadEvent = View<typeof deadEvent>

/** Which dead events to list. */
export interface DeadFilter {
  readonly types?: readonly string[]
  readonly eventId?: string | undefined
  readonly since?: Date | undefined
  readonly limit: number
}

/** Dead events, the last to die first. */
export async function listDead(db: Database, filter: DeadFilter): Promise<DeadEvent[]> {
  const s = db.schema
  return queryView(db, deadEvent, {
    text: `select x.event_key, concat_ws(':', n.provider, n.provider_account, n.environment) as source,
        e.event_id, e.event_type, x.reason, x.attempts, x.rearmed_by, r.rearmed_at, e.received_at, x.died_at,
        (select count(*) from ${s}deliveries d where d.source_id = e.source_id and d.event_id = e.event_id) as deliveries,
        exists (select 1 from ${s}payloads p where p.event_key = x.event_key and p.received_on = x.received_on)
          or exists (select 1 from ${s}payloads_held h where h.event_key = x.event_key) as has_body,
        ${isSettledEventSql(s, 'x.event_key')} as settled
      from ${s}inbox_dead x
      join ${s}inbox_events e on e.event_key = x.event_key
      join ${s}sources n on n.source_id = e.source_id
      left join ${s}inbox_rearmed r on r.event_key = x.event_key
      where (cardinality($1::text[]) = 0 or e.event_type = any ($1::text[])) and ($2::text is null or e.event_id = $2) and x.died_at >= $4::timestamptz
      order by x.died_at desc, x.event_key desc limit $3`,
    values: [
      filter.types ?? [],
      filter.eventId ?? null,
      filter.limit,
      filter.since?.toISOString() ?? '-infinity',
    ],
  })
}
