-- What a sale was for, kept after its payload has expired.

-- Ids, the product's own name, quantities and amounts. A line's description is free text that can name the buyer, so it is
-- left out. Release 0.7.0 stored no name, but the lines of its checkouts are described by their product's name.
-- A renewal's lines have no name either, and take the one that their product had in the subscription's checkout.
create or replace function /* schema */sale_summary(sale jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  earlier jsonb;
begin
  if sale ->> 'checkout' is null and sale #>> '{firstCheckout,id}' is not null then
    earlier := (select jsonb_agg(item) from /* schema */ledger_decisions d, jsonb_array_elements(coalesce(
        (select k.summary from /* schema */sale_items k where k.event_key = d.event_key), /* schema */event_sale(d.event_key)) -> 'items') item
      where d.order_id = sale #>> '{firstCheckout,id}');
  end if;
  return (select jsonb_build_object('tax', sale -> 'tax', 'items', coalesce(jsonb_agg(jsonb_build_object(
      'price', item -> 'price', 'product', item -> 'product', 'quantity', item -> 'quantity', 'total', item -> 'total',
      'name', coalesce(item ->> 'name', case when not item ? 'name' and sale ->> 'checkout' is not null then item ->> 'description' end,
        (select min(f ->> 'name') from jsonb_array_elements(earlier) f where f ->> 'product' = item ->> 'product'))) order by n), '[]'))
    from jsonb_array_elements(sale -> 'items') with ordinality i(item, n))
    || jsonb_strip_nulls(jsonb_build_object('invoice_number', sale #> '{raw,invoice,number}',
      'coupon', coalesce(sale #>> '{raw,session,discounts,0,coupon}', sale #>> '{raw,session,discounts,0,promotion_code}'),
      'discount', (select jsonb_build_object('amount', off, 'currency', sale #> '{total,currency}')
        from jsonb_path_query(sale, '$.raw.session.total_details.amount_discount ? (@ > 0)') off)));
end $$;

-- The sale in one of Hookledger's own events, or null once its payload is gone. Its plan covers every partition, so
-- it is made only once.
create or replace function /* schema */event_sale(key bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  received constant date := (select (e.received_at at time zone 'UTC')::date from /* schema */inbox_events e
    where e.event_key = key and e.event_type = 'hookledger.sale' and e.via <> 'webhook');
begin
  if received is null then return null; end if;
  return /* schema */readable_json(/* schema */readable_text(coalesce(
    (select p.body from /* schema */payloads p where p.event_key = key and p.received_on = received),
    (select h.body from /* schema */payloads_held h where h.event_key = key)))) -> 'sale';
end $$;

-- The customer index calls this for new events, so a sale costs no further statement, and no erasure runs meanwhile.
create or replace function /* schema */keep_sale_items(keys bigint[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  insert into /* schema */sale_items (event_key, summary)
  select e.event_key, /* schema */sale_summary(sale)
  from (select event_key from /* schema */inbox_events where event_key = any (keys) and event_type = 'hookledger.sale' offset 0) e,
    /* schema */event_sale(e.event_key) sale
  where sale is not null order by 1
  on conflict (event_key) do nothing
$$;

-- The summary of an order's sale, or null if it has none. Checking the type first saves a call for most events.
create or replace function /* schema */order_items(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select summary from (
    select d.event_key, coalesce((select k.summary from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and e.event_type = 'hookledger.sale')) as summary
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where summary is not null order by event_key limit 1
$$;

-- `order_items` for every order that was opened since then, read as ranges.
create or replace function /* schema */order_items_since(since timestamptz) returns table (order_id text, summary jsonb)
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_nestloop = off set jit = off as $$
  with decided as materialized (
    select d.order_id, d.event_key from /* schema */ledger_decisions d where d.decided_at >= since and d.workflow = 'app-orders'),
  sales as materialized (
    select k.event_key, k.summary from /* schema */sale_items k where k.event_key >= (select min(event_key) from decided)
    union all
    select e.event_key, /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
    where e.event_key between coalesce((select event_key from /* schema */customer_index_progress), 0) and (select max(event_key) from decided)
      and e.event_type = 'hookledger.sale' and not exists (select from /* schema */sale_items k where k.event_key = e.event_key offset 0))
  select distinct on (d.order_id) d.order_id, s.summary from decided d join sales s using (event_key)
  where s.summary is not null order by d.order_id, d.event_key
$$;

-- The country is that of the billing address, or else of the shipping address.
create or replace function /* schema */sale_buyer(sale jsonb) returns jsonb
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select jsonb_strip_nulls(jsonb_build_object('email', sale #>> '{buyer,email}', 'name', sale #>> '{buyer,name}',
    'country', coalesce(sale #>> '{raw,session,customer_details,address,country}', sale #>> '{raw,invoice,customer_address,country}',
      sale #>> '{raw,intents,0,latest_charge,billing_details,address,country}', sale #>> '{shipping,country}')))
$$;

-- For `orders.keepBuyers`: copies the buyers of the newest sales from their payloads, and returns the number of sales.
-- An erasure sets `buyer` in the commit that deletes the payload, so the row's lock keeps a buyer from coming back.
create or replace function /* schema */keep_sale_buyers(batch integer) returns integer
language sql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  with kept as (
    update /* schema */sale_items k set buyer = /* schema */sale_buyer(/* schema */event_sale(k.event_key))
    where k.event_key = any (array(
      select event_key from /* schema */sale_items where buyer is null order by event_key desc limit batch for update skip locked))
    returning 1)
  select count(*)::integer from kept
$$;

-- The buyer of an order's sale, as it was kept or from the payload. The export logs its reads as one action.
create or replace function /* schema */order_buyer(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select buyer from (
    select d.event_key, coalesce((select k.buyer from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_buyer(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and e.event_type = 'hookledger.sale')) as buyer
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where buyer <> '{}' order by event_key limit 1
$$;
