// @module-tag long
/** What a subscriber is told, against what the provider then charges. */
import { expect, it } from 'vitest'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../providers/shared/seller/seller-shop.ts'
import { mount, offers, origin, useShop } from './shop.ts'

const open = useShop()
const subject = 'ada'
const cards = (list, product) => list.offers.find((each) => each.product === product).prices
const inEuros = (unit_amount) => ({ currency_options: { eur: { unit_amount } } })

it('names the last invoice before and after a cancellation, and the renewal of a resumption', async () => {
  const { subscribe, billing, stripe, store, charges, act } = await open()
  const { id } = await subscribe(subject)
  expect(await billing.quote({ subject, cancel: true })).toMatchObject({ next: null })
  await billing.change({ subject, key: 'seats', quantity: 7, prorate: 'next_invoice' })
  const later = await billing.quote({ subject, quantity: 3, when: 'period_end' })
  expect(later.next.amount, 'the deferred seats are added to it').toBeNull()
  const { next, renews, dueNow } = await billing.quote({ subject, cancel: true })
  expect([renews, dueNow, next.amount > 0]).toEqual([false, 0, true])
  await act(subject, 'cancel')
  await store.deliver()
  expect(await billing.statement({ subject })).toMatchObject({
    next,
    nextIfResumed: { at: next.at, amount: next.amount + 21_000 },
  })
  stripe.renewSubscription(id)
  expect(charges(subject)).toEqual([6000, next.amount])
})

it("shows a subscriber's own price after its lookup key has moved, and a visitor the new one", async () => {
  const { subscribe, stripe, store, ask, post } = await open()
  await subscribe(subject, { quantity: 4 })
  const moved = { lookupKey: 'plus_monthly', transferLookupKey: true, interval: 'month' }
  stripe.createPrice({ ...moved, unitAmount: 5500, taxBehavior: 'inclusive' })
  await store.deliver()
  const { body } = await ask(subject, 'statement')
  expect(body.items).toMatchObject([{ product: 'plus', amount: 3000, total: 12_000 }])
  expect(cards(body.offers, 'plus')).toMatchObject([
    { amount: 3000, isOwn: true, isEarlier: true },
    { amount: 30_000, perMonth: 2500, saving: 16 },
  ])
  expect(JSON.stringify(body)).not.toMatch(/secret|private|retired/)
  expect(cards((await ask('', 'offers')).body, 'plus')).toMatchObject([
    { amount: 5500, tax: 'inclusive' },
    { saving: 54 },
  ])
  const { body: quote } = await post(subject, 'quote', { product: 'plus', quantity: 5 })
  expect(quote.next.amount).toBe(15_000)
})

it('schedules no downgrade whose price has risen since its quote', async () => {
  const { subscribe, stripe, post, act, billing } = await open()
  await subscribe(subject)
  const agreed = async () => {
    const { dueNow, next } = (await post(subject, 'quote', { product: 'base' })).body
    return { product: 'base', dueNow, dueNext: next.amount }
  }
  const before = await agreed()
  const moved = { lookupKey: 'base_monthly', transferLookupKey: true, interval: 'month' }
  stripe.createPrice({ ...moved, unitAmount: 2500 })
  expect((await post(subject, 'change', { ...before, key: 'a' })).status).toBe(409)
  expect((await billing.account(subject)).scheduled).toBeNull()
  const after = await agreed()
  expect(after).toMatchObject({ dueNow: 0, dueNext: 2500 })
  expect(await act(subject, 'change', after)).toMatchObject({ status: 'done' })
})

it.each([
  ['JPY', 0],
  ['ISK', 2],
  ['KWD', 3],
])('gives every amount in %s with its exponent', async (currency, exponent) => {
  const { subscribe, stripe, priceOf, ask, change, charges } = await open()
  const code = currency.toLowerCase()
  for (const price of ['plus_monthly', 'token_pack'])
    stripe.updatePrice(priceOf(price), { currency_options: { [code]: { unit_amount: 4500 } } })
  const { id } = await subscribe(subject, { settings: { currency: code } })
  const unit = { amount: 4500, currency, exponent }
  const { body } = await ask(subject, 'statement')
  expect(body).toMatchObject({ currency, exponent, next: { amount: 9000 }, topUps: [unit] })
  expect(cards(body.offers, 'plus')).toMatchObject([unit])
  expect((await ask(subject, 'invoices')).body.invoices).toMatchObject([{ ...unit, amount: 9000 }])
  const { quote } = await change(subject, { product: 'plus', quantity: 3 })
  expect(quote).toMatchObject({ currency, exponent, next: { amount: 13_500 } })
  stripe.renewSubscription(id)
  expect(charges(subject)).toEqual([9000, quote.dueNow, 13_500])
})

