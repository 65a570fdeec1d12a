// @module-tag slow
// @module-tag isolated
import { join } from 'node:path'
import { drizzle } from 'drizzle-orm/node-postgres'
import { expect, it, onTestFinished } from 'vitest'
import {
  createHookledger,
  defineWorkflow,
  fulfill,
  handle,
  PermanentError,
  stripe,
} from 'hookledger'
import { kysely } from '../../src/base/orms/kysely.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../src/testing/simulators/stripe/stripe-double.ts'
import { partsOf } from '../../src/hookledger.ts'
import { runParts } from '../../src/base/postgres/write-parts.ts'
import { findingsPart } from '../../src/engine/ledger/findings.ts'
import { finding } from '../../src/engine/workflow/finding-kinds.ts'
import { findCauses } from '../../src/monitoring/health/diagnose.ts'
import { importBilling } from '../../src/billing/import/import.ts'
import { appOrderChecks } from '../../src/orders/schema/audit.ts'
import { audit } from '../../src/operator/audit/audit.ts'
import { gauges } from '../../src/operator/status/gauges.ts'
import { roleName } from '../../src/base/postgres/schema/roles.ts'
import { runConfiguredDryRun } from '../../src/recovery/repair/dry-run/run.ts'
import { run } from '../cli/memory-world.ts'
import { createRoleBench } from '../base/postgres/schema/role-logins.ts'
import { startApi } from '../support/console-api.ts'
import { paid, refund, useOwnShop } from './own-scene.ts'
import { deliver, Provider, shopConfig, shopTables } from './own-shop.ts'

const openShop = useOwnShop()
const threeCarts = 'insert into shop.carts (id) values (1), (2), (3)'

it('shows operators a held payment, a row that has none, and a missing index', async () => {
  const shop = await openShop({ before: threeCarts })
  await shop.play(`total = 5900, buyer = 'user:' || id`, paid())
  await shop.reconcile()
  const db = shop.parts.database()
  const config = join(import.meta.dirname, 'unindexed.config.ts')
  const cli = (...line: string[]) =>
    run([...line, '--config', config], { variables: { DATABASE_URL: shop.database.url } })
  const text = async (id: string) => (await cli('explain', id, '--verbose')).stdout
  expect(await cli('doctor')).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('no index on its id'),
  })
  const [finding = ''] = await shop.column('select finding_id from findings')
  expect((await cli('repair', 'plan', finding, '--choice', 'accept')).stdout).toContain(
    'runs your fulfill hook',
  )
  expect((await cli('audit', '--json')).stdout).toContain('row_differs_unreported')
  expect(await text('p1')).toContain(
    'your row is open, with a total of 59.00 EUR\n49.00 EUR is kept, and fulfill has not run\nThe payment is held: the payments do not cover the total of 59.00 EUR.',
  )
  expect(await text('2')).toContain('no payment is recorded')
  expect(await text('user:1')).toMatch(/^A buyer paid less .+ Payment held: the payments do not/)
  expect((await gauges(db)).find(({ name }) => name === 'orders_waiting')?.values).toEqual([
    { labels: ['held'], value: 1 },
  ])
  const api = await startApi(shop.hookledger)
  expect(await api.get('/search', { q: '2' })).toMatchObject({
    items: [{ kind: 'order', id: '2' }],
  })
  expect((await api.ask('GET', '/orders/none')).status).toBe(404)
})

it('counts old rows that a corrected query reveals as external, and no order with a payment', async () => {
  const shop = await openShop({
    before: `insert into shop.carts (id, status) values (1, 'pending'), (2, 'returned'), (3, 'returned'), (4, 'paid')`,
  })
  await shop.play(paid(), refund(), `status = 'paid'`)
  await shop.reconcile()
  const config = join(import.meta.dirname, 'unindexed.config.ts')
  const rescan = (...flags: string[]) =>
    run(['rescan', ...flags, '--config', config], {
      variables: { DATABASE_URL: shop.database.url },
    })
  const differing = async () => {
    await shop.reconcile()
    return shop.column(`select order_id from findings where state = 'open' order by 1`)
  }
  expect((await rescan()).code).toBe(2)
  expect((await rescan('--dry-run')).stdout).toContain('2 paid rows')
  expect(await differing()).toEqual(['1', '2', '3'])
  expect((await rescan('--reason', 'a forgotten status')).stdout).toContain('2 paid rows')
  expect([await differing(), (await rescan('--dry-run')).stdout]).toEqual([
    ['1'],
    expect.stringContaining('every paid row'),
  ])
})

