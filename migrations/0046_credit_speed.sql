-- Grouped credit calls, a history that reads one page, retention, and credits that end with their renewal.
-- The indexes say "if not exists", so that a large installation can build them concurrently beforehand.
create index if not exists credit_entries_page_idx on /* schema */credit_entries (account_id, credit, kind, recorded_at) where part = 1;
create index if not exists credit_entries_lot_idx on /* schema */credit_entries (lot_id) where kind in ('grant', 'revoke', 'restore');
-- The second condition always holds. It keeps a query that does not ask for an age from scanning every open hold here.
create index if not exists credit_holds_age_idx on /* schema */credit_holds (held_at) where settled is null and held_at is not null;
create index credit_lots_start_idx on /* schema */credit_lots (account_id, credit, starts_at) where starts_at > '-infinity';
drop index /* schema */credit_entries_history_idx;

alter table /* schema */credit_lots add ends_with_renewal boolean not null default false;

create table /* schema */credit_retention (
  one_row boolean not null default true,
  -- Entries up to this one have been rolled up.
  entry_id bigint not null default 0,
  -- The transaction that may delete entries.
  xid xid8,
  constraint credit_retention_pkey primary key (one_row),
  constraint credit_retention_one_row_check check (one_row)
);
insert into /* schema */credit_retention default values;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The amounts of a kind and name add up. Starting `current_entitlements` costs more than the whole read, so only merged
-- subjects use that view.
create or replace function /* schema */subject_access(asked text, with_credits boolean, with_allowances boolean)
returns table (kind text, name text, amount bigint)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  present text;
  previous text;
  account /* schema */credit_accounts;
begin
  select m.into_subject into present from /* schema */subject_merges m where m.from_subject = asked or m.into_subject = asked;
  if found then
    return query select 'entitlement', c.entitlement collate "default", c.quantity from /* schema */current_entitlements c where c.subject = present;
  else
    present := asked;
    kind := 'entitlement';
    for name, amount in
      select e.entitlement, e.quantity from /* schema */entitlements e
      where e.subject = asked and e.active and (e.valid_until is null or e.valid_until > /* schema */billing_time()) order by 1, 2 desc
    loop
      if name = previous then
        continue when not exists (select from /* schema */entitlement_rules r where r.entitlement = name and r.combine = 'sum');
      end if;
      previous := name;
      return next;
    end loop;
  end if;
  if not with_credits then return; end if;
  select * into account from /* schema */credit_accounts a where a.subject = present;
  if not found then return; end if;
  return query select 'credit', t.credit collate "default", t.balance from /* schema */credit_totals t where t.account_id = account.account_id;
  if account.has_holds or account.merged_ids <> '{}' then
    return query select 'credit', h.credit collate "default", -sum(h.amount)::bigint from /* schema */credit_holds h
    where h.account_id = any (account.merged_ids || account.account_id) and h.settled is null
      and h.expires_at > /* schema */billing_time(statement_timestamp()) group by h.credit;
  end if;
  if with_allowances then
    return query select 'allowance', l.credit collate "default", l.granted from /* schema */credit_lots l
    where l.account_id = account.account_id and l.free and l.expires_at > /* schema */billing_time(statement_timestamp()) and l.expires_at < 'infinity';
  end if;
end $$;

-- Whether adding credits could take the balance past JavaScript's largest safe integer, now or later. Credits that are
-- held, frozen or upcoming count, because they return to the balance without another check.
create or replace function /* schema */would_overflow(account bigint, credit_name text, added numeric) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return added + coalesce((select t.balance::numeric + coalesce(t.frozen, 0) + coalesce(t.upcoming, 0)
    from /* schema */credit_totals t where t.account_id = account and t.credit = credit_name), 0) > 9007199254740991;
end $$;
revoke execute on function /* schema */would_overflow from public;

-- Locks the accounts that no other transaction holds, and returns their ids in the order of `subjects`. The id is null
-- if the account is locked, missing or merged into another. It never waits, so it needs no lock order.
create or replace function /* schema */lock_free_credit_accounts(subjects text[]) returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  ids bigint[];
  names text[];
