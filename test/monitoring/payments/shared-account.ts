/** Billing on an account that also sells other things, at a provider whose payments takings cannot list. */
import { createHookledger } from 'hookledger'
import { expect, onTestFinished } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { startApi } from '../../support/console-api.ts'
import { createShop } from '../../support/shop.ts'

/** The catalogue lists only the monthly price. */
export async function openSharedAccount(mock, more = {}) {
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
    get hookledger() {
      return hookledger
    },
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
