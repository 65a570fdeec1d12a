// @module-tag slow
/** A retry reads the refunds and disputes of the providers that have only a source. Each body has its provider's field names. */
import { createHookledger, handle } from 'hookledger'
import * as providers from 'hookledger/providers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createBench } from '../../support/hookledger-database.ts'
import { emptyTables } from '../../support/probe.ts'

let bench
beforeAll(async () => void (bench = await createBench({ sources: {} })))
afterAll(() => bench.close())

const next = () => crypto.randomUUID()
const adyen = (eventCode, pspReference, value, success = 'true') => {
  const item = { eventCode, pspReference, success, amount: { value, currency: 'EUR' } }
  const originalReference = pspReference === 'PAY' ? '' : 'PAY'
  const notificationItems = [{ NotificationRequestItem: { ...item, originalReference } }]
  return [eventCode, { live: 'false', notificationItems }]
}
const square = (type, object) => [type, { type, event_id: next(), data: { object } }]
const squareRefund = (id, amount, status) =>
  square('refund.updated', { refund: { id, payment_id: 'PAY', status, amount_money: { amount } } })
const squareDispute = (state) =>
  square('dispute.state.updated', {
    dispute: { id: 'D', state, disputed_payment: { payment_id: 'PAY' } },
  })
const razorpay = (event, other = {}) => {
  const payment = { entity: { id: 'PAY', amount: 1000, status: 'captured' } }
  return [event, { event, payload: { payment, ...other } }]
}
const razorpayRefund = (id, amount, status) =>
  razorpay(`refund.${status}`, { refund: { entity: { id, payment_id: 'PAY', amount, status } } })
const razorpayDispute = (status, phase = 'chargeback') =>
  razorpay(`payment.dispute.${status === 'open' ? 'created' : status}`, {
    dispute: { entity: { id: 'D', payment_id: 'PAY', status, phase } },
  })
const paystack = (event, data) => [event, { event, data }]
const paystackRefund = (status, amount, refund_reference = null) =>
  paystack(`refund.${status}`, { status, amount, refund_reference, transaction_reference: 'PAY' })
const shopifyRefund = (id, amount, status = 'success') => [
  'refunds/create',
  { id, order_id: 7001, transactions: [{ id, kind: 'refund', amount, status }] },
]
const shopifyDispute = (status, type = 'chargeback') => [
  'disputes/update',
  { id: 5, order_id: 7001, type, status },
]
const gocardless = (action) => [
  `payments.${action}`,
  { events: [{ id: next(), resource_type: 'payments', action, links: { payment: 'PAY' } }] },
]
const revenueCat = (type, cancel_reason?) => [
  type,
  { event: { id: next(), type, cancel_reason, transaction_id: 'PAY' } },
]

/** For each provider: a payment of 1,000 minor units, and the later events after which its buyer is served or not. */
const cases = {
  adyen: {
    paid: adyen('AUTHORISATION', 'PAY', 1000),
    served: {
      'a partial refund': [adyen('REFUND', 'R', 400)],
      'a rejected refund': [adyen('REFUND', 'R', 1000, 'false')],
      'a failed refund': [adyen('REFUND', 'R', 1000), adyen('REFUND_FAILED', 'R', 1000)],
      'a won dispute': [adyen('CHARGEBACK', 'D', 1000), adyen('CHARGEBACK_REVERSED', 'D', 1000)],
    },
    stopped: {
      'two refunds': [adyen('REFUND', 'R', 400), adyen('REFUND', 'S', 600)],
      'a reversal': [adyen('CANCEL_OR_REFUND', 'R', 0)],
      'a lost appeal': ['CHARGEBACK', 'CHARGEBACK_REVERSED', 'PREARBITRATION_LOST'].map((code) =>
        adyen(code, 'D', 1000),
      ),
    },
  },
  square: {
    paid: square('payment.updated', {
      payment: { id: 'PAY', status: 'COMPLETED', total_money: { amount: 1000 } },
    }),
    served: {
      'a partial refund': [squareRefund('R', 500, 'PENDING'), squareRefund('R', 500, 'COMPLETED')],
      'a failed refund': [squareRefund('R', 1000, 'PENDING'), squareRefund('R', 1000, 'FAILED')],
      'an inquiry': [squareDispute('INQUIRY_PROCESSING')],
      'a won dispute': [squareDispute('PROCESSING'), squareDispute('WON')],
    },
    stopped: {
      'a refund': [squareRefund('R', 1000, 'PENDING')],
      'a dispute': [squareDispute('EVIDENCE_REQUIRED')],
    },
  },
  razorpay: {
    paid: razorpay('payment.captured'),
    served: {
      'a partial refund': [razorpayRefund('R', 400, 'processed')],
      'a failed refund': [
        razorpayRefund('R', 1000, 'processed'),
        razorpayRefund('R', 1000, 'failed'),
      ],
      'an inquiry': [razorpayDispute('open', 'retrieval')],
      'a won dispute': [razorpayDispute('open'), razorpayDispute('won')],
    },
    stopped: {
      'a refund': [razorpayRefund('R', 1000, 'processed')],
      'a dispute': [razorpayDispute('open')],
    },
  },
  paystack: {
    paid: paystack('charge.success', { id: 1, reference: 'PAY', amount: 1000 }),
    served: {
      'a partial refund': [
        paystackRefund('pending', '500'),
        paystackRefund('processed', '500', 'R'),
      ],
      'a failed refund': [paystackRefund('pending', '1000'), paystackRefund('failed', 1000, 'R')],
    },
    stopped: {
      'a pending refund': [paystackRefund('pending', '1000')],
      'two refunds': ['R', 'S'].map((id) => paystackRefund('processed', '500', id)),
      'a dispute': [
        paystack('charge.dispute.create', { id: 2, transaction: { reference: 'PAY' } }),
      ],
    },
  },
  shopify: {
    paid: [
      'orders/paid',
      { id: 7001, total_price_set: { presentment_money: { amount: '10.00' } } },
    ],
    served: {
      'a partial refund': [shopifyRefund(1, '4.00')],
      'a failed refund': [shopifyRefund(1, '10.00', 'failure')],
      'an inquiry': [shopifyDispute('needs_response', 'inquiry')],
      'a won dispute': [shopifyDispute('needs_response'), shopifyDispute('won')],
    },
    stopped: {
      'two refunds': [shopifyRefund(1, '4.00'), shopifyRefund(2, '6.0')],
      'a dispute': [shopifyDispute('needs_response')],
    },
  },
  gocardless: {
    paid: gocardless('confirmed'),
    served: { 'a won dispute': [gocardless('charged_back'), gocardless('chargeback_cancelled')] },
    stopped: { 'a dispute': [gocardless('charged_back')] },
  },
  revenueCat: {
    paid: revenueCat('NON_RENEWING_PURCHASE'),
    served: {
      'a cancellation': [revenueCat('CANCELLATION', 'UNSUBSCRIBE')],
      'a reversed refund': [
        revenueCat('CANCELLATION', 'CUSTOMER_SUPPORT'),
        revenueCat('REFUND_REVERSED'),
      ],
    },
    stopped: { 'a refund': [revenueCat('CANCELLATION', 'CUSTOMER_SUPPORT')] },
  },
}

