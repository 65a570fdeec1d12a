-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Why a new request may not retry this one, or null. All retries of a request, and their retries, count as one chain.
create or replace function /* schema */retry_flaw(id text, new_kind text, retried text) returns text
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  live text[];
  has_rest boolean;
begin
  -- Callers hold either the app's row or the ledger's order, so two retries meet only here. Unlike a mere lock, an
  -- update also stops a transaction at a higher isolation level, which would not see the other retry.
  update /* schema */order_requests set looks = looks where order_id = id
    and key = (select key from /* schema */order_requests where order_id = id order by sequence limit 1);
  with recursive chain as (
    select key, retries, amount from /* schema */order_requests where order_id = id and key = retried and kind = new_kind
    union select r.key, r.retries, r.amount from chain c
    join /* schema */order_requests r on r.order_id = id and (r.key = c.retries or r.retries = c.key)),
  facts as (select distinct on (effect_type, data ->> 'name') effect_type as type, data ->> 'name' as key, data
    from /* schema */fulfillment_effects where order_id = id and effect_type in ('requestEnd', 'requestPlan')
    order by effect_type, data ->> 'name', length(effect_reference) desc, effect_reference desc),
  tries as (select c.key, e.data ->> 'status' is distinct from 'failed' as is_live,
      coalesce((p.data #>> '{targets,0,amount}')::numeric, c.amount) as amount
    from chain c left join facts e on e.key = c.key and e.type = 'requestEnd'
    left join facts p on p.key = c.key and p.type = 'requestPlan')
  -- A refund can be made up in parts. A worker compares the new retry's amount with the rest, in `leftToRetry`.
  select coalesce(array_agg(key) filter (where is_live), '{}'),
    new_kind = 'refund' and sum(coalesce(amount, 'infinity')) filter (where is_live) < max(amount) filter (where not is_live)
  into live, has_rest from tries having count(*) > 0;
  return case when live is null or retried = any (live) then format('retries names no failed %s request of this order', new_kind)
    when live <> '{}' and has_rest is not true
      then format('the failed request is already made up by %s, which is pending or done', to_json(live[1])) end;
end $$;

-- End of the generated section.
