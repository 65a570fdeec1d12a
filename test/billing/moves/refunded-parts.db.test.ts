// @module-tag long
// @module-tag isolated
/** Refunds of a year that was paid in several parts: lines of one invoice, or changes after it. */
import { describe, expect, test } from 'vitest'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'
const adviceOf = async (shop) => (await findProblem(shop, kind)).advice

async function year(quantity, { from = 'stripe', to = 'stripe', days = 2 } = {}) {
  const shop = await open({ from, to })
  await shop.start({ interval: 'year', quantity, days })
  return shop
}

async function salesOf(shop) {
  await shop.deliver()
  return shop.rows(
    `select effect_reference as id, amount::integer from ${shop.schema}.fulfillment_effects
      where effect_type = 'sale' order by decision_id`,
  )
}

/** The days between the end of the old year and the new subscription's first charge. */
async function daysLost(shop) {
  const { trialEnd } = (await shop.billing.account(subject)).plan
  return Math.max(0, Math.round((Date.parse(shop.first.end) - Date.parse(trialEnd)) / day))
}

describe('a refund that names one line of an invoice', () => {
  /** The year's invoice has a second line, which is a one-time fee without an interval. */
  async function twoLines(interval) {
    const shop = await open({ from: 'stripe', to: 'stripe' })
    const { api } = shop.old
    const second = [{ price: api.createPrice({ lookupKey: 'x', unitAmount: 300, interval }).id }]
    const extra = { ids: { old: 'x' }, entitlements: ['extra'] }
    await shop.deploy({ sources: { old: 'old', next: 'next' } })
    await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, extra } } })
    const { id: subscription, items } = api.createSubscription({
      customer: api.createCustomer().id,
      price: api.all('price').find(({ lookup_key }) => lookup_key === '1004').id,
      metadata: shop.billing.tag(subject),
      [interval ? 'more' : 'oneTime']: second,
    })
    shop.first = { subscription }
    await shop.pass(2 * day)
    await shop.cancelOld()
    const { id: invoice, lines } = api.all('invoice').at(-1)
    const refundLine = (whole, refund = whole) => {
      const line = lines.data.find(({ amount }) => amount === whole).id
      api.createCreditNote({ invoice, line, refund })
    }
    const drop = (at) =>
      api.changeSubscription(subscription, {
        items: [{ id: items.data[at].id, deleted: true }],
        proration: 'none',
      })
    return { shop, refundLine, drop }
  }

  test('ends the access if it is the year beside a fee', async () => {
    const { shop, refundLine } = await twoLines()
    refundLine(1000)
    expect([await shop.problems(), await shop.seats()]).toEqual([[], 0])
  })

  test('stays quiet if it is a fee', async () => {
    const { shop, refundLine } = await twoLines()
    refundLine(300)
    expect(await shop.problems()).toEqual([])
  })

  test.each([
    ['the plan', 1000, 1000, 0],
    ['an add-on', 300, 300, 1],
    ['a mostly refunded plan', 1000, 980, 0],
    ['a mostly refunded add-on', 300, 290, 1],
  ])('is reported while the subscription has %s', async (_, whole, amount, at) => {
    const { shop, refundLine, drop } = await twoLines('year')
    refundLine(whole, amount)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/only some of the seats or items/)
    drop(at)
    expect(await shop.problems()).toEqual([])
  })

  test.each([
    ['a fee', undefined],
    ['an add-on', 'year'],
  ])('is not needed to end an overlap beside %s', async (_, interval) => {
    const { shop } = await twoLines(interval)
    await shop.checkout({ price: '1004', skipTrial: true })
    expect(await shop.problems()).toEqual(['paid_twice'])
    const { refund, amount } = (await findProblem(shop, 'paid_twice')).evidence
    shop.old.refund(refund.split(':').at(-1), amount)
    expect(await shop.problems()).not.toContain('paid_twice')
  })

  test('leaves a move the days of the plan if it is an add-on', async () => {
    const { shop, refundLine } = await twoLines('year')
    refundLine(300)
    await shop.deliver()
    await shop.checkout({ price: '1004' })
    expect(shop.next.charges()).toBe(0)
  })
})

