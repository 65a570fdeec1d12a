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
    where e.source_id = any (source || array(select f.source_id from /* schema */sources n join /* schema */sources f using (family) where n.source_id = source))
      and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce(jsonb_path_exists(/* schema */copy_body(e.event_key),
        '$.** ? (@.id == $part && ($status == null || @.status == $status))',
        jsonb_build_object('part', part, 'status', status)), e.received_at >= changed_at))
$$;

-- Where the latest webhooks of a Mollie source were addressed, and since when. These are hashes, because a URL can hold
-- a secret. The time is that of the announced change, unless the webhook came much later. A URL from before the
-- upgrade to 0.10.0 keeps its whole past.
create or replace function /* schema */first_deliveries(source integer) returns table (digest text, ms bigint)
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select encode(sha256(convert_to(split_part(recipient, '?', 1), 'UTF8')), 'hex'),
    case when min(received_at) < (select min(upgraded_at) from /* schema */handler_history) then 0 else
      floor(extract(epoch from min(case when occurred_at > received_at - interval '5 minutes' then occurred_at else received_at end)))::bigint * 1000 end
  from (select e.event_key, e.received_at, e.occurred_at from /* schema */inbox_events e
    where e.source_id = source and e.via = 'webhook' and e.event_type = 'payment.updated' order by e.event_key desc limit 1000) latest,
    /* schema */copy_body(latest.event_key) body,
    coalesce(body #>> '{data,webhookUrl}', body #>> '{data,subscriptionId}') recipient
  where recipient is not null group by 1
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

-- Whether the provider's event of this type about a sale is stored. Null if it may be one that came after `sold_at`
-- and has no body to tell, because it was erased or adopted.
create or replace function /* schema */has_sale_event(source integer, wanted_type text, sale text, sold_at timestamptz) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  term constant bigint := (select /* schema */term_hash(secret, sale) from /* schema */installation);
  indexed constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
begin
  -- The index also has the other ids of a body, and Lemon Squeezy's are plain numbers.
  if exists (select from (
      select event_key, true as is_indexed from /* schema */customer_index where terms @> array[term]
      union all select event_key, false from /* schema */inbox_events e where event_key > indexed
        and not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0) offset 0) c
    cross join lateral (select from /* schema */inbox_events e where e.event_key = c.event_key
      and e.source_id = source and e.event_type = wanted_type and e.event_id not like 'object:%'
      and coalesce(/* schema */copy_body(e.event_key) #>> '{data,id}' = sale, c.is_indexed) offset 0) e)
  then return true; end if;
  return nullif(exists (select from /* schema */inbox_events e
    where e.received_at >= sold_at and e.source_id = source
      and (e.body_bytes = 0 or e.event_type = wanted_type and exists (select from /* schema */erased_events x where x.event_key = e.event_key))), true);
end $$;
