-- A source's `account` can change, or its key can be of another account.

-- The rows that one configured source has had share the smallest of their ids.
alter table /* schema */sources add column family integer;
create index sources_family_idx on /* schema */sources (family) where family is not null;

create table /* schema */source_accounts (
  provider text collate "C" not null,
  -- The source's name in the configuration.
  name text collate "C" not null,
  -- That of the newest configuration, and the one that the owner has accepted. While they differ, recovery waits.
  account text collate "C" not null,
  accepted text collate "C" not null,
  -- A short hash of the accepted API key, and when it was last in use.
  key_digest text,
  key_seen_at timestamptz not null default now(),
  -- The same hash of a key that finds none of the source's records. Recovery waits for this too.
  other_key text,
  -- When the owner confirmed such a key. Earlier payments are at another account.
  key_accepted_at timestamptz,
  finding_id uuid,
  constraint source_accounts_pkey primary key (provider, name)
);

-- The deploy that brings this release may also change an account.
insert into /* schema */source_accounts (provider, name, account, accepted)
select m[2], m[1], m[3], m[3] from (
  select event_types from /* schema */workflow_versions where workflow = '(configuration)'
  order by greatest(seen_at, last_registered_at) desc limit 1) newest,
  unnest(event_types) member, regexp_match(member, '^source (\S+) (\S+) (.+)$') m
where m is not null;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Whether an event with the id OBJECT:STATE shows the object, or a part of it, in this status. It returns nothing of
-- the body, which a worker may not read. A body that is gone counts if it arrived after the change, so that retention
-- and erasure run no handler again.
create or replace function /* schema */is_change_stored(source integer, object text, part text, status text, changed_at timestamptz)
returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select exists (
    select from /* schema */inbox_events e
    where e.source_id = any (source || array(select f.source_id from /* schema */sources n join /* schema */sources f using (family) where n.source_id = source))
      and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce(jsonb_path_exists(/* schema */copy_body(e.event_key),
        '$.** ? (@.id == $part && ($status == null || @.status == $status))',
        jsonb_build_object('part', part, 'status', status)), e.received_at >= changed_at))
$$;

-- Gives these ready events a final decision if their source has stored them before, under another account. A provider
-- with unique ids can change a body between two deliveries. Any other may number the events of each account from 1.
-- An event that is not new yields only to an earlier one, because a later one may be its own copy. So do two copies
-- that one statement stores, or neither would run.
create or replace function /* schema */skip_repeated_events(keys bigint[], are_new boolean) returns void
language sql volatile set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  with skipped as (
    delete from /* schema */inbox_ready where event_key in (
      select e.event_key from /* schema */inbox_events e join /* schema */sources n using (source_id)
      join /* schema */sources f on f.family = n.family and f.source_id <> n.source_id
      join /* schema */inbox_events x on x.source_id = f.source_id and x.event_id = e.event_id
      where e.event_key = any (keys) and (x.event_key < e.event_key or are_new and x.event_key <> all (keys))
        and e.via in ('webhook', 'reconciliation') and e.event_type !~ '^hookledger[.]' and e.event_id not like 'object:%'
        and (n.provider in ('stripe', 'mollie', 'paypal') or x.body_sha256 = e.body_sha256 or x.occurred_at = e.occurred_at))
    returning event_key)
  insert into /* schema */ledger_decisions (event_key, kind, final, reason, actor)
  select event_key, 'skipped', true, 'it is stored under another account of its source', 'hookledger' from skipped order by 1
$$;
revoke execute on function /* schema */skip_repeated_events from public;

-- An event's identity includes its account, so a redelivery after a change of that option would be a new event. This
-- runs at the end of the statement, when its events are ready. During a deploy, one event can arrive under both
-- accounts at once, and the lock lets the second see the first.
create or replace function /* schema */skip_stored_events() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
begin
  if (select max(family) from /* schema */sources where family is not null) is null then return null; end if;
  perform pg_advisory_xact_lock(hashtextextended(e.event_id, n.family)) from stored e join /* schema */sources n using (source_id)
  where n.family is not null and e.via in ('webhook', 'reconciliation') and e.event_type !~ '^hookledger[.]' order by e.event_id;
  if found then perform /* schema */skip_repeated_events(array(select event_key from stored), true); end if;
  return null;
end $$;
revoke execute on function /* schema */skip_stored_events from public;

-- Records that a source's events are now stored under another account. Recovery and the history of its handlers
-- continue where they were. Returns whether the source has stored any event.
create or replace function /* schema */link_accounts(own_provider text, former text, present text) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  own_environment constant text := (select environment from /* schema */installation);
  earlier /* schema */sources;
  later /* schema */sources;
  joined integer;
begin
  delete from /* schema */handler_history where provider = own_provider and account = present
    and event_type in (select event_type from /* schema */handler_history where provider = own_provider and account = former);
  update /* schema */handler_history set account = present where provider = own_provider and account = former;
  select * into earlier from /* schema */sources where (provider, provider_account, environment) = (own_provider, former, own_environment);
  if not found then return false; end if;
  insert into /* schema */sources (provider, provider_account, environment) values (own_provider, present, own_environment)
  on conflict (provider, provider_account, environment) do nothing;
  select * into later from /* schema */sources where (provider, provider_account, environment) = (own_provider, present, own_environment);
  joined := least(earlier.source_id, earlier.family, later.source_id, later.family);
  update /* schema */sources set family = joined where source_id in (earlier.source_id, later.source_id) or family in (earlier.family, later.family);
  insert into /* schema */reconciliation_checkpoints (source_id, kind, through, deep_at, run_id)
  select later.source_id, kind, through, deep_at, run_id from /* schema */reconciliation_checkpoints where source_id = earlier.source_id order by kind
  on conflict (source_id, kind) do nothing;
  -- A receiver may have stored events before its configuration was registered.
  perform /* schema */skip_repeated_events(array(select event_key from /* schema */inbox_ready), false);
  return exists (select from /* schema */sources n where n.family = joined and n.source_id <> later.source_id
    and exists (select from /* schema */inbox_events e where e.source_id = n.source_id offset 0));
end $$;
revoke execute on function /* schema */link_accounts from public;

-- End of the generated section.

create trigger inbox_events_repeated after insert on /* schema */inbox_events
  referencing new table as stored for each statement execute function /* schema */skip_stored_events();
