-- An erasure reaches a guest's whole sale, and checks for a subscription under its locks.

drop function /* schema */erasure_linked_events;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Erases for the app, unless a subscription runs: its buyer would be billed and have no access. A checkout that was
-- already open can start one during the search, so this is checked again while the erasure still holds its locks.
create or replace function /* schema */erase_unsubscribed(asked text, reason text, actor text) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  subjects text[] := /* schema */erasure_subjects(asked, '{}');
  report jsonb;
  running jsonb;
begin
  loop
    select jsonb_build_object('problem', 'subscribed', 'id', o.order_id, 'state', o.state) into running from /* schema */orders o
    where o.subject = any (subjects) and o.workflow like 'billing-%-subscription'
      and o.state in ('trialing', 'active', 'past_due', 'paused', 'unpaid') limit 1;
    if found then raise sqlstate 'HL002'; end if;
    if report is not null then return report; end if;
    report := /* schema */erase_subject_data(asked, '{}', reason, actor, false, true);
    subjects := array(select jsonb_array_elements_text(report -> 'subjects'));
  end loop;
exception when sqlstate 'HL002' then
  return running;
end $$;
revoke execute on function /* schema */erase_unsubscribed from public;

create or replace function /* schema */finish_erasure(asked text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  request /* schema */erasure_requests;
begin
  select * into request from /* schema */erasure_requests r where r.subject = asked;
  if not found then return; end if;
  if /* schema */erase_unsubscribed(asked, request.reason, request.actor) ->> 'problem' = 'unknown' then
    delete from /* schema */erasure_requests r where r.subject = asked;
  end if;
end $$;

create or replace function /* schema */erase_step_terms(names text[], pseudonyms text[], subjects integer) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into /* schema */erased_terms (term, erasure_id, pseudonym)
  select /* schema */term_hash(i.secret, t.term), e.erasure_id, coalesce(t.pseudonym, e.pseudonym)
  from /* schema */installation i, /* schema */erasures e, (
    select 'subject:' || names[n] as term, pseudonyms[n] as pseudonym from generate_series(1, subjects) n
    union all select name, null from (
      select coalesce(/* schema */address_in(name), name) as name from unnest(names) name
      union select l.customer_id from /* schema */customer_links l where l.subject = any (names[1:subjects])
      union select b.name from /* schema */orders o join /* schema */order_names b using (order_id)
        where o.subject = any (names[1:subjects] || pseudonyms[1:subjects]) and char_length(b.name) >= 8) w
      where /* schema */is_telling(name)) t
  where e.xid = pg_current_xact_id()
  on conflict (term, erasure_id) do nothing;
  delete from /* schema */erasure_requests r where r.subject = any (names);
  update /* schema */erasure_requests r set reason = /* schema */erased_text(r.reason, names, pseudonyms, subjects, false)
  where r.reason <> /* schema */erased_text(r.reason, names, pseudonyms, subjects, false);
end $$;

-- Erases a subject, or only reports what that would do. It knows which orders it has locked, and changes nothing if
-- a decision added another one to the subject meanwhile. Whatever reads the whole history comes before its locks.
-- The final scan is left to the caller, for the names in `sought`.
create or replace function /* schema */erase_subject_data(asked text, also text[], reason text, actor text, give_up boolean, apply boolean)
returns jsonb language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = on set enable_hashjoin = on set enable_mergejoin = on set jit = off as $$
declare
  merged_into text;
  locked text[];
  targets text[];
  sought text[];
  spellings text[];
  stored text[];
  mentions jsonb;
  scope record;
  step regproc;
  names text[];
  pseudonyms text[];
  how_many integer;
  erasure uuid := gen_random_uuid();
  why text;
  act bigint;
  given_up integer := 0;
  counts jsonb;
  report jsonb;
begin
  if apply and (coalesce(btrim(reason), '') = '' or coalesce(btrim(actor), '') = '') then
    raise exception 'an erasure needs a reason and an actor' using errcode = '22023';
  end if;
  -- Collect the spellings that are stored. The rest of the erasure replaces exact texts.
  targets := /* schema */erasure_subjects(asked, also);
  sought := array(select distinct coalesce(/* schema */address_in(word), word) from unnest(targets || also) word where /* schema */is_telling(word));
  stored := array(select unnest(s.spellings) from /* schema */erasure_scan(sought) s);
  spellings := array(
    select unnest(also || sought || stored)
    union select m[1] from regexp_matches(reason collate "C", /* schema */spelling_pattern(sought, true), 'g') m);
  mentions := /* schema */erasure_mentions(targets, spellings, null);
  -- From here on, every large table is read by key.
  perform set_config(name, 'off', true) from unnest('{enable_seqscan,enable_hashjoin,enable_mergejoin}'::text[]) name;
  if apply then
    -- no merge, and no second erasure, meanwhile
    lock table /* schema */subject_merges in share row exclusive mode;
    lock table /* schema */erasures in share row exclusive mode;
  end if;
  targets := /* schema */erasure_subjects(asked, also);
  select m.into_subject into merged_into from /* schema */subject_merges m
  where m.from_subject = any (targets) and m.into_subject <> all (targets);
  if merged_into is not null then return jsonb_build_object('problem', 'merged', 'into', merged_into); end if;
  if apply then
    -- workers leave locked orders alone; what is found below is what they had committed before
    select coalesce(array_agg(l.order_id), '{}') into locked from (select o.order_id from /* schema */orders o
    where o.order_id in (select unnest(/* schema */erasure_orders(targets, /* schema */erasure_named_events(mentions))))
    order by o.order_id for no key update) l;
    mentions := /* schema */erasure_mentions(targets, spellings, mentions);
  end if;
  select * into scope from /* schema */erasure_scope(asked, also, mentions);
  if cardinality(scope.order_ids) = 0 and cardinality(scope.event_keys) = 0 and cardinality(scope.operation_ids) = 0
    and cardinality(scope.evidence_ids) = 0 and cardinality(scope.subjects) = 1
    and /* schema */next_subject(targets[1]) is distinct from targets[1]
      and (/* schema */address_in(asked) is null or stored = '{}')
    and not exists (select from /* schema */shadow_differences d where d.subject = asked) then
    return jsonb_build_object('problem', 'unknown');
  end if;
  how_many := cardinality(scope.subjects);
  -- longer names first: one may be the beginning of another
  select array_agg(n.name order by n.is_other, char_length(n.name) desc, n.name),
    array_agg(n.pseudonym order by n.is_other, char_length(n.name) desc, n.name)
  into names, pseudonyms from (
    select k.name, false as is_other,
      -- records that cannot be compared since a name is written in another way there stay known as such
      'erased:' || case when position('\' in k.name) > 0 then '\' else '' end
        || case when k.name = scope.subjects[1] then erasure else gen_random_uuid() end as pseudonym
    from unnest(scope.subjects) as k(name)
    union all select distinct a.word, true, 'erased:' || erasure from unnest(spellings) as a(word) where not a.word = any (scope.subjects)) n;
  select jsonb_build_object(
    'orders', cardinality(scope.order_ids),
    'events', cardinality(scope.event_keys),
    'bodies', (select count(*) from /* schema */payloads p where p.event_key = any (scope.event_keys))
      + (select count(*) from /* schema */payloads_held h where h.event_key = any (scope.event_keys)),
    'evidence', cardinality(scope.evidence_ids),
    'requests', (select count(*) from /* schema */outbox_requests r where r.operation_id = any (scope.operation_ids)),
    'answers', (select count(*) from /* schema */outbox_attempts t join /* schema */outbox_answers w on w.attempt_id = t.attempt_id
      where t.operation_id = any (scope.operation_ids) and w.answer is not null),
    'decisions', (select count(*) from /* schema */ledger_decisions d where d.order_id = any (scope.order_ids))) into counts;
  report := counts || jsonb_build_object(
    'subjects', to_jsonb(scope.subjects),
    'order_ids', to_jsonb(scope.order_ids[1:100]),
    'active', coalesce((select jsonb_agg(jsonb_build_object('order_id', e.order_id, 'entitlement', e.entitlement)
        order by e.order_id, e.entitlement)
      from (select t.order_id, t.entitlement from /* schema */entitlements t
        where t.subject = any (scope.subjects) and t.active and (t.valid_until is null or t.valid_until > /* schema */billing_time())
        order by t.order_id, t.entitlement limit 100) e), '[]'),
    'kept_ids', coalesce((select jsonb_agg(i.id order by i.id) from (
      select k.id from (
        select unnest(scope.order_ids) as id
        union select n.name from /* schema */order_names n where n.order_id = any (scope.order_ids)
        union select f.effect_reference from /* schema */fulfillment_effects f where f.order_id = any (scope.order_ids)
        union select o.name from /* schema */outbox_operations o where o.operation_id = any (scope.operation_ids)) k
      where exists (select from unnest(names) as n(name) where position(n.name in k.id) > 0) order by k.id limit 20) i), '[]'),
    'unfinished', coalesce((select jsonb_agg(jsonb_build_object('kind', u.kind, 'id', u.id, 'state', u.state,
        'can_give_up', u.can_give_up) order by u.kind, u.id)
      from (select * from /* schema */erasure_unfinished(scope.subjects, scope.event_keys, scope.operation_ids) limit 100) u), '[]'),
    'remaining', '[]'::jsonb, 'pseudonym', null, 'act_id', null, 'applied', false);
  if not apply or exists (
    select from /* schema */erasure_unfinished(scope.subjects, scope.event_keys, scope.operation_ids) u
    where not (give_up and u.can_give_up)) then
    return report;
  end if;

  why := /* schema */erased_text(reason, names, pseudonyms, how_many, false);
  insert into /* schema */erasures (erasure_id, pseudonym, reason, actor) values (erasure, 'erased:' || erasure, why, actor);
  if give_up then given_up := /* schema */give_up_events(scope.event_keys, why, actor); end if;
  insert into /* schema */erased_events (event_key, erasure_id)
  select k.event_key, erasure from unnest(scope.event_keys) as k(event_key) on conflict (event_key) do nothing;
  delete from /* schema */customer_index i where i.event_key = any (scope.event_keys);
  delete from /* schema */payloads p where p.event_key = any (scope.event_keys);
  delete from /* schema */payloads_held h where h.event_key = any (scope.event_keys);
  update /* schema */evidence v set body = null where v.body is not null and v.evidence_id = any (scope.evidence_ids);
  delete from /* schema */outbox_requests r where r.operation_id = any (scope.operation_ids);
  update /* schema */outbox_answers w set answer = null
  from /* schema */outbox_attempts t
  where t.operation_id = any (scope.operation_ids) and w.attempt_id = t.attempt_id and w.answer is not null;
  perform /* schema */erase_names(names, pseudonyms, how_many, mentions, scope.order_ids);
  -- A guest's order gets the pseudonym, so that its later events are recognized as an erased subject's are.
  update /* schema */orders o set subject = pseudonyms[array_position(names, scope.subjects[1])]
  where o.order_id = any (scope.order_ids) and o.subject is null and o.workflow = 'app-orders';
  -- A feature with tables of its own joins erasure by defining such a function.
  for step in select p.oid from pg_proc p join pg_class c on c.relnamespace = p.pronamespace and c.relowner = p.proowner
    where c.oid = '/* schema */erasures'::regclass and starts_with(p.proname, 'erase_step_') order by p.proname
  loop
    execute format('select %s($1, $2, $3)', step) using names, pseudonyms, how_many;
  end loop;

  -- whoever tells what ended by the clock has told it, or tells it under the new name
  perform from /* schema */entitlement_watch for update;
  update /* schema */orders o set subject = pseudonyms[array_position(names, o.subject)] where o.subject = any (scope.subjects);
  update /* schema */entitlements e set subject = pseudonyms[array_position(names, e.subject)] where e.subject = any (scope.subjects);
  update /* schema */entitlement_ends e set subject = pseudonyms[array_position(names, e.subject)] where e.subject = any (scope.subjects);
  update /* schema */customer_links l set subject = pseudonyms[array_position(names, l.subject)] where l.subject = any (scope.subjects);
  update /* schema */subject_merges m set from_subject = pseudonyms[array_position(names, m.from_subject)],
    into_subject = pseudonyms[array_position(names, m.into_subject)] where m.into_subject = any (scope.subjects);
  -- compared anew with what the app says
  delete from /* schema */shadow_differences d where d.subject = any (scope.subjects);

  -- one statement, after all that was changed: whatever they saw of an order that was decided beside them, it sees
  if exists (select from (
      select o.order_id from /* schema */orders o where o.subject = any (scope.subjects || pseudonyms[1:how_many])
      union all select e.order_id from /* schema */entitlements e where e.subject = any (scope.subjects || pseudonyms[1:how_many])) t
    where not t.order_id = any (locked)) then
    raise exception 'an order came to this subject meanwhile' using errcode = '55P03', hint = 'Try again: nothing was changed.';
  end if;

  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('erase', 'subject:erased:' || erasure, why, actor,
    counts || jsonb_build_object('subjects', how_many, 'also', cardinality(also), 'given_up', given_up)) returning act_id into act;
  raise log 'hookledger: role % erases a subject as %, act %, which is erased:% now', session_user, to_json(left(actor, 100)), act, erasure;
  return report || jsonb_build_object('applied', true, 'pseudonym', 'erased:' || erasure, 'act_id', act::text,
    'subjects', to_jsonb(pseudonyms[1:how_many]), 'unfinished', '[]'::jsonb, 'sought', to_jsonb(sought));
end $$;

-- The stored events that name the person beyond doubt: by an address, or by an id with a prefix. A subject such as
-- `paid` stands in every sale's body, and must not make all guests' orders its own.
create or replace function /* schema */erasure_named_events(mentions jsonb) returns bigint[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  with named as (select array(select word from unnest((mentions ->> 'words')::text[]) word where word ~ '[@:_%]') as words)
  select array(
    select b.event_key from (
      select event_key, body from /* schema */payloads union all select event_key, body from /* schema */payloads_held) b
    where b.event_key = any ((mentions ->> 'bodies')::bigint[]) and /* schema */holds_word(b.body, words)
    union select i.event_key from /* schema */customer_index i
    where i.terms && array(select /* schema */term_hash(n.secret, word) from /* schema */installation n, unnest(words) word))
  from named
$$;
revoke execute on function /* schema */erasure_named_events from public;

-- The subjects' orders, and a guest's: an order of the `orders` option that has no subject, but an event in `named`.
create or replace function /* schema */erasure_orders(subjects text[], named bigint[]) returns text[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  select array(
    select r.order_id from /* schema */orders r where r.subject = any (subjects)
    union select e.order_id from /* schema */entitlements e where e.subject = any (subjects)
    union select g.order_id from (
        select order_id from /* schema */ledger_decisions where event_key = any (named) and final
        union select order_id from /* schema */ledger_decisions where event_key = any (named) and not final) d,
      lateral (select * from /* schema */orders where order_id = d.order_id offset 0) g
    where g.subject is null and g.workflow = 'app-orders'
    order by 1)
$$;
revoke execute on function /* schema */erasure_orders from public;

-- Events that share a provider customer, subscription or payment with these orders. Those that no workflow handles,
-- such as customer.created, hold the address but not the subject. An id that another subject's order has too is skipped.
-- From a guest's order and the `named` events, only the sale's own ids are followed, because the person may be the
-- recipient of a gift. That reaches a PaymentIntent which has the shipping address and no email address.
create or replace function /* schema */erasure_linked_events(order_ids text[], named bigint[]) returns setof bigint
language sql stable set search_path = pg_catalog, pg_temp as $$
  with unindexed as materialized (
    select * from /* schema */event_terms(array(
      select e.event_key from /* schema */inbox_events e
      where e.event_key > coalesce((select event_key from /* schema */customer_index_progress), 0)
        and not exists (select from /* schema */customer_index i where i.event_key = e.event_key offset 0)))),
  own as materialized (
    select distinct unnest(i.links) as link
    from (select event_key, links from /* schema */customer_index union all select event_key, links from unindexed) i
    where i.event_key = any (array(select event_key from /* schema */ledger_decisions where order_id = any (array(
      select order_id from /* schema */orders where order_id = any (order_ids) and (subject is not null or workflow <> 'app-orders')))))
    union select /* schema */term_hash(n.secret, s.id) from /* schema */installation n, (
      select b.name from /* schema */orders o join /* schema */order_names b using (order_id)
      where o.order_id = any (order_ids) and o.subject is null and o.workflow = 'app-orders' and char_length(b.name) >= 8
      union select (regexp_matches(/* schema */readable_text(b.body), '"payment_intent": ?"(pi_\w+)"', 'g'))[1] from (
        select event_key, body from /* schema */payloads union all select event_key, body from /* schema */payloads_held) b
      where b.event_key = any (named)) s(id)),
  linked as materialized (
    select link, i.event_key from own, lateral (select event_key from /* schema */customer_index where terms @> array[link] offset 0) i
    union select link, event_key from own join unindexed on link = any (terms))
  select event_key from linked where link not in (
    select link from linked, lateral (
      select order_id from /* schema */ledger_decisions where event_key = linked.event_key and final
      union select order_id from /* schema */ledger_decisions where event_key = linked.event_key and not final) d,
      lateral (select * from /* schema */orders where order_id = d.order_id offset 0) o
    where o.order_id <> all (order_ids)
      and (o.subject is not null or exists (select from /* schema */entitlements e where e.order_id = o.order_id offset 0)))
$$;
revoke execute on function /* schema */erasure_linked_events from public;

-- What an erasure concerns: the subject with what was merged into it, its orders, their events and operations, and
-- every kept body, request and response that `erasure_mentions` has found.
create or replace function /* schema */erasure_scope(asked text, also text[], mentions jsonb, out subjects text[], out order_ids text[],
  out event_keys bigint[], out operation_ids uuid[], out evidence_ids bigint[])
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
declare
  words constant text[] := mentions ->> 'words';
  named constant bigint[] := /* schema */erasure_named_events(mentions);
  ids text[];
begin
  subjects := /* schema */erasure_subjects(asked, also);
  order_ids := /* schema */erasure_orders(subjects, named);
  -- an event that nobody has looked at yet may say no more than the order
  select coalesce(array_agg(i.id), '{}') into ids from (
    select n.name as id from /* schema */order_names n where n.order_id = any (order_ids)
    union select unnest(order_ids)) i where char_length(i.id) >= 8;
  select coalesce(array_agg(e.event_key order by e.event_key), '{}') into event_keys from (
    select d.event_key from /* schema */ledger_decisions d where d.order_id = any (order_ids)
    union select /* schema */erasure_linked_events(order_ids, named)
    union select g.event_key from /* schema */inbox_gathers g where g.order_id = any (order_ids)
    union select v.event_key from /* schema */evidence v where v.order_id = any (order_ids)
    union select f.event_key from /* schema */findings f where f.order_id = any (order_ids)
    union select w.event_key from /* schema */inbox_waits w where w.kind = 'order' and w.source_id = 0 and w.name = any (order_ids)
    union select w.event_key from /* schema */customer_links l join /* schema */inbox_waits w
      on w.kind = 'customer' and w.source_id = l.source_id and w.name = l.customer_id where l.subject = any (subjects)
    union select i.event_key from /* schema */customer_index i
      where i.terms && array(select /* schema */term_hash(n.secret, word) from /* schema */installation n, unnest(words) word)
    union select unnest((mentions ->> 'bodies')::bigint[])
    union select p.event_key from (
        select event_key, received_on from /* schema */inbox_ready
        union all select event_key, received_on from /* schema */inbox_delayed
        union all select event_key, received_on from /* schema */inbox_suspects) u
      cross join lateral (select * from /* schema */payloads where event_key = u.event_key and received_on = u.received_on offset 0) p
      where /* schema */holds_word(p.body, ids)) e
  where e.event_key is not null;
  select coalesce(array_agg(o.operation_id order by o.operation_id), '{}') into operation_ids from (
    select p.operation_id from /* schema */outbox_operations p where p.order_id = any (order_ids)
    union select unnest((mentions ->> 'requests')::uuid[])) o;
  select coalesce(array_agg(v.evidence_id order by v.evidence_id), '{}') into evidence_ids from /* schema */evidence v
  where v.body is not null
    and (v.order_id = any (order_ids) or v.event_key = any (event_keys) or v.evidence_id = any ((mentions ->> 'evidence')::bigint[]));
end $$;

-- The figures of each pair of an event and a response, by position. A null event selects the response alone,
-- which must be a subscription. A pair has no row if a body is gone or has an unexpected shape.
create or replace function /* schema */provider_figures(event_keys bigint[], evidence_ids bigint[])
returns table (place integer, figures jsonb)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_hashjoin = off set enable_mergejoin = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  stored record;
  event jsonb;
  fetched jsonb;
begin
  for stored in
    select k.n, s.provider, e.event_type, p.body, v.body as response
    from unnest(event_keys, evidence_ids) with ordinality k(event_key, evidence_id, n)
    left join /* schema */inbox_events e on e.event_key = k.event_key
    left join lateral (select p.body from /* schema */payloads p
      where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date offset 0) p on true
    left join /* schema */evidence v on v.evidence_id = k.evidence_id and not v.is_late
    join /* schema */sources s on s.source_id = coalesce(e.source_id, v.source_id)
    where (k.event_key is null) = (p.body is null) and (k.evidence_id is null) = (v.body is null)
  loop
    begin
      event := /* schema */readable_json(convert_from(stored.body, 'UTF8'));
      fetched := coalesce(event #> '{hookledger_command,fetched}', /* schema */readable_json(convert_from(stored.response, 'UTF8')) -> 'value');
      figures := jsonb_strip_nulls(case stored.provider
        when 'stripe' then /* schema */stripe_figures(stored.event_type, event, fetched)
        when 'paddle' then /* schema */paddle_figures(stored.event_type, event, fetched)
        when 'polar' then /* schema */polar_figures(stored.event_type, event, fetched)
        when 'lemonsqueezy' then /* schema */lemon_squeezy_figures(stored.event_type, event, fetched) end);
    exception when data_exception or program_limit_exceeded then
      figures := null;
    end;
    place := stored.n;
    if figures is not null then return next; end if;
  end loop;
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
revoke execute on function /* schema */readable_json from public;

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

-- The buyer's email address in the newest events of a subject's orders. It returns no other part of a body and stores
-- nothing, so an address goes when its bodies expire or are erased.
create or replace function /* schema */subject_address(asked text) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  latest bigint;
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
    select /* schema */readable_text(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
      (select h.body from /* schema */payloads_held h where h.event_key = e.event_key))) into content
    from /* schema */inbox_events e where e.event_key = latest;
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

-- The items of an order's sale. With a reader it also returns the buyer's email address, and logs that as a read of
-- the payload. An order whose hook fails has no decision yet, so its waiting events count too.
create or replace function /* schema */order_sale(asked text, reader text) returns jsonb
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  why constant text := 'see the buyer of order ' || asked;
  key bigint;
  content text;
  sale jsonb;
begin
  for key, content in
    select e.event_key, /* schema */readable_text(coalesce(
      (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
      (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)))
    from /* schema */inbox_events e
    where e.event_type = 'hookledger.sale' and e.via <> 'webhook' and e.event_key = any (array(
      select d.event_key from /* schema */ledger_decisions d where d.order_id = asked
      union all select y.event_key from /* schema */inbox_delayed y where y.order_id = asked
      union all select x.event_key from /* schema */inbox_dead x where x.order_id = asked))
    order by e.event_key
  loop
    begin
      sale := /* schema */readable_json(content) -> 'sale';
    exception when data_exception or program_limit_exceeded then
      continue;
    end;
    continue when sale is null;
    if reader is null then
      return jsonb_build_object('email', null, 'items', sale -> 'items');
    end if;
    -- An open page is refreshed every few seconds, which counts as one read an hour.
    perform /* schema */read_payload(key, why, reader) where not exists (
      select from (select * from /* schema */payload_reads order by read_id desc limit 200) r
      where r.event_key = key and r.actor = reader and r.reason = why and r.read_at > now() - interval '1 hour');
    return jsonb_build_object('email', sale #> '{buyer,email}', 'items', sale -> 'items');
  end loop;
  return null;
end $$;

-- End of the generated section.
