/** Carries a subscription's metered items from its decisions to the tables that `report` reads. */
import type { Projection } from '../../workflow/built-in.ts'
import { productOf, type Catalogue } from '../catalogue.ts'
import { callLocking } from '../credits/call.ts'
import type { Subscription } from '../facts.ts'
import type { BillingSetup } from '../routing.ts'
import { memoSql, recalled, type Memo } from '../subscription/memo.ts'

/** The meters of the catalogue, or of its products on one source. */
export function meterNames({ products }: Catalogue, source?: string): string[] {
  const sold = [...products.values()].filter(({ ids }) => source === undefined || ids.has(source))
  return [...new Set(sold.flatMap(({ meter }) => meter ?? []))]
}

/** The statuses in which a provider goes on invoicing, whatever has become of access. */
const invoiced: readonly unknown[] = ['active', 'past_due', 'unpaid']

/** The part of a memo that `state_usage` reads. Empty unless the source sells a meter. */
export function meteredMemo(
  { catalogue, adapter }: Pick<BillingSetup, 'catalogue' | 'adapter'>,
  source: string,
  seen: { readonly record: unknown; readonly subscription: Subscription },
  before: Memo | null | undefined,
): Pick<Memo, 'metered'> {
  if (adapter.usage === undefined || meterNames(catalogue, source).length === 0) return {}
  const { status, endsAt, endedAt } = seen.subscription
  const { customer, items: all } = adapter.usage.items(seen.record)
  const counted = all.map((item) => ({ ...item, quantity: 0 }))
  const items = recalled(counted, before).flatMap((item) => {
    const meter = productOf(catalogue, source, item)?.meter
    const { price, periodStart: start, periodEnd: end, interval } = item
    const every = interval && `${interval.count} ${interval.unit}`
    return meter === undefined ? [] : { meter, price, start, end, every }
  })
  const standing =
    status === 'trialing' ? 'trial' : invoiced.includes(status) ? 'billable' : 'stopped'
  // The provider applies one event to all prices of its meter, so one item per meter is enough.
  const distinct = [...new Map(items.map((item) => [item.meter, item])).values()]
  return { metered: { source, customer, standing, endsAt, endedAt, items: distinct } }
}

/** Runs for every decision about a subscription, because a renewal records no effect. */
export const usageProjection: Projection = async (sql, changes) => {
  const s = sql.schema
  await callLocking(sql, {
    text: `select ${s}state_usage(o.order_id, o.subject, o.state = 'ended', ${memoSql(s, 'o.order_id')} -> 'metered')
      from (select * from ${s}orders where order_id = any ($1::text[]) and subject is not null order by subject offset 0) o`,
    values: [[...new Set(changes.map(({ order }) => order.id))]],
    repeated: true,
  })
}
