// @module-tag slow
/** A success page that is opened after its sale is served needs no request. Every other one still asks Stripe. */
import { expect, onTestFinished, test } from 'vitest'
import { backUpChecked } from '../support/backup.ts'
import { setDeadlines } from '../support/deadlines.ts'
import { statementCounter } from '../support/statements.ts'
import { useStore } from './store.ts'

const open = useStore()
const by = { reason: 'test', actor: 'test' }
const pro = [{ entitlement: 'pro', quantity: 1, validUntil: null }]

/** The result of a `confirm`, and whether it made a request. */
async function confirm(store, id: string, subject = 'ada') {
  const requests = () => store.stripe.log.entries('api_call').length
  const before = requests()
  const result = await store.billing.confirm({ id, subject })
  return { ...result, asked: requests() > before }
}

async function served() {
  const store = await open()
  const sale = store.buy('lifetime')
  await store.deliver()
  return { store, ...sale }
}

test.each(['webhook', 'confirm'])(
  'a sale that its %s has served costs two statements',
  async (first) => {
    const store = await open()
    const { id } = store.buy('lifetime')
    const paid = { outcome: 'decided', state: 'paid', entitlements: pro }
    if (first === 'webhook') await store.deliver()
    else expect(await confirm(store, id)).toEqual({ ...paid, asked: true })
    const { result, statements } = await statementCounter(store.bench.pool)(() =>
      confirm(store, id),
    )
    expect(result).toEqual({ ...paid, asked: false })
    expect(statements).toBe(2)
  },
)

test('another subject learns nothing, until the two are merged', async () => {
  const { store, id } = await served()
  expect(await confirm(store, id, 'eve')).toEqual({ outcome: 'unknown', asked: true })
  await store.bench.db.transaction((tx) =>
    store.hookledger.mergeSubjects(
      { query: (text, values) => tx.execute({ text, values }) },
      { from: 'ada', into: 'eve', ...by },
    ),
  )
  for (const subject of ['ada', 'eve'])
    expect(await confirm(store, id, subject)).toMatchObject({ entitlements: pro, asked: false })
})

test('a refund shows once it is recorded', async () => {
  const { store, id, paymentIntent } = await served()
  store.stripe.refund({ paymentIntent, amount: 100 })
  await store.deliver()
  expect(await confirm(store, id)).toMatchObject({ state: 'paid', entitlements: pro })
  store.stripe.refund({ paymentIntent })
  await store.deliver()
  expect(await confirm(store, id)).toEqual({
    outcome: 'decided',
    state: 'refunded',
    entitlements: [],
    asked: false,
  })
})

test.each([
  ['won', 'paid', pro],
  ['lost', 'lost', []],
])('a dispute shows, also when it is %s', async (outcome, state, entitlements) => {
  const { store, id, paymentIntent } = await served()
  const dispute = store.stripe.openDispute({ paymentIntent })
  await store.deliver()
  expect(await confirm(store, id)).toMatchObject({ state: 'disputed', entitlements: [] })
  store.stripe.closeDispute(dispute.id, outcome)
  await store.deliver()
  expect(await confirm(store, id)).toEqual({
    outcome: 'decided',
    state,
    entitlements,
    asked: false,
  })
})

test('a sale whose hook fails is not reported as served', async () => {
  const paid = () => Promise.reject(new Error('the hook fails'))
  const store = await open({ billing: { inTransaction: { paid } } })
  const { id } = store.buy('lifetime')
  await store.deliver()
  onTestFinished(setDeadlines({ confirm: 2000 }))
  expect(await confirm(store, id)).toEqual({ outcome: 'pending', asked: true })
  expect(await store.holdings()).toEqual({})
})

test('a sale of an unknown price, which has given nothing, is fetched', async () => {
  const store = await open()
  const { id } = store.buy('workshop')
  await store.deliver()
  expect(await store.findings()).toEqual(['unknown_price'])
  expect(await confirm(store, id)).toMatchObject({ entitlements: [], asked: true })
})

test('a sale that is held until its buyer is known is fetched', async () => {
  const store = await open()
  const { id } = store.buy('lifetime', { metadata: {} })
  await store.deliver()
  onTestFinished(setDeadlines({ confirm: 2000 }))
  expect(await confirm(store, id)).toEqual({ outcome: 'pending', asked: true })
})

test('a sale that a restore has lost is fetched', async () => {
  const store = await open()
  const restore = await backUpChecked(store.bench.pool, store.hookledger)
  const { id } = store.buy('lifetime')
  await store.deliver()
  await restore()
  expect(await confirm(store, id)).toMatchObject({ asked: true })
})

test('the sale of an erased buyer is unknown under both names', async () => {
  const store = await open()
  const { id } = store.buy('lifetime', { metadata: { hookledger: 'app:user:ada' } })
  await store.deliver()
  expect(await store.hookledger.erase({ subject: 'user:ada', ...by })).toEqual({ status: 'done' })
  const [pseudonym] = await store.column('select subject from orders')
  expect(pseudonym).toMatch(/^erased:/)
  for (const subject of ['user:ada', pseudonym])
    expect(await confirm(store, id, subject)).toEqual({ outcome: 'unknown', asked: true })
})

test("a second checkout and a subscription's are fetched, and an invoice is no checkout", async () => {
  const { store } = await served()
  expect(await confirm(store, store.buy('pack').id)).toMatchObject({ state: 'paid', asked: true })
  const { id } = store.buy('solo')
  await store.deliver()
  expect(await confirm(store, id)).toMatchObject({ state: 'active', asked: true })
  const [invoice] = store.stripe.all('invoice')
  expect(await confirm(store, invoice.id)).toMatchObject({ outcome: 'unknown' })
})