it('quotes no renewal beside a discount on one item', async () => {
  const { subscribe, stripe, billing } = await open()
  const { id } = await subscribe(subject)
  const quoted = async () => (await billing.quote({ subject, quantity: 4 })).next.amount
  expect(await quoted()).toBe(12_000)
  const held = structuredClone(stripe.find('subscription', id))
  held.items.data[0].discounts = ['di_item']
  // The simulated Stripe has no discounts on items.
  stripe.fault({ match: { path: `/v1/subscriptions/${id}` }, respond: { status: 200, body: held } })
  expect(await quoted()).toBeNull()
  expect(await billing.statement({ subject })).toMatchObject({ isDiscounted: true })
})

it('shows list prices to a buyer whose first debit failed, because a checkout charges those', async () => {
  const { subscribe, stripe, store, ask, billing } = await open()
  await subscribe(subject, { card: 'debits', outcome: 'processing' }, ({ latest_invoice }) => {
    stripe.settleDebit(latest_invoice, 'failed')
  })
  const moved = { lookupKey: 'plus_monthly', transferLookupKey: true, interval: 'month' }
  stripe.createPrice({ ...moved, unitAmount: 5500 })
  await store.deliver()
  expect(await billing.account(subject)).toMatchObject({
    plan: { product: 'plus' },
    can: { checkout: true },
  })
  expect(cards((await ask(subject, 'statement')).body.offers, 'plus')[0].amount).toBe(5500)
})

it('quotes the new period that follows a free price in classic billing mode', async () => {
  const { subscribe, stripe, store, billing } = await open()
  stripe.configure({ billingMode: 'classic' })
  const moved = { lookupKey: 'base_monthly', transferLookupKey: true, interval: 'month' }
  stripe.createPrice({ ...moved, unitAmount: 0 })
  await subscribe(subject, { price: 'base_monthly', quantity: 1 })
  // The simulated Stripe does not start that period.
  const start = Math.floor(store.clockMs / 1000)
  const period = { start, end: start + 31 * 86_400 }
  const lines = { data: [{ amount: 3000, period }] }
  const body = { amount_due: 3000, total: 3000, currency: 'usd', period_end: start, lines }
  stripe.fault({ match: { path: '/v1/invoices/create_preview' }, respond: { status: 200, body } })
  expect(await billing.quote({ subject, product: 'plus' })).toMatchObject({
    dueNow: 3000,
    next: { at: new Date(period.end * 1000).toISOString(), amount: 3000 },
  })
})

it("gives the provider's name to a retired plan, and to an offer in another currency", async () => {
  const { subscribe, stripe, priceOf, ask } = await open()
  for (const [key, name] of [
    ['euro_eur_monthly', 'Founders'],
    ['base_monthly', 'Starter'],
  ]) {
    const id = stripe.find('price', priceOf(key)).product
    stripe.forget(id)
    stripe.createProduct({ id, name })
  }
  await subscribe(subject, { price: 'euro_eur_monthly', quantity: 1 })
  const { body } = await ask(subject, 'statement')
  expect(body.items).toMatchObject([{ product: 'euro', name: 'Founders' }])
  expect(body.offers.offers[0]).toMatchObject({ product: 'base', name: 'Starter', prices: [] })
})

