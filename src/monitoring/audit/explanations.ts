/** P8: every change has a recorded reason, and records are only ever added. */
import { isSettledSql } from '../../base/core/finding-states.ts'
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { schemaGuards } from '../registry/guards.ts'
import { checksOf } from './checks-of.ts'

/**
 * Decisions of one order have no total order by id (ids are given out before locks are taken), so the
 * moves are read as edges of a walk: every state is entered as often as it is left, but for the walk's
 * two ends, and it ends where the order is. Opening an order names a state and moves nothing.
 *
 * Most orders pass by one sum: entered less left, in hashes, is where it is less where it began. Only
 * the rest is counted state by state.
 */
function unexplainedOrders(s: string): string {
  const hash = (state: string): string => `hashtext(${state})::bigint`
  return `with moves as not materialized (
      select order_id, from_state, to_state from ${s}ledger_decisions where order_id is not null and to_state is not null
    ), travelled as (
      select order_id, min(coalesce(from_state, to_state)) as low, max(coalesce(from_state, to_state)) as high,
        sum(case when from_state is null then 0 else ${hash('to_state')} - ${hash('from_state')} end) as way
      from moves group by order_id
    ), looked_at as materialized (
      select o.order_id, o.state from travelled t join ${s}orders o on o.order_id = t.order_id
      where t.way not in (${hash('o.state')} - ${hash('t.low')}, ${hash('o.state')} - ${hash('t.high')})
    ), balances as (
      select l.order_id, l.state as present, v.state, sum(v.step) as balance
      from looked_at l
      join moves m on m.order_id = l.order_id
      cross join lateral (
        values (m.from_state, -1), (m.to_state, case when m.from_state is null then 0 else 1 end)) as v(state, step)
      where v.state is not null
      group by l.order_id, l.state, v.state
    ), walks as (
      select order_id, present, sum(abs(balance)) as loose, bool_or(state = present) as passes,
        coalesce(sum(balance) filter (where state = present), 0) as arrives
      from balances group by order_id, present
    )
    select order_id, order_id as key, 'is ' || present || ', which its decisions do not lead to' as detail
    from walks where not passes or not (loose = 0 or (loose = 2 and arrives = 1))
    union all
    select o.order_id, o.order_id, 'is ' || o.state || ', with no decision'
    from ${s}orders o
    where not exists (select 1 from ${s}ledger_decisions d where d.order_id = o.order_id)`
}

