-- The credits that sales grant.

-- Whether another subscription of the account's subject has paid for the moment at which a trial starts. Such a trial
-- only delays a charge, as after a move to another provider. It reads the sales, because an imported one has no lots.
-- `names` has the trial's product and group, and their ids as `source:id`. Those find a product that was renamed.
create or replace function /* schema */is_paid_elsewhere(account bigint, sale_id text, subscription text, names text[], moment timestamptz)
returns boolean language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  owner constant text := (select a.subject from /* schema */credit_accounts a where a.account_id = account);
begin
  return exists (
    select from /* schema */orders o
    cross join lateral (
      select e.data from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'sale' offset 0) sale
    cross join lateral jsonb_array_elements(sale.data -> 'lines') line
    -- A sale that the owner gives by hand has no items.
    left join lateral (
      select e.data from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'item' and e.data -> 'line' = line -> 'id' offset 0) item on true
    where o.subject = any (array(select owner union all select m.from_subject from /* schema */subject_merges m where m.into_subject = owner))
      and o.workflow like 'billing-%-sale' and o.state in ('paid', 'disputed')
      -- Two providers can give the same id.
      and (split_part(o.order_id, ':', 1), sale.data ->> 'subscription') <> (split_part(sale_id, ':', 1), subscription)
      and (line ->> 'quantity')::numeric > 0 and coalesce((line ->> 'share')::numeric, 1) >= 0
      and not coalesce((line ->> 'trial')::boolean, sale.data ->> 'reason' = 'trial')
      -- The clocks of two providers can differ a little.
      and (line #>> '{period,start}')::timestamptz - interval '1 minute' <= moment and moment < (line #>> '{period,end}')::timestamptz
      and (item.data ->> 'product' = any (names) or line -> 'ids' ?| array(select substring(name from ':(.+)') from unnest(names) name)));
end $$;

-- Inserts the lots that a sale does not have yet. Of several trials of one product or group, the earliest counts, and
-- one in time that is paid elsewhere does not. If the sales arrive in the other order, the trial's lots are superseded.
create or replace function /* schema */add_credit_lots(account bigint, sale_id text, subscription text, lots jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with added as (
    insert into /* schema */credit_lots (account_id, credit, order_id, lot_key, product, subscription_id, period_start, period_end, trial,
      starts_at, expires_at, closed, granted, reduces, per_unit, aliases, ends_with_renewal, per_month, paid_at)
    select account, n.credit, sale_id, n.key, n.product, subscription, p.start, n."periodEnd", n.trial is true,
      coalesce(n."startsAt", '-infinity'), coalesce(n."expiresAt", 'infinity'),
      -- The halves of a change offset each other: left open, an expired lot pays debt before it closes.
      (n."expiresAt" <= /* schema */billing_time(statement_timestamp())) is true and not lots @? '$[*] ? (@.amount < 0)',
      greatest(n.amount, 0), greatest(-n.amount, 0), n."perUnit", n.aliases, n."endsWithRenewal" is true,
      n."perMonth", n."paidAt"
    from jsonb_to_recordset(lots) n(key text, credit text, product text, amount bigint, trial boolean, "perUnit" bigint, "perMonth" bigint, aliases text[],
      "startsAt" timestamptz, "expiresAt" timestamptz, "periodStart" timestamptz, "periodEnd" timestamptz, "paidAt" timestamptz,
      "endsWithRenewal" boolean)
    cross join lateral (select coalesce(n."periodStart", '-infinity') as start) p
    where n.amount <> 0 and not (n.trial is true and exists (
      select from /* schema */credit_lots t
      where t.account_id = account and t.trial and (t.aliases || t.product) && (n.aliases || n.product) and t.order_id <> sale_id
        and (t.period_start, t.order_id) < (p.start, sale_id)))
      and case when n.trial then not /* schema */is_paid_elsewhere(account, sale_id, subscription, n.aliases || n.product, p.start) else true end
    on conflict (order_id, lot_key) do nothing returning *),
  later_trials as (
    update /* schema */credit_lots t set superseded = true from added a
    where t.account_id = account and t.trial and t.order_id <> sale_id and (t.aliases || t.product) && (a.aliases || a.product)
      and case when a.trial then true
        -- A sync that adds a credit to a recorded sale takes nothing.
        when a.period_start < t.period_start and t.period_start < a.period_end
          and not exists (select from /* schema */credit_lots l where l.order_id = sale_id)
        then /* schema */is_paid_elsewhere(account, t.order_id, t.subscription_id, t.aliases || t.product, t.period_start) end)
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount)
  select account, a.credit, a.lot_id, 'grant', a.granted from added a where a.granted > 0;
end $$;

-- Ends the credits with `expires: 'renewal'` once a later period of their subscription has granted the same credit.
-- They never end before their own period does, which matters if the renewal is paid early. It also undoes `await_renewal`.
create or replace function /* schema */end_renewed_lots(account bigint, subscription text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment constant timestamptz := /* schema */billing_time(statement_timestamp());
begin
  update /* schema */credit_lots l set ends_with_renewal = false, usual_expiry = null,
    expires_at = least(l.expires_at, greatest(case when l.ends_with_renewal then l.period_end else l.usual_expiry end, moment))
  where l.account_id = account and l.subscription_id = subscription and (l.ends_with_renewal or l.usual_expiry is not null) and not l.closed and exists (
    select from /* schema */credit_lots n
    where n.account_id = account and n.credit = l.credit and n.subscription_id = subscription and n.granted > 0
      -- Periods that are computed from the dates of invoices can overlap a little.
      and n.period_start >= l.period_end - interval '12 hours' and n.period_end > l.period_end + interval '12 hours' offset 0);
end $$;

-- `awaited` has the credit, start and end of each period whose payment is under way. What is left of the period before
-- it lasts until that payment succeeds or fails. `usual_expiry` keeps the end that a lot has otherwise.
create or replace function /* schema */await_renewal(asked text, subscription text, awaited jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account bigint := (/* schema */find_credit_account(asked)).account_id;
begin
  perform from /* schema */credit_lots l where l.account_id = account and l.subscription_id = subscription and l.usual_expiry is not null;
  if not found and awaited = '[]' then return; end if;
  account := (/* schema */lock_credit_account(asked, false)).account_id;
  update /* schema */credit_lots l set expires_at = l.usual_expiry, usual_expiry = null
  where l.account_id = account and l.subscription_id = subscription and l.usual_expiry is not null;
  update /* schema */credit_lots l set usual_expiry = l.expires_at, expires_at = a."end", closed = false
  from jsonb_to_recordset(awaited) a(credit text, start timestamptz, "end" timestamptz)
  where l.account_id = account and l.subscription_id = subscription and l.credit = a.credit and l.granted > 0
    and l.period_end between a.start - interval '12 hours' and a.start + interval '12 hours' and l.expires_at between l.period_end and a."end"
    and a."end" > /* schema */billing_time(statement_timestamp()) and not exists (select from /* schema */credit_lots n
      where n.account_id = account and n.subscription_id = subscription and n.credit = l.credit and n.granted > 0 and n.period_start >= a.start);
end $$;

-- Lets the credits of a trial last until its new end. `rules` has the credits that expire with their period, by product.
-- Free time after a paid period does not bring them back.
create or replace function /* schema */extend_trial_lots(asked text, subscription text, ends timestamptz, rules jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant bigint := (/* schema */lock_credit_account(asked, false)).account_id;
begin
  update /* schema */credit_lots l set period_end = ends, expires_at = ends + (l.expires_at - l.period_end), closed = false
  where l.account_id = account and l.subscription_id = subscription and l.trial and l.period_end < ends and isfinite(l.expires_at)
    and rules -> l.product ? l.credit and not exists (
      select from /* schema */credit_lots p where p.account_id = account and p.subscription_id = subscription and not p.trial and p.granted > 0);
end $$;

-- Makes the lots of each sale match its present state. The caller holds the locks of the orders.
-- If a sale has neither `balance` nor `lines`, what is stored stays, and its new refunds add to it.
create or replace function /* schema */state_sale_credits(sales jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  sale record;
  owner /* schema */credit_accounts;
  account bigint;
  balances jsonb;
begin
  -- Lots stay with the account that has them. A sale without any lots needs no account.
  select jsonb_agg(s.value || jsonb_build_object('subject', coalesce(had.subject, s.value ->> 'subject')) order by s.place) into sales
  from jsonb_array_elements(sales) with ordinality s(value, place)
  left join lateral (select a.subject from /* schema */credit_lots l join /* schema */credit_accounts a on a.account_id = l.account_id
    where l.order_id = s.value ->> 'orderId' limit 1) had on true
  where had.subject is not null or s.value -> 'lots' <> '[]';
  perform /* schema */lock_credit_accounts(jsonb_path_query_array(sales, '$[*].subject'));
  for sale in select * from jsonb_to_recordset(sales)
    s("orderId" text, subject text, subscription text, lots jsonb, total numeric, returned numeric, frozen boolean, balance numeric, lines jsonb)
  loop
    owner := /* schema */lock_credit_account(sale.subject, true);
    account := owner.account_id;
    balances := case when owner.has_top_ups and (sale.frozen or sale.returned > 0) then /* schema */top_up_balances(owner) end;
    perform /* schema */settle_credit_debt(account);
    perform /* schema */add_credit_lots(account, sale."orderId", sale.subscription, sale.lots);
    if sale.subscription is not null then perform /* schema */end_renewed_lots(account, sale.subscription); end if;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount)
    select account, l.credit, l.lot_id, case when sale.frozen then 'freeze' else 'unfreeze' end, 0
    from /* schema */credit_lots l where l.order_id = sale."orderId" and l.frozen <> sale.frozen and l.granted > 0;
    update /* schema */credit_lots l set frozen = sale.frozen, sale_total = sale.total, sale_returned = sale.returned,
      frozen_at = case when sale.frozen and not l.frozen then /* schema */billing_time(clock_timestamp()) else l.frozen_at end,
      sale_balance = coalesce(sale.balance, l.sale_balance),
      omitted = not sale.lots @> jsonb_build_array(jsonb_build_object('key', l.lot_key)),
      line_returned = case
        when sale.lines is not null then (sale.lines ->> l.lot_key)::numeric
        when l.line_returned is not null and sale.returned < sale.total
          then least(1, greatest(0, l.line_returned + (sale.returned - l.sale_returned) / sale.total)) end
    where l.order_id = sale."orderId";
    perform /* schema */revoke_credit_lots(account);
    perform /* schema */settle_credit_debt(account);
    if balances is not null then perform /* schema */stop_drained_top_ups(owner, balances); end if;
  end loop;
end $$;
