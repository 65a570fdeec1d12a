// @module-tag slow
import { adviceFor } from '../../../src/monitoring/registry/finding-kinds.ts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { handle } from 'hookledger'
import { license } from '../../../examples/shop/license.ts'
import { migrate } from '../../../src/base/postgres/schema/migrate.ts'
import { createDatabase } from '../../../src/base/postgres/connection/pool.ts'
import { stripeApiVersion } from '../../../src/testing/simulators/stripe/builders/stripe-events.ts'
import { useStripeScene } from '../../support/stripe-scene.ts'

const open = useStripeScene()
const ada = 'email:ada@example.com'
const found = (kind: string, field: string, text: string) => ({
  kind,
  evidence: { [field]: expect.stringContaining(text) as string },
})

describe('going live', () => {
  it('raises a finding on a test schema, and its fix serves the customer', async () => {
    const apiKey = 'sk_live_ours'
    const { deploy, buy, findings, pool } = await open({ livemode: true, apiKey })
    const before = await deploy({ apiKey })
    await before.deliver(buy('ada').events)
    expect(await before.reconcile()).toMatchObject({ state: 'incomplete', injected: 0 })
    const raised = await findings()
    expect(raised).toMatchObject([
      found('environment_differs', 'cause_code', 'live'),
      found('key_refused', 'cause_detail', 'belongs to the live environment'),
    ])
    await migrate(createDatabase(pool, 'live'), { environment: 'live', partitionsAheadDays: 1 })
    onTestFinished(() => pool.query('drop schema live cascade'))
    const after = await deploy({ apiKey }, { environment: 'live', schema: 'live' })
    const from = new Date(/--from ([\d-]+)/.exec(adviceFor(raised[0]))![1]!)
    await after.reconcile({ how: 'range', from })
    expect(await after.access(ada)).toEqual(['pro'])
  })
})

describe('a key of another account', () => {
  it.each([undefined, 'acct_ours'])('takes no access away (account: %s)', async (account) => {
    const { deploy, subscribe, double, findings, rows } = await open()
    const right = await deploy({ account })
    const { result, events } = subscribe()
    await right.deliver(events)
    double.setKey('sk_test_other', { account: 'acct_other' })
    const wrong = await deploy({ account, apiKey: 'sk_test_other' })
    await wrong.deliver(double.hold(() => double.cancelSubscription(result.id)).events)
    expect(await wrong.access('org:1')).toEqual(['pro'])
    expect(await findings()).toMatchObject([found('fetch_overdue', 'error', 'another account')])
    expect(await rows('select from fetch_budgets where failures > 0')).toEqual([])
    await right.reconcile()
    expect(await right.access('org:1')).toEqual([])
    expect(await findings()).toEqual([])
  })

  it.each([{}, { permissions: { '*': 'read', accounts_kyc_basic: 'none' } } as const])(
    'stops reconciliation until it is replaced: %j',
    async (access) => {
      const { deploy, buy, double, findings, rows } = await open()
      buy('ada')
      double.setKey('rk_test_other', { account: 'acct_other', ...access })
      const wrong = await deploy({ account: 'acct_ours', apiKey: 'rk_test_other' })
      await wrong.reconcile()
      expect(await wrong.reconcile({ how: 'scheduled' })).toMatchObject({ state: 'incomplete' })
      expect(await findings()).toMatchObject([found('key_refused', 'cause_detail', 'acct_other')])
      expect(await rows('select from reconciliation_checkpoints')).toEqual([])
      const right = await deploy({ account: 'acct_ours' })
      await right.reconcile({ how: 'scheduled' })
      expect(await right.access(ada)).toEqual(['pro'])
      expect(await findings()).toEqual([])
    },
  )

  it('is ruled out before a subscription is gone, and a gone one is fetched again', async () => {
    const { deploy, subscribe, double, rows } = await open()
    const app = await deploy({ account: 'acct_ours' })
    const { result, events } = subscribe()
    const body = { error: { type: 'invalid_request_error', code: 'resource_missing' } }
    const fault = double.fault({
      match: { path: `/v1/subscriptions/${result.id}` },
      respond: { status: 404, body },
    })
    await app.deliver(events)
    expect(await rows('select state from orders')).toEqual([{ state: 'gone' }])
    fault.remove()
    await rows(`update looked_at set answered_at = now() - interval '2 days'`)
    await app.reconcile({ how: 'scheduled' })
    expect(await app.access('org:1')).toEqual(['pro'])
  })
})

