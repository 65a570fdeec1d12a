-- Compresses new bodies with LZ4, inside their rows. PostgreSQL does it transparently, so every reader gets the same
-- bytes as before. A server without LZ4 stores them as they are, because pglz would double the cost of receiving.
do $$
declare
  part regclass;
begin
  if not exists (select from pg_settings where name = 'default_toast_compression' and 'lz4' = any (enumvals)) then
    return;
  end if;
  alter table only /* schema */payloads alter body set storage main, alter body set compression lz4;
  -- Past days get no new rows, and a report may be reading them.
  for part in
    select c.oid from pg_inherits i join pg_class c on c.oid = i.inhrelid
    where i.inhparent = '/* schema */payloads'::regclass
      and (c.relname = 'payloads_default' or right(c.relname, 8) >= to_char(now() at time zone 'UTC', 'YYYYMMDD'))
  loop
    execute format('alter table %s alter body set storage main, alter body set compression lz4, reset (toast_tuple_target)', part);
  end loop;
end $$;

-- New partitions are stored like their parent. Nothing else changes.
create or replace function /* schema */make_payload_partitions(days integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '200ms' as $$
declare
  today date := (now() at time zone 'UTC')::date;
  day date;
  part text;
  made integer := 0;
  options constant text := (select case when attcompression = 'l' then '' else 'with (toast_tuple_target = 8160)' end
    from pg_attribute where attrelid = '/* schema */payloads'::regclass and attname = 'body');
begin
  begin
    lock table only /* schema */payloads in share update exclusive mode; -- one maker at a time
  exception when lock_not_available or deadlock_detected then
    return 0;
  end;
  -- today and what is past come last: only they can have bodies in the default partition
  for day in
    select days_ahead.day from (
      select today + n as day from generate_series(0, least(days, 400)) n
      union select received_on from /* schema */payloads_default where received_on < today
    ) days_ahead order by days_ahead.day desc
  loop
    part := 'payloads_' || to_char(day, 'YYYYMMDD');
    continue when to_regclass(format('/* schema */%I', part)) is not null;
    begin
      if day <= today then
        -- inserts wait here, before they choose a partition: behind the move they would be refused
        lock table only /* schema */payloads in access exclusive mode;
      end if;
      execute format('create table /* schema */%I (like /* schema */payloads including defaults including constraints including storage including compression,
        constraint %I primary key (event_key, received_on)) %s', part, part || '_pkey', options);
      execute format('with moved as (delete from /* schema */payloads_default where received_on = %L returning event_key, received_on, body)
        insert into /* schema */%I (event_key, received_on, body) select event_key, received_on, body from moved', day, part);
      execute format('alter table /* schema */payloads attach partition /* schema */%I for values from (%L) to (%L)', part, day, day + 1);
      made := made + 1;
    exception when lock_not_available or deadlock_detected or duplicate_table then
      null; -- a reader is in the way
    end;
  end loop;
  return made;
end $$;
