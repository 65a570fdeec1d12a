// @module-tag slow
// @module-tag isolated
/** Time whose whole payment went back gives no access, and nothing else is taken. */
import { describe, expect, test } from 'vitest'
import { everyProvider, MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'

async function subscribed(from = 'stripe', interval = 'month', billing = {}) {
  const shop = await open({ from, billing })
  await shop.start({ interval, days: 2, adds: false })
  return shop
}

async function refund(shop, amount = 1000) {
  const made = shop.old.refund(shop.first.sale, amount)
  await shop.deliver()
  return made
}

async function chargeBack(shop) {
  const { id } = shop.old.dispute(shop.first.sale)
  shop.old.api.closeDispute(id, 'lost')
  await shop.deliver()
  return id
}

const seen = async (shop) => [await shop.problems(), await shop.seats()]

describe.each(everyProvider)('on %s', (from) => {
  test('a canceled and refunded month ends, and the buyer can check out again', async () => {
    const shop = await subscribed(from)
    await shop.cancelOld()
    await refund(shop)
    expect(await shop.seats()).toBe(0)
    const account = await shop.billing.account(subject)
    expect(account).toMatchObject({ status: 'ended', plan: null, can: { checkout: true } })
    expect(Date.parse(account.accessUntil)).toBeLessThanOrEqual(Date.now())
    await shop.pass(day)
    expect(await seen(shop)).toEqual([[], 0])
    await shop.checkout()
    expect(await seen(shop)).toEqual([[], 1])
  })

  test('a refunded year stays while it renews, and ends with its cancellation', async () => {
    const shop = await subscribed(from, 'year')
    await refund(shop)
    expect(await seen(shop)).toEqual([[kind], 1])
    await shop.cancelOld()
    expect(await seen(shop)).toEqual([[], 0])
  })
})

test('a chargeback ends access until the next paid period, and asks while the plan renews', async () => {
  const shop = await subscribed()
  await chargeBack(shop)
  expect(await seen(shop)).toEqual([[kind], 0])
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'lapsed',
    plan: { state: 'unpaid' },
    can: { checkout: false, pay: false, cancel: true },
  })
  await expect(shop.checkout()).rejects.toMatchObject({ code: 'HKL_BILLING_SUBSCRIBED' })
  await (await findProblem(shop, kind)).dismiss()
  await shop.pass(2 * day)
  expect(await seen(shop)).toEqual([[], 0])
  await shop.passEnd()
  expect(await seen(shop)).toEqual([[], 1])
})

test('a charged-back year that is canceled allows a new checkout', async () => {
  const shop = await subscribed('paddle', 'year')
  shop.old.api.dispute(shop.first.sale, 'lost')
  await shop.deliver()
  expect(await shop.seats()).toBe(0)
  await shop.billing.cancel({ subject, key: 'cancel' })
  await shop.deliver()
  await shop.checkout()
  expect(await seen(shop)).toEqual([[], 1])
})

test('a dispute that is won after all gives the access back', async () => {
  const shop = await subscribed()
  shop.old.api.reverseDispute(await chargeBack(shop))
  await shop.deliver()
  expect([await shop.seats(), await shop.problems()]).toEqual([1, []])
})

test('so does a refund that fails', async () => {
  const shop = await subscribed()
  await shop.cancelOld()
  shop.old.api.failRefund((await refund(shop)).id)
  await shop.deliver()
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'ending',
    entitlements: { seats: 1 },
  })
})

test.each(['keep', 'revoke'])('only the last part of a refund ends it, with %s', async (mode) => {
  const shop = await subscribed('stripe', 'month', { partialRefund: mode })
  await shop.cancelOld()
  await refund(shop, 990)
  expect(await seen(shop)).toEqual([[], 1])
  await refund(shop, 10)
  expect(await shop.seats()).toBe(0)
})

test('a refund of an earlier month takes nothing', async () => {
  const shop = await subscribed()
  await shop.passEnd()
  await shop.cancelOld()
  await refund(shop)
  expect(await seen(shop)).toEqual([[], 1])
})

