-- Finding customers by subject, address or provider id.

-- lower() and upper() for Latin, Greek and Cyrillic letters, with the same result in every database locale.
create or replace function /* schema */with_case(value text, capital boolean) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  capitals constant text := 'ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖØÙÚÛÜÝÞĀĂĄĆĈĊČĎĐĒĔĖĘĚĜĞĠĢĤĦĨĪĬĮĲĴĶĹĻĽĿŁŃŅŇŊŌŎŐŒŔŖŘŚŜŞŠŢŤŦŨŪŬŮŰŲŴŶŸŹŻŽΆΈΉΊΌΎΏΑΒΓΔΕΖΗΘΙΚΛΜΝΞΟΠΡΣΤΥΦΧΨΩΪΫЀЁЂЃЄЅІЇЈЉЊЋЌЍЎЏАБВГДЕЖЗИЙКЛМНОПРСТУФХЦЧШЩЪЫЬЭЮЯ';
  small constant text := 'àáâãäåæçèéêëìíîïðñòóôõöøùúûüýþāăąćĉċčďđēĕėęěĝğġģĥħĩīĭįĳĵķĺļľŀłńņňŋōŏőœŕŗřśŝşšţťŧũūŭůűųŵŷÿźżžάέήίόύώαβγδεζηθικλμνξοπρστυφχψωϊϋѐёђѓєѕіїјљњћќѝўџабвгдежзийклмнопрстуфхцчшщъыьэюя';
begin
  if capital then return translate(upper(value collate "C"), small, capitals); end if;
  if octet_length(value) = char_length(value) then return lower(value collate "C"); end if;
  return translate(lower(value collate "C"), capitals, small);
end $$;

-- Bytes as searchable text: UTF-8, or else Latin-1 without NUL bytes, which also exposes UTF-16.
create or replace function /* schema */readable_text(bytes bytea) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  return convert_from(bytes, 'UTF8');
exception when character_not_in_repertoire or untranslatable_character then
  return convert_from(decode(replace(replace(encode(bytes, 'escape'), '\\', '\134'), '\000', ''), 'escape'), 'LATIN1');
end $$;

-- JSON text as `jsonb`, which cannot hold a NUL or half of a surrogate pair. A buyer can type those, and they must not
-- hide the rest of the document, so they become replacement characters. Other bad input still throws.
create or replace function /* schema */readable_json(content text) returns jsonb
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  return content::jsonb;
exception when data_exception then
  return regexp_replace(replace(content, '\\', '\u005c'),
    '\\u(0000|d[89ab]..(?!\\ud[c-f])|(?<!d[89ab]..\\u)d[c-f]..)', '\\ufffd', 'gi')::jsonb;
end $$;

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
      content := replace(replace(replace(/* schema */readable_json(content)::text, '\n', ' '), '\r', ' '), '\t', ' ');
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

