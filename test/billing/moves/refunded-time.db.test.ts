// @module-tag long
// @module-tag isolated
/** A refunded period must not keep its access in silence, and the advice must not end time that is paid. */
import { describe, expect, test } from 'vitest'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'

async function subscribed(from, interval, billing = {}) {
  const shop = await open({ from, billing })
  await shop.start({ interval, days: 2, adds: false })
  return shop
}

const refund = (shop, amount = 1000) => shop.old.refund(shop.first.sale, amount)
const adviceOf = async (shop) => (await findProblem(shop, kind)).advice

/** Refunds the latest change of the plan, but for `less`. */
async function refundLastChange(shop, side, less = 0) {
  await shop.deliver()
  const [sale] = await shop.rows(
    `select effect_reference as id, amount::integer from ${shop.schema}.fulfillment_effects
      where effect_type = 'sale' and data ->> 'reason' = 'change' order by decision_id desc`,
  )
  shop[side].refund(sale.id, sale.amount - less)
}

describe.each(everyProvider)('on %s', (from) => {
  test('a refunded month that is set to end stays quiet', async () => {
    const shop = await subscribed(from, 'month')
    await shop.cancelOld()
    refund(shop)
    expect(await shop.problems()).toEqual([])
  })

  test.each(['keep', 'revoke'])(
    'so does a small refund of a year, with %s',
    async (partialRefund) => {
      const shop = await subscribed(from, 'year', { partialRefund })
      await shop.cancelOld()
      refund(shop, 150)
      expect(await shop.problems()).toEqual([])
    },
  )

  test('a refund of the unused part of a year covers only the used days', async () => {
    const shop = await subscribed(from, 'year')
    await shop.cancelOld()
    refund(shop, 989)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/^A kept payment covers/)
    await shop.pass(3 * day)
    expect(await adviceOf(shop)).toMatch(/--now|billing sync/)
  })

  test('a refund of the last five months is reported once the year is set to end', async () => {
    const shop = await subscribed(from, 'year')
    await shop.pass(195 * day)
    refund(shop, 417)
    expect(await shop.problems()).toEqual([])
    await shop.cancelOld()
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/^A kept payment covers/)
    await shop.pass(20 * day)
    expect(await adviceOf(shop)).toMatch(/--now|billing sync/)
  })

  test('an early refund of the same size stays quiet, also when the year is canceled later', async () => {
    const shop = await subscribed(from, 'year')
    refund(shop, 417)
    await shop.deliver()
    await shop.pass(195 * day)
    await shop.cancelOld()
    expect(await shop.problems()).toEqual([])
  })

  test('a refunded earlier year never gets the advice to cancel now', async () => {
    const shop = await subscribed(from, 'year')
    await shop.passEnd()
    refund(shop)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).not.toMatch(/now|sync/)
    await shop.cancelOld()
    expect(await shop.problems()).toEqual([])
    expect(await shop.seats()).toBe(1)
  })
})

test.each([
  [480, 1],
  [100, 0],
])('a move on day 190, after a refund of %i, is charged %i times', async (amount, charges) => {
  const shop = await open({ from: 'stripe', to: 'stripe' })
  await shop.start({ interval: 'year', days: 190 })
  await shop.cancelOld()
  refund(shop, amount)
  await shop.deliver()
  await shop.checkout({ price: '1004' })
  expect([shop.next.charges(), await shop.problems()]).toEqual([charges, []])
})

test('a cancellation of a year that was refunded before the upgrade does not close the problem', async () => {
  const shop = await subscribed('stripe', 'year')
  await shop.upgradeAt()
  refund(shop)
  expect(await shop.problems()).toEqual([kind])
  await shop.cancelOld()
  expect(await shop.problems()).toEqual([kind])
})

test('while a kept month covers the subscription, the advice waits for its end', async () => {
  const shop = await subscribed('stripe', 'month')
  await shop.upgradeAt()
  await shop.billing.change({ subject, product: 'pro', price: '1004', key: 'yearly' })
  await shop.cancelOld()
  const { id, amount_paid: amount } = shop.old.api.all('invoice').at(-1)
  shop.old.refund(id, amount)
  expect(await shop.problems()).toContain(kind)
  expect(await adviceOf(shop)).toContain(`until ${shop.first.end.slice(0, 10)}`)
  expect(await adviceOf(shop)).not.toMatch(/\bnow\b/)
  await shop.passEnd()
  expect(await adviceOf(shop)).toMatch(/^Cancel \S+ now/)
})

