/** The shop on a database (DATABASE_URL, prepared by `npx hookledger migrate --environment test`): twice, and after a crash. */
import { expect, test } from '@jest/globals'
import { checkoutSessionCompleted, crashAt, deliverTwice, stripeDelivery } from 'hookledger/testing'
import { secret, withShop } from './shop.ts'

test('an event that comes twice at once is one license', () =>
  withShop(async (shop) => {
    const event = checkoutSessionCompleted({ order: 'twice', email: 'ada@example.com' })
    const [answers] = await deliverTwice([event], (each) =>
      shop.ingest(stripeDelivery(each, { secret })),
    )
    expect(answers?.map(({ status }) => status)).toEqual([200, 200])
    await shop.runOnce({ budgetMs: 5000 })
    expect((await shop.entitlements('email:ada@example.com')).length).toBe(1)
  }))

test('a crash before, in and after the commit leaves what the next process finishes', async () => {
  for (const step of ['W3', 'W5', 'W7'] as const) {
    const event = checkoutSessionCompleted({ order: step, email: `${step}@example.com` })
    await crashAt(step, () =>
      withShop(async (dying) => {
        await dying.ingest(stripeDelivery(event, { secret }))
        await dying.runOnce({ budgetMs: 5000 })
      }),
    )
    const granted = await withShop(async (next) => {
      await next.runOnce({ budgetMs: 5000 })
      return next.entitlements(`email:${step}@example.com`)
    })
    expect(granted.map(({ entitlement }) => entitlement)).toEqual(['pro'])
  }
})
