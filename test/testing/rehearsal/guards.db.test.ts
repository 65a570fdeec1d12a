// @module-tag slow
/** What a rehearsal refuses, and what it removes. Every request goes to a local simulator. */
import { stripe } from 'hookledger'
import { expect, test } from 'vitest'
import { catalogueProblems } from '../../../src/billing/calls/check-ids.ts'
import { resolveOptions } from '../../../src/library/config/resolve-options.ts'
import { parseRecording } from '../../../src/testing/rehearsal/recording.ts'
import { cleanSandbox } from '../../../src/testing/rehearsal/rehearse.ts'
import { shouldHave } from '../../../src/testing/rehearsal/should-have.ts'
import { run } from '../../cli/memory-world.ts'
import { openSandbox, play } from './sandbox.ts'

const catalogue = { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens: 5 } } } }

test.each([
  [undefined, 'is not set'],
  ['sk_live_0123456789', 'is not a test key'],
  ['rk_live_sk_test_01', 'is not a test key'],
  ['pk_test_0123456789', 'is not a test key'],
  ['rkcs_test_01234567', 'unclaimed sandbox'],
])('the key %s is refused before any request', async (key, message) => {
  const { sandbox, double } = await openSandbox(catalogue)
  await expect(play({ catalogue, sandbox: { ...sandbox, key } })).rejects.toThrow(message)
  expect(double.log.entries('api_call')).toEqual([])
})

test.each([
  [
    'an endpoint',
    { webhookEndpoints: [{ url: 'https://shop.example/hook' }] },
    '--allow-endpoints',
  ],
  ['live data', { livemode: true }, 'live data'],
  ['a wrong key', { apiKey: 'sk_test_other' }, 'Invalid API Key provided: [key] (request req_'],
])('%s stops the run before any write', async (_, options, message) => {
  const { sandbox, double } = await openSandbox(catalogue, options)
  await expect(play({ catalogue, sandbox })).rejects.toMatchObject({
    code: 'HKL_CLI_USAGE',
    message: expect.stringContaining(message),
  })
  expect(double.log.entries('api_call').filter(({ method }) => method !== 'GET')).toEqual([])
})

test('a price that the sandbox lacks is named', async () => {
  const { sandbox } = await openSandbox({ products: {} })
  await expect(play({ catalogue, sandbox })).rejects.toThrow('billing.products.pack.ids.stripe')
})

test('a run removes what killed runs left an hour ago, and --clean the rest', async () => {
  let ageMs = 2 * 3_600_000
  const {
    sandbox,
    stripe: api,
    double,
  } = await openSandbox(catalogue, { clock: () => Date.now() - ageMs })
  const leave = (name: string) => api.testHelpers.testClocks.create({ name, frozen_time: 1 })
  const names = () => double.all('test_helpers.test_clock').map(({ name }) => name)
  await leave('mine')
  await leave('hookledger-rehearsal-old')
  ageMs = 0
  await leave('hookledger-rehearsal-new')
  const { report } = await play({ catalogue, sandbox }, { only: ['renewal'] })
  expect(report).toMatchObject({
    ok: false,
    lives: [{ product: null, steps: [{ result: 'skipped' }] }],
  })
  expect(names()).toEqual(['mine', 'hookledger-rehearsal-new'])
  double.fault({ match: { method: 'DELETE' }, respond: { status: 500 }, once: true })
  expect(await cleanSandbox(sandbox)).toEqual([expect.stringContaining('test clock clock_')])
  expect([await cleanSandbox(sandbox), names()]).toEqual([[], ['mine']])
})

test.each([
  [{ only: ['renewl'] }, '"renewl" is unknown'],
  [{ only: ['tiers'] }, 'add --sandbox'],
  [{ products: ['pro'] }, 'expected one of: pack'],
])('%j is refused', async (options, message) => {
  await expect(play({ catalogue }, options)).rejects.toThrow(message)
})

