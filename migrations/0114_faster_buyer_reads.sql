-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- For `keepBuyers`: copies the buyers of the newest sales from their payloads, and returns the number of sales.
-- An erasure sets `buyer` in the commit that deletes the payload, so the row's lock keeps a buyer from coming back.
-- With `is_billed = billed`, the primary key would give the order too, and each batch would pass all earlier ones.
create or replace function /* schema */keep_buyers(batch integer, billed boolean) returns integer
language sql set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  with kept as (
    update /* schema */sale_items k set buyer = /* schema */sale_buyer(/* schema */event_sale(k.event_key))
    where k.event_key = any (array(
      select event_key from /* schema */sale_items where is_billed between billed and billed and buyer is null
      order by is_billed desc, event_key desc limit batch for update skip locked))
    returning 1)
  select count(*)::integer from kept
$$;

-- The newest events that name one of these terms. Events without an order, such as customer.created, are followed
-- through their links. Up to `unindexed` recent bodies are read directly; `complete` is false if there are more.
create or replace function /* schema */events_naming(wanted text[], unindexed integer, out keys bigint[], out complete boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  done constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, case when starts_with(term, ' ') then /* schema */label_term(term) else term end)
    from /* schema */installation i, unnest(wanted) term);
  recent constant bigint[] := array(select e.event_key from /* schema */inbox_events e where e.event_key > done
    and not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0) order by 1 desc limit unindexed + 1);
begin
  complete := cardinality(recent) <= unindexed;
  -- Each call of `event_terms` is planned for all partitions, which takes longer than the search.
  with fresh as materialized (select * from /* schema */event_terms(recent) where recent <> '{}'),
  direct as (
    (select event_key, links from /* schema */customer_index where terms && hashes offset 0)
    union all select event_key, links from fresh where terms && hashes order by 1 desc limit 500),
  onward as (
    select array_agg(distinct link) as links from direct, unnest(direct.links) link
    where not exists (select from /* schema */ledger_decisions d where d.event_key = direct.event_key and d.final and d.order_id is not null offset 0))
  select array(
    select event_key from direct
    union (select event_key from /* schema */customer_index where terms && (select links from onward) offset 0)
    union select event_key from fresh where terms && (select links from onward) order by 1 desc limit 500) into keys;
end $$;

-- The buyer's email address in the newest events of a subject's orders. It returns no other part of a body and stores
-- nothing, so an address goes when its bodies expire or are erased, unless `billing.keepBuyers` has kept it.
create or replace function /* schema */subject_address(asked text) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  latest bigint;
  received date;
  content text;
  body jsonb;
  address text;
begin
  for latest in
    select d.event_key from (
      select o.order_id from /* schema */orders o
      where o.subject = any (asked || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = asked))
      order by o.opened_at desc limit 4) o
    cross join lateral (select x.event_key from /* schema */ledger_decisions x where x.order_id = o.order_id and x.event_key is not null
      order by x.decision_id limit 3) d
    order by d.event_key desc
  loop
    address := (select k.buyer ->> 'email' from /* schema */sale_items k where k.event_key = latest and k.is_billed);
    if address like '%_@_%' then return left(address, 320); end if;
    -- With the day in a variable, the next statement opens one partition instead of all.
    received := (select (e.received_at at time zone 'UTC')::date from /* schema */inbox_events e where e.event_key = latest);
    continue when received is null;
    content := /* schema */readable_text(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = latest and p.received_on = received),
      (select h.body from /* schema */payloads_held h where h.event_key = latest)));
    continue when (strpos(content, '@') > 0) is not true;
    begin
      body := /* schema */readable_json(content);
    exception when data_exception or program_limit_exceeded then
      continue;
    end;
    address := coalesce(body #>> '{data,object,customer_details,email}', body #>> '{data,object,customer_email}',
      body #>> '{data,customer,email}', body #>> '{data,attributes,user_email}');
    if address like '%_@_%' then return left(address, 320); end if;
  end loop;
  return null;
end $$;

-- End of the generated section.