/** The later events arrive between the payment's two attempts. Returns the state of its event. */
async function stateAfter(provider, paid, later) {
  await emptyTables(bench.pool)
  await bench.rows('delete from workflow_versions')
  const source = providers[provider]({
    signingSecrets: ['0123456789abcdef'.repeat(4)],
    ...(provider === 'square' && { url: 'https://shop.example/webhooks' }),
  })
  let isBroken = true
  const serve = async () => (isBroken ? Promise.reject(new Error('broken')) : undefined)
  const app = createHookledger({
    database: bench.pool,
    environment: 'test',
    sources: { shop: source },
    handlers: [handle('shop', paid[0], serve)],
    log: { debug() {}, info() {}, warn() {}, error() {} },
    reconcile: false,
    limits: { partitionsAheadDays: 3, firstRetryMs: 600_000 },
  })
  onTestFinished(() => app.stop())
  const deliver = async (events) => {
    for (const [type, content] of events) {
      const event = { id: next(), type, body: JSON.stringify(content) }
      const { headers, body } = await source.sign(event, Date.now())
      const request = { source: 'shop', headers, rawBody: Buffer.from(body) }
      expect((await app.ingest(request)).status).toBe(200)
    }
    await app.runOnce({ budgetMs: 60_000, checks: false })
  }
  await deliver([paid])
  isBroken = false
  expect(
    await bench.rows("update inbox_delayed set due_at = now() + interval '1 hour' returning 1"),
  ).toHaveLength(1)
  await deliver(later)
  await bench.rows('update inbox_delayed set due_at = now()')
  await deliver([])
  const [{ state }] = await bench.rows(
    'select state from webhook_inbox where event_type = $1 order by event_key',
    [paid[0]],
  )
  return state
}

describe.each(Object.entries(cases))('%s', (provider, { paid, served, stopped }) => {
  it.each(Object.entries(served))('serves the buyer after %s', async (_, later) => {
    expect(await stateAfter(provider, paid, later)).toBe('processed')
  })

  it.each(Object.entries(stopped))('stops the handler after %s', async (_, later) => {
    expect(await stateAfter(provider, paid, later)).toBe('dead')
  })
})

const refundedAtSquare = square('payment.updated', {
  payment: {
    id: 'PAY',
    status: 'COMPLETED',
    total_money: { amount: 1000 },
    refunded_money: { amount: 1000 },
    refund_ids: ['R'],
  },
})

it.each([
  ['square', refundedAtSquare],
  ['razorpay', razorpay('subscription.completed')],
])(
  'retries a handler that may revoke at %s, although its event has the payment',
  async (provider, event) => {
    const refunds = cases[provider].stopped['a refund']
    expect(await stateAfter(provider, event, refunds)).toBe('processed')
  },
)

it.each(Object.keys(cases))(
  'retries the handler of a refund or dispute at %s',
  async (provider) => {
    for (const [first, ...later] of Object.values(cases[provider].stopped))
      expect(await stateAfter(provider, first, later)).toBe('processed')
  },
)
