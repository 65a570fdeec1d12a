-- Guards the sequences, lets retention work under a publication, and records its result. It reads no large table.

alter table /* schema */retention
  add column succeeded_at timestamptz,
  add column last_error text,
  -- The positions of `drop_leftovers`, which walks the events down and the attempts up.
  add column swept_event bigint not null default 9223372036854775807,
  add column swept_attempt bigint not null default 0;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Refuses every change except an update by an erasure, which `refuse_all_but_texts` limits, the removal of credit
-- entries by `roll_up_entries`, and `drop_history`. No runtime role has the privileges for any of these.
create or replace function /* schema */refuse_change() returns trigger language plpgsql
security definer set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'UPDATE' and tg_level = 'STATEMENT'
    and exists (select from /* schema */erasures e where e.xid = pg_current_xact_id()) then
    return null;
  end if;
  if tg_op = 'DELETE' and tg_table_name = 'credit_entries'
    and exists (select from /* schema */credit_retention r where r.xid = pg_current_xact_id()) then
    return null;
  end if;
  if (tg_op, tg_table_name) in (('DELETE', 'ledger_decisions'), ('UPDATE', 'outbox_answers'))
    and current_setting('hookledger_retention.running', true) = 'on' then
    return null;
  end if;
  raise exception '% is append-only: record a new row instead', tg_table_name using errcode = '42501';
end $$;

-- Numbers that were told to somebody are not given again, though this database does not know that it gave them: leases and
-- attempts of calls that are still under way, and the order in which subscribers read what changed. They go on far
-- behind whatever was lost. A role that may call this can take numbers away, and bring none back.
create or replace function /* schema */skip_told_numbers() returns void
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  far constant bigint := 1000000000000;
begin
  perform /* schema */raise_sequences();
  perform setval('/* schema */outbox_lease_seq', nextval('/* schema */outbox_lease_seq') + far);
  perform setval('/* schema */outbox_attempts_attempt_id_seq', nextval('/* schema */outbox_attempts_attempt_id_seq') + far);
  perform setval('/* schema */entitlement_telling_seq', nextval('/* schema */entitlement_telling_seq') + far);
end $$;

