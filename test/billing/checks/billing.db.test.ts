// @module-tag long
/** The checks of billing within whole runs, against the simulated Stripe. */
import { readdirSync, readFileSync } from 'node:fs'
import { defineWorkflow, stripe, stripeSubscription } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { day, products, useStore, type Store } from '../store.ts'

const open = useStore()
const real = stripe({ signingSecrets: ['whsec_0123456789abcdef'], apiKey: 'sk_test_x' }).billing!

const evidence = (store: Store, kind: string) =>
  store.column(`select evidence from findings where kind = '${kind}' and state = 'open'`)
const suspects = (store: Store) =>
  store.column('select order_id from looked_at where suspected_at is not null')

/** Stripe's adapter with a fault in its translation of sales or subscriptions. */
function faulty({ line = (each) => each, read = (each) => each, fetched = [] as unknown[] }) {
  return {
    sales: real.sales.map((events) => ({
      ...events,
      facts(event, data) {
        const { sale, ...facts } = events.facts(event, data)
        return { ...facts, sale: sale && { ...sale, lines: sale.lines.map(line) } }
      },
    })),
    subscriptions: {
      ...real.subscriptions,
      fetch: (input) => (fetched.push(input.withBills), real.subscriptions.fetch(input)),
      read: (current, event) => read(real.subscriptions.read(current, event)),
    },
  }
}

