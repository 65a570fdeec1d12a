// @module-tag slow
/** The rules of each provider's server that an action must respect, judged by the simulator's money. */
import { describe, expect, it, vi } from 'vitest'
import { partsOf } from '../../../../src/hookledger.ts'
import { actingShop, ids } from './acting-shop.ts'

const done = { status: 'done' }
const refused = (text) => ({
  status: 'refused',
  code: 'provider',
  detail: expect.stringContaining(text),
})
const unsupported = { code: 'HKL_BILLING_UNSUPPORTED' }
const by = { reason: 'asked for it', actor: 'grace' }
const successUrl = 'https://app.example/paid'

describe('Paddle', () => {
  it('sells add-ons and companions, keeps unlisted items, and previews what it charges', async () => {
    const shop = await actingShop('paddle', (products) => ({
      ...products,
      max: { ...products.max, with: ['support'] },
      support: { ids: { shop: '1002' }, entitlements: ['support'] },
    }))
    const { seller, billing, money } = shop
    const subject = 'ada'
    const { id, current } = await shop.subscribe(subject, { quantity: 1, addOns: { servers: 2 } })
    seller.changeItems(
      id,
      [{ price_id: '1003', quantity: 1 }, ...current.items],
      'do_not_bill',
      true,
    )
    await shop.settle()
    expect([money(subject).paid, await shop.access(subject)]).toEqual([
      3000,
      { pro: 1, servers: 2 },
    ])

    const request = { subject, product: 'max', addOns: { servers: 3 } }
    const { dueNow: amount } = await billing.quote(request)
    expect(amount).toBeCloseTo(1000 + 1000 + 500, -1)
    expect(await billing.change({ ...request, key: 'a' })).toMatchObject(done)
    expect(money(subject).paid - 3000).toBeCloseTo(amount, -1)
    await shop.settle()
    expect(await shop.access(subject)).toMatchObject({ max: 1, support: 1, servers: 3 })

    const { paid } = money(subject)
    const back = { subject, product: 'pro', addOns: { servers: 0 }, prorate: 'none', key: 'b' }
    expect(await billing.change(back)).toMatchObject(done)
    expect(current.items.map(({ price_id }) => price_id).sort()).toEqual(['1003', ids.pro])
    seller.advance(31)
    expect(money(subject)).toMatchObject({ paid: paid + 3000, balance: 0 })
  })

  it('bills next_invoice with the renewal, changes a pause for free, and waits for no open invoice', async () => {
    const shop = await actingShop('paddle')
    const { seller, billing, money } = shop
    await shop.subscribe('later')
    seller.pause((await shop.subscribe('paused')).id)
    const { id } = await shop.subscribe('invoiced')
    seller.bill(id, { origin: 'subscription_charge', status: 'billed', collection_mode: 'manual' })
    await shop.settle()
    const change = (subject, more) =>
      billing.change({ subject, key: subject, quantity: 3, ...more })
    expect(await change('later', { prorate: 'next_invoice' })).toMatchObject(done)
    expect(await change('paused')).toMatchObject(done)
    expect(await change('invoiced')).toMatchObject(refused('pay the open transaction'))
    expect(await billing.cancel({ subject: 'invoiced', key: 'c' })).toMatchObject(done)
    expect(money('later').paid).toBe(4000)
    seller.advance(31)
    expect(money('later').paid).toBeCloseTo(4000 + 2000 + 6000, -1)
    expect(money('paused')).toMatchObject({ paid: 4000, plan: { quantity: 3 } })
  })
})

