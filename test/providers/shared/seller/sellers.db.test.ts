// @module-tag slow
import { expect, it, vi } from 'vitest'
import { importBilling } from '../../../../src/billing/import/import.ts'
import { partsOf } from '../../../../src/hookledger.ts'
import { now } from '../../../../src/testing/simulators/simulated-account.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from './mocks.ts'
import { sellerShop } from './seller-shop.ts'

const allSellers = async () => ({
  paddle: await mockPaddle(),
  polar: await mockPolar(),
  lemon: await mockLemonSqueezy(),
})

const isOfTransaction = ({ body }) => JSON.parse(body).event_type.startsWith('transaction.')

it('sells to one subject through three providers, with confirmation and portal', async () => {
  const sellers = await allSellers()
  const shop = await sellerShop(sellers)
  for (const [source, seller] of Object.entries(sellers)) {
    const { id } = await shop.checkout(source, source === 'polar' ? 'monthly' : 'once', {
      customer_email: 'ada@example.com',
    })
    seller.pay(id)
    const confirmed = async (subject) =>
      (await shop.billing.confirm({ id, source, subject })).outcome
    expect(await confirmed('user:7')).toBe('unknown')
    await expect.poll(() => confirmed('user:42')).toBe(source === 'lemon' ? 'pending' : 'decided')
    expect(
      await shop.billing.portal({ source, subject: 'user:42', returnUrl: 'https://app.example' }),
    ).toEqual({ url: `https://portal.example/${seller.all('customers')[0].id}` })
    const request = { source, subject: 'user:42', returnUrl: 'https://app.example' }
    await expect(shop.billing.portal({ ...request, configuration: 'bpc_1' })).rejects.toThrow(
      'only Stripe has portal configurations',
    )
  }
  expect(await shop.settle()).toEqual({ access: ['monthly', 'once'], tokens: 300 })
})

it('calls a checkout unpaid only while no payment is under way', async () => {
  const sellers = await allSellers()
  const shop = await sellerShop(sellers)
  const attempts = (...statuses) => ({ payments: statuses.map((status) => ({ status })) })
  for (const [source, list, fields, isUnpaid] of [
    ['paddle', 'transactions', {}, true],
    ['paddle', 'transactions', attempts('error', 'dropped'), true],
    ['paddle', 'transactions', attempts('error', 'authorized')],
    ['paddle', 'transactions', attempts('pending_no_action_required')],
    ['paddle', 'transactions', { status: 'paid' }],
    ['polar', 'checkouts', {}, true],
    ['polar', 'checkouts', { status: 'confirmed' }],
    ['lemon'],
  ]) {
    const { id } = await shop.checkout(source, 'once', { customer_email: 'ada@example.com' })
    if (list) Object.assign(sellers[source].get(list, id), fields)
    expect(
      await shop.billing.confirm({ id, source, subject: 'user:42' }),
      JSON.stringify([source, fields]),
    ).toEqual({ outcome: 'pending', isUnpaid })
  }
})

it.each([
  ['once', 'paid'],
  ['monthly', 'active'],
])('confirms a served Paddle checkout of %s as %s, without a request', async (product, state) => {
  const paddle = await mockPaddle()
  const shop = await sellerShop({ paddle })
  const { id } = await shop.checkout('paddle', product)
  paddle.pay(id)
  const fetched = await shop.billing.confirm({ id, subject: 'user:42' })
  expect(fetched).toMatchObject({ state, entitlements: [{ entitlement: product }] })
  await shop.settle()
  const { requests } = paddle
  expect(await shop.billing.confirm({ id, subject: 'user:42' })).toEqual(fetched)
  expect(paddle.requests).toBe(requests)
  expect(await shop.billing.confirm({ id, subject: 'user:7' })).toEqual({ outcome: 'unknown' })
})

it.each([
  ['is not recorded yet', 'active', (paddle) => paddle.takeDeliveries().filter(isOfTransaction)],
  ['is past due', 'past_due', (paddle, id) => paddle.renew(id, false)],
  ['has ended', 'ended', (paddle, id) => paddle.end(id)],
])('asks Paddle about a served checkout whose subscription %s', async (_, state, change) => {
  const paddle = await mockPaddle()
  const shop = await sellerShop({ paddle })
  const { id } = await shop.checkout('paddle', 'monthly')
  paddle.pay(id)
  for (const { headers, body } of change(paddle, paddle.all('subscriptions')[0].id) ?? [])
    await shop.hookledger.ingest({ source: 'paddle', headers, rawBody: Buffer.from(body) })
  await shop.settle()
  const { requests } = paddle
  expect(await shop.billing.confirm({ id, subject: 'user:42' })).toMatchObject({ state })
  expect(paddle.requests).toBeGreaterThan(requests)
})

