-- Holds and the free plan's allowances. No row is rewritten.
-- A hold touches no lot. Balances subtract it until it is settled or expires, so expiry needs no job.
create table /* schema */credit_holds (
  account_id bigint not null,
  credit text collate "C" not null,
  key text collate "C" not null,
  amount bigint not null,
  held_at timestamptz not null,
  -- -infinity once it is released.
  expires_at timestamptz not null,
  -- What was charged. It is final.
  settled bigint,
  constraint credit_holds_pkey primary key (account_id, credit, key),
  constraint credit_holds_amounts_check check (amount > 0 and settled > 0)
);
create index credit_holds_open_idx on /* schema */credit_holds (account_id, credit, expires_at) where settled is null;

-- Lets an account that never had a hold skip that table.
alter table /* schema */credit_accounts add has_holds boolean not null default false;

-- An overdraft lot has no grant and no sale. It carries what a settlement could not find.
alter table /* schema */credit_lots add free boolean not null default false,
  drop constraint credit_lots_amounts_check,
  add constraint credit_lots_amounts_check check (least(revoked, spent, repaid) >= 0
    and (greatest(revoked, spent + repaid) <= granted or (order_id is null and greatest(granted, revoked, repaid) = 0))) not valid;
create index credit_lots_expiry_idx on /* schema */credit_lots (account_id, credit, expires_at) where expires_at < 'infinity';

-- A page of an account's history reads only its own spends.
create index credit_entries_history_idx on /* schema */credit_entries (account_id, kind, recorded_at) where part = 1;

create or replace view /* schema */credit_balances as
select a.subject, c.credit, coalesce(t.balance, 0) - h.held as balance, coalesce(t.frozen, 0) as frozen, coalesce(t.upcoming, 0) as upcoming, h.held
from /* schema */credit_accounts a
cross join lateral (select distinct l.credit from /* schema */credit_lots l where l.account_id = a.account_id and l.granted > 0) c
left join lateral (select * from /* schema */credit_totals x where x.account_id = a.account_id and x.credit = c.credit offset 0) t on true
cross join lateral (select coalesce(sum(x.amount), 0)::bigint as held from /* schema */credit_holds x
  where x.account_id = any (a.merged_ids || a.account_id) and x.credit = c.credit and x.settled is null
    and x.expires_at > /* schema */billing_time(statement_timestamp())) h;

create or replace view /* schema */credit_history as
select a.subject, e.entry_id, e.credit, e.kind, e.amount, e.key, e.lot_id, l.order_id,
  case when l.free and e.kind = 'grant' then 'free plan' else o.reason end as reason, o.actor, e.recorded_at
from /* schema */credit_accounts a
join /* schema */credit_entries e on e.account_id = any (a.merged_ids || a.account_id)
join /* schema */credit_lots l on l.lot_id = e.lot_id and l.account_id = a.account_id
left join /* schema */operator_acts o on o.act_id = e.act_id;

-- The account of a subject, or of the subject it was merged into, without a lock.
create function /* schema */find_credit_account(asked text) returns /* schema */credit_accounts
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  account /* schema */credit_accounts;
begin
  select * into account from /* schema */credit_accounts a
  where a.subject = coalesce((select m.into_subject from /* schema */subject_merges m where m.from_subject = asked), asked);
  return account;
end $$;

create function /* schema */held_credits(account /* schema */credit_accounts, credit_name text, moment timestamptz) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if (account.has_holds or account.merged_ids <> '{}') is not true then return 0; end if;
  return (select coalesce(sum(h.amount), 0) from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.settled is null and h.expires_at > moment);
end $$;

create or replace function /* schema */credit_balance(asked text, credit_name text) returns bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */find_credit_account(asked);
begin
  return coalesce((select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name), 0)
    - /* schema */held_credits(account, credit_name, /* schema */billing_time(statement_timestamp()));
end $$;

-- The balance as far as refunds and disputes explain it: without holds, and without settlements since the last take-back.
create function /* schema */credit_balance_after_refunds(asked text, credit_name text) returns bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */find_credit_account(asked);
  accounts constant bigint[] := account.merged_ids || account.account_id;
  balance constant bigint := (select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name);
begin
  if (balance < 0) is not true then return coalesce(balance, 0); end if;
  return balance - (select coalesce(sum(e.amount), 0) from /* schema */credit_entries e
    where e.account_id = any (accounts) and e.credit = credit_name and e.kind in ('spend', 'unspend')
      and e.entry_id > (select coalesce(max(r.entry_id), 0) from /* schema */credit_entries r
        where r.account_id = any (accounts) and r.kind = 'revoke' and r.part = 1 and r.credit = credit_name)
      and exists (select from /* schema */credit_holds h where h.account_id = e.account_id and h.credit = credit_name and h.key = e.key offset 0));
end $$;

