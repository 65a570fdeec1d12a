/** P5: unfinished work has a deadline and, after it, a finding with an owner. */
import { featureSchemas } from '../registry/schemas.ts'
import { milliseconds, type AuditCheck } from '../../library/calls/audit-check.ts'
import { unfinishedSql } from './acceptance.ts'
import { checksOf } from './checks-of.ts'
import { isAlarmSql } from '../registry/finding-kinds.ts'

export const progressChecks: readonly AuditCheck[] = checksOf('P5', {
  event_in_no_state: {
    holds: 'every event is finished or in a queue',
    sql: (
      s,
    ) => `select 'event:' || e.event_key as key, e.event_type || ' ' || e.event_id || ' has no state and no decision' as detail
      from ${s}inbox_events e
      where not exists (select 1 from ${s}ledger_decisions d where d.event_key = e.event_key and d.final)
        and not exists (select 1 from (${unfinishedSql(s)}) t where t.event_key = e.event_key)
        and not exists (select 1 from ${s}inbox_ignored t where t.event_key = e.event_key)`,
  },
  pending_too_long: {
    holds: 'every event that has been pending too long is reported as a problem',
    hasOwnAlarm: true,
    // one that an operator put back starts its time again
    sql: (
      s,
    ) => `select 'event:' || e.event_key as key, e.event_type || ' ' || e.event_id || ' pending since ' || e.received_at as detail
      from (
        select event_key from ${s}inbox_ready
        union all select event_key from ${s}inbox_delayed
        union all select event_key from ${s}inbox_suspects
        union all select event_key from ${s}inbox_gathers where waiting
      ) p
      join ${s}inbox_events e on e.event_key = p.event_key
      where e.received_at < now() - ${milliseconds('$1')}
        and not exists (select 1 from ${s}ledger_decisions d
          where d.event_key = e.event_key and (d.final or d.decided_at > now() - ${milliseconds('$1')}))
        and not exists (select 1 from ${s}findings f where f.event_key = e.event_key)
        -- the request that it waits for has the finding
        and not exists (select 1 from ${s}inbox_gathers g join ${s}findings f on f.order_id = g.order_id and f.kind = 'fetch_overdue'
          where g.event_key = e.event_key and g.waiting and f.state in ('open', 'repairing'))
        and not exists (select 1 from ${s}operator_acts a
          where a.target = 'event:' || e.event_key and a.acted_at > now() - ${milliseconds('$1')})`,
    values: (limits) => [String(limits.pendingMs)],
  },
  deadline_passed_unseen: {
    holds: 'every wait past its deadline is marked overdue',
    sql: (
      s,
    ) => `select 'event:' || w.event_key as key, 'waits for ' || w.waits_for || ' since ' || w.deferred_at || ', due ' || w.deadline_at as detail
      from ${s}inbox_deferred w
      where not w.overdue and w.deadline_at < now() - ${milliseconds('$1')}`,
    values: (limits) => [String(limits.graceMs)],
  },
  overdue_without_finding: {
    holds: 'an overdue wait is reported as a problem',
    sql: (
      s,
    ) => `select 'event:' || w.event_key as key, 'overdue, waits for ' || w.waits_for || ', not reported' as detail
      from ${s}inbox_deferred w
      where w.overdue and w.deadline_at < now() - ${milliseconds('$1')}
        and not exists (select 1 from ${s}findings f where f.event_key = w.event_key)
        and w.event_key not in (${featureSchemas.flatMap((each) => each.coveredWaitsSql?.(s) ?? []).join(' union all ')})`,
    values: (limits) => [String(limits.graceMs)],
  },
  dead_without_finding: {
    holds: 'a dead event is reported as a problem',
    sql: (s) => `select 'event:' || x.event_key as key, 'dead, not reported: ' || x.reason as detail
      from ${s}inbox_dead x
      where x.died_at < now() - ${milliseconds('$1')}
        and not exists (select 1 from ${s}findings f where f.event_key = x.event_key)`,
    values: (limits) => [String(limits.graceMs)],
  },
  waits_for_nothing: {
    holds: 'every waiting event has a condition that resumes it',
    sql: (
      s,
    ) => `select 'event:' || w.event_key as key, 'waits for ' || w.waits_for || ', and nothing wakes it' as detail
      from ${s}inbox_deferred w
      where not exists (select 1 from ${s}inbox_waits k where k.event_key = w.event_key)`,
  },
  wake_up_lost: {
    holds: 'no event waits for a condition that is already met',
    sql: (
      s,
    ) => `select 'event:' || w.event_key as key, 'its condition is already met: ' || w.waits_for as detail
      from ${s}inbox_deferred w
      where w.deferred_at < now() - ${milliseconds('$1')}
        and (exists (
          select 1 from ${s}inbox_waits k
          join ${s}orders o on o.order_id = k.name
          where k.event_key = w.event_key and k.source_id = 0 and k.kind = 'order'
            and o.updated_at > w.deferred_at and o.updated_at < now() - ${milliseconds('$1')})
        or exists (
          select 1 from ${s}inbox_waits k
          join ${s}customer_links l on l.source_id = k.source_id and l.customer_id = k.name
          where k.event_key = w.event_key and k.kind = 'customer'
            and l.subject is not null and l.linked_at < now() - ${milliseconds('$1')})
        or (exists (select 1 from ${s}inbox_waits k where k.event_key = w.event_key)
          and not exists (
            select 1 from ${s}inbox_waits k
            left join ${s}order_names n on n.source_id = k.source_id and n.kind = k.kind and n.name = k.name
            where k.event_key = w.event_key and (k.source_id = 0 or n.order_id is null))))`,
    values: (limits) => [String(limits.graceMs)],
  },
  finding_overdue: {
    holds: 'every open problem has an owner and is not past its due date',
    hasOwnAlarm: true,
    sql: (s) => `select f.finding_id::text as key,
        f.kind || case when btrim(f.owner) = '' then ' has no owner' else ' of ' || f.owner || ' was due ' || f.due_at end as detail
      from ${s}findings f
      where f.state in ('open', 'repairing') and ${isAlarmSql('f.kind')} and (f.due_at < now() or btrim(f.owner) = '')`,
  },
  waits_for_no_request: {
    holds: 'every event that waits for a fetch has one queued',
    sql: (
      s,
    ) => `select 'event:' || g.event_key as key, 'waits for response ' || g.wanted || ' about ' || g.kind || ' ' || g.object_id || ', but no fetch is queued' as detail
      from ${s}inbox_gathers g
      where g.waiting and not exists (
        select 1 from ${s}fetches f where f.order_id = g.order_id and f.source_id = g.source_id and f.kind = g.kind
          and f.object_id = g.object_id and f.wanted >= g.wanted)`,
  },
  request_without_finding: {
    holds: 'every overdue fetch is reported as a problem',
    hasOwnAlarm: true,
    sql: (
      s,
    ) => `select concat_ws('/', f.order_id, f.kind, f.object_id) as key, 'open since ' || f.asked_at || ', not reported' as detail
      from ${s}fetches f
      where f.asked_at < now() - ${milliseconds('$1')}
        and not exists (select 1 from ${s}findings x
          where x.order_id = f.order_id and x.kind = 'fetch_overdue' and x.state in ('open', 'repairing', 'dismissed'))`,
    values: (limits) => [String(limits.pendingMs)],
  },
  operation_overdue: {
    holds: 'no operation has been due or leased for too long',
    hasOwnAlarm: true,
    sql: (
      s,
    ) => `select o.operation_id::text as key, o.name || ' to ' || o.destination || ' is ' || o.state || ', due since ' ||
        coalesce(o.next_attempt_at, o.leased_until) as detail
      from ${s}outbox_operations o
      where (o.next_attempt_at < now() - $1::bigint * interval '1 millisecond'
          or (o.state = 'sending' and o.leased_until < now() - $1::bigint * interval '1 millisecond'))
        and not exists (select 1 from ${s}findings f
          where f.evidence ->> 'operation' = o.operation_id::text and f.state <> 'closed')`,
    values: (limits) => [String(limits.pendingMs)],
  },
  operation_unscheduled: {
    holds: 'every queued operation is scheduled',
    sql: (s) => `select o.operation_id::text as key, 'pending, but not scheduled' as detail
      from ${s}outbox_operations o where o.state = 'pending' and o.next_attempt_at is null`,
  },
  operation_without_finding: {
    holds: 'every operation that needs an operator is reported as a problem',
    sql: (
      s,
    ) => `select o.operation_id::text as key, o.name || ' to ' || o.destination || ' is ' || o.state || ', not reported' as detail
      from ${s}outbox_operations o
      where o.state in ('dead', 'uncertain') and o.next_attempt_at is null
        and not exists (select 1 from ${s}findings f
          where f.evidence ->> 'operation' = o.operation_id::text and f.state <> 'closed')`,
  },
  entitlement_end_untold: {
    holds: 'every expired entitlement is reported on time',
    sql: (
      s,
    ) => `select concat_ws('/', e.order_id, e.subject, e.entitlement) as key, 'ended at ' || e.valid_until || ', but was not reported' as detail
      from ${s}entitlements e
      join ${s}ledger_decisions d on d.decision_id = e.changed_by and d.decided_at < e.valid_until
      where e.active and e.valid_until < ${s}billing_time() - $1::bigint * interval '1 millisecond'
        -- what is remembered, and what a watcher has not come to yet
        and e.valid_until > ${s}billing_time() - interval '1 day'
        and e.valid_until > (select m.applied_at from ${s}migrations m where m.migration_id = 12)
        and not exists (select 1 from ${s}entitlement_ends x where x.valid_until = e.valid_until
          and x.order_id = e.order_id and x.subject = e.subject and x.entitlement = e.entitlement)`,
    values: (limits) => [String(limits.graceMs)],
  },
  entitlement_change_untold: {
    holds: 'no entitlement change notification is overdue',
    sql: (
      s,
    ) => `select 'change:' || c.change_id as key, c.subject || ' changed by ' || c.because || ' at ' || c.changed_at || ', but was not reported' as detail
      from ${s}entitlement_changes c where c.changed_at < now() - $1::bigint * interval '1 millisecond'`,
    values: (limits) => [String(limits.graceMs)],
  },
})
