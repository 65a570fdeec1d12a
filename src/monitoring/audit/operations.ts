/**
 * P6: an operation has one request, is called only after its commit, and is never repeated
 * in a way that its destination cannot deduplicate.
 */
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { phrases } from '../../base/core/stored-phrases.ts'
import { checksOf } from './checks-of.ts'

export const operationChecks: readonly AuditCheck[] = checksOf('P6', {
  operation_twice: {
    holds: 'operation ids are unique',
    onHeap: true,
    sql: (s) => `select operation_id::text as key, count(*) || ' rows' as detail
      from ${s}outbox_operations group by operation_id having count(*) > 1`,
  },
  called_before_commit: {
    holds: 'no call began before its operation was recorded',
    sql: (s) => `select a.operation_id || ' attempt ' || a.number as key,
        case when o.operation_id is null then 'of an operation that does not exist'
          else 'began ' || a.started_at || ', recorded ' || o.created_at end as detail
      from ${s}outbox_attempts a
      left join ${s}outbox_operations o on o.operation_id = a.operation_id
      where o.operation_id is null or a.started_at < o.created_at
      union all
      select 'attempt number ' || w.attempt_id, case when a.attempt_id is null then 'has a response, but was never recorded'
          else 'responded ' || w.answered_at || ', began ' || a.started_at end
      from ${s}outbox_answers w
      left join ${s}outbox_attempts a on a.attempt_id = w.attempt_id
      where a.attempt_id is null or w.answered_at < a.started_at`,
  },
  attempt_missing: {
    holds: 'every attempt was recorded before its call',
    sql: (s) => `select o.operation_id::text as key,
        o.attempts || ' attempts counted, ' || coalesce(a.attempts, 0) || ' recorded' as detail
      from ${s}outbox_operations o
      left join (select operation_id, count(*) as attempts from ${s}outbox_attempts group by operation_id) a
        on a.operation_id = o.operation_id
      where o.attempts <> coalesce(a.attempts, 0)`,
  },
  request_missing: {
    holds: 'every unfinished operation has its request',
    sql: (
      s,
    ) => `select o.operation_id::text as key, o.state || ', and its request is gone' as detail
      from ${s}outbox_operations o
      where o.state in ('pending', 'sending', 'uncertain', 'dead')
        and not exists (select 1 from ${s}outbox_requests r where r.operation_id = o.operation_id)`,
  },
  request_altered: {
    holds: 'stored requests match their hashes (sample: the newest, and the oldest unfinished)',
    sql: (
      s,
    ) => `select e.operation_id::text as key, 'the request has another hash than it was recorded with' as detail
      from (
        (select operation_id from ${s}outbox_operations order by sequence desc limit $1::integer)
        union (select operation_id from ${s}outbox_operations
          where state in ('pending', 'sending', 'uncertain', 'dead') order by sequence limit $1::integer)
      ) e
      where ${s}is_request_intact(e.operation_id) is false`,
    values: (limits) => [limits.bodies],
  },
  sent_without_answer: {
    holds: 'every sent operation was confirmed by a response, a lookup or an operator',
    sql: (s) => `select o.operation_id::text as key, 'sent without confirmation' as detail
      from ${s}outbox_operations o
      where o.state = 'sent' and not exists (select 1 from ${s}operator_acts p
          where p.target = 'operation:' || o.operation_id and p.act = 'outbox resolve' and p.details ->> 'as' = 'sent')
        and not exists (select 1 from ${s}outbox_attempts a
          join ${s}outbox_answers w on w.attempt_id = a.attempt_id and w.outcome in ('sent', 'present')
          where a.operation_id = o.operation_id)`,
  },
  action_unrecorded: {
    holds: 'every billing action has one audit entry with its actor and reason',
    sql: (
      s,
    ) => `select o.operation_id::text as key, o.name || ' has ' || a.entries || ' audit entries' as detail
      from ${s}outbox_operations o cross join lateral (
        select count(*) as entries from ${s}operator_acts p where p.target = 'order:' || o.order_id
          and p.act = 'billing ' || o.name and p.details ->> 'operation' = o.operation_id::text) a
      where o.destination like 'billing:%' and o.destination !~ ':(purchases|usage)$' and a.entries <> 1`,
  },
  called_past_window: {
    holds: 'no operation with an unknown outcome is retried after its idempotency key expired',
    sql: calledPastWindow,
  },
  new_key_without_proof: {
    holds: 'a new idempotency key is used only after proof that the previous call had no effect',
    sql: (
      s,
    ) => `select o.operation_id::text as key, 'has key ' || g.n || ' without proof about key ' || (g.n - 1) as detail
      from ${s}outbox_operations o
      cross join lateral generate_series(2, o.key_generation) as g(n)
      where o.key_generation > 1
        and not exists (select 1 from ${s}operator_acts p
          where p.target = 'operation:' || o.operation_id and p.details ->> 'key_generation' = g.n::text)
        and not exists (select 1 from ${s}outbox_attempts a
          join ${s}outbox_answers w on w.attempt_id = a.attempt_id and w.outcome = 'absent'
          where a.operation_id = o.operation_id and a.key_generation = g.n - 1)`,
  },
})

