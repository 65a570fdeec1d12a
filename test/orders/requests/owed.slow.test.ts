/** What a request asks for happens once or is reported, judged by the provider's books. */
import { describe, expect, it } from 'vitest'
import { useOwnShop } from '../own-scene.ts'
import { shopOrders } from '../own-shop.ts'
import { openWith, providers } from './scene.ts'

const openShop = useOwnShop()

async function open(account, orders = {}) {
  const shop = await openWith(openShop, { pay: account }, { orders })
  const refund = async (request = {}) => {
    // Mollie refuses an equal refund for an hour.
    account.forgetKeys()
    await shop.ask('refund', request)
    await shop.send()
  }
  const fail = async (key: string) => {
    const { payments } = await shop.hookledger.orders.get(1)
    account.failRefund(payments[0].refunds.find((each) => each.key === key).id)
    account.forgetKeys()
    await shop.deliverAll()
  }
  return { ...shop, account, refund, fail }
}

async function sold(create, sales: object[] = [{}], orders = {}) {
  const shop = await open(await create(), orders)
  const ids = sales.map((sale) => shop.account.start(sale))
  const webhooks = [...shop.account.webhooks]
  await shop.deliverAll()
  return { ...shop, ids, webhooks }
}

describe.each(Object.entries(providers))('%s', (_, create) => {
  it('reports a failed refund beside an equal one, until the repair retries it', async () => {
    const shop = await sold(create)
    for (const key of ['a', 'b']) await shop.refund({ key, amount: 1500 })
    await shop.fail('a')
    expect(await shop.summary()).toBe('paid fulfilled request_failed')
    await shop.repair('request_failed', { choice: 'retry' })
    await shop.send()
    expect([shop.account.books().refunds, await shop.summary()]).toEqual([
      [1500, 1500],
      'paid fulfilled',
    ])
  })

  it.each([
    ['recovered', undefined, undefined, /^done$/],
    ['not recovered', 3000, 3000, /^done$/],
    ['recovered', 300, 2000, /^failed.* 3.00 EUR, not 20.00 EUR/],
  ])(
    'repeats no refund that is %s after a restore: %s, then %s',
    async (state, first, amount, status) => {
      const { account, refund, webhooks, ids } = await sold(create, [{}, {}])
      await refund({ amount: first, payment: ids[0] })
      const shop = await open(account)
      account.webhooks.splice(0, state === 'recovered' ? 0 : Infinity, ...webhooks)
      await shop.deliverAll()
      await shop.refund({ amount })
      expect([account.books().refunds, await shop.statuses()]).toEqual([
        [first ?? 4900],
        [expect.stringMatching(status)],
      ])
    },
  )

  it('refunds a debit when it arrives, and ships nothing', async () => {
    const shop = await sold(create, [{ outcome: 'processing' }])
    await shop.refund()
    for (const [days, summary] of [
      [13, 'processing'],
      [15, 'processing request_overdue'],
    ]) {
      await shop.rows(`update order_requests set created_at = now() - interval '${days} days'`)
      expect(await shop.hurry().then(shop.send).then(shop.summary)).toBe(summary)
    }
    shop.account.settle(shop.ids[0])
    await shop.deliverAll().then(shop.send)
    expect([shop.account.books().refunds, await shop.summary()]).toEqual([[4900], 'refunded'])
  })

  it('stops an automatic capture for a stored cancellation', async () => {
    const shop = await sold(create, [{ outcome: 'authorized' }], { autoCapture: true })
    await shop.ask('cancel', {})
    await shop.send()
    expect(shop.account.books()).toMatchObject({ captures: [], reserved: 0 })
    expect(await shop.summary()).toBe('unpaid')
  })
})

it('fails a cancellation that an automatic capture has overtaken', async () => {
  const shop = await sold(providers.stripe, [{ outcome: 'authorized' }], { autoCapture: true })
  await (await shop.parts.dispatcher()).drain(performance.now() + 120_000)
  await shop.ask('cancel', {})
  await shop.send()
  expect(await shop.statuses()).toEqual(['done', expect.stringContaining('captured first')])
})

it('ends a failure only by a retry that covers it, or by a dismissal that came after it', async () => {
  const shop = await sold(providers.stripe)
  await shop.refund({ key: 'a', amount: 1000 })
  await shop.fail('a')
  await shop.refund({ key: 'b', amount: 1000 })
  expect(
    await shop.column(`select evidence ->> 'similar' from findings where state = 'open'`),
  ).toEqual(['b'])
  await expect(shop.repair('request_failed', { choice: 'retry' })).rejects.toThrow(
    'may already make up',
  )
  await shop.repair('request_failed', { choice: 'keep' })
  await shop.fail('b')
  await shop.refund({ key: 'c', amount: 400, retries: 'b' })
  expect(await shop.summary()).toBe('paid fulfilled request_failed')
  await shop.repair('request_failed', { choice: 'retry' })
  await shop.send()
  expect([shop.account.books().refunds, await shop.summary()]).toEqual([
    [400, 600],
    'paid fulfilled',
  ])
})

it('refuses a refund repair beside a request that no worker has seen', async () => {
  const shop = await sold(providers.stripe, [{ cents: 5900 }])
  await shop.ask('refund', { amount: 1000 })
  await expect(shop.repair('overpaid', { choice: 'refund' })).rejects.toThrow('already requested')
})

it('waits for a payment whose event is being retried', async () => {
  let calls = 0
  const fulfill = (input) =>
    calls++ === 0 ? Promise.reject(new Error('down')) : shopOrders.fulfill(input)
  const shop = await sold(providers.stripe, [{}], { fulfill })
  await shop.rows(`update inbox_delayed set due_at = now() + interval '1 hour'`)
  await shop.refund()
  expect(await shop.statuses()).toEqual(['pending'])
  await shop.rows('update inbox_delayed set due_at = now()')
  await shop.send()
  expect([shop.account.books().refunds, await shop.summary()]).toEqual([[4900], 'refunded'])
})

it('ends a failed request as done when its refund appears', async () => {
  const shop = await sold(providers.stripe)
  shop.account.refuse('NOT_NOW')
  await shop.refund({ amount: 700 })
  const [operationId] = await shop.column('select operations[1] from order_requests')
  await shop.account.source.payments.refund.call({
    id: shop.ids[0],
    amount: { amount: 700n, currency: 'EUR' },
    key: 'late',
    operationId,
    signal: AbortSignal.timeout(30_000),
  })
  await shop.deliverAll()
  expect([await shop.statuses(), await shop.summary()]).toEqual([['done'], 'paid fulfilled'])
})

it('adds no second review while the first is queued', async () => {
  const shop = await sold(providers.stripe)
  await shop.ask('refund', {})
  const [job] = (await shop.parts.features('configured')).flatMap(({ jobs }) => jobs())
  for (let look = 0; look < 5; look++) await shop.hurry().then(() => job.turn(Infinity))
  expect(await shop.column('select count(*) from inbox_ready')).toEqual(['1'])
})