it('fetches nothing for a Paddle or Polar purchase, unless its subject needs the email address', async () => {
  const sellers = { paddle: await mockPaddle(), polar: await mockPolar() }
  const shop = await sellerShop(sellers, ({ email }) =>
    email === 'ada@example.com' ? 'user:42' : undefined,
  )
  const fetches = () => shop.rows('select from evidence')
  for (const [source, seller] of Object.entries(sellers))
    seller.pay((await shop.checkout(source, 'once')).id)
  expect(await shop.settle()).toEqual({ access: ['once'], tokens: 200 })
  expect(await fetches()).toHaveLength(0)

  const { paddle } = sellers
  paddle.add('customers', { id: 'ctm_ada', email: 'ada@example.com' })
  paddle.send({
    event_id: 'evt_untagged',
    event_type: 'transaction.completed',
    data: {
      ...paddle.all('transactions')[0],
      id: 'txn_b',
      customer_id: 'ctm_ada',
      custom_data: null,
    },
  })
  expect(await shop.settle()).toEqual({ access: ['once'], tokens: 300 })
  expect(await fetches()).toHaveLength(1)
})

it.each([
  ['Paddle', mockPaddle, 0],
  ['Polar', mockPolar, 0],
  ['Lemon Squeezy', mockLemonSqueezy, 1],
])('counts the requests of a renewal on %s', async (_, mock, forCredits) => {
  const seller = await mock()
  const shop = await sellerShop({ seller })
  const { subscription } = seller.pay((await shop.checkout('seller', 'monthly')).id)
  await shop.settle()
  seller.renew(subscription, true)
  const events = seller.takeEvents()
  const requestsFor = async (type) => {
    const before = seller.requests
    seller.send(
      events.find((each) => type.test(each.event_type ?? each.type ?? each.meta.event_name)),
    )
    expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 200 })
    return seller.requests - before
  }
  expect(await requestsFor(/completed|paid|success/)).toBe(forCredits)
  expect(await requestsFor(/updated/)).toBeLessThanOrEqual(1)
})

it('grants a Polar renewal that also bills usage without a request', async () => {
  const polar = await mockPolar()
  const shop = await sellerShop({ polar })
  const { subscription: id } = polar.pay((await shop.checkout('polar', 'monthly')).id)
  await shop.settle()
  polar.renew(id, true)
  const [, paid] = polar.takeEvents()
  const usage = { proration: false, product_price_id: 'usage', amount: 73 }
  paid.data.items.unshift({ ...usage, start_timestamp: now(-30), end_timestamp: now(-1) })
  polar.send(paid)
  const { requests } = polar
  expect([(await shop.settle()).tokens, polar.requests]).toEqual([200, requests])
})

it('tells doctor which ids cannot be checked out', async () => {
  const { paddle, polar, lemon } = await allSellers()
  const remarks = ({ source }, ids) =>
    source.billing.checkSetup(source.calls.client('', AbortSignal.timeout(10_000)), ids)
  paddle.get('prices', '1001').status = 'archived'
  polar.get('products', '1001').is_archived = true
  lemon.get('products', '1001').status = 'draft'
  lemon.get('variants', '1002').status = 'pending'
  for (const seller of [paddle, polar, lemon])
    expect(await remarks(seller, ['1001', '1002'])).toMatchObject([{ id: '1001', isProblem: true }])
  paddle.add('products', { id: 'pro_1002', status: 'archived' })
  expect(await remarks(paddle, ['1002'])).toMatchObject([{ id: '1002', isProblem: true }])
  for (const [seller, id] of [
    [paddle, 'pro_1002'],
    [lemon, 'product:1002'],
  ])
    expect(await remarks(seller, [id])).toEqual([
      { id, text: expect.stringMatching(/cannot sell/) },
    ])
})

it('rejects a simulated refund without a valid amount, and sends nothing', async () => {
  for (const seller of Object.values(await allSellers())) {
    for (const amount of [undefined, 0, 9.99, '1000'])
      for (const refund of [seller.refund, seller.requestRefund ?? seller.refund])
        expect(() => refund('sale', amount)).toThrow(/positive integer in minor units/)
    expect(seller.takeDeliveries()).toEqual([])
  }
})

