import { expect, it, onTestFinished } from 'vitest'
import { createHookledger, handle, type HookledgerOptions } from 'hookledger'
import { partsOf } from '../../src/hookledger.ts'
import { checkOrdersSetup } from '../../src/orders/checks/setup.ts'
import { checkOrders } from '../../src/orders/start/first-start.ts'
import { paid, refund, useOwnShop } from './own-scene.ts'
import { deliver, Provider, rowsQuery, shopConfig, shopOrders } from './own-shop.ts'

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

it('has doctor name the states that are none of the four', async () => {
  const { parts, rows } = await openShop({
    before: `insert into shop.carts (id, status) values (1, 'pending'), (2, 'paid'), (3, 'canceled'), (4, 'external')`,
  })
  const doctor = () => checkOrdersSetup(parts.config, parts.database())
  expect(await doctor()).toEqual([])
  await rows(`insert into shop.carts (id, status) values (5, 'new'), (6, 'new'), (7, null)`)
  expect(await doctor()).toMatchObject([
    { severity: 'problem', message: expect.stringContaining('the state "new" and null, so') },
  ])
})

const archive = `drop table if exists shop.old, shop.parted, shop.priced cascade;
  create table shop.old (like shop.carts including all);
  create view shop.every as select * from shop.carts union all select * from shop.old;
  create table shop.parted (like shop.carts including all) partition by hash (id);
  create table shop.parted_0 partition of shop.parted for values with (modulus 2, remainder 0);
  create table shop.parted_1 partition of shop.parted for values with (modulus 2, remainder 1);
  create view shop.guarded with (security_barrier) as select * from shop.parted;
  create table shop.priced (id integer primary key, fixed numeric(10, 2), loose numeric, binary_ float8, made timestamp)`
const from = (table: string) => rowsQuery.replace('shop.carts', table)
const priced = (total: string) =>
  `select id, ${total} as total, 'eur' as currency, 'open' as state, made from shop.priced`

it.each([
  [{ rows: from('shop.every') }, 'a view with UNION ALL'],
  [{ columns: { number: 'code' } }, 'returns no column "code"'],
  [{ rows: priced('1'), columns: { notBefore: 'made' } }, 'must be a timestamptz'],
  [{ columns: { notbefore: 'made' } as never }, 'did you mean "notBefore"'],
  [{ aliases: 'shop' as never }, 'must be a list'],
])('refuses to start with %j', async (orders, cause) => {
  await expect(openShop({ before: archive, orders })).rejects.toThrow(cause)
})

it.each([
  ['now()', undefined, 'held payment_held'],
  ['now()', { notBefore: false }, 'paid fulfilled'],
  ['now()::timestamp', undefined, 'paid fulfilled'],
  [`now() - interval '2 hours'`, undefined, 'paid fulfilled'],
])('judges an hour-old payment by a created_at of %s with %j', async (time, columns, summary) => {
  const rows = rowsQuery.replace('select id,', `select id, ${time} as created_at,`)
  const shop = await openShop({ orders: { rows, columns } })
  await shop.play({ ...paid(), paidAt: new Date(Date.now() - 3_600_000) })
  expect(await shop.summary()).toBe(summary)
})

it('warns of rows that it may misread or not lock, and of no others', async () => {
  const { parts } = await openShop({
    before: `${archive}; insert into shop.priced values (1, 49, 49.00, 49.5)`,
  })
  const warningsOf = async (rows: string) => {
    const config = { ...shopConfig(new Provider()), orders: { ...shopOrders, rows } }
    const { orders } = partsOf(
      createHookledger({ ...config, database: 'postgres://unused' }),
    ).config
    return (await checkOrders(parts.database(), orders!)).join()
  }
  for (const total of ['fixed', 'loose', 'binary_', 'coalesce(binary_, 0)'])
    expect(await warningsOf(priced(total)), total).toContain('49 cents')
  expect(
    await warningsOf(
      `select e.id, e.total, e.currency, e.status as state from shop.every e join shop.priced using (id)`,
    ),
  ).toContain('locks a joined table')
  for (const rows of [
    ...[priced('fixed * 100'), priced('(binary_ * 100)::bigint')],
    ...[from('shop.parted'), from('shop.guarded'), from('shop.carts join shop.priced using (id)')],
  ])
    expect(await warningsOf(rows), rows).toBe('')
})

type Shop = Awaited<ReturnType<typeof openShop>>

function deploy({ pool, provider }: Shop, options: Partial<HookledgerOptions>) {
  const hookledger = createHookledger({ ...shopConfig(provider), database: pool, ...options })
  onTestFinished(() => hookledger.stop())
  return hookledger
}

it("refuses a new app name unless the old one's payments still count", async () => {
  const shop = await openShop()
  const renamed = { ...shopOrders, app: 'store' }
  await expect(partsOf(deploy(shop, { orders: renamed })).register()).rejects.toThrow(
    "add aliases: ['shop']",
  )
  const store = deploy(shop, { orders: { ...renamed, aliases: ['shop'] } })
  const retagged = { ...paid(), ...refund(), metadata: { hookledger_order: 'other:7' } }
  for (const [payment, summary] of [
    [paid(), 'paid fulfilled'],
    [retagged, 'refunded fulfilled'],
  ] as const) {
    await deliver(store, payment)
    await store.runOnce({ budgetMs: 60_000, checks: false })
    expect(await shop.summary()).toBe(summary)
  }
})

it('lets only orders wait while the query is broken, and reads a new type of the ids', async () => {
  const handled: string[] = []
  const options = {
    handlers: [handle('mail', 'payment', async () => void handled.push('mail'))],
    sources: {
      pay: new Provider().source(),
      mail: { ...new Provider().source(), payments: undefined },
    },
    orders: {
      ...shopOrders,
      rows: from('shop.old'),
      changed: undefined,
      fulfill: async () => void handled.push('order'),
    },
  }
  const shop = await openShop({
    before: `${archive}; insert into shop.old (id) values (1)`,
    ...options,
  })
  await shop.rows('drop view shop.every; alter table shop.old rename total to amount')
  // The start is no longer a recent one, so a new instance checks the query.
  await shop.rows('update workflow_versions set stamp = null')
  await shop.deliver(paid())
  for (const instance of [deploy(shop, options), shop.hookledger]) {
    await shop.deliver(paid(), { source: 'mail' })
    await instance.runOnce({ budgetMs: 60_000, checks: false })
  }
  expect([handled, await shop.rows('select attempts, last_error from inbox_delayed')]).toEqual([
    ['mail', 'mail'],
    [{ attempts: 0, last_error: expect.stringContaining('orders.rows failed') }],
  ])
  await shop.rows(`alter table shop.old rename amount to total; alter table shop.old alter id type text;
    update inbox_delayed set due_at = now()`)
  await expect.poll(() => shop.send().then(() => handled.at(-1))).toBe('order')
})

const uuid = '0b0e6e0c-7a3c-4c1e-9d55-0f6f4f1d2a3b'

it.each([
  ['integer', '7', '007'],
  ['bigint', '9007199254740993', '9007199254740993'],
  ['uuid', uuid, uuid.toUpperCase()],
  ['varchar(30)', `a:"b',{é}\\`, `a:"b',{é}\\`],
  ['numeric', '12', '12'],
  ['char(8)', 'ab', 'ab      '],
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
