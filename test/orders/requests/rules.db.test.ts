// @module-tag slow
/** The rules of requests that no provider affects: arguments, locks, hooks, operators and repairs. */
import { handle, NotDone, type Payments } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { resendOperation } from '../../../src/operator/outbox/controls.ts'
import { attempt, dispute, paid, refund, useOwnShop } from '../own-scene.ts'
import { eur, Provider, shopOrders } from '../own-shop.ts'
import { carts, requestsOf } from './scene.ts'

const openShop = useOwnShop()
const by = { actor: 'ada', reason: 'checked at the provider' }

/** Its refunds get the ids `own1`, `own2` and so on. Nothing shows them until a test delivers them. */
async function open({
  refunds = {},
  ...setup
}: { refunds?: Partial<Payments['refund']> } & Parameters<typeof openShop>[0] = {}) {
  const provider = new Provider()
  const source = provider.source()
  const call = async ({ id, amount }) => ({ id: `own${provider.refunds.push({ id, amount })}` })
  source.payments = { ...source.payments, refund: { ...source.payments.refund, call, ...refunds } }
  const shop = requestsOf(await openShop({ provider, sources: { pay: source }, ...setup }))
  const operation = async () =>
    (await shop.column(`select operation_id from outbox_operations where name = 'refund'`))[0]
  return {
    ...shop,
    operation,
    sent: () => provider.refunds.map(({ id, amount }) => `${id} ${amount.amount}`),
  }
}

const own = (number: number, amount = 4900, status = 'succeeded', id = 'p1') => ({
  id,
  refunds: [{ id: `own${number}`, amount: eur(amount), status: status as 'succeeded' }],
})

describe('the call', () => {
  it('throws a coded error for bad input, and stores nothing', async () => {
    const shop = await open({
      before: `${carts(1)}; insert into shop.carts (id, status) values (2, 'paid')`,
    })
    const amounts = [-1, 0, 12.5, 2 ** 53, 2n ** 53n, NaN, null, '100', eur(100)]
    const bad = [
      ...amounts.map((amount) => ({ amount })),
      ...['', 'k'.repeat(256), 'a\0', 7, undefined, 'hookledger:repair:1'].map((key) => ({ key })),
      ...[{ amout: 100 }, { payment: '' }, { id: undefined }, { id: 1.5 }],
    ]
    for (const request of bad)
      await expect(shop.ask('refund', request)).rejects.toMatchObject({
        code: 'HKL_ORDER_REQUEST_INVALID',
      })
    for (const id of [3, 'not a number', 2])
      await expect(shop.ask('refund', { id })).rejects.toMatchObject({ code: 'HKL_ORDER_UNKNOWN' })
    await expect(shop.ask('cancel', { amount: 1 })).rejects.toMatchObject({
      code: 'HKL_ORDER_REQUEST_INVALID',
    })
    await expect(shop.ask('capture', {})).rejects.toMatchObject({
      code: 'HKL_ORDER_REQUEST_UNSUPPORTED',
    })
    expect(await shop.column('select key from order_requests')).toEqual([])
    await expect(open({ orders: { autoCapture: true } })).rejects.toThrow(
      'needs a source that can capture',
    )
  })

  it('stores a key once, in the transaction, and refuses it with other arguments', async () => {
    const shop = await open()
    await shop.play(paid())
    const request = { id: 1, key: 'return', amount: 500 }
    await shop.inTransaction(
      (tx) => shop.hookledger.orders.refund(tx, { ...request, amount: 9 }),
      'rollback',
    )
    const results = await Promise.all(
      [1, '01', 1n].map((id) => shop.ask('refund', { ...request, id })),
    )
    expect(results.sort()).toEqual(['added', 'existed', 'existed'])
    for (const other of [{ amount: 501 }, { amount: undefined }, { payment: 'p1' }])
      await expect(shop.ask('refund', { ...request, ...other })).rejects.toMatchObject({
        code: 'HKL_ORDER_REQUEST_CHANGED',
      })
    await shop.send()
    expect(await shop.ask('refund', { ...request, amount: 500n })).toBe('existed')
    await shop.send()
    expect(shop.sent()).toEqual(['p1 500'])
  })

  it('keeps a payment that arrives during the transaction from being fulfilled or accepted', async () => {
    const shop = await open()
    await shop.inTransaction(async (tx) => {
      await shop.hookledger.orders.refund(tx, { id: 1, key: 'changed my mind' })
      await shop.play(paid())
      expect(await shop.summary()).toBe('')
    })
    await shop.rows('update inbox_delayed set due_at = now()')
    await shop.send()
    expect([await shop.summary(), shop.sent()]).toEqual(['held payment_held', ['p1 4900']])
    await expect(shop.repair('payment_held', { choice: 'accept' })).rejects.toThrow(
      'being refunded',
    )
    await shop.play(own(1))
    expect(await shop.summary()).toBe('refunded')
  })

  it('stops a fulfillment that was decided in the batch of the handler that asks', async () => {
    const provider = new Provider()
    const source = provider.source()
    const asking = handle('desk', 'payment', async ({ db }) => {
      await shop.hookledger.orders.refund(db, { id: 1, key: 'fraud', payment: 'p1' })
    })
    const shop = await open({
      sources: { pay: source, desk: { ...source, provider: 'desk', payments: undefined } },
      handlers: [asking],
    })
    await shop.play('installments = true', paid(1900))
    await shop.deliver({ id: 'note' }, { source: 'desk' })
    await shop.deliver(paid(3000, 'p2'))
    await shop.send()
    await shop.rows('update inbox_delayed set due_at = now()')
    await shop.send()
    expect(await shop.summary()).toBe('held payment_held')
  })
})

