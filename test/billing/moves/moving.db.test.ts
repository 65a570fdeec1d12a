// @module-tag long
// @module-tag isolated
/** A subscriber moves to another source, by the provider's import or by a checkout. */
import { describe, expect, test, vi } from 'vitest'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const returnUrl = 'https://shop.example/account'

async function started(from, to, terms) {
  const shop = await open({ from, to })
  await shop.start(terms)
  return shop
}

async function canceled(from, to, terms) {
  const shop = await started(from, to, terms)
  await shop.cancelOld()
  return shop
}

const refusal = (code) => ({ code: `HKL_BILLING_${code}` })
const planOf = async (shop) => (await shop.billing.account(subject)).plan
const tokensOf = (shop) => shop.billing.balance(subject, 'tokens')

describe('a checkout at another source', () => {
  test.each([...everyProvider.map((from) => [from, 'stripe']), ['lemonSqueezy', 'polar']])(
    'from %s to %s charges when the paid time ends',
    async (from, to) => {
      const shop = await started(from, to)
      await expect(shop.checkout()).rejects.toMatchObject(refusal('SUBSCRIBED'))
      await shop.cancelOld()
      await expect(shop.checkout({ source: 'old' })).rejects.toMatchObject(refusal('SUBSCRIBED'))
      const { subscription } = await shop.checkout()
      const plan = await planOf(shop)
      expect(plan).toMatchObject({ order: `${to}:subscription:${subscription}`, state: 'trialing' })
      expect((Date.parse(plan.trialEnd) - Date.parse(shop.first.end)) / day).toBeCloseTo(0.5, 0)
      expect((await shop.billing.overview(subject)).plan.order).toBe(plan.order)
      expect([shop.next.charges(), await tokensOf(shop), await shop.problems()]).toEqual([
        0,
        1000,
        [],
      ])
      await expect(shop.checkout()).rejects.toMatchObject(refusal('SUBSCRIBED'))

      await shop.passEnd(0.01)
      expect(await shop.seats()).toBe(1)
      await shop.passEnd(2)
      expect([shop.old.charges(), shop.next.charges(), await tokensOf(shop)]).toEqual([1, 1, 2000])
      expect([await shop.seats(), await shop.problems()]).toEqual([1, []])
    },
  )

  test('grants no trial credits in time whose credits the owner gives by hand', async () => {
    const paid = vi.fn().mockRejectedValue(new Error('broken'))
    const shop = await open({ from: 'paddle', billing: { inTransaction: { paid } } })
    await shop.start()
    await shop.cli(`payments delivered ${shop.first.sale} --myself`)
    paid.mockResolvedValue(undefined)
    await shop.cancelOld()
    await shop.checkout()
    expect([(await planOf(shop)).state, await tokensOf(shop)]).toEqual(['trialing', 0])
  })

  test('makes the new subscription the one for the portal and for actions', async () => {
    const shop = await canceled('paddle', 'stripe')
    const { subscription } = await shop.checkout()
    await shop.billing.portal({ subject, returnUrl })
    expect(shop.next.api.all('billing_portal.session')).toHaveLength(1)
    await shop.billing.cancel({ subject, key: 'cancel' })
    expect(shop.next.api.find('subscription', subscription).cancel_at).not.toBeNull()
  })

  test('sells no other product and no more seats', async () => {
    const shop = await canceled('paddle', 'stripe', { quantity: 2 })
    for (const more of [{ product: 'max' }, { quantity: 3 }])
      await expect(shop.checkout(more)).rejects.toMatchObject(refusal('SUBSCRIBED'))
    await shop.checkout({ quantity: 1, price: '1004' })
    expect(shop.next.charges()).toBe(0)
  })

  test('lets the buyer add no seats on the provider’s page', async () => {
    const onPolar = await canceled('paddle', 'polar')
    await onPolar.checkout()
    expect(onPolar.next.api.all('checkouts')[0]).toMatchObject({ seats: 1, max_seats: 1 })
  })

  test('drops Stripe’s adjustable quantity during the free days', async () => {
    const shop = await canceled('paddle', 'stripe')
    const sent = vi.spyOn(globalThis, 'fetch')
    await shop.checkout({ params: { line_items: [{ adjustable_quantity: { enabled: true } }] } })
    const bodies = sent.mock.calls.map(([, init]) => String(init.body))
    sent.mockRestore()
    expect(bodies.find((body) => body.includes('trial_period_days'))).not.toContain('adjustable')
  })

  test.each([
    ['failed', 10, 'active'],
    ['disputed', 10, 'active'],
    ['disputed', 1, 'trialing'],
    ['unbilled', 10, 'trialing'],
  ])(
    'after a change to ten seats that is %s, makes %i of them %s',
    async (how, quantity, state) => {
      const shop = await started('stripe', 'stripe', { interval: 'year' })
      shop.old.api.changeSubscription(shop.first.subscription, {
        quantity: 10,
        proration: how === 'unbilled' ? 'none' : 'always_invoice',
        ...(how === 'failed' && { outcome: 'failed' }),
      })
      await shop.cancelOld()
      if (how === 'disputed') shop.old.dispute(shop.old.api.all('invoice').at(-1).id)
      await shop.deliver()
      await shop.checkout({ quantity })
      expect(await planOf(shop)).toMatchObject({ quantity, state })
    },
  )

  test.each([
    ['stripe', { subscription_data: { trial_period_days: 14 } }],
    ['polar', { trial_interval: 'week', trial_interval_count: 2 }],
  ])('on %s prefers the paid days to a trial in params', async (to, trial) => {
    const shop = await canceled('paddle', to, { interval: 'year' })
    await shop.checkout({ params: { customer_email: 'ada@example.com', ...trial } })
    const { trialEnd } = await planOf(shop)
    expect((Date.parse(trialEnd) - Date.parse(shop.first.end)) / day).toBeCloseTo(0.5, 0)
  })

  test.each(['refund', 'dispute'])('has no free days after a %s', async (step) => {
    const shop = await canceled('stripe', 'polar')
    shop.old[step](shop.first.sale, 1000)
    await shop.deliver()
    await shop.checkout()
    expect([shop.next.charges(), (await planOf(shop)).state]).toEqual([1, 'active'])
  })

  test.each(['paddle', 'lemonSqueezy'])('on %s opens in the last three days', async (to) => {
    const shop = await canceled('stripe', to)
    await expect(shop.checkout()).rejects.toMatchObject(refusal('SUBSCRIBED'))
    await shop.passEnd(-2.9)
    await shop.checkout()
    expect([shop.next.charges(), await shop.problems()]).toEqual([1, []])
  })

  test.each(['stripe', 'polar'])('on %s allows no upgrade in its free days', async (to) => {
    const shop = await canceled('paddle', to, { quantity: 2 })
    await shop.checkout({ quantity: 2 })
    const change = (terms) => shop.billing.change({ subject, key: JSON.stringify(terms), ...terms })
    for (const terms of [{ product: 'max' }, { quantity: 3 }]) {
      await expect(change(terms)).rejects.toThrow('upgrade after that date')
      await expect(shop.billing.quote({ subject, ...terms })).rejects.toMatchObject(
        refusal('INVALID'),
      )
    }
    expect(await change({ quantity: 1 })).toMatchObject({ status: 'done' })
    await shop.passEnd(2)
    expect(await change({ quantity: 3 })).toMatchObject({ status: 'done' })
  })
})

