-- Credits that wait for a renewal, holds that follow a move, and take-backs by month. No table is rewritten.

alter table /* schema */credit_lots add column usual_expiry timestamptz;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
      sale_total, sale_returned, sale_balance, line_returned, omitted, old_rules, ends_with_renewal, usual_expiry)
    values (account, lot.credit, lot.order_id, lot.lot_key, lot.product, lot.subscription_id, lot.period_start, lot.period_end, lot.trial,
      lot.superseded, lot.starts_at, lot.expires_at, lot.granted, lot.refunded, lot.revoked, lot.spent + lot.repaid, lot.frozen, lot.frozen_at,
      lot.closed, lot.per_unit, lot.aliases, lot.sale_total, lot.sale_returned, lot.sale_balance, lot.line_returned, lot.omitted, lot.old_rules,
      lot.ends_with_renewal, lot.usual_expiry)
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

-- The hold that another subject settled with this key from credits that have since moved to `account`.
create or replace function /* schema */moved_hold(account /* schema */credit_accounts, credit_name text, hold_key text)
returns /* schema */credit_holds language sql stable set search_path = pg_catalog, pg_temp as $$
  select h.* from /* schema */moved_spend(account, credit_name, hold_key) m
  join /* schema */credit_accounts a on a.subject = m.subject collate "C"
  join /* schema */credit_holds h on h.account_id = a.account_id and h.credit = credit_name and h.key = hold_key
  where m.amount > 0
$$;
revoke execute on function /* schema */moved_hold from public;

create or replace function /* schema */reserve_credits(asked text, credit_name text, wanted bigint, hold_key text, ms bigint, rule jsonb,
  out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */open_credit_account(asked, credit_name, rule);
  -- Read after the lock: while this call waited, another may have seen the hold expire and spent its credits.
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  ends constant timestamptz := moment + ms * interval '1 millisecond';
  hold constant /* schema */credit_holds := /* schema */find_credit_hold(account, asked, credit_name, hold_key);
begin
  if (wanted > 0 and hold_key <> '' and ms > 0) is not true then
    raise exception 'a hold needs a positive amount, a key and a duration' using errcode = '22023';
  end if;
  balance := coalesce((select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name), 0)
    - /* schema */held_credits(account, credit_name, moment);
  if hold.settled is not null then
    perform from /* schema */credit_entries e where e.account_id = hold.account_id and e.credit = credit_name and e.key = hold_key and e.kind = 'unspend';
    outcome := case when found then 'unspent' else 'replayed' end;
  elsif hold.expires_at > moment then
    outcome := case when hold.amount = wanted then 'replayed' else 'used' end;
    update /* schema */credit_holds h set expires_at = ends
    where h.account_id = hold.account_id and h.credit = credit_name and h.key = hold_key and h.amount = wanted and h.expires_at < ends;
  elsif hold.key is null and exists (select from /* schema */credit_entries e
    where e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.key = hold_key and e.kind <> 'grant') then
    outcome := 'spent';
  elsif hold.key is null and account.moved_from is not null and (/* schema */moved_hold(account, credit_name, hold_key)).amount = wanted then
    outcome := 'replayed';
  elsif balance < wanted then
    outcome := 'refused';
  else
    insert into /* schema */credit_holds (account_id, credit, key, amount, held_at, expires_at)
    values (coalesce(hold.account_id, account.account_id), credit_name, hold_key, wanted, moment, ends)
    on conflict (account_id, credit, key) do update set amount = excluded.amount, held_at = excluded.held_at, expires_at = excluded.expires_at;
    if not account.has_holds then
      update /* schema */credit_accounts a set has_holds = true where a.account_id = account.account_id;
    end if;
    outcome := 'done';
    balance := balance - wanted;
  end if;
  if account.has_top_ups and outcome in ('done', 'refused') then perform /* schema */start_top_up(account, credit_name, balance); end if;
end $$;

-- Refuses only a debt that JavaScript could not count, because the work is done.
-- A release is not final: a late one must not make a retry free.
create or replace function /* schema */settle_credits(asked text, credit_name text, wanted bigint, hold_key text, rule jsonb,
  out outcome text, out balance bigint, out amount bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  hold /* schema */credit_holds := /* schema */find_credit_hold(account, asked, credit_name, hold_key);
  excess constant bigint := wanted - case when hold.expires_at > moment then hold.amount else 0 end;
begin
  if (wanted >= 0) is not true then
    raise exception 'settling needs an amount from 0' using errcode = '22023';
  end if;
  if hold.key is null then hold := /* schema */moved_hold(account, credit_name, hold_key); end if;
  if hold.key is null then
    outcome := 'unheld';
    return;
  end if;
  if rule is not null then perform /* schema */open_credit_account(asked, credit_name, rule); end if;
  amount := coalesce(hold.settled, wanted);
  outcome := case when hold.settled is null then 'done' else 'replayed' end;
  if outcome = 'done' then
    if excess > 0 and /* schema */credit_balance(asked, credit_name) - excess < -9007199254740991 then
      outcome := 'overflow';
      return;
    end if;
    if wanted > 0 then perform /* schema */charge_credit_hold(account.account_id, hold, wanted, moment); end if;
    update /* schema */credit_holds h set settled = nullif(wanted, 0), expires_at = case when wanted > 0 then h.expires_at else '-infinity' end
    where h.account_id = hold.account_id and h.credit = credit_name and h.key = hold_key;
  end if;
  balance := coalesce((select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name), 0)
    - /* schema */held_credits(account, credit_name, moment);
  if account.has_top_ups and outcome = 'done' then perform /* schema */start_top_up(account, credit_name, balance); end if;
end $$;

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
      n."perMonth"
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
revoke execute on function /* schema */await_renewal from public;

-- Takes `need` credits for the negative line `minus` from the candidate lots, latest first, and returns what it could
-- not find. `taken` is the total so far, by lot id. Lots of the line's own product give units, so if the line was
-- priced at 3,000 credits a unit and the lot at 1,000, a need of 1,500 takes 500.
-- With monthly credits, it takes at most `per_month` from each month, so that 2 of 5 seats do not empty the last ones.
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
      case when minus.per_month is not null and l.per_unit > 0 and bool_or(isfinite(l.starts_at)) over ()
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
        array_agg(l.lot_id) over (partition by l.order_id, l.credit, l.period_start) as same_change
      from /* schema */credit_lots l where l.account_id = account and l.order_id is not null),
    lines as (
      select l.*, row_number() over (order by (l.lot).period_start, (l.lot).order_id, (l.lot).lot_key)::integer as n
      from lots l where (l.lot).reduces > (l.lot).refunded)
    select l.*, step from lines l, generate_series(1, 2) step order by step, l.n
  loop
    if minus.step = 1 then
      -- Every line first takes from its own product in its own period.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period, true, (minus.lot).reduces - (minus.lot).refunded, taken) t;
      needs[minus.n] := missing;
    elsif needs[minus.n] <> 0 and not (minus.lot).old_rules then
      -- The rest comes from any product in that period, or in the same change.
      select t.need, t.taken into missing, taken
      from /* schema */take_from_lots(minus.lot, minus.same_period || minus.same_change, false, needs[minus.n], taken) t;
      continue when missing = 0 or (minus.lot).per_month is null;
      uncapped := minus.lot;
      uncapped.per_month := null;
      select t.taken into taken from /* schema */take_from_lots(uncapped, minus.same_period || minus.same_change, false, missing, taken) t;
    end if;
  end loop;
  return taken;
end $$;

-- End of the generated section.
