-- Dispatching and reading operations.

create or replace view /* schema */outbox as
select o.operation_id, o.destination, r.request, o.state, o.key_generation, o.attempts, o.next_attempt_at,
  o.order_id, o.decision_id, o.receipt, o.effect_type, o.effect_reference, o.name, o.promise, o.request_sha256,
  o.created_at, o.first_attempt_at, o.uncertain_since, o.last_error, o.finished_at
from /* schema */outbox_operations o left join /* schema */outbox_requests r on r.operation_id = o.operation_id;

-- The bytes that a dispatcher is about to send: only of attempts whose lease it still holds. Volatile, so
-- that it sees attempts of the very statement that calls it.
create or replace function /* schema */leased_requests(attempts bigint[])
returns table (operation_id text, attempt_id bigint, lease bigint, request bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_column
begin
  return query
  select a.operation_id::text, a.attempt_id, a.lease,
    (select r.request from /* schema */outbox_requests r where r.operation_id = a.operation_id)
  from unnest(attempts) as k(attempt_id)
  cross join lateral (
    select a.operation_id, a.attempt_id, a.lease from /* schema */outbox_attempts a
    where a.attempt_id = k.attempt_id offset 0) a
  where exists (
    select from /* schema */outbox_operations o
    where o.operation_id = a.operation_id and o.lease = a.lease and o.state = 'sending' offset 0);
end $$;

-- On destinations that take the operations of an order one after the other: makes the next one of each
-- order due that waits behind one that ended. Under the destination's lock.
create or replace function /* schema */unpark_orders(to_destination text, order_ids text[]) returns void
language plpgsql volatile set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set enable_bitmapscan = off
set plan_cache_mode = force_generic_plan as $$
begin
  update /* schema */outbox_operations o set next_attempt_at = now()
  where o.operation_id = any (array(
      select n.operation_id from unnest(order_ids) as k(order_id)
      cross join lateral (
        select w.operation_id, w.state from /* schema */outbox_operations w
        where w.order_id = k.order_id and w.destination = to_destination
          and w.state not in ('sent', 'canceled', 'discarded')
        order by w.sequence limit 1) n
      where n.state = 'pending'))
    and o.attempts = 0 and o.next_attempt_at > now();
end $$;

-- The usual round of a dispatcher in one round trip: results of first calls that were sent go in, operations
-- that were never called go out. It answers `slow`, with nothing written, where the destination's row says
-- that there is more to think about (failures, a breaker); operations that are anything but new are left
-- where they are, and told. What it writes is what the longer way (round.ts) would write.
create or replace function /* schema */dispatch_round(to_destination text, by_dispatcher text, lock_ms integer,
  lease_ms double precision, most_under_way integer, wanted integer, due_from timestamptz, in_sequence boolean,
  ended uuid[], leases bigint[], attempts bigint[], statuses integer[], receipts text[], answers text[], order_ids text[])
returns table (kind text, operation_id text, attempt_id text, lease text, order_id text, age_ms text, request bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set enable_bitmapscan = off
set max_parallel_workers_per_gather = 0 set jit = off set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_column
declare
  figures record;
  settled integer := 0;
  free integer;
  chosen uuid[];
  seen integer := 0;
  others boolean := false;
  last_due text;
  leased integer := 0;
begin
  perform set_config('lock_timeout', lock_ms::text, true);
  select d.under_way, d.failures, d.closed_until, d.blocked_until into figures
  from /* schema */outbox_destinations d where d.destination = to_destination for no key update;
  if not found or figures.failures <> 0 or figures.closed_until is not null then
    return query select 'slow', null::text, null::text, null::text, null::text, null::text, null::bytea;
    return;
  end if;
  if cardinality(ended) > 0 then
    update /* schema */outbox_operations o set state = 'sent', next_attempt_at = null, receipt = k.receipt::jsonb,
      last_error = null, lookups = 0, finished_at = now(), uncertain_since = null, lease = null,
      leased_until = null, leased_by = null
    from unnest(ended, leases, receipts) as k(operation_id, lease, receipt)
    where o.operation_id = k.operation_id and o.lease = k.lease and o.state = 'sending' and o.attempts = 1;
    get diagnostics settled = row_count;
    if settled <> cardinality(ended) then
      raise exception 'a lease is lost' using errcode = 'HL001';
    end if;
    insert into /* schema */outbox_answers (attempt_id, outcome, status, answer)
    select k.attempt_id, 'sent', k.status, decode(k.answer, 'hex')
    from unnest(attempts, statuses, answers) as k(attempt_id, status, answer);
    insert into /* schema */outbox_wakes (order_id) select k.order_id from unnest(order_ids) as k(order_id) where k.order_id is not null;
    if in_sequence then
      perform /* schema */unpark_orders(to_destination, array_remove(order_ids, null));
    end if;
  end if;
  free := least(wanted, most_under_way - greatest(0, figures.under_way - settled));
  if free > 0 then
    select array_agg(c.operation_id) filter (where c.is_new), coalesce(bool_or(not c.is_new), false), count(*), max(c.next_attempt_at)::text
    into chosen, others, seen, last_due
    from (
      select o.operation_id, o.next_attempt_at,
        o.state = 'pending' and o.attempts = 0 and o.first_attempt_at is null and o.while_states is null and not o.flagged
          and o.last_error is null and (o.created_at < figures.blocked_until) is not true
          and not (in_sequence and o.order_id is not null and coalesce((
            select true from /* schema */outbox_operations e
            where e.order_id = o.order_id and e.destination = o.destination and e.sequence < o.sequence
              and e.state not in ('sent', 'canceled', 'discarded') limit 1), false)) as is_new
      from /* schema */outbox_operations o
      where o.destination = to_destination and o.next_attempt_at is not null
        and o.next_attempt_at <= statement_timestamp() and o.next_attempt_at >= due_from
      order by o.next_attempt_at, o.sequence limit free for no key update skip locked) c;
    if chosen is not null then
      return query
      with taken as (
        update /* schema */outbox_operations o set state = 'sending', next_attempt_at = null, attempts = 1, calls = o.calls + 1,
          first_attempt_at = clock_timestamp(), lease = nextval('/* schema */outbox_lease_seq'), leased_by = by_dispatcher,
          leased_until = clock_timestamp() + lease_ms * interval '1 millisecond'
        where o.operation_id = any (chosen)
        returning o.operation_id, o.key_generation, o.lease),
      made as (
        insert into /* schema */outbox_attempts (operation_id, number, kind, key_generation, lease, dispatcher)
        select t.operation_id, 1, 'call', t.key_generation, t.lease, by_dispatcher from taken t
        returning operation_id, attempt_id, lease)
      select 'leased', m.operation_id::text, m.attempt_id::text, m.lease::text, i.order_id,
        (extract(epoch from statement_timestamp() - i.created_at) * 1000)::text,
        (select r.request from /* schema */outbox_requests r where r.operation_id = m.operation_id)
      from made m cross join lateral (
        select o.order_id, o.created_at from /* schema */outbox_operations o where o.operation_id = m.operation_id offset 0) i;
      leased := cardinality(chosen);
    end if;
  end if;
  if leased <> settled then
    update /* schema */outbox_destinations d
    set under_way = greatest(0, figures.under_way - settled) + leased, refilled_at = clock_timestamp()
    where d.destination = to_destination;
  end if;
  return query select 'round', case when free > 0 and seen = free then last_due end,
    seen::text, others::text, null::text, null::text, null::bytea;
end $$;

-- For a person: the request and what was answered, after the reading was recorded.
create or replace function /* schema */read_operation(operation uuid, reason text, actor text)
returns table (part text, number integer, bytes bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  read_number bigint;
begin
  if coalesce(btrim(reason), '') = '' or coalesce(btrim(actor), '') = '' then
    raise exception 'reading a request needs a reason and an actor' using errcode = '22023';
  end if;
  if not exists (select 1 from /* schema */outbox_operations o where o.operation_id = operation) then
    raise exception 'there is no operation with this id' using errcode = 'P0002';
  end if;
  insert into /* schema */operation_reads (operation_id, reason, actor) values (operation, reason, actor)
    returning read_id into read_number;
  raise log 'hookledger: operation % read by % (%), record %', operation, session_user, actor, read_number;
  return query
  select 'request'::text, 0, r.request from /* schema */outbox_requests r where r.operation_id = operation
  union all
  select 'answer', a.number, w.answer from /* schema */outbox_attempts a
  join /* schema */outbox_answers w on w.attempt_id = a.attempt_id
  where a.operation_id = operation and w.answer is not null
  order by 1 desc, 2;
end $$;

create or replace function /* schema */is_request_intact(operation uuid) returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select sha256(r.request) = o.request_sha256
  from /* schema */outbox_operations o join /* schema */outbox_requests r on r.operation_id = o.operation_id
  where o.operation_id = operation
$$;

-- A pause holds the circuit breaker open, which dispatch_round and dispatchers of earlier versions respect.
create or replace function /* schema */hold_paused() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  new.closed_until := '9999-01-01T00:00:00Z';
  return new;
end $$;

-- An operation that is older than `blocked_until` has waited for an outage, so even its first call checks for a refund.
create or replace function /* schema */note_blocked() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  new.blocked_until := case when new.closed_until is null then now() else 'infinity' end;
  return new;
end $$;

-- Copies a sent operation under a new id and records who did it. The caller never sees the request.
create or replace function /* schema */resend_operation(original uuid, copy uuid, reason text, actor text) returns text
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  bytes bytea;
begin
  -- Waits for an erasure, which may delete the request.
  lock table /* schema */erasures in row exclusive mode;
  perform from /* schema */outbox_operations where operation_id = original and state = 'sent' for no key update;
  if not found then return 'not_sent'; end if;
  if exists (select from /* schema */outbox_operations where operation_id = copy) then return 'unchanged'; end if;
  -- Some destinations carry the idempotency key in the body.
  select decode(replace(encode(request, 'escape'), original::text, copy::text), 'escape') into bytes
  from /* schema */outbox_requests where operation_id = original;
  if not found then return 'expired'; end if;
  insert into /* schema */outbox_operations (operation_id, destination, order_id, name, request_sha256, request_bytes, while_states, promise, window_ms)
  select copy, destination, order_id, name || ' (resent)', sha256(bytes), length(bytes), while_states, promise, window_ms
  from /* schema */outbox_operations where operation_id = original;
  insert into /* schema */outbox_requests (operation_id, request) values (copy, bytes);
  insert into /* schema */operation_events (operation_id, event_key)
  select copy, event_key from /* schema */operation_events where operation_id = original;
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('outbox resend', 'operation:' || original, reason, actor, jsonb_build_object('operation', copy));
  return 'done';
end $$;