describe('a change at the provider during the free days', () => {
  async function moved(to) {
    const shop = await canceled('paddle', to, { interval: 'year', quantity: 2 })
    return { shop, ...(await shop.checkout({ quantity: 2 })) }
  }

  test.each(['stripe', 'polar'])('on %s is reported if it adds seats', async (to) => {
    const { shop, subscription } = await moved(to)
    const setSeats = (quantity) =>
      to === 'stripe'
        ? shop.next.api.changeSubscription(subscription, { quantity })
        : shop.next.api.changeQuantity(subscription, quantity, true)
    setSeats(1)
    expect(await shop.problems()).toEqual([])
    setSeats(3)
    expect([await shop.problems(), shop.next.charges()]).toEqual([['quantity_differs'], 0])
    expect((await findProblem(shop, 'quantity_differs')).evidence).toMatchObject({
      has: 'pro × 3',
      paid_for: expect.stringContaining('pro × 2 when it moved'),
    })
    setSeats(2)
    expect(await shop.problems()).toEqual([])
  })

  test('is time that was paid twice if it ends the trial', async () => {
    const { shop, subscription } = await moved('stripe')
    shop.next.api.changeSubscription(subscription, { quantity: 3, trialEnd: 'now' })
    expect([await shop.problems(), shop.next.charges()]).toEqual([['paid_twice'], 1])
  })

  test('is reported if its webhook is the first to arrive', async () => {
    const shop = await canceled('paddle', 'stripe')
    shop.silent.add('next')
    const { subscription } = await shop.checkout()
    shop.silent.clear()
    shop.next.api.changeSubscription(subscription, { quantity: 3 })
    await shop.pass(day)
    expect(await shop.problems()).toContain('quantity_differs')
  })

  test.each([
    [2000, ['quantity_differs']],
    [500, []],
  ])('to another product that costs %i opens %j', async (unitAmount, problems) => {
    const { shop, subscription } = await moved('stripe')
    const price = shop.next.api.createPrice({
      lookupKey: 'other',
      unitAmount,
      interval: 'month',
    }).id
    const other = { ids: { next: 'other' }, group: 'plan', entitlements: ['other'] }
    await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, other } } })
    shop.next.api.changeSubscription(subscription, { price })
    expect([await shop.problems(), (await planOf(shop)).product]).toEqual([problems, 'other'])
  })

  test.each([
    ['the provider', 2000, ['quantity_differs']],
    ['the provider', 500, []],
    ['billing.change', 500, []],
  ])('by %s to a tiered price from %i opens %j', async (by, unitAmount, problems) => {
    const { shop, subscription } = await moved('stripe')
    const tiers = [{ upTo: 5, unitAmount }, { unitAmount: 100 }]
    const price = shop.next.api.createPrice({ lookupKey: 'other', tiers, interval: 'month' }).id
    const other = { ids: { next: 'other' }, group: 'plan', entitlements: ['other'] }
    await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, other } } })
    if (by === 'the provider') shop.next.api.changeSubscription(subscription, { price })
    else await shop.billing.change({ subject, product: 'other', key: 'down' })
    expect([await shop.problems(), (await planOf(shop)).product]).toEqual([problems, 'other'])
  })

  test('is not reported in the trial of an import', async () => {
    const shop = await canceled('paddle', 'stripe')
    const { subscription } = await shop.import({ asTrial: true })
    shop.next.api.changeSubscription(subscription, { quantity: 3 })
    expect(await shop.problems()).toEqual([])
  })
})