describe('the money checks', () => {
  it('find nothing in healthy sales and subscriptions, and fetch none', async () => {
    const store = await open()
    const team = store.subscribe('team', { quantity: 3 })
    const annual = store.subscribe('annual')
    const pack = store.buy('pack')
    await store.deliver()
    store.stripe.refund({ ...store.paymentOf(team), amount: 8000 })
    store.stripe.refund({ ...store.paymentOf(annual), amount: 6000 })
    store.stripe.refund({ paymentIntent: pack.paymentIntent })
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    expect(await suspects(store)).toEqual([])
  })

  it('report a wrong share with both figures, and change no credits', async () => {
    const store = await open({ adapter: faulty({ line: (each) => ({ ...each, share: 0.25 }) }) })
    const { id } = store.subscribe('team')
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'credits_differ')).toEqual([
      {
        subject: 'ada',
        order: `stripe:subscription:${id}`,
        has: expect.stringMatching(/^1000 tokens for the period/),
        paid_for: expect.stringMatching(/^4000 tokens/),
      },
    ])
    expect(await store.holdings()).toMatchObject({ tokens: 1000 })
  })

  it('report a sale that differs from its body, also once the body is dropped', async () => {
    const line = (each) => ({ ...each, quantity: 2, amount: 2000, total: 2000 })
    const store = await open({ adapter: faulty({ line }) })
    const { id, order } = store.buy('pack')
    await store.deliver()
    for (const sql of ['select', 'update evidence set body = null']) {
      await store.bench.rows(sql)
      await store.reconcile()
      expect(await evidence(store, 'record_differs')).toEqual([
        {
          subject: 'ada',
          order,
          sale: id,
          recorded: expect.stringMatching(/^lines worth 2000, line \w+ with quantity 2, /),
          stated: 'lines worth 1000, quantity 1, total 1000',
        },
      ])
    }
  })

  it.each([
    ['the events', 'delete from payloads'],
    ['the responses', 'update evidence set body = null'],
    [
      'a failure',
      `delete from payloads where event_key in (select event_key from inbox_events where event_type ~ 'refund.(failed|updated)')`,
    ],
  ])('raise no false alarm when the bodies of %s are gone', async (_, sql) => {
    const store = await open()
    const team = store.subscribe('team')
    await store.deliver()
    store.stripe.refund({ ...store.paymentOf(team), amount: 1000 })
    const failing = store.stripe.refund({ ...store.paymentOf(team), amount: 2000 })
    await store.deliver()
    store.stripe.failRefund(failing.id)
    await store.deliver()
    await store.bench.rows(sql)
    await store.reconcile()
    expect([await store.findings(), await suspects(store)]).toEqual([['refund_failed'], []])
  })

  it('fetch a suspect once a day with its bills, and close the finding when it is right again', async () => {
    const fetched: unknown[] = []
    let extra = 4
    const read = (each) => ({
      ...each,
      items: each.items.map((item) => ({ ...item, quantity: item.quantity + extra })),
    })
    const store = await open({ adapter: faulty({ read, fetched }) })
    store.subscribe('team')
    await store.deliver()
    fetched.length = 0
    await store.reconcile()
    await store.reconcile()
    expect(fetched).toEqual([true])
    expect(await evidence(store, 'quantity_differs')).toMatchObject([
      { has: 'team × 5', paid_for: 'team × 1' },
    ])
    extra = 0
    await store.bench.rows(`update looked_at set suspected_at = suspected_at - interval '25 hours'`)
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    expect(await store.holdings()).toMatchObject({ seats: 1 })
  })

  it('accept a change of seats that the next invoice will bill, even if no fetch preceded it', async () => {
    const store = await open()
    const seen = store.subscribe('team')
    await store.deliver()
    const unseen = store.subscribe('team', { metadata: { hookledger: 'app:bob' } })
    for (const { id } of [seen, unseen]) store.stripe.changeSubscription(id, { quantity: 5 })
    await store.deliver()
    await store.reconcile()
    expect([await store.findings(), await suspects(store)]).toEqual([[], []])
  })

  it('report a balance for time that was refunded, but not for time that was paid', async () => {
    const store = await open()
    const [kept, refunded] = ['ada', 'bob'].map((subject) =>
      store.subscribe('team', { metadata: { hookledger: `app:${subject}` } }),
    )
    for (const { id } of [kept, refunded])
      store.stripe.changeSubscription(id, { price: 'price_solo', proration: 'invoice' })
    store.stripe.refund(store.paymentOf(refunded))
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'balance_unbacked')).toMatchObject([
      {
        subject: 'bob',
        has: expect.stringContaining('60.00 USD'),
      },
    ])
  })

  it('report a failed bill that is collected after a cancellation, until it is refunded', async () => {
    const store = await open()
    const { id } = store.subscribe('team')
    store.stripe.renewSubscription(id, { early: true, outcome: 'failed' })
    await store.deliver()
    expect(await store.billing.cancel({ subject: 'ada', key: 'k' })).toMatchObject({
      status: 'done',
    })
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    store.clockMs = Date.now()
    const owing = store.stripe.find('subscription', id)
    store.stripe.payInvoice(owing.latest_invoice)
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'cancellation_failed')).toMatchObject([
      { paid_for: expect.stringContaining(owing.latest_invoice) },
    ])
    store.stripe.refund(store.paymentOf(owing))
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'cancellation_failed')).toEqual([])
  })

  it('report a subscription that outlives its cancellation, unless the app resumed it', async () => {
    // No fetch shows this end, as if the provider had ignored the call.
    const store = await open({
      adapter: faulty({
        read: (each) => (each.id === outlives.id ? { ...each, endsAt: undefined } : each),
      }),
    })
    const [outlives, resumed, ends] = ['ada', 'bob', 'eve'].map((subject) =>
      store.subscribe('team', { metadata: { hookledger: `app:${subject}` } }),
    )
    await store.deliver()
    for (const subject of ['ada', 'bob', 'eve'])
      await store.billing.cancel({ subject, key: subject })
    await store.link(resumed.customer, 'bob')
    await store.billing.resume({ subject: 'bob', key: 'stay' })
    store.stripe.cancelAtPeriodEnd(outlives.id, false)
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    store.clockMs += 33 * day * 1000
    const [clock] = await store.column(`select pg_get_functiondef('billing_time'::regproc)`)
    onTestFinished(() => store.bench.rows(clock))
    await store.bench.rows(`select advance_billing_clock(${33 * day * 1000})`)
    for (const { id } of [outlives, resumed]) store.stripe.renewSubscription(id)
    store.stripe.cancelSubscription(ends.id)
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'cancellation_failed')).toMatchObject([{ subject: 'ada' }])
  })

  it('report a pause that ended paid access', async () => {
    const store = await open({
      adapter: faulty({ read: (each) => ({ ...each, status: 'paused', bills: [] }) }),
    })
    store.subscribe('team', { quantity: 2 })
    await store.deliver()
    await store.reconcile()
    expect(await evidence(store, 'access_missing')).toMatchObject([
      { subject: 'ada', has: 'nothing', paid_for: expect.stringMatching(/^seats × 2 until /) },
    ])
  })

  it('report two subscriptions to one product or group, until one is set to end', async () => {
    const grouped = {
      ...products,
      solo: { ...products.solo, group: 'plan' },
      team: { ...products.team, group: 'plan' },
    }
    const store = await open({ billing: { products: grouped } })
    const later = []
    for (const price of ['solo', 'annual', 'team', 'annual']) {
      later.push(store.subscribe(price).id)
      await store.deliver()
    }
    store.subscribe('team', { metadata: { hookledger: 'app:bob' } })
    await store.deliver()
    await store.reconcile()
    const twice = await evidence(store, 'paid_twice')
    expect(twice.map(({ subject, product }) => `${subject} ${product}`).sort()).toEqual([
      'ada annual',
      'ada team',
    ])
    for (const id of [later[0], later[3]]) store.stripe.cancelAtPeriodEnd(id)
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })
})

