import type { Database } from '../../base/postgres/executor.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { isBrokenQuery } from '../rules/rows/app-rows.ts'

/** The ids of the rows with this order number. */
export async function numberedOrders(
  db: Database,
  orders: ResolvedOrders | null,
  number: string,
): Promise<string[]> {
  if (orders?.options.columns?.number === undefined) return []
  return orders.rows.numbered(db, number).catch((error: unknown) => {
    // The console's role may have no right on the app's table, which the order's own page reports.
    if (isBrokenQuery(error)) return []
    throw error
  })
}