test('a goodwill refund within a fixed term takes nothing', async () => {
  const shop = await subscribed()
  const cancel_at = Math.floor((Date.now() + 200 * day) / 1000)
  shop.old.api.changeSubscription(shop.first.subscription, { settings: { cancel_at } })
  await refund(shop)
  expect(await seen(shop)).toEqual([[kind], 1])
})

test.each([
  ['', 1],
  [' --until 7d', 0],
])('a dismissal with "%s" leaves %i seats after a cancellation', async (until, seats) => {
  const shop = await subscribed()
  await refund(shop)
  await shop.problems()
  await shop.cli(`problems dismiss ${(await findProblem(shop, kind)).id} --reason gift${until}`)
  await shop.cancelOld()
  await shop.pass(day)
  expect(await seen(shop)).toEqual([[], seats])
})

test('a kept month stays when the year that followed it is refunded', async () => {
  const shop = await subscribed()
  await shop.billing.change({ subject, product: 'pro', price: '1004', key: 'yearly' })
  await shop.cancelOld()
  const { id, amount_paid: amount } = shop.old.api.all('invoice').at(-1)
  shop.old.refund(id, amount)
  expect(await seen(shop)).toEqual([[], 1])
  await shop.passEnd()
  expect(await seen(shop)).toEqual([[], 0])
})

test('a refunded month with a kept seat is reported', async () => {
  const shop = await subscribed()
  await shop.billing.change({ subject, quantity: 2, key: 'add' })
  await shop.cancelOld()
  await refund(shop)
  expect(await seen(shop)).toEqual([[kind], 2])
})

test('support can still end a refunded subscription at the provider', async () => {
  const shop = await subscribed()
  await shop.cancelOld()
  await refund(shop)
  const { status } = await shop.billing.cancel({ subject, when: 'now', key: 'end' })
  expect([status, shop.old.api.all('subscription')[0].status]).toEqual(['done', 'canceled'])
})

test('a refund that arrives before its subscription ends it too', async () => {
  const shop = await open({ from: 'stripe' })
  const successUrl = 'https://shop.example/thanks'
  const { id } = await shop.billing.checkout({ subject, product: 'pro', successUrl })
  const { subscription, sale } = shop.old.pay(id)
  shop.old.cancel(subscription)
  shop.old.refund(sale, 1000)
  const isOfSale = ({ body }) => /^(invoice|refund|charge)/.test(JSON.parse(body).type)
  const { true: first, false: later } = Object.groupBy(shop.old.take(), isOfSale)
  shop.old.take = () => first.splice(0)
  await shop.deliver()
  first.push(later.find(({ body }) => body.includes('customer.subscription.created')))
  await shop.deliver()
  expect(await shop.billing.account(subject)).toMatchObject({ status: 'ended', entitlements: {} })
})

test.each([
  ['month', []],
  ['year', [kind]],
])('the upgrade leaves a %s that was refunded before it', async (interval, problems) => {
  const shop = await subscribed('stripe', interval)
  await refund(shop)
  await shop.pass(day)
  await shop.upgradeAt(Date.now())
  await shop.cancelOld()
  await shop.pass(2 * day)
  expect(await seen(shop)).toEqual([problems, 1])
})

test.each(['month', 'year'])(
  'a mover who downgrades is reported for a refunded %s',
  async (interval) => {
    const shop = await open({ from: 'paddle', to: 'stripe' })
    await shop.start({ interval })
    await shop.cancelOld()
    const { subscription } = await shop.checkout()
    const price = shop.next.api.createPrice({ unitAmount: 300, interval: 'month' }).id
    const small = { ids: { next: price }, group: 'plan', entitlements: { seats: 1 } }
    await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, small } } })
    await shop.billing.change({ subject, product: 'small', key: 'down' })
    await refund(shop)
    expect(await shop.problems()).toEqual([kind])
    const problem = await findProblem(shop, kind)
    problem.says(subscription)
    await problem.run(/^billing cancel/, {
      fill: { SUBJECT: subject, KEY: 'end', TEXT: 'refunded' },
    })
    expect(await seen(shop)).toEqual([[], 0])
  },
)
