/**
 * Keeps billing from taking a payment of the app's own orders for one of its sales. A checkout that is tagged
 * only on its payment looks like any other, so billing fetches that payment before it decides.
 */
import type { SaleEvents } from '../billing/adapter.ts'
import { fetchPayment } from '../orders/records.ts'
import { namedOrder } from '../orders/routing.ts'
import type { Source } from '../providers/provider.ts'
import type { ResolvedOrders } from './orders.ts'

/** Stored in place of what billing gathered. */
interface Marked {
  readonly ownOrder?: { readonly id: string; readonly of: string }
}

/** The sources as billing uses them. */
export function besideOrders<Configured extends { readonly source: Source }>(
  sources: ReadonlyMap<string, Configured>,
  orders: ResolvedOrders | null,
): ReadonlyMap<string, Configured> {
  const adapted = new Map(sources)
  for (const [name, configured] of sources) {
    const { billing } = configured.source
    if (billing === undefined || orders?.sources.has(name) !== true) continue
    const sales = billing.sales.map((events) => yielding(events, orders))
    adapted.set(name, {
      ...configured,
      source: { ...configured.source, billing: { ...billing, sales } },
    })
  }
  return adapted
}

function yielding(events: SaleEvents, orders: ResolvedOrders): SaleEvents {
  const { gather } = events
  if (gather === undefined) return events
  return {
    ...events,
    async gather(input) {
      const fetched = await gather(input)
      const payments = orders.sources.get(input.source)?.payments
      const { opens, subscription, tag } = events.route(input.event)
      if (payments === undefined || (opens !== undefined && (subscription ?? tag) !== undefined))
        return fetched
      const { sale, payment } = events.facts(input.event, fetched)
      if (sale === undefined || payment === undefined || sale.subscription !== undefined)
        return fetched
      const paid = await fetchPayment(payments, payment.id, input.signal)
      const order = paid && namedOrder(orders, paid, input.source)
      return order
        ? ({ ownOrder: { id: sale.id, of: `${order} in your orders table` } } satisfies Marked)
        : fetched
    },
    facts(event, fetched) {
      const receipt = (fetched as Marked | null | undefined)?.ownOrder
      return receipt === undefined ? events.facts(event, fetched) : { receipt }
    },
  }
}
