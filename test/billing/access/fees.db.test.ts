/** A one-time line that only its product's id matches with a subscribed plan. */
import Stripe from 'stripe'
import { expect, test } from 'vitest'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { useStore } from '../store.ts'

const open = useStore()
const plan = { ids: { stripe: 'prod_plan' }, entitlements: ['pro'], credits: { tokens: 1000 } }
const pack = { ids: { stripe: 'prod_pack' }, credits: { tokens: 500 } }

async function shop(products = { plan, pack }) {
  const store = await open({ billing: { products } })
  const prices = [
    { id: 'price_month', product: 'prod_plan', interval: 'month' },
    { id: 'price_setup', product: 'prod_plan' },
    { id: 'price_tokens', product: 'prod_pack' },
  ]
  for (const id of ['prod_plan', 'prod_pack']) store.stripe.createProduct({ id, name: id })
  for (const price of prices) store.stripe.createPrice({ unitAmount: 1000, ...price })
  return store
}

const subscribe = (store, subject = 'ada', prices = ['price_setup']) =>
  store.subscribe('month', {
    oneTime: prices.map((price) => ({ price })),
    metadata: { hookledger: `app:${subject}` },
  })

async function sync(store, products, options = {}) {
  await store.deploy({ billing: { products } })
  const report = await syncBilling(store.parts, {
    ...options,
    apply: { reason: 'test', actor: 'test' },
  })
  await store.deliver()
  return report
}

test('a setup fee grants nothing, and a pack beside it does', async () => {
  const store = await shop()
  const { id } = subscribe(store, 'ada', ['price_setup', 'price_tokens'])
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1500 })
  store.stripe.cancelSubscription(id)
  await store.reconcile()
  await sync(store, { plan, pack })
  expect(await store.holdings()).toEqual({ tokens: 1500 })
  expect(await store.findings()).toEqual(['unlisted_fee'])
  expect(await store.failedChecks()).toEqual([])
})

test('fees with inline prices are asked about once for their product', async () => {
  const store = await shop()
  const { hostname: host, port } = new URL(store.url)
  const api = new Stripe('sk_test_store', { host, port, protocol: 'http' })
  for (const subject of ['ada', 'bob']) {
    const fee = { product: 'prod_plan', currency: 'usd', unit_amount: 500 }
    const { id } = await api.checkout.sessions.create({
      mode: 'subscription',
      success_url: 'https://shop.example/thanks',
      line_items: [
        { price: 'price_month', quantity: 1 },
        { price_data: fee, quantity: 1 },
      ],
      subscription_data: { metadata: { hookledger: `app:${subject}` } },
    })
    store.stripe.completeSession(id)
  }
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1000 })
  expect(await store.findings()).toEqual(['unlisted_fee'])
})

test('the same price grants if it is bought alone', async () => {
  const store = await shop()
  subscribe(store, 'ada', [])
  store.buy('setup')
  expect(await store.settled()).toEqual({ pro: 1, tokens: 2000 })
  expect(await store.findings()).toEqual([])
})

test('it grants once its price is listed', async () => {
  const store = await shop()
  subscribe(store)
  await store.deliver()
  await sync(store, { plan, setup: { ids: { stripe: 'price_setup' }, entitlements: ['help'] } })
  expect(await store.holdings()).toEqual({ pro: 1, help: 1, tokens: 1000 })
})

test('it grants nothing if the product is listed after the sale', async () => {
  const store = await shop({ pack })
  const { id } = subscribe(store)
  await store.deliver()
  await sync(store, { plan, pack })
  store.stripe.cancelSubscription(id)
  expect(await store.settled()).toEqual({ tokens: 1000 })
  expect(await store.findings()).toEqual(['unlisted_fee'])
})

test('a fee that has granted keeps that, until its price is listed without entitlements', async () => {
  const store = await shop({ plan: { ...plan, ids: { stripe: ['prod_plan', 'price_setup'] } } })
  store.stripe.cancelSubscription(subscribe(store).id)
  await store.deliver()
  await sync(store, { plan })
  expect([await store.holdings(), await store.findings()]).toEqual([{ pro: 1, tokens: 2000 }, []])
  await sync(store, { plan, setup: { ids: { stripe: 'price_setup' } } }, { lower: true })
  expect(await store.holdings()).toEqual({ tokens: 2000 })
})
