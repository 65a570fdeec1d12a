// @module-tag slow
// @module-tag isolated
/** Every job that has a time budget gets one that is too small. Time passes only when a chosen statement or request is sent. */
import { Socket } from 'node:net'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { deadlines as defaults } from '../../../src/base/core/deadlines.ts'
import { advance } from '../../billing/credits/store.ts'
import { useLossShop } from '../../billing/loss-shop.ts'
import { useStore } from '../../billing/store.ts'
import { day, hour, useUsageShop } from '../../billing/usage/shop.ts'
import { paid, useOwnShop } from '../../orders/own-scene.ts'
import { Provider } from '../../orders/own-shop.ts'
import { carts } from '../../orders/requests/scene.ts'
import { probe } from '../../support/probe.ts'
import { createReconcileProbe } from '../../support/reconcile-probe.ts'
import { listed } from '../../support/scripted-records.ts'
import { useTakingsShop } from '../../monitoring/payments/scene.ts'

const [openSales, openStore] = [useTakingsShop(), useStore()]
const [openUsage, openOwn] = [useUsageShop(), useOwnShop()]
const openLosses = useLossShop()
const budgetMs = 600_000
const nothing = /(?!)/
const hourMs = 3_600_000
const times = (length, make) => Array.from({ length }, (_, index) => make(index))
afterEach(() => vi.restoreAllMocks())

// The clock never goes back, because rate limits outlive a test.
let skippedMs = 0
const now = performance.now.bind(performance)
performance.now = () => now() + skippedMs

/** Each message that matches `slow` takes this share of the budget. Returns the messages. */
function slowDown(slow, share) {
  const [{ timeout }, { write }] = [AbortSignal, Socket.prototype]
  const [deadlines, sent] = [new Map(), []]
  vi.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => {
    // The deadline of one request is no budget.
    if (ms <= 60_000 || Object.values(defaults).includes(ms)) return timeout(ms)
    const controller = new AbortController()
    deadlines.set(controller, performance.now() + ms)
    return controller.signal
  })
  vi.spyOn(Socket.prototype, 'write').mockImplementation(function (chunk, ...rest) {
    sent.push(String(chunk))
    if (slow.test(String(chunk))) skippedMs += share * budgetMs
    for (const [controller, at] of deadlines)
      if (at <= performance.now()) process.nextTick(() => controller.abort())
    return write.call(this, chunk, ...rest)
  })
  return sent
}

async function openProbe(options) {
  const bench = await createReconcileProbe(options)
  onTestFinished(() => bench.close())
  return bench
}

async function withSales(count, ...options) {
  const shop = await openSales(...options)
  times(count, () => shop.buy())
  return shop
}

/** Refunds a part of the payment, and loses a dispute about all of it. */
function returnTwice(stripe, paymentIntent) {
  const { amount } = stripe.find('payment_intent', paymentIntent)
  stripe.refund({ paymentIntent, amount: 101 })
  stripe.closeDispute(stripe.openDispute({ paymentIntent, amount }).id, 'lost')
}

const smallPages = { reconcile: { callsPerSecond: 10_000, lagMs: 0, pageSize: 2 } }
const manyEvents = `insert into inbox_events (source_id, event_id, event_type, body_sha256, body_bytes)
  select (select min(source_id) from sources), 'evt_' || n, 'other', '', 0 from generate_series(1, 1100) n`

