// @module-tag slow
/** Each mistake raises a finding that names its fix, and the fix serves a catalogue's customers. */
import { expect, test } from 'vitest'
import { syncBilling } from '../../src/billing/import/sync.ts'
import { useStore, type Store } from './store.ts'

const open = useStore()
const served = { pro: 1, seats: 2, tokens: 1050 }

/** Sells a bundle, half of which is refunded, and a subscription. */
function sell(store: Store, input: Parameters<Store['buy']>[1] = {}) {
  store.stripe.refund({ ...store.buy('bundle', input), amount: 1500 })
  store.buy('solo', input)
}

async function evidence(store: Store) {
  return JSON.stringify(await store.column(`select evidence from findings where state = 'open'`))
}

test.each([
  ['of another account', { account: 'acct_other' }, 'use a key of the account that sends'],
  ['without a permission', { permissions: { event: 'read' } }, 'rak_checkout_session_read'],
] as const)('a key %s', async (_, access, fix) => {
  const store = await open()
  store.stripe.setKey('rk_test_wrong', access)
  await store.deploy({ source: { apiKey: 'rk_test_wrong' } })
  sell(store)
  await store.receive(store.take())
  await store.work()
  expect(await evidence(store)).toContain(fix)
  await store.deploy()
  await store.reconcile()
  expect(await store.holdings()).toEqual(served)
  expect(await store.findings()).toEqual([])
})

test('an endpoint without the needed event types', async () => {
  const store = await open()
  store.stripe.setWebhookEndpoints([
    { url: 'https://shop.example/hook', enabledEvents: ['invoice.paid'] },
  ])
  sell(store)
  await store.deliver(store.take(/^invoice.paid/))
  await store.reconcile()
  expect(await store.holdings()).toEqual(served)
  expect(await evidence(store)).toMatch(/not delivered: .*refund.created/)
})

test('a paid price without a subject', async () => {
  const store = await open()
  sell(store, { metadata: { user: 'ada' } })
  await store.deliver()
  await store.bench.rows(`update inbox_deferred set deadline_at = deadline_at - interval '1 hour'`)
  await store.deliver()
  expect(await evidence(store)).toContain('hookledger billing sync')
  await store.deploy({ billing: { subject: ({ metadata }) => metadata['user'] } })
  await syncBilling(store.parts, { apply: { reason: 'test', actor: 'test' } })
  expect(await store.settled()).toEqual(served)
  expect(await store.findings()).toEqual([])
})
