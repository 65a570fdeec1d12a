/** P3 for usage: the totals agree with the records, and the batches cover each billable unit once. */
import type { AuditCheck } from '../../app/audit-check.ts'

/** The checks of the usage tables. */
export const usageChecks: readonly AuditCheck[] = [
  {
    promise: 'P3',
    name: 'usage_total_differs',
    holds: "every period's usage equals its records and its days",
    sql: (s) => `select 'usage:' || period_id as key,
        format('%s: the period has %s units, %s of them billable; its records have %s and %s, and its days %s',
          p.meter, p.total, p.billable, coalesce(r.total, 0), coalesce(r.billable, 0), d.total) as detail
      from ${s}usage_periods p full join (
        select period_id, sum(total) as total, sum(billable) as billable from (
          select period_id, amount as total, case when is_billable then amount else 0 end as billable from ${s}usage_records
          union all select period_id, total, billable from ${s}usage_rollups) e group by period_id) r using (period_id)
      cross join lateral (select coalesce(sum(amount), 0) as total from unnest(p.days) amount) d
      where (p.total, p.billable, p.total) is distinct from (coalesce(r.total, 0), coalesce(r.billable, 0), d.total)`,
  },
  {
    promise: 'P3',
    name: 'usage_batches_differ',
    holds: 'every billable unit is in one batch with an operation, or is due to be sent',
    sql: (s) => `select 'usage:' || p.period_id as key,
        format('%s: %s units are billable, and the batches%s reach %s', p.meter, p.billable,
          case when b.is_broken then ', which have a gap, an overlap or no operation,' end, coalesce(b.sealed, 0)) as detail
      from ${s}usage_periods p left join (
        select period_id, max(to_total) as sealed, bool_or(from_total <> follows or operation is null) as is_broken from (
          select b.*, o.operation_id as operation, lag(to_total, 1, 0::bigint) over (partition by period_id order by from_total) as follows
          from ${s}usage_batches b left join ${s}outbox_operations o using (operation_id)) e group by period_id) b using (period_id)
      where b.is_broken or b.sealed > p.billable
        or (coalesce(b.sealed, 0) < p.billable and not exists (select from ${s}usage_due d where d.period_id = p.period_id))`,
  },
]
