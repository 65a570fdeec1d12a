-- What reconciliation stores to recover lost webhooks and late changes.

-- Handlers on PayPal and Mollie get the webhooks that are lost from now on. Their owner may have served older losses
-- by hand. A database without a source has never run, and begins at its installation.
insert into /* schema */check_rotations (name, after_order)
select 'handler-recovery', extract(epoch from now())::text where exists (select from /* schema */sources);

-- The orders that may have a pending refund, an open dispute or an open payment. Deep runs fetch these payments,
-- and remove an order once it has none.
create table /* schema */unsettled_orders (
  order_id text collate "C" not null,
  fetched_at timestamptz not null,
  constraint unsettled_orders_pkey primary key (order_id)
);

-- For the skipped sales of migration 84. Here, only new answers wait while it is built.
create index creates_answers_declined_idx on /* schema */creates_answers (answered_at) where not accepted;
