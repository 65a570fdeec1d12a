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
import { paidTime, type Paid } from './paid-time.ts'

/** So many days may be paid at two sources without a problem. */
export const toleratedDays: number = 3

/** A recurring line, with its product's present name and plan. */
interface PlanLine extends Line {
  readonly product: string
  readonly plan: string
}

/** The period that a sale has bought. Times are milliseconds. */
export interface BoughtPeriod {
  readonly lines: readonly PlanLine[]
  readonly startMs: number
  readonly endMs: number
  /** Its part of the sale's total, in minor units. */
  readonly amount: number
}

/** A sale that bills a subscription. */
export interface SubscriptionSale {
  readonly order: string
  readonly openedMs: number
  /** Refunds and lost disputes, in minor units. */
  readonly returned: number
  /** The part of its period's money that went back, from 0 to 1. Of several lines, the least counts. Without a period, that of its total. */
  readonly returnedShare: number
  /** Set if its refunds have returned the unused time: the end of the part that is still paid. See `cutShortAtMs`. */
  readonly cutShortAtMs: number | undefined
  readonly isKept: boolean
  readonly isDisputed: boolean
  /** Undefined for a trial, and for a change within a period. */
  readonly period: BoughtPeriod | undefined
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
      const payment = paymentOf(catalogue, record, sales)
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

function paymentOf(
  catalogue: Catalogue,
  record: SaleRecord,
  earlier: readonly SubscriptionSale[],
): Omit<SubscriptionSale, 'order' | 'openedMs' | 'cutShortAtMs'> {
  const { sale, total, items, disputes } = record
  const { state, returned, revokedLines } = standingOfSale(catalogue, record)
  // With `partialRefund: 'revoke'`, even a small refund makes a sale or a line count as refunded.
  const isSmall = catalogue.partialRefund === 'revoke' && returned * 2n <= total
  const isKept = state !== 'lost' && (state !== 'refunded' || isSmall)
  const lines = sale.lines
    .filter((line) => line.recurring && !isTrialLine(sale, line))
    .filter(({ id }) => !isKept || isSmall || !revokedLines.includes(id))
    .map((line) => {
      const recorded = items.find((item) => item.line === line.id)?.product
      const product = presentName(catalogue, recorded ?? `?${line.ids[0]}`, line.ids)
      return { ...line, product, plan: planOfName(catalogue, product) }
    })
  const reason = sale.reason === 'change' ? 'change' : 'period'
  const bill = { id: sale.id, status: 'paid', createdAt: sale.paidAt, reason, lines } as const
  const period = boughtPeriod(bill, Number(total), earlier)
  const shares = period?.lines.map(({ id }) => returnedShareOf(record, returned, id))
  return {
    returned: Number(returned),
    returnedShare: Math.min(1, ...(shares ?? [Number(returned) / Number(total) || 0])),
    isKept,
    isDisputed: [...disputes.values()].some(({ status }) => status === 'open'),
    period,
    bill,
  }
}

/**
 * Tells a refund of the unused time from a goodwill refund, by what is left of the payment: it pays for the days
 * before the refund, and for at most a twelfth of the period more, because sellers round to whole months.
 * A refund of 5/12 of a year on day 200 cuts it short at day 213. The same refund on day 2 does not.
 */
function cutShortAtMs(
  { period, returnedShare }: Pick<SubscriptionSale, 'period' | 'returnedShare'>,
  refundedMs: number | null,
): number | undefined {
  if (period === undefined || refundedMs === null || returnedShare === 0) return undefined
  const lengthMs = period.endMs - period.startMs
  const keptUntilMs = period.endMs - returnedShare * lengthMs
  return keptUntilMs <= refundedMs + lengthMs / 12 ? keptUntilMs : undefined
}

/** A change buys a period only if it starts one, as a new interval does. Of several periods, the last to end counts. */
function boughtPeriod(
  { reason, lines: all }: Bill<PlanLine>,
  total: number,
  earlier: readonly SubscriptionSale[],
): BoughtPeriod | undefined {
  const endOf = ({ period }: Line): number => Date.parse(period?.end ?? '')
  const startsPeriod = (line: Line): boolean =>
    line.share === 1 && earlier.every(({ period }) => period?.endMs !== endOf(line))
  const bought = all
    .filter((line) => line.quantity > 0 && (line.share ?? 1) > 0 && line.period !== undefined)
    .filter((line) => reason !== 'change' || startsPeriod(line))
  const endMs = Math.max(...bought.map(endOf))
  const lines = bought.filter((line) => endOf(line) === endMs)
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
