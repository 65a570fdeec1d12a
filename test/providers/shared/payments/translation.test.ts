import { custom, customRecords, money, standardWebhooks, stripe } from 'hookledger'
import * as providers from 'hookledger/providers'
import { expect, it } from 'vitest'
import {
  decimalMoney,
  decimalText,
} from '../../../../src/providers/shared/payments/decimal-amounts.ts'
import { translate } from '../../../../src/providers/mollie/translate.ts'
import { refundDestination } from '../../../../src/recovery/repair/findings/refund.ts'
import { ago } from './account.ts'
import { mollieAccount } from './mollie-account.ts'
import { provokes } from '../../../support/provokes.ts'

provokes('ignores the unknown option')

const payments = { types: ['paid'], read: () => null }
const records = customRecords({
  kinds: [{ kind: 'event', holds: 'events' }],
  list: () => ({ records: [], next: null }),
  fetch: () => null,
})
const {
  defineSource: _,
  hmacSigning: __,
  sellerApi: ___,
  perAccount: ____,
  matchSignature: _____,
  ...presets
} = providers
const secrets = ['ab'.repeat(24)]
const valid = {
  signingSecrets: secrets,
  apiKey: 'test_id:secret',
  header: 'x-signature',
  url: 'https://example.com/hook',
}

it.each(Object.entries({ stripe, standardWebhooks, ...presets }))(
  '%s takes payments and records',
  (_name, make) => {
    const source = make({ ...valid, payments, records })
    expect(source.problem).toBeUndefined()
    for (const each of [
      source,
      { ...source, ...source.apiIn?.('live') },
      make({ payments, records } as never),
    ])
      expect([each.payments, each.records]).toEqual([payments, records])
  },
)

it.each([
  [{ payments: { read: payments.read } }, 'payments.types must be'],
  [{ payments: { types: ['paid'] } }, 'payments.read must be'],
  [{ payments: { ...payments, list() {} } }, 'needs payments.fetch'],
  [{ payments: { ...payments, refund() {} } }, 'payments.refund.call must be'],
  [{ records: { list() {} } }, 'customRecords'],
  [{ apiKey: undefined }, 'apiKey is not set'],
  [{ apiKey: 'access_token' }, 'live_ or test_'],
  [{ environment: 'live' }, 'must start with live_'],
  [{ callsPerMinute: 0 }, 'callsPerMinute'],
])('refuses the options %j', (options, message) => {
  expect(providers.mollie({ ...valid, ...options } as never).problem.message).toContain(message)
})

it.each([
  ['19.99', 'EUR', 1999],
  ['0.05', 'USD', 5],
  ['500', 'JPY', 500],
  ['1.234', 'KWD', 1234],
  ['1500', 'HUF', 150_000],
])('converts %s %s', (text, currency, minor) => {
  expect(decimalMoney(text, currency)).toEqual(money(minor, currency))
  expect(decimalText(money(minor, currency), ['HUF'])).toBe(text)
})

it.each(['1.005', '1,00', '-1.00', '1e3', '', 49, undefined])('refuses the amount %j', (value) => {
  expect(() => decimalMoney(value, 'EUR')).toThrow('decimal string')
})

it.each([
  ['hmac', 'corvel'],
  ['stripe', null],
])('sends the refundCall of a %s source to %s', (provider, expected) => {
  const destinations = new Map([
    ['corvel', custom({ contract: { idempotency: 'key' }, async call() {} })],
  ])
  const source = { name: 'corvel', provider, records: { ...records, refundCall: () => ({}) } }
  expect(refundDestination({ destinations }, source as never)).toBe(expected)
})

it('reads the refunds that a Stripe charge lists in older API versions', () => {
  const { read } = stripe(valid).payments
  const event = (fields = {}) =>
    ({
      type: 'charge.refunded',
      data: { object: { id: 'ch_1', payment_intent: 'pi_1', ...fields } },
    }) as never
  const refund = { id: 're_1', charge: 'ch_1', amount: 500, currency: 'usd', status: 'succeeded' }
  expect(read(event())).toBeNull()
  expect(read(event({ refunds: { data: [refund] } }))).toMatchObject({
    id: 'pi_1',
    refunds: [{ amount: money(500, 'usd') }],
  })
  expect(() => read(event({ refunds: { data: [{ ...refund, status: 'new' }] } }))).toThrow(
    'refund status',
  )
})

