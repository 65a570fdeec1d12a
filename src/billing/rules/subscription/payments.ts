/** The time that a subscriber's recorded sales have paid for, on all sources. */
import type { Executor } from '../../../base/postgres/executor.ts'
import { readOrders } from '../../../engine/ledger/read-orders.ts'
import { viewEffects } from '../../../engine/workflow/fold/fold-context.ts'
import type { Effect } from '../../../engine/workflow/order.ts'
import { planOfName, presentName, type Catalogue } from '../catalogue.ts'
import type { Bill, Line, SubscriptionStatus } from '../facts.ts'
import { mergedSubjectsSql } from '../overview.ts'
import {
  isTrialLine,
  readRecord,
  returnedShareOf,
  standingOfSale,
  type SaleRecord,
} from '../sale/record.ts'
import { memoSql, presentStateSql, type Memo } from './memo.ts'
import { paidTime, periodSlackMs, type Paid } from './paid-time.ts'

/** So many days may be paid at two sources without a problem. */
export const toleratedDays: number = 3

/** The last migration of 0.12.0, in which no refund or dispute ended a subscription's access. */
const lastLenientMigration = 102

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

/** A sale that bills a subscription. If a refund has taken back all or most of only some recurring lines, those are listed as a second sale. */
export interface SubscriptionSale {
  readonly order: string
  readonly openedMs: number
  /** In minor units, including what the customer's balance has paid. */
  readonly total: number
  /** What it added to the customer's balance. Negative if it used some. */
  readonly balance: number
  /** Refunds and lost disputes, in minor units. */
  readonly returned: number
  /** The part of its period's money that went back, from 0 to 1. Of several lines, the least counts. Without a period, that of its total. */
  readonly returnedShare: number
  /** Set if its refunds have returned the unused time: the end of the part that is still paid. See `cutShortAtMs`. */
  readonly cutShortAtMs: number | undefined
  /** What refunds before this time have taken off its price, such as for fewer seats. Zero if they returned the unused time. */
  readonly priceCutBefore: (ms: number) => number
  /** False after a full refund or a lost dispute. With `partialRefund: 'revoke'`, also after a refund of more than half. */
  readonly isKept: boolean
  readonly isDisputed: boolean
  readonly isLost: boolean
  /**
   * Whether it has a refund or dispute that billing may end access for. One from before release 0.13.0 is left to the
   * owner, and so is one that an import brought along, because the buyer may have been promised the time.
   */
  readonly hasOwnReturn: boolean
  /** Whether the owner has settled its `refunded_but_running`, and so accepted the time as a gift. */
  readonly isGift: boolean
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
  /** The plans of its items. */
  readonly plans: readonly string[]
  readonly openedMs: number
  readonly sales: readonly SubscriptionSale[]
}

type SaleRow = Pick<SubscriptionSale, 'order' | 'openedMs' | 'hasOwnReturn' | 'isGift'> & {
  /** When each of its refunds was made, by the reference of its effect. */
  readonly refundTimes: Readonly<Record<string, number>>
}

type Payment = Omit<SubscriptionSale, keyof SaleRow | 'priceCutBefore'>

type Row = Omit<PaidSubscription, 'sales' | 'plans'> & { readonly sales: readonly SaleRow[] }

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
    for (const { refundTimes, ...sale } of row.sales) {
      const earlier = [...sales]
      const effects = viewEffects(orders.get(sale.order)?.effects ?? [], [])
      /** The sale as it stood before this time. */
      const paymentsBefore = (ms: number): Payment[] => {
        const timeOf = ({ type, reference }: Effect): number =>
          type === 'refund' ? (refundTimes[reference] ?? 0) : 0
        const known = effects.filter((effect) => timeOf(effect) < ms)
        const record = readRecord(known)
        const refundedMs = Math.max(...known.map(timeOf))
        return (record ? paymentsOf(catalogue, record, earlier, row.memo) : []).map((payment) => ({
          ...payment,
          cutShortAtMs: cutShortAtMs(payment, refundedMs),
        }))
      }
      const priceCutBefore = (ms: number): number => {
        const kept = paymentsBefore(ms).at(-1)
        return kept?.cutShortAtMs === undefined ? (kept?.returned ?? 0) : 0
      }
      for (const payment of paymentsBefore(Infinity))
        sales.push({ ...sale, ...payment, priceCutBefore })
    }
    const plans = (row.memo?.items ?? []).map(({ product, price = '' }) =>
      planOfName(catalogue, presentName(catalogue, product, [price])),
    )
    bySubject.get(asked)?.push({ ...row, plans, sales })
  }
  return bySubject
}

