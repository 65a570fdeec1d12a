/** P4: an entitlement is active exactly when its order grants it. */
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { promisedConstraints } from '../../base/postgres/schema/schema-checks.ts'
import { checksOf } from './checks-of.ts'

/** Whether the evidence of decision `d` names this as granted; what evidence can hold only changed is not compared. */
const namesGrant = `(jsonb_typeof(d.evidence -> 'granted') = 'array'
          and d.evidence -> 'granted' ? (t.subject || ' ' || t.entitlement))
        or position('\\' in t.subject || t.entitlement) > 0`

export const entitledChecks: readonly AuditCheck[] = checksOf('P4', {
  entitled_without_state: {
    holds: 'an entitlement is active only while its order is in a state that grants access',
    knownByFinding: true,
    sql: (s) => `select t.order_id, concat_ws('/', t.order_id, t.subject, t.entitlement) as key,
        'active while the order is ' || coalesce(o.state, 'missing') as detail
      from ${s}entitlements t
      left join ${s}orders o on o.order_id = t.order_id
      left join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
      where t.active and w.entitles is not true`,
  },
  entitled_without_decision: {
    holds: 'every active entitlement refers to the decision that granted it',
    knownByFinding: true,
    sql: (s) => `select t.order_id, concat_ws('/', t.order_id, t.subject, t.entitlement) as key,
        case when t.granted_by is null then 'granted by nothing'
          when d.decision_id is null then 'granted by decision ' || t.granted_by || ', which is missing'
          when d.order_id is distinct from t.order_id then 'granted by decision ' || t.granted_by || ' about another order'
          when d.entitles is not true then 'granted by decision ' || t.granted_by || ', which does not entitle'
          else 'granted by decision ' || t.granted_by || ', which granted something else' end as detail
      from ${s}entitlements t
      left join ${s}ledger_decisions d on d.decision_id = t.granted_by
      where t.active and (d.decision_id is null or d.order_id is distinct from t.order_id or d.entitles is not true
        or (${namesGrant}) is not true)`,
  },
  grant_missing: {
    holds: 'every granted entitlement exists, active or not',
    sql: (
      s,
    ) => `select 'decision:' || d.decision_id as key, 'granted ' || g.pair || ' of order ' || d.order_id || ', which is gone' as detail
      from ${s}ledger_decisions d
      cross join lateral jsonb_array_elements_text(
        case when jsonb_typeof(d.evidence -> 'granted') = 'array' then d.evidence -> 'granted' else '[]' end) as g(pair)
      where position('\\' in g.pair) = 0 and not exists (
        select 1 from ${s}entitlements t where t.order_id = d.order_id and t.subject || ' ' || t.entitlement = g.pair)`,
  },
  entitlement_withheld: {
    holds: 'every entitlement of an order that grants access is active, except in shadow mode',
    knownByFinding: true,
    sql: (s) => `select t.order_id, concat_ws('/', t.order_id, t.subject, t.entitlement) as key,
        'not active although the order is ' || o.state as detail
      from ${s}entitlements t
      join ${s}orders o on o.order_id = t.order_id
      join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
      where w.entitles and t.stated and not t.active
        and not exists (select from ${s}shadow_workflows h where h.workflow = o.workflow and h.ended_at is null)`,
  },
  entitlement_change_unexplained: {
    holds: 'the last change of every entitlement names a decision of its order',
    knownByFinding: true,
    sql: (s) => `select t.order_id, concat_ws('/', t.order_id, t.subject, t.entitlement) as key,
        'changed by decision ' || t.changed_by || case when d.decision_id is null then ', which is missing' else ' about another order' end as detail
      from ${s}entitlements t
      left join ${s}ledger_decisions d on d.decision_id = t.changed_by
      where d.decision_id is null or d.order_id is distinct from t.order_id`,
  },
  constraint_broken: {
    holds: 'the constraints that enforce this exist and are validated',
    sql: () => `select w.name as key, case when c.oid is null then 'missing' else 'not validated' end as detail
      from unnest($1::text[], $2::text[]) as w(relation, name)
      left join pg_namespace n on n.nspname = $3
      left join pg_class r on r.relnamespace = n.oid and r.relname = w.relation
      left join pg_constraint c on c.conrelid = r.oid and c.conname = w.name
      where c.oid is null or not c.convalidated`,
    values: (_, schemaName) => [
      promisedConstraints.map(([table]) => table),
      promisedConstraints.map(([, name]) => name),
      schemaName,
    ],
  },
  entitled_in_shadow: {
    holds: 'no order in shadow mode grants access',
    sql: (s) => `select concat_ws('/', t.order_id, t.subject, t.entitlement) as key,
        'active while workflow ' || o.workflow || ' is in shadow' as detail
      from ${s}entitlements t
      join ${s}orders o on o.order_id = t.order_id
      join ${s}shadow_workflows h on h.workflow = o.workflow and h.ended_at is null
      where t.active`,
  },
})
