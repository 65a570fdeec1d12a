-- Seeing the buyer of a sale is logged like any other read of a payload.
drop function /* schema */order_sale;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The items of an order's sale. With a reader it also returns the buyer's email address, and logs that as a read of
-- the payload. An order whose hook fails has no decision yet, so its waiting events count too.
create or replace function /* schema */order_sale(asked text, reader text) returns jsonb
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  why constant text := 'see the buyer of order ' || asked;
  key bigint;
  content text;
  sale jsonb;
begin
  for key, content in
    select e.event_key, /* schema */readable_text(coalesce(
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
    if reader is null then
      return jsonb_build_object('email', null, 'items', sale -> 'items');
    end if;
    -- An open page is refreshed every few seconds, which counts as one read an hour.
    perform /* schema */read_payload(key, why, reader) where not exists (
      select from (select * from /* schema */payload_reads order by read_id desc limit 200) r
      where r.event_key = key and r.actor = reader and r.reason = why and r.read_at > now() - interval '1 hour');
    return jsonb_build_object('email', sale #> '{buyer,email}', 'items', sale -> 'items');
  end loop;
  return null;
end $$;
revoke execute on function /* schema */order_sale from public;

-- End of the generated section.
