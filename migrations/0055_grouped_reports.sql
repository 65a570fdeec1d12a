-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- A provider counts by customer, so until `rival_until` it would also bill the units on another subscription.
-- Buyers can edit tags, so only a link lets a subject's usage go on a customer's bill.
-- The order's state covers an end that a worker of an earlier version has decided.
create or replace view /* schema */running_usage_items as
select i.*,
  (select r.runs_until from /* schema */usage_items r
    where r.customer = i.customer and r.source = i.source and r.meter = i.meter and r.order_id <> i.order_id
      and (select x.state from /* schema */orders x where x.order_id = r.order_id) <> 'ended' order by 1 desc limit 1) as rival_until,
  (select l.subject from /* schema */customer_links l where l.source_id = o.source_id and l.customer_id = i.customer) as linked_subject
from /* schema */usage_items i
cross join lateral (select x.state, x.source_id from /* schema */orders x where x.order_id = i.order_id offset 0) o
where o.state <> 'ended';

-- The period that a report at this moment belongs to. Its id is null if it has no row yet.
create or replace function /* schema */current_usage_period(account /* schema */credit_accounts, meter_name text, moment timestamptz)
returns /* schema */usage_periods language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  accounts constant bigint[] := account.merged_ids || account.account_id;
  item record;
  period /* schema */usage_periods;
  starts timestamptz;
  ends timestamptz;
begin
  select i.*, count(*) over () > 1 or i.rival_until > moment as has_rival,
    i.linked_subject = account.subject or exists (select from /* schema */subject_merges m
      where m.from_subject = i.linked_subject and m.into_subject = account.subject offset 0) as is_linked
  into item from /* schema */running_usage_items i
  where i.account_id = any (accounts) and i.meter = meter_name and i.runs_until > moment
  order by i.first_seen_at, i.order_id limit 1;
  if not found then
    starts := date_trunc('month', moment, 'UTC');
    ends := (starts at time zone 'UTC' + interval '1 month') at time zone 'UTC';
    select * into period from /* schema */usage_periods p
    where p.account_id = account.account_id and p.meter = meter_name and p.starts_at = starts and p.order_id is null;
    if account.merged_ids <> '{}' then
      select sum(p.total) into period.total from /* schema */usage_periods p
      where p.account_id = any (accounts) and p.meter = meter_name and p.starts_at = starts and p.order_id is null;
    end if;
    period.standing := 'free';
  else
    starts := item.starts_at;
    ends := item.ends_at;
    -- The renewal has not arrived. Its decision corrects the estimated end.
    while ends <= moment loop
      starts := ends;
      ends := (ends at time zone 'UTC' + item.every) at time zone 'UTC';
    end loop;
    ends := least(ends, item.runs_until);
    select * into period from /* schema */usage_periods p where p.order_id = item.order_id and p.meter = meter_name and p.starts_at = starts;
    period.order_id := item.order_id;
    period.source := item.source;
    period.customer := item.customer;
    period.prices := array[item.price];
    period.standing := case when item.has_rival then 'ambiguous'
      when item.is_trial and starts = item.starts_at then 'trial' when item.is_linked then 'billable' else 'unlinked' end;
  end if;
  period.starts_at := starts;
  period.ends_at := ends;
  period.total := coalesce(period.total, 0);
  return period;
end $$;

