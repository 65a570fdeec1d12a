-- The event whose handler or hook queued an operation. A workflow's own operations have their decision instead.
-- It is a table of its own, because a new index on `outbox_operations` would block its writes while it is built.
create table /* schema */operation_events (
  operation_id uuid not null,
  event_key bigint not null,
  constraint operation_events_pkey primary key (operation_id)
);
create index operation_events_event_idx on /* schema */operation_events (event_key);

-- An app's own role, as with the option `client`, keeps adding and reading operations without a new grant.
do $$
declare
  held record;
begin
  for held in
    select distinct x.privilege_type, x.grantee::regrole as grantee
    from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attname = 'operation_id', aclexplode(c.relacl || a.attacl) x
    where c.oid = '/* schema */outbox_operations'::regclass and x.privilege_type in ('INSERT', 'SELECT') and x.grantee not in (0, c.relowner)
  loop
    execute format('grant %s on /* schema */operation_events to %s', held.privilege_type, held.grantee);
  end loop;
end $$;
-- Generated from sql/ by "npm run migration". Edit the definitions there.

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

-- End of the generated section.
