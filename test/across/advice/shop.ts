/** An app on the simulated Stripe with a cron route, and its owner. One clock serves the app, Stripe and PostgreSQL. */
import { join } from 'node:path'
import { createHookledger, custom, handle, stripe } from 'hookledger'
import { expect } from 'vitest'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { timeline } from '../../../src/testing/simulators/stripe/clocks/timeline.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { run } from '../../cli/memory-world.ts'
import { passTime } from '../lives/owner/pass-time.ts'
import { startApi } from '../../support/console-api.ts'
import { use } from './cli.config.ts'

export const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]
export const signingSecret = 'whsec_of_the_advice_table_0123456789'
const log = { debug() {}, info() {}, warn() {}, error() {} }

export const tables = `create schema shop;
  create table shop.served (buyer text);
  create table shop.carts (id text primary key, total integer default 4900, currency text default 'usd', state text default 'open')`

export const products = {
  book: { ids: { stripe: 'price_book' }, entitlements: ['book'] },
  pack: { ids: { stripe: 'price_pack' }, credits: { tokens: 500 } },
  solo: { ids: { stripe: 'price_solo' }, entitlements: ['pro'], credits: { tokens: 1000 } },
  team: { ids: { stripe: 'price_team' }, entitlements: { seats: 1 }, credits: { tokens: 4000 } },
}

/**
 * `app` describes a deploy:
 * - `kind` is `sales` (orders.creates), `rows` (orders.rows), `billing` or `handlers`.
 * - `orders`, `billing`, `source` and `options` replace parts of its configuration. `adapter` changes Stripe's billing adapter.
 * - `stripe` has options of the simulated Stripe.
 * - `serve` runs before a buyer is served, and `mail` instead of the mail service.
 */
export class Shop {
  notifications = []
  /** What Stripe has not delivered, and what it has. */
  queued = []
  delivered = []
  /** The buyers that the mail service has written to. */
  emails = []
  /** Whose access `money` reports. */
  buyers = new Set<string>()

  constructor(world, app) {
    Object.assign(this, { world, app })
    this.stripe = createStripeDouble({ signingSecret, clock: () => Date.now(), ...app.stripe })
    const prices = [
      ['book', 4900],
      ['pack', 1000],
      ['gold', 9900],
      ['solo', 2000, 'month'],
      ['team', 8000, 'month'],
    ]
    for (const [name, unitAmount, interval] of prices)
      this.stripe.createPrice({ id: `price_${name}`, unitAmount, ...(interval && { interval }) })
    this.stripe.onEvent((event) => this.queued.push(event))
  }

  rows = async (text, values?) => (await this.world.pool.query(text, values)).rows

  /** Writes as a person with a SQL client can. */
  edit = (sql) => this.rows(`begin; set local session_replication_role = replica; ${sql}; commit`)

  get schema() {
    return partsOf(this.hookledger).config.schemaName
  }

  get billing() {
    return this.hookledger.billing
  }

  /** What the app's code does for a paid buyer. */
  serve = async ({ db, outbox }, buyer) => {
    await this.app.serve?.(buyer)
    await db.query('insert into shop.served values ($1)', [buyer])
    await db.query(`update shop.carts set state = 'paid' where id = $1`, [buyer])
    if (this.app.mail) await outbox.add({ to: 'email', key: buyer, body: { buyer } })
  }