begin
  -- An update, for the same reason as in `lock_credit_account`.
  with locked as (
    update /* schema */credit_accounts a set merged_ids = a.merged_ids
    where a.account_id = any (array(select f.account_id from /* schema */credit_accounts f where f.subject = any (subjects) for no key update skip locked))
    returning a.account_id, a.subject)
  select array_agg(l.account_id), array_agg(l.subject) into ids, names from locked l;
  -- This statement sees a merge that committed just before the lock.
  return array(
    select case when not exists (select from /* schema */subject_merges m where m.from_subject = c.subject offset 0)
      then ids[array_position(names, c.subject)] end
    from unnest(subjects) with ordinality c(subject, place) order by c.place);
end $$;
revoke execute on function /* schema */lock_free_credit_accounts from public;

-- Books the ordinary calls with one write per table, and returns the balance after each, or null if it was not booked.
-- A call is ordinary if its key is new (for a settlement: has an open hold), it leaves no negative balance, and the
-- account's first lot pays for it. An account's booking stops before its first other call. The caller holds the locks.
create or replace function /* schema */book_ordinary_calls(credit_name text, rule jsonb, ids bigint[], keys text[], kinds text[],
  amounts bigint[], hold_ms bigint[]) returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  started constant timestamptz := /* schema */billing_time(statement_timestamp());
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  has_settlements constant boolean := 'settle' = any (kinds);
  balances bigint[];
  may_top_up boolean;
begin
  with accounts as materialized (
    select a.account_id, a.merged_ids, a.has_holds, a.has_top_ups, lot.lot_id, lot.remaining,
      t.balance - case when a.has_holds or a.merged_ids <> '{}' then /* schema */held_credits(a, credit_name, moment) else 0 end as balance,
      -- A hold from before this time may draw on credits that have since expired, been frozen or been taken back.
      case when has_settlements then greatest('-infinity',
        (select max(l.expires_at) from /* schema */credit_lots l
          where l.account_id = a.account_id and l.credit = credit_name and l.expires_at <= started and l.expires_at < 'infinity'),
        (select max(l.frozen_at) from /* schema */credit_lots l where l.account_id = a.account_id and l.credit = credit_name and l.live and l.frozen),
        (select max(e.recorded_at) from /* schema */credit_entries e
          where e.account_id = any (a.merged_ids || a.account_id) and e.credit = credit_name and e.kind = 'revoke' and e.part = 1)) end as disturbed_at
    from /* schema */credit_accounts a
    cross join lateral (select x.balance from /* schema */credit_totals x where x.account_id = a.account_id and x.credit = credit_name offset 0) t
    cross join lateral (select l.lot_id, l.remaining from /* schema */credit_lots l
      where l.account_id = a.account_id and l.credit = credit_name and l.live and l.remaining > 0 and not l.frozen and not l.closed
        and l.starts_at <= started and l.expires_at > started order by l.expires_at, l.lot_id limit 1) lot
    where a.account_id = any (ids) and (rule is null or /* schema */due_allowance(a.subject, credit_name, rule) = 0)),
  calls as (
    select c.*, a.lot_id, a.has_holds, a.has_top_ups,
      a.balance + sum(coalesce(h.amount, 0) - c.amount) over earlier as balance,
      a.remaining - sum(case when c.kind = 'reserve' then 0 else c.amount end) over earlier as remaining,
      array_position(keys, c.key) = c.place and c.key <> '' and case c.kind
        when 'settle' then c.amount >= 0 and h.is_open and h.held_at > a.disturbed_at
        else c.amount > 0 and (c.kind = 'spend' or c.ms > 0) and h.amount is null and not exists (select from /* schema */credit_entries e
          where e.account_id = any (a.merged_ids || a.account_id) and e.credit = credit_name and e.key = c.key offset 0) end
        and (a.merged_ids = '{}' or not exists (select from /* schema */credit_holds m
          where m.account_id = any (a.merged_ids) and m.credit = credit_name and m.key = c.key offset 0)) as has_plain_key
    from unnest(ids, keys, kinds, amounts, hold_ms) with ordinality c(account_id, key, kind, amount, ms, place)
    join accounts a using (account_id)
    left join lateral (select x.amount, x.held_at, x.settled is null and x.expires_at > moment as is_open from /* schema */credit_holds x
      where a.has_holds and x.account_id = a.account_id and x.credit = credit_name and x.key = c.key offset 0) h on true
    window earlier as (partition by c.account_id order by c.place)),
  ordinary as materialized (
    select * from (
      select c.*, bool_and((c.has_plain_key and c.balance >= 0 and c.remaining >= 0) is true)
        over (partition by c.account_id order by c.place) as is_ordinary from calls c) c
    where c.is_ordinary),
  charges as (select * from ordinary o where o.kind <> 'reserve' and o.amount > 0),
  drawn as (
    update /* schema */credit_lots l set spent = l.spent + (select sum(c.amount) from charges c where c.lot_id = l.lot_id)
    where l.lot_id = any (array(select c.lot_id from charges c))),
  entered as (
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key)
    select c.account_id, credit_name, c.lot_id, 'spend', -c.amount, c.key from charges c order by c.place),
  -- A reservation inserts its hold. A settlement finds its own, so it takes the update.
  held as (
    insert into /* schema */credit_holds as h (account_id, credit, key, amount, held_at, expires_at, settled)
    select o.account_id, credit_name, o.key, greatest(o.amount, 1), moment, coalesce(moment + o.ms * interval '1 millisecond', '-infinity'),
      case when o.kind = 'settle' then nullif(o.amount, 0) end
    from ordinary o where o.kind <> 'spend'
    on conflict (account_id, credit, key) do update
      set settled = excluded.settled, expires_at = case when excluded.settled is null then '-infinity' else h.expires_at end),
  flagged as (
    update /* schema */credit_accounts a set has_holds = true
    where a.account_id = any (array(select o.account_id from ordinary o where o.kind = 'reserve' and not o.has_holds)))
  select array_agg(o.balance order by p.place), bool_or(o.has_top_ups) into balances, may_top_up
  from generate_series(1, cardinality(ids)) p(place) left join ordinary o using (place);
  if may_top_up then
    perform /* schema */start_top_up(a, credit_name, c.lowest)
    from (select u.account_id, min(u.balance) as lowest from unnest(ids, balances) u(account_id, balance) group by 1) c
    join /* schema */credit_accounts a using (account_id) where a.has_top_ups and c.lowest is not null;
  end if;
  return balances;
