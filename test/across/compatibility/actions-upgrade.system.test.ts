/** Holds, allowances and actions that release 0.3.0 left open are finished once by the current source. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, current, rowReader, runCliIn } from './released.ts'
import { remoteEnv, startRemoteApp } from './remote-app.ts'

const billing = {
  products: {
    team: { ids: { stripe: 'price_team' }, entitlements: { seats: 1 }, credits: { tokens: 100 } },
  },
  free: { unless: ['seats'], credits: { tokens: { amount: 30, every: 'month' } } },
}
const config = ['--config', 'test/across/compatibility/remote.config.js']
const by = { reason: 'support ticket', actor: 'ada' }
const failure = (status, headers = {}) => ({ status, headers, body: { error: { message: 'no' } } })
const rateLimited = failure(429, { 'retry-after': '600' })
const tokens = (name, key, amount) => ({ subject: `user:${name}`, credit: 'tokens', key, amount })

/** Each subject is named after the state of its action. */
const changes = ['done', 'unpaid', 'refused', 'pending', 'dead', 'discarded', 'uncertain']
const refunds = ['refund_done', 'refund_pending', 'refund_sending']

async function openShop() {
  const { released } = await checkOutRelease('0.3.0')
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const stripe = createStripeDouble({ signingSecret: secret, seed: 'actions' })
  stripe.createPrice({ id: 'price_team', unitAmount: 2000, interval: 'month' })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const envOf = ({ url }) => remoteEnv(url, { source, billing })
  const cli = (directory, ...args) => runCliIn(directory, [...args, ...config], envOf(database))
  await cli(released, 'migrate')
  const events = []
  stripe.onEvent((event) => events.push(event))
  const sold = {}
  for (const name of [...changes, ...refunds]) {
    const { id: customer } = stripe.createCustomer({ email: `${name}@example.com` })
    const metadata = { hookledger: `app:user:${name}` }
    sold[name] = stripe.createSubscription({ price: 'price_team', customer, metadata })
  }
  const act = (app, name) =>
    refunds.includes(name)
      ? app.call('refund', {
          order: `stripe:sale:${sold[name].latest_invoice}`,
          key: name,
          amount: 500,
          ...by,
        })
      : app.call('change', { subject: `user:${name}`, key: name, quantity: 2 })
  const start = (directory) => startRemoteApp(directory, envOf(database))
  return { released, database, stripe, envOf, cli, events, sold, act, start }
}

const cancel = (app) => app.call('cancel', { subject: 'user:pending', key: 'queued' })

/** The release's app dies while it waits for the response to a refund. */
async function leaveWork({ released, database, stripe, cli, events, sold, act, start }) {
  const app = start(released)
  const pool = database.pool({ options: '-c search_path=hookledger' })
  for (const [name, { customer }] of Object.entries(sold))
    await app.call('linkCustomer', { source: 'stripe', customer, subject: `user:${name}`, ...by })
  await app.call('receive', events.splice(0))
  await app.call('runOnce')
  await app.call('spend', tokens('free', 'spent', 5))
  await app.call('reserve', tokens('free', 'open', 20))
  for (const key of ['open', 'settled', 'released'])
    await app.call('reserve', tokens('done', key, 10))
  await app.call('reserve', { ...tokens('done', 'expired', 10), holdMs: 1 })
  await app.call('settle', tokens('done', 'settled', 7))
  await app.call('settle', tokens('done', 'released', 0))

  const during = async (rule, run) => {
    const fault = stripe.fault({ match: { method: 'POST' }, ...rule })
    await run()
    fault.remove()
  }
  stripe.setCard(sold.unpaid.customer, 'declines')
  for (const name of ['done', 'unpaid', 'refund_done']) await act(app, name)
  await during({ respond: failure(400) }, () => act(app, 'refused'))
  await during({ respond: rateLimited }, async () => {
    for (const name of ['dead', 'discarded']) await act(app, name)
    await pool.query(
      `update outbox_operations set calls = 200, next_attempt_at = now() where state = 'pending'`,
    )
    await act(app, 'dead')
    await cli(
      released,
      'outbox',
      'discard',
      (await act(app, 'discarded')).operation,
      '--reason',
      'wrong',
    )
    for (const name of ['pending', 'refund_pending']) await act(app, name)
    await cancel(app)
  })
  // The change is made, its response is lost, and the fetch that would show it fails.
  let outage
  const stopListening = stripe.onEvent(() => {
    outage ??= stripe.fault({ match: { method: 'GET' }, respond: rateLimited })
  })
  await during({ phase: 'answer', reset: true }, () => act(app, 'uncertain'))
  stopListening()
  outage.remove()
  // The waits above must not end while the tests still look at the states.
  await pool.query(`update outbox_operations set next_attempt_at = now() + interval '1 hour'
    where next_attempt_at is not null`)
  await during({ phase: 'answer', delayMs: 15_000 }, async () => {
    const died = act(app, 'refund_sending').catch(() => {})
    await expect.poll(() => stripe.all('refund'), { interval: 10 }).toHaveLength(2)
    await app.kill()
    await died
  })
  const { rows } =
    await pool.query(`select distinct concat_ws(' ', state, receipt ->> 'status') as state
    from outbox_operations order by 1`)
  expect(rows.map(({ state }) => state).join()).toBe(
    'dead,discarded,pending,sending,sent done,sent needs_payment,sent refused,uncertain',
  )
  await pool.end()
}