describe('a missing subject', () => {
  const aDayLater = async (store: Store) => {
    await store.bench.rows('update inbox_deferred set deadline_at = now()')
    await store.deliver([])
  }

  it('opens one finding per sale or subscription five minutes after the payment', async () => {
    const store = await open()
    const guest = store.buy('lifetime', { metadata: {} })
    store.stripe.refund({ paymentIntent: guest.paymentIntent, amount: 100 })
    const { customer } = store.subscribe('team', { metadata: {} })
    store.clockMs = Date.now() - 180_000
    store.buy('pack', { metadata: {} })
    await store.deliver()
    await store.reconcile()
    expect(await store.findings()).toEqual(['wait_overdue', 'wait_overdue'])
    await aDayLater(store)
    expect(await store.findings()).toHaveLength(3)
    await store.bench.rows(`update inbox_deferred set deadline_at = now() - interval '1 day'`)
    expect(await store.failedChecks()).toEqual([])
    await store.link(customer as string, 'ada')
    await store.link(guest.order, 'ada')
    expect(await store.settled()).toMatchObject({ seats: 1, pro: 1 })
    expect(await store.findings()).toHaveLength(1)
  })

  it.each(['before', 'after'])(
    'needs none if the sale is refunded in full %s the first run',
    async (when) => {
      const store = await open()
      const { paymentIntent, order } = store.buy('lifetime', { metadata: {} })
      await store.deliver()
      for (let run = 0; when === 'after' && run < 2; run++) await store.reconcile()
      store.stripe.refund({ paymentIntent })
      await store.deliver()
      await store.reconcile()
      await aDayLater(store)
      await store.reconcile()
      expect(await store.findings()).toEqual([])
      expect(await store.column('select from inbox_deferred')).toEqual([])
      await store.link(order, 'ada')
      expect(await store.settled()).toEqual({})
    },
  )

  it.each([undefined, ({ metadata }) => metadata.org !== undefined])(
    'opens one under stripeSubscription (claims: %s)',
    async (claims) => {
      const parts = stripeSubscription({ plans: { team: 'pro' }, subject: () => undefined, claims })
      const workflow = defineWorkflow('plans', {
        sources: ['stripe'],
        opens: 'event',
        ...parts.workflow,
        effects: {},
      }).mirror(parts.types, parts.mirror)
      const store = await open({ billing: null, workflows: [workflow] })
      const { customer } = store.subscribe('team', { metadata: {} })
      await store.deliver()
      await store.reconcile()
      expect(await store.findings()).toEqual(['wait_overdue'])
      await store.link(customer as string, 'ada')
      await store.deliver()
      await store.reconcile()
      expect(await store.findings()).toEqual([])
    },
  )
})

