/** Who bought what, for the rows that would otherwise show only an order's id. */
import { z } from 'zod'
import type { Identity } from '../../config/console-options.ts'
import type { ResolvedOrders } from '../../config/orders.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database } from '../../postgres/executor.ts'
import { ownerSql } from '../ledger/export.ts'
import { planSql, soldSql } from '../ledger/products.ts'
import { text, type View } from '../shared/columns.ts'
import { orderParams } from '../shared/inputs.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { describeOrders } from './bought.ts'
import { notFound } from '../shared/errors.ts'
import { hasRows } from '../shared/row-values.ts'
import { ordersWithFailing } from './failing.ts'

/** Each is null if it is unknown, or if the reader may not see it. `buyer` is an email address or a subject. */
export const purchaseView = z.strictObject({ buyer: text.nullable(), product: text.nullable() })
type Purchase = View<typeof purchaseView>

/** Returns a lookup by order id. */
export async function readPurchases(
  db: Database,
  orders: ResolvedOrders | null,
  ids: readonly string[],
  identity: Identity,
): Promise<(id: string | null) => Purchase> {
  const s = db.schema
  // A sale whose hook fails has no order yet. An order of the app's own workflow is known by that workflow's name.
  const rows = await db.query<Purchase & { id: string; is_own: boolean }>({
    text: `select id, coalesce(t.workflow, $2) = $2 as is_own, ${ownerSql(s, 't.order_id')} as buyer,
        case when t.workflow like 'billing-%-subscription' then ${planSql(s, 't.order_id')}
          when t.workflow like 'billing-%' then ${soldSql(s, 't.order_id')} else nullif(t.workflow, $2) end as product
      from unnest($1::text[]) id left join ${s}orders t on t.order_id = id`,
    values: [[...new Set(ids)], ordersWorkflowName],
  })
  const own = rows.filter((row) => row.is_own).map(({ id }) => id)
  const sales = await describeOrders(db, orders, own, identity, true)
  return (id) => {
    const [row, sale] = [rows.find((each) => each.id === id), sales.get(id ?? '')]
    return { buyer: sale?.email ?? row?.buyer ?? null, product: (sale ?? row)?.product ?? null }
  }
}

export const purchaseRoute: ApiRoute = readRoute({
  path: '/orders/{order_id}/purchase',
  summary: "Get an order's buyer and product, as far as the reader may see them.",
  shape: { params: orderParams, answer: purchaseView },
  handle: async ({ db, parts, identity }, { params: { order_id: id } }) => {
    if (
      !(await hasRows(db, `select from ${await ordersWithFailing(db)} o where order_id = $1`, [id]))
    )
      throw notFound('there is no such order')
    return (await readPurchases(db, parts.config.orders, [id], identity))(id)
  },
})
