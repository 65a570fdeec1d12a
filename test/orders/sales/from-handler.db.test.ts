// @module-tag slow
/** An app replaces a stored handler with `creates`, and a sale is reached before reconciliation has held it. */
import { handle, stripe } from 'hookledger'
import { describe, expect, it, onTestFinished } from 'vitest'
import { club, useSalesShop } from './scene.ts'

const open = useSalesShop()
const completed = 'checkout.session.completed'
const succeeded = 'payment_intent.succeeded'
const handling = (type) => ({ handlers: [handle('stripe', type, async () => {})] })
const openWith = (type, more = {}) => open({}, { orders: undefined, ...handling(type), ...more })
const reload = (shop, id) =>
  shop.hookledger.orders.confirm({ id, source: 'stripe', payment: id, timeoutMs: 30_000 })

const delays = {
  debit: [{}, { outcome: 'unpaid' }, 'asyncPaymentSucceeded'],
  capture: [{ manualCapture: true }, {}, 'captureSession'],
  "subscription's debit": [{ lines: club }, { outcome: 'unpaid' }, 'asyncPaymentSucceeded'],
}

/** Completes a checkout half an hour ago, and collects its money now. The later events are not delivered. */
async function payLate(shop, delay) {
  const [session, buyer, collect] = delays[delay]
  shop.agoMs = 1_800_000
  const { id } = shop.buy(session, buyer)
  await shop.deliver()
  shop.agoMs = 2000
  shop.stripe[collect](id)
  return id
}

describe('the success page', () => {
  it.each([
    ['debit', 'checkout.session.async_payment_succeeded'],
    ['debit', 'charge.succeeded'],
    ['capture', succeeded],
    ["subscription's debit", completed],
  ])('holds a %s after a handler of %s', async (delay, type) => {
    const shop = await openWith(type)
    const id = await payLate(shop, delay)
    await shop.deliver().then(() => shop.deploy())
    await reload(shop, id)
    expect(await shop.summary()).toBe('held payment_held')
  })

  it('holds a sale whose handler ran while billing deferred the event', async () => {
    const products = { ebook: { ids: { stripe: 'price_ebook' }, entitlements: ['ebook'] } }
    const shop = await openWith(completed, { billing: { products } })
    const { id } = shop.buy()
    await shop.deliver()
    expect(
      await shop.column(`select kind from ledger_decisions where evidence ? 'handler'`),
    ).toEqual(['deferred'])
    await shop.deploy()
    await reload(shop, id)
    expect(await shop.summary()).toBe('held payment_held')
  })

  it("delivers a checkout that was open during the deploy, despite another sale's event", async () => {
    const shop = await openWith(completed)
    shop.agoMs = 20_000
    const { id } = shop.stripe.createSession({ amount: 4900 })
    shop.agoMs = 10_000
    shop.buy()
    await shop.deliver()
    // The handler stays, and the buyer reaches the page before the worker has fetched the sale.
    await shop.deploy({ creates: () => Promise.reject(new Error('not yet')) }, handling(completed))
    shop.agoMs = 2000
    shop.stripe.completeSession(id)
    await shop.deliver()
    await shop.rows(`update fetches set due_at = now() + interval '1 hour'`)
    await shop.deploy({}, handling(completed))
    expect(await reload(shop, id)).toMatchObject({ state: 'paid' })
  })
})

describe('a later webhook', () => {
  it.each(Object.keys(delays))('holds a %s whose checkout the handler took', async (delay) => {
    const shop = await openWith(completed)
    await payLate(shop, delay)
    await shop.deploy().then(() => shop.deliver())
    expect(await shop.summary()).toBe('held payment_held')
  })

  it('holds a card payment whose first event the handler took, and delivers the next sale', async () => {
    const shop = await openWith(completed)
    shop.buy()
    await shop.deliver(shop.events.filter(({ type }) => type === completed))
    await shop.deploy()
    shop.buy()
    await shop.deliver()
    expect(await shop.summary()).toBe('held paid delivered payment_held')
  })
})

describe('a handler that stays beside creates', () => {
  const kept = handling(completed)

  it.each(['deliver', 'reconcile'])('holds a sale that creates had declined: %s', async (way) => {
    const shop = await open({ creates: () => false }, kept)
    shop.buy()
    await shop.deliver(shop.events.filter(({ type }) => type === completed))
    await shop.deploy({}, kept)
    await shop[way]()
    expect(await shop.summary()).toBe('held payment_held')
  })

  it('holds a debit from a rollback after the known version has returned', async () => {
    const shop = await open({}, kept)
    await shop.deploy({}, { ...kept, orders: undefined })
    await payLate(shop, 'debit')
    await shop.rows(
      `update workflow_versions set first_registered_at = first_registered_at - interval '9 days'`,
    )
    await shop.deploy({}, kept).then(() => shop.deliver())
    expect(await shop.summary()).toBe('held payment_held')
  })

  it('causes no search of the inbox after a deploy that leaves orders as it was', async () => {
    const shop = await open()
    await shop.deploy({}, kept)
    // A search would now fail the sale.
    await shop.rows('alter function candidate_decisions rename to no_search')
    onTestFinished(() => shop.rows('alter function no_search rename to candidate_decisions'))
    shop.buy()
    await shop.deliver()
    expect(await shop.summary()).toBe('paid delivered')
  })
})

describe('a source that gets its account in the same deploy', () => {
  const earlier = {
    'creates had declined': () => open({ creates: () => false }, handling(completed)),
    'preceded creates': () => openWith(completed),
  }

  it.each([
    ['creates had declined', 'deliver', 'held payment_held'],
    ['creates had declined', 'reload', 'held payment_held'],
    // Reconciliation does not offer what was declined under a former name.
    ['creates had declined', 'reconcile', ''],
    ['preceded creates', 'deliver', 'held payment_held'],
    ['preceded creates', 'reload', 'held payment_held'],
    ['preceded creates', 'reconcile', 'held payment_held'],
  ])('does not deliver a sale that %s: %s', async (history, way, summary) => {
    const shop = await earlier[history]()
    const { id } = shop.buy()
    await shop.deliver(shop.events.filter(({ type }) => type === completed))
    shop.access.account = 'main'
    await shop.deploy()
    await (way === 'reload' ? reload(shop, id) : shop[way]())
    expect(await shop.summary()).toBe(summary)
  })
})

it('delivers a sale that creates accepts from only one of two sources on an account', async () => {
  const shop = await open()
  const sources = { stripe: stripe(shop.access), second: stripe(shop.access) }
  await shop.deploy(
    { creates: ({ source }) => source === 'second' },
    { sources, ...handling(completed) },
  )
  shop.buy()
  await shop.deliver([...shop.events])
  expect(await shop.summary()).toBe('')
  await shop.deliver(undefined, { source: 'second' })
  expect(await shop.summary()).toBe('paid delivered')
})