  #feature() {
    const { kind, orders, billing } = this.app
    const fulfill = (context) =>
      this.serve(context, context.sale?.metadata.buyer ?? context.order.id)
    const changed = ({ db, order }) =>
      order.state === 'refunded' &&
      db.query(`update shop.carts set state = 'closed' where id = $1`, [order.id])
    const sold = (context) => this.serve(context, context.event.data.object.metadata.buyer)
    return {
      sales: {
        orders: { app: 'shop', creates: () => true, createsFrom: new Date(0), fulfill, ...orders },
      },
      rows: {
        orders: { app: 'shop', rows: 'select * from shop.carts', fulfill, changed, ...orders },
      },
      billing: { billing: { products, ...billing } },
      handlers: { handlers: [handle('stripe', 'checkout.session.completed', sold)] },
    }[kind]
  }

  source(options = {}, make = stripe) {
    const access = {
      signingSecrets: [signingSecret],
      apiKey: 'sk_test_advice',
      apiBase: this.apiBase,
    }
    const source = make({ ...access, ...this.app.source, ...options })
    const { adapter } = this.app
    return adapter
      ? { ...source, billing: { ...source.billing, ...adapter(source.billing) } }
      : source
  }

  /** @param release - An earlier one. */
  instance(release = { createHookledger, stripe }) {
    const { mail, options } = this.app
    const call = async ({ body }) =>
      (await mail()) ?? (this.emails.push(body.buyer), { id: 'sent' })
    return release.createHookledger({
      log,
      database: this.world.pool,
      environment: 'test',
      acceptDurability: 'a test',
      sources: { stripe: this.source({}, release.stripe) },
      gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000 },
      reconcile: { callsPerSecond: 10_000, sliceMs: 1000 * hour },
      limits: { partitionsAheadDays: 1, maxAttempts: 1 },
      notifications: { call: (each) => void this.notifications.push(each) },
      ...(mail && { destinations: { email: custom({ contract: { idempotency: 'key' }, call }) } }),
      ...this.#feature(),
      ...(typeof options === 'function' ? options(this) : options),
    })
  }

  async deploy(changes = {}) {
    await this.hookledger?.stop()
    this.app = { ...this.app, ...changes }
    this.hookledger = this.instance()
    await this.work()
    await this.skip(2 * minute)
  }

  /** Returns the paid session. The buyer's name is also the subject, and the id of a row. */
  async buy(buyer, price = 'book', session = {}, completion = {}) {
    const { kind } = this.app
    this.buyers.add(buyer)
    if (kind === 'rows')
      await this.rows('insert into shop.carts (id) values ($1) on conflict do nothing', [buyer])
    const { id } = this.stripe.createSession({
      lines: [{ price: `price_${price}` }],
      metadata: kind === 'billing' ? { hookledger: `app:${buyer}` } : { buyer },
      ...(kind === 'rows' && { paymentIntentMetadata: { hookledger_order: `shop:${buyer}` } }),
      ...session,
    })
    const paid = this.stripe.completeSession(id, completion)
    return { ...paid, id, paymentIntent: paid.payment_intent }
  }

  subscribe(buyer, price = 'solo', input = {}) {
    this.buyers.add(buyer)
    const customer = this.stripe.createCustomer({ email: `${buyer}@example.com` }).id
    const metadata = { hookledger: `app:${buyer}` }
    return this.stripe.createSubscription({ customer, price: `price_${price}`, metadata, ...input })
  }

  /** The payment of a subscription's latest invoice. */
  paymentOf({ id }) {
    const { latest_invoice: latest } = this.stripe.find('subscription', id)
    const paid = this.stripe.all('invoice_payment').find(({ invoice }) => invoice === latest)
    return { paymentIntent: paid.payment.payment_intent }
  }

  markRow = (id) =>
    this.rows(`update shop.carts set state = 'paid' where id = $1 and state = 'open'`, [id])

  serveByHand = (buyer) =>
    this.rows('insert into shop.served values ($1)', [buyer]).then(() => this.markRow(buyer))

  work = () => this.hookledger.runOnce({ budgetMs: 120_000, checks: false })

  /** Stores webhooks, and processes nothing. */
  async receive(events = this.queued.splice(0), source = 'stripe') {
    for (const event of events) {
      const rawBody = Buffer.from(JSON.stringify(event))
      const headers = signStripe(rawBody, signingSecret)
      expect((await this.hookledger.ingest({ source, headers, rawBody })).status).toBe(200)
      this.delivered.push([event, source])
    }
  }

  async deliver(events?, source?) {
    await this.receive(events, source)
    await this.work()
  }

  /** Only the clocks move, and Stripe does what falls due. */
  async skip(ms) {
    // A second after a webhook, the receiver may send a notification. A jump would end that one's lease.
    await partsOf(this.hookledger).watch.close()
    await passTime(this.world.setTime, ms)
    for (let due; (due = timeline(this.stripe)[0]) && due.at * 1000 <= Date.now();) due.run()
  }

  /** Stripe delivers, time passes, and the cron route is called. */
  async pass(ms) {
    if (this.queued.length > 0) await this.deliver()
    await this.skip(ms)
    // A healthy account is never silent for long.
    if (ms > 5 * hour) this.stripe.createCustomer({})
    if (this.queued.length > 0) await this.deliver()
    await this.cron()
  }

  cron = () => this.hookledger.runOnce({ budgetMs: 120_000 })

  /** Runs a command line, which must not fail. The codes 1 and 3 also mean that something is left to do. */
  async cli(line, { mayFail = false, ...options } = {}) {
    const instance = this.instance()
    use(instance)
    const config = join(import.meta.dirname, 'cli.config.ts')
    const ran = await run([...line.split(' '), '--config', config], options)
    await instance.stop()
    if (!mayFail) expect(ran.code === 2 || ran.stderr.includes('HKL_'), ran.stderr).toBe(false)
    return ran
  }

  api = () => startApi(this.hookledger)

  async causes() {
    const parts = partsOf(this.hookledger)
    return (await diagnoseCauses(parts.database(), parts.config)).report.causes
  }

  findings(kind = null) {
    return this.rows(
      `select finding_id as id, kind, order_id, evidence from ${this.schema}.findings
        where state in ('open', 'repairing') and kind = coalesce($1, kind) order by first_seen_at, event_key`,
      [kind],
    )
  }

  /** What each buyer has got, and what Stripe has paid back. Anything that is zero is left out. */
  async money() {
    const money = {}
    const add = (name, what, amount) => {
      if (amount !== 0) (money[name] ??= {})[what] = (money[name]?.[what] ?? 0) + amount
    }
    for (const { buyer } of await this.rows('select * from shop.served')) add(buyer, 'served', 1)
    for (const buyer of this.emails) add(buyer, 'emails', 1)
    for (const buyer of this.buyers)
      for (const { entitlement, quantity } of await this.hookledger.entitlements(buyer))
        add(buyer, entitlement, quantity)
    for (const each of await this.rows(`select * from ${this.schema}.credit_balances`))
      add(each.subject, each.credit, Number(each.balance))
    for (const { status, amount } of this.stripe.all('refund'))
      if (status === 'succeeded') add('stripe', 'refunded', amount)
    return money
  }
}
