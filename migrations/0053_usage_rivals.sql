-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
  -- A provider counts by customer, so it would bill the units on each of the customer's subscriptions.
  -- Buyers can edit tags, so only a link lets a subject's usage go on a customer's bill.
  -- The order's state covers an end that a worker of an earlier version has decided.
  select i.*, count(*) over () > 1 or exists (select from /* schema */usage_items r
      where r.customer = i.customer and r.source = i.source and r.meter = i.meter and r.order_id <> i.order_id and r.runs_until > moment
        and (select x.state from /* schema */orders x where x.order_id = r.order_id) <> 'ended') as has_rival,
    (select l.subject = account.subject or exists (select from /* schema */subject_merges m where m.from_subject = l.subject and m.into_subject = account.subject offset 0)
      from /* schema */customer_links l where l.source_id = o.source_id and l.customer_id = i.customer) as is_linked
  into item from /* schema */usage_items i
  cross join lateral (select x.state, x.source_id from /* schema */orders x where x.order_id = i.order_id offset 0) o
  where i.account_id = any (accounts) and i.meter = meter_name and i.runs_until > moment and o.state <> 'ended'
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

-- End of the generated section.
