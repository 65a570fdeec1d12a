-- The fetch of an imported subscription reads its event, which has what the import's lists showed of the buyer.
create or replace function /* schema */gathered_payloads(keys bigint[])
returns table (event_key bigint, body bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off
set plan_cache_mode = force_generic_plan rows 20 as $$
#variable_conflict use_column
begin
  return query
  select w.event_key, coalesce(
    (select p.body from /* schema */payloads p where p.event_key = w.event_key and p.received_on = w.received_on),
    (select h.body from /* schema */payloads_held h where h.event_key = w.event_key))
  from (select g.event_key, g.received_on from /* schema */inbox_gathers g
    where g.event_key = any (keys) and g.waiting and (g.kind = 'event' or exists (
      select from /* schema */inbox_events e where e.event_key = g.event_key and e.event_id like 'object:import:%' offset 0))
    offset 0) w;
end $$;
