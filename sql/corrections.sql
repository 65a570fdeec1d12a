-- Corrections by support: taking credits back, and moving a subscription's credits to another subject.

-- A balance without the free plan's allowance. `held` is what open holds need beyond the allowance, and `available`
-- is what is left after it. `spent` is what the app and support have taken, other than from allowances.
create or replace function /* schema */owned_credits(asked text, credit_name text,
  out available bigint, out frozen bigint, out held bigint, out spent bigint)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */find_credit_account(asked);
  moment constant timestamptz := /* schema */billing_time(statement_timestamp());
  allowance bigint;
begin
  select coalesce(sum(l.remaining) filter (where l.free and not l.closed and l.expires_at > moment), 0),
    coalesce(sum(l.remaining) filter (where l.frozen and l.remaining > 0 and not l.closed and l.starts_at <= moment and l.expires_at > moment), 0),
    coalesce(sum(l.spent) filter (where not l.free), 0)
  into allowance, frozen, spent from /* schema */credit_lots l where l.account_id = account.account_id and l.credit = credit_name;
  if spent > 0 then
    -- Two ranges of the index on keys: a semicolon follows the colon.
    spent := spent + (select coalesce(sum(e.amount), 0)
      from unnest(account.merged_ids || account.account_id) a(id), unnest(array['import', 'moved']) p(prefix),
      lateral (select x.amount from /* schema */credit_entries x where x.account_id = a.id and x.credit = credit_name
        and x.key > p.prefix || ':' and x.key < p.prefix || ';' and x.kind = 'spend' and x.act_id is not null offset 0) e);
  end if;
  select t.balance into available from /* schema */credit_totals t
  where t.account_id = account.account_id and t.credit = credit_name;
  held := greatest(0, /* schema */held_credits(account, credit_name, moment) - allowance);
  available := coalesce(available, 0) - allowance - held;
end $$;

-- Books a spend with an audit record. Unlike the app's spends, it leaves allowances alone and starts no top-up.
-- The caller holds the account's lock, and has checked with `owned_credits` that the lots have enough.
-- `first_lots` lists the lots to take from before all others, each as {lot, most?}.
create or replace function /* schema */withdraw_credits(account /* schema */credit_accounts, credit_name text, wanted bigint, spend_key text,
  why text, who text, first_lots jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */settle_credit_debt(account.account_id);
  with act as (
    insert into /* schema */operator_acts (act, target, reason, actor, details)
    values ('credit take-back', 'subject:' || account.subject, why, who, jsonb_build_object('credit', credit_name, 'amount', wanted))
    returning act_id),
  shares as (
    select l.lot_id, least(c.most, wanted - (sum(c.most) over earlier - c.most)) as taken, row_number() over earlier as part
    from /* schema */credit_lots l
    left join rows from (jsonb_to_recordset(first_lots) as (lot bigint, most bigint)) with ordinality f(lot, most, place) on f.lot = l.lot_id
    cross join lateral (select least(l.remaining, f.most) as most) c
    where l.account_id = account.account_id and l.credit = credit_name and l.live and c.most > 0 and not l.free and not l.closed
      and l.starts_at <= /* schema */billing_time(statement_timestamp())
    window earlier as (order by l.frozen, f.place, l.expires_at, l.lot_id)),
  drawn as (
    update /* schema */credit_lots l set spent = l.spent + s.taken from shares s where l.lot_id = s.lot_id and s.taken > 0 returning s.*)
  insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key, part, act_id)
  select account.account_id, credit_name, d.lot_id, 'spend', -d.taken, spend_key, d.part, act.act_id from drawn d, act order by d.part;
end $$;

-- Takes credits back once per key, from the newest manual grants first. Without `applies` it only reports the outcome.
create or replace function /* schema */take_back_credits(asked text, credit_name text, wanted bigint, given_key text, why text, who text,
  applies boolean, out outcome text, out available bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts :=
    case when applies then /* schema */lock_credit_account(asked, false) else /* schema */find_credit_account(asked) end;
  spend_key constant text := 'taken-back:' || given_key;
begin
  if (wanted > 0 and (given_key <> '' or not applies)) is not true then
    raise exception 'taking credits back needs a positive amount and a key' using errcode = '22023';
  end if;
  available := greatest(0, (/* schema */owned_credits(asked, credit_name)).available);
  select case when sum(e.amount) = -wanted then 'replayed' else 'used' end into outcome from /* schema */credit_entries e
  where e.key = spend_key and e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind <> 'grant'
  group by e.account_id order by 1 limit 1;
  outcome := coalesce(outcome, case when available < wanted then 'refused' else 'done' end);
  if applies and outcome = 'done' then
    perform /* schema */withdraw_credits(account, credit_name, wanted, spend_key, why, who, (
      select jsonb_agg(jsonb_build_object('lot', l.lot_id) order by l.lot_id desc) from /* schema */credit_lots l
      where l.account_id = account.account_id and l.credit = credit_name and l.live and l.order_id is null));
  end if;
end $$;

-- Lets the monthly credits of a subscription that have not started expire at their start. Revoking them would make an
-- earlier downgrade take its credits from the months that were used. The caller holds the lock of the subscription's order.
create or replace function /* schema */end_later_months(subscription text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant /* schema */credit_accounts :=
    /* schema */lock_credit_account((select o.subject from /* schema */orders o where o.order_id = subscription), false);
begin
  update /* schema */credit_lots l set expires_at = l.starts_at, closed = true, usual_expiry = null
  where l.account_id = account.account_id and l.starts_at > /* schema */billing_time(statement_timestamp())
    and split_part(l.order_id, ':', 1) || ':subscription:' || l.subscription_id = subscription;
end $$;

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

-- Makes `account` also look for repeated keys in the accounts that a subscription has come from.
create or replace function /* schema */inherit_keys(account bigint, sources bigint[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  update /* schema */credit_accounts a set moved_from = (
    select array_agg(distinct id) from /* schema */credit_accounts s, unnest(s.merged_ids || s.account_id || s.moved_from) id
    where s.account_id = any (sources || account) and id <> all (a.merged_ids || account))
  where a.account_id = account
$$;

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

-- The spend that another subject made with this key from credits that have since moved to `account`. Its amount is 0 once it is undone.
create or replace function /* schema */moved_spend(account /* schema */credit_accounts, credit_name text, spend_key text, out subject text, out amount numeric)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select (select a.subject from /* schema */credit_accounts a where a.account_id = e.account_id), -sum(e.amount) into subject, amount
  from /* schema */credit_entries e where e.account_id = any (account.moved_from) and e.credit = credit_name and e.key = spend_key and e.kind in ('spend', 'unspend')
  group by e.account_id having bool_or(e.kind = 'spend' and (/* schema */present_lot(e.lot_id)).account_id = account.account_id) order by e.account_id limit 1;
end $$;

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
      sale_total, sale_returned, sale_balance, line_returned, omitted, old_rules, ends_with_renewal, usual_expiry, paid_at)
    values (account, lot.credit, lot.order_id, lot.lot_key, lot.product, lot.subscription_id, lot.period_start, lot.period_end, lot.trial,
      lot.superseded, lot.starts_at, lot.expires_at, lot.granted, lot.refunded, lot.revoked, lot.spent + lot.repaid, lot.frozen, lot.frozen_at,
      lot.closed, lot.per_unit, lot.aliases, lot.sale_total, lot.sale_returned, lot.sale_balance, lot.line_returned, lot.omitted, lot.old_rules,
      lot.ends_with_renewal, lot.usual_expiry, lot.paid_at)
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
