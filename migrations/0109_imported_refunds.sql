-- The refunds of imported sales take credits from the time at which this migration is applied.

drop function /* schema */withdraw_credits;
-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
revoke execute on function /* schema */withdraw_credits from public;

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
revoke execute on function /* schema */end_later_months from public;

-- The manual grants since a payment. The owner states only the sum, so `advanced` is the part of each that is taken to
-- be the advance: a grant of exactly that size, or else the earliest ones.
create or replace function /* schema */grants_since(account /* schema */credit_accounts, credit_name text, paid timestamptz, given bigint)
returns table (lot_id bigint, advanced numeric, remaining bigint, closed boolean)
language sql stable set search_path = pg_catalog, pg_temp as $$
  select l.lot_id, greatest(0, least(l.granted, given - (sum(l.granted) over (order by l.granted <> given, l.lot_id) - l.granted))), l.remaining, l.closed
  from /* schema */credit_entries e, lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l
  where e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind = 'grant' and e.part = 1
    and e.recorded_at >= paid and e.key is not null and e.act_id is not null
$$;
revoke execute on function /* schema */grants_since from public;

-- Leaves the buyer the lots that they would have if the sale had been granted on time. Its own lots would then have
-- paid for their spends, so those go first, as far as the buyer has used the advance or credits that last longer. The
-- unspent advance goes next. It takes no more than the buyer has, and nothing twice.
--
-- An advance that expired unspent is not taken. Neither is one that stood in for lots of the sale that have expired:
-- an answer in the second month must not take that month's credits for the first one's.
create or replace function /* schema */take_back_advance(asked text, credit_name text, given bigint, given_key text, why text,
  sale_id text, lot_keys text[], paid timestamptz) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  own record;
  manual record;
  due bigint;
  used numeric;
  own_lots jsonb;
begin
  perform /* schema */settle_credit_debt(account.account_id);
  select coalesce(sum(l.granted - l.revoked) filter (where l.closed), 0) as expired, array_agg(l.lot_id) filter (where u.is_usable) as ids,
    min(l.starts_at) filter (where u.is_usable) as starts_at, min(l.expires_at) filter (where u.is_usable) as expires_at into own
  from /* schema */credit_lots l, lateral (select l.remaining > 0 and not l.closed and l.starts_at <= /* schema */billing_time(statement_timestamp()) as is_usable) u
  where l.order_id = sale_id and l.credit = credit_name and l.lot_key = any (lot_keys);
  select coalesce(sum(least(g.advanced, g.remaining)) filter (where g.closed), 0) as expired, coalesce(sum(g.remaining) filter (where not g.closed), 0) as unspent,
    array_agg(g.lot_id) filter (where g.advanced > 0) as ids,
    coalesce(jsonb_agg(jsonb_build_object('lot', g.lot_id) order by g.advanced = 0, g.lot_id desc), '[]') as lots into manual
  from /* schema */grants_since(account, credit_name, paid, given) g;
  due := least(given - greatest(own.expired, manual.expired), (/* schema */owned_credits(asked, credit_name)).available);
  if due <= 0 or (/* schema */take_back_credits(asked, credit_name, due, given_key, null, null, false)).outcome <> 'done' then return; end if;
  select -sum(e.amount) into used from /* schema */credit_entries e, lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l
  where e.account_id = any (account.merged_ids || account.account_id) and e.credit = credit_name and e.kind in ('spend', 'unspend')
    and e.recorded_at >= greatest(paid, own.starts_at) and e.act_id is null and not starts_with(coalesce(e.key, ''), 'taken-back:')
    and not l.free and (l.expires_at > own.expires_at or l.lot_id = any (manual.ids));
  select coalesce(jsonb_agg(to_jsonb(o) order by o.place), '[]') into own_lots from (
    select l.lot_id as lot, greatest(used, due - manual.unspent) - (sum(l.remaining) over earlier - l.remaining) as most, row_number() over earlier as place
    from /* schema */credit_lots l where l.lot_id = any (own.ids) window earlier as (order by l.expires_at, l.lot_id)) o;
  perform /* schema */withdraw_credits(account, credit_name, due, 'taken-back:' || given_key, why, 'billing', own_lots || manual.lots);
end $$;
revoke execute on function /* schema */take_back_advance from public;

