-- Priority classes, from 0 (a user is waiting) to 4 (background). Older code writes none and gets the middle class.
-- Without billing, deliveries have no class and no entry in the new index: they run in arrival order.
alter table /* schema */inbox_events add column priority smallint;
alter table /* schema */inbox_ready add column priority smallint default 2;
create index inbox_ready_priority_idx on /* schema */inbox_ready (priority, event_key) where priority is not null;

alter table /* schema */fetches add column priority smallint not null default 2;
drop index /* schema */fetches_due_idx;
create index fetches_due_idx on /* schema */fetches (source_id, priority, due_at);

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
