// @module-tag slow
// @module-tag isolated
/** Subscriptions that replace each other count their seats once, and others add up. */
import { expect, test } from 'vitest'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)

async function started() {
  const shop = await open({ from: 'paddle', to: 'stripe' })
  await shop.start({ quantity: 5 })
  return shop
}

/** The seats, which every way to read them must agree on. */
async function seats(shop) {
  const [{ quantity }] = await shop.hookledger.entitlements(subject)
  expect(await shop.seats()).toBe(quantity)
  return quantity
}

/** A subscription that no checkout has compared with the others. */
async function subscribeAtNext(shop, key, quantity) {
  const { api } = shop.next
  const price = api.all('price').find(({ lookup_key }) => lookup_key === key).id
  const metadata = shop.billing.tag(subject)
  const { id } = api.createSubscription({
    customer: api.createCustomer().id,
    price,
    quantity,
    metadata,
  })
  await shop.deliver()
  return id
}

test('a move by checkout keeps the larger number, beside a grant and without an alarm', async () => {
  const shop = await started()
  await shop.cancelOld()
  const { subscription } = await shop.checkout({ quantity: 3 })
  expect(await seats(shop)).toBe(5)
  await shop.cli(`grant ${subject} --entitlement seats --until 2100-01-01 --reason bonus`)
  await shop.pass(2 * day)
  expect([await shop.problems(), await seats(shop)]).toEqual([[], 6])
  shop.next.end(subscription)
  await shop.deliver()
  expect(await seats(shop)).toBe(6)
})

test('an import counts once, before the old subscription is canceled too', async () => {
  const shop = await started()
  shop.next.api.createSubscription({
    customer: shop.next.api.createCustomer().id,
    price: shop.next.api.all('price').find(({ lookup_key }) => lookup_key === '1002').id,
    ...{ quantity: 5, trialDays: 20, metadata: shop.billing.tag(subject) },
  })
  await shop.deliver()
  expect(await seats(shop)).toBe(5)
})

test('two paid ones add up until the older is canceled, whatever product of the group', async () => {
  const shop = await started()
  await subscribeAtNext(shop, '1003', 2)
  expect(await seats(shop)).toBe(15)
  await shop.cancelOld()
  expect(await seats(shop)).toBe(10)
})

test('two at one source add up, also if one is canceled', async () => {
  const shop = await open({ from: 'paddle', to: 'stripe', sources: { next: 'next' } })
  const first = await subscribeAtNext(shop, '1002', 2)
  await subscribeAtNext(shop, '1002', 3)
  shop.next.cancel(first)
  await shop.deliver()
  expect(await seats(shop)).toBe(5)
})

test('another plan adds to a canceled one', async () => {
  const shop = await started()
  const price = shop.next.api.createPrice({ lookupKey: 'x', unitAmount: 300, interval: 'month' }).id
  const extra = { ids: { next: price }, entitlements: { seats: 1 } }
  await shop.deploy({ billing: { products: { ...shop.app.options.billing.products, extra } } })
  await shop.cancelOld()
  await subscribeAtNext(shop, 'x', 2)
  expect(await seats(shop)).toBe(7)
})
