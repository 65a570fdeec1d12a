-- Generated from sql/ by "npm run migration". Edit the definitions there.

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

-- End of the generated section.
