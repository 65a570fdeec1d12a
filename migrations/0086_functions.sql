-- The functions and views that change with migrations 81 to 85.
-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The customer index calls this for new events. A status that is not known to need no response counts as needing one.
create or replace function /* schema */keep_dispute_turns(keys bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  event record;
begin
  for event in
    select e.source_id, coalesce(e.occurred_at, e.received_at) as at, /* schema */readable_json(/* schema */readable_text(p.body)) as body
    from /* schema */inbox_events e, lateral (select body from /* schema */payloads
      where event_key = e.event_key and received_on = (e.received_at at time zone 'UTC')::date offset 0) p
    where e.event_key = any (keys) and (e.event_type like 'charge.dispute.%' or e.event_type like 'CUSTOMER.DISPUTE.%') order by e.event_key
  loop
    begin
      insert into /* schema */dispute_turns as t (source_id, occurred_at, dispute_id, payment_id, is_inquiry, needs_response, due_at)
      select event.source_id, event.at, d ->> 'id', coalesce(d ->> 'payment_intent', d ->> 'charge'), d ->> 'status' like 'warning\_%',
        d ->> 'status' !~ 'under_review$|^(warning_closed|won|lost|prevented|charge_refunded)$',
        -- Stripe gives 0 if the bank allows no response, which is a deadline in the past.
        to_timestamp((d #>> '{evidence_details,due_by}')::bigint)
      from jsonb_path_query(event.body, '$.data.object') d
      union all
      select event.source_id, event.at, d ->> 'dispute_id', d #>> '{disputed_transactions,0,seller_transaction_id}',
        d ->> 'dispute_life_cycle_stage' is not distinct from 'INQUIRY', d ->> 'status' not in ('WAITING_FOR_BUYER_RESPONSE', 'UNDER_REVIEW', 'RESOLVED'),
        (d ->> 'seller_response_due_date')::timestamptz
      from jsonb_path_query(event.body, '$.resource') d
      on conflict (source_id, dispute_id) do update
      set (occurred_at, is_inquiry, needs_response, due_at) = (excluded.occurred_at, excluded.is_inquiry, excluded.needs_response, excluded.due_at)
      where excluded.occurred_at >= t.occurred_at;
    -- An unreadable body must not stop the index. The ledger's own record of the dispute still raises the alarm.
    exception when data_exception or integrity_constraint_violation or program_limit_exceeded then null;
    end;
  end loop;
  if found then delete from /* schema */dispute_turns where occurred_at < now() - interval '180 days'; end if;
end $$;
revoke execute on function /* schema */keep_dispute_turns from public;

create or replace function /* schema */forget_event(key bigint, erasure uuid) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into /* schema */erased_events (event_key, erasure_id) values (key, erasure) on conflict (event_key) do nothing;
  delete from /* schema */customer_index where event_key = key;
  -- The row must exist, or the indexer could make it from the payload before this commits.
  perform /* schema */keep_sale_items(array[key]);
  update /* schema */sale_items set summary = jsonb_build_object('tax', summary -> 'tax', 'items', '[]'::jsonb), buyer = '{}' where event_key = key;
  delete from /* schema */payloads where event_key = key;
  delete from /* schema */payloads_held where event_key = key;
  delete from /* schema */inbox_waits where event_key = key;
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
  update /* schema */sale_items k set summary = jsonb_build_object('tax', summary -> 'tax', 'items', '[]'::jsonb), buyer = '{}' where k.event_key = any (scope.event_keys);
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
-- a referrer in metadata, must not make another guest's order theirs. Without a body, only an indexed or kept address counts.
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
    union select k.event_key from /* schema */sale_items k
    where k.event_key = any ((mentions ->> 'bodies')::bigint[]) and k.buyer ->> 'email' in (select word from named)
    union select i.event_key from /* schema */customer_index i
    where i.terms && array(select /* schema */term_hash(n.secret, word) from /* schema */installation n, named where strpos(word, '@') > 0)
      and not exists (select from bodies b where b.event_key = i.event_key offset 0))
$$;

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
      union select event_key from /* schema */sale_items where event_key > from_event and /* schema */holds_word(convert_to(concat(summary, buyer), 'UTF8'), words)))::text,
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