-- What retention takes from append-only tables: the decision to ignore an event whose id is gone, and the responses
-- to an operation whose request is gone.
create or replace function /* schema */drop_history(events bigint[], operations uuid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off as $$
begin
  perform set_config('hookledger_retention.running', 'on', true);
  delete from /* schema */ledger_decisions d where d.event_key = any (events) and not d.final and d.kind = 'ignored' and coalesce(d.order_id, '') = ''
    and not exists (select from /* schema */inbox_events e where e.event_key = d.event_key)
    and not exists (select from /* schema */outbox_operations o where o.decision_id = d.decision_id);
  update /* schema */outbox_answers w set answer = null where w.answer is not null and w.attempt_id = any (array(
    select t.attempt_id from /* schema */outbox_attempts t where t.operation_id = any (operations)
      and not exists (select from /* schema */outbox_requests r where r.operation_id = t.operation_id)));
  perform set_config('hookledger_retention.running', '', true);
end $$;
revoke execute on function /* schema */drop_history from public;

-- Walks the history once for what earlier releases left. It keeps following the attempts an hour behind, because a late
-- response can arrive after its request was dropped. Returns how far it went.
create or replace function /* schema */drop_leftovers(at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  state /* schema */retention;
  attempt /* schema */outbox_attempts;
  events bigint[];
  operations uuid[] := '{}';
begin
  select * into state from /* schema */retention for update skip locked;
  if not found then return 0; end if;
  events := array(select event_key from /* schema */ledger_decisions where not final and event_key < state.swept_event order by 1 desc limit at_most);
  for attempt in select * from /* schema */outbox_attempts where attempt_id > state.swept_attempt order by attempt_id limit at_most loop
    exit when attempt.started_at > now() - interval '1 hour';
    operations := operations || attempt.operation_id;
    state.swept_attempt := attempt.attempt_id;
  end loop;
  perform /* schema */drop_history(events, operations);
  update /* schema */retention set swept_event = coalesce(events[at_most], 0), swept_attempt = state.swept_attempt;
  return greatest(cardinality(events), cardinality(operations));
end $$;
revoke execute on function /* schema */drop_leftovers from public;

-- Records the result of a round. A null `failure` means that every step succeeded.
create or replace function /* schema */record_retention(failure text) returns void
language sql security definer set search_path = pg_catalog, pg_temp as $$
  update /* schema */retention set last_error = left(failure, 2000), succeeded_at = case when failure is null then now() else succeeded_at end
$$;
revoke execute on function /* schema */record_retention from public;

-- Identities and their traces, long after any provider resends. Unfinished ones are never touched; the
-- walk ends at the first that is young enough, so that it costs what it drops.
create or replace function /* schema */drop_identities(keep_days integer, at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  cutoff timestamptz := now() - make_interval(days =>
    coalesce((select /* schema */kept_days(keep_days, r.identity_days) from /* schema */retention r), 36500));
  event record;
  keys bigint[] := '{}';
  gone integer;
begin
  for event in
    select e.event_key, e.received_at,
      exists (select from /* schema */ledger_decisions d where d.event_key = e.event_key and d.final)
        or exists (select from /* schema */inbox_ignored i where i.event_key = e.event_key) as finished
    from /* schema */inbox_events e order by e.event_key
  loop
    exit when event.received_at >= cutoff or cardinality(keys) >= least(at_most, 10000);
    if event.finished then keys := keys || event.event_key; end if;
  end loop;
  -- an ignored event may be waking up at this moment: its row is the token
  with ignored as (
    delete from /* schema */inbox_ignored i where i.event_key in (
      select n.event_key from /* schema */inbox_ignored n where n.event_key = any (keys) order by n.event_key for update skip locked)
    returning i.event_key
  ), old as materialized (
    select e.event_key, e.source_id, e.event_id from /* schema */inbox_events e
    where e.event_key = any (keys)
      and (exists (select from /* schema */ledger_decisions d where d.event_key = e.event_key and d.final)
        or e.event_key in (select i.event_key from ignored i))
    order by e.event_key for update skip locked
  ), traces as (
    delete from /* schema */deliveries d using old where d.source_id = old.source_id and d.event_id = old.event_id
  ), waits as (
    delete from /* schema */inbox_waits w using old where w.event_key = old.event_key
  ), rearmed as (
    delete from /* schema */inbox_rearmed r using old where r.event_key = old.event_key
  ), held as (
    delete from /* schema */payloads_held h using old where h.event_key = old.event_key
  )
  delete from /* schema */inbox_events e using old where e.event_key = old.event_key;
  get diagnostics gone = row_count;
  perform /* schema */drop_history(keys, '{}');
  return gone;
end $$;

-- Bytes of what is finished, past the window in which the destination would still know its key; at most so
-- many of each destination. What is dead or uncertain keeps them: a person may send it again. It goes on
-- where it stopped, a minute behind whatever may still be about to commit.
create or replace function /* schema */drop_requests(most integer) returns integer
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set enable_bitmapscan = off set jit = off as $$
declare
  dropped integer := 0;
  of_one integer;
  place record;
  ids uuid[];
  reached timestamptz;
begin
  for place in
    select d.destination, d.dropped_until from /* schema */outbox_destinations d order by d.destination
    for no key update skip locked
  loop
    select array_agg(f.operation_id), max(f.finished_at) into ids, reached from (
      select o.operation_id, o.finished_at from /* schema */outbox_operations o
      where o.destination = place.destination and o.finished_at is not null and o.finished_at >= place.dropped_until
        and o.finished_at < now() - (select make_interval(mins => r.request_minutes) from /* schema */retention r)
        and o.finished_at < now() - o.window_ms * interval '1 millisecond'
        and exists (select 1 from /* schema */outbox_requests r where r.operation_id = o.operation_id)
      order by o.finished_at limit most) f;
    continue when ids is null;
    delete from /* schema */outbox_requests r where r.operation_id = any (ids);
    get diagnostics of_one = row_count;
    dropped := dropped + of_one;
    perform /* schema */drop_history('{}', ids);
    -- what finished earlier under a longer window is not passed over
    select least(reached, min(o.finished_at)) into reached from /* schema */outbox_operations o
    where o.destination = place.destination and o.finished_at is not null and o.finished_at >= place.dropped_until
      and o.finished_at <= reached and o.finished_at >= now() - o.window_ms * interval '1 millisecond';
    update /* schema */outbox_destinations d set dropped_until = reached where d.destination = place.destination;
  end loop;
  return dropped;
end $$;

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
revoke execute on function /* schema */sequences_behind from public;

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
revoke execute on function /* schema */raise_sequences from public;

-- The same for a worker's start.
create or replace function /* schema */require_sequences() returns void
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */raise_sequences()
$$;
revoke execute on function /* schema */require_sequences from public;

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
revoke execute on function /* schema */guard_sequences from public;

-- End of the generated section.

create trigger inbox_events_sequences before insert on /* schema */inbox_events
  for each statement execute function /* schema */guard_sequences();
create trigger inbox_batches_sequences before insert on /* schema */inbox_batches
  for each statement execute function /* schema */guard_sequences();

-- A published table needs a replica identity for deletions, and this one has no primary key.
alter table /* schema */deliveries replica identity using index deliveries_event_key;
