-- Whether an event with the id OBJECT:STATE shows the object, or a part of it, in this status. It returns nothing of
-- the body, which a worker may not read. A body that is gone counts if it arrived after the change, so that retention
-- and erasure run no handler again.
create or replace function /* schema */is_change_stored(source integer, object text, part text, status text, changed_at timestamptz)
returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select exists (
    select from /* schema */inbox_events e
    where e.source_id = source and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce((
        -- jsonb refuses some Unicode escapes, and no id or status has one.
        select jsonb_path_exists(replace(convert_from(p.body, 'UTF8'), E'\\u', E'\\n')::jsonb,
          '$.** ? (@.id == $part && ($status == null || @.status == $status))',
          jsonb_build_object('part', part, 'status', status))
        from /* schema */payloads p where p.event_key = e.event_key limit 1), e.received_at >= changed_at))
$$;
