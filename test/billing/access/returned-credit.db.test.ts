// @module-tag slow
// @module-tag isolated
/** A provider credits the unused time of a year even if its payment has gone back. */
import { describe, expect, test } from 'vitest'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const kind = 'refunded_but_running'

/** A year costs as much as a month, so its three seats leave a credit of almost two months after the first. */
async function yearToMonthly(from) {
  const shop = await open({ from })
  await shop.start({ interval: 'year', quantity: 3, days: 2, adds: false })
  const { api } = shop.old
  const { subscription } = shop.first
  if (from === 'stripe') {
    const price = api.all('price').find(({ lookup_key: key }) => key === '1002').id
    api.changeSubscription(subscription, { price, quantity: 1, proration: 'invoice' })
  } else api.changeQuantity(subscription, 1, true, '1002')
  await shop.deliver()
  return shop
}

async function chargeBack(shop) {
  const { api, dispute } = shop.old
  if (dispute) api.closeDispute(dispute(shop.first.sale).id, 'lost')
  else api.dispute(shop.first.sale, 'lost')
  await shop.deliver()
}

async function pause(shop) {
  shop.old.api.pause(shop.first.subscription)
  await shop.deliver()
}

describe('a paused month that only such credit has paid', () => {
  test.each([
    ['before', [chargeBack, pause]],
    ['after', [pause, chargeBack]],
    ['after its cancellation and', [pause, (shop) => shop.cancelOld(), chargeBack]],
    ['before its cancellation and', [chargeBack, pause, (shop) => shop.cancelOld()]],
  ])('gives no access if the chargeback is %s the pause', async (_, steps) => {
    const shop = await yearToMonthly('paddle')
    for (const step of steps) await step(shop)
    expect(await shop.seats()).toBe(0)
    await shop.pass(2 * day)
    const problems = (await shop.problems()).filter((each) => each !== kind)
    expect([problems, await shop.seats()]).toEqual([['balance_unbacked'], 0])
  })

  test('has access again if the dispute is won after all', async () => {
    const shop = await yearToMonthly('paddle')
    await chargeBack(shop)
    await pause(shop)
    shop.old.api.dispute(shop.first.sale, 'won')
    expect([await shop.problems(), await shop.seats()]).toEqual([[], 1])
  })

  test('keeps its access after a goodwill refund', async () => {
    const shop = await yearToMonthly('paddle')
    shop.old.refund(shop.first.sale, 3000)
    await pause(shop)
    expect(await shop.seats()).toBe(1)
  })
})

// The owner can change a balance without an event, so a later sale does not show whose money it has used.
describe('what is left on the balance', () => {
  test.each(['before', 'after'])('is reported if the chargeback is %s the end', async (when) => {
    const shop = await yearToMonthly('stripe')
    if (when === 'before') await chargeBack(shop)
    shop.old.end(shop.first.subscription)
    await shop.pass(5 * day)
    if (when === 'after') await chargeBack(shop)
    expect(await shop.problems()).toEqual(['balance_unbacked'])
    await shop.checkout()
    expect(shop.old.api.all('invoice').at(-1).amount_paid).toBe(0)
    expect([await shop.problems(), await shop.seats()]).toEqual([['balance_unbacked'], 1])
    const { advice } = await findProblem(shop, 'balance_unbacked')
    expect(advice).toMatch(
      /what is left of that amount from the customer's balance at the provider/,
    )
  })

  test('stays reported while it buys credits, with advice to take them back', async () => {
    const shop = await yearToMonthly('stripe')
    await chargeBack(shop)
    await shop.problems()
    await shop.pass(33 * day)
    expect((await shop.billing.access(subject)).balances.tokens).toBeGreaterThan(0)
    // The renewal took no money and gives no access, so it is no `unexplained_money`.
    expect([await shop.problems(), await shop.seats()]).toEqual([['balance_unbacked', kind], 0])
    const { advice } = await findProblem(shop, 'balance_unbacked')
    expect(advice).toContain('"hookledger credits take-back"')
  })
})
