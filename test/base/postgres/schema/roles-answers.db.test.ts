// @module-tag slow
/** An owner's answers need only the worker's rights, and hold for what the receiver stores. */
import { createHookledger, handle, stripe } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { syncBilling } from '../../../../src/billing/import/sync.ts'
import { settledUntil } from '../../../../src/base/core/finding-states.ts'
import { listFailures } from '../../../../src/operator/events/failures.ts'
import {
  markDelivered,
  undoDelivered,
} from '../../../../src/monitoring/manual-deliveries/delivered.ts'
import { answerSales } from '../../../../src/monitoring/manual-deliveries/answers.ts'
import { holdsReleasedBy } from '../../../../src/orders/checks/released-holds.ts'
import { createDatabase } from '../../../../src/base/postgres/connection/pool.ts'
import { dismissFinding } from '../../../../src/recovery/reconciliation/findings/actions.ts'
import { planReplay, replayMany } from '../../../../src/recovery/repair/replay/replay-many.ts'
import { serveStripeDouble } from '../../../../src/testing/simulators/stripe/serve.ts'
import { Shop, signingSecret } from '../../../orders/sales/scene.ts'
import { shopConfig, tables, withoutCreates } from '../../../orders/sales/shop.ts'
import { createRoleBench } from './role-logins.ts'

const by = { reason: 'checked', actor: 'ada' }

/** A shop that runs as the worker, and whose webhooks arrive as the receiver. */
async function open() {
  const bench = await createRoleBench()
  const { admin, as, schemaName: schema, database } = bench
  onTestFinished(() => bench.drop())
  await admin.query(`create schema shop; ${tables}; update installation set created_at = now() - interval '1 hour';
    grant usage on schema shop to public; grant all on all tables in schema shop to public; grant all on all sequences in schema shop to public`)
  const rows = async (text, values?) => (await admin.query(text, values)).rows
  const shop = new Shop({ rows, pool: as.worker, database })
  const served = await serveStripeDouble(shop.stripe)
  onTestFinished(() => served.close())
  shop.access = { signingSecrets: [signingSecret], apiKey: 'sk_test_sales', apiBase: served.url }
  const [deploy, store] = [shop.deploy.bind(shop), shop.store]
  let receiver
  return Object.assign(shop, {
    console: createDatabase(as.console, schema),
    async deploy(orders, more = {}) {
      await deploy(orders, { schema, ...more })
      const config = { ...shopConfig(shop.access, orders), ...more }
      const started = (receiver = createHookledger({ ...config, schema, database: as.receiver }))
      onTestFinished(() => started.stop())
    },
    store: (events = shop.events.splice(0), to?) =>
      store.call({ hookledger: receiver }, events, to),
    open: (kind) =>
      shop.column(`select finding_id from findings where kind = '${kind}' and state = 'open'`),
  })
}

it('stores, traces, matches and takes back an early answer', async () => {
  const shop = await open()
  const sources = { stripe: stripe({ signingSecrets: [signingSecret] }) }
  await shop.deploy(withoutCreates, { sources })
  await shop.rows(`insert into shop.carts (id) values ('a'), ('b')`)
  const [{ id }] = ['a', 'b'].map((cart) => {
    const metadata = { hookledger_order: `shop:${cart}` }
    return shop.buy({ metadata, paymentIntentMetadata: metadata })
  })
  await markDelivered(shop.parts, [id, 'b', 'mistyped'], by, true)
  await shop.deploy(withoutCreates)
  await shop.rows(`update hand_deliveries set marked_at = marked_at - interval '25 hours'`)
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid paid delivery_unmatched row_differs row_differs')
  await undoDelivered(shop.parts, ['b', 'mistyped'], by)
  await shop.reconcile()
  expect(await shop.summary()).toBe('paid paid delivered row_differs')
})

it('settles a dead event, and follows a changed account', async () => {
  const shop = await open()
  let runs = 0
  const fail = () => Promise.reject(new Error(`run ${++runs}`))
  const deploy = (name, account?) =>
    shop.deploy(withoutCreates, {
      orders: undefined,
      sources: { [name]: stripe({ ...shop.access, account }) },
      handlers: [handle(name, 'checkout.session.completed', fail)],
      limits: { partitionsAheadDays: 3, maxAttempts: 1 },
    })
  await deploy('stripe', 'acct_simulated')
  const { id } = shop.buy()
  const webhooks = [...shop.events]
  await shop.deliver()
  const [dead] = await shop.open('dead_event')
  const { notes } = await answerSales(shop.parts, [id], {}, by)
  expect(notes).toEqual([expect.stringContaining('its event is settled')])
  await answerSales(shop.parts, [id], { undo: true }, by)
  expect(runs).toBe(2)

  const db = shop.parts.database()
  const replay = async () => replayMany(db, {}, await planReplay(db, {}, ['dead']), by)
  await dismissFinding(db, dead, new Date('2200-01-01'), by)
  expect(await replay()).toMatchObject({ replayed: 1, settled: 0 })
  await shop.work()
  await dismissFinding(db, dead, settledUntil(), by)
  expect(await replay()).toMatchObject({ replayed: 0, settled: 1 })
  await shop.deliver(webhooks)
  expect(await listFailures(shop.console, undefined)).toMatchObject({ settled: 1 })
  expect(await holdsReleasedBy(shop.console, [dead])).toEqual([])

  await deploy('cards')
  await shop.deliver(webhooks, { source: 'cards' })
  expect(await shop.open('account_changed')).toHaveLength(1)
  await deploy('stripe', 'acct_simulated')
  expect(await shop.open('account_changed')).toEqual([])
  await deploy('stripe')
  const [changed] = await shop.open('account_changed')
  await dismissFinding(shop.parts.database(), changed, settledUntil(), by)
  shop.access.apiKey = 'sk_test_rolled'
  await shop.reconcile().then(() => deploy('stripe'))
  await shop.reconcile()
  expect([runs, await shop.open('account_changed')]).toEqual([3, []])
})

it('grants a missing credit only for a sale that is not marked', async () => {
  const shop = await open()
  const deploy = (credits) => {
    const ebook = { ids: { stripe: 'price_ebook' }, entitlements: ['ebook'], credits }
    const billing = { products: { ebook }, subject: () => 'ada' }
    return shop.deploy(withoutCreates, { orders: undefined, billing })
  }
  await deploy({})
  const [{ id }] = [shop.buy(), shop.buy()]
  await shop.deliver().then(() => deploy({ tokens: 5 }))
  await markDelivered(shop.parts, [id], by)
  await shop.reconcile()
  expect(await shop.open('credit_missing')).toHaveLength(1)
  await syncBilling(shop.parts, { apply: by, grantCredits: true, problem: 'credit_missing' })
  expect(await shop.hookledger.billing.balance('ada', 'tokens')).toBe(5)
})
