-- The Sales page reads the refunds of a period without reading every effect.
create index fulfillment_effects_refund_idx on /* schema */fulfillment_effects (recorded_at)
  where amount is not null and (payment_id is not null or effect_type = 'refund');

-- The buyer's email address in the newest events of a subject's orders. It returns no other part of a body and stores
-- nothing, so an address goes when its bodies expire or are erased.
create function /* schema */subject_address(asked text) returns text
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
      body := content::jsonb;
    exception when data_exception or program_limit_exceeded then
      continue;
    end;
    address := coalesce(body #>> '{data,object,customer_details,email}', body #>> '{data,object,customer_email}',
      body #>> '{data,customer,email}', body #>> '{data,attributes,user_email}');
    if address like '%_@_%' then return left(address, 320); end if;
  end loop;
  return null;
end $$;
revoke execute on function /* schema */subject_address from public;
