/** After a restore, the provider has units whose batches are lost, and the app reports them again. */
import type { BillingUsage, ProviderMeter, UsageBatch } from '../rules/usage/adapter.ts'
import type { Database } from '../../postgres/executor.ts'
import { lastRestoresSql } from './last-restores.ts'

/** Where a batch goes. `name` is the product's `meter`. */
interface Target {
  readonly usage: BillingUsage
  readonly api: unknown
  readonly meter: ProviderMeter
  readonly name: string
}

/**
 * The part of a batch that the provider lacks. Whatever the meter has counted beyond the recorded batches is
 * deducted, so that the totals agree once the lost reports have been repeated, in whichever order or period.
 */
export async function unsentPart(
  db: Database,
  { usage, api, meter, name }: Target,
  batch: UsageBatch,
): Promise<UsageBatch> {
  const [doubt] = await db.query<{ start: Date; end: Date; recorded: number }>({
    text: doubtSql(db.schema),
    values: [batch.id, name, batch.customer],
    repeated: true,
  })
  if (doubt === undefined) return batch
  const [start, end] = [doubt.start.toISOString(), doubt.end.toISOString()]
  const counted = await usage.summary(api, meter, { customer: batch.customer, start, end })
  const known = Math.min(batch.amount, Math.floor(counted - doubt.recorded))
  // A lost batch that began at the same total had this id, so the provider would drop the rest as a repeat.
  return known > 0 ? { ...batch, id: `${batch.id}-${known}`, amount: batch.amount - known } : batch
}

/**
 * Adds deducted units to the open finding of the restore. A repeated report looks like a new one, so only the
 * operator knows whether they are owed, and a finding of their own would be false for all who follow the runbook.
 */
export async function noteDeducted(db: Database, units: number): Promise<void> {
  await db.query({
    text: `update ${db.schema}findings set evidence = evidence || jsonb_build_object('usage_fix', $2::text,
        'usage_units_deducted', (coalesce(evidence ->> 'usage_units_deducted', '0')::numeric + $1::numeric)::text)
      where kind = 'database_went_back' and state = 'open'`,
    values: [
      units,
      'the provider already had that many units, so they were not sent: unless you repeat the lost reports, invoice them as the usage reference says',
    ],
  })
}

/**
 * A batch has the time of its last report, which is usually up to an hour before it is sent. Summaries lag, so
 * the doubt lasts until a batch from an hour after the restore has needed sending. Before a meter was configured,
 * other code may have sent usage; a subscription that was only recovered after the restore had no such time.
 * One that began after the three days for repeats has only new usage, which must not pay for an earlier one's.
 */
function doubtSql(s: string): string {
  return `with restores as (${lastRestoresSql(s)}),
    periods as (
      select p.period_id, p.starts_at, p.order_id = o.order_id as is_own from restores, ${s}outbox_operations o, ${s}usage_periods p
      where o.operation_id = $1::uuid and p.meter = $2 and p.customer = $3 and (p.order_id = o.order_id
        or p.account_id = any (array(select account_id from ${s}usage_periods where order_id = o.order_id)))),
    batches as (
      select b.*, (select coalesce((receipt ->> 'units')::bigint, b.amount) from ${s}outbox_operations where operation_id = b.operation_id) as units
      from periods join ${s}usage_sends b using (period_id)),
    span as (
      select date_trunc('minute', greatest(
          least(r.since - interval '2 hours', (select min(reported_at) from batches where state in ('pending', 'sending', 'uncertain'))),
          (select min(starts_at) from periods where is_own having min(starts_at) > r.noticed_at + interval '3 days'),
          (select max(c.since) from periods join ${s}usage_checks c using (period_id)
            where c.since not between r.noticed_at and ${s}billing_time(r.noticed_at) + interval '1 day'))) as start
      from restores r where exists (select from batches where operation_id = $1::uuid)
        and not exists (select from batches where state = 'sent' and units > 0 and created_at > r.noticed_at + interval '1 hour'))
    select start, date_trunc('minute', ${s}billing_time()) + interval '1 minute' as "end",
      (select coalesce(sum(amount), 0)::float8 from batches where state = 'sent' and reported_at >= start) as recorded
    from span`
}
