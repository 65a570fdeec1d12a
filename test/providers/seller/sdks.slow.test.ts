/** The official SDKs against the simulators: they must read them, and send the requests that the adapters send. */
import * as lemon from '@lemonsqueezy/lemonsqueezy.js'
import { Paddle } from '@paddle/paddle-node-sdk'
import { createPolar, webhooks } from '@polar-sh/sdk/2026-10'
import { afterEach, expect, it, vi } from 'vitest'
import { simulatedSecret } from '../../../src/dev/testing/simulate-seller.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from './mocks.ts'

const tag = { hookledger: 'app:user:1' }
const email = 'buyer@example.com'
const successUrl = 'https://app.example/paid'
const signal = new AbortController().signal
const apiOf = ({ source }) => source.calls.client('', signal)

afterEach(() => void vi.unstubAllGlobals())

function checkout(seller, more = {}) {
  const input = { id: seller.ids.monthly, quantity: 2, tag, successUrl, params: {}, link() {} }
  return seller.source.billing.checkout(apiOf(seller), { ...input, ...more })
}

/** The checkout's new customer, the checkout and the portal. */
async function sell(seller) {
  let customer
  await checkout(seller, { params: { customer_email: email }, link: (id) => (customer = id) })
  await seller.source.billing.portal(apiOf(seller), { customer, returnUrl: successUrl })
}

async function listAll({ source: { records } }) {
  for (const { kind } of records.kinds)
    await records.list({ kind, from: new Date(0), to: new Date(), cursor: null, signal })
}

/** The requests that `work` makes of a new account. */
async function requestsOf(mock, work) {
  const seller = await mock()
  const respond = vi.spyOn(seller, 'respond')
  await work(seller)
  return respond.mock.calls.map(([{ url, body }]) => ({
    path: url.pathname,
    query: Object.fromEntries([...url.searchParams].filter(([, value]) => value !== '')),
    body,
  }))
}

async function withSales(mock) {
  const seller = await mock()
  for (let n = 0; n < 4; n++) {
    const { sale, subscription } = seller.pay((await checkout(seller)).id, false)
    seller.refund(sale, 500)
    seller.renew(subscription, true)
  }
  return seller
}

async function collect(items) {
  const all = []
  for await (const item of items) all.push(item)
  return all
}

const paddleSdk = ({ apiBase }) => new Paddle('key', { environment: apiBase })
const polarSdk = ({ apiBase }) => createPolar({ accessToken: 'key', baseUrl: apiBase })

/** The SDK's host is a constant, so its `fetch` is pointed at the simulator. */
function useLemonSdk({ apiBase }) {
  const local = fetch
  vi.stubGlobal('fetch', (url, init) => {
    const { pathname, search } = new URL(url)
    return local(apiBase + pathname + search, init)
  })
  lemon.lemonSqueezySetup({ apiKey: 'key' })
}

it("sends what Paddle's SDK sends", async () => {
  expect(
    await requestsOf(mockPaddle, (seller) => sell(seller).then(() => listAll(seller))),
  ).toEqual(
    await requestsOf(mockPaddle, async (seller) => {
      const sdk = paddleSdk(seller)
      const { id: customerId } = await sdk.customers.create({ email })
      const items = [{ priceId: seller.ids.monthly, quantity: 2 }]
      await sdk.transactions.create({ items, customData: tag, customerId })
      await sdk.customerPortalSessions.create(customerId, undefined)
      const page = { orderBy: 'id[DESC]', perPage: 200 }
      await sdk.events.list(page).next()
      await sdk.subscriptions.list(page).next()
      await sdk.transactions.list({ ...page, status: ['completed'] }).next()
    }),
  )
})

it("Paddle's SDK pages through the simulator and parses its webhooks", async () => {
  const seller = await withSales(mockPaddle)
  const sdk = paddleSdk(seller)
  const totals = (await collect(sdk.transactions.list())).map(({ details }) => details.totals)
  expect(totals).toMatchObject(Array(8).fill({ grandTotal: '2000' }))
  expect(await collect(sdk.subscriptions.list())).toMatchObject(
    Array(4).fill({ status: 'active', customData: tag, items: [{ quantity: 2 }] }),
  )
  expect(await collect(sdk.adjustments.list())).toMatchObject(
    Array(4).fill({ action: 'refund', status: 'approved', totals: { total: '500' } }),
  )
  // The SDK allows five seconds, so the deliveries are dated ahead.
  for (const event of seller.takeEvents()) {
    const { body, headers } = seller.source.sign({ body: JSON.stringify(event) }, Date.now() + 1e5)
    expect(
      await sdk.webhooks.unmarshal(body, simulatedSecret, headers['paddle-signature']),
    ).toMatchObject({ eventType: event.event_type, data: { id: event.data.id } })
  }
})

it("sends what Polar's SDK sends", async () => {
  expect(await requestsOf(mockPolar, (seller) => sell(seller).then(() => listAll(seller)))).toEqual(
    await requestsOf(mockPolar, async (seller) => {
      const sdk = polarSdk(seller)
      await sdk.products.get(seller.ids.monthly)
      const { id: customer_id } = await sdk.customers.create({ email })
      await sdk.checkouts.create({
        products: [seller.ids.monthly],
        seats: 2,
        metadata: tag,
        customer_id,
        customer_email: email,
        success_url: successUrl,
      })
      await sdk.customerSessions.create({ customer_id, return_url: successUrl })
      for (const list of ['subscriptions', 'orders', 'refunds', 'disputes'])
        await sdk[list].list({ limit: 100 })
    }),
  )
})

it("Polar's SDK pages through the simulator and accepts its webhooks", async () => {
  const seller = await withSales(mockPolar)
  expect(await collect(polarSdk(seller).orders.iterList())).toHaveLength(8)
  for (const { body, headers } of seller.takeDeliveries())
    expect(await webhooks.validateEvent(body, headers, simulatedSecret)).toEqual(JSON.parse(body))
})

it("sends what Lemon Squeezy's SDK sends", async () => {
  const ours = await requestsOf(mockLemonSqueezy, (seller) =>
    sell(seller).then(() => listAll(seller)),
  )
  const theirs = await requestsOf(mockLemonSqueezy, async (seller) => {
    useLemonSdk(seller)
    const variantId = Number(seller.ids.monthly)
    await lemon.getVariant(variantId)
    await lemon.getProduct(variantId)
    const { id } = (await lemon.createCustomer(9, { email, name: email })).data.data
    await lemon.getCustomer(id)
    await lemon.createCheckout(9, variantId, {
      productOptions: { redirectUrl: successUrl, enabledVariants: [variantId] },
      checkoutData: { email, custom: tag, variantQuantities: [{ variantId, quantity: 2 }] },
    })
    await lemon.getCustomer(id)
    for (const list of ['listSubscriptions', 'listOrders', 'listSubscriptionInvoices'])
      await lemon[list]({ page: { number: 1, size: 100 } })
  })
  expect(ours).toEqual(theirs)
})
