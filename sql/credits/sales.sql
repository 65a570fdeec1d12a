-- The credits of sales, and what refunds, disputes and plan changes take back.

-- Inserts the lots that a sale does not have yet. Of several trials of one product or group, the earliest counts.
create or replace function /* schema */add_credit_lots(account bigint, sale_id text, subscription text, lots jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with added as (
    insert into /* schema */credit_lots (account_id, credit, order_id, lot_key, product, subscription_id, period_start, period_end, trial,
      starts_at, expires_at, closed, granted, reduces, per_unit, aliases)
    select account, n.credit, sale_id, n.key, n.product, subscription, p.start, n."periodEnd", n.trial is true,
      coalesce(n."startsAt", '-infinity'), coalesce(n."expiresAt", 'infinity'),
      -- The halves of a change offset each other: left open, an expired lot pays debt before it closes.
      (n."expiresAt" <= /* schema */billing_time(statement_timestamp())) is true and not lots @? '$[*] ? (@.amount < 0)',
      greatest(n.amount, 0), greatest(-n.amount, 0), n."perUnit", n.aliases
    from jsonb_to_recordset(lots) n(key text, credit text, product text, amount bigint, trial boolean, "perUnit" bigint, aliases text[],
      "startsAt" timestamptz, "expiresAt" timestamptz, "periodStart" timestamptz, "periodEnd" timestamptz)
    cross join lateral (select coalesce(n."periodStart", '-infinity') as start) p
    where n.amount <> 0 and not (n.trial is true and exists (
      select from /* schema */credit_lots t
      where t.account_id = account and t.trial and (t.aliases || t.product) && (n.aliases || n.product) and t.order_id <> sale_id
        and (t.period_start, t.order_id) < (p.start, sale_id)))
    on conflict (order_id, lot_key) do nothing returning *),
  later_trials as (
    update /* schema */credit_lots t set superseded = true from added a
    where a.trial and t.account_id = account and t.trial and t.order_id <> sale_id and (t.aliases || t.product) && (a.aliases || a.product))
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount)
  select account, a.credit, a.lot_id, 'grant', a.granted from added a where a.granted > 0;
end $$;