-- Counts the ordinary reports with one write per table, and returns their results. A report is ordinary if its key is
-- new, it stays within its cap, and its period has a row and is free or plainly billable. An account's counting stops
-- before its first other report. The caller holds the locks.
create or replace function /* schema */count_ordinary_reports(meter_name text, ids bigint[], amounts bigint[], keys text[], caps bigint[])
returns table (place bigint, used bigint, billable boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  moment constant timestamptz := /* schema */billing_time(clock_timestamp());
  today constant integer := (moment at time zone 'UTC')::date - date '1970-01-01';
begin
  return query with calls as (
    select c.*, p.period_id, i.order_id is not null as is_billable, least(i.ends_at, i.runs_until) as ends_at,
      p.total + sum(c.amount) over (partition by c.account_id order by c.n) as total,
      array_position(keys, c.key) = c.n and not exists (select from /* schema */usage_records r
        where r.account_id = c.account_id and r.meter = meter_name and r.key = c.key offset 0) as is_new
    from unnest(ids, amounts, keys, caps) with ordinality c(account_id, amount, key, cap, n)
    cross join lateral (select x.subject from /* schema */credit_accounts x where x.account_id = c.account_id and x.merged_ids = '{}' offset 0) a
    left join lateral (select x.*, count(*) over () as running from /* schema */running_usage_items x
      where x.account_id = c.account_id and x.meter = meter_name and x.runs_until > moment) i on true
    cross join lateral (select x.period_id, x.total from /* schema */usage_periods x
      where x.account_id = c.account_id and x.meter = meter_name and x.order_id is not distinct from i.order_id
        and x.starts_at = coalesce(i.starts_at, date_trunc('month', moment, 'UTC')) offset 0) p
    where i.order_id is null or (i.running = 1 and (i.rival_until > moment) is not true and i.linked_subject = a.subject
      and not i.is_trial and i.ends_at > moment)),
  ordinary as materialized (
    select * from (
      select c.*, bool_and(c.is_new and c.total <= least(c.cap, 9007199254740991)) over (partition by c.account_id order by c.n) as is_ordinary
      from calls c) c
    where c.is_ordinary),
  recorded as (
    insert into /* schema */usage_records (account_id, meter, key, amount, period_id, is_billable, recorded_at)
    select o.account_id, meter_name, o.key, o.amount, o.period_id, o.is_billable, moment from ordinary o),
  counted as (
    update /* schema */usage_periods p set total = p.total + o.added, days[today] = coalesce(p.days[today], 0) + o.added,
      standing = case when o.is_billable then 'billable' else 'free' end,
      billable = p.billable + case when o.is_billable then o.added else 0 end,
      last_at = case when o.is_billable then greatest(moment, p.starts_at) else p.last_at end
    from (select x.period_id, x.is_billable, x.ends_at, sum(x.amount)::bigint as added from ordinary x group by 1, 2, 3) o
    where p.period_id = o.period_id returning o.*),
  -- It reads the updated rows, so it follows their locks, as in report_usage.
  due as (
    insert into /* schema */usage_due (period_id, due_at)
    select c.period_id, /* schema */usage_due_at(moment, c.ends_at) from counted c where c.is_billable on conflict (period_id) do nothing)
  select o.n, o.total::bigint, o.is_billable from ordinary o;
end $$;
revoke execute on function /* schema */count_ordinary_reports from public;

-- Concurrent reports, under the rules of run_credit_calls: among several subjects, one whose account is locked gets no rows.
create or replace function /* schema */run_usage_calls(meter_name text, subjects text[], amounts bigint[], keys text[], caps bigint[])
returns table (place integer, outcome text, used bigint, billable boolean)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  ids bigint[];
begin
  if subjects[1] = all (subjects) then
    return query select r.ordinality::integer, r.outcome, r.used, r.billable
    from /* schema */report_usage(subjects[1], meter_name, amounts, keys, caps) with ordinality r;
    return;
  end if;
  ids := /* schema */lock_free_credit_accounts(subjects);
  outcome := 'done';
  for place, used, billable in select * from /* schema */count_ordinary_reports(meter_name, ids, amounts, keys, caps) loop
    ids[place] := null;
    return next;
  end loop;
  for n in 1..cardinality(ids) loop
    continue when ids[n] is null;
    return query select n, r.* from /* schema */report_usage(subjects[n], meter_name, amounts[n:n], keys[n:n], caps[n:n]) r;
  end loop;
end $$;

-- End of the generated section.
