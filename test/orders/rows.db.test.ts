import { expect, it } from 'vitest'
import { paid, useOwnShop } from './own-scene.ts'
import { rowsQuery } from './own-shop.ts'

const openShop = useOwnShop()
const rest = `total, currency, status as state from shop.carts`

it.each([
  ['select id, total from shop.carts', 'returns no column "currency" and no "state"'],
  ['select id from orders', 'write public.orders'],
  ['select * from nowhere', 'is not a valid query: relation "nowhere" does not exist'],
  [
    `select distinct id, ${rest}`,
    'cannot be locked: FOR NO KEY UPDATE is not allowed with DISTINCT',
  ],
  [`select id, ${rest} group by id`, 'GROUP BY'],
  [`${rowsQuery} union all ${rowsQuery}`, 'UNION'],
  [`with c as (${rowsQuery}) select * from c`, 'locks no rows through WITH'],
  [
    `with c as (${rowsQuery}) select c.* from c join shop.calls using (id)`,
    'locks no rows through WITH',
  ],
  [`select id, 3 as installments, ${rest}`, 'must be type boolean'],
  [`select id, ${rest} where id = $1`, 'is not a valid query'],
])('refuses to start with %s', async (rows, cause) => {
  await expect(openShop({ orders: { rows } })).rejects.toMatchObject({
    code: 'HKL_CONFIG_INVALID',
    message: expect.stringContaining(cause),
  })
})

it('warns of an id without an index, and accepts a view', async () => {
  const cast = await openShop({ orders: { rows: `select id::text, ${rest};` } })
  expect(cast.warnings.join()).toContain('no index on its id')
  const view = await openShop({
    before: `create view shop.seen as ${rowsQuery}`,
    orders: { rows: 'select * from shop.seen -- all' },
  })
  expect(view.warnings.join()).not.toContain('orders')
})

const uuid = '0b0e6e0c-7a3c-4c1e-9d55-0f6f4f1d2a3b'

it.each([
  ['integer', '7', '007'],
  ['bigint', '9007199254740993', '9007199254740993'],
  ['uuid', uuid, uuid.toUpperCase()],
  ['varchar(30)', `a:"b',{é}\\`, `a:"b',{é}\\`],
  ['numeric', '12', '12'],
])(
  'fulfills a quoted table with %s ids, beside ids that it cannot have',
  async (type, id, tagged) => {
    const shop = await openShop({
      before: `drop table if exists shop."Order";
      create table shop."Order" ("orderId" ${type} primary key, "totalCents" integer default 4900, "isPaid" boolean)`,
      limits: { deferralMs: 1, partitionsAheadDays: 3 },
      orders: {
        rows: `select "orderId" as id, "totalCents" as total, 'Eur' as currency, case when "isPaid" then 'paid' else 'open' end as state from shop."Order"`,
        fulfill: ({ db, order }) =>
          db.query('update shop."Order" set "isPaid" = true where "orderId" = $1', [order.id]),
        changed: undefined,
      },
    })
    await shop.rows('insert into shop."Order" values ($1)', [id])
    await shop.deliver(paid(4900, 'p2', `1' or '1'='1`))
    await shop.deliver(paid(4900, 'p3', '9'.repeat(19)))
    await shop.play(paid(4900, 'p1', tagged))
    await shop.reconcile()
    expect(shop.warnings.join()).not.toContain('orders')
    expect(await shop.column(`select order_id from orders where state = 'paid'`)).toEqual([id])
    expect(await shop.column('select kind from findings')).toEqual([
      'payment_without_order',
      'payment_without_order',
    ])
  },
)
