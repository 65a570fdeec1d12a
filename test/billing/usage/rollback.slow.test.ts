/** A subscription is bought between a deploy that drops its meter and the rollback. */
import { expect, it } from 'vitest'
import { products, useUsageShop } from './shop.ts'

const open = useUsageShop()
const solo = { ...products.solo, with: undefined }

async function buyDuring(catalogue, input = {}) {
  const shop = await open()
  await shop.store.deploy({ billing: { products: catalogue } })
  await shop.subscribe('ada', input)
  await shop.store.deploy({ billing: { products } })
  await shop.reconciled()
  await shop.report(50)
  return shop
}

it.each([
  ['product', { solo }],
  ['meter', { solo, events: { ids: products.events.ids, entitlements: ['events'] } }],
])('bills usage after reconciliation if the catalogue lacked the %s', async (_, catalogue) => {
  const shop = await buyDuring(catalogue)
  expect(await shop.usage()).toMatchObject({ used: 50, billable: true })
  expect(await shop.reconciled()).toEqual([])
})

it('reports the usage of a plan that was sold without its metered price', async () => {
  const shop = await buyDuring({ solo }, { more: [] })
  expect(await shop.reconciled()).toMatchObject([
    { kind: 'usage_withheld', evidence: { units: '50' } },
  ])
})

it('accepts a subscriber from before the meter existed', async () => {
  const shop = await open({ billing: { products: { solo } } })
  await shop.subscribe('ada', { more: [] })
  await shop.store.deploy({ billing: { products } })
  await shop.report(50)
  expect(await shop.reconciled()).toEqual([])
})