describe('a refund', () => {
  it('is done by its own id only, stays pending with the provider, and can fail later', async () => {
    const shop = await open()
    await shop.play(paid())
    await shop.ask('refund', { amount: 1000 })
    await shop.send()
    await shop.play(refund(1000), own(1, 1000, 'pending'))
    expect(await shop.statuses()).toEqual(['pending'])
    await shop.ask('refund', { key: 'more', amount: 2901 })
    await shop.send()
    await shop.play(own(1, 1000))
    expect(await shop.statuses()).toEqual([
      'done',
      expect.stringContaining('29.00 EUR of payment p1 is left'),
    ])
    await shop.play(own(1, 1000, 'failed'))
    expect((await shop.statuses())[0]).toBe(
      'failed: the provider accepted refund own1, and it failed',
    )
    expect(await shop.column(`select evidence ->> 'requests' from findings`)).toEqual(['2'])
  })

  it.each([
    ['is never reported', [], 1],
    ['stays pending', [own(1, 4900, 'pending')], 14],
  ])('is overdue if it %s', async (_, steps, days) => {
    const shop = await open()
    await shop.play(paid())
    await shop.ask('refund', {})
    await shop.send()
    await shop.play(...steps)
    const after = async (age: number) => {
      await shop.rows(`update order_requests set created_at = now() - interval '${age} days'`)
      return shop.hurry().then(shop.send).then(shop.summary)
    }
    expect([await after(days - 0.5), await after(days + 0.5)]).toEqual([
      'paid fulfilled',
      'paid fulfilled request_overdue',
    ])
    await shop.play(own(1))
    expect(await shop.summary()).toBe('refunded fulfilled')
  })

  it('is not made again after the erasure of a subject that its key spells', async () => {
    const shop = await open()
    await shop.play(`buyer = 'user:42'`, paid(), paid(4900, 'p2'))
    await shop.ask('refund', { key: 'user:42' })
    await shop.send()
    await shop.hookledger.erase({ subject: 'user:42', ...by })
    await shop.hurry().then(shop.send)
    await shop.play(own(1, 4900, 'succeeded', 'p2'))
    await shop.send()
    expect([await shop.statuses(), shop.sent()]).toEqual([['done'], ['p2 4900']])
  })

  it('waits while an earlier one may already be counted', async () => {
    const amounts = []
    const call = async ({ amount }) => {
      if (amounts.push(amount.amount) === 1) throw new Error('the response was lost')
      return { id: amount.amount === 3000n ? 'own1' : 'own2' }
    }
    const shop = await open({
      refunds: { call, contract: { idempotency: 'key', firstRetryMs: 600_000 } },
    })
    await shop.play(paid())
    await shop.ask('refund', { amount: 3000 })
    await shop.send()
    await shop.play(own(1, 3000))
    await shop.ask('refund', { key: 'rest' })
    await shop.send()
    expect(await shop.statuses()).toEqual(['pending', 'pending'])
    await shop.hurry().then(shop.send)
    expect(amounts).toEqual([3000n, 3000n, 1900n])
  })

  it('takes the newest payment that has enough left, and no disputed one', async () => {
    const shop = await open()
    await shop.play(paid(), paid(3000, 'p2'), paid(2000, 'p3'))
    await shop.ask('refund', { key: 'a', amount: 2500 })
    await shop.ask('refund', { key: 'b' })
    await shop.ask('refund', { key: 'c', payment: 'p9' })
    await shop.send()
    await shop.play(dispute('open'))
    await shop.ask('refund', { key: 'd', amount: 4000 })
    await shop.send()
    expect(shop.sent()).toEqual(['p2 2500', 'p3 2000'])
    expect((await shop.statuses()).slice(2)).toEqual([
      'failed: the order has no captured payment p9',
      expect.stringContaining('payment p1 is disputed'),
    ])
  })

  it('fails without an amount too while a dispute withholds the money', async () => {
    const shop = await open()
    await shop.play(paid(), dispute('open'))
    await shop.ask('refund', { key: 'all' })
    await shop.send()
    await shop.play(dispute('won'))
    expect(await shop.statuses()).toEqual(['failed: nothing was refunded: payment p1 is disputed'])
    expect(await shop.summary()).toBe('paid fulfilled request_failed')
  })

  it('explains a row that the app closes with it, from the commit on', async () => {
    const shop = await open()
    await shop.play(paid(), `status = 'returned'`)
    await shop.ask('refund', {})
    await shop.rows(`update order_requests set due_at = now() + interval '1 hour'`)
    for (const next of [
      () => shop.hurry().then(shop.send),
      () => shop.play(own(1, 4900, 'pending')),
    ]) {
      await shop.reconcile()
      expect(await shop.summary()).toBe('paid fulfilled')
      await next()
    }
    await shop.play(own(1, 4900, 'failed'))
    await shop.reconcile()
    expect(await shop.summary()).toBe('paid fulfilled request_failed row_differs')
  })

  it('is not repeated after an uncertain call without an idempotency key, until an operator has checked', async () => {
    let calls = 0
    const call = () => (calls++, Promise.reject(new Error('reset')))
    const shop = await open({ refunds: { contract: { idempotency: 'none' }, call } })
    await shop.play(paid())
    await shop.ask('refund', { amount: 700 })
    for (let round = 0; round < 3; round++) await shop.hurry().then(shop.send)
    expect([calls, await shop.statuses(), await shop.summary()]).toEqual([
      1,
      ['pending'],
      'paid fulfilled operation_uncertain',
    ])
    await (await shop.parts.outboxActs()).resolve(await shop.operation(), { as: 'sent' }, by)
    shop.provider.change(refund(700))
    await shop.send()
    expect([calls, await shop.statuses(), await shop.summary()]).toEqual([
      1,
      ['done'],
      'paid fulfilled',
    ])
    const original = { operation_id: await shop.operation(), destination: 'orders:pay:refunds' }
    await expect(resendOperation(shop.parts.database(), new Map(), original, by)).rejects.toThrow(
      'twice',
    )
  })

  it('does not fail after a discard while its payment cannot be read', async () => {
    const call = () => Promise.reject(new Error('reset'))
    const shop = await open({ refunds: { contract: { idempotency: 'none' }, call } })
    await shop.play(paid())
    await shop.ask('refund', {})
    for (let round = 0; round < 3; round++) await shop.hurry().then(shop.send)
    await (await shop.parts.outboxActs()).discard(await shop.operation(), by)
    shop.provider.held.get = () => {
      throw new Error('503')
    }
    await shop.hurry().then(shop.send)
    expect(await shop.statuses()).toEqual(['pending'])
    delete shop.provider.held.get
    await shop.hurry().then(shop.send)
    expect(await shop.statuses()).toEqual(['failed: an operator discarded its operation'])
  })

  it('fails at reconciliation if an older worker recorded only the failure of its refund', async () => {
    const shop = await open()
    await shop.play(paid())
    await shop.ask('refund', { amount: 700 }).then(shop.send)
    await shop.play(own(1, 700), own(1, 700, 'failed'))
    await shop.rows(`set local session_replication_role = replica; delete from findings;
      delete from fulfillment_effects where effect_type = 'requestEnd' and data ->> 'status' = 'failed'`)
    expect(await shop.statuses()).toEqual(['done'])
    shop.provider.held.clear()
    await shop.reconcile()
    expect(await shop.statuses()).toEqual([expect.stringMatching(/^failed/)])
  })

  it('does not fail if an operator retries its dead operation first', async () => {
    let calls = 0
    const call = async () => {
      if (calls++ === 0) throw new NotDone('the balance is too low', { forGood: true })
      return { id: 'own1' }
    }
    const shop = await open({ refunds: { call } })
    await shop.play(paid())
    await shop.ask('refund', {})
    await shop.plan()
    await (await shop.parts.dispatcher()).drain(performance.now() + 120_000)
    const [job] = (await shop.parts.features('configured')).flatMap(({ jobs }) => jobs())
    await job.turn(Infinity)
    await (await shop.parts.outboxActs()).retry(await shop.operation(), by)
    await shop.decide()
    await shop.hurry().then(shop.send)
    await shop.play(own(1))
    expect([await shop.statuses(), await shop.summary()]).toEqual([['done'], 'refunded fulfilled'])
  })

  it("is sent although another payment's requests keep failing", async () => {
    const made = []
    const call = async ({ id }) => {
      if (id !== 'p30') throw new NotDone('the key is rate limited')
      made.push(id)
    }
    const shop = await open({ before: carts(30), refunds: { call } })
    for (let id = 1; id <= 30; id++) await shop.deliver(paid(4900, `p${id}`, id))
    await shop.decide()
    for (let id = 1; id < 30; id++) await shop.ask('refund', { id })
    await shop.send()
    await shop.ask('refund', { id: 30 })
    await shop.send()
    expect(made).toEqual(['p30'])
  })
})