-- Whether an event with the id OBJECT:STATE shows the object, or a part of it, in this status. It returns nothing of
-- the body, which a worker may not read. A body that is gone counts if it arrived after the change, so that retention
-- and erasure run no handler again.
create or replace function /* schema */is_change_stored(source integer, object text, part text, status text, changed_at timestamptz)
returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select exists (
    select from /* schema */inbox_events e
    where e.source_id = source and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce((
        -- jsonb refuses some Unicode escapes, and no id or status has one.
        select jsonb_path_exists(replace(convert_from(p.body, 'UTF8'), E'\\u', E'\\n')::jsonb,
          '$.** ? (@.id == $part && ($status == null || @.status == $status))',
          jsonb_build_object('part', part, 'status', status))
        from /* schema */payloads p where p.event_key = e.event_key limit 1), e.received_at >= changed_at))
$$;
revoke execute on function /* schema */is_change_stored from public;

-- Ids, the product's own name, quantities and amounts. A line's description is free text that can name the buyer, so it is
-- left out. Release 0.7.0 stored no name, but the lines of its checkouts are described by their product's name.
-- A renewal's lines have no name either, and take the one that their product had in the subscription's checkout.
create or replace function /* schema */sale_summary(sale jsonb) returns jsonb
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  earlier jsonb;
begin
  if sale ->> 'checkout' is null and sale #>> '{firstCheckout,id}' is not null then
    earlier := (select jsonb_agg(item) from /* schema */ledger_decisions d, jsonb_array_elements(coalesce(
        (select k.summary from /* schema */sale_items k where k.event_key = d.event_key), /* schema */event_sale(d.event_key)) -> 'items') item
      where d.order_id = sale #>> '{firstCheckout,id}');
  end if;
  return (select jsonb_build_object('tax', sale -> 'tax', 'items', coalesce(jsonb_agg(jsonb_build_object(
      'price', item -> 'price', 'product', item -> 'product', 'quantity', item -> 'quantity', 'total', item -> 'total',
      'name', coalesce(item ->> 'name', case when not item ? 'name' and sale ->> 'checkout' is not null then item ->> 'description' end,
        (select min(f ->> 'name') from jsonb_array_elements(earlier) f where f ->> 'product' = item ->> 'product'))) order by n), '[]'))
    from jsonb_array_elements(sale -> 'items') with ordinality i(item, n))
    || jsonb_strip_nulls(jsonb_build_object('invoice_number', sale #> '{raw,invoice,number}',
      'discount', (select jsonb_build_object('amount', off, 'currency', sale #> '{total,currency}')
        from jsonb_path_query(sale, '$.raw.session.total_details.amount_discount ? (@ > 0)') off)));
end $$;

-- The sale in one of Hookledger's own events, or null once its payload is gone. Its plan covers every partition, so
-- it is made only once.
create or replace function /* schema */event_sale(key bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  received constant date := (select (e.received_at at time zone 'UTC')::date from /* schema */inbox_events e
    where e.event_key = key and e.event_type = 'hookledger.sale' and e.via <> 'webhook');
begin
  if received is null then return null; end if;
  return /* schema */readable_json(/* schema */readable_text(coalesce(
    (select p.body from /* schema */payloads p where p.event_key = key and p.received_on = received),
    (select h.body from /* schema */payloads_held h where h.event_key = key)))) -> 'sale';
end $$;

-- The summary of an order's sale, or null if it has none. Checking the type first saves a call for most events.
create or replace function /* schema */order_items(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select summary from (
    select d.event_key, coalesce((select k.summary from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and e.event_type = 'hookledger.sale')) as summary
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where summary is not null order by event_key limit 1
$$;

-- `order_items` for every order that was opened since then, read as ranges.
create or replace function /* schema */order_items_since(since timestamptz) returns table (order_id text, summary jsonb)
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_nestloop = off set jit = off as $$
  with decided as materialized (
    select d.order_id, d.event_key from /* schema */ledger_decisions d where d.decided_at >= since and d.workflow = 'app-orders'),
  sales as materialized (
    select k.event_key, k.summary from /* schema */sale_items k where k.event_key >= (select min(event_key) from decided)
    union all
    select e.event_key, /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
    where e.event_key between coalesce((select event_key from /* schema */customer_index_progress), 0) and (select max(event_key) from decided)
      and e.event_type = 'hookledger.sale' and not exists (select from /* schema */sale_items k where k.event_key = e.event_key offset 0))
  select distinct on (d.order_id) d.order_id, s.summary from decided d join sales s using (event_key)
  where s.summary is not null order by d.order_id, d.event_key
$$;
revoke execute on function /* schema */order_items_since from public;

-- The country is that of the billing address, or else of the shipping address.
create or replace function /* schema */sale_buyer(sale jsonb) returns jsonb
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select jsonb_strip_nulls(jsonb_build_object('email', sale #>> '{buyer,email}', 'name', sale #>> '{buyer,name}',
    'country', coalesce(sale #>> '{raw,session,customer_details,address,country}', sale #>> '{raw,invoice,customer_address,country}',
      sale #>> '{raw,intents,0,latest_charge,billing_details,address,country}', sale #>> '{shipping,country}')))
$$;
revoke execute on function /* schema */sale_buyer from public;

-- For `orders.keepBuyers`: copies the buyers of the newest sales from their payloads, and returns the number of sales.
-- An erasure sets `buyer` in the commit that deletes the payload, so the row's lock keeps a buyer from coming back.
create or replace function /* schema */keep_sale_buyers(batch integer) returns integer
language sql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  with kept as (
    update /* schema */sale_items k set buyer = /* schema */sale_buyer(/* schema */event_sale(k.event_key))
    where k.event_key = any (array(
      select event_key from /* schema */sale_items where buyer is null order by event_key desc limit batch for update skip locked))
    returning 1)
  select count(*)::integer from kept
$$;
revoke execute on function /* schema */keep_sale_buyers from public;

-- The buyer of an order's sale, as it was kept or from the payload. The export logs its reads as one action.
create or replace function /* schema */order_buyer(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select buyer from (
    select d.event_key, coalesce((select k.buyer from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_buyer(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and e.event_type = 'hookledger.sale')) as buyer
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where buyer <> '{}' order by event_key limit 1
$$;
revoke execute on function /* schema */order_buyer from public;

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
  perform /* schema */keep_dispute_turns(keys);
  -- Keys can commit out of order, so recent ones are checked again.
  insert into /* schema */customer_index_progress (event_key)
  select e.event_key from /* schema */inbox_events e
  where e.event_key > done and e.event_key <= coalesce(keys[batch], (select max(event_key) from /* schema */customer_index))
    and e.received_at < now() - interval '15 minutes'
  order by 1 desc limit 1
  on conflict (one_row) do update set event_key = excluded.event_key;
  return cardinality(keys);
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

-- The planner prices a verdict so highly that JIT would compile for seconds, even for two lines. A function with
-- `set jit = off` would need a grant for every reader. So the verdict follows a branch that promises many rows and
-- never runs: under `limit 1`, only a tiny share of the cost then counts.
create or replace view /* schema */takings as
select a.source, a.account, l.kind, l.id, v.payment, v.sale, v.order_id, l.amount, l.currency, l.occurred_at, v.outcome, v.finding_id
from /* schema */takings_lines l
join /* schema */takings_accounts a on a.source_id = l.source_id
cross join lateral (
  select null as payment, null as sale, null as order_id, null as outcome, null as finding_id
  from generate_series(1, 1000000000) where (select false)
  union all (
    select x.payment, x.sale, x.order_id, coalesce(x.verdict, case when x.is_young then 'waiting' else 'unexplained' end), x.finding_id
    from /* schema */takings_verdicts x where x.source_id = l.source_id and x.id = l.id offset 0)
  limit 1) v;

-- End of the generated section.