it('a subscription that is not found does not hold up the run', async () => {
  const { deploy, subscribe, buy, double } = await open()
  double.forget(subscribe().result.id)
  buy('ada')
  const app = await deploy()
  expect(await app.reconcile({ how: 'scheduled' })).toMatchObject({ error: null })
  expect(await app.access(ada)).toEqual(['pro'])
})

describe('a missing permission', () => {
  it('is named, and the subscriber is served once it is granted', async () => {
    const { deploy, subscribe, double, findings } = await open()
    double.setKey('rk_test_1', {
      permissions: { '*': 'read', subscription: 'none', webhook: 'none' },
    })
    const app = await deploy({ apiKey: 'rk_test_1' })
    await app.deliver(subscribe().events)
    expect(await app.reconcile()).toMatchObject({ state: 'incomplete' })
    expect(await findings()).toMatchObject([
      found('endpoint_unfit', 'problem', 'rak_webhook_read'),
      found('fetch_overdue', 'error', 'rak_subscription_read'),
      found('key_refused', 'cause_detail', 'rak_subscription_read'),
    ])
    double.setKey('rk_test_1', { permissions: { '*': 'read' } })
    expect(await app.reconcile()).toMatchObject({ state: 'complete' })
    expect(await app.access('org:1')).toEqual(['pro'])
    expect(await findings()).toEqual([])
  })

  it.each(['open', 'dismissed'])('stays one %s problem if it is reworded', async (state) => {
    const { deploy, double, rows } = await open()
    double.setKey('rk_test_1', { permissions: { '*': 'read', subscription: 'none' } })
    const app = await deploy({ apiKey: 'rk_test_1' })
    await app.reconcile()
    await rows(`update findings set finding_id = gen_random_uuid(), state = '${state}',
      evidence = evidence || '{"cause_detail": "earlier words"}', dismissed_evidence = evidence,
      dismissed_until = now() + interval '1 day' where kind = 'key_refused'`)
    await app.reconcile()
    expect(
      await rows(`select state from findings where kind = 'key_refused' and state <> 'closed'`),
    ).toEqual([{ state }])
  })

  it('does not matter if no workflow needs it', async () => {
    const { deploy, double, findings } = await open()
    double.setKey('rk_test_1', {
      permissions: { '*': 'read', subscription: 'none', invoice: 'none' },
    })
    const app = await deploy({ apiKey: 'rk_test_1' }, { workflows: [license] })
    expect(await app.reconcile()).toMatchObject({ state: 'complete' })
    expect(await findings()).toEqual([])
  })
})

