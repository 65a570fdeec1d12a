// @module-tag slow
import { expect, it, vi } from 'vitest'
import { createCheckout } from '../../src/providers/stripe/billing/checkout.ts'
import { products, useStore } from './store.ts'
import { subject, withCard } from './top-up/shop.ts'

const open = useStore()
const sale = { subject, successUrl: 'https://a.test' }

it.each([
  ['is in its group', 'plan', { credits: { tokens: 5 } }, ['paid_twice']],
  ['gives nothing more', undefined, {}, ['paid_twice']],
  ['gives more', undefined, { entitlements: ['pro', 'support'] }, []],
])('sells a lifetime deal beside a subscription that %s', async (_, group, more, findings) => {
  const solo = { ids: { stripe: 'solo' }, entitlements: ['pro'], group, ...more }
  const store = await open({
    billing: { products: { solo, lifetime: { ...products.lifetime, group } } },
  })
  for (const product of ['solo', 'lifetime']) await withCard(store, subject, { product })
  await store.reconcile()
  expect(await store.findings()).toEqual(findings)
  await store.billing.cancel({ subject, key: 'replaced' })
  await store.deliver()
  await store.reconcile()
  expect(await store.findings()).toEqual([])
})

it('leaves one of several simultaneous checkouts of a group open', async () => {
  const plans = ['solo', 'team', 'annual']
  const grouped = plans.map((name) => [name, { ...products[name], group: 'plan' }])
  const store = await open({
    billing: { products: { ...products, ...Object.fromEntries(grouped) } },
  })
  await withCard(store)
  store.stripe.fault({
    match: { method: 'POST', path: '/v1/checkout/sessions' },
    phase: 'before',
    delayMs: 100,
  })
  await Promise.all(plans.map((product) => store.billing.checkout({ ...sale, product })))
  expect(store.stripe.all('checkout.session').map(({ status }) => status)).toEqual([
    'complete',
    'expired',
    'expired',
    'open',
  ])
})

it("passes a line's settings and the portal's flows on, and explains an embedded checkout", async () => {
  let create
  const checkout = (api, input) => {
    create = vi.spyOn(api.checkout.sessions, 'create')
    return createCheckout(api, input)
  }
  const store = await open({ adapter: { checkout } })
  const adjustable = { adjustable_quantity: { enabled: true } }
  await withCard(store, subject, { quantity: 2, params: { line_items: [adjustable] } })
  expect(create.mock.calls[0][0].line_items).toEqual([
    { price: 'price_pack', quantity: 2, ...adjustable },
  ])
  await expect(withCard(store, subject, { params: { ui_mode: 'embedded_page' } })).rejects.toThrow(
    'billing.tag',
  )

  const portal = (more) => store.billing.portal({ subject, returnUrl: 'https://a.test', ...more })
  await portal({ flow: 'payment_method' })
  await portal({ params: { flow_data: { type: 'subscription_cancel' }, locale: 'de' } })
  await expect(portal({ params: { customer: 'cus_other' } })).rejects.toThrow('"customer"')
  await expect(portal({ flow: 'card' })).rejects.toThrow('flow must be')
  expect(store.stripe.all('billing_portal.session')).toMatchObject([
    { flow: { type: 'payment_method_update', after_completion: { type: 'redirect' } } },
    { flow: { type: 'subscription_cancel' }, locale: 'de' },
  ])
})
