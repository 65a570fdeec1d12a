-- Partitions, and the removal of data that is past its retention.

-- The days asked for, but for a caller without rights on the retention never fewer than it says.
create or replace function /* schema */kept_days(asked integer, kept integer) returns integer
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if asked is null or asked < 0 then
    raise exception 'days to keep must be a number that is not negative' using errcode = '22023';
  end if;
  if has_column_privilege(session_user, '/* schema */retention', 'payload_days', 'update') then return asked; end if;
  return greatest(asked, kept);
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

-- The days that are past their time, oldest first.
create or replace function /* schema */due_payload_partitions(keep_days integer) returns table (part regclass, day date)
language sql stable set search_path = pg_catalog, pg_temp as $$
  select c.oid::regclass, to_date(right(c.relname, 8), 'YYYYMMDD')
  from pg_inherits i join pg_class c on c.oid = i.inhrelid
  where i.inhparent = '/* schema */payloads'::regclass and c.relname ~ '^payloads_[0-9]{8}$'
    and to_date(right(c.relname, 8), 'YYYYMMDD') < (now() at time zone 'UTC')::date
      - coalesce((select /* schema */kept_days(keep_days, r.payload_days) from /* schema */retention r), 36500)
  order by c.relname
$$;

-- Moves bodies of unfinished events of due days aside, at most so many at once, and says how many.
-- Whatever has no final decision and is not ignored is unfinished, wherever it is.
create or replace function /* schema */hold_payloads(keep_days integer, at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '200ms' as $$
declare
  due record;
  held integer := 0;
  copied integer;
begin
  for due in select d.part from /* schema */due_payload_partitions(keep_days) d loop
    exit when held >= at_most;
    begin
      execute format('with unfinished as materialized (
          select p.event_key from %1$s p
          where not exists (select from /* schema */ledger_decisions d where d.event_key = p.event_key and d.final)
            and not exists (select from /* schema */inbox_ignored i where i.event_key = p.event_key)
            and not exists (select from /* schema */payloads_held h where h.event_key = p.event_key)
          order by p.event_key limit $1)
        insert into /* schema */payloads_held (event_key, body)
        select p.event_key, p.body from unfinished u join %1$s p on p.event_key = u.event_key
        order by p.event_key on conflict (event_key) do nothing', due.part) using at_most - held;
      get diagnostics copied = row_count;
      held := held + copied;
    exception when lock_not_available or deadlock_detected or undefined_table then
      exit;
    end;
  end loop;
  return held;
end $$;

-- what waits for an answer is not finished: its body is held when its day is dropped
create or replace function /* schema */drop_payload_partitions(keep_days integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '200ms' as $$
declare
  due record;
  parts regclass[] := '{}';
  days date[] := '{}';
  at_once constant integer := 2000;
  kept integer := coalesce((select /* schema */kept_days(keep_days, r.payload_days) from /* schema */retention r), 36500);
begin
  -- what is finished by now needs no body: in the default partition, and among those held
  begin
    delete from /* schema */payloads_default p
    where p.received_on < (now() at time zone 'UTC')::date - kept
      and (exists (select from /* schema */ledger_decisions d where d.event_key = p.event_key and d.final)
        or exists (select from /* schema */inbox_ignored i where i.event_key = p.event_key));
  exception when lock_not_available or deadlock_detected then
    null; -- somebody drops a day, which locks this partition too: the next round
  end;
  delete from /* schema */payloads_held h
  where h.event_key in (
    select k.event_key from /* schema */payloads_held k
    where exists (select from /* schema */ledger_decisions d where d.event_key = k.event_key and d.final)
      or exists (select from /* schema */inbox_ignored i where i.event_key = k.event_key)
    order by k.event_key limit at_once for update skip locked);

  if /* schema */hold_payloads(keep_days, at_once) >= at_once then return 0; end if;
  begin
    for due in select d.part, d.day from /* schema */due_payload_partitions(keep_days) d loop
      -- from here on nobody reads these days; all of them before the parent, which inserts need
      execute format('lock table %s in access exclusive mode', due.part);
      parts := parts || due.part;
      days := days || due.day;
    end loop;
    if cardinality(parts) = 0 then return 0; end if;
    for i in 1 .. cardinality(parts) loop
      -- what has become unfinished since it was looked at stands in one of these
      execute format('insert into /* schema */payloads_held (event_key, body)
        select p.event_key, p.body from %s p where p.event_key in (
          select event_key from /* schema */inbox_ready where received_on = $1
          union all select event_key from /* schema */inbox_delayed where received_on = $1
          union all select event_key from /* schema */inbox_suspects where received_on = $1
          union all select event_key from /* schema */inbox_deferred where received_on = $1
          union all select event_key from /* schema */inbox_gathers where received_on = $1
          union all select event_key from /* schema */inbox_dead where received_on = $1)
        order by p.event_key on conflict (event_key) do nothing', parts[i]) using days[i];
    end loop;
    lock table only /* schema */payloads in access exclusive mode;
    for i in 1 .. cardinality(parts) loop
      execute format('drop table %s', parts[i]);
    end loop;
  exception when lock_not_available or deadlock_detected or undefined_table then
    return 0; -- a report reads one of them: stalling every insert behind us would be worse
  end;
  return cardinality(parts);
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
  delete from /* schema */event_failures where event_key = any (array(
    select f.event_key from /* schema */event_failures f
    where exists (select from /* schema */ledger_decisions d where d.event_key = f.event_key and d.final offset 0)
      or exists (select from /* schema */inbox_ignored i where i.event_key = f.event_key offset 0)
      or not exists (select from /* schema */inbox_events e where e.event_key = f.event_key offset 0)
    for update skip locked))
    -- A slow retry that has just succeeded has yet to release the others.
    and not (is_sent and tried_at > now() - interval '1 hour');
  update /* schema */retention set swept_event = coalesce(events[at_most], 0), swept_attempt = state.swept_attempt;
  return greatest(cardinality(events), cardinality(operations));
end $$;

-- Records the result of a round. A null `failure` means that every step succeeded.
create or replace function /* schema */record_retention(failure text) returns void
language sql security definer set search_path = pg_catalog, pg_temp as $$
  update /* schema */retention set last_error = left(failure, 2000), succeeded_at = case when failure is null then now() else succeeded_at end
$$;

-- Identities and their traces, long after any provider resends. Unfinished ones are never touched; the
-- walk ends at the first that is young enough, so that it costs what it drops.
create or replace function /* schema */drop_identities(keep_days integer, at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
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
  ), queued as (
    delete from /* schema */operation_events q using old where q.event_key = old.event_key
  ), held as (
    delete from /* schema */payloads_held h using old where h.event_key = old.event_key
  )
  delete from /* schema */inbox_events e using old where e.event_key = old.event_key;
  get diagnostics gone = row_count;
  perform /* schema */drop_history(keys, '{}');
  -- Each claim removes expired ones too, so these are what a source's last webhooks have left.
  delete from /* schema */copy_claims where ctid = any (array(
    select ctid from /* schema */copy_claims where expires_at < now() limit 10000 for update skip locked));
  return gone;
end $$;

-- Counts of refused requests, when nobody asks any more.
create or replace function /* schema */drop_rejections(keep_days integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  gone integer;
begin
  delete from /* schema */rejections where last_at < now() - make_interval(days => greatest(keep_days, 1));
  get diagnostics gone = row_count;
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

-- The bytes of answers past the time that bodies are kept, at most so many; not those that an event is about
-- to be decided from.
create or replace function /* schema */drop_evidence(keep_days integer, at_most integer) returns integer
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off as $$
declare
  gone integer;
begin
  update /* schema */evidence e set body = null
  where e.evidence_id in (
    select o.evidence_id from /* schema */evidence o
    where o.body is not null and o.fetched_at < now() - make_interval(days =>
        coalesce((select /* schema */kept_days(keep_days, r.payload_days) from /* schema */retention r), 36500))
      and not exists (select from /* schema */inbox_gathers g
        where g.order_id = o.order_id and g.source_id = o.source_id and g.kind = o.kind and g.object_id = o.object_id
          and not g.waiting and g.wanted <= o.number)
    order by o.fetched_at limit least(at_most, 10000) for update skip locked);
  get diagnostics gone = row_count;
  return gone;
end $$;
