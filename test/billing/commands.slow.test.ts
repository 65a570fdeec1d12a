/** What `billing import`, `billing sync` and `reconcile` report must have happened, whichever workers run. */
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { importBilling } from '../../src/import/billing/import.ts'
import { syncBilling } from '../../src/import/billing/sync.ts'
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
