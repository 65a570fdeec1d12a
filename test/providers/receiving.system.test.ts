/** Batched, confirmed and unknown deliveries, from the request to the handler. Needs `openssl`. */
import * as fc from 'fast-check'
import { handle } from 'hookledger'
import { adyen, gocardless, paypal, shopify } from 'hookledger/providers'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { partsOf } from '../../src/hookledger.ts'
import { createShop } from '../support/shop.ts'
import { fromPayPal, servePayPal } from './paypal-api.ts'

const captured = {
  id: 'WH-1',
  event_type: 'PAYMENT.CAPTURE.COMPLETED',
  resource: { value: '1.00' },
}
const signingSecrets = ['abcd']
let api, shop, sources, seen

beforeAll(async () => {
  api = await servePayPal([captured])
  const apiBase = `http://127.0.0.1:${api.address().port}`
  sources = {
    adyen: adyen({ signingSecrets }),
    gocardless: gocardless({ signingSecrets }),
    paypal: paypal({ signingSecrets, apiBase, apiKey: 'id:secret' }),
    wrong: paypal({ signingSecrets, apiBase, apiKey: 'id:wrong' }),
    shopify: shopify({ signingSecrets }),
    keyless: paypal({ signingSecrets, apiBase }),
  }
  const types = ['CAPTURE', 'payments.confirmed', captured.event_type]
  const handlers = Object.keys(sources).map((name) =>
    handle(name, types, async ({ event }) => void seen.push(event)),
  )
  shop = await createShop({ sources, handlers, workflows: [] })
})
beforeEach(() => void (seen = []))
afterAll(async () => {
  api.close()
  await shop.close()
})

async function post(source, init) {
  const response = await shop.hookledger.receive(
    new Request('http://localhost/', { method: 'POST', ...init }),
    { source },
  )
  await shop.work()
  return response
}
const signed = (source, body) => sources[source].sign({ body: JSON.stringify(body) }, 0)
const dead = (account) =>
  shop.rows(`select last_error from webhook_inbox where state = 'dead' and provider_account = $1`, [
    account,
  ])

it('handles each event of overlapping batches once', async () => {
  const events = Array.from({ length: 300 }, (_, n) => ({
    id: `EV${n}`,
    resource_type: 'payments',
    action: 'confirmed',
  }))
  for (const batch of [events.slice(0, 250), events.slice(200)])
    expect((await post('gocardless', signed('gocardless', { events: batch }))).status).toBe(200)
  expect(seen.map(({ id }) => id).sort()).toEqual(events.map(({ id }) => id).sort())
})

it('replies to Adyen as it expects, and refuses a batch with one forged item', async () => {
  const notificationItems = ['P1', 'P2'].map((pspReference) => ({
    NotificationRequestItem: { eventCode: 'CAPTURE', pspReference },
  }))
  const { body } = signed('adyen', { live: 'false', notificationItems })
  expect((await post('adyen', { body: body.replace('"P2"', '"P3"') })).status).toBe(400)
  expect(await (await post('adyen', { body })).text()).toBe('[accepted]')
  expect(seen.map((each) => each.pspReference).sort()).toEqual(['P1', 'P2'])
})

it('stores and reports a signed body of an unknown shape', async () => {
  expect((await post('gocardless', signed('gocardless', { items: [] }))).status).toBe(200)
  expect(await dead('gocardless')).toEqual([
    { last_error: expect.stringContaining('no event type') },
  ])
  expect(await shop.rows('select 1 from findings')).toHaveLength(1)
})

it("gives handlers PayPal's own copy of an event, not the delivered body", async () => {
  expect(
    (await post('paypal', fromPayPal({ ...captured, resource: { value: '999.00' } }))).status,
  ).toBe(200)
  expect(seen).toMatchObject([captured])
})

it.each([
  [400, captured, { webhook: 'other' }],
  [400, captured, { host: 'api.paypal.com.example' }],
  [503, captured, { cert: 'CERT-2' }],
  [503, { ...captured, id: 'WH-2' }, {}],
])('responds %i to PayPal for %j with %j', async (status, event, options) => {
  expect((await post('paypal', fromPayPal(event, options))).status).toBe(status)
  expect(seen).toEqual([])
})

it('tells a wrong PayPal key from an event that is not ready, with the step and status', async () => {
  const rejected = []
  partsOf(shop.hookledger).signals.on('inbox.request.rejected', (each) => rejected.push(each))
  await post('wrong', fromPayPal(captured))
  await post('paypal', fromPayPal({ ...captured, id: 'WH-2' }))
  expect(rejected).toMatchObject([
    { reason: 'api_key_refused', detail: expect.stringContaining('token request returned 401') },
    { reason: 'event_not_ready', detail: expect.stringContaining('event request returned 404') },
  ])
})

it('responds 401 to a wrong Shopify signature', async () => {
  const { headers } = signed('shopify', { shop_id: 1 })
  expect((await post('shopify', { headers, body: '{"shop_id":2}' })).status).toBe(401)
})

it('keeps a PayPal event from handlers when it cannot be confirmed without a key', async () => {
  expect((await post('keyless', fromPayPal(captured))).status).toBe(200)
  expect(seen).toEqual([])
  expect(await dead('keyless')).toEqual([{ last_error: expect.stringContaining('apiKey') }])
})

it('refuses arbitrary PayPal transmission headers without throwing', async () => {
  const { headers, body } = fromPayPal(captured)
  const requestOf = (changes) => ({
    headers: (name) => ({ ...headers, ...changes })[name],
    rawBody: Buffer.from(body),
  })
  await sources.paypal.prepare(requestOf({}), AbortSignal.timeout(10_000))
  const accepts = (changes) => sources.paypal.verify(requestOf(changes), Date.now()).ok
  expect(accepts({})).toBe(true)
  const texts = fc.oneof(fc.string({ unit: 'binary' }), fc.base64String({ size: 'large' }))
  await fc.assert(
    fc.property(
      fc.constantFrom(...Object.keys(headers)),
      texts,
      (name, text) => accepts({ [name]: text }) === (text === headers[name]),
    ),
    { seed: 19, numRuns: 300 },
  )
})