-- What the free plan owes now. `rule` is {amount, every, unless}. An unexpired allowance blocks the next, even when
-- it is empty, so subscribing and canceling does not refill it.
create function /* schema */due_allowance(asked text, credit_name text, rule jsonb) returns bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant bigint := (/* schema */find_credit_account(asked)).account_id;
begin
  perform from /* schema */credit_lots l where l.account_id = account and l.credit = credit_name and l.free
    and l.expires_at > /* schema */billing_time(statement_timestamp()) and l.expires_at < 'infinity';
  if found then return 0; end if;
  perform from jsonb_array_elements_text(rule -> 'unless') u(name) where /* schema */has_entitlement(asked, u.name);
  return case when found then 0 else (rule ->> 'amount')::bigint end;
end $$;

-- Locks the account and grants the allowance that is due. It has no start: a call that waited for the lock across
-- midnight would take the new lot for an upcoming one.
create function /* schema */open_credit_account(asked text, credit_name text, rule jsonb) returns /* schema */credit_accounts
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, rule is not null);
  due bigint;
begin
  if rule is null then return account; end if;
  due := /* schema */due_allowance(asked, credit_name, rule);
  if due = 0 then return account; end if;
  perform /* schema */settle_credit_debt(account.account_id);
  with lot as (
    insert into /* schema */credit_lots (account_id, credit, granted, free, expires_at)
    values (account.account_id, credit_name, due, true, (date_trunc(rule ->> 'every', /* schema */billing_time(statement_timestamp()) at time zone 'UTC')
      + ('1 ' || (rule ->> 'every'))::interval) at time zone 'UTC') returning lot_id)
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount) select account.account_id, credit_name, lot.lot_id, 'grant', due from lot;
  return account;
end $$;

-- Two accounts may have used the same key before they were merged. Each name then finds its own hold.
create function /* schema */find_credit_hold(account /* schema */credit_accounts, asked text, credit_name text, hold_key text)
returns /* schema */credit_holds language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hold /* schema */credit_holds;
begin
  select * into hold from /* schema */credit_holds h
  where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.key = hold_key
  -- A subquery, because the generic plan of a join scans every account.
  order by (select a.subject <> asked from /* schema */credit_accounts a where a.account_id = h.account_id), h.held_at limit 1;
  return hold;
end $$;

