// @module-tag slow
import { describe, expect, onTestFinished, test } from 'vitest'
import { catalogueProblems } from '../../src/billing/calls/check-ids.ts'
import { partsOf } from '../../src/hookledger.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../providers/shared/seller/mocks.ts'
import { createShop } from '../support/shop.ts'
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
  const unpaid = { outcome: 'pending', isUnpaid: true }
  expect(await billing.confirm({ id, subject: 'ada' })).toEqual(unpaid)
  expect(await billing.confirm({ id, subject: 'eve' })).toEqual({ outcome: 'unknown' })
  const session = stripe.completeSession(id)
  expect(session.metadata).toEqual({ hookledger: 'app:ada', cart: '7' })
  expect(session.customer).not.toBe(params.customer)
  expect(await billing.confirm({ id, subject: 'eve' })).toEqual({ outcome: 'unknown' })
  expect(await billing.confirm({ id: 'cs_none', subject: 'ada' })).toEqual({ outcome: 'unknown' })
  const confirmed = (id: string) => expect.poll(() => billing.confirm({ id, subject: 'ada' }))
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
    invoices: [{ order: expect.stringContaining(':sale:in_'), items: [{ product: 'solo' }] }],
    entitlements: [{ entitlement: 'pro' }, seats],
    balances: { tokens: 1200 },
  })
  const { entries } = await billing.history({ subject: 'ada' })
  expect(entries.map(({ order }) => order)).toEqual(
    [...overview.invoices, ...overview.purchases].map(({ order }) => order),
  )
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

test('a subject that was built from a missing value is refused, and never served', async () => {
  const store = await open()
  for (const id of [undefined, null, NaN, '', {}, Promise.resolve(), 'undefined:seat:1']) {
    const subject = `user:${id}`
    await expect(store.billing.checkout({ ...request, subject })).rejects.toMatchObject({
      code: 'HKL_SUBJECT_INVALID',
    })
    expect(() => store.billing.tag(subject)).toThrow('missing value')
  }
  for (const subject of ['email:null@example.com', 'user:nullable', 'user:0'])
    expect(store.billing.tag(subject)).toEqual({ hookledger: `app:${subject}` })
  const { order } = store.buy('lifetime', { metadata: { hookledger: 'app:user:undefined' } })
  expect(await store.settled('user:undefined')).toEqual({})
  await store.link(order, 'ada')
  expect(await store.settled()).toEqual({ pro: 1 })
})

test('an erased subject buys again as a new customer', async () => {
  const store = await open()
  const buy = async () =>
    store.stripe.completeSession(
      (await store.billing.checkout({ ...request, subject: 'user:ada' })).id,
    )
  const first = await buy()
  await store.deliver()
  await store.hookledger.erase({ subject: 'user:ada', reason: 'test', actor: 'test' })
  expect((await buy()).customer).not.toBe(first.customer)
  expect(await store.settled('user:ada')).toEqual({ seats: 2, tokens: 100 })
})