it("owes only the plan's own invoice, and links to that", async () => {
  const { enter, stripe, billing, priceOf } = await open()
  const { id, customer } = await enter.past_due(subject)
  const failed = stripe.find('subscription', id).latest_invoice
  stripe.createInvoice({ customer, lines: [{ price: priceOf('token_pack'), quantity: 50 }] })
  expect((await billing.statement({ subject })).owed).toEqual({
    amount: 6000,
    failure: 'declined',
    total: 6000,
    url: expect.stringContaining(failed),
  })
  const { invoices } = await billing.invoices({ subject })
  expect(invoices.map(({ subscription }) => subscription)).toEqual([null, id, id])
})

it('promises no money while collection is paused, although access continues', async () => {
  const { subscribe, stripe, store, billing } = await open()
  const { id } = await subscribe(subject)
  stripe.pauseCollection(id, 'void')
  await store.deliver()
  expect(await billing.account(subject)).toMatchObject({
    status: 'active',
    plan: { isCollectionPaused: true },
    can: { change: false, cancel: true },
  })
  expect((await billing.statement({ subject })).next).toBeNull()
  const refused = { status: 'refused', code: 'paused' }
  expect(await billing.resume({ subject, key: 'a' })).toMatchObject(refused)
  expect(await billing.change({ subject, key: 'b', quantity: 9 })).toMatchObject(refused)
  stripe.renewSubscription(id)
  expect(await billing.cancel({ subject, key: 'c' })).toMatchObject({ status: 'done' })
  expect(stripe.find('subscription', id).status, 'the free period goes on').toBe('active')
})

it("chooses, shows and charges prices in the subscription's currency", async () => {
  const euro = { product: 'euro', prices: ['euro_usd_monthly', 'euro_eur_monthly'] }
  const shop = await open({ offers: [offers[0], euro, ...offers.slice(1)] })
  const { subscribe, stripe, priceOf, billing, ask, post, change, charges, store } = shop
  stripe.updatePrice(priceOf('base_monthly'), inEuros(900))
  stripe.updatePrice(priceOf('token_pack'), inEuros(800))
  const start = { price: 'base_monthly', quantity: 1, settings: { currency: 'eur' } }
  const { id } = await subscribe(subject, start)
  const { body } = await ask(subject, 'statement')
  expect(body.offers.offers.map(({ prices }) => prices.map((o) => [o.amount, o.currency]))).toEqual(
    [[[900, 'EUR']], [[2600, 'EUR']], [], [], [[800, 'EUR']]],
  )
  expect(body).toMatchObject({ next: { amount: 900 }, topUps: [{ amount: 800, currency: 'EUR' }] })
  for (const choice of [{ product: 'plus' }, { product: 'euro', price: 'euro_usd_monthly' }])
    expect((await post(subject, 'quote', choice)).status).toBe(400)
  expect((await post(subject, 'top-up', { product: 'pack', on: true, amount: 900 })).status).toBe(
    409,
  )
  const { body: session } = await post(subject, 'checkout', { product: 'pack' })
  expect(stripe.completeSession(session.id)).toMatchObject({ amount_total: 800, currency: 'eur' })
  await store.deliver()
  expect((await ask(subject, 'invoices')).body.purchases).toMatchObject([{ amount: 800 }])

  const { quote } = await change(subject, { product: 'euro' })
  expect(quote).toMatchObject({ currency: 'EUR', next: { amount: 2600 } })
  stripe.renewSubscription(id)
  expect(charges(subject)).toEqual([900, quote.dueNow, 2600])
  await subscribe('bob', start)
  expect(await billing.change({ subject: 'bob', key: 'a', product: 'euro' })).toMatchObject({
    status: 'done',
  })
  expect((await billing.account('bob')).plan.price).toBe('euro_eur_monthly')
})

it.each([
  ['a lasting coupon', { percentOff: 25, duration: 'forever' }, 6750],
  ['a fixed amount', { amountOff: 500, months: 3 }, 8500],
])('quotes the renewal with %s', async (_, coupon, amount) => {
  const { subscribe, stripe, change, charges, ask } = await open()
  stripe.createCoupon({ id: 'OFF', ...coupon })
  const { id } = await subscribe(subject, { discounts: [{ coupon: 'OFF' }] })
  expect(cards((await ask(subject, 'statement')).body.offers, 'plus')[0].isBeforeDiscount).toBe(
    true,
  )
  const { quote } = await change(subject, { product: 'plus', quantity: 3 })
  stripe.renewSubscription(id)
  expect([quote.next.amount, charges(subject).at(-1)]).toEqual([amount, amount])
})

