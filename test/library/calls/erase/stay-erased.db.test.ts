// @module-tag slow
// @module-tag isolated
/** The provider keeps what was erased here, and sends it again. */
import { describe, expect, test } from 'vitest'
import { applyErasure } from '../../../../src/library/calls/erase.ts'
import { importBilling } from '../../../../src/billing/import/import.ts'
import { syncBilling } from '../../../../src/billing/import/sync.ts'
import { indexCustomers } from '../../../../src/engine/maintenance/customer-index.ts'
import { continueErasures } from '../../../../src/engine/maintenance/erasures.ts'
import { products, useStore } from '../../../billing/store.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../../providers/shared/seller/mocks.ts'
import { sellerShop } from '../../../providers/shared/seller/seller-shop.ts'

const open = useStore()
const by = { reason: 'account deleted', actor: 'test' }
const [subject, address] = ['user:1001', 'ada@example.com']
const ada = { metadata: { hookledger: `app:${subject}` }, customerEmail: address }
const dayMs = 86_400_000

const erase = (store, more = {}) =>
  applyErasure(store.bench.db, { subject, confirm: subject, also: [address], ...by, ...more })
const traces = (store) => store.column(`select place from erasure_scan('{${subject},${address}}')`)

async function maintain({ bench: { db } }) {
  await indexCustomers(db, Infinity)
  await continueErasures(db, Infinity)
}

/** A store in which the subject has bought once. */
async function withBuyer(options?) {
  const store = await open(options)
  const sale = store.buy('bundle', ada)
  await store.deliver()
  return { store, sale }
}

describe('an erased subject stays erased', () => {
  test('through sync and a late refund, which still apply', async () => {
    const { store, sale } = await withBuyer()
    const { pseudonym } = await erase(store)
    const bundle = { ...products.bundle, entitlements: { seats: 3 } }
    await store.deploy({ billing: { products: { ...products, bundle } } })
    expect(await syncBilling(store.parts, { apply: by })).toMatchObject({ unfinished: [] })
    expect(await store.holdings(pseudonym)).toEqual({ seats: 3, tokens: 100 })
    expect(await traces(store)).toEqual([])

    store.clockMs = Date.now() + 1000
    store.stripe.refund(sale)
    expect(await store.settled(pseudonym)).toEqual({})
    await maintain(store)
    expect(await traces(store)).toEqual([])
    expect(await store.failedChecks()).toEqual([])
  })

  test('through import, reconciliation and webhooks of purchases that were never recorded', async () => {
    const store = await open({ billing: { subject: ({ email }) => `email:${email}` } })
    store.clockMs -= dayMs
    store.buy('bundle', {
      ...ada,
      customerEmail: undefined,
      customer: store.stripe.createCustomer({ email: address }).id,
    })
    store.take()
    store.clockMs += dayMs
    store.buy('bundle', ada)
    await store.deliver()
    store.buy('lifetime', ada)
    store.buy('pack', { ...ada, metadata: {} })
    store.take()
    store.subscribe('team', { metadata: ada.metadata })
    const late = store.take()
    const { pseudonym } = await erase(store)

    await importBilling(store.parts, { apply: by, link: true })
    expect(await traces(store)).toEqual([])
    await store.deliver(late)
    await store.reconcile()
    await maintain(store)
    expect(await traces(store)).toEqual([])
    expect(await store.holdings(pseudonym)).toEqual({ pro: 1, seats: 5, tokens: 4600 })
    expect(await store.findings()).toEqual([])
    expect(await store.failedChecks()).toEqual([])
  })

  test('when reconciliation finds the sale of an event that was given up', async () => {
    const { store } = await withBuyer()
    store.buy('lifetime', { ...ada, metadata: {} })
    await store.deliver()
    await erase(store, { giveUp: true })
    await store.reconcile()
    await maintain(store)
    expect(await traces(store)).toEqual([])
  })

  test.each(Object.entries({ mockPaddle, mockPolar, mockLemonSqueezy }))(
    'through a late webhook on %s',
    async (_, mock) => {
      const seller = await mock()
      const shop = await sellerShop({ seller })
      const buy = async () => seller.pay((await shop.checkout('seller', 'once')).id, false)
      await buy()
      await shop.settle()
      await buy()
      expect(await shop.hookledger.erase({ subject: 'user:42', ...by })).toEqual({ status: 'done' })
      expect(await shop.settle()).toEqual({ access: [], tokens: 0 })
      expect(await shop.rows(`select * from hookledger.erasure_scan('{user:42}')`)).toEqual([])
    },
  )
})

describe('a later sale', () => {
  test('is fulfilled under the same name, and keeps its events', async () => {
    const { store } = await withBuyer()
    await erase(store)
    store.clockMs = Date.now()
    store.buy('pack', ada)
    const events = store.take()
    await store.deliver(events)
    await maintain(store)
    expect(await store.holdings(subject)).toEqual({ tokens: 500 })
    expect(await store.column('select event_key from payloads')).toHaveLength(events.length)
  })

  test('of the erased customer waits for a subject instead of going to the pseudonym', async () => {
    const store = await open()
    const { id: customer } = store.stripe.createCustomer()
    await store.link(customer, subject)
    await erase(store)
    store.clockMs = Date.now()
    store.buy('pack', { customer, metadata: {} })
    await store.deliver()
    await store.link(customer, 'user:2')
    expect(await store.settled('user:2')).toEqual({ tokens: 500 })
  })
})

describe('hookledger.erase', () => {
  test('refuses a running subscription, then waits for queued events, and a worker finishes', async () => {
    const store = await open()
    const { id } = store.subscribe('solo', { metadata: ada.metadata })
    await store.deliver()
    const request = { subject, ...by }
    await expect(store.hookledger.erase(request)).rejects.toMatchObject({
      code: 'HKL_BILLING_SUBSCRIBED',
    })
    store.stripe.cancelSubscription(id)
    await store.deliver()
    store.buy('pack', ada)
    await store.receive(store.take())
    expect(await store.hookledger.erase(request)).toEqual({ status: 'pending' })
    expect(await store.holdings(subject)).toEqual({ tokens: 1000 })

    await store.deliver()
    await store.hookledger.runOnce({ budgetMs: 30_000, checks: false })
    expect(await traces(store)).toEqual([])
    expect(await store.column('select reason from erasures')).toEqual([by.reason])
    expect(await store.hookledger.erase(request)).toEqual({ status: 'done' })
  })

  test('refuses a subscription that starts while it searches', async () => {
    const { store } = await withBuyer()
    // The search reads this table, which a sale does not need. So this lock stands for a long history.
    const blocker = await store.bench.pool.connect()
    await blocker.query('begin; lock table erasure_requests')
    const erasing = store.hookledger.erase({ subject, ...by }).catch(({ code }) => code)
    await expect
      .poll(() =>
        store.column(
          "select 1 from pg_locks join pg_stat_activity using (pid) where datname = current_database() and not granted and relation = 'erasure_requests'::regclass",
        ),
      )
      .toEqual([1])
    store.subscribe('solo', { metadata: ada.metadata })
    await store.deliver()
    await blocker.query('commit')
    blocker.release()
    expect(await erasing).toBe('HKL_BILLING_SUBSCRIBED')
    expect(
      await store.column('select distinct subject from orders where subject is not null'),
    ).toEqual([subject])
  })

  test.each([{ subject }, { ...by }, { ...by, subject, actor: ' ' }, undefined])(
    'refuses %j',
    async (request) => {
      const { hookledger } = await open()
      await expect(hookledger.erase(request)).rejects.toMatchObject({ code: 'HKL_ERASE_INVALID' })
    },
  )
})
