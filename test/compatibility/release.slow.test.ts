/** A release's data and files open whole, and its apps keep working on the current source. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checkoutSessionCompleted, createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { createApp, secret } from './app.ts'
import { checkOutRelease, releases, rowReader, runCliIn, runIn } from './released.ts'

const shop = 'test/compatibility/hookledger.config.js'
const cli = (directory, url, ...args) =>
  runCliIn(directory, [...args, '--config', 'examples/shop/hookledger.config.js'], {
    DATABASE_URL: url,
  })

// These mostly wait for the releases' retries, so they run side by side.
it.concurrent.for(Object.keys(releases))(
  'release %s leaves a database that migrates whole, and whose unfinished work is finished once',
  { timeout: 600_000 },
  async (version, { expect, onTestFinished }) => {
    const { released, upgraded } = await checkOutRelease(version)
    const database = await createTestDatabase()
    const double = createStripeDouble({ signingSecret: secret })
    const served = await serveStripeDouble(double)
    const pool = database.pool()
    const run = vi.fn()
    const { hookledger, deliver } = createApp(pool, served.url, run)
    onTestFinished(async () => {
      await hookledger.stop()
      await served.close()
      await database.drop()
    })
    const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
    const states = (view) => column(`select distinct state from hookledger.${view} order by 1`)

    const product = double.createProduct({ name: 'Pro' }).id
    const plan = { product, unitAmount: 2000, interval: 'month', lookupKey: 'pro_monthly' }
    const price = double.createPrice(plan).id
    const customer = double.createCustomer({ email: 'ada@example.com' }).id
    const { events } = double.hold(() => double.createSubscription({ customer, price }))
    const created = events.find(({ type }) => type === 'customer.subscription.created')
    const outage = double.fault({ match: { method: 'GET' }, phase: 'answer', reset: true })
    await cli(released, database.url, 'migrate')
    const args = [database.url, served.url, JSON.stringify(created)]
    const died = await runIn(released, ['test/compatibility/leave-work.js', ...args]).catch(
      (e) => e,
    )
    expect(died.signal, died.message).toBe('SIGKILL')
    outage.remove()
    for (const table of ['ready', 'delayed', 'deferred', 'gathers', 'ignored', 'dead', 'batches'])
      expect(await column(`select 1 from hookledger.inbox_${table} limit 1`), table).toEqual([1])
    expect(await states('outbox')).toEqual(['dead', 'pending', 'sending', 'sent', 'uncertain'])

    const everyRow = await rowReader(pool)
    const before = await everyRow()
    await cli(upgraded, database.url, 'migrate')
    const after = new Set(await everyRow())
    expect(before.filter((row) => !after.has(row))).toEqual([])

    await cli(upgraded, database.url, 'dead', 'replay', '--all', '--reason', 'fixed')
    await hookledger.start()
    await deliver(checkoutSessionCompleted({ order: 'deferred' }))
    await deliver(checkoutSessionCompleted({ order: 'done' }))
    const patiently = { timeout: 90_000, interval: 200 }
    await expect.poll(() => states('webhook_inbox'), patiently).toEqual(['ignored', 'processed'])
    await expect.poll(() => states('outbox'), patiently).toEqual(['dead', 'sent'])
    expect(await column('select id from handled order by 1')).toEqual(
      ['dead', 'delayed', 'done', 'in_flight'].map((state) => `cus_${state}`),
    )
    const sent = run.mock.calls.flat().filter((id) => id.startsWith('mail'))
    expect(sent.sort()).toEqual(['mail_delayed', 'mail_in_flight', 'mail_uncertain'])
    expect(await column('select subject from hookledger.current_entitlements order by 1')).toEqual([
      'org:1',
      'user:done',
      'user:ready',
    ])
  },
)

describe.each(Object.keys(releases))('release %s', (version) => {
  let files
  let released
  let upgraded
  beforeAll(async () => {
    files = mkdtempSync(join(tmpdir(), 'hookledger-release-'))
    ;({ released, upgraded } = await checkOutRelease(version))
  })
  afterAll(() => rmSync(files, { recursive: true }))

  it('leaves dismissed findings that stay dismissed, and saved repair plans that apply', async () => {
    const database = await createTestDatabase()
    const double = createStripeDouble({
      signingSecret: secret,
      clock: () => Date.now() - 600_000,
      webhookEndpoints: [{ url: 'https://shop.example', enabledEvents: ['refund.created'] }],
    })
    const served = await serveStripeDouble(double)
    const pool = database.pool()
    onTestFinished(async () => {
      await served.close()
      await database.drop()
    })
    const env = { DATABASE_URL: database.url, STRIPE_API_BASE: served.url }
    const run = (directory: string, ...args: string[]) =>
      runCliIn(directory, [...args, '--config', shop], env)
    const from = new Date(Date.now() - 3_600_000).toISOString()
    const reconcile = (directory: string) => run(directory, 'reconcile', '--from', from)
    const findings = async (where: string) =>
      (await pool.query(`select * from hookledger.findings where ${where} order by kind, 1`)).rows

    const buy = (order: string) =>
      double.completeSession(double.createSession({ clientReferenceId: order }).id)
    const { events } = double.hold(() => {
      for (const order of ['state', 'seats', 'amount', 'twice', 'twice']) buy(order)
      double.refund({ paymentIntent: buy('planned').payment_intent as string, amount: 900 })
    })
    const unknown = checkoutSessionCompleted({ order: 'unknown' })
    const eventsFile = join(files, 'events.json')
    writeFileSync(eventsFile, JSON.stringify([...events, unknown]))
    await run(released, 'migrate')
    await runIn(released, ['test/compatibility/process-events.js', eventsFile], env)
    await pool.query(`set search_path = hookledger;
      update orders set state = 'refunded' where order_id = 'state';
      update entitlements set quantity = 9 where order_id = 'seats';
      update entitlements set active = false where order_id = 'planned';
      update ledger_payments set amount = 1 where order_id = 'amount'`)
    await reconcile(released)

    const [planned] = await findings(`state = 'open' and order_id = 'planned'`)
    const plan = join(files, 'plan.json')
    writeFileSync(plan, await run(released, 'repair', 'plan', planned.finding_id, '--json'))
    await pool.query(
      `update hookledger.findings set state = 'dismissed', dismissed_evidence = evidence,
         dismissed_until = now() + interval '1 year' where state = 'open' and finding_id <> $1`,
      [planned.finding_id],
    )
    const dismissed = await findings(`state = 'dismissed'`)

    await run(upgraded, 'migrate')
    await reconcile(upgraded)
    const after = await findings(`state = 'dismissed'`)
    expect(after.map((row) => row.evidence)).toEqual(dismissed.map((row) => row.evidence))
    const seenAgain = after.filter((row, index) => row.times_seen > dismissed[index].times_seen)
    expect(seenAgain.map((row) => row.kind).join()).toBe(
      'amount_differs,endpoint_unfit,paid_here,tampered,tampered',
    )

    const apply = ['apply', planned.finding_id, '--plan', plan, '--reason', 'reviewed', '--json']
    expect(JSON.parse(await run(upgraded, 'repair', ...apply))).toMatchObject({
      outcome: 'applied',
      repair_id: JSON.parse(readFileSync(plan, 'utf8')).plan_id,
    })
  })

  it('accepts import files that still open, and that add nothing to its own import', async () => {
    const records = (order) => ({
      order,
      workflow: 'license',
      state: 'paid',
      subject: `user:${order}`,
      expected: { amount: 4900, currency: 'USD' },
      names: [{ kind: 'payment_intent', value: `pi_${order}` }],
      payments: [{ id: `pi_${order}`, amount: '4900', currency: 'USD' }],
      effects: [{ type: 'license' }],
      entitlements: [{ subject: `user:${order}`, entitlement: 'pro', validUntil: '2099-01-01' }],
    })
    const event = { event: 'evt_1', source: 'stripe', type: 'checkout.session.completed' }
    const contents = {
      'orders.jsonl': `${JSON.stringify(records('1'))}\n${JSON.stringify(event)}\n`,
      ...(version !== '0.1.0' && {
        'orders.json': JSON.stringify([records('2')]),
        'orders.csv': Buffer.from(
          '\uFEFForder;workflow;state;subject;payment;amount;currency;effect;entitlement\r\n' +
            '3;license;paid;"user:3";pi_3;4900;USD;license;pro\r\n',
          'utf16le',
        ),
      }),
    }
    for (const [name, content] of Object.entries(contents))
      writeFileSync(join(files, name), content)
    const adopt = async (directory, database) => {
      for (const name of Object.keys(contents))
        await cli(directory, database.url, 'adopt', join(files, name), '--reason', 'import')
      const { rows } = await database.pool().query(`
        select order_id, state, e.subject, entitlement, valid_until, p.amount,
               (select count(*) from hookledger.decisions d where d.order_id = o.order_id) as decisions,
               (select array_agg(event_id || state) from hookledger.webhook_inbox) as events
        from hookledger.orders o join hookledger.entitlements e using (order_id)
        join hookledger.ledger_payments p using (order_id) order by 1`)
      return rows
    }
    const [old, fresh] = [await createTestDatabase(), await createHookledgerDatabase()]
    onTestFinished(async () => void (await Promise.all([old.drop(), fresh.drop()])))
    await cli(released, old.url, 'migrate')
    const imported = await adopt(released, old)
    expect(imported).toHaveLength(Object.keys(contents).length)
    expect(await adopt(upgraded, fresh)).toEqual(imported)
    await cli(upgraded, old.url, 'migrate')
    expect(await adopt(upgraded, old)).toEqual(imported)
  })
})
