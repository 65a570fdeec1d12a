// @module-tag slow
// @module-tag isolated
/** A payment that went back leaves no grace period, no months from its credit, and no free days at another source. */
import { describe, expect, test } from 'vitest'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day, minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'

async function subscribed(from, interval = 'month', quantity = 1) {
  const shop = await open({ from })
  await shop.start({ interval, quantity, days: 2, adds: false })
  return shop
}

async function refund(shop, amount = 1000) {
  const made = shop.old.refund(shop.first.sale, amount)
  await shop.deliver()
  return made
}

async function chargeBack(shop) {
  const { api, dispute } = shop.old
  if (dispute) api.closeDispute(dispute(shop.first.sale).id, 'lost')
  else api.dispute(shop.first.sale, 'lost')
  await shop.deliver()
}

function setCard({ api }, card) {
  if (api.setCard) api.setCard(api.all('customer')[0].id, card)
  else api.declineCards()
}

const seen = async (shop) => [await shop.problems(), await shop.seats()]

describe('a failed renewal', () => {
  // Lemon Squeezy reports no dispute of a subscription's invoice.
  test.each(['stripe', 'paddle', 'polar'])(
    'has no grace after a chargeback on %s',
    async (from) => {
      const shop = await subscribed(from)
      await chargeBack(shop)
      setCard(shop.old, 'declines')
      await shop.pass(Date.parse(shop.first.end) + 10 * minute - Date.now())
      expect(await shop.seats()).toBe(0)
      await shop.passEnd()
      expect(await shop.seats()).toBe(0)
      expect((await shop.problems()).filter((each) => each !== kind)).toEqual([])
    },
  )

  test.each(everyProvider)('keeps its grace after a goodwill refund on %s', async (from) => {
    const shop = await subscribed(from)
    await refund(shop)
    setCard(shop.old, 'declines')
    await shop.passEnd()
    expect(await shop.billing.account(subject)).toMatchObject({
      status: 'past_due',
      entitlements: { seats: 1 },
    })
  })

  test('loses it once the refunded plan is set to end', async () => {
    const shop = await subscribed('stripe')
    await refund(shop)
    setCard(shop.old, 'declines')
    await shop.passEnd()
    await shop.cancelOld()
    expect(await seen(shop)).toEqual([[], 0])
  })

  test('keeps it if only one of its items was refunded', async () => {
    const shop = await open({ from: 'stripe' })
    const { api } = shop.old
    const priceOf = (key) => api.all('price').find((each) => each.lookup_key === key).id
    const { id, latest_invoice: invoice } = api.createSubscription({
      customer: api.createCustomer().id,
      price: priceOf('1002'),
      more: [{ price: priceOf('1003') }],
      metadata: shop.billing.tag(subject),
    })
    await shop.deliver()
    const line = api.find('invoice', invoice).lines.data[1].id
    api.createCreditNote({ invoice, line, refund: 1000 })
    setCard(shop.old, 'declines')
    await shop.pass(32 * day)
    const seats = await shop.seats()
    expect(seats).toBeGreaterThan(0)
    shop.old.cancel(id)
    await shop.deliver()
    expect(await shop.seats()).toBe(seats)
  })

  test('loses it to a later chargeback, and gives access once it is paid', async () => {
    const shop = await subscribed('stripe')
    setCard(shop.old, 'declines')
    await shop.passEnd()
    await chargeBack(shop)
    expect(await shop.billing.account(subject)).toMatchObject({
      status: 'lapsed',
      can: { pay: true },
    })
    setCard(shop.old, 'works')
    shop.old.api.payInvoice(shop.old.api.all('invoice').at(-1).id)
    await shop.deliver()
    expect(await shop.seats()).toBe(1)
  })

  test('keeps it if a month was paid since the one that was charged back', async () => {
    const shop = await subscribed('stripe')
    await chargeBack(shop)
    await shop.passEnd()
    setCard(shop.old, 'declines')
    await shop.passEnd(32)
    expect(await shop.billing.account(subject)).toMatchObject({
      status: 'past_due',
      entitlements: { seats: 1 },
    })
  })
})

describe('a year that is changed to a monthly price', () => {
  /** The year costs as much as a month, so its three seats pay for one seat in two months and part of a third. */
  async function toMonthly(shop) {
    const { api } = shop.old
    const price = api.all('price').find(({ lookup_key: key }) => key === '1002').id
    api.changeSubscription(shop.first.subscription, { price, quantity: 1, proration: 'invoice' })
    await shop.deliver()
  }

  test.each(['before', 'after'])('gives nothing if it is charged back %s that', async (when) => {
    const shop = await subscribed('stripe', 'year', 3)
    if (when === 'before') await chargeBack(shop)
    await toMonthly(shop)
    if (when === 'after') await chargeBack(shop)
    expect(await shop.seats()).toBe(0)
    expect(await shop.problems()).toEqual(['balance_unbacked', kind])
    await shop.pass(33 * day)
    expect(await shop.seats()).toBe(0)
    await shop.pass(30 * day)
    expect(shop.old.api.all('invoice').at(-1).amount_paid).toBeGreaterThan(0)
    expect(await shop.seats()).toBe(1)
  })

  test('keeps its months after a goodwill refund, until it is set to end', async () => {
    const shop = await subscribed('stripe', 'year', 3)
    await refund(shop, 3000)
    await toMonthly(shop)
    expect(await shop.seats()).toBe(1)
    await shop.cancelOld()
    expect(await shop.seats()).toBe(0)
  })

  test('keeps them if the credit includes a kept seat', async () => {
    const shop = await subscribed('stripe', 'year', 3)
    await shop.billing.change({ subject, quantity: 5, key: 'add' })
    await chargeBack(shop)
    await toMonthly(shop)
    expect(await shop.seats()).toBe(1)
  })
})

