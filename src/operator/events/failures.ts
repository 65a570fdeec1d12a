/** Failed and retrying events grouped by error, and what became of replayed events. */
import type { Database } from '../../postgres/executor.ts'
import { errorGroupSql } from '../../repair/replay/replay-lookup.ts'
import { requiredTime } from '../shared/row-values.ts'

/** Events that failed with the same error. */
export interface FailureGroup {
  /** The message with ids and numbers replaced by `*`. */
  readonly error: string
  readonly example: string
  readonly dead: number
  readonly retrying: number
  readonly types: readonly string[]
  readonly first_received_at: string
}

/** The 100 largest groups, and the number of events in all groups. Retrying events are failing now, so `since` keeps them. */
export async function listFailures(
  db: Database,
  since: Date | undefined,
): Promise<{ items: FailureGroup[]; total: number }> {
  const s = db.schema
  const rows = await db.query<FailureGroup & { total: number }>({
    text: `select ${errorGroupSql('f.message')} as error, min(f.message) as example,
        count(*) filter (where f.dead)::integer as dead, count(*) filter (where not f.dead)::integer as retrying,
        array_agg(distinct e.event_type) as types, min(e.received_at) as first_received_at,
        (sum(count(*)) over ())::integer as total
      from (select event_key, reason as message, true as dead from ${s}inbox_dead where died_at >= $1::timestamptz
        union all select event_key, last_error, false from ${s}inbox_delayed) f
      join ${s}inbox_events e using (event_key)
      group by 1 order by count(*) desc, 1 limit 100`,
    values: [since?.toISOString() ?? '-infinity'],
  })
  return {
    items: rows.map(({ total: _, ...row }) => ({
      ...row,
      first_received_at: requiredTime(row.first_received_at),
    })),
    total: rows[0]?.total ?? 0,
  }
}

/** Replayed events by their current state. `failed` is dead or retrying; `rejected` was processed and opened a finding. */
export type ReplayResults = Record<
  'processed' | 'rejected' | 'failed' | 'deferred' | 'ignored' | 'pending',
  number
>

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
