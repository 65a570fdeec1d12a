-- The decisions of the events that may name one of these objects. A job fills the index, so all events that it lacks
-- are included. Reading a body is slow, so the caller tests those with `body_names` after its other conditions.
create or replace function /* schema */candidate_decisions(source integer, objects text[], types text[])
returns table (event_key bigint, event_type text, is_indexed boolean, has_handler boolean, has_creates boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, id) from /* schema */installation i, unnest(objects) id);
  indexed constant bigint := coalesce((select p.event_key from /* schema */customer_index_progress p), 0);
begin
  return query select e.event_key, e.event_type, e.is_indexed,
      d.kind = 'handled' or d.evidence -> 'handler' is not null, d.evidence -> 'followed' is not null
    from (select n.*, true as is_indexed from /* schema */customer_index x
        cross join lateral (select * from /* schema */inbox_events y where y.event_key = x.event_key offset 0) n where x.terms && hashes
      union all select n.*, false from /* schema */inbox_events n where n.event_key > indexed
        and not exists (select from /* schema */customer_index x where x.event_key = n.event_key offset 0)) e
    -- Final and other decisions have separate indexes.
    cross join lateral (select x.kind, x.evidence from /* schema */ledger_decisions x where x.event_key = e.event_key and x.final
      union all select x.kind, x.evidence from /* schema */ledger_decisions x where x.event_key = e.event_key and not x.final offset 0) d
    where e.source_id + 0 = source and (types is null or e.event_type = any (types));
end $$;

-- Whether an event's body has one of these ids.
create or replace function /* schema */body_names(key bigint, objects text[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return /* schema */copy_body(key)::text like any (array(select '%"' || id || '"%' from unnest(objects) id));
end $$;

-- The events whose bodies have one of these ids, and the failing events of these orders. Of a body it returns only the
-- ids that Stripe gives for one sale, or the number of Lemon Squeezy's object, because its caller may not read bodies.
-- Without an index entry, an id is found only in new and unfinished events.
create or replace function /* schema */events_of_sale(objects text[], orders text[])
returns table (event_key bigint, source_id integer, event_type text, happened_at timestamptz, is_unfinished boolean, ids text[])
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, id) from /* schema */installation i, unnest(objects) id);
  indexed constant bigint := coalesce((select p.event_key from /* schema */customer_index_progress p), 0);
begin
  return query with unfinished as (
      select x.event_key, x.order_id::text from /* schema */inbox_dead x union all select x.event_key, x.order_id from /* schema */inbox_delayed x
      union all select x.event_key, x.order_id from /* schema */inbox_gathers x union all select x.event_key, null from /* schema */inbox_ready x
      union all select x.event_key, null from /* schema */inbox_deferred x union all select x.event_key, null from /* schema */inbox_suspects x),
    candidates as (select x.event_key from /* schema */customer_index x where x.terms && hashes
      union select x.event_key from /* schema */inbox_events x where x.event_key > indexed union select u.event_key from unfinished u)
    select e.event_key, e.source_id, e.event_type::text, coalesce(e.occurred_at, e.received_at), e.event_key in (select u.event_key from unfinished u),
      case when n.provider ~ '^stripe(@|$)' and e.event_type ~ '^(checkout|invoice|payment_intent|charge\.succeeded)' then array(
        select id from (select /* schema */readable_json(/* schema */readable_text(b.body)) #> '{data,object}' as o offset 0) j,
          unnest(array[o ->> 'id', o ->> 'invoice', o ->> 'payment_intent', o #>> '{payment,payment_intent}']) id
        where id ~ '^(cs|in|pi)_\w+$')
      when n.provider ~ '^lemonsqueezy(@|$)' then coalesce(regexp_match(
        /* schema */readable_json(/* schema */readable_text(b.body)) #>> '{data,id}', '^\d+$'), '{}') else '{}' end
    from candidates c cross join lateral (select * from /* schema */inbox_events x where x.event_key = c.event_key offset 0) e
    join /* schema */sources n on n.source_id = e.source_id
    cross join lateral (select coalesce(
      (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
      (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)) as body offset 0) b
    where e.event_key in (select u.event_key from unfinished u where u.order_id = any (orders))
      or exists (select from unnest(objects) id where position(convert_to('"' || id || '"', 'UTF8') in b.body) > 0);
end $$;

-- Whether a handler has processed an event that names one of these objects, even if a workflow still defers that event.
-- An event about an attempt, or about money that went back, serves nobody.
create or replace function /* schema */was_handled(source integer, objects text[]) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from /* schema */candidate_decisions(source, objects, null)
    where case when has_handler and event_type !~* '(intent|invoice)\.created|failed|expired|canceled|refund|dispute'
      then is_indexed or /* schema */body_names(event_key, objects) end);
end $$;

-- A handler may stay beside `creates`, so here it counts only if a configuration without `creates` took one of the
-- sale's own events. Only the decisions of `sale_types` record that.
create or replace function /* schema */was_handled_without_creates(source integer, objects text[], sale_types text[]) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  -- Most shops have never had a handler.
  perform from /* schema */workflow_versions, unnest(event_types) member where workflow = '(configuration)' and member like 'handler %' limit 1;
  if not found then return false; end if;
  perform from /* schema */candidate_decisions(source, objects, sale_types) group by event_key, is_indexed
    having case when not bool_or(has_creates) or bool_or(has_handler and not has_creates)
      then is_indexed or /* schema */body_names(event_key, objects) end limit 1;
  return found and /* schema */was_handled(source, objects);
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
    join /* schema */hand_deliveries h on h.scope = n.provider and h.object_id = sale_id and h.covers_before is null
    where o.order_id = new.order_id and o.workflow in ('app-orders', 'billing-' || n.provider || '-sale'))
  then
    raise exception 'sale % was delivered by hand: replay this event on Hookledger 0.10.0 or later', sale_id
      using errcode = '23514', constraint = 'fulfillment_effects_by_hand';
  end if;
  return null;
end $$;
