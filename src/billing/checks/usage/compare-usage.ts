/**
 * Compares usage with the provider: with the meter's summary on a period's second and last days, and
 * then with its invoices. A summary also counts events that came too late, so only invoices prove billing.
 */
import { dayMs, hourMs, minuteMs } from '../../../base/core/durations.ts'
import { lastRestoresSql } from '../../calls/last-restores.ts'
import { meterReader } from '../../rules/usage/meter-cache.ts'
import { meterNames } from '../../rules/usage/terms.ts'
import { formatMoney } from '../../../base/core/money.ts'
import { priority } from '../../../base/core/priority.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { finding } from '../../rules/finding-kinds.ts'
import { discrepancy } from '../../../recovery/reconciliation/findings/discrepancy.ts'
import { uncheckedResult } from '../unchecked.ts'
import { sum, type Units } from './billed-units.ts'
import { withInvoices, type Comparison, type DuePeriod, type Result } from './with-invoices.ts'
import type { BillingCheckDeps } from '../../with-billing.ts'
import type { CheckRun } from '../../../recovery/reconciliation/checks/runner.ts'
import type { CheckResult } from '../../../recovery/reconciliation/checks/check.ts'

const periodsPerRun = 1000

const isOver = ({ now, end }: DuePeriod): boolean => now >= end + hourMs

/** A failure makes the run incomplete, and the period is compared again later. */
export async function compareUsage(deps: BillingCheckDeps, check: CheckRun): Promise<void> {
  const { run } = check
  const { db, billing } = deps
  const { name, account, source } = run.source
  const { calls, billing: { usage } = {} } = source
  if (!billing || !calls || !usage || meterNames(billing.catalogue, name).length === 0) return
  const meterOf = meterReader(usage)
  let hasReopened = false
  await check.fetchEach(await duePeriods(db, name), async (period) => {
    const signal = await check.request(minuteMs)
    const batches = await batchesOf(db, period)
    let result: Result = { dueAt: period.now + 6 * hourMs }
    try {
      const api = calls.client(account, signal, priority.background)
      const meter = await meterOf(api, period.prices.at(-1) ?? '', period.meter)
      const compare = isOver(period) ? withInvoices : withSummary
      const comparison = { api, usage, meter, period, batches }
      const own = await compare(comparison)
      const mayBillEarlier = isOver(period) && usage.billsOnArrival === true && hasSurplus(own)
      result = mayBillEarlier ? await withEarlierPeriods(db, comparison) : own
      if (!isOver(period) && hasSurplus(own) && (await awaitsRepeats(db)))
        result = { dueAt: period.now + 6 * hourMs }
      if (mayBillEarlier && !hasSurplus(result) && (await reopenEarlier(db, period)))
        hasReopened = true
      if (period.state === 'ended')
        await check.commit(uncheckedResult(deps, period.order, 'usage', false))
    } catch (error) {
      run.signal.throwIfAborted()
      const { kind, text, errorCode } = calls.failureOf(error)
      if (errorCode === 'refused' && period.state === 'ended') {
        const later = record(deps, period, { dueAt: period.now + 7 * dayMs })
        return { ...later, ...uncheckedResult(deps, period.order, 'usage', true) }
      }
      run.steps.report(`comparing usage: ${text}`, errorCode)
      if (kind === 'later') return 'stop'
    }
    return record(deps, period, result)
  })
  if (hasReopened) await compareUsage(deps, check)
}

const hasSurplus = ({ figures }: Result): boolean =>
  figures !== undefined && figures.provider > figures.reported

/** After a restore, a meter is ahead until the app has repeated the lost reports. It gets three days for that. */
async function awaitsRepeats(db: Database): Promise<boolean> {
  const text = `select from (${lastRestoresSql(db.schema)}) r where noticed_at > now() - interval '3 days'`
  return (await db.query({ text })).length > 0
}

/** If a subscriber leaves a product and returns to it, Polar bills both periods on one line. */
async function withEarlierPeriods(db: Database, comparison: Comparison): Promise<Result> {
  const { period } = comparison
  const batches = await batchesOf(db, { ...period, start: 0 })
  const since = batches.reduce((first, each) => Math.min(first, each.reportedAt), period.start)
  return withInvoices({ ...comparison, batches }, since)
}

/** Makes the earlier periods due whose difference was no longer followed. Returns whether there are any. */
async function reopenEarlier(db: Database, { id }: DuePeriod): Promise<boolean> {
  const s = db.schema
  const reopened = await db.query({
    text: `update ${s}usage_checks c set due_at = ${s}billing_time()
      from ${s}usage_periods own join ${s}usage_periods p using (order_id, meter)
      where own.period_id = $1::bigint and p.starts_at < own.starts_at and c.period_id = p.period_id
        and c.due_at is null and not c.is_matched returning 1`,
    values: [id],
  })
  return reopened.length > 0
}

const ms = (time: string): string => `(extract(epoch from ${time}) * 1000)::float8`
const iso = (time: number): string => new Date(time).toISOString()

