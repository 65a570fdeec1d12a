// @module-tag slow
/** What hooks are told, and what they can answer. */
import { expect, it } from 'vitest'
import { custom, hold, type OrderDetails, type OrderHookContext } from 'hookledger'
import { appOrderChecks } from '../../src/orders/schema/audit.ts'
import { audit } from '../../src/operator/audit/audit.ts'
import { explain } from '../../src/operator/explain/explain.ts'
import { startApi } from '../support/console-api.ts'
import { attempt, authorized, dispute, paid, refund, useOwnShop, type Step } from './own-scene.ts'
import { eur, Provider, rowsQuery, shopOrders } from './own-shop.ts'

const openShop = useOwnShop()
type Shop = Awaited<ReturnType<typeof openShop>>

async function brokenChecks({ parts }: Shop) {
  const own = appOrderChecks(parts.config.orders)
  const { checks } = await audit(parts.database(), undefined, undefined, own)
  return checks.flatMap(({ holds, check }) => (holds ? [] : check))
}

const reasons = (shop: Shop) =>
  shop.column(`select evidence ->> 'reason' from findings where state in ('open', 'repairing')`)

it('tells hooks and get the payments of every source', async () => {
  const told: OrderDetails[] = []
  const shop = await openShop({
    sources: { pay: new Provider().source(), gift: new Provider().source() },
    orders: { changed: async ({ order }) => void told.push(order) },
  })
  const { orders } = shop.hookledger
  expect(await orders.get(1)).toBeNull()
  await shop.play('installments = true', authorized(3000))
  await shop.deliver(paid(1900, 'g1'), { source: 'gift' })
  await shop.decide()
  const card = { source: 'pay', account: null, id: 'p1', refunds: [], disputes: [] }
  const gift = { ...card, source: 'gift', id: 'g1', status: 'paid', amount: eur(1900) }
  expect(told.at(-1)).toEqual({
    ...{ id: '1', state: 'partly_paid', fulfilled: false, reason: null, requests: [] },
    ...{ total: eur(4900), kept: eur(1900), due: eur(3000), authorized: eur(3000) },
    payments: [gift, { ...card, status: 'authorized', amount: eur(3000) }],
  })
  await shop.play(paid(3000), refund(100, 'pending'), refund(200, 'failed'), refund(300))
  await shop.play(dispute('lost', 400), { ...attempt('failed'), id: 'p2', canceled: true })
  expect(told.at(-1)).toMatchObject({ kept: eur(4200), due: eur(0), authorized: eur(0) })
  expect(told.at(-1)?.payments).toEqual([
    gift,
    {
      ...{ ...card, status: 'paid', amount: eur(3000) },
      refunds: [
        { id: 'r100', amount: eur(100), status: 'pending', key: null },
        { id: 'r300', amount: eur(300), status: 'succeeded', key: null },
        { id: 'r200', amount: eur(200), status: 'failed', key: null },
      ],
      disputes: [{ id: 'd1', status: 'lost', amount: eur(400) }],
    },
    { ...card, id: 'p2', status: 'canceled', amount: null },
  ])
  expect(await orders.get('001')).toEqual(told.at(-1))
  const tx = await shop.pool.connect()
  await tx.query('begin; update shop.carts set total = 5900')
  expect(await orders.get(1n, { tx })).toMatchObject({ total: eur(5900), due: eur(1000) })
  await tx.query('rollback').finally(() => tx.release())
  await shop.rows('delete from shop.carts')
  expect(await orders.get(1)).toMatchObject({ state: 'paid', total: null, due: eur(0) })
  await expect(orders.get('')).rejects.toThrow('orders.get')
})

it('finds an order by the number that its buyer quotes', async () => {
  const shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    orders: {
      rows: rowsQuery.replace('id,', `id, 'A-' || id as "Code",`),
      columns: { number: 'Code' },
    },
  })
  await shop.play(paid())
  const { orders } = shop.parts.config
  const found = await explain(shop.parts.database(), 'A-1', undefined, undefined, orders)
  expect(found?.records).toMatchObject([{ app_order: { fulfilled: true, row: { number: 'A-1' } } }])
  const api = await startApi(shop.hookledger)
  expect(await api.get('/search', { q: 'A-2' })).toMatchObject({ items: [{ id: '2' }] })
  expect(await api.get('/search', { q: 'A-3' })).toMatchObject({ items: [] })
})

