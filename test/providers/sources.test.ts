import { verify as verifyGitHub } from '@octokit/webhooks-methods'
import { Paddle } from '@paddle/paddle-node-sdk'
import * as providers from 'hookledger/providers'
import { checkSource, play } from 'hookledger/testing'
import { Webhook } from 'svix'
import { expect, it } from 'vitest'

const secrets = ['ab'.repeat(32), 'cd'.repeat(32)]
const time = '2027-01-15T08:00:00.000Z'
const occurredAt = new Date(time)
const hashed = expect.stringMatching(/sha256:[0-9a-f]{64}$/)
const item = {
  eventCode: 'CAPTURE',
  pspReference: 'P1',
  merchantAccountCode: 'Shop',
  success: 'true',
  eventDate: time,
}
const options = {
  square: { url: 'https://shop.example/hook' },
  hmac: {
    header: 'X-Signature',
    timestampHeader: 'X-Time',
    describe: ({ field }) => ({ type: field('type') ?? field('event') }),
  },
}
const make = (name, more = {}) =>
  providers[name]({ signingSecrets: secrets, ...options[name], ...more })
const requestOf = ({ headers, body }) => ({
  headers: (name) => headers[name],
  rawBody: Buffer.from(body),
})
const event = { id: 'event_1', type: 'a', body: '{"event":"a","name":"Zoë"}' }

it.each([
  [
    'adyen',
    'CAPTURE',
    { live: 'true', notificationItems: [{ NotificationRequestItem: item }] },
    { eventId: 'Shop:CAPTURE:P1:true', environment: 'live', occurredAt },
  ],
  [
    'adyen',
    'merchant.created',
    { type: 'merchant.created', environment: 'test' },
    { eventId: hashed, environment: 'test' },
  ],
  [
    'clerk',
    'user.created',
    { type: 'user.created', timestamp: +occurredAt },
    { eventId: 'event_1', occurredAt },
  ],
  ['github', 'push', { ref: 'main' }, { eventId: hashed }],
  [
    'gocardless',
    'payments.paid_out',
    { events: [{ id: 'EV1', resource_type: 'payments', action: 'paid_out', created_at: time }] },
    { eventId: 'EV1', occurredAt },
  ],
  ['hmac', 'sold', { event: 'sold', id: 1 }, { eventId: hashed }],
  [
    'lemonSqueezy',
    'order_created',
    { meta: { event_name: 'order_created', test_mode: false } },
    { eventId: hashed, environment: 'live' },
  ],
  [
    'paddle',
    'transaction.paid',
    { event_id: 'evt_1', event_type: 'transaction.paid', occurred_at: time },
    { eventId: 'evt_1', occurredAt },
  ],
  [
    'paystack',
    'charge.success',
    { event: 'charge.success', data: { id: 7, domain: 'test', paid_at: time } },
    { eventId: 'charge.success:7', environment: 'test', occurredAt },
  ],
  [
    'polar',
    'order.paid',
    { type: 'order.paid', timestamp: time },
    { eventId: 'event_1', occurredAt },
  ],
  [
    'razorpay',
    'order.paid',
    { event: 'order.paid', created_at: occurredAt / 1000 },
    { eventId: hashed, occurredAt },
  ],
  [
    'resend',
    'email.sent',
    { type: 'email.sent', created_at: time },
    { eventId: 'event_1', occurredAt },
  ],
  [
    'revenueCat',
    'RENEWAL',
    {
      event: { id: 'R1', type: 'RENEWAL', environment: 'SANDBOX', event_timestamp_ms: +occurredAt },
    },
    { eventId: 'R1', environment: 'test', occurredAt },
  ],
  ['shopify', 'orders/paid', { id: 1, test: true }, { eventId: hashed, environment: 'test' }],
  [
    'square',
    'payment.updated',
    { event_id: 'S1', type: 'payment.updated', created_at: time },
    { eventId: 'S1', occurredAt },
  ],
])('%s conforms and names %s', async (name, type, body, expected) => {
  const create = (signingSecrets) => make(name, { signingSecrets })
  const signsBody = type !== 'CAPTURE'
  expect(await checkSource({ create, secrets, type, body, signsBody })).toEqual([
    { eventType: type, ...expected },
  ])
})

it('fails a source that accepts anything', async () => {
  const create = () => ({ ...make('hmac'), verify: () => ({ ok: true, secret: 0 }) })
  await expect(checkSource({ create, secrets, type: 'a', body: {} })).rejects.toThrow(
    'another secret',
  )
})

it('takes a second shop/redact with the same body for a new request', () => {
  const source = make('shopify')
  const idOf = (id) =>
    source.name(requestOf(source.sign({ ...event, type: 'shop/redact', id }, 0)))[0].eventId
  expect(['1', '2'].map(idOf)).toEqual(['shop/redact:1', 'shop/redact:2'])
})

it.each([
  [false, 'SANDBOX', 'test'],
  [true, 'SANDBOX', undefined],
  [true, 'PRODUCTION', 'live'],
])(
  'with acceptSandbox %s, gives a RevenueCat %s event the environment %s',
  (acceptSandbox, environment, expected) => {
    const body = JSON.stringify({ event: { id: 'R1', type: 'RENEWAL', environment } })
    const [named] = make('revenueCat', { acceptSandbox }).name(requestOf({ headers: {}, body }))
    expect(named.environment).toBe(expected)
  },
)

it.each(['github', 'shopify'])('%s takes a replay under a new id for a duplicate', (name) => {
  const ids = (source) =>
    new Set(
      ['1', '2'].map((id) => source.name(requestOf(source.sign({ ...event, id }, 0)))[0].eventId),
    )
  expect(ids(make(name)).size).toBe(1)
  expect(ids(make(name, { identity: 'header' }))).toEqual(new Set(['a:1', 'a:2']))
})

it.each(['hmac', 'paddle', 'polar', 'revenueCat'])('%s refuses an old delivery', (name) => {
  const source = make(name)
  expect(source.verify(requestOf(source.sign(event, 0)), 301_000)).toEqual({
    ok: false,
    reason: 'too_old',
  })
})

it('names the events of play() as the source does', () => {
  const app = play([], { sources: { paddle: make('paddle'), github: make('github') } })
  app.deliver({ event_id: 'evt_1', event_type: 'transaction.paid' }, { source: 'paddle' })
  app.deliver({ headers: { 'x-github-event': 'push' }, body: '{}' }, { source: 'github' })
  expect(app.inbox()).toMatchObject([
    { eventId: 'evt_1', eventType: 'transaction.paid' },
    { eventType: 'push' },
  ])
})

it('refuses a key that would decode to nothing', () => {
  expect(make('adyen', { signingSecrets: ['not-hex'] }).problem.message).toContain('hex')
})

it("signs what the providers' own SDKs accept", async () => {
  const headers = (name) => make(name).sign(event, Date.now() + 60_000).headers
  const [secret] = secrets
  expect(await verifyGitHub(secret, event.body, headers('github')['x-hub-signature-256'])).toBe(
    true,
  )
  expect(
    await new Paddle('key').webhooks.isSignatureValid(
      event.body,
      secret,
      headers('paddle')['paddle-signature'],
    ),
  ).toBe(true)
  expect(() => new Webhook(secret).verify(event.body, headers('clerk'))).not.toThrow()
})
