// @module-tag slow
import { parse } from 'csv-parse/sync'
import { expect, it } from 'vitest'
import { day, useStore } from '../../billing/store.ts'
import { mockLemonSqueezy } from '../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../providers/shared/seller/seller-shop.ts'
import { startApi } from '../../support/console-api.ts'

const open = useStore()

it('shows a subscriber’s access, subscription and credits, found by email', async () => {
  const store = await open()
  const { id } = store.subscribe('solo')
  await store.deliver()
  const api = await startApi(store.hookledger)
  expect(await api.get('/subjects/ada@example.com/summary')).toMatchObject({
    subjects: ['ada'],
    problems: [],
    access: { may_use: [{ entitlement: 'pro' }] },
    subscriptions: [{ subscription_id: id, state: 'active' }],
    credits: [{ credit: 'tokens', balance: '1000' }],
    payments: [{ amount: '2000' }],
  })
})

it('offers to link a purchase that names no user', async () => {
  const store = await open()
  const { order } = store.buy('lifetime', { metadata: {} }, { email: 'guest@example.com' })
  await store.deliver()
  const api = await startApi(store.hookledger)
  const { problems } = await api.get('/subjects/guest@example.com/summary')
  expect(problems).toContainEqual(
    expect.objectContaining({ fix: 'link', cause: expect.stringContaining(` customer ${order}`) }),
  )
})

it('reports an unlinked subscriber once, by the customer id', async () => {
  const store = await open()
  const { customer } = store.subscribe('solo', { metadata: {} })
  await store.deliver()
  await store.reconcile()
  const api = await startApi(store.hookledger)
  expect((await api.get(`/subjects/${customer}/summary`)).problems).toMatchObject([
    { fix: 'link', customer_id: customer },
  ])
  expect(
    (await api.get('/overview')).todo.flatMap(({ code, text }) =>
      code === 'never_checked' ? [] : text,
    ),
  ).toEqual([
    expect.stringContaining(`Customer ${customer} has paid, but is not linked to a user.`),
  ])
})

it('shows and filters by subscription status, also after a merge', async () => {
  const store = await open()
  const subscribe = (subject, price = 'solo') =>
    store.subscribe(price, { metadata: { hookledger: `app:${subject}` } })
  for (const subject of ['ada', 'bob', 'eve']) subscribe(subject)
  const [late, gone] = [subscribe('old-bob', 'team'), subscribe('kim')]
  store.stripe.renewSubscription(late.id, { early: true })
  await store.deliver()
  store.stripe.renewSubscription(late.id, { early: true, outcome: 'failed' })
  store.stripe.cancelSubscription(gone.id)
  store.buy('pack', { metadata: { hookledger: 'app:pat' } })
  await store.deliver()
  const api = await startApi(store.hookledger)
  const { account } = await api.get('/subjects/old-bob/summary')
  expect(account.history.map(({ sale }) => sale).sort()).toEqual(['renewal', 'subscription'])
  expect(account.plans[0].unpaid_bills).toMatchObject([
    {
      id: store.stripe.find('subscription', late.id).latest_invoice,
      amount: '8000',
      has_failed: true,
    },
  ])
  await api.post('/subjects/old-bob/merge', {
    into: 'bob',
    reason: 'the same person',
    confirm: 'old-bob',
  })
  const listed = async (query) =>
    (await api.get('/customers', query)).items.map((row) => `${row.subject} ${row.status}`)
  expect(await listed({})).toEqual([
    'ada active',
    'bob past_due',
    'eve active',
    'kim ended',
    'pat null',
  ])
  expect(await listed({ status: 'past_due' })).toEqual(['bob past_due'])
  const { next: cursor } = await api.get('/customers', { status: 'active', limit: '1' })
  expect(await listed({ status: 'active', cursor })).toEqual(['eve active'])

  expect((await store.billing.overview('bob')).plan).toMatchObject({
    product: 'solo',
    quantity: 1,
    state: 'active',
  })
  expect((await store.billing.overview('kim')).plan).toBeNull()
  expect(['solo', 'constructor', undefined].map(store.billing.isProduct)).toEqual([
    true,
    false,
    false,
  ])
})