test('a kept payment for an added seat covers no others, and is not canceled now', async () => {
  const shop = await open({ from: 'stripe' })
  await shop.start({ interval: 'year', quantity: 20, days: 2, adds: false })
  await shop.billing.change({ subject, quantity: 21, key: 'add' })
  await shop.cancelOld()
  refund(shop, 20_000)
  expect(await shop.problems()).toContain(kind)
  expect(await adviceOf(shop)).toMatch(/only some of the seats/)
  expect(await adviceOf(shop)).not.toMatch(/\bnow\b/)
  await shop.billing.change({ subject, quantity: 1, prorate: 'none', key: 'reduce' })
  expect([await shop.problems(), await shop.seats()]).toEqual([[], 1])
})

test('a dismissal from before the upgrade holds, also after a cancellation', async () => {
  const shop = await subscribed('stripe', 'year')
  await shop.upgradeAt()
  refund(shop)
  await shop.problems()
  const fix =
    'cancel the subscription at the provider, or dismiss this finding if the period is a gift'
  await shop.rows(
    `update ${shop.schema}.findings set evidence = evidence - 'ends_by' - 'subject' || jsonb_build_object('fix', $1::text)`,
    [fix],
  )
  await (await findProblem(shop, kind)).dismiss()
  await shop.cancelOld()
  await shop.pass(day)
  expect(await shop.problems()).toEqual([])
})

test('on Lemon Squeezy, the repair needs a cancellation, and lasts until the buyer resumes', async () => {
  const shop = await subscribed('lemonSqueezy', 'year')
  await shop.upgradeAt()
  refund(shop)
  await shop.problems()
  const repair = () => shop.cli(`billing sync --apply --problem ${kind}`)
  expect(await repair()).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('cancel it first'),
  })
  expect(await shop.seats()).toBe(1)

  await shop.billing.cancel({ subject, key: 'cancel' })
  await shop.deliver()
  expect((await repair()).code).toBe(0)
  await shop.pass(3 * day)
  await shop.pass(day)
  expect([await shop.seats(), await shop.problems()]).toEqual([0, []])
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'ended',
    can: { checkout: true },
  })

  await shop.billing.resume({ subject, subscription: shop.first.order, key: 'resume' })
  expect([await shop.problems(), await shop.seats()]).toEqual([[kind], 1])
})

test('a refund after a move reports the new subscription, which runs on the same payment', async () => {
  const shop = await open({ from: 'paddle', to: 'stripe' })
  await shop.start({ interval: 'year' })
  await shop.cancelOld()
  const moved = await shop.checkout()
  refund(shop)
  expect(await shop.problems()).toEqual([kind])
  shop.old.end(shop.first.subscription)
  expect(await shop.problems()).toEqual([kind])
  expect(await adviceOf(shop)).toContain(`Cancel stripe:subscription:${moved.subscription} now`)
})

test('a refund of the new sale never gets the advice to end time that the former source was paid for', async () => {
  const shop = await open({ from: 'stripe', to: 'paddle' })
  await shop.start({ interval: 'year' })
  await shop.cancelOld()
  const { sale } = await shop.checkout({ skipTrial: true })
  shop.old.end(shop.first.subscription)
  shop.next.refund(sale, 1000)
  expect(await shop.problems()).toEqual([kind])
  expect(await adviceOf(shop)).not.toMatch(/\bnow\b|sync/)
})

test('a refund for seats that were given up leaves the others paid', async () => {
  const shop = await open({ from: 'stripe' })
  await shop.start({ interval: 'year', quantity: 20, days: 2, adds: false })
  await shop.billing.change({ subject, quantity: 5, prorate: 'none', key: 'reduce' })
  refund(shop, 14_900)
  expect([await shop.problems(), await shop.seats()]).toEqual([[], 5])
})

