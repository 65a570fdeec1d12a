-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- A subscription replaces an older one of its plan at another source, once that has an end, or for as long as the new
-- one has paid for no period. Of quantities that add up, only the larger of the two then counts. The rule is no
-- function, because every role that reads the view would need the right to call it.
--
-- The planner charges every row for the rule, although few need it, and would compile a read of 60 rows with JIT. Taking
-- the first of a million copies divides that estimate, and computes the rule once. `k` keeps it out of the startup cost,
-- which a limit does not divide.
create or replace view /* schema */current_entitlements as
select
  g.subject, g.entitlement,
  case when r.combine is distinct from 'sum' then g.largest
    when cardinality(g.subscriptions) > 1 then (g.total - (select replaced from (select (
      with held as materialized (
        select o.order_id, o.subject, o.opened_at, h.quantity, h.valid_until, o.source_id, d.memo ? 'isUnreadable' as is_unreadable,
          array(select jsonb_array_elements_text(coalesce(d.memo -> 'plans', '[]') || jsonb_path_query_array(d.memo, '$.items[*].product'))) as plans
        from (select order_id, quantity, valid_until from /* schema */entitlements
          where order_id = any (k.subscriptions) and entitlement = g.entitlement and active offset 0) h
        cross join lateral (select order_id, subject, opened_at, source_id from /* schema */orders where order_id = h.order_id offset 0) o
        cross join lateral (select evidence -> 'memo' as memo from /* schema */ledger_decisions
          where order_id = h.order_id and evidence ? 'memo' order by decision_id + 0 desc limit 1) d),
      pairs as materialized (
        select older.order_id as older, newer.order_id as newer from held older join held newer
          on older.opened_at < newer.opened_at and older.plans && newer.plans
            and (older.source_id <> newer.source_id or older.is_unreadable <> newer.is_unreadable)
        where older.valid_until is not null or not exists (
          select from (select order_id from /* schema */orders where subject = newer.subject offset 0) p
          cross join lateral (select amount, data from /* schema */fulfillment_effects
            where order_id = p.order_id and effect_type = 'sale' offset 0) f
          where f.amount > 0 and f.data ->> 'reason' = 'period'
            and split_part(p.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription') = newer.order_id))
      select least(coalesce(sum(quantity) filter (where order_id in (select older from pairs)), 0),
        coalesce(sum(quantity) filter (where order_id in (select newer from pairs)), 0))
      from held) as replaced, generate_series(1, 1000000)
      from (select g.subscriptions offset 0) k) copies limit 1))::bigint
    else g.total::bigint end as quantity,
  g.valid_until
from (
  select e.subject, e.entitlement, max(e.quantity) as largest, sum(e.quantity) as total,
    array_agg(e.order_id) filter (where e.order_id like '%:subscription:%') as subscriptions,
    case when bool_or(e.valid_until is null) then null else max(e.valid_until) end as valid_until
  from (
    select own.subject, own.entitlement, own.quantity, own.valid_until, own.order_id
    from /* schema */entitlements own
    where own.active and (own.valid_until is null or own.valid_until > /* schema */billing_time())
      and not exists (select 1 from /* schema */subject_merges m where m.from_subject = own.subject)
    union all
    select m.into_subject, had.entitlement, had.quantity, had.valid_until, had.order_id
    from /* schema */subject_merges m
    -- by the index for each of the few merged ones, whatever statistics say
    cross join lateral (
      select of_it.entitlement, of_it.quantity, of_it.valid_until, of_it.order_id
      from /* schema */entitlements of_it
      where of_it.subject = m.from_subject and of_it.active and (of_it.valid_until is null or of_it.valid_until > /* schema */billing_time())
      offset 0) had
  ) e
  group by e.subject, e.entitlement
) g
left join /* schema */entitlement_rules r on r.entitlement = g.entitlement;

-- End of the generated section.
