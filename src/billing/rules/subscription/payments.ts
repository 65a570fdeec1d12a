/** The time that a subscriber's recorded sales have paid for, on all sources. */
import type { Executor } from '../../../base/postgres/executor.ts'
import { readOrders } from '../../../engine/ledger/read-orders.ts'
import { planOfName, presentName, type Catalogue } from '../catalogue.ts'
import type { Bill, Line, SubscriptionStatus } from '../facts.ts'
import { mergedSubjectsSql } from '../overview.ts'
import {
  isTrialLine,
  recordOf,
  returnedShareOf,
  standingOfSale,
  type SaleRecord,
} from '../sale/record.ts'
import { memoSql, presentStateSql, type Memo } from './memo.ts'
import { paidTime, periodSlackMs, type Paid } from './paid-time.ts'

/** So many days may be paid at two sources without a problem. */
export const toleratedDays: number = 3

/** A recurring line, with its product's present name and plan. */
interface PlanLine extends Line {
  readonly product: string
  readonly plan: string
}

/** The time that a sale has bought. Times are milliseconds. */
export interface BoughtPeriod {
  readonly lines: readonly PlanLine[]
  readonly startMs: number
  readonly endMs: number
  /** Its part of the sale's total, in minor units. */
  readonly amount: number
}

/** A sale that bills a subscription. If a refund has taken back only some of its recurring lines, those are listed as a second sale. */
export interface SubscriptionSale {
  readonly order: string
  readonly openedMs: number
  /** Refunds and lost disputes, in minor units. */
  readonly returned: number
  /** The part of its period's money that went back, from 0 to 1. Of several lines, the least counts. Without a period, that of its total. */
  readonly returnedShare: number
  /** Set if its refunds have returned the unused time: the end of the part that is still paid. See `cutShortAtMs`. */
  readonly cutShortAtMs: number | undefined
  /** False after a full refund or a lost dispute. With `partialRefund: 'revoke'`, also after a refund of more than half. */
  readonly isKept: boolean
  readonly isDisputed: boolean
  /** Undefined for a trial, and for a change within a period. */
  readonly period: BoughtPeriod | undefined
  /** Set for a change within a period: the rest of that period, with the lines that it charges. */
  readonly change: BoughtPeriod | undefined
  readonly bill: Bill<PlanLine>
}

/** A subscription with its sales, oldest first. */
export interface PaidSubscription {
  readonly order: string
  readonly subject: string
  /** Equal for the subscriptions of one account at the provider. */
  readonly source: string
  readonly state: SubscriptionStatus
  readonly memo: Memo | null
  readonly openedMs: number
  readonly sales: readonly SubscriptionSale[]
}

type SaleRow = Pick<SubscriptionSale, 'order' | 'openedMs'> & {
  /** When its latest refund was made. */
  readonly refundedMs: number | null
}

type Row = Omit<PaidSubscription, 'sales'> & { readonly sales: readonly SaleRow[] }

/** Each subject's subscriptions, oldest first. */
export async function readPaidSubscriptions(
  s: string,
  q: Pick<Executor, 'query'>,
  catalogue: Catalogue,
  subjects: readonly string[],
): Promise<Map<string, PaidSubscription[]>> {
  const bySubject = new Map(subjects.map((subject) => [subject, [] as PaidSubscription[]]))
  if (bySubject.size === 0) return bySubject
  const rows = await q.query<Row & { asked: string }>({
    text: subscriptionsSql(s),
    values: [[...bySubject.keys()]],
  })
  const saleIds = rows.flatMap(({ sales }) => sales.map(({ order }) => order))
  const orders = await readOrders(s, q, saleIds)
  for (const { asked, ...row } of rows) {
    const sales: SubscriptionSale[] = []
    for (const { refundedMs, ...sale } of row.sales) {
      const record = recordOf(orders.get(sale.order))
      if (record === undefined) continue
      for (const payment of paymentsOf(catalogue, record, sales))
        sales.push({ ...sale, ...payment, cutShortAtMs: cutShortAtMs(payment, refundedMs) })
    }
    bySubject.get(asked)?.push({ ...row, sales })
  }
  return bySubject
}

