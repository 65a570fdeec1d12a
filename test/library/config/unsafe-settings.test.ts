import { createHookledger, defineWorkflow, handle, http, skip, stripe } from 'hookledger'
import { createInline } from 'hookledger/inline'
import { hmac, paddle, paypal, perAccount } from 'hookledger/providers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { signed } from '../inline/sender.ts'

const signingSecrets = ['whsec_0123456789abcdef']
const url = 'https://mail.example/send'
const keyed = { pay: stripe({ signingSecrets, apiKey: 'sk_test_1' }) }
const rows = { app: 'shop', rows: 'select * from carts', async fulfill() {} }

const withKey = (environment, key) => ({
  environment,
  sources: { pay: stripe({ signingSecrets, ...key }) },
})
const withPayPal = (more, orders) => ({
  orders,
  sources: { pay: paypal({ signingSecrets, apiKey: 'id:secret', ...more }) },
})
const sellingFrom = (createsFrom) => ({
  orders: { app: 'shop', creates: () => true, createsFrom, async fulfill() {} },
})
const sending = (contract) => ({ destinations: { mail: http({ url, contract }) } })
const signing = (describe) => ({
  sources: { pay: hmac({ signingSecrets, header: 'x-signature', describe }) },
})
const handling = (type, sources = keyed) => ({ sources, handlers: [handle('pay', type, () => {})] })
const deciding = (type, more) => ({
  workflows: [
    defineWorkflow('sale', {
      ...{ sources: ['pay'], initial: 'open', states: { open: {} }, transitions: {}, effects: {} },
      ...more,
    }).on(type, { order: () => '1', decide: () => skip('never') }),
  ],
})
const inShadow = (product) => ({
  shadow: ['billing-stripe-sale'],
  billing: { products: { pack: { ids: { pay: 'price_1' }, ...product } } },
})
const now = (agoMs = 0) => new Date(Math.floor(Date.now() / 1000) * 1000 - agoMs)
const onPaddle = { pay: paddle({ signingSecrets }) }

const unsafeIn = (options) =>
  partsOf(createHookledger({ environment: 'test', sources: keyed, ...options })).config.unsafe

/** The fix that a message names, the options that get it, and similar ones that are safe. */
const kinds = [
  [
    'remove apiKey',
    () => [undefined, '', ' ', null].map((apiKey) => withKey('live', { apiKey })),
    () => [withKey('live', {}), withKey('test', { apiKey: undefined })],
  ],
  [
    'set merchantId',
    () =>
      [{}, { merchantId: '' }, { signingSecrets: [undefined] }].map((each) =>
        withPayPal(each, rows),
      ),
    () => [withPayPal({ merchantId: 'M' }, rows), withPayPal({})],
  ],
  [
    'write the fixed time',
    () => [now(1), now(30_001), now(-1001)].map(sellingFrom),
    () => [now(), now(120_001), now(-120_001)].map(sellingFrom),
  ],
  [
    "add contract: { idempotency: 'key' }",
    () => [sending(), sending({ callMs: 100 })],
    () => [sending({ idempotency: 'key' }), sending({ idempotency: 'none' })],
  ],
  ['add describe', () => [signing()], () => [signing(() => ({ type: 'paid' }))]],
  [
    'invoice.paid',
    () => [
      ...['invoice.payed', 'INVOICE_PAID', 'v1.invoice.piad', 'invoice.pai*'].map((type) =>
        handling(type),
      ),
      deciding('invoice.payd'),
    ],
    () => [
      ...['invoice.paid', 'v1.invoice.paid', 'invoice.unpaid', 'invoice.disputed'].map((type) =>
        handling(type),
      ),
      deciding('invoice.disputed'),
    ],
  ],
  [
    'write "transaction.completed"',
    () => [handling('transaction.complete', onPaddle)],
    () => ['transaction.billed', 'payout.paid'].map((type) => handling(type, onPaddle)),
  ],
  [
    'accepts: () => true',
    () => [deciding('invoice.paid', { opens: 'event' })],
    () => [deciding('invoice.paid', { opens: 'event', accepts: () => true })],
  ],
  [
    'remove "billing-stripe-sale" from shadow',
    () => [inShadow({ credits: { tokens: 5 } })],
    () => [inShadow({ entitlements: ['pro'] })],
  ],
]

it.each(kinds)('says "%s" only for an unsafe setting', (fix, unsafe, safe) => {
  for (const options of unsafe()) expect(unsafeIn(options)).toEqual([expect.stringContaining(fix)])
  for (const options of safe()) expect(unsafeIn(options)).toEqual([])
})

it('judges createsFrom by when the app was created, however late it starts', () => {
  const app = createHookledger({ sources: keyed, ...sellingFrom(now(1)) })
  vi.useFakeTimers({ now: Date.now() + 3_600_000, toFake: ['Date'] })
  onTestFinished(() => vi.useRealTimers())
  expect(partsOf(app).config.unsafe).toHaveLength(1)
})

it('lists every setting in one error at each entry, even without a database', async () => {
  const database = { connect: () => Promise.reject(new Error('the database is down')) }
  const app = createHookledger({ database, ...signing(), ...sending() })
  const entries = [
    () => app.start(),
    () => app.runOnce({ budgetMs: 1 }),
    () => app.ingest(signed()),
  ]
  for (const enter of entries)
    await expect(Promise.try(enter)).rejects.toMatchObject({
      code: 'HKL_CONFIG_UNSAFE',
      message: expect.stringMatching(/\n1\. source "pay".+\n2\. destination "mail"/),
    })
})

it('lets createInline be imported, and then has the sender retry', async () => {
  const log = { error: vi.fn() }
  const inline = createInline({ environment: 'test', ...signing(), handlers: [], log })
  expect(await inline.ingest(signed())).toMatchObject({ status: 503 })
  expect(log.error.mock.calls[0][0].err.message).toContain('add describe')
})

it('refuses a PayPal merchant without a merchantId, if its payments can fulfill orders', async () => {
  const find = (id) => ({ signingSecrets, apiKey: 'id:secret', merchantId: { known: 'M' }[id] })
  const sourceOf = (id, orders) =>
    partsOf(createHookledger({ sources: { pay: perAccount(paypal, { find }) }, orders }))
      .config.sources.get('pay')
      .source.forAccount(id, 'cached')
  const orders = { ...rows, accounts: true }
  await expect(sourceOf('other', orders)).rejects.toThrow('set merchantId')
  expect([await sourceOf('known', orders), await sourceOf('other')]).toMatchObject([
    { provider: 'paypal' },
    { provider: 'paypal' },
  ])
})