it('warns against restoring an old row, and prints commands that repeat the planned choice', async () => {
  const shop = await openShop({ before: threeCarts })
  await shop.play(paid(), refund(), `status = 'paid' where id = 1`)
  await shop.reconcile()
  const config = join(import.meta.dirname, 'unindexed.config.ts')
  const cli = (line) =>
    run([...line.split(' '), '--config', config], {
      variables: { DATABASE_URL: shop.database.url },
    })
  const [finding] = await shop.column(`select finding_id from findings where kind = 'row_differs'`)
  const { stdout } = await cli(`repair plan ${finding} --choice restore --verbose`)
  expect(stdout).toMatch(/what to do: .*hookledger rescan.*Do not restore such a row/)
  expect(stdout).toContain(`repair apply ${finding.slice(0, 8)} --choice restore --reason`)
  const saved = await cli(/repair plan .* --json/.exec(stdout)[0])
  expect(JSON.parse(saved.stdout)).toMatchObject({ choice: 'restore' })
})

it('passes an audit and a dry run after repairs, and fails each check when it is broken', async () => {
  const shop = await openShop({
    before: `${threeCarts}; insert into shop.carts (id, status) values (4, 'paid')`,
  })
  const [db, { config }] = [shop.parts.database(), shop.parts]
  const broken = async () =>
    (await audit(db, undefined, undefined, appOrderChecks(config.orders))).checks.flatMap(
      ({ holds, check }) => (holds ? [] : check),
    )
  await shop.play(paid(), refund(100), paid(100, 'p2', 2))
  await shop.repair('payment_held', { choice: 'accept' })
  await shop.play(paid(100, 'p3', 3))
  await shop.repair('payment_held', { choice: 'refund' })
  expect(await broken()).toEqual([])
  expect(await runConfiguredDryRun(db, config, new Date(0), { onDifference() {} })).toMatchObject({
    differences: 0,
  })
  await shop.pool
    .query(`begin; set local session_replication_role = replica; update ledger_payments set amount = 200 where order_id = '1';
    update findings set state = 'closed', closed_at = now(); update shop.carts set status = 'pending' where id = 2; commit`)
  expect(await broken()).toEqual(
    expect.arrayContaining([
      'row_fulfilled_unpaid',
      'payment_kept_unreported',
      'row_differs_unreported',
    ]),
  )
})

it.each(['email:ada@example.com', '4900', '1'])(
  "erases the row's subject %s, and still follows the order's refund",
  async (subject) => {
    const shop = await openShop()
    await shop.play(`buyer = '${subject}'`, paid())
    await shop.send()
    expect(await shop.hookledger.erase({ subject, reason: 'asked', actor: 'app' })).toEqual({
      status: 'done',
    })
    await shop.play(paid(), refund(900), refund(4000))
    await shop.reconcile()
    expect([await shop.summary(), await shop.column('select subject from orders')]).toEqual([
      'refunded fulfilled',
      [expect.stringMatching(/^erased:/)],
    ])
  },
)

it('runs the transactions of an ORM in fulfill, and a handler of the same event', async () => {
  const seen: unknown[] = []
  const shop = await openShop({
    before: threeCarts,
    handlers: [handle('pay', 'payment', async ({ event }) => void seen.push(event.type))],
    orders: {
      fulfill: ({ db, order: { id } }) =>
        id === '1'
          ? drizzle(db as never).transaction((tx) =>
              tx.execute(`update shop.carts set status = 'paid' where id = 1`),
            )
          : kysely<{ 'shop.carts': { id: number; status: string } }>(db)
              .updateTable('shop.carts')
              .set({ status: 'paid' })
              .where('id', '=', Number(id))
              .execute(),
    },
  })
  await shop.deliver(paid())
  await shop.play(paid(4900, 'p2', 2))
  expect([await shop.column('select status from shop.carts order by id'), seen.length]).toEqual([
    ['paid', 'paid', 'pending'],
    2,
  ])
})

it("tells a workflow's functions the new state, also in a repair", async () => {
  const told: string[] = []
  const workflow = defineWorkflow('gifts', {
    sources: ['pay'],
    opens: 'event',
    accepts: () => true,
    initial: 'pending',
    states: { pending: {}, paid: {}, refunded: {} },
    transitions: { pending: ['paid'], paid: ['refunded'] },
    effects: { gift: { apply: async ({ order }) => void told.push(`apply ${order.state}`) } },
    changed: async ({ order, from }) => void told.push(`${from} to ${order.state}`),
  }).on('payment', {
    order: () => 'gift',
    decide: () => fulfill({ to: 'paid', effects: [{ type: 'gift' }], flag: { kind: 'odd' } }),
  })
  const shop = await openShop({ workflows: [workflow] })
  await shop.play({ ...paid(4900, 'p2'), metadata: {} }, paid())
  await shop.repair('odd', { to: 'refunded' })
  expect([told, await shop.summary()]).toEqual([
    ['apply paid', 'pending to paid', 'paid to refunded'],
    'paid refunded fulfilled',
  ])
})