describe('a hook', () => {
  it('hears of each end, keeps its first arguments, and is limited to 20 requests', async () => {
    const results = []
    const shop = await open({
      orders: {
        async changed({ order, refund }) {
          results.push(await refund({ key: 'first', amount: 9000 + order.requests.length }))
          await refund({ key: `after ${order.requests.length}`, amount: 9000 }).catch(({ code }) =>
            results.push(code),
          )
        },
      },
    })
    await shop.play(attempt('processing'))
    await shop.send()
    expect(await shop.statuses()).toHaveLength(20)
    expect(new Set(results)).toEqual(new Set(['added', 'existed', 'HKL_ORDER_REQUEST_INVALID']))
  })

  it('gets existed for a known key whose amount has become zero, but not for a new one', async () => {
    const results = []
    const changed = async ({ order, refund }) => {
      const amount = order.kept.amount - order.total.amount
      results.push(await refund({ key: 'surplus', amount }))
      if (amount === 0n)
        results.push(await refund({ key: 'new', amount }).catch(({ code }) => code))
    }
    const shop = await open({ orders: { changed } })
    await shop.play(paid(5000))
    await shop.send()
    await shop.play(own(1, 100))
    expect(results).toEqual(['added', 'existed', 'HKL_ORDER_REQUEST_INVALID'])
    expect([await shop.statuses(), shop.sent()]).toEqual([['done'], ['p1 100']])
  })

  it('loses its request with its other writes', async () => {
    const fulfill = async (input) => {
      await shopOrders.fulfill(input)
      await input.refund({ key: 'one item is missing', amount: 100 })
      throw new Error('the mail template is broken')
    }
    const shop = await open({ orders: { fulfill } })
    await shop.play(paid())
    expect(await shop.column('select key from order_requests')).toEqual([])
  })
})