it('asks for a card in a trial that would end without one, and can skip a trial', async () => {
  const { billing, stripe, store } = await open()
  const request = { product: 'plus', successUrl: origin }
  const params = {
    payment_method_collection: 'if_required',
    subscription_data: { trial_settings: { end_behavior: { missing_payment_method: 'cancel' } } },
  }
  const { customer } = stripe.completeSession(
    (await billing.checkout({ ...request, subject, params })).id,
  )
  stripe.completeSession(
    (await billing.checkout({ ...request, subject: 'bob', skipTrial: true })).id,
  )
  await store.deliver()
  expect(await billing.account('bob')).toMatchObject({ status: 'active', trials: ['plus'] })
  expect(await billing.statement({ subject })).toMatchObject({
    next: null,
    withoutPaymentMethod: 'ends',
  })
  expect(await billing.quote({ subject, quantity: 2 })).toMatchObject({
    next: null,
    needsPaymentMethod: true,
  })
  stripe.saveCardInPortal(customer)
  expect(await billing.statement({ subject })).toMatchObject({
    next: { amount: 3000 },
    withoutPaymentMethod: null,
  })
})

it.each([
  [false, false],
  [true, false],
  [false, true],
])(
  'renews on the new card (the portal replaces cards: %s, scheduled: %s)',
  async (portalReplacesCards, isScheduled) => {
    const { billing, stripe, store, post, priceOf } = await open()
    stripe.configure({ portalReplacesCards })
    const request = { subject, product: 'plus', skipTrial: true, successUrl: origin }
    const { customer, subscription } = stripe.completeSession((await billing.checkout(request)).id)
    const usual = stripe.attachMethod('pm_card_visa', customer).id
    stripe.updateCustomer(customer, { defaultMethod: usual })
    await store.deliver()
    if (isScheduled)
      await billing.change({ subject, key: 'a', product: 'base', when: 'period_end' })
    const other = stripe.createSubscription({ customer, price: priceOf('servers_monthly') }).id
    const last4 = async () => (await billing.statement({ subject })).paymentMethod.last4
    expect(await last4()).toBe('4242')

    await post(subject, 'portal', { flow: 'payment_method' })
    expect(
      [await last4(), stripe.find('subscription', other).default_payment_method],
      'if the buyer gives up',
    ).toEqual(['4242', usual])
    stripe.setCard(customer, 'declines')
    stripe.saveCardInPortal(customer)
    expect(await last4()).toBe('4244')
    const { status, items } = stripe.renewSubscription(subscription)
    expect([status, items.data[0].price.unit_amount]).toEqual(['active', isScheduled ? 1000 : 3000])
  },
)

it('redeems a promotion code only if the app allows it, and limits guesses', async () => {
  const { subscribe, stripe, store, ask, post, change, charges, billing } = await open({
    promotionCodes: (_, code) => code !== 'STAFF',
  })
  for (const code of ['HALF', 'MORE', 'STAFF']) {
    stripe.createCoupon({ id: `coupon_${code}`, percentOff: 50, duration: 'forever' })
    await fetch(`${store.url}/v1/promotion_codes`, {
      method: 'POST',
      headers: { authorization: 'Bearer sk_test_0123456789' },
      body: new URLSearchParams({ code, 'promotion[coupon]': `coupon_${code}` }),
    })
  }
  const { id } = await subscribe(subject)
  const choice = (promotionCode) => ({ product: 'plus', quantity: 4, promotionCode })
  expect((await mount(store.hookledger).post(subject, 'quote', choice('HALF'))).status).toBe(400)
  expect((await ask(subject, 'statement')).body.takesPromotionCode).toBe(true)
  const invalid = { status: 422, body: { code: 'HKL_BILLING_PROMOTION_CODE' } }
  for (const code of ['NONE', 'STAFF', 'staff'])
    expect(await post(subject, 'quote', choice(code))).toMatchObject(invalid)
  const { quote, result } = await change(subject, choice('half'))
  stripe.renewSubscription(id)
  expect([result.status, quote.next.amount]).toEqual(['done', 6000])
  expect(charges(subject)).toEqual([6000, quote.dueNow, 6000])
  expect(stripe.all('promotion_code').map((each) => each.times_redeemed)).toEqual([1, 0, 0])
  for (const code of ['MORE', 'FIFTH'])
    expect(await post(subject, 'quote', choice(code))).toMatchObject(invalid)
  expect((await post(subject, 'quote', choice('SIXTH'))).status).toBe(429)
  await expect(billing.change({ subject, key: 'a', quantity: 0 })).rejects.toThrow('billing.cancel')
})

