/**
 * Compares usage with the provider: with the meter's summary on a period's second and last days, and
 * then with its invoices. A summary also counts events that came too late, so only invoices prove billing.
 */
import type { BillingUsage, ProviderMeter } from '../../billing/usage/adapter.ts'
import { meterReader } from '../../billing/usage/meter-cache.ts'
import { meterNames } from '../../billing/usage/terms.ts'
import { priority } from '../../core/priority.ts'
import type { Database } from '../../postgres/executor.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import type { CheckDeps } from '../checks/check.ts'
import { discrepancy } from '../findings/discrepancy.ts'
import type { SourceRun } from '../schedule/source-run.ts'

const minute = 60_000
const hour = 60 * minute
const day = 24 * hour
/** Stripe can keep an invoice as a draft for 72 hours. */
const invoiceWaitMs = 4 * day
/** A provider that bills on arrival may leave a period's last batches to the next invoice. Polar collects every 15 minutes. */
const carryOverMs = 30 * minute
const periodsPerRun = 1000

/** A period whose comparison is due. Times are milliseconds on billing's clock. */
interface DuePeriod extends Record<'id' | 'order' | 'meter' | 'customer', string> {
  readonly prices: readonly string[]
  readonly start: number
  readonly end: number
  /** Set if other code may have sent the usage before this time. */
  readonly since: number | null
  readonly now: number
  /** True if no period follows, so that later reports can be billed only in this one. */
  readonly isLast: boolean
}

/** A batch, or the units that are in none yet. */
interface Units {
  readonly amount: number
  readonly reportedAt: number
  readonly sentAt: number | null
}

interface Comparison {
  readonly api: unknown
  readonly usage: BillingUsage
  readonly meter: ProviderMeter
  readonly period: DuePeriod
  readonly batches: readonly Units[]
}

interface Result {
  /** When to compare again. Null after the invoice. */
  readonly dueAt: number | null
  readonly figures?: {
    readonly reported: number
    readonly provider: number
    readonly agree: boolean
  }
}

/** A failure makes the run incomplete, and the period is compared again later. */
export async function compareUsage(deps: CheckDeps, run: SourceRun): Promise<void> {
  const { db, billing } = deps
  const { name, account, source } = run.source
  const { calls, billing: { usage } = {} } = source
  if (!billing || !calls || !usage || meterNames(billing.catalogue, name).length === 0) return
  const meterOf = meterReader(usage)
  for (const [index, period] of (await duePeriods(db, name)).entries()) {
    if (index > 0 && performance.now() >= (run.options.listUntil ?? Infinity)) return
    const batches = await batchesOf(db, period)
    let result: Result = { dueAt: period.now + 6 * hour }
    try {
      const signal = AbortSignal.any([run.signal, AbortSignal.timeout(minute)])
      const api = calls.client(account, signal, priority.background)
      const meter = await meterOf(api, period.prices.at(-1) ?? '', period.meter)
      const compare = period.now >= period.end + hour ? withInvoices : withSummary
      result = await compare({ api, usage, meter, period, batches })
    } catch (error) {
      run.signal.throwIfAborted()
      const { kind, text } = calls.failureOf(error)
      const problem = `comparing usage: ${text}`
      if (!run.steps.problems.includes(problem)) run.steps.problems.push(problem)
      if (kind === 'later') return
    }
    run.count(await record(deps, period, result))
  }
}

const ms = (time: string): string => `(extract(epoch from ${time}) * 1000)::float8`
const iso = (time: number): string => new Date(time).toISOString()
const sum = (all: readonly Units[], counts: (each: Units) => boolean): number =>
  all.reduce((total, each) => total + (counts(each) ? each.amount : 0), 0)

function duePeriods(db: Database, source: string): Promise<DuePeriod[]> {
  const s = db.schema
  return db.query<DuePeriod>({
    text: `select p.period_id::text as id, p.order_id as "order", p.meter, p.customer, p.prices, ${ms('p.starts_at')} as start,
        ${ms('p.ends_at')} as "end", ${ms('c.since')} as since, ${ms(`${s}billing_time()`)} as now,
        not exists (select from ${s}usage_periods o join ${s}usage_checks using (period_id)
          where o.order_id = p.order_id and o.meter = p.meter and o.starts_at > p.starts_at)
        and not exists (select from ${s}usage_items i
          where i.order_id = p.order_id and i.meter = p.meter and i.runs_until > p.ends_at) as "isLast"
      from ${s}usage_checks c join ${s}usage_periods p using (period_id)
      where c.due_at <= ${s}billing_time() and p.source = $1 order by c.due_at limit ${periodsPerRun}`,
    values: [source],
  })
}