describe('the free days of a move', () => {
  async function moved(from, to, interval = 'year') {
    const shop = await open({ from, to })
    await shop.start({ interval })
    await shop.cancelOld()
    return Object.assign(shop, { moved: await shop.checkout() })
  }

  test.each([
    ['stripe', 'stripe', chargeBack],
    ['paddle', 'polar', chargeBack],
    ['polar', 'stripe', refund],
    ['lemonSqueezy', 'stripe', refund],
  ])('from %s to %s end with the old payment', async (from, to, giveBack) => {
    const shop = await moved(from, to)
    await giveBack(shop)
    expect(await shop.billing.account(subject)).toMatchObject({
      status: 'lapsed',
      can: { cancel: true, checkout: false },
    })
    expect(await seen(shop)).toEqual([[kind], 0])
    await shop.billing.cancel({ subject, key: 'cancel' })
    expect(await seen(shop)).toEqual([[], 0])
    await shop.checkout()
    expect(await seen(shop)).toEqual([[], 1])
  })

  test.each([
    ['works', 1],
    ['declines', 0],
  ])('are followed by a card that %s, and %i seats', async (card, seats) => {
    const shop = await moved('paddle', 'stripe', 'month')
    await refund(shop)
    setCard(shop.next, card)
    await shop.passEnd(2)
    expect(await seen(shop)).toEqual([[], seats])
  })

  test('end if the refund came while the checkout was open', async () => {
    const shop = await open({ from: 'paddle', to: 'stripe' })
    await shop.start({ interval: 'year' })
    await shop.cancelOld()
    const successUrl = 'https://shop.example/thanks'
    const { id } = await shop.billing.checkout({
      subject,
      product: 'pro',
      source: 'next',
      successUrl,
    })
    await refund(shop)
    shop.next.pay(id)
    await shop.deliver()
    expect(await shop.seats()).toBe(0)
  })

  describe('beside a duplicate that was refunded', () => {
    /** Ada pays a second checkout `days` after the first, and moves once the owner has undone it. */
    async function movedAfterDuplicate(days, duplicate = {}) {
      const shop = await open({ from: 'paddle', to: 'stripe' })
      const successUrl = 'https://shop.example/thanks'
      const asked = { subject, product: 'pro', price: '1004', successUrl }
      const { id } = await shop.billing.checkout({ ...asked, ...duplicate })
      await shop.start({ interval: 'year', days })
      const second = shop.old.pay(id)
      await shop.deliver()
      expect(second.subscription).not.toBe(shop.first.subscription)
      shop.old.refund(second.sale, 1000 * (duplicate.quantity ?? 1))
      shop.old.end(second.subscription)
      await shop.cancelOld()
      await shop.checkout()
      return shop
    }

    test('stay, because the first payment is kept', async () => {
      const shop = await movedAfterDuplicate(1)
      const { subscriptions } = await shop.billing.overview(subject)
      expect(subscriptions[0].state).toBe('trialing')
      shop.old.end(shop.first.subscription)
      expect(await seen(shop)).toEqual([[], 1])
      setCard(shop.next, 'declines')
      await shop.passEnd(2)
      expect(await shop.billing.account(subject)).toMatchObject({
        status: 'past_due',
        entitlements: { seats: 1 },
      })
    })

    test('stay without a problem if the duplicate had more seats', async () => {
      const shop = await movedAfterDuplicate(1, { quantity: 3 })
      expect(await seen(shop)).toEqual([[], 1])
    })

    test('stay if most of the first payment is refunded, but not all', async () => {
      const shop = await movedAfterDuplicate(1)
      await refund(shop, 600)
      await shop.billing.cancel({ subject, key: 'cancel' })
      await shop.deliver()
      expect(await shop.seats()).toBe(1)
    })

    test('end with the first payment', async () => {
      const shop = await movedAfterDuplicate(10)
      await chargeBack(shop)
      expect(await seen(shop)).toEqual([[kind], 0])
    })
  })

  test('stay after a partial refund, and return if the rest fails', async () => {
    const shop = await moved('stripe', 'stripe')
    await refund(shop, 100)
    expect(await seen(shop)).toEqual([[], 1])
    const { id } = await refund(shop, 900)
    shop.old.end(shop.first.subscription)
    await shop.deliver()
    expect(await shop.seats()).toBe(0)
    shop.old.api.failRefund(id)
    await shop.deliver()
    expect(await shop.seats()).toBe(1)
  })

  test('return if the owner accepts a refunded year as a gift', async () => {
    const shop = await moved('paddle', 'stripe')
    await refund(shop)
    shop.old.end(shop.first.subscription)
    await shop.problems()
    await shop.cli(`problems dismiss ${(await findProblem(shop, kind)).id} --reason gift`)
    await shop.pass(day)
    expect(await seen(shop)).toEqual([[], 1])
  })

  test('stay after a refund from before the upgrade', async () => {
    const shop = await moved('paddle', 'stripe')
    await shop.upgradeAt()
    await refund(shop)
    shop.old.end(shop.first.subscription)
    expect(await seen(shop)).toEqual([[kind], 1])
  })

  test('give way to a payment at the new source', async () => {
    const shop = await moved('paddle', 'stripe')
    await refund(shop)
    await shop.billing.change({ subject, quantity: 2, endTrial: true, key: 'pay' })
    await shop.deliver()
    expect(await shop.seats()).toBe(2)
  })
})