const eur = (value: string) => ({ value, currency: 'EUR' })

it.each([
  [{ amountCaptured: eur('30.00') }, { status: 'paid', amount: money(3000, 'eur') }],
  [
    { status: 'expired', amountCaptured: eur('30.00') },
    { status: 'paid', amount: money(3000, 'eur') },
  ],
  [{ status: 'authorized', amountCaptured: eur('30.00') }, { status: 'processing' }],
  [
    { captureMode: 'manual', amountCaptured: eur('0.00'), authorizedAt: ago() },
    { status: 'processing' },
  ],
  [
    { captureMode: 'manual', amountCaptured: eur('0.00') },
    { status: 'paid', amount: money(4900, 'eur') },
  ],
  [{ metadata: { cart: 7 } }, { metadata: { cart: '7' } }],
  [{ metadata: 'cart 7' }, { metadata: { value: 'cart 7' } }],
])("translates Mollie's %j", (fields, expected) => {
  const payment = {
    id: 'tr_1',
    mode: 'test',
    status: 'paid',
    amount: eur('49.00'),
    createdAt: ago(),
    metadata: null,
  }
  expect(translate({ ...payment, ...fields })).toMatchObject(expected)
})

it("reads Mollie's older records only in a deep window", async () => {
  const account = await mollieAccount()
  const old = { createdAt: ago(10 * 86_400_000) }
  account.settle(account.pay('open', old))
  account.change(account.refund(account.pay('paid', old), 100), old)
  for (let count = 0; count < 2; count++) account.pay('expired', old)
  const listed = async (ms: number, cursor = null): Promise<string[]> => {
    const page = await account.source.payments.list({
      from: new Date(ago(ms)),
      to: new Date(),
      cursor,
      signal: AbortSignal.timeout(60_000),
    })
    return [...page.payments.map(({ id }) => id), ...(page.next ? await listed(ms, page.next) : [])]
  }
  expect([await listed(3_600_000), await listed(3 * 86_400_000)]).toEqual([[], ['tr_1', 'tr_2']])
})

it('limits the fetches that Mollie requests cause, and still confirms', async () => {
  const { source, api, pay } = await mollieAccount({ callsPerMinute: 10 })
  const flood = new AbortController()
  const request = { headers: () => undefined, rawBody: Buffer.from('id=tr_none') }
  const results = Array.from({ length: 101 }, async () => source.unpack(request, flood.signal))
  const settled = Promise.allSettled(results)
  await expect(results[100]).rejects.toThrow('too many requests')
  expect(await results[0]).toBeNull()
  expect(await source.payments.fetch(pay(), flood.signal)).toMatchObject({ status: 'paid' })
  flood.abort()
  await settled
  expect(api.traffic.length).toBeLessThanOrEqual(10)
})

it.each([
  [60, { status: 'paid' }],
  [0, { trouble: 'unavailable' }],
])(
  "leaves Mollie's rate limit alone during a flood, with %i reads left",
  async (left, confirmed) => {
    const { source, api, limit, pay } = await mollieAccount()
    limit.left = left
    const signal = AbortSignal.timeout(60_000)
    const request = { headers: () => undefined, rawBody: Buffer.from('id=tr_none') }
    await Promise.allSettled(
      Array.from({ length: 120 }, async () => source.unpack(request, signal)),
    )
    // Only the requests that had started can exceed it.
    expect(api.traffic.filter(({ reply }) => reply === 429).length).toBeLessThanOrEqual(
      left ? 0 : 8,
    )
    expect(await source.payments.fetch(pay(), signal).catch((error) => error)).toMatchObject(
      confirmed,
    )
  },
)
