// @module-tag slow
// @module-tag isolated
/** What `explain` says first, without `--verbose`. */
import { expect, it } from 'vitest'
import { useSite } from '../monitoring/health/site.ts'

const open = useSite()
const untagged = { paymentIntentMetadata: {}, metadata: {} }
const verdict = 'Paid 49.00 USD and was not served: the payment has no hookledger_order tag.'

it('names a missing tag, until the buyer was served by hand', async () => {
  const site = await open('cron', { shop: 'rows' })
  const { customer_details: buyer, payment_intent: payment } = await site.sell(true, untagged)
  const [first, advice] = (await site.cli('explain', buyer.email)).stdout.split('\n')
  expect(first).toBe(verdict)
  expect(advice).toContain(`hookledger payments delivered ${payment}`)
  expect((await site.cli('explain', payment)).stdout).toContain(verdict)

  expect((await site.cli('payments', 'delivered', payment)).code).toBe(0)
  const { stdout } = await site.cli('explain', buyer.email)
  expect(stdout).not.toContain('was not served')
  expect(stdout).toMatch(/was ignored\.\n[^]*because .*it has no hookledger_order tag/)
})

it('names it beside an earlier order, but not for a payment that failed', async () => {
  const site = await open('cron', { shop: 'rows' })
  const { email } = (await site.sell()).customer_details
  const declined = site.stripe.createPaymentIntent({ amount: 900, currency: 'usd' })
  site.stripe.payPaymentIntent(declined.id, { email, outcome: 'failed' })
  await site.deliver()
  expect((await site.cli('explain', email)).stdout).not.toContain('tag')

  const { id } = site.stripe.createSession({ lines: [{ price: 'price_ebook' }] })
  site.stripe.completeSession(id, { email })
  await site.deliver()
  const { stdout } = await site.cli('explain', email)
  expect(stdout.split('\n').filter((line) => line.includes('not served'))).toEqual([verdict])
  expect(stdout).toMatch(/: paid/)
})

it('does not ask for a tag where a sale needs none', async () => {
  const site = await open('cron')
  const { email } = (await site.sell()).customer_details
  expect((await site.cli('explain', email)).stdout).not.toContain('tag')
})

it('advises payments delivered while fulfill is retried, and then calls it by that name', async () => {
  const site = await open('cron', { fulfill: () => Promise.reject(new Error('no column')) })
  const { id } = await site.sell()
  await site.keepRunning(6)
  expect(await site.rows('select from inbox_dead')).toEqual([])
  expect((await site.cli('status')).stdout).toMatch(/are retried.+hookledger payments delivered/)

  const answer = site.cli('payments', 'delivered', id)
  await site.until('exists (select from hand_deliveries)')
  await site.tick()
  await answer
  const { stdout } = await site.cli('explain', id)
  expect(stdout).toContain('ran payments delivered')
  expect(stdout).not.toContain('takings')
})