it('sums the applied payments and the unreversed refunds of the exports', async () => {
  const store = await open()
  store.subscribe('solo')
  store.clockMs -= 3 * day * 1000
  const [kept, failed] = [store.buy('pack'), store.buy('lifetime')]
  store.stripe.createPrice({
    id: 'price_euro',
    lookupKey: 'euro',
    unitAmount: 700,
    currency: 'eur',
  })
  store.buy('euro')
  store.stripe.refund({ paymentIntent: kept.paymentIntent, amount: 300 })
  const refund = store.stripe.refund({ paymentIntent: failed.paymentIntent })
  await store.deliver()
  store.stripe.failRefund(refund.id)
  await store.deliver()
  await store.bench
    .rows(`insert into ledger_payments (source_id, payment_id, order_id, amount, currency, applied, decision_id)
    select source_id, 'pi_rejected', order_id, 1, currency, false, decision_id from ledger_payments limit 1`)
  const api = await startApi(store.hookledger)
  const { from, to, days } = await api.get('/sales')
  const exported = async (name: string, query = {}) =>
    parse(await api.get(`/export/${name}.csv`, { from, to, ...query }), {
      columns: true,
      bom: true,
    })
  const [payments, refunds] = [await exported('payments'), await exported('refunds')]
  expect(Object.keys(payments[0]).slice(10, 12)).toEqual(['product', 'paid_at'])
  expect([payments.length, refunds.length]).toEqual([5, 2])
  const sold = days.filter((row) => row.payments > 0)
  expect(sold.map((row) => [row.day, row.product ?? '', row.currency, row.sales]).sort()).toEqual(
    payments
      .filter((row) => row.applied === 'true')
      .map((row) => [row.paid_at.slice(0, 10), row.product, row.currency, row.amount])
      .sort(),
  )
  expect(new Set(sold.map((row) => row.day)).size).toBe(2)
  expect(days.filter((row) => row.refunds !== '0')).toMatchObject([
    { product: 'pack', refunds: '300' },
  ])
  expect(refunds.filter((row) => row.reversed === 'false')).toMatchObject([{ amount: '300' }])
  // The report's own files leave out what it does not count.
  expect(await exported('payments', { applied: 'true' })).toHaveLength(4)
  expect(await exported('refunds', { reversed: 'false' })).toMatchObject([{ amount: '300' }])
  const yesterday = new Date(Date.now() - day * 1000).toISOString()
  const products = async (query) =>
    (await api.get('/sales', query)).days.flatMap((row) => (row.payments > 0 ? [row.product] : []))
  expect(await products({ from: yesterday })).toEqual(['solo'])
  expect(await products({ from, to: yesterday })).toEqual(['lifetime', 'pack', null])
  expect(
    parse(
      await api.get('/export/payments.csv', {
        paid_from: from,
        paid_to: yesterday,
        applied: 'true',
      }),
      { columns: true, bom: true },
    ),
  ).toHaveLength(3)
  const untilYesterday = { to: yesterday, applied: 'true' }
  expect(await exported('payments', untilYesterday)).toHaveLength(3)
  expect(await exported('payments', { ...untilYesterday, recorded: 'true' })).toEqual([])
  expect((await api.get('/sales', { to: from })).days).toEqual([])
  expect((await api.ask('GET', '/sales', { query: { from: to, to } })).status).toBe(400)
})

it('counts each refund once, although Lemon Squeezy reports their running total', async () => {
  const seller = await mockLemonSqueezy()
  const shop = await sellerShop({ seller })
  const checkout = await shop.checkout('seller', 'monthly', { customer_email: 'a@example.com' })
  seller.renew(seller.pay(checkout.id, false).subscription, true)
  await shop.settle()
  const order = `lemonsqueezy:sale:invoice-${seller.all('subscription-invoices')[0].id}`
  for (const amount of [600, 100])
    await shop.billing.refund({ order, key: `k${amount}`, amount, reason: 'r', actor: 'a' })
  const api = await startApi(shop.hookledger)
  const { refunds } = await api.get('/subjects/user:42/summary')
  expect(refunds.map(({ amount }) => amount)).toEqual(['100', '600'])
  expect((await api.get('/sales')).days.at(-1)).toMatchObject({ refunds: '700' })
})

it('counts a subscriber once, under the plan that the last change chose', async () => {
  const store = await open()
  store.subscribe('solo')
  const tag = (subject: string) => ({ metadata: { hookledger: `app:${subject}` } })
  store.subscribe('team', tag('cy'))
  const changed = [store.subscribe('team'), store.subscribe('team', tag('bob'))]
  await store.deliver()
  for (const { id } of changed) store.stripe.changeSubscription(id, { price: 'price_solo' })
  await store.deliver()
  const api = await startApi(store.hookledger)
  expect((await api.get('/sales/standing')).plans).toEqual([
    { plan: 'solo', subscribers: 2, trialing: 0, not_paying: 0 },
    { plan: 'team', subscribers: 1, trialing: 0, not_paying: 0 },
  ])
})

it('lists a merged customer once, and keeps addresses from viewers', async () => {
  const store = await open()
  for (const name of ['ada', 'old', 'zoe'])
    store.buy('pack', { metadata: { hookledger: `app:${name}` } }, { email: `${name}@example.com` })
  await store.deliver()
  const api = await startApi(store.hookledger)
  await api.post('/subjects/old/merge', { into: 'new', confirm: 'old', reason: 'one person' })
  const first = await api.get('/customers', { limit: '2' })
  expect(first.items).toMatchObject([
    { subject: 'ada', address: 'ada@example.com' },
    { subject: 'new', address: 'old@example.com', balances: [{ balance: '500' }] },
  ])
  expect(await api.as('viewer').get('/customers', { cursor: first.next })).toMatchObject({
    items: [{ subject: 'zoe', address: null }],
    next: null,
  })
})

it('gives credits once per key, and explains what it refuses', async () => {
  const store = await open()
  const api = await startApi(store.hookledger)
  const body = { subject: 'ada', credit: 'tokens', amount: 5, key: 't-1', reason: 'an outage' }
  const both = await Promise.all([1, 2].map(() => api.post('/credits/grant', body)))
  expect(both.map(({ balance, replayed }) => [balance, replayed]).sort()).toEqual([
    ['5', false],
    ['5', true],
  ])
  for (const [change, status] of [
    [{ amount: 6 }, 409],
    [{ amount: 0 }, 400],
    [{ credit: 'token' }, 400],
    [{ key: 't-3', subject: 'user:undefined' }, 400],
    [{ key: 't-2', expires_at: '2020-01-01T00:00:00Z' }, 400],
  ])
    expect((await api.ask('POST', '/credits/grant', { body: { ...body, ...change } })).status).toBe(
      status,
    )
  expect(await store.billing.balance('ada', 'tokens')).toBe(5)
})
