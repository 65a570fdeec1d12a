-- Holds. A hold touches no lot. Balances subtract it until it is settled or expires, so expiry needs no job.

create or replace function /* schema */held_credits(account /* schema */credit_accounts, credit_name text, moment timestamptz) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if (account.has_holds or account.merged_ids <> '{}') is not true then return 0; end if;
  return (select coalesce(sum(h.amount), 0) from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.settled is null and h.expires_at > moment);
end $$;

-- Accounts may have used the same key before they were merged. A name finds its own hold, then one that it took over.
-- The order must not depend on anything that `reserve` changes, or `settle` could find another hold than it did.
create or replace function /* schema */find_credit_hold(account /* schema */credit_accounts, asked text, credit_name text, hold_key text)
returns /* schema */credit_holds language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hold /* schema */credit_holds;
begin
  if account.merged_ids = '{}' then
    select * into hold from /* schema */credit_holds h where h.account_id = account.account_id and h.credit = credit_name and h.key = hold_key;
    return hold;
  end if;
  select * into hold from /* schema */credit_holds h
  where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.key = hold_key
  -- A subquery, because the generic plan of a join scans every account.
  order by (select array_position(a.account_id || a.merged_ids, h.account_id) from /* schema */credit_accounts a where a.subject = asked),
    array_position(account.merged_ids || account.account_id, h.account_id) limit 1;
  return hold;
end $$;

-- The hold that another subject settled with this key from credits that have since moved to `account`.
create or replace function /* schema */moved_hold(account /* schema */credit_accounts, credit_name text, hold_key text)
returns /* schema */credit_holds language sql stable set search_path = pg_catalog, pg_temp as $$
  select h.* from /* schema */moved_spend(account, credit_name, hold_key) m
  join /* schema */credit_accounts a on a.subject = m.subject collate "C"
  join /* schema */credit_holds h on h.account_id = a.account_id and h.credit = credit_name and h.key = hold_key
  where m.amount > 0
$$;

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

-- Charges a hold, earliest expiry first. While the hold is open, credits that were frozen or taken back since it began
-- still count, as if the settlement had come first, and its amount may come from lots that have expired since.
-- What the lots lack goes to the overdraft lot.
create or replace function /* schema */charge_credit_hold(account bigint, hold /* schema */credit_holds, wanted bigint, moment timestamptz) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  started constant timestamptz := /* schema */billing_time(statement_timestamp());
  covered bigint := case when hold.expires_at > moment then hold.amount else 0 end;
  missing bigint := wanted;
  lot record;
  taken bigint;
  parts integer := 0;
  overdraft bigint;
  revoked_lots bigint[];
  revoked_amounts bigint[];
begin
  perform from /* schema */credit_lots l
  where l.account_id = account and l.credit = hold.credit and l.live and not l.closed and l.expires_at <= started;
  if found then perform /* schema */settle_credit_debt(account); end if;
  if hold.expires_at > moment then
    select array_agg(r.lot_id), array_agg(r.amount) into revoked_lots, revoked_amounts from (
      select e.lot_id, -sum(e.amount) as amount from /* schema */credit_accounts a
      join /* schema */credit_entries e on e.account_id = any (a.merged_ids || a.account_id)
      where a.account_id = account and e.credit = hold.credit and e.kind in ('revoke', 'restore') and e.part = 1 and e.recorded_at > hold.held_at
      group by e.lot_id) r where r.amount > 0;
  end if;
  for lot in
    select l.lot_id, l.remaining + r.revoked as remaining, l.closed from (
      select * from /* schema */credit_lots x where x.account_id = account and x.credit = hold.credit and x.live and not x.closed
      union all
      select * from /* schema */credit_lots x where x.lot_id = any (revoked_lots) and not x.live and not x.closed
      union all
      select * from /* schema */credit_lots x where x.account_id = account and x.credit = hold.credit and x.closed
        and x.expires_at > hold.held_at and x.expires_at < 'infinity') l
    cross join lateral (select coalesce(revoked_amounts[array_position(revoked_lots, l.lot_id)], 0) as revoked) r
    where l.remaining + r.revoked > 0 and l.starts_at <= started and (not l.frozen or (l.frozen_at > hold.held_at and hold.expires_at > moment))
    order by l.expires_at, l.lot_id
  loop
    taken := least(missing, lot.remaining, case when lot.closed then covered end);
    continue when taken = 0;
    covered := greatest(0, covered - taken);
    parts := parts + 1;
    update /* schema */credit_lots l set spent = l.spent + taken where l.lot_id = lot.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, part)
    values (hold.account_id, hold.credit, lot.lot_id, 'spend', -taken, hold.key, parts);
    missing := missing - taken;
    if missing = 0 then return; end if;
  end loop;
  select l.lot_id into overdraft from /* schema */credit_lots l
  where l.account_id = account and l.credit = hold.credit and l.granted = 0 and l.order_id is null limit 1;
  if not found then
    insert into /* schema */credit_lots (account_id, credit, granted) values (account, hold.credit, 0) returning lot_id into overdraft;
  end if;
  update /* schema */credit_lots l set spent = l.spent + missing where l.lot_id = overdraft;
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, part)
  values (hold.account_id, hold.credit, overdraft, 'spend', -missing, hold.key, parts + 1);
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