/** After a key was replaced with another account's, one row of `sources` stands for both accounts. */
function subscriptionsSql(s: string): string {
  const openedMs = (order: string): string =>
    `extract(epoch from ${order}.opened_at)::float8 * 1000`
  // Lemon Squeezy does not say when a refund was made, so the time of its decision stands in.
  const refundedMs = `(select max(coalesce((r.data ->> 'createdMs')::float8, extract(epoch from d.decided_at)::float8 * 1000))
    from (select * from ${s}fulfillment_effects where order_id = p.order_id and effect_type = 'refund' offset 0) r
    cross join lateral (select decided_at from ${s}ledger_decisions where decision_id = r.decision_id offset 0) d)`
  return `select k.asked, o.order_id as "order", o.subject, ${presentStateSql(s, 'o.state', 'l.memo')} as state, l.memo,
      concat(o.source_id, ' ', l.memo ->> 'isUnreadable') as source, ${openedMs('o')} as "openedMs",
      (select coalesce(json_agg(json_build_object('order', p.order_id, 'openedMs', ${openedMs('p')}, 'refundedMs', ${refundedMs})
          order by f.data ->> 'paidAt', f.decision_id), '[]')
        from (select * from ${s}orders where subject = any (m.subjects) and workflow like 'billing-%-sale' offset 0) p
        cross join lateral (select * from ${s}fulfillment_effects where order_id = p.order_id and effect_type = 'sale' offset 0) f
        where split_part(p.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription') = o.order_id) as sales
    from unnest($1::text[]) k(asked) cross join lateral (select ${mergedSubjectsSql(s, 'k.asked')} as subjects offset 0) m
    cross join lateral (select * from ${s}orders where subject = any (m.subjects) and workflow like 'billing-%-subscription' offset 0) o
    cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
    order by o.opened_at, o.order_id`
}

/** One payment for the lines that refunds have taken back by name, and one for the others. */
function paymentsOf(
  catalogue: Catalogue,
  record: SaleRecord,
  earlier: readonly SubscriptionSale[],
): Omit<SubscriptionSale, 'order' | 'openedMs' | 'cutShortAtMs'>[] {
  const { sale, items, disputes } = record
  const { state, returned, revokedLines } = standingOfSale(catalogue, record)
  // With `partialRefund: 'revoke'`, even a small refund makes a sale or a line count as refunded.
  const isSmall = catalogue.partialRefund === 'revoke' && returned * 2n <= record.total
  const isSaleKept = state !== 'lost' && (state !== 'refunded' || isSmall)
  const isKept = ({ id }: Line): boolean => isSaleKept && (isSmall || !revokedLines.includes(id))
  const all = sale.lines
    .filter((line) => line.recurring && !isTrialLine(sale, line))
    .map((line) => {
      const recorded = items.find((item) => item.line === line.id)?.product
      const product = presentName(catalogue, recorded ?? `?${line.ids[0]}`, line.ids)
      return { ...line, product, plan: planOfName(catalogue, product) }
    })
  const [gone, kept] = [all.filter((line) => !isKept(line)), all.filter(isKept)]
  const goneAmount = totalOf(sale.lines.filter((line) => isSaleKept && !isKept(line)))
  const total = Number(record.total)
  const reason = sale.reason === 'change' ? 'change' : 'period'
  return (gone.length > 0 && kept.length > 0 ? [gone, kept] : [all]).map((part) => {
    const lines = reason === 'change' ? explained(part, earlier) : part
    const period = bought(reason === 'change' ? startingLines(lines, earlier) : lines, total)
    const shares = period?.lines.map(({ id }) => returnedShareOf(record, returned, id))
    return {
      returned: Math.max(0, Number(returned) - (part.every(isKept) ? goneAmount : 0)),
      returnedShare: Math.min(1, ...(shares ?? [Number(returned) / total || 0])),
      isKept: isSaleKept && part.every(isKept),
      isDisputed: [...disputes.values()].some(({ status }) => status === 'open'),
      period,
      change: period ? undefined : bought(lines, total),
      bill: { id: sale.id, status: 'paid', createdAt: sale.paidAt, reason, lines },
    }
  })
}