/** After a key was replaced with another account's, one row of `sources` stands for both accounts. */
function subscriptionsSql(s: string): string {
  const openedMs = (order: string): string =>
    `extract(epoch from ${order}.opened_at)::float8 * 1000`
  // Lemon Squeezy does not say when a refund was made, so the time of its decision stands in.
  const refundTimes = `(select coalesce(json_object_agg(r.effect_reference,
      coalesce((r.data ->> 'createdMs')::float8, extract(epoch from d.decided_at)::float8 * 1000)), '{}')
    from (select * from ${s}fulfillment_effects where order_id = p.order_id and effect_type = 'refund' offset 0) r
    cross join lateral (select decided_at from ${s}ledger_decisions where decision_id = r.decision_id offset 0) d)`
  const hasOwnReturn = `exists (select from ${s}fulfillment_effects r where r.order_id = p.order_id and r.effect_type in ('refund', 'dispute')
    and r.recorded_at >= (select min(applied_at) from ${s}migrations where migration_id > ${lastLenientMigration})
    and not (r.decision_id = f.decision_id and f.data @> '{"imported": true}') offset 0)`
  const isGift = `exists (select from ${s}findings x where x.order_id = p.order_id and x.kind || '' = 'refunded_but_running'
    and x.state = 'dismissed' and x.dismissed_until > now() + interval '5 years' offset 0)`
  return `select k.asked, o.order_id as "order", o.subject, ${presentStateSql(s, 'o.state', 'l.memo')} as state, l.memo,
      concat(o.source_id, ' ', l.memo ->> 'isUnreadable') as source, ${openedMs('o')} as "openedMs",
      (select coalesce(json_agg(json_build_object('order', p.order_id, 'openedMs', ${openedMs('p')}, 'refundTimes', ${refundTimes},
          'hasOwnReturn', ${hasOwnReturn}, 'isGift', ${isGift})
          order by f.data ->> 'paidAt', f.decision_id), '[]')
        from (select * from ${s}orders where subject = any (m.subjects) and workflow like 'billing-%-sale' offset 0) p
        cross join lateral (select * from ${s}fulfillment_effects where order_id = p.order_id and effect_type = 'sale' offset 0) f
        where split_part(p.order_id, ':', 1) || ':subscription:' || (f.data ->> 'subscription') = o.order_id) as sales
    from unnest($1::text[]) k(asked) cross join lateral (select ${mergedSubjectsSql(s, 'k.asked')} as subjects offset 0) m
    cross join lateral (select * from ${s}orders where subject = any (m.subjects) and workflow like 'billing-%-subscription' offset 0) o
    cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
    order by o.opened_at, o.order_id`
}

/** One payment for the lines that refunds have wholly or mostly taken back by name, and one for the others. */
function paymentsOf(
  catalogue: Catalogue,
  record: SaleRecord,
  earlier: readonly SubscriptionSale[],
  memo: Memo | null,
): Omit<Payment, 'cutShortAtMs'>[] {
  const { sale, items, disputes } = record
  const { state, returned, revokedLines } = standingOfSale(catalogue, record)
  // With `partialRefund: 'revoke'`, even a small refund makes a sale or a line count as refunded.
  const isSmall = catalogue.partialRefund === 'revoke' && returned * 2n <= record.total
  const isSaleKept = state !== 'lost' && (state !== 'refunded' || isSmall)
  const isKept = ({ id }: Line): boolean => isSaleKept && (isSmall || !revokedLines.includes(id))
  const all = sale.lines
    .filter((line) => line.recurring && !isTrialLine(sale, line))
    .map((line) => {
      // A sale that was delivered by hand has no items, and its ids leave the catalogue with a former source.
      const { product: recorded } =
        items.find((item) => item.line === line.id) ??
        memo?.items?.find(({ price = '' }) => line.ids.includes(price)) ??
        {}
      const product = presentName(catalogue, recorded ?? `?${line.ids[0]}`, line.ids)
      return { ...line, product, plan: planOfName(catalogue, product) }
    })
  const total = Number(record.total)
  const reason = sale.reason === 'change' ? 'change' : 'period'
  const shareOf = ({ id }: Line): number => returnedShareOf(record, returned, id)
  // A refund that names no line is spread over a fee too, but has paid back time.
  const isGone = (line: Line): boolean =>
    !isKept(line) || (reason === 'period' && line.recurring && shareOf(line) > 0.5)
  const [gone, kept] = [all.filter(isGone), all.filter((line) => !isGone(line))]
  return (gone.length > 0 && kept.length > 0 ? [gone, kept] : [all]).map((part) => {
    const lines = reason === 'change' ? explained(part, earlier) : part
    const period = bought(reason === 'change' ? startingLines(lines, earlier) : lines, total)
    const shares = period?.lines.map(shareOf)
    const returnedForOthers = sale.lines
      .filter((line) => isSaleKept && isGone(line) && part.every(({ id }) => id !== line.id))
      .reduce((sum, line) => sum + (line.total ?? 0) * shareOf(line), 0)
    return {
      total,
      balance: sale.balance ?? 0,
      returned: Math.max(0, Number(returned) - returnedForOthers),
      returnedShare: Math.min(1, ...(shares ?? [Number(returned) / total || 0])),
      isKept: isSaleKept && part.every(isKept),
      isDisputed: [...disputes.values()].some(({ status }) => status === 'open'),
      isLost: state === 'lost',
      period,
      change: period ? undefined : bought(lines, total),
      bill: { id: sale.id, status: 'paid', createdAt: sale.paidAt, reason, lines },
    }
  })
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
  refundedMs: number,
): number | undefined {
  const { change, period = change, returnedShare } = sale
  if (period === undefined || returnedShare === 0) return undefined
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

/** Whether the sale is kept, and at most half of its money has gone back. */
export function isMostlyKept({ isKept, returnedShare }: SubscriptionSale): boolean {
  return isKept && returnedShare <= 0.5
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
