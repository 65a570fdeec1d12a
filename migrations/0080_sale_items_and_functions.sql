-- Keeps a sale's items after its payload. It reads the ids of all events once, and blocks no other work.

-- It has no foreign key, because the ledger names an event for longer than the inbox keeps it.
create table /* schema */sale_items (
  event_key bigint not null,
  summary jsonb not null,
  constraint sale_items_pkey primary key (event_key)
);

-- Its arguments change, so that an erasure reaches a guest's whole sale.
drop function /* schema */erasure_linked_events;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

create or replace function /* schema */forget_event(key bigint, erasure uuid) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into /* schema */erased_events (event_key, erasure_id) values (key, erasure) on conflict (event_key) do nothing;
  delete from /* schema */customer_index where event_key = key;
  update /* schema */sale_items set summary = jsonb_build_object('tax', summary -> 'tax', 'items', '[]'::jsonb) where event_key = key;
  delete from /* schema */payloads where event_key = key;
  delete from /* schema */payloads_held where event_key = key;
  delete from /* schema */inbox_waits where event_key = key;
end $$;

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
  -- A product's name can name the buyer. The tax stays for the accounts.
  perform /* schema */keep_sale_items(scope.event_keys);
  update /* schema */sale_items k set summary = jsonb_build_object('tax', summary -> 'tax', 'items', '[]'::jsonb) where k.event_key = any (scope.event_keys);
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

