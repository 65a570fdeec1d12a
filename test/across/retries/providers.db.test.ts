// @module-tag slow
// @module-tag isolated
/** A retry recognizes the refunds and disputes of every provider. */
import { createHookledger, handle } from 'hookledger'
import * as providers from 'hookledger/providers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createBench } from '../../support/hookledger-database.ts'
import { emptyTables } from '../../support/probe.ts'
import { tills } from '../lives/owner/tills.ts'

let bench
beforeAll(async () => void (bench = await createBench({ sources: {} })))
afterAll(() => bench.close())

/** The first of two sales gets `giveBack` between its two attempts. Returns how many buyers are served. */
async function served(provider, feature, giveBack, afterwards?) {
  await emptyTables(bench.pool)
  await bench.rows('delete from workflow_versions')
  const till = await tills[provider]()
  const isPayPal = provider === 'paypal'
  let [isBroken, count] = [true, 0]
  const serve = () => (isBroken ? Promise.reject(new Error('broken')) : void count++)
  // Mollie reports a refund with the type of a payment.
  const onPaid = ({ event }) =>
    event.data?._embedded?.refunds?.length || event.data?._embedded?.chargebacks?.length
      ? undefined
      : serve()
  const features = {
    handler: () => ({
      handlers: [handle('shop', isPayPal ? 'PAYMENT.CAPTURE.COMPLETED' : till.paidType, onPaid)],
    }),
    billing: () => ({
      billing: {
        products: { book: { ids: { shop: till.priceOf('book') }, entitlements: ['book'] } },
        inTransaction: { paid: serve },
      },
    }),
  }
  const app = createHookledger({
    database: bench.pool,
    sources: { shop: till.source(providers) },
    log: { debug() {}, info() {}, warn() {}, error() {} },
    reconcile: false,
    gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
    limits: { partitionsAheadDays: 3, firstRetryMs: 600_000 },
    ...features[feature](),
  })
  onTestFinished(() => app.stop())
  const deliver = async () => {
    for (const { headers, body } of till.takeWebhooks())
      await app.ingest({ source: 'shop', headers, rawBody: Buffer.from(body) })
    await app.runOnce({ budgetMs: 60_000, checks: false })
  }
  const sell = () => (isPayPal ? till.account.pay() : till.sell('book', 'ada').ids.at(-1))
  await deliver()
  const [sale] = [sell(), sell()]
  await deliver()
  const given = giveBack(till.account, sale)
  await deliver()
  isBroken = false
  await bench.rows('update inbox_delayed set due_at = now()')
  await deliver()
  afterwards?.(till.account, sale, given)
  await deliver()
  return count
}

describe.each([
  ['paddle', 'handler'],
  ['paddle', 'billing'],
  ['polar', 'handler'],
  ['polar', 'billing'],
  ['lemon', 'handler'],
  ['lemon', 'billing'],
  ['mollie', 'handler'],
  ['paypal', 'handler'],
])('%s with %s', (provider, feature) => {
  const whole = /mollie|paypal/.test(provider) ? 4900 : 1000

  it('serves only the other buyer after a full refund', async () => {
    expect(await served(provider, feature, (account, id) => account.refund(id, whole))).toBe(1)
  })

  it('serves both after a partial refund', async () => {
    expect(await served(provider, feature, (account, id) => account.refund(id, 100))).toBe(2)
  })

  // The other two send no webhook for a dispute.
  it.runIf(/paddle|mollie|paypal/.test(provider))('serves one after a lost dispute', async () => {
    expect(await served(provider, feature, (account, id) => account.dispute(id, 'lost'))).toBe(1)
  })
})

it('serves a withheld sale on Polar when its pending refund fails', async () => {
  const request = (account, id) => account.requestRefund(id, 1000)
  const fail = (account, _, refund) => account.failRefund(refund)
  expect(await served('polar', 'billing', request)).toBe(1)
  expect(await served('polar', 'billing', request, fail)).toBe(2)
})

it('serves a withheld sale on Paddle when its chargeback is reversed', async () => {
  const dispute = (outcome) => (account, id) => account.dispute(id, outcome)
  expect(await served('paddle', 'billing', dispute('lost'), dispute('won'))).toBe(2)
})
