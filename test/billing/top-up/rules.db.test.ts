// @module-tag long
/** Every row of the guide's table, judged by what Stripe charged. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { mergeSubjects } from '../../../src/library/calls/subjects/subjects.ts'
import { explainText } from '../../../src/cli/format/explain-text.ts'
import { continueErasures } from '../../../src/engine/maintenance/erasures.ts'
import { explain } from '../../../src/operator/explain/explain.ts'
import { exportCsv } from '../../../src/operator/ledger/export.ts'
import { gauges } from '../../../src/operator/status/gauges.ts'
import { stripeBilling } from '../../../src/providers/stripe/billing/adapter.ts'
import { load } from '../../../src/base/runtime/load.ts'
import { later } from '../later.ts'
import { products, useStore } from '../store.ts'
import { failure, openShop, subject, withCard } from './shop.ts'

const open = useStore()
const tokens = { subject, credit: 'tokens' }
const by = { reason: 'asked', actor: 'grace' }
const pay = { method: 'POST', path: /\/pay$/ }

async function withRule(rule = {}) {
  const shop = await openShop(open)
  await shop.set(rule)
  const started = async () => (await shop.store.column('select 1 from card_purchases')).length
  onTestFinished(async () => expect(await shop.store.failedChecks()).toEqual([]))
  return { ...shop, started }
}

describe('a purchase starts', () => {
  it('once, however many spends find the balance low', async () => {
    const { store, spend, settle, shown, statuses, balance, started } = await withRule()
    await spend(300)
    expect(await started()).toBe(0)
    const clients = await Promise.all([1, 2, 3].map(() => store.bench.pool.connect()))
    await Promise.all([...clients.map((tx) => spend(10, { tx })), spend(10), spend(10), spend(10)])
    for (const client of clients) client.release()
    expect([await started(), statuses()]).toEqual([1, []])
    await settle()
    expect([statuses(), await balance(), await store.findings()]).toEqual([['paid'], 640, []])
    expect(await shown()).toEqual({
      ...{ credit: 'tokens', below: 200, product: 'pack', quantity: 1, maxPerMonth: 5 },
      ...{ boughtThisMonth: 1, state: 'on' },
    })
  })

  it("in the spend's transaction", async () => {
    const { store, spend, started } = await withRule()
    const tx = await store.bench.pool.connect()
    for (const [end, count] of [
      ['rollback', 0],
      ['commit', 1],
    ]) {
      await tx.query('begin')
      await spend(301, { tx })
      await tx.query(String(end))
      expect(await started()).toBe(count)
    }
    tx.release()
  })

  it.each(['reserve', 'settle'])('after %s', async (call) => {
    const { store, started } = await withRule()
    await store.billing.reserve({ ...tokens, key: 'job', amount: call === 'reserve' ? 301 : 1 })
    if (call === 'settle') await store.billing.settle({ ...tokens, key: 'job', amount: 600 })
    expect(await started()).toBe(1)
  })

  it.each(['spend', 'reserve'])(
    'not when credits are taken back, but after a refused %s',
    async (call) => {
      const { store, settle, started, balance } = await withRule()
      const refused = () => store.billing[call]({ ...tokens, key: 'job', amount: 501 })
      expect([(await refused()).ok, await started()]).toEqual([false, 0])
      await store.billing.takeBackCredits({ ...tokens, amount: 500, key: 'k', ...by })
      await settle()
      expect([await balance(), await started()]).toEqual([0, 0])
      expect([(await refused()).ok, await started()]).toEqual([false, 1])
    },
  )

  it('when the rule is set on a low balance, counting the free allowance', async () => {
    const { store, billing, spend, set, shown } = await openShop(open)
    await spend(400)
    const free = { unless: ['pro'], credits: { tokens: { amount: 50, every: 'month' } } }
    await store.deploy({ billing: { ...billing, free } })
    await set({ below: 150 })
    expect((await shown()).state).toBe('on')
    await set({ below: 151 })
    expect((await shown()).state).toBe('buying')
  })

  it('only once the last one is credited, and then with the next spend', async () => {
    const { store, spend, shown, statuses, started, balance } = await withRule()
    await store.billing.reserve({ ...tokens, key: 'job', amount: 1 })
    await store.billing.settle({ ...tokens, key: 'job', amount: 900 })
    await store.work()
    await spend(1)
    expect([statuses(), (await shown()).state, await started()]).toEqual([['paid'], 'buying', 1])
    await store.deliver()
    expect([await balance(), (await shown()).state, await started()]).toEqual([100, 'on', 1])
    await spend(1)
    expect(await started()).toBe(2)
  })
})

it.each([
  ['succeeded', 'paid', 'on', []],
  ['failed', 'void', 'stopped', ['declined']],
])('waits for days until a bank debit has %s', async (outcome, status, state, stops) => {
  const { store, customer, spend, settle, shown, invoices, statuses, reasons } = await withRule()
  store.stripe.setCard(customer, 'debits')
  await spend(400)
  await settle()
  await later(store, 5 * 24 * 60)
  await spend(1)
  await settle()
  expect([statuses(), (await shown()).state]).toEqual([['open'], 'buying'])
  store.stripe.settleDebit(invoices()[0].id, outcome)
  await later(store)
  await settle()
  expect([statuses(), (await shown()).state, reasons()]).toEqual([[status], state, stops])
})

describe('the rule stops', () => {
  it('and stays stopped if release 0.12.0 stored it with empty add-ons', async () => {
    const { store, customer, spend, set, settle, shown, statuses } = await withRule({ below: 500 })
    await store.column(`update top_up_rules set add_ons = '{}' returning 1`)
    store.stripe.setCard(customer, 'declines')
    await spend(400)
    await settle()
    await set({ below: 500 })
    await settle()
    expect([statuses(), (await shown()).state]).toEqual([['void'], 'stopped'])
  })

  it.each(['declines', 'authenticates'])('if the card %s, until it is renewed', async (card) => {
    const { store, customer, spend, set, settle, shown, statuses, stops } = await withRule()
    store.stripe.setCard(customer, card)
    const payments = store.stripe.fault({ match: pay, delayMs: 1 })
    for (const amount of [400, 1, 1000]) {
      await spend(amount)
      await settle()
    }
    expect([payments.hits, statuses()]).toEqual([1, ['void']])
    expect(await shown()).toMatchObject({
      state: 'stopped',
      reason: 'declined',
      boughtThisMonth: 0,
    })
    expect(stops).toMatchObject([{ ...tokens, reason: 'declined', key: expect.any(String) }])
    store.stripe.setCard(customer, 'works')
    await set()
    await settle()
    expect([statuses(), (await shown()).state, stops.length]).toEqual([['void'], 'stopped', 1])
    if (card === 'declines') await store.billing.removeTopUp({ ...tokens, actor: 'buyer' })
    await set(card === 'declines' ? {} : { maxPerMonth: 6 })
    await settle()
    expect([statuses(), (await shown()).state]).toEqual([['void', 'paid'], 'on'])
  })

  it('without a card', async () => {
    const { store, settle, reasons } = await withRule()
    const bob = await withCard(store, 'bob', { saveCard: false })
    await bob.set()
    await bob.spend(400)
    await settle()
    expect([bob.statuses(), reasons()]).toEqual([[], ['no_payment_method']])
  })

  it.each([
    ['Stripe rejects the item', { path: '/v1/invoiceitems' }],
    ['Stripe rejects the payment', pay],
    ['the product is gone', { bundle: products.bundle }],
    ['the product grants too little', { pack: { ...products.pack, credits: { tokens: 199 } } }],
  ])('with a finding if %s', async (_, cause) => {
    const { store, billing, spend, settle, statuses, reasons } = await withRule()
    if ('path' in cause)
      store.stripe.fault({ match: { ...cause, method: 'POST' }, respond: failure(400) })
    else await store.deploy({ billing: { ...billing, products: cause } })
    await spend(400)
    await settle()
    expect([statuses(), reasons(), await store.findings()]).toEqual([
      cause === pay ? ['void'] : [],
      ['failed'],
      ['top_up_failed'],
    ])
  })

  it.each([
    ['a refund', (stripe, payment) => stripe.refund({ ...payment, amount: 900 }), 'suspend'],
    ['a dispute', (stripe, payment) => stripe.openDispute(payment), 'suspend'],
    ['a dispute that freezes nothing', (stripe, payment) => stripe.openDispute(payment), 'keep'],
  ])('after %s of a top-up', async (_, takeBack, openDispute) => {
    const { store, billing, spend, settle, payment, statuses, reasons } = await withRule()
    await store.deploy({ billing: { ...billing, openDispute } })
    await spend(400)
    await settle()
    takeBack(store.stripe, payment())
    await settle()
    await spend(450)
    await settle()
    expect([statuses(), reasons()]).toEqual([['paid'], ['refunded']])
  })
})

describe('after money of another sale is returned', () => {
  it.each([
    ['a refund causes the shortage', 'solo', 'refund', 1200, [0, ['refunded']]],
    ['a chargeback causes it', 'solo', 'lose', 1200, [0, ['refunded']]],
    ['a refund leaves enough', 'solo', 'refund', 200, [1, []]],
    ['a sale without credits is disputed', 'lifetime', 'open', 200, [0, ['refunded']]],
    ['it is disputed while a purchase is queued', 'lifetime', 'open', 400, [0, ['refunded']]],
    ['its dispute was won', 'lifetime', 'win', 200, [1, []]],
  ])('%s', async (_, product, event, spent, expected) => {
    const { store, spend, settle, statuses, reasons } = await withRule()
    const { paymentIntent } =
      product === 'solo' ? store.paymentOf(store.subscribe('solo')) : store.buy(product)
    await settle()
    await spend(spent)
    if (event === 'refund') store.stripe.refund({ paymentIntent })
    else {
      const { id } = store.stripe.openDispute({ paymentIntent })
      if (event !== 'open') store.stripe.closeDispute(id, event === 'win' ? 'won' : 'lost')
    }
    await settle()
    await spend(150)
    await settle()
    expect([statuses().length, reasons()]).toEqual(expected)
  })

  it('a merge brings in its debt', async () => {
    const { store, spend, settle, statuses, reasons } = await withRule()
    await (await withCard(store, 'bob', { quantity: 2 })).spend(1000, { key: 'all' })
    store.stripe.refund({ paymentIntent: store.stripe.all('checkout.session')[1].payment_intent })
    await settle()
    const { db } = store.bench
    await db.transaction((tx) => mergeSubjects(db, tx, { from: 'bob', into: subject, ...by }))
    await spend(1)
    await settle()
    expect([statuses(), reasons()]).toEqual([[], ['refunded']])
  })
})

it('is left alone by a worker whose catalogue lacks the product', async () => {
  const { store, billing, spend, set, settle, shown, balance, reasons } = await withRule()
  const old = store.hookledger
  const large = { ids: { stripe: 'workshop' }, credits: { tokens: 5000 } }
  await store.deploy({ billing: { ...billing, products: { ...products, large } } })
  await set({ product: 'large' })
  await spend(400)
  await store.work(old)
  expect([(await shown()).state, await store.findings()]).toEqual(['buying', []])
  await later(store)
  await settle()
  expect([await balance(), reasons()]).toEqual([5100, []])
})

it('stays on if it was set again and the dispute is then won', async () => {
  const { store, spend, set, settle, payment, shown, reasons } = await withRule()
  await spend(400)
  await settle()
  const { id } = store.stripe.openDispute(payment())
  await settle()
  await set({ below: 50 })
  store.stripe.closeDispute(id, 'won')
  await settle()
  expect([(await shown()).state, reasons()]).toEqual(['on', ['refunded']])
})

it("grants a purchase that the customer's balance pays for", async () => {
  const { store, customer, spend, settle, shown, invoices, balance } = await withRule()
  await store.billing.buy({ subject, product: 'lifetime', key: 'k' })
  store.stripe.createCreditNote({ invoice: invoices()[0].id, amount: 1000, balance: 1000 })
  store.stripe.setCard(customer, 'declines')
  await spend(400)
  await settle()
  expect(invoices()[1]).toMatchObject({ status: 'paid', total: 1000, amount_due: 0 })
  expect([await balance(), (await shown()).state]).toEqual([600, 'on'])
})

it('is retried if a list loses its cursor, and its rule stays on', async () => {
  const { store, spend, settle, shown, statuses } = await withRule()
  await spend(400)
  const fault = store.stripe.fault({ match: { method: 'GET' }, list: 'cursor_lost' })
  await store.work()
  expect([statuses(), (await shown()).state]).toEqual([[], 'buying'])
  fault.remove()
  await later(store)
  await settle()
  expect([statuses(), (await shown()).state]).toEqual([['paid'], 'on'])
})

it('is retried during an outage, and expires after an hour without an open invoice', async () => {
  const { store, spend, settle, shown, statuses, reasons } = await withRule()
  const outage = (match, phase) => store.stripe.fault({ match, phase, respond: failure(500) })
  await spend(400)
  let fault = outage(pay, 'before')
  await settle()
  await later(store, 59)
  expect([statuses(), (await shown()).state]).toEqual([['open'], 'buying'])
  await later(store, 2)
  expect([statuses(), await shown()]).toMatchObject([['void'], { state: 'on', boughtThisMonth: 0 }])
  fault.remove()
  // Stripe stores this failure under the idempotency key.
  fault = outage(pay, 'during')
  await spend(1)
  await settle()
  fault.remove()
  await later(store)
  expect([statuses(), reasons()]).toEqual([['void', 'paid'], []])
})

it.each([
  ['is queued', undefined, []],
  ['has a draft', { match: { path: /finalize$/ }, phase: 'before' }, []],
  ['has an open invoice', { match: pay, phase: 'before' }, ['void']],
  ['was already charged', { match: pay, phase: 'answer' }, ['paid']],
])('is removed while a purchase %s', async (_, fault, expected) => {
  const { store, spend, settle, shown, statuses, balance } = await withRule()
  await spend(400)
  if (fault) {
    const planted = store.stripe.fault({ ...fault, respond: failure(503, { 'retry-after': '60' }) })
    await store.work()
    planted.remove()
  }
  for (const removed of [true, false])
    expect(await store.billing.removeTopUp({ ...tokens, actor: 'buyer' })).toEqual({ removed })
  await later(store)
  await spend(1)
  await settle()
  expect([statuses(), await shown(), await balance()]).toEqual([
    expected,
    undefined,
    expected[0] === 'paid' ? 599 : 99,
  ])
  expect(await store.column('select has_top_ups from credit_accounts')).toEqual([false])
})

it("keeps the remaining subject's rule and card in a merge", async () => {
  const { store, spend, settle, shown, statuses } = await withRule()
  const bob = await withCard(store, 'bob')
  await bob.set({ below: 400, quantity: 2 })
  await bob.spend(200)
  const { db } = store.bench
  await db.transaction((tx) => mergeSubjects(db, tx, { from: 'bob', into: subject, ...by }))
  await settle()
  await spend(700, { key: 'merged' })
  await settle()
  expect([bob.statuses(), statuses(), await bob.shown()]).toEqual([[], ['paid'], await shown()])
  expect(await store.column('select below::int from top_up_rules')).toEqual([200])
})

it.each([
  ['is queued', 'done', []],
  ['is being charged', 'pending', ['void']],
])(
  'removes the rule of a subject who is erased while a purchase %s',
  async (_, status, expected) => {
    const { store, spend, settle, statuses, reasons } = await withRule()
    await spend(400)
    if (status === 'pending') {
      store.stripe.fault({ match: pay, respond: failure(503, { 'retry-after': '60' }) })
      await settle()
    }
    expect(await store.hookledger.erase({ subject, ...by })).toEqual({ status })
    expect(await store.column('select 1 from top_up_rules')).toEqual([])
    await later(store)
    await settle()
    await store.bench.rows('update erasure_requests set due_at = now()')
    await continueErasures(store.bench.db, Infinity)
    expect([statuses(), reasons()]).toEqual([expected, []])
    expect(
      await store.column(`select target from operator_acts where target = 'subject:ada'`),
    ).toEqual([])
  },
)

it('shows the rule and its purchases to operators', async () => {
  const { store, customer, spend, settle } = await withRule()
  await store.billing.buy({ subject, product: 'lifetime', key: 'k' })
  store.stripe.setCard(customer, 'declines')
  await spend(400)
  await settle()
  const { db } = store.bench
  const plain = new Proxy({}, { get: () => (text) => text })
  expect(explainText(await explain(db, subject), plain)).toMatch(
    /ada buys 1 pack below 200 tokens: stopped \(declined\), 0 of 5 this month, set by buyer.*\n.*top-up of 1 pack: declined.*\n.*buy of 1 lifetime: paid/,
  )
  let csv = ''
  await exportCsv(db, 'purchases', { customer: subject }, async (text) => void (csv += text))
  expect(csv).toMatch(/,tokens,pack,1,declined,stripe:sale:in_.*,ada\r\n.*,,lifetime,1,paid,/)
  expect((await gauges(db)).find(({ name }) => name === 'top_ups_stopped').values[0].value).toBe(1)
})

// It moves the clock of this file's database, so it comes last.
it('pauses at the monthly limit, and starts nothing when credits expire', async () => {
  const { store, spend, set, settle, shown, statuses, reasons, started } = await withRule({
    maxPerMonth: 2,
  })
  for (let round = 0; round < 4; round++) {
    await spend(450)
    await settle()
  }
  await set({ maxPerMonth: 2 })
  await settle()
  expect([statuses(), reasons()]).toEqual([['paid', 'paid'], ['at_limit']])
  expect(await shown()).toMatchObject({ state: 'at_limit', boughtThisMonth: 2 })
  const expiresAt = new Date(Date.now() + 86_400_000)
  await store.billing.grantCredits({ ...tokens, amount: 900, key: 'gift', expiresAt, ...by })
  await store.bench.rows(`select advance_billing_clock(32 * 86400000::bigint)`)
  await settle()
  expect([await shown(), await started()]).toMatchObject([{ state: 'on', boughtThisMonth: 0 }, 2])
  await spend(1)
  await settle()
  expect(statuses()).toEqual(['paid', 'paid', 'paid'])
})

it('keeps a rule for a week, with a finding, while only the app has its product', async () => {
  const { store, billing, set, spend, shown, statuses } = await withRule()
  const old = store.hookledger
  await store.deploy({ billing: { ...billing, products: { large: products.pack } } })
  await set({ product: 'large' })
  const wait = async (time) => {
    const moved = ['seen_at', 'last_registered_at', 'retired_at'].map(
      (column) => `${column} = ${column} - interval '${time}'`,
    )
    await store.column(`update workflow_versions set ${moved.join(', ')}`)
    await old.runOnce({ budgetMs: 60_000, checks: false })
  }
  await wait('20 minutes')
  await spend(400)
  await store.work(old)
  expect([(await shown()).state, await store.findings()]).toEqual(['buying', ['top_up_failed']])
  await wait('8 days')
  await store.column(
    'update outbox_operations set next_attempt_at = now() where next_attempt_at is not null',
  )
  await store.work(old)
  expect([(await shown()).reason, statuses()]).toEqual(['failed', []])
})

it("leaves a purchase to the next process if a deploy has removed this one's files", async () => {
  const { store, billing, spend, settle, shown, statuses } = await withRule()
  const find = () => load(import(`${import.meta.dirname}/removed.js`))
  await store.deploy({ billing, adapter: { purchases: { ...stripeBilling.purchases, find } } })
  await spend(400)
  await settle()
  expect([(await shown()).state, await store.findings()]).toEqual(['buying', []])
  await store.deploy({ billing })
  await store.column(
    'update outbox_operations set next_attempt_at = now() where next_attempt_at is not null',
  )
  await settle()
  expect([(await shown()).state, statuses()]).toEqual(['on', ['paid']])
})
