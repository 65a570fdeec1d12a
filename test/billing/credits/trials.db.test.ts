// @module-tag slow
/** Which free lines are trials, and which trials grant credits. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { importBilling } from '../../../src/billing/import/import.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { createShop } from '../../support/shop.ts'
import { day, useStore } from '../store.ts'

const open = useStore()
const tokens = (amount) => ({ tokens: { amount, trial: 50 } })
const products = {
  solo: { ids: { stripe: 'solo' }, group: 'plan', credits: tokens(1000) },
  team: { ids: { stripe: 'team' }, group: 'plan', entitlements: ['seats'] },
  gold: { ids: { stripe: ['gold', 'price_offer'] }, entitlements: ['gold'], credits: tokens(2000) },
}
const by = { actor: 'owner', reason: 'a test' }
const balance = async (store) => (await store.settled()).tokens ?? 0

describe('a trial beside another subscription', () => {
  /** The subject paid for a month so many days ago, and canceled it at once. */
  async function paidBefore(price, daysAgo = 10, input = {}) {
    const store = await open({ billing: { products } })
    const start = Math.floor(store.clockMs / 1000) - daysAgo * day
    const old = store.subscribe(price, { start, ...input })
    store.stripe.cancelSubscription(old.id)
    return { store, old }
  }

  it.each([
    ['its own product', 'solo', 10, 1000],
    ['a product of its group that has no credits', 'team', 10, 0],
    ['another product', 'gold', 10, 2050],
    ['a period that has ended', 'solo', 40, 1050],
  ])('after a payment for %s', async (_, price, daysAgo, expected) => {
    const { store } = await paidBefore(price, daysAgo)
    await store.deliver()
    const { id } = store.subscribe('solo', { trialDays: 20 })
    expect(await balance(store)).toBe(expected)
    store.stripe.renewSubscription(id)
    expect(await balance(store)).toBe(expected + 1000)
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })

  it('grants its credits if that payment was refunded', async () => {
    const { store, old } = await paidBefore('solo')
    store.stripe.refund(store.paymentOf(old))
    await store.deliver()
    store.subscribe('solo', { trialDays: 20 })
    expect(await balance(store)).toBe(50)
  })

  it.each(['later', 'in the same batch'])('grants none if the payment arrives %s', async (when) => {
    const { store } = await paidBefore('solo')
    const late = store.take()
    store.subscribe('solo', { trialDays: 20 })
    if (when === 'later') expect(await balance(store)).toBe(50)
    await store.deliver([...store.take(), ...late])
    expect(await balance(store)).toBe(1000)
  })

  it('keeps its credits if the other subscription begins during it', async () => {
    const { store } = await paidBefore('solo', 5, { trialDays: 14 })
    await store.deliver()
    store.subscribe('solo')
    expect(await balance(store)).toBe(1050)
  })

  it('finds the payment after a merge and a rename', async () => {
    const { store } = await paidBefore('solo', 10, { metadata: { hookledger: 'app:bea' } })
    await store.deliver()
    const merge = { from: 'bea', into: 'ada', ...by }
    const tx = await store.bench.pool.connect()
    await tx.query('begin')
    await store.hookledger.mergeSubjects(tx, merge)
    await tx.query('commit').finally(() => tx.release())
    await store.deploy({ billing: { products: { renamed: products.solo } } })
    store.subscribe('solo', { trialDays: 20 })
    expect(await balance(store)).toBe(1000)
  })

  it('finds a payment that was imported, and so has no lots', async () => {
    const store = await open({ billing: { products } })
    store.clockMs -= 10 * day * 1000
    store.stripe.cancelAtPeriodEnd(store.subscribe('solo').id)
    store.take()
    store.clockMs += 10 * day * 1000
    await importBilling(store.parts, { apply: by })
    store.subscribe('solo', { trialDays: 20 })
    expect(await balance(store)).toBe(0)
  })

  it.each([
    ['Lemon Squeezy', 'Paddle', mockLemonSqueezy, mockPaddle],
    ['Paddle', 'Polar', mockPaddle, mockPolar],
    ['Polar', 'Lemon Squeezy', mockPolar, mockLemonSqueezy],
  ])('grants none after a move from %s to %s', async (_from, _to, ...mocks) => {
    const [old, next] = [await mocks[0](), await mocks[1]()]
    const ids = { old: old.ids.monthly, next: next.ids.monthly }
    const { hookledger, work, close } = await createShop({
      sources: { old: old.source, next: next.source },
      ...{ workflows: [], handlers: [], reconcile: false },
      billing: { products: { pro: { ids, credits: tokens(1000) } } },
    })
    onTestFinished(close)
    const request = { subject: 'ada', product: 'pro', successUrl: 'https://app.example/paid' }
    const [paid, trial] = [
      await hookledger.billing.checkout({ ...request, source: 'old' }),
      await hookledger.billing.checkout({ ...request, source: 'next' }),
    ]
    old.cancel(old.pay(paid.id, false).subscription)
    next.startTrial(trial.id)
    for (const [source, seller] of Object.entries({ old, next })) {
      for (const { headers, body } of seller.takeDeliveries())
        await hookledger.ingest({ source, headers, rawBody: Buffer.from(body) })
      await work()
    }
    const { subscriptions } = await hookledger.billing.overview('ada')
    expect(subscriptions.map(({ state }) => state)).toContain('trialing')
    expect(await hookledger.billing.balance('ada', 'tokens')).toBe(1000)
  })
})

