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

-- The id of a recovered copy of the object in this state, while its webhook can still arrive. Mollie retries for 26 hours.
create or replace function /* schema */recovered_copy(source integer, object text, state_hash text) returns text
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select min(e.event_id) from /* schema */inbox_events e
  where e.source_id = source and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
    and case when e.via = 'reconciliation' and e.received_at > now() - interval '2 days'
      then /* schema */copy_body(e.event_key) ->> 'stateHash' = state_hash end
$$;