const exchange = { method: 'GET', path: '/v1/prices', operations: [], status: 200, body: {} }
const recorded = JSON.stringify({
  version: 1,
  recordedAt: 1_798_000_000,
  shop: { ...catalogue, prices: { pack: { id: 'price_1', recurring: null } } },
  lives: [{ name: 'purchase', product: 'pack', exchanges: [exchange] }],
})

test('a recording with a BOM is read, and one in UTF-16 is refused', () => {
  const saved = `\uFEFF${recorded}\r\n`
  expect(parseRecording(Buffer.from(saved))).toEqual(parseRecording(Buffer.from(recorded)))
  expect(() => parseRecording(Buffer.from(saved, 'utf16le'))).toThrow('save it as UTF-8')
})

test.each([
  [recorded, '', 'it is empty, cut short'],
  [']}]}', '', 'it is empty, cut short'],
  ['"version":1', '"version":2', 'version'],
  ['1798000000', '1798000000000', 'recordedAt: expected Unix seconds'],
  ['"GET"', '"get"', 'lives.0.exchanges.0.method'],
  ['200', '0', 'lives.0.exchanges.0.status'],
  [',"body":{}', '', 'lives.0.exchanges.0.body'],
  ['"product":"pack"', '"product":"constructor"', 'its contents: its lives, products and prices'],
  ['"purchase"', '"usage"', 'its contents: its lives, products and prices'],
])('a damaged recording is refused, case %#', (good, bad, cause) => {
  expect(() => parseRecording(Buffer.from(recorded.replace(good, bad)))).toThrow(
    `not a recording (${cause}`,
  )
})

test('a share of one month is exact but for rounding, also with monthly credits', () => {
  const shop = {
    products: { pro: { credits: { tokens: { amount: 2000, every: 'month' } } } },
    prices: { pro: { id: 'price_1', recurring: { interval: 'month' } } },
  }
  const line = (day: number, proration: boolean) => ({
    ...{ quantity: 1, amount: 1, period: { start: day * 86_400, end: 30 * 86_400 } },
    pricing: { price_details: { price: 'price_1' } },
    parent: { subscription_item_details: { proration } },
  })
  const lines = { data: [line(0, false), line(15, true)] }
  const invoices = [{ status: 'paid', status_transitions: { paid_at: 0 }, lines }]
  const expected = { items: {}, kept: 1, spent: {}, trialEnd: null }
  expect(shouldHave(shop as never, invoices as never, expected, 16 * 86_400).credits).toEqual({
    tokens: [2999, 3001],
  })
})

test('doctor warns of credits that would lapse in the draft hour', async () => {
  const credits = { tokens: { amount: 5, expires: 'period' } } as const
  const products = { pro: { ids: { stripe: 'pro_monthly' }, credits } }
  const { url: apiBase, sandbox } = await openSandbox({ products })
  const source = stripe({
    signingSecrets: ['whsec_0123456789abcdef'],
    apiKey: sandbox.key,
    apiBase,
  })
  const notesWith = async (days: number) => {
    const notes: string[] = []
    const billing = { products, grace: { days } }
    await catalogueProblems(resolveOptions({ sources: { stripe: source }, billing }), notes)
    return notes
  }
  expect(await notesWith(0)).toEqual([expect.stringMatching(/tokens.expires: .* use 'renewal'/)])
  expect(await notesWith(1)).toEqual([])
})

test.each([
  [['--replay', 'a.json', '--record', 'b.json'], 'cannot be combined'],
  [['--allow-endpoints'], 'add --sandbox'],
  [['--database-url', 'localhost'], 'must be a URL'],
])('rehearse %j exits 2', async (line, message) => {
  expect(await run(['rehearse', ...line])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(message),
  })
})

test("the key of an unclaimed sandbox is a test key in an app's own source", async () => {
  const { url: apiBase } = await openSandbox(catalogue)
  const { records } = stripe({
    signingSecrets: ['whsec_0123456789abcdef'],
    apiKey: 'rkcs_test_0123456789',
    apiBase,
  })
  const { signal } = new AbortController()
  await expect(records!.checkKey!({ environment: 'live', mayRead: false, signal })).rejects.toThrow(
    'belongs to the test environment',
  )
})
