/** The routes of the answer "Already delivered". */
import { z } from 'zod'
import { readEvents } from '../../monitoring/manual-deliveries/sale-events.ts'
import { reportsPayment, saleOfEvent } from '../../monitoring/manual-deliveries/trace.ts'
import { requireEvent } from '../events/event-named.ts'
import { answeredOrders } from '../orders/hand-delivery.ts'
import { flag, text } from '../shared/columns.ts'
import { eventParams, idText, reasonBody, reasonText } from '../shared/inputs.ts'
import { actionRoute, defineRoute, readRoute, type ApiRoute } from '../shared/route.ts'
import {
  answerChoices,
  answerResult,
  deliveredSale,
  deliveryQuestion,
  listDelivered,
} from './answer-views.ts'
import { answerSales } from '../../monitoring/manual-deliveries/answers.ts'
import {
  answerEvent,
  readContext,
  isServedByHandler,
} from '../../monitoring/manual-deliveries/handler-answers.ts'
import { askAbout } from '../../monitoring/manual-deliveries/question.ts'

export const deliveredRoutes: readonly ApiRoute[] = [
  readRoute({
    path: '/takings/delivered',
    summary: 'List the newest 100 sales that were delivered by hand.',
    shape: {
      answer: z.strictObject({
        sales: z.array(deliveredSale.extend({ order_id: text.nullable() })),
      }),
    },
    async handle({ db }) {
      const sales = await listDelivered(db, 100)
      const orders = await answeredOrders(
        db,
        sales.map(({ sale }) => sale),
      )
      return { sales: sales.map((each) => ({ ...each, order_id: orders.get(each.sale) ?? null })) }
    },
  }),
  actionRoute({
    path: '/takings/delivered',
    summary: 'Record that up to 100 sales were delivered by hand, or take that back.',
    shape: {
      body: answerChoices.extend({ sales: z.array(idText).min(1).max(100), reason: reasonText }),
      answer: answerResult,
    },
    handle: ({ parts }, { body, by }) => answerSales(parts, body.sales, body, by),
  }),
  defineRoute({
    method: 'GET',
    path: '/takings/question',
    permission: 'operate',
    summary: 'Show what an answer about a sale must choose, using current data from the provider.',
    shape: { query: z.strictObject({ sale: idText }), answer: deliveryQuestion },
    handle: ({ parts }, { query }) => askAbout(parts, query.sale),
  }),
  defineRoute({
    method: 'GET',
    path: '/events/{source}/{event_id}/sale',
    permission: 'operate',
    summary: 'Get the sale that `orders` or billing would deliver for an unfinished event.',
    shape: { params: eventParams, answer: z.strictObject({ sale: text.nullable() }) },
    async handle({ db, parts }, { params }) {
      const { event_key: key } = await requireEvent(db, params)
      const [event] = await readEvents(readContext(parts), [key])
      if (!event || isServedByHandler(parts, event) || !reportsPayment(event.type))
        return { sale: null }
      return { sale: event.order ?? (event.isShared ? await saleOfEvent(db, event) : null) }
    },
  }),
  actionRoute({
    path: '/events/{source}/{event_id}/delivered',
    summary:
      "Record that the work of an event's failing handler, or of a failing hook such as `refunded` or `changed`, was done by hand. The rest of the event is processed without it.",
    shape: { params: eventParams, body: reasonBody, answer: z.strictObject({ changed: flag }) },
    handle: async ({ db, parts }, { params, by }) => ({
      changed: await answerEvent(parts, (await requireEvent(db, params)).event_key, by),
    }),
  }),
]
