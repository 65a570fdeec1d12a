-- Billing's clock. Every comparison with the end of an entitlement, a lot or a hold goes through billing_time.
-- The planner inlines it, so it costs nothing. Keep it free of SET and SECURITY DEFINER, which would prevent that.
-- Anyone who may read the views has to call it. Its body is parsed here, so no search path affects it.
create function /* schema */billing_time(moment timestamptz default now()) returns timestamptz
language sql stable parallel safe return moment;
grant execute on function /* schema */billing_time to public;

-- Moves the clock forward and returns the new time. Replacing the function makes every session plan again.
create function /* schema */advance_billing_clock(ms bigint) returns timestamptz
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  ahead numeric;
begin
  if (select i.environment from /* schema */installation i) is distinct from 'test' then
    raise exception 'only a test schema can move the billing clock: use test keys and a separate schema' using errcode = '55000';
  end if;
  if (ms >= 0) is not true then
    raise exception 'the billing clock only moves forward: pass a number of milliseconds from 0' using errcode = '55000';
  end if;
  lock table /* schema */installation in share row exclusive mode;
  ahead := extract(epoch from /* schema */billing_time('epoch')) * 1000 + ms;
  execute $ddl$create or replace function /* schema */billing_time(moment timestamptz default now()) returns timestamptz
    language sql stable parallel safe return moment + interval $ddl$ || quote_literal(round(ahead) || ' milliseconds');
  return /* schema */billing_time(clock_timestamp());
end $$;
revoke execute on function /* schema */advance_billing_clock from public;

alter table /* schema */credit_entries alter recorded_at set default /* schema */billing_time(clock_timestamp());

-- The rest repeats earlier definitions with this clock.
create or replace view /* schema */current_entitlements as
select
  e.subject, e.entitlement,
  case coalesce(r.combine, 'any') when 'sum' then sum(e.quantity)::bigint else max(e.quantity) end as quantity,
  case when bool_or(e.valid_until is null) then null else max(e.valid_until) end as valid_until
from (
  select own.subject, own.entitlement, own.quantity, own.valid_until
  from /* schema */entitlements own
  where own.active and (own.valid_until is null or own.valid_until > /* schema */billing_time())
    and not exists (select 1 from /* schema */subject_merges m where m.from_subject = own.subject)
  union all
  select m.into_subject, had.entitlement, had.quantity, had.valid_until
  from /* schema */subject_merges m
  -- by the index for each of the few merged ones, whatever statistics say
  cross join lateral (
    select of_it.entitlement, of_it.quantity, of_it.valid_until
    from /* schema */entitlements of_it
    where of_it.subject = m.from_subject and of_it.active and (of_it.valid_until is null or of_it.valid_until > /* schema */billing_time())
    offset 0) had
) e
left join /* schema */entitlement_rules r on r.entitlement = e.entitlement
group by e.subject, e.entitlement, r.combine;

create or replace view /* schema */credit_totals as
select l.account_id, l.credit,
  (coalesce(sum(l.remaining) filter (where s.status = 'usable'), 0)
    + least(0, sum(l.repaid) + coalesce(sum(l.remaining) filter (where s.status in ('overdrawn', 'expiring')), 0)))::bigint as balance,
  sum(l.remaining) filter (where s.status = 'frozen')::bigint as frozen,
  sum(l.remaining) filter (where s.status = 'upcoming')::bigint as upcoming
from /* schema */credit_lots l
cross join lateral (select case
  when l.remaining < 0 then 'overdrawn'
  when l.closed then 'expired'
  when l.expires_at <= /* schema */billing_time(statement_timestamp()) then case when l.frozen then 'expired' else 'expiring' end
  when l.frozen then 'frozen'
  when l.starts_at > /* schema */billing_time(statement_timestamp()) then 'upcoming'
  else 'usable' end as status) s
where l.live
group by l.account_id, l.credit;

create or replace function /* schema */has_entitlement(asked text, wanted text) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  present text;
begin
  -- A merge takes nothing away, so a row of the subject's own is enough.
  perform from /* schema */entitlements e
  where e.subject = asked and e.entitlement = wanted and e.active and (e.valid_until is null or e.valid_until > /* schema */billing_time());
  if found then return true; end if;
  select m.into_subject into present from /* schema */subject_merges m where m.from_subject = asked;
  if not found then
    perform from /* schema */subject_merges m where m.into_subject = asked;
    if not found then return false; end if;
  end if;
  return exists (select from /* schema */current_entitlements c where c.subject = coalesce(present, asked) and c.entitlement = wanted);
end $$;

create or replace function /* schema */settle_credit_debt(account bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  lot record;
begin
  loop
    select l.lot_id, l.credit, case when d.debt > 0 then least(d.debt, l.remaining) else greatest(d.debt, -l.repaid) end as amount
    into lot
    from (select x.credit, sum(greatest(-x.remaining, 0) - x.repaid) as debt
      from /* schema */credit_lots x where x.account_id = account and x.live group by x.credit) d
    join /* schema */credit_lots l on l.account_id = account and l.credit = d.credit and l.live
    where (d.debt > 0 and l.remaining > 0 and not l.closed and not l.frozen and l.expires_at <= /* schema */billing_time(statement_timestamp()))
      or (d.debt < 0 and l.repaid > 0)
    order by l.expires_at, l.lot_id limit 1;
    exit when not found;
    update /* schema */credit_lots l set repaid = l.repaid + lot.amount where l.lot_id = lot.lot_id;
    insert into /* schema */credit_entries (account_id, credit, lot_id, kind, amount) values (account, lot.credit, lot.lot_id, 'debt', -lot.amount);
  end loop;
  update /* schema */credit_lots l set closed = true where l.account_id = account and not l.closed and l.expires_at <= /* schema */billing_time(statement_timestamp());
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
    -- JavaScript's largest safe integer
    when wanted + /* schema */credit_balance(asked, credit_name) > 9007199254740991 then 'overflow'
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
