// @module-tag slow
/** Billing together with the app's code, with deploys and with bad payloads. */
import { custom, RetryAfter } from 'hookledger'
import { describe, expect, test } from 'vitest'
import { journal, license, plans } from './app-workflows.ts'
import { products, useStore, type Store } from './store.ts'

const open = useStore()

test("an event follows its owner, then the tag, then the app's claim", async () => {
  const store = await open({ workflows: [license, plans], billing: { subject: () => 'rest' } })
  const sales = [
    store.buy('pack', { clientReferenceId: 'ignored' }),
    store.buy('pack', { clientReferenceId: 'old', metadata: {} }),
    store.buy('pack', { metadata: {} }),
  ]
  store.subscribe('solo', { metadata: { org: 'old' } })
  store.subscribe('solo', { metadata: {} })
  await store.deliver(store.take().reverse())
  const all = () => Promise.all(['ada', 'old', 'rest'].map((subject) => store.holdings(subject)))
  expect(await all()).toEqual([{ tokens: 500 }, { license: 1, plan: 1 }, { pro: 1, tokens: 1500 }])
  for (const sale of sales) store.stripe.refund(sale)
  await store.reconcile()
  expect(await all()).toEqual([{}, { plan: 1 }, { pro: 1, tokens: 1000 }])
  expect(await store.findings()).toEqual([])
})

test('a plain handler runs as well, once, even if billing waits or confirms', async () => {
  const store = await open({ handlers: [journal] })
  const sale = store.buy('pack')
  const paid = store.take()
  store.stripe.refund({ ...sale, amount: 500 })
  const calls = () => store.column('select name from shop.customers order by 1')
  await store.deliver()
  expect(await calls()).toEqual(['refund.created'])
  await store.billing.confirm({ id: sale.id, subject: 'ada' })
  await store.deliver([...paid, ...paid])
  expect(await calls()).toEqual(['checkout.session.completed', 'refund.created'])
  expect(await store.holdings()).toEqual({ tokens: 250 })
  expect(await store.failedChecks()).toEqual([])
})

describe('hooks', () => {
  test('inTransaction sees the sale, and its billing calls roll back with it', async () => {
    const balances: number[] = []
    const store: Store = await open({
      billing: {
        inTransaction: {
          async paid({ subject, key }) {
            balances.push(
              (await store.billing.spend({ subject, credit: 'tokens', amount: 30, key })).balance,
            )
            if (balances.length === 1) throw new RetryAfter(3_000_000)
          },
        },
      },
    })
    store.buy('bundle')
    expect(await store.settled()).toEqual({})
    expect(store.hooks).toEqual([])
    await store.bench.rows('update inbox_delayed set due_at = now()')
    expect(await store.settled()).toEqual({ seats: 2, tokens: 70 })
    expect(balances).toEqual([70, 70])
    expect(store.hooks).toHaveLength(1)
  })

  test("a product's hook gets its own items and key, also at a destination", async () => {
    const bodies: unknown[] = []
    const store = await open({
      destinations: {
        crm: custom({
          contract: { idempotency: 'key' },
          call: async ({ body }) => void bodies.push(body),
        }),
      },
      billing: {
        products: { ...products, pack: { ...products.pack, afterCommit: { paid: 'crm' } } },
      },
    })
    const { order } = store.buy('', {
      lines: [{ price: 'price_pack', quantity: 2 }, { price: 'price_lifetime' }],
    })
    await store.deliver()
    expect(bodies).toMatchObject([
      { key: `${order}:paid:pack`, subject: 'ada', items: [{ product: 'pack', quantity: 2 }] },
    ])
    expect(store.hooks).toMatchObject([
      { key: `${order}:paid`, order, source: 'stripe', items: { length: 2 } },
    ])
  })

  test('report facts in order, with the state at the time of the call', async () => {
    const store = await open()
    const refund = store.stripe.refund(store.buy('lifetime'))
    await store.deliver(store.stripe.hold(() => store.stripe.failRefund(refund.id)).events)
    expect(await store.settled()).toEqual({ pro: 1 })
    expect(store.hooks.splice(0).map(({ hook, state }) => `${hook} ${state}`)).toEqual([
      'paid paid',
      'refundFailed paid',
      'refunded paid',
    ])
    const ids = Array.from(
      { length: 6 },
      () => store.stripe.cancelSubscription(store.subscribe('solo').id).id,
    )
    await store.deliver()
    for (const id of ids)
      expect(store.hooks.filter(({ fact }) => fact.id === id).map(({ hook }) => hook)).toEqual([
        'subscribed',
        'ended',
      ])
  })
})

