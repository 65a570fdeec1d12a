// @module-tag long
// @module-tag isolated
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { endShadow } from '../../src/recovery/repair/shadow/shadow.ts'
import { run } from '../cli/memory-world.ts'
import { journal, license, plans } from './app-workflows.ts'
import { products, useStore } from './store.ts'

const open = useStore()
const apply = { reason: 'test', actor: 'test' }
const anHourAgo = () => new Date(Date.now() - 3_600_000)
const workshop = { ids: { stripe: 'workshop' }, entitlements: ['ticket'], credits: { tokens: 7 } }

test('a sale from before the cutover is opened by a delivery or a range, unless it was handled', async () => {
  const store = await open({ billing: null, handlers: [journal] })
  const handled = store.buy('bundle', { metadata: {} })
  await store.deliver()
  store.buy('pack')
  store.take()
  store.buy('lifetime')
  await store.deploy({ billing: { subject: () => 'ada' } })
  await store.reconcile()
  await store.billing.confirm({ id: handled.id, subject: 'ada' })
  expect(await store.holdings()).toEqual({})
  expect(await store.settled()).toEqual({ pro: 1 })
  await store.reconcile(anHourAgo())
  expect(await store.holdings()).toEqual({ pro: 1, tokens: 500 })
  expect(await store.findings()).toEqual([])
})

test('a sale recorded in shadow mode gets access afterwards', async () => {
  const billing = { products: { bundle: { ...products.bundle, credits: undefined } } }
  const store = await open({ billing, shadow: ['billing-stripe-sale'] })
  const sale = store.buy('bundle')
  const access = () => store.deliver().then(() => store.hookledger.entitlements('ada'))
  expect(await access()).toEqual([])
  await store.deploy({ billing })
  await endShadow(store.bench.db, store.parts.config, 'billing-stripe-sale', apply, {})
  store.stripe.refund({ ...sale, amount: 100 })
  expect(await access()).toMatchObject([{ entitlement: 'seats', quantity: 2 }])
})

test('an earlier subscriber is not welcomed again at a renewal before the import', async () => {
  const store = await open()
  store.clockMs -= 30 * 86_400_000
  const { id } = store.subscribe('solo')
  store.take()
  store.clockMs = Date.now()
  store.stripe.renewSubscription(id)
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1000 })
  expect(store.hooks.map(({ hook }) => hook)).toEqual(['paid'])
})