describe("one of Stripe's trial offers", () => {
  /** A paid plan, with an add-on whose trial price is free. */
  async function withOffer(offerDays, catalogue = products) {
    const store = await open({ billing: { products: catalogue } })
    store.stripe.createPrice({ id: 'price_offer', unitAmount: 0, interval: 'month' })
    return {
      store,
      subscribe: () => store.subscribe('solo', { more: [{ price: 'price_offer', offerDays }] }),
    }
  }

  it('grants the credits of a trial once, beside those of the paid item', async () => {
    const { store, subscribe } = await withOffer(45)
    const { id, status, trial_end: trialEnd } = subscribe()
    expect([status, trialEnd]).toEqual(['active', null])
    expect(await store.settled()).toEqual({ gold: 1, tokens: 1050 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    store.stripe.renewSubscription(id)
    expect(await store.settled()).toEqual({ gold: 1, tokens: 2050 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })

  it('leaves a free price without an offer its usual credits', async () => {
    const { store, subscribe } = await withOffer(undefined)
    subscribe()
    expect(await balance(store)).toBe(3000)
  })

  /** The add-on moves to its regular price, and loses its `current_trial`. */
  function endOffer({ stripe }, { id, items }) {
    const change = { id: items.data[1].id, price: 'price_gold' }
    stripe.changeSubscription(id, { items: [change], proration: 'none' })
  }

  it.each([
    ['an offer', 45, 1050],
    ['a free price without an offer', undefined, 3000],
  ])('reads %s rightly after its item has moved on', async (_, offerDays, tokens) => {
    const { store, subscribe } = await withOffer(offerDays)
    endOffer(store, subscribe())
    expect(await balance(store)).toBe(tokens)
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })

  describe('with a key that may not list offers', () => {
    async function restricted(offerDays, catalogue) {
      const opened = await withOffer(offerDays, catalogue)
      const error = { type: 'invalid_request_error', message: 'The key lacks the permission.' }
      const match = { path: '/v1/product_catalog/trial_offers' }
      opened.store.stripe.fault({ match, respond: { status: 403, body: { error } } })
      return opened
    }

    it('grants the paid credits after it has ended, and reports that', async () => {
      const { store, subscribe } = await restricted(45)
      endOffer(store, subscribe())
      expect(await balance(store)).toBe(3000)
      await store.reconcile()
      expect(await store.findings()).toEqual(['unknown_trial'])
    })

    it('is not reported if its product has no credits', async () => {
      const gold = { ...products.gold, credits: undefined }
      const { store, subscribe } = await restricted(45, { ...products, gold })
      endOffer(store, subscribe())
      expect([await balance(store), await store.findings()]).toEqual([1000, []])
    })

    it('is not confused with a running free plan', async () => {
      const { store, subscribe } = await restricted(undefined)
      subscribe()
      expect([await balance(store), await store.findings()]).toEqual([3000, []])
    })

    it('is not confused with a full coupon', async () => {
      const { store } = await restricted(undefined)
      const coupon = 'FREE'
      store.stripe.createCoupon({ id: coupon, percentOff: 100 })
      const { id, latest_invoice: invoice } = store.subscribe('solo', { discounts: [{ coupon }] })
      store.stripe.cancelSubscription(id)
      expect(store.stripe.all('invoice').find((each) => each.id === invoice).total).toBe(0)
      expect([await balance(store), await store.findings()]).toEqual([1000, []])
    })
  })

  it('is a trial on an invoice that has no other line, after it has ended', async () => {
    const { store } = await withOffer(45)
    const { id } = store.subscribe('solo', { price: 'price_offer', offerDays: 45 })
    store.stripe.changeSubscription(id, { price: 'price_gold', proration: 'none' })
    expect(await balance(store)).toBe(50)
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })

  it.each(['runs', 'has ended'])('is a trial in an import if it %s', async (when) => {
    const { store, subscribe } = await withOffer(45)
    store.clockMs -= 10 * day * 1000
    const subscription = subscribe()
    if (when === 'has ended') endOffer(store, subscription)
    store.take()
    await importBilling(store.parts, { apply: by })
    expect(
      await store.column(
        `select jsonb_path_query_array(data, '$.lines[*].trial') from fulfillment_effects where effect_type = 'sale'`,
      ),
    ).toEqual([[false, true]])
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })
})