describe('the endpoint', () => {
  const url = 'https://shop.example/hook'

  it.each([url, 'we_ours'])(
    'named %s is checked apart from those of other tools',
    async (endpoint) => {
      const { deploy, buy, double, findings } = await open()
      const ours = { id: 'we_ours', url, enabledEvents: ['invoice.paid'] }
      double.setWebhookEndpoints([ours, { url: 'https://tool.example/hook' }])
      const app = await deploy({ endpoint })
      buy('ada')
      await app.reconcile({ how: 'scheduled' })
      expect(await app.access(ada)).toEqual(['pro'])
      expect(await findings()).toMatchObject([
        found('endpoint_unfit', 'problem', 'checkout.session.completed'),
      ])
      const apiVersion = stripeApiVersion.replace(/\d\d\./, '01.')
      double.setWebhookEndpoints([{ ...ours, enabledEvents: ['*'], apiVersion }])
      await app.reconcile()
      expect(await findings()).toEqual([])
    },
  )

  it("that matches nothing is reported with Stripe's URLs, without their secrets", async () => {
    const { deploy, double, findings } = await open()
    double.setWebhookEndpoints([
      { id: 'we_ours', url: 'https://a:secret@shop.example/hook/?key=secret' },
    ])
    await (await deploy({ endpoint: url })).reconcile()
    const problem = `option endpoint matches nothing: it is ${url}, and Stripe has ${url}/ (we_ours)`
    expect(await findings()).toMatchObject([found('endpoint_unfit', 'problem', problem)])
    await (await deploy({ endpoint: 'we_ours' })).reconcile()
    expect(await findings()).toEqual([])
  })

  it('raises a finding if it sends thin events', async () => {
    const { deploy, findings } = await open()
    const app = await deploy()
    const thin = { object: 'v2.core.event', livemode: false }
    await app.deliver([{ ...thin, id: 'evt_1', type: 'v1.billing.meter.no_meter_found' }])
    expect(await findings()).toEqual([])
    await app.deliver([{ ...thin, id: 'evt_2', type: 'v1.checkout.session.completed' }])
    expect(await findings()).toMatchObject([{ kind: 'thin_events' }])
  })
})

describe('a listed event', () => {
  const listing = (data: readonly object[]) => ({
    match: { path: '/v1/events' },
    respond: { status: 200, body: { object: 'list', has_more: false, data } },
  })
  const reconcile = { sliceMs: 10 * 86_400_000, callsPerSecond: 10_000 }

  it('of an old API version gets the expected shape, or else a finding', async () => {
    const { deploy, subscribe, double, findings } = await open()
    const paid = subscribe().events.find((event) => event.type === 'invoice.paid')!
    const seen: object[] = []
    const handler = handle(
      'stripe',
      'invoice.paid',
      async ({ event }) => void seen.push(event.data.object),
    )
    const app = await deploy({}, { workflows: [], handlers: [handler], reconcile })
    const object = { ...paid.data.object, parent: undefined, description: 'as it was' }
    const old = { ...paid, api_version: '2023-10-16', data: { object } }
    const fault = double.fault(listing([old]))
    await app.reconcile({ kinds: ['event'] })
    await app.deliver([paid])
    expect(seen).toMatchObject([{ description: 'as it was', parent: paid.data.object.parent }])
    expect(await findings()).toEqual([])
    fault.remove()
    double.fault(
      listing([{ ...old, id: 'evt_2', data: { object: { ...object, id: 'in_deleted' } } }]),
    )
    await app.reconcile({ kinds: ['event'] })
    expect(await findings()).toMatchObject([found('api_version_differs', 'version', '2023-10-16')])
  })

  it('of an unexpected shape blocks no other, and is recovered after its window', async () => {
    const { deploy, buy, double, findings, clock } = await open()
    clock.ms -= 86_400_000
    const [bad, good] = ['bob', 'ada'].map((name) =>
      buy(name).events.find((event) => event.type === 'checkout.session.completed')!,
    )
    const data = { object: { ...bad!.data.object, amount_total: 'many' } }
    const fault = double.fault(listing([{ ...bad, data }, good!]))
    const app = await deploy({}, { reconcile })
    expect(await app.reconcile({ kinds: ['event'] })).toMatchObject({
      state: 'incomplete',
      injected: 1,
    })
    expect(await app.access(ada)).toEqual(['pro'])
    expect(await findings()).toMatchObject([found('malformed_record', 'problem', 'amount_total')])
    fault.remove()
    expect(await app.reconcile({ kinds: ['event'] })).toMatchObject({ state: 'complete' })
    expect(await app.access('email:bob@example.com')).toEqual(['pro'])
    expect(await findings()).toEqual([])
  })
})
