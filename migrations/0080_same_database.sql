-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- False if the database may have been restored without that being recorded: a process's counter is below the value
-- that it has confirmed, or the server is not the one of the newest incarnation. It has its caller's privileges, so that
-- it never sees a change that the caller's full check (src/maintenance/fence.ts) could not see and record.
create or replace function /* schema */is_same_database(mark uuid, confirmed bigint) returns boolean
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  known text;
begin
  if confirmed > 0 and not exists (select from /* schema */fence_marks where mark_id = mark and beat >= confirmed) then
    return false;
  end if;
  select i.system_identifier || '/' || i.timeline into known from /* schema */incarnations i
  where not exists (select from /* schema */incarnations n where n.follows = i.incarnation_id);
  if known is null then return true; end if;
  begin
    return known = (select system_identifier || '/' || ('x' || lpad(substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), 16, '0'))::bit(64)::bigint
      from pg_control_system());
  -- Some hosted servers do not tell who they are.
  exception when syntax_error_or_access_rule_violation or feature_not_supported or object_not_in_prerequisite_state then
    return true;
  end;
end $$;
revoke execute on function /* schema */is_same_database from public;

-- End of the generated section.
