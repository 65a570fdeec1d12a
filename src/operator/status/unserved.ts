/** The overview's list of who may not be served. */
import { z } from 'zod'
import { allKinds } from '../../monitoring/registry/finding-kinds.ts'
import {
  mostUnserved,
  type UnservedSignals,
  type Waiting,
} from '../../monitoring/health/signals/unserved.ts'
import { unlinkedCustomer } from '../../engine/workflow/kinds/operation.ts'
import { count, text, time, type View } from '../shared/columns.ts'
import { reference } from '../shared/reference.ts'
import { causeWords, orderOf } from '../../monitoring/manual-deliveries/unserved.ts'
import { unservedCause } from '../unserved/sales.ts'

/** A customer who may have paid without being served. */
const unservedItem = z.strictObject({
  about: reference,
  order_id: text.nullable(),
  subject: text.nullable(),
  /** Set for a sale that `GET /unserved` lists. */
  cause: unservedCause.nullable(),
  why: text,
  since: time,
})
type Unserved = View<typeof unservedItem>

export const unservedView = z.strictObject({
  count,
  /** The rows of `GET /unserved`. */
  sale_count: count,
  causes: z.array(z.strictObject({ cause: unservedCause, count })),
  /** Those sales, other orders with findings or unsent operations, and findings that name no order. */
  orders: count,
  /** Events that have waited longer than a minute for a decision. */
  events: count,
  /** The oldest sales, and then the oldest of the others. */
  items: z.array(unservedItem),
})
export type UnservedReport = View<typeof unservedView>

export function unservedOf({ unserved, unservedSales }: UnservedSignals): UnservedReport {
  const { count: saleCount, causes, oldest } = unservedSales
  const [orders, events] = [saleCount + unserved.orderCount, unserved.eventCount]
  const sales = oldest.map(({ cause, event, ...sale }) => {
    const order = orderOf(sale)
    const named = { ...sale, id: order ?? String(event), order_id: order }
    return { ...item(order === null ? 'event' : 'order', named, causeWords[cause]), cause }
  })
  const items = [
    ...unserved.findings.map((each) => {
      const customer = unlinkedCustomer({ waits_for: each.waitsFor })
      const why =
        customer === undefined
          ? (allKinds[each.kind]?.unserved ?? `${each.kind}: the event was rejected`)
          : `customer ${customer} has paid, but is not linked to a user`
      return each.isOrder
        ? item('order', { ...each, id: String(each.order_id) }, why)
        : item('finding', each, why)
    }),
    ...unserved.events.map((each) =>
      item('event', each, `${each.type} arrived, but is not processed yet`),
    ),
    ...unserved.operations.map((each) =>
      item('operation', each, `${each.name} to ${each.destination} was not sent yet`),
    ),
  ]
  const distinct = items.filter(
    ({ order_id: order }, at) =>
      order === null || items.findIndex((each) => each.order_id === order) === at,
  )
  return {
    count: orders + events,
    sale_count: saleCount,
    causes,
    orders,
    events,
    items: [...sales, ...distinct.slice(0, mostUnserved)],
  }
}

function item(
  kind: Unserved['about']['kind'],
  { id, order_id, subject, since }: Waiting,
  why: string,
): Unserved {
  return {
    about: { kind, id },
    order_id,
    subject,
    cause: null,
    why,
    since: new Date(since).toISOString(),
  }
}
