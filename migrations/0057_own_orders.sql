-- The app's rows that were already paid when `orders` first started, as hashes of their ids. A million rows take 8 MB.
-- Bucket -1 is empty and records that start.
create table /* schema */earlier_paid_rows (
  bucket integer not null,
  hashes bigint[] not null,
  recorded_at timestamptz not null default now(),
  constraint earlier_paid_rows_pkey primary key (bucket)
);

-- The app's orders that are processing, partly paid or held. Reconciliation keeps this list, because an index on the
-- state of all orders would slow down every decision.
create table /* schema */waiting_orders (
  order_id text collate "C" not null,
  fetched_at timestamptz not null,
  constraint waiting_orders_pkey primary key (order_id)
);

-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Detects whether user SQL read the tables that a batch writes, also through a view, function, trigger or foreign key.
-- The first call in a transaction records how often they and their indexes have been scanned. A call with `verify`
-- raises HK001 if that number has changed, or if the server does not count scans. It returns no rows.
create or replace function /* schema */watch_ledger(verify boolean) returns setof boolean
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
declare
  tables constant oid[] := array[
    '/* schema */orders', '/* schema */order_names', '/* schema */ledger_decisions', '/* schema */ledger_payments',
    '/* schema */fulfillment_effects', '/* schema */entitlements', '/* schema */findings',
    case when current_setting('hookledger_watch.outbox', true) is distinct from 'off' then '/* schema */outbox_operations' end,
    '/* schema */inbox_ready', '/* schema */credit_accounts', '/* schema */credit_lots', '/* schema */credit_entries']::regclass[];
  scans constant text := (
    select sum(pg_stat_get_xact_numscans(relation))
    from unnest(tables || array(select indexrelid from pg_index where indrelid = any (tables))) relation
    where current_setting('track_counts')::boolean);
begin
  if not verify then
    perform set_config('hookledger_watch.scans', scans, true);
  elsif (scans = current_setting('hookledger_watch.scans', true)) is not true then
    raise exception 'user SQL read the ledger before it was written' using errcode = 'HK001';
  end if;
end $$;

-- A batch reads all its rows of the app's table before any hook runs. This stops `fulfill` if an earlier hook of the
-- same batch has changed the row since, as when the sale of the last ticket cancels the other carts.
create or replace function /* schema */require_same_row(is_same boolean) returns setof boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if is_same is not true then
    raise exception 'another hook changed the row of the order, so it is decided again' using errcode = '40001';
  end if;
end $$;
revoke execute on function /* schema */require_same_row from public;

-- End of the generated section.