/** The neighboring periods are included, because the provider assigns a batch by its time. */
function batchesOf(db: Database, { order, meter, start }: DuePeriod): Promise<Units[]> {
  const s = db.schema
  return db.query<Units>({
    text: `select b.amount::float8, ${ms('b.reported_at')} as "reportedAt", ${ms('b.sent_at')} as "sentAt"
      from ${s}usage_periods p cross join lateral (
        select amount, reported_at, sent_at from ${s}usage_sends where period_id = p.period_id
        union all select p.billable - coalesce(max(to_total), 0), p.last_at, null from ${s}usage_batches where period_id = p.period_id) b
      where p.order_id = $1 and p.meter = $2 and p.ends_at >= $3::timestamptz and b.amount > 0`,
    values: [order, meter, iso(start)],
  })
}

/** Providers count events with a delay, so the last hour is left out. */
async function withSummary({ api, usage, meter, period, batches }: Comparison): Promise<Result> {
  const { now, customer } = period
  const dueAt = now < period.end - day ? period.end - day : period.end + 2 * hour
  const start = Math.ceil((period.since ?? period.start) / minute) * minute
  const end = Math.floor((now - hour) / minute) * minute
  if (end <= start) return { dueAt }
  const provider = await usage.summary(api, meter, { customer, start: iso(start), end: iso(end) })
  const within = batches.filter(({ reportedAt }) => reportedAt >= start && reportedAt < end)
  const reported = sum(within, () => true)
  const settled = sum(within, ({ sentAt }) => sentAt !== null && sentAt < end)
  const agree = provider >= settled && provider <= reported
  return { dueAt, figures: { reported, provider, agree } }
}

/** A change of price can split a period over several invoices, and tiers can split it over several lines. */
async function withInvoices({ api, usage, meter, period, batches }: Comparison): Promise<Result> {
  const { order, start, now, since, isLast } = period
  if (meter.transformsQuantity === true) return { dueAt: null }
  const onArrival = usage.billsOnArrival === true
  // A subscription can end in the second in which it began.
  const end = Math.max(period.end, start + 1000)
  const isWithin = (time: number): boolean => time >= start && (isLast || time < end)
  const subscription = order.replace(/^[^:]+:[^:]+:/, '')
  const lines = (await usage.invoiced(api, { subscription, since: iso(start) }))
    .map((line) => ({
      ...line,
      from: Date.parse(line.period.start),
      to: Date.parse(line.period.end),
    }))
    .filter(
      ({ price, from, to }) => period.prices.includes(price) && isWithin(onArrival ? to : from),
    )
  const isClosed = lines.some(({ to }) => onArrival || to >= end - minute)
  if (!isClosed && now < end + invoiceWaitMs)
    return { dueAt: Math.min(now + Math.max(hour, now - end), end + invoiceWaitMs) }
  if (lines.some(({ quantity }) => quantity === null)) return { dueAt: null }
  const provider = lines.reduce((total, { quantity }) => total + (quantity ?? 0), 0)
  const reported = sum(batches, ({ reportedAt: at, sentAt }) => {
    if (!onArrival) return isWithin(at)
    const isCarriedOver = !isLast && sentAt !== null && sentAt > end - carryOverMs
    return (
      lines.some(({ from, to }) => at >= from && at < to + 1000) || (isWithin(at) && !isCarriedOver)
    )
  })
  const agree = provider === reported || (since !== null && provider > reported)
  return { dueAt: null, figures: { reported, provider, agree } }
}

/** The finding is written first, so that a crash repeats the comparison instead of losing it. */
async function record(
  { db, findings }: CheckDeps,
  { id, order, meter, start }: DuePeriod,
  { dueAt, figures }: Result,
): Promise<{ readonly opened: number; readonly closed: number }> {
  const isInvoice = dueAt === null && figures !== undefined
  const about = `usage:${id}`
  const evidence = figures && {
    ...{ order, meter, period_start: iso(start), reported: String(figures.reported) },
    ...{
      provider: String(figures.provider),
      compared_with: isInvoice ? 'invoice' : 'meter summary',
    },
  }
  const ended = figures?.agree ? ['usage_mismatch', ...(isInvoice ? ['usage_late'] : [])] : []
  const written = await findings.write({
    found:
      evidence && !figures.agree
        ? [discrepancy(finding('usage_mismatch', about, evidence), { orderId: order })]
        : [],
    resolved: ended.map((kind) => ({
      id: findings.id(kind, 'app', about),
      because: 'the provider has the reported usage',
    })),
  })
  await db.query({
    text: `update ${db.schema}usage_checks set due_at = $2::timestamptz, invoiced = $3::bigint, is_matched = $4::boolean
      where period_id = $1::bigint`,
    values: [
      id,
      dueAt && iso(dueAt),
      isInvoice ? figures.provider : null,
      isInvoice && figures.agree,
    ],
  })
  return written
}
