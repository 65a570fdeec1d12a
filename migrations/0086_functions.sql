-- The functions and views that change with migrations 81 to 85.
-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Whether an event with the id OBJECT:STATE shows the object, or a part of it, in this status. It returns nothing of
-- the body, which a worker may not read. A body that is gone counts if it arrived after the change, so that retention
-- and erasure run no handler again.
create or replace function /* schema */is_change_stored(source integer, object text, part text, status text, changed_at timestamptz)
returns boolean
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
  select exists (
    select from /* schema */inbox_events e
    where e.source_id = source and e.event_id > (object || ':') collate "C" and e.event_id < (object || ';') collate "C"
      and coalesce((
        -- jsonb refuses some Unicode escapes, and no id or status has one.
        select jsonb_path_exists(replace(convert_from(p.body, 'UTF8'), E'\\u', E'\\n')::jsonb,
          '$.** ? (@.id == $part && ($status == null || @.status == $status))',
          jsonb_build_object('part', part, 'status', status))
        from /* schema */payloads p where p.event_key = e.event_key limit 1), e.received_at >= changed_at))
$$;
revoke execute on function /* schema */is_change_stored from public;

-- The summary of an order's sale, or null if it has none. `event_sale` opens every partition, so the type is checked first.
create or replace function /* schema */order_items(asked text) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
  select summary from (
    select d.event_key, coalesce((select k.summary from /* schema */sale_items k where k.event_key = d.event_key),
      (select /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
        where e.event_key = d.event_key and e.event_type = 'hookledger.sale')) as summary
    from /* schema */ledger_decisions d where d.order_id = asked offset 0) s
  where summary is not null order by event_key limit 1
$$;

-- `order_items` for every order that was opened since then, read as ranges.
create or replace function /* schema */order_items_since(since timestamptz) returns table (order_id text, summary jsonb)
language sql stable security definer set search_path = pg_catalog, pg_temp set enable_nestloop = off set jit = off as $$
  with decided as materialized (
    select d.order_id, d.event_key from /* schema */ledger_decisions d where d.decided_at >= since and d.workflow = 'app-orders'),
  sales as materialized (
    select k.event_key, k.summary from /* schema */sale_items k where k.event_key >= (select min(event_key) from decided)
    union all
    select e.event_key, /* schema */sale_summary(/* schema */event_sale(e.event_key)) from /* schema */inbox_events e
    where e.event_key between coalesce((select event_key from /* schema */customer_index_progress), 0) and (select max(event_key) from decided)
      and e.event_type = 'hookledger.sale' and not exists (select from /* schema */sale_items k where k.event_key = e.event_key offset 0))
  select distinct on (d.order_id) d.order_id, s.summary from decided d join sales s using (event_key)
  where s.summary is not null order by d.order_id, d.event_key
$$;
revoke execute on function /* schema */order_items_since from public;

-- The planner prices a verdict so highly that JIT would compile for seconds, even for two lines. A function with
-- `set jit = off` would need a grant for every reader. So the verdict follows a branch that promises many rows and
-- never runs: under `limit 1`, only a tiny share of the cost then counts.
create or replace view /* schema */takings as
select a.source, a.account, l.kind, l.id, v.payment, v.sale, v.order_id, l.amount, l.currency, l.occurred_at, v.outcome, v.finding_id
from /* schema */takings_lines l
join /* schema */takings_accounts a on a.source_id = l.source_id
cross join lateral (
  select null as payment, null as sale, null as order_id, null as outcome, null as finding_id
  from generate_series(1, 1000000000) where (select false)
  union all (
    select x.payment, x.sale, x.order_id, coalesce(x.verdict, case when x.is_young then 'waiting' else 'unexplained' end), x.finding_id
    from /* schema */takings_verdicts x where x.source_id = l.source_id and x.id = l.id offset 0)
  limit 1) v;

-- End of the generated section.
