-- Logical replication copies rows but no sequences. A sequence that is behind would give a new event the key of an old
-- one, whose final decision would then count as the new event's.

-- The identity sequences that are below a stored value. Those of decisions and events come last, because
-- `guard_sequences` takes them as proof that all others were raised.
create or replace function /* schema */sequences_behind() returns table (name regclass, highest bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  col record;
begin
  for col in
    select c.oid::regclass as relation, c.relname, a.attname
    from pg_depend d join pg_class c on c.oid = d.objid join pg_attribute a on a.attrelid = c.oid and a.attidentity <> '' and not a.attisdropped
    where d.classid = 'pg_class'::regclass and d.refclassid = 'pg_namespace'::regclass and has_table_privilege(c.oid, 'select')
      and d.refobjid = (select relnamespace from pg_class where oid = '/* schema */inbox_events'::regclass)
    order by c.relname in ('inbox_events', 'ledger_decisions'), c.relname desc
  loop
    name := pg_get_serial_sequence(col.relation::text, col.attname);
    execute case col.relname
      when 'inbox_events' then 'select greatest(max(event_key), (select max(event_key) from /* schema */ledger_decisions where final),
        (select max(event_key) from /* schema */ledger_decisions where not final), (select max(event_key) from /* schema */erased_events),
        (select event_key from /* schema */customer_index_progress)) from /* schema */inbox_events'
      -- These two columns have no B-tree, so a condition limits the read.
      when 'deliveries' then format('select max(delivery_id) from /* schema */deliveries where delivery_id >= greatest($1, %L::bigint)',
        (select d.delivery_id from /* schema */inbox_events e join /* schema */deliveries d using (source_id, event_id) order by e.event_key desc limit 1))
      when 'order_requests' then 'select max(sequence) from /* schema */order_requests where due_at is not null or $1 = 0'
      else format('select max(%I) from %s', col.attname, col.relation) end
    into highest using coalesce(pg_sequence_last_value(name), 0);
    if highest > coalesce(pg_sequence_last_value(name), 0) then return next; end if;
  end loop;
end $$;

-- It has its caller's privileges, so that an administrator's `migrate` succeeds where the schema's owner is refused.
create or replace function /* schema */raise_sequences() returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from /* schema */sequences_behind()) then return; end if;
  -- Without this lock, a second caller could set a sequence back after the first has used it.
  perform from /* schema */installation for no key update;
  -- No column holds the highest values of these two. The clock in microseconds, plus the jumps of `skip_told_numbers`, is above them.
  perform setval(name, greatest(nextval(name) + 1000,
    (extract(epoch from now()) * 1e6 + (select count(*) from /* schema */incarnations) * 1e12)::bigint))
  from unnest(array['/* schema */outbox_lease_seq', '/* schema */entitlement_telling_seq']::regclass[]) name;
  -- The margin covers values that other transactions take meanwhile.
  perform setval(name, highest + 1000) from /* schema */sequences_behind();
exception when insufficient_privilege then
  raise exception 'sequences are behind their tables, and this role may not raise them: run "hookledger migrate" as an administrator'
    using errcode = '53HK1';
end $$;

-- The same for a worker's start.
create or replace function /* schema */require_sequences() returns void
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */raise_sequences()
$$;

-- Runs before each statement that stores or claims events, so it also protects the processes of earlier releases.
-- The sequences are read after the snapshot is taken, so a concurrent insert cannot make them look behind.
create or replace function /* schema */guard_sequences() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_sort = off as $$
begin
  if coalesce(pg_sequence_last_value('/* schema */inbox_events_event_key_seq'), 0) < greatest(
      (select event_key from /* schema */inbox_events order by 1 desc limit 1),
      (select event_key from /* schema */ledger_decisions where final and event_key is not null order by 1 desc limit 1))
    or coalesce(pg_sequence_last_value('/* schema */ledger_decisions_decision_id_seq'), 0)
      < (select decision_id from /* schema */ledger_decisions order by 1 desc limit 1) then
    perform /* schema */raise_sequences();
  end if;
  return null;
end $$;
