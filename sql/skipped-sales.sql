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

-- The ids of the one sale that an event is about. An id that its body only mentions, such as a subscription's, is not
-- among them. PayPal's first id is the payment's own, and the others may cover several payments. Lemon Squeezy's is a
-- bare number, followed by `initial` for the invoice that repeats a subscription's first order.
create or replace function /* schema */sale_ids(provider text, event_type text, body bytea) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  content jsonb;
  data jsonb;
  ids text[];
begin
  content := /* schema */readable_json(/* schema */readable_text(body));
  data := content -> 'data';
  case split_part(provider, '@', 1)
    when 'stripe' then
      ids := array(select id from unnest(array[data #>> '{object,id}', data #>> '{object,invoice}', data #>> '{object,payment_intent}',
        data #>> '{object,payment,payment_intent}']) id
        where id ~ '^(cs|in|pi)_\w+$' and event_type ~ '^(checkout|invoice|payment_intent|charge\.succeeded)');
    when 'lemonsqueezy' then
      ids := regexp_match(data ->> 'id', '^\d+$') || case when data #>> '{attributes,billing_reason}' = 'initial' then 'initial' end;
    when 'paddle' then
      ids := case when event_type like 'transaction.%' then array[data ->> 'id', data ->> 'invoice_id'] end;
    when 'polar' then
      ids := case when event_type ~ '^(order|checkout)\.' and data ->> 'status' not like '%refunded' then
        array[data ->> 'id', case when data ->> 'billing_reason' in ('purchase', 'subscription_create', 'subscription_update') then data ->> 'checkout_id' end] end;
    when 'paypal' then
      ids := case when event_type ~ '^(CHECKOUT\.ORDER|PAYMENT\.(CAPTURE|SALE|AUTHORIZATION))\.' and event_type !~ 'REFUNDED|REVERSED' then
        array[content #>> '{resource,id}', content #>> '{resource,supplementary_data,related_ids,order_id}',
          content #>> '{resource,supplementary_data,related_ids,authorization_id}'] end;
    when 'mollie' then
      -- Mollie announces refunds and chargebacks with the type of a payment.
      ids := case when coalesce(data #> '{_embedded,refunds,0}', data #> '{_embedded,chargebacks,0}') is null then array[data ->> 'id'] end;
    else
      ids := array[coalesce(data #>> '{object,id}', data ->> 'id', content ->> 'id')];
  end case;
  return coalesce(array_remove(ids, null), '{}');
exception when data_exception or program_limit_exceeded then
  return '{}';
end $$;

-- An event's stored body, or null.
create or replace function /* schema */stored_body(key bigint) returns bytea
language sql stable set search_path = pg_catalog, pg_temp as $$
  select coalesce(
    (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
    (select h.body from /* schema */payloads_held h where h.event_key = e.event_key))
  from /* schema */inbox_events e where e.event_key = key
$$;

-- The `sale_ids` of a stored event, for a caller that may not read bodies.
create or replace function /* schema */ids_of_event(key bigint) returns text[]
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */sale_ids(n.provider, e.event_type, /* schema */stored_body(key))
  from /* schema */inbox_events e join /* schema */sources n using (source_id) where e.event_key = key
$$;

-- Queues an event's body again, once, under its id with a suffix. Returns the key of the copy, or null without a body.
-- A copy counts as made by Hookledger, so a body with a member that only such an event may have is not copied.
create or replace function /* schema */copy_event(key bigint, suffix text) returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  original constant /* schema */inbox_events := (select e from /* schema */inbox_events e where e.event_key = key);
  content constant bytea := /* schema */stored_body(key);
  today constant date := (now() at time zone 'UTC')::date;
  copy bigint;
begin
  if content is null or position('"hookledger_command"' in content) > 0
    or exists (select from /* schema */erased_events x where x.event_key = key) then return null; end if;
  insert into /* schema */inbox_events (source_id, event_id, event_type, via, occurred_at, api_version, body_sha256, body_bytes, priority)
  values (original.source_id, original.event_id || suffix, original.event_type, 'confirm', coalesce(original.occurred_at, original.received_at),
    original.api_version, original.body_sha256, original.body_bytes, original.priority)
  on conflict (source_id, event_id) do nothing returning event_key into copy;
  if copy is null then
    return (select e.event_key from /* schema */inbox_events e where (e.source_id, e.event_id) = (original.source_id, original.event_id || suffix));
  end if;
  insert into /* schema */payloads (event_key, received_on, body) values (copy, today, content);
  insert into /* schema */inbox_ready (event_key, received_on, priority) values (copy, today, original.priority);
  return copy;
end $$;

-- The events whose bodies have one of these ids, and the failing events of these orders. Of a body it returns only its
-- `sale_ids`, because its caller may not read bodies. Without an index entry, an id is found only in new and unfinished events.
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
      /* schema */sale_ids(n.provider, e.event_type, b.body)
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
