-- What a subject may use now.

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

-- Whether current_entitlements has this row. A function keeps its plans behind any connection pooler.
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