test('time that the former source has refunded covers no refund at the new one', async () => {
  const shop = await open({ from: 'stripe', to: 'paddle' })
  await shop.start({ interval: 'year', days: 210 })
  await shop.cancelOld()
  const { sale } = await shop.checkout({ skipTrial: true })
  shop.old.end(shop.first.subscription)
  refund(shop, 430)
  expect(await shop.problems()).not.toContain(kind)
  shop.next.refund(sale, 1000)
  expect(await shop.problems()).toContain(kind)
})

describe('a year of which most was refunded', () => {
  async function year(quantity, from = 'stripe') {
    const shop = await open({ from, to: 'stripe' })
    await shop.start({ interval: 'year', quantity, days: 2 })
    return shop
  }

  async function changeProduct(shop, unitAmount, options = {}) {
    shop.old.api.createPrice({ lookupKey: 'other', unitAmount, interval: 'year' })
    const other = { ids: { old: 'other' }, group: 'plan', entitlements: { seats: 9 } }
    await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, other } } })
    await shop.billing.change({ subject, product: 'other', key: 'change', ...options })
  }

  test('stays quiet if seats were given up, and some are bought again', async () => {
    const shop = await year(20)
    await shop.billing.change({ subject, quantity: 5, prorate: 'none', key: 'reduce' })
    refund(shop, 14_900)
    await shop.pass(10 * day)
    await shop.billing.change({ subject, quantity: 8, key: 'add' })
    expect([await shop.problems(), await shop.seats()]).toEqual([[], 8])
  })

  test('stays quiet after a change to a cheaper product', async () => {
    const shop = await year(1)
    await changeProduct(shop, 300, { prorate: 'none' })
    refund(shop, 696)
    expect(await shop.problems()).toEqual([])
    await shop.pass(115 * day)
    await shop.cancelOld()
    expect(await shop.problems()).toEqual([])
  })

  test.each(['none', undefined])(
    'is reported if a cheaper product is canceled with its unused time, with prorate %s',
    async (prorate) => {
      const shop = await year(1)
      await changeProduct(shop, 900, { prorate })
      await shop.pass(5 * day)
      await shop.cancelOld()
      refund(shop, 980)
      // A prorated downgrade has left a balance, which the refunded payment no longer backs.
      expect(await shop.problems()).toEqual(prorate ? [kind] : ['balance_unbacked', kind])
    },
  )

  test.each([800, 1000])('is not covered by a kept upgrade, after %i', async (amount) => {
    const shop = await year(1)
    await changeProduct(shop, 5000)
    await shop.cancelOld()
    refund(shop, amount)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).not.toMatch(/\bnow\b|sync/)
  })

  test.each(['stripe', 'paddle', 'polar'])('is not covered by added seats on %s', async (from) => {
    const shop = await year(1, from)
    await shop.billing.change({ subject, quantity: 3, key: 'add' })
    await shop.cancelOld()
    refund(shop, 980)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/only some of the seats/)
  })

  test('is quiet again once only the added seats are left', async () => {
    const shop = await year(1)
    await shop.billing.change({ subject, quantity: 3, key: 'add' })
    await shop.cancelOld()
    refund(shop)
    expect(await shop.problems()).toEqual([kind])
    shop.old.api.changeSubscription(shop.first.subscription, { quantity: 2, proration: 'none' })
    expect(await shop.problems()).toEqual([])
  })

  test('is reported if its upgrade was refunded too', async () => {
    const shop = await year(1)
    await changeProduct(shop, 5000)
    await shop.cancelOld()
    await refundLastChange(shop, 'old', 100)
    refund(shop, 980)
    expect(await shop.problems()).toEqual([kind])
  })

  test.each([980, 1000])('is reported while a pause keeps its access, after %i', async (amount) => {
    const shop = await year(1, 'paddle')
    shop.old.api.pause(shop.first.subscription)
    await shop.deliver()
    refund(shop, amount)
    await shop.pass(10 * day)
    expect([await shop.problems(), await shop.seats()]).toEqual(
      amount < 1000 ? [[kind], 1] : [[], 0],
    )
  })

  test('stays quiet if seats were given up, and some are bought again after an import', async () => {
    const shop = await open({ from: 'stripe', to: 'paddle' })
    await shop.start({ interval: 'year', quantity: 20, days: 2 })
    await shop.billing.change({ subject, quantity: 5, prorate: 'none', key: 'reduce' })
    refund(shop, 14_900)
    await shop.import({ quantity: 5 })
    await shop.cancelOld()
    await shop.pass(day)
    await shop.billing.change({ subject, quantity: 8, key: 'add' })
    expect(await shop.problems()).toEqual([])
  })

  test('is judged by the seats of the subscription that has moved', async () => {
    const shop = await year(10)
    await shop.cancelOld()
    const { subscription } = await shop.checkout({ price: '1004', quantity: 10 })
    shop.old.api.changeSubscription(shop.first.subscription, { quantity: 1, proration: 'none' })
    refund(shop, 8950)
    expect([await shop.problems(), await adviceOf(shop)]).toEqual([
      [kind],
      expect.stringContaining(subscription),
    ])
  })

  test.each([
    ['fewer seats', 20, 0],
    ['time that it has refunded', 1, 500],
  ])('is not covered by a former source’s %s', async (_, quantity, returned) => {
    const shop = await year(1, 'paddle')
    shop.old.end(shop.first.subscription)
    if (returned > 0) refund(shop, returned)
    await shop.deliver()
    const { sale } = await shop.checkout({ price: '1004', quantity })
    shop.next.refund(sale, 990 * quantity)
    expect(await shop.problems()).toContain(kind)
  })
})

