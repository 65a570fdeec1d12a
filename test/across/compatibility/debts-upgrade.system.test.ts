/** What buyers are still owed in a database of release 0.8.0 stays visible, and is settled once. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { pricedTables } from './priced-shop.ts'
import { checkOutRelease, current, rowReader, runCliIn } from './released.ts'
import { remoteEnv, startRemoteApp } from './remote-app.ts'

const config = ['--config', 'test/across/compatibility/remote.config.js']
const openFindings = `select kind from findings where state = 'open' and order_id is not null order by 1`
const outcomes = `select outcome from takings where kind = 'sale' order by 1`

it('serves a declined sale, and follows a failed refund and a retry in parts', async () => {
  const { released } = await checkOutRelease('0.8.0')
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const stripe = createStripeDouble({ signingSecret: secret, clock: () => Date.now() - 600_000 })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const env = (...prices) => remoteEnv(database.url, { source, prices })
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const events = []
  stripe.onEvent((event) => events.push(event))
  const work = async (app) => {
    do {
      await app.call('receive', events.splice(0))
      await app.call('runOnce')
    } while (events.length > 0)
  }
  const buy = (name, price) => {
    const { id } = stripe.createSession({ lines: [{ price }] })
    return stripe.completeSession(id, { email: `${name}@example.com` })
  }
  const refundsOf = ({ payment_intent: id }) =>
    stripe.all('refund').filter((each) => each.payment_intent === id && each.status === 'succeeded')
  const [book, film] = ['Book', 'Film'].map(
    (name) =>
      stripe.createPrice({ product: stripe.createProduct({ name }).id, unitAmount: 4900 }).id,
  )

  await pool.query(pricedTables)
  await runCliIn(released, ['migrate', ...config], env(book))
  await pool.query(`update installation set created_at = now() - interval '1 hour'`)
  const old = startRemoteApp(released, env(book))
  const [declined, failed, parts] = [buy('declined', film), buy('failed', book), buy('parts', book)]
  const request = (more) => old.call('request', 'refund', { id: parts.id, ...more })
  await work(old)
  stripe.refund({ paymentIntent: failed.payment_intent, amount: 900 })
  await request({ key: 'a', amount: 1500 })
  await work(old)
  for (const { id } of stripe.all('refund')) stripe.failRefund(id)
  await work(old)
  await request({ key: 'b', retries: 'a', amount: 500 })
  await work(old)
  expect(await old.call('reconcile')).toEqual([null])
  await request({ key: 'c', retries: 'a' })
  await old.kill()

  const everyRow = await rowReader(pool)
  const before = await everyRow()
  await runCliIn(current, ['migrate', ...config], env(book, film))
  const after = new Set(await everyRow())
  expect(before.filter((row) => !after.has(row))).toEqual([])
  expect(await column(openFindings)).toEqual(['refund_failed', 'request_failed'])
  expect(await column(outcomes)).toEqual(['declined', 'reported', 'reported'])

  await runCliIn(current, ['payments', 'confirm', '--all', ...config], env(book, film))
  const app = startRemoteApp(current, env(book, film))
  stripe.refund({ paymentIntent: failed.payment_intent, amount: 900 })
  await work(app)
  expect(await app.call('reconcile')).toEqual([null])
  expect((await pool.query('select * from public.sold order by 1')).rows).toEqual([
    { email: 'declined@example.com', item: 'Film', checkout: declined.id },
    { email: 'failed@example.com', item: 'Book', checkout: failed.id },
    { email: 'parts@example.com', item: 'Book', checkout: parts.id },
  ])
  expect(refundsOf(failed)).toMatchObject([{ amount: 900 }])
  expect(refundsOf(parts)).toMatchObject([{ amount: 500 }, { amount: 1000 }])
  expect(await column(openFindings)).toEqual([])
  expect(await column(outcomes)).toEqual(['served', 'served', 'served'])
})
