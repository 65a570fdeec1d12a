-- Reading the ledger, and noticing lost commits.

create or replace view /* schema */decisions as
select
  d.decision_id, d.event_key, s.provider, s.provider_account, s.environment, e.event_id, e.event_type,
  d.order_id, d.workflow, d.kind, d.final, d.from_state, d.to_state, d.entitles, d.reason, d.evidence,
  d.workflow_version, d.actor, d.attempts, d.supersedes, d.decided_at, d.xid
from /* schema */ledger_decisions d
left join /* schema */inbox_events e on e.event_key = d.event_key
left join /* schema */sources s on s.source_id = e.source_id;

create or replace view /* schema */payments as
select
  s.provider || ':' || s.provider_account || ':' || s.environment as source,
  s.provider, s.provider_account, s.environment,
  p.payment_id, p.order_id, p.amount, p.currency, p.applied, p.decision_id, p.recorded_at
from /* schema */ledger_payments p
join /* schema */sources s on s.source_id = p.source_id;

-- Locks the orders of a batch that nobody else holds, and reads them with all that hangs on them: rows of
-- five tables in columns that they share. One round trip, and still two readings: inside a function each
-- statement sees what was committed before it began, so that nothing is read from before the locks.
-- Of an operation: name, destination (other), effect type and reference (workflow, provider), state and receipt.
create or replace function /* schema */locked_orders(ids text[])
returns table (kind text, order_id text, name text, other text, source_id integer, amount bigint, currency text,
  active boolean, stated boolean, data jsonb, valid_until timestamptz, decision_id bigint, at timestamptz,
  workflow text, state text, provider text, provider_account text, version bigint)
language plpgsql volatile set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan rows 1000 as $$
#variable_conflict use_column
declare
  locked text[];
begin
  select array_agg(l.order_id) into locked from (
    select o.order_id from /* schema */orders o where o.order_id = any (ids) order by o.order_id
    for no key update skip locked) l;
  -- PostgreSQL starts every node of a plan, even if it finds no row.
  if locked is null then return; end if;
  return query
  select 'order', o.order_id, o.subject, null::text, o.source_id, o.expected_amount, o.currency,
    true, true, null::jsonb, null::timestamptz, null::bigint, null::timestamptz,
    o.workflow, o.state, s.provider, o.provider_account, o.version
  from /* schema */orders o left join /* schema */sources s on s.source_id = o.source_id
  where o.order_id = any (locked);
  return query
  select r.kind, r.order_id, r.name, r.other, r.source_id, r.amount, r.currency, r.active, r.stated, r.data,
    r.valid_until, r.decision_id, r.at, r.workflow, r.state, r.provider, null::text, null::bigint
  from (
    select 'payment' as kind, p.order_id, p.payment_id as name, null::text as other, p.source_id,
      p.amount, p.currency, p.applied as active, true as stated, null::jsonb as data,
      null::timestamptz as valid_until, p.recorded_at as at, p.decision_id,
      null::text as workflow, null::text as state, null::text as provider
    from /* schema */ledger_payments p where p.order_id = any (locked)
    union all
    select 'effect ' || f.effect_type, f.order_id, f.effect_reference, f.payment_id, null,
      f.amount, f.currency, true, true, f.data, null, null, f.decision_id, null, null, null
    from /* schema */fulfillment_effects f where f.order_id = any (locked)
    union all
    select 'entitlement', e.order_id, e.subject, e.entitlement, null,
      e.quantity, null, e.active, e.stated, null, e.valid_until, null, e.granted_by, null, null, null
    from /* schema */entitlements e where e.order_id = any (locked)
    union all
    select 'operation', b.order_id, b.name, b.destination, null,
      null, null, true, true, b.receipt, null, b.created_at, b.decision_id,
      b.effect_type, b.state, b.effect_reference
    from /* schema */outbox_operations b where b.order_id = any (locked) and b.effect_type is not null) r
  order by r.at, r.decision_id, r.kind, r.name, r.other;
end $$;

-- Numbers that were told to somebody are not given again, though this database does not know that it gave them: leases and
-- attempts of calls that are still under way, and the order in which subscribers read what changed. They go on far
-- behind whatever was lost. A role that may call this can take numbers away, and bring none back.
create or replace function /* schema */skip_told_numbers() returns void
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  far constant bigint := 1000000000000;
begin
  perform /* schema */raise_sequences();
  perform setval('/* schema */outbox_lease_seq', nextval('/* schema */outbox_lease_seq') + far);
  perform setval('/* schema */outbox_attempts_attempt_id_seq', nextval('/* schema */outbox_attempts_attempt_id_seq') + far);
  perform setval('/* schema */entitlement_telling_seq', nextval('/* schema */entitlement_telling_seq') + far);
end $$;

-- What tells this database from its copies. Another server has another identifier, and a promotion or a point-in-time
-- recovery begins a timeline. `storage` covers the rest: a restored dump has new tables, a copy of a template is a new
-- database, and Neon restores into a new branch. A restart and VACUUM FULL change none of these.
create or replace function /* schema */database_identity(out system_identifier text, out timeline bigint, out storage text)
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
begin
  storage := concat_ws('/', (select oid from pg_database where datname = current_database()),
    '/* schema */installation'::regclass::oid, nullif(current_setting('neon.timeline_id', true), ''));
  select c.system_identifier::text, ('x' || lpad(substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), 16, '0'))::bit(64)::bigint
  into system_identifier, timeline from pg_control_system() c;
-- A standby and some hosted servers refuse the second query.
exception when syntax_error_or_access_rule_violation or feature_not_supported or object_not_in_prerequisite_state then
  return;
end $$;

-- False if the database may have been restored without that being recorded: a process's counter is below the value
-- that it has confirmed, or a known part of the identity is not that of the newest incarnation. It has its caller's
-- privileges, so that it never sees a change that the caller's full check (src/engine/maintenance/fence.ts) could not record.
create or replace function /* schema */is_known_database(mark uuid, confirmed bigint) returns boolean
language plpgsql volatile set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return (confirmed = 0 or exists (select from /* schema */fence_marks where mark_id = mark and beat >= confirmed))
    and not exists (select from /* schema */incarnations i, /* schema */database_identity() d
      where (i.system_identifier, i.timeline, i.storage) <> (d.system_identifier, d.timeline, d.storage)
        and not exists (select from /* schema */incarnations n where n.follows = i.incarnation_id));
end $$;

-- Fails a transaction whose condition is false, for a write that nobody waits for.
create or replace function /* schema */require_same_row(is_same boolean) returns setof boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if is_same is not true then
    raise exception 'another hook changed the row of the order, so it is decided again' using errcode = '40001';
  end if;
end $$;

-- Undoes the reopening of a finding that differs only in its wording. That is what selects its advice, which a worker of
-- 0.12.0 compares too, and the sentence about an error. A dead event is the same problem whatever it died of.
create or replace function /* schema */keep_dismissal() returns trigger language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare
  uncompared constant text[] := case
    when new.kind = 'dead_event' then '{fix,cause_code,reason}'
    when new.kind = 'endpoint_unfit' and old.dismissed_evidence ? 'cause_code' and new.evidence ? 'cause_code' then '{problem}'
    else '{fix,cause_code,cause_detail}' end;
begin
  if old.dismissed_until > now() and old.dismissed_evidence - uncompared = new.evidence - uncompared then
    new.state := old.state;
    new.due_at := old.due_at;
    new.escalations := old.escalations;
    new.closed_at := old.closed_at;
    new.closed_because := old.closed_because;
  end if;
  return new;
end $$;
