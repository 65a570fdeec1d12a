/** Orders, shipments and refunds that release 0.5.0 left open are finished once by the current source. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, current, rowReader, runCliIn } from './released.ts'
import { remoteEnv, startRemoteApp } from './remote-app.ts'
import { shopTables } from './shop.ts'

const config = ['--config', 'test/across/compatibility/remote.config.js']
const refundCall = { method: 'POST', path: '/v1/refunds' }
const rateLimited = { status: 429, headers: { 'retry-after': '600' }, body: { error: {} } }

/** Each order is named after the work that the release leaves for it. These are paid after their cancellation. */
const canceled = ['held', 'planned', 'refund_unsent', 'refund_uncertain']

async function openShop() {
  const { released } = await checkOutRelease('0.5.0')
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const stripe = createStripeDouble({ signingSecret: secret, seed: 'orders' })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const folder = mkdtempSync(join(tmpdir(), 'hookledger-plan-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const env = remoteEnv(database.url, { source, hasShop: true })
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const events = []
  stripe.onEvent((event) => events.push(event))
  const pay = (id, amount = 4900, options = {}) => {
    const intent = { amount, currency: 'eur', metadata: { hookledger_order: `shop:${id}` } }
    return stripe.payPaymentIntent(stripe.createPaymentIntent(intent).id, options).id
  }
  return {
    ...{ released, stripe, pool, events, pay, intents: {}, plan: join(folder, 'plan.json') },
    column: async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat(),
    cli: (directory, ...args) => runCliIn(directory, [...args, ...config], env),
    start: (directory) => startRemoteApp(directory, env),
  }
}

async function repair({ column, cli }, directory, verb, order, ...flags) {
  const [id] = await column(`select finding_id from findings where order_id = '${order}'`)
  return cli(directory, 'repair', verb, id, ...flags, '--json')
}

async function leaveWork(shop) {
  const { released, stripe, pool, events, pay, intents, column } = shop
  await pool.query(`${shopTables};
    insert into public.carts (id, status) values ('earlier', 'paid');
    insert into public.carts (id, status) select unnest('{${canceled}}'::text[]), 'canceled';
    insert into public.carts (id) values ('shipped'), ('unshipped'), ('debit'), ('new');
    insert into public.carts (id, installments) values ('deposit', true)`)
  await shop.cli(released, 'migrate')
  const app = shop.start(released)
  const work = () => app.call('receive', events.splice(0)).then(() => app.call('runOnce'))
  for (const id of ['shipped', ...canceled]) intents[id] = pay(id)
  pay('deposit', 900)
  intents.debit = pay('debit', 4900, { outcome: 'processing' })
  await work()
  await pool.query('update public.warehouse set is_open = false')
  pay('unshipped')
  await work()

  writeFileSync(shop.plan, await repair(shop, released, 'plan', 'planned', '--choice', 'refund'))
  const faults = {
    refund_unsent: { respond: rateLimited },
    // Stripe makes this refund, but its response and its webhooks are lost.
    refund_uncertain: { phase: 'answer', reset: true },
  }
  // No retry may resolve these refunds, however long the release takes to end its dispatch.
  await pool.query(`create function public.postpone() returns trigger language plpgsql as
      $$ begin new.next_attempt_at = now() + interval '1 hour'; return new; end $$;
    create trigger postpone before update on outbox_operations for each row
      when (new.state = 'uncertain') execute function public.postpone()`)
  for (const [id, rule] of Object.entries(faults)) {
    const fault = stripe.fault({ match: refundCall, ...rule })
    await repair(shop, released, 'apply', id, '--choice', 'refund', '--reason', 'canceled')
    await app.call('dispatch')
    await pool.query(`update outbox_operations set next_attempt_at = now() + interval '1 hour'
      where next_attempt_at is not null`)
    fault.remove()
  }
  await app.kill()
  await pool.query('drop function public.postpone cascade')
  expect(await column(`select order_id || ' ' || state from orders order by 1`)).toEqual([
    ...['debit processing', 'deposit partly_paid', 'held held', 'planned held'],
    ...['refund_uncertain held', 'refund_unsent held', 'shipped paid', 'unshipped paid'],
  ])
  expect(await column(`select destination || ' ' || state from outbox order by 1`)).toEqual([
    ...['order-refunds-stripe pending', 'order-refunds-stripe uncertain'],
    ...['warehouse pending', 'warehouse sent'],
  ])
  expect(stripe.all('refund')).toHaveLength(1)
}

/** Finishes every order with the version in `directory`, and checks the money at Stripe and the shop's rows. */
async function finish(shop, directory, app) {
  const { stripe, pool, events, pay, intents, column } = shop
  await pool.query(`update public.warehouse set is_open = true;
    update outbox_operations set next_attempt_at = now() where next_attempt_at is not null`)
  // The webhooks of the uncertain refund wait, so that the worker has to resolve it without them.
  const unsent = () => column('select state from outbox_operations where finished_at is null')
  await expect.poll(unsent, { interval: 200 }).toEqual([])

  const saved = ['--plan', shop.plan, '--reason', 'reviewed']
  expect(JSON.parse(await repair(shop, directory, 'apply', 'planned', ...saved))).toMatchObject({
    outcome: 'applied',
    repair_id: JSON.parse(readFileSync(shop.plan, 'utf8')).plan_id,
  })
  await pool.query(`update public.carts set status = 'pending' where id = 'held'`)
  stripe.settlePaymentIntent(intents.debit, 'succeeded')
  pay('deposit', 4000)
  pay('new')
  pay('earlier')
  const unfinished = async () => {
    await app.call('receive', events.splice(0))
    const inbox = `select state from webhook_inbox where state not in ('ignored', 'processed')`
    return [...(await column(inbox)), ...(await unsent()), ...events]
  }
  await expect.poll(unfinished, { interval: 200 }).toEqual([])
  expect(await app.call('reconcile')).toEqual([null])
  await expect.poll(unfinished, { interval: 200 }).toEqual([])

  const fulfilled = ['debit', 'deposit', 'held', 'new', 'shipped', 'unshipped']
  const refunded = ['planned', 'refund_uncertain', 'refund_unsent']
  const rows = `select concat_ws(' ', c.id, status, fulfillments, o.state)
    from public.carts c join orders o on o.order_id = c.id`
  expect((await column(rows)).sort()).toEqual(
    [
      ...fulfilled.map((id) => `${id} paid 1 paid`),
      ...refunded.map((id) => `${id} refunded 0 refunded`),
      'earlier paid 0 held',
    ].sort(),
  )
  expect((await column('select id from public.parcels')).sort()).toEqual(fulfilled)
  const refunds = stripe.all('refund').map((each) => [each.payment_intent, each.amount])
  expect(refunds.sort()).toEqual(refunded.map((id) => [intents[id], 4900]).sort())
  const open = `select order_id || ' ' || kind from findings
    where state in ('open', 'repairing') and order_id is not null`
  expect(await column(open)).toEqual(['earlier payment_held'])
  expect(JSON.parse(await shop.cli(current, 'audit', '--json'))).toMatchObject({ holds: true })
}

it('migrates every row, and the current source finishes the work', async () => {
  const shop = await openShop()
  await leaveWork(shop)
  const everyRow = await rowReader(shop.pool)
  const before = await everyRow()
  await shop.cli(current, 'migrate')
  const after = new Set(await everyRow())
  expect(before.filter((row) => !after.has(row))).toEqual([])
  const app = shop.start(current)
  await app.call('start')
  await finish(shop, current, app)
})
