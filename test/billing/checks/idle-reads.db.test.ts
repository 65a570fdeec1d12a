// @module-tag slow
import { stripe } from 'hookledger'
import { expect, it } from 'vitest'
import { useSalesShop } from '../../orders/sales/scene.ts'

const open = useSalesShop()

it('an idle billing shop stays under 7,000 Stripe reads a month', async () => {
  const products = Object.fromEntries(
    ['price_ebook', 'club', 'pro'].map((id) => [id, { ids: { stripe: id }, entitlements: [id] }]),
  )
  const shop = await open({}, { orders: undefined })
  await shop.deploy(
    {},
    {
      sources: { stripe: stripe(shop.access) },
      orders: undefined,
      billing: { products },
      reconcile: { callsPerSecond: 1000 },
    },
  )
  await shop.rows(`update installation set created_at = now() - interval '4 days'`)
  const reconciler = await shop.parts.reconciler({ decides: true })
  const reads = async (how) => {
    const before = shop.requests()
    await reconciler.run({ how, actor: 'test', isDue: true })
    return shop.stripe.log.entries('api_call').slice(before)
  }
  await reads('deep')
  // The daily rounds are due again.
  await shop.rows(`update check_rotations set after_order = (after_order::jsonb || '{"startedMs": 0}')::text
    where after_order like '%"startedMs"%'`)
  const [deep, plain] = [await reads('deep'), await reads('scheduled')]
  await shop.rows(`update takings_positions set due_at = now() - interval '1 hour' where kind in ('payment', 'sale');
    update takings_sources set counted_at = now() - interval '61 minutes'`)
  const withTakings = await reads('scheduled')
  expect(JSON.stringify(deep)).toContain('/v1/prices')
  expect(withTakings.length).toBeGreaterThan(plain.length)
  // Of a day's 144 runs, one is deep, and takings read in every twelfth.
  expect(30 * (deep.length + 11 * withTakings.length + 132 * plain.length)).toBeLessThan(7000)
})
