-- Generated from sql/ by "npm run migration". Edit the definitions there.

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

-- End of the generated section.