create or replace function /* schema */spend_credits(asked text, credit_name text, wanted bigint, spend_key text, out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account /* schema */credit_accounts;
  lot record;
  missing bigint := wanted;
  taken bigint;
  parts integer := 0;
  holder bigint;
begin
  if (wanted > 0 and spend_key <> '') is not true then
    raise exception 'spending needs a positive amount and a key' using errcode = '22023';
  end if;
  account := /* schema */lock_credit_account(asked, false);
  select t.balance into balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name;
  balance := coalesce(balance, 0);
  if account.has_holds or account.merged_ids <> '{}' then
    balance := balance - /* schema */held_credits(account, credit_name, /* schema */billing_time(clock_timestamp()));
    select h.account_id into holder from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.key = spend_key;
  end if;
  -- Most keys are new, and this probe is much cheaper than the aggregate.
  perform from /* schema */credit_entries e
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name;
  if found then
    -- Two accounts may have used the same key before they were merged.
    select case when bool_or(e.kind = 'unspend') then 'unspent' when sum(e.amount) = -wanted then 'replayed' else 'used' end
    into outcome from /* schema */credit_entries e
    where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind <> 'grant'
      and e.account_id is distinct from holder
    group by e.account_id order by 1 limit 1;
    if found then return; end if;
  end if;
  if holder is not null or balance < wanted then
    outcome := case when holder is null then 'refused' else 'held' end;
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

create function /* schema */spend_with_allowance(asked text, credit_name text, wanted bigint, spend_key text, rule jsonb,
  out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform /* schema */open_credit_account(asked, credit_name, rule);
  select s.outcome, s.balance into outcome, balance from /* schema */spend_credits(asked, credit_name, wanted, spend_key) s;
end $$;

create function /* schema */reserve_credits(asked text, credit_name text, wanted bigint, hold_key text, ms bigint, rule jsonb,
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
end $$;

-- Charges a hold, earliest expiry first. While the hold is open, lots that were frozen since it began still count, and
-- its amount may come from lots that have expired since. What the lots lack goes to the overdraft lot.
create function /* schema */charge_credit_hold(account bigint, hold /* schema */credit_holds, wanted bigint, moment timestamptz) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  started constant timestamptz := /* schema */billing_time(statement_timestamp());
  covered bigint := case when hold.expires_at > moment then hold.amount else 0 end;
  missing bigint := wanted;
  lot record;
  taken bigint;
  parts integer := 0;
  overdraft bigint;
begin
  perform from /* schema */credit_lots l
  where l.account_id = account and l.credit = hold.credit and l.live and not l.closed and l.expires_at <= started;
  if found then perform /* schema */settle_credit_debt(account); end if;
  for lot in
    select l.lot_id, l.remaining, l.closed from (
      select * from /* schema */credit_lots x where x.account_id = account and x.credit = hold.credit and x.live and not x.closed
      union all
      select * from /* schema */credit_lots x where x.account_id = account and x.credit = hold.credit and x.closed
        and x.expires_at > hold.held_at and x.expires_at < 'infinity') l
    where l.remaining > 0 and l.starts_at <= started and (not l.frozen or (l.frozen_at > hold.held_at and hold.expires_at > moment))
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

-- Never refuses, because the work is done. A release is not final: a late one must not make a retry free.
create function /* schema */settle_credits(asked text, credit_name text, wanted bigint, hold_key text, rule jsonb,
  out outcome text, out balance bigint, out amount bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  hold constant /* schema */credit_holds := /* schema */find_credit_hold(account, asked, credit_name, hold_key);
begin
  if (wanted >= 0) is not true then
    raise exception 'settling needs an amount from 0' using errcode = '22023';
  end if;
  if hold.key is null then
    outcome := 'unheld';
    return;
  end if;
  if rule is not null then perform /* schema */open_credit_account(asked, credit_name, rule); end if;
  amount := coalesce(hold.settled, wanted);
  outcome := case when hold.settled is null then 'done' else 'replayed' end;
  if outcome = 'done' then
    if wanted > 0 then perform /* schema */charge_credit_hold(account.account_id, hold, wanted, moment); end if;
    update /* schema */credit_holds h set settled = nullif(wanted, 0), expires_at = case when wanted > 0 then h.expires_at else '-infinity' end
    where h.account_id = hold.account_id and h.credit = credit_name and h.key = hold_key;
  end if;
  balance := coalesce((select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name), 0)
    - /* schema */held_credits(account, credit_name, moment);
end $$;

-- One row per entitlement and, if `with_credits`, per credit. `allowance` marks a credit that has its free lot.
create function /* schema */subject_access(asked text, with_credits boolean, with_allowances boolean)
returns table (kind text, name text, amount bigint)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  present constant text := coalesce((select m.into_subject from /* schema */subject_merges m where m.from_subject = asked), asked);
  account /* schema */credit_accounts;
begin
  -- The rows of current_entitlements, with a plan that is cheaper to start.
  return query select 'entitlement', e.entitlement collate "default", case when count(*) > 1 and exists (
      select from /* schema */entitlement_rules r where r.entitlement = e.entitlement and r.combine = 'sum' offset 0)
    then sum(e.quantity)::bigint else max(e.quantity) end
  from /* schema */entitlements e
  where e.subject = any (present || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = present))
    and e.active and (e.valid_until is null or e.valid_until > /* schema */billing_time())
  group by e.entitlement;
  if not with_credits then return; end if;
  select * into account from /* schema */credit_accounts a where a.subject = present;
  if not found then return; end if;
  return query select 'credit', t.credit collate "default", t.balance from /* schema */credit_totals t where t.account_id = account.account_id;
  if account.has_holds or account.merged_ids <> '{}' then
    return query select 'credit', h.credit collate "default", -h.amount from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.settled is null
      and h.expires_at > /* schema */billing_time(statement_timestamp());
  end if;
  if with_allowances then
    return query select 'allowance', l.credit collate "default", l.granted from /* schema */credit_lots l
    where l.account_id = account.account_id and l.free and l.expires_at > /* schema */billing_time(statement_timestamp()) and l.expires_at < 'infinity';
  end if;
end $$;

create or replace function /* schema */erase_step_credits(names text[], pseudonyms text[], subjects integer) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  salt constant text := gen_random_uuid();
  accounts constant bigint[] := array(
    select a.account_id from /* schema */credit_accounts a where a.subject = any (names[1:subjects]) order by a.subject for update);
begin
  update /* schema */credit_accounts a set subject = pseudonyms[array_position(names, a.subject)] where a.account_id = any (accounts);
  update /* schema */credit_entries e set key = 'erased:' || encode(sha256(convert_to(salt || e.key, 'UTF8')), 'hex')
  where e.account_id = any (accounts) and e.key is not null;
  update /* schema */credit_holds h set key = 'erased:' || encode(sha256(convert_to(salt || h.key, 'UTF8')), 'hex'), expires_at = '-infinity'
  where h.account_id = any (accounts);
end $$;

revoke execute on function /* schema */find_credit_account, /* schema */held_credits, /* schema */credit_balance_after_refunds,
  /* schema */due_allowance, /* schema */open_credit_account, /* schema */find_credit_hold, /* schema */spend_with_allowance,
  /* schema */reserve_credits, /* schema */charge_credit_hold, /* schema */settle_credits, /* schema */subject_access from public;
