-- What belongs to the subject of an erasure.

-- The subject first, then the subjects that are one of the person's addresses, and what was merged into them.
create or replace function /* schema */erasure_subjects(asked text, also text[]) returns text[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  with named as (
    select subject, word = asked as is_asked
    from unnest(asked || also) word, /* schema */subjects_like(/* schema */address_in(word)) subject),
  roots as (
    select subject from named where is_asked or not exists (select from /* schema */subject_merges m where m.from_subject = subject)
    union select asked where /* schema */next_subject(asked) = asked or not exists (select from named where is_asked))
  select array_agg(subject order by subject <> asked, subject) from (
    select subject from roots
    union select m.from_subject from /* schema */subject_merges m join roots r on m.into_subject = r.subject) s
$$;

-- The stored events that name the person as their buyer, by an address or by an id with a prefix. Any other mention, such as
-- a referrer in metadata, must not make another guest's order theirs. Without a body, only an indexed or kept address counts.
-- The fields are those of Stripe, PayPal and Mollie, which have `orders`. Mollie's `consumerAccount` is the address of a
-- buyer who pays with PayPal. PayPal's `payee` is the seller, whose address is in every order.
create or replace function /* schema */erasure_named_events(mentions jsonb) returns bigint[]
language sql stable set search_path = pg_catalog, pg_temp as $$
  with named as (select word from unnest((mentions ->> 'words')::text[] || (mentions ->> 'plain')::text[]) word where word ~ '[@:_]'),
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

-- The keys of the rows in the large tables that mention the person, as array literals by kind. The first call reads all
-- rows. Given that result as `earlier`, a call adds only the rows written since, so it can run under an erasure's locks.
-- Keys can commit out of order, so it goes back a thousand keys. Batches and calls can take longer than that, so it also
-- follows those that were under way during the first call. With `step`, it reads only that many keys of each table, and
-- `has_more` says whether to go on. Findings have no order, so they are left to the next call without `step`.
create or replace function /* schema */erasure_mentions(subjects text[], spellings text[], earlier jsonb, step integer) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_custom_plan as $$
declare
  patterns constant text[] := /* schema */name_patterns(subjects || spellings);
  -- An address in base64 can look like a word.
  plain constant text[] := array(select distinct word from unnest(subjects || spellings) word
    where /* schema */is_telling(word) and /* schema */is_plain_word(word) and not exists (
      select from unnest(spellings) address where /* schema */address_in(address) is not null and word ~ /* schema */encoded_pattern(address))
    order by 1);
  words constant text[] := array(
    select distinct w.word from (
      select name from unnest(subjects || spellings) name where name <> all (plain)
      union select l.customer_id from /* schema */customer_links l where l.subject = any (subjects)) k(word),
      -- as JSON may write it
      lateral (values (k.word), (trim('"' from to_json(k.word)::text)), (replace(k.word, '/', '\/'))) as w(word)
    where /* schema */is_telling(k.word) order by 1);
  -- A merge or a link since the first call adds a name, for which everything must be read.
  known constant jsonb := case when (earlier ->> 'words')::text[] @> words and (earlier ->> 'patterns')::text[] @> patterns
    and (earlier ->> 'plain')::text[] @> plain then earlier end;
  from_event constant bigint := coalesce((known ->> 'last_event')::bigint - 1000, 0);
  from_decision constant bigint := coalesce((known ->> 'last_decision')::bigint - 1000, 0);
  from_operation constant bigint := coalesce((known ->> 'last_operation')::bigint - 1000, 0);
  after_attempt constant bigint := coalesce((known ->> 'last_attempt')::bigint - 1000, 0);
  -- These ids jump by a trillion after a restore or failover, so a step begins at one that exists.
  from_attempt constant bigint := coalesce((select min(attempt_id) from /* schema */outbox_attempts where attempt_id >= after_attempt), after_attempt);
  from_evidence constant bigint := coalesce((known ->> 'last_evidence')::bigint - 1000, 0);
  from_act constant bigint := coalesce((known ->> 'last_act')::bigint - 1000, 0);
  span constant bigint := coalesce(step, 1e18);
  to_event constant bigint := least(from_event + span, (select coalesce(max(event_key), 0) from /* schema */inbox_events));
  to_decision constant bigint := least(from_decision + span, (select coalesce(max(decision_id), 0) from /* schema */ledger_decisions));
  to_operation constant bigint := least(from_operation + span, (select coalesce(max(sequence), 0) from /* schema */outbox_operations));
  to_attempt constant bigint := least(from_attempt + span, (select coalesce(max(attempt_id), 0) from /* schema */outbox_attempts),
    (select min((select max(t.attempt_id) from /* schema */outbox_attempts t where t.operation_id = o.operation_id group by t.operation_id))
      from /* schema */outbox_operations o where o.state = 'sending'));
  to_evidence constant bigint := least(from_evidence + span, (select coalesce(max(evidence_id), 0) from /* schema */evidence));
  to_act constant bigint := least(from_act + span, (select coalesce(max(act_id), 0) from /* schema */operator_acts));
  running constant bigint[] := known ->> 'running';
  late constant bigint[] := array(select decision_id from /* schema */ledger_decisions where event_key = any (running) and final
    union all select decision_id from /* schema */ledger_decisions where event_key = any (running) and not final);
  -- An old operation gets its receipt with a new attempt.
  called constant uuid[] := array(select operation_id from /* schema */outbox_attempts where known is not null and attempt_id between from_attempt and from_attempt + span);
begin
  return jsonb_build_object('words', words::text, 'plain', plain::text, 'patterns', patterns::text,
    'last_event', to_event, 'last_decision', to_decision, 'last_operation', to_operation, 'last_attempt', to_attempt,
    'last_evidence', to_evidence, 'last_act', to_act,
    'has_more', span in (to_event - from_event, to_decision - from_decision, to_operation - from_operation, to_attempt - from_attempt,
      to_evidence - from_evidence, to_act - from_act),
    'running', array(select unnest(event_keys) from /* schema */inbox_batches)::text,
    'bodies', ((known ->> 'bodies')::bigint[] || array(
      select event_key from /* schema */payloads where event_key between from_event and from_event + span and /* schema */mentions_person(body, words, plain)
      union select event_key from /* schema */payloads_held where /* schema */mentions_person(body, words, plain)
      union select event_key from /* schema */sale_items where event_key between from_event and from_event + span and /* schema */mentions_person(convert_to(concat(summary, buyer), 'UTF8'), words, plain)))::text,
    'evidence', ((known ->> 'evidence')::bigint[] || array(select evidence_id from /* schema */evidence
      where evidence_id between from_evidence and from_evidence + span and /* schema */mentions_person(body, words, plain)))::text,
    'requests', ((known ->> 'requests')::uuid[] || array(
      select operation_id from /* schema */outbox_operations o join /* schema */outbox_requests r using (operation_id)
      where (o.sequence between from_operation and from_operation + span or o.decision_id = any (late)) and /* schema */mentions_person(r.request, words, plain)
      union select (select t.operation_id from /* schema */outbox_attempts t where t.attempt_id = w.attempt_id) from /* schema */outbox_answers w
      where w.attempt_id between from_attempt and from_attempt + span and /* schema */mentions_person(w.answer, words, plain)))::text,
    'receipts', ((known ->> 'receipts')::uuid[] || array(
      select operation_id from /* schema */outbox_operations
      where (sequence between from_operation and from_operation + span or operation_id = any (called)) and (receipt::text like any (patterns) or last_error like any (patterns))
      union select (select t.operation_id from /* schema */outbox_attempts t where t.attempt_id = w.attempt_id) from /* schema */outbox_answers w
      where w.attempt_id between from_attempt and from_attempt + span and (w.receipt::text like any (patterns) or w.error like any (patterns))))::text,
    'decisions', ((known ->> 'decisions')::bigint[] || array(
      select decision_id from /* schema */ledger_decisions
      where (decision_id between from_decision and from_decision + span or decision_id = any (late)) and (reason like any (patterns) or evidence::text like any (patterns))
      union select decision_id from /* schema */fulfillment_effects
      where (decision_id between from_decision and from_decision + span or decision_id = any (late)) and data::text like any (patterns)))::text,
    'ignored', ((known ->> 'ignored')::bigint[] || array(
      select event_key from /* schema */inbox_ignored where event_key between from_event and from_event + span and reason like any (patterns)))::text,
    'acts', ((known ->> 'acts')::bigint[] || array(select act_id from /* schema */operator_acts
      where act_id between from_act and from_act + span
        and (target like any (patterns) or reason like any (patterns) or details::text like any (patterns))))::text,
    'findings', case when step is null then ((known ->> 'findings')::uuid[] || array(select finding_id from /* schema */findings
      where (known ->> 'findings' is null or state in ('open', 'repairing') or state = 'dismissed' or first_seen_at > now() - interval '1 hour')
        and (evidence::text like any (patterns) or dismissed_evidence::text like any (patterns) or closed_because like any (patterns))))::text end);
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
    -- A sale that fails has no order yet.
    union select f.event_key from /* schema */event_failures f where f.subject = any (subjects)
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

-- What has to come to its end first, as rows of a report. Ignored events are finished.
create or replace function /* schema */erasure_unfinished(subjects text[], event_keys bigint[], operation_ids uuid[])
returns table (kind text, id text, state text, can_give_up boolean)
language sql stable security definer set search_path = pg_catalog, pg_temp as $$
  select 'event', 'event:' || u.event_key, u.state, u.can_give_up from (
    select event_key, 'pending' as state, false as can_give_up from /* schema */inbox_ready
    union all select event_key, 'pending', false from /* schema */inbox_delayed
    union all select event_key, 'pending', false from /* schema */inbox_suspects
    union all select event_key, 'pending', false from /* schema */inbox_gathers where waiting
    union all select event_key, 'deferred', true from /* schema */inbox_deferred
    union all select event_key, 'dead', true from /* schema */inbox_dead) u
  where u.event_key = any (event_keys)
    and not exists (select from /* schema */ledger_decisions d where d.event_key = u.event_key and d.final)
  union all
  select 'operation', o.operation_id::text, o.state, false from /* schema */outbox_operations o
  where o.operation_id = any (operation_ids) and o.state in ('pending', 'sending', 'uncertain', 'dead')
  union all
  -- A charge that completes after the erasure would bring the subject back with its invoice.
  select 'operation', o.operation_id::text, o.state, false from /* schema */credit_accounts a
  join /* schema */card_purchases c on c.account_id = a.account_id join /* schema */outbox_operations o on o.operation_id = c.operation_id
  where a.subject = any (subjects) and c.order_id is not null and o.finished_at is null
  union all
  select 'operation', 'usage:' || p.period_id, 'unsent', false from /* schema */credit_accounts a
  join /* schema */usage_periods p on p.account_id = a.account_id
  where a.subject = any (subjects) and p.billable > coalesce((select max(b.to_total) from /* schema */usage_batches b where b.period_id = p.period_id), 0)
  union all
  select 'change', 'change:' || c.change_id, 'untold', false from /* schema */entitlement_changes c
  where c.subject = any (subjects)
$$;