describe('the refund repair', () => {
  it('returns one surplus payment after another, and never two at once', async () => {
    const shop = await open()
    await shop.play(paid(), paid(4900, 'p2'), paid(4900, 'p3'))
    const repair = async () => (await shop.repair('paid_twice', { choice: 'refund' })).outcome
    expect([await repair(), await repair()]).toEqual(['applied', 'recorded'])
    await shop.send()
    await shop.play(own(1, 4900, 'pending', 'p3'))
    expect([await repair(), shop.sent()]).toEqual(['recorded', ['p3 4900']])
    await shop.play(own(1, 4900, 'succeeded', 'p3'))
    expect([await repair(), await repair()]).toEqual(['applied', 'recorded'])
    await shop.send()
    await shop.play(own(2, 4900, 'succeeded', 'p2'))
    expect([await shop.summary(), shop.sent()]).toEqual(['paid fulfilled', ['p3 4900', 'p2 4900']])
  })

  it('leaves its finding open again if the provider refuses', async () => {
    const call = () => Promise.reject(new NotDone('the balance is too low', { forGood: true }))
    const shop = await open({ refunds: { call } })
    await shop.play(`status = 'canceled'`, paid())
    await shop.repair('payment_held', { choice: 'refund' })
    await shop.send()
    await shop.reconcile()
    expect(await shop.column(`select kind from findings where state = 'open' order by 1`)).toEqual([
      'payment_held',
      'request_failed',
    ])
    expect((await shop.repair('payment_held', { choice: 'refund' })).outcome).toBe('applied')
  })
})
