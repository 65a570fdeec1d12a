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
revoke execute on function /* schema */label_terms from public;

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

-- A declined sale has no order, so it is found by the ids in the person's events and fetched objects.
create or replace function /* schema */erase_declined_items(event_keys bigint[], evidence_ids bigint[], words text[]) returns void
language sql set search_path = pg_catalog, pg_temp as $$
  update /* schema */creates_answers a set items = '[]' from /* schema */installation n
  where a.items <> '[]' and (/* schema */term_hash(n.secret, a.sale) in (
      select unnest(i.terms) from /* schema */customer_index i where i.event_key = any (event_keys)
      union all select unnest(i.terms) from /* schema */event_terms(event_keys) i
      union all select unnest(t.terms) from /* schema */evidence v, /* schema */body_terms((select secret from /* schema */installation), v.body) t
        where v.evidence_id = any (evidence_ids))
    or exists (select from unnest(words) word where strpos(a.items::text, word) > 0) and /* schema */holds_word(convert_to(a.items::text, 'UTF8'), words))
$$;
revoke execute on function /* schema */erase_declined_items from public;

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
  perform /* schema */erase_declined_items(scope.event_keys, scope.evidence_ids, (mentions ->> 'words')::text[]);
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

create or replace function /* schema */paddle_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event -> 'data', fetched);
  sale jsonb;
