-- What refunds, lost disputes and plan changes take back. Everything is recomputed from the stored facts, so the order
-- of events does not matter. `revoke_credit_lots` runs the steps, and its caller holds the account's lock.
--
-- The example in the comments: a month costs 120 and grants 3,600 credits. A downgrade then has a negative line of
-- 2,400 credits and a positive one of 600, and puts 60 on the customer's balance. Later, 90 of the month are refunded.

-- The sales whose refunds must be recomputed, with the part of each refund that only pays out a customer balance.
-- A payout takes no credits, because the negative line that made the balance has already taken them. Only a sale of a
-- period with such a line can pay out, the newest first, and only what later invoices have not used.
-- In the example, 90 are returned, and 60 of them are the payout.
create or replace function /* schema */refunded_sales(account bigint) returns table (order_id text, returned numeric, payout numeric)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- Windows instead of joins, because the generic plan expects few lots and would join them in nested loops.
  return query with lots as (
    select l.*, l.granted > 0 and not l.old_rules and l.subscription_id is not null
      and bool_or(l.reduces > 0 and l.sale_balance > 0) over (partition by l.subscription_id, l.period_end) as is_credited
    from /* schema */credit_lots l where l.account_id = account and l.sale_total is not null),
  sales as (
    select l.order_id, min(l.subscription_id) as subscription_id, max(l.period_start) as start, coalesce(min(l.sale_balance), 0) as balance,
      min(least(l.sale_returned, l.sale_total)) as returned, bool_or(l.is_credited) as is_credited, bool_or(l.omitted or l.refunded > 0) as has_losses
    from lots l group by l.order_id),
  balances as (
    select s.*, sum(s.balance) over subscription as unused,
      coalesce(sum(s.returned) filter (where s.is_credited) over newer, 0) as returned_by_newer
    from sales s
    window subscription as (partition by s.subscription_id),
      newer as (subscription order by s.start desc, s.order_id desc rows between unbounded preceding and 1 preceding))
  select b.order_id collate "default", b.returned, case when b.is_credited then least(b.returned, greatest(0, b.unused - b.returned_by_newer)) else 0 end
  from balances b where b.returned > 0 or b.has_losses;
end $$;