-- Books what `import_balances` finds, under the accounts' locks, so that a repeated or concurrent call books nothing
-- twice. `booked` is null for a subject that has had a sale or refund since `since`.
create or replace function /* schema */match_balances(given jsonb, since timestamptz, why text, who text)
returns table (subject text, credit text, booked bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  subjects constant jsonb := jsonb_path_query_array(given, '$[*].subject');
  busy text[];
  entry_key text;
  outcome text;
begin
  perform /* schema */lock_credit_accounts(subjects);
  busy := array(select /* schema */subjects_sold_since(array(select jsonb_array_elements_text(subjects)), since));
  for subject, credit, booked in select b.subject, b.credit, b.wanted - b.has from /* schema */import_balances(given) b loop
    entry_key := 'import:' || gen_random_uuid();
    if subject = any (busy) then
      booked := null;
    elsif booked > 0 then
      outcome := (/* schema */grant_credits(subject, credit, booked, entry_key, why, who, null)).outcome;
      if outcome <> 'done' then raise exception 'an opening balance was not granted: %', outcome using errcode = '22003'; end if;
    elsif booked < 0 then
      perform /* schema */withdraw_credits(/* schema */find_credit_account(subject), credit, -booked, entry_key, why, who, '[]');
    end if;
    return next;
  end loop;
end $$;

-- Makes `due` the total that the refunds of an imported sale have taken from the subject's opening balance. It takes
-- only what remains of that, so it leaves no debt and no later sale loses credits. A lower `due` returns the difference.
create or replace function /* schema */take_opening_credits(asked text, credit_name text, sale_id text, due bigint) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, false);
  prefix constant text := 'returned:' || sale_id || ':';
  balances constant jsonb := /* schema */top_up_balances(account);
  missing numeric;
  lot record;
  amount bigint;
begin
  perform /* schema */settle_credit_debt(account.account_id);
  -- `moved_from` counts what was taken before the sale's subscription moved to this subject.
  for lot in
    select l.lot_id, l.account_id, l.remaining, t.taken, sum(t.taken) over () as total from /* schema */credit_entries e,
      lateral (select * from /* schema */credit_lots x where x.lot_id = e.lot_id offset 0) l,
      lateral (select coalesce(-sum(x.amount), 0) as taken from /* schema */credit_entries x
        where x.lot_id = e.lot_id and x.kind in ('revoke', 'restore') and starts_with(x.key, prefix)) t
    where e.account_id = any (account.merged_ids || account.account_id || account.moved_from) and e.credit = credit_name
      and e.key > 'import:' and e.key < 'import;' and e.kind = 'grant' order by l.lot_id
  loop
    missing := coalesce(missing, least(due - lot.total, greatest(0, (/* schema */owned_credits(asked, credit_name)).available)));
    amount := greatest(least(missing, lot.remaining), -lot.taken);
    continue when amount = 0 or lot.account_id <> account.account_id;
    missing := missing - amount;
    update /* schema */credit_lots l set revoked = l.revoked + amount where l.lot_id = lot.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount, key)
    values (account.account_id, credit_name, lot.lot_id, case when amount > 0 then 'revoke' else 'restore' end, -amount, prefix || gen_random_uuid());
  end loop;
  if balances is not null then perform /* schema */stop_drained_top_ups(account, balances); end if;
end $$;
revoke execute on function /* schema */take_opening_credits from public;

-- `rule` is {source, customer, product, quantity, addOns?, below, maxPerMonth}, and `allowance` is the credit's rule in the free plan.
-- An unchanged rule stays stopped, or an app that sets it on each page load would charge a declined card each time.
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
    add_ons = excluded.add_ons, limit_month = case when excluded.max_per_month <= r.max_per_month then r.limit_month end
  where r.stop_reason is null or (r.source, r.customer_id, r.product, r.quantity, r.below, r.max_per_month, r.add_ons) is distinct from
    (excluded.source, excluded.customer_id, excluded.product, excluded.quantity, excluded.below, excluded.max_per_month, excluded.add_ons);
  if not found then return; end if;
  update /* schema */credit_accounts a set has_top_ups = true where a.account_id = account.account_id;
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('top-up set', 'subject:' || account.subject, why, who, rule || jsonb_build_object('credit', credit_name));
  perform /* schema */start_top_up(account, credit_name, /* schema */credit_balance(asked, credit_name)
    + case when allowance is null then 0 else /* schema */due_allowance(asked, credit_name, allowance) end);
end $$;

-- End of the generated section.
