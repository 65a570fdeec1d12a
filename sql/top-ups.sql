-- Purchases with a saved card, and the rules that start them. Every write holds the lock of the credit account.

-- The rules with their state. A purchase counts for its UTC month unless it is known not to have been charged.
-- It stays open until its credits are in the ledger, or an operator has discarded its operation.
create or replace view /* schema */top_ups as
select a.subject, r.credit, r.below, r.product, r.quantity, r.max_per_month, p.bought_this_month,
  case when r.stop_reason is not null then 'stopped' when p.operation_id is not null then 'buying'
    when p.bought_this_month >= r.max_per_month then 'at_limit' else 'on' end as state,
  r.stop_reason, p.operation_id, r.set_at, r.add_ons
from /* schema */top_up_rules r join /* schema */credit_accounts a on a.account_id = r.account_id
cross join lateral (select
  (select count(*)::integer from /* schema */card_purchases c
    where c.account_id = any (a.merged_ids || a.account_id) and c.credit = r.credit and coalesce(c.outcome, 'paid') = 'paid'
      and c.started_at >= date_trunc('month', /* schema */billing_time(statement_timestamp()), 'UTC')) as bought_this_month,
  (select c.operation_id from /* schema */card_purchases c
    where c.account_id = any (a.merged_ids || a.account_id) and c.credit = r.credit and c.is_open
      and not exists (select from /* schema */credit_lots l where l.order_id = c.order_id and l.credit = c.credit offset 0)
      and not exists (select from /* schema */outbox_operations o where o.operation_id = c.operation_id and o.state = 'discarded' offset 0)
    limit 1) as operation_id offset 0) p;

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