export const explainedChecks: readonly AuditCheck[] = checksOf('P8', {
  decision_without_reason: {
    holds: 'every decision has a reason, an actor and a workflow version',
    sql: (s) => `select 'decision:' || decision_id as key,
        case when btrim(reason) = '' then 'no reason' when btrim(actor) = '' then 'no actor' else 'no workflow version' end as detail
      from ${s}ledger_decisions
      where btrim(reason) = '' or btrim(actor) = ''
        or (workflow is not null and event_key is not null and coalesce(btrim(workflow_version), '') = '')`,
  },
  order_unexplained: {
    holds: 'the transitions recorded for an order lead, without a gap, to the state that it is in',
    knownByFinding: true,
    sql: unexplainedOrders,
  },
  state_unexplained: {
    holds: 'every ignored, dead or waiting event has a decision with the reason',
    sql: (
      s,
    ) => `select 'event:' || n.event_key as key, n.kind || ' without a matching decision' as detail
      from (
        select event_key, 'ignored' as kind from ${s}inbox_ignored
        union all select event_key, 'dead' from ${s}inbox_dead
        union all select event_key, 'deferred' from ${s}inbox_deferred
      ) n
      where not exists (select 1 from ${s}ledger_decisions d
        where d.event_key = n.event_key and not d.final and d.kind = n.kind)`,
  },
  append_only_disabled: {
    holds: 'decisions, effects, evidence, audit entries and repairs are append-only',
    sql: () => `select w.relation as key, 'the trigger that refuses changes is missing or disabled' as detail
      from unnest($1::text[]) as w(relation)
      left join pg_namespace n on n.nspname = $2
      left join pg_class r on r.relnamespace = n.oid and r.relname = w.relation
      left join pg_trigger t on t.tgrelid = r.oid and t.tgname = w.relation || '_append_only'
      where t.oid is null or t.tgenabled not in ('O', 'A')
      union all
      select r.relname || ' ' || coalesce(g.rolname, 'public'), 'may ' || lower(a.privilege_type) || ' rows'
      from pg_class r
      join pg_namespace n on n.oid = r.relnamespace and n.nspname = $2
      cross join lateral aclexplode(r.relacl) a
      left join pg_roles g on g.oid = a.grantee
      where r.relname = any ($1::text[]) and a.privilege_type in ('UPDATE', 'DELETE', 'TRUNCATE') and a.grantee <> r.relowner
        and not $3::boolean`,
    // Many apps grant their role everything. The triggers still refuse its changes, so that is no reason for an alarm.
    values: ({ isScheduled = false }, schemaName) => [
      [...schemaGuards.appendOnly, 'repairs', 'evidence'],
      schemaName,
      isScheduled,
    ],
  },
  decision_without_evidence: {
    holds: 'every decision based on a fetch names a recorded response by its hash',
    sql: (
      s,
    ) => `select 'decision:' || d.decision_id as key, 'was made from evidence ' || coalesce(d.evidence #>> '{fetch,evidence}', '(none)') || ', which has no matching record' as detail
      from ${s}ledger_decisions d
      where d.evidence ? 'fetch' and not exists (
        select 1 from ${s}evidence e where e.evidence_id::text = d.evidence #>> '{fetch,evidence}'
          and e.number::text = d.evidence #>> '{fetch,number}' and encode(e.body_sha256, 'hex') = d.evidence #>> '{fetch,sha256}'
          and e.order_id = d.order_id)`,
  },
  look_unexplained: {
    holds: 'every applied response is named by its decision or a later one',
    sql: (
      s,
    ) => `select concat_ws('/', l.order_id, l.kind, l.object_id) as key, 'response ' || l.applied || ' was applied, but no decision names it' as detail
      from ${s}looked_at l
      where l.applied > 0 and not exists (
        select 1 from ${s}ledger_decisions d where d.decision_id = l.applied_by and d.order_id = l.order_id and d.evidence ? 'fetch')`,
  },
  evidence_altered: {
    holds: 'the newest stored responses match their hashes',
    sql: (
      s,
    ) => `select 'evidence:' || e.evidence_id as key, 'does not match its recorded hash or length' as detail
      from (select evidence_id from ${s}evidence order by evidence_id desc limit $1::integer) e
      where ${s}is_evidence_intact(e.evidence_id) is false`,
    values: (limits) => [limits.bodies],
  },
  grant_unrecorded: {
    holds: 'every manual grant, ended grant and import has an actor and a reason',
    sql: (s) => `select 'decision:' || d.decision_id as key,
        d.kind || ' order ' || d.order_id || ' by ' || d.actor || ', with no audit entry' as detail
      from ${s}ledger_decisions d
      where d.event_key is null and (
        (d.kind = 'adopted' and not exists (
          select from ${s}operator_acts a
          where a.act in ('adopt', 'shadow end') and a.actor = d.actor and a.reason = d.reason))
        or (d.workflow = 'grant' and d.kind in ('opened', 'moved') and not exists (
          select from ${s}operator_acts a
          where a.target = 'order:' || d.order_id and a.act = case d.kind when 'opened' then 'grant' else 'grant end' end
            and a.actor = d.actor and a.reason = d.reason)))`,
  },
  redecision_unrecorded: {
    holds: 'every re-evaluation names the decision it replaces and has an audit entry',
    sql: (s) => `select 'decision:' || d.decision_id as key,
        case when d.supersedes is null then 'supersedes nothing'
          when o.decision_id is null then 'supersedes decision ' || d.supersedes || ', which is missing'
          when o.kind not in ('skipped', 'contradicted', 'redecided') then 'supersedes decision ' || d.supersedes || ', which was ' || o.kind
          else 'no audit entry by ' || d.actor end as detail
      from ${s}ledger_decisions d left join ${s}ledger_decisions o on o.decision_id = d.supersedes
      where d.kind = 'redecided' and (o.decision_id is null or o.kind not in ('skipped', 'contradicted', 'redecided')
        or not exists (select 1 from ${s}operator_acts p
          where p.act = 'redecide' and p.actor = d.actor and p.reason = d.reason and p.acted_at = d.decided_at
            and p.details ->> 'decision' = d.decision_id::text))`,
  },
  operation_end_unexplained: {
    holds: 'every canceled operation has a decision, and every discarded one an audit entry',
    sql: (s) => `select o.operation_id::text as key,
        case o.state when 'canceled' then 'canceled without a decision' else 'discarded without an audit entry' end as detail
      from ${s}outbox_operations o
      where (o.state = 'canceled' and not exists (select 1 from ${s}ledger_decisions d
          where d.order_id = o.order_id and d.kind = 'canceled' and d.evidence ->> 'operation' = o.operation_id::text))
        or (o.state = 'discarded' and not exists (select 1 from ${s}operator_acts p
          where p.target = 'operation:' || o.operation_id and p.act = 'outbox discard'))`,
  },
  link_unexplained: {
    holds: 'every customer link has an audit entry for its subject',
    sql: (
      s,
    ) => `select 'customer:' || l.customer_id as key, 'linked with ' || l.subject || ', with no audit entry' as detail
      from ${s}customer_links l
      where l.subject is not null and not exists (
        select 1 from ${s}operator_acts a where a.act_id = l.act_id and a.act = 'customer link'
          and a.target = 'customer:' || l.customer_id and a.details ->> 'subject' = l.subject)`,
  },
  merge_unexplained: {
    holds: 'every merge has an audit entry and leads to an unmerged subject',
    sql: (s) => `select 'subject:' || m.from_subject as key,
        case when a.act_id is null then 'merged into ' || m.into_subject || ', with no audit entry'
          else 'merged into ' || m.into_subject || ', which was merged itself' end as detail
      from ${s}subject_merges m
      left join ${s}operator_acts a on a.act_id = m.act_id and a.act = 'subject merge' and a.target = 'subject:' || m.from_subject
      where a.act_id is null or exists (select 1 from ${s}subject_merges n where n.from_subject = m.into_subject)`,
  },
  repair_unrecorded: {
    holds:
      'every repairing decision was committed with the record of its repair, by the same actor',
    sql: (s) => `select 'decision:' || d.decision_id as key,
        case when r.repair_id is null then 'has no repair record'
          when r.xid <> d.xid then 'committed apart from repair ' || r.repair_id
          when r.actor <> d.actor then 'by ' || d.actor || ', its repair ' || r.repair_id || ' by ' || r.actor
          else 'about another order than repair ' || r.repair_id end as detail
      from ${s}ledger_decisions d left join ${s}repairs r on r.decision_id = d.decision_id
      where d.kind = 'repaired' and (r.repair_id is null or r.xid <> d.xid or r.actor <> d.actor
        or r.order_id is distinct from d.order_id)`,
  },
  repair_unexplained: {
    holds: 'every repair has a reason, an actor, a decision and an audit entry',
    sql: (s) => `select r.repair_id::text as key,
        case when btrim(r.reason) = '' or btrim(r.actor) = '' then 'no reason, or no actor'
          when r.decision_id is not null and d.decision_id is null then 'its decision ' || r.decision_id || ' is missing'
          when d.kind <> 'repaired' then 'its decision ' || r.decision_id || ' is ' || d.kind
          else 'no audit entry by ' || r.actor end as detail
      from ${s}repairs r left join ${s}ledger_decisions d on d.decision_id = r.decision_id
      where btrim(r.reason) = '' or btrim(r.actor) = '' or (r.decision_id is not null and d.decision_id is null)
        or d.kind <> 'repaired'
        or not exists (select 1 from ${s}operator_acts p
          where p.target = 'finding:' || r.finding_id and p.actor = r.actor and p.acted_at = r.applied_at)`,
  },
  repair_closed_unverified: {
    holds: 'a repaired problem closes only after it is verified',
    sql: (
      s,
    ) => `select r.repair_id::text as key, 'its problem ' || r.finding_id || ' closed at ' || f.closed_at ||
        ', but the repair was not verified' as detail
      from ${s}repairs r join ${s}findings f on f.finding_id = r.finding_id
      where r.verified_at is null and f.state = 'closed' and f.closed_at > r.applied_at
        and f.closed_at < now() - $1::bigint * interval '1 millisecond'`,
    values: (limits) => [String(limits.graceMs)],
  },
  // `billing sync --keep-terms` records one entry for all the problems that it dismisses. So does a sale's reminder,
  // whose problems all get its date.
  dismissal_unexplained: {
    holds: 'every dismissed problem has an audit entry and an end date',
    sql: (
      s,
    ) => `select f.finding_id::text as key, f.kind || ' dismissed without an audit entry' as detail
      from ${s}findings f
      where f.state = 'dismissed' and not exists (select 1 from ${s}operator_acts p
        where p.target = 'finding:' || f.finding_id and btrim(p.reason) <> '')
        and (not ${isSettledSql('f')} and to_char(f.dismissed_until at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') in (
          select details ->> 'until' from ${s}operator_acts where act = 'findings dismiss')) is not true
        and not (f.kind in ('entitlement_missing', 'credit_missing')
          and exists (select from ${s}operator_acts p where p.target = 'billing:catalogue' and p.details ? 'kept_terms'))`,
  },
})
