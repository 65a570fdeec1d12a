-- Concurrent spends, holds and settlements of one credit, as one statement. The arrays have one element per call.
-- Every call gets the result that it would have had alone, in the order of the arrays.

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
    select a.account_id, a.merged_ids, a.moved_from, a.has_holds, a.has_top_ups, lot.lot_id, lot.remaining,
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
          where e.account_id = any (a.merged_ids || a.account_id || a.moved_from) and e.credit = credit_name and e.key = c.key offset 0) end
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
