// @module-tag slow
import { readFileSync } from 'node:fs'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { PermanentError } from 'hookledger'
import { attempt, dispute, paid, refund, useOwnShop, type Step } from './own-scene.ts'
import { eur, Provider, shopOrders } from './own-shop.ts'

const openShop = useOwnShop()
const [cancel, reopen, markPaid] = [`status = 'canceled'`, `status = 'pending'`, `status = 'paid'`]

it.each<[string, Step[], string]>([
  ['an abandoned payment', [attempt('open')], 'unpaid'],
  ['a stale save', [paid(), reopen], 'paid fulfilled row_differs'],
  ['a cancellation without a refund', [paid(), cancel], 'paid fulfilled row_differs'],
  ['a row marked paid without a payment', [markPaid], 'row_differs'],
  ['a free order', [`status = 'external'`], ''],
  ['a dispute', [paid(), dispute('open')], 'disputed fulfilled'],
  [
    'a refund that failed',
    [paid(), refund(), refund(4900, 'failed')],
    'paid fulfilled refund_failed row_differs',
  ],
  [
    'a cancellation with a pending refund',
    [paid(), cancel, refund(4900, 'pending')],
    'paid fulfilled',
  ],
  [
    'a cancellation whose refund fails',
    [paid(), cancel, refund(4900, 'pending'), refund(4900, 'failed')],
    'paid fulfilled refund_failed row_differs',
  ],
  [
    'a row reopened during its refund',
    [cancel, paid(), refund(4900, 'pending'), reopen],
    'held payment_held',
  ],
  ['a reopened row', [cancel, paid(), reopen], 'paid fulfilled'],
  [
    'a deposit whose row is canceled',
    ['installments = true', paid(900), cancel],
    'held payment_held',
  ],
  ['an excess whose total rises', [paid(5000), 'total = 5000'], 'paid fulfilled'],
])('reconciles %s', async (_, steps, expected) => {
  const shop = await openShop({ reconcile: { lagMs: 0, stuckAfterMs: 1, callsPerSecond: 10_000 } })
  await shop.play(...steps)
  await shop.reconcile()
  expect(await shop.summary()).toBe(expected)
  const events = await shop.column('select count(*) from inbox_events')
  await shop.reconcile()
  expect([await shop.summary(), await shop.column('select count(*) from inbox_events')]).toEqual([
    expected,
    events,
  ])
})

it('recovers a lost payment and a lost chargeback', async () => {
  const shop = await openShop()
  shop.provider.change(paid())
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid fulfilled')
  shop.provider.change(dispute('lost'))
  await shop.reconcile()
  expect(await shop.summary()).toBe('lost fulfilled')
})

it('fetches a debit that stays under way, from a source without a list', async () => {
  const provider = new Provider()
  const shop = await openShop({ provider, sources: { pay: provider.source(['list']) } })
  await shop.play(attempt('processing'))
  provider.change(paid())
  await shop.reconcile()
  expect([await shop.summary(), provider.fetches]).toEqual(['processing', 0])
  await shop.rows(`update waiting_orders set fetched_at = now() - interval '25 hours'`)
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid fulfilled')
})

it('reports a parcel that a failed refund left canceled', async () => {
  const shop = await openShop({ orders: { changed: undefined } })
  await shop.play(paid(), refund())
  await shop.send()
  await shop.play(refund(4900, 'failed'))
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid fulfilled refund_failed row_differs')
})

it('leaves history alone, and reaches every later row in rotation', async () => {
  const shop = await openShop({
    before: `insert into shop.carts (id, status) select n, case n when 3 then 'returned' else 'paid' end from generate_series(1, 5200) n`,
    orders: { idOf: ({ metadata }) => metadata['cart'] },
  })
  const old = (id: number) => ({ ...paid(4900, `p${id}`), metadata: { cart: String(id) } })
  shop.provider.change(old(1))
  await shop.play({ ...old(2), paidAt: new Date(1e12) }, { ...old(3), paidAt: new Date(1e12) })
  await shop.rows(`insert into shop.carts (id, status) values (6000, 'paid')`)
  await shop.reconcile()
  expect([await shop.summary(), await shop.column('select kind from findings')]).toEqual(['', []])
  await shop.reconcile()
  expect(await shop.column('select order_id from findings')).toEqual(['6000'])
  await shop.play(old(4))
  expect(await shop.summary()).toBe('held payment_held row_differs')
  await shop.play(refund(4900, 'succeeded', 'p4'))
  expect(await shop.column('select status from shop.carts where id = 4')).toEqual(['paid'])
})

