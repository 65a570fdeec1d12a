/** What an order was for: the description of its row, or the items and the buyer of its sale. */
import { z } from 'zod'
import type { Identity } from '../../config/console-options.ts'
import type { ResolvedOrders } from '../../config/orders.ts'
import { formatMoney, money, type Money } from '../../core/money.ts'
import { isBrokenQuery } from '../../orders/rules/rows/app-rows.ts'
import type { Database } from '../../postgres/executor.ts'
import { readOnlySetup } from '../../postgres/keyed-plans.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import { may } from '../shared/access.ts'
import { count, text, type View } from '../shared/columns.ts'

export const saleView = z.strictObject({
  email: text.nullable(),
  items: z.array(z.strictObject({ description: text, quantity: count, total: text })),
})
export type SaleView = View<typeof saleView>

interface StoredSale {
  readonly email: string | null
  readonly items: {
    description: string | null
    price: string | null
    quantity: number
    total: Money
  }[]
}

/**
 * The sales whose payloads are still kept, by order id. Viewers get none, and neither does a read-only database role.
 * The buyer needs the permission for payloads, and is logged as a read of one.
 */
export async function readSales(
  db: Database,
  ids: readonly string[],
  identity: Identity,
  withBuyer: boolean,
): Promise<Map<string, SaleView>> {
  const sales = new Map<string, SaleView>()
  if (!may(identity, 'operate') && !may(identity, 'reveal')) return sales
  const rows = await db
    .query<{ id: string; sale: string }>({
      text: `select id, sale::text from unnest($1::text[]) id, ${db.schema}order_sale(id, $2) sale where sale is not null`,
      values: [ids, withBuyer && may(identity, 'reveal') ? identity.actor : null],
    })
    .catch((error: unknown) => {
      // A standby cannot log the read.
      if (['42501', '25006'].includes(sqlstateOf(error) ?? '')) return []
      throw error
    })
  for (const { id, sale } of rows) {
    const stored = JSON.parse(sale) as StoredSale
    const items = stored.items.map(({ description, price, quantity, total }) => ({
      description: description ?? price ?? 'Item',
      quantity,
      total: formatMoney(money(total.amount, total.currency)),
    }))
    sales.set(id, { email: stored.email, items })
  }
  return sales
}

/** One line about each of these orders, for lists. */
export async function describeOrders(
  db: Database,
  orders: ResolvedOrders | null,
  ids: readonly string[],
  identity: Identity,
  withBuyer = false,
): Promise<Map<string, Record<'product' | 'email', string | null>>> {
  if (orders === null || ids.length === 0) return new Map()
  const sales = await readSales(db, ids, identity, withBuyer)
  const rows =
    orders.options.columns?.description === undefined
      ? undefined
      : await db
          .transaction((tx) => orders.rows.read(tx, ids), { setup: readOnlySetup })
          .catch((error: unknown) => {
            // The console's role may have no right on the app's table, which the order's own page reports.
            if (isBrokenQuery(error)) return undefined
            throw error
          })
  return new Map(
    ids.map((id) => {
      const { email = null, items = [] } = sales.get(id) ?? {}
      const names = items.map(({ description, quantity }) =>
        quantity > 1 ? `${description} × ${quantity}` : description,
      )
      return [id, { product: rows?.get(id)?.description || names.join(' + ') || null, email }]
    }),
  )
}
