/** P2: no effect happens twice. P3: what belongs together was committed together. */
import type { AuditCheck } from '../../library/calls/audit-check.ts'
import { schemaGuards } from '../registry/guards.ts'
import { checksOf, type Check } from './checks-of.ts'

function twice(holds: string, table: string, key: readonly string[], where = ''): Check {
  return {
    holds,
    onHeap: true,
    sql: (s) => `select concat_ws('/', ${key.join(', ')}) as key, count(*) || ' rows' as detail
      from ${s}${table} ${where} group by ${key.join(', ')} having count(*) > 1`,
  }
}

/** Kinds of decisions that change something, and so may stand behind an effect. */
const changing = `('fulfilled', 'moved', 'reversed', 'adopted', 'repaired', 'redecided', 'opened')`

export const onceChecks: readonly AuditCheck[] = checksOf('P2', {
  effect_twice: twice('no effect is recorded twice', 'fulfillment_effects', [
    'order_id',
    'effect_type',
    'effect_reference',
  ]),
  payment_twice: twice('a payment is recorded for one order, once', 'ledger_payments', [
    'source_id',
    'payment_id',
  ]),
  decided_twice: twice(
    'an event has one final decision',
    'ledger_decisions',
    ['event_key'],
    'where final and event_key is not null',
  ),
  order_twice: twice('order ids are unique', 'orders', ['order_id']),
  name_twice: twice('each provider id belongs to one order', 'order_names', [
    'source_id',
    'kind',
    'name',
  ]),
  unique_index_broken: {
    holds: 'the unique indexes that enforce this exist, are valid and compare bytes',
    sql: () => `select w.name as key,
        case when c.oid is null then 'missing'
          when not (i.indisunique and i.indisvalid and i.indisready and i.indimmediate) then 'not unique, not valid or not ready'
          else 'another collation than "C"' end as detail
      from unnest($1::text[]) as w(name)
      left join pg_namespace n on n.nspname = $2
      left join pg_class c on c.relnamespace = n.oid and c.relname = w.name
      left join pg_index i on i.indexrelid = c.oid
      where i.indexrelid is null or not (i.indisunique and i.indisvalid and i.indisready and i.indimmediate)
        or exists (select 1 from unnest(i.indcollation) as o(oid) where o.oid <> 0 and o.oid <> 'pg_catalog."C"'::regcollation)`,
    values: (_, schemaName) => [schemaGuards.indexes.map(([, , index]) => index), schemaName],
  },
})