function totalOf(lines: readonly Line[]): number {
  return lines.reduce((sum, { total = 0 }) => sum + total, 0)
}

/**
 * Lemon Squeezy's invoices have no lines. If the amount does not explain a change, its one line is the whole new plan,
 * without a share. It then replaces the units that end with it, or else starts a period.
 */
function explained(lines: PlanLine[], earlier: readonly SubscriptionSale[]): PlanLine[] {
  const [line, ...others] = lines
  if (!line?.period || line.share !== null || (line.amount ?? 0) <= 0 || others.length > 0)
    return lines
  const sold = keptUnits(earlier.map((each) => ({ ...each, isKept: true })))
  const replaced = sold.filter(
    ({ until }) => Math.abs(Date.parse(until) - endOf(line)) <= periodSlackMs,
  )
  if (replaced[0] === undefined) return sold.length > 0 ? [{ ...line, share: 1 }] : lines
  const period = { start: line.period.start, end: replaced[0].until }
  const credits = replaced.map((each) => ({ ...each, period, share: -1, amount: 0 }))
  return [{ ...line, period }, ...credits]
}

/**
 * Tells a refund of the unused time from a goodwill refund, by what is left of the payment: it pays for the days
 * before the refund, and for at most a twelfth of the period more, because sellers round to whole months.
 * A refund of 5/12 of a year on day 200 cuts it short at day 213. The same refund on day 2 does not.
 */
function cutShortAtMs(
  sale: Pick<SubscriptionSale, 'period' | 'change' | 'returnedShare'>,
  refundedMs: number | null,
): number | undefined {
  const { change, period = change, returnedShare } = sale
  if (period === undefined || refundedMs === null || returnedShare === 0) return undefined
  const lengthMs = period.endMs - period.startMs
  const keptUntilMs = period.endMs - returnedShare * lengthMs
  return keptUntilMs <= refundedMs + lengthMs / 12 ? keptUntilMs : undefined
}

/**
 * A change buys a period only if it starts one, as a new interval does. In the first minutes of an imported period, a
 * proration covers all of it, but also credits it.
 */
function startingLines(lines: PlanLine[], earlier: readonly SubscriptionSale[]): PlanLine[] {
  const knownEnds = [
    ...earlier.map(({ period }) => period?.endMs),
    ...lines.filter(({ share }) => (share ?? 1) < 0).map(endOf),
  ]
  return lines.filter((line) => line.share === 1 && !knownEnds.includes(endOf(line)))
}

function endOf({ period }: Line): number {
  return Date.parse(period?.end ?? '')
}

/** The time that these lines charge for. Of several periods, the last to end counts. */
function bought(all: readonly PlanLine[], total: number): BoughtPeriod | undefined {
  const charged = all.filter((line) => line.quantity > 0 && (line.share ?? 1) > 0 && line.period)
  const endMs = Math.max(...charged.map(endOf))
  const lines = charged.filter((line) => endOf(line) === endMs)
  if (lines.length === 0) return undefined
  const startMs = Math.min(...lines.map(({ period }) => Date.parse(period?.start ?? '')))
  const cost = lines.reduce((sum, line) => sum + (line.total ?? total), 0)
  return { lines, startMs, endMs, amount: Math.min(cost, total) }
}

/** The units that the kept sales among these have paid for, after all changes. */
export function keptUnits(sales: readonly SubscriptionSale[]): Paid<PlanLine>[] {
  // A downgrade after a refund credits money that is gone, as it does after an unpaid bill.
  const bills = sales.map(({ bill, isKept }) =>
    isKept ? bill : { ...bill, status: 'waived' as const },
  )
  return paidTime(bills, ({ product }) => product)
}

/** When the last of these units ends, in milliseconds. 0 if there is none. */
export function paidUntilMs(units: readonly Paid<PlanLine>[]): number {
  return Math.max(0, ...units.map(({ until }) => Date.parse(until)))
}
