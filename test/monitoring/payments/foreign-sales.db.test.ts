// @module-tag slow
/** On a shared account that takings cannot list, each unlisted price is asked about once. */
import { createHookledger, handle } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { startApi } from '../../support/console-api.ts'
import { createShop } from '../../support/shop.ts'

const reason = 'checked'

/** The catalogue lists only the monthly price. */
async function open(mock, more = {}) {
  const seller = await mock()
  const optionsWith = (ids, billing = {}) => ({
    sources: { seller: seller.source },
    ...{ workflows: [], handlers: [], environment: 'test' },
    gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
    billing: {
      products: { pro: { ids: { seller: ids }, credits: { tokens: 100 } } },
      ...{ sharedAccount: true, subject: () => 'ada', ...billing },
    },
    ...more,
  })
  const shop = await createShop(optionsWith([seller.ids.monthly]))
  onTestFinished(() => shop.close())
  await shop.rows(`update installation set created_at = now() - interval '1 hour'`)
  await shop.rows(`update migrations set applied_at = now() - interval '2 hours'`)
  await shop.rows(`update workflow_versions set first_registered_at = now() - interval '1 hour'`)
  let { hookledger } = shop
  const site = {
    seller,
    rows: shop.rows,
    api: () => startApi(hookledger),
    async sell(id, tag = {}, isFree = false) {
      const api = seller.source.calls.client('', new AbortController().signal)
      const input = { id, tag, quantity: 1, successUrl: 'https://app.example/', params: {} }
      return seller.pay((await seller.source.billing.checkout(api, input)).id, isFree)
    },
    async deliver() {
      for (const { headers, body } of seller.takeDeliveries())
        await hookledger.ingest({ source: 'seller', headers, rawBody: Buffer.from(body) })
      while ((await hookledger.runOnce({ budgetMs: 60_000, checks: false })).events > 0);
    },
    async reconcile(how = 'deep') {
      const reconciler = await partsOf(hookledger).reconciler({ decides: true })
      const { runs } = await reconciler.run({ actor: 'test', how })
      expect(runs.map(({ error }) => error)).toEqual([null])
    },
    /** The questions, once the sales are over two minutes old. */
    async asked() {
      await site.deliver()
      await site.reconcile()
      await shop.rows(`update skipped_sales set seen_at = seen_at - interval '3 minutes'`)
      await site.reconcile()
      const { report } = await diagnoseCauses(shop.db, partsOf(hookledger).config)
      return report.causes.flatMap(({ code, name, count }) =>
        code === 'buyers_skipped' ? `${name} ${count}` : [],
      )
    },
    async deploy(ids, billing = {}) {
      const next = createHookledger({ ...optionsWith(ids, billing), database: shop.pool })
      onTestFinished(() => next.stop())
      await partsOf((hookledger = next)).register()
      return next
    },
  }
  return site
}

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
