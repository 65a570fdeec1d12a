import { afterEach, beforeEach, expect, test } from 'vitest'
import { priceText } from '../../../../src/testing/simulators/stripe/pages/page-text.ts'
import { serveWithClient, type ServedClient } from './stripe-client.ts'

let served: ServedClient
let session: { id: string; url: string | null }

beforeEach(async () => {
  served = await serveWithClient()
  const price = served.double.createPrice({
    nickname: '<b>Team</b>',
    unitAmount: 2000,
    interval: 'month',
  })
  session = await served.stripe.checkout.sessions.create({
    mode: 'subscription',
    line_items: [{ price: price.id, quantity: 2 }],
    success_url: `${served.url}/?paid={CHECKOUT_SESSION_ID}`,
  })
})
afterEach(() => served[Symbol.asyncDispose]())

const click = (action: string, fields = {}, headers = {}) =>
  fetch(session.url!, { method: 'POST', body: new URLSearchParams({ action, ...fields }), headers })
const textAfter = async (action: string, fields = {}) => (await click(action, fields)).text()

test('shows what is sold as text, and returns to the app after a payment', async () => {
  expect(await (await fetch(session.url!)).text()).toMatch(
    /2 × &lt;b&gt;Team.*20\.00 USD a month.*40\.00 USD/s,
  )
  expect(await textAfter('decline')).toContain('Your card was declined')
  expect((await click('pay', { email: 'ada@example.com' })).url).toBe(
    `${served.url}/?paid=${session.id}`,
  )
  const [customer] = served.double.all('customer')
  expect(customer!.email).toBe('ada@example.com')
  const portal = await served.stripe.billingPortal.sessions.create({ customer: customer!.id })
  expect(await (await fetch(portal.url)).text()).toContain(`/c/pay/${session.id}`)
})

test('refunds and disputes the latest payment of a subscription', async () => {
  await click('pay')
  expect(await textAfter('failRenewal')).toContain('subscription past due')
  expect(await textAfter('renew')).toContain('subscription active')
  expect(await textAfter('refund', { amount: '500' })).toContain('5.00 USD refunded')
  expect(served.double.all('charge').map((charge) => charge.amount_refunded)).toEqual([0, 0, 500])
  expect(await textAfter('failRefund')).not.toContain('refunded')
  expect(await textAfter('dispute')).toContain('dispute needs response')
  expect(await textAfter('loseDispute')).toContain('dispute lost')
  expect(await textAfter('winDispute')).toContain('dispute won')
  expect(await textAfter('cancel')).toContain('subscription canceled')
})

test('says that a checkout has expired, and does not lead to its success page', async () => {
  served.double.expireSession(session.id)
  const page = await (await fetch(session.url!)).text()
  expect(page).toMatch(/Expired.*nothing was charged/s)
  expect(page).not.toContain('?paid=')
  expect(await textAfter('pay')).toContain('because it has expired')
})

test.each([
  [{ unitAmount: 900, intervalCount: 3 }, '9.00 USD every 3 months'],
  [{ unitAmount: 2, metered: true }, '0.02 USD per unit, billed every month'],
  [{ unitAmount: 0.5, metered: true }, '0.05 USD per 10 units, billed every month'],
  [
    { tiers: [{ upTo: 5, unitAmount: 0, flatAmount: 1000 }, { unitAmount: 300 }] },
    '10.00 USD up to 5, then 3.00 USD per unit, billed every month',
  ],
])('writes the price %j', (input, text) => {
  expect(priceText(served.double.createPrice({ interval: 'month', ...input }))).toBe(text)
})

test('explains bad input and changes nothing', async () => {
  expect(await textAfter('refund')).toContain('Possible actions: pay, decline')
  expect((await click('pay', {}, { origin: 'https://other.example' })).status).toBe(400)
  expect((await click('pay')).status).toBe(200)
  for (const amount of ['-1', '0.5', 'all', '4001'])
    expect((await click('refund', { amount })).status).toBe(400)
  expect((await click('pay')).status).toBe(400)
  expect([served.double.all('charge').length, served.double.all('refund').length]).toEqual([1, 0])
  expect((await fetch(`${served.url}/c/pay/cs_none`)).status).toBe(404)
})
