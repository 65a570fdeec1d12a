// @module-tag slow
/** What an action loses at Polar, Paddle and Lemon Squeezy is announced, and a change must allow it. */
import { expect, it } from 'vitest'
import { partsOf } from '../../../../src/hookledger.ts'
import { actingShop, ids } from './acting-shop.ts'

const loss = (kind, text = '') => ({ kind, detail: expect.stringContaining(text) })

it.each(['paddle', 'lemonSqueezy'])(
  '%s loses a deferred proration at any end, and may cut a new year short',
  async (name) => {
    const { billing, subscribe, settle, findings } = await actingShop(name)
    for (const subject of ['ada', 'bob']) await subscribe(subject, { quantity: 1 })
    await settle()
    await billing.change({ subject: 'ada', key: 'up', product: 'max', prorate: 'next_invoice' })
    expect(await billing.cancel({ subject: 'ada', key: 'end' })).toMatchObject({
      status: 'done',
      losses: [loss('proration', 'USD')],
    })

    expect(await billing.cancel({ subject: 'bob', key: 'stop' })).not.toHaveProperty('losses')
    const yearly = { subject: 'bob', product: 'yearly' }
    expect(await billing.change({ ...yearly, key: 'year' })).toMatchObject({
      code: 'would_lose',
      losses: [loss('paid_time')],
    })
    expect(await billing.change({ ...yearly, key: 'stay', resume: true })).toMatchObject({
      status: 'done',
    })
    expect(await findings()).toEqual(['money_forfeited'])
  },
)

it('Polar loses prorations at an end now, and usage only if it is overdue', async () => {
  const shop = await actingShop('polar', (all) => ({
    ...all,
    pro: { ...all.pro, meter: 'events' },
  }))
  const { seller, billing } = shop
  const sold = {}
  for (const subject of ['using', 'portal', 'overdue'])
    sold[subject] = await shop.subscribe(subject)
  await shop.settle()
  const change = (key, to) => billing.change({ subject: 'using', key, ...to })
  const end = async (subject) =>
    (await billing.cancel({ subject, key: subject, when: 'now' })).losses

  await billing.report({ subject: 'using', meter: 'events', amount: 700, key: 'job' })
  for (const when of ['now', 'period_end'])
    expect(await billing.quote({ subject: 'using', product: 'max', when })).toMatchObject({
      losses: [],
    })
  expect(await change('seats', { quantity: 3 })).toMatchObject({ status: 'done' })
  expect(await end('using')).toBeUndefined()

  seller.proratesLater = true
  seller.changeProduct(sold.portal.id, ids.max)
  // The plan's last order is on a later page.
  const [last] = seller.filter('orders', { subscription_id: sold.portal.id })
  for (const id of ['a', 'b', 'c'])
    seller.add('orders', {
      ...last,
      id,
      billing_reason: 'subscription_meter_cycle',
      items: [],
      total_amount: 0,
    })
  expect(await end('portal')).toEqual([loss('proration', '16.00 USD')])

  const { customer_id } = sold.overdue.current
  seller.add('events', {
    name: 'usage',
    customer_id,
    timestamp: seller.now(),
    metadata: { units: 900 },
  })
  seller.renew(sold.overdue.id, false)
  expect(await end('overdue')).toEqual([loss('usage', '900 units (9.00 USD)')])
  expect(await shop.findings()).toEqual(Array(2).fill('money_forfeited'))
})

it.each(['paddle', 'polar', 'lemonSqueezy'])(
  'an end at %s itself reports a deferred upgrade once, and a resumption withdraws the report',
  async (name) => {
    const { hookledger, seller, billing, subscribe, settle, rows } = await actingShop(name)
    const sold = {}
    for (const subject of ['app', 'billed', 'canceled', 'down', 'portal', 'resumed'])
      sold[subject] = (await subscribe(subject, { quantity: 1 })).id
    await settle()
    const change = (subject, product, prorate?) =>
      billing.change({ subject, key: subject, product, prorate })
    for (const subject of ['app', 'canceled', 'resumed'])
      await change(subject, 'max', 'next_invoice')
    await change('down', 'basic', 'next_invoice')
    await change('billed', 'max')
    seller.proratesLater = true
    seller.changeQuantity(sold.portal, 2, true)
    for (const subject of ['canceled', 'resumed'])
      await billing.cancel({ subject, key: `end ${subject}` })
    await billing.resume({ subject: 'resumed', key: 'stay' })
    await settle()
    for (const subject in sold) if (subject !== 'resumed') seller.end(sold[subject])
    await settle()
    await (
      await partsOf(hookledger).reconciler({ decides: true })
    ).run({ actor: 'test', how: 'manual' })
    const lost = expect.stringMatching(/^about (8|10|16|20)\.00 USD/)
    expect(
      await rows(`select o.subject, f.evidence ->> 'lost_proration' as lost
        from findings f join orders o using (order_id) where f.state = 'open' order by 1`),
    ).toEqual(['app', 'canceled', 'portal'].map((subject) => ({ subject, lost })))
  },
)

it('Polar gets a customer for each subject of one address', async () => {
  const { seller, billing, settle, rows } = await actingShop('polar')
  const [successUrl, params] = ['https://app.example', { customer_email: 'ada@example.com' }]
  const portals = new Set()
  for (const subject of ['user', 'team', 'club']) {
    seller.pay((await billing.checkout({ subject, product: 'pro', successUrl, params })).id, false)
    await settle()
    portals.add((await billing.portal({ subject, returnUrl: successUrl })).url)
    expect(await billing.change({ subject, key: subject, product: 'max' })).toMatchObject({
      status: 'done',
    })
  }
  expect(portals.size).toBe(3)

  // A customer that has moved to another subject is not found again by its mark.
  await rows(`update customer_links set subject = 'heir'`)
  for (const subject of ['user', 'team'])
    await billing.checkout({ subject, product: 'servers', successUrl, params })
  expect(seller.all('customers')).toHaveLength(5)
})
