-- Balances, debt and history.

-- The definition of a balance: usable credits minus debt. A lot that expired since the last write has already
-- paid off debt here, so no timer is needed.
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

create or replace function /* schema */credit_balance(asked text, credit_name text) returns bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  account constant /* schema */credit_accounts := /* schema */find_credit_account(asked);
begin
  return coalesce((select t.balance from /* schema */credit_totals t where t.account_id = account.account_id and t.credit = credit_name), 0)
    - /* schema */held_credits(account, credit_name, /* schema */billing_time(statement_timestamp()));
end $$;

-- Whether adding credits could take the balance past JavaScript's largest safe integer, now or later. Credits that are
-- held, frozen or upcoming count, because they return to the balance without another check.
create or replace function /* schema */would_overflow(account bigint, credit_name text, added numeric) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return added + coalesce((select t.balance::numeric + coalesce(t.frozen, 0) + coalesce(t.upcoming, 0)
    from /* schema */credit_totals t where t.account_id = account and t.credit = credit_name), 0) > 9007199254740991;
end $$;

-- The balance as far as refunds and disputes explain it: without holds, and without settlements since the last take-back.
create or replace function /* schema */credit_balance_after_refunds(asked text, credit_name text) returns bigint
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

-- Debt stays on the overdrawn lot and is subtracted from the balance, so the order of events does not matter.
-- It moves only when a lot expires with credits left, and moves back if the debt goes away (a failed refund).
-- Call this before and after every change to debt or to expired lots. The caller holds the account's lock.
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
