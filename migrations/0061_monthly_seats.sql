-- Lots that exist keep their null, so that no past take-back moves to months that are already spent.
alter table /* schema */credit_lots add column per_month bigint;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Inserts the lots that a sale does not have yet. Of several trials of one product or group, the earliest counts.
create or replace function /* schema */add_credit_lots(account bigint, sale_id text, subscription text, lots jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with added as (
    insert into /* schema */credit_lots (account_id, credit, order_id, lot_key, product, subscription_id, period_start, period_end, trial,
      starts_at, expires_at, closed, granted, reduces, per_unit, aliases, ends_with_renewal, per_month)
    select account, n.credit, sale_id, n.key, n.product, subscription, p.start, n."periodEnd", n.trial is true,
      coalesce(n."startsAt", '-infinity'), coalesce(n."expiresAt", 'infinity'),
      -- The halves of a change offset each other: left open, an expired lot pays debt before it closes.
      (n."expiresAt" <= /* schema */billing_time(statement_timestamp())) is true and not lots @? '$[*] ? (@.amount < 0)',
      greatest(n.amount, 0), greatest(-n.amount, 0), n."perUnit", n.aliases, n."endsWithRenewal" is true,
      -- A change that returns all units and sells the new count refills the months itself.
      case when n."perMonth" is not null and not jsonb_path_exists(lots, '$[*] ? (@.amount > 0 && @.product == $p)', jsonb_build_object('p', n.product))
        then n."perMonth" end
    from jsonb_to_recordset(lots) n(key text, credit text, product text, amount bigint, trial boolean, "perUnit" bigint, "perMonth" bigint, aliases text[],
      "startsAt" timestamptz, "expiresAt" timestamptz, "periodStart" timestamptz, "periodEnd" timestamptz, "endsWithRenewal" boolean)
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

-- Takes `need` credits for the negative line `minus` from the candidate lots, latest first, and returns what it could
-- not find. `taken` is the total so far, by lot id. Lots of the line's own product give units, so if the line was
-- priced at 3,000 credits a unit and the lot at 1,000, a need of 1,500 takes 500.
-- A line that returns only some units, such as 2 of 5 seats, takes at most `per_month` from each month.
create or replace function /* schema */take_from_lots(minus /* schema */credit_lots, candidates bigint[], own_product_only boolean,
  inout need numeric, inout taken jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
  amount bigint;
  by_month numeric[];
begin
  for lot in
    select l.lot_id::text as id, l.granted - l.refunded as kept, coalesce((taken ->> l.lot_id::text)::bigint, 0) as lost,
      -- Counted back from the period's end in average months. Real ones differ from those by less than a tenth.
      case when own_product_only and minus.per_month is not null and l.per_unit > 0 and bool_or(isfinite(l.starts_at)) over ()
        then ceil(extract(epoch from l.period_end - greatest(l.starts_at, l.period_start)) / 2629800 - 0.1)::integer end as month,
      case when own_product_only then coalesce(l.per_unit::numeric / minus.per_unit, 1) else 1 end as rate
    from /* schema */credit_lots l
    where l.lot_id = any (candidates) and l.granted > l.refunded and not l.superseded and (minus.old_rules or not l.trial)
      and (not own_product_only or (l.aliases || l.product) && (minus.aliases || minus.product))
    -- With monthly credits, what this change and later ones sold goes last. Otherwise more seats in mid-year would
    -- empty the last months of both sales, and leave the credits of both in the first.
    order by case when bool_or(isfinite(l.starts_at)) over () then (greatest(l.period_start, minus.period_start), l.order_id = minus.order_id) end,
      greatest(l.starts_at, l.period_start) desc, l.order_id desc, l.lot_key desc
  loop
    amount := least(lot.kept - lot.lost, round(need * lot.rate));
    if lot.month is not null then
      amount := least(amount, round((minus.per_month - coalesce(by_month[lot.month], 0)) * lot.rate));
      by_month[lot.month] := coalesce(by_month[lot.month], 0) + amount / lot.rate;
    end if;
    taken := taken || jsonb_build_object(lot.id, lot.lost + amount);
    need := case when amount = round(need * lot.rate) then 0 else need - amount / lot.rate end;
    exit when need = 0;
  end loop;
end $$;

-- End of the generated section.