test('a worker yields to an open spend without using an attempt', async () => {
  const store = await open({ limits: { lockTimeoutMs: 20, maxAttempts: 1 } })
  const sale = store.buy('pack')
  await store.deliver()
  const tx = await store.bench.pool.connect()
  try {
    await tx.query('begin')
    await store.billing.spend({ subject: 'ada', credit: 'tokens', amount: 100, key: 'job', tx })
    store.stripe.refund({ ...sale, amount: 500 })
    await store.receive(store.take(/^refund.created/))
    await store.parts.workOff(
      (await store.column('select event_key from inbox_ready')).map((key) => BigInt(key as string)),
    )
    expect(await store.column('select attempts from inbox_ready')).toEqual([0])
    await tx.query('commit')
  } finally {
    tx.release(true)
  }
  expect(await store.settled()).toEqual({ tokens: 150 })
})

test('an old worker leaves a new price to the new one, for ten minutes', async () => {
  const store = await open()
  const old = store.hookledger
  await store.deploy({
    billing: {
      products: {
        ...products,
        workshop: { ids: { stripe: 'workshop' }, entitlements: ['ticket'] },
      },
    },
  })
  store.buy('workshop')
  await store.receive(store.take())
  await store.work(old)
  expect(await store.column('select state from orders')).toEqual([])
  expect(await store.settled()).toEqual({ ticket: 1 })

  store.hookledger = old
  store.buy('', { lines: [{ price: 'price_workshop' }, { price: 'price_pack' }] })
  // An old worker also leaves the event types that nothing handles.
  await store.receive(store.take(/^checkout/))
  await store.bench.rows(`begin; set local session_replication_role = replica;
    update inbox_events set received_at = received_at - interval '10 minutes'; commit`)
  expect(await store.settled()).toEqual({ ticket: 1, tokens: 500 })
  expect(await store.findings()).toEqual(['unknown_price'])
})

test("a connected account's price with our lookup key grants nothing", async () => {
  const store = await open()
  const seller = store.stripe.forAccount('acct_seller')
  const price = seller.createPrice({ lookupKey: 'lifetime', unitAmount: 100 }).id
  seller.completeSession(
    seller.createSession({ lines: [{ price }], metadata: store.billing.tag('ada') }).id,
  )
  expect(await store.settled()).toEqual({})
})

test('an unexpected shape raises a finding, revokes nothing and blocks nothing', async () => {
  const store = await open()
  const sale = store.buy('lifetime')
  const subscription = store.subscribe('team')
  const real = store.take()
  await store.deliver(real)
  store.stripe.refund(sale)
  real.push(...store.take())
  const changes: [string, object | null][] = [
    ['refund.created', { amount: '4900' }],
    ['refund.created', { amount: -1 }],
    ['refund.created', { status: 7 }],
    ['refund.created', { currency: 'eur' }],
    ['refund.created', { id: 're_\u0000' }],
    ['refund.created', { payment_intent: 5 }],
    ['refund.created', null],
    ['checkout.session.completed', { payment_status: 7 }],
    ['checkout.session.completed', { id: 'cs_'.padEnd(250, 'x') }],
    ['invoice.paid', { lines: 'none' }],
    ['invoice.paid', { parent: [] }],
    ['customer.subscription.created', {}],
  ]
  store.stripe.fault({
    match: { path: /subscriptions\// },
    respond: { status: 200, body: { ...subscription, items: { data: [] } } },
  })
  const bad = changes.map(([type, change], index) => {
    const event = real.find((each) => each.type === type)!
    return {
      ...event,
      id: `evt_bad_${index}`,
      data: { object: change && { ...event.data.object, ...change } },
    }
  })
  store.buy('pack')
  await store.deliver([...bad, ...store.take()])
  expect(await store.holdings()).toEqual({ pro: 1, seats: 1, tokens: 4500 })
  expect(await store.findings()).toEqual(bad.map(() => 'dead_event'))
})
