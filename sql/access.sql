-- What a subject may use now.

-- A subscription replaces an older one of its plan at another source, once that has an end, or for as long as the new
-- one has paid for no period. Of quantities that add up, only the larger of the two then counts. The rule is no
-- function, because every role that reads the view would need the right to call it.
--
-- The planner charges every row for the rule, although few need it, and would compile a read of 60 rows with JIT. Taking
-- the first of a million copies divides that estimate, and computes the rule once. `k` keeps it out of the startup cost,
-- which a limit does not divide.
create or replace view /* schema */current_entitlements as
select
  g.subject, g.entitlement,
  case when r.combine is distinct from 'sum' then g.largest
    when cardinality(g.subscriptions) > 1 then (g.total - (select replaced from (select (
      with held as materialized (
        select o.order_id, o.subject, o.opened_at, h.quantity, h.valid_until, o.source_id, d.memo ? 'isUnreadable' as is_unreadable,
          array(select jsonb_array_elements_text(coalesce(d.memo -> 'plans', '[]') || jsonb_path_query_array(d.memo, '$.items[*].product'))) as plans
        from (select order_id, quantity, valid_until from /* schema */entitlements
          where order_id = any (k.subscriptions) and entitlement = g.entitlement and active offset 0) h
        cross join lateral (select order_id, subject, opened_at, source_id from /* schema */orders where order_id = h.order_id offset 0) o
        cross join lateral (select evidence -> 'memo' as memo from /* schema */ledger_decisions
          where order_id = h.order_id and evidence ? 'memo' order by decision_id + 0 desc limit 1) d),
      pairs as materialized (
        select older.order_id as older, newer.order_id as newer from held older join held newer
          on older.opened_at < newer.opened_at and older.plans && newer.plans
            and (older.source_id <> newer.source_id or older.is_unreadable <> newer.is_unreadable)
            -- This is tested once, and saves comparing thousands of subscriptions of one source with each other.
            and (select count(distinct (source_id, is_unreadable)) from held) > 1
        where older.valid_until is not null or not exists (
          select from (select order_id from /* schema */orders where subject = newer.subject offset 0) p
          cross join lateral (select amount, data from /* schema */fulfillment_effects
            where order_id = p.order_id and effect_type = 'sale' offset 0) f
          where f.amount > 0 and f.data ->> 'reason' = 'period'
            and split_part(p.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription') = newer.order_id))
      select least(coalesce(sum(quantity) filter (where order_id in (select older from pairs)), 0),
        coalesce(sum(quantity) filter (where order_id in (select newer from pairs)), 0))
      from held) as replaced, generate_series(1, 1000000)
      from (select g.subscriptions offset 0) k) copies limit 1))::bigint
    else g.total::bigint end as quantity,
  g.valid_until
from (
  select e.subject, e.entitlement, max(e.quantity) as largest, sum(e.quantity) as total,
    array_agg(e.order_id) filter (where e.order_id like '%:subscription:%') as subscriptions,
    case when bool_or(e.valid_until is null) then null else max(e.valid_until) end as valid_until
  from (
    select own.subject, own.entitlement, own.quantity, own.valid_until, own.order_id
    from /* schema */entitlements own
    where own.active and (own.valid_until is null or own.valid_until > /* schema */billing_time())
      and not exists (select 1 from /* schema */subject_merges m where m.from_subject = own.subject)
    union all
    select m.into_subject, had.entitlement, had.quantity, had.valid_until, had.order_id
    from /* schema */subject_merges m
    -- by the index for each of the few merged ones, whatever statistics say
    cross join lateral (
      select of_it.entitlement, of_it.quantity, of_it.valid_until, of_it.order_id
      from /* schema */entitlements of_it
      where of_it.subject = m.from_subject and of_it.active and (of_it.valid_until is null or of_it.valid_until > /* schema */billing_time())
      offset 0) had
  ) e
  group by e.subject, e.entitlement
) g
left join /* schema */entitlement_rules r on r.entitlement = g.entitlement;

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
-- subjects use that view, and those whose subscriptions may replace each other.
create or replace function /* schema */subject_access(asked text, with_credits boolean, with_allowances boolean)
returns table (kind text, name text, amount bigint)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  present text;
  total bigint;
  subscriptions bigint;
  account /* schema */credit_accounts;
begin
  select m.into_subject into present from /* schema */subject_merges m where m.from_subject = asked or m.into_subject = asked;
  if found then
    return query select 'entitlement', c.entitlement collate "default", c.quantity from /* schema */current_entitlements c where c.subject = present;
  else
    present := asked;
    kind := 'entitlement';
    for name, amount, total, subscriptions in
      select e.entitlement, max(e.quantity), sum(e.quantity), count(*) filter (where e.order_id like '%:subscription:%')
      from /* schema */entitlements e
      where e.subject = asked and e.active and (e.valid_until is null or e.valid_until > /* schema */billing_time()) group by 1 order by 1
    loop
      if total > amount then
        if subscriptions > 1 then
          amount := (select c.quantity from /* schema */current_entitlements c where c.subject = asked and c.entitlement = name);
        elsif exists (select from /* schema */entitlement_rules r where r.entitlement = name and r.combine = 'sum') then
          amount := total;
        end if;
      end if;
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