it('shares a Stripe account with billing, even for a price in the catalogue', async () => {
  const secret = 'whsec_shared_account_0123456789'
  const double = createStripeDouble({ signingSecret: secret, clock: () => Date.now() - 60_000 })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close())
  const price = double.createPrice({ unitAmount: 4900, lookupKey: 'pro' }).id
  const shop = await openShop({
    before: `${threeCarts}; update shop.carts set currency = 'usd'`,
    sources: {
      stripe: stripe({ signingSecrets: [secret], apiKey: 'sk_test_ours', apiBase: served.url }),
    },
    billing: {
      products: { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } },
      subject: () => 'user:1',
    },
    gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
  })
  const { orders } = shop.hookledger
  const play = async (act: () => unknown) => {
    for (const event of double.hold(act).events) {
      const rawBody = Buffer.from(JSON.stringify(event))
      await shop.hookledger.ingest({
        source: 'stripe',
        headers: signStripe(rawBody, secret),
        rawBody,
      })
    }
    await shop.send()
  }
  const lines = [{ price }]
  const sessions = [
    { paymentIntentMetadata: orders.tag(1) },
    { paymentIntentMetadata: orders.tag(2), lines },
    { metadata: orders.tag(3), lines },
    { lines },
  ]
  const intents: string[] = []
  await play(() =>
    intents.push(
      ...sessions.map(
        (each) => double.completeSession(double.createSession(each).id).payment_intent as string,
      ),
    ),
  )
  const states = () =>
    shop.column(
      `select concat_ws(' ', workflow, state, count(*)) from orders where state <> 'receipt' group by workflow, state order by 1`,
    )
  expect(await states()).toEqual(['app-orders paid 3', 'billing-stripe-sale paid 1'])
  await shop.reconcile()
  await play(() => intents.map((intent) => double.refund({ paymentIntent: intent })))
  await shop.reconcile()
  expect([
    await states(),
    await shop.column(`select kind || evidence from findings where kind <> 'endpoint_unfit'`),
  ]).toEqual([['app-orders refunded 3', 'billing-stripe-sale refunded 1'], []])
})

it("opens no finding for a shop's history at Stripe, and refunds a new order that is sold out", async () => {
  const secret = 'whsec_shop_history_0123456789'
  const double = createStripeDouble({ signingSecret: secret, clock: () => Date.now() - 600_000 })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close())
  const buy = (id: string) =>
    double.completeSession(double.createSession({ clientReferenceId: id, currency: 'eur' }).id)
      .payment_intent as string
  buy('1')
  double.refund({ paymentIntent: buy('2') })
  buy('99')
  const shop = await openShop({
    before: `insert into shop.carts (id, status) values (1, 'paid'), (2, 'returned'), (3, 'pending')`,
    sources: {
      stripe: stripe({ signingSecrets: [secret], apiKey: 'sk_test_ours', apiBase: served.url }),
    },
    orders: {
      idOf: ({ metadata }) => metadata['client_reference_id'],
      fulfill: () => Promise.reject(new PermanentError('sold out')),
    },
  })
  await shop.reconcile()
  expect(
    await shop.column(
      `select kind from findings where kind <> 'endpoint_unfit' union all select hook from shop.calls`,
    ),
  ).toEqual([])

  buy('3')
  await shop.reconcile()
  await shop.repair('paid_there', { choice: 'refund' })
  await shop.send()
  await shop.reconcile()
  await shop.decide()
  expect((await shop.summary()).replace(' endpoint_unfit', '')).toBe('refunded')
})

it('reports no event as lost whose type the endpoint need not deliver', async () => {
  const secret = 'whsec_optional_type_0123456789'
  const double = createStripeDouble({ signingSecret: secret, clock: () => Date.now() - 60_000 })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close())
  const shop = await openShop({
    before: threeCarts,
    sources: {
      stripe: stripe({ signingSecrets: [secret], apiKey: 'sk_test_ours', apiBase: served.url }),
    },
  })
  await shop.rows(`update earlier_paid_rows set recorded_at = now() - interval '1 hour'`)
  const intent = (id: number) =>
    double.createPaymentIntent({
      amount: 4900,
      currency: 'eur',
      metadata: paid(0, '', id).metadata,
    })
  double.payPaymentIntent(intent(1).id)
  double.requireAction(intent(2).id, 'display_bank_transfer_instructions')
  await shop.reconcile()
  expect([
    await shop.column('select state from orders order by order_id'),
    await shop.column(`select evidence ->> 'type' from findings where kind = 'event_missing'`),
  ]).toEqual([['paid', 'processing'], ['payment_intent.succeeded']])
})

