// @module-tag infrastructure
/** The events of `orders` go before a backlog of plain handlers, on a direct connection and behind PgBouncer. */
import { handle, stripe } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { announcedType } from '../../../src/orders/rules/sales/events.ts'
import { pay, signed } from '../../library/inline/sender.ts'
import { orders, withoutCreates } from '../../orders/sales/shop.ts'
import { useSalesShop } from '../../orders/sales/scene.ts'
import { until } from '../../support/until.ts'
import { pooled } from './support/pooled-url.ts'

const openShop = useSalesShop()
const billing = { products: { pro: { ids: { stripe: 'monthly' }, entitlements: ['pro'] } } }

describe.each(['directly', 'behind PgBouncer'])('%s', (place) => {
  /** `ran` lists each handled event by its number, and each fulfilled order by its id. */
  async function open({
    isSale = false,
    handler = {},
    during = (_n): unknown => {},
    more = () => ({}),
  } = {}) {
    const shop = await openShop()
    const pooler = place === 'directly' ? null : await pooled(shop.url, 10)
    if (pooler) onTestFinished(pooler.kill)
    const database = shop.database.pool({ connectionString: pooler?.url ?? shop.url })
    onTestFinished(() => database.end())
    const ran = []
    const run = async ({ event }) => void (ran.push(event.n), await during(event.n))
    const fulfill = (input) => (ran.push(input.order.id), orders.fulfill(input))
    const { handlers = [], orders: own, ...options } = more(ran)
    await shop.deploy(
      { ...(!isSale && withoutCreates), fulfill, ...own },
      {
        database,
        environment: 'test',
        reconcile: false,
        sources: { stripe: stripe(shop.access), pay },
        handlers: [handle('pay', 'paid', run, handler), ...handlers],
        ...options,
      },
    )
    let count = 0
    const burst = async (events) => {
      for (const end = count + events; count < end;) {
        const some = Array.from({ length: Math.min(50, end - count) }, () => signed({ n: count++ }))
        await Promise.all(some.map((each) => shop.hookledger.ingest(each)))
      }
    }
    const sell = async (id) => {
      if (isSale) return (shop.buy(), shop.store())
      await shop.rows('insert into shop.carts (id) values ($1)', [id])
      const metadata = shop.hookledger.orders.tag(id)
      const intent = shop.stripe.createPaymentIntent({ amount: 4900, currency: 'usd', metadata })
      shop.stripe.payPaymentIntent(intent.id)
      await shop.store()
    }
    const firstOrder = () => ran.findIndex((each) => typeof each === 'string')
    const hosts = {
      worker: async (isDone) => {
        await shop.hookledger.start()
        await until(isDone)
        await shop.hookledger.stop()
      },
      'cron host': (isDone) => until(() => shop.work().then(isDone)),
    }
    return { shop, ran, burst, sell, firstOrder, hosts }
  }

  describe.each(['worker', 'cron host'])('on a %s', (host) => {
    it.each([
      ['alone', {}],
      ['beside billing', { billing }],
    ])('serves a payment that is stored behind a backlog, with orders %s', async (_, options) => {
      const { ran, burst, sell, firstOrder, hosts } = await open({ more: () => options })
      await burst(350)
      await sell('a')
      await burst(50)
      await hosts[host](() => ran.length === 401)
      expect(firstOrder()).toBeLessThan(100)
    })

    it('serves a payment that arrives during a backlog with one key, and keeps its order', async () => {
      const handler = { oneAtATime: () => 'key' }
      const during = (n) => n === 100 && scene.sell('a')
      const scene = await open({ handler, during })
      await scene.burst(600)
      await scene.hosts[host](() => scene.ran.length === 601)
      const handled = scene.ran.filter((each) => each !== 'a')
      expect(scene.firstOrder()).toBeLessThan(200)
      // The events of one burst of fifty are stored in any order.
      const bursts = handled.map((n) => Math.floor(n / 50))
      expect(bursts).toEqual(bursts.toSorted((a, b) => a - b))
    })
  })

  it('takes every step of a Checkout sale first, including its fetch', async () => {
    const { ran, burst, sell, firstOrder, hosts } = await open({ isSale: true })
    await burst(600)
    await sell()
    await hosts['cron host'](() => ran.length === 601)
    expect(firstOrder()).toBeLessThanOrEqual(200)
  })

  it('fetches at once for a payment at the head of a backlog', async () => {
    const fetching = { gather: async () => 1 }
    const handlers = [handle('stripe', 'payment_intent.succeeded', async () => {}, fetching)]
    const { ran, burst, sell, firstOrder, hosts } = await open({ more: () => ({ handlers }) })
    await sell('a')
    await burst(400)
    await hosts['cron host'](() => ran.length === 401)
    expect(firstOrder()).toBeLessThanOrEqual(200)
  })

  it("beside billing, makes a sale's steps urgent, and none of a renewal's", async () => {
    const { shop, sell } = await open({ isSale: true, more: () => ({ billing }) })
    const urgentTypes = async (after) => {
      await shop.work()
      const sql = `select distinct event_type from hookledger.inbox_events where priority = 1 and event_key > ${after}`
      return (await shop.rows(sql)).map((each) => each.event_type)
    }
    const price = shop.stripe.createPrice({
      lookupKey: 'monthly',
      unitAmount: 900,
      interval: 'month',
    }).id
    const customer = shop.stripe.createCustomer().id
    const { id } = shop.stripe.createSubscription({
      customer,
      price,
      metadata: shop.hookledger.billing.tag('ada'),
    })
    await shop.store()
    await shop.work()
    const [{ last }] = await shop.rows('select max(event_key) as last from hookledger.inbox_events')

    shop.stripe.renewSubscription(id)
    await shop.store()
    expect(await urgentTypes(last)).toEqual([])
    await sell()
    expect(await urgentTypes(last)).toContain(announcedType)
  })

  it('gives handlers their turns during a burst of payments', async () => {
    const { ran, burst, sell, hosts } = await open({ more: () => ({ limits: { workBatch: 1 } }) })
    await burst(100)
    for (let n = 0; n < 40; n++) await sell(`o${n}`)
    await hosts['cron host'](() => ran.length === 140)
    const between = ran.slice(ran.indexOf('o0'), ran.indexOf('o39'))
    const handled = between.filter((each) => typeof each === 'number').length
    expect([handled >= 3, handled < 20]).toEqual([true, true])
  })

  it('passes over a payment whose row is locked', async () => {
    const { shop, ran, burst, sell, firstOrder, hosts } = await open()
    await burst(400)
    for (const id of ['locked', 'a']) await sell(id)
    const other = await shop.pool.connect()
    onTestFinished(() => other.release(true))
    await other.query(`begin; select from shop.carts where id = 'locked' for update`)
    await hosts.worker(() => ran.length === 401)
    expect([ran[firstOrder()], firstOrder() < 200]).toEqual(['a', true])
  })

  /** A payment's handler adds -2 to `ran`, and that of another type with the same key adds -1. */
  const withOneKey = (options) => (ran) => {
    const keyed = { oneAtATime: () => 'key' }
    const handlers = [
      handle('pay', 'keyed', async () => void ran.push(-1), keyed),
      handle('stripe', 'payment_intent.succeeded', async () => void ran.push(-2), keyed),
    ]
    return { handlers, ...options }
  }

  it('lets no payment overtake an earlier event of its own oneAtATime key', async () => {
    const more = withOneKey({ limits: { workBatch: 1 } })
    const { shop, ran, burst, sell, firstOrder, hosts } = await open({ more })
    await burst(300)
    await shop.hookledger.ingest(signed({ type: 'keyed' }))
    await sell('a')
    await hosts['cron host'](() => ran.length === 303)
    expect([ran.filter((n) => n < 0), firstOrder() < 100]).toEqual([[-1, -2], true])
  })

  it('lets no later event of its key overtake a payment whose row is being read', async () => {
    const rows = 'select carts.* from shop.carts, pg_sleep(1)'
    const { shop, ran, sell, hosts } = await open({ more: withOneKey({ orders: { rows } }) })
    await sell('a')
    const working = hosts.worker(() => ran.length === 3)
    const sleeping = `select from pg_stat_activity where wait_event = 'PgSleep' and datname = current_database()`
    await until(async () => (await shop.rows(sleeping)).length > 0)
    await shop.hookledger.ingest(signed({ type: 'keyed' }))
    await working
    expect(ran).toEqual(['a', -2, -1])
  })

  it.each([
    ['alone', {}, null],
    ['beside billing', { billing }, 2],
  ])(
    'lets no payment overtake an event of its key that 0.11.0 has stored, with orders %s',
    async (_, options, priority) => {
      const more = withOneKey({ limits: { workBatch: 1 }, ...options })
      const { shop, ran, burst, sell, firstOrder, hosts } = await open({ more })
      await burst(300)
      await shop.hookledger.ingest(signed({ type: 'keyed' }))
      await shop.rows('update hookledger.inbox_ready set priority = $1', [priority])
      await sell('a')
      await hosts['cron host'](() => ran.length === 303)
      expect([ran.filter((n) => n < 0), firstOrder() < 100]).toEqual([[-1, -2], true])
    },
  )
})
