// @module-tag slow
/** What is due after a refund does not depend on when a worker looks. */
import { describe, expect, it } from 'vitest'
import { useOwnShop } from '../own-scene.ts'
import { shopOrders } from '../own-shop.ts'
import { openWith, providers } from './scene.ts'

const openShop = useOwnShop()
const due = async (shop) => Number((await shop.hookledger.orders.get(1)).due.amount)
const work = (shop) => shop.send().then(shop.deliverAll).then(shop.reconcile)

async function openPaid(orders = {}) {
  const account = await providers.stripe()
  const shop = await openWith(openShop, { pay: account }, { orders })
  account.pay()
  await shop.deliverAll()
  return { shop, account }
}

const compensation = { key: 'late', amount: 500, purpose: 'compensation' }

describe.each([true, false])('with a worker after each step: %s', (isWatched) => {
  // A number is a new total. The order has paid 4900.
  it.each([
    ['an exchange', [4000, { amount: 900 }, 5900], 1900],
    ['two returns', [4000, { amount: 900 }, 3000, { key: 'b', amount: 1000 }, 5900], 2900],
    ['a return with its postage', [4000, { amount: 1200 }, 5900], 1900],
    ['a stated return before the fall', [{ amount: 900, purpose: 'return' }, 4000, 5900], 1900],
    [
      'a stated return between two falls',
      [4000, { amount: 1200, purpose: 'return' }, 3700, 5900],
      2200,
    ],
    ['a compensation and a replaced item', [compensation, 4000, 4900], 0],
    ['a compensation and an exchange', [4000, compensation, { amount: 900 }, 5900], 1900],
  ])('charges the same for %s', async (_, steps, cents) => {
    const { shop, account } = await openPaid()
    for (const step of steps) {
      await (typeof step === 'number' ? shop.play(`total = ${step}`) : shop.ask('refund', step))
      if (isWatched) await work(shop)
    }
    expect(await due(shop)).toBe(cents)
    if (cents > 0) account.start({ cents })
    await shop.deliverAll().then(() => work(shop))
    expect([await due(shop), await shop.column('select kind from findings')]).toEqual([0, []])
  })
})

it('keeps a compensation when a later payment is returned without an amount', async () => {
  const { shop, account } = await openPaid()
  await shop.ask('refund', compensation).then(() => work(shop))
  await shop.play('total = 5900')
  account.start({ cents: 1000 })
  await shop.deliverAll()
  await shop.ask('refund', { purpose: 'return' }).then(() => work(shop))
  await shop.play('total = 4900')
  expect([account.refunded().toSorted((a, b) => a - b), await due(shop)]).toEqual([[500, 1000], 0])
})

it('keeps a compensation when a return fails', async () => {
  const { shop, account } = await openPaid()
  await shop.ask('refund', compensation).then(() => work(shop))
  await shop.ask('refund', { amount: 4900, purpose: 'return' }).then(() => work(shop))
  expect([account.refunded(), await due(shop)]).toEqual([[500], 0])
})

it("stores the total with a hook's refund", async () => {
  const { shop } = await openPaid({
    async fulfill(input) {
      await shopOrders.fulfill(input)
      await input.db.query('update shop.carts set total = 4000')
      await input.refund({ key: 'sold out', amount: 900 })
    },
  })
  await shop.play('total = 5900').then(() => work(shop))
  expect(await due(shop)).toBe(1900)
})

it('still takes a refund without a purpose for a return when the total falls afterwards', async () => {
  const { shop } = await openPaid()
  await shop.ask('refund', { amount: 900 }).then(() => work(shop))
  await shop.play('total = 4000').then(shop.reconcile)
  await shop.play('total = 5900')
  expect(await due(shop)).toBe(1900)
})

it('refuses a purpose that is unknown or has changed', async () => {
  const { shop } = await openPaid()
  await expect(shop.ask('refund', { purpose: 'gift' })).rejects.toThrow(
    "'return' or 'compensation'",
  )
  await expect(shop.ask('capture', { purpose: 'return' })).rejects.toThrow('"purpose" is unknown')
  for (const result of ['added', 'existed'])
    expect(await shop.ask('refund', compensation)).toBe(result)
  await expect(shop.ask('refund', { ...compensation, purpose: 'return' })).rejects.toThrow(
    'other arguments',
  )
  expect(await shop.column('select purpose from order_requests')).toEqual(['compensation'])
})
