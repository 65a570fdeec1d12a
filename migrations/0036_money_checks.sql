-- When the money checks last asked for a fetch with the bills. They ask at most once a day.
alter table /* schema */looked_at add suspected_at timestamptz;

-- Where each check's rotation through all orders continues, also in a process that lives for one run.
create table /* schema */check_rotations (
  name text collate "C" not null,
  after_order text collate "C" not null,
  constraint check_rotations_pkey primary key (name)
);

-- Earlier releases opened a sale from before the cutover without its refunds and disputes.
-- Reconciliation fetches those once, and deletes the row.
create table /* schema */late_sales (
  order_id text collate "C" not null,
  constraint late_sales_pkey primary key (order_id)
);
insert into /* schema */late_sales
select o.order_id
from (select workflow, min(first_registered_at) as cutover from /* schema */workflow_versions
  where workflow like 'billing-%-sale' group by workflow) w
join /* schema */orders o on o.workflow = w.workflow and o.state in ('paid', 'disputed')
join /* schema */fulfillment_effects f on f.order_id = o.order_id and f.effect_type = 'sale'
where f.amount > 0 and f.data -> 'imported' = 'false'
  and f.data ->> 'paidAt' < to_char(w.cutover at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS') collate "C";
