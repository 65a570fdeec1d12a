-- Spends, their reversal and manual grants.
--
-- The functions for apps return a refusal as an outcome, because an exception would abort the app's transaction.

-- Spends from an account that the caller has locked, earliest expiry first.
create or replace function /* schema */book_spend(account /* schema */credit_accounts, credit_name text, wanted bigint, spend_key text,
  out outcome text, out balance bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
  missing bigint := wanted;
  taken bigint;
  parts integer := 0;
  holder bigint;
begin
  if (wanted > 0 and spend_key <> '') is not true then
    raise exception 'spending needs a positive amount and a key' using errcode = '22023';
  end if;
  select t.balance into balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name;
  balance := coalesce(balance, 0);
  if account.has_holds or account.merged_ids <> '{}' then
    balance := balance - /* schema */held_credits(account, credit_name, /* schema */billing_time(clock_timestamp()));
    select h.account_id into holder from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.key = spend_key;
  end if;
  -- Most keys are new, and this probe is much cheaper than the aggregate.
  perform from /* schema */credit_entries e
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id || account.moved_from) and e.credit = credit_name;
  if found then
    -- Two accounts may have used the same key before they were merged.
    select case when bool_or(e.kind = 'unspend') then 'unspent' when sum(e.amount) = -wanted then 'replayed' else 'used' end
    into outcome from /* schema */credit_entries e
    where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind <> 'grant'
      and e.account_id is distinct from holder
    group by e.account_id order by 1 limit 1;
    if found then return; end if;
    if holder is null and (/* schema */moved_spend(account, credit_name, spend_key)).amount = wanted then
      outcome := 'replayed';
      return;
    end if;
  end if;
  if holder is not null or balance < wanted then
    outcome := case when holder is null then 'refused' else 'used' end;
    return;
  end if;
  for lot in
    select l.lot_id, l.remaining from /* schema */credit_lots l
    where l.account_id = account.account_id and l.credit = credit_name and l.live and l.remaining > 0 and not l.frozen and not l.closed
      and l.starts_at <= /* schema */billing_time(statement_timestamp()) and l.expires_at > /* schema */billing_time(statement_timestamp())
    order by l.expires_at, l.lot_id
  loop
    taken := least(missing, lot.remaining);
    parts := parts + 1;
    with drawn as (update /* schema */credit_lots l set spent = l.spent + taken where l.lot_id = lot.lot_id)
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, part)
    values (account.account_id, credit_name, lot.lot_id, 'spend', -taken, spend_key, parts);
    missing := missing - taken;
    exit when missing = 0;
  end loop;
  outcome := 'done';
  balance := balance - wanted;
end $$;

create or replace function /* schema */spend_credits(asked text, credit_name text, wanted bigint, spend_key text, out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  booked constant record := /* schema */book_spend(account, credit_name, wanted, spend_key);
begin
  outcome := booked.outcome;
  balance := booked.balance;
  if account.has_top_ups and outcome in ('done', 'refused') then perform /* schema */start_top_up(account, credit_name, balance); end if;
end $$;

create or replace function /* schema */spend_with_allowance(asked text, credit_name text, wanted bigint, spend_key text, rule jsonb,
  out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform /* schema */open_credit_account(asked, credit_name, rule);
  select s.outcome, s.balance into outcome, balance from /* schema */spend_credits(asked, credit_name, wanted, spend_key) s;
end $$;

create or replace function /* schema */unspend_credits(asked text, credit_name text, spend_key text, out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account /* schema */credit_accounts := /* schema */find_credit_account(asked);
  spender bigint;
  earlier text;
begin
  -- After a move, the spend concerns several accounts, which must be locked in order.
  perform /* schema */lock_credit_accounts(jsonb_agg(a.subject) || to_jsonb(asked))
  from /* schema */credit_entries e, lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id and x.moved_to is not null offset 0) l,
    lateral (select x.subject from /* schema */credit_accounts x where x.account_id = any (array[l.account_id, (/* schema */present_lot(l.lot_id)).account_id]) offset 0) a
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id || account.moved_from) and e.credit = credit_name
  having count(*) > 0;
  account := /* schema */lock_credit_account(asked, false);
  select e.account_id into spender from /* schema */credit_entries e join /* schema */credit_accounts a on a.account_id = e.account_id
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind = 'spend'
  order by a.subject <> asked, e.entry_id limit 1;
  if not found then
    earlier := (/* schema */moved_spend(account, credit_name, spend_key)).subject;
    outcome := case when earlier is null then 'unknown' else (/* schema */unspend_credits(earlier, credit_name, spend_key)).outcome end;
    balance := /* schema */credit_balance(asked, credit_name);
    return;
  end if;
  if (select /* schema */would_overflow(account.account_id, credit_name, -sum(e.amount)) and sum(e.amount) < 0 from /* schema */credit_entries e
    where e.key = spend_key and e.account_id = spender and e.credit = credit_name and e.kind in ('spend', 'unspend')) then
    outcome := 'overflow';
    return;
  end if;
  perform /* schema */settle_credit_debt(account.account_id);
  with returned as (
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, part)
    select e.account_id, e.credit, e.lot_id, 'unspend', -e.amount, e.key, e.part from /* schema */credit_entries e
    where e.key = spend_key and e.account_id = spender and e.credit = credit_name and e.kind = 'spend'
    on conflict (account_id, credit, key, kind, part) do nothing returning lot_id, amount)
  update /* schema */credit_lots l set spent = l.spent - r.amount from returned r where l.lot_id = r.lot_id;
  outcome := case when found then 'done' else 'replayed' end;
  if outcome = 'done' then perform /* schema */forward_unspend(spender, credit_name, spend_key); end if;
  perform /* schema */settle_credit_debt(account.account_id);
  balance := /* schema */credit_balance(asked, credit_name);
end $$;

create or replace function /* schema */grant_credits(asked text, credit_name text, wanted bigint, grant_key text, why text, who text, expires timestamptz,
  out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
begin
  if (wanted > 0 and grant_key <> '') is not true then
    raise exception 'a grant needs a positive amount and a key' using errcode = '22023';
  end if;
  select case
    when bool_or(e.amount = wanted) then 'replayed'
    when count(*) > 0 then 'used'
    when expires <= /* schema */billing_time(statement_timestamp()) then 'expired'
    when /* schema */would_overflow(account.account_id, credit_name, wanted) then 'overflow'
    else 'done' end
  into outcome from /* schema */credit_entries e
  where e.key = grant_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind = 'grant';
  if outcome = 'done' then
    perform /* schema */settle_credit_debt(account.account_id);
    with act as (
      insert into /* schema */operator_acts (act, target, reason, actor, details)
      values ('credit grant', 'subject:' || account.subject, why, who,
        jsonb_build_object('credit', credit_name, 'amount', wanted, 'expires_at', expires)) returning act_id),
    lot as (
      insert into /* schema */credit_lots (account_id, credit, granted, expires_at)
      values (account.account_id, credit_name, wanted, coalesce(expires, 'infinity')) returning lot_id)
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, act_id)
    select account.account_id, credit_name, lot.lot_id, 'grant', wanted, grant_key, act.act_id from lot, act;
  end if;
  balance := /* schema */credit_balance(asked, credit_name);
end $$;
