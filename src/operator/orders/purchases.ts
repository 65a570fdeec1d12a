/** Who bought what, for the rows that would otherwise show only an order's id. */
import { z } from 'zod'
import type { Identity } from '../../library/config/console-options.ts'
import type { ResolvedOrders } from '../../library/config/orders.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { presentSubject } from '../../base/postgres/present-subject.ts'
import { formatMoney } from '../../base/core/money.ts'
import { addressesOf } from '../customers/addresses.ts'
import { ownerSql } from '../ledger/export.ts'
import { paidAtSql, planSql, soldSql } from '../ledger/products.ts'
import { text, type View } from '../shared/columns.ts'
import { flagFilter, orderParams } from '../shared/inputs.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { describeOrders } from './bought.ts'
import { notFound } from '../shared/errors.ts'
import { hasRows } from '../shared/row-values.ts'
import { ordersWithFailing } from './failing.ts'

/** Each is null if it is unknown, or if the reader may not see it. `buyer` is an email address or a subject. */
export const purchaseView = z.strictObject({
  buyer: text.nullable(),
  /** The buyer's email address, also if `buyer` is a subject. */
  address: text.nullable(),
  product: text.nullable(),
  /** Both with the amount paid and the UTC date, such as `ada@example.com · Mug × 2 · 18.00 USD · 2027-01-03`. */
  line: text.nullable(),
})
type Purchase = View<typeof purchaseView>

interface Stored extends Record<'owner' | 'product' | 'day', string | null> {
  readonly id: string
  readonly is_own: boolean
  /** Also those that were rejected, because the buyer has paid them. */
  readonly paid: readonly Record<'amount' | 'currency', string>[] | null
}

/** Returns a lookup by order id. */
export async function readPurchases(
  db: Database,
  orders: ResolvedOrders | null,
  ids: readonly string[],
  identity: Identity,
): Promise<(id: string | null) => Purchase> {
  const s = db.schema
  // A sale whose hook fails has no order yet. An order of the app's own workflow is known by that workflow's name.
  const rows = await db.query<Stored>({
    text: `select id, coalesce(t.workflow, $2) = $2 as is_own,
        coalesce(${ownerSql(s, 't.order_id')}, (select ${presentSubject(s, 'x.subject')} from ${s}event_failures x
          where x.order_id = id and x.subject is not null order by x.event_key limit 1)) as owner,
        coalesce(case when t.workflow like 'billing-%-subscription' then ${planSql(s, 't.order_id')}
          when t.workflow like 'billing-%' then ${soldSql(s, 't.order_id')} else nullif(t.workflow, $2) end,
          (select min(product) from ${s}event_failures where order_id = id)) as product,
        coalesce((select json_agg(json_build_object('amount', p.amount::text, 'currency', p.currency) order by p.recorded_at)
          from ${s}ledger_payments p where p.order_id = t.order_id and p.amount is not null), f.paid) as paid,
        to_char(coalesce((select min(${paidAtSql(s)}) from ${s}ledger_payments p where p.order_id = t.order_id), t.opened_at, f.received_at)
          at time zone 'UTC', 'YYYY-MM-DD') as day
      from unnest($1::text[]) id left join lateral (select * from ${s}orders where order_id = id offset 0) t on true
      left join lateral (select (select received_at from ${s}inbox_events e where e.event_key = x.event_key),
          case when amount is not null then json_build_array(json_build_object('amount', amount::text, 'currency', currency)) end as paid
        from (select event_key, amount, currency from ${s}inbox_dead where order_id = id
          union all select event_key, amount, currency from ${s}inbox_delayed where order_id = id) x
        order by amount is null, event_key limit 1) f on true`,
    values: [[...new Set(ids)], ordersWorkflowName],
  })
  const own = rows.filter((row) => row.is_own).map(({ id }) => id)
  const sales = await describeOrders(db, orders, own, identity, true)
  const owners = [...new Set(rows.flatMap(({ owner }) => owner ?? []))]
  const addresses = await addressesOf({ db, identity }, owners)
  return (id) => {
    const [row, sale] = [rows.find((each) => each.id === id), sales.get(id ?? '')]
    const owner = row?.owner ?? null
    const buyer = sale?.email ?? owner
    const address = sale?.email ?? addresses[owners.indexOf(owner ?? '')] ?? null
    const product = sale?.product ?? row?.product ?? null
    const paid = row?.paid?.map((each) => formatMoney({ ...each, amount: BigInt(each.amount) }))
    const parts = [
      address ?? buyer?.replace(/^erased:.*/s, 'Erased buyer'),
      // A row of the app's table may have neither a buyer nor a description.
      product ?? (buyer === null && row?.day && `Order ${id}`),
      paid?.join(' + '),
      row?.day,
    ]
    return { buyer, address, product, line: parts.filter(Boolean).join(' · ') || null }
  }
}

export const purchaseRoute: ApiRoute = readRoute({
  path: '/orders/{order_id}/purchase',
  summary: "Get an order's buyer and product, as far as the reader may see them.",
  shape: {
    params: orderParams,
    /** False answers nulls for an unknown order, instead of an error. Default: true. */
    query: z.strictObject({ required: flagFilter }),
    answer: purchaseView,
  },
  handle: async ({ db, parts, identity }, { params: { order_id: id }, query }) => {
    if (
      query.required !== false &&
      !(await hasRows(db, `select from ${await ordersWithFailing(db)} o where order_id = $1`, [id]))
    )
      throw notFound('there is no such order')
    return (await readPurchases(db, parts.config.orders, [id], identity))(id)
  },
})