describe('an import', () => {
  test.each([
    ['lemonSqueezy', 'paddle', {}],
    ['lemonSqueezy', 'stripe', {}],
    ['lemonSqueezy', 'stripe', { asTrial: true }],
    ['stripe', 'stripe', {}],
    ['stripe', 'polar', {}],
  ])('from %s to %s %o bills each month once', async (from, to, terms) => {
    const shop = await started(from, to)
    const { subscription } = await shop.import(terms)
    expect(await shop.problems()).toEqual(['paid_twice'])
    const { advice } = await findProblem(shop, 'paid_twice')
    expect(advice).toContain(`Cancel the older subscription, ${shop.first.order}`)
    expect(advice).not.toMatch(/refund/i)
    await shop.cancelOld()
    expect([await shop.problems(), (await planOf(shop)).order]).toEqual([
      [],
      `${to}:subscription:${subscription}`,
    ])
    await shop.passEnd(2)
    expect([shop.old.charges(), shop.next.charges(), await tokensOf(shop)]).toEqual([1, 1, 2000])
    expect([await shop.seats(), await shop.problems()]).toEqual([1, []])
  })

  // Polar keeps the start of the old period. Paddle does not say whether it does.
  test.each(['paddle', 'polar'])('to %s is not paid twice by a change at once', async (to) => {
    const shop = await started('stripe', to, { interval: 'year' })
    await shop.import(to === 'paddle' ? { start: new Date().toISOString() } : {})
    await shop.cancelOld()
    await shop.billing.change({ subject, quantity: 3, key: 'add' })
    expect([await shop.problems(), shop.next.charges()]).toEqual([[], 1])
  })

  test('with a trial allows an upgrade', async () => {
    const shop = await canceled('paddle', 'stripe')
    await shop.import({ asTrial: true })
    const changed = await shop.billing.change({ subject, product: 'max', key: 'up' })
    expect(changed.status).toBe('done')
  })
})

describe('time that two sources were paid for', () => {
  test('stays a problem after a cancellation, a small refund and its end', async () => {
    const shop = await canceled('lemonSqueezy', 'paddle')
    await shop.checkout({ skipTrial: true })
    expect(await shop.problems()).toEqual(['paid_twice'])
    shop.old.refund(shop.first.sale, 100)
    await shop.passEnd(2)
    expect(await shop.problems()).toEqual(['paid_twice'])
    await shop.retire()
    expect(await shop.problems()).toEqual(['paid_twice'])
  })

  test('ends with a refund of the new sale too', async () => {
    const shop = await canceled('stripe', 'paddle')
    const { sale, subscription } = await shop.checkout({ skipTrial: true })
    shop.next.refund(sale, 1000)
    shop.next.end(subscription)
    expect(await shop.problems()).toEqual([])
  })

  test('counts a refund of the old year for only as many months as it pays back', async () => {
    const shop = await canceled('stripe', 'paddle', { interval: 'year' })
    await shop.checkout({ skipTrial: true })
    shop.old.refund(shop.first.sale, 85)
    expect(await shop.problems()).toEqual([])
    await shop.pass(32 * day)
    expect(await shop.problems()).toEqual(['paid_twice'])
    shop.old.refund(shop.first.sale, 890)
    await shop.pass(32 * day)
    // Nothing pays for the rest of the old year any more.
    expect(await shop.problems()).toEqual(['refunded_but_running'])
  })

  test('raises nothing else when the advised refunds add up to most of the old year', async () => {
    const shop = await canceled('stripe', 'paddle', { interval: 'year' })
    await shop.checkout({ skipTrial: true })
    for (let month = 0; month < 7; month++) {
      expect(await shop.problems()).toEqual(['paid_twice'])
      shop.old.refund(shop.first.sale, (await findProblem(shop, 'paid_twice')).evidence.amount)
      expect(await shop.problems()).toEqual([])
      await shop.pass(31 * day)
    }
  })

  test('opens nothing once it has ended, as in the history that an upgrade finds', async () => {
    const shop = await canceled('stripe', 'paddle')
    await shop.checkout({ skipTrial: true })
    await shop.skip(Date.parse(shop.first.end) + day - Date.now())
    expect(await shop.problems()).toEqual([])
  })
})
