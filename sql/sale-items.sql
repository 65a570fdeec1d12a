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

-- Whether events of this type can carry a sale: Hookledger's own for `orders`, and the providers' for billing.
create or replace function /* schema */carries_sale(event_type text) returns boolean
language sql immutable
return event_type in ('hookledger.sale', 'checkout.session.completed', 'checkout.session.async_payment_succeeded', 'invoice.paid',
  'transaction.completed', 'order.paid', 'order_created', 'subscription_payment_success');

-- An event of Stripe, Paddle, Polar or Lemon Squeezy in the form of Hookledger's own sale. The ledger has its items.
create or replace function /* schema */billed_sale(event jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  sale constant jsonb := coalesce(event #> '{data,object}', event #> '{data,attributes}', event -> 'data');
  currency constant text := upper(coalesce(sale ->> 'currency', sale ->> 'currency_code'));
  taxes constant jsonb := coalesce(sale -> 'total_taxes', sale -> 'total_tax_amounts');
  tax constant text := coalesce(sale #>> '{total_details,amount_tax}', sale #>> '{details,totals,tax}', sale ->> 'tax_amount', sale ->> 'tax',
    (select coalesce(sum(amount::numeric), 0)::text from jsonb_path_query(taxes, '$[*].amount ? (@.type() == "number")') amount
      having jsonb_typeof(taxes) = 'array'));
  number text := nullif(coalesce(sale ->> 'number', sale ->> 'invoice_number', sale ->> 'order_number'), '');
begin
  -- The invoice of a one-time checkout arrives in an event of its own.
  if sale ->> 'object' = 'checkout.session' and starts_with(sale ->> 'invoice', 'in_') then
    number := /* schema */order_items('stripe:sale:' || (sale ->> 'invoice')) ->> 'invoice_number';
  end if;
  return jsonb_build_object('items', '[]'::jsonb, 'raw', jsonb_build_object('invoice', jsonb_build_object('number', number)),
    'tax', case when tax ~ '^-?[0-9]{1,15}([.][0-9]+)?$' and currency ~ '^[A-Z]{3}$' then jsonb_build_object('amount', round(tax::numeric), 'currency', currency) end,
    'buyer', jsonb_build_object(
      'email', coalesce(sale #>> '{customer_details,email}', sale ->> 'customer_email', sale #>> '{customer,email}', sale ->> 'user_email'),
      'name', coalesce(sale #>> '{customer_details,name}', sale ->> 'customer_name', sale ->> 'billing_name', sale #>> '{customer,name}', sale ->> 'user_name'),
      'country', coalesce(sale #>> '{customer_details,address,country}', sale #>> '{customer_address,country}',
        sale #>> '{billing_address,country}', sale #>> '{customer,billing_address,country}', sale #>> '{address,country_code}')));
end $$;

-- The sale in an event, or null once its payload is gone. A provider's event counts only if billing took it. Its plan
-- covers every partition, so it is made only once.
create or replace function /* schema */event_sale(key bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  received date;
  is_own boolean;
  billed_state text;
  content text;
begin
  select (e.received_at at time zone 'UTC')::date, e.event_type = 'hookledger.sale' and e.via <> 'webhook' into received, is_own
  from /* schema */inbox_events e where e.event_key = key and /* schema */carries_sale(e.event_type);
  if not found then return null; end if;
  if not is_own then
    billed_state := (select (select o.state from /* schema */orders o where o.order_id = d.order_id)
      from /* schema */ledger_decisions d where d.event_key = key and d.final and d.workflow like 'billing-%-sale');
    if billed_state is null or billed_state in ('pending', 'foreign') then return null; end if;
  end if;
  content := /* schema */readable_text(coalesce(
    (select p.body from /* schema */payloads p where p.event_key = key and p.received_on = received),
    (select h.body from /* schema */payloads_held h where h.event_key = key)));
  if is_own then return /* schema */readable_json(content) -> 'sale'; end if;
  begin
    -- A receipt has no subject, so an erasure might not find its buyer.
    return /* schema */billed_sale(/* schema */readable_json(content)) - case billed_state when 'receipt' then 'buyer' else '' end;
  exception when data_exception or program_limit_exceeded then
    return null;
  end;
end $$;

-- The customer index calls this for new events, so a sale costs no further statement, and no erasure runs meanwhile.
create or replace function /* schema */keep_sale_items(keys bigint[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  insert into /* schema */sale_items (event_key, summary, is_billed)
  select e.event_key, /* schema */sale_summary(sale), e.event_type <> 'hookledger.sale'
  from (select event_key, event_type from /* schema */inbox_events where event_key = any (keys) and /* schema */carries_sale(event_type) offset 0) e,
    /* schema */event_sale(e.event_key) sale
  where sale is not null order by 1
  on conflict (event_key) do nothing
$$;

-- Billing can take a sale long after its event was indexed, as after a replay, so the decisions are followed too. They are
-- read when they are 15 minutes old, because their ids can commit out of order. Returns whether more may be left.
create or replace function /* schema */keep_late_sales(batch integer) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  done constant bigint := (select decision_id from /* schema */customer_index_progress);
  page record;
  keys bigint[];
begin
  if done is null or not exists (select from /* schema */workflow_states where workflow like 'billing-%-sale') then return false; end if;
  select count(*) as size, max(decision_id) as last, array_agg(distinct order_id) filter (where workflow like 'billing-%-sale') as sales into page
  from (select * from /* schema */ledger_decisions where decision_id > done order by decision_id limit batch) d
  where decided_at < now() - interval '15 minutes';
  if page.size = 0 then return false; end if;
  keys := array(select event_key from /* schema */ledger_decisions where order_id = any (page.sales));
  -- A checkout's invoice may have arrived since it was kept.
  update /* schema */sale_items k set summary = k.summary || jsonb_build_object('invoice_number', n.number)
  from (select event_key, /* schema */event_sale(event_key) #>> '{raw,invoice,number}' as number
    from /* schema */sale_items where event_key = any (keys) and not summary ? 'invoice_number' offset 0) n
  where k.event_key = n.event_key and n.number is not null;
  perform /* schema */keep_sale_items(array(select unnest(keys) except select event_key from /* schema */sale_items where event_key = any (keys)));
  update /* schema */customer_index_progress set decision_id = page.last where one_row;
  return page.size = batch;
end $$;

-- The summary of an order's sale, or null if it has none. Checking the type first saves a call for most events.
create or replace function /* schema */order_items(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select summary from (
    select d.event_key, coalesce((select k.summary from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and /* schema */carries_sale(e.event_type))) as summary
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

-- The country is that of the billing address, or else of the shipping address. As a function in SQL, `order_buyer` would plan it for each sale.
create or replace function /* schema */sale_buyer(sale jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_strip_nulls(jsonb_build_object('email', sale #>> '{buyer,email}', 'name', sale #>> '{buyer,name}',
    'country', coalesce(sale #>> '{buyer,country}', sale #>> '{raw,session,customer_details,address,country}', sale #>> '{raw,invoice,customer_address,country}',
      sale #>> '{raw,intents,0,latest_charge,billing_details,address,country}', sale #>> '{shipping,country}')));
end $$;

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

create or replace function /* schema */keep_sale_buyers(batch integer) returns integer
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */keep_buyers(batch, false)
$$;

create or replace function /* schema */keep_billed_buyers(batch integer) returns integer
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */keep_buyers(batch, true)
$$;

-- The buyer of an order's sale, as it was kept or from the payload. The export logs its reads as one action.
create or replace function /* schema */order_buyer(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select buyer from (
    select d.event_key, coalesce((select k.buyer from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_buyer(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and /* schema */carries_sale(e.event_type))) as buyer
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where buyer <> '{}' order by event_key limit 1
$$;

-- The newest sales with this invoice number. It reads every summary, so a search calls it last. An index would cost
-- each sale a write, and its build would block the table. The summaries of the newest events may be missing or lack
-- their number, so up to `unindexed` of their payloads are read too.
create or replace function /* schema */events_invoiced(wanted text, unindexed integer) returns setof bigint
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
  select event_key from /* schema */sale_items where upper(summary ->> 'invoice_number') = upper(wanted)
  union
  select event_key from (
    select event_key from /* schema */inbox_events
    where event_key > coalesce((select event_key from /* schema */customer_index_progress), 0) and /* schema */carries_sale(event_type)
    order by 1 desc limit unindexed) e
  where upper(/* schema */event_sale(event_key) #>> '{raw,invoice,number}') = upper(wanted)
  order by 1 desc limit 100
$$;
