/** A shop with billing that changes its provider or account. Ada subscribes at the source `old`, and moves to `next`. */
import { stripe } from 'hookledger'
import * as providers from 'hookledger/providers'
import { expect, onTestFinished } from 'vitest'
import { simulatedSecret, simulateSeller } from '../../../src/testing/kit/simulate-seller.ts'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { timeline } from '../../../src/testing/simulators/stripe/clocks/timeline.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { day, hour, minute, Shop, signingSecret } from './shop.ts'

export const everyProvider = ['stripe', 'paddle', 'polar', 'lemonSqueezy']
export const subject = 'ada'
const successUrl = 'https://shop.example/thanks'

/** Each id is a product's price for an interval, and costs 1000 on every provider but Polar. */
const prices = { 'pro month': '1002', 'max month': '1003', 'pro year': '1004' }

async function openStripe(name) {
  const [account, apiKey] = [`acct_${name}`, `sk_test_${name}`]
  const double = createStripeDouble({ signingSecret, apiKey, account, clock: () => Date.now() })
  for (const [key, lookupKey] of Object.entries(prices))
    double.createPrice({ lookupKey, unitAmount: 1000, interval: key.split(' ')[1] })
  const events = []
  double.onEvent((event) => events.push(JSON.stringify(event)))
  const served = await serveStripeDouble(double)
  onTestFinished(served.close)
  const paymentOf = (sale) => ({
    paymentIntent: double.all('invoice_payment').find(({ invoice }) => invoice === sale).payment
      .payment_intent,
  })
  return {
    api: double,
    source: (options) =>
      stripe({ signingSecrets: [signingSecret], apiKey, apiBase: served.url, account, ...options }),
    take: () =>
      events.splice(0).map((body) => ({ body, headers: signStripe(body, signingSecret) })),
    runDue() {
      for (let due; (due = timeline(double)[0]) && due.at * 1000 <= Date.now();) due.run()
    },
    nextDue: () => (timeline(double)[0]?.at ?? Infinity) * 1000,
    pay(id) {
      const { subscription, invoice: sale } = double.completeSession(id)
      return { subscription, sale }
    },
    importSubscription({ price: key, end, metadata, asTrial }) {
      const customer = double.createCustomer().id
      const price = double.all('price').find(({ lookup_key }) => lookup_key === key).id
      const start = asTrial
        ? { trialDays: (Date.parse(end) - Date.now()) / day }
        : { anchor: Math.floor(Date.parse(end) / 1000), proration: 'none' }
      const { id } = double.createSubscription({ customer, price, metadata, ...start })
      return { subscription: id, customer }
    },
    cancel: (id) => double.cancelAtPeriodEnd(id),
    end: (id) => double.cancelSubscription(id),
    refund: (sale, amount) => double.refund({ ...paymentOf(sale), amount }),
    dispute: (sale) => double.openDispute(paymentOf(sale)),
    charges: () => double.all('invoice').filter(({ total }) => total > 0).length,
  }
}

async function openSeller(provider, name) {
  const seller = await simulateSeller(providers[provider]({ signingSecrets: [] }))
  onTestFinished(() => seller.close())
  seller.addPrice(prices['pro year'], 'year')
  const paid = {
    paddle: () => seller.filter('transactions', { status: 'completed' }),
    polar: () => seller.all('orders').filter(({ total_amount }) => total_amount > 0),
    lemonSqueezy: () => seller.all('subscription-invoices'),
  }
  const dues = () => seller.all('subscriptions').map((each) => seller.nextWork(each)?.at)
  return {
    api: seller,
    source: ({ account, apiKey = `key_${name}` }) =>
      providers[provider]({ signingSecrets: [], account }).standIn({
        secret: simulatedSecret,
        apiKey,
        apiBase: seller.apiBase,
      }),
    take: () => seller.takeDeliveries(),
    runDue: () => seller.advance(0),
    nextDue: () => Math.min(...dues().map((at) => Date.parse(at) + 5000 || Infinity)),
    pay: (id) => seller.pay(id, false),
    importSubscription: (terms) => seller.importSubscription(terms),
    cancel: (id) => seller.cancel(id),
    end: (id) => seller.end(id),
    refund: (sale, amount) => seller.refund(sale, amount),
    charges: () => paid[provider]().length,
  }
}

/**
 * Beside the fields of `Shop`, `app` has the providers `from` and `to`, and `sources`, which maps each configured
 * source's name to `old` or `next`. `source` has options of the sources, and `closed` names the side whose key is refused.
 */
export class MovingShop extends Shop {
  buyers = new Set([subject])
  /** The sides whose webhooks no longer arrive. */
  silent = new Set()

