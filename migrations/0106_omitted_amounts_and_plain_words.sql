-- Generated from sql/ by "npm run migration". Edit the definitions there.

create or replace function /* schema */erase_step_terms(names text[], pseudonyms text[], subjects integer) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into /* schema */erased_terms (term, erasure_id, pseudonym)
  select /* schema */term_hash(i.secret, t.term), e.erasure_id, coalesce(t.pseudonym, e.pseudonym)
  from /* schema */installation i, /* schema */erasures e, (
    select 'subject:' || names[n] as term, pseudonyms[n] as pseudonym from generate_series(1, subjects) n
    union all select name, null from (
      select coalesce(/* schema */address_in(name), name) as name from unnest(names) name where not /* schema */is_plain_word(name)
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

-- Whether anyone's body may hold this name in another sense, as with `paid`, `last4` or `billingEmail`. An address, a
-- prefixed name such as `user:ada` or `team_7`, and a generated id are no plain words.
create or replace function /* schema */is_plain_word(name text) returns boolean
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select name collate "C" !~ '[@:/|%\\&= ]|[_-][0-9]|([0-9].*){5}|([a-z][A-Z].*){2}'
$$;
revoke execute on function /* schema */is_plain_word from public;

-- Whether stored bytes mention the person. One of the `plain` words counts only as the value of a field for a person,
-- such as `client_reference_id` or `userId`, or of billing's tag.
create or replace function /* schema */mentions_person(bytes bytea, words text[], plain text[]) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if /* schema */holds_word(bytes, words) then return true; end if;
  if plain = '{}' or not /* schema */holds_word(bytes, plain) then return false; end if;
  return /* schema */readable_text(bytes) collate "C" ~ (
    select '(([sS]ubject|[uU]ser(_?[nN]ame)?|[cC]ustomer|client_reference|external)(_id|Id|ID)?":\s*"|"hookledger":\s*"[^":]+:)('
      || string_agg(/* schema */regexp_quote(word), '|') || ')"' from unnest(plain) word);
end $$;
revoke execute on function /* schema */mentions_person from public;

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

-- The body of the three public functions. It cannot run `orders.rows`, so it locks the ledger's order, which a worker
-- also needs before it may fulfill.
create or replace function /* schema */store_request(kind text, id text, key text, amount bigint, payment text, retries text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  id_hash bigint := hashtextextended(id collate "C", 0);
  outcome text := case
    when id is null or key is null or exists (select from unnest(array[id, key, payment, retries]) t where octet_length(t) not between 1 and 255)
      then 'order_id and key are required, and each text must have 1 to 255 bytes'
    when key like 'hookledger:%' then 'keys that start with "hookledger:" are reserved'
    when amount not between 1 and 9007199254740991 then 'amount must be a whole number of minor units above zero, such as 1250 for 12.50 EUR, or be omitted for all that is left' end;
begin
  if outcome is null then
    perform from /* schema */orders where order_id = id and workflow = 'app-orders' for no key update;
    if not found or not exists (select from /* schema */ledger_payments where order_id = id) and (
      not exists (select from /* schema */fulfillment_effects where order_id = id and effect_type = 'attempt')
      or kind = 'refund' and exists (select from /* schema */earlier_paid_rows where bucket = id_hash & 8191 and id_hash = any (hashes))) then
      raise exception 'HKL_ORDER_UNKNOWN: no payment is recorded for order %', to_json(id) using errcode = 'P0002';
    end if;
    outcome := /* schema */insert_request(id, key, kind, amount, payment, 'app', retries);
  end if;
  if outcome in ('added', 'existed') then return outcome; end if;
  if outcome = 'changed' then
    raise exception 'HKL_ORDER_REQUEST_CHANGED: order % already has a request with this key and other arguments', to_json(id) using errcode = '22023';
  end if;
  raise exception 'HKL_ORDER_REQUEST_INVALID: %', outcome using errcode = '22023';
end $$;

-- The default amount is a marker and not null, so that a null from a failed lookup is refused as 0 is.
create or replace function /* schema */request_refund(order_id text, key text, amount bigint default -9223372036854775807,
  payment text default null, retries text default null) returns text
language sql volatile security definer set search_path = pg_catalog, pg_temp
as $$ select /* schema */store_request('refund', order_id, key, nullif(coalesce(amount, 0), -9223372036854775807), payment, retries) $$;

create or replace function /* schema */request_capture(order_id text, key text, amount bigint default -9223372036854775807,
  payment text default null, retries text default null) returns text
language sql volatile security definer set search_path = pg_catalog, pg_temp
as $$ select /* schema */store_request('capture', order_id, key, nullif(coalesce(amount, 0), -9223372036854775807), payment, retries) $$;

-- End of the generated section.
