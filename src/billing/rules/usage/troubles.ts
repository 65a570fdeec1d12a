/** Usage that was not sent, or not in time. Reconciliation and `doctor` read the same lists. */
import type { Catalogue } from '../catalogue.ts'
import type { Queryable } from '../credits/call.ts'
import { mergedSubjectsSql } from '../overview.ts'
import { meteredIds, planMeters, unopenedSql, unsoldSql } from './unopened.ts'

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

/** Units that counted as free while the subject had a metered subscription that was sold or recorded without its meter. */
export async function unmeteredUsage(
  s: string,
  q: Queryable,
  catalogue: Catalogue,
): Promise<UsageTrouble[]> {
  const ids = meteredIds(catalogue)
  if (ids === undefined) return []
  return q.query<UsageTrouble>({
    text: `select p.period_id::text as period, min(gap.order_id) as "order", p.meter, p.starts_at as "periodStart", sum(r.amount)::float8 as units
      from ${s}usage_periods p join ${s}credit_accounts a using (account_id)
      cross join lateral (select o.order_id, d.since, d.until from ${s}orders o cross join lateral (
          select evidence -> 'memo' as memo, workflow_version as version, coalesce(to_state, from_state) as state, ${s}billing_time(decided_at) as since,
            lead(${s}billing_time(decided_at), 1, 'infinity') over (order by decision_id) as until
          from ${s}ledger_decisions where order_id = o.order_id and (evidence ? 'memo' or to_state = 'ended')) d
        where o.subject = any (${mergedSubjectsSql(s, 'a.subject')}) and o.workflow like 'billing-%-subscription'
          and d.state in ('active', 'past_due') and d.until > p.starts_at
          and (${unsoldSql(s)} or exists (select from (${unopenedSql(s)}) u where u.meter = p.meter and (u.is_sure
            or exists (select from ${s}usage_periods x where x.order_id = o.order_id and x.meter = p.meter)))) offset 0) gap
      cross join lateral (select amount from ${s}usage_records where account_id = p.account_id and meter = p.meter
        and period_id = p.period_id and recorded_at >= gap.since and recorded_at < gap.until offset 0) r
      where p.order_id is null and p.ends_at > ${s}billing_time() - interval '7 days' group by p.period_id order by p.period_id`,
    values: [ids, JSON.stringify(planMeters(catalogue))],
  })
}

/** SQL for how many seconds the oldest usage has been due for a batch. */
export function overdueSql(s: string): string {
  return `coalesce((select greatest(0, extract(epoch from ${s}billing_time() - min(due_at))) from ${s}usage_due), 0)`
}
