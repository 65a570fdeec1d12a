-- The code of a stored error, followed by the hash of its text. It counts only while that text is stored.
alter table /* schema */inbox_delayed add column error_code text;
alter table /* schema */inbox_dead add column error_code text;
alter table /* schema */fetches add column error_code text;
alter table /* schema */outbox_operations add column error_code text;
alter table /* schema */reconciliation_runs add column error_code text;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The texts of all records that may hold a name, whomever they are about. Ids stay. What a person typed for a whole file
-- of adopted orders stays too: it is how their decisions and the act find one another.
-- Of the large tables it reads only the rows in `mentions` and those of the subject's orders, `own`.
create or replace function /* schema */erase_names(names text[], pseudonyms text[], subjects integer, mentions jsonb, own text[])
returns void language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  patterns constant text[] := /* schema */name_patterns(names);
  distinctive constant text[] := /* schema */distinctive_names(names, pseudonyms, subjects);
  decisions constant bigint[] := (mentions ->> 'decisions')::bigint[] || array(select decision_id from /* schema */ledger_decisions where order_id = any (own));
  operations constant uuid[] := (mentions ->> 'receipts')::uuid[] || array(select operation_id from /* schema */outbox_operations where order_id = any (own));
begin
  update /* schema */ledger_decisions d set reason = n.reason, evidence = n.evidence
  from (
    select o.decision_id, case when o.kind = 'adopted' then o.reason else /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) end as reason,
      /* schema */erased_record(o.evidence, names, pseudonyms, subjects, distinctive,
        case when o.order_id is not null then /* schema */personal_fields(o.order_id, own) end, null) as evidence
    from /* schema */ledger_decisions o where o.decision_id = any (decisions) and (o.reason like any (patterns) or o.evidence::text like any (patterns))) n
  where n.decision_id = d.decision_id and (d.reason, d.evidence) is distinct from (n.reason, n.evidence);
  update /* schema */fulfillment_effects f set data = n.data
  from (
    select o.order_id, o.effect_type, o.effect_reference,
      case (select r.workflow from /* schema */orders r where r.order_id = o.order_id)
        when 'app-orders' then /* schema */erased_order_fact(o.data, case when o.order_id = any (own) then names else distinctive end, pseudonyms, subjects)
        else /* schema */erased_record(o.data, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) end as data
    from /* schema */fulfillment_effects o where o.decision_id = any (decisions) and o.data::text like any (patterns)) n
  where n.order_id = f.order_id and n.effect_type = f.effect_type and n.effect_reference = f.effect_reference
    and f.data is distinct from n.data;
  update /* schema */operator_acts a set target = n.target, reason = n.reason, details = n.details
  from (
    select o.act_id, case when o.target like 'subject:%' then 'subject:' || /* schema */erased_text(substr(o.target, 9), names, pseudonyms, subjects, true)
        else o.target end as target,
      case when o.act in ('adopt', 'shadow end') then o.reason else /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) end as reason,
      /* schema */erased_record(o.details, names, pseudonyms, subjects, distinctive,
        case when o.act ~ '\m(merge|link|relink|move)' then '{from,into,to,before,reason}' else '{reason}' end::text[], null) as details
    from /* schema */operator_acts o where o.act_id = any ((mentions ->> 'acts')::bigint[])) n
  where n.act_id = a.act_id and (a.target, a.reason, a.details) is distinct from (n.target, n.reason, n.details);
  update /* schema */payload_reads r set reason = n.reason
  from (
    select o.read_id, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason
    from /* schema */payload_reads o where o.reason like any (patterns)) n
  where n.read_id = r.read_id and r.reason is distinct from n.reason;
  update /* schema */operation_reads r set reason = n.reason
  from (
    select o.read_id, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason
    from /* schema */operation_reads o where o.reason like any (patterns)) n
  where n.read_id = r.read_id and r.reason is distinct from n.reason;
  update /* schema */repairs r set plan = n.plan, reason = n.reason, previous_state = n.previous_state, new_state = n.new_state
  from (
    select o.repair_id, /* schema */erased_record(o.plan, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) as plan,
      /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason,
      /* schema */erased_record(o.previous_state, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) as previous_state,
      /* schema */erased_record(o.new_state, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) as new_state
    from /* schema */repairs o where o.plan::text like any (patterns) or o.reason like any (patterns) or o.previous_state::text like any (patterns) or o.new_state::text like any (patterns)) n
  where n.repair_id = r.repair_id and (r.plan, r.reason, r.previous_state, r.new_state) is distinct from (n.plan, n.reason, n.previous_state, n.new_state);
  update /* schema */findings f set evidence = n.evidence, dismissed_evidence = n.dismissed_evidence, closed_because = n.closed_because
  from (
    select o.finding_id, /* schema */erased_record(o.evidence, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) as evidence,
      /* schema */erased_record(o.dismissed_evidence, names, pseudonyms, subjects, distinctive, /* schema */personal_fields(o.order_id, own), null) as dismissed_evidence,
      /* schema */erased_text(o.closed_because, names, pseudonyms, subjects, false) as closed_because
    from /* schema */findings o where o.finding_id = any ((mentions ->> 'findings')::uuid[]) or o.order_id = any (own)) n
  where n.finding_id = f.finding_id and (f.evidence, f.dismissed_evidence, f.closed_because) is distinct from (n.evidence, n.dismissed_evidence, n.closed_because);
  update /* schema */outbox_operations p set receipt = n.receipt, last_error = n.last_error,
    error_code = /* schema */rebound_code(p.error_code, p.last_error, n.last_error)
  from (
    select o.operation_id, /* schema */erased_receipt(o.receipt, o, names, pseudonyms, subjects, distinctive, mentions, own) as receipt,
      /* schema */erased_text(o.last_error, names, pseudonyms, subjects, false) as last_error
    from /* schema */outbox_operations o where o.operation_id = any (operations)) n
  where n.operation_id = p.operation_id and (p.receipt, p.last_error) is distinct from (n.receipt, n.last_error);
  update /* schema */outbox_answers w set error = n.error, receipt = n.receipt
  from (
    select o.attempt_id, /* schema */erased_text(o.error, names, pseudonyms, subjects, false) as error,
      /* schema */erased_receipt(o.receipt, p, names, pseudonyms, subjects, distinctive, mentions, own) as receipt
    from /* schema */outbox_operations p join /* schema */outbox_attempts t using (operation_id) join /* schema */outbox_answers o using (attempt_id)
    where p.operation_id = any (operations)) n
  where n.attempt_id = w.attempt_id and (w.error, w.receipt) is distinct from (n.error, n.receipt);
  update /* schema */bulk_acts b set reason = n.reason, filter = n.filter, details = n.details
  from (
    select o.bulk_id, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason,
      /* schema */erased_record(o.filter, names, pseudonyms, subjects, distinctive, '{text}', null) as filter,
      /* schema */erased_record(o.details, names, pseudonyms, subjects, distinctive, '{}', null) as details
    from /* schema */bulk_acts o where o.reason like any (patterns) or o.filter::text like any (patterns) or o.details::text like any (patterns)) n
  where n.bulk_id = b.bulk_id and (b.reason, b.filter, b.details) is distinct from (n.reason, n.filter, n.details);
  update /* schema */bulk_items i set message = n.message
  from (
    select o.bulk_id, o.number, /* schema */erased_text(o.message, names, pseudonyms, subjects, false) as message
    from /* schema */bulk_items o where o.message like any (patterns)) n
  where n.bulk_id = i.bulk_id and n.number = i.number and i.message is distinct from n.message;
  update /* schema */inbox_ignored i set reason = n.reason
  from (
    select o.event_key, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason
    from /* schema */inbox_ignored o
    where o.event_key = any ((mentions ->> 'ignored')::bigint[] || array(select event_key from /* schema */ledger_decisions where decision_id = any (decisions)))) n
  where n.event_key = i.event_key and i.reason is distinct from n.reason;
  update /* schema */inbox_dead x set reason = n.reason,
    error_code = /* schema */rebound_code(x.error_code, x.reason, n.reason)
  from (
    select o.event_key, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason
    from /* schema */inbox_dead o where o.reason like any (patterns)) n
  where n.event_key = x.event_key and x.reason is distinct from n.reason;
  update /* schema */inbox_delayed d set last_error = n.last_error,
    error_code = /* schema */rebound_code(d.error_code, d.last_error, n.last_error)
  from (
    select o.event_key, /* schema */erased_text(o.last_error, names, pseudonyms, subjects, false) as last_error
    from /* schema */inbox_delayed o where o.last_error like any (patterns)) n
  where n.event_key = d.event_key and d.last_error is distinct from n.last_error;
  -- texts of errors that the provider or a workflow wrote
  update /* schema */fetches f set last_error = /* schema */erased_text(f.last_error, names, pseudonyms, subjects, false),
    error_code = /* schema */rebound_code(f.error_code, f.last_error, /* schema */erased_text(f.last_error, names, pseudonyms, subjects, false))
  where f.last_error like any (patterns);
  update /* schema */fetch_budgets f set last_error = /* schema */erased_text(f.last_error, names, pseudonyms, subjects, false) where f.last_error like any (patterns);
  update /* schema */reconciliation_runs r set error = /* schema */erased_text(r.error, names, pseudonyms, subjects, false),
    error_code = /* schema */rebound_code(r.error_code, r.error, /* schema */erased_text(r.error, names, pseudonyms, subjects, false))
  where r.error like any (patterns);
