// @module-tag slow
/** A run is incomplete if a money check lacks a fetch, but not if the record is another source's. */
import { stripe as stripeSource } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { outOfTime } from '../../../src/recovery/reconciliation/schedule/due.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { products, useLossShop } from '../loss-shop.ts'
import { secret, useStore } from '../store.ts'

const openLossShop = useLossShop()
const openStore = useStore()

it('asks the former Stripe account about a subscription that the new one does not have', async () => {
  const { store, stripe, buyer } = await openLossShop()
  const ada = await buyer('ada', { seats: 2 })
  await ada.change({ quantity: 4, prorate: 'next_invoice' })
  stripe.cancelSubscription(ada.id)
  await store.deliver()

  const account = 'acct_new'
  const fresh = createStripeDouble({ signingSecret: secret, seed: 'new', account })
  fresh.createPrice({ id: 'price_new_team', unitAmount: 8000, interval: 'month' })
  const served = await serveStripeDouble(fresh)
  onTestFinished(() => served.close())
  const team = { ...products.team, ids: { stripe: 'team', next: 'price_new_team' } }
  await store.deploy({
    billing: { products: { ...products, team } },
    sources: {
      next: stripeSource({
        signingSecrets: ['whsec_other_0123456789abcdef'],
        apiKey: 'sk_test_new',
        apiBase: served.url,
        account,
      }),
      stripe: stripeSource({
        signingSecrets: [secret],
        apiKey: 'sk_test_store',
        apiBase: store.url,
        connect: ['acct_seller'],
      }),
    },
  })
  const { runs } = await store.hookledger.reconcile()
  expect(runs.map(({ error }) => error)).toEqual([null, null])
  expect(await store.findings()).toContain('money_forfeited')
})

async function openWithSuspect() {
  const { subscriptions } = stripeSource({ signingSecrets: [secret], apiKey: 'sk_test_x' }).billing
  const read = (...input) => {
    const { items, ...rest } = subscriptions.read(...input)
    return { ...rest, items: items.map((item) => ({ ...item, quantity: item.quantity + 4 })) }
  }
  const store = await openStore({
    adapter: { subscriptions: { ...subscriptions, read } },
    reconcile: { callsPerSecond: 10_000, settleMs: 2000 },
  })
  const { id } = store.subscribe('team')
  await store.deliver()
  store.stripe.fault({ match: { path: `/v1/subscriptions/${id}` }, respond: { status: 500 } })
  return store
}

it('is incomplete if it has queued the fetch of a suspicious subscription, and that has not ended', async () => {
  const store = await openWithSuspect()
  expect(await store.hookledger.reconcile()).toMatchObject({
    complete: false,
    runs: [{ error: expect.stringMatching(/^some checks are left.*a subscription$/) }],
  })
})

it('only runs out of time for that fetch if it has a time budget', async () => {
  const store = await openWithSuspect()
  const reconciler = await store.parts.reconciler({ decides: true })
  const { runs } = await reconciler.runDue(performance.now() + 60_000)
  expect(runs).toMatchObject([{ state: 'incomplete', error: outOfTime }])
})