/** Does what the app and an operator would, and checks the money at Stripe and in the ledger. */
async function finish({ database, stripe, cli, events, sold, act }, app) {
  const pool = database.pool({ options: '-c search_path=hookledger' })
  await pool.query(`update outbox_operations set next_attempt_at = now() where next_attempt_at is not null;
    update outbox_operations set leased_until = now() where state = 'sending'`)
  // The release's own command does not find the destinations of actions.
  await cli(current, 'outbox', 'retry', (await act(app, 'dead')).operation, '--reason', 'fixed')
  expect(await act(app, 'unpaid')).toMatchObject({ status: 'needs_payment' })
  stripe.payInvoice(stripe.find('subscription', sold.unpaid.id).latest_invoice)
  const count = async (from) => (await pool.query(`select from ${from}`)).rowCount
  await expect
    .poll(() => count('outbox_operations where finished_at is null'), { interval: 200 })
    .toBe(0)
  await app.call('receive', events.splice(0))
  await expect
    .poll(() => count(`webhook_inbox where state not in ('ignored', 'processed')`), {
      interval: 200,
    })
    .toBe(0)

  expect(await app.call('spend', tokens('free', 'more', 6))).toMatchObject({
    ok: false,
    balance: 5,
  })
  expect(await app.call('settle', tokens('free', 'open', 12))).toMatchObject({ balance: 13 })
  for (const key of ['open', 'expired', 'settled']) await app.call('settle', tokens('done', key, 4))
  const results = {}
  for (const name of Object.keys(sold)) {
    const { status, code = status } = await act(app, name)
    const { entitlements, balances } = await app.call('access', `user:${name}`)
    const invoices = stripe
      .all('invoice')
      .filter(({ customer }) => customer === sold[name].customer)
    results[name] = [code, entitlements.seats, balances.tokens, invoices.length]
  }
  expect(results).toEqual({
    done: ['done', 2, 185, 2],
    unpaid: ['done', 2, 200, 2],
    refused: ['provider', 1, 100, 1],
    pending: ['done', 2, 200, 2],
    dead: ['done', 2, 200, 2],
    discarded: ['expired', 1, 100, 1],
    uncertain: ['done', 2, 200, 2],
    ...Object.fromEntries(refunds.map((name) => [name, ['done', 1, 75, 1]])),
  })
  expect(stripe.all('refund').map(({ amount }) => amount)).toEqual([500, 500, 500])
  expect(await cancel(app)).toMatchObject({ status: 'done' })
  expect(stripe.find('subscription', sold.pending.id).cancel_at_period_end).toBe(true)
  expect(JSON.parse(await cli(current, 'audit', '--json'))).toMatchObject({ holds: true })
}

it('migrates every row, and the current source finishes the work', async () => {
  const shop = await openShop()
  await leaveWork(shop)
  const everyRow = await rowReader(shop.database.pool())
  const before = await everyRow()
  await shop.cli(current, 'migrate')
  const after = new Set(await everyRow())
  expect(before.filter((row) => !after.has(row))).toEqual([])
  const app = shop.start(current)
  await app.call('start')
  await finish(shop, app)
})
