-- Drops what only releases before 0.12.0 used, so those must not start any more.
-- runs from migration 102 (release 0.12.0)

drop trigger fulfillment_effects_by_hand on /* schema */fulfillment_effects;
drop trigger skipped_sales_handled on /* schema */skipped_sales;
drop function /* schema */refuse_second_delivery;
drop function /* schema */copy_handled_mark;
drop function /* schema */watch_ledger;
drop function /* schema */is_same_database;
drop function /* schema */open_event;
drop function /* schema */claimed_events;
drop function /* schema */delivered_recipients;

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Adds an operation to the purchases of a source. False if the id is taken.
create or replace function /* schema */add_purchase_operation(operation uuid, source text, operation_name text, body jsonb) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  bytes constant bytea := convert_to(body::text, 'UTF8');
  target constant text := 'billing:' || source || ':purchases';
begin
  insert into /* schema */outbox_operations (operation_id, destination, name, request_sha256, request_bytes, promise, window_ms)
  values (operation, target, operation_name, sha256(bytes), length(bytes), 'once',
    coalesce((select d.window_ms from /* schema */outbox_destinations d where d.destination = target), 0))
  on conflict (operation_id) do nothing;
  if not found then return false; end if;
  insert into /* schema */outbox_requests (operation_id, request) values (operation, bytes);
  return true;
end $$;

-- End of the generated section.
