import * as library from 'hookledger'
import { createBuyer } from 'hookledger/buyer'
import { createBillingClient } from 'hookledger/client'
import { createExpressHandler } from 'hookledger/express'
import { createFastifyPlugin } from 'hookledger/fastify'
import { nats } from 'hookledger/nats'
import { cronRoute, webhookRoute } from 'hookledger/next'
import { createNodeHandler } from 'hookledger/node'
import * as providers from 'hookledger/providers'
import * as testing from 'hookledger/testing'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { routes } from '../../../src/web/buyer/routes.ts'
import { checkedDecision } from '../../../src/engine/workflow/fold/checked-decision.ts'
import { probeWorkflow } from '../../support/probe.ts'

let warnings
beforeEach(() => {
  warnings = []
  vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(message))
})
afterEach(() => vi.restoreAllMocks())

const signingSecrets = ['whsec_0123456789abcdef0123456789abcdef']
const refuse = () => Promise.reject(new Error('no database'))
const tx = { query: refuse }
const hookledger = library.createHookledger({
  database: { query: refuse, connect: refuse, on() {}, off() {} },
  sources: { stripe: library.stripe({ signingSecrets }) },
  orders: { app: 'shop', rows: 'select 1', fulfill: async () => {} },
})
const double = testing.createStripeDouble({ signingSecret: 'whsec_a' })
const settings = { secrets: signingSecrets, toleranceSeconds: 1 }
const tried = (call) => (async () => call())().catch((error) => error)

const {
  defineSource: _,
  hmacSigning: __,
  sellerApi: ___,
  perAccount: ____,
  matchSignature: _____,
  ...sources
} = providers
it.each(Object.entries({ ...sources, stripe: library.stripe }))(
  '%s() warns once of a misspelled option, and of nothing else',
  (name, source) => {
    const options = name === 'mollie' ? { apiKey: 'test_a' } : { signingSecrets }
    source({ ...options, account: 'a', unset: undefined })
    expect(warnings).toEqual([])
    source({ ...options, acount: 'a' })
    source({ ...options, acount: 'a' })
    expect(warnings).toEqual([
      `${name}() ignores the unknown option "acount", did you mean "account"?`,
    ])
  },
)

it.each([
  ['apiKey', () => library.stripe({ signingSecrets, apikey: 'sk_test_a' })],
  ['merchantId', () => providers.paypal({ signingSecrets, merchantID: 'a' })],
  ['typeField', () => library.standardWebhooks({ signingSecrets, typefield: 'a' })],
  ['lookup', () => library.custom({ lookUp() {} })],
  ['apiBase', () => library.stripeCalls({ apibase: 'a' })],
  ['stream', () => nats({ steam: 'a' })],
  ['factsOf', () => library.customRecords({ factOf() {} })],
  ['entitle', () => library.fulfill({ entitel: [] })],
  ['reason', () => library.defer({ missing: [], reasons: 'a' })],
  ['owner', () => library.createHookledger({ sources: {}, findings: { onwer: 'a' } }).limits],
  ['source', () => createNodeHandler({ ...hookledger, sorce: 'stripe' })],
  ['onRefused', () => createExpressHandler({ ...hookledger, onRefuse() {} })],
  ['path', () => createFastifyPlugin({ ...hookledger, paht: '/a' })],
  ['source', () => webhookRoute(hookledger, { sources: 'stripe' })],
  ['budgetMs', () => cronRoute(hookledger, { budget: 1 })],
  ['tx', () => hookledger.orders.get(1, { trx: tx })],
  ['rawBody', () => hookledger.ingest({ source: 'none', rawbody: '' })],
  ['amount', () => testing.checkoutSessionCompleted({ amout: 1 })],
  ['now', () => testing.play([], { new: new Date() })],
  ['timestamp', () => testing.standardWebhookEvent('a', {}, { timeStamp: new Date() })],
  ['signsBody', () => testing.checkSource({ signBody: false })],
  ['seed', () => testing.createStripeDouble({ sead: 'a' })],
  ['amount', () => double.createPaymentIntent({ amout: 1 })],
  ['outcome', () => double.forAccount('acct_1').payPaymentIntent('pi_1', { outcom: 'failed' })],
  ['retries', () => double.configure({ retry: true })],
  ['path', () => double.fault({ match: { paht: '/v1' } }).remove()],
  ['permissions', () => double.setKey('rk_test_a', { permission: {} })],
  ['forGood', () => new library.NotDone('no', { forgood: true })],
  ['retryAfterMs', () => new library.RecordsError('unavailable', 'no', { retryAfter: 1 })],
  ['reachMs', () => library.customRecords({ list() {}, fetch() {}, kinds: [{ reach: 1 }] })],
  ['fetch', () => library.stripe({ signingSecrets, payments: { fetsh() {} } })],
  ['prefix', () => providers.hmacSigning(settings, { header: 'a', prefx: 'a' })],
  ['separator', () => providers.hmac({ signingSecrets, header: 'a', fields: { seperator: ';' } })],
  ['currency', () => hookledger.billing.prices({ curency: 'EUR' })],
])('suggests %s (%#)', async (meant, call) => {
  await tried(call)
  expect(warnings).toEqual([expect.stringContaining(`did you mean "${meant}"?`)])
})