it('fulfills a payment whose row appears after it was reported', async () => {
  const shop = await openShop({ before: '', limits: { deferralMs: 1, partitionsAheadDays: 3 } })
  await shop.play(paid())
  await expect(shop.repair('payment_without_order', { choice: 'accept' })).rejects.toThrow(
    'no row with this id',
  )
  await shop.rows('insert into shop.carts (id) values (1)')
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid fulfilled')
})

it.each<[string, Step[], string, string]>([
  ['accept', [cancel, paid(100)], 'paid fulfilled', 'closed'],
  ['accept', [paid(), cancel, paid(100, 'p2'), markPaid], 'paid fulfilled paid_twice', 'closed'],
  ['keep', [cancel, paid()], 'held', 'dismissed'],
])('applies %s to a held payment', async (choice, steps, expected, finding) => {
  const shop = await openShop()
  await shop.play(...steps)
  await expect(shop.repair('payment_held', { to: 'paid' })).rejects.toThrow(
    'follows from its payments',
  )
  expect(await shop.repair('payment_held', { choice })).toMatchObject({
    outcome: 'applied',
    finding,
  })
  await shop.reconcile()
  expect(await shop.summary()).toBe(expected)
})

it('does not accept a payment that was refunded unseen', async () => {
  const shop = await openShop()
  await shop.play(cancel, paid())
  shop.provider.change(refund())
  await expect(shop.repair('payment_held', { choice: 'accept' })).rejects.toThrow(
    'changed at the provider',
  )
})

it.each<[string, Step[], string, number, string]>([
  ['payment_held', [cancel, paid(), refund(900)], 'p1', 4000, 'refunded'],
  ['overpaid', [paid(5000)], 'p1', 100, 'paid fulfilled'],
  ['paid_twice', [paid(), paid(4900, 'p2')], 'p2', 4900, 'paid fulfilled'],
  ['row_differs', [paid(), cancel], 'p1', 4900, 'refunded fulfilled'],
])('refunds once for %s', async (kind, steps, id, amount, expected) => {
  const shop = await openShop()
  await shop.play(...steps)
  await shop.reconcile()
  expect(await shop.repair(kind, { choice: 'refund' })).toMatchObject({
    outcome: 'applied',
    finding: 'waiting',
  })
  expect(await shop.repair(kind, { choice: 'refund' })).toMatchObject({ outcome: 'recorded' })
  if (kind === 'paid_twice')
    await expect(shop.repair(kind, { choice: 'refund:p1' })).rejects.toThrow(
      'no more than its total',
    )
  await shop.send()
  expect(shop.provider.refunds).toEqual([{ id, amount: eur(amount) }])
  await shop.play(refund(amount, 'succeeded', id))
  await shop.reconcile()
  expect(await shop.summary()).toBe(expected)
})

it('offers a refund when fulfill fails, after which the payment cannot ship', async () => {
  let isSoldOut = true
  const shop = await openShop({
    orders: {
      fulfill: (input) =>
        isSoldOut ? Promise.reject(new PermanentError('sold out')) : shopOrders.fulfill(input),
    },
  })
  await shop.play(paid())
  await shop.reconcile()
  await expect(shop.repair('paid_there', {})).rejects.toThrow('sold out')
  await shop.repair('paid_there', { choice: 'refund' })
  isSoldOut = false
  await shop.play(paid())
  await shop.reconcile()
  await shop.play(refund())
  expect(await shop.summary()).toBe('refunded')
})

