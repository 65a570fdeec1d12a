/** The released types of notification: their conditions, and their words where no cause explains them. */
import type { Notification } from '../../config/notification-options.ts'
import { plural } from '../causes/cause.ts'

/** A type of problem. */
export type ProblemType = Exclude<Notification['type'], 'test' | 'problem'>

/**
 * SQL for the current problems as (kind, name, total, newest_at). $1: the notification destinations, $2: the
 * reconciled sources, $3: milliseconds until reconciliation counts as stalled. A total of 0 only delays recovery.
 */
export function problemsSql(s: string): string {
  return `with open as (
      select kind, first_seen_at, due_at from ${s}findings
      where state in ('open', 'repairing')
        -- a failed notification must not cause another one
        and (evidence ->> 'destination' = any ($1::text[])) is not true)
    select 'findings' as kind, kind as name, count(*) as total, max(first_seen_at) as newest_at
      from open where kind <> 'dead_event' group by open.kind
    union all select 'findings_overdue', '', count(*), max(due_at) from open where due_at <= now() having count(*) > 0
    union all select 'dead_events', '', count(*), max(died_at) from ${s}inbox_dead
      -- a replayed event has not recovered until its finding is closed
      having count(*) > 0 or exists (select from open where kind = 'dead_event')
    union all select 'circuit_breaker', destination, (paused_at is null)::integer, null from ${s}outbox_destinations
      where closed_until is not null and destination <> all ($1::text[])
    union all select 'provider_circuit_breaker', budget, 1, null from ${s}fetch_budgets
      where closed_until is not null and budget like 'source:%'
    union all select 'reconciliation_stalled', n.source, 1, null from unnest($2::text[]) n(source)
      where coalesce(
        (select r.finished_at from ${s}reconciliation_runs r where r.source = n.source and r.state = 'complete' order by r.started_at desc limit 1),
        (select min(r.started_at) from ${s}reconciliation_runs r where r.source = n.source),
        (select created_at from ${s}installation)) < now() - $3::double precision * interval '1 millisecond'`
}

/** The sentences and the console path for a problem. */
export function describeProblem(
  type: ProblemType,
  name: string,
  count: number,
): Readonly<Record<Notification['status'] | 'path', string>> {
  const query = encodeURIComponent(name)
  return {
    findings: {
      firing: `${plural(count, 'open finding')} of kind ${name}.`,
      resolved: `Resolved: no open findings of kind ${name}.`,
      path: `/findings?state=unfinished&kind=${query}`,
    },
    findings_overdue: {
      firing: `${plural(count, 'overdue finding')}.`,
      resolved: 'Resolved: no overdue findings.',
      path: '/findings?overdue=true',
    },
    dead_events: {
      firing: `${plural(count, 'dead event')}. Fix the cause, then replay.`,
      resolved: 'Resolved: no dead events.',
      path: '/inbox/failures',
    },
    circuit_breaker: {
      firing: `The circuit breaker of destination ${name} is open. Messages are queued.`,
      resolved: `Resolved: the circuit breaker of destination ${name} is closed.`,
      path: `/outbox?destination=${query}`,
    },
    provider_circuit_breaker: {
      firing: `The circuit breaker for the API of ${name} is open. Events that need it are waiting.`,
      resolved: `Resolved: the API of ${name} responds again.`,
      path: '/',
    },
    reconciliation_stalled: {
      firing: `Reconciliation of ${name} has stalled. Missed webhooks are not being recovered.`,
      resolved: `Resolved: reconciliation of ${name} is no longer stalled.`,
      path: '/reconciliation',
    },
  }[type]
}
