// @module-tag slow
/** Stripe's charges and PayPal's captures are dated by their start, which hides a success in a restore's lost period. */
import { describe, expect, it } from 'vitest'
import { attempt, paid, useOwnShop } from '../own-scene.ts'
import { openWith, providers } from './scene.ts'

const openShop = useOwnShop()
const ago = (minutes) => new Date(Date.now() - minutes * 60_000)

async function openRestored(name, outcome) {
  const account = await providers[name]()
  const shop = await openWith(openShop, { pay: account })
  const payment = account.start({ outcome })
  await shop.deliverAll()
  // A period begins a second before `known_until`, so this one contains none of the payment's dates.
  await shop.rows(
    `insert into incarnations (lost, known_until, noticed_at) values (true, now() + interval '1 second', now())`,
  )
  return { account, shop, payment }
}

describe.each(['stripe', 'paypal'])('after a restore, on %s', (name) => {
  it('holds a debit of the backup whose success a reload finds', async () => {
    const { account, shop, payment } = await openRestored(name, 'processing')
    account.settle(payment)
    await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment, timeoutMs: 20_000 })
    expect(await shop.summary()).toBe('held payment_held')
    await shop.repair('payment_held', { choice: 'accept' })
    expect(await shop.summary()).toBe('paid fulfilled')
  })

  it('holds that debit also after a request to capture has failed', async () => {
    const { account, shop, payment } = await openRestored(name, 'processing')
    account.settle(payment)
    await shop.ask('capture', {}).then(shop.send)
    await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment, timeoutMs: 20_000 })
    expect(await shop.summary()).toBe('held payment_held request_failed')
  })

  it('fulfills an authorization of the backup that the app captures after the recovery', async () => {
    const { shop } = await openRestored(name, 'authorized')
    await shop.ask('capture', {}).then(shop.send).then(shop.deliverAll)
    expect(await shop.summary()).toBe('paid fulfilled')
  })
})

// On PayPal, a capture has its own date.
it('holds Stripe’s capture of the lost period that the app asks for again before the recovery', async () => {
  const { account, shop, payment } = await openRestored('stripe', 'authorized')
  await shop.parts.fence().declare(ago(0), { reason: 'a disk snapshot', actor: 'ada' })
  account.capture(payment)
  await shop.ask('capture', {}).then(shop.send)
  await shop.hookledger.orders.confirm({ id: 1, source: 'pay', payment, timeoutMs: 20_000 })
  expect(await shop.summary()).toBe('held database_went_back payment_held')
})

async function settleDebit(minutesAgo) {
  const shop = await openShop({
    before: `insert into shop.carts (id) values (1);
      insert into incarnations (lost, known_until, noticed_at) values (true, now() - interval '30 minutes', now() - interval '3 minutes')`,
  })
  await shop.deliver(attempt('processing'), { at: ago(40) }).then(shop.decide)
  await shop.deliver({ ...paid(), paidAt: ago(40) }, { at: ago(minutesAgo) }).then(shop.decide)
  return shop
}

it.each([
  ['in', 10, 'held payment_held'],
  ['after', 1, 'paid fulfilled'],
])('judges a debit by its webhook from %s the lost period', async (_, minutesAgo, summary) => {
  expect(await (await settleDebit(minutesAgo)).summary()).toBe(summary)
})

it('ends that hold if nothing was lost', async () => {
  const shop = await settleDebit(10)
  await shop.rows(`update migrations set applied_at = applied_at - interval '1 hour'`)
  await shop.rows('update incarnations set lost = false where lost')
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid fulfilled')
})