export const commitChecks: readonly AuditCheck[] = checksOf('P3', {
  effect_without_decision: {
    holds: 'every effect was committed with the decision that created it',
    sql: (s) => `select concat_ws('/', e.order_id, e.effect_type, e.effect_reference) as key,
        case when d.decision_id is null then 'its decision ' || e.decision_id || ' is missing'
          when d.order_id is distinct from e.order_id then 'its decision ' || e.decision_id || ' is about another order'
          when d.xid <> e.xid then 'committed apart from its decision ' || e.decision_id
          else 'its decision ' || e.decision_id || ' (' || d.kind || ') makes no effects' end as detail
      from ${s}fulfillment_effects e
      left join ${s}ledger_decisions d on d.decision_id = e.decision_id
      where d.decision_id is null or d.order_id is distinct from e.order_id or d.xid <> e.xid or d.kind not in ${changing}`,
  },
  decision_without_effect: {
    holds: 'every effect that a decision created exists',
    sql: (s) => `select 'decision:' || d.decision_id as key,
        jsonb_array_length(d.evidence -> 'effects') || ' effects decided, ' || coalesce(e.effects, 0) || ' recorded' as detail
      from ${s}ledger_decisions d
      left join (select decision_id, count(*) as effects from ${s}fulfillment_effects group by decision_id) e
        on e.decision_id = d.decision_id
      where d.kind in ${changing} and jsonb_typeof(d.evidence -> 'effects') = 'array'
        and jsonb_array_length(d.evidence -> 'effects') <> coalesce(e.effects, 0)`,
  },
  payment_without_decision: {
    holds:
      'every payment has a decision on its order, and every accepted payment one that changed the order',
    sql: (s) => `select p.source_id || '/' || p.payment_id as key,
        case when d.decision_id is null then 'its decision ' || p.decision_id || ' is missing'
          when d.order_id is distinct from p.order_id then 'its decision ' || p.decision_id || ' is about another order'
          when d.kind in ${changing} then 'applied by decision ' || p.decision_id || ', which names another payment'
          else 'applied by a decision of kind ' || d.kind end as detail
      from ${s}ledger_payments p
      left join ${s}ledger_decisions d on d.decision_id = p.decision_id
      where d.decision_id is null or d.order_id is distinct from p.order_id or (p.applied and d.kind not in ${changing})
        or (p.applied and d.kind in ('fulfilled', 'moved', 'reversed')
          and position('\\' in p.payment_id) = 0 and d.evidence ->> 'payment' is distinct from p.payment_id)`,
  },
  order_missing: {
    holds: 'every ledger row belongs to an existing order',
    sql: (
      s,
    ) => `select distinct m.order_id as key, m.what || ' of an order that does not exist' as detail
      from (
        select order_id, 'an effect' as what from ${s}fulfillment_effects
        union all select order_id, 'a payment' from ${s}ledger_payments
        union all select order_id, 'an entitlement' from ${s}entitlements
        union all select order_id, 'a name' from ${s}order_names where order_id is not null
      ) m
      where not exists (select 1 from ${s}orders o where o.order_id = m.order_id)`,
  },
  finished_and_unfinished: {
    holds: 'no event with a final decision is waiting, dead, ignored or retrying',
    sql: (
      s,
    ) => `select 'event:' || f.event_key as key, 'has a final decision and is still ' || f.state as detail
      from (
        select event_key, 'deferred' as state from ${s}inbox_deferred
        union all select event_key, 'dead' from ${s}inbox_dead
        union all select event_key, 'ignored' from ${s}inbox_ignored
        union all select event_key, 'queued for retry' from ${s}inbox_delayed
        union all select event_key, 'isolated after a worker crash' from ${s}inbox_suspects
        union all select event_key, 'waiting for a fetch' from ${s}inbox_gathers where waiting
      ) f
      where exists (select 1 from ${s}ledger_decisions d where d.event_key = f.event_key and d.final)`,
  },
  operation_without_decision: {
    holds: 'every operation was committed with its effect and decision',
    sql: (s) => `select o.operation_id::text as key,
        case when d.decision_id is null then 'its decision is missing'
          when d.order_id is distinct from o.order_id then 'its decision ' || o.decision_id || ' is about another order'
          when d.xid <> o.xid then 'committed apart from its decision ' || o.decision_id
          when e.order_id is null then 'its decision ' || o.decision_id || ' made no such effect'
          else 'its decision ' || o.decision_id || ' does not name it' end as detail
      from ${s}outbox_operations o
      left join ${s}ledger_decisions d on d.decision_id = o.decision_id
      left join ${s}fulfillment_effects e on e.order_id = o.order_id and e.effect_type = o.effect_type
        and e.effect_reference = o.effect_reference and e.decision_id = o.decision_id
      where o.effect_type is not null and (d.decision_id is null or d.order_id is distinct from o.order_id or d.xid <> o.xid
        or e.order_id is null or (d.evidence -> 'operations' ? o.operation_id::text) is not true)`,
  },
  decision_without_operation: {
    holds: 'every operation that a decision created exists',
    sql: (s) => `select 'decision:' || d.decision_id as key, 'names operation ' || n.id ||
        case when o.operation_id is null then ', which does not exist'
          when o.decision_id is distinct from d.decision_id then ', which another decision made'
          else ', which is of another order' end as detail
      from ${s}ledger_decisions d
      cross join lateral jsonb_array_elements_text(
        case when jsonb_typeof(d.evidence -> 'operations') = 'array' then d.evidence -> 'operations' else '[]' end) as n(id)
      left join ${s}outbox_operations o on o.operation_id::text = n.id
      where o.operation_id is null or o.decision_id is distinct from d.decision_id or o.order_id is distinct from d.order_id`,
  },
})