/**
 * Walks along the attempts of each operation. A window begins with the first call under a key; anew after
 * a lookup that proved absence, after a person said that nothing was done, and with a call past the window of which nothing
 * was unknown. What is wrong is a call past its window while nobody knew whether one before it was done.
 * What was decided just before a window ended is called just after it: that much the margin allows.
 */
function calledPastWindow(s: string): string {
  const slack = `interval '1 second'`
  const attempt = (operation: string, number: string): string => `
      select t.number, t.kind, t.key_generation, t.started_at, x.outcome, x.answered_at,
        (x.outcome = 'retry' and x.error like '${phrases.notCalled} %') is true as is_withheld
      from ${s}outbox_attempts t left join ${s}outbox_answers x on x.attempt_id = t.attempt_id
      where t.operation_id = ${operation} and t.number = ${number}`
  return `with recursive walk as (
      select o.operation_id, greatest(o.window_ms, d.window_ms) * interval '1 millisecond' as lasts, a.number, a.kind,
        a.key_generation, a.started_at, a.outcome, a.answered_at, false as is_unknown, false as is_wrong,
        case when a.kind = 'call' then a.started_at end as since
      from ${s}outbox_operations o
      left join ${s}outbox_destinations d on d.destination = o.destination
      cross join lateral (${attempt('o.operation_id', '1')}) a
      where o.promise = 'once' and o.attempts > 1
      union all
      select w.operation_id, w.lasts, a.number, a.kind, a.key_generation, a.started_at, a.outcome, a.answered_at,
        b.is_unknown, coalesce(b.is_unknown and a.kind = 'call' and not a.is_withheld and a.started_at >= b.since + w.lasts + ${slack}, false),
        case when a.kind <> 'call' then b.since
          when b.since is null or (not b.is_unknown and a.started_at >= b.since + w.lasts - ${slack}) then a.started_at
          else b.since end
      from walk w
      cross join lateral (${attempt('w.operation_id', 'w.number + 1')}) a
      cross join lateral (
        select coalesce(w.kind = 'lookup' and w.outcome = 'absent', false) or exists (
            select 1 from ${s}operator_acts p where p.target = 'operation:' || w.operation_id
              and (p.act = 'outbox resolve' or (p.act = 'outbox retry' and p.details ->> 'from' = 'dead'))
              and p.acted_at between w.started_at and a.started_at) as is_settled) p
      cross join lateral (
        select not p.is_settled and (w.is_unknown or (w.kind = 'call'
            and (w.outcome is null or w.outcome = 'uncertain' or w.answered_at > a.started_at))) as is_unknown,
          case when not p.is_settled and a.key_generation = w.key_generation then w.since end as since) b
    )
    select w.operation_id || ' attempt ' || w.number as key,
      'began ' || w.started_at || ', but the key expired at ' || (w.since + w.lasts) as detail
    from walk w where w.is_wrong`
}
