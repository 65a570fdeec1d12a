// @module-tag slow
/** On a shared account that takings cannot list, each unlisted price is asked about once. */
import { handle } from 'hookledger'
import { describe, expect, it } from 'vitest'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { openSharedAccount as open } from './shared-account.ts'

const reason = 'checked'

describe.each([
  ['Paddle', mockPaddle, 'transaction.completed'],
  ['Polar', mockPolar, 'order.paid'],
  ['Lemon Squeezy', mockLemonSqueezy, 'order_created'],
])('on %s', (_, mock, saleType) => {
  it("asks once for each untagged price, until it is marked as another app's", async () => {
    const site = await open(mock)
    const { once, other, monthly } = site.seller.ids
    await site.sell(monthly)
    await site.sell(once, { hookledger: 'other:bea' })
    await site.sell(once, {}, true)
    expect(await site.asked()).toEqual([])
    for (const id of [once, once]) await site.sell(id)
    const { subscription } = await site.sell(other)
    expect((await site.asked()).sort()).toEqual([`seller:${once} 2`, `seller:${other} 1`])

    const api = await site.api()
    await api.post('/takings/mark', { group: `seller:${other}`, as: 'other_app', reason })
    site.seller.renew(subscription, true)
    expect(await site.asked()).toEqual([`seller:${once} 2`])
    await api.post('/takings/mark', { group: `seller:${other}`, as: 'unanswered', reason })
    expect(await site.asked()).toContain(`seller:${other} 2`)
    expect(await site.rows(`select kind from findings where state = 'open'`)).toEqual([])
  })

  it('ends when each sale is refunded, delivered by hand, or listed and synced', async () => {
    const site = await open(mock)
    const { once, monthly } = site.seller.ids
    const [first] = [await site.sell(once), await site.sell(once), await site.sell(once)]
    site.seller.refund(first.sale, 400)
    expect(await site.asked()).toEqual([`seller:${once} 3`])
    site.seller.refund(first.sale, 600)
    expect(await site.asked()).toEqual([`seller:${once} 2`])

    const api = await site.api()
    const listed = async () => (await api.get('/takings/skipped')).groups[0].sales
    const sales = (await listed()).slice(0, 1)
    await api.post('/takings/delivered', { sales, myself: true, reason })
    expect(await listed()).toHaveLength(1)
    await api.post('/takings/delivered', { sales, undo: true, reason })
    expect(await site.asked()).toEqual([`seller:${once} 2`])
    await api.post('/takings/delivered', { sales, myself: true, reason })

    const hookledger = await site.deploy([monthly, once], { sharedAccount: false })
    expect(await site.asked()).toEqual([`seller:${once} 1`])
    await syncBilling(partsOf(hookledger), { apply: { actor: 'owner', reason } })
    expect(await site.asked()).toEqual([])
    expect(await hookledger.billing.balance('ada', 'tokens')).toBe(100)
  })

  it('keeps the prices silent that sold before the upgrade, even long ago', async () => {
    const site = await open(mock)
    const { once, other } = site.seller.ids
    await site.sell(once)
    await site.deliver()
    await site.rows(`update orders set opened_at = now() - interval '300 days'`)
    await site.rows(`update installation set created_at = now() - interval '1 year'`)
    for (const id of [once, other]) await site.sell(id)
    expect(await site.asked()).toEqual([`seller:${other} 1`])
    const { groups } = await (await site.api()).get('/takings/skipped')
    expect(groups.map(({ state }) => state)).toEqual(['open', 'earlier'])
  })

  it('lists the sales for which a handler ran apart, and takes that answer', async () => {
    const site = await open(mock, { handlers: [handle('seller', saleType, () => {})] })
    const { once } = site.seller.ids
    await site.sell(once)
    expect(await site.asked()).toEqual([`seller:${once}:handler 1`])
    await (
      await site.api()
    ).post('/takings/mark', { group: `seller:${once}`, as: 'handler', reason })
    await site.sell(once)
    expect(await site.asked()).toEqual([])
  })
})

it('asks in a scheduled run, and again once a lost dispute is won', async () => {
  const site = await open(mockPaddle)
  const { once } = site.seller.ids
  expect(await site.asked()).toEqual([])
  const { sale } = await site.sell(once)
  await site.deliver()
  await site.reconcile('scheduled')
  expect(await site.rows('select sale from skipped_sales')).toEqual([{ sale }])
  site.seller.dispute(sale, 'lost')
  expect(await site.asked()).toEqual([])
  site.seller.dispute(sale, 'won')
  expect(await site.asked()).toEqual([`seller:${once} 1`])
})

it("asks one question about all of Paddle's custom prices", async () => {
  const site = await open(mockPaddle)
  for (const id of ['pri_first', 'pri_second']) {
    site.seller.addPrice(id, 'once')
    site.seller.get('prices', id).type = 'custom'
    await site.sell(id)
  }
  expect(await site.asked()).toEqual(['seller:unclaimed 2'])
})

it('asks nothing with askAboutSkipped: false', async () => {
  const site = await open(mockPaddle, { reconcile: { askAboutSkipped: false } })
  await site.sell(site.seller.ids.once)
  expect([await site.asked(), await site.rows('select from skipped_sales')]).toEqual([[], []])
})
