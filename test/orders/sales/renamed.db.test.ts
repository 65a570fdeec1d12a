// @module-tag slow
/** A source gets a new name without the option `account`, so reconciliation lists its sales again. */
import { stripe } from 'hookledger'
import { expect, it } from 'vitest'
import { useSalesShop } from './scene.ts'

const openShop = useSalesShop()

it('offers a declined sale again only when the app asks for that', async () => {
  const shop = await openShop({ creates: ({ metadata }) => metadata.ours === 'yes' })
  const declined = shop.buy()
  shop.stripe.payInvoice(shop.invoice())
  shop.buy({ metadata: { ours: 'yes' } })
  await shop.deliver()
  await shop.deploy({ creates: () => true }, { sources: { cards: stripe(shop.access) } })
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid delivered')
  await shop.hookledger.orders.confirm({
    id: declined.id,
    source: 'cards',
    payment: declined.id,
    timeoutMs: 60_000,
  })
  expect(await shop.summary()).toBe('paid paid delivered delivered')
})

it("stores the sum of the items when a repair fulfills a former name's sale", async () => {
  const creates = () => ({ minimum: { amount: 5000n, currency: 'EUR' } })
  const shop = await openShop({ creates })
  const { id } = shop.buy()
  await shop.deliver()
  await shop.deploy({ creates }, { sources: { cards: stripe(shop.access) } })
  await shop.repair('accept')
  expect(
    await shop.column(
      `select data ->> 'itemsOf' as sale, data ->> 'itemsTotal' from fulfillment_effects where effect_type = 'fulfillment'`,
    ),
  ).toEqual([`${id} 4900`])
})

it('leaves a sale declined if a second source joins its account later', async () => {
  const shop = await openShop({ creates: () => false })
  shop.buy()
  await shop.deliver()
  const sources = { stripe: stripe(shop.access), second: stripe(shop.access) }
  await shop.deploy({ creates: ({ source }) => source === 'second' }, { sources })
  await shop.reconcile()
  // Only the first source gets this sale's webhooks.
  const { id } = shop.buy()
  await shop.deliver()
  await shop.reconcile()
  expect(await shop.column('select order_id, state from orders')).toEqual([`${id} paid`])
})
