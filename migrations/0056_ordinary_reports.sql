-- run_usage_calls now locks and counts in one statement.
drop function /* schema */count_ordinary_reports;
-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Moves the clock forward and returns the new time. Replacing the function makes every session plan again.
create or replace function /* schema */advance_billing_clock(ms bigint) returns timestamptz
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
  ahead := round(extract(epoch from /* schema */billing_time('epoch')) * 1000 + ms);
  -- PostgreSQL 14 reads each unit of an interval as a 32-bit number, which in milliseconds is under 25 days.
  execute $ddl$create or replace function /* schema */billing_time(moment timestamptz default now()) returns timestamptz
    language sql stable parallel safe return moment + interval $ddl$ || quote_literal(div(ahead, 3600000) || ' hours ' || ahead % 3600000 || ' milliseconds');
  return /* schema */billing_time(clock_timestamp());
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
    where a.ctid = any (array(select f.ctid from /* schema */credit_accounts f where f.subject = any (subjects) and f.merged_ids = '{}'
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

-- End of the generated section.
