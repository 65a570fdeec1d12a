-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- The newest sales with this invoice number. It reads every summary, so a search calls it last. An index would cost
-- each sale a write, and its build would block the table. The summaries of the newest events may be missing or lack
-- their number, so up to `unindexed` of their payloads are read too.
create or replace function /* schema */events_invoiced(wanted text, unindexed integer) returns setof bigint
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
  select event_key from /* schema */sale_items where upper(summary ->> 'invoice_number') = upper(wanted)
  union
  select event_key from (
    select event_key from /* schema */inbox_events
    where event_key > coalesce((select event_key from /* schema */customer_index_progress), 0) and /* schema */carries_sale(event_type)
    order by 1 desc limit unindexed) e
  where upper(/* schema */event_sale(event_key) #>> '{raw,invoice,number}') = upper(wanted)
  order by 1 desc limit 100
$$;
revoke execute on function /* schema */events_invoiced from public;

-- End of the generated section.
