-- Objects that were fetched from a provider.

create or replace view /* schema */mirrored_objects as
select l.order_id, l.workflow, s.provider, s.provider_account, s.environment, l.kind, l.object_id,
  l.sent, l.answered, l.applied, l.answered_at, l.evidence_id, l.applied_by as decision_id
from /* schema */looked_at l join /* schema */sources s on s.source_id = l.source_id
where l.kind <> 'event';

-- What a worker reads of the answers that stand now, with their bytes, under the locks of what was looked at:
-- never of one that another answer has overtaken.
create or replace function /* schema */newest_answers(ids bigint[], fresh_ms bigint)
returns table (evidence_id bigint, number bigint, order_version bigint, is_found boolean, is_fresh boolean,
  fetched_at timestamptz, body_sha256 bytea, body bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off
set plan_cache_mode = force_generic_plan rows 100 as $$
#variable_conflict use_column
begin
  return query
  select e.evidence_id, e.number, e.order_version, e.is_found,
    e.fetched_at > clock_timestamp() - fresh_ms * interval '1 millisecond', e.fetched_at, e.body_sha256, e.body
  from unnest(ids) as k(evidence_id)
  join /* schema */evidence e on e.evidence_id = k.evidence_id
  join /* schema */looked_at l on l.order_id = e.order_id and l.source_id = e.source_id and l.kind = e.kind
    and l.object_id = e.object_id and l.evidence_id = e.evidence_id;
end $$;

-- The fetch of an imported subscription reads its event, which has what the import's lists showed of the buyer.
create or replace function /* schema */gathered_payloads(keys bigint[])
returns table (event_key bigint, body bytea)
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off
set plan_cache_mode = force_generic_plan rows 20 as $$
#variable_conflict use_column
begin
  return query
  select w.event_key, coalesce(
    (select p.body from /* schema */payloads p where p.event_key = w.event_key and p.received_on = w.received_on),
    (select h.body from /* schema */payloads_held h where h.event_key = w.event_key))
  from (select g.event_key, g.received_on from /* schema */inbox_gathers g
    where g.event_key = any (keys) and g.waiting and (g.kind = 'event' or exists (
      select from /* schema */inbox_events e where e.event_key = g.event_key and e.event_id like 'object:import:%' offset 0))
    offset 0) w;
end $$;

create or replace function /* schema */read_evidence(id bigint, reason text, actor text) returns bytea
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  found_body bytea;
  number bigint;
begin
  if coalesce(btrim(reason), '') = '' or coalesce(btrim(actor), '') = '' then
    raise exception 'reading evidence needs a reason and an actor' using errcode = '22023';
  end if;
  if not exists (select from /* schema */evidence e where e.evidence_id = id) then
    raise exception 'there is no evidence with this number' using errcode = 'P0002';
  end if;
  insert into /* schema */payload_reads (evidence_id, reason, actor) values (id, reason, actor) returning read_id into number;
  raise log 'hookledger: role % reads evidence % as %, reading %', session_user, id, to_json(left(actor, 100)), number;
  select e.body into found_body from /* schema */evidence e where e.evidence_id = id;
  return found_body;
end $$;

-- Whether an answer is the one that came, without showing it; null when it is no longer kept.
create or replace function /* schema */is_evidence_intact(id bigint) returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select sha256(e.body) = e.body_sha256 and length(e.body) = e.body_bytes
  from /* schema */evidence e where e.evidence_id = id and e.body is not null
$$;
