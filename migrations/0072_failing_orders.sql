-- A failed function rolls back its decision, so the event itself must say which order it was for.
alter table /* schema */inbox_delayed add column order_id text collate "C", add column workflow text collate "C";
alter table /* schema */inbox_dead add column order_id text collate "C", add column workflow text collate "C";
create index inbox_delayed_order_idx on /* schema */inbox_delayed (order_id) where order_id is not null;
create index inbox_dead_order_idx on /* schema */inbox_dead (order_id) where order_id is not null;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The items and the buyer's email address of an order's sale. Like subject_address, it returns no other part of a body
-- and stores nothing. An order whose hook fails has no decision yet, so its waiting events count too.
create or replace function /* schema */order_sale(asked text) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  content text;
  sale jsonb;
begin
  for content in
    select /* schema */readable_text(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
      (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)))
    from /* schema */inbox_events e
    where e.event_type = 'hookledger.sale' and e.via <> 'webhook' and e.event_key = any (array(
      select d.event_key from /* schema */ledger_decisions d where d.order_id = asked
      union all select y.event_key from /* schema */inbox_delayed y where y.order_id = asked
      union all select x.event_key from /* schema */inbox_dead x where x.order_id = asked))
    order by e.event_key
  loop
    begin
      sale := content::jsonb -> 'sale';
    exception when data_exception or program_limit_exceeded then
      continue;
    end;
    continue when sale is null;
    return jsonb_build_object('email', sale #> '{buyer,email}', 'items', sale -> 'items');
  end loop;
  return null;
end $$;
revoke execute on function /* schema */order_sale from public;

-- End of the generated section.