-- Recomputes `refunded`. Each line loses its returned fraction without the payout, from its latest lots first.
-- In the example, the month loses 3,600 * (90 - 60) / 120 = 900 credits.
create or replace function /* schema */refund_credit_lots(account bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  sale record;
begin
  for sale in select * from /* schema */refunded_sales(account) loop
    with lots as (
      select l.*, l.granted + l.reduces as size,
        -- A line with monthly credits has the lots KEY/0, KEY/1 and so on.
        case when l.old_rules then l.lot_key else regexp_replace(l.lot_key, '/\d+$', '') end as line,
        -- A refund that names lines or tax gives each line its own fraction.
        coalesce(l.line_returned * l.sale_total, sale.returned) as returned
      from /* schema */credit_lots l where l.order_id = sale.order_id and l.account_id = account and l.sale_total is not null),
    lines as (
      select l.lot_id, l.size, l.omitted, l.refunded as was,
        case when sale.returned > 0
          then div(sum(l.size) over line * l.returned * (sale.returned - sale.payout), l.sale_total * sale.returned) else 0 end as line_loss,
        sum(l.size) over (line order by l.starts_at desc, l.lot_id desc) - l.size as in_later_lots
      from lots l window line as (partition by l.line)),
    due as (
      select l.lot_id, l.was, case when l.omitted then l.size else least(l.size, greatest(0, l.line_loss - l.in_later_lots)) end as refunded from lines l)
    update /* schema */credit_lots l set refunded = d.refunded from due d where l.lot_id = d.lot_id and d.refunded <> d.was;
  end loop;
end $$;

-- Takes `need` credits for the negative line `minus` from the candidate lots, latest first, and returns what it could
-- not find. `taken` is the total so far, by lot id. Lots of the line's own product give units, so if the line was
-- priced at 3,000 credits a unit and the lot at 1,000, a need of 1,500 takes 500.
-- With monthly credits, it takes at most `per_month` from each month, so that 2 of 5 seats do not empty the last ones.
-- `taken` also counts that, by line and month, because a line can take from one month in several calls.
-- A sale that was paid after `change_expiry` goes last: what the change's own lots gave for it could not be spent in time.
create or replace function /* schema */take_from_lots(minus /* schema */credit_lots, candidates bigint[], own_product_only boolean,
  change_expiry timestamptz, inout need numeric, inout taken jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
  amount bigint;
  of_month numeric;
begin
  for lot in
    select l.lot_id::text as id, l.granted - l.refunded as kept, coalesce((taken ->> l.lot_id::text)::bigint, 0) as lost,
      -- Counted back from the period's end in average months. Real ones differ from those by less than a tenth.
      case when minus.per_month is not null and l.per_unit > 0 and bool_or(isfinite(l.starts_at)) over ()
        then minus.lot_id || '/' || ceil(extract(epoch from l.period_end - greatest(l.starts_at, l.period_start)) / 2629800 - 0.1) end as month,
      case when own_product_only then coalesce(l.per_unit::numeric / minus.per_unit, 1) else 1 end as rate
    from /* schema */credit_lots l
    cross join lateral (select (l.paid_at >= change_expiry and l.order_id <> minus.order_id) is true as is_late) p
    where l.lot_id = any (candidates) and l.granted > l.refunded and not l.superseded and (minus.old_rules or not l.trial)
      and (not own_product_only or (not p.is_late and (l.aliases || l.product) && (minus.aliases || minus.product)))
    -- A new interval and a later change go last, because their credits can outlast the returned ones. Lines without
    -- `paid_at` were booked without this rule, and keep their order.
    order by p.is_late, minus.paid_at is not null and (l.period_end is distinct from minus.period_end or l.period_start > minus.period_start),
      -- With monthly credits, what this change and later ones sold goes last. Otherwise more seats in mid-year would
      -- empty the last months of both sales, and leave the credits of both in the first.
      case when bool_or(isfinite(l.starts_at)) over () then (greatest(l.period_start, minus.period_start),
        l.order_id = minus.order_id and l.period_start >= minus.period_start) end,
      greatest(l.starts_at, l.period_start) desc, l.order_id desc, l.lot_key desc
  loop
    amount := least(lot.kept - lot.lost, round(need * lot.rate));
    if lot.month is not null then
      of_month := coalesce((taken ->> lot.month)::numeric, 0);
      amount := least(amount, greatest(0, round((minus.per_month - of_month) * lot.rate)));
      taken := taken || jsonb_build_object(lot.month, of_month + amount / lot.rate);
    end if;
    taken := taken || jsonb_build_object(lot.id, lot.lost + amount);
    need := case when amount = round(need * lot.rate) then 0 else need - amount / lot.rate end;
    exit when need = 0;
  end loop;
end $$;

-- What negative lines take, by lot id. In the example, the downgrade takes 2,400 of the 2,700 credits that the month
-- has kept. Had the month never been paid, it would take the 600 of its own positive line instead.
create or replace function /* schema */reduced_credit_lots(account bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  taken jsonb := '{}';
  needs numeric[] := '{}';
  minus record;
  missing numeric;
  uncapped /* schema */credit_lots;
begin
  for minus in
    with lots as (
      select l as lot, l.lot_id, array_agg(l.lot_id) over (partition by coalesce(l.subscription_id, l.order_id), l.credit, l.period_end) as same_period,
        array_agg(l.lot_id) over change as same_change, min(l.expires_at) over change as change_expiry,
        array_agg(l.lot_id) filter (where l.expires_at <= l.paid_at) over change as never_usable
      from /* schema */credit_lots l where l.account_id = account and l.order_id is not null
      window change as (partition by l.order_id, l.credit, l.period_start)),
    lines as (
      select l.*, row_number() over (order by (l.lot).period_start, (l.lot).order_id, (l.lot).lot_key)::integer as n
      from lots l where (l.lot).reduces > (l.lot).refunded)
    select l.*, step from lines l, generate_series(1, 2) step order by step, l.n
  loop
    if minus.step = 1 then
      -- Every line first takes from its own product in its own period.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period, true, minus.change_expiry, (minus.lot).reduces - (minus.lot).refunded, taken) t;
      needs[minus.n] := missing;
    elsif needs[minus.n] <> 0 and not (minus.lot).old_rules then
      -- The rest comes from any product in that period, or in the same change.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period || minus.same_change, false, minus.change_expiry, needs[minus.n], taken) t;
      continue when missing = 0 or (minus.lot).per_month is null;
      uncapped := minus.lot;
      uncapped.per_month := null;
      -- A change that was billed late has kept expired months only to offset this line, so its last month stays usable.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(uncapped, minus.never_usable, false, minus.change_expiry, missing, taken) t;
      select t.taken into taken
      from /* schema */take_from_lots(uncapped, minus.same_period || minus.same_change, false, minus.change_expiry, missing, taken) t;
    end if;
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