describe('import', () => {
  test('grants access only, resumes after a failure, and nothing adds credits or hooks later', async () => {
    const store = await open({ billing: null })
    const kept = store.buy('bundle')
    store.stripe.failRefund(store.stripe.refund(kept).id)
    store.stripe.refund(store.buy('bundle'))
    store.stripe.closeDispute(store.stripe.openDispute(store.buy('bundle')).id, 'lost')
    store.buy('workshop')
    store.stripe.cancelSubscription(store.subscribe('team').id)
    const { id } = store.subscribe('solo')
    await store.deploy()
    expect(await importBilling(store.parts, {})).toMatchObject({
      subscriptions: 1,
      sales: 6,
      unknown_prices: ['workshop'],
    })
    expect(await store.column('select event_id from inbox_events')).toEqual([])

    const fault = store.stripe.fault({
      match: { path: '/v1/invoices' },
      respond: { status: 403, body: { error: { type: 'invalid_request_error' } } },
    })
    await expect(importBilling(store.parts, { apply })).rejects.toThrow()
    fault.remove()
    expect(await importBilling(store.parts, { apply })).toMatchObject({
      already_recorded: 5,
      sales: 2,
      unfinished: [],
    })
    expect(await store.holdings()).toEqual({ pro: 1, seats: 2 })

    await store.deliver()
    await store.reconcile(anHourAgo())
    await store.deploy({ billing: { products: { ...products, workshop } } })
    await syncBilling(store.parts, { apply })
    expect(await store.settled()).toEqual({ pro: 1, seats: 2, ticket: 1 })
    expect(store.hooks).toEqual([])

    store.clockMs = Date.now()
    store.stripe.renewSubscription(id)
    store.stripe.refund(kept)
    expect(await store.settled()).toEqual({ pro: 1, ticket: 1, tokens: 1000 })
    expect(store.hooks.map(({ hook }) => hook).sort()).toEqual(['paid', 'refunded'])
    expect(await store.findings()).toEqual([])
    expect(await store.failedChecks()).toEqual([])
  })

  test('leaves a checkout that was paid after the cutover to its webhook', async () => {
    const store = await open()
    store.clockMs -= 86_400_000
    store.buy('lifetime')
    const delayed = store.buy('pack', {}, { outcome: 'unpaid' })
    store.clockMs += 86_400_000
    store.stripe.asyncPaymentSucceeded(delayed.id)
    expect(await importBilling(store.parts, { apply })).toMatchObject({ sales: 1 })
    expect(await store.settled()).toEqual({ pro: 1, tokens: 500 })
    expect(store.hooks.map(({ order }) => order)).toEqual([delayed.order])
  })

  test("skips a workflow's objects until it takes them over", async () => {
    const workflows = [license, plans]
    const store = await open({ billing: null, workflows })
    const sale = store.buy('bundle', { metadata: {}, clientReferenceId: 'ada' })
    const unlisted = store.buy('workshop', { metadata: {}, clientReferenceId: 'bob' })
    const { id } = store.subscribe('solo', { metadata: { org: 'ada' } })
    await store.deliver()
    await store.deploy({ workflows })
    expect(await importBilling(store.parts, { apply })).toMatchObject({
      sales: 0,
      owned: { license: 2, plans: 2 },
    })
    expect(await importBilling(store.parts, { apply, takeOver: 'license' })).toMatchObject({
      taken_over: 1,
      unfinished: [{ id: unlisted.id }],
    })
    expect(await store.holdings()).toEqual({ plan: 1, seats: 2 })
    expect(await store.holdings('bob')).toEqual({ license: 1 })
    await importBilling(store.parts, { apply, takeOver: 'plans' })
    await store.reconcile(anHourAgo())
    expect(await store.holdings()).toEqual({ pro: 1, seats: 2 })
    store.stripe.refund(sale)
    store.stripe.renewSubscription(id)
    expect(await store.settled()).toEqual({ pro: 1, tokens: 1000 })
    await store.reconcile()
    expect(await store.findings()).toEqual([])
    expect(await store.failedChecks()).toEqual([])
  })

  test('on the command line previews, links, and exits with 3 for what is left', async () => {
    const store = await open({ billing: null })
    const [one, shared] = [store.stripe.createCustomer().id, store.stripe.createCustomer().id]
    store.buy('lifetime', { customer: one })
    store.buy('lifetime', { customer: one, metadata: {} })
    store.buy('lifetime', { customer: shared })
    store.buy('lifetime', { customer: shared, metadata: { hookledger: 'app:bob' } })
    const guest = store.buy('lifetime', { metadata: {} })
    vi.stubEnv('BILLING_TEST_API_BASE', store.url)
    onTestFinished(() => void vi.unstubAllEnvs())
    const cli = (...line: string[]) =>
      run([...line, '--config', 'test/billing/import.config.ts'], {
        variables: { DATABASE_URL: store.bench.database.url },
      })
    expect(await cli('billing', 'import', '--link')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`${one}: ada`),
    })
    expect(await store.column('select subject from customer_links')).toEqual([])
    const applied = await cli('billing', 'import', '--link', '--apply', '--json')
    expect(applied.code).toBe(3)
    expect(JSON.parse(applied.stdout)).toMatchObject({
      sales: 5,
      ambiguous_customers: [shared],
      unfinished: [{ id: guest.order }],
    })
    expect(
      await cli('subject', 'link', guest.order, 'eve', '--source', 'stripe', '--reason', 'test'),
    ).toMatchObject({ code: 0 })
    expect(await cli('billing', 'import', '--apply')).toMatchObject({ code: 0 })
    expect(await store.column('select subject from orders order by 1')).toEqual([
      'ada',
      'ada',
      'ada',
      'bob',
      'eve',
    ])
    expect((await cli('billing', 'sync')).stdout).toContain('nothing to change')
    expect((await cli('explain', guest.paymentIntent)).stdout).toContain(guest.order)
    expect((await cli('doctor', '--verbose')).stdout).toMatch(
      /Customer portal\n.*refunds need write permission for\n +Subscriptions\n +Charges and Refunds\n +Invoices/,
    )
  })
})

test('sync grants what was unknown and restates access, but resizes no lot', async () => {
  const store = await open()
  store.buy('', { lines: [{ price: 'price_bundle' }, { price: 'price_workshop' }] })
  store.buy('lifetime', { metadata: { user: 'ada' } })
  store.buy('workshop', { metadata: { hookledger: 'other:ada' } })
  store.subscribe('gold')
  expect(await store.settled()).toEqual({ seats: 2, tokens: 100 })
  const bundle = { ...products.bundle, entitlements: { seats: 5 }, credits: { tokens: 999 } }
  const gold = { ids: { stripe: 'gold' }, entitlements: ['gold'], credits: { tokens: 20 } }
  await store.deploy({
    billing: {
      products: { ...products, bundle, workshop, gold },
      subject: ({ metadata }) => metadata['user'],
    },
  })
  const { changes } = await syncBilling(store.parts, {})
  expect(changes.map(({ change }) => change)).toContain(
    'grant workshop × 1, seats: 2 to 5, ticket: 0 to 1',
  )
  expect(await store.settled()).toEqual({ seats: 2, tokens: 100 })
  expect(await syncBilling(store.parts, { apply })).toMatchObject({ changes, unfinished: [] })
  expect(await store.holdings()).toEqual({ gold: 1, pro: 1, seats: 5, ticket: 1, tokens: 127 })
  expect(await store.findings()).toEqual([])
  expect(await syncBilling(store.parts, { apply })).toMatchObject({ changes: [] })
})

test('sync applies changed refund and dispute options to past sales', async () => {
  const store = await open({ billing: { partialRefund: 'revoke' } })
  store.stripe.refund({ ...store.buy('lifetime'), amount: 100 })
  store.stripe.openDispute(store.buy('bundle'))
  expect(await store.settled()).toEqual({})
  await store.deploy({ billing: { openDispute: 'keep' } })
  const { changes } = await syncBilling(store.parts, { apply })
  expect(changes.map(({ change }) => change).sort()).toEqual([
    'disputed to paid',
    'refunded to paid',
  ])
  expect(await store.holdings()).toEqual({ pro: 1, seats: 2, tokens: 100 })
})
