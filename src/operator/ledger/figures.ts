/** What a shop took and served on each of the last 30 days, by the ledger. The sums equal those of the Sales page. */
import { z } from 'zod'
import type { Database } from '../../postgres/executor.ts'
import { cached } from '../shared/cached.ts'
import { count, digits, queryView, text, type View } from '../shared/columns.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { rangePlans, recentPaymentsSql } from './recent-payments.ts'

const figuresDay = z.strictObject({
  /** The payment date, in UTC. */
  day: text,
  currency: text,
  /** All that the ledger has, including those that it rejected. */
  payments: count,
  /** Those that it applied to an order which was fulfilled. */
  served: count,
  /** The sum of the applied payments, before refunds. */
  sales: digits,
})

const figuresView = z.strictObject({ today: text, days: z.array(figuresDay) })
type Figures = View<typeof figuresView>

/** A day without payments has no row. */
export async function shopFigures(db: Database): Promise<Figures> {
  const today = new Date().toISOString().slice(0, 10)
  const statement = {
    text: `select (paid_at at time zone 'UTC')::date::text as day, currency, count(*) as payments,
        count(*) filter (where is_served) as served, coalesce(sum(amount) filter (where applied), 0)::text as sales
      from (${recentPaymentsSql(db.schema)}) p where paid_at >= $1::timestamptz group by 1, 2 order by 1, 2`,
    values: [new Date(Date.parse(today) - 29 * 86_400_000).toISOString()],
  }
  const days = await db.transaction((tx) => queryView(tx, figuresDay, statement), {
    setup: rangePlans,
  })
  return { today, days }
}

/** The cost grows with the payments, and so does the time that a result is kept: two minutes at 2,000 a day. */
const presentFigures = cached<Figures>(
  ({ days }) => days.reduce((ms, { payments }) => ms + 2 * payments, 0),
  shopFigures,
)

export const figuresRoute: ApiRoute = readRoute({
  path: '/sales/figures',
  summary: 'Count the payments that were taken and served on each of the last 30 days.',
  shape: { answer: figuresView },
  handle: ({ db }) => presentFigures(db),
})