describe('the last five months of added seats', () => {
  async function left(from) {
    const shop = await year(1, { from })
    await shop.billing.change({ subject, quantity: 10, key: 'add' })
    await shop.pass(198 * day)
    await shop.cancelOld()
    const refunds = (await salesOf(shop)).map(
      ({ id, amount }) =>
        () =>
          shop.old.refund(id, Math.floor(amount * 0.46)),
    )
    return { shop, refunds }
  }

  test.each(['stripe', 'paddle', 'polar'])('and of the year end all seats on %s', async (from) => {
    const { shop, refunds } = await left(from)
    for (const refund of refunds) refund()
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/^Cancel \S+ now/)
  })

  test('are reported, and give a move no free days', async () => {
    const { shop, refunds } = await left('stripe')
    refunds[1]()
    expect(await shop.problems()).toEqual([kind])
    await shop.checkout({ price: '1004', quantity: 10 })
    expect(shop.next.charges()).toBe(1)
  })
})

test.each([
  [2, 20, 5, 14_900],
  [200, 10, 1, 4068],
])(
  'a move keeps its days after a refund on day %i for going from %i to %i seats',
  async (days, bought, quantity, amount) => {
    const shop = await year(bought, { days })
    await shop.billing.change({ subject, quantity, prorate: 'none', key: 'reduce' })
    shop.old.refund(shop.first.sale, amount)
    await shop.cancelOld()
    await shop.checkout({ price: '1004', quantity })
    expect([shop.next.charges(), await daysLost(shop), await shop.problems()]).toEqual([0, 0, []])
  },
)

describe('after a change that Lemon Squeezy does not explain', () => {
  async function changedTwice(interval, price) {
    const shop = await open({ from: 'lemonSqueezy' })
    await shop.start({ interval, quantity: 20, days: 2, adds: false })
    shop.old.api.changeQuantity(shop.first.subscription, 21, true)
    await shop.pass(5 * day)
    shop.old.api.changeQuantity(shop.first.subscription, 22, true, price)
    await shop.pass(day)
    await shop.cancelOld()
    expect(await shop.problems()).toEqual(['unknown_proration'])
    return shop
  }

  test('its payment covers only the added seats', async () => {
    const shop = await changedTwice('year')
    shop.old.refund(shop.first.sale, 20_000)
    expect(await shop.problems()).toContain(kind)
    expect(await adviceOf(shop)).toMatch(/only some of the seats/)
  })

  test('a refund of the year that it has started is reported', async () => {
    const shop = await changedTwice('month', '1004')
    const { id, amount } = (await salesOf(shop)).at(-1)
    shop.old.api.refund(id.replace('invoice-', ''), amount, 'subscription-invoices')
    expect(await shop.problems()).toContain(kind)
  })
})

describe('the advised refund of an overlap', () => {
  async function followed(shop, quantity) {
    await shop.cancelOld()
    await shop.checkout({ price: '1004', quantity, skipTrial: true })
    const amounts = []
    while ((await shop.problems()).includes('paid_twice') && amounts.length < 5) {
      const { refund, amount } = (await findProblem(shop, 'paid_twice')).evidence
      shop.old.refund(refund.split(':').at(-1).replace('order-', ''), amount)
      amounts.push(amount)
    }
    return amounts
  }

  test.each(['stripe', 'lemonSqueezy'])('counts no earlier refund on %s as time', async (from) => {
    const shop = await year(1, { from, to: 'paddle' })
    shop.old.refund(shop.first.sale, 400)
    await shop.pass(271 * day)
    const [amount, ...more] = await followed(shop, 1)
    // A quarter of the 600 that were kept.
    expect([Math.round(amount / 10), more, await shop.problems()]).toEqual([15, [], []])
  })

  test('is not asked for if the unused time went back before the move', async () => {
    const shop = await year(1, { to: 'paddle', days: 273 })
    shop.old.refund(shop.first.sale, 250)
    await shop.pass(day)
    expect([await followed(shop, 1), await shop.problems()]).toEqual([[], []])
  })

  test('leaves no old seats that the new source was not paid for', async () => {
    const shop = await year(20, { to: 'paddle', days: 10 })
    await followed(shop, 1)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toContain(`Cancel ${shop.first.order} now`)
  })

  test.each([
    [10, [972, 8753]],
    [1, [972]],
  ])('includes the added seats that a move with %i pays again', async (quantity, amounts) => {
    const shop = await year(1, { to: 'paddle', days: 10 })
    await shop.billing.change({ subject, quantity: 10, key: 'add' })
    expect(await followed(shop, quantity)).toEqual(amounts.map((each) => expect.closeTo(each, -1)))
    expect(await shop.problems()).toEqual([])
  })
})