end $$;

-- An `error_code` ends in the hash of its text. This keeps it valid for the erased text, and drops the earlier hash.
create or replace function /* schema */rebound_code(stored text, earlier text, erased text) returns text
language sql immutable set search_path = pg_catalog, pg_temp as $$
  select split_part(stored, ':', 1) || ':' || hashtext(erased collate "C")
  where split_part(stored, ':', 2) = hashtext(earlier collate "C")::text
$$;
revoke execute on function /* schema */rebound_code from public;

-- A worker of 0.12.0 compares all of a finding's evidence, including what only selects its advice. This undoes the
-- reopening that follows if nothing else differs.
create or replace function /* schema */keep_dismissal() returns trigger language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare
  uncompared constant text[] := '{fix,cause_code,cause_detail}';
begin
  if old.dismissed_until > now() and old.dismissed_evidence - uncompared = new.evidence - uncompared then
    new.state := old.state;
    new.due_at := old.due_at;
    new.escalations := old.escalations;
    new.closed_at := old.closed_at;
    new.closed_because := old.closed_because;
  end if;
  return new;
end $$;
revoke execute on function /* schema */keep_dismissal from public;

-- End of the generated section.

-- Only a finding that is found again counts up `times_seen`, so an operator can still reopen one.
create trigger findings_stay_dismissed before update of state on /* schema */findings for each row
  when (old.state = 'dismissed' and new.state = 'open' and new.times_seen > old.times_seen)
  execute function /* schema */keep_dismissal();
