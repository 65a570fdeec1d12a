/** The providers' recorded payloads, read in place from ../shared. The mocks return the recorded objects. */
import { readdirSync, readFileSync } from 'node:fs'
import { handle } from 'hookledger'
import { paypal } from 'hookledger/providers'
import { expect, it, onTestFinished } from 'vitest'
import { createShop } from '../../../support/shop.ts'
import { fromPayPal, servePayPal } from '../../paypal-api.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from './mocks.ts'
import { sellerShop } from './seller-shop.ts'

function payloads(provider) {
  const folder = `../shared/payloads/${provider}`
  return Object.fromEntries(
    readdirSync(folder).map((file) => [
      file.replace(/(\.constructed)?\.json$/, ''),
      JSON.parse(readFileSync(`${folder}/${file}`, 'utf8')),
    ]),
  )
}

async function play(seller, ids, bodies) {
  const shop = await sellerShop({ seller: { ...seller, ids } })
  for (const body of Object.values(bodies)) seller.send(body)
  const result = await shop.settle()
  const open = await shop.rows(
    `select event_type, state, last_error from webhook_inbox where state not in ('processed', 'ignored')`,
  )
  // Billing adds events of its own, such as to fetch a subscription whose first payment has a refund.
  const explained = await shop.rows(
    `select distinct event_key from ledger_decisions where (reason <> '' or order_id is not null)
      and event_key not in (select event_key from webhook_inbox where event_id like 'object:subscription:returned-by:%')`,
  )
  const story = await shop.rows(
    'select event_type, state, last_error, waits_for from webhook_inbox',
  )
  expect(explained, JSON.stringify(story)).toHaveLength(Object.keys(bodies).length)
  return { ...result, open }
}

it('Paddle: ten seats and a one-time item, and a refunded add-on', async () => {
  const [seller, bodies] = [await mockPaddle(), payloads('paddle')]
  seller.add('subscriptions', bodies['subscription.activated'].data)
  seller.add('adjustments', bodies['adjustment.updated'].data)
  const [seats, , once] = bodies['transaction.completed'].data.items.map(({ price }) => price.id)
  // The refund names only the add-on, which the catalogue does not list.
  expect(await play(seller, { once, monthly: seats }, bodies)).toEqual({
    access: ['monthly', 'once'],
    tokens: 1100,
    open: [],
  })
})

it('Polar: a partly refunded purchase and a renewed, then revoked subscription', async () => {
  const [seller, bodies] = [await mockPolar(), payloads('polar')]
  const { product_id: monthly } = seller.add('subscriptions', bodies['subscription.revoked'].data)
  const { product_id: once, total_amount: total } = bodies['order.paid.purchase'].data
  expect(await play(seller, { once, monthly }, bodies)).toEqual({
    access: ['once'],
    tokens: 200 - Math.floor((100 * 600) / total),
    open: [],
  })
})

it('Lemon Squeezy: an order and its initial invoice grant once', async () => {
  const [seller, bodies] = [await mockLemonSqueezy(), payloads('lemonsqueezy')]
  const { id, attributes } = bodies['subscription_updated'].data
  seller.add('subscriptions', { id, ...attributes })
  const priceOf = (name) => String(bodies[name].data.attributes.first_order_item.price_id)
  seller.add('prices', {
    id: priceOf('order_created'),
    category: 'subscription',
    renewal_interval_unit: 'month',
  })
  seller.add('prices', { id: priceOf('order_created.setup-fee'), category: 'one_time' })
  // The trial is a live-mode sample, and the refund's sale is not among the recordings.
  expect(
    await play(seller, { once: 'none', monthly: String(attributes.variant_id) }, bodies),
  ).toEqual({ access: ['monthly'], tokens: 100, open: [] })
})

it("Lemon Squeezy's samples: an order without a price id, and a trial", async () => {
  const seller = await mockLemonSqueezy()
  const { 'order_created.setup-fee': order, 'subscription_created.trial': trial } =
    payloads('lemonsqueezy')
  for (const { data } of [order, trial]) data.attributes.test_mode = true
  seller.add('prices', { variant_id: 1, category: 'one_time' })
  seller.add('subscriptions', { id: trial.data.id, ...trial.data.attributes })
  expect(await play(seller, { once: '1', monthly: '2' }, { order, trial })).toEqual({
    access: ['monthly', 'once'],
    tokens: 100,
    open: [],
  })
})

it.each(Object.values(payloads('paypal')))('PayPal: names $event_type', (body) => {
  // Two of PayPal's samples have a date that does not exist.
  const time = Date.parse(body.create_time)
  const source = paypal({ signingSecrets: ['webhook'], apiKey: 'id:secret' })
  expect(
    source.name({ headers: () => undefined, rawBody: Buffer.from(JSON.stringify(body)) }),
  ).toMatchObject([
    { eventId: body.id, eventType: body.event_type, ...(time && { occurredAt: new Date(time) }) },
  ])
})

it('PayPal: a handler gets the payments, and the other events are ignored with a reason', async () => {
  const events = Object.values(payloads('paypal'))
  const api = await servePayPal(events)
  const apiBase = `http://127.0.0.1:${api.address().port}`
  const isPayment = (type) => type.startsWith('PAYMENT.')
  const types = events.map(({ event_type }) => event_type)
  const shop = await createShop({
    sources: { paypal: paypal({ signingSecrets: ['abcd'], apiBase, apiKey: 'id:secret' }) },
    handlers: [handle('paypal', types.filter(isPayment), async () => {})],
    workflows: [],
  })
  onTestFinished(() => shop.close().then(() => void api.close()))
  for (const { headers, body } of events.map((event) => fromPayPal(event)))
    await shop.hookledger.ingest({ source: 'paypal', headers, rawBody: Buffer.from(body) })
  await shop.work()
  expect(
    await shop.rows(
      'select state, reason from webhook_inbox left join ledger_decisions using (event_key) order by event_key',
    ),
  ).toMatchObject(
    types.map((type) =>
      isPayment(type)
        ? { state: 'processed' }
        : { state: 'ignored', reason: `nothing handles ${type}` },
    ),
  )
})
