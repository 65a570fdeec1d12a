import { parse } from 'csv-parse/sync'
import { expect, it } from 'vitest'
import { day, useStore } from '../billing/store.ts'
import { startApi } from '../support/console-api.ts'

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
  const exported = async (name: string) =>
    parse(await api.get(`/export/${name}.csv`, { from, to }), { columns: true, bom: true })
  const [payments, refunds] = [await exported('payments'), await exported('refunds')]
  expect(Object.keys(payments[0]).slice(-2)).toEqual(['product', 'paid_at'])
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
  expect((await api.get('/sales', { to: from })).days).toEqual([])
  expect((await api.ask('GET', '/sales', { query: { from: to, to } })).status).toBe(400)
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
