/** `billing sync` takes access from a past purchase only with `lower`. */
import { expect, test } from 'vitest'
import { syncBilling } from '../../../src/billing/import/sync.ts'
import { products, useStore } from '../store.ts'

const open = useStore()
const apply = { reason: 'test', actor: 'test' }
const changesOf = (entries) => entries.map(({ change }) => change)

test('a purchase gains what is new, and keeps what the catalogue has dropped', async () => {
  const store = await open()
  store.buy('bundle')
  await store.deliver()
  const bundle = { ...products.bundle, entitlements: { seats: 1, videos: 1 } }
  await store.deploy({ billing: { products: { ...products, bundle } } })
  for (const changes of [['videos: 0 to 1'], []]) {
    const report = await syncBilling(store.parts, { apply })
    expect([report.changes, report.not_lowered].map(changesOf)).toEqual([
      changes,
      ['seats: 2 to 1'],
    ])
    expect(await store.holdings()).toEqual({ seats: 2, videos: 1, tokens: 100 })
  }
  expect(await syncBilling(store.parts, { apply, lower: true })).toMatchObject({ not_lowered: [] })
  expect(await store.holdings()).toEqual({ seats: 1, videos: 1, tokens: 100 })
  expect(await store.failedChecks()).toEqual([])
})

test('a stricter partialRefund ends no past purchase', async () => {
  const store = await open()
  store.stripe.refund({ ...store.buy('lifetime'), amount: 100 })
  await store.deliver()
  const lifetime = { ...products.lifetime, entitlements: ['pro', 'videos'] }
  await store.deploy({ billing: { partialRefund: 'revoke', products: { ...products, lifetime } } })
  const { not_lowered: kept } = await syncBilling(store.parts, { apply })
  expect([changesOf(kept), await store.holdings()]).toEqual([['paid to refunded'], { pro: 1 }])
  await syncBilling(store.parts, { apply, lower: true })
  expect(await store.holdings()).toEqual({})
})
