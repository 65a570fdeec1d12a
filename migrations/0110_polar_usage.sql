-- Polar bills the usage from before a change of product, so an owner who collected it would charge the buyer twice.
-- Reconciliation reports any units that the order lacks.
update /* schema */findings set state = 'closed', closed_at = now(), closed_because = 'Polar bills this usage with the next renewal'
where kind = 'money_forfeited' and state = 'open' and order_id like 'polar:%' and evidence ->> 'action' = 'change'
  and evidence ? 'lost_usage' and not evidence ? 'lost_proration';

-- The label of a price with tiers or included units could not be read, so its period was never compared. A match closes the finding.
update /* schema */usage_checks c set due_at = /* schema */billing_time()
from /* schema */usage_periods p
where p.period_id = c.period_id and c.due_at is null and not c.is_matched and p.order_id in (
  select order_id from /* schema */findings
  where kind = 'money_forfeited' and state = 'open' and order_id like 'polar:%' and evidence ? 'lost_usage');
