// @module-tag long
/** What buyers and sellers are told about groups, seats, expiry, refunds, pauses and declines. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { explainText } from '../../../src/cli/format/explain-text.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { explain } from '../../../src/operator/explain/explain.ts'
import { actingShop } from '../../providers/shared/seller/acting-shop.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../providers/shared/seller/seller-shop.ts'
import { origin, products, useShop } from './shop.ts'

const open = useShop()
const plain = new Proxy({}, { get: () => (text) => text })
const subject = 'ada'

it.each([
  ['plan', undefined, 422],
  [undefined, 'plan', 422],
  ['plan', 'support', 422],
  [undefined, undefined, 200],
])('answers a change from the group %s to %s with %i', async (from, to, status) => {
  const { subscribe, post, billing } = await open(
    { offers: [{ product: 'base' }, { product: 'secret' }] },
    {
      products: {
        base: { ...products.base, group: from },
        secret: { ...products.secret, group: to },
      },
    },
  )
  await subscribe(subject, { price: 'base_monthly', quantity: 1 })
  const choice = { product: 'secret' }
  const replaces = status === 200
  expect((await post(subject, 'checkout', choice)).status).toBe(replaces ? 409 : 200)
  expect((await post(subject, 'change', { ...choice, key: 'a', dueNow: 9000 })).status).toBe(status)
  expect((await billing.account(subject)).plan.product).toBe(replaces ? 'secret' : 'base')
})

it('sells only the seats that were shown, and shows the account if they cannot be counted', async () => {
  let seats = 7
  const { ask, post, stripe } = await open({ offers: [{ product: 'base', quantity: () => seats }] })
  expect((await ask(subject, 'account')).body.quantities).toEqual({ base: 7 })
  seats = 8
  for (const [shownQuantity, status] of [
    [7, 409],
    ['8', 400],
  ])
    expect((await post(subject, 'checkout', { product: 'base', shownQuantity })).status).toBe(
      status,
    )
  expect(stripe.all('checkout.session')).toEqual([])
  seats = NaN
  expect((await ask(subject, 'account')).body.quantities).toEqual({})
})

it('changes a plan and sells a pack only in the quantity that was shown', async () => {
  const quantity = () => 7
  const { subscribe, ask, post, change, billing } = await open({
    offers: ['base', 'plus', 'pack'].map((product) => ({ product, quantity })),
  })
  await subscribe(subject, { price: 'base_monthly' })
  expect((await ask(subject, 'account')).body.quantities).toEqual({ base: 7, plus: 7, pack: 7 })
  const shown = { product: 'plus', shownQuantity: 2 }
  for (const [path, body] of [
    ['checkout', { ...shown, product: 'pack' }],
    ['quote', shown],
    ['change', { ...shown, key: 'a', dueNow: 99_000 }],
  ])
    expect((await post(subject, path, body)).body.code).toBe('HKL_BUYER_STALE')
  const { quote } = await change(subject, { ...shown, shownQuantity: 7 })
  expect([quote.next.amount, (await billing.account(subject)).plan.quantity]).toEqual([21_000, 7])
})

it.each(['void', 'keep_as_draft', 'mark_uncollectible'])(
  'reports the third period of a %s pause once',
  async (mode) => {
    const { subscribe, stripe, store } = await open()
    const { id } = await subscribe(subject)
    stripe.pauseCollection(id, mode)
    const low = { kind: 'access_unpaid', severity: 'low', pause: mode }
    for (const period of [1, 2, 3, 4]) {
      stripe.renewSubscription(id)
      await store.deliver()
      if (period === 1) continue
      await store.reconcile()
      expect(
        await store.bench.rows(
          `select kind, severity, evidence ->> 'cause_detail' as pause from findings`,
        ),
      ).toEqual(period < 3 ? [] : [low])
    }
  },
)

it.each(['with', 'without'])(
  'reports the third period of a free pause on Lemon Squeezy, %s invoices',
  async (invoices) => {
    const { seller, subscribe, settle, hookledger, rows, access } = await actingShop('lemonSqueezy')
    const { id, current } = await subscribe(subject)
    await settle()
    seller.pause(id)
    current.pause = { mode: 'free' }
    const low = { kind: 'access_unpaid', severity: 'low', pause: 'free' }
    for (const period of [1, 2, 3, 4]) {
      seller.advance(32)
      await rows('select advance_billing_clock(32 * 86400000::bigint)')
      if (invoices === 'without')
        for (const each of seller.filter('subscription-invoices', { status: 'void' }))
          seller.remove('subscription-invoices', each.id)
      await settle()
      await hookledger.reconcile()
      expect(
        await rows(`select kind, severity, evidence ->> 'cause_detail' as pause from findings`),
      ).toEqual(period < 3 ? [] : [low])
    }
    expect(await access(subject)).toEqual({ pro: 1 })
  },
)

it.each(['paddle', 'polar', 'lemonSqueezy'])(
  'ends credits on the stated date on %s, and access in a pause',
  async (name) => {
    const credits = { tokens: { amount: 100, expires: 'renewal' } }
    const { seller, subscribe, settle, billing, rows, access } = await actingShop(name, (all) => ({
      pro: { ...all.pro, credits },
    }))
    const skip = async (days) => {
      seller.advance(days)
      await rows('select advance_billing_clock($1::bigint * 86400000)', [days])
      await settle()
    }
    const { id } = await subscribe(subject, { quantity: 1 })
    await settle()
    await billing.spend({ subject, credit: 'tokens', amount: 30, key: 'a' })
    const account = await billing.account(subject)
    const { periodEnd } = account.plan
    const told = { expiring: 70, expiresAt: periodEnd, refillsAt: periodEnd }
    expect(account.credits.tokens).toMatchObject(told)
    await skip(Math.floor((Date.parse(periodEnd) - Date.now()) / 86_400_000))
    expect(await billing.balance(subject, 'tokens')).toBe(70)
    await skip(1)
    expect(await billing.balance(subject, 'tokens')).toBe(100)
    seller.pause(id)
    await skip(35)
    expect(await access(subject)).toEqual({})
  },
)

it('counts all credits that expire on the first day, and no later ones', async () => {
  const { billing } = await open()
  const inHours = (hours) => new Date(Date.now() + hours * 3_600_000)
  const first = inHours(48)
  const gift = { subject, credit: 'tokens', actor: 'support', reason: 'goodwill' }
  for (const [key, expiresAt] of Object.entries({ first, same: inHours(49), later: inHours(73) }))
    await billing.grantCredits({ ...gift, amount: 100, key, expiresAt })
  await billing.spend({ subject, credit: 'tokens', amount: 30, key: 'a' })
  expect((await billing.account(subject)).credits.tokens).toMatchObject({
    expiresAt: first.toISOString(),
    expiring: 170,
  })
})

it('dates the end of credits at the renewal, unless there is none', async () => {
  const plus = { ...products.plus, credits: { tokens: { amount: 3000, expires: 'renewal' } } }
  const { subscribe, billing } = await open({}, { products: { ...products, plus } })
  await subscribe(subject)
  await billing.spend({ subject, credit: 'tokens', amount: 1000, key: 'a' })
  const { plan, credits } = await billing.account(subject)
  expect(credits.tokens).toMatchObject({ expiresAt: plan.periodEnd, expiring: 5000 })
  await billing.cancel({ subject, key: 'b' })
  const { expiresAt } = (await billing.account(subject)).credits.tokens
  expect(Date.parse(expiresAt) - Date.parse(plan.periodEnd)).toBe(3 * 86_400_000)
})

it('shows a partial refund on a purchase and its invoice, until the refund fails', async () => {
  const { billing, stripe, store, ask } = await open()
  const params = { invoice_creation: { enabled: true } }
  const { id } = await billing.checkout({ subject, product: 'pack', successUrl: origin, params })
  const refund = stripe.refund({
    paymentIntent: stripe.completeSession(id).payment_intent,
    amount: 200,
  })
  const returned = async () => {
    await store.deliver()
    const { invoices, purchases } = (await ask(subject, 'invoices')).body
    return [...invoices, ...purchases].map((row) => row.returned)
  }
  expect(await returned()).toEqual([200, 200])
  stripe.failRefund(refund.id)
  expect(await returned()).toEqual([undefined, undefined])
})

it("adds up an invoice's refunds, and counts one with a credit note once", async () => {
  const { subscribe, stripe, store, ask } = await open()
  const made = await subscribe(subject)
  stripe.refund({ ...store.paymentOf(made), amount: 750 })
  stripe.createCreditNote({ invoice: made.latest_invoice, amount: 500, refund: 500 })
  await store.deliver()
  const { invoices } = (await ask(subject, 'invoices')).body
  expect(invoices).toMatchObject([{ state: 'paid', amount: 6000, returned: 1250 }])
})

it.each([
  ['insufficient_funds', 'insufficient_funds'],
  ['stolen_card', 'declined'],
])('tells the seller %s, and the buyer %s', async (code, failure) => {
  const facts = []
  const { enter, stripe, store, ask } = await open(
    {},
    { afterCommit: { pastDue: ({ fact }) => facts.push(fact) } },
  )
  const body = {
    status: 'requires_payment_method',
    last_payment_error: { code: 'card_declined', decline_code: code },
  }
  stripe.fault({ match: { path: /payment_intents\/pi_/ }, respond: { status: 200, body } })
  const { id } = await enter.past_due(subject)
  const { owed } = (await ask(subject, 'statement')).body
  expect([...facts, owed]).toMatchObject([{ failure }, { failure }])
  expect(JSON.stringify([facts, owed])).not.toContain('stolen')
  expect(explainText(await explain(store.bench.db, `stripe:subscription:${id}`), plain)).toContain(
    code,
  )
})

it('embeds a checkout under the guards against a second subscription', async () => {
  const { billing, stripe } = await open()
  const request = { subject, product: 'base', successUrl: origin, embedded: true }
  for (const bad of [
    { embedded: 'yes' },
    { embedded: null },
    { successUrl: '/paid' },
    { quantity: 0 },
    { params: { return_url: origin } },
    { cancelUrl: origin },
    { params: { ui_mode: 'elements' } },
  ])
    await expect(billing.checkout({ ...request, ...bad })).rejects.toMatchObject({
      code: 'HKL_BILLING_INVALID',
    })
  expect(stripe.all('customer')).toEqual([])
  const hosted = await billing.checkout({ ...request, embedded: false })
  const { id, clientSecret } = await billing.checkout(request)
  expect(stripe.find('checkout.session', hosted.id).status).toBe('expired')
  expect(await billing.checkout(request)).toEqual({ id, clientSecret })
  expect(stripe.completeSession(id)).toMatchObject({
    client_secret: clientSecret,
    return_url: origin,
  })
  await expect(billing.checkout(request)).rejects.toMatchObject({ code: 'HKL_BILLING_SUBSCRIBED' })
  expect(await billing.confirm({ subject, id })).toMatchObject({ state: 'active' })
})

it.each([
  ['Paddle', mockPaddle, 'declined'],
  ['Polar', mockPolar, 'expired_card'],
  ['Lemon Squeezy', mockLemonSqueezy, undefined],
])(
  'states a partial refund and a decline on %s, and embeds no checkout',
  async (name, mock, failure) => {
    const seller = await mock()
    const { billing, checkout, settle, hookledger } = await sellerShop({ seller })
    const who = { subject: 'user:42' }
    await expect(
      billing.checkout({ ...who, product: 'monthly', successUrl: origin, embedded: true }),
    ).rejects.toMatchObject({ code: 'HKL_BILLING_UNSUPPORTED' })
    const { subscription } = seller.pay(
      (await checkout('seller', 'monthly', { customer_email: 'a@example.com' })).id,
      false,
    )
    await settle()
    await billing.refund({
      order: (await billing.overview(who.subject)).invoices[0].order,
      amount: 250,
      actor: 'support',
      reason: 'goodwill',
      key: 'a',
    })
    await settle()
    expect((await billing.invoices(who)).invoices).toMatchObject([{ state: 'paid', returned: 250 }])
    seller.renew(subscription, false)
    if (name === 'Polar')
      seller.add('payments', {
        id: 'payment',
        order_id: seller.all('orders').find(({ paid }) => !paid).id,
        decline_reason: failure,
      })
    await settle()
    expect((await billing.statement(who)).owed.failure).toBe(failure)
    const story = await explain(
      partsOf(hookledger).database(),
      (await billing.account(who.subject)).plan.order,
    )
    expect(/failed\s+with\s+(\w+)/.exec(explainText(story, plain))?.[1]).toBe(failure)
  },
)

it("quotes the renewal of a price with a country's own amount from Paddle's preview", async () => {
  const seller = await mockPaddle()
  const { billing, checkout, settle } = await sellerShop({ seller })
  const unit_price = { amount: '900', currency_code: 'EUR' }
  seller.get('prices', seller.ids.monthly).unit_price_overrides = [
    { country_codes: ['DE'], unit_price },
  ]
  seller.pay((await checkout('seller', 'monthly', { customer_email: 'a@example.com' })).id, false)
  await settle()
  const request = { subject: 'user:42', quantity: 3 }
  const { next } = await billing.quote(request)
  await billing.change({ ...request, key: 'a' })
  expect([next, (await billing.statement({ subject: 'user:42' })).next]).toMatchObject([
    { amount: 3000 },
    { amount: 3000 },
  ])
})

it("prices a Polar subscriber's plan and deferred proration in its second currency", async () => {
  const seller = await mockPolar()
  const { billing, checkout, settle } = await sellerShop({ seller })
  const { id } = await checkout('seller', 'monthly', { customer_email: 'a@example.com' })
  const row = seller.get('subscriptions', seller.pay(id, false).subscription)
  await settle()
  const { prices } = seller.get('products', row.product_id)
  const tiers = { type: 'volume', tiers: [{ bound: null, unit_amount: '90000' }] }
  prices.push({ ...prices[0], id: 'yen', price_currency: 'jpy', tiers })
  Object.assign(row, { currency: 'jpy', prices: prices.slice(-1), seats: 2 })
  const who = { subject: 'user:42' }
  expect(await billing.statement(who)).toMatchObject({
    currency: 'JPY',
    items: [{ total: 180_000 }],
  })
  const { losses } = await billing.quote({ ...who, cancel: true, when: 'now' })
  expect(losses.find(({ kind }) => kind === 'proration').detail).toMatch(/about \D*(89|90),?\d{3}/)
})

it("quotes a renewal in a coupon's second currency", async () => {
  const { subscribe, stripe, priceOf, billing } = await open()
  stripe.updatePrice(priceOf('base_monthly'), { currency_options: { eur: { unit_amount: 900 } } })
  const coupon = stripe.createCoupon({ id: 'loyal', amountOff: 200, duration: 'forever' })
  await subscribe(subject, {
    price: 'base_monthly',
    discounts: [{ coupon: coupon.id }],
    settings: { currency: 'eur' },
  })
  const body = { ...coupon, currency_options: { eur: { amount_off: 150 } } }
  stripe.fault({ match: { path: /coupons/ }, respond: { status: 200, body } })
  expect((await billing.quote({ subject, quantity: 3 })).next.amount).toBe(2550)
})

it("reports a failed payment while Stripe's lookup of the reason is down", async () => {
  const facts = []
  const { enter, stripe, ask } = await open(
    {},
    { afterCommit: { pastDue: ({ fact }) => facts.push(fact) } },
  )
  stripe.fault({
    match: { path: /payment_intents\/pi_/ },
    respond: { status: 503, headers: { 'stripe-should-retry': 'false' }, body: { error: {} } },
  })
  await enter.past_due(subject)
  expect(facts.map(({ failure }) => failure)).toEqual([undefined])
  const { owed } = (await ask(subject, 'statement')).body
  expect(owed).toEqual({ amount: 6000, total: 6000, url: expect.any(String) })
})

it.each([
  ['Polar', mockPolar, /\/v1\/payments/],
  ['Paddle', mockPaddle, /\/transactions\/[^/?]+$/],
])(
  "reports a failed payment while %s's lookup of the reason is down",
  async (name, mock, lookup) => {
    const seller = await mock()
    const { billing, checkout, settle } = await sellerShop({ seller })
    const { id } = await checkout('seller', 'monthly', { customer_email: 'a@example.com' })
    const { subscription } = seller.pay(id, false)
    await settle()
    seller.renew(subscription, false)
    // Paddle has the reason in the sale, which its events need.
    if (name === 'Paddle') await settle()
    const { fetch } = globalThis
    const outage = vi.fn(async () => new Response('{}', { status: 503 }))
    const spy = vi
      .spyOn(globalThis, 'fetch')
      .mockImplementation((url, init) => (lookup.test(String(url)) ? outage() : fetch(url, init)))
    onTestFinished(() => spy.mockRestore())
    await settle()
    expect((await billing.account('user:42')).plan.state).toBe('past_due')
    expect((await billing.statement({ subject: 'user:42' })).owed.amount).toBeGreaterThan(0)
    expect(outage).toHaveBeenCalled()
  },
)