-- Records `buy`. It does nothing if the operation exists. `item` is {source, customer, product, quantity, addOns?}.
create or replace function /* schema */record_purchase(operation uuid, asked text, item jsonb, why text, who text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account(asked, true);
begin
  if not /* schema */add_purchase_operation(operation, item ->> 'source', 'buy', item - 'customer') then return; end if;
  insert into /* schema */card_purchases (operation_id, account_id, source, customer_id, product, quantity, add_ons, is_open)
  values (operation, account.account_id, item ->> 'source', item ->> 'customer', item ->> 'product', (item ->> 'quantity')::integer, item -> 'addOns', false);
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('billing buy', 'subject:' || account.subject, why, who, item || jsonb_build_object('operation', operation));
end $$;

-- Stops a rule and queues its hook, once. The monthly limit only queues the hook, once a month.
create or replace function /* schema */stop_top_up(account /* schema */credit_accounts, credit_name text, why text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  this_month constant timestamptz := date_trunc('month', /* schema */billing_time(statement_timestamp()), 'UTC');
  source text;
begin
  update /* schema */top_up_rules r set stop_reason = nullif(why, 'at_limit'), limit_month = case when why = 'at_limit' then this_month else r.limit_month end
  where r.account_id = account.account_id and r.credit = credit_name and r.stop_reason is null
    and (why <> 'at_limit' or r.limit_month is distinct from this_month)
  returning r.source into source;
  if not found then return; end if;
  perform /* schema */add_purchase_operation(gen_random_uuid(), source, 'top-up stopped',
    jsonb_build_object('stopped', jsonb_build_object('account', account.account_id::text, 'credit', credit_name, 'reason', why)));
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  values ('top-up stop', 'subject:' || account.subject, why, 'billing', jsonb_build_object('credit', credit_name));
end $$;

-- Whether any sale of the subject has an open dispute, or a refund since the buyer's consent has left a debt.
-- A merge can bring in either, and a dispute does not always change the balance.
create or replace function /* schema */has_returned_money(account /* schema */credit_accounts, rule /* schema */top_up_rules, balance bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from /* schema */orders o, lateral (
      select distinct on (e.data ->> 'id') e.data ->> 'status' as status from /* schema */fulfillment_effects e
      where e.order_id = o.order_id and e.effect_type = 'dispute' order by e.data ->> 'id', e.data -> 'turn' desc) d
    where o.subject = any (account.subject || array(select m.from_subject from /* schema */subject_merges m where m.into_subject = account.subject))
      and o.workflow like 'billing-%-sale' and d.status = 'open')
  or (balance < 0 and exists (select from /* schema */credit_lots l
    where l.account_id = account.account_id and l.credit = rule.credit and l.live and l.remaining < 0 and l.refunded > 0 and exists (
      select from /* schema */fulfillment_effects e where e.order_id = l.order_id and e.effect_type in ('refund', 'dispute') and e.recorded_at > rule.set_at offset 0))
    and /* schema */credit_balance_after_refunds(account.subject, rule.credit) < 0);
end $$;

-- The balances of the credits that have a running rule, by credit. Null if there is none.
create or replace function /* schema */top_up_balances(account /* schema */credit_accounts) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp as $$
  select jsonb_object_agg(r.credit, /* schema */credit_balance(account.subject, r.credit))
  from /* schema */top_up_rules r where r.account_id = account.account_id and r.stop_reason is null
$$;

-- Stops the rules whose balance has fallen from `before` to below their threshold. Otherwise the buyer would pay the returned money again.
create or replace function /* schema */stop_drained_top_ups(account /* schema */credit_accounts, before jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */stop_top_up(account, r.credit, 'refunded') from /* schema */top_up_rules r
  where r.account_id = account.account_id and /* schema */credit_balance(account.subject, r.credit) < least(r.below, (before ->> r.credit)::bigint);
end $$;

-- Records a purchase if the rule asks for one. The caller holds the account's lock, and `balance` is what it leaves.
create or replace function /* schema */start_top_up(account /* schema */credit_accounts, credit_name text, balance bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  rule /* schema */top_up_rules;
  state text;
  operation uuid;
begin
  select * into rule from /* schema */top_up_rules r
  where r.account_id = account.account_id and r.credit = credit_name and r.stop_reason is null and balance < r.below;
  if not found then return; end if;
  select t.state into state from /* schema */top_ups t where t.subject = account.subject and t.credit = credit_name;
  if state = 'at_limit' then perform /* schema */stop_top_up(account, credit_name, 'at_limit'); end if;
  if state is distinct from 'on' then return; end if;
  if /* schema */has_returned_money(account, rule, balance) then
    perform /* schema */stop_top_up(account, credit_name, 'refunded');
    return;
  end if;
  update /* schema */card_purchases c set is_open = false
  where c.account_id = any (account.merged_ids || account.account_id) and c.credit = credit_name and c.is_open;
  operation := gen_random_uuid();
  perform /* schema */add_purchase_operation(operation, rule.source, 'top-up',
    jsonb_strip_nulls(jsonb_build_object('source', rule.source, 'product', rule.product, 'quantity', rule.quantity, 'addOns', rule.add_ons,
      'credit', credit_name, 'balance', balance)));
  insert into /* schema */card_purchases (operation_id, account_id, credit, source, customer_id, product, quantity, add_ons, is_open)
  values (operation, account.account_id, credit_name, rule.source, rule.customer_id, rule.product, rule.quantity, rule.add_ons, true);
end $$;

-- Records how a purchase ended, once, and what follows for its rule.
create or replace function /* schema */end_purchase(operation uuid, ending text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account((select a.subject
    from /* schema */card_purchases c join /* schema */credit_accounts a on a.account_id = c.account_id where c.operation_id = operation), false);
  credit_name text;
begin
  update /* schema */card_purchases c set outcome = ending, is_open = c.is_open and ending = 'paid'
  where c.operation_id = operation and c.outcome is null returning c.credit into credit_name;
  if ending in ('declined', 'no_payment_method', 'failed') then
    -- The card of a merged subject says nothing about the remaining subject's rule.
    perform /* schema */stop_top_up(account, credit_name, ending) from /* schema */card_purchases c join /* schema */top_up_rules r using (credit, customer_id)
    where c.operation_id = operation and r.account_id = account.account_id;
  elsif ending = 'paid' then
    perform /* schema */stop_top_up(account, credit_name, 'at_limit') from /* schema */top_ups t
    where t.subject = account.subject and t.credit = credit_name and t.bought_this_month >= t.max_per_month;
  end if;
end $$;

-- Runs before a top-up is charged after a restore. `charged` lists the top-ups that the provider has, each as
-- {operation, order, createdAt}. Those that were lost get their rows again, and their operations follow their invoices.
-- The top-up was started without them and without their credits, so it ends, and the rule decides again.
create or replace function /* schema */recover_top_ups(operation uuid, charged jsonb) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  account constant /* schema */credit_accounts := /* schema */lock_credit_account((select a.subject
    from /* schema */card_purchases c join /* schema */credit_accounts a on a.account_id = c.account_id where c.operation_id = operation), false);
  own /* schema */card_purchases;
  rule /* schema */top_up_rules;
  lost record;
  orders text[] := '{}';
  balance bigint;
begin
  select * into own from /* schema */card_purchases c where c.operation_id = operation and c.outcome is null and c.order_id is null;
  if not found then return; end if;
  for lost in select * from jsonb_to_recordset(charged) x(operation uuid, "order" text, "createdAt" timestamptz) loop
    continue when not /* schema */add_purchase_operation(lost.operation, own.source, 'top-up',
      jsonb_build_object('source', own.source, 'product', own.product, 'quantity', own.quantity, 'credit', own.credit));
    insert into /* schema */card_purchases (operation_id, account_id, credit, source, customer_id, product, quantity, add_ons, is_open, order_id, started_at)
    values (lost.operation, own.account_id, own.credit, own.source, own.customer_id, own.product, own.quantity, own.add_ons, false, lost."order", lost."createdAt");
    orders := orders || lost."order";
  end loop;
  select * into rule from /* schema */top_up_rules r where r.account_id = account.account_id and r.credit = own.credit;
  balance := /* schema */credit_balance(account.subject, own.credit);
  if orders = '{}' and balance < rule.below then return; end if;
  perform /* schema */end_purchase(operation, 'superseded');
  update /* schema */card_purchases c set is_open = true where c.order_id = (select max(o) from unnest(orders) o
    where not exists (select from /* schema */credit_lots l where l.order_id = o collate "C" and l.credit = own.credit));
  -- stop_refunded_top_up did not know these orders when their refunds were recovered. A rule that was set in the
  -- three days after that may only repeat a lost consent from before the refund.
  if exists (select from /* schema */fulfillment_effects e where e.order_id = any (orders) and e.recorded_at > rule.set_at - interval '3 days'
    and (e.effect_type = 'refund' or (e.effect_type = 'dispute' and e.data ->> 'status' <> 'won'))) then
    perform /* schema */stop_top_up(account, own.credit, 'refunded');
  end if;
  perform /* schema */start_top_up(account, own.credit, balance);
end $$;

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

-- Removes the rule of a credit, or all rules if `credit_name` is null. The caller holds the account's lock.
create or replace function /* schema */drop_top_ups(account /* schema */credit_accounts, credit_name text, why text, who text) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with removed as (
    delete from /* schema */top_up_rules r where r.account_id = account.account_id and r.credit = coalesce(credit_name, r.credit) returning r.credit)
  insert into /* schema */operator_acts (act, target, reason, actor, details)
  select 'top-up remove', 'subject:' || account.subject, why, who, jsonb_build_object('credit', r.credit) from removed r;
  if not found then return false; end if;
  update /* schema */credit_accounts a set has_top_ups = exists (select from /* schema */top_up_rules r where r.account_id = a.account_id)
  where a.account_id = account.account_id;
  return true;
end $$;

create or replace function /* schema */remove_top_up(asked text, credit_name text, why text, who text) returns boolean
language sql security definer set search_path = pg_catalog, pg_temp as $$
  select /* schema */drop_top_ups(/* schema */lock_credit_account(asked, false), credit_name, why, who)
$$;

-- These three are triggers, so that they also apply to what a process of an older version does.

-- Without this, the credits that a refund or dispute takes back would buy themselves again.
create or replace function /* schema */stop_refunded_top_up() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  buyer record;
begin
  perform /* schema */stop_top_up(/* schema */lock_credit_account(a.subject, false), c.credit, 'refunded')
  from /* schema */card_purchases c join /* schema */credit_accounts a on a.account_id = c.account_id
  where c.order_id = new.order_id and c.credit is not null and (new.effect_type = 'refund' or new.data ->> 'status' <> 'won');
  if new.effect_type = 'dispute' and new.data ->> 'status' = 'open' then
    -- A purchase that is already queued has passed the check for disputes. The lock makes a concurrent one visible.
    select /* schema */lock_credit_account(o.subject, false) as account into buyer from /* schema */orders o
    where o.order_id = new.order_id and o.workflow like 'billing-%-sale' and (/* schema */find_credit_account(o.subject)).has_top_ups;
    if not found then return null; end if;
    perform /* schema */stop_top_up(buyer.account, t.credit, 'refunded') from /* schema */top_ups t where t.subject = (buyer.account).subject and t.state = 'buying';
  end if;
  return null;
end $$;

-- It runs after merge_credit_accounts, which has locked both accounts.
create or replace function /* schema */drop_merged_top_ups() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */drop_top_ups(a, null, 'the subject was merged', 'billing') from /* schema */credit_accounts a
  where a.subject = new.from_subject and a.has_top_ups;
  return null;
end $$;

-- A requested erasure can wait for weeks, and nothing must be bought meanwhile.
create or replace function /* schema */drop_erased_top_ups() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */remove_top_up(a.subject, null, 'an erasure was requested', new.actor) from /* schema */credit_accounts a
  where a.subject = any (/* schema */erasure_subjects(new.subject collate "default", '{}')) and a.has_top_ups;
  return null;
end $$;

-- Called by erase_subject, after erase_step_credits has locked and renamed the accounts.
create or replace function /* schema */erase_step_top_ups(names text[], pseudonyms text[], subjects integer) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform /* schema */drop_top_ups(a, null, 'the subject was erased', 'billing') from /* schema */credit_accounts a
  where a.subject = any (pseudonyms[1:subjects]) and a.has_top_ups;
end $$;
