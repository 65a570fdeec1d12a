/** A database written by release 0.2.0, with billing work finished and unfinished in every state. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { expect } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { secret } from './app.ts'
import { checkOutRelease, outliveHeartbeats, runCliIn, startIn } from './released.ts'

export const config = ['--config', 'test/across/compatibility/billing.config.js']

function createShop() {
  const stripe = createStripeDouble({ signingSecret: secret, seed: 'release' })
  stripe.createPrice({ id: 'price_pack', unitAmount: 1000 })
  stripe.createPrice({ id: 'price_other', unitAmount: 9900 })
  stripe.createPrice({ id: 'price_solo', unitAmount: 2000, interval: 'month' })
  stripe.createPrice({ id: 'price_annual', unitAmount: 12_000, interval: 'year' })
  const owner = (name) => ({
    customer: stripe.createCustomer({ email: `${name}@example.com` }).id,
    metadata: name === 'untagged' ? {} : { hookledger: `app:user:${name}` },
  })
  const sales = {}
  const buy = (name, { price = 'price_pack', ...completion } = {}) => {
    const buyer = owner(name)
    const { id } = stripe.createSession({ lines: [{ price }], ...buyer })
    const paymentIntent = stripe.completeSession(id, completion).payment_intent
    sales[name] = { id, paymentIntent, customer: buyer.customer }
  }
  const subscribe = (name, options = {}) => {
    sales[name] = stripe.createSubscription({ price: 'price_solo', ...owner(name), ...options })
  }
  const paymentOf = (name) => ({ paymentIntent: sales[name].paymentIntent })
  const eventsOf = (act) => stripe.hold(act).events
  return { stripe, sales, buy, subscribe, paymentOf, eventsOf }
}

function finishedHistory({ stripe, sales, buy, subscribe, paymentOf, eventsOf }) {
  return {
    sales: eventsOf(() => {
      for (const name of ['paid', 'debt', 'partial', 'disputed', 'lost', 'tampered']) buy(name)
      stripe.updateCustomer(sales.paid.customer, { name: 'Ada' })
      buy('pending', { outcome: 'unpaid' })
      buy('unknown_price', { price: 'price_other' })
      for (const name of ['active', 'past_due', 'canceled']) subscribe(name)
      subscribe('trial', { trialDays: 7 })
      subscribe('annual', { price: 'price_annual' })
    }),
    changes: eventsOf(() => {
      stripe.refund(paymentOf('debt'))
      stripe.refund({ ...paymentOf('partial'), amount: 200 })
      sales.disputed.dispute = stripe.openDispute(paymentOf('disputed')).id
      stripe.closeDispute(stripe.openDispute(paymentOf('lost')).id, 'lost')
      stripe.renewSubscription(sales.past_due.id, { outcome: 'failed' })
      stripe.cancelSubscription(sales.canceled.id)
    }),
  }
}

function unfinishedHistory({ stripe, buy, paymentOf, eventsOf }) {
  return {
    withheld: eventsOf(() => buy('refund_first')),
    failing: eventsOf(() => {
      stripe.refund({ ...paymentOf('refund_first'), amount: 500 })
      for (const name of ['dead', 'delayed', 'fetching', 'untagged']) buy(name)
      for (const name of ['hook_dead', 'hook_pending', 'hook_uncertain']) buy(name)
      // The refund's hook is blocked behind the dead hook of its sale.
      stripe.refund({ ...paymentOf('hook_dead'), amount: 100 })
    }),
    sending: eventsOf(() => buy('hook_sending')),
    inFlight: eventsOf(() => buy('in_flight')),
    ready: eventsOf(() => buy('ready')),
  }
}

/** Nothing stays connected to `database`, so tests can copy it. */
export async function createBillingFixture() {
  const release = await checkOutRelease('0.2.0')
  const database = await createTestDatabase()
  const shop = createShop()
  const served = await serveStripeDouble(shop.stripe)
  const envOf = ({ url }) => ({ DATABASE_URL: url, STRIPE_API_BASE: served.url })
  const step = (name, events) => {
    const program = ['test/across/compatibility/leave-billing.js', name]
    const running = startIn(release.released, program, envOf(database))
    running.child.stdin.end(JSON.stringify(events))
    return running
  }
  await runCliIn(release.released, ['migrate', ...config], envOf(database))
  const pool = database.pool()
  await pool.query('create table public.hooks (phase text, hook text, subject text, key text)')

  await step('settle', finishedHistory(shop))
  const unfinished = unfinishedHistory(shop)
  const outage = shop.stripe.fault({
    match: { path: new RegExp(shop.sales.fetching.id) },
    respond: { status: 500 },
  })
  const died = await step('interrupt', unfinished).catch((error) => error)
  expect(died.signal, died.message).toBe('SIGKILL')
  outage.remove()
  // Once for all copies, so that they agree.
  await outliveHeartbeats(pool)
  await pool.end()
  const close = async () => {
    await served.close()
    await database.drop()
  }
  return { ...release, ...shop, database, withheld: unfinished.withheld, envOf, close }
}