async function soldOutShop() {
  const stock = { isEmpty: true, calls: 0, committed: [] as string[] }
  const shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    orders: {
      async fulfill(input) {
        const { order, onCommit } = input
        await shopOrders.fulfill(input)
        onCommit(() => stock.committed.push(`fulfill ${order.id}`))
        if (order.id === '1' && (stock.calls++, stock.isEmpty)) throw hold('sold out')
      },
      changed: async ({ order: { id, reason }, onCommit }) =>
        onCommit(() => id === '1' && stock.committed.push(`changed ${reason}`)),
    },
  })
  return { ...shop, stock }
}

it('records the payment of a sold-out order, and nothing that its hook did', async () => {
  const shop = await soldOutShop()
  await shop.deliver(paid())
  await shop.play(paid(4900, 'p2', 2))
  await shop.play(paid(), paid(100, 'p3'))
  await shop.reconcile()
  await shop.send()
  expect([await shop.summary(), await reasons(shop), shop.parcels, shop.stock.calls]).toEqual([
    'held paid fulfilled payment_held',
    ['sold out'],
    ['2'],
    1,
  ])
  expect(shop.stock.committed.sort()).toEqual(['changed sold out', 'changed sold out', 'fulfill 2'])
  expect(await shop.column('select max(attempts) from ledger_decisions')).toEqual(['1'])
  expect(await shop.hookledger.orders.get(1)).toMatchObject({ state: 'held', reason: 'sold out' })
  const api = await startApi(shop.hookledger)
  expect(await api.get('/orders/1')).toMatchObject({
    app_order: { problems: ['The payment is held: sold out.', expect.stringContaining('accept')] },
  })
  expect(await brokenChecks(shop)).toEqual([])
})

it('answers confirm with the hold, and fulfills after accept', async () => {
  const shop = await soldOutShop()
  shop.provider.change(paid())
  expect(await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment: 'p1' })).toEqual({
    ...{ outcome: 'decided', id: '1', state: 'held', fulfilled: false, kept: eur(4900) },
  })
  await expect(shop.repair('payment_held', { choice: 'accept' })).rejects.toMatchObject({
    code: 'HKL_REPAIR_IMPOSSIBLE',
    message: expect.stringContaining('sold out'),
  })
  shop.stock.isEmpty = false
  expect(await shop.repair('payment_held', { choice: 'accept' })).toMatchObject({
    finding: 'closed',
  })
  await shop.send()
  expect([await shop.summary(), shop.stock.committed]).toEqual([
    'paid fulfilled',
    ['changed sold out', 'fulfill 1', 'changed null'],
  ])
})

it('keeps the reason while the row is closed, and tries again when it reopens', async () => {
  const shop = await soldOutShop()
  await shop.play(paid(), `status = 'canceled'`)
  await shop.reconcile()
  expect(await reasons(shop)).toEqual(['sold out'])
  shop.stock.isEmpty = false
  await shop.play(`status = 'pending'`)
  await shop.reconcile()
  expect([await shop.summary(), await brokenChecks(shop)]).toEqual(['paid fulfilled', []])
})

it('tells changed of a hold on an order that was already held for another reason', async () => {
  const shop = await soldOutShop()
  await shop.play(paid(3000), 'total = 3000')
  await shop.reconcile()
  await expect
    .poll(() => shop.stock.committed)
    .toEqual([expect.stringContaining('do not cover'), 'changed sold out'])
})

async function refusingShop(isSoldOut = false) {
  const lock = { isSet: true }
  const shop = await openShop({
    orders: {
      fulfill: (input) => (isSoldOut ? Promise.reject(hold('no')) : shopOrders.fulfill(input)),
      async changed({ db }: OrderHookContext) {
        await db.query(`update shop.carts set buyer = 'written'`)
        if (lock.isSet) throw hold('the order is locked')
      },
    },
  })
  return { ...shop, lock }
}

it('commits the fulfillment when changed holds, and reports it until restore', async () => {
  const shop = await refusingShop()
  await shop.play(paid())
  const state = async () => [
    await shop.summary(),
    await shop.column('select buyer from shop.carts'),
  ]
  expect(await state()).toEqual(['paid fulfilled row_differs', ['null']])
  await shop.reconcile()
  expect([await reasons(shop), await brokenChecks(shop)]).toEqual([
    ['changed refused the state paid, with 49.00 EUR kept: the order is locked'],
    [],
  ])
  await shop.rows(`update findings set state = 'closed', closed_at = now()`)
  expect(await brokenChecks(shop)).toEqual(['hold_unreported'])
  await shop.reconcile()
  await expect(shop.repair('row_differs', { choice: 'restore' })).rejects.toThrow('is locked')
  shop.lock.isSet = false
  await shop.repair('row_differs', { choice: 'restore' })
  await shop.reconcile()
  expect([await state(), await brokenChecks(shop)]).toEqual([['paid fulfilled', ['written']], []])
})