describe('changes that no bill shows', () => {
  async function seats(provider, bought) {
    const shop = await actingShop(provider)
    const { sale } = await shop.subscribe('ada', { quantity: bought })
    await shop.settle()
    let keys = 0
    const sync = (quantity, prorate = 'next_invoice') =>
      shop.billing.change({ subject: 'ada', key: `${++keys}`, quantity, prorate })
    return { ...shop, sale, sync }
  }

  it.each(['paddle', 'polar', 'lemonSqueezy'])(
    'count as money kept or credited on %s',
    async (provider) => {
      const { seller, sale, sync, money, settle } = await seats(provider, 4)
      for (const quantity of [20, 4]) expect(await sync(quantity)).toMatchObject(done)
      seller.refund(sale, 4400)
      expect(await sync(3)).toMatchObject(done)
      for (const prorate of ['next_invoice', 'now'])
        expect(await sync(2, prorate)).toMatchObject({ code: 'unpaid' })
      expect(money('ada')).toMatchObject({ kept: 3600, accrued: expect.closeTo(-2000, -1) })

      seller.advance(31)
      await settle()
      for (const quantity of [2, 1]) expect(await sync(quantity)).toMatchObject(done)
    },
  )

  it.each(['paddle', 'lemonSqueezy'])('give no credit for free seats on %s', async (provider) => {
    const { sync, money } = await seats(provider, 1)
    expect(await sync(5, 'none')).toMatchObject(done)
    await sync(1, 'now')
    expect(money('ada').balance).toBeLessThanOrEqual(2000)
    expect(await sync(1, 'none')).toMatchObject(done)
  })
})

describe('Polar', () => {
  it("takes a price's minimum of seats, and ends a trial only on request", async () => {
    const shop = await actingShop('polar')
    const { seller, billing, money } = shop
    const basic = seller.get('products', ids.basic)
    const { tiers: _, minimum_units: _least, ...price } = basic.prices[0]
    basic.prices[0] = { ...price, amount_type: 'fixed', price_amount: 800 }
    const max = seller.get('products', ids.max)
    max.prices[0].minimum_units = 3
    Object.assign(seller.get('products', ids.yearly), {
      trial_interval: 'day',
      trial_interval_count: 40,
    })
    await shop.subscribe('flat', { product: 'basic', quantity: 1 })
    await shop.subscribe('trial', { isTrial: true })
    const longer = await shop.subscribe('longer', { isTrial: true })
    await shop.settle()
    let keys = 0
    const change = (subject, more) =>
      billing.change({ subject, key: `${++keys}`, product: 'max', ...more })

    await expect(change('flat', { quantity: 1 })).rejects.toThrow('would set the quantity 3')
    expect(await change('flat', { when: 'period_end' })).toMatchObject(refused("when: 'now'"))
    expect(await change('flat')).toEqual(
      expect.not.objectContaining({ applied: expect.anything() }),
    )
    expect(money('flat').plan).toEqual({ product: 'max', quantity: 3 })
    expect(money('flat').paid).toBeCloseTo(9000, -1)
    expect(await change('flat', { product: 'basic' })).toMatchObject(refused('seats or units'))
    await expect(change('flat', { product: 'pro', prorate: 'none' })).rejects.toMatchObject(
      unsupported,
    )
    await expect(change('flat', { addOns: { servers: 1 } })).rejects.toMatchObject(unsupported)

    expect(await change('trial', { product: 'basic' })).toMatchObject(
      refused('would end the trial'),
    )
    const { next } = await billing.quote({ subject: 'longer', product: 'yearly' })
    expect(await change('longer', { product: 'yearly' })).toMatchObject(done)
    expect(next.at).toBe(longer.current.trial_end)
    expect([money('trial').paid, money('longer').paid]).toEqual([0, 0])
    expect(await change('trial', { product: 'pro', endTrial: true })).toMatchObject(done)
    expect(money('trial').paid).toBe(4000)
    await shop.settle()
    expect(await shop.findings()).toEqual([])
  })

  it('shows a scheduled change, and replaces it with a later one', async () => {
    const shop = await actingShop('polar')
    const subject = 'ada'
    await shop.subscribe(subject)
    await shop.settle()
    const later = (key, more) => shop.billing.change({ subject, key, when: 'period_end', ...more })
    const scheduled = async () => (await shop.billing.overview(subject)).subscriptions[0].scheduled
    expect(await later('a', { quantity: 5 })).toMatchObject(done)
    expect(await scheduled()).toMatchObject({ items: [{ product: 'pro', quantity: 5 }] })
    expect(await later('b', { product: 'basic' })).toMatchObject(done)
    expect(await scheduled()).toMatchObject({ items: [{ product: 'basic', quantity: 2 }] })
    shop.seller.advance(31)
    expect(shop.money(subject)).toMatchObject({
      paid: 6000,
      plan: { product: 'basic', quantity: 2 },
    })
  })

  it("refunds at the order's own tax rate if the balance paid part of it", async () => {
    const shop = await actingShop('polar')
    const { sale } = await shop.subscribe('ada', { quantity: 3 })
    const amounts = { net_amount: 5000, tax_amount: 1000, applied_balance_amount: -4000 }
    Object.assign(shop.seller.get('orders', sale), amounts)
    await shop.settle()
    const refund = (amount) =>
      shop.billing.refund({ order: `polar:sale:${sale}`, key: `${amount}`, amount, ...by })
    const returned = () => shop.seller.all('refunds').map((each) => each.amount + each.tax_amount)
    await expect(refund(1500)).rejects.toThrow('pass 1199 as amount')
    expect(await refund(1000)).toMatchObject(done)
    expect(await refund(undefined)).toMatchObject(done)
    expect(returned()).toEqual([1000, 1000])
  })

  it("upgrades only the subject's own free subscription with a checkout", async () => {
    const shop = await actingShop('polar')
    const free = await shop.subscribe('free', { product: 'basic' })
    const paid = await shop.subscribe('paid')
    paid.current.amount = 3200
    await shop.settle()
    const checkout = (subject, { id }) =>
      shop.billing.checkout({
        subject,
        product: 'max',
        successUrl,
        params: { subscription_id: id },
      })
    const { id } = await checkout('free', free)
    expect(shop.seller.get('checkouts', id).subscription_id).toBe(free.id)
    await expect(checkout('paid', paid)).rejects.toThrow('use billing.change')
    await expect(checkout('stranger', free)).rejects.toMatchObject({ code: 'HKL_BILLING_INVALID' })
  })

  it('fetches again if a replica returns a state from before the webhook', async () => {
    const shop = await actingShop('polar')
    const { seller } = shop
    const { id, current } = await shop.subscribe('ada')
    await shop.settle()
    const stale = [structuredClone(current)]
    seller.advance(0.001)
    seller.end(id)
    const respond = seller.respond.bind(seller)
    vi.spyOn(seller, 'respond').mockImplementation(
      (request) =>
        (request.url.pathname.endsWith(`subscriptions/${id}`) && stale.pop()) || respond(request),
    )
    const [revoked] = seller.takeEvents()
    seller.send(revoked)
    await shop.settle()
    expect([stale, await shop.access('ada')]).toEqual([[], {}])
  })
})

