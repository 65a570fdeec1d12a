-- Released and abandoned holds stay in this index. With the time second, a read of all credits skips them too.
drop index /* schema */credit_holds_open_idx;
create index credit_holds_open_idx on /* schema */credit_holds (account_id, expires_at) where settled is null;

-- The amounts of a kind and name add up. Starting an aggregate costs more than the whole read, so the usual subject
-- gets plain index scans, and only merges and debt need the views.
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
  perform from /* schema */credit_lots l where l.account_id = account.account_id and l.live and l.remaining < 0;
  if found then
    return query select 'credit', t.credit collate "default", t.balance from /* schema */credit_totals t where t.account_id = account.account_id;
  else
    return query select 'credit', l.credit collate "default", l.remaining from /* schema */credit_lots l
    where l.account_id = account.account_id and l.live and not l.frozen and not l.closed
      and l.starts_at <= /* schema */billing_time(statement_timestamp()) and l.expires_at > /* schema */billing_time(statement_timestamp());
  end if;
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

-- Accounts may have used the same key before they were merged. A name finds its own hold, then one that it took over.
-- The order must not depend on anything that `reserve` changes, or `settle` could find another hold than it did.
create or replace function /* schema */find_credit_hold(account /* schema */credit_accounts, asked text, credit_name text, hold_key text)
returns /* schema */credit_holds language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hold /* schema */credit_holds;
begin
  if account.merged_ids = '{}' then
    select * into hold from /* schema */credit_holds h where h.account_id = account.account_id and h.credit = credit_name and h.key = hold_key;
    return hold;
  end if;
  select * into hold from /* schema */credit_holds h
  where h.account_id = any (account.merged_ids || account.account_id) and h.credit = credit_name and h.key = hold_key
  -- A subquery, because the generic plan of a join scans every account.
  order by (select array_position(a.account_id || a.merged_ids, h.account_id) from /* schema */credit_accounts a where a.subject = asked),
    array_position(account.merged_ids || account.account_id, h.account_id) limit 1;
  return hold;
end $$;
