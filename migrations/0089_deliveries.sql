-- Deliveries by hand, and what a refund was requested for.

-- The sales that a person has delivered. Every decision that could deliver one looks here first. Rows never expire.
create table /* schema */hand_deliveries (
  -- The provider that gave the ids, or `order` for the id of one of the app's orders. A source's name can change.
  scope text collate "C" not null,
  -- Each id of the sale has a row: its checkout, invoice and payments, but not its subscription.
  object_id text collate "C" not null,
  sale text collate "C" not null,
  -- In the row of the sale's own id: its row of `skipped_sales`, which returns if the answer is taken back.
  question jsonb,
  marked_at timestamptz not null default now(),
  constraint hand_deliveries_pkey primary key (scope, object_id, sale)
);
create index hand_deliveries_marked_idx on /* schema */hand_deliveries (marked_at);

-- A handler has processed one of the sale's events. It may have served the buyer, or only watched.
alter table /* schema */skipped_sales add column handler_ran boolean not null default false;
-- Whether such a run counts as serving the group's sales. Null until the owner, or an upgrade, has answered.
-- The answer does not cover the sales after a handler's removal that is later than `answered_at`.
alter table /* schema */skipped_groups add column handler_serves boolean, add column answered_at timestamptz not null default now();

-- Release 0.9.0 marks a sale as delivered by setting its state to `handled`, and may still run on this schema.
create or replace function /* schema */copy_handled_mark() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  own_provider constant text := (select provider from /* schema */sources where source_id = new.source_id);
begin
  if new.state = 'handled' then
    insert into /* schema */hand_deliveries (scope, object_id, sale, question)
    select own_provider, id, new.sale, case when id = new.sale then to_jsonb(new) end
    from unnest(new.objects || new.sale) id where id not like 'sub\_%' order by id
    on conflict (scope, object_id, sale) do nothing;
  else
    delete from /* schema */hand_deliveries where scope = own_provider and sale = new.sale;
  end if;
  return null;
end $$;
revoke all on function /* schema */copy_handled_mark() from public;
create trigger skipped_sales_handled after update of state on /* schema */skipped_sales
  for each row when (new.state = 'handled' or old.state = 'handled') execute function /* schema */copy_handled_mark();
-- This copies the existing marks.
update /* schema */skipped_sales set state = state where state = 'handled';

-- An earlier release does not read `hand_deliveries`, so after a rollback this keeps it from delivering a sale again.
-- Every release takes this error code for the fault of one event, and goes on with the others.
create or replace function /* schema */refuse_second_delivery() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  sale_id constant text := case new.effect_type when 'item' then split_part(new.order_id, ':sale:', 2) else new.order_id end;
begin
  if new.data ?| '{byHand,isSupplement}' or (select max(marked_at) from /* schema */hand_deliveries) is null then return null; end if;
  if exists (select from /* schema */orders o join /* schema */sources n using (source_id)
    join /* schema */hand_deliveries h on h.scope = n.provider and h.object_id = sale_id
    where o.order_id = new.order_id and o.workflow in ('app-orders', 'billing-' || n.provider || '-sale'))
  then
    raise exception 'sale % was delivered by hand: replay this event on Hookledger 0.10.0 or later', sale_id
      using errcode = '23514', constraint = 'fulfillment_effects_by_hand';
  end if;
  return null;
end $$;
revoke all on function /* schema */refuse_second_delivery() from public;
create trigger fulfillment_effects_by_hand after insert on /* schema */fulfillment_effects
  for each row when (new.effect_type in ('fulfillment', 'item')) execute function /* schema */refuse_second_delivery();

-- The row's total when a refund was requested, as `orders.rows` gave it, and `return` or `compensation` if the app said so.
alter table /* schema */order_requests add column row_total text, add column purpose text;
