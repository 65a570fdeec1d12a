-- Claiming and reading stored events.

-- One row for each stored event, with its state. An event that waits for a fetch is pending, because it needs no person.
create or replace view /* schema */webhook_inbox as
select
  e.event_key, s.provider, s.provider_account, s.environment, e.event_id, e.event_type, e.via,
  e.received_at, e.occurred_at, e.body_sha256,
  case
    when f.decision_id is not null then 'processed'
    when r.event_key is not null or y.event_key is not null or u.event_key is not null or g.event_key is not null then 'pending'
    when w.event_key is not null then 'deferred'
    when x.event_key is not null then 'dead'
    when i.event_key is not null then 'ignored'
    else 'pending'
  end as state,
  coalesce(f.attempts, r.attempts, y.attempts, u.attempts, g.attempts, w.attempts, x.attempts, 0)::integer as attempts,
  (select count(*) from /* schema */deliveries d where d.source_id = e.source_id and d.event_id = e.event_id) as deliveries,
  coalesce(y.last_error, x.reason, q.last_error) as last_error,
  case
    when f.decision_id is not null then f.order_id
    else coalesce(g.order_id, (select d.order_id from /* schema */ledger_decisions d where d.event_key = e.event_key and not d.final
          order by d.decision_id desc limit 1))
  end as order_id,
  f.decision_id,
  (case when g.event_key is null then w.waits_for
    when g.kind = 'event' then 'what is gathered for it'
    else 'the answer about ' || g.kind || ' ' || g.object_id end) collate "default" as waits_for,
  w.deadline_at, coalesce(y.due_at, q.due_at) as next_attempt_at
from /* schema */inbox_events e
join /* schema */sources s on s.source_id = e.source_id
left join /* schema */ledger_decisions f on f.event_key = e.event_key and f.final
left join /* schema */inbox_ready r on r.event_key = e.event_key
left join /* schema */inbox_delayed y on y.event_key = e.event_key
left join /* schema */inbox_suspects u on u.event_key = e.event_key
left join /* schema */inbox_deferred w on w.event_key = e.event_key
left join /* schema */inbox_dead x on x.event_key = e.event_key
left join /* schema */inbox_ignored i on i.event_key = e.event_key
left join /* schema */inbox_gathers g on g.event_key = e.event_key and g.waiting
left join /* schema */fetches q on q.order_id = g.order_id and q.source_id = g.source_id and q.kind = g.kind
  and q.object_id = g.object_id;

-- The only change is the new column in the rows of suspects.
create or replace function /* schema */open_batch(batch uuid)
returns table (event_key text, received_on text, attempts text, deadline_ms text, waits_for text, overdue text,
  source_id text, event_id text, event_type text, via text, received_ms text, occurred_ms text, finished text,
  decision_id text, body text)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan rows 500 as $$
#variable_conflict use_column
declare
  keys bigint[];
  suspects boolean;
  locked /* schema */inbox_ready[];
  first_day date;
  last_day date;
begin
  delete from /* schema */inbox_batches where batch_id = batch returning event_keys, alone into keys, suspects;
  if not found then
    return;
  elsif suspects then
    select array_agg(l::/* schema */inbox_ready), min(l.received_on), max(l.received_on) into locked, first_day, last_day
    from (select event_key, received_on, attempts, deadline_at, waits_for, overdue, null::smallint from /* schema */inbox_suspects
      where event_key = any (keys) order by event_key for update skip locked) l;
  else
    select array_agg(l::/* schema */inbox_ready), min(l.received_on), max(l.received_on) into locked, first_day, last_day
    from (select * from /* schema */inbox_ready where event_key = any (keys) order by event_key for update skip locked) l;
  end if;
  return query
  select k.event_key::text, k.received_on::text, k.attempts::text, floor(extract(epoch from k.deadline_at) * 1000)::text,
    k.waits_for, k.overdue::text, e.source_id::text, e.event_id, e.event_type, e.via,
    floor(extract(epoch from e.received_at) * 1000)::bigint::text,
    floor(extract(epoch from e.occurred_at) * 1000)::bigint::text,
    e.finished::text, nextval('/* schema */ledger_decisions_decision_id_seq'::regclass)::text,
    -- The range of days lets the kept plan skip all other partitions.
    case when not e.finished then (
      select encode(p.body, 'hex') from /* schema */payloads p
      where p.event_key = k.event_key and p.received_on = k.received_on and p.received_on between first_day and last_day
        and octet_length(p.body) <= 16384) end
  from unnest(locked) k
  left join lateral (
    select i.source_id, i.event_id, i.event_type, i.via, i.received_at, i.occurred_at,
      coalesce((select true from /* schema */ledger_decisions d where d.event_key = k.event_key and d.final), false) as finished
    from /* schema */inbox_events i
    where i.event_key = k.event_key
    offset 0) e on true;
end $$;

-- The bodies of events that are in work: the engine's own way, for unfinished events only. Each one's
-- day leads to its partition; a list of days would be looked for in all of them.
create or replace function /* schema */claimed_payloads(keys bigint[])
returns table (event_key bigint, body bytea)
language sql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off rows 500 as $$
  with unfinished as materialized (
    select w.event_key, w.received_on from (
      select r.event_key, r.received_on from /* schema */inbox_ready r where r.event_key = any (keys)
      union all select u.event_key, u.received_on from /* schema */inbox_suspects u where u.event_key = any (keys)) w
    where not exists (select 1 from /* schema */ledger_decisions d where d.event_key = w.event_key and d.final))
  select p.event_key, p.body
  from unfinished w join /* schema */payloads p on p.event_key = w.event_key and p.received_on = w.received_on
  union all
  select h.event_key, h.body
  from unfinished w join /* schema */payloads_held h on h.event_key = w.event_key