-- A name or a coupon as a term. Ids are trimmed, so the leading space keeps the two apart.
create or replace function /* schema */label_term(label text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select ' ' || /* schema */with_case(btrim(regexp_replace(label, '\s+', ' ', 'g')), false)
$$;

-- The buyer's name in a sale or a checkout, each of its words, and a sale's coupon and promotion code.
create or replace function /* schema */label_terms(secret bytea, body bytea) returns bigint[]
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  content jsonb;
  buyer text;
begin
  content := /* schema */readable_json(/* schema */readable_text(body));
  buyer := left(coalesce(content #>> '{sale,buyer,name}', content #>> '{data,object,customer_details,name}'), 200);
  return array(select distinct /* schema */term_hash(secret, /* schema */label_term(label))
    from unnest(regexp_split_to_array(buyer, '[\s,]+') || array[buyer,
      content #>> '{sale,raw,session,discounts,0,coupon}', content #>> '{sale,raw,session,discounts,0,promotion_code}']) label
    where label <> '');
exception when data_exception or program_limit_exceeded then
  return null;
end $$;

-- The search terms of these events.
create or replace function /* schema */event_terms(keys bigint[]) returns setof /* schema */customer_index
language sql stable set search_path = pg_catalog, pg_temp as $$
  select e.event_key, t.terms || case when e.event_type in ('hookledger.sale', 'checkout.session.completed')
    then /* schema */label_terms(b.secret, b.body) end, t.links
  from /* schema */inbox_events e, lateral (select (select secret from /* schema */installation) as secret, coalesce(
    (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
    (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)) as body offset 0) b, /* schema */body_terms(b.secret, b.body) t
  where e.event_key = any (keys)
$$;

-- Indexes the next events and returns their number, or `batch` if more work is left.
-- Gives way to a backlog, an erasure and another indexer.
create or replace function /* schema */index_customers(batch integer) returns integer
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  done constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
  keys bigint[];
begin
  if exists (select from /* schema */inbox_ready offset 1000) then return 0; end if;
  begin
    -- Without this lock a body could be indexed while it is being erased.
    lock table /* schema */erasures in share update exclusive mode nowait;
  exception when lock_not_available then
    return 0;
  end;
  keys := array(select e.event_key from /* schema */inbox_events e where e.event_key > done
    and not exists (select from /* schema */customer_index i where i.event_key = e.event_key and i.event_key > done) order by 1 limit batch);
  insert into /* schema */customer_index select * from /* schema */event_terms(keys);
  perform /* schema */keep_sale_items(keys);
  perform /* schema */keep_dispute_turns(keys);
  -- Keys can commit out of order, so recent ones are checked again.
  insert into /* schema */customer_index_progress (event_key)
  select e.event_key from /* schema */inbox_events e
  where e.event_key > done and e.event_key <= coalesce(keys[batch], (select max(event_key) from /* schema */customer_index))
    and e.received_at < now() - interval '15 minutes'
  order by 1 desc limit 1
  on conflict (one_row) do update set event_key = excluded.event_key;
  return case when /* schema */keep_late_sales(batch) then batch else cardinality(keys) end;
end $$;

-- The newest events that name one of these terms. Events without an order, such as customer.created, are followed
-- through their links. Up to `unindexed` recent bodies are read directly; `complete` is false if there are more.
create or replace function /* schema */events_naming(wanted text[], unindexed integer, out keys bigint[], out complete boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  done constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, case when starts_with(term, ' ') then /* schema */label_term(term) else term end)
    from /* schema */installation i, unnest(wanted) term);
  recent constant bigint[] := array(select e.event_key from /* schema */inbox_events e where e.event_key > done
    and not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0) order by 1 desc limit unindexed + 1);
begin
  complete := cardinality(recent) <= unindexed;
  -- Each call of `event_terms` is planned for all partitions, which takes longer than the search.
  with fresh as materialized (select * from /* schema */event_terms(recent) where recent <> '{}'),
  direct as (
    (select event_key, links from /* schema */customer_index where terms && hashes offset 0)
    union all select event_key, links from fresh where terms && hashes order by 1 desc limit 500),
  onward as (
    select array_agg(distinct link) as links from direct, unnest(direct.links) link
    where not exists (select from /* schema */ledger_decisions d where d.event_key = direct.event_key and d.final and d.order_id is not null offset 0))
  select array(
    select event_key from direct
    union (select event_key from /* schema */customer_index where terms && (select links from onward) offset 0)
    union select event_key from fresh where terms && (select links from onward) order by 1 desc limit 500) into keys;
end $$;

create or replace function /* schema */unindex_events() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  delete from /* schema */customer_index where event_key = any (array(select event_key from deleted));
  return null;
end $$;

-- The first known subject at or after this text.
create or replace function /* schema */next_subject(start text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return least(
    (select subject from /* schema */credit_accounts where subject >= start collate "C" order by 1 limit 1),
    (select subject from /* schema */orders where subject >= start collate "C" order by 1 limit 1),
    (select subject from /* schema */entitlements where subject >= start collate "C" order by 1 limit 1),
    (select subject from /* schema */customer_links where subject >= start collate "C" order by 1 limit 1),
    (select from_subject from /* schema */subject_merges where from_subject >= start collate "C" order by 1 limit 1),
    (select into_subject from /* schema */subject_merges where into_subject >= start collate "C" order by 1 limit 1));
end $$;

-- Known subjects that are this text, with or without a prefix such as `user:`. An address matches in any letter
-- case: the existing indexes are walked letter by letter, so writes need no case-insensitive index.
create or replace function /* schema */subjects_like(wanted text) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  with recursive prefixes(prefix, n) as (
    select split_part(/* schema */next_subject(''), ':', 1), 1
    union all
    select split_part(/* schema */next_subject(prefix || ';'), ':', 1), n + 1 from prefixes where prefix is not null and n < 30),
  walk(subject, rest) as (
    select prefix, wanted from (select prefix || ':' from prefixes union values (''), ('email:'), ('user:'), ('org:')) p(prefix)
    union all
    select subject || letter, substr(rest, 2) from walk, lateral (
      select left(rest, 1)
      union select /* schema */with_case(left(rest, 1), capital) from unnest(array[true, false]) capital where strpos(wanted, '@') > 0) l(letter)
    where rest <> '' and starts_with(/* schema */next_subject(subject || letter), subject || letter))
  select subject from walk where rest = '' and /* schema */next_subject(subject) = subject
$$;

-- The buyer's email address in the newest events of a subject's orders. It returns no other part of a body and stores
-- nothing, so an address goes when its bodies expire or are erased, unless `billing.keepBuyers` has kept it.
create or replace function /* schema */subject_address(asked text) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  latest bigint;
  received date;
  content text;
  body jsonb;
  address text;
begin
  for latest in
    select d.event_key from (
      select o.order_id from /* schema */orders o
      where o.subject = any (asked || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = asked))
      order by o.opened_at desc limit 4) o
    cross join lateral (select x.event_key from /* schema */ledger_decisions x where x.order_id = o.order_id and x.event_key is not null
      order by x.decision_id limit 3) d
    order by d.event_key desc
  loop
    address := (select k.buyer ->> 'email' from /* schema */sale_items k where k.event_key = latest and k.is_billed);
    if address like '%_@_%' then return left(address, 320); end if;
    -- With the day in a variable, the next statement opens one partition instead of all.
    received := (select (e.received_at at time zone 'UTC')::date from /* schema */inbox_events e where e.event_key = latest);
    continue when received is null;
    content := /* schema */readable_text(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = latest and p.received_on = received),
      (select h.body from /* schema */payloads_held h where h.event_key = latest)));
    continue when (strpos(content, '@') > 0) is not true;
    begin
      body := /* schema */readable_json(content);
    exception when data_exception or program_limit_exceeded then
      continue;
    end;
    address := coalesce(body #>> '{data,object,customer_details,email}', body #>> '{data,object,customer_email}',
      body #>> '{data,customer,email}', body #>> '{data,attributes,user_email}');
    if address like '%_@_%' then return left(address, 320); end if;
  end loop;
  return null;
end $$;

-- Whether an event is not indexed yet, the index's position can move on, or an erasure is unfinished.
create or replace function /* schema */has_support_work() returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  done constant bigint := coalesce((select event_key from /* schema */customer_index_progress), 0);
begin
  return exists (select from /* schema */erasure_requests where due_at <= now()) or exists (select from /* schema */erasure_matches)
    or exists (select from /* schema */inbox_events e where e.event_key > done and (e.received_at < now() - interval '15 minutes'
      or not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0)));
end $$;

-- The items of an order's sale. With a reader it also returns the buyer, and logs that as a read of
-- the payload. An order whose hook fails has no decision yet, so its waiting events count too.
create or replace function /* schema */order_sale(asked text, reader text) returns jsonb
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  why constant text := 'see the buyer of order ' || asked;
  key bigint;
  sale jsonb;
  shown jsonb;
  buyer jsonb;
begin
  for key in
    select d.event_key from /* schema */ledger_decisions d where d.order_id = asked and d.event_key is not null
    union select y.event_key from /* schema */inbox_delayed y where y.order_id = asked
    union select x.event_key from /* schema */inbox_dead x where x.order_id = asked
    order by 1
  loop
    sale := /* schema */event_sale(key);
    if sale is null then
      select k.summary, k.buyer into shown, buyer from /* schema */sale_items k where k.event_key = key and k.buyer <> '{}';
      continue when not found;
    else
      shown := /* schema */sale_summary(sale) || jsonb_build_object('items', sale -> 'items');
      buyer := /* schema */sale_buyer(sale);
    end if;
    if reader is null then return shown; end if;
    -- An open page is refreshed every few seconds, which counts as one read an hour.
    if not exists (select from (select * from /* schema */payload_reads order by read_id desc limit 200) r
      where r.event_key = key and r.actor = reader and r.reason = why and r.read_at > now() - interval '1 hour') then
      if sale is null then
        -- A kept buyer outlasts the event, without which `read_payload` fails.
        insert into /* schema */payload_reads (event_key, reason, actor) values (key, why, reader);
      else
        perform /* schema */read_payload(key, why, reader);
      end if;
    end if;
    return shown || buyer;
  end loop;
  return null;
end $$;
