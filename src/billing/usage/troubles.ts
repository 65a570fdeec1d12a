/** Usage that was not sent, or not in time. Reconciliation and `doctor` read the same lists. */
import type { Queryable } from '../credits/call.ts'

/** Units of one period. */
export interface UsageTrouble {
  readonly period: string
  readonly order: string
  readonly meter: string
  readonly periodStart: Date
  readonly units: number
}

const columns =
  'p.period_id::text as period, p.order_id as "order", p.meter, p.starts_at as "periodStart"'

/**
 * Units that had not reached the provider an hour after their period, when Stripe finalizes an invoice
 * by default. A period whose invoice turned out to be right is left out.
 */
export function lateUsage(s: string, q: Queryable): Promise<UsageTrouble[]> {
  return q.query<UsageTrouble>({
    text: `select ${columns}, (p.billable - t.in_time)::float8 as units
      from (select * from ${s}usage_periods p where p.order_id is not null and p.billable > 0
        and p.ends_at between ${s}billing_time() - interval '35 days' and ${s}billing_time() - interval '1 hour'
        and not exists (select from ${s}usage_checks c where c.period_id = p.period_id and c.is_matched) offset 0) p
      cross join lateral (select coalesce(sum(b.amount), 0) as in_time from ${s}usage_sends b
        where b.period_id = p.period_id and b.sent_at <= p.ends_at + interval '1 hour') t
      where p.billable > t.in_time order by p.period_id`,
  })
}

/** Units that are never sent, because no single subscription and customer could be charged for them. */
export function withheldUsage(s: string, q: Queryable): Promise<UsageTrouble[]> {
  return q.query<UsageTrouble>({
    text: `select ${columns}, p.withheld::float8 as units from ${s}usage_periods p
      where p.withheld > 0 and p.ends_at > ${s}billing_time() - interval '35 days' order by p.period_id`,
  })
}

/** SQL for how many seconds the oldest usage has been due for a batch. */
export function overdueSql(s: string): string {
  return `coalesce((select greatest(0, extract(epoch from ${s}billing_time() - min(due_at))) from ${s}usage_due), 0)`
}
