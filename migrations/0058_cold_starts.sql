-- What a new instance reads instead of registering again, and when a version last ran.
alter table /* schema */workflow_versions add column seen_at timestamptz, add column stamp text;

alter table /* schema */retention add column ran_at timestamptz;
-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Whether an event is not indexed yet, the index's position can move on, or an erasure is unfinished.
create or replace function /* schema */has_support_work() returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  done constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
begin
  return exists (select from /* schema */erasure_requests where due_at <= now()) or exists (select from /* schema */erasure_matches)
    or exists (select from /* schema */inbox_events e where e.event_key > done and (e.received_at < now() - interval '15 minutes'
      or not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0)));
end $$;
revoke execute on function /* schema */has_support_work from public;

-- End of the generated section.
