-- The credits of the free plan.

-- What the free plan owes now. `rule` is {amount, every, unless}. An unexpired allowance blocks the next, even when
-- it is empty, so subscribing and canceling does not refill it.
create or replace function /* schema */due_allowance(asked text, credit_name text, rule jsonb) returns bigint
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

-- The allowance that is due, for a statement that has just locked the account. This function is volatile, so it sees
-- an allowance that was granted while the statement waited. `due_allowance` alone would count that one again.
create or replace function /* schema */locked_due_allowance(asked text, credit_name text, rule jsonb) returns bigint
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
begin
  return /* schema */due_allowance(asked, credit_name, rule);
end $$;

-- Locks the account and grants the allowance that is due. It has no start: a call that waited for the lock across
-- midnight would take the new lot for an upcoming one.
create or replace function /* schema */open_credit_account(asked text, credit_name text, rule jsonb) returns /* schema */credit_accounts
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