-- Recomputes `refunded`. A line loses its returned fraction, from its latest lots first. Refunds that pay out a
-- customer balance take nothing, because the negative invoice that made the balance has already taken those credits.
create or replace function /* schema */refund_credit_lots(account bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- Windows instead of joins, because the generic plan expects few lots and would join them in nested loops.
  with lots as (
    select l.*, l.granted + l.reduces as size, least(l.sale_returned, l.sale_total) as returned,
      l.granted > 0 and not l.old_rules and l.subscription_id is not null
        and bool_or(l.reduces > 0 and l.sale_balance > 0) over (partition by l.subscription_id, l.period_end) as credited
    from /* schema */credit_lots l where l.account_id = account and l.sale_total is not null),
  sales as (
    select l.*, l.lot_id = min(l.lot_id) over sale as is_first, max(l.period_start) over sale as start,
      case when bool_or(l.credited) over sale then l.returned else 0 end as eligible
    from lots l window sale as (partition by l.order_id)),
  lines as (
    select l.*, least(l.eligible, greatest(0, l.eligible + sum(coalesce(l.sale_balance, 0)) filter (where l.is_first) over subscription
        - sum(l.eligible) filter (where l.is_first) over (subscription order by l.start desc, l.order_id desc))) as payout,
      sum(l.size) over line as line_size, sum(l.size) over (line order by l.starts_at desc, l.lot_id desc) - l.size as later
    from sales l
    window subscription as (partition by l.subscription_id),
      line as (partition by l.order_id, case when l.old_rules then l.lot_key else regexp_replace(l.lot_key, '/\d+$', '') end)),
  due as (
    select l.lot_id, case when l.omitted then l.size when l.returned <= 0 then 0 else least(l.size, greatest(0,
      div(l.line_size * coalesce(l.line_returned * l.sale_total, l.returned) * (l.returned - l.payout), l.sale_total * l.returned)
        - l.later)) end as refunded, l.refunded as was
    from lines l)
  update /* schema */credit_lots l set refunded = d.refunded from due d where l.lot_id = d.lot_id and d.refunded <> d.was;
end $$;

-- What negative lines take, by lot id. First each takes units of its own product and period, latest first. Then what
-- it could not find comes from the change itself: other lots of that period, or of that sale and start.
create or replace function /* schema */reduced_credit_lots(account bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  taken jsonb := '{}';
  missing jsonb := '{}';
  minus record;
  lot record;
  need numeric;
  amount bigint;
begin
  for minus in
    select n.*, pass from (
      select l.*, array_agg(l.lot_id) over (partition by coalesce(l.subscription_id, l.order_id), l.credit, l.period_end) as same_end,
        array_agg(l.lot_id) over (partition by l.order_id, l.credit, l.period_start) as same_change
      from /* schema */credit_lots l where l.account_id = account and l.order_id is not null) n, generate_series(1, 2) pass
    where n.reduces > n.refunded and (pass = 1 or not n.old_rules) order by pass, n.period_start, n.order_id, n.lot_key
  loop
    need := coalesce((missing ->> minus.lot_id::text)::numeric, minus.reduces - minus.refunded);
    continue when need = 0;
    for lot in
      select l.lot_id::text as id, l.granted - l.refunded as kept,
        case when minus.pass = 1 then coalesce(l.per_unit::numeric / minus.per_unit, 1) else 1 end as rate
      from /* schema */credit_lots l
      where l.lot_id = any (case when minus.pass = 1 then minus.same_end else minus.same_end || minus.same_change end)
        and l.granted > l.refunded and not l.superseded and (minus.old_rules or not l.trial)
        and (minus.pass = 2 or (l.aliases || l.product) && (minus.aliases || minus.product))
      order by greatest(l.starts_at, l.period_start) desc, l.order_id desc, l.lot_key desc
    loop
      amount := least(lot.kept - coalesce((taken ->> lot.id)::bigint, 0), round(need * lot.rate));
      taken := taken || jsonb_build_object(lot.id, coalesce((taken ->> lot.id)::bigint, 0) + amount);
      need := case when amount = round(need * lot.rate) then 0 else need - amount / lot.rate end;
      exit when need = 0;
    end loop;
    missing := missing || jsonb_build_object(minus.lot_id, need);
  end loop;
  return taken;
end $$;

-- Recomputes `revoked` from all facts and books the difference.
create or replace function /* schema */revoke_credit_lots(account bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  taken jsonb;
  -- The entries of one take-back share their time, by which the history groups them.
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
begin
  perform from /* schema */credit_lots l
  where l.account_id = account and (l.sale_returned > 0 or l.refunded > 0 or l.reduces > 0 or l.omitted or l.superseded) limit 1;
  if not found then return; end if;
  perform /* schema */refund_credit_lots(account);
  taken := /* schema */reduced_credit_lots(account);
  with due as (
    select l.lot_id, l.revoked as was,
      case when l.superseded then l.granted else least(l.granted, l.refunded) + coalesce((taken ->> l.lot_id::text)::bigint, 0) end as revoked
    from /* schema */credit_lots l where l.account_id = account and l.order_id is not null),
  changed as (
    update /* schema */credit_lots l set revoked = d.revoked from due d where l.lot_id = d.lot_id and d.revoked <> d.was
    returning l.lot_id, l.credit, d.was - d.revoked as amount)
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, recorded_at)
  select account, c.credit, c.lot_id, case when c.amount < 0 then 'revoke' else 'restore' end, c.amount, moment from changed c order by c.lot_id;
end $$;

-- Makes the lots of each sale match its present state. The caller holds the locks of the orders.
-- Older workers give neither `balance` nor `lines`. What is stored then stays, and their new refunds add to it.
create or replace function /* schema */state_sale_credits(sales jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  sale record;
  account bigint;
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
    account := (/* schema */lock_credit_account(sale.subject, true)).account_id;
    perform /* schema */settle_credit_debt(account);
    perform /* schema */add_credit_lots(account, sale."orderId", sale.subscription, sale.lots);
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
  end loop;
end $$;