function duePeriods(db: Database, source: string): Promise<DuePeriod[]> {
  const s = db.schema
  return db.query<DuePeriod>({
    text: `select p.period_id::text as id, p.order_id as "order", p.meter, p.customer, p.prices, ${ms('p.starts_at')} as start,
        ${ms('p.ends_at')} as "end", ${ms('c.since')} as since, ${ms(`${s}billing_time()`)} as now,
        ${ms(`coalesce((select min(o.starts_at) from ${s}usage_periods o join ${s}usage_checks using (period_id)
          where o.order_id = p.order_id and o.meter = p.meter and o.starts_at > p.starts_at),
          case when i.runs_until > p.ends_at then p.ends_at end)`)} as next,
        (select x.state from ${s}orders x where x.order_id = p.order_id) as state
      from ${s}usage_checks c join ${s}usage_periods p using (period_id)
      left join ${s}usage_items i on i.order_id = p.order_id and i.meter = p.meter
      where c.due_at <= ${s}billing_time() and p.source = $1 order by c.due_at limit ${periodsPerRun}`,
    values: [source],
  })
}

/** The neighboring periods are included, because the provider assigns a batch by its time. */
function batchesOf(db: Database, { order, meter, start }: DuePeriod): Promise<Units[]> {
  const s = db.schema
  return db.query<Units>({
    text: `select b.amount::float8, coalesce(b.deducted, 0)::float8 as deducted, ${ms('b.reported_at')} as "reportedAt", ${ms('b.sent_at')} as "sentAt",
        p.prices, ${ms('p.ends_at')} as "periodEnd"
      from ${s}usage_periods p cross join lateral (
        select amount, reported_at, sent_at,
          amount - (select (receipt ->> 'units')::bigint from ${s}outbox_operations where operation_id = u.operation_id) as deducted
        from ${s}usage_sends u where period_id = p.period_id
        union all select p.billable - coalesce(max(to_total), 0), p.last_at, null, null from ${s}usage_batches where period_id = p.period_id) b
      where p.order_id = $1 and p.meter = $2 and p.ends_at >= $3::timestamptz and b.amount > 0`,
    values: [order, meter, iso(start)],
  })
}

/** Providers count events with a delay, so the last hour is left out. */
async function withSummary({ api, usage, meter, period, batches }: Comparison): Promise<Result> {
  const { now, customer } = period
  const dueAt = now < period.end - dayMs ? period.end - dayMs : period.end + 2 * hourMs
  const start = Math.ceil((period.since ?? period.start) / minuteMs) * minuteMs
  const end = Math.floor((now - hourMs) / minuteMs) * minuteMs
  if (end <= start) return { dueAt }
  const provider = await usage.summary(api, meter, { customer, start: iso(start), end: iso(end) })
  const isWithin = ({ reportedAt }: Units): boolean => reportedAt >= start && reportedAt < end
  const isSettled = (each: Units): boolean => isWithin(each) && (each.sentAt ?? end) < end
  const reported = sum(batches, isWithin)
  // At the provider, deducted units have the time of a lost batch, which may be inside or outside this span.
  const deducted = batches.map((each) => ({ ...each, amount: each.deducted }))
  const least = sum(batches, isSettled) - sum(deducted, isSettled)
  const most = reported + sum(deducted, (each) => !isWithin(each))
  const agree = provider >= least && provider <= most
  return { dueAt, figures: { reported, provider, agree } }
}

function record(
  { db, findings }: BillingCheckDeps,
  period: DuePeriod,
  { dueAt, figures, shortage, unreadable }: Result,
): CheckResult {
  const { id, order, meter, start } = period
  const { unpaid = [], worth, size } = shortage ?? {}
  const isInvoice = isOver(period) && figures !== undefined
  const about = `usage:${id}`
  const billed = unpaid.length > 0 ? 'collected total' : 'invoice'
  const evidence = figures && {
    ...{ order, meter, period_start: iso(start), reported: String(figures.reported) },
    provider: String(figures.provider),
    compared_with: isInvoice ? billed : 'meter summary',
    ...(unpaid.length > 0 && { unpaid_invoices: unpaid.slice(0, 5).join(', ') }),
    ...(worth && { worth: formatMoney(worth) }),
  }
  const severity = size === 'small' ? 'low' : 'high'
  const ended = figures?.agree ? ['usage_mismatch', ...(isInvoice ? ['usage_late'] : [])] : []
  const unknown =
    unreadable !== undefined &&
    finding('unknown_status', about, { order, status: `usage line ${unreadable}`.slice(0, 400) })
  const differs = evidence && !figures.agree && size !== 'negligible'
  const draft = differs && finding('usage_mismatch', about, evidence)
  const changes: CheckResult = {
    found: [
      ...(draft ? [discrepancy({ ...draft, severity }, { orderId: order })] : []),
      // Without its order, because the subscription's next decision would close it.
      ...(unknown ? [discrepancy(unknown, {})] : []),
    ],
    resolved: [
      ...ended.map((kind) => ({
        id: findings.id(kind, 'app', about),
        because: 'the provider has the reported usage',
      })),
      ...(isInvoice
        ? [{ id: findings.id('unknown_status', 'app', about), because: 'the usage line was read' }]
        : []),
    ],
  }
  // A period that was cut short during the comparison stays due. The ends need only match to the millisecond,
  // because a server with `extra_float_digits = 0` rounds the one that was read.
  const update = {
    text: `update ${db.schema}usage_checks c set due_at = $2::timestamptz,
        invoiced = coalesce($3::bigint, invoiced), is_matched = coalesce($4::boolean, is_matched)
      from ${db.schema}usage_periods p
      where c.period_id = $1::bigint and p.period_id = c.period_id and abs(${ms('p.ends_at')} - $5::float8) < 1`,
    values: [
      id,
      dueAt && iso(dueAt),
      isInvoice ? Math.round(figures.provider) : null,
      isInvoice ? figures.agree : null,
      period.end,
    ],
  }
  return { ...changes, save: (tx) => tx.query(update) }
}
