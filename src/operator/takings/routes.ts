/** The routes of the console's page of payments. */
import { z } from 'zod'
import { takingsSummary } from '../../monitoring/payments/counts.ts'
import {
  isAllServed,
  takingsHeadline,
  takingsStanding,
} from '../../monitoring/payments/headline.ts'
import { lineKinds, outcomes } from '../../monitoring/payments/outcomes.ts'
import { maySeeItems } from '../orders/bought.ts'
import { purchaseView, readPurchases } from '../orders/purchases.ts'
import { count, flag, text, time } from '../shared/columns.ts'
import { idText, reasonText, textFilter } from '../shared/inputs.ts'
import { defineList } from '../shared/list.ts'
import { actionRoute, readRoute, type ApiRoute } from '../shared/route.ts'
import { confirmedSale, confirmSales, findSale } from './confirm.ts'
import { deliveredRoutes } from './delivered-routes.ts'
import {
  lineFilters,
  listLines,
  withFailingOrders,
  meanings,
  takingsLine,
  takingsStory,
} from './lines.ts'
import { skippedRoutes } from './skipped.ts'
import { unservedList } from '../unserved/list.ts'

export const takingsRoutes: readonly ApiRoute[] = [
  ...defineList({
    name: 'takings',
    summary: 'List what the providers took, with the outcome of each line.',
    filters: lineFilters,
    item: takingsLine,
    page: (db, request, _, identity) => listLines(db, request, maySeeItems(identity)),
  }),
  ...defineList({
    name: 'takings/purchases',
    summary: "List the same lines with each order's buyer and product.",
    filters: lineFilters,
    item: takingsLine.extend(purchaseView.shape),
    async page(db, request, parts, identity) {
      const { items: lines, next } = await listLines(db, request, maySeeItems(identity))
      const items = await withFailingOrders(db, lines)
      const ids = items.flatMap((line) => line.order_id ?? [])
      const purchaseOf = await readPurchases(db, parts.config.orders, ids, identity)
      return { items: items.map((line) => ({ ...line, ...purchaseOf(line.order_id) })), next }
    },
  }),
  readRoute({
    path: '/takings/summary',
    summary: 'Show the counts of 30 days that the last run of takings stored.',
    shape: {
      query: z.strictObject({ id: textFilter }),
      answer: z.strictObject({
        /** The sale of `id`, if `creates` declined it and its lines have not been read yet. */
        unlisted: z.strictObject({ sale: text, bought: text.nullable() }).nullable(),
        is_on: flag,
        complete: flag,
        all_served: flag,
        /** A line may be unserved, or a count has failed. */
        doubtful: flag,
        headline: text,
        notes: z.array(text),
        read_through: time.nullable(),
        /** Whether `orders.creates` is set, so that a sale can be offered again. */
        may_confirm: flag,
        /** Only those that are not zero. */
        counts: z.array(
          z.strictObject({
            kind: z.enum(lineKinds),
            outcome: z.enum(outcomes),
            means: text,
            lines: count,
          }),
        ),
      }),
    },
    async handle({ db, identity, parts: { config } }, { query: { id } }) {
      const story = id === undefined ? undefined : await takingsStory(db, id, maySeeItems(identity))
      const summary = await takingsSummary(db, config)
      const counts = lineKinds.flatMap((kind) =>
        outcomes.map((outcome) => ({
          kind,
          outcome,
          means: meanings[outcome],
          lines: summary.counts[kind][outcome],
        })),
      )
      return {
        unlisted: story?.lines.length === 0 ? story.declined : null,
        is_on: summary.isOn,
        complete: summary.complete,
        all_served: isAllServed(summary),
        doubtful: takingsStanding(summary)?.doubtful ?? false,
        headline: takingsHeadline(summary),
        notes: summary.notes,
        read_through: summary.readThrough,
        may_confirm: config.orders?.options.creates !== undefined,
        counts: counts.filter(({ lines }) => lines > 0),
      }
    },
  }),
  ...unservedList,
  ...skippedRoutes,
  ...deliveredRoutes,
  actionRoute({
    path: '/takings/confirm',
    summary: 'Offer up to 10 sales to `creates` again, and fulfill those that it accepts.',
    shape: {
      body: z.strictObject({
        sales: z.array(idText).min(1).max(10),
        /** Leaves out the sales for which a handler ran. */
        bulk: flag.optional(),
        reason: reasonText,
      }),
      answer: z.strictObject({ results: z.array(confirmedSale) }),
    },
    async handle({ parts }, { body, by }) {
      const sales = await Promise.all(body.sales.map((id) => findSale(parts, id)))
      const offered = sales.map((each) => ({ ...each, isInBulk: body.bulk }))
      return { results: await confirmSales(parts, offered, by) }
    },
  }),
]
