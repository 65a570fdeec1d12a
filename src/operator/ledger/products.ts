/** SQL for what an order sold. Orders of the app's own workflows have no product. */
import { memoSql } from '../../billing/subscription/memo.ts'

/** A sale's products as one text, such as `pack + pro`. */
export function soldSql(s: string, orderId: string): string {
  return `(select string_agg(distinct i.data ->> 'product', ' + ' order by i.data ->> 'product')
    from ${s}fulfillment_effects i where i.order_id = ${orderId} and i.effect_type = 'item')`
}

/** A subscription's products, in the same form. */
export function planSql(s: string, orderId: string): string {
  return `(select string_agg(distinct item ->> 'product', ' + ' order by item ->> 'product')
    from jsonb_array_elements(${memoSql(s, orderId)} -> 'items') item)`
}

/** The condition for subscriptions that have started and not ended. `o` is a row of `orders`. */
export const isRunningSql = `o.workflow like 'billing-%-subscription' and o.state in ('trialing', 'active', 'past_due', 'paused', 'unpaid')`

/** The provider's payment date of the row `p` of payments. Without one, the time that it was recorded. */
export function paidAtSql(s: string): string {
  return `coalesce((select (e.data ->> 'paidAt')::timestamptz from ${s}fulfillment_effects e
    where e.order_id = p.order_id and e.effect_type = 'sale' and e.data ? 'imported' limit 1), p.recorded_at)`
}
