/** Refunds, captures and cancellations that release 0.6.0 left unfinished are made once by the current source. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, current, rowReader, runCliIn } from './released.ts'
import { remoteEnv, startRemoteApp } from './remote-app.ts'
import { shopTables } from './shop.ts'

const config = ['--config', 'test/compatibility/remote.config.js']
const money = {
  refund: { received: 4900, reserved: 0, refunds: [1000] },
  capture: { received: 4900, reserved: 0, refunds: [] },
  cancel: { received: 0, reserved: 0, refunds: [] },
}
/** An `uncertain` request was made but its response was lost. A `stored` one has not been planned. */
const cases = ['uncertain', 'stored'].flatMap((stage) =>
  Object.keys(money).map((kind) => ({ id: `${kind}_${stage}`, kind, stage })),
)

it('migrates every row, and makes each request once', async () => {
  const { released } = await checkOutRelease('0.6.0')
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const stripe = createStripeDouble({ signingSecret: secret, seed: 'requests' })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const env = remoteEnv(database.url, { source, hasShop: true })
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const events = []
  stripe.onEvent((event) => events.push(event))

  await pool.query(`${shopTables};
    insert into public.carts (id) select unnest('{${cases.map(({ id }) => id)}}'::text[])`)
  await runCliIn(released, ['migrate', ...config], env)
  const old = startRemoteApp(released, env)
  const intents = cases.map(({ id, kind }) => {
    const intent = stripe.createPaymentIntent({
      amount: 4900,
      currency: 'eur',
      metadata: { hookledger_order: `shop:${id}` },
      ...(kind !== 'refund' && { captureMethod: 'manual' }),
    })
    return stripe.payPaymentIntent(intent.id).id
  })
  await old.call('receive', events.splice(0))
  await old.call('runOnce')

  const request = async (stage) => {
    for (const { id, kind } of cases.filter((each) => each.stage === stage))
      await old.call('request', kind, { id, key: kind, ...(kind === 'refund' && { amount: 1000 }) })
  }
  // The release must not resolve the lost responses by a retry.
  await pool.query(`create function public.postpone() returns trigger language plpgsql as
      $$ begin new.next_attempt_at = now() + interval '1 hour'; return new; end $$;
    create trigger postpone before update on outbox_operations for each row
      when (new.state = 'uncertain') execute function public.postpone()`)
  const fault = stripe.fault({ match: { method: 'POST' }, phase: 'answer', reset: true })
  await request('uncertain')
  await old.call('runOnce')
  await request('stored')
  await old.kill()
  fault.remove()
  await pool.query('drop function public.postpone cascade')
  const operations = () =>
    column(`select state from outbox_operations where destination like 'orders:%'`)
  expect(await operations()).toEqual(['uncertain', 'uncertain', 'uncertain'])

  const everyRow = await rowReader(pool)
  const before = await everyRow()
  await runCliIn(current, ['migrate', ...config], env)
  const after = new Set(await everyRow())
  expect(before.filter((row) => !after.has(row))).toEqual([])

  await pool.query(`update outbox_operations set next_attempt_at = now() where state = 'uncertain'`)
  const app = startRemoteApp(current, env)
  await app.call('start')
  const patiently = { timeout: 90_000, interval: 200 }
  // The webhooks wait, so that the worker has to resolve the lost responses without them.
  await expect.poll(operations, patiently).toEqual(cases.map(() => 'sent'))
  await app.call('receive', events.splice(0))
  const unfinished = `select state from webhook_inbox where state not in ('ignored', 'processed')`
  await expect.poll(() => column(unfinished), patiently).toEqual([])

  const books = intents.map((id) => {
    const intent = stripe.all('payment_intent').find((each) => each.id === id)
    const refunds = stripe.all('refund').filter((each) => each.payment_intent === id)
    return {
      received: intent.amount_received,
      reserved: intent.amount_capturable,
      refunds: refunds.map(({ amount }) => amount),
    }
  })
  expect(books).toEqual(cases.map(({ kind }) => money[kind]))
  const paid = cases.filter(({ kind }) => kind !== 'cancel').map(({ id }) => `${id} 1`)
  const fulfilled = `select id || ' ' || fulfillments from public.carts where fulfillments > 0`
  expect((await column(fulfilled)).sort()).toEqual(paid.sort())
  const open = `select kind from findings where state = 'open' and order_id is not null`
  expect(await column(open)).toEqual([])
}, 240_000)