describe('plans', () => {
  const plan = { group: 'plan', trialDays: 14, entitlements: ['pro'] }
  const products = {
    solo: { ...plan, ids: { stripe: ['solo', 'annual'] } },
    team: { ...plan, ids: { stripe: 'team' } },
    addOn: { ids: { stripe: 'gold' }, trialDays: 7, entitlements: ['gold'] },
  }
  const solo = { ...request, product: 'solo' }
  const subscribe = async (store, more) => {
    const { subscription } = store.stripe.completeSession(
      (await store.billing.checkout({ ...solo, ...more })).id,
    )
    await store.deliver()
    return store.stripe.find('subscription', subscription)
  }

  test('price chooses among the ids, and line_items cannot', async () => {
    const store = await open({ billing: { products } })
    const lines = (price) => ({ params: { line_items: [{ price, quantity: 1 }] } })
    for (const [more, message] of [
      [{ price: 'team' }, 'price of product "solo"'],
      [lines('price_annual'), 'pass price: "annual"'],
      [lines('team'), 'pass price: "team"'],
      [lines('price_workshop'), 'cannot add a price'],
      [lines('price_none'), 'cannot add a price'],
    ])
      await expect(store.billing.checkout({ ...solo, ...more })).rejects.toThrow(message)
    expect(store.stripe.all('customer')).toEqual([])
    await store.billing.checkout({ ...solo, ...lines('price_solo') })
    const { items } = await subscribe(store, { price: 'annual' })
    expect(items.data[0].price.id).toBe('price_annual')
  })

  test('a group has one subscription and one trial, also after a rename', async () => {
    const store = await open({ billing: { products } })
    const first = await subscribe(store, {})
    expect(first.trial_end - first.trial_start).toBe(14 * 86_400)
    const { solo: starter, ...others } = products
    await store.deploy({ billing: { products: { ...others, starter } } })
    await expect(subscribe(store, { product: 'team' })).rejects.toMatchObject({
      code: 'HKL_BILLING_SUBSCRIBED',
      message: expect.stringContaining('"starter" of the group "plan"'),
    })
    expect(await subscribe(store, { product: 'addOn' })).toMatchObject({ status: 'trialing' })
    store.stripe.cancelSubscription(first.id)
    await store.deliver()
    expect(await subscribe(store, { product: 'team' })).toMatchObject({ status: 'active' })
    expect(await subscribe(store, { product: 'team', subject: 'bob' })).toMatchObject({
      status: 'trialing',
    })
  })

  test('only one session of a group can be paid', async () => {
    const { billing, stripe } = await open({ billing: { products } })
    const payable = () =>
      stripe
        .all('checkout.session')
        .filter(({ status }) => status === 'open')
        .map(({ id }) => id)
        .sort()
    const [first, second] = await Promise.all([billing.checkout(solo), billing.checkout(solo)])
    expect([second, await billing.checkout(solo)]).toEqual([first, first])
    const addOn = await billing.checkout({ ...solo, product: 'addOn' })
    for (const product of ['team', 'solo']) {
      const { id } = await billing.checkout({ ...solo, product })
      expect(payable()).toEqual([id, addOn.id].sort())
    }
  })
})

describe('on the other providers', () => {
  async function shopOf(seller, products) {
    const shop = await createShop({
      sources: { seller: seller.source },
      workflows: [],
      handlers: [],
      reconcile: false,
      billing: { products },
    })
    onTestFinished(() => shop.close())
    return shop
  }

  test('Polar starts the trial once', async () => {
    const polar = await mockPolar()
    const shop = await shopOf(polar, {
      pro: { ids: { seller: polar.ids.monthly }, trialDays: 14, entitlements: ['pro'] },
    })
    const checkout = async () =>
      polar.get(
        'checkouts',
        (await shop.hookledger.billing.checkout({ ...request, product: 'pro' })).id,
      )
    const first = await checkout()
    expect(first).toMatchObject({ trial_interval: 'day', trial_interval_count: 14 })
    polar.end(polar.startTrial(first.id).subscription)
    for (const { headers, body } of polar.takeDeliveries())
      await shop.hookledger.ingest({ source: 'seller', headers, rawBody: Buffer.from(body) })
    await shop.work()
    const later = await checkout()
    expect([later.allow_trial, later.trial_interval]).toEqual([false, undefined])
  })

  test.each(Object.entries({ mockPaddle, mockPolar, mockLemonSqueezy }))(
    'doctor names monthly credits on a one-time price of %s',
    async (_, mock) => {
      const seller = await mock()
      const product = (id) => ({
        ids: { seller: id },
        credits: { tokens: { amount: 1, every: 'month' } },
      })
      const shop = await shopOf(seller, {
        once: product(seller.ids.once),
        monthly: product(seller.ids.monthly),
      })
      expect(await catalogueProblems(partsOf(shop.hookledger).config)).toEqual([
        expect.stringContaining('products.once.credits.tokens.every'),
      ])
    },
  )
})

test('doctor names monthly credits on a one-time price of Stripe', async () => {
  const credits = { tokens: { amount: 1, every: 'month' } }
  const { parts } = await open({
    billing: { products: { both: { ids: { stripe: ['annual', 'lifetime'] }, credits } } },
  })
  expect(await catalogueProblems(parts.config)).toEqual([
    expect.stringContaining('both.credits.tokens.every: "lifetime" is a one-time price'),
  ])
})
