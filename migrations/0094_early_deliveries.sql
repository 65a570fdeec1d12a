-- A sale can be marked as delivered by hand before it is recorded.

alter table /* schema */hand_deliveries
  -- Set if a later sale could get the id, as after a mistyped row. A payment from this time on is not covered.
  add column covers_before timestamptz,
  -- No payment was recorded for it yet, so reconciliation watches it.
  add column is_unmatched boolean not null default false,
  -- It names a checkout whose payment could not be found out yet. Earlier payments wait, because any could be that one.
  add column is_untraced boolean not null default false;
create index hand_deliveries_untraced_idx on /* schema */hand_deliveries (scope) where is_untraced;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
revoke execute on function /* schema */events_of_sale from public;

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

-- End of the generated section.
