/** A release's dismissed findings, repair plans and import files still work on the current source. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checkoutSessionCompleted, createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, runCliIn, runIn, runShopCli, since } from './released.ts'

const shop = 'test/across/compatibility/hookledger.config.js'

/** The oldest release that reads every format of import file. The default group tests only its files. */
export const sample = '0.2.0'

/** Declares the tests of one release. */
export function testFilesOf(version) {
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
    const reconcile = (directory: string, ...flags: string[]) =>
      run(directory, 'reconcile', '--from', from, ...flags)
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
    await runIn(released, ['test/across/compatibility/process-events.js', eventsFile], env)
    await pool.query(`set search_path = hookledger;
      update orders set state = 'refunded' where order_id = 'state';
      update entitlements set quantity = 9 where order_id = 'seats';
      update entitlements set active = false where order_id = 'planned';
      update ledger_payments set amount = 1 where order_id = 'amount'`)
    await reconcile(released, ...(since('0.13.0').includes(version) ? ['--unserved'] : []))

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
    await reconcile(upgraded, '--unserved')
    const after = await findings(`state = 'dismissed'`)
    // The evidence can gain the code of its cause.
    expect(after.map((row) => row.evidence)).toMatchObject(dismissed.map((row) => row.evidence))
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
        'orders.csv':
          '\uFEFForder;workflow;state;subject;payment;amount;currency;effect;entitlement\r\n' +
          '3;license;paid;"user:3";pi_3;4900;USD;license;pro\r\n',
      }),
    }
    for (const [name, content] of Object.entries(contents))
      writeFileSync(join(files, name), content)
    const adopt = async (directory, database) => {
      for (const name of Object.keys(contents))
        await runShopCli(directory, database.url, 'adopt', join(files, name), '--reason', 'import')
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
    await runShopCli(released, old.url, 'migrate')
    const imported = await adopt(released, old)
    expect(imported).toHaveLength(Object.keys(contents).length)
    expect(await adopt(upgraded, fresh)).toEqual(imported)
    await runShopCli(upgraded, old.url, 'migrate')
    expect(await adopt(upgraded, old)).toEqual(imported)
  })
}
