// @module-tag long
// @module-tag isolated
/** What `billing import`, `billing sync` and `reconcile` report must have happened, whichever workers run. */
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { importBilling } from '../../src/billing/import/import.ts'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { run } from '../cli/memory-world.ts'
import { license } from './app-workflows.ts'
import { products, useStore } from './store.ts'

const open = useStore()
const apply = { reason: 'test', actor: 'test' }
const workshop = { ids: { stripe: 'workshop' }, entitlements: ['ticket'] }
const withWorkshop = { products: { ...products, workshop } }

/** Lets the deployed worker have the first turn whenever the command is about to decide. */
async function deployBeside(store, options) {
  const old = store.hookledger
  await store.deploy(options)
  const { parts } = store
  const workOff = parts.workOff.bind(parts)
  vi.spyOn(parts, 'workOff').mockImplementation(async (keys) => {
    await store.work(old)
    await workOff(keys)
  })
  return old
}

function cli(store, ...line) {
  vi.stubEnv('BILLING_TEST_API_BASE', store.url)
  onTestFinished(() => void vi.unstubAllEnvs())
  return run([...line, '--config', 'test/billing/import.config.ts'], {
    variables: { DATABASE_URL: store.bench.database.url },
  })
}

describe('beside a worker with another catalogue', () => {
  test('sync and import grant what they report', async () => {
    const store = await open()
    store.buy('workshop')
    await store.deliver()
    store.clockMs -= 86_400_000
    store.buy('workshop', { metadata: { hookledger: 'app:bob' } })
    store.take()
    await deployBeside(store, { billing: withWorkshop })
    expect(await syncBilling(store.parts, { apply })).toMatchObject({ unfinished: [] })
    expect(await store.holdings()).toEqual({ ticket: 1 })
    expect(await importBilling(store.parts, { apply })).toMatchObject({ sales: 1, unfinished: [] })
    expect(await store.holdings('bob')).toEqual({ ticket: 1 })
    expect(await store.column('select event_key from command_events')).toEqual([])
  })

  test('sync applies a new billing.subject, which does not change the version', async () => {
    const store = await open()
    store.buy('lifetime', { metadata: { user: 'ada' } })
    await store.deliver()
    await deployBeside(store, { billing: { subject: ({ metadata }) => metadata['user'] } })
    expect(await syncBilling(store.parts, { apply })).toMatchObject({ unfinished: [] })
    expect(await store.holdings()).toEqual({ pro: 1 })
  })

  test("a worker without billing does not give an imported sale to the app's workflow", async () => {
    const workflows = [license]
    const store = await open({ billing: null, workflows })
    store.buy('lifetime', { clientReferenceId: 'ada' })
    await deployBeside(store, { workflows })
    expect(await importBilling(store.parts, { apply })).toMatchObject({ sales: 1, unfinished: [] })
    expect(await store.holdings()).toEqual({ pro: 1 })
  })

  test('an import that waits for its subject is left to its catalogue or a later one', async () => {
    const store = await open()
    store.clockMs -= 86_400_000
    const { order } = store.buy('workshop', { metadata: {} })
    const old = await deployBeside(store, { billing: withWorkshop })
    expect(await importBilling(store.parts, { apply })).toMatchObject({
      unfinished: [{ id: order }],
    })
    await store.link(order, 'ada')
    await store.work(old)
    expect(await store.column('select state from webhook_inbox')).toEqual(['pending'])
    await store.deploy({ billing: { ...withWorkshop, grace: { days: 1 } } })
    await store.work()
    expect(await store.holdings()).toEqual({ ticket: 1 })
  })
})

test('reconcile fulfills a lost sale itself when no worker runs', async () => {
  const store = await open()
  store.buy('lifetime')
  expect(await cli(store, 'reconcile')).toMatchObject({ code: 0 })
  expect(await store.holdings()).toEqual({ pro: 1 })
})

test('sync lists sales that lack a credit, and only --grant-credits grants it, once', async () => {
  const pack = { ...products.pack, credits: { token: 500 } }
  const store = await open({ billing: { products: { ...products, pack } } })
  store.clockMs -= 86_400_000
  store.buy('pack', { metadata: { hookledger: 'app:imported' } })
  store.take()
  store.clockMs += 86_400_000
  const sale = store.buy('pack')
  store.stripe.refund({ ...sale, amount: 200 })
  store.stripe.refund(store.buy('pack', { metadata: { hookledger: 'app:refunded' } }))
  await store.deliver()
  await importBilling(store.parts, { apply })
  await store.deploy()

  for (const flags of [[], ['--apply']]) {
    const { code, stdout } = await cli(store, 'billing', 'sync', ...flags)
    expect(code).toBe(3)
    expect(stdout).toContain(`less refunds (1):\n  ${sale.order} (ada): 500 tokens`)
  }
  expect(await cli(store, 'billing', 'sync', '--grant-credits')).toMatchObject({ code: 0 })
  expect(await store.holdings()).toEqual({})
  store.hooks.length = 0
  const grant = () => syncBilling(store.parts, { apply, grantCredits: true })
  await Promise.all([grant(), grant()])
  expect(await store.settled()).toEqual({ tokens: 400 })
  expect(store.hooks).toEqual([])
  for (const other of ['imported', 'refunded']) expect(await store.holdings(other)).toEqual({})
  expect(await cli(store, 'billing', 'sync', '--apply')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('nothing to change'),
  })

  // Only the newest configuration ignores unhandled events, and that was the command line's.
  await store.deploy({ billing: { grace: { days: 1 } } })
  store.stripe.refund({ ...sale, amount: 300 })
  expect(await store.settled()).toEqual({ tokens: 250 })
  const items = [{ product: 'pack', quantity: 1 }]
  expect(store.hooks).toMatchObject([{ hook: 'refunded', items }])
  expect((await store.billing.overview('ada')).purchases).toMatchObject([{ items }])
  await store.reconcile()
  expect(await store.findings()).toEqual([])
  expect(await store.failedChecks()).toEqual([])
})

test('--grant-credits follows a plan change within the period', async () => {
  const bare = (product) => ({ ...product, credits: {} })
  const store = await open({
    billing: { products: { ...products, solo: bare(products.solo), team: bare(products.team) } },
  })
  const change = (subject) => {
    const { id } = store.subscribe('team', { metadata: { hookledger: `app:${subject}` } })
    store.stripe.changeSubscription(id, { price: 'price_solo', proration: 'invoice', elapsed: 0.5 })
  }
  change('ada')
  await store.deliver()
  await store.deploy()
  change('bob')
  await store.deliver()
  await syncBilling(store.parts, { apply, grantCredits: true })
  expect(await store.holdings()).toEqual(await store.holdings('bob'))
  expect((await store.holdings()).tokens).toBeCloseTo(2500, -1)
})

test('sync --keep-terms previews, and then ends the reports of an added entitlement', async () => {
  const store = await open()
  const { order } = store.buy('lifetime')
  await store.deliver()
  const lifetime = { ids: { stripe: 'lifetime' }, entitlements: ['pro', 'ai'] }
  await store.deploy({ billing: { products: { lifetime } } })
  await store.reconcile()
  const keep = (...flags) => cli(store, 'billing', 'sync', '--keep-terms', ...flags)
  expect((await keep()).stdout).toContain(`${order} (ada): without ai`)
  expect((await keep('--grant-credits', '--apply')).code).toBe(2)
  expect(await store.findings()).toEqual(['entitlement_missing'])
  expect([(await keep('--apply')).code, await store.findings()]).toEqual([0, []])
})