/** Each returns its shop, what is slow, and the query that counts up to `all`. */
const jobs = {
  async 'deciding events'() {
    // Each `fulfill` takes a whole budget, which must not count as too slow.
    const limits = { workBatch: 1, partitionsAheadDays: 3, watchdogMs: 3 * budgetMs }
    const shop = await withSales(3, {}, { limits })
    await shop.store()
    return { shop, slow: /insert into shop.delivered/, done: 'shop.delivered', all: 3 }
  },
  async 'fetching sales'() {
    const shop = await withSales(3)
    await shop.store()
    return {
      shop,
      slow: /^GET \/v1\/(payment_intents\/|checkout\/sessions(\/|\?payment))/,
      done: 'shop.delivered',
      all: 3,
    }
  },
  async 'the outbox'() {
    const afterCommit = { paid: () => void (skippedMs += budgetMs) }
    const store = await openStore({ billing: { afterCommit } })
    times(3, () => store.buy('lifetime'))
    await store.receive(store.take())
    const shop = { hookledger: store.hookledger, rows: store.bench.rows }
    return { shop, done: `outbox_operations where state = 'sent'`, all: 3 }
  },
  async 'the lists of a deep run'() {
    const shop = await withSales(3, {}, smallPages)
    return { shop, slow: /^GET \/v1\/events\?/, share: 0.2, done: 'shop.delivered', all: 3 }
  },
  async 'the lists after a restore'() {
    const shop = await openSales()
    await shop.rows(`insert into findings (finding_id, kind, class, severity, owner, evidence, due_at)
      values (gen_random_uuid(), 'database_went_back', 'contradiction', 'high', 'test', jsonb_build_object('noticed_at', now()), now())`)
    // The run after the complete one notes the recovery.
    const after = () =>
      shop.parts
        .reconciler({})
        .then((each) => each.run({ how: 'manual', actor: 'test', kinds: ['event'] }))
    return {
      shop,
      slow: /^GET \/v1\//,
      share: 0.13,
      after,
      done: `findings where evidence ? 'provider_events'`,
      all: 1,
    }
  },
  async 'sales before the first migration'() {
    const shop = await openSales()
    shop.agoMs = 3 * hourMs
    shop.buy()
    shop.agoMs = 2 * hourMs
    times(350, () => shop.stripe.createCustomer({}))
    return {
      shop,
      slow: /^GET \/v1\/events\?/,
      share: 0.18,
      done: `orders where state = 'held'`,
      all: 1,
    }
  },
  async 'the checks of orders'() {
    const shop = await openProbe({ installedAgoMs: hourMs })
    await shop.deliver(probe('pay', { order: 'z' }))
    await shop.work()
    // The changed order is last by time, and beyond the rotation.
    await shop.rows(`update orders set state = 'refunded';
      insert into orders (order_id, workflow, state) select n, 'gone', 'paid' from generate_series(1, 3000) n;
      insert into ledger_decisions (order_id, workflow, kind, reason, actor, final, decided_at)
        select n, 'gone', 'opened', 'test', 'test', false, now() - interval '50 minutes' + n * interval '1 second' from generate_series(1, 2100) n`)
    return { shop, slow: /fetch 1000/, done: `findings where kind = 'tampered'`, all: 1 }
  },
  async 'the checks of rows'() {
    const shop = await openSales({ rows: 'select * from shop.carts' })
    await shop.rows(`insert into shop.carts (id, state) select n, case n when 999 then 'paid' else 'open' end from generate_series(1, 999) n;
      insert into ledger_decisions (order_id, workflow, kind, reason, actor, final, decided_at)
        select n, 'app-orders', 'opened', 'test', 'test', false, now() - interval '50 minutes' + n * interval '1 second' from generate_series(1, 999) n`)
    return {
      shop,
      slow: /app-orders[^]{4}\d{13}/,
      done: `findings where kind = 'row_differs'`,
      all: 1,
    }
  },
  async 'payments that can still change'() {
    const provider = new Provider()
    const shop = await openOwn({
      provider,
      sources: { pay: provider.source(['list']) },
      before: carts(3),
      reconcile: { lagMs: 0 },
    })
    for (const id of [1, 2, 3]) {
      await shop.play({ ...paid(4900, `p${id}`, id), status: 'open', amount: undefined })
      provider.change(paid(4900, `p${id}`, id))
    }
    return {
      shop,
      slow: /unsettled_orders set fetched_at = now/,
      share: 0.8,
      done: `orders where state = 'paid'`,
      all: 3,
    }
  },
  async 'the doubted returns of billing'() {
    const store = await openStore()
    times(4, () => returnTwice(store.stripe, store.buy('pack').paymentIntent))
    await store.deliver()
    const shop = { hookledger: store.hookledger, rows: store.bench.rows }
    return {
      shop,
      slow: /^GET \/v1\/disputes\//,
      share: 0.4,
      done: `findings where kind = 'refund_excess'`,
      all: 4,
    }
  },
  async 'the doubted returns of orders'() {
    const shop = await withSales(3)
    await shop.deliver()
    for (const { id } of shop.stripe.all('payment_intent')) returnTwice(shop.stripe, id)
    await shop.deliver()
    return {
      shop,
      slow: /app-doubts[^]{4}[\da-f]{8}-/,
      done: `inbox_events where event_id like 'review:%'`,
      all: 3,
    }
  },
  async 'lost prorations'() {
    const { store, buyer } = await openLosses()
    for (const name of ['ada', 'bob', 'eve']) {
      const each = await buyer(name, { seats: 1 })
      await each.change({ quantity: 2, prorate: 'next_invoice' })
      store.stripe.cancelSubscription(each.current().id)
    }
    await store.deliver()
    const shop = { hookledger: store.hookledger, rows: store.bench.rows }
    return {
      shop,
      slow: /^GET \/v1\/subscriptions\//,
      share: 0.4,
      done: `findings where evidence ? 'lost_proration'`,
      all: 3,
    }
  },
  async 'the comparison of usage'() {
    const usage = await openUsage()
    const subscription = await usage.subscribe()
    for (const units of [50, 60]) {
      await usage.report(units)
      await usage.closePeriod(subscription)
    }
    await usage.skip(day + hour)
    const shop = { hookledger: usage.store.hookledger, rows: usage.store.bench.rows }
    return {
      shop,
      slow: /(update|insert into) \S*usage_checks/,
      share: 0.6,
      done: 'usage_checks where is_matched and invoiced > 0',
      all: 2,
    }
  },
  async 'the lists of takings'() {
    const shop = await withSales(3)
    await shop.deliver()
    return {
      shop,
      slow: /insert into \S*takings_lines/,
      done: `takings_lines where outcome = 'served'`,
      all: 6,
    }
  },
  async 'the daily review of takings'() {
    const shop = await withSales(1)
    await shop.deliver()
    await shop.takings()
    await shop.rows(`delete from reconciliation_runs;
      insert into takings_lines (source_id, id, kind, payments, amount, currency, status, refunded, occurred_at, seen_at, outcome, wants_fetch)
      select source_id, 'ch_' || n, kind, array['pi_' || n], amount, currency, 'refunded', amount, now() - n * interval '1 second', seen_at, 'served', false
      from takings_lines, generate_series(1, 1100) n where kind = 'payment'`)
    const slow = /rows with ties/
    return { shop, slow, done: `takings_lines where outcome = 'served'`, all: 2 }
  },
  async 'the customer index'() {
    const shop = await openSales()
    await shop.rows(manyEvents)
    return { shop, slow: /index_customers/, share: 0.1, done: 'customer_index', all: 1100 }
  },
  async 'keeping buyers'() {
    const shop = await openSales({ keepBuyers: true })
    await shop.rows(`insert into sale_items select n, '{}' from generate_series(1, 1100) n`)
    return {
      shop,
      slow: /keep_sale_buyers/,
      share: 0.1,
      done: 'sale_items where buyer is not null',
      all: 1100,
    }
  },
  async erasures() {
    const shop = await openSales()
    await shop.rows(
      `insert into erasure_requests select 'user:' || n, 'asked', 'test' from generate_series(1, 3) n`,
    )
    return { shop, slow: /finish_erasure/, share: 0.1, done: 'erasure_requests', all: 0 }
  },
  async 'the comparison of shadow mode'() {
    const store = await openStore({
      billing: { products: { pro: { ids: { stripe: 'lifetime' }, entitlements: ['pro'] } } },
      shadow: ['billing-stripe-sale', 'billing-stripe-subscription'],
      appEntitlements: async () => [],
    })
    const shop = { hookledger: store.hookledger, rows: store.bench.rows }
    await shop.rows(`insert into orders (order_id, workflow, state, updated_at) values ('1', 'billing-stripe-sale', 'paid', now() - interval '1 hour');
      insert into entitlements (subject, entitlement, order_id, active, stated, changed_by) select n, 'pro', '1', false, true, 1 from generate_series(1, 1100) n`)
    return {
      shop,
      slow: /"isYoung"/,
      share: 0.3,
      done: 'shadow_comparisons where subjects = 1100',
      all: 1,
    }
  },
  async 'the roll-up of credits'() {
    const store = await openStore({ limits: { creditRetentionDays: 35, partitionsAheadDays: 3 } })
    const shop = { hookledger: store.hookledger, rows: store.bench.rows }
    await shop.rows('insert into credit_retention default values')
    store.buy('pack')
    await store.deliver()
    await Promise.all(
      times(300, (key) =>
        store.billing.spend({ subject: 'ada', credit: 'tokens', amount: 1, key: `${key}` }),
      ),
    )
    await advance(store.parts.database(), 40)
    return {
      shop,
      slow: /roll_up_credits/,
      share: 0.6,
      done: `credit_history where key ~ '^[0-9]+$'`,
      all: 0,
    }
  },
}

