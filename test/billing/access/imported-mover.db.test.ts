// @module-tag slow
// @module-tag isolated
/** A subscription that the new provider has imported runs on the old source's payment, and ends its access with it. */
import { expect, test } from 'vitest'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'
const seen = async (shop) => [await shop.problems(), await shop.seats()]

async function imported(to, { interval = 'year', ...terms } = {}) {
  const shop = await open({ from: 'stripe', to })
  await shop.start({ interval })
  const { subscription } = await shop.import(terms)
  await shop.cancelOld()
  return Object.assign(shop, { moved: subscription })
}

async function chargeBack(shop) {
  const { id } = shop.old.dispute(shop.first.sale)
  shop.old.api.closeDispute(id, 'lost')
  await shop.deliver()
  return id
}

async function refund(shop, amount = 1000) {
  shop.old.refund(shop.first.sale, amount)
  await shop.deliver()
}

async function cancelNew(shop) {
  shop.next.cancel(shop.moved)
  await shop.deliver()
}

test.each([
  ['stripe', false],
  ['stripe', true],
  ['paddle', false],
  ['polar', false],
])(
  'on %s, as a trial: %s, a chargeback ends access until the first charge',
  async (to, asTrial) => {
    const shop = await imported(to, { interval: 'month', asTrial })
    await chargeBack(shop)
    expect(await shop.seats()).toBe(0)
    expect((await shop.billing.account(subject)).status).toBe('lapsed')
    await shop.pass(2 * day)
    expect(await seen(shop)).toEqual([[kind], 0])
    await shop.passEnd(2)
    expect(await seen(shop)).toEqual([[], 1])
  },
)

test('a dispute that is won after all gives the access back', async () => {
  const shop = await imported('paddle')
  shop.old.api.reverseDispute(await chargeBack(shop))
  expect(await seen(shop)).toEqual([[], 1])
})

test.each(['stripe', 'paddle', 'polar'])(
  'on %s, a refund ends it once it will not renew',
  async (to) => {
    const shop = await imported(to)
    await refund(shop)
    expect(await seen(shop)).toEqual([[kind], 1])
    await cancelNew(shop)
    expect(await seen(shop)).toEqual([[], 0])
    await shop.checkout()
    expect(await seen(shop)).toEqual([[], 1])
  },
)

test('a partial refund takes nothing, and neither does a gift', async () => {
  const shop = await imported('paddle')
  await refund(shop, 100)
  expect(await seen(shop)).toEqual([[], 1])
  await refund(shop, 900)
  await shop.problems()
  await shop.cli(`problems dismiss ${(await findProblem(shop, kind)).id} --reason gift`)
  await cancelNew(shop)
  expect(await seen(shop)).toEqual([[], 1])
})

test('a chargeback from before the upgrade takes nothing', async () => {
  const shop = await imported('paddle')
  await shop.upgradeAt()
  await chargeBack(shop)
  shop.old.end(shop.first.subscription)
  await cancelNew(shop)
  expect(await seen(shop)).toEqual([[kind], 1])
})

test('a seat that was paid at the new source keeps the access', async () => {
  const shop = await imported('paddle')
  await shop.billing.change({ subject, quantity: 2, key: 'add' })
  await shop.deliver()
  await chargeBack(shop)
  expect(await seen(shop)).toEqual([[kind], 2])
  expect((await findProblem(shop, kind)).advice).toContain('only some of the seats')
  await shop.billing.change({ subject, quantity: 1, prorate: 'none', key: 'reduce' })
  expect(await seen(shop)).toEqual([[], 1])
})

test.each(['stripe', 'paddle'])(
  'a payment at %s keeps it, even if its sale has not arrived',
  async (to) => {
    const shop = await open({ from: 'stripe', to })
    await shop.start({ interval: 'year', days: 1 })
    await shop.cancelOld()
    const customer = to === 'stripe' && shop.next.api.createCustomer().id
    const { take } = shop.next
    shop.next.take = () =>
      take().filter(({ body }) => /"(customer\.)?subscription\.created"/.test(body))
    const metadata = shop.billing.tag(subject)
    const price = customer && shop.next.api.all('price').at(-1).id
    if (customer) shop.next.api.createSubscription({ customer, price, metadata })
    else await shop.checkout({ price: '1004', skipTrial: true })
    await shop.deliver()
    const sales = `select from ${shop.schema}.orders where workflow like 'billing-%-sale' and state = 'paid'`
    expect(await shop.rows(sales)).toHaveLength(1)
    await chargeBack(shop)
    expect(await shop.seats()).toBe(1)
  },
)

test('an import of two subscriptions keeps its access if the payment of one is kept', async () => {
  const product = (id, name) => ({ ids: { old: id, next: id }, entitlements: { [name]: 1 } })
  const products = { pro: product('1002', 'seats'), extra: product('1003', 'extra') }
  const sources = { old: 'old', next: 'next' }
  const shop = await open({ from: 'stripe', to: 'stripe', sources, billing: { products } })
  await shop.start({ adds: false })
  const extra = await shop.checkout({ source: 'old', product: 'extra' })
  const { api } = shop.next
  const priceOf = (key) => api.all('price').find((each) => each.lookup_key === key).id
  api.createSubscription({
    customer: api.createCustomer().id,
    price: priceOf('1002'),
    more: [{ price: priceOf('1003') }],
    metadata: shop.billing.tag(subject),
    anchor: Math.floor(Date.parse(shop.first.end) / 1000),
    proration: 'none',
  })
  for (const { subscription } of [shop.first, extra]) shop.old.end(subscription)
  await shop.deliver()
  await chargeBack(shop)
  expect((await shop.billing.access(subject)).entitlements.extra).toBe(1)
  expect(await shop.problems()).toContain(kind)
})

test('a declined upgrade gives no grace period after a chargeback', async () => {
  const shop = await imported('stripe')
  await chargeBack(shop)
  const { api } = shop.next
  api.changeSubscription(shop.moved, { quantity: 5, proration: 'invoice', outcome: 'failed' })
  await shop.deliver()
  expect([api.find('subscription', shop.moved).status, await shop.seats()]).toEqual(['past_due', 0])
})

test('a failed first charge keeps its grace if only a duplicate renewal is charged back', async () => {
  const shop = await open({ from: 'stripe', to: 'stripe' })
  await shop.start()
  await shop.import()
  shop.next.api.setCard(shop.next.api.all('customer')[0].id, 'declines')
  await shop.passEnd()
  shop.old.end(shop.first.subscription)
  shop.old.api.closeDispute(shop.old.dispute(shop.old.api.all('invoice').at(-1).id).id, 'lost')
  await shop.deliver()
  expect(await shop.billing.account(subject)).toMatchObject({
    status: 'past_due',
    entitlements: { seats: 1 },
  })
})