it('replays a failed payment only after its refund at the provider', async () => {
  const provider = new Provider()
  let calls = 0
  const shop = await openShop({
    provider,
    sources: { pay: provider.source(['list']) },
    orders: { fulfill: () => (calls++, Promise.reject(new PermanentError('sold out'))) },
  })
  await shop.play(paid(), paid())
  for (const steps of [[], [refund(4900, 'pending'), refund()], []]) {
    await shop.play(...steps)
    await shop.reconcile()
    await shop.decide()
  }
  expect([await shop.summary(), calls]).toEqual(['refunded', 2])
})

it('rolls back a restore that leaves the row wrong', async () => {
  const shop = await openShop()
  await shop.play(paid(), cancel)
  await shop.reconcile()
  await expect(shop.repair('row_differs', { choice: 'restore' })).rejects.toThrow(
    'did not end the difference',
  )
  expect(await shop.column('select count(*) from shop.calls')).toEqual(['2'])
  expect(await shop.column(`select state from findings where kind = 'row_differs'`)).toEqual([
    'open',
  ])
})

it('sets restoring only for the repair of a row that differs', async () => {
  const told: boolean[] = []
  const shop = await openShop({
    orders: {
      async changed({ db, restoring }) {
        told.push(restoring)
        if (restoring) await db.query(`update shop.carts set ${markPaid}`)
      },
    },
  })
  await shop.play(paid(), cancel, refund(100))
  await shop.reconcile()
  await shop.repair('row_differs', { choice: 'restore' })
  expect([await shop.summary(), told]).toEqual(['paid fulfilled', [false, false, true]])
  const rowStates = `select concat_ws(' ', previous_state ->> 'row', new_state ->> 'row') from repairs`
  expect(await shop.column(rowStates)).toEqual(['closed paid'])
})

it('runs changed in the commit of restore, and of a payment that is struck out', async () => {
  const shop = await openShop({
    orders: {
      changed: ({ db, order }) =>
        db.query('update shop.carts set status = $1', [
          order.state === 'paid' ? 'paid' : 'pending',
        ]),
    },
  })
  for (const steps of [[markPaid], [paid(), reopen]]) {
    await shop.play(...steps)
    await shop.reconcile()
    expect(await shop.repair('row_differs', { choice: 'restore' })).toMatchObject({
      finding: 'closed',
    })
  }
  shop.provider.change(attempt('failed'))
  await shop.reconcile()
  await shop.repair('paid_here', { to: 'unpaid' })
  await shop.rows(`update orders set state = 'lost'`)
  shop.provider.held.clear()
  await shop.reconcile()
  await shop.repair('tampered', {})
  await shop.reconcile()
  expect([await shop.summary(), await shop.column('select status from shop.carts')]).toEqual([
    'unpaid fulfilled',
    ['pending'],
  ])
})

it.each(['docs/guides/orders.md', 'src/cli/commands/init/init-files.ts'])(
  'restores rows with the changed hook of %s',
  async (file) => {
    const [hook] = /async changed\(.*?\n {2,4}},/s.exec(readFileSync(file, 'utf8'))!
    const adapted = hook
      .replaceAll('public.orders', 'shop.carts')
      .replace(/(, |status = )'refunded'/g, `$1'returned'`)
    const shop = await openShop({ orders: runInNewContext(`({ ${adapted} })`) })
    const statuses: string[] = []
    const note = async () => statuses.push(...(await shop.column('select status from shop.carts')))
    for (const steps of [[markPaid], [paid(), cancel]]) {
      await shop.play(...steps)
      await shop.reconcile()
      await shop.repair('row_differs', { choice: 'restore' }).then(note)
    }
    // A return without its shipping costs must not make the row paid again.
    await shop.play(`status = 'returned'`, refund(4400)).then(note)
    await shop.play(refund(4400, 'failed')).then(note)
    await shop.play(refund()).then(note)
    expect(statuses).toEqual(['pending', 'paid', 'returned', 'paid', 'returned'])
  },
)
