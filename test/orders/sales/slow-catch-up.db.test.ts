// @module-tag slow
// @module-tag isolated
/** The catch-up after a rollback, if the events that its fetches lead to are not decided at once. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { announcedType } from '../../../src/orders/rules/sales/events.ts'
import { useSalesShop } from './scene.ts'

const open = useSalesShop()

it('records the present state of a dispute before it replays older events', async () => {
  const shop = await open()
  const { payment_intent: paymentIntent } = shop.buy()
  await shop.deliver().then(() => shop.reconcile())
  await shop.deploy({}, { orders: undefined })
  shop.stripe.closeDispute(shop.stripe.openDispute({ paymentIntent }).id, 'lost')
  await shop.deliver().then(() => shop.reconcile())
  await shop.deploy()
  // A run decides for a second at a time, and here each announcement uses that second up.
  const now = performance.now.bind(performance)
  let aheadMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + aheadMs)
  onTestFinished(() => clock.mockRestore())
  shop.parts.signals.on('inbox.event.decided', ({ eventType }) => {
    if (eventType === announcedType) aheadMs += 1000
  })
  await shop.reconcile()
  expect(await shop.column('select state from shop.told order by number')).toEqual(['paid', 'lost'])
})