$$;

-- The body of an event that was skipped or contradicted, for whoever decides it anew: as with every reading
-- by a person, who and why are recorded before it is returned. Bodies of other events stay closed. Null when
-- it is no longer kept.
create or replace function /* schema */redecidable_payload(key bigint, reason text, actor text) returns bytea
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select 1 from /* schema */ledger_decisions d
    where d.event_key = key and d.final and d.kind in ('skipped', 'contradicted')) then
    raise exception 'only what was skipped or contradicted is decided anew' using errcode = '22023';
  end if;
  return /* schema */read_payload(key, reason, actor);
end $$;

-- One body, for a person: the reading is recorded with its reason before the body is returned, and the
-- server's log has a line of it even where the record is rolled back. Null when it is no longer kept.
create or replace function /* schema */read_payload(key bigint, reason text, actor text) returns bytea
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  found_body bytea;
  received date;
  number bigint;
begin
  if coalesce(btrim(reason), '') = '' or coalesce(btrim(actor), '') = '' then
    raise exception 'reading a payload needs a reason and an actor' using errcode = '22023';
  end if;
  select (e.received_at at time zone 'UTC')::date into received from /* schema */inbox_events e where e.event_key = key;
  if received is null then
    raise exception 'there is no event with this key' using errcode = 'P0002';
  end if;
  insert into /* schema */payload_reads (event_key, reason, actor) values (key, reason, actor) returning read_id into number;
  raise log 'hookledger: role % reads the payload of event % as %, reading %', session_user, key, to_json(left(actor, 100)), number;
  select p.body into found_body from /* schema */payloads p where p.event_key = key and p.received_on = received;
  if found_body is null then
    select h.body into found_body from /* schema */payloads_held h where h.event_key = key;
  end if;
  return found_body;
end $$;

-- Whether a stored body is the one that arrived, without showing it; null when it is no longer kept.
create or replace function /* schema */is_payload_intact(key bigint) returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select bool_and(sha256(b.body) = e.body_sha256 and length(b.body) = e.body_bytes)
  from /* schema */inbox_events e
  join lateral (
    select p.body from /* schema */payloads p
    where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date
    union all select h.body from /* schema */payloads_held h where h.event_key = e.event_key
  ) b on true
  where e.event_key = key
$$;

-- What the start checks ask about partitions, for roles that may not look at the tables.
create or replace function /* schema */payload_state() returns table (days_ahead integer, has_strays boolean, held bigint)
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select
    (select count(*)::integer from pg_inherits i join pg_class c on c.oid = i.inhrelid
     where i.inhparent = '/* schema */payloads'::regclass and c.relname ~ '^payloads_[0-9]{8}$'
       and to_date(right(c.relname, 8), 'YYYYMMDD') >= (now() at time zone 'UTC')::date),
    exists (select from /* schema */payloads_default),
    (select count(*) from /* schema */payloads_held)
$$;

-- Those of the events that a process with this catalogue must leave alone. A reservation does not bind a catalogue
-- that was deployed after it, and ends when its version is retired.
create or replace function /* schema */reserved_events(keys bigint[], mine text) returns setof bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query select r.event_key from /* schema */command_events r
  where r.event_key = any (keys) and r.catalogue is distinct from mine and (
    r.held_until > now()
    or split_part(r.catalogue, ' ', 1) is distinct from split_part(mine, ' ', 1)
      and exists (select from /* schema */workflow_versions v where v.version = split_part(r.catalogue, ' ', 1) and v.retired_at is null)
      and not exists (select from /* schema */workflow_versions v where v.version = split_part(mine, ' ', 1) and v.first_registered_at > r.reserved_at));
end $$;

-- Every release treats 55P03 like a locked order: it leaves the event in the queue and counts no attempt.
create or replace function /* schema */refuse_reserved_events() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  keys bigint[];
begin
  if not exists (select from /* schema */command_events) then return null; end if;
  if tg_level = 'ROW' then
    keys := array[new.event_key];
  else
    keys := array(select d.event_key from decided d where d.final and (d.kind <> 'contradicted' or d.order_id is not null));
  end if;
  if exists (select from /* schema */reserved_events(keys, current_setting('hookledger_worker.catalogue', true))) then
    raise exception 'a billing command reserved this event for its own catalogue' using errcode = '55P03';
  end if;
  return null;
end $$;

-- Takes the locks of a `oneAtATime` key without waiting. A transaction learns its key only after it has begun, so a
-- younger one may have had its turn already. This one is then 'late' and starts again, because `now()` must not go
-- backwards from one turn to the next. A turn in the future, after the clock was set back, does not count.
create or replace function /* schema */take_handler_key(ids bigint[]) returns text
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
begin
  if exists (select from unnest(ids) id where not pg_try_advisory_xact_lock(id)) then
    return 'busy';
  end if;
  if exists (select from /* schema */handler_turns where started_at between now() and clock_timestamp() and lock_id = ids[1]) then
    return 'late';
  end if;
  insert into /* schema */handler_turns (started_at, lock_id) values (now(), ids[1]);
  delete from /* schema */handler_turns where ctid = any (array(
    select ctid from /* schema */handler_turns where started_at < now() - interval '10 minutes'
    order by started_at desc limit 100 for update skip locked));
  return 'taken';
end $$;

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

-- What `wakeParts` (src/engine/inbox/wake-parts.ts) does, for a lone event. Usually no event waits, and PostgreSQL starts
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
