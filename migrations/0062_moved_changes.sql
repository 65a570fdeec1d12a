-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The lots that follow these orders to `target`. A sale's lots stay together. Those of a sale that is over, with
-- nothing left, or in debt stay behind, so that its refund is owed by the subject that spent the credits.
-- A plan change stays together with the sales that it takes from. Apart from them, it would take its share again.
create or replace function /* schema */movable_credit_lots(orders text[], target text) returns setof /* schema */credit_lots
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select l.* from /* schema */credit_lots l
  where l.account_id is distinct from (/* schema */find_credit_account(target)).account_id and l.order_id = any (array(
    with recursive lots as (select * from /* schema */credit_lots x where x.order_id = any (orders)),
    changed as (select distinct x.order_id, x.period_end from lots x where x.period_end in (select period_end from lots where reduces > 0)),
    moving as (
      select x.order_id from lots x group by x.order_id
      having min(x.remaining) >= 0 and bool_or(x.period_end > /* schema */billing_time(statement_timestamp())
        or (x.remaining > 0 and x.expires_at > /* schema */billing_time(statement_timestamp())))
      union
      select other.order_id from moving join changed own using (order_id) join changed other using (period_end))
    select order_id from moving))
  order by l.lot_id
$$;

-- Passes what `unspend` has just returned to moved lots on to their copies. A refund of the sale would not reach it otherwise.
create or replace function /* schema */forward_unspend(spender bigint, credit_name text, spend_key text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  part record;
  copy /* schema */credit_lots;
begin
  for part in
    -- What only pays the debt that stayed behind is not passed on.
    select e.entry_id, least(e.amount, l.granted - l.revoked - l.spent) as amount, l.lot_id, l.account_id from /* schema */credit_entries e,
      lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id and x.moved_to is not null offset 0) l
    where e.account_id = spender and e.credit = credit_name and e.key = spend_key and e.kind = 'unspend' and l.granted > l.revoked + l.spent
  loop
    -- The copy can move again until its account is locked.
    loop
      copy := /* schema */present_lot(part.lot_id);
      perform /* schema */lock_credit_account(a.subject, false) from /* schema */credit_accounts a where a.account_id = copy.account_id;
      exit when copy is not distinct from /* schema */present_lot(part.lot_id);
    end loop;
    perform /* schema */settle_credit_debt(copy.account_id);
    update /* schema */credit_lots l set revoked = l.revoked + part.amount where l.lot_id = part.lot_id;
    update /* schema */credit_lots l set spent = l.spent - part.amount where l.lot_id = copy.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key) values
      (part.account_id, credit_name, part.lot_id, 'revoke', -part.amount, null),
      (copy.account_id, credit_name, copy.lot_id, 'unspend', part.amount, concat('moved:', copy.lot_id, ':', part.entry_id));
    perform /* schema */settle_credit_debt(copy.account_id);
  end loop;
end $$;

-- Entries are append-only and belong to one account, so a lot cannot change accounts. It stays, emptied and detached
-- from its sale, and a copy takes its place. The copy counts what was spent, so refunds work as before.
-- The caller holds the locks of the orders and of all accounts.
create or replace function /* schema */move_credit_lots(orders text[], target text, act bigint) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant bigint := (/* schema */lock_credit_account(target, true)).account_id;
  accounts constant bigint[] := account || array(select distinct m.account_id from /* schema */movable_credit_lots(orders, target) m);
  lot /* schema */credit_lots;
  copy bigint;
  unspent bigint;
begin
  perform /* schema */settle_credit_debt(id) from unnest(accounts) id;
  perform /* schema */inherit_keys(account, accounts);
  for lot in select * from /* schema */movable_credit_lots(orders, target) loop
    -- A negative line has no entries.
    if lot.granted = 0 then
      update /* schema */credit_lots l set account_id = account where l.lot_id = lot.lot_id;
      continue;
    end if;
    unspent := case when lot.closed then 0 else greatest(lot.remaining, 0) end;
    -- Debt stays on the old lot, with the subject that spent the credits.
    lot.spent := lot.spent + least(lot.remaining, 0);
    update /* schema */credit_lots l set order_id = null, lot_key = null, subscription_id = null, trial = false, superseded = false,
      sale_total = null, sale_returned = null, refunded = 0, omitted = false, ends_with_renewal = false, revoked = l.revoked + unspent
    where l.lot_id = lot.lot_id;
    insert into /* schema */credit_lots (account_id, credit, order_id, lot_key, product, subscription_id, period_start, period_end, trial,
      superseded, starts_at, expires_at, granted, refunded, revoked, spent, frozen, frozen_at, closed, per_unit, aliases,
      sale_total, sale_returned, sale_balance, line_returned, omitted, old_rules, ends_with_renewal)
    values (account, lot.credit, lot.order_id, lot.lot_key, lot.product, lot.subscription_id, lot.period_start, lot.period_end, lot.trial,
      lot.superseded, lot.starts_at, lot.expires_at, lot.granted, lot.refunded, lot.revoked, lot.spent + lot.repaid, lot.frozen, lot.frozen_at,
      lot.closed, lot.per_unit, lot.aliases, lot.sale_total, lot.sale_returned, lot.sale_balance, lot.line_returned, lot.omitted, lot.old_rules,
      lot.ends_with_renewal)
    returning lot_id into copy;
    update /* schema */credit_lots l set moved_to = copy where l.lot_id = lot.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, act_id)
    select e.account_id, lot.credit, e.lot_id, e.kind, e.amount, e.key, act from (values
      (lot.account_id, lot.lot_id, 'revoke', -unspent, null),
      (account, copy, 'grant', lot.granted, null),
      (account, copy, 'revoke', -lot.revoked, null),
      (account, copy, 'spend', -lot.spent - lot.repaid, 'moved:' || copy),
      (account, copy, 'freeze', 0, null)) e(account_id, lot_id, kind, amount, key)
    where e.amount <> 0 or (e.kind = 'freeze' and lot.frozen);
  end loop;
  perform /* schema */revoke_credit_lots(id), /* schema */settle_credit_debt(id) from unnest(accounts) id;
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
    order by case when bool_or(isfinite(l.starts_at)) over () then (greatest(l.period_start, minus.period_start),
        l.order_id = minus.order_id and l.period_start >= minus.period_start) end,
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
