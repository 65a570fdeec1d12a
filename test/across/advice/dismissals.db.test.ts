// @module-tag slow
// @module-tag isolated
/** What a dismissal means for a replay, a redelivery and a condition, and the announcement of a forgotten pause. */
import { handle } from 'hookledger'
import { expect, it } from 'vitest'
import { day, hour, minute } from './shop.ts'
import { findProblem, useTable } from './table.ts'

const { open } = useTable()
const broken = () => Promise.reject(new TypeError('a bad deploy'))
const once = { served: 1 }
const reason = 'served by hand'
const welcoming = (shop) => ({
  handlers: [
    handle('stripe', 'customer.created', (context) =>
      shop.serve(context, context.event.data.object.metadata.buyer),
    ),
  ],
})

/** The events are about no payment, because only a fact ends the problem of a sale. */
async function withDeadEvents(...buyers) {
  const shop = await open({ kind: 'handlers', serve: broken, options: welcoming })
  for (const name of buyers) {
    shop.stripe.createCustomer({ metadata: { buyer: name } })
    await shop.deliver()
  }
  const dismiss = ({ id }, more = '') => shop.cli(`problems dismiss ${id} --reason served${more}`)
  return { shop, dismiss, dead: await shop.findings('dead_event') }
}

it('skips a settled event in every replay that names none, and counts one that is only put off', async () => {
  const { shop, dismiss, dead } = await withDeadEvents('ada', 'bob', 'eve')
  expect((await dismiss(dead[0])).stdout).toContain('is settled')
  expect((await shop.cli(`problems show ${dead[0].id}`)).stdout).toContain('settled, unless')
  expect((await shop.cli('dead')).stdout).toContain('try again only if it is not settled')
  await dismiss(dead[1], ' --until 9999-01-01')
  const problem = await findProblem(shop, 'hook_fails')
  problem.says(
    /the 2 dead events with hookledger replay --failed --source stripe:\w+\. That includes 1/,
  )
  problem.says(dead[1].evidence.event)
  await shop.pass(minute)
  expect(JSON.stringify(shop.notifications)).not.toContain('evt_')

  await shop.deploy({ serve: undefined })
  const { code, stdout } = await problem.run(/^replay/)
  expect([code, stdout]).toEqual([
    0,
    expect.stringMatching(/1 skipped as settled; --include-settled/),
  ])
  for (const line of ['replay --all', 'replay --type customer.created', 'dead replay --all'])
    expect(JSON.parse((await shop.cli(`${line} --json`)).stdout)).toMatchObject({ settled: 1 })
  await shop.deliver(shop.delivered.map(([event]) => event))
  expect(await shop.money()).toEqual({ bob: once, eve: once })

  await shop.cli('replay --failed --include-settled')
  await shop.work()
  expect(await shop.money()).toEqual({ ada: once, bob: once, eve: once })
})

it('does the same in the console, also for an event that is settled after the plan', async () => {
  const { shop, dead } = await withDeadEvents('ada', 'bob', 'eve')
  const api = await shop.api()
  const settle = ({ id }) => api.post(`/findings/${id}/dismiss`, { reason })
  const plan = (filter) =>
    api.post('/bulk', { bulk_id: crypto.randomUUID(), act: 'replay', reason, filter })
  const start = async ({ bulk_id: id, confirm }) => {
    await api.post(`/bulk/${id}/start`, { reason, confirm })
    await expect
      .poll(() => shop.work().then(() => api.get(`/bulk/${id}`)))
      .toMatchObject({ state: 'done' })
    await shop.work()
  }
  expect([await settle(dead[0]), await settle(dead[0])]).toMatchObject([
    { outcome: 'done' },
    { outcome: 'unchanged' },
  ])
  expect(await api.get('/failures')).toMatchObject({
    total: 3,
    settled: 1,
    items: [{ settled: 1 }],
  })
  await shop.deploy({ serve: undefined })
  const planned = await plan({})
  expect(planned).toMatchObject({ count: 2, details: { skipped_settled: 1 } })
  await settle(dead[1])
  await start(planned)
  expect(await shop.money()).toEqual({ eve: once })
  await expect(plan({})).rejects.toThrow(/only settled events.+include_settled/)

  await shop.cli(`replay ${dead[0].evidence.event}`)
  await start(await plan({ include_settled: true }))
  expect(await shop.money()).toEqual({ ada: once, bob: once, eve: once })
})

it('stops the retries of a replayed event when it is settled, and refuses while a worker may have it', async () => {
  const {
    shop,
    dismiss,
    dead: [dead],
  } = await withDeadEvents('ada')
  await shop.deploy({
    options: (each) => ({
      ...welcoming(each),
      limits: { partitionsAheadDays: 1, firstRetryMs: hour },
    }),
  })
  await shop.cli('replay --failed')
  const refused = await shop.cli(`problems dismiss ${dead.id} --reason served`, { mayFail: true })
  expect(refused.stderr).toContain('being processed again')
  expect(await shop.findings('dead_event')).toHaveLength(1)
  await shop.work()
  expect(await shop.rows('select from hookledger.inbox_delayed')).toHaveLength(1)
  await dismiss(dead)
  await shop.deploy({ serve: undefined })
  await shop.pass(4 * hour)
  expect([await shop.money(), await shop.causes()]).toEqual([{}, []])
  expect((await shop.cli('audit')).code).toBe(0)
})