end $$;
revoke execute on function /* schema */book_ordinary_calls from public;

-- Calls of one subject wait for its lock. Calls of several subjects never wait, so that a locked account delays no
-- other. Those whose account could not be locked get no row, and must be sent again without the others.
create or replace function /* schema */run_credit_calls(credit_name text, rule jsonb, subjects text[], keys text[], kinds text[],
  amounts bigint[], hold_ms bigint[]) returns table (place integer, outcome text, balance bigint, amount bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  is_one_subject constant boolean := subjects[1] = all (subjects);
  ids constant bigint[] := case when is_one_subject
    then array_fill((/* schema */lock_credit_account(subjects[1], false)).account_id, array[cardinality(subjects)])
    else /* schema */lock_free_credit_accounts(subjects) end;
  balances constant bigint[] := /* schema */book_ordinary_calls(credit_name, rule, ids, keys, kinds, amounts, hold_ms);
begin
  for n in 1..cardinality(subjects) loop
    continue when ids[n] is null and not is_one_subject;
    place := n;
    amount := amounts[n];
    if balances[n] is not null then
      outcome := 'done';
      balance := balances[n];
    elsif kinds[n] = 'spend' then
      select s.* into outcome, balance from /* schema */spend_with_allowance(subjects[n], credit_name, amounts[n], keys[n], rule) s;
    elsif kinds[n] = 'reserve' then
      select s.* into outcome, balance from /* schema */reserve_credits(subjects[n], credit_name, amounts[n], keys[n], hold_ms[n], rule) s;
    else
      select s.* into outcome, balance, amount from /* schema */settle_credits(subjects[n], credit_name, amounts[n], keys[n], rule) s;
    end if;
    return next;
  end loop;
end $$;
revoke execute on function /* schema */run_credit_calls from public;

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
  hold constant /* schema */credit_holds := /* schema */find_credit_hold(account, asked, credit_name, hold_key);
  excess constant bigint := wanted - case when hold.expires_at > moment then hold.amount else 0 end;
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

-- Replaces the next old spends by one entry per lot and UTC day, which has no key, and does the same for unspends.
-- Returns how many entries it has passed. It stops before an account that is locked, and the next step starts there.
create or replace function /* schema */roll_up_entries(cutoff timestamptz, most integer) returns integer
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  reached constant bigint := (select r.entry_id from /* schema */credit_retention r for update skip locked);
  ids bigint[];
begin
  with next as (
    select e.entry_id, e.recorded_at, (select l.account_id from /* schema */credit_lots l where l.lot_id = e.lot_id) as owner
    from /* schema */credit_entries e where e.entry_id > reached order by e.entry_id limit most),
  locked as materialized (
    select a.account_id from /* schema */credit_accounts a
    where a.account_id = any (array(select n.owner from next n where n.recorded_at < cutoff)) for no key update skip locked),
  checked as (
    select n.entry_id, bool_and(n.recorded_at < cutoff and n.owner in (select account_id from locked)) over (order by n.entry_id) as is_due from next n)
  select array_agg(c.entry_id order by c.entry_id) into ids from checked c where c.is_due;
  if ids is null then return 0; end if;
  update /* schema */credit_retention set entry_id = ids[cardinality(ids)], xid = pg_current_xact_id();
  with due as (
    -- An entry that an operator or an import made stays, so that repeating that action changes nothing.
    select e.account_id, e.credit, e.key, e.kind, date_trunc('day', e.recorded_at, 'UTC') + interval '23:59:59.999' as day_end
    from /* schema */credit_entries e
    where e.entry_id = any (ids) and e.kind in ('spend', 'unspend') and e.part = 1 and e.key is not null and e.act_id is null),
  replaced as materialized (
    -- All parts of a spend go together, or a repeat would find a smaller amount under its key.
    select p.entry_id, d.day_end from due d, lateral (select x.entry_id from /* schema */credit_entries x
      where x.account_id = d.account_id and x.credit = d.credit and x.key = d.key and x.kind = d.kind offset 0) p
    union all
    -- The totals that earlier steps made for these days.
    select t.entry_id, d.day_end from (select distinct account_id, credit, kind, day_end from due) d, lateral (
      select x.entry_id, x.key from /* schema */credit_entries x
      where x.account_id = d.account_id and x.credit = d.credit and x.kind = d.kind and x.part = 1 and x.recorded_at = d.day_end offset 0) t
    where t.key is null),
  settled as (
    delete from /* schema */credit_holds h where h.ctid = any (array(
      select (select x.ctid from /* schema */credit_holds x where x.account_id = d.account_id and x.credit = d.credit and x.key = d.key)
      from due d where d.kind = 'spend'))),
  removed as (
    delete from /* schema */credit_entries e where e.entry_id = any (array(select r.entry_id from replaced r)) returning e.*)
  -- A total takes the id of its first entry, which keeps its place in the order of entries.
  insert into /* schema */credit_entries (entry_id, account_id, credit, lot_id, kind, amount, recorded_at) overriding system value
  select min(e.entry_id), e.account_id, e.credit, e.lot_id, e.kind, sum(e.amount), r.day_end
  from removed e join replaced r using (entry_id) group by e.account_id, e.credit, e.lot_id, e.kind, r.day_end;
  return cardinality(ids);
end $$;
revoke execute on function /* schema */roll_up_entries from public;

-- Removes old holds that were released or have expired, and returns their number.
create or replace function /* schema */drop_finished_holds(cutoff timestamptz, most integer) returns integer
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  dropped integer;
begin
  with old as materialized (
    select h.ctid as place, h.account_id from /* schema */credit_holds h
    where h.settled is null and h.held_at < cutoff and h.expires_at < cutoff order by h.held_at limit most),
  -- A late settlement locks the account that took this one over, if it was merged.
  owners as materialized (
    select o.account_id, (/* schema */find_credit_account(a.subject)).account_id as owner
    from (select distinct account_id from old) o join /* schema */credit_accounts a using (account_id)),
  locked as materialized (
    select a.account_id as owner from /* schema */credit_accounts a where a.account_id = any (array(select owner from owners)) for no key update skip locked)
  delete from /* schema */credit_holds h
  where h.ctid = any (array(select place from old join owners using (account_id) join locked using (owner))) and h.settled is null and h.expires_at < cutoff;
  get diagnostics dropped = row_count;
  return dropped;
end $$;
revoke execute on function /* schema */drop_finished_holds from public;

-- One step of the retention, over at most `most` rows of each kind. Returns 0 if nothing is due. It waits for no lock.
create or replace function /* schema */roll_up_credits(days integer, most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  cutoff constant timestamptz := date_trunc('day', /* schema */billing_time() - least(days, 36600) * interval '24 hours', 'UTC');
begin
  if (days >= 35) is not true then
    raise exception 'spends are kept for at least 35 days' using errcode = '22023';
  end if;
  return /* schema */roll_up_entries(cutoff, most) + /* schema */drop_finished_holds(cutoff, most);
end $$;
revoke execute on function /* schema */roll_up_credits from public;

-- Inserts the lots that a sale does not have yet. Of several trials of one product or group, the earliest counts.
create or replace function /* schema */add_credit_lots(account bigint, sale_id text, subscription text, lots jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with added as (
    insert into /* schema */credit_lots (account_id, credit, order_id, lot_key, product, subscription_id, period_start, period_end, trial,
      starts_at, expires_at, closed, granted, reduces, per_unit, aliases, ends_with_renewal)
    select account, n.credit, sale_id, n.key, n.product, subscription, p.start, n."periodEnd", n.trial is true,
      coalesce(n."startsAt", '-infinity'), coalesce(n."expiresAt", 'infinity'),
      -- The halves of a change offset each other: left open, an expired lot pays debt before it closes.
      (n."expiresAt" <= /* schema */billing_time(statement_timestamp())) is true and not lots @? '$[*] ? (@.amount < 0)',
      greatest(n.amount, 0), greatest(-n.amount, 0), n."perUnit", n.aliases, n."endsWithRenewal" is true
    from jsonb_to_recordset(lots) n(key text, credit text, product text, amount bigint, trial boolean, "perUnit" bigint, aliases text[],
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
-- They never end before their own period does, which matters if the renewal is paid early.
create or replace function /* schema */end_renewed_lots(account bigint, subscription text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment constant timestamptz := /* schema */billing_time(statement_timestamp());
begin
  update /* schema */credit_lots l set ends_with_renewal = false, expires_at = least(l.expires_at, greatest(l.period_end, moment))
  where l.account_id = account and l.subscription_id = subscription and l.ends_with_renewal and not l.closed and exists (
    select from /* schema */credit_lots n
    where n.account_id = account and n.credit = l.credit and n.subscription_id = subscription and n.granted > 0 and n.period_start >= l.period_end offset 0);
end $$;
revoke execute on function /* schema */end_renewed_lots from public;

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
  end loop;
end $$;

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
revoke execute on function /* schema */book_spend from public;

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

create or replace function /* schema */unspend_credits(asked text, credit_name text, spend_key text, out outcome text, out balance bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  spender bigint;
begin
  select e.account_id into spender from /* schema */credit_entries e join /* schema */credit_accounts a on a.account_id = e.account_id
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind = 'spend'
  order by a.subject <> asked, e.entry_id limit 1;
  if not found then
    outcome := 'unknown';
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
revoke execute on function /* schema */refunded_sales from public;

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
create or replace function /* schema */take_from_lots(minus /* schema */credit_lots, candidates bigint[], own_product_only boolean,
  inout need numeric, inout taken jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
  amount bigint;
begin
  for lot in
    select l.lot_id::text as id, l.granted - l.refunded as kept, coalesce((taken ->> l.lot_id::text)::bigint, 0) as lost,
      case when own_product_only then coalesce(l.per_unit::numeric / minus.per_unit, 1) else 1 end as rate
    from /* schema */credit_lots l
    where l.lot_id = any (candidates) and l.granted > l.refunded and not l.superseded and (minus.old_rules or not l.trial)
      and (not own_product_only or (l.aliases || l.product) && (minus.aliases || minus.product))
    order by greatest(l.starts_at, l.period_start) desc, l.order_id desc, l.lot_key desc
  loop
    amount := least(lot.kept - lot.lost, round(need * lot.rate));
    taken := taken || jsonb_build_object(lot.id, lot.lost + amount);
    need := case when amount = round(need * lot.rate) then 0 else need - amount / lot.rate end;
    exit when need = 0;
  end loop;
end $$;
revoke execute on function /* schema */take_from_lots from public;

-- What negative lines take, by lot id. In the example, the downgrade takes 2,400 of the 2,700 credits that the month
-- has kept. Had the month never been paid, it would take the 600 of its own positive line instead.
create or replace function /* schema */reduced_credit_lots(account bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  taken jsonb := '{}';
  needs numeric[] := '{}';
  minus record;
  missing numeric;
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
      select t.taken into taken from /* schema */take_from_lots(minus.lot, minus.same_period || minus.same_change, false, needs[minus.n], taken) t;
    end if;
  end loop;
  return taken;
end $$;

-- Searches every text, JSON and byte column of the schema.
create or replace function /* schema */erasure_scan(names text[]) returns table (place text, matches bigint, spellings text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  rough constant text := /* schema */spelling_pattern(names, false);
  exact constant text := /* schema */spelling_pattern(names, true);
  shortest constant integer := (select min(char_length(name)) from unnest(names) name);
  col record;
begin
  if exact is null then return; end if;
  for col in
    select c.oid::regclass as relation, c.relname || '.' || a.attname as name,
      format(case a.atttypid when 'bytea'::regtype then '/* schema */readable_text(%I)' else '%I::text' end, a.attname) as content
    from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
    where c.relnamespace = (select relnamespace from pg_class where oid = '/* schema */erasures'::regclass)
      and c.relkind in ('r', 'p') and not c.relispartition and has_table_privilege(c.oid, 'select')
      and a.atttypid = any ('{text,text[],varchar,json,jsonb,bytea}'::regtype[]) and a.attname !~ '_sha256$'
      -- These grow with every request. Erasure replaces all keys of its subject there, and leaves those of other subjects.
      and c.relname not in ('credit_entries', 'credit_holds', 'usage_records')
    order by 2
  loop
    -- JSON doubles a backslash, so both forms are returned.
    return query execute format($scan$
      with found as materialized (
        select row_number() over () as n, content from (select %s collate "C" as content from %s offset 0) t
        where octet_length(content) >= $4 and content ~ $2)
      select $1 collate "default", count(distinct n), array_agg(distinct spelling)
      from found, regexp_matches(content, $3, 'g') m, unnest(array[m[1], replace(m[1], '\\', '\')]) spelling
      having count(*) > 0$scan$, col.content, col.relation) using col.name, rough, exact, shortest;
  end loop;
end $$;

-- Refuses every change except two: an update by an erasure, which `refuse_all_but_texts` limits, and the removal of
-- credit entries by `roll_up_entries`.
create or replace function /* schema */refuse_change() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'UPDATE' and tg_level = 'STATEMENT'
    and exists (select from /* schema */erasures e where e.xid = pg_current_xact_id()) then
    return null;
  end if;
  if tg_op = 'DELETE' and tg_table_name = 'credit_entries'
    and exists (select from /* schema */credit_retention r where r.xid = pg_current_xact_id()) then
    return null;
  end if;
  raise exception '% is append-only: record a new row instead', tg_table_name using errcode = '42501';
end $$;

-- End of the generated section.
