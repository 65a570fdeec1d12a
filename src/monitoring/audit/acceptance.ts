/** P1: every acknowledged event is in the inbox, with the bytes that arrived. */
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { checksOf } from './checks-of.ts'

/** Every event that is not finished, with the day under which its body is kept. */
export function unfinishedSql(s: string): string {
  return ['inbox_ready', 'inbox_delayed', 'inbox_suspects', 'inbox_deferred', 'inbox_dead']
    .map((table) => `select event_key, received_on from ${s}${table}`)
    .concat(`select event_key, received_on from ${s}inbox_gathers where waiting`)
    .join(' union all ')
}

export const acceptedChecks: readonly AuditCheck[] = checksOf('P1', {
  database_went_back: {
    holds: 'no confirmed commit is lost, or recovery from the loss is complete',
    hasOwnAlarm: true,
    sql: (s) => `select 'finding:' || finding_id as key,
        'commits lost' || coalesce(' after ' || (evidence ->> 'known_until'), '') as detail
      from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing')
        and evidence ->> 'commits' = 'lost'`,
  },
  accepted_event_missing: {
    holds: 'every acknowledged delivery has its event in the inbox',
    sql: (
      s,
    ) => `select d.source_id || '/' || d.event_id as key, count(*) || ' deliveries, no event' as detail
      from ${s}deliveries d
      where not exists (select 1 from ${s}inbox_events e where e.source_id = d.source_id and e.event_id = d.event_id)
      group by d.source_id, d.event_id`,
  },
  event_stored_twice: {
    holds: 'each event id is stored once per source',
    onHeap: true,
    sql: (s) => `select source_id || '/' || event_id as key, count(*) || ' rows' as detail
      from ${s}inbox_events group by source_id, event_id having count(*) > 1`,
  },
  event_key_reused: {
    holds: 'no event counts as processed through the decision of an older event with the same key',
    // A key is free only after retention has dropped its event, so a day's margin for clocks misses nothing.
    sql: (s) => `select 'event:' || e.event_key as key,
        e.event_id || ' was never processed, because a sequence was behind: see docs/operations/database.md' as detail
      from ${s}inbox_events e join ${s}ledger_decisions d on d.event_key = e.event_key and d.final
      where d.decided_at < e.received_at - interval '1 day'`,
  },
  unfinished_without_body: {
    holds: 'every unfinished event has its body',
    sql: (
      s,
    ) => `select 'event:' || u.event_key as key, 'not finished, and its body is gone' as detail
      from (${unfinishedSql(s)}) u
      where not exists (select 1 from ${s}payloads p where p.event_key = u.event_key and p.received_on = u.received_on)
        and not exists (select 1 from ${s}payloads_held h where h.event_key = u.event_key)
        and not exists (select 1 from ${s}ledger_decisions d where d.event_key = u.event_key and d.final)`,
  },
  body_altered: {
    holds: 'stored bodies match their hashes (sample: the newest, and the oldest unfinished)',
    sql: (
      s,
    ) => `select 'event:' || e.event_key as key, 'the body has another hash or length than on arrival' as detail
      from (
        (select event_key from ${s}inbox_events order by event_key desc limit $1::integer)
        union (select event_key from (${unfinishedSql(s)}) u order by event_key limit $1::integer)
      ) e
      where ${s}is_payload_intact(e.event_key) is false`,
    values: (limits) => [limits.bodies],
  },
})
