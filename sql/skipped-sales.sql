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
