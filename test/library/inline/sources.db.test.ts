import { handle, standardWebhooks, stripe } from 'hookledger/inline'
import * as providers from 'hookledger/providers'
import { expect, it, onTestFinished } from 'vitest'
import { serveApi } from '../../providers/shared/payments/account.ts'
import { fromPayPal, servePayPal } from '../../providers/paypal-api.ts'
import { workOff } from '../../support/probe.ts'
import { provokes } from '../../support/provokes.ts'
import { useScene } from './scene.ts'
import { add, signed } from './sender.ts'

provokes('pay never sends "payment.updated"')

const scene = useScene()
const signingSecrets = ['ab'.repeat(32)]
const ofStripe = { signingSecrets: ['whsec_0123456789abcdef'] }
const type = 'payment.updated'
const requestOf = ({ body, headers = {} }) => ({
  source: 'pay',
  headers,
  rawBody: Buffer.from(body),
})

function caseOf(source, fields, signer = source) {
  const request = { ...signed({ id: 'evt_1', type, ...fields }, signer), account: 'shop' }
  const forged = Buffer.from(request.body.replaceAll('evt_1', 'evt_2'))
  return { source, request, forged: { ...request, rawBody: forged } }
}

const preset =
  (fields = {}, options = {}) =>
  (make) =>
    caseOf(make({ signingSecrets, ...options }), fields)

const cases = {
  stripe: () => caseOf(stripe(ofStripe), { livemode: false }),
  standardWebhooks: () => caseOf(standardWebhooks({ signingSecrets })),
  adyen: preset({
    notificationItems: [{ NotificationRequestItem: { eventCode: type, pspReference: 'evt_1' } }],
  }),
  clerk: preset(),
  github: preset(),
  gocardless: preset({ events: [{ id: 'EV1', resource_type: 'payment', action: 'updated' }] }),
  hmac: preset(
    {},
    { header: 'x-signature', describe: ({ field }) => ({ type: field('type') ?? field('event') }) },
  ),
  lemonSqueezy: preset({ meta: { event_name: type } }),
  paddle: preset({ event_id: 'evt_1', event_type: type }),
  paystack: preset({ event: type }),
  polar: preset(),
  razorpay: preset({ event: type }),
  resend: preset(),
  revenueCat: preset({ event: { id: 'evt_1', type } }),
  shopify: preset(),
  square: preset({ event_id: 'evt_1' }, { url: 'https://app.example/hook' }),
  perAccount: (make) => caseOf(make(stripe, { find: () => ofStripe }), {}, stripe(ofStripe)),
  async paypal(make) {
    const event = { id: 'WH-1', event_type: type }
    const api = await servePayPal([event])
    onTestFinished(() => api.close().closeAllConnections())
    const apiBase = `http://127.0.0.1:${api.address().port}`
    return {
      source: make({ signingSecrets: ['abcd'], apiKey: 'id:secret', apiBase }),
      request: requestOf(fromPayPal(event)),
      forged: requestOf(fromPayPal(event, { webhook: 'other' })),
    }
  },
  // A payment that the API does not know may be real, if the key is that of another profile.
  async mollie(make) {
    const amount = { value: '1.00', currency: 'EUR' }
    const payment = { resource: 'payment', id: 'tr_known', mode: 'test', status: 'paid', amount }
    const api = await serveApi(({ url }) => (url.pathname.endsWith(payment.id) ? payment : 404))
    return {
      source: make({ apiKey: 'test_123', apiBase: api.url }),
      request: requestOf({ body: 'id=tr_known' }),
      forged: requestOf({ body: 'id=tr_other' }),
    }
  },
}

it('has a case for every source', () => {
  const others = Object.keys(providers).filter((name) => !(name in cases))
  expect(others.sort()).toEqual(['defineSource', 'hmacSigning', 'matchSignature', 'sellerApi'])
})

it.each(Object.keys(cases))('credits an event of %s once, also after the move up', async (name) => {
  const { source, request, forged } = await cases[name](providers[name])
  const options = {
    sources: { pay: source },
    handlers: [handle('pay', type, ({ db }) => add(db, name))],
  }
  const inline = scene.inline(undefined, options)
  expect((await inline.ingest(forged)).status).toBeGreaterThanOrEqual(400)
  const outcome = await inline.ingest(request)
  expect(outcome).toMatchObject({
    status: 200,
    events: [{ decision: 'handled', duplicate: false }],
  })
  expect([outcome.reply, await inline.apply(request)]).toEqual([source.reply, ['duplicate']])

  const engine = scene.engine(undefined, options)
  await engine.ingest(request)
  await workOff(engine)
  const states = `select state from hookledger.webhook_inbox join hookledger_events using (provider, event_id)`
  expect([await scene.credits(), await scene.column(states)]).toEqual([[name], ['ignored']])
})

const ofStripeAlone = (handler) => ({ sources: { pay: stripe(ofStripe) }, handlers: [handler] })
const fromStripe = (fields) => signed({ livemode: false, ...fields }, stripe(ofStripe))

it('accepts a thin event only while snapshots of its type arrive too', async () => {
  const handler = handle('pay', 'invoice.paid', ({ db }) => add(db, 'paid'))
  const app = scene.inline(undefined, ofStripeAlone(handler))
  const created = new Date().toISOString()
  const thin = fromStripe({ type: 'v1.invoice.paid', object: 'v2.core.event', created })
  const statuses = []
  for (const request of [thin, fromStripe({ type: 'invoice.paid' }), thin])
    statuses.push((await app.ingest(request)).status)
  await scene.column(`update hookledger_events set received_at = now() - interval '1 hour'`)
  statuses.push((await app.ingest(thin)).status)
  expect([statuses, await scene.credits()]).toEqual([[503, 200, 200, 503], ['paid']])
  expect(scene.errors).toEqual(Array(2).fill(expect.stringContaining('snapshot payload style')))
})

it('accepts a thin event before its snapshot if it has the empty handler that the error names', async () => {
  const thin = fromStripe({ type: 'v1.invoice.paid', object: 'v2.core.event' })
  const options = ofStripeAlone(handle('pay', 'invoice.paid', ({ db }) => add(db, 'paid')))
  await expect(scene.inline(undefined, options).apply(thin)).rejects.toThrow(
    'empty handler for v1.invoice.paid',
  )
  options.handlers.push(handle('pay', 'v1.invoice.paid', async () => {}))
  expect((await scene.inline(undefined, options).ingest(thin)).status).toBe(200)
})

it('moves a Stripe gather up without an API key, unless it takes api', async () => {
  const run = ({ db, evidence }) => add(db, evidence)
  const open = (gather) =>
    scene.engine(undefined, ofStripeAlone(handle('pay', 'invoice.paid', run, { gather })))
  await expect(open(({ api }) => api.invoices.retrieve('in_1')).start()).rejects.toThrow(
    'the gather of invoice.paid fetches from the source "pay", which has no API key',
  )
  const app = open(({ event }) => event.type)
  await app.ingest(fromStripe({ type: 'invoice.paid' }))
  await workOff(app)
  expect(await scene.credits()).toEqual(['invoice.paid'])
})
