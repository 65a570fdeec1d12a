-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- `rule` is {source, customer, product, quantity, addOns?, below, maxPerMonth}, and `allowance` is the credit's rule in the free plan.
-- An unchanged rule stays stopped, or an app that sets it on each page load would charge a declined card each time.
-- Release 0.12.0 stored empty add-ons for a purchase that grants exactly `below`, and they equal none.
create or replace function /* schema */set_top_up(asked text, credit_name text, rule jsonb, allowance jsonb, why text, who text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
begin
  insert into /* schema */top_up_rules as r (account_id, credit, source, customer_id, product, quantity, below, max_per_month, add_ons)
  values (account.account_id, credit_name, rule ->> 'source', rule ->> 'customer', rule ->> 'product', (rule ->> 'quantity')::integer,
    (rule ->> 'below')::bigint, (rule ->> 'maxPerMonth')::integer, rule -> 'addOns')
  on conflict (account_id, credit) do update set source = excluded.source, customer_id = excluded.customer_id, product = excluded.product,
    quantity = excluded.quantity, below = excluded.below, max_per_month = excluded.max_per_month, set_at = excluded.set_at, stop_reason = null,
    add_ons = excluded.add_ons, limit_month = case when excluded.max_per_month <= r.max_per_month then r.limit_month end
  where r.stop_reason is null or (r.source, r.customer_id, r.product, r.quantity, r.below, r.max_per_month, nullif(r.add_ons, '{}')) is distinct from
    (excluded.source, excluded.customer_id, excluded.product, excluded.quantity, excluded.below, excluded.max_per_month, nullif(excluded.add_ons, '{}'));
  if not found then return; end if;
  update /* schema */credit_accounts a set has_top_ups = true where a.account_id = account.account_id;
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('top-up set', 'subject:' || account.subject, why, who, rule || jsonb_build_object('credit', credit_name));
  perform /* schema */start_top_up(account, credit_name, /* schema */credit_balance(asked, credit_name)
    + case when allowance is null then 0 else /* schema */due_allowance(asked, credit_name, allowance) end);
end $$;

-- End of the generated section.
