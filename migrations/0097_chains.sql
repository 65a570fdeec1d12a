-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The next ready events, for the chains of a worker. It locks nothing, so `take_event` decides whether a row still
-- counts. As in `open_batch`, only an unfinished event has its body.
create or replace function /* schema */peek_events(after_key bigint, most integer)
returns table (event_key text, version text, source_id text, event_id text, event_type text, via text, received_ms text,
  occurred_ms text, body text)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan rows 32 as $$
#variable_conflict use_column
begin
  return query
  select k.event_key::text, k.xmin::text, e.source_id::text, e.event_id, e.event_type, e.via,
    floor(extract(epoch from e.received_at) * 1000)::bigint::text,
    floor(extract(epoch from e.occurred_at) * 1000)::bigint::text,
    case when not exists (select from /* schema */ledger_decisions d where d.event_key = k.event_key and d.final offset 0) then (
      select encode(p.body, 'hex') from /* schema */payloads p
      where p.event_key = k.event_key and p.received_on = k.received_on and octet_length(p.body) <= 16384) end
  from (select r.event_key, r.received_on, r.xmin from /* schema */inbox_ready r where r.event_key > after_key order by 1 limit most) k,
    lateral (select * from /* schema */inbox_events i where i.event_key = k.event_key offset 0) e
  order by k.event_key;
end $$;
revoke execute on function /* schema */peek_events from public;

-- The claim of a chain. It locks the first free event of those `offered`, which the committed marker lists, and lets the
-- marker list those for the next transaction. A crash undoes that, so the marker then lists the event that was running.
create or replace function /* schema */take_event(batch uuid, offered bigint[], listed bigint[])
returns table (event_key text, version text, received_on text, attempts text, deadline_ms text, waits_for text, overdue text,
  finished text, decision_id text)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan rows 1 as $$
#variable_conflict use_column
begin
  -- The marker is unlocked for a moment between two transactions. The later start keeps the sweep from taking it then.
  update /* schema */inbox_batches set event_keys = listed, started_at = clock_timestamp() + interval '750 milliseconds'
  where batch_id = batch;
  if not found then return; end if;
  -- One statement may lock and read, because a worker that finishes an event also deletes its row.
  -- The keys are sorted. One range costs less than a descent of the index for each key.
  return query
  select k.event_key::text, k.version::text, k.received_on::text, k.attempts::text,
    floor(extract(epoch from k.deadline_at) * 1000)::text, k.waits_for, k.overdue::text,
    exists (select from /* schema */ledger_decisions d where d.event_key = k.event_key and d.final offset 0)::text,
    nextval('/* schema */ledger_decisions_decision_id_seq'::regclass)::text
  from (select r.*, r.xmin as version from /* schema */inbox_ready r
    where event_key between offered[1] and offered[cardinality(offered)] and array_position(offered, event_key) > 0
    order by event_key limit 1 for update skip locked) k;
end $$;
revoke execute on function /* schema */take_event from public;

-- The whole write of an event that only a handler has wanted. It has its caller's privileges.
create or replace function /* schema */finish_event(key bigint, decision bigint, why text, tries smallint, worker text) returns void
language plpgsql volatile set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
begin
  with taken as (delete from /* schema */inbox_ready where event_key = key returning 1)
  insert into /* schema */ledger_decisions (decision_id, event_key, kind, final, reason, attempts, actor)
  select decision, key, 'handled', true, why, tries, worker from taken;
  if not found then
    raise exception 'the event is no longer ready' using errcode = '40001';
  end if;
end $$;
revoke execute on function /* schema */finish_event from public;

-- What `wakeParts` (src/inbox/wake-parts.ts) does, for a lone event. Usually no event waits, and PostgreSQL starts
-- every node of a plan even then. It has its caller's privileges.
create or replace function /* schema */wake_events(kinds text[], source_ids integer[], names text[]) returns void
language plpgsql volatile set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  keys bigint[];
  woken bigint;
begin
  -- An event whose deadline passes at this moment is neither deferred nor ignored in the first snapshot.
  for try in 1 .. 2 loop
    keys := array(select w.event_key from unnest(kinds, source_ids, names) k(kind, source_id, name), lateral (
      select event_key from /* schema */inbox_waits w where w.kind = k.kind and w.source_id = k.source_id and w.name = k.name offset 0) w);
    exit when cardinality(keys) = 0;
    with deferred as (
      delete from /* schema */inbox_deferred where event_key = any (array(
        select event_key from /* schema */inbox_deferred where event_key = any (keys) order by 1 for update))
      returning event_key, received_on, attempts, deadline_at, waits_for, overdue),
    ignored as (
      delete from /* schema */inbox_ignored where event_key = any (array(
        select event_key from /* schema */inbox_ignored where event_key = any (keys) order by 1 for update))
      returning event_key, received_on),
    moved as (select * from deferred union all select event_key, received_on, 0::smallint, null, null, false from ignored),
    waits as (delete from /* schema */inbox_waits where event_key = any (array(select event_key from moved)))
    insert into /* schema */inbox_ready (event_key, received_on, attempts, deadline_at, waits_for, overdue, priority)
    select w.*, (select e.priority from /* schema */inbox_events e where e.event_key = w.event_key) from moved w
    order by event_key on conflict (event_key) do nothing;
    get diagnostics woken = row_count;
    exit when woken >= (select count(distinct key) from unnest(keys) key);
  end loop;
end $$;
revoke execute on function /* schema */wake_events from public;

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

-- End of the generated section.
