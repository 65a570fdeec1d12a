-- Storing the refunds, captures and cancellations of the app's orders.

-- Why a new request may not retry this one, or null. All retries of a request, and their retries, count as one chain.
create or replace function /* schema */retry_flaw(id text, new_kind text, retried text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  live text[];
  has_rest boolean;
begin
  -- Callers hold either the app's row or the ledger's order, so two retries meet only here. Unlike a mere lock, an
  -- update also stops a transaction at a higher isolation level, which would not see the other retry.
  update /* schema */order_requests set looks = looks where order_id = id
    and key = (select key from /* schema */order_requests where order_id = id order by sequence limit 1);
  with recursive chain as (
    select key, retries, amount from /* schema */order_requests where order_id = id and key = retried and kind = new_kind
    union select r.key, r.retries, r.amount from chain c
    join /* schema */order_requests r on r.order_id = id and (r.key = c.retries or r.retries = c.key)),
  facts as (select distinct on (effect_type, data ->> 'name') effect_type as type, data ->> 'name' as key, data
    from /* schema */fulfillment_effects where order_id = id and effect_type in ('requestEnd', 'requestPlan')
    order by effect_type, data ->> 'name', length(effect_reference) desc, effect_reference desc),
  tries as (select c.key, e.data ->> 'status' is distinct from 'failed' as is_live,
      coalesce((p.data #>> '{targets,0,amount}')::numeric, c.amount) as amount
    from chain c left join facts e on e.key = c.key and e.type = 'requestEnd'
    left join facts p on p.key = c.key and p.type = 'requestPlan')
  -- A refund can be made up in parts. A worker compares the new retry's amount with the rest, in `leftToRetry`.
  select coalesce(array_agg(key) filter (where is_live), '{}'),
    new_kind = 'refund' and sum(coalesce(amount, 'infinity')) filter (where is_live) < max(amount) filter (where not is_live)
  into live, has_rest from tries having count(*) > 0;
  return case when live is null or retried = any (live) then format('retries names no failed %s request of this order', new_kind)
    when live <> '{}' and has_rest is not true
      then format('the failed request is already made up by %s, which is pending or done', to_json(live[1])) end;
end $$;

-- Returns 'added', 'existed', 'changed' for a known key with other arguments, or why the request is invalid. It raises
-- nothing, so the caller's transaction stays usable.
create or replace function /* schema */insert_request(id text, new_key text, new_kind text, new_amount bigint,
  new_payment text, new_origin text, retried text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  flaw text;
  rest bigint;
  is_default boolean := new_kind = 'refund' and retried is not null and new_amount is null;
begin
  -- A repair holds both locks, and has rules of its own.
  if retried is not null and new_origin not in ('repair', 'auto') then flaw := /* schema */retry_flaw(id, new_kind, retried); end if;
  -- `changed` runs when a request ends, so a hook that invents a key each time would never stop.
  if new_origin = 'hook' and (select count(*) from /* schema */order_requests where order_id = id and origin = 'hook') >= 20 then
    flaw := 'hooks may add at most 20 requests to an order: derive each key from what it is for, such as the payment''s id';
  end if;
  -- A retry's default is stored as an amount, so that a worker of any release sends 10.00 after 5.00 of 15.00.
  if is_default then
    with recursive chain as (
      select key, retries, amount from /* schema */order_requests where order_id = id and key = retried
      union select r.key, r.retries, r.amount from chain c
      join /* schema */order_requests r on r.order_id = id and (r.key = c.retries or r.retries = c.key))
    select least(max(amount) filter (where key = retried), max(amount) filter (where has_failed) - sum(amount) filter (where not has_failed))
    into rest from (select c.*, (select data ->> 'status' = 'failed' from /* schema */fulfillment_effects
        where order_id = id and effect_type = 'requestEnd' and data ->> 'name' = c.key
        order by length(effect_reference) desc, effect_reference desc limit 1) is true as has_failed from chain c) t
    having bool_and(amount is not null);
  end if;
  insert into /* schema */order_requests (order_id, key, kind, amount, payment, origin, retries)
  select id, new_key, new_kind, case when rest > 0 then rest else new_amount end, new_payment, new_origin, retried where flaw is null
  on conflict (order_id, key) do nothing;
  if found then return 'added'; end if;
  return coalesce((select case when (kind, payment, retries) is not distinct from (new_kind, new_payment, retried)
    and (is_default or amount is not distinct from new_amount)
    then 'existed' else 'changed' end from /* schema */order_requests where order_id = id and key = new_key), flaw);
end $$;

-- The same, with what shows whether a refund is a return. Released workers call the function above, so it keeps its arguments.
create or replace function /* schema */insert_request_with_total(id text, new_key text, new_kind text, new_amount bigint,
  new_payment text, new_origin text, retried text, new_purpose text, new_total text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  outcome constant text := /* schema */insert_request(id, new_key, new_kind, new_amount, new_payment, new_origin, retried);
begin
  if outcome = 'added' and coalesce(new_purpose, new_total) is not null then
    update /* schema */order_requests set purpose = new_purpose, row_total = new_total where order_id = id and key = new_key;
  -- A deploy may add a purpose to a call that is then repeated, so only two stated ones can differ.
  elsif outcome = 'existed' and exists (select from /* schema */order_requests where order_id = id and key = new_key and purpose <> new_purpose) then
    return 'changed';
  end if;
  return outcome;
end $$;

-- The body of the three public functions. It cannot run `orders.rows`, so it locks the ledger's order, which a worker
-- also needs before it may fulfill.
create or replace function /* schema */store_request(kind text, id text, key text, amount bigint, payment text, retries text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  id_hash bigint := hashtextextended(id collate "C", 0);
  outcome text := case
    when id is null or key is null or exists (select from unnest(array[id, key, payment, retries]) t where octet_length(t) not between 1 and 255)
      then 'order_id and key are required, and each text must have 1 to 255 bytes'
    when key like 'hookledger:%' then 'keys that start with "hookledger:" are reserved'
    when amount not between 1 and 9007199254740991 then 'amount must be a whole number of minor units above zero, such as 1250 for 12.50 EUR, or be omitted for all that is left' end;
begin
  if outcome is null then
    perform from /* schema */orders where order_id = id and workflow = 'app-orders' for no key update;
    if not found or not exists (select from /* schema */ledger_payments where order_id = id) and (
      not exists (select from /* schema */fulfillment_effects where order_id = id and effect_type = 'attempt')
      or kind = 'refund' and exists (select from /* schema */earlier_paid_rows where bucket = id_hash & 8191 and id_hash = any (hashes))) then
      raise exception 'HKL_ORDER_UNKNOWN: no payment is recorded for order %', to_json(id) using errcode = 'P0002';
    end if;
    outcome := /* schema */insert_request(id, key, kind, amount, payment, 'app', retries);
  end if;
  if outcome in ('added', 'existed') then return outcome; end if;
  if outcome = 'changed' then
    raise exception 'HKL_ORDER_REQUEST_CHANGED: order % already has a request with this key and other arguments', to_json(id) using errcode = '22023';
  end if;
  raise exception 'HKL_ORDER_REQUEST_INVALID: %', outcome using errcode = '22023';
end $$;

-- The default amount is a marker and not null, so that a null from a failed lookup is refused as 0 is.
create or replace function /* schema */request_refund(order_id text, key text, amount bigint default -9223372036854775807,
  payment text default null, retries text default null) returns text
language sql volatile security definer set search_path = pg_catalog, pg_temp
as $$ select /* schema */store_request('refund', order_id, key, nullif(coalesce(amount, 0), -9223372036854775807), payment, retries) $$;

create or replace function /* schema */request_capture(order_id text, key text, amount bigint default -9223372036854775807,
  payment text default null, retries text default null) returns text
language sql volatile security definer set search_path = pg_catalog, pg_temp
as $$ select /* schema */store_request('capture', order_id, key, nullif(coalesce(amount, 0), -9223372036854775807), payment, retries) $$;

create or replace function /* schema */request_cancel(order_id text, key text, retries text default null) returns text
language sql volatile security definer set search_path = pg_catalog, pg_temp
as $$ select /* schema */store_request('cancel', order_id, key, null, null, retries) $$;