describe('seats that were added to a year', () => {
  async function added(from = 'stripe') {
    const shop = await open({ from, to: 'stripe' })
    await shop.start({ interval: 'year', days: 2 })
    await shop.billing.change({ subject, quantity: 10, key: 'add' })
    await shop.cancelOld()
    const refundAll = (less = 0) => refundLastChange(shop, 'old', less)
    return { shop, refundAll }
  }

  test.each(['stripe', 'paddle', 'polar'])('and refunded on %s are reported', async (from) => {
    const { shop, refundAll } = await added(from)
    await refundAll()
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toMatch(/only some of the seats/)
  })

  test('may keep as many as the rest of their payment covers', async () => {
    const { shop, refundAll } = await added()
    await refundAll(2000)
    expect(await shop.problems()).toEqual([kind])
    shop.old.api.changeSubscription(shop.first.subscription, { quantity: 3, proration: 'none' })
    expect([await shop.problems(), await shop.seats()]).toEqual([[], 3])
  })

  test.each(['stripe', 'paddle'])('after an import at %s count beside the old ones', async (to) => {
    const shop = await open({ from: 'stripe', to })
    await shop.start({ interval: 'year', days: 2 })
    await shop.import()
    await shop.cancelOld()
    await shop.pass(day)
    const setSeats = async (quantity, more = {}) => {
      await shop.billing.change({ subject, quantity, key: `${quantity} ${more.prorate}`, ...more })
      await shop.pass(day)
    }
    await setSeats(2)
    await setSeats(10)
    await refundLastChange(shop, 'next')
    await shop.problems()
    expect(await adviceOf(shop)).toMatch(/only some of the seats/)
    await setSeats(2, { prorate: 'none' })
    await shop.billing.cancel({ subject, key: 'cancel' })
    expect(await shop.problems()).toEqual([])
  })

  test('and refunded do not count against those that are bought after an import', async () => {
    const shop = await open({ from: 'stripe', to: 'paddle' })
    await shop.start({ interval: 'year', days: 2 })
    await shop.billing.change({ subject, quantity: 10, key: 'add' })
    await refundLastChange(shop, 'old')
    await shop.billing.change({ subject, quantity: 1, prorate: 'none', key: 'undo' })
    await shop.import()
    await shop.cancelOld()
    await shop.pass(day)
    await shop.billing.change({ subject, quantity: 3, key: 'again' })
    expect(await shop.problems()).toEqual([])
  })

  test('and mostly refunded get no free days in a move', async () => {
    const { shop, refundAll } = await added()
    await refundAll(50)
    await shop.deliver()
    await shop.checkout({ price: '1004', quantity: 10 })
    expect(shop.next.charges()).toBe(1)
  })

  test('and refunded after a move are reported on the new subscription', async () => {
    const { shop, refundAll } = await added()
    const { subscription } = await shop.checkout({ price: '1004', quantity: 10 })
    await refundAll()
    shop.old.end(shop.first.subscription)
    expect(await shop.problems()).toEqual([kind])
    expect(await adviceOf(shop)).toContain(subscription)
  })
})
