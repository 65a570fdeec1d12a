-- The body of an event that is a copy of an object, or null if it is gone. jsonb refuses some Unicode escapes, which
-- no id, status or URL has.
create or replace function /* schema */copy_body(event bigint) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select replace(convert_from(p.body, 'UTF8'), E'\\u', E'\\n')::jsonb from /* schema */payloads p where p.event_key = event limit 1
$$;

-- Whether an event with the id OBJECT:STATE shows the object, or a part of it, in this status. It returns nothing of
-- the body, which a worker may not read. A body that is gone counts if it arrived after the change, so that retention
-- and erasure run no handler again.
create or replace function /* schema */is_change_stored(source integer, object text, part text, status text, changed_at timestamptz)
returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select exists (
    select from /* schema */inbox_events e
    where e.source_id = source and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce(jsonb_path_exists(/* schema */copy_body(e.event_key),
        '$.** ? (@.id == $part && ($status == null || @.status == $status))',
        jsonb_build_object('part', part, 'status', status)), e.received_at >= changed_at))
$$;

-- Where the latest webhooks of a Mollie source were addressed. These are hashes, because a URL can hold a secret.
create or replace function /* schema */delivered_recipients(source integer) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select distinct encode(sha256(convert_to(split_part(recipient, '?', 1), 'UTF8')), 'hex')
  from (select e.event_key from /* schema */inbox_events e
    where e.source_id = source and e.via = 'webhook' and e.event_type = 'payment.updated' order by e.event_key desc limit 1000) latest,
    /* schema */copy_body(latest.event_key) body,
    coalesce(body #>> '{data,webhookUrl}', body #>> '{data,subscriptionId}') recipient
  where recipient is not null
$$;

-- The id under which to store a copy of an object. If a recovery is involved, the first claim of the state wins. Two
-- webhooks keep their own ids. A claim lasts while its webhook can still arrive: Mollie retries for 26 hours.
create or replace function /* schema */claim_copy(source integer, own_id text, state_hash text, is_recovery boolean) returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  claimed constant text := split_part(own_id, ':', 1) || ':' || state_hash;
  agreed text;
begin
  delete from /* schema */copy_claims where source_id = source and state = claimed and expires_at < now();
  insert into /* schema */copy_claims as c values (source, claimed, own_id, is_recovery, now() + interval '2 days')
  on conflict (source_id, state) do update set is_recovered = c.is_recovered or is_recovery,
    event_id = case when c.is_recovered or is_recovery then c.event_id else own_id end,
    expires_at = case when c.is_recovered then c.expires_at else excluded.expires_at end
  returning event_id into agreed;
  delete from /* schema */copy_claims where ctid = any (array(
    select ctid from /* schema */copy_claims where expires_at < now() limit 100 for update skip locked));
  return agreed;
end
$$;