it.each([
  ['until', () => hookledger.grant(tx, { untill: new Date() })],
  ['replace', () => hookledger.linkCustomer(tx, { replaces: true })],
  ['expected', () => hookledger.openOrder(tx, { workflow: 'a', expect: 1 })],
  ['timeoutMs', () => hookledger.confirm({ timeout: 1 })],
  ['timeoutMs', () => hookledger.orders.confirm({ timeout: 1 })],
  ['budgetMs', () => hookledger.runOnce({ budget: 1 })],
  ['sources', () => hookledger.reconcile({ source: 'stripe' })],
  ['quantity', () => hookledger.grant(tx, { entitlements: [{ entitlement: 'a', quantiy: 2 }] })],
])('refuses an action, and suggests %s (%#)', async (meant, call) => {
  await expect(call()).rejects.toMatchObject({
    code: 'HKL_CONFIG_UNKNOWN_NAME',
    message: expect.stringContaining(`did you mean "${meant}"?`),
  })
})

it('lists the options if none is near', async () => {
  await expect(hookledger.grant(tx, { expiresAt: new Date(), unset: undefined })).rejects.toThrow(
    'grant() has no option "expiresAt": it takes subject, entitlements, until, id, reason, actor',
  )
})

it.each([
  ['validUntil', { entitle: [{ subject: 'user:1', entitlement: 'pro', validUntill: new Date() }] }],
  ['figures', { flag: { kind: 'odd', figure: {} } }],
  ['money', { payment: { id: 'p1', money: library.money(1, 'EUR'), monies: [] } }],
])('suggests %s in a decision', (meant, changes) => {
  checkedDecision(library.fulfill({ to: 'paid', ...changes }), probeWorkflow(), {
    eventType: 'pay',
  })
  expect(warnings).toEqual([expect.stringContaining(`did you mean "${meant}"?`)])
})

it("warns in the simulation's actions", async () => {
  const simulated = await testing.simulateStripe()
  await tried(() => simulated.refund('cs_1', { amout: 1 }))
  await tried(() => simulated.advance({ day: 1 }))
  await simulated.close()
  expect(warnings).toEqual([
    'refund() ignores the unknown option "amout", did you mean "amount"?',
    'advance() ignores the unknown option "day", did you mean "days"?',
  ])
})

it("warns in the browser's console, and refuses a field of a buyer's request", () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
  createBillingClient({ prefix: '/a', prefx: '/b', unset: undefined })
  expect(warn.mock.calls).toEqual([
    ['hookledger: createBillingClient() ignores "prefx": it takes prefix'],
  ])
  const checkout = { revision: 'r', product: 'pro', quantiy: 2 }
  expect(() => routes['POST /checkout'].accept(checkout)).toThrow('did you mean "quantity"?')
})

it.each(['paddle', 'polar', 'lemonSqueezy'])('%s() warns of none of its own options', (name) => {
  expect(
    providers[name]({ signingSecrets, apiKey: 'a_key', storeId: undefined }).records,
  ).toBeDefined()
  expect(warnings).toEqual([])
})

it('takes a delivery of the testing kit', async () => {
  await hookledger.ingest(testing.stripeDelivery({}, { secret: 'whsec_a', source: 'none' }))
  expect(warnings).toEqual([])
})

it('takes a Hookledger as the options of a mount', () => {
  createNodeHandler({ ...hookledger, source: 'stripe' })
  createExpressHandler(hookledger)
  createFastifyPlugin(hookledger)
  expect(warnings).toEqual([])
})

it.each([
  ['reconcile', (options) => hookledger.reconcile(options)],
  ['erase', (options) => hookledger.erase(options)],
  ['mergeSubjects', (options) => hookledger.mergeSubjects(tx, options)],
  ['endGrant', (options) => hookledger.endGrant(tx, options)],
])('%s() refuses to act when it is asked for a dry run', async (name, call) => {
  await expect(call({ dryRun: true })).rejects.toMatchObject({
    code: 'HKL_CONFIG_UNKNOWN_NAME',
    message: expect.stringContaining(`${name}() has no option "dryRun"`),
  })
})

it('suggests a name where an unknown option was already refused', () => {
  const url = 'https://example.com'
  const buyer = { prefix: '/a', pageUrl: url, authorize() {}, offers: [], refuses() {} }
  expect(() => createBuyer(hookledger, buyer)).toThrow('did you mean "refuse"?')
  expect(library.http({ url, header: {} }).problem).toContain('did you mean "headers"?')
  expect(library.http({ url, contract: { callMS: 1 } }).problem).toContain('"callMs"?')
})
