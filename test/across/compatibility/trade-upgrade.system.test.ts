// @module-tag isolated
/** A shop with rows trades on release 0.8.0 with all three providers. It then upgrades. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import * as library from 'hookledger'
import * as sources from 'hookledger/providers'
import { expect, it, onTestFinished } from 'vitest'
import { shopOrders, shopTables } from '../../orders/own-shop.ts'
import { providers } from '../../orders/requests/scene.ts'
import { shareClock } from '../../support/shared-clock.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { config } from './paying-shop.ts'
import { checkOutRelease, current, runCliIn } from './released.ts'
import { remoteEnv } from './remote-app.ts'
import { weeks } from './weekly-orders.ts'

const hour = 3_600_000
const webhookUrl = 'https://shop.example/webhooks/mollie'

async function openShop() {
  const { released } = await checkOutRelease('0.8.0')
  const load = (path) => createRequire(import.meta.url)(join(released, 'src', path))
  const old = { ...load('index.js'), ...load('providers/index.js') }
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const setTime = await shareClock(pool)
  await setTime(Date.now())
  await pool.query(`create schema shop; ${shopTables}`)
  const accounts = {}
  for (const [name, create] of Object.entries(providers)) accounts[name] = await create()
  const [parcels, renewals] = [[], []]
  let app
  onTestFinished(() => app?.stop())
  const pass = (ms) => setTime(Date.now() + ms)
  const work = () => app.runOnce({ budgetMs: 60_000, checks: false })
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const env = remoteEnv(database.url, { source: { signingSecrets: [secret] } })
  return {
    ...{ accounts, parcels, renewals, pass, column },
    migrate: (isOld) => runCliIn(isOld ? released : current, ['migrate', ...config], env),
    async deploy(isOld) {
      const from = isOld ? old : { ...library, ...sources }
      const note =
        (name) =>
        async ({ event }) =>
          void (event.data?.metadata ?? renewals.push(name))
      const call = async ({ body }) => void parcels.push(body)
      await app?.stop()
      app = from.createHookledger({
        database: pool,
        sources: Object.fromEntries(
          Object.entries(accounts).map(([name, { options }]) => [name, from[name](options)]),
        ),
        handlers: [
          from.handle('mollie', 'payment.updated', note('mollie')),
          from.handle('paypal', 'PAYMENT.SALE.COMPLETED', note('paypal')),
        ],
        orders: shopOrders,
        destinations: { warehouse: from.custom({ contract: { idempotency: 'key' }, call }) },
        reconcile: { callsPerSecond: 10_000, sliceMs: 1000 * hour },
        limits: { partitionsAheadDays: 1 },
      })
      await work().then(() => pass(hour))
    },
    async deliver() {
      for (const [source, { webhooks }] of Object.entries(accounts))
        for (const { headers, body } of webhooks.splice(0))
          expect(
            await app.ingest({ source, headers, rawBody: Buffer.from(body) }),
            source,
          ).toMatchObject({ status: 200 })
      await work().then(() => pass(hour / 10))
    },
    async reconcile(options = { deep: true }) {
      await pass(2 * hour)
      expect((await app.reconcile(options)).runs.flatMap(({ error }) => error ?? [])).toEqual([])
      await work()
    },
    /** On Mollie and PayPal, for the handlers. */
    renew(isLost) {
      accounts.mollie.pay('paid', { webhookUrl, metadata: null })
      accounts.paypal.emit('PAYMENT.SALE.COMPLETED', { id: 'S1' })
      if (isLost) for (const { webhooks } of Object.values(accounts)) webhooks.length = 0
      return this.deliver()
    },
  }
}

it('adds no finding, hook or email to 35 days, and recovers only what is lost afterwards', async () => {
  const shop = await openShop()
  const { column, renewals } = shop
  await shop.migrate(true).then(() => shop.deploy(true))
  await column('insert into shop.carts (id) select generate_series(0, 17)')
  for (const [week, story] of weeks.entries()) {
    if (week > 0) await shop.pass(7 * 24 * hour)
    const lives = Object.values(shop.accounts).map((account, at) => {
      const order = 3 * week + at
      const set = (change) => column(`update shop.carts set ${change} where id = ${order}`)
      return story({ account, set, pay: (cents) => account.start({ order, cents }) })
    })
    for (let steps; !(steps = lives.map((life) => life.next()))[0].done;)
      await Promise.all(steps.map(({ value }) => value)).then(shop.deliver)
    await shop.renew(week === 5)
    await shop.reconcile()
  }
  const standing = async () => ({
    findings: await column(`select concat_ws(' ', kind, order_id, state) from findings order by 1`),
    states: await column('select state from orders order by order_id'),
    hooks: await column(`select hook || id from shop.calls order by number`),
    counts: [shop.parcels.length, renewals.length],
  })
  const open = `select kind || evidence::text from findings where state = 'open'`
  const before = await standing()
  expect.soft([before.counts, await column(open)]).toEqual([[15, 10], []])

  await shop.migrate(false).then(() => shop.deploy(false))
  for (let run = 0; run < 2; run++) await shop.reconcile()
  expect.soft(await standing()).toEqual(before)
  await shop.renew(true).then(() => shop.reconcile())
  expect(renewals).toHaveLength(12)
})
