// @module-tag slow
import { expect, it } from 'vitest'
import { attempt, dispute, paid, refund, useOwnShop, type Step } from './own-scene.ts'
import { Provider, shopOrders } from './own-shop.ts'

const openShop = useOwnShop()
const cancel = `status = 'canceled'`

it.each<[string, Step[], string]>([
  ['a payment, reported twice', [paid(), paid()], 'paid fulfilled'],
  ['no tag', [{ ...paid(), metadata: {} }], ''],
  ["another app's tag", [{ ...paid(), metadata: { hookledger_order: 'shop2:1' } }], ''],
  ['an authorization', [attempt('processing')], 'processing'],
  ['a failure that overtakes its attempt', [attempt('failed'), attempt('processing')], 'unpaid'],
  ['a second attempt', [attempt('processing', 'b'), attempt('failed')], 'processing'],
  [
    'a capture without metadata',
    [attempt('processing'), { ...paid(), metadata: undefined }],
    'paid fulfilled',
  ],
  ['a late failure', [paid(), attempt('failed')], 'paid fulfilled'],
  ['a canceled row', [cancel, paid()], 'held payment_held'],
  ['a held payment that is refunded', [cancel, paid(), refund()], 'refunded'],
  ['a higher total', ['total = 5900', paid()], 'held payment_held'],
  ['the rest of a higher total', ['total = 5900', paid(), paid(1000, 'p2')], 'paid fulfilled'],
  ['a lower total', ['total = 3000.00', paid(3000)], 'paid fulfilled'],
  ['an excess', [paid(5000)], 'paid fulfilled overpaid'],
  ['a refunded excess', [paid(5000), refund(100)], 'paid fulfilled'],
  [
    'a total that falls before a partial refund',
    [paid(), 'total = 100', refund(900)],
    'paid fulfilled',
  ],
  ['a deposit', ['installments = true', paid(1900)], 'partly_paid'],
  ['two installments', ['installments = true', paid(1900), paid(3000, 'p2')], 'paid fulfilled'],
  ['another currency', [`installments = true, currency = 'usd'`, paid()], 'held payment_held'],
  ['a second payment', [paid(), paid(4900, 'p2')], 'paid fulfilled paid_twice'],
  ['a refunded first payment', [paid(), paid(4900, 'p2'), refund()], 'paid fulfilled'],
  [
    'two refunds with one id',
    [paid(), paid(4900, 'p2'), refund(), refund(4900, 'succeeded', 'p2')],
    'refunded fulfilled',
  ],
  ['a surcharge', [paid(), 'total = 5900', paid(1000, 'p2')], 'paid fulfilled'],
  [
    'a payment after the refund',
    [paid(), refund(), paid(4900, 'p2')],
    'held fulfilled payment_held',
  ],
  ['a pending refund before its payment', [refund(4900, 'pending'), paid()], 'held payment_held'],
  [
    'the rest of a payment that is being refunded',
    [paid(900), refund(900, 'pending'), paid(4000, 'p2')],
    'held payment_held',
  ],
  [
    'a pending refund that fails',
    [refund(4900, 'pending'), paid(), refund(4900, 'failed')],
    'paid fulfilled',
  ],
  ['a pending refund', [paid(), refund(4900, 'pending')], 'paid fulfilled'],
  [
    'a failure that overtakes its refund',
    [paid(), refund(4900, 'failed'), refund()],
    'paid fulfilled refund_failed',
  ],
  ['a refund before its payment', [refund(4900, 'pending'), refund(), paid()], 'refunded'],
  ['a refund before the capture', [attempt('processing'), refund(), paid()], 'refunded'],
  ['a failed refund before its payment', [refund(4900, 'failed'), paid()], 'paid fulfilled'],
  ['a dispute', [paid(), dispute('open')], 'disputed fulfilled'],
  [
    'a dispute before its payment, then won',
    [dispute('open'), paid(), dispute('won')],
    'paid fulfilled',
  ],
  [
    'a loss that overtakes its dispute',
    [paid(), dispute('lost'), dispute('open')],
    'lost fulfilled',
  ],
  ['a dispute won and then lost', [paid(), dispute('won'), dispute('lost')], 'lost fulfilled'],
  ['a row settled elsewhere', [`status = 'external'`, paid()], 'held payment_held'],
  ['a row that the app marked paid', [`status = 'paid'`, paid()], 'held payment_held'],
  ['a fractional total', ['total = 48.5', paid()], 'held payment_held'],
  ['a null total', ['total = null', paid()], 'held payment_held'],
  ['a negative total', ['total = -1', paid()], 'held payment_held'],
  ['a null currency', ['currency = null', paid()], 'held payment_held'],
  ['an unknown state', [`status = 'draft'`, paid()], 'held payment_held'],
  ['an unknown status', [{ ...paid(), status: 'settled' as never }], 'dead_event'],
  ['another amount for the same payment', [paid(), paid(100)], 'paid fulfilled amount_differs'],
])('decides %s', async (_, steps, expected) => {
  const shop = await openShop()
  await shop.play(...steps)
  expect(await shop.summary()).toBe(expected)
})

