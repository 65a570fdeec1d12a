/** A month that an earlier release handled correctly gets its outcomes after the upgrade, and no finding. */
import { join } from 'node:path'
import { createHookledger, stripe as stripeSource } from 'hookledger'
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { writeFileSync } from 'node:fs'
import { shopConfig, tables } from '../orders/sales/shop.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, current, runCliIn, runIn } from './released.ts'
import { remoteEnv } from './remote-app.ts'

const migrate = ['migrate', '--config', 'test/compatibility/remote.config.js']
const billing = {
  products: { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } },
  sharedAccount: true,
}
const declined = { metadata: { declined: 'yes' } }

/** One of each kind of sale. Those that `creates` declines have three payments. */
function playDay(stripe) {
  const buy = (price, more = {}) =>
    stripe.completeSession(stripe.createSession({ lines: [{ price }], ...more }).id)
  const invoice = (more = {}) => {
    const customer = stripe.createCustomer({ email: 'buyer@example.com' }).id
    return stripe.payInvoice(
      stripe.createInvoice({ customer, lines: [{ price: 'price_ebook' }], ...more }).id,
    )
  }
  const tag = { hookledger: `app:user:${stripe.all('charge').length}` }
  const plain = buy('price_ebook')
  buy('price_ebook', { invoiceCreation: true })
  buy('price_ebook', { coupon: 'FREE' })
  invoice()
  stripe.renewSubscription(
    buy('price_pro', { metadata: tag, subscriptionMetadata: tag }).subscription,
  )
  buy('price_ebook', { ...declined, invoiceCreation: true })
  buy('price_club', declined)
  invoice(declined)
  invoice({ metadata: { hookledger_order: 'other:1' } })
  return plain.payment_intent
}

it.each(['0.7.0', '0.8.0'])('explains 30 days of sales and declines of %s', async (version) => {
  const { released } = await checkOutRelease(version)
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  let agoMs = 0
  const answers = { 'subscription-order': 'invoice-first' }
  const stripe = createStripeDouble({
    signingSecret: secret,
    answers,
    clock: () => Date.now() - agoMs,
  })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const env = remoteEnv(database.url, { source, checkout: {} })
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const events = []
  stripe.onEvent((event) => events.push(event))
  stripe.createPrice({ id: 'price_ebook', unitAmount: 4900 })
  stripe.createPrice({ id: 'price_club', unitAmount: 900, interval: 'month' })
  stripe.createPrice({ id: 'price_pro', unitAmount: 1900, interval: 'month', lookupKey: 'pro' })
  stripe.createCoupon({ id: 'FREE', percentOff: 100 })
  const payments = [29, 15, 0.1].map((days) => ((agoMs = days * 86_400_000), playDay(stripe)))

  await runCliIn(released, migrate, env)
  await pool.query(
    `create schema shop; ${tables}; update installation set created_at = now() - interval '29.5 days'`,
  )
  const file = join(released, 'takings-events.json')
  const program = `import { readFileSync } from 'node:fs'
    import { createHookledger, stripe } from '${join(released, 'src/index.js')}'
    import { stripeDelivery } from '${join(released, 'src/dev/testing/index.js')}'
    const hookledger = createHookledger({
      database: '${database.url}',
      sources: { stripe: stripe(${JSON.stringify(source)}) },
      gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
      billing: ${JSON.stringify(billing)},
      orders: { app: 'shop', createsFrom: new Date(0), creates: ({ metadata }) => !metadata.declined, async fulfill() {} },
    })
    for (const event of JSON.parse(readFileSync('${file}', 'utf8')))
      await hookledger.ingest(stripeDelivery(event, { secret: '${secret}' }))
    await hookledger.runOnce({ budgetMs: 120000, checks: false })
    if (${version !== '0.7.0'} && process.argv.includes('count')) await hookledger.reconcile()
    await hookledger.stop()`
  const deliver = (...args) => {
    writeFileSync(file, JSON.stringify(events.splice(0)))
    return runIn(released, ['--input-type=module', '--eval', program, ...args])
  }
  await deliver()
  const [failing] = payments.map((paymentIntent) => stripe.refund({ paymentIntent, amount: 100 }))
  stripe.cancelRefund(stripe.refund({ paymentIntent: payments[1], status: 'pending' }).id)
  await deliver()
  // Two smaller refunds make up for one that has failed.
  stripe.failRefund(failing.id)
  agoMs -= 60_000
  for (const amount of [40, 60]) stripe.refund({ paymentIntent: payments[0], amount })
  await deliver('count')
  await pool.query(
    `update workflow_versions set first_registered_at = now() - interval '29.5 days'`,
  )
  const findings = async () =>
    (await pool.query(`select kind, evidence from findings where state = 'open'`)).rows
  expect(await findings()).toEqual([])

  await runCliIn(current, migrate, env)
  const hookledger = createHookledger({
    ...shopConfig(source),
    sources: { stripe: stripeSource(source) },
    billing,
    database: pool,
  })
  onTestFinished(() => hookledger.stop())
  await hookledger.reconcile()
  await pool.query(`update takings_lines set seen_at = seen_at - interval '2 hours'`)
  await hookledger.reconcile()
  expect(await findings()).toEqual([])
  expect(await hookledger.takings()).toMatchObject({
    complete: true,
    counts: {
      payment: { served: 15, declined: 9, other_app: 3, waiting: 0, unexplained: 0 },
      sale: { served: 21, declined: 12, other_app: 3, waiting: 0, unexplained: 0 },
      refund: { recorded: 6 },
    },
  })
})