// With 50 subscriptions, the import reads its sales from lists.
it.each([0, 50])('imports no order as a sale, beside %i subscriptions', async (subscriptions) => {
  const secret = 'whsec_shop_import_0123456789'
  const double = createStripeDouble({ signingSecret: secret, clock: () => Date.now() - 7_200_000 })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close())
  const lines = [{ price: double.createPrice({ unitAmount: 4900, lookupKey: 'pro' }).id }]
  const monthly = double.createPrice({ unitAmount: 900, interval: 'month' }).id
  for (let made = 0; made < subscriptions; made++)
    double.createSubscription({
      customer: double.createCustomer({}).id,
      price: monthly,
      trialDays: 7,
    })
  for (const tags of [
    { paymentIntentMetadata: { hookledger_order: 'shop:1' } },
    { metadata: { cart: '2' } },
  ])
    double.completeSession(double.createSession({ ...tags, lines }).id)
  const shop = await openShop({
    before: `${threeCarts}; update shop.carts set status = 'paid'`,
    sources: {
      stripe: stripe({ signingSecrets: [secret], apiKey: 'sk_test_ours', apiBase: served.url }),
    },
    orders: { idOf: ({ metadata }) => metadata['cart'] },
    billing: { products: { pro: { ids: { stripe: 'pro' }, entitlements: ['pro'] } } },
    gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
  })
  const sale = double.completeSession(double.createSession({ lines }).id).id
  const { unfinished } = await importBilling(shop.parts, {})
  expect(unfinished.filter(({ id }) => id.startsWith('cs_'))).toEqual([
    { id: sale, reason: expect.stringContaining('no subject') },
  ])
})

it('works with separate roles, and names the right that is missing', async () => {
  const bench = await createRoleBench()
  onTestFinished(() => bench.drop())
  const provider = new Provider()
  const as = (role: keyof typeof bench.as) => {
    const hookledger = createHookledger({
      ...shopConfig(provider),
      schema: bench.schemaName,
      database: bench.as[role],
    })
    onTestFinished(() => hookledger.stop())
    return hookledger
  }
  const [worker, role] = [as('worker'), roleName(bench.schemaName, 'worker')]
  await bench.admin
    .query(`create schema shop; ${shopTables}; ${threeCarts}; grant usage on schema shop to public;
    grant select, insert on all tables in schema shop to ${role}; grant usage on all sequences in schema shop to ${role}`)
  await expect(partsOf(worker).register()).rejects.toThrow('grant SELECT and UPDATE')
  await bench.admin.query(`grant update (status) on shop.carts to ${role}`)
  const warned = async (policy: string) => {
    await bench.admin.query(policy)
    const parts = partsOf(as('worker'))
    const isWarned = (await parts.register()).warnings.join().includes('row-level security')
    // The advice for a stuck event has the same cause.
    const { found } = await findCauses(parts.database(), parts.config)
    const { action } = found.find(({ name }) => name === 'event_stuck')
    expect(action.includes(`to ${role} using (true)`)).toBe(isWarned)
    return isWarned
  }
  const figures = { event: 'evt_1', type: 'paid', ready_since: new Date().toISOString() }
  const db = partsOf(worker).database()
  const { id: installationId } = await partsOf(worker).installation()
  const stuck = findingsPart(db.schema, installationId, partsOf(worker).config.findings, [
    {
      draft: finding('event_stuck', 'ready', figures),
      source: 'inbox',
      orderId: null,
      eventKey: null,
    },
  ])
  await db.transaction((tx) => runParts(tx, [stuck]))
  expect([
    await warned('alter table shop.carts enable row level security'),
    await warned('create policy reads on shop.carts for select using (true)'),
    await warned(`create policy locks on shop.carts for update to ${role} using (true)`),
  ]).toEqual([true, true, false])
  await deliver(as('receiver'), provider.change(paid(3000)))
  await worker.runOnce({ budgetMs: 60_000, checks: false })
  await bench.admin.query('update shop.carts set total = 3000')
  expect(await worker.reconcile()).toMatchObject({ complete: true })
  const api = await startApi(as('console'))
  expect(await api.get('/orders/1')).toMatchObject({
    app_order: { fulfilled: true, row_error: expect.stringContaining('permission denied') },
  })
  await bench.admin.query('grant select on shop.carts to public')
  expect(await api.get('/orders/1')).toMatchObject({
    app_order: { row: { state: 'paid', total: '30.00 EUR' } },
  })
})
