-- An erasure also reaches what batches and calls commit between its search and its locks.

-- Generated from sql/ by "npm run migration". Edit the definitions there.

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
      union select event_key from /* schema */payloads_held where /* schema */holds_word(body, words)))::text,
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

-- End of the generated section.
