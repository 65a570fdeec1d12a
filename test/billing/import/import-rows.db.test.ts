// @module-tag long
import { utimesSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { importBilling } from '../../../src/billing/import/import.ts'
import { importRows, isMatched } from '../../../src/billing/import/rows/import-rows.ts'
import { products, useStore } from '../store.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../providers/shared/seller/seller-shop.ts'
import { startApi } from '../../support/console-api.ts'
import { writeTemporary } from '../../support/temporary-file.ts'

const open = useStore()
const apply = { reason: 'moving', actor: 'test' }
const dayMs = 86_400_000
const yearly = { ids: { stripe: 'annual' }, credits: { tokens: { amount: 700, every: 'month' } } }

const fileOf = (rows) => writeTemporary(JSON.stringify(rows), 'rows.json')
const run = (parts, rows, options = {}) =>
  importRows(parts, {
    file: fileOf(rows),
    exportedAt: new Date(),
    settleMs: -1000,
    apply,
    ...options,
  })
const kinds = ({ differences }) => differences.map(({ kind, subject }) => `${kind} ${subject}`)

/** An untagged subscription that the old app sold this many days ago. Its events are gone. */
function subscribed(store, price, days, input = {}) {
  const now = store.clockMs
  store.clockMs -= days * dayMs
  const subscription = store.subscribe(price, { metadata: {}, ...input })
  store.clockMs = now
  store.take()
  return subscription
}

const upcoming = async (store, subject) =>
  Number(await store.column(`select upcoming from credit_balances where subject = '${subject}'`))

test('previews without writing, reports what differs, and finishes once nothing does', async () => {
  const store = await open({ billing: { subject: ({ email }) => `wrong:${email}` } })
  const seats = subscribed(store, 'team', 5, { quantity: 3 })
  const late = subscribed(store, 'solo', 45)
  store.clockMs -= 14 * dayMs
  store.stripe.renewSubscription(late.id, { outcome: 'failed' })
  store.clockMs += 14 * dayMs
  const stranger = subscribed(store, 'solo', 5)
  const former = store.stripe.createCustomer().id
  const rows = [
    { subject: 'a', customer: seats.customer, product: 'team', quantity: 2, 'balance.tokens': 90 },
    { subject: 'a', customer: former },
    { subject: 'b', customer: late.customer, product: 'solo' },
    { subject: 'c', product: 'team', quantity: 5, manual: true },
  ]
  const preview = await run(store.parts, rows, { apply: undefined })
  expect(kinds(preview)).toEqual([
    'no_subject null',
    'balance a',
    'not_imported a',
    'not_imported b',
  ])
  expect(preview.differences).toMatchObject([
    { customer: stranger.customer, email: 'Ada@Example.com' },
    { app: 90, hookledger: 0, credit: 'tokens' },
    {},
    {},
  ])
  expect(await store.column(`select act from operator_acts`)).toEqual([])

  const applied = await run(store.parts, rows, { finish: true })
  expect(applied).toMatchObject({ finished: false, booked: 1, manual_grants: 1, unfinished: [] })
  expect(applied.differences).toMatchObject([
    { kind: 'no_subject' },
    { kind: 'access_gained', subject: 'a', app: { seats: 2 }, hookledger: { seats: 3 } },
    { kind: 'access_lost', subject: 'b', reason: expect.stringMatching(/past due since 20/) },
  ])
  expect(await store.column('select distinct subject from orders order by 1')).toEqual([...'abc'])
  expect(await store.holdings('c')).toEqual({ seats: 5 })
  expect(
    await store.column(
      `select customer_id from customer_links where subject = 'a' order by linked_at desc`,
    ),
  ).toEqual([seats.customer, former])

  rows[0].quantity = 3
  rows[2].product = ''
  rows.push({ subject: 'd', customer: stranger.customer, product: 'solo' })
  expect(await run(store.parts, rows, { finish: true })).toMatchObject({ finished: true })
  store.clockMs = Date.now()
  store.stripe.renewSubscription(seats.id)
  await store.deliver()
  expect(isMatched(await run(store.parts, rows))).toBe(true)
  expect(await store.holdings('a')).toEqual({ seats: 3, tokens: 12_090 })
  expect(await store.failedChecks()).toEqual([])
})

test('a balance is the row less what was spent or held, beside the allowance', async () => {
  const free = { unless: ['pro'], credits: { tokens: { amount: 100, every: 'month' } } }
  const store = await open({ billing: { free } })
  const { billing } = store
  const call = (key, amount) => ({ subject: 'a', credit: 'tokens', key, amount })
  const after = async (balance) => {
    const rows = [{ subject: 'a', 'balance.tokens': balance }]
    // Two runs at once book it once.
    const [report] = await Promise.all([run(store.parts, rows), run(store.parts, rows)])
    expect(await run(store.parts, rows, { apply: undefined })).toMatchObject({ differences: [] })
    return [await billing.balance('a', 'tokens'), report.spent[0]?.amount]
  }
  expect(await after(1000)).toEqual([1100, undefined])
  await billing.spend(call('first', 30))
  expect(await after(600)).toEqual([670, undefined])
  await billing.spend(call('second', 170))
  expect(await after(600)).toEqual([500, 100])
  await billing.reserve(call('job', 200))
  expect(await after(550)).toEqual([250, 100])
  expect(await after(150)).toEqual([0, 100])
  await billing.settle(call('job', 20))
  expect(await after(150)).toEqual([30, 120])
  await billing.unspend(call('second'))
  expect(await after(-5)).toEqual([70, 20])
  expect(await store.failedChecks()).toEqual([])
})

test('skips a subject while a sale or refund is recent, undelivered or unprocessed', async () => {
  const store = await open()
  const customer = store.stripe.createCustomer().id
  const rows = (balance) => [
    { subject: 'a', customer, 'balance.tokens': balance },
    { subject: 'b', 'balance.tokens': balance },
  ]
  const after = async (balance, options) => [
    ...kinds(await run(store.parts, rows(balance), options)),
    await store.billing.balance('a', 'tokens'),
  ]
  await after(10)
  const sale = store.buy('pack', { customer, metadata: {} })
  expect(await after(510)).toEqual(['busy a', 10])
  await store.deliver()
  expect(await after(10, { settleMs: 60_000 })).toEqual(['busy a', 510])
  const stale = fileOf(rows(10))
  utimesSync(stale, new Date(), new Date(Date.now() - 30_000))
  expect(await after(10, { file: stale })).toEqual(['busy a', 510])
  expect(await after(510)).toEqual([510])

  store.stripe.refund({ ...sale, amount: 200 })
  await store.receive(store.take())
  expect(await after(410)).toEqual(['busy a', 510])
  await store.deliver()
  store.stripe.openDispute(sale)
  await store.deliver()
  expect(await after(300)).toEqual([0])
  expect(await store.column(`select frozen from credit_balances where subject = 'a'`)).toEqual([
    '300',
  ])

  const old = subscribed(store, 'solo', 5)
  const own = [{ subject: 'c', customer: old.customer, product: 'solo' }]
  await run(store.parts, own)
  store.clockMs = Date.now()
  store.stripe.refund(store.paymentOf(old))
  expect(kinds(await run(store.parts, own, { settleMs: 60_000 }))).toEqual(['busy c'])
})

test('keeps the rest of a paid year, also after a plain import, a change and a refund', async () => {
  const store = await open({ billing: { products: { ...products, annual: yearly } } })
  const [earlier, changed, plain] = [140, 140, 140].map((days) => subscribed(store, 'annual', days))
  store.stripe.changeSubscription(changed.id, { quantity: 3, proration: 'invoice', elapsed: 0.2 })
  store.take()
  await store.bench.rows(`update workflow_versions set first_registered_at = now()`)
  await store.link(earlier.customer, 'a')
  await importBilling(store.parts, { apply })
  const rows = [earlier, changed, plain].map(({ customer }, index) => ({
    subject: 'abc'[index],
    customer,
    'balance.tokens': 50,
  }))
  const held = () => Promise.all([...'abc'].map((subject) => upcoming(store, subject)))
  for (const options of [{}, {}, { apply: undefined }]) {
    expect(await run(store.parts, rows, options)).toMatchObject({ differences: [], unfinished: [] })
    expect(await held()).toEqual([4900, 14_700, 4900])
  }
  store.stripe.refund({ ...store.paymentOf(earlier), amount: 6000 })
  store.stripe.refund(store.paymentOf(plain))
  await store.deliver()
  expect(await held()).toEqual([700, 14_700, 0])
  await store.reconcile()
  expect(await store.findings()).not.toContain('credits_differ')
  for (const subject of 'abc') expect(await store.holdings(subject)).toEqual({ tokens: 50 })
  expect(await store.failedChecks()).toEqual([])
})

test('a used trial stays used, and an unknown price is reported by every run', async () => {
  const solo = { ...products.solo, trialDays: 14 }
  const store = await open({ billing: { products: { ...products, solo } } })
  const former = subscribed(store, 'solo', 90, { trialDays: 14 })
  store.stripe.cancelSubscription(former.id)
  const rows = [
    { subject: 'a', customer: former.customer },
    { subject: 'b', customer: subscribed(store, 'gold', 5).customer },
  ]
  for (const _ of [1, 2])
    expect(await run(store.parts, rows)).toMatchObject({ unknown_prices: ['gold'] })
  expect(store.hooks).toEqual([])
  const request = { subject: 'a', product: 'solo', successUrl: 'https://app.example' }
  store.stripe.completeSession((await store.billing.checkout(request)).id)
  await store.deliver()
  const { subscriptions } = await store.billing.overview('a')
  expect(subscriptions.map(({ state }) => state).sort()).toEqual(['active', 'ended'])
})

test('Sales counts an imported refund with its payment, and a later one today', async () => {
  const store = await open()
  store.clockMs -= 90 * dayMs
  const customer = store.stripe.createCustomer().id
  const sale = store.buy('pack', { customer, metadata: {} })
  store.stripe.refund({ ...sale, amount: 300 })
  store.take()
  store.clockMs = Date.now()
  await run(store.parts, [{ subject: 'a', customer }])
  store.stripe.refund({ ...sale, amount: 50 })
  await store.deliver()
  const api = await startApi(store.hookledger)
  const { from, to, days } = await api.get('/sales')
  expect(days).toMatchObject([{ sales: '0', refunds: '50' }])
  const earlier = { from: new Date(Date.now() - 100 * dayMs).toISOString(), to: from }
  expect((await api.get('/sales', earlier)).days).toMatchObject([{ sales: '1000', refunds: '300' }])
  const csv = await api.get('/export/refunds.csv', { refunded_from: from, refunded_to: to })
  expect(csv.match(/,\d+,usd,/gi)).toEqual([expect.stringContaining(',50,')])
})

test('a query can only read, and invalid rows write nothing', async () => {
  const store = await open()
  const query = (text) => run(store.parts, [], { file: writeTemporary(text, 'rows.sql') })
  const problems = (text) => query(text).catch((error) => error.problems)
  await store.bench.rows(`create table public.old_teams as select 1 as id, 7.00 as credits;
    create function public.spend_all() returns int language sql as 'delete from public.old_teams returning 1'`)
  for (const text of [
    'delete from public.old_teams returning id as subject',
    'with gone as (delete from public.old_teams returning id) select id as subject from gone',
    'select 1 as subject; commit; delete from public.old_teams',
    'select public.spend_all() as subject',
    `select set_config('transaction_read_only', 'off', false), public.spend_all() as subject`,
    'select missing from public.old_teams',
  ])
    expect(await problems(text)).toMatchObject([
      { message: expect.stringContaining('one read-only select') },
    ])
  await store.link('cus_1', 'other')
  expect(
    await problems(`select * from (values ('a', 'cus_2'), ('b', 'cus_1')) t(subject, customer)`),
  ).toMatchObject([{ row: 2, column: 'customer' }])
  expect(await store.column('select customer_id from customer_links')).toEqual(['cus_1'])
  await query(
    `-- Teams\nselect 't:' || id as subject, credits as "balance.tokens" from public.old_teams;\n`,
  )
  expect(await store.holdings('t:1')).toEqual({ tokens: 7 })
})

describe.each([
  ['Paddle', mockPaddle],
  ['Polar', mockPolar],
  ['Lemon Squeezy', mockLemonSqueezy],
])('on %s', (_, mock) => {
  test('links, imports and matches while the subscription renews', async () => {
    const seller = await mock()
    const shop = await sellerShop({ seller }, () => undefined)
    const parts = partsOf(shop.hookledger)
    const { billing, calls } = seller.source
    const api = calls.client('seller', AbortSignal.timeout(60_000))
    const input = { id: seller.ids.monthly, quantity: 1, tag: {}, params: {} }
    const { id } = await billing.checkout(api, { ...input, successUrl: 'https://app.example' })
    const { subscription } = seller.pay(id, false)
    seller.takeDeliveries()
    const cutover = (time) =>
      shop.rows(`update workflow_versions set first_registered_at = ${time}`)
    await cutover(`now() + interval '1 hour'`)
    const { differences } = await run(parts, [{ subject: 'user:42' }])
    expect(differences).toMatchObject([{ kind: 'no_subject', customer: expect.any(String) }])
    const { customer } = differences[0]
    const rows = (tokens) => [
      { subject: 'user:42', customer, product: 'monthly', 'balance.tokens': tokens },
    ]
    expect(isMatched(await run(parts, rows(40)))).toBe(true)
    expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 40 })

    await cutover(`now() - interval '1 hour'`)
    seller.renew(subscription, true)
    expect(kinds(await run(parts, rows(140)))).toEqual(['busy user:42'])
    expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 140 })
    expect(await run(parts, rows(125), { finish: true })).toMatchObject({ finished: true })
    expect(await shop.settle()).toEqual({ access: ['monthly'], tokens: 125 })

    const move = { subscription, to: 'team:1', ...apply }
    expect(await shop.billing.moveSubscription(move)).toMatchObject({ customer })
    seller.renew(subscription, true)
    expect(await shop.settle()).toEqual({ access: [], tokens: 25 })
    expect(await shop.billing.access('team:1')).toMatchObject({
      entitlements: { monthly: 1 },
      balances: { tokens: 200 },
    })
  })
})

test('ends a manual grant at until, and reports a row whose end has changed', async () => {
  const store = await open()
  const row = (subject, days) => {
    const until = new Date(store.clockMs + days * dayMs).toISOString().slice(0, 10)
    return { subject, product: 'team', manual: true, until }
  }
  const first = await run(store.parts, [row('a', 10), row('b', 10), row('c', 10), row('d', -2)])
  expect(first).toMatchObject({ manual_grants: 3, differences: [] })
  const again = await run(store.parts, [row('a', 10), row('b', 20), row('c', 5)])
  expect(kinds(again).sort()).toEqual(['access_gained c', 'access_lost b'])
  for (const held of [{ seats: 1 }, {}]) {
    await store.column(`select advance_billing_clock(${6 * dayMs})`)
    expect([await store.holdings('a'), await store.holdings('d')]).toEqual([held, {}])
  }
})
