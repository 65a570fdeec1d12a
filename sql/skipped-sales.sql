-- Whether a handler has processed an event that names one of these objects. An event about an attempt, or about money
-- that went back, serves nobody. A job fills the index, so the bodies of the events that it lacks are searched too.
create or replace function /* schema */was_handled(source integer, objects text[]) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, id) from /* schema */installation i, unnest(objects) id);
  indexed constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
begin
  return exists (
    select from (select event_key, true as is_indexed from /* schema */customer_index where terms && hashes
      union all select event_key, false from /* schema */inbox_events n where event_key > indexed
        and not exists (select from /* schema */customer_index x where x.event_key = n.event_key offset 0) offset 0) i
    join /* schema */inbox_events e using (event_key) join /* schema */ledger_decisions d using (event_key)
    where d.final and case when e.source_id = source and (d.kind = 'handled' or d.evidence -> 'handler' is not null)
      and e.event_type !~* '(intent|invoice)\.created|failed|expired|canceled|refund|dispute'
      then i.is_indexed or /* schema */copy_body(e.event_key)::text like any (array(select '%"' || id || '"%' from unnest(objects) id)) end);
end $$;

-- Release 0.9.0 marks a sale as delivered by setting its state to `handled`, and may still run on this schema.
create or replace function /* schema */copy_handled_mark() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  own_provider constant text := (select provider from /* schema */sources where source_id = new.source_id);
begin
  if new.state = 'handled' then
    insert into /* schema */hand_deliveries (scope, object_id, sale, question)
    select own_provider, id, new.sale, case when id = new.sale then to_jsonb(new) end
    from unnest(new.objects || new.sale) id where id not like 'sub\_%' order by id
    on conflict (scope, object_id, sale) do nothing;
  else
    delete from /* schema */hand_deliveries where scope = own_provider and sale = new.sale;
  end if;
  return null;
end $$;

-- An earlier release does not read `hand_deliveries`, so after a rollback this keeps it from delivering a sale again.
-- Every release takes this error code for the fault of one event, and goes on with the others.
create or replace function /* schema */refuse_second_delivery() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  sale_id constant text := case new.effect_type when 'item' then split_part(new.order_id, ':sale:', 2) else new.order_id end;
begin
  if new.data ?| '{byHand,isSupplement}' or (select max(marked_at) from /* schema */hand_deliveries) is null then return null; end if;
  if exists (select from /* schema */orders o join /* schema */sources n using (source_id)
    join /* schema */hand_deliveries h on h.scope = n.provider and h.object_id = sale_id
    where o.order_id = new.order_id and o.workflow in ('app-orders', 'billing-' || n.provider || '-sale'))
  then
    raise exception 'sale % was delivered by hand: replay this event on Hookledger 0.10.0 or later', sale_id
      using errcode = '23514', constraint = 'fulfillment_effects_by_hand';
  end if;
  return null;
end $$;