describe('Lemon Squeezy', () => {
  it('keeps the seats of a plan, and follows their number without a webhook', async () => {
    const shop = await actingShop('lemonSqueezy')
    const { seller, billing, money } = shop
    const subject = 'ada'
    const { sale } = await shop.subscribe(subject, { quantity: 10 })
    await shop.settle()
    expect(await billing.change({ subject, product: 'max', key: 'a' })).toMatchObject(
      refused('seats'),
    )
    expect(money(subject)).toMatchObject({ paid: 20_000, plan: { product: 'pro', quantity: 10 } })
    for (const [quantity, prorate] of [[12], [11, 'none'], [13, 'next_invoice']]) {
      const request = { subject, quantity, prorate, key: `${quantity}` }
      expect(await billing.change(request)).toMatchObject(done)
      await shop.settle()
      expect(await shop.access(subject)).toEqual({ pro: quantity })
    }
    expect(money(subject).paid).toBeCloseTo(24_000, -1)
    expect(money(subject).accrued).toBeCloseTo(4000, -1)
    await expect(
      billing.change({ subject, addOns: { servers: 1 }, key: 'b' }),
    ).rejects.toMatchObject(unsupported)

    const order = `lemonsqueezy:sale:order-${sale}`
    expect(await billing.refund({ order, key: 'all', ...by })).toMatchObject(done)
    expect(seller.get('orders', sale)).toMatchObject({
      status: 'refunded',
      refunded_amount: 20_000,
    })
  })

  it('finds seats that changed without any webhook or invoice in the daily check', async () => {
    const shop = await actingShop('lemonSqueezy')
    const { current } = await shop.subscribe('ada', { quantity: 5 })
    await shop.settle()
    current.first_subscription_item = { ...current.first_subscription_item, quantity: 2 }
    await shop.rows(
      `update looked_at set answered_at = answered_at - interval '2 days', checked_at = checked_at - interval '2 days'`,
    )
    await (
      await partsOf(shop.hookledger).reconciler({ decides: true })
    ).run({ actor: 'test', how: 'deep' })
    await shop.settle()
    expect(await shop.access('ada')).toEqual({ pro: 2 })
  })
})