describe('what earlier releases left wrong', () => {
  async function storeWithLateSales(options = {}) {
    const withoutHistory = real.sales.map((events) => ({
      ...events,
      gather: events.gather && ((input) => events.gather({ ...input, withHistory: false })),
    }))
    const store = await open({ adapter: { sales: withoutHistory } })
    store.clockMs -= 10 * day * 1000
    const [refunded, lost] = [store.buy('bundle'), store.buy('lifetime'), store.buy('pack')]
    const paid = store.take(/checkout.session.completed/)
    store.stripe.refund({ paymentIntent: refunded.paymentIntent })
    store.stripe.closeDispute(store.stripe.openDispute(lost).id, 'lost')
    store.take()
    await store.deliver(paid)
    expect(await store.holdings()).toEqual({ pro: 1, seats: 2, tokens: 600 })

    const file = readdirSync('migrations').find((name) => name.endsWith('_money_checks.sql'))
    const migration = readFileSync(`migrations/${file}`, 'utf8')
    await store.bench.rows(migration.slice(migration.indexOf('insert into')))
    await store.deploy(options)
    await store.reconcile()
    expect(await store.column('select from late_sales')).toEqual([])
    return store
  }

  it('reports sales that opened late without their returns, and takes nothing before the repair', async () => {
    const store = await storeWithLateSales()
    await store.reconcile()
    expect(await store.holdings()).toEqual({ pro: 1, seats: 2, tokens: 600 })
    expect(await store.findings()).toEqual(['dispute_unseen', 'refunded_there'])
    expect(await evidence(store, 'refunded_there')).toMatchObject([
      { subject: 'ada', there: '30.00 USD refunded' },
    ])
    const repairs = await store.parts.repairs()
    const ids = await store.column(`select finding_id from findings where state = 'open'`)
    for (const id of ids) await repairs.apply(id, { reason: 'returned', actor: 'test' }, {})
    expect(await store.settled()).toEqual({ tokens: 500 })
    expect(store.hooks.map(({ hook }) => hook)).toEqual(
      expect.arrayContaining(['refunded', 'disputed']),
    )
    expect(await store.column('select distinct state from findings')).toEqual(['closed'])
    await store.reconcile()
    expect([await store.findings(), await store.failedChecks()]).toEqual([[], []])
  })

  it('repairs those of the kinds that autoRepair lists', async () => {
    const store = await storeWithLateSales({
      autoRepair: ['refunded_there'],
    })
    await store.reconcile()
    expect(await store.holdings()).toEqual({ pro: 1, tokens: 500 })
    expect(await store.findings()).toEqual(['dispute_unseen'])
    expect(await store.column('select actor from repairs')).toEqual(['rule:refunded_there'])
  })

  it('reports a fetched deletion that no event applied, and repairs it', async () => {
    const store = await open()
    store.subscribe('solo')
    await store.deliver()
    await store.bench.rows(`with deletion as (
        insert into evidence (order_id, source_id, kind, object_id, number, workflow, is_found, requested_at, body_sha256, body_bytes)
        select order_id, source_id, kind, object_id, sent + 1, workflow, false, now(), '', 0 from looked_at where kind = 'subscription' returning *)
      update looked_at l set sent = d.number, answered = d.number, evidence_id = d.evidence_id, answered_at = now() - interval '1 hour'
      from deletion d where l.order_id = d.order_id`)
    await store.reconcile()
    expect(await store.findings()).toEqual(['deleted_there'])
    const [id] = await store.column(`select finding_id from findings where kind = 'deleted_there'`)
    const repairs = await store.parts.repairs()
    await repairs.apply(id, { reason: 'deleted', actor: 'test' }, { to: 'ended' })
    expect(await store.holdings()).toEqual({ tokens: 1000 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
  })
})