it('tells the hooks each new fact once, and cancels an unsent parcel', async () => {
  const shop = await openShop()
  await shop.play(
    attempt('open'),
    paid(),
    paid(),
    refund(900, 'pending'),
    refund(900),
    refund(900),
    refund(4000),
  )
  await shop.send()
  expect(
    await shop.column(`select concat_ws(' ', hook, state, kept) from shop.calls order by number`),
  ).toEqual(['fulfill paid 4900', 'changed paid 4900', 'changed paid 4000', 'changed refunded 0'])
  expect(await shop.column('select state from outbox_operations')).toEqual(['canceled'])
})

it('follows the later verdict of a dispute, whichever arrives last', async () => {
  const shop = await openShop()
  await shop.play(paid(), dispute('lost'))
  await shop.deliver(dispute('won'), { at: new Date(Date.now() - 60_000) })
  await shop.decide()
  expect(await shop.summary()).toBe('lost fulfilled')
})

it('adds up the payments of two sources, and closes the finding of the first', async () => {
  const shop = await openShop({
    sources: { pay: new Provider().source(), gift: new Provider().source() },
  })
  await shop.play(paid(1900))
  await shop.deliver(paid(3000), { source: 'gift' })
  await shop.send()
  expect([await shop.summary(), shop.parcels]).toEqual(['paid fulfilled', ['1']])
})

it('passes a locked row, and decides it from what the app commits', async () => {
  const shop = await openShop({ before: 'insert into shop.carts (id) values (1), (2)' })
  const app = await shop.pool.connect()
  await app.query(`begin; update shop.carts set ${cancel} where id = 1`)
  await shop.play(paid(), paid(4900, 'p2', 2))
  const waiting = await shop.column('select attempts from inbox_ready')
  await app.query('commit').finally(() => app.release())
  await shop.decide()
  expect([waiting, await shop.summary()]).toEqual([['0'], 'held paid fulfilled payment_held'])
})

it('waits for a row without counting an attempt', async () => {
  const shop = await openShop({ before: '', reconcile: false })
  await shop.play(paid())
  expect(await shop.rows('update inbox_delayed set due_at = now() returning attempts')).toEqual([
    { attempts: 0 },
  ])
  await shop.rows('insert into shop.carts (id) values (1)')
  await shop.send()
  expect(await shop.summary()).toBe('paid fulfilled')
})

it('does not fulfill a row that an earlier hook of the batch has closed', async () => {
  const shop = await openShop({
    before: 'insert into shop.carts (id) values (1), (2)',
    orders: {
      async fulfill(input) {
        await shopOrders.fulfill(input)
        await input.db.query(`update shop.carts set ${cancel} where status = 'pending'`)
      },
    },
  })
  await shop.deliver(paid())
  await shop.play(paid(4900, 'p2', 2))
  await shop.rows('update inbox_delayed set due_at = now()')
  await shop.send()
  expect([await shop.summary(), shop.parcels]).toEqual(['paid held fulfilled payment_held', ['1']])
})

it('confirms only a payment of the named order, and fetches it once', async () => {
  const {
    hookledger: { orders },
    provider,
    play,
    summary,
  } = await openShop()
  provider.change({ ...paid(), metadata: orders.tag(1) })
  const request = { id: 1, source: 'pay', payment: 'p1' }
  expect(await orders.confirm({ ...request, id: 2 })).toEqual({ outcome: 'unknown' })
  expect(await orders.confirm({ ...request, payment: 'p9' })).toEqual({ outcome: 'unknown' })
  const decided = {
    outcome: 'decided',
    id: '1',
    state: 'paid',
    fulfilled: true,
    kept: paid().amount,
  }
  expect([await orders.confirm(request), await orders.confirm(request), provider.fetches]).toEqual([
    decided,
    decided,
    3,
  ])
  await play(paid())
  expect(await summary()).toBe('paid fulfilled')
  provider.held.get = () => {
    throw new Error('down')
  }
  expect(await orders.confirm({ ...request, payment: 'p2' })).toEqual({ outcome: 'pending' })
  await expect(orders.confirm({ ...request, source: 'x' })).rejects.toThrow(
    'source must be one of pay',
  )
  expect(() => orders.tag(undefined as never)).toThrow('orders.tag')
})
