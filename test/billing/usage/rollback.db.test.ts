// @module-tag slow
/** A subscription is bought between a deploy that drops its meter and the rollback. */
import { expect, it } from 'vitest'
import { products, useUsageShop } from './shop.ts'

const open = useUsageShop()
const solo = { ...products.solo, with: undefined }

/** Otherwise the first catalogue leaves events of unknown types to the second for ten minutes. */
async function retireNewer(shop) {
  await shop.store.bench.rows(`update workflow_versions v set retired_at = now() where exists (
    select from workflow_versions where workflow = v.workflow and first_registered_at < v.first_registered_at)`)
}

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

it('reports the usage of such a plan if its checkout is paid after the rollback', async () => {
  const shop = await open()
  await shop.store.deploy({ billing: { products: { solo } } })
  await shop.store.deploy({ billing: { products } })
  await retireNewer(shop)
  await shop.subscribe('ada', { more: [] })
  await shop.report(50)
  expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_withheld' }])
})

it('accepts a plan that the seller agreed without its metered price after the meter was added', async () => {
  const shop = await open({ billing: { products: { solo } } })
  await shop.store.deploy({ billing: { products } })
  await shop.subscribe('ada', { more: [] })
  await shop.report(50)
  expect(await shop.reconciled()).toEqual([])
})

it('reports the usage of a plan that was sold while only its `with` was dropped', async () => {
  const shop = await buyDuring({ ...products, solo }, { more: [] })
  expect(await shop.reconciled()).toMatchObject([
    { kind: 'usage_withheld', evidence: { units: '50' } },
  ])
})

it('accepts a subscriber from before the plan came with an existing meter', async () => {
  const shop = await open({ billing: { products: { ...products, solo } } })
  await shop.subscribe('ada', { more: [] })
  await shop.store.deploy({ billing: { products } })
  await shop.report(50)
  expect(await shop.reconciled()).toEqual([])
})

it('reports a plan whose `with` was added later, dropped and restored', async () => {
  const without = { billing: { products: { ...products, solo } } }
  const shop = await open(without)
  await shop.store.deploy({ billing: { products } })
  await shop.store.deploy(without)
  await retireNewer(shop)
  // Stripe's times are whole seconds, and the subscription must be younger than the `with`.
  await shop.skip(2000)
  await shop.subscribe('ada', { more: [] })
  await shop.store.deploy({ billing: { products } })
  await shop.report(50)
  expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_withheld' }])
})

it('reports a checkout without `with` that is paid after the restore, also if that deploy returns', async () => {
  const without = { billing: { products: { ...products, solo } } }
  const shop = await open()
  await shop.store.deploy(without)
  await shop.store.deploy({ billing: { products } })
  await retireNewer(shop)
  await shop.subscribe('ada', { more: [] })
  await shop.report(50)
  expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_withheld' }])
  await shop.store.deploy(without)
  await shop.store.deploy({ billing: { products } })
  expect(await shop.reconciled()).toMatchObject([{ kind: 'usage_withheld' }])
})
