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

/** What to send of a batch. */
interface UnsentPart {
  readonly unsent: UsageBatch
  /** Set if units that were reported after the restore are left out. They are owed unless they repeat lost reports. */
  readonly deducted?: { readonly units: number; readonly order: string; readonly restore: string }
}

interface Doubt extends Record<'start' | 'end' | 'noticedAt', Date> {
  readonly order: string
  /** The units of earlier batches that the meter has between `start` and `end`, or that were deducted for those. */
  readonly recorded: number
  /** How many of the batch's first units were already in the backup. */
  readonly kept: number
}

/**
 * The part of a batch that the provider lacks. Whatever the meter has counted beyond the recorded batches is
 * deducted, so that the totals agree once the lost reports have been repeated, in whichever order or period.
 */
export async function unsentPart(
  db: Database,
  { usage, api, meter, name }: Target,
  batch: UsageBatch,
): Promise<UnsentPart> {
  const [doubt] = await db.query<Doubt>({
    text: doubtSql(db.schema),
    values: [batch.id, name, batch.customer],
    repeated: true,
  })
  if (doubt === undefined) return { unsent: batch }
  const [start, end] = [doubt.start.toISOString(), doubt.end.toISOString()]
  const counted = await usage.summary(api, meter, { customer: batch.customer, start, end })
  const known = Math.min(batch.amount, Math.floor(counted - doubt.recorded))
  if (known <= 0) return { unsent: batch }
  const units = known - doubt.kept
  return {
    // A lost batch that began at the same total had this id, so the provider would drop the rest as a repeat.
    unsent: { ...batch, id: `${batch.id}-${known}`, amount: batch.amount - known },
    ...(units > 0 && {
      deducted: { units, order: doubt.order, restore: doubt.noticedAt.toISOString() },
    }),
  }
}

/**
 * A batch has the time of its last report, which is usually up to an hour before it is sent. Summaries lag, so
 * the doubt lasts until a batch from an hour after the restore has needed sending. Before a meter was configured,
 * other code may have sent usage; a subscription that was only recovered after the restore had no such time.
 * One that began after the three days for repeats has only new usage, which must not pay for an earlier one's.
 * The span ends before a batch that is newer than the restore, so that a retry does not deduct its own first attempt.
 */
function doubtSql(s: string): string {
  return `with restores as (${lastRestoresSql(s)}),
    periods as (
      select p.*, p.order_id = o.order_id as is_own from restores, ${s}outbox_operations o, ${s}usage_periods p
      where o.operation_id = $1::uuid and p.meter = $2 and p.customer = $3 and (p.order_id = o.order_id
        or p.account_id = any (array(select account_id from ${s}usage_periods where order_id = o.order_id)))),
    batches as (
      select b.*, order_id, account_id,
        (select coalesce((receipt ->> 'units')::bigint, b.amount) from ${s}outbox_operations where operation_id = b.operation_id) as units
      from periods join ${s}usage_sends b using (period_id)),
    span as (
      select own.*, r.*, date_trunc('minute', greatest(
          least(r.since - interval '2 hours', (select min(reported_at) from batches where state in ('pending', 'sending', 'uncertain'))),
          (select min(starts_at) from periods where is_own having min(starts_at) > r.noticed_at + interval '3 days'),
          (select max(c.since) from periods join ${s}usage_checks c using (period_id)
            where c.since not between r.noticed_at and ${s}billing_time(r.noticed_at) + interval '1 day'))) as start,
        date_trunc('minute', case when date_trunc('minute', own.reported_at) > ${s}billing_time(r.noticed_at)
          then own.reported_at else ${s}billing_time() + interval '1 minute' end) as until
      from restores r, batches own where own.operation_id = $1::uuid
        and not exists (select from batches where state = 'sent' and units > 0 and created_at > r.noticed_at + interval '1 hour'))
    select start, until as "end", noticed_at as "noticedAt", order_id as "order",
      (select coalesce(sum(case when reported_at < until then amount else amount - units end), 0)::float8
        from batches where state = 'sent' and reported_at >= start) as recorded,
      greatest(0, (select sum(amount) from ${s}usage_records where account_id = span.account_id and meter = $2
        and period_id = span.period_id and is_billable and recorded_at <= since) - from_total)::float8 as kept
    from span where start < until`
}
