-- `billing import` and `billing sync` reserve their events for their own catalogue. Triggers enforce this, because
-- the workers of earlier releases do not read this table.

-- A catalogue is written as its version, a space, and a hash of `billing.subject`.
create table /* schema */command_events (
  event_key bigint not null,
  catalogue text not null,
  reserved_at timestamptz not null default clock_timestamp(),
  -- Until then the hash must match too. Afterwards it need not, since a bundler changes the function's text.
  held_until timestamptz,
  constraint command_events_pkey primary key (event_key)
);

-- Those of the events that a process with this catalogue must leave alone. A reservation does not bind a catalogue
-- that was deployed after it, and ends when its version is retired.
create function /* schema */reserved_events(keys bigint[], mine text) returns setof bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query select r.event_key from /* schema */command_events r
  where r.event_key = any (keys) and r.catalogue is distinct from mine and (
    r.held_until > now()
    or split_part(r.catalogue, ' ', 1) is distinct from split_part(mine, ' ', 1)
      and exists (select from /* schema */workflow_versions v where v.version = split_part(r.catalogue, ' ', 1) and v.retired_at is null)
      and not exists (select from /* schema */workflow_versions v where v.version = split_part(mine, ' ', 1) and v.first_registered_at > r.reserved_at));
end $$;

-- Every release treats 55P03 like a locked order: it leaves the event in the queue and counts no attempt.
create function /* schema */refuse_reserved_events() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  keys bigint[];
begin
  if not exists (select from /* schema */command_events) then return null; end if;
  if tg_level = 'ROW' then
    keys := array[new.event_key];
  else
    keys := array(select d.event_key from decided d where d.final and (d.kind <> 'contradicted' or d.order_id is not null));
  end if;
  if exists (select from /* schema */reserved_events(keys, current_setting('hookledger_worker.catalogue', true))) then
    raise exception 'a billing command reserved this event for its own catalogue' using errcode = '55P03';
  end if;
  return null;
end $$;

create trigger ledger_decisions_reserved after insert on /* schema */ledger_decisions
  referencing new table as decided for each statement execute function /* schema */refuse_reserved_events();
-- A repeated wait for a subject records no decision.
create trigger inbox_waits_reserved after insert on /* schema */inbox_waits
  for each row when (new.kind = 'customer') execute function /* schema */refuse_reserved_events();

revoke execute on function /* schema */reserved_events, /* schema */refuse_reserved_events from public;