it.each(Object.keys(jobs))('%s: ends after several calls, and is not idle before', async (name) => {
  const { shop, slow = nothing, share = 1, after, done, all } = await jobs[name]()
  slowDown(slow, share)
  const results = []
  while (results.at(-1)?.idle !== true && results.length < 25)
    results.push(await shop.hookledger.runOnce({ budgetMs }))
  await after?.()

  expect(results.flatMap(({ failures = [] }) => failures)).toEqual([])
  expect([results[0].idle, results.at(-1).idle]).toEqual([false, true])
  expect((await shop.rows(`select from ${done}`)).length).toBe(all)
  const completions = results.flatMap(({ reconciliation }) => reconciliation?.complete ?? [])
  expect(completions.indexOf(true)).toBe(completions.length - 1)
})

describe('a deep run in parts', () => {
  it('keeps what it has found, and closes nothing, if its time ends during a fetch', async () => {
    const store = await openStore()
    const { stripe, hookledger } = store
    const [reported, unreported] = times(2, () => ({
      paymentIntent: store.buy('pack').paymentIntent,
    }))
    const refunds = [reported, unreported].map((sale) => stripe.refund({ ...sale, amount: 101 }).id)
    await store.deliver()
    stripe.failRefund(refunds[0])
    await store.deliver()
    await store.reconcile()
    stripe.failRefund(refunds[1])
    stripe.closeDispute(stripe.openDispute({ ...reported, amount: 200 }).id, 'lost')
    await store.deliver()
    await store.bench.rows(
      `update reconciliation_runs set started_at = started_at - interval '2 days'`,
    )
    slowDown(/^GET \/v1\/disputes\//, 1)

    expect((await hookledger.runOnce({ budgetMs })).idle).toBe(false)
    expect(await store.findings()).toEqual(['refund_failed', 'refund_failed'])
  })

  it.each(['events', 'objects'])(
    'recovers a new loss in each part, from a list of %s',
    async (holds) => {
      const kinds = [
        { kind: 'event', holds, reachMs: null },
        { kind: 'old', holds: 'objects', reachMs: null },
      ]
      const bench = await openProbe({ kinds, settings: { sliceMs: 96 * hourMs } })
      const { records, rows } = bench
      for (const { kind } of kinds)
        records.held.push(...times(12, () => ({ ...listed(probe('other'), 48 * hourMs), kind })))
      await (await bench.other({ lagMs: hourMs / 2 })).run({ how: 'manual', actor: 'test' })
      await rows(`update reconciliation_runs set started_at = started_at - interval '1 hour'`)
      slowDown(nothing, 0)
      records.beforeAnswer = () => void (skippedMs += 0.15 * budgetMs)

      // The shrinking lag stands for a minute between two calls.
      let minutes = 29
      for (let idle = false; !idle && minutes > 15; minutes--) {
        records.held.push(listed(probe('pay', { order: `${minutes}` }), (minutes + 0.1) * 60_000))
        const reconcile = { lagMs: minutes * 60_000, sliceMs: 96 * hourMs, callsPerSecond: 10_000 }
        ;({ idle } = await bench.another({ reconcile }).runOnce({ budgetMs }))
        expect(await rows(`select from orders where state = 'paid'`)).toHaveLength(30 - minutes)
      }
      const runs = await rows(
        `select state from reconciliation_runs where how = 'deep' order by started_at`,
      )
      expect(runs.map(({ state }) => state).join()).toMatch(/^(incomplete,){2,}complete$/)
    },
  )

  it('checks its larger share of older orders once', async () => {
    const { records, rows, hookledger } = await openProbe({ installedAgoMs: hourMs })
    records.held.push(...times(15, () => listed(probe('other'), 60_000)))
    await rows(
      `insert into orders (order_id, workflow, state) select n, 'gone', 'paid' from generate_series(1, 2400) n`,
    )
    const sent = slowDown(nothing, 0)
    records.beforeAnswer = () => void (skippedMs += 0.3 * budgetMs)
    const batches = []
    for (let idle = false; !idle && batches.length < 10;) {
      ;({ idle } = await hookledger.runOnce({ budgetMs }))
      batches.push(sent.splice(0).filter((text) => /order by order_id limit 500/.test(text)).length)
    }
    expect(batches).toEqual([1, 1, 3])
  })
})
