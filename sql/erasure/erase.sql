-- Erasing a subject.

-- Waiting and dead events that would need their bodies are ignored from here on, with a decision that says why.
create or replace function /* schema */give_up_events(keys bigint[], why text, who text) returns integer
language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  given bigint[];
begin
  with waiting as (
    delete from /* schema */inbox_deferred w where w.event_key = any (keys) returning w.event_key, w.received_on
  ), dead as (
    delete from /* schema */inbox_dead x where x.event_key = any (keys) returning x.event_key, x.received_on
  ), gone as (
    select * from waiting union select * from dead
  ), ignored as (
    insert into /* schema */inbox_ignored (event_key, received_on, reason, event_type)
    select g.event_key, g.received_on, 'given up: its body was erased', e.event_type
    from gone g join /* schema */inbox_events e on e.event_key = g.event_key
    on conflict (event_key) do nothing returning event_key
  )
  select array_agg(event_key) into given from ignored;
  delete from /* schema */inbox_waits w where w.event_key = any (given);
  insert into /* schema */ledger_decisions (event_key, order_id, kind, final, reason, actor)
  select k.event_key, (select d.order_id from /* schema */ledger_decisions d
      where d.event_key = k.event_key and not d.final order by d.decision_id desc limit 1), 'ignored', false, why, who
  from unnest(given) as k(event_key) order by k.event_key;
  update /* schema */findings f set state = 'closed', closed_at = now(), closed_because = 'the event was given up'
  where f.event_key = any (given) and f.state in ('open', 'repairing') and f.kind in ('dead_event', 'wait_overdue');
  return coalesce(cardinality(given), 0);
end $$;

-- The receipt of an order's request is the provider's id of the refund or capture, and billing reads its receipts again.
-- Those of the app's destinations lose every name if the operation is the subject's.
create or replace function /* schema */erased_receipt(receipt jsonb, operation /* schema */outbox_operations, names text[], pseudonyms text[],
  subjects integer, distinctive text[], mentions jsonb, own text[]) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select case when starts_with(operation.destination, 'orders:') then receipt
    else /* schema */erased_record(receipt, names, pseudonyms, subjects, distinctive, case when strpos(operation.destination, ':') > 0
      or not (case when operation.order_id is null then operation.operation_id = any ((mentions ->> 'requests')::uuid[])
        else operation.order_id = any (own) end) then '{}'::text[] end, null) end
$$;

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
  -- The rest of the erasure replaces exact texts.
  select s.sought, s.stored, s.spellings, s.mentions into sought, stored, spellings, mentions from /* schema */erasure_search(asked, also, reason, null) s;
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
    mentions := /* schema */erasure_mentions(targets, spellings, mentions, null);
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

-- Erases a subject and runs the final scan in the same call, for callers in SQL (docs/reference/database.md).
create or replace function /* schema */erase_subject(asked text, also text[], reason text, actor text, give_up boolean, apply boolean)
returns jsonb language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  report constant jsonb := /* schema */erase_subject_data(asked, also, reason, actor, give_up, apply);
begin
  if not report ? 'sought' then return report; end if;
  return report - 'sought' || jsonb_build_object('remaining', /* schema */erasure_remaining(array(select jsonb_array_elements_text(report -> 'sought'))));
end $$;