it('gives a balance its total and dates, and tells nothing of a customer that only a tag names', async () => {
  const { subscribe, billing, store, priceOf, ask } = await open()
  await subscribe(subject)
  await billing.spend({ subject, credit: 'tokens', amount: 1500, key: 'a' })
  const { credits, plan } = await billing.account(subject)
  expect(credits.tokens).toEqual({ total: 6000, expiresAt: null, refillsAt: plan.periodEnd })
  store.subscribe('solo', {
    price: priceOf('base_monthly'),
    metadata: { hookledger: 'app:tagged' },
  })
  await store.deliver()
  expect((await ask('tagged', 'statement')).body).toMatchObject({
    items: [],
    next: null,
    offers: null,
  })
})

it.each([
  ['Paddle', mockPaddle, 1000, 1000],
  ['Polar', mockPolar, 800, null],
  ['Lemon Squeezy', mockLemonSqueezy, 1000, null],
])('states the own price and the failed amount on %s', async (_, mock, amount, next) => {
  const seller = await mock()
  const shop = await sellerShop({ seller })
  const who = 'user:42'
  const { ask, post } = mount(shop.hookledger, {
    offers: [{ product: 'monthly' }],
    promotionCodes: true,
    authorize: () => ({ subject: who, email: 'a@example.com', canManage: true }),
  })
  const { subscription } = seller.pay(
    (await post(who, 'checkout', { product: 'monthly' })).body.id,
    false,
  )
  await shop.settle()
  const { body } = await ask(who, 'statement')
  expect(body).toMatchObject({ items: [{ amount }], next: { amount: next }, owed: null })
  expect(body).toMatchObject({ takesPromotionCode: false, isDiscounted: false })
  expect(cards(body.offers, 'monthly')).toMatchObject([{ amount, isOwn: true, isEarlier: false }])
  seller.renew(subscription, false)
  await shop.settle()
  expect((await ask(who, 'statement')).body.owed).toMatchObject({ amount: 1000, total: 1000 })
})

it('quotes no renewal on Lemon Squeezy, and notes a discount that an invoice shows', async () => {
  const seller = await mockLemonSqueezy()
  const { billing, checkout, settle } = await sellerShop({ seller })
  seller.pay((await checkout('seller', 'monthly', { customer_email: 'a@example.com' })).id, true)
  await settle()
  const who = { subject: 'user:42' }
  expect(await billing.statement(who)).toMatchObject({ isDiscounted: true })
  expect((await billing.quote({ ...who, quantity: 4, prorate: 'none' })).next).toEqual({
    at: expect.any(String),
    amount: null,
  })
})

it('skips a trial on Polar and Lemon Squeezy, and says that Paddle cannot', async () => {
  const sellers = {
    polar: await mockPolar(),
    lemon: await mockLemonSqueezy(),
    paddle: await mockPaddle(),
  }
  const { polar, lemon, paddle } = sellers
  const { billing } = await sellerShop(sellers)
  const start = (source) =>
    billing.checkout({ subject, source, product: 'monthly', skipTrial: true, successUrl: origin })
  expect(polar.get('checkouts', (await start('polar')).id).allow_trial).toBe(false)
  expect(lemon.get('checkouts', (await start('lemon')).id).checkout_options.skip_trial).toBe(true)
  paddle.get('prices', paddle.ids.monthly).trial_period = { interval: 'day', frequency: 7 }
  await expect(start('paddle')).rejects.toMatchObject({ code: 'HKL_BILLING_UNSUPPORTED' })
})