it('needs a date for a condition, and leaves it out when it settles many', async () => {
  const { shop } = await withDeadEvents('ada')
  await shop.deliver([
    {
      id: 'evt_thin',
      object: 'v2.core.event',
      livemode: false,
      type: 'v1.checkout.session.completed',
    },
  ])
  const [{ id }] = await shop.findings('thin_events')
  const { code, stderr } = await shop.cli(`problems dismiss ${id} --reason known`, {
    mayFail: true,
  })
  expect([code, stderr]).toEqual([2, expect.stringContaining('--until is missing')])
  const api = await shop.api()
  await expect(api.post(`/findings/${id}/dismiss`, { reason })).rejects.toThrow(
    /400.+until is missing/,
  )
  const bulk = { bulk_id: crypto.randomUUID(), act: 'dismiss', reason, filter: {}, details: {} }
  expect(await api.post('/bulk', bulk)).toMatchObject({
    count: 1,
    details: { skipped_conditions: 1 },
  })

  await shop.cli(`problems dismiss ${id} --until 7d --reason later`)
  await shop.pass(6.5 * day)
  await shop.deliver([
    {
      id: 'evt_next',
      object: 'v2.core.event',
      livemode: false,
      type: 'v1.checkout.session.completed',
    },
  ])
  await shop.pass(13 * hour)
  expect(await shop.findings('thin_events')).toHaveLength(1)
})

it('names one account after the other in the replay for a removed handler', async () => {
  const sold = (shop, source) =>
    handle(source, 'checkout.session.completed', (context) =>
      shop.serve(context, context.event.data.object.metadata.buyer),
    )
  const handling = (...names) => ({
    options: (shop) => ({
      sources: {
        stripe: shop.source({ connect: ['acct_ann'] }),
        second: shop.source({ account: 'acct_second' }),
      },
      handlers: names.map((name) => sold(shop, name)),
      reconcile: false,
    }),
  })
  const shop = await open({ kind: 'handlers', ...handling('stripe') })
  await shop.deploy(handling())
  await shop.skip(hour)
  for (const [buyer, source, more] of [
    ['ada', 'stripe'],
    ['bob', 'stripe', { account: 'acct_ann' }],
    ['eve', 'second'],
  ]) {
    await shop.buy(buyer)
    await shop.deliver(
      shop.queued.splice(0).map((event) => ({ ...event, ...more })),
      source,
    )
  }
  await shop.pass(11 * minute)
  await shop.deploy(handling('stripe', 'second'))
  for (let accounts = 0; accounts < 2; accounts++) {
    await (await findProblem(shop, 'handler_removed')).run(/--source stripe:/)
    await shop.pass(2 * minute)
  }
  expect([await shop.money(), await shop.findings()]).toEqual([{ ada: once, bob: once }, []])
})

it('announces a pause once, when its work has waited three hours', async () => {
  const shop = await open({ kind: 'handlers', mail: () => {} })
  const news = () =>
    shop.notifications.splice(0).filter(({ name }) => name === 'destination_paused')
  await shop.cli('outbox pause email')
  await shop.pass(day)
  await shop.buy('ada')
  await shop.pass(2 * hour)
  expect(news()).toEqual([])
  await shop.pass(1.5 * hour)
  expect(news()).toMatchObject([
    {
      status: 'firing',
      text: expect.stringMatching(/^email is paused with 1 queued.+outbox resume email/),
    },
  ])
  await shop.buy('bob')
  await shop.pass(day)
  expect(news()).toEqual([])
  await shop.cli('outbox resume email')
  for (let calls = 0; calls < 2; calls++) await shop.pass(2 * minute)
  expect(news()).toMatchObject([{ status: 'resolved' }])
})

it('gives a rejected email one title and one piece of advice everywhere', async () => {
  const shop = await open({ kind: 'handlers', mail: () => ({ error: { statusCode: 422 } }) })
  await shop.buy('ada')
  await shop.pass(11 * minute)
  const [{ title, action }] = await shop.causes()
  const [{ id, evidence }] = await shop.findings('operation_dead')
  const api = await shop.api()
  expect(action).toContain('send a corrected one, or discard it')
  for (const text of [
    shop.notifications.map((each) => each.text),
    (await api.get('/findings')).items,
    await api.get(`/findings/${id}`),
    (await api.get(`/operations/${evidence.operation}`)).operation.next,
    (await shop.cli(`problems show ${id}`)).stdout,
  ].map((each) => JSON.stringify(each))) {
    expect(text).toContain(title)
    expect(text).toContain(action)
    expect(text).not.toContain('outbox retry')
  }
})
