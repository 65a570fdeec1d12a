-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- It is inlined, which `set` or `immutable` would prevent. Its names are resolved when it is created.
create or replace function /* schema */term_hash(secret bytea, term text) returns bigint
language sql stable
return ('x' || encode(substr(sha256(secret || convert_to('term:' || case
    when strpos(term, '@') = 0 then term
    when octet_length(term) = char_length(term) then lower(term collate "C")
    else /* schema */with_case(term, false) end, 'UTF8')), 1, 8), 'hex'))::bit(64)::bigint;

-- Only addresses, id fields and the subject in billing's tag become terms, so a search cannot probe the rest of a body.
-- The text is split at each @ and each key, because a regular expression or a query over all of it is several times slower.
create or replace function /* schema */body_terms(secret bytea, body bytea, out terms bigint[], out links bigint[])
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  content text collate "C" := /* schema */readable_text(body);
  parts text[] collate "C";
  name text collate "C";
  value text collate "C";
  term bigint;
begin
  terms := '{}';
  links := '{}';
  if body is null then return; end if;
  if strpos(content, '\') > 0 then
    begin
      content := replace(replace(replace(content::jsonb::text, '\n', ' '), '\r', ' '), '\t', ' ');
    exception when data_exception or program_limit_exceeded then
      null; -- not JSON: index it as it is
    end;
  end if;
  parts := string_to_array(content, '@');
  for at in 2 .. cardinality(parts) loop
    value := split_part(parts[at - 1], '"', -1) || '@' || split_part(parts[at], '"', 1);
    continue when octet_length(value) > 2000;
    value := btrim(substring(value from '[^\s<>(),;:\\/=?@]+@[^\s<>(),;:\\/=?@&]+'), '.''');
    term := /* schema */term_hash(secret, value);
    if term is not null and term <> all (terms) then terms := terms || term; end if;
    exit when cardinality(terms) = 100;
  end loop;
  if strpos(content, ' :') > 0 then content := regexp_replace(content, '"\s+:', '":', 'g'); end if;
  -- Many keys are null. Removing them only saves time, so the first bytes may decide how they are spelled.
  parts := string_to_array(replace(content, case when strpos(left(content, 80), '": ') > 0 then '": null' else '":null' end, ''), '":');
  for at in 2 .. cardinality(parts) loop
    -- The last letters of the names below rule out most keys cheaply.
    continue when right(parts[at - 1], 2) not in ('id', 'Id', 'ID', 'er', 'ct', 'on', 'ce', 'ge', 'nt', 'od', 'nd', 'te');
    name := split_part(parts[at - 1], '"', -1);
    continue when split_part(name, '_', -1) not in ('id', 'uid', 'user', 'subject', 'customer', 'subscription', 'invoice', 'charge', 'intent', 'payment', 'transaction', 'refund', 'dispute', 'hookledger')
      and (right(name, 2) not in ('Id', 'ID') or length(name) = 2) and right('_' || name, 15) <> '_payment_method';
    value := split_part(parts[at], '"', 1);
    value := case when value = '' or value = ' ' or value ~ '^\s+$' then split_part(parts[at], '"', 2) else substring(value from '^\s*(\d+)') end;
    if right(name, 10) = 'hookledger' then
      continue when name <> 'hookledger';
      value := 'subject:' || substring(value from '^[^:]+:(.+)');
    else
      -- The limit spares the tag, because an erasure relies on it.
      continue when cardinality(terms) >= 1100;
      value := btrim(value);
    end if;
    continue when (value <> '') is not true;
    term := /* schema */term_hash(secret, value);
    if term <> all (terms) then terms := terms || term; end if;
    name := lower(name);
    if name = 'id' then
      if lower(left(value, 4)) in ('cus_', 'ctm_') and term <> all (links) then links := links || term; end if;
    elsif name in ('customer', 'customerid', 'customer_id', 'subscription', 'subscriptionid', 'subscription_id', 'payment_intent', 'payment_intentid', 'payment_intent_id') then
      if strpos(value, '_') + strpos(value, '-') > 0 and term <> all (links) then links := links || term; end if;
    elsif split_part(name, '_', -1) in ('user', 'userid', 'uid', 'subject') or right('_' || name, 8) = '_user_id' then
      -- tells user 42 from order 42
      term := /* schema */term_hash(secret, 'user:' || value);
      if term <> all (terms) then terms := terms || term; end if;
    end if;
  end loop;
end $$;

-- The search terms of these events.
create or replace function /* schema */event_terms(keys bigint[]) returns setof /* schema */customer_index
language sql stable set search_path = pg_catalog, pg_temp as $$
  select e.event_key, t.terms, t.links
  from /* schema */inbox_events e, /* schema */body_terms((select secret from /* schema */installation), coalesce(
    (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
    (select h.body from /* schema */payloads_held h where h.event_key = e.event_key))) t
  where e.event_key = any (keys)
$$;

-- End of the generated section.