it.each<[string, Step[], string, string]>([
  ['processing', [`status = 'paid'`, authorized()], 'processing', 'paid'],
  ['held', [`status = 'canceled'`, paid()], 'held payment_held', 'canceled'],
  ['disputed', [paid(), dispute('open')], 'disputed fulfilled', 'paid'],
  [
    'paid',
    [paid(), `status = 'returned'`, refund(4900, 'pending'), refund(1, 'failed')],
    'paid fulfilled',
    'returned',
  ],
  ['refunded', [paid(), refund()], 'refunded fulfilled', 'returned'],
  ['lost', [paid(), dispute('lost')], 'lost fulfilled', 'returned'],
])(
  'ends a hold of changed on %s, and overwrites no row that is right',
  async (state, steps, summary, status) => {
    let isLocked = true
    const shop = await openShop({
      orders: {
        // This is the guide's hook, with a hold.
        async changed({ db, order, restoring }) {
          const set = (to: string) => db.query('update shop.carts set status = $1', [to])
          if (order.fulfilled && order.kept.amount === 0n) await set('returned')
          else if (restoring) await set(order.state === 'paid' ? 'paid' : 'pending')
          if (isLocked && order.state === state) throw hold('locked')
        },
      },
    })
    await shop.play(...steps)
    await shop.reconcile()
    expect(await shop.summary()).toBe(`${summary} row_differs`)
    isLocked = false
    await shop.repair('row_differs', { choice: 'restore' })
    expect([await shop.summary(), await shop.column('select status from shop.carts')]).toEqual([
      summary,
      [status],
    ])
  },
)

it('reports a hold of changed once, when that hook is what marks the row', async () => {
  const shop = await openShop({
    orders: { fulfill: async () => {}, changed: () => Promise.reject(hold('locked')) },
  })
  await shop.play(paid())
  await shop.reconcile()
  expect([await shop.summary(), await reasons(shop)]).toEqual([
    'paid row_differs',
    [expect.stringContaining('locked')],
  ])
})

it('lets an operator refund an order that both hooks hold', async () => {
  const shop = await refusingShop(true)
  await shop.play(paid())
  expect(await shop.summary()).toBe('held payment_held row_differs')
  await shop.repair('row_differs', { choice: 'keep' })
  await shop.repair('payment_held', { choice: 'refund' })
  await shop.send()
  expect([shop.provider.refunds.length, await shop.column('select buyer from shop.carts')]).toEqual(
    [1, ['null']],
  )
})

it('reports at once a row that the hooks left open, also after accept', async () => {
  const shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    orders: { fulfill: async () => {} },
  })
  await shop.play(paid(), paid(100, 'p2', 2))
  expect(await shop.summary()).toBe('paid held payment_held row_differs')
  expect(await shop.repair('payment_held', { choice: 'accept' })).toMatchObject({
    finding: 'waiting',
    problem: expect.stringContaining('the row is open'),
  })
  await shop.reconcile()
  expect(await reasons(shop)).toEqual(Array(2).fill('the row is open, but the order is paid'))
})

it("waits for the operations of fulfill, whose receiver may mark the order's row", async () => {
  const shop: Shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    destinations: {
      app: custom<string>({
        contract: { idempotency: 'key' },
        call: async () =>
          void (await shop.rows(`update shop.carts set status = 'paid' where id = 1`)),
      }),
    },
    orders: { fulfill: ({ order, outbox }) => outbox.add({ to: 'app', key: order.id, body: '' }) },
  })
  await shop.play(paid(), paid(4900, 'p2', 2))
  await shop.reconcile()
  expect([await shop.summary(), await brokenChecks(shop)]).toEqual(['paid paid', []])
  await shop.send()
  await shop.reconcile()
  expect(
    await shop.column(`select kind || ' ' || order_id from findings
      union all select order_id from waiting_orders`),
  ).toEqual(['row_differs 2'])
})

it('names a second connection as the cause of the held payment that follows', async () => {
  const shop: Shop = await openShop({
    limits: { watchdogMs: 2000, firstRetryMs: 1, partitionsAheadDays: 3 },
    orders: { fulfill: () => shop.rows(`update shop.carts set status = 'paid'`) },
  })
  await shop.play(paid())
  await expect
    .poll(() => shop.send().then(() => reasons(shop)))
    .toEqual([expect.stringContaining('another connection')])
})

it('refuses a hold without a reason', () => {
  expect(() => hold(' ')).toThrow('hold needs a reason')
})
