// @module-tag slow
// @module-tag isolated
/** Billing on the oldest supported SDK, with an endpoint that sends today's shapes. */
import { createRequire } from 'node:module'
import { expect, test, vi } from 'vitest'
import { sdkVersion } from '../../../../src/providers/stripe/sdk.ts'
import { useStore } from '../../../billing/store.ts'

vi.mock('../../../../src/base/runtime/optional-packages.ts', () => {
  const require = createRequire(import.meta.url)
  return {
    stripePackageVersion: () => '17.0.0',
    requireOptional: (name) => require(name === 'stripe' ? 'stripe-17' : name),
  }
})

const open = useStore()

test('stripe 17 sells, renews and refunds', async () => {
  expect(sdkVersion()).toBe('2024-09-30.acacia')
  const store = await open()
  const { billing, stripe } = store
  stripe.setWebhookEndpoints([{ url: 'https://shop.example/webhooks/stripe' }])
  const successUrl = 'https://example.com/thanks'
  const { id } = await billing.checkout({ subject: 'ada', product: 'solo', successUrl })
  const subscription = stripe.completeSession(id).subscription as string
  store.buy('pack', { invoiceCreation: true })
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1500 })
  const renewed = stripe.renewSubscription(subscription)
  expect(await store.settled()).toEqual({ pro: 1, tokens: 2500 })
  stripe.refund({ ...store.paymentOf(renewed), amount: 1000 })
  stripe.createCreditNote({ invoice: renewed.latest_invoice as string, amount: 500, refund: 500 })
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1750 })
  expect(await billing.portal({ subject: 'ada', returnUrl: successUrl })).toHaveProperty('url')
  await store.reconcile()
  // Billing reads the events of either version, so the endpoint's newer one is no finding.
  expect(await store.column('select evidence::text from findings')).toEqual([])
})

test('stripe 17 recognizes a trial offer that has ended', async () => {
  const credits = { tokens: { amount: 1000, trial: 50 } }
  const solo = { ids: { stripe: ['solo', 'price_offer'] }, credits }
  const store = await open({ billing: { products: { solo } } })
  store.stripe.createPrice({ id: 'price_offer', unitAmount: 0, interval: 'month' })
  const { id } = store.subscribe('solo', { price: 'price_offer', offerDays: 45 })
  store.stripe.changeSubscription(id, { price: 'price_solo', proration: 'none' })
  expect([await store.settled(), await store.findings()]).toEqual([{ tokens: 50 }, []])
})
