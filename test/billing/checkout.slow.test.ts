import { expect, test } from 'vitest'
import { catalogueProblems } from '../../src/app/billing/check-ids.ts'
import { useStore } from './store.ts'

const open = useStore()
const request = {
  subject: 'ada',
  product: 'bundle',
  successUrl: 'https://shop.example/done?id={CHECKOUT_SESSION_ID}',
}
const returnUrl = 'https://shop.example/account'

test('checkout, confirm and overview serve a buyer before any webhook', async () => {
  const store = await open()
  const { billing, stripe } = store
  const params = {
    metadata: { hookledger: 'app:eve', cart: '7' },
    customer: stripe.createCustomer().id,
    line_items: [],
  }
  const { id } = await billing.checkout({ ...request, quantity: 2, params })
  expect(await billing.confirm({ id, subject: 'ada' })).toEqual({ outcome: 'pending' })
  const session = stripe.completeSession(id)
  expect(session.metadata).toEqual({ hookledger: 'app:ada', cart: '7' })
  expect(session.customer).not.toBe(params.customer)
  expect(await billing.confirm({ id, subject: 'eve' })).toEqual({ outcome: 'unknown' })
  expect(await billing.confirm({ id: 'cs_none', subject: 'ada' })).toEqual({ outcome: 'unknown' })
  const confirmed = (id: string) =>
    expect.poll(() => billing.confirm({ id, subject: 'ada' }), { timeout: 30_000 })
  const seats = { entitlement: 'seats', quantity: 4, validUntil: null }
  await confirmed(id).toEqual({ outcome: 'decided', state: 'paid', entitlements: [seats] })

  const second = stripe.completeSession(
    (await billing.checkout({ ...request, product: 'solo' })).id,
  )
  expect(second.customer).toBe(session.customer)
  await confirmed(second.id).toMatchObject({ outcome: 'decided', state: 'active' })
  await expect(billing.checkout({ ...request, product: 'solo' })).rejects.toMatchObject({
    code: 'HKL_BILLING_SUBSCRIBED',
  })
  const overview = await billing.overview('ada')
  expect(overview).toMatchObject({
    subscriptions: [
      {
        id: second.subscription,
        state: 'active',
        items: [{ product: 'solo', quantity: 1 }],
        periodEnd: expect.any(String),
        endsAt: null,
      },
    ],
    purchases: [
      {
        id,
        state: 'paid',
        items: [{ product: 'bundle', quantity: 2 }],
        amount: 6000,
        currency: 'USD',
      },
    ],
    entitlements: [{ entitlement: 'pro' }, seats],
    balances: { tokens: 1200 },
  })
  await store.deliver()
  await store.bench.db.transaction((tx) =>
    store.hookledger.mergeSubjects(
      { query: (text: string, values?: unknown[]) => tx.execute({ text, values: values as [] }) },
      { from: 'ada', into: 'org', reason: 'test', actor: 'test' },
    ),
  )
  expect(await billing.overview('org')).toEqual(JSON.parse(JSON.stringify(overview)))
  expect(await billing.portal({ subject: 'org', returnUrl })).toEqual({
    url: expect.stringMatching(/^http/),
  })
})

test('concurrent first checkouts share a customer, and a deleted one is replaced', async () => {
  const { billing, stripe } = await open()
  await Promise.all([billing.checkout(request), billing.checkout(request)])
  const customers = stripe.all('customer')
  expect(customers).toHaveLength(1)
  stripe.forget(customers[0]!.id)
  const { id } = await billing.checkout(request)
  expect(stripe.find('checkout.session', id)!.customer).not.toBe(customers[0]!.id)
})

test('a tag does not open the portal of whoever paid', async () => {
  const store = await open()
  store.buy('lifetime', { customer: store.stripe.createCustomer().id })
  await store.deliver()
  await expect(store.billing.portal({ subject: 'ada', returnUrl })).rejects.toMatchObject({
    code: 'HKL_BILLING_NO_CUSTOMER',
  })
})

test('mistakes are named, and create nothing at Stripe', async () => {
  const products = {
    bundle: { ids: { stripe: ['price_typo', 'lifetime', 'price_pack'] }, credits: { tokens: 1 } },
  }
  const { billing, stripe, parts } = await open({ billing: { products } })
  for (const [change, message] of [
    [{ product: 'bundel' }, 'did you mean "bundle"'],
    [{ subject: '' }, 'subject is empty'],
    [{ quantity: 1.5 }, 'quantity must be'],
    [{ successUrl: '/done' }, 'successUrl must be an absolute URL'],
    [{}, 'no lookup key, price or product "price_typo"'],
  ] as const)
    await expect(billing.checkout({ ...request, ...change })).rejects.toThrow(message)
  await expect(billing.balance('ada', 'token')).rejects.toThrow('did you mean "tokens"')
  expect(await catalogueProblems(parts.config)).toEqual([
    expect.stringContaining('bundle.ids.stripe: stripe has no "price_typo"'),
  ])
  stripe.fault({ respond: { status: 500, body: { error: { type: 'api_error' } } } })
  await expect(billing.checkout(request)).rejects.toMatchObject({
    code: 'HKL_BILLING_UNAVAILABLE',
    retryable: true,
  })
  expect(await billing.confirm({ id: 'cs_1', subject: 'ada' })).toEqual({ outcome: 'pending' })
  expect(stripe.all('customer')).toEqual([])
})