it('imports earlier subscriptions and refunded sales, without credits', async () => {
  const sellers = await allSellers()
  const shop = await sellerShop(sellers)
  await shop.rows(`update workflow_versions set first_registered_at = now() + interval '1 hour'`)
  for (const [source, seller] of Object.entries(sellers)) {
    seller.pay((await shop.checkout(source, 'monthly')).id)
    seller.refund(seller.pay((await shop.checkout(source, 'once')).id).sale, 1000)
    seller.takeDeliveries()
  }
  const report = await importBilling(partsOf(shop.hookledger), {
    apply: { reason: 'moving', actor: 'test' },
  })
  expect(report).toMatchObject({ subscriptions: 3, sales: 6, unfinished: [] })
  expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 0 })
})

it('prorates on Paddle, and keeps access when the API no longer finds the subscription', async () => {
  const paddle = await mockPaddle()
  const shop = await sellerShop({ paddle })
  const { subscription } = paddle.pay((await shop.checkout('paddle', 'monthly')).id)
  paddle.bill(
    subscription,
    { origin: 'subscription_update' },
    [3, -1].map((quantity) => ({
      price_id: paddle.ids.monthly,
      quantity,
      proration: { rate: '0.5' },
    })),
  )
  paddle.bill(subscription, { origin: 'subscription_payment_method_change' })
  expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 200 })
  paddle.send({
    event_id: 'evt_x',
    event_type: 'subscription.updated',
    data: paddle.all('subscriptions').pop(),
  })
  paddle.send({ event_id: 'evt_y', event_type: 'transaction.completed', data: { id: 'txn_y' } })
  expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 200 })
  expect(await shop.rows(`select event_id from webhook_inbox where state = 'dead'`)).toEqual([
    { event_id: 'evt_y' },
  ])
})

it('rescans old Lemon Squeezy orders only in the window that contains midnight', async () => {
  const lemon = await mockLemonSqueezy()
  lemon.add('orders', { id: 'unchanged', created_at: now(-50), updated_at: now(-50) })
  lemon.add('orders', { id: 'refunded', created_at: now(-40), updated_at: now() })
  const list = async (hour) => {
    const from = new Date(new Date().setUTCHours(hour, 30))
    const query = {
      kind: 'order',
      from,
      to: new Date(+from + 3_600_000),
      cursor: null,
      signal: AbortSignal.timeout(10_000),
    }
    return (await lemon.source.records.list(query)).records.map(({ id }) => id)
  }
  expect([await list(12), await list(23)]).toEqual([[], ['refunded']])
})

it('takes a Polar period from the order, and ignores an order without a product', async () => {
  const polar = await mockPolar()
  const shop = await sellerShop({ polar })
  const { subscription: id } = polar.pay((await shop.checkout('polar', 'monthly')).id)
  const subscription = polar.get('subscriptions', id)
  const period = { start: now(-45), end: now(-15) }
  const items = [
    {
      proration: false,
      product_price_id: 'seat',
      start_timestamp: period.start,
      end_timestamp: period.end,
    },
  ]
  const late = polar.bill(subscription, {
    subscription,
    billing_reason: 'subscription_cycle',
    items,
  })
  polar.bill(subscription, { product_id: null, billing_reason: 'purchase' })
  expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 200 })
  expect(await shop.rows(`select from webhook_inbox where state = 'dead'`)).toEqual([])
  expect(
    await shop.rows(
      `select data from fulfillment_effects where effect_type = 'sale' and effect_reference = $1`,
      [late],
    ),
  ).toMatchObject([{ data: { lines: [{ period }] } }])
})

it('sells a quantity on Polar as seats or units, and refuses it for a fixed price', async () => {
  const polar = await mockPolar()
  const { billing } = await sellerShop({ polar })
  const buy = (amount_type) => {
    polar.get('products', polar.ids.once).prices = [{ amount_type }]
    const successUrl = 'https://app.example'
    return billing.checkout({ subject: 'user:1', product: 'once', quantity: 3, successUrl })
  }
  expect(polar.get('checkouts', (await buy('unit_based')).id)).toMatchObject({ units: 3 })
  await expect(buy('fixed')).rejects.toThrow('no seat-based or unit-based price')
})

it("reads a long window in one scan, because Lemon Squeezy's lists start at the newest", async () => {
  const lemon = await mockLemonSqueezy()
  const shop = await sellerShop({ lemon })
  for (let hours = 30; hours > 0; hours--)
    lemon.add('orders', { status: 'failed', created_at: now(-hours / 24) })
  const respond = vi.spyOn(lemon, 'respond')
  const reconciler = await partsOf(shop.hookledger).reconciler({ decides: true })
  const range = { from: new Date(now(-2)), to: new Date() }
  const report = await reconciler.run({ how: 'range', actor: 'test', kinds: ['order'], ...range })
  expect([report.complete, respond.mock.calls.length]).toEqual([true, 10])
})
