/** An upgrade serves the buyers whose sale has failed, unless the owner has served them by hand or refunded them. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { checkoutTables } from './checkout-shop.ts'
import { checkOutRelease, current, runCliIn, since } from './released.ts'
import { remoteEnv, startRemoteApp } from './remote-app.ts'

const config = ['--config', 'test/across/compatibility/remote.config.js']

/** The shop runs on the release, where its first failure is a dead letter by default. The upgrade also corrects its code. */
async function openBrokenShop(version, kind, limits = { maxAttempts: 1 }) {
  const { released } = await checkOutRelease(version)
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const stripe = createStripeDouble({ signingSecret: secret })
  const served = await serveStripeDouble(stripe)
  onTestFinished(() => served.close())
  const source = { signingSecrets: [secret], apiKey: 'sk_test_a', apiBase: served.url }
  const env = (isBroken) => remoteEnv(database.url, { source, limits, [kind]: { isBroken } })
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  await pool.query(checkoutTables)
  await runCliIn(released, ['migrate', ...config], env(true))
  const old = startRemoteApp(released, env(true))
  async function deploy() {
    await old.kill()
    await runCliIn(current, ['migrate', ...config], env(false))
    return startRemoteApp(current, env(false))
  }
  return {
    column,
    old,
    deploy,
    cli: (...args) => runCliIn(released, [...args, ...config], env(true)),
    buy(email) {
      const { id: price } = stripe.createPrice({ unitAmount: 4900 })
      const { id } = stripe.createSession({ lines: [{ price }] })
      const { events } = stripe.hold(() => stripe.completeSession(id, { email }))
      const completed = events.find(({ type }) => type === 'checkout.session.completed')
      return { id, events, completed }
    },
    refund({ completed }) {
      const paymentIntent = completed.data.object.payment_intent
      return stripe.hold(() => stripe.refund({ paymentIntent })).events
    },
    /** Makes the quick and the slow retries due, and lets the app run them. */
    async retry(app) {
      await pool.query(`update inbox_delayed set due_at = now();
        update event_failures set first_at = first_at - interval '2 hours', tried_at = tried_at - interval '2 hours', probed_at = null`)
      await app.call('runOnce')
    },
    /** Replays the failed events, delivers every webhook of these sales, and returns who was served. */
    async upgrade(sales) {
      const app = await deploy()
      await runCliIn(current, ['replay', '--failed', '--reason', 'fixed', ...config], env(false))
      for (const { events } of sales) await app.call('receive', events)
      await app.call('runOnce')
      expect(await app.call('reconcile')).toEqual([null])
      await app.call('runOnce')
      return column('select email from public.downloads')
    },
  }
}

it.each(since('0.11.0'))(
  'keeps the answers of %s for a failing sale and an early one',
  async (version) => {
    const { old, cli, buy, upgrade, column } = await openBrokenShop(version, 'checkout')
    const sales = ['fulfill', 'creates', 'early'].map((name) => buy(`${name}@example.com`))
    const [failing, waiting, early] = sales
    await old.call('receive', [...failing.events, ...waiting.events])
    await old.call('runOnce')
    for (const { id } of [failing, early]) await cli('payments', 'delivered', id)

    expect(await upgrade(sales)).toEqual(['creates@example.com'])
    expect(await column('select state from orders')).toEqual(['paid', 'paid', 'paid'])
  },
)

// Later releases refuse to settle an unserved sale.
it.each(['0.11.0', '0.12.0'])('runs a dead event of %s, unless it is settled', async (version) => {
  const { old, cli, buy, upgrade, column } = await openBrokenShop(version, 'handler')
  const settled = buy('settled@example.com')
  await old.call('receive', settled.events)
  await old.call('runOnce')
  expect(await old.call('reconcile')).toEqual([null])
  const [problem] = await column(`select finding_id from findings where kind = 'dead_event'`)
  await cli('problems', 'dismiss', problem, '--reason', 'served by hand')
  const waiting = buy('waiting@example.com')
  await old.call('receive', waiting.events)
  await old.call('runOnce')

  expect(await upgrade([settled, waiting])).toEqual(['waiting@example.com'])
})

it.each(since('0.12.0'))(
  'runs a failed handler of %s, unless it was done by hand',
  async (version) => {
    const { old, cli, buy, upgrade } = await openBrokenShop(version, 'handler')
    const sales = ['served', 'waiting'].map((name) => buy(`${name}@example.com`))
    for (const { events } of sales) await old.call('receive', events)
    await old.call('runOnce')
    await cli('payments', 'delivered', sales[0].id, '--handler')

    expect(await upgrade(sales)).toEqual(['waiting@example.com'])
  },
)

it.each(
  since('0.13.0').flatMap((version) => [
    [version, 'handler'],
    [version, 'checkout'],
  ]),
)(
  'continues the slow retries of %s with a %s, and withholds a refunded sale',
  async (version, kind) => {
    const { old, buy, refund, retry, deploy, column } = await openBrokenShop(version, kind, {})
    const [kept, refunded] = [buy('fulfill@example.com'), buy('fulfill@example.com')]
    await old.call('receive', [...kept.events, ...refunded.events])
    for (let attempt = 0; attempt < 12; attempt++) await retry(old)
    expect(await column('select count(*)::int from inbox_dead')).toEqual([2])
    await old.call('receive', refund(refunded))
    await old.call('runOnce')

    const app = await deploy()
    for (let attempt = 0; attempt < 4; attempt++) await retry(app)
    const id = kind === 'handler' ? kept.completed.id : kept.id
    expect(await column('select id from public.downloads')).toEqual([id])
  },
)
