-- The clock of billing, which a test can advance.

-- Billing's clock. Every comparison with the end of an entitlement, a lot or a hold goes through billing_time.
-- The planner inlines it, so it costs nothing. Keep it free of SET and SECURITY DEFINER, which would prevent that.
-- Anyone who may read the views has to call it. Its body is parsed here, so no search path affects it.
create or replace function /* schema */billing_time(moment timestamptz default now()) returns timestamptz
language sql stable parallel safe return moment;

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
