/**
 * Reports events that workers keep putting back. Such an event uses no attempt, so it would never become a dead
 * letter. That is right for a moment, as while its order is locked, but after a bug or a forgotten transaction a
 * paid order would wait forever without a finding.
 */
import { closedPart, findingId, findingsPart, type FindingPolicy } from '../../ledger/findings.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { runParts } from '../../../base/postgres/write-parts.ts'
import type { Job } from '../../../base/runtime/jobs.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'

/** Longer than the wait for a newer version after a rollback. */
const stuckMinutes = 30
const [kind, source, about] = ['event_stuck', 'inbox', 'ready'] as const
/** The row of `check_rotations` that remembers since when each old event has been ready. */
const memory = storedValues.readySince.name

interface OldEvent {
  readonly event: string
  readonly type: string
  readonly since: string
  readonly is_stuck: boolean
}

/** Workers take the oldest events first. One that stays among the oldest is therefore being passed over. */
export function stuckEventsJob(db: Database, installationId: string, policy: FindingPolicy): Job {
  const s = db.schema
  // `stay` has the row's version, which differs if the event has left the list and returned.
  const old = `from (select event_key, event_key || ':' || xmin as stay from ${s}inbox_ready order by event_key limit 20) r
    cross join lateral (select * from ${s}inbox_events where event_key = r.event_key offset 0) e
    where e.received_at < now() - interval '5 minutes'`
  // A function that waits for a lock uses no attempt either, and its event is delayed in between.
  const locked = `from ${s}event_failures f join ${s}inbox_events e using (event_key)
    where f.locked_since < now() - interval '${stuckMinutes} minutes' and (exists (select from ${s}inbox_delayed where event_key = f.event_key)
      or exists (select from ${s}inbox_ready where event_key = f.event_key))`
  const remembered = `(select after_order::jsonb from ${s}check_rotations where name = '${memory}')`
  const isOpen = `exists (select from ${s}findings where kind = '${kind}' and state in ('open', 'repairing'))`
  return {
    name: 'stuck events',
    phase: 'periodic',
    condition: `exists (select ${old}) or exists (select ${locked}) or ${isOpen}`,
    async turn() {
      const events = await db.query<OldEvent>({
        text: `with old as (select stay, r.event_key, e.event_id as event, e.event_type as type,
              coalesce((${remembered} ->> stay)::timestamptz, now()) as since ${old}),
            noted as (insert into ${s}check_rotations as c
              select '${memory}', jsonb_object_agg(stay, since)::text from old having count(*) > 0
              on conflict (name) do update set after_order = excluded.after_order)
          select event, type, to_json(since) #>> '{}' as since,
            since < now() - interval '${stuckMinutes} minutes' as is_stuck
          from (select event_key, event, type, since from old
            union all (select event_key, e.event_id, e.event_type, f.locked_since ${locked} order by 1 limit 1)) x order by event_key`,
      })
      const first = events.find(({ is_stuck }) => is_stuck)
      const figures = first && { event: first.event, type: first.type, ready_since: first.since }
      const part = figures
        ? findingsPart(s, installationId, policy, [
            { draft: finding(kind, about, figures), source, orderId: null, eventKey: null },
          ])
        : closedPart(s, [findingId(installationId, kind, source, about)], 'the event was processed')
      if (part !== null) await db.transaction((tx) => runParts(tx, [part]))
      return false
    },
  }
}
