// @module-tag isolated
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { Shop, signingSecret } from '../../orders/sales/scene.ts'
import { shopConfig, tables } from '../../orders/sales/shop.ts'
import { benchOver } from '../../support/hookledger-database.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { loadRelease } from '../lives/owner/release.ts'
import { checkOutRelease, runIn } from './released.ts'

/** A shop on the schema and the code of 0.12.0, the last release that 0.6.0 can run beside. */
async function open() {
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const pool = database.pool({ options: '-c search_path=hookledger,public' })
  const shop = new Shop(benchOver(database, pool, { sources: {} }))
  const served = await serveStripeDouble(shop.stripe)
  onTestFinished(() => served.close())
  shop.access = { signingSecrets: [signingSecret], apiKey: 'sk_test_sales', apiBase: served.url }
  shop.migrate = ({ migrate, createDatabase }) =>
    migrate(createDatabase(pool, 'hookledger'), { environment: 'test' })
  const release = await loadRelease('0.12.0')
  await shop.migrate(release)
  await pool.query(
    `create schema shop; ${tables}; update installation set created_at = now() - interval '1 hour'`,
  )
  const sources = { stripe: release.stripe(shop.access) }
  shop.hookledger = release.createHookledger({
    ...shopConfig(shop.access),
    sources,
    database: pool,
  })
  await shop.work()
  await pool.query(`update earlier_paid_rows set recorded_at = now() - interval '1 hour'`)
  return shop
}

it('catches up on the sales and created orders that 0.6.0 has decided', async () => {
  const shop = await open()
  const [paid, free] = [shop.buy(), shop.buy({ coupon: 'FREE' })]
  await shop.deliver()
  shop.stripe.refund({ paymentIntent: paid.payment_intent })
  const missed = [shop.buy(), shop.stripe.payInvoice(shop.invoice())]
  await shop.store()
  const { released } = await checkOutRelease('0.6.0')
  const program = `import { createHookledger, stripe } from '${join(released, 'src/index.js')}'
    const hookledger = createHookledger({
      database: '${shop.url}',
      sources: { stripe: stripe(${JSON.stringify(shop.access)}) },
      orders: { app: 'shop', rows: 'select * from shop.numbered', async fulfill() {} },
    })
    await hookledger.runOnce({ budgetMs: 60000, checks: false })
    await hookledger.reconcile()
    await hookledger.stop()`
  await runIn(released, ['--input-type=module', '--eval', program])
  expect(await shop.summary()).toBe('refunded unpaid delivered delivered')

  await shop.rows('delete from processes')
  await shop.migrate(await loadRelease())
  await shop.deploy()
  await shop.reconcile()
  expect(await shop.summary()).toBe(
    'held held paid refunded delivered delivered payment_held payment_held',
  )
  const told = new Map(
    (await shop.rows('select * from shop.told order by number')).map(({ id, state }) => [
      id,
      state,
    ]),
  )
  expect([paid, free, ...missed].map(({ id }) => told.get(id))).toEqual([
    'refunded',
    'paid',
    'held',
    'held',
  ])
})
