-- Add-ons of purchases, keys that follow a moved subscription, and the meters of each catalogue. No table is rewritten.

alter table /* schema */workflow_versions add column meters jsonb;
alter table /* schema */credit_accounts add column moved_from bigint[];
alter table /* schema */credit_lots add column moved_to bigint;
alter table /* schema */top_up_rules add column add_ons jsonb;
alter table /* schema */card_purchases add column add_ons jsonb;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Makes `account` also look for repeated keys in the accounts that a subscription has come from.
create or replace function /* schema */inherit_keys(account bigint, sources bigint[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  update /* schema */credit_accounts a set moved_from = (
    select array_agg(distinct id) from /* schema */credit_accounts s, unnest(s.merged_ids || s.account_id || s.moved_from) id
    where s.account_id = any (sources || account) and id <> all (a.merged_ids || account))
  where a.account_id = account
$$;
revoke execute on function /* schema */inherit_keys from public;

-- The lot itself, or the copy that has taken its place after any number of moves.
create or replace function /* schema */present_lot(id bigint) returns /* schema */credit_lots
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  lot /* schema */credit_lots;
begin
  select * into lot from /* schema */credit_lots l where l.lot_id = id;
  if lot.moved_to is null then return lot; end if;
  return /* schema */present_lot(lot.moved_to);
end $$;
revoke execute on function /* schema */present_lot from public;

-- The spend that another subject made with this key from credits that have since moved to `account`. Its amount is 0 once it is undone.
create or replace function /* schema */moved_spend(account /* schema */credit_accounts, credit_name text, spend_key text, out subject text, out amount numeric)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select (select a.subject from /* schema */credit_accounts a where a.account_id = e.account_id), -sum(e.amount) into subject, amount
  from /* schema */credit_entries e where e.account_id = any (account.moved_from) and e.credit = credit_name and e.key = spend_key and e.kind in ('spend', 'unspend')
  group by e.account_id having bool_or(e.kind = 'spend' and (/* schema */present_lot(e.lot_id)).account_id = account.account_id) order by e.account_id limit 1;
end $$;
revoke execute on function /* schema */moved_spend from public;

-- Passes what `unspend` has just returned to moved lots on to their copies. A refund of the sale would not reach it otherwise.
create or replace function /* schema */forward_unspend(spender bigint, credit_name text, spend_key text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  part record;
  copy /* schema */credit_lots;
begin
  for part in
    select e.entry_id, e.amount, l.lot_id, l.account_id from /* schema */credit_entries e,
      lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id and x.moved_to is not null offset 0) l
    where e.account_id = spender and e.credit = credit_name and e.key = spend_key and e.kind = 'unspend'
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
revoke execute on function /* schema */forward_unspend from public;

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
    unspent := case when lot.closed then 0 else lot.remaining end;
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

-- Gives a subscription's meters to `target`. The running period goes too, because the provider bills it as one.
-- The caller holds the locks of both accounts.
create or replace function /* schema */move_usage(subscription text, target text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant bigint := (/* schema */lock_credit_account(target, true)).account_id;
begin
  perform /* schema */inherit_keys(account, array(select i.account_id from /* schema */usage_items i where i.order_id = subscription));
  update /* schema */usage_items i set account_id = account where i.order_id = subscription;
  update /* schema */usage_periods p set account_id = account
  where p.order_id = subscription and p.ends_at > /* schema */billing_time(statement_timestamp());
end $$;

-- A subject pays with its newest link. Before it gains links by a move or merge, this dates its present one ahead of them.
-- A customer whose only checkout was abandoned has no card, so it gives way. `gained` is a link that was just made.
create or replace function /* schema */keep_paying_customer(asked text, gained text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  names constant text[] := asked || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = asked);
begin
  update /* schema */customer_links l set linked_at = clock_timestamp()
  from (select distinct on (x.source_id) x.source_id, x.customer_id from /* schema */customer_links x join /* schema */sources n using (source_id)
    where x.subject = any (names) and x.customer_id is distinct from gained and not starts_with(x.customer_id, n.provider || ':')
    order by x.source_id, x.linked_at desc) newest
  where (l.source_id, l.customer_id) = (newest.source_id, newest.customer_id)
    and (exists (select from /* schema */orders o where o.subject = any (names) and o.source_id = l.source_id)
      or not exists (select from /* schema */operator_acts a where a.act_id = l.act_id and a.actor = 'billing'));
end $$;
revoke execute on function /* schema */keep_paying_customer from public;

-- A trigger, so that a merge by a process of an older version moves credits too.
create or replace function /* schema */merge_credit_accounts() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  source /* schema */credit_accounts;
  target bigint;
begin
  -- Opening both accounts makes a concurrent first grant wait for the merge, or the merge for it.
  insert into /* schema */credit_accounts as a (subject)
  select k.subject from unnest(array[new.from_subject, new.into_subject]) k(subject) order by k.subject collate "C"
  on conflict (subject) do update set merged_ids = a.merged_ids;
  select * into source from /* schema */credit_accounts a where a.subject = new.from_subject;
  update /* schema */credit_accounts a set merged_ids = a.merged_ids || source.merged_ids || source.account_id, moved_from = a.moved_from || source.moved_from
  where a.subject = new.into_subject returning a.account_id into target;
  perform /* schema */settle_credit_debt(source.account_id), /* schema */settle_credit_debt(target);
  update /* schema */credit_lots l set account_id = target where l.account_id = source.account_id;
  perform /* schema */revoke_credit_lots(target);
  perform /* schema */settle_credit_debt(target);
  return null;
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

-- Lets the credits of a trial last until its new end. `rules` has the credits that expire with their period, by product.
-- Free time after a paid period does not bring them back.
create or replace function /* schema */extend_trial_lots(asked text, subscription text, ends timestamptz, rules jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant bigint := (/* schema */lock_credit_account(asked, false)).account_id;
begin
  update /* schema */credit_lots l set period_end = ends, expires_at = ends + (l.expires_at - l.period_end), closed = false
  where l.account_id = account and l.subscription_id = subscription and l.trial and l.period_end < ends and isfinite(l.expires_at)
    and rules -> l.product ? l.credit and not exists (
      select from /* schema */credit_lots p where p.account_id = account and p.subscription_id = subscription and not p.trial and p.granted > 0);
end $$;
revoke execute on function /* schema */extend_trial_lots from public;

-- Makes the lots of each sale match its present state. The caller holds the locks of the orders.
-- Older workers give neither `balance` nor `lines`. What is stored then stays, and their new refunds add to it.
create or replace function /* schema */state_sale_credits(sales jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  sale record;
  owner /* schema */credit_accounts;
  account bigint;
  balances jsonb;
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
    owner := /* schema */lock_credit_account(sale.subject, true);
    account := owner.account_id;
    balances := case when owner.has_top_ups and (sale.frozen or sale.returned > 0) then /* schema */top_up_balances(owner) end;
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
    if balances is not null then perform /* schema */stop_drained_top_ups(owner, balances); end if;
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

-- The rules with their state. A purchase counts for its UTC month unless it is known not to have been charged.
-- It stays open until its credits are in the ledger, or an operator has discarded its operation.
create or replace view /* schema */top_ups as
select a.subject, r.credit, r.below, r.product, r.quantity, r.max_per_month, p.bought_this_month,
  case when r.stop_reason is not null then 'stopped' when p.operation_id is not null then 'buying'
    when p.bought_this_month >= r.max_per_month then 'at_limit' else 'on' end as state,
  r.stop_reason, p.operation_id, r.set_at, r.add_ons
from /* schema */top_up_rules r join /* schema */credit_accounts a on a.account_id = r.account_id
cross join lateral (select
  (select count(*)::integer from /* schema */card_purchases c
    where c.account_id = any (a.merged_ids || a.account_id) and c.credit = r.credit and coalesce(c.outcome, 'paid') = 'paid'
      and c.started_at >= date_trunc('month', /* schema */billing_time(statement_timestamp()), 'UTC')) as bought_this_month,
  (select c.operation_id from /* schema */card_purchases c
    where c.account_id = any (a.merged_ids || a.account_id) and c.credit = r.credit and c.is_open
      and not exists (select from /* schema */credit_lots l where l.order_id = c.order_id and l.credit = c.credit offset 0)
      and not exists (select from /* schema */outbox_operations o where o.operation_id = c.operation_id and o.state = 'discarded' offset 0)
    limit 1) as operation_id offset 0) p;

-- Adds an operation to the purchases of a source. False if the id is taken.
-- A worker of 0.4.0 would charge without the add-ons. It cannot parse a request that begins with `v2`, and so leaves it.
create or replace function /* schema */add_purchase_operation(operation uuid, source text, operation_name text, body jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  bytes constant bytea := convert_to(case when body ? 'addOns' then 'v2 ' else '' end || body::text, 'UTF8');
  target constant text := 'billing:' || source || ':purchases';
begin
  insert into /* schema */outbox_operations (operation_id, destination, name, request_sha256, request_bytes, promise, window_ms)
  values (operation, target, operation_name, sha256(bytes), length(bytes), 'once',
    coalesce((select d.window_ms from /* schema */outbox_destinations d where d.destination = target), 0))
  on conflict (operation_id) do nothing;
  if not found then return false; end if;
  insert into /* schema */outbox_requests (operation_id, request) values (operation, bytes);
  return true;
end $$;

-- Records `buy`. It does nothing if the operation exists. `item` is {source, customer, product, quantity, addOns?}.
create or replace function /* schema */record_purchase(operation uuid, asked text, item jsonb, why text, who text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
begin
  if not /* schema */add_purchase_operation(operation, item ->> 'source', 'buy', item - 'customer') then return; end if;
  insert into /* schema */card_purchases (operation_id, account_id, source, customer_id, product, quantity, add_ons, is_open)
  values (operation, account.account_id, item ->> 'source', item ->> 'customer', item ->> 'product', (item ->> 'quantity')::integer, item -> 'addOns', false);
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('billing buy', 'subject:' || account.subject, why, who, item || jsonb_build_object('operation', operation));
end $$;

-- Whether any sale of the subject has an open dispute, or a refund since the buyer's consent has left a debt.
-- A merge can bring in either, and a dispute does not always change the balance.
create or replace function /* schema */has_returned_money(account /* schema */credit_accounts, rule /* schema */top_up_rules, balance bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from /* schema */orders o, lateral (
      select distinct on (e.data ->> 'id') e.data ->> 'status' as status from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'dispute' order by e.data ->> 'id', e.data -> 'turn' desc) d
    where o.subject = any (account.subject || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = account.subject))
      and o.workflow like 'billing-%-sale' and d.status = 'open')
  or (balance < 0 and exists (select from /* schema */credit_lots l
    where l.account_id = account.account_id and l.credit = rule.credit and l.live and l.remaining < 0 and l.refunded > 0 and exists (
      select from /* schema */fulfillment_effects e where e.order_id = l.order_id and e.effect_type in ('refund', 'dispute') and e.recorded_at > rule.set_at offset 0))
    and /* schema */credit_balance_after_refunds(account.subject, rule.credit) < 0);
end $$;
revoke execute on function /* schema */has_returned_money from public;

-- The balances of the credits that have a running rule, by credit. Null if there is none.
create or replace function /* schema */top_up_balances(account /* schema */credit_accounts) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select jsonb_object_agg(r.credit, /* schema */credit_balance(account.subject, r.credit))
  from /* schema */top_up_rules r where r.account_id = account.account_id and r.stop_reason is null
$$;
revoke execute on function /* schema */top_up_balances from public;

-- Stops the rules whose balance has fallen from `before` to below their threshold. Otherwise the buyer would pay the returned money again.
create or replace function /* schema */stop_drained_top_ups(account /* schema */credit_accounts, before jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */stop_top_up(account, r.credit, 'refunded') from /* schema */top_up_rules r
  where r.account_id = account.account_id and /* schema */credit_balance(account.subject, r.credit) < least(r.below, (before ->> r.credit)::bigint);
end $$;
revoke execute on function /* schema */stop_drained_top_ups from public;

-- Records a purchase if the rule asks for one. The caller holds the account's lock, and `balance` is what it leaves.
create or replace function /* schema */start_top_up(account /* schema */credit_accounts, credit_name text, balance bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rule /* schema */top_up_rules;
  state text;
  operation uuid;
begin
  select * into rule from /* schema */top_up_rules r
  where r.account_id = account.account_id and r.credit = credit_name and r.stop_reason is null and balance < r.below;
  if not found then return; end if;
  select t.state into state from /* schema */top_ups t where t.subject = account.subject and t.credit = credit_name;
  if state = 'at_limit' then perform /* schema */stop_top_up(account, credit_name, 'at_limit'); end if;
  if state is distinct from 'on' then return; end if;
  if /* schema */has_returned_money(account, rule, balance) then
    perform /* schema */stop_top_up(account, credit_name, 'refunded');
    return;
  end if;
  update /* schema */card_purchases c set is_open = false
  where c.account_id = any (account.merged_ids || account.account_id) and c.credit = credit_name and c.is_open;
  operation := gen_random_uuid();
  perform /* schema */add_purchase_operation(operation, rule.source, 'top-up',
    jsonb_strip_nulls(jsonb_build_object('source', rule.source, 'product', rule.product, 'quantity', rule.quantity, 'addOns', rule.add_ons,
      'credit', credit_name, 'balance', balance)));
  insert into /* schema */card_purchases (operation_id, account_id, credit, source, customer_id, product, quantity, add_ons, is_open)
  values (operation, account.account_id, credit_name, rule.source, rule.customer_id, rule.product, rule.quantity, rule.add_ons, true);
end $$;

-- `rule` is {source, customer, product, quantity, addOns?, below, maxPerMonth}, and `allowance` is the credit's rule in the free plan.
create or replace function /* schema */set_top_up(asked text, credit_name text, rule jsonb, allowance jsonb, why text, who text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
begin
  insert into /* schema */top_up_rules as r (account_id, credit, source, customer_id, product, quantity, below, max_per_month, add_ons)
  values (account.account_id, credit_name, rule ->> 'source', rule ->> 'customer', rule ->> 'product', (rule ->> 'quantity')::integer,
    (rule ->> 'below')::bigint, (rule ->> 'maxPerMonth')::integer, rule -> 'addOns')
  on conflict (account_id, credit) do update set source = excluded.source, customer_id = excluded.customer_id, product = excluded.product,
    quantity = excluded.quantity, below = excluded.below, max_per_month = excluded.max_per_month, set_at = excluded.set_at, stop_reason = null,
    add_ons = excluded.add_ons, limit_month = case when excluded.max_per_month <= r.max_per_month then r.limit_month end;
  update /* schema */credit_accounts a set has_top_ups = true where a.account_id = account.account_id;
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('top-up set', 'subject:' || account.subject, why, who, rule || jsonb_build_object('credit', credit_name));
  perform /* schema */start_top_up(account, credit_name, /* schema */credit_balance(asked, credit_name)
    + case when allowance is null then 0 else /* schema */due_allowance(asked, credit_name, allowance) end);
end $$;

-- Without this, the credits that a refund or dispute takes back would buy themselves again.
create or replace function /* schema */stop_refunded_top_up() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  buyer record;
begin
  perform /* schema */stop_top_up(/* schema */lock_credit_account(a.subject, false), c.credit, 'refunded')
  from /* schema */card_purchases c join /* schema */credit_accounts a on a.account_id = c.account_id
  where c.order_id = new.order_id and c.credit is not null and (new.effect_type = 'refund' or new.data ->> 'status' <> 'won');
  if new.effect_type = 'dispute' and new.data ->> 'status' = 'open' then
    -- A purchase that is already queued has passed the check for disputes. The lock makes a concurrent one visible.
    select /* schema */lock_credit_account(o.subject, false) as account into buyer from /* schema */orders o
    where o.order_id = new.order_id and o.workflow like 'billing-%-sale' and (/* schema */find_credit_account(o.subject)).has_top_ups;
    if not found then return null; end if;
    perform /* schema */stop_top_up(buyer.account, t.credit, 'refunded') from /* schema */top_ups t where t.subject = (buyer.account).subject and t.state = 'buying';
  end if;
  return null;
end $$;

-- Records calls in their order, and returns for each what it would have returned alone. A null cap is no cap.
-- Refusals are outcomes, because an exception would abort the app's transaction.
create or replace function /* schema */report_usage(asked text, meter_name text, amounts bigint[], keys text[], caps bigint[])
returns table (outcome text, used bigint, billable boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  period /* schema */usage_periods := /* schema */current_usage_period(account, meter_name, moment);
  is_billable constant boolean := period.standing = 'billable';
  today constant integer := (moment at time zone 'UTC')::date - date '1970-01-01';
  given record;
  new_keys text[] := '{}';
  new_amounts bigint[] := '{}';
  earlier bigint;
  added bigint;
begin
  used := period.total;
  for given in
    select c.amount, c.key, c.cap, r.amount as recorded, r.is_billable as was_billable
    from unnest(amounts, keys, caps) with ordinality c(amount, key, cap, place)
    -- Two accounts may have used the same key before they were merged.
    left join lateral (select x.amount, x.is_billable from /* schema */usage_records x
      where x.account_id = any (account.merged_ids || account.account_id || account.moved_from) and x.meter = meter_name and x.key = c.key
        -- A key of the subscription's former subject counts only for the same report.
        and (x.account_id = any (account.merged_ids || account.account_id)
          or (x.amount = c.amount and period.order_id = (select p.order_id from /* schema */usage_periods p where p.period_id = x.period_id)))
      order by x.amount <> c.amount limit 1) r on true
    order by c.place
  loop
    earlier := coalesce(given.recorded, new_amounts[array_position(new_keys, given.key)]);
    billable := coalesce(given.was_billable, is_billable);
    outcome := case when earlier = given.amount then 'replayed' when earlier is not null then 'used'
      when used + given.amount > given.cap then 'refused'
      -- JavaScript's largest safe integer
      when used + given.amount > 9007199254740991 then 'overflow' else 'done' end;
    if outcome = 'done' then
      used := used + given.amount;
      new_keys := new_keys || given.key;
      new_amounts := new_amounts || given.amount;
    end if;
    return next;
  end loop;
  added := used - period.total;
  if new_keys = '{}' then return; end if;
  if period.period_id is null then
    insert into /* schema */usage_periods as p (account_id, meter, order_id, source, customer, prices, starts_at, ends_at)
    values (account.account_id, meter_name, period.order_id, period.source, period.customer, period.prices, period.starts_at, period.ends_at)
    returning p.period_id into period.period_id;
  end if;
  with recorded as (
    insert into /* schema */usage_records (account_id, meter, key, amount, period_id, is_billable, recorded_at)
    select account.account_id, meter_name, n.key, n.amount, period.period_id, is_billable, moment from unnest(new_keys, new_amounts) n(key, amount))
  update /* schema */usage_periods p set total = p.total + added, days[today] = coalesce(p.days[today], 0) + added, standing = period.standing,
    billable = p.billable + case when is_billable then added else 0 end,
    withheld = p.withheld + case when period.standing in ('ambiguous', 'unlinked') then added else 0 end,
    last_at = case when is_billable then greatest(moment, p.starts_at) else p.last_at end
  where p.period_id = period.period_id;
  -- This must follow the update: seal_usage removes the row only while it holds the period's lock.
  if is_billable then
    insert into /* schema */usage_due (period_id, due_at) values (period.period_id, /* schema */usage_due_at(moment, period.ends_at))
    on conflict (period_id) do nothing;
  end if;
end $$;

-- One or more reports, under the rules of run_credit_calls: among several subjects, one whose account is locked gets no rows.
-- One statement counts the ordinary ones. A report is ordinary if it is its subject's first in the group, its key is new,
-- it stays within its cap, and its period has a row and is free or plainly billable.
create or replace function /* schema */run_usage_calls(meter_name text, subjects text[], amounts bigint[], keys text[], caps bigint[])
returns table (place integer, outcome text, used bigint, billable boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  this_month constant timestamptz := date_trunc('month', moment, 'UTC');
  today constant integer := (moment at time zone 'UTC')::date - date '1970-01-01';
  is_lone constant boolean := cardinality(subjects) = 1;
  others text[] := subjects;
  ids bigint[];
begin
  if not is_lone and subjects[1] = all (subjects) then
    return query select r.ordinality::integer, r.outcome, r.used, r.billable
    from /* schema */report_usage(subjects[1], meter_name, amounts, keys, caps) with ordinality r;
    return;
  end if;
  outcome := 'done';
  -- Every holder of an account's lock updates its row. If one committed after this statement began, the statement
  -- cannot see the locked `ctid`, so it leaves that account out instead of deciding from an old snapshot.
  for place, used, billable in with locked as (
    update /* schema */credit_accounts a set merged_ids = a.merged_ids
    where a.ctid = any (array(select f.ctid from /* schema */credit_accounts f where f.subject = any (subjects) and f.merged_ids = '{}' and f.moved_from is null
      and not exists (select from /* schema */subject_merges m where m.from_subject = f.subject offset 0) for no key update skip locked))
    returning a.account_id, a.subject, array_position(subjects, a.subject collate "default") as n),
  ordinary as (
    select a.n, a.account_id, amounts[a.n] as amount, i.order_id, i.order_id is not null as is_billable,
      coalesce(i.starts_at, this_month) as starts_at, least(i.ends_at, i.runs_until) as ends_at
    from locked a left join lateral (select x.order_id, x.account_id, x.customer, x.starts_at, x.ends_at, x.runs_until, x.is_trial, x.linked_subject
      from /* schema */running_usage_items x where x.account_id = a.account_id and x.meter = meter_name and x.runs_until > moment offset 0) i on true
    where not exists (select from /* schema */usage_records r where r.account_id = a.account_id and r.meter = meter_name and r.key = keys[a.n] offset 0)
      and (i.order_id is null or (i.ends_at > moment and not i.is_trial and i.linked_subject = a.subject
        and not exists (select from /* schema */usage_items x where x.account_id = i.account_id and x.meter = meter_name and x.order_id <> i.order_id)
        and not exists (select from /* schema */usage_items x where x.customer = i.customer and x.meter = meter_name and x.order_id <> i.order_id)))
    offset 0),
  counted as (
    update /* schema */usage_periods p set total = p.total + o.amount, days[today] = coalesce(p.days[today], 0) + o.amount,
      standing = case when o.is_billable then 'billable' else 'free' end,
      billable = p.billable + case when o.is_billable then o.amount else 0 end,
      last_at = case when o.is_billable then greatest(moment, p.starts_at) else p.last_at end
    from ordinary o
    where p.account_id = o.account_id and p.meter = meter_name and p.starts_at = o.starts_at and p.order_id is not distinct from o.order_id
      and p.total + o.amount <= least(caps[o.n], 9007199254740991)
    returning o.n, o.amount, o.is_billable, o.ends_at, p.account_id, p.period_id, p.total),
  recorded as (
    insert into /* schema */usage_records (account_id, meter, key, amount, period_id, is_billable, recorded_at)
    select c.account_id, meter_name, keys[c.n], c.amount, c.period_id, c.is_billable, moment from counted c),
  -- It reads the updated rows, so it follows their locks, as in report_usage.
  due as (
    insert into /* schema */usage_due (period_id, due_at)
    select c.period_id, /* schema */usage_due_at(moment, c.ends_at) from counted c where c.is_billable on conflict (period_id) do nothing)
  select c.n, c.total, c.is_billable from counted c
  loop
    others[place] := null;
    return next;
  end loop;
  if array_remove(others, null) = '{}' then return; end if;
  if not is_lone then ids := /* schema */lock_free_credit_accounts(others); end if;
  for n in 1..cardinality(subjects) loop
    continue when ids[n] is null and not is_lone;
    return query select n, r.* from /* schema */report_usage(subjects[n], meter_name, amounts[n:n], keys[n:n], caps[n:n]) r;
  end loop;
end $$;

-- Stores a catalogue's meters, by source and id, for workers that still run an older one.
create or replace function /* schema */register_meters(sale_workflows text[], catalogue text, listed jsonb) returns void
language sql security definer set search_path = pg_catalog, pg_temp as $$
  update /* schema */workflow_versions v set meters = listed where v.workflow = any (sale_workflows) and v.version = catalogue and v.meters is null
$$;
revoke execute on function /* schema */register_meters from public;

-- End of the generated section.
