-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The texts of all records that may hold a name, whomever they are about. Ids stay. What a person typed for a whole file
-- of adopted orders stays too: it is how their decisions and the act find one another.
create or replace function /* schema */erase_names(names text[], pseudonyms text[], subjects integer)
returns void language plpgsql volatile security definer set search_path = pg_catalog, pg_temp as $$
declare
  -- where a name may stand, as text and as JSON writes it: only there is looked more closely. One that tells nothing
  -- by itself counts only where it is the whole of a text, or its beginning before a space.
  patterns constant text[] := array(
    select replace(p.pattern, '?', replace(replace(replace(w.word, '\', '\\'), '%', '\%'), '_', '\_'))
    from unnest(names) as k(name) cross join lateral (values (k.name), (trim('"' from to_json(k.name)::text))) as w(word)
    cross join lateral unnest(case when /* schema */is_telling(k.name) then array['%?%']
      else array['?', 'subject:?', '%"?"%', '%"? %'] end) as p(pattern));
begin
  update /* schema */ledger_decisions d set reason = n.reason, evidence = n.evidence
  from (
    select o.decision_id, case when o.kind = 'adopted' then o.reason else /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) end as reason,
      /* schema */erased_json(o.evidence, names, pseudonyms, subjects, null) as evidence
    from /* schema */ledger_decisions o where o.reason like any (patterns) or o.evidence::text like any (patterns)) n
  where n.decision_id = d.decision_id and (d.reason, d.evidence) is distinct from (n.reason, n.evidence);
  update /* schema */fulfillment_effects f set data = n.data
  from (
    select o.order_id, o.effect_type, o.effect_reference,
      case (select r.workflow from /* schema */orders r where r.order_id = o.order_id)
        when 'app-orders' then /* schema */erased_order_fact(o.data, names, pseudonyms, subjects)
        else /* schema */erased_json(o.data, names, pseudonyms, subjects, null) end as data
    from /* schema */fulfillment_effects o where o.data::text like any (patterns)) n
  where n.order_id = f.order_id and n.effect_type = f.effect_type and n.effect_reference = f.effect_reference
    and f.data is distinct from n.data;
  update /* schema */operator_acts a set target = n.target, reason = n.reason, details = n.details
  from (
    select o.act_id, case when o.target like 'subject:%' then 'subject:' || /* schema */erased_text(substr(o.target, 9), names, pseudonyms, subjects, true)
        else o.target end as target,
      case when o.act in ('adopt', 'shadow end') then o.reason else /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) end as reason,
      /* schema */erased_json(o.details, names, pseudonyms, subjects, null) as details
    from /* schema */operator_acts o where o.target like any (patterns) or o.reason like any (patterns) or o.details::text like any (patterns)) n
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
    select o.repair_id, /* schema */erased_json(o.plan, names, pseudonyms, subjects, null) as plan,
      /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason,
      /* schema */erased_json(o.previous_state, names, pseudonyms, subjects, null) as previous_state,
      /* schema */erased_json(o.new_state, names, pseudonyms, subjects, null) as new_state
    from /* schema */repairs o where o.plan::text like any (patterns) or o.reason like any (patterns) or o.previous_state::text like any (patterns) or o.new_state::text like any (patterns)) n
  where n.repair_id = r.repair_id and (r.plan, r.reason, r.previous_state, r.new_state) is distinct from (n.plan, n.reason, n.previous_state, n.new_state);
  update /* schema */findings f set evidence = n.evidence, dismissed_evidence = n.dismissed_evidence, closed_because = n.closed_because
  from (
    select o.finding_id, /* schema */erased_json(o.evidence, names, pseudonyms, subjects, null) as evidence,
      /* schema */erased_json(o.dismissed_evidence, names, pseudonyms, subjects, null) as dismissed_evidence,
      /* schema */erased_text(o.closed_because, names, pseudonyms, subjects, false) as closed_because
    from /* schema */findings o where o.evidence::text like any (patterns) or o.dismissed_evidence::text like any (patterns) or o.closed_because like any (patterns)) n
  where n.finding_id = f.finding_id and (f.evidence, f.dismissed_evidence, f.closed_because) is distinct from (n.evidence, n.dismissed_evidence, n.closed_because);
  update /* schema */outbox_operations p set receipt = n.receipt, last_error = n.last_error
  from (
    -- The receipt of an order's request is the provider's id of the refund or capture.
    select o.operation_id, case when starts_with(o.destination, 'orders:') then o.receipt
        else /* schema */erased_json(o.receipt, names, pseudonyms, subjects, null) end as receipt,
      /* schema */erased_text(o.last_error, names, pseudonyms, subjects, false) as last_error
    from /* schema */outbox_operations o where o.receipt::text like any (patterns) or o.last_error like any (patterns)) n
  where n.operation_id = p.operation_id and (p.receipt, p.last_error) is distinct from (n.receipt, n.last_error);
  update /* schema */outbox_answers w set error = n.error, receipt = n.receipt
  from (
    select o.attempt_id, /* schema */erased_text(o.error, names, pseudonyms, subjects, false) as error,
      /* schema */erased_json(o.receipt, names, pseudonyms, subjects, null) as receipt
    from /* schema */outbox_answers o where o.error like any (patterns) or o.receipt::text like any (patterns)) n
  where n.attempt_id = w.attempt_id and (w.error, w.receipt) is distinct from (n.error, n.receipt);
  update /* schema */bulk_acts b set reason = n.reason, filter = n.filter, details = n.details
  from (
    select o.bulk_id, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason,
      /* schema */erased_json(o.filter, names, pseudonyms, subjects, null) as filter,
      /* schema */erased_json(o.details, names, pseudonyms, subjects, null) as details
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
    from /* schema */inbox_ignored o where o.reason like any (patterns)) n
  where n.event_key = i.event_key and i.reason is distinct from n.reason;
  update /* schema */inbox_dead x set reason = n.reason
  from (
    select o.event_key, /* schema */erased_text(o.reason, names, pseudonyms, subjects, false) as reason
    from /* schema */inbox_dead o where o.reason like any (patterns)) n
  where n.event_key = x.event_key and x.reason is distinct from n.reason;
  update /* schema */inbox_delayed d set last_error = n.last_error
  from (
    select o.event_key, /* schema */erased_text(o.last_error, names, pseudonyms, subjects, false) as last_error
    from /* schema */inbox_delayed o where o.last_error like any (patterns)) n
  where n.event_key = d.event_key and d.last_error is distinct from n.last_error;
  -- texts of errors that the provider or a workflow wrote
  update /* schema */fetches f set last_error = /* schema */erased_text(f.last_error, names, pseudonyms, subjects, false) where f.last_error like any (patterns);
  update /* schema */fetch_budgets f set last_error = /* schema */erased_text(f.last_error, names, pseudonyms, subjects, false) where f.last_error like any (patterns);
  update /* schema */reconciliation_runs r set error = /* schema */erased_text(r.error, names, pseudonyms, subjects, false) where r.error like any (patterns);
end $$;

-- A fact of the `orders` option. Only its free texts can hold personal data. Its ids, accounts and statuses route money,
-- and stay even if one equals the subject, as merchant `7` equals buyer `7`.
create or replace function /* schema */erased_order_fact(fact jsonb, names text[], pseudonyms text[], subjects integer) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  path text;
begin
  foreach path in array array['{reason}', '{refused}', '{standing,reason}'] loop
    if jsonb_typeof(fact #> path::text[]) = 'string' then
      fact := jsonb_set(fact, path::text[], to_jsonb(/* schema */erased_text(fact #>> path::text[], names, pseudonyms, subjects, false)));
    end if;
  end loop;
  return fact;
end $$;
revoke execute on function /* schema */erased_order_fact from public;

-- End of the generated section.

-- Restores the accounts that an erasure has replaced, from each fact's source. Disabling the append-only trigger would
-- block all writes during the scan. Its function is replaced instead, which no other transaction ever sees.
do $$
declare
  guard constant text := pg_get_functiondef('/* schema */refuse_change'::regproc);
begin
  if not exists (select from /* schema */erasures) then return; end if;
  execute regexp_replace(guard, '\mbegin\M', 'begin return null;');
  update /* schema */fulfillment_effects f set data = jsonb_set(f.data, '{account}', to_jsonb(s.provider_account))
  from /* schema */orders o, /* schema */sources s
  where f.effect_type in ('attempt', 'captured') and f.data ->> 'account' like '%erased:%'
    and o.order_id = f.order_id and o.workflow = 'app-orders' and s.source_id::text = f.data ->> 'source';
  update /* schema */fulfillment_effects f set data = jsonb_set(f.data, '{targets}', (
    select jsonb_agg(jsonb_set(t.target, '{account}', to_jsonb(s.provider_account), false) order by t.place)
    from jsonb_array_elements(f.data -> 'targets') with ordinality t(target, place)
    join /* schema */sources s on s.source_id::text = t.target ->> 'source'))
  from /* schema */orders o
  where f.effect_type = 'requestPlan' and f.data ->> 'targets' like '%erased:%'
    and o.order_id = f.order_id and o.workflow = 'app-orders';
  execute guard;
end $$;
