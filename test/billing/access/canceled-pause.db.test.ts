// @module-tag slow
// @module-tag isolated
/** The provider ends a paused subscription at once, which must not take its paid time. */
import { expect, test } from 'vitest'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'

const { open } = useTable(MovingShop)
const seen = async (shop) => [await shop.problems(), await shop.seats()]

async function paused(from = 'paddle') {
  const ended = []
  const shop = await open({ from, billing: { inTransaction: { ended: () => void ended.push(1) } } })
  await shop.start({ days: 2, adds: false })
  shop.old.api.pause(shop.first.subscription)
  await shop.deliver()
  const cancel = async (when?) => {
    expect((await shop.billing.cancel({ subject, when, key: `${when}` })).status).toBe('done')
    await shop.deliver()
  }
  return { shop, cancel, ended }
}

test.each(['paddle', 'polar', 'lemonSqueezy'])('a cancellation on %s keeps it', async (from) => {
  const { shop, cancel, ended } = await paused(from)
  await cancel()
  await shop.pass(20 * day)
  expect([...(await seen(shop)), ended]).toEqual([[], 1, []])
  expect((await shop.billing.account(subject)).can.cancel).toBe(false)
  await shop.passEnd(2)
  expect([...(await seen(shop)), ended]).toEqual([[], 0, [1]])
  expect((await shop.billing.account(subject)).status).toBe('ended')
})

test('so does one in the portal, until the payment is refunded', async () => {
  const { shop } = await paused()
  await shop.cancelOld()
  expect(await seen(shop)).toEqual([[], 1])
  shop.old.refund(shop.first.sale, 1000)
  expect(await seen(shop)).toEqual([[], 0])
  expect((await shop.billing.account(subject)).status).toBe('ended')
})

test.each([[['now']], [['period_end', 'now']]])('%j gives it up', async (whens) => {
  const { shop, cancel } = await paused()
  for (const when of whens) await cancel(when)
  expect([await shop.seats(), await shop.problems()]).toEqual([0, []])
})