begin
  if event is null or event_type like 'subscription.%' then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status',
      'endsAt', case when o #>> '{scheduled_change,action}' = 'cancel' then o #>> '{scheduled_change,effective_at}' end,
      'items', (select jsonb_agg(jsonb_build_object('quantity', i ->> 'quantity', 'ids', array[i #>> '{price,id}', i #>> '{price,product_id}']))
        from jsonb_path_query(o, '$.items[*]') i),
      'bills', (select jsonb_object_agg(b ->> 'id', b ->> 'status') from jsonb_path_query(o, '$.fetched.transactions[*]') b)));
  end if;
  if event_type like 'transaction.%' then
    select jsonb_build_object('id', o ->> 'id', 'status', o ->> 'status', 'total', o #>> '{details,totals,total}', 'currency', o ->> 'currency_code',
        'paidAt', o ->> 'billed_at', 'ids', jsonb_path_query_array(o, '$.items[*].price.id') || jsonb_path_query_array(o, '$.items[*].price.product_id'),
        'subscription', o ->> 'subscription_id', 'isRepeat', o ->> 'origin' = 'subscription_payment_method_change',
        'balance', case when o #>> '{details,totals,credit}' = '0' then o #>> '{details,totals,credit_to_balance}' end,
        'lines', jsonb_agg(jsonb_build_object('id', l ->> 'id', 'amount', l #>> '{totals,subtotal}', 'total', l #>> '{totals,total}',
          'quantity', l ->> 'quantity', 'rate', coalesce(l #>> '{proration,rate}', '1'), 'ids', array[l ->> 'price_id'],
          'start', period ->> 'starts_at', 'end', period ->> 'ends_at', 'isUsage', false,
          'isRecurring', l ->> 'proration' is not null or price ->> 'billing_cycle' is not null,
          'isTrial', price ->> 'trial_period' is not null and o ->> 'origin' in ('web', 'api'))))
      into sale
      from jsonb_path_query(o, '$.details.line_items[*]') l,
        coalesce(nullif(l #> '{proration,billing_period}', 'null'), o -> 'billing_period') period
      left join lateral (select p from jsonb_path_query(o, '$.items[*].price') p where p -> 'id' = l -> 'price_id' limit 1) prices(price) on true;
  end if;
  -- A reversal does not name what it reverses, so the status of every candidate is in doubt.
  return jsonb_build_object('sale', sale, 'returns', (select jsonb_agg(jsonb_build_object('id', a ->> 'id', 'amount', a #>> '{totals,total}',
      'kind', case when a ->> 'action' like 'chargeback%' then 'dispute' else 'refund' end,
      'status', case when a ->> 'action' not in ('refund', 'credit', 'chargeback', 'chargeback_warning')
        or a ->> 'status' = 'approved' and fetched -> 'adjustments' @> jsonb_build_array(jsonb_build_object('action', a ->> 'action' || '_reverse'))
        then 'in doubt' else a ->> 'status' end,
      'parts', (select jsonb_agg(jsonb_build_object('line', i ->> 'item_id', 'type', i ->> 'type', 'amount', i #>> '{totals,total}'))
        from jsonb_path_query(a, '$.items[*]') i where i ->> 'totals' is not null)))
    from jsonb_path_query(fetched, '$.adjustments[*]') a where a ->> 'action' !~ '_reverse$'));
end $$;

create or replace function /* schema */polar_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event -> 'data', fetched);
  sale jsonb;
begin
  if event is null or event_type like 'subscription.%' then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status', 'endsAt', o ->> 'ends_at',
      'items', jsonb_build_array(jsonb_build_object('ids', array[o ->> 'product_id'], 'quantity', coalesce(o ->> 'seats', o ->> 'units', '1'),
        'isUsage', (select bool_and(p ->> 'amount_type' like 'metered%') from jsonb_path_query(o, '$.prices[*]') p))),
      'bills', (select jsonb_object_agg(b ->> 'id', b ->> 'status') from jsonb_path_query(o, '$.orders[*]') b)));
  end if;
  if event_type like 'order.%' then
    select jsonb_build_object('id', o ->> 'id', 'status', o ->> 'status', 'total', o ->> 'total_amount', 'currency', o ->> 'currency',
        'paidAt', o ->> 'created_at', 'subscription', o #>> '{subscription,id}', 'mergesLines', true, 'ids', array[o ->> 'product_id'],
        'balance', case when (o ->> 'total_amount')::numeric < 0 then -(o ->> 'total_amount')::numeric else (o ->> 'applied_balance_amount')::numeric end,
        'lines', jsonb_agg(jsonb_build_object('id', l ->> 'id', 'amount', l ->> 'amount', 'start', l ->> 'start_timestamp', 'end', l ->> 'end_timestamp',
          'quantity', case when l -> 'proration' = 'false' and price ->> 'amount_type' is distinct from 'fixed' then coalesce(o ->> 'seats', o ->> 'units') end,
          'ids', array[coalesce(price ->> 'product_id', case when l -> 'proration' = 'false' then o ->> 'product_id' end)],
          'isUsage', case when o ->> 'billing_reason' = 'subscription_meter_cycle' then true
            when price is not null then price ->> 'amount_type' like 'metered%'
            when (l ->> 'end_timestamp')::timestamptz > (o ->> 'created_at')::timestamptz then false end,
          -- Counts outrank the amount. But a charge for fewer seats may restart the period, and then bills them all.
          'sign', case when l -> 'proration' = 'false' then null when counts[2] > counts[1] then 1
            when l ->> 'label' like 'Remaining time on %' and (l ->> 'amount')::numeric <= 0 or (l ->> 'amount')::numeric < 0 then -1
            when counts is null then 1
            when (l ->> 'start_timestamp')::timestamptz > (o #>> '{subscription,current_period_start}')::timestamptz then -1 else 0 end,
          'isRecurring', o ->> 'subscription' is not null, 'isProration', l -> 'proration' = 'true',
          'isTrial', case when o ->> 'total_amount' <> '0' then false
            when o ->> 'billing_reason' = 'subscription_create' and not o @? '$.items[*] ? (@.product_price_id != null)' then true end)))
      into sale
      from jsonb_path_query(o, '$.items[*]') l
      cross join lateral (select regexp_match(l ->> 'label', '[(]([0-9]+) [^()]*\u2192 ([0-9]+) [^()]+[)][^()]*$')::numeric[]) labeled(counts)
      left join lateral (select p from (select jsonb_path_query(fetched, '$.prices[*]') union all select jsonb_path_query(fetched, '$.products[*].prices[*]')) listed(p)
        where p -> 'id' = l -> 'product_price_id' limit 1) prices(price) on true
      where coalesce(o ->> 'product_id', o ->> 'subscription') is not null;
  end if;
  return jsonb_build_object('sale', sale, 'returns', (select jsonb_agg(jsonb_build_object('kind', kind, 'id', r ->> 'id', 'status', r ->> 'status',
      'amount', (r ->> 'amount')::numeric + (r ->> 'tax_amount')::numeric, 'currency', r ->> 'currency',
      'parts', case when r ->> 'amount' = '0' then jsonb_build_array(jsonb_build_object('type', 'tax', 'amount', r ->> 'tax_amount')) end))
    from (select 'refund', o where event_type like 'refund.%' union all select 'refund', jsonb_path_query(fetched, '$.refunds[*]')
      union all select 'dispute', fetched where event_type like 'dispute.%'
      union all select 'dispute', jsonb_path_query(fetched, '$.disputes[*]')) returned(kind, r)));
end $$;

create or replace function /* schema */lemon_squeezy_figures(event_type text, event jsonb, fetched jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  o jsonb := coalesce(event #> '{data,attributes}', fetched -> 'attributes');
  latest jsonb := coalesce(fetched #> '{latest,attributes}', o);
  price jsonb := fetched #> '{plan,attributes}';
  first_item jsonb := fetched #> '{first,attributes,first_order_item}';
  item jsonb := coalesce(o -> 'first_order_item', nullif(o -> 'first_subscription_item', 'null'), first_item);
  is_usage boolean := coalesce(item -> 'is_usage_based' = 'true', false) or price ->> 'usage_aggregation' is not null;
  is_order boolean := o ? 'first_order_item';
begin
  if event is null then
    return jsonb_build_object('subscription', jsonb_build_object('status', o ->> 'status', 'endsAt', o ->> 'ends_at',
      'pause', case when o ->> 'status' = 'paused' and o #>> '{pause,mode}' = 'free' then 'free' end,
      'items', jsonb_build_array(jsonb_build_object('ids', array[o ->> 'variant_id', 'product:' || (o ->> 'product_id')],
        'quantity', coalesce(nullif(item ->> 'quantity', '0'), '1'), 'isUsage', is_usage)),
      'bills', (select jsonb_object_agg('invoice-' || (b ->> 'id'), b #>> '{attributes,status}') from jsonb_path_query(fetched, '$.bills[*]') b)));
  end if;
  return jsonb_build_object(
    'sale', jsonb_build_object('id', case when is_order then 'order-' else 'invoice-' end || (event #>> '{data,id}'),
      'status', o ->> 'status', 'total', o ->> 'total', 'currency', o ->> 'currency', 'paidAt', o ->> 'created_at',
      'subscription', coalesce(o ->> 'subscription_id', fetched #>> '{current,id}'), 'isRepeat', o ->> 'billing_reason' = 'initial',
      'subtotal', (o ->> 'subtotal')::numeric - coalesce((o ->> 'setup_fee')::numeric, 0), 'tax', o ->> 'tax',
      'isChange', o ->> 'billing_reason' = 'updated', 'ids', array[item ->> 'variant_id', 'product:' || (item ->> 'product_id')],
      'line', jsonb_build_object('isRecurring', not is_order or price ->> 'category' = 'subscription',
        'quantity', case when is_order then nullif(item ->> 'quantity', '0') end, 'isUsage', case when is_order then is_usage end,
        'isTrial', case when not is_order or (o ->> 'total')::numeric > coalesce((o ->> 'tax')::numeric, 0) + coalesce((o ->> 'setup_fee')::numeric, 0) then false
          when fetched #>> '{current,attributes,trial_ends_at}' is not null then true when price ->> 'trial_interval_unit' is null then false end),
      'plans', (select jsonb_agg(jsonb_build_object('id', variant, 'unit', p ->> 'renewal_interval_unit', 'count', p ->> 'renewal_interval_quantity',
          'price', case when coalesce(p ->> 'scheme', 'standard') = 'standard' then p ->> 'unit_price' end))
        from (values (case when is_order then item ->> 'variant_id' else fetched #>> '{current,attributes,variant_id}' end, price),
          (first_item ->> 'variant_id', fetched #> '{firstPlan,attributes}')) plans(variant, p) where variant is not null)),
    'returns', (select jsonb_agg(jsonb_build_object('kind', kind, 'id', kind, 'status', 'approved', 'amount', amount))
      from (select 'refund', latest ->> case when latest ->> 'status' = 'refunded' then 'total' else 'refunded_amount' end
        union all select 'dispute', latest ->> 'total' where latest ->> 'status' = 'fraudulent') returned(kind, amount) where amount is not null));
end $$;

-- Returns 'added', 'existed', 'changed' for a known key with other arguments, or why the request is invalid. It raises
-- nothing, so the caller's transaction stays usable.
create or replace function /* schema */insert_request(id text, new_key text, new_kind text, new_amount bigint,
  new_payment text, new_origin text, retried text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  flaw text;
  rest bigint;
  is_default boolean := new_kind = 'refund' and retried is not null and new_amount is null;
begin
  -- A repair holds both locks, and has rules of its own.
  if retried is not null and new_origin not in ('repair', 'auto') then flaw := /* schema */retry_flaw(id, new_kind, retried); end if;
  -- `changed` runs when a request ends, so a hook that invents a key each time would never stop.
  if new_origin = 'hook' and (select count(*) from /* schema */order_requests where order_id = id and origin = 'hook') >= 20 then
    flaw := 'hooks may add at most 20 requests to an order: derive each key from what it is for, such as the payment''s id';
  end if;
  -- A retry's default is stored as an amount, so that a worker of any release sends 10.00 after 5.00 of 15.00.
  if is_default then
    with recursive chain as (
      select key, retries, amount from /* schema */order_requests where order_id = id and key = retried
      union select r.key, r.retries, r.amount from chain c
      join /* schema */order_requests r on r.order_id = id and (r.key = c.retries or r.retries = c.key))
    select least(max(amount) filter (where key = retried), max(amount) filter (where has_failed) - sum(amount) filter (where not has_failed))
    into rest from (select c.*, (select data ->> 'status' = 'failed' from /* schema */fulfillment_effects
        where order_id = id and effect_type = 'requestEnd' and data ->> 'name' = c.key
        order by length(effect_reference) desc, effect_reference desc limit 1) is true as has_failed from chain c) t
    having bool_and(amount is not null);
  end if;
  insert into /* schema */order_requests (order_id, key, kind, amount, payment, origin, retries)
  select id, new_key, new_kind, case when rest > 0 then rest else new_amount end, new_payment, new_origin, retried where flaw is null
  on conflict (order_id, key) do nothing;
  if found then return 'added'; end if;
  return coalesce((select case when (kind, payment, retries) is not distinct from (new_kind, new_payment, retried)
    and (is_default or amount is not distinct from new_amount)
    then 'existed' else 'changed' end from /* schema */order_requests where order_id = id and key = new_key), flaw);
end $$;

-- The body of an event that is a copy of an object, or null if it is gone. jsonb refuses some Unicode escapes, which
-- no id, status or URL has.
create or replace function /* schema */copy_body(event bigint) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select replace(convert_from(p.body, 'UTF8'), E'\\u', E'\\n')::jsonb from /* schema */payloads p where p.event_key = event limit 1
$$;
revoke execute on function /* schema */copy_body from public;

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
revoke execute on function /* schema */is_change_stored from public;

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
revoke execute on function /* schema */delivered_recipients from public;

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
revoke execute on function /* schema */claim_copy from public;

-- Identities and their traces, long after any provider resends. Unfinished ones are never touched; the
-- walk ends at the first that is young enough, so that it costs what it drops.
create or replace function /* schema */drop_identities(keep_days integer, at_most integer) returns integer
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  cutoff timestamptz := now() - make_interval(days =>
    coalesce((select /* schema */kept_days(keep_days, r.identity_days) from /* schema */retention r), 36500));
  event record;
  keys bigint[] := '{}';
  gone integer;
begin
  for event in
    select e.event_key, e.received_at,
      exists (select from /* schema */ledger_decisions d where d.event_key = e.event_key and d.final)
        or exists (select from /* schema */inbox_ignored i where i.event_key = e.event_key) as finished
    from /* schema */inbox_events e order by e.event_key
  loop
    exit when event.received_at >= cutoff or cardinality(keys) >= least(at_most, 10000);
    if event.finished then keys := keys || event.event_key; end if;
  end loop;
  -- an ignored event may be waking up at this moment: its row is the token
  with ignored as (
    delete from /* schema */inbox_ignored i where i.event_key in (
      select n.event_key from /* schema */inbox_ignored n where n.event_key = any (keys) order by n.event_key for update skip locked)
    returning i.event_key
  ), old as materialized (
    select e.event_key, e.source_id, e.event_id from /* schema */inbox_events e
    where e.event_key = any (keys)
      and (exists (select from /* schema */ledger_decisions d where d.event_key = e.event_key and d.final)
        or e.event_key in (select i.event_key from ignored i))
    order by e.event_key for update skip locked
  ), traces as (
    delete from /* schema */deliveries d using old where d.source_id = old.source_id and d.event_id = old.event_id
  ), waits as (
    delete from /* schema */inbox_waits w using old where w.event_key = old.event_key
  ), rearmed as (
    delete from /* schema */inbox_rearmed r using old where r.event_key = old.event_key
  ), held as (
    delete from /* schema */payloads_held h using old where h.event_key = old.event_key
  )
  delete from /* schema */inbox_events e using old where e.event_key = old.event_key;
  get diagnostics gone = row_count;
  perform /* schema */drop_history(keys, '{}');
  -- Each claim removes expired ones too, so these are what a source's last webhooks have left.
  delete from /* schema */copy_claims where ctid = any (array(
    select ctid from /* schema */copy_claims where expires_at < now() limit 10000 for update skip locked));
  return gone;
end $$;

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
      'coupon', coalesce(sale #>> '{raw,session,discounts,0,coupon}', sale #>> '{raw,session,discounts,0,promotion_code}'),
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

-- A name or a coupon as a term. Ids are trimmed, so the leading space keeps the two apart.
create or replace function /* schema */label_term(label text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select ' ' || /* schema */with_case(btrim(regexp_replace(label, '\s+', ' ', 'g')), false)
$$;
revoke execute on function /* schema */label_term from public;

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
  with fresh as materialized (select * from /* schema */event_terms(recent)),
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

-- Whether a handler has processed an event that names one of these objects. An event about an attempt, or about money
-- that went back, serves nobody.
create or replace function /* schema */was_handled(source integer, objects text[]) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = on set jit = off as $$
declare
  hashes constant bigint[] := array(select /* schema */term_hash(i.secret, id) from /* schema */installation i, unnest(objects) id);
begin
  return exists (
    select from (select event_key from /* schema */customer_index where terms && hashes offset 0) i
    join /* schema */inbox_events e using (event_key) join /* schema */ledger_decisions d using (event_key)
    where e.source_id = source and d.final and (d.kind = 'handled' or d.evidence -> 'handler' is not null)
      and e.event_type !~* '(intent|invoice)\.created|failed|expired|canceled|refund|dispute');
end $$;
revoke execute on function /* schema */was_handled from public;

-- What the provider's lines say about each payment. PayPal reports a lost dispute's money as a refund too, and keeps
-- that refund when a later win restores the money.
create or replace view /* schema */takings_sums as
select source_id, payments[1] as payment, max(amount) filter (where kind = 'payment' and status = 'paid') as paid,
  coalesce(sum(amount) filter (where kind = 'refund' and status = 'paid'), 0) as refunds,
  coalesce(sum(amount) filter (where status in ('lost', 'appealed') and detail is null), 0) as losses,
  coalesce(sum(amount) filter (where status = 'lost' and detail = 'as_refund'), 0) as losses_as_refunds,
  bool_or(status = 'refunded') as is_refunded, bool_or(status in ('lost', 'appealed')) as has_loss, bool_or(status = 'open') as is_disputed,
  bool_or(status = 'won' and detail is not null) as is_restored, min(currency) = max(currency) as has_one_currency,
  sum(refunded) filter (where status = 'lost') as reinstated
from /* schema */takings_lines where kind <> 'sale' group by 1, 2;

-- `verdict` is the outcome before the grace period, in which an unexplained line is still waiting.
create or replace view /* schema */takings_verdicts as
select l.source_id, a.source, a.account, l.kind, l.id,
  -- The payments of an invoice that was served are not fetched, so its order names them.
  coalesce(l.payments[1], (select min(x.payment_id) from /* schema */ledger_payments x where l.payments is null and x.order_id = o.order_id)) as payment,
  coalesce(v.accepted[1], k.session, k.invoice, v.declined, substring(o.order_id from '^(?:stripe:sale:)?((?:cs|in)_\w+)$')) as sale,
  coalesce(k.session, k.invoice, k.object) as about,
  o.order_id, l.amount, l.currency, l.occurred_at, coalesce(f.finding_id, own.finding_id) as finding_id,
  j.verdict, greatest(l.seen_at, v.accepted_at) > now() - s.grace or z.is_stale as is_young, l.status, l.fetched_at, l.outcome as counted_as,
  -- A line whose status can still change is fetched daily. Some others are fetched once: those that nothing explains,
  -- sales that billing may have overlooked, invoices whose tag must reach their payments or whose refund no order would show,
  -- and refunded payments that may belong to an order's invoice. A line that the ledger has overtaken is fetched again.
  coalesce(l.status in ('pending', 'open', 'appealed') or m.is_deposit or j.verdict is null and z.is_stale
    or u.over_at > coalesce(l.summed_at, '-infinity') or l.fetched_at is null and (j.verdict is null
    or l.status = 'refunded' and s.orders_from is not null and coalesce(p.order_id, k.session, k.invoice, t.app, v.declined) is null
    or j.verdict = 'unclaimed' and s.billing_from is not null and (l.kind = 'sale'
      -- A checkout that is captured later has no line of its own.
      or l.kind = 'payment' and k.invoice is null and k.session is not null and not exists (
        select from /* schema */takings_lines x where (x.source_id, x.id) = (l.source_id, k.session) offset 0))
    or l.payments is null and (c.is_rows or j.verdict in ('other_app', 'declined', 'unclaimed'))), false) as wants_fetch,
  l.wants_fetch as wanted_fetch,
  -- These two only say why a line has no verdict.
  coalesce(w.flaw, case when j.verdict is not null then null when r.is_known then 'status'
    when l.kind = 'payment' and d.is_served and (p.amount, upper(p.currency)) <> (l.amount, l.currency) then 'paid' end) as flaw,
  l.lacks_verdict as lacked_verdict
from /* schema */takings_lines l
join /* schema */takings_accounts a on a.source_id = l.source_id
join /* schema */takings_sources s on s.source = a.source
-- The session and the invoice that it belongs with.
cross join lateral (
  select n.object, n.sources, coalesce(case when l.id like 'cs\_%' then l.id end, x.session, (
      select y.session from /* schema */takings_objects y where (y.source_id, y.object_id) = (l.source_id, x.invoice))) as session,
    case when l.id like 'in\_%' then l.id else x.invoice end as invoice
  from (select case l.kind when 'sale' then l.id else l.payments[1] end as object,
    case when a.account is null then s.own_ids || s.former_ids else array[l.source_id] end as sources) n
  left join lateral (select * from /* schema */takings_objects x where (x.source_id, x.object_id) = (l.source_id, n.object) offset 0) x on true
  offset 0) k
-- A tag counts for a sale and its payments. That of `orders` comes before billing's.
cross join lateral (
  select (array_agg(x.app order by x.rank) filter (where x.app is not null))[1] as app,
    (array_agg(x.order_ids::text order by x.rank) filter (where x.app is not null))[1]::text[] as order_ids,
    array_agg(x.items_total) filter (where x.object_id in (k.session, k.invoice)) as items_totals,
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
        || case when k.session is not null and l.subscription is null then l.payments end
        -- The first charged invoice after a trial pays the row that its checkout named.
        || case when l.subscription is not null and v.accepted is null and t.app is null and not t.is_listed then array(
          select x.order_id from /* schema */ledger_payments x where x.source_id = any (k.sources) and x.payment_id = l.payments[1]
            and not exists (select from /* schema */fulfillment_effects e where e.order_id = x.order_id and e.effect_type = 'sale' offset 0)) end
        || n.repeated end as ids, n.repeated,
    l.kind = 'sale' and v.accepted is null and t.order_ids is null as may_be_named
  -- An app's own invoice for a checkout of billing repeats the sale that has its payment.
  from (select (select x.order_id from /* schema */ledger_payments x
    where l.id like 'in\_%' and k.session is null and x.source_id = any (k.sources) and x.payment_id = l.payments[1] and x.amount = l.amount
      and exists (select from /* schema */orders y where y.order_id = 'stripe:sale:' || l.id and y.state = 'receipt') limit 1) as repeated offset 0) n
  offset 0) i
left join lateral (
  select x.order_id, x.state, x.updated_at, case when x.workflow = 'app-orders' then 'orders' when x.workflow like 'billing-stripe-%' then 'billing' end as feature
  from /* schema */orders x
  where x.order_id = coalesce(
    (select y.order_id from /* schema */orders y where y.order_id = any (i.ids) and y.state <> 'receipt'
      order by array_position(i.ids, y.order_id) limit 1),
    (select n.order_id from /* schema */order_names n where i.may_be_named and n.source_id = any (k.sources)
      and n.kind in ('invoice', 'session') and n.name = l.id order by n.kind desc limit 1),
    -- A workflow of the app's own need not record a payment. An effect that is keyed by it or by its sale counts too.
    (select n.order_id from /* schema */order_names n where l.kind = 'payment' and v.accepted is null and t.app is null
      and n.source_id = any (k.sources) and n.kind = 'payment_intent' and n.name = k.object
      and exists (select from /* schema */orders y where y.order_id = n.order_id and y.workflow !~ '^(app-orders|billing-)' offset 0)
      and exists (select from /* schema */fulfillment_effects e
        where e.order_id = n.order_id and e.effect_reference in (k.object, k.session, k.invoice) offset 0) limit 1),
    -- A subscription can begin without an invoice.
    (select n.order_id from /* schema */order_names n where i.may_be_named and l.id like 'cs\_%'
      and n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = l.subscription limit 1))
  offset 0) o on true
-- An order that has changed since the line was read, as by a refund, cannot contradict it yet.
cross join lateral (select coalesce(l.finding_id is null and o.updated_at > greatest(l.seen_at, l.fetched_at), false) as is_stale) z
-- The sale as billing recorded it. Today's catalogue says nothing about a sale that an earlier one decided, but a
-- new catalogue does not close a finding.
left join lateral (
  select e.effect_reference as sale, e.data, e.amount, e.decision_id, (e.recorded_at >= s.catalogue_from or l.finding_id is not null)
    -- The app has served what an import or the shadow mode recorded, and nothing else may be marked as imported.
    and (e.data -> 'imported' is distinct from 'true' or exists (
      select from /* schema */ledger_decisions x join /* schema */inbox_events y using (event_key)
      where x.decision_id = e.decision_id and x.evidence -> 'shadow' is null and y.event_id not like 'object:import:%' offset 0)) as is_current
  from /* schema */fulfillment_effects e where o.feature = 'billing' and e.order_id = o.order_id and e.effect_type = 'sale' limit 1) b on true
left join lateral (select e.decision_id, e.data from /* schema */fulfillment_effects e
  where o.feature = 'orders' and e.order_id = o.order_id and e.effect_type = 'fulfillment' limit 1) done on true
-- An order is not a delivery. This looks for the delivery of this very sale.
cross join lateral (select case
    when o.feature is null then o.order_id is not null
    -- A tag names the row to serve. `fulfill` is skipped only for a row that the app itself has marked as paid.
    when o.feature = 'orders' then (l.kind = 'sale' or coalesce(o.order_id = any (t.order_ids), true)) and done.decision_id is not null
      and (done.data -> 'isShipped' is null or not exists (select from /* schema */ledger_decisions x
        where x.decision_id = done.decision_id and x.evidence ->> 'row_state' = 'open' offset 0))
    when t.has_other_subject or b.is_current and b.data -> 'imported' = 'true' then false
    when b.sale is null then l.id like 'cs\_%' and exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'subscribed')
    when l.kind = 'sale' and b.sale <> l.id and b.sale is distinct from k.session and i.repeated is null then false
    when not (o.state = 'paid' and l.amount = 0 and not (t.is_listed and b.is_current)) and not exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item') then false
    -- Money that goes back takes access and credits with it, perhaps before they were granted.
    when not b.is_current or o.state <> 'paid' or exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'refund') then true
    -- A subject gets a trial's credits only once, so a later invoice of the trial rightly has no lots.
    when exists (select from /* schema */fulfillment_effects e
        where e.order_id = o.order_id and e.effect_type = 'item' and e.data @? '$.lots[*] ? (@.amount > 0 && !exists(@.trial))')
      and not exists (select from /* schema */credit_lots x where x.order_id = o.order_id offset 0) then false
    -- A subscription's own order has the access for a recurring line, unless it has stopped since, or had already
    -- changed to a plan without access when it was first fetched.
    else not exists (
      select from jsonb_path_query(b.data, '$.lines[*]') x
      where x -> 'ids' ?| s.access_ids and x -> 'quantity' > '0' and x -> 'share' > '0' and not exists (
        select from /* schema */orders y
        where y.order_id = case when x -> 'recurring' = 'true' then (select n.order_id from /* schema */order_names n
            where n.source_id = any (k.sources) and n.kind = 'subscription' and n.name = b.data ->> 'subscription' limit 1) else o.order_id end
          and (y.state in ('ended', 'paused', 'past_due', 'unpaid') or y.workflow not like 'billing-stripe-%' or exists (
            select from /* schema */entitlements e where e.order_id = y.order_id and e.granted_by is not null
              and (not e.stated or coalesce(e.valid_until > l.occurred_at, true)) offset 0)
            or (select prices <> '[]' and not prices ?| s.access_ids
              from (select * from /* schema */ledger_decisions e where e.order_id = y.order_id offset 0) e,
                jsonb_path_query_array(e.evidence, '$.memo.items[*].price') prices
              where e.evidence ? 'memo' order by e.decision_id desc limit 1))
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
-- Only the provider's own lines show that money went back. A sale is returned when all its payments are. A dispute can be
-- for a part of a payment, or a little below it because of an exchange rate, so nine tenths count as the whole.
cross join lateral (
  select l.kind in ('payment', 'sale') and l.status in ('refunded', 'failed') or (
      select bool_and(coalesce((
        select x.is_refunded or x.has_loss and greatest(x.refunds + x.losses, x.losses_as_refunds) >= 0.9 * coalesce(x.paid, 0)
          or x.refunds >= x.paid and not x.is_restored and 'sale' <> all (s.lists)
        from /* schema */takings_sums x where x.source_id = l.source_id and x.payment = n.payment), false))
      from unnest(coalesce(l.payments, case when o.state in ('refunded', 'lost') then array(
        select x.payment_id from /* schema */ledger_payments x where x.order_id = o.order_id) end)) n(payment)
      where l.kind in ('payment', 'sale'))
    as is_returned,
    l.is_deposit and not exists (select from /* schema */takings_lines x
      where (x.source_id, x.id) = (l.source_id, k.invoice) and x.status = 'paid') as is_deposit
  offset 0) m
left join lateral (select * from /* schema */takings_sums x
  where l.kind in ('refund', 'dispute') and x.source_id = l.source_id and x.payment = l.payments[1] offset 0) h on true
-- A refund or dispute as the ledger has it. Outside Stripe, an appeal reopens a dispute, and the ledger keeps its verdict.
left join lateral (
  select case l.kind
      when 'dispute' then (array_agg(e.data ->> 'status' order by coalesce(e.data -> 'number', e.data -> 'turn') desc))[1]
        = any (case when l.status = 'appealed' then array['open', 'lost']
          when l.status = 'open' and 'sale' <> all (s.lists) then array['open', 'won', 'lost'] else array[l.status] end)
      else bool_or(e.effect_type = 'release' or e.effect_type = 'reversal' and h.is_restored) or l.status <> 'pending'
        and (l.status = 'paid') = (count(*) filter (where e.effect_type = 'refund') > count(*) filter (where e.effect_type = 'refund:reversed'))
    end as agrees, count(*) > 0 as is_known,
    case when l.status = 'paid' then bool_and(coalesce(e.data ->> 'amount', e.amount::text) <> l.amount::text) filter (where e.effect_type = 'refund')
      when l.status = 'lost' and l.detail is null and l.refunded = 0 then bool_and(least(coalesce(e.data ->> 'amount', e.amount::text)::numeric, p.amount) <> least(l.amount, p.amount))
        filter (where e.data ->> 'status' = 'lost') end as has_other_amount,
    bool_or(e.effect_type = 'reversal') as is_reversal,
    min(e.decision_id) filter (where e.effect_type = 'refund:reversed') as failed_by,
    min(e.recorded_at) filter (where e.effect_type = 'refund:reversed') as failed_at
  from /* schema */fulfillment_effects e, replace(l.id, l.payments[1] || '/' || l.kind || '/', '') n(id)
  where e.order_id = p.order_id and e.effect_type in ('refund', 'refund:reversed', 'dispute', 'release', 'reversal')
    and (e.effect_type = 'dispute') = (l.kind = 'dispute')
    and coalesce(n.id = e.data ->> 'refund', starts_with(e.effect_reference || ':', n.id || ':'))
    and (n.id = l.id or coalesce(e.data ->> 'payment' = l.payments[1], true))
  having l.kind in ('refund', 'dispute') and p.order_id is not null) r on true
-- Since when the ledger has more refunded than the provider. A refund that two sources brought counts once.
cross join lateral (
  select case when count(*) > 0 and sum(e.amount) > l.refunded and sum(e.amount) > (
    select x.refunds from /* schema */takings_sums x where x.source_id = l.source_id and x.payment = l.payments[1]) then max(e.recorded_at) end as over_at
  from (select max(e.amount) as amount, max(e.recorded_at) as recorded_at from /* schema */fulfillment_effects e
    where l.kind = 'payment' and l.refunded is not null and o.feature is not null and e.order_id = p.order_id and e.effect_type = 'refund' and e.data ->> 'payment' = l.payments[1]
      and not exists (select from /* schema */fulfillment_effects x
        where (x.order_id, x.effect_type, x.effect_reference) = (e.order_id, 'refund:reversed', e.effect_reference) offset 0)
    group by split_part(e.effect_reference, ':', 1)) e
  offset 0) u
-- The checks of sums. `src/takings/finding-kinds.ts` describes each.
cross join lateral (select case
    when o.feature is null then null
    when u.over_at <= l.summed_at then 'refunded'
    when l.kind in ('payment', 'sale') then case when m.is_returned then null
      when o.feature = 'billing' then case when t.has_other_subject then 'subject' end
      when done.data ->> 'itemsOf' in (k.session, k.invoice) and not (done.data ->> 'itemsTotal')::bigint <@ any (t.items_totals) then 'items' end
    -- The other checks concern a refund or dispute that is recorded, and not one of another app's sale.
    when r.agrees is not true or l.currency <> upper(p.currency) or o.feature = 'billing' and (s.billing_from = 'infinity' or not exists (
      select from /* schema */fulfillment_effects e where e.order_id = o.order_id and e.effect_type = 'item')) then null
    when r.has_other_amount then 'amount'
    -- Refunds alone exceed a payment only on purpose, as for return postage on Mollie.
    when l.status = 'lost' and h.has_one_currency and h.refunds > 0 and (
      h.losses > h.reinstated and (h.losses - h.reinstated >= p.amount or h.refunds + 0.9 * (h.losses - h.reinstated) > p.amount)
      or l.detail = 'as_refund' and not h.is_restored and h.refunds - 0.1 * h.losses_as_refunds > p.amount) then 'excess'
    when o.feature = 'billing' and (l.status = 'lost' or l.status = 'paid' and h.refunds >= b.amount) and (
      exists (select from /* schema */entitlements e where e.order_id = o.order_id and e.active and e.stated)
      or exists (select from /* schema */credit_lots x where x.order_id = o.order_id and x.subscription_id is null and h.refunds + h.losses >= b.amount
        and x.remaining > 0 and x.revoked = 0 and x.expires_at > now() and not (x.closed or x.frozen) and x.moved_to is null)) then 'access'
    when l.detail is distinct from 'owed' or r.is_reversal or h.is_refunded or h.is_disputed or h.refunds + h.losses >= p.amount
      or o.state in ('refunded', 'lost', 'disputed', 'partly_paid') or b.data -> 'imported' = 'true' and b.decision_id >= r.failed_by
      -- Money whose refund failed before the fulfillment has paid for the order.
      or done.decision_id >= r.failed_by
      or exists (select from /* schema */findings g where g.order_id = o.order_id
        and (g.kind = 'request_failed' or g.kind = 'refund_failed' and g.dismissed_until is not null) and g.last_seen_at >= r.failed_at) then null
    -- Refunds that only add up to the debt end it as retries, or where release 0.8 has counted them.
    -- An equal one that began and was recorded before the failure is for another item.
    when (select bool_or(x.amount = l.amount and not exists (
            select from /* schema */fulfillment_effects e, /* schema */ledger_decisions y join /* schema */inbox_events n using (event_key)
            where e.order_id = o.order_id and e.effect_type = 'refund' and split_part(e.effect_reference, ':', 1) = x.id
              and e.decision_id < r.failed_by and y.decision_id = r.failed_by and n.event_id not like 'object:%'
              and (x.occurred_at = n.occurred_at or x.occurred_at + interval '1 second' <= n.occurred_at) offset 0))
        or sum(x.amount) >= l.amount and (
          r.failed_at < (select applied_at from /* schema */migrations where migration_id = 82)
          or exists (select from /* schema */order_requests y where y.order_id = o.order_id and y.retries is not null)
          or exists (select from /* schema */findings g where g.order_id = o.order_id and g.kind = 'refund_failed'))
        from /* schema */takings_lines x
        where x.source_id = l.source_id and x.payments[1] = any (l.payments || array(select y.payment_id from /* schema */ledger_payments y where y.order_id = o.order_id))
          and x.kind = 'refund' and x.status <> 'failed' and x.occurred_at >= l.occurred_at) is not true then 'owed'
  end as flaw offset 0) w
-- The findings are collected once per statement, because most of them have no index on the ids that they name.
left join lateral (
  select (x.found ->> 0)::boolean as is_open, (x.found ->> 1)::uuid as finding_id
  from (select (select jsonb_object_agg(g.name, jsonb_build_array(g.is_open, g.finding_id, g.last_seen_at) order by g.is_open, g.last_seen_at) from /* schema */takings_findings g) -> n.name as found
    from unnest(array[l.id, k.session, k.invoice, regexp_replace(o.order_id, '^stripe:sale:', '')] || l.payments || t.order_ids || t.events || v.accepted) n(name) offset 0) x
  -- A row can be paid again, and any order can be refunded. A dismissal does not cover what happens afterwards.
  where x.found is not null and (x.found -> 0 = 'true' or l.kind in ('payment', 'sale') and not c.is_rows and w.flaw is distinct from 'refunded'
    or greatest(l.occurred_at, r.failed_at, case when w.flaw = 'refunded' then u.over_at end) < (x.found ->> 2)::timestamptz + s.grace)
  order by 1 desc, 2 limit 1) f on true
left join lateral (select g.finding_id, g.state from /* schema */findings g where g.finding_id = l.finding_id and g.state <> 'closed' offset 0) own on true
cross join lateral (select
  case
    when f.is_open then 'reported'
    when w.flaw is not null and f.is_open is null then case when own.state = 'dismissed' then 'dismissed' end
    when r.agrees then 'recorded'
    when m.is_returned then 'returned'
    when d.is_served and l.status = 'paid' and (l.kind = 'sale' or l.kind = 'payment' and o.feature is null and p.order_id is null and o.order_id <> all (array_remove(i.ids, null))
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
    -- An invoice that was reopened and paid again keeps its order, which must hear of this payment's refund.
    when l.status in ('paid', 'open', 'lost') and l.kind in ('refund', 'dispute') and p.order_id is null and o.feature = 'orders' and o.state = 'paid'
      and k.invoice is not null and (o.order_id in (k.invoice, k.session) or exists (
        select from /* schema */ledger_payments x cross join lateral (select from /* schema */takings_objects y
          where (y.source_id, y.object_id, y.invoice) = (l.source_id, x.payment_id, k.invoice) offset 0) y
        where x.order_id = o.order_id)) then null
    -- A refund or dispute of another payment that the ledger lacks says nothing beyond that payment's own line.
    when l.kind in ('refund', 'dispute') and (p.order_id is null or o.feature is null) then 'unclaimed'
    -- The app itself settles a row whose sale took neither money nor credit, as after a coupon or a credit note.
    when l.kind = 'sale' and c.is_rows and v.accepted is null and (l.amount = 0 or l.payments = '{}' and l.detail = 'no_credit') then 'unclaimed'
    when l.kind in ('refund', 'dispute') or c.is_known then null
    when t.app <> all (s.apps) and t.app <> '?' then 'other_app'
    -- A sale of a row or of billing is not for `creates` to decline.
    when v.declined is not null and not (l.kind = 'sale' and (c.is_rows or c.is_billings)) then 'declined'
    when l.occurred_at < greatest(a.started_at, case when c.is_rows then s.orders_from when c.is_billings then s.billing_from
      else coalesce(s.creates_from, least(s.orders_from, s.billing_from)) end) then 'too_early'
    -- Billing ignores a free invoice without a subscription.
    when l.amount = 0 and c.is_billings and l.id like 'in\_%' and l.subscription is null then 'unclaimed'
    -- `creates` gets no sale with a tag, and no charge without a PaymentIntent.
    when not c.is_rows and not c.is_billings and (s.creates_from is null or t.app is not null or l.payments[1] = l.id) then 'unclaimed'
  end as verdict offset 0) j;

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