-- The stored events that name the person as their buyer, by an address or by an id with a prefix. Any other mention, such as
-- a referrer in metadata, must not make another guest's order theirs. Without a body, only an address in the index counts.
-- The fields are those of Stripe, PayPal and Mollie, which have `orders`. Mollie's `consumerAccount` is the address of a
-- buyer who pays with PayPal. PayPal's `payee` is the seller, whose address is in every order.
create or replace function /* schema */erasure_named_events(mentions jsonb) returns bigint[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  with named as (select word from unnest((mentions ->> 'words')::text[]) word where word ~ '[@:_]'),
  bodies as not materialized (select event_key, body from /* schema */payloads union all select event_key, body from /* schema */payloads_held)
  select array(
    select b.event_key from bodies b
    where b.event_key = any ((mentions ->> 'bodies')::bigint[]) and regexp_replace(/* schema */readable_text(b.body), '"payee":\s*\{[^}]*', '', 'g') ~ (
      select '"((customer_|receipt_|payer_)?email(_address)?|billingEmail|consumerAccount|customer(Id)?|client_reference_id)":\s*"('
        || string_agg(/* schema */regexp_quote(word), '|') || ')"' from named)
    union select i.event_key from /* schema */customer_index i
    where i.terms && array(select /* schema */term_hash(n.secret, word) from /* schema */installation n, named where strpos(word, '@') > 0)
      and not exists (select from bodies b where b.event_key = i.event_key offset 0))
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
-- From a guest's order and the `named` events, only the sale's own ids are followed, and not its customer.
-- That reaches a PaymentIntent which has the shipping address and no email address.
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

-- The keys of the rows in the large tables that mention the person, as array literals by kind. The first call reads all
-- rows. Given that result as `earlier`, a call adds only the rows written since, so it can run under an erasure's locks.
-- Keys can commit out of order, so it goes back a thousand keys. Batches and calls can take longer than that, so it also
-- follows those that were under way during the first call.
create or replace function /* schema */erasure_mentions(subjects text[], spellings text[], earlier jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_custom_plan as $$
declare
  patterns constant text[] := /* schema */name_patterns(subjects || spellings);
  words constant text[] := array(
    select distinct w.word from (
      select unnest(subjects || spellings) union select l.customer_id from /* schema */customer_links l where l.subject = any (subjects)) k(word),
      -- as JSON may write it
      lateral (values (k.word), (trim('"' from to_json(k.word)::text)), (replace(k.word, '/', '\/'))) as w(word)
    where /* schema */is_telling(k.word) order by 1);
  -- A merge or a link since the first call adds a name, for which everything must be read.
  known constant jsonb := case when (earlier ->> 'words')::text[] @> words and (earlier ->> 'patterns')::text[] @> patterns then earlier end;
  from_event constant bigint := coalesce((known ->> 'last_event')::bigint - 1000, 0);
  from_decision constant bigint := coalesce((known ->> 'last_decision')::bigint - 1000, 0);
  from_operation constant bigint := coalesce((known ->> 'last_operation')::bigint - 1000, 0);
  from_attempt constant bigint := coalesce((known ->> 'last_attempt')::bigint - 1000, 0);
  running constant bigint[] := known ->> 'running';
  late constant bigint[] := array(select decision_id from /* schema */ledger_decisions where event_key = any (running) and final
    union all select decision_id from /* schema */ledger_decisions where event_key = any (running) and not final);
  -- An old operation gets its receipt with a new attempt.
  called constant uuid[] := array(select operation_id from /* schema */outbox_attempts where known is not null and attempt_id > from_attempt);
begin
  return jsonb_build_object('words', words::text, 'patterns', patterns::text,
    'last_event', (select max(event_key) from /* schema */inbox_events), 'last_decision', (select max(decision_id) from /* schema */ledger_decisions),
    'last_operation', (select max(sequence) from /* schema */outbox_operations), 'last_attempt', least((select max(attempt_id) from /* schema */outbox_attempts),
      (select min((select max(t.attempt_id) from /* schema */outbox_attempts t where t.operation_id = o.operation_id group by t.operation_id))
        from /* schema */outbox_operations o where o.state = 'sending')),
    'running', array(select unnest(event_keys) from /* schema */inbox_batches)::text,
    'last_evidence', (select max(evidence_id) from /* schema */evidence), 'last_act', (select max(act_id) from /* schema */operator_acts),
    'bodies', ((known ->> 'bodies')::bigint[] || array(
      select event_key from /* schema */payloads where event_key > from_event and /* schema */holds_word(body, words)
      union select event_key from /* schema */payloads_held where /* schema */holds_word(body, words)
      union select event_key from /* schema */sale_items where event_key > from_event and /* schema */holds_word(convert_to(summary::text, 'UTF8'), words)))::text,
    'evidence', ((known ->> 'evidence')::bigint[] || array(select evidence_id from /* schema */evidence
      where evidence_id > coalesce((known ->> 'last_evidence')::bigint - 1000, 0) and /* schema */holds_word(body, words)))::text,
    'requests', ((known ->> 'requests')::uuid[] || array(
      select operation_id from /* schema */outbox_operations o join /* schema */outbox_requests r using (operation_id)
      where (o.sequence > from_operation or o.decision_id = any (late)) and /* schema */holds_word(r.request, words)
      union select (select t.operation_id from /* schema */outbox_attempts t where t.attempt_id = w.attempt_id) from /* schema */outbox_answers w
      where w.attempt_id > from_attempt and /* schema */holds_word(w.answer, words)))::text,
    'receipts', ((known ->> 'receipts')::uuid[] || array(
      select operation_id from /* schema */outbox_operations
      where (sequence > from_operation or operation_id = any (called)) and (receipt::text like any (patterns) or last_error like any (patterns))
      union select (select t.operation_id from /* schema */outbox_attempts t where t.attempt_id = w.attempt_id) from /* schema */outbox_answers w
      where w.attempt_id > from_attempt and (w.receipt::text like any (patterns) or w.error like any (patterns))))::text,
    'decisions', ((known ->> 'decisions')::bigint[] || array(
      select decision_id from /* schema */ledger_decisions
      where (decision_id > from_decision or decision_id = any (late)) and (reason like any (patterns) or evidence::text like any (patterns))
      union select decision_id from /* schema */fulfillment_effects
      where (decision_id > from_decision or decision_id = any (late)) and data::text like any (patterns)))::text,
    'ignored', ((known ->> 'ignored')::bigint[] || array(
      select event_key from /* schema */inbox_ignored where event_key > from_event and reason like any (patterns)))::text,
    'acts', ((known ->> 'acts')::bigint[] || array(select act_id from /* schema */operator_acts
      where act_id > coalesce((known ->> 'last_act')::bigint - 1000, 0)
        and (target like any (patterns) or reason like any (patterns) or details::text like any (patterns))))::text,
    'findings', ((known ->> 'findings')::uuid[] || array(select finding_id from /* schema */findings
      where (known is null or state in ('open', 'repairing') or state = 'dismissed' or first_seen_at > now() - interval '1 hour')
        and (evidence::text like any (patterns) or dismissed_evidence::text like any (patterns) or closed_because like any (patterns))))::text);
end $$;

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

-- False if the database may have been restored without that being recorded: a process's counter is below the value
-- that it has confirmed, or the server is not the one of the newest incarnation. It has its caller's privileges, so that
-- it never sees a change that the caller's full check (src/maintenance/fence.ts) could not see and record.
create or replace function /* schema */is_same_database(mark uuid, confirmed bigint) returns boolean
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  known text;
begin
  if confirmed > 0 and not exists (select from /* schema */fence_marks where mark_id = mark and beat >= confirmed) then
    return false;
  end if;
  select i.system_identifier || '/' || i.timeline into known from /* schema */incarnations i
  where not exists (select from /* schema */incarnations n where n.follows = i.incarnation_id);
  if known is null then return true; end if;
  begin
    return known = (select system_identifier || '/' || ('x' || lpad(substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), 16, '0'))::bit(64)::bigint
      from pg_control_system());
  -- Some hosted servers do not tell who they are.
  exception when syntax_error_or_access_rule_violation or feature_not_supported or object_not_in_prerequisite_state then
    return true;
  end;
end $$;
revoke execute on function /* schema */is_same_database from public;

-- Why a new request may not retry this one, or null. All retries of a request, and their retries, count as one chain.
create or replace function /* schema */retry_flaw(id text, new_kind text, retried text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  live text[];
  has_rest boolean;
begin
  -- Callers hold either the app's row or the ledger's order, so two retries meet only here. Unlike a mere lock, an
  -- update also stops a transaction at a higher isolation level, which would not see the other retry.
  update /* schema */order_requests set looks = looks where order_id = id
    and key = (select key from /* schema */order_requests where order_id = id order by sequence limit 1);
  with recursive chain as (
    select key, retries, amount from /* schema */order_requests where order_id = id and key = retried and kind = new_kind
    union select r.key, r.retries, r.amount from chain c
    join /* schema */order_requests r on r.order_id = id and (r.key = c.retries or r.retries = c.key)),
  facts as (select distinct on (effect_type, data ->> 'name') effect_type as type, data ->> 'name' as key, data
    from /* schema */fulfillment_effects where order_id = id and effect_type in ('requestEnd', 'requestPlan')
    order by effect_type, data ->> 'name', length(effect_reference) desc, effect_reference desc),
  tries as (select c.key, e.data ->> 'status' is distinct from 'failed' as is_live,
      coalesce((p.data #>> '{targets,0,amount}')::numeric, c.amount) as amount
    from chain c left join facts e on e.key = c.key and e.type = 'requestEnd'
    left join facts p on p.key = c.key and p.type = 'requestPlan')
  -- A refund can be made up in parts. A worker compares the new retry's amount with the rest, in `leftToRetry`.
  select coalesce(array_agg(key) filter (where is_live), '{}'),
    new_kind = 'refund' and sum(coalesce(amount, 'infinity')) filter (where is_live) < max(amount) filter (where not is_live)
  into live, has_rest from tries having count(*) > 0;
  return case when live is null or retried = any (live) then format('retries names no failed %s request of this order', new_kind)
    when live <> '{}' and has_rest is not true
      then format('the failed request is already made up by %s, which is pending or done', to_json(live[1])) end;
end $$;

-- Ids, the product's own name, quantities and amounts. A line's description is free text that can name the buyer, so it is
-- left out. Release 0.7.0 stored no name, but the lines of its checkouts are described by their product's name.
create or replace function /* schema */sale_summary(sale jsonb) returns jsonb
language sql immutable strict set search_path = pg_catalog, pg_temp as $$
  select jsonb_build_object('tax', sale -> 'tax', 'items', coalesce(jsonb_agg(jsonb_build_object(
    'price', item -> 'price', 'product', item -> 'product', 'quantity', item -> 'quantity', 'total', item -> 'total',
    'name', coalesce(item -> 'name', case when sale ->> 'checkout' is not null then item -> 'description' end)) order by n), '[]'))
  from jsonb_array_elements(sale -> 'items') with ordinality i(item, n)
$$;
revoke execute on function /* schema */sale_summary from public;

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

-- The sale in one of Hookledger's own events, or null once its payload is gone.
create or replace function /* schema */event_sale(key bigint) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select /* schema */readable_json(/* schema */readable_text(coalesce(
    (select p.body from /* schema */payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date),
    (select h.body from /* schema */payloads_held h where h.event_key = e.event_key)))) -> 'sale'
  from /* schema */inbox_events e where e.event_key = key and e.event_type = 'hookledger.sale' and e.via <> 'webhook'
$$;
revoke execute on function /* schema */event_sale from public;

-- The customer index calls this for new events, so a sale costs no further statement, and no erasure runs meanwhile.
create or replace function /* schema */keep_sale_items(keys bigint[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  insert into /* schema */sale_items (event_key, summary)
  select e.event_key, /* schema */sale_summary(sale)
  from (select event_key from /* schema */inbox_events where event_key = any (keys) and event_type = 'hookledger.sale' offset 0) e,
    /* schema */event_sale(e.event_key) sale
  where sale is not null order by 1
  on conflict (event_key) do nothing
$$;
revoke execute on function /* schema */keep_sale_items from public;

-- The summary of an order's sale, or null if it has none.
create or replace function /* schema */order_items(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select summary from (
    select d.event_key, coalesce((select k.summary from /* schema */sale_items k where k.event_key = d.event_key),
      /* schema */sale_summary(/* schema */event_sale(d.event_key))) as summary
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where summary is not null order by event_key limit 1
$$;
revoke execute on function /* schema */order_items from public;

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

-- Indexes the next events and returns their number. Gives way to a backlog, an erasure and another indexer.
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
  -- Keys can commit out of order, so recent ones are checked again.
  insert into /* schema */customer_index_progress (event_key)
  select e.event_key from /* schema */inbox_events e
  where e.event_key > done and e.event_key <= coalesce(keys[batch], (select max(event_key) from /* schema */customer_index))
    and e.received_at < now() - interval '15 minutes'
  order by 1 desc limit 1
  on conflict (one_row) do update set event_key = excluded.event_key;
  return cardinality(keys);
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
  sale jsonb;
begin
  for key in
    select d.event_key from /* schema */ledger_decisions d where d.order_id = asked and d.event_key is not null
    union select y.event_key from /* schema */inbox_delayed y where y.order_id = asked
    union select x.event_key from /* schema */inbox_dead x where x.order_id = asked
    order by 1
  loop
    sale := /* schema */event_sale(key);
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

-- The findings that need action, and those that an operator has dismissed or kept, under each id that they name.
create or replace view /* schema */takings_findings as
select regexp_replace(k.name, '^(stripe:sale|sale|announced):', '') as name, f.finding_id, f.state in ('open', 'repairing') as is_open, f.last_seen_at
from (
  select * from /* schema */findings where state in ('open', 'repairing')
  union all select * from /* schema */findings where state = 'dismissed'
  union all select f.* from /* schema */repairs r
    cross join lateral (select * from /* schema */findings f where f.finding_id = r.finding_id and f.state = 'closed' offset 0) f
    where r.plan ->> 'choice' = 'keep') f
cross join lateral unnest(array[
  f.order_id, f.evidence ->> 'order', f.evidence ->> 'payment', f.evidence ->> 'sale', f.reference ->> 'id',
  (select d.order_id from /* schema */inbox_dead d where d.event_key = f.event_key),
  (select e.event_id from /* schema */inbox_events e where e.event_key = f.event_key)]) k(name)
where k.name is not null and f.kind not in ('event_missing', 'api_version_differs', 'order_stuck', 'mirror_differs', 'unexplained_money');

-- `verdict` is the outcome before the grace period, in which an unexplained line is still waiting.
create or replace view /* schema */takings_verdicts as
select l.source_id, a.source, a.account, l.kind, l.id,
  -- The payments of an invoice that was served are not fetched, so its order names them.
  coalesce(l.payments[1], (select min(x.payment_id) from /* schema */ledger_payments x where l.payments is null and x.order_id = o.order_id)) as payment,
  coalesce(v.accepted[1], k.session, k.invoice, v.declined, substring(o.order_id from '^(?:stripe:sale:)?((?:cs|in)_\w+)$')) as sale,
  coalesce(k.session, k.invoice, k.object) as about,
  o.order_id, l.amount, l.currency, l.occurred_at, coalesce(f.finding_id, own.finding_id) as finding_id,
  j.verdict, greatest(l.seen_at, v.accepted_at) > now() - s.grace as is_young, l.status, l.fetched_at, l.outcome as counted_as,
  -- A line whose status can still change is fetched daily. Some others are fetched once: those that nothing explains,
  -- sales that billing may have overlooked, and invoices whose tag must reach their payments or whose refund no order would show.
  coalesce(l.status in ('pending', 'open', 'appealed') or m.is_deposit or l.fetched_at is null and (j.verdict is null
    or j.verdict = 'unclaimed' and s.billing_from is not null and (l.kind = 'sale'
      -- A checkout that is captured later has no line of its own.
      or l.kind = 'payment' and k.invoice is null and k.session is not null and not exists (
        select from /* schema */takings_lines x where (x.source_id, x.id) = (l.source_id, k.session) offset 0))
    or l.payments is null and (c.is_rows or j.verdict in ('other_app', 'declined'))), false) as wants_fetch, l.wants_fetch as wanted_fetch
from /* schema */takings_lines l
join /* schema */takings_accounts a on a.source_id = l.source_id
join /* schema */takings_sources s on s.source = a.source
-- The session and the invoice that it belongs with.
cross join lateral (
  select n.object, n.sources, coalesce(case when l.id like 'cs\_%' then l.id end, x.session, (
      select y.session from /* schema */takings_objects y where (y.source_id, y.object_id) = (l.source_id, x.invoice))) as session,
    case when l.id like 'in\_%' then l.id else x.invoice end as invoice
  from (select case l.kind when 'sale' then l.id else l.payments[1] end as object,
    case when a.account is null then s.own_ids else array[l.source_id] end as sources) n
  left join lateral (select * from /* schema */takings_objects x where (x.source_id, x.object_id) = (l.source_id, n.object) offset 0) x on true
  offset 0) k
-- A tag counts for a sale and its payments. That of `orders` comes before billing's.
cross join lateral (
  select (array_agg(x.app order by x.rank) filter (where x.app is not null))[1] as app,
    (array_agg(x.order_ids::text order by x.rank) filter (where x.app is not null))[1]::text[] as order_ids,
    array_agg(x.event_id) as events, coalesce(bool_or(x.is_listed), false) as is_listed,
    -- A subscription's tag comes before its checkout's reference.
    coalesce(bool_or(x.has_other_subject and x.app is not null) or bool_or(x.has_other_subject) and count(x.app) = 0, false) as has_other_subject
  from (select x.*, (x.app like 'billing:%', x.object_id <> k.object, x.object_id) as rank
    from /* schema */takings_objects x
    where x.source_id = l.source_id and x.object_id = any (array[k.session, k.invoice] || coalesce(l.payments,
      -- A receipt does not name its payment, but its checkout does.
      (select y.payments from /* schema */takings_lines y where (y.source_id, y.id) = (l.source_id, k.session)))) offset 0) x) t
-- An invoice that only shares its payment with a checkout does not share that checkout's answer.
cross join lateral (
  select array_agg(x.sale order by x.object_id <> k.object, x.answered_at) filter (where x.accepted) as accepted,
    max(x.answered_at) filter (where x.accepted) as accepted_at, min(x.sale) filter (where not x.accepted) as declined
  from /* schema */creates_answers x where x.source_id = any (k.sources) and x.object_id = any (array[k.object, k.session, k.invoice])) v
-- A payment stays with its first order. Its refunds go to a billing sale that has taken that order over.
left join lateral (
  select p.applied, p.amount, p.currency, coalesce((select n.order_id from /* schema */order_names n
      where (n.source_id, n.kind, n.name) = (p.source_id, 'payment_intent', p.payment_id) and n.order_id <> p.order_id
        and exists (select from /* schema */fulfillment_effects e
          where (e.order_id, e.effect_type, e.effect_reference) = (n.order_id, 'takeOver', p.order_id) offset 0)), p.order_id) as order_id
  from /* schema */ledger_payments p where l.kind <> 'sale' and p.source_id = any (k.sources) and p.payment_id = l.payments[1]
  order by p.source_id <> l.source_id limit 1) p on true
-- The ids that its order may have. A sale of `orders` must have an order of its own, so only the names that
-- billing and other workflows have learned count. While lists lag, the order of a purchase can get the id of its payment.
cross join lateral (
  select case when p.order_id is not null then array[p.order_id]
      when t.app = any (s.apps) and t.order_ids is not null then t.order_ids
      else coalesce(v.accepted, array[k.session, k.invoice, k.object, 'stripe:sale:' || k.session, 'stripe:sale:' || k.invoice])
        || case when k.session is not null and l.subscription is null then l.payments end end as ids,
    l.kind = 'sale' and v.accepted is null and t.order_ids is null as may_be_named
  offset 0) i
left join lateral (
  select x.order_id, x.state, case when x.workflow = 'app-orders' then 'orders' when x.workflow like 'billing-stripe-%' then 'billing' end as feature
  from /* schema */orders x
  where x.order_id = coalesce(
    (select y.order_id from /* schema */orders y where y.order_id = any (i.ids) and y.state <> 'receipt'
      order by array_position(i.ids, y.order_id) limit 1),
    (select n.order_id from /* schema */order_names n where i.may_be_named and n.source_id = any (k.sources)
      and n.kind in ('invoice', 'session') and n.name = l.id order by n.kind desc limit 1),
    -- A subscription can begin without an invoice.
    (select n.order_id from /* schema */order_names n where i.may_be_named and l.id like 'cs\_%'
      and n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = l.subscription limit 1))
  offset 0) o on true
-- The sale as billing recorded it. Today's catalogue says nothing about a sale that an earlier one decided, but a
-- new catalogue does not close a finding.
left join lateral (
  select e.effect_reference as sale, e.data, (e.recorded_at >= s.catalogue_from or l.finding_id is not null)
    -- The app has served what an import or the shadow mode recorded, and nothing else may be marked as imported.
    and (e.data -> 'imported' is distinct from 'true' or exists (
      select from /* schema */ledger_decisions x join /* schema */inbox_events y using (event_key)
      where x.decision_id = e.decision_id and x.evidence -> 'shadow' is null and y.event_id not like 'object:import:%' offset 0)) as is_current
  from /* schema */fulfillment_effects e where o.feature = 'billing' and e.order_id = o.order_id and e.effect_type = 'sale' limit 1) b on true
-- An order is not a delivery. This looks for the delivery of this very sale.
cross join lateral (select case
    when o.feature is null then o.order_id is not null
    -- A tag names the row to serve. `fulfill` is skipped only for a row that the app itself has marked as paid.
    when o.feature = 'orders' then (l.kind = 'sale' or coalesce(o.order_id = any (t.order_ids), true)) and exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'fulfillment'
        and (e.data -> 'isShipped' is null or not exists (select from /* schema */ledger_decisions x
          where x.decision_id = e.decision_id and x.evidence ->> 'row_state' = 'open' offset 0)))
    when t.has_other_subject or b.is_current and b.data -> 'imported' = 'true' then false
    when b.sale is null then l.id like 'cs\_%' and exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'subscribed')
    when l.kind = 'sale' and b.sale <> l.id and b.sale is distinct from k.session then false
    when not (o.state = 'paid' and l.amount = 0 and not (t.is_listed and b.is_current)) and not exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item') then false
    -- Money that goes back takes access and credits with it, perhaps before they were granted.
    when not b.is_current or o.state <> 'paid' or exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'refund') then true
    -- A subject gets a trial's credits only once, so a later invoice of the trial rightly has no lots.
    when exists (select from /* schema */fulfillment_effects e
        where e.order_id = o.order_id and e.effect_type = 'item' and e.data @? '$.lots[*] ? (@.amount > 0 && !exists(@.trial))')
      and not exists (select from /* schema */credit_lots x where x.order_id = o.order_id offset 0) then false
    -- A subscription's own order has the access for a recurring line, unless it has stopped since.
    else not exists (
      select from jsonb_path_query(b.data, '$.lines[*]') x
      where x -> 'ids' ?| s.access_ids and x -> 'quantity' > '0' and x -> 'share' > '0' and not exists (
        select from /* schema */orders y
        where y.order_id = case when x -> 'recurring' = 'true' then (select n.order_id from /* schema */order_names n
            where n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = b.data ->> 'subscription' limit 1) else o.order_id end
          and (y.state in ('ended', 'paused', 'past_due', 'unpaid') or y.workflow not like 'billing-stripe-%' or exists (
            select from /* schema */entitlements e where e.order_id = y.order_id and e.granted_by is not null
              and (not e.stated or coalesce(e.valid_until > l.occurred_at, true)) offset 0))
        offset 0))
  end as is_served offset 0) d
cross join lateral (
  select coalesce(o.feature = 'orders', false) or v.accepted is not null as is_known,
    coalesce(t.app = any (s.apps) and t.app not like 'billing:%', false) as is_rows,
    -- Billing has nothing to grant for a sale without a price from the catalogue. Its own record does not prove that.
    case when s.billing_from is null or o.order_id is not null and o.feature is distinct from 'billing' then false
      when d.is_served or t.is_listed and b.is_current is not false then true
      when b.sale is not null and not exists (select from jsonb_path_query(b.data, '$.lines[*]') x where x -> 'ids' ?| s.catalogue_ids) then false
      else coalesce(t.app like 'billing:%' or o.feature = 'billing' and o.state <> 'foreign', false) or exists (
        select from /* schema */order_names n
        cross join lateral (select from /* schema */fulfillment_effects e where e.order_id = n.order_id and e.effect_type = 'subscribed' offset 0) e
        where n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = l.subscription)
    end as is_billings
  offset 0) c
-- Only Stripe's own lines show that money went back. A sale is returned when all its payments are. A dispute can be
-- for a part of a payment, or a little below it because of an exchange rate, so nine tenths count as the whole.
cross join lateral (
  select l.kind in ('payment', 'sale') and l.status in ('refunded', 'failed') or (
      select bool_and(coalesce((
        select bool_or(x.status = 'refunded') or bool_or(x.status in ('lost', 'appealed'))
          and sum(x.amount) filter (where x.status in ('lost', 'appealed') or x.kind = 'refund' and x.status = 'paid')
            >= 0.9 * coalesce(max(x.amount) filter (where x.kind = 'payment' and x.status = 'paid'), 0)
        from /* schema */takings_lines x where x.source_id = l.source_id and x.payments[1] = n.payment and x.kind <> 'sale'), false))
      from unnest(coalesce(l.payments, case when o.state in ('refunded', 'lost') then array(
        select x.payment_id from /* schema */ledger_payments x where x.order_id = o.order_id) end)) n(payment)
      where l.kind in ('payment', 'sale'))
    as is_returned,
    l.is_deposit and not exists (select from /* schema */takings_lines x
      where (x.source_id, x.id) = (l.source_id, k.invoice) and x.status = 'paid') as is_deposit
  offset 0) m
left join lateral (
  select case l.kind
      when 'dispute' then (array_agg(e.data ->> 'status' order by coalesce(e.data -> 'number', e.data -> 'turn') desc))[1]
        = any (case l.status when 'appealed' then array['open', 'lost'] else array[l.status] end)
      else bool_or(e.effect_type = 'release') or l.status <> 'pending'
        and (l.status = 'paid') = (count(*) filter (where e.effect_type = 'refund') > count(*) filter (where e.effect_type = 'refund:reversed'))
    end as agrees
  from /* schema */fulfillment_effects e
  where e.order_id = p.order_id and e.effect_type in ('refund', 'refund:reversed', 'dispute', 'release')
    and l.id in (split_part(e.effect_reference, ':', 1), e.data ->> 'refund')
  having l.kind in ('refund', 'dispute') and p.order_id is not null) r on true
-- The findings are collected once per statement, because most of them have no index on the ids that they name.
left join lateral (
  select (x.found ->> 0)::boolean as is_open, (x.found ->> 1)::uuid as finding_id
  from (select (select jsonb_object_agg(g.name, jsonb_build_array(g.is_open, g.finding_id, g.last_seen_at) order by g.is_open, g.last_seen_at) from /* schema */takings_findings g) -> n.name as found
    from unnest(array[l.id, k.session, k.invoice, o.order_id] || l.payments || t.order_ids || t.events || v.accepted) n(name) offset 0) x
  -- A row can be paid again, and any order can be refunded. A dismissal does not cover what happens afterwards.
  where x.found is not null and (x.found -> 0 = 'true' or l.kind in ('payment', 'sale') and not c.is_rows
    or l.occurred_at < (x.found ->> 2)::timestamptz + s.grace)
  order by 1 desc, 2 limit 1) f on true
left join lateral (select g.finding_id, g.state from /* schema */findings g where g.finding_id = l.finding_id and g.state <> 'closed' offset 0) own on true
cross join lateral (select
  case
    when f.is_open then 'reported'
    when r.agrees then 'recorded'
    when m.is_returned then 'returned'
    when d.is_served and l.status = 'paid' and (l.kind = 'sale'
      or l.kind = 'payment' and p.applied and (p.amount, upper(p.currency)) = (l.amount, l.currency)) then 'served'
    when not f.is_open or own.state = 'dismissed' then 'dismissed'
    when l.status = 'pending' or m.is_deposit and not c.is_known and not c.is_rows then 'waiting'
    -- A dispute delays the fulfillment until it is won.
    when o.feature = 'orders' and o.state = 'disputed' and not d.is_served and l.kind in ('payment', 'sale') and (
      select bool_and(e.data ->> 'status' = 'open') from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'dispute') then 'waiting'
    -- Only a row is paid in installments. An order that a sale created has all its money from the start.
    when o.state = 'partly_paid' and (l.kind = 'sale' or l.kind = 'payment' and p.amount = l.amount)
      and (c.is_rows or v.accepted is null) and (
        exists (select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type in ('refund', 'dispute', 'reversal'))
        or coalesce((select sum(x.amount) from /* schema */ledger_payments x where x.order_id = o.order_id) < (
          select substring(x.evidence ->> 'row_total' from '^\d+')::numeric from /* schema */ledger_decisions x
          where x.decision_id = (select max(e.decision_id) from (select * from /* schema */fulfillment_effects e
            where e.order_id = o.order_id and e.effect_type = 'change' offset 0) e)), true)) then 'waiting'
    -- A refund or dispute of a payment that the ledger lacks says nothing beyond that payment's own line.
    when l.kind in ('refund', 'dispute') and (p.order_id is null or o.feature is null) then 'unclaimed'
    when l.kind in ('refund', 'dispute') or c.is_known then null
    when t.app <> all (s.apps) and t.app <> '?' then 'other_app'
    -- A sale of a row or of billing is not for `creates` to decline.
    when v.declined is not null and not (l.kind = 'sale' and (c.is_rows or c.is_billings)) then 'declined'
    when l.occurred_at < greatest(a.started_at, case when c.is_rows then s.orders_from when c.is_billings then s.billing_from
      else coalesce(s.creates_from, least(s.orders_from, s.billing_from)) end) then 'too_early'
    -- The app itself settles a free order that has a row, and billing ignores a free invoice without a subscription.
    when l.amount = 0 and (c.is_rows or c.is_billings and l.id like 'in\_%' and l.subscription is null) then 'unclaimed'
    -- `creates` gets no sale with a tag, and no charge without a PaymentIntent.
    when not c.is_rows and not c.is_billings and (s.creates_from is null or t.app is not null or l.payments[1] = l.id) then 'unclaimed'
  end as verdict offset 0) j;

create or replace view /* schema */takings as
select source, account, kind, id, payment, sale, order_id, amount, currency, occurred_at,
  coalesce(verdict, case when is_young then 'waiting' else 'unexplained' end) as outcome, finding_id
from /* schema */takings_verdicts;

-- Runs before a top-up is charged after a restore. `charged` lists the top-ups that the provider has, each as
-- {operation, order, createdAt}. Those that were lost get their rows again, and their operations follow their invoices.
-- The top-up was started without them and without their credits, so it ends, and the rule decides again.
create or replace function /* schema */recover_top_ups(operation uuid, charged jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account((select a.subject
    from /* schema */card_purchases c join /* schema */credit_accounts a on a.account_id = c.account_id where c.operation_id = operation), false);
  own /* schema */card_purchases;
  rule /* schema */top_up_rules;
  lost record;
  orders text[] := '{}';
  balance bigint;
begin
  select * into own from /* schema */card_purchases c where c.operation_id = operation and c.outcome is null and c.order_id is null;
  if not found then return; end if;
  for lost in select * from jsonb_to_recordset(charged) x(operation uuid, "order" text, "createdAt" timestamptz) loop
    continue when not /* schema */add_purchase_operation(lost.operation, own.source, 'top-up',
      jsonb_build_object('source', own.source, 'product', own.product, 'quantity', own.quantity, 'credit', own.credit));
    insert into /* schema */card_purchases (operation_id, account_id, credit, source, customer_id, product, quantity, add_ons, is_open, order_id, started_at)
    values (lost.operation, own.account_id, own.credit, own.source, own.customer_id, own.product, own.quantity, own.add_ons, false, lost."order", lost."createdAt");
    orders := orders || lost."order";
  end loop;
  select * into rule from /* schema */top_up_rules r where r.account_id = account.account_id and r.credit = own.credit;
  balance := /* schema */credit_balance(account.subject, own.credit);
  if orders = '{}' and balance < rule.below then return; end if;
  perform /* schema */end_purchase(operation, 'superseded');
  update /* schema */card_purchases c set is_open = true where c.order_id = (select max(o) from unnest(orders) o
    where not exists (select from /* schema */credit_lots l where l.order_id = o collate "C" and l.credit = own.credit));
  -- stop_refunded_top_up did not know these orders when their refunds were recovered. A rule that was set in the
  -- three days after that may only repeat a lost consent from before the refund.
  if exists (select from /* schema */fulfillment_effects e where e.order_id = any (orders) and e.recorded_at > rule.set_at - interval '3 days'
    and (e.effect_type = 'refund' or (e.effect_type = 'dispute' and e.data ->> 'status' <> 'won'))) then
    perform /* schema */stop_top_up(account, own.credit, 'refunded');
  end if;
  perform /* schema */start_top_up(account, own.credit, balance);
end $$;
revoke execute on function /* schema */recover_top_ups from public;

-- End of the generated section.

select /* schema */keep_sale_items(array(select event_key from /* schema */inbox_events where event_type = 'hookledger.sale'));
