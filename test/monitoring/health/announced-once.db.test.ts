// @module-tag slow
// @module-tag isolated
/** How often the owner hears of one problem, and that a restart is none. */
import { text } from 'node:stream/consumers'
import { PermanentError } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { serveLocally } from '../../../src/testing/simulators/local-server.ts'
import { useSite } from './site.ts'

const open = useSite()

it("announces a failed renewal once, and another order's failure again", async () => {
  const slack = []
  const served = await serveLocally(
    async (request, response) => {
      slack.push(JSON.parse(await text(request)).text)
      response.end()
    },
    { host: '127.0.0.1', port: 0 },
  )
  onTestFinished(served.close)
  const notifications = { slack: served.url, allow: ['127.0.0.1'] }
  const site = await open('cron', { shop: 'billing', options: { notifications } })
  await site.sell(true, { mode: 'subscription', lines: [{ price: 'price_club' }] })
  site.broken.fulfill = () => Promise.reject(new PermanentError('refused'))
  site.stripe.renewSubscription(site.stripe.all('subscription')[0].id, { early: true })
  await site.deliver()
  for (const minutes of [6, 90, 240, 1440]) await site.keepRunning(minutes)
  await site.invoke((hookledger) => hookledger.reconcile({ deep: true }))
  for (const minutes of [20, 1440]) await site.keepRunning(minutes)
  expect(await site.rows('select from inbox_dead')).toHaveLength(2)
  expect(slack).toEqual([expect.stringContaining('inTransaction fails for 1 order')])
  expect(site.notifications.map(({ type }) => type)).toEqual(['dead_events', 'findings_overdue'])
  expect(await site.causes()).toHaveLength(1)

  await site.sell()
  await site.keepRunning(6)
  expect(slack.slice(1)).toEqual([expect.stringContaining('inTransaction fails for 2 orders')])
})

it('stays green after a refund of credits that were spent', async () => {
  const site = await open('cron', { shop: 'billing' })
  await site.sell(true, { mode: 'subscription', lines: [{ price: 'price_club' }] })
  await site.invoke(({ billing }) =>
    billing.spend({ subject: 'user:0', credit: 'tokens', amount: 4, key: 'job' }),
  )
  site.stripe.refund({ paymentIntent: site.stripe.all('payment_intent')[0].id })
  site.stripe.cancelAtPeriodEnd(site.stripe.all('subscription')[0].id)
  await site.deliver()
  for (const minutes of [90, 1440]) await site.keepRunning(minutes)
  expect(await site.rows('select kind from findings')).toEqual([{ kind: 'credit_debt' }])
  const { summary, takings } = await site.overview()
  expect(takings.headline).toContain('returned')
  expect([summary.tone, site.notifications]).toEqual(['good', []])
})

it('says nothing when a worker returns to work that it can finish at once', async () => {
  const site = await open('worker', { fulfill: () => Promise.reject(new Error('shutting down')) })
  await site.sell()
  await site.pass(120)
  delete site.broken.fulfill
  await site.tick()
  expect(await site.rows('select from shop.delivered')).toHaveLength(1)
  expect(site.notifications).toEqual([])
})
