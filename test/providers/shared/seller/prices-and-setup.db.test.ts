// @module-tag slow
/** Tiers, trials and balances on the simulators, and what `doctor` checks there. */
import { expect, it } from 'vitest'
import { catalogueProblems } from '../../../../src/billing/calls/check-ids.ts'
import { partsOf } from '../../../../src/hookledger.ts'
import { sourceNeeds } from '../../../../src/monitoring/health/setup/source-needs.ts'
import { Rejection } from '../../../../src/testing/simulators/simulated-account.ts'
import { actingShop, ids } from './acting-shop.ts'

const subject = 'ada'

it('changes tiered seats on Polar in both directions, and has nothing to refund of what the balance paid', async () => {
  const shop = await actingShop('polar')
  const { seller, billing } = shop
  seller.get('products', ids.pro).prices[0].tiers.tiers = [
    { bound: 10, unit_amount: '1000' },
    { bound: null, unit_amount: '800' },
  ]
  await shop.subscribe(subject, { quantity: 9 })
  await shop.settle()
  for (const quantity of [11, 10, 2, 6]) {
    expect(await billing.change({ subject, key: `${quantity}`, quantity })).toMatchObject({
      status: 'done',
    })
    await shop.settle()
    expect(await billing.balance(subject, 'tokens')).toBeCloseTo(quantity * 200, -1)
  }
  const order = `polar:sale:${seller.all('orders')[0].id}`
  await expect(
    billing.refund({ order, key: 'back', reason: 'test', actor: 'test' }),
  ).rejects.toThrow('nothing of the sale is left')
  const reconciler = await partsOf(shop.hookledger).reconciler({ decides: true })
  await reconciler.run({ actor: 'test', how: 'deep' })
  expect(await shop.findings()).toEqual([])
})

it("sells a Paddle plan with the add-on's price that has its trial", async () => {
  const { seller, billing } = await actingShop('paddle', (products) => ({
    ...products,
    servers: { ...products.servers, ids: { shop: [ids.servers, 'with_trial'] } },
  }))
  seller.addPrice('with_trial', 'month')
  seller.get('prices', ids.max).trial_period = { interval: 'day', frequency: 30 }
  for (const id of [ids.pro, 'with_trial'])
    seller.get('prices', id).trial_period = { interval: 'day', frequency: 7 }
  const addOnOf = async (product) => {
    const { id } = await billing.checkout({
      subject,
      product,
      addOns: { servers: 1 },
      successUrl: 'https://app.example',
    })
    return seller.get('transactions', id).items[1].price_id
  }
  expect([await addOnOf('pro'), await addOnOf('basic')]).toEqual(['with_trial', ids.servers])
  await expect(addOnOf('max')).rejects.toThrow("the plan's interval and trial")
})

it.each([
  ['polar', 'refunds', 'refunds:read'],
  ['paddle', 'adjustments', 'adjustment.read'],
])(
  'doctor fails for a key of %s that cannot read %s, and asks only for real events',
  async (name, list, permission) => {
    const { seller, hookledger } = await actingShop(name)
    const { config } = partsOf(hookledger)
    expect(await catalogueProblems(config)).toEqual([])
    const respond = seller.respond.bind(seller)
    seller.respond = (request) => {
      if (request.url.pathname.includes(list)) throw new Rejection(403, {})
      return respond(request)
    }
    expect(await catalogueProblems(config)).toEqual([expect.stringContaining(permission)])
    expect(sourceNeeds(config)[0].event_types.join()).not.toMatch(/refresh/)
  },
)