  async deploy(changes = {}) {
    const open = (provider, name) =>
      provider === 'stripe' ? openStripe(name) : openSeller(provider, name)
    this.old ??= await open(this.app.from, 'old')
    this.next ??= await open(this.app.to ?? 'stripe', 'next')
    const app = { sources: { old: 'old' }, ...this.app, ...changes }
    const names = Object.keys(app.sources).reverse()
    const ids = (...keys) =>
      Object.fromEntries(names.map((name) => [name, keys.map((key) => prices[key])]))
    const credits = { tokens: { amount: 1000, every: 'month', trial: 100 } }
    const products = {
      pro: {
        ids: ids('pro month', 'pro year'),
        group: 'plan',
        entitlements: { seats: 1 },
        credits,
      },
      max: { ids: ids('max month'), group: 'plan', entitlements: { seats: 5 } },
    }
    const sources = Object.entries(app.sources).map(([name, side]) => [
      name,
      this[side].source({
        ...app.source,
        ...(app.closed === side && { apiKey: 'sk_test_closed' }),
      }),
    ])
    const billing = { products, operatorActions: ['cancel', 'refund'], ...app.billing }
    await super.deploy({ ...app, options: { sources: Object.fromEntries(sources), billing } })
  }

  /** Ada pays at the old source, and the shop adds the new one `days` later. */
  async start({ interval = 'month', quantity, days = 10, adds = true } = {}) {
    const start = new Date().toISOString()
    this.first = await this.checkout({ source: 'old', price: prices[`pro ${interval}`], quantity })
    const { plan } = await this.billing.account(subject)
    Object.assign(this.first, { order: plan.order, price: plan.price, start, end: plan.periodEnd })
    await this.pass(days * day)
    if (adds) await this.deploy({ sources: { old: 'old', next: 'next' } })
  }

  /** Opens a checkout and pays it. */
  async checkout({ source = Object.keys(this.app.sources).at(-1), ...request } = {}) {
    const params = { customer_email: 'ada@example.com' }
    const asked = { subject, product: 'pro', source, successUrl, params, ...request }
    const sold = this[this.app.sources[source]].pay((await this.billing.checkout(asked)).id)
    await this.deliver()
    return sold
  }

  /** The new provider takes the subscription over with its period, and the owner links its customer. */
  async import(terms = {}) {
    const { price, start, end } = this.first
    const metadata = this.billing.tag(subject)
    const moved = this.next.importSubscription({ price, start, end, metadata, ...terms })
    await this.deliver()
    await this.cli(`subject link ${moved.customer} ${subject} --source next --reason moved`)
    return moved
  }

  /** The refunds and disputes until then count as recorded by release 0.12.0, and so end no access. */
  upgradeAt = (ms = Date.now() + 1000 * day) =>
    this.rows(`update ${this.schema}.migrations set applied_at = $1 where migration_id > 102`, [
      new Date(ms),
    ])

  cancelOld() {
    this.old.cancel(this.first.subscription)
    return this.deliver()
  }

  /** The deploy becomes the newest only after some minutes if its catalogue has run before. */
  async retire(changes = {}) {
    await this.deploy({ sources: { next: 'next' }, ...changes })
    await this.pass(20 * minute)
  }

  async deliver() {
    for (let isNews = true; isNews;) {
      isNews = false
      for (const side of ['old', 'next']) {
        const source = Object.keys(this.app.sources).find((name) => this.app.sources[name] === side)
        for (const { headers, body } of this[side].take()) {
          if (source === undefined || this.silent.has(side)) continue
          const request = { source, headers, rawBody: Buffer.from(body) }
          expect((await this.hookledger.ingest(request)).status).toBe(200)
          isNews = true
        }
      }
      await this.work()
    }
  }

  /** It stops for each renewal, so that its webhooks arrive on time. */
  async pass(ms) {
    const until = Date.now() + ms
    await this.deliver()
    do {
      const due = Math.min(until, this.old.nextDue(), this.next.nextDue())
      await this.skip(Math.max(1000, due - Date.now()))
      for (const side of [this.old, this.next]) side.runDue()
      await this.deliver()
    } while (Date.now() < until)
    await this.cron()
  }

  passEnd = (days = 1) => this.pass(Date.parse(this.first.end) + days * day - Date.now())

  /** A shop with one buyer is silent for weeks, and a jump of the clock passes the reach of some lists. */
  async findings(kind) {
    const all = await super.findings(kind)
    return all.filter((each) => !['source_silent', 'beyond_reach'].includes(each.kind))
  }

  async causes() {
    const all = await super.causes()
    return all.filter(({ name, code }) => !/source_silent|beyond_reach/.test(`${name} ${code}`))
  }

  /** The kinds of the problems that are open after the next checks. */
  async problems() {
    await this.pass(hour)
    return (await this.findings()).map(({ kind }) => kind).sort()
  }

  seats = async () => (await this.billing.access(subject)).entitlements.seats ?? 0
}
