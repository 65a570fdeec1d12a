// @module-tag slow
// @module-tag isolated
/** Each incident names its reason in all four places, and its alarm ends once the owner has followed the advice. */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { handle, hold, stripe } from 'hookledger'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { notifyChanges } from '../../../src/monitoring/health/notify/changes.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { gauges } from '../../../src/operator/status/gauges.ts'
import { orders } from '../../orders/sales/shop.ts'
import { startApi } from '../../support/console-api.ts'
import { signingSecret } from './site-options.ts'
import { useSite } from './site.ts'

const open = useSite()
const why = [
  '--reason',
  'as advised',
  '--until',
  new Date(Date.now() + 7 * 86_400_000).toISOString(),
]
const usd = (amount) => [{ amount: String(amount), currency: 'USD' }]
const gauge = async (site, name) =>
  (await gauges(site.bench.db)).find((each) => each.name === name).values[0].value

it('tells a hold of the app from an underpayment, and quotes neither in a notification', async () => {
  const fulfill = ({ order }) =>
    Promise.reject(hold(`no price for ${order.id === '0' ? 'Ada' : 'Bob'} <b>`))
  const site = await open('cron', { shop: 'rows', fulfill })
  for (let sales = 0; sales < 2; sales++) await site.sell()
  await site.tick()
  const { causes } = await site.expectFirst(
    'finding_open',
    /no price for Ada <b>/,
    /^Your fulfill holds a paid order/,
  )
  expect(causes).toMatchObject([
    { count: 2, money: [{ amount: '9800', currency: 'USD' }], order_id: '0' },
  ])

  delete site.broken.fulfill
  await site.sell(true, { lines: [{ price: site.stripe.createPrice({ unitAmount: 3900 }).id }] })
  await site.keepRunning(16)
  expect(site.notifications.at(-1).text).toMatch(
    /^A buyer paid less than the order’s total \(39.00 USD\).+promotion code/,
  )
  expect(JSON.stringify(site.notifications)).not.toMatch(/Ada|Bob/)
  expect((await site.cli('status')).stdout).not.toContain('reset')
  for (const finding of await site.rows(
    `select finding_id as id from findings where kind = 'payment_held'`,
  ))
    await site.repair(finding, 'accept')
  await site.expectOver()
})

it('names a key of another account', async () => {
  const site = await open('cron')
  const error = {
    type: 'invalid_request_error',
    code: 'resource_missing',
    message: 'No such object',
  }
  const fault = site.stripe.fault({
    match: { path: /\/(cs|pi)_/ },
    respond: { status: 404, body: { error } },
  })
  const emptyList = site.stripe.fault({
    match: { path: /\/checkout\/sessions$/ },
    respond: { status: 200, body: { object: 'list', data: [], has_more: false } },
  })
  await site.sell()
  await site.keepRunning(6)
  await site.expectFirst('api_key_refused', /does not know cs_/, /belong to another account/)
  fault.remove()
  emptyList.remove()
  await site.invoke((hookledger) => hookledger.reconcile())
  await site.expectOver()
  expect(await site.rows('select from shop.delivered')).toHaveLength(1)
})

it('names the permission that a refund lacks, which doctor lists', async () => {
  const site = await open('cron')
  const { id } = await site.sell()
  const fault = site.stripe.fault({
    match: { method: 'POST', path: '/v1/refunds' },
    respond: { status: 403, body: { error: { type: 'invalid_request_error' } } },
  })
  await site.rows(`select request_refund($1, 'ticket-1', 500)`, [id])
  for (let runs = 0; runs < 2; runs++) await site.keepRunning(6)
  const { causes } = await site.expectFirst(
    'finding_open',
    /403/,
    /^A refund was not made.+lacks the write permission/,
  )
  expect((await site.cli('doctor', '--verbose')).stdout).toMatch(
    /of orders need write permission for\n +Charges and Refunds\n +Payment Intents/,
  )
  expect(causes[0].money).toEqual(usd(500))
  fault.remove()
  await site.repair(causes[0], 'retry')
  await site.expectOver()
  expect(site.stripe.all('refund')).toHaveLength(1)
})

it('sends the owner to the log if the mail function throws before its call', async () => {
  const site = await open('cron', { mail: () => Promise.reject(new Error('Missing API key')) })
  await site.sell()
  await site.keepRunning(6)
  const { all, causes } = await site.expectFirst(
    'destination_fails',
    /^1 email is failing/,
    /may never have been called.+your app’s log/,
  )
  expect(causes[0].money).toEqual(usd(4900))
  expect(all).not.toContain('at that service')
  delete site.broken.mail
  await site.expectOver()
})

it('announces a used-up quota as such, beside an older bad address', async () => {
  const site = await open('cron', { mail: () => ({ error: { statusCode: 422 } }) })
  const { id } = await site.sell()
  await site.keepRunning(6)
  await site.expectFirst('destination_fails', /422/, /invalid address.+Send again/)
  site.broken.mail = () => ({ error: { statusCode: 429 } })
  await site.sell()
  await site.keepRunning(16)
  expect(await site.causes()).toEqual([
    expect.stringContaining('429'),
    expect.stringContaining('422'),
  ])
  expect(site.notifications.at(-1).text).toMatch(
    /^1 email is failing \(.*429\)\. The service’s quota/,
  )
  delete site.broken.mail
  await site.invoke(async (hookledger) =>
    (await startApi(hookledger)).post(`/orders/${id}/resend`, {
      reason: 'a typo',
      key: crypto.randomUUID(),
    }),
  )
  await site.expectOver()
})

it('names the order of an event that died, and ends every alarm when its finding is dismissed', async () => {
  const fulfill = () => Promise.reject(new RangeError('out of stock'))
  const site = await open('cron', { fulfill, options: { limits: { maxAttempts: 2 } } })
  const { id } = await site.sell()
  await site.keepRunning(6)
  const { causes } = await site.expectFirst('hook_fails', /^fulfill fails for 1 sale/)
  const findings = await site.rows(
    `select finding_id, order_id from findings where kind = 'dead_event'`,
  )
  expect([causes[0].order_id, findings[0].order_id]).toEqual([id, id])
  expect(causes[0].money).toEqual(usd(4900))
  const purchase = await site.invoke(async (hookledger) =>
    (await startApi(hookledger)).get(`/orders/${id}/purchase`),
  )
  expect(purchase.buyer).toContain('@')
  expect(await gauge(site, 'inbox_dead_needing_action')).toBe(findings.length)
  for (const each of findings)
    expect((await site.cli('problems', 'dismiss', each.finding_id, ...why)).stderr).toBe('')
  await site.expectOver()
  expect(await gauge(site, 'inbox_dead_needing_action')).toBe(0)
})

it('names the order of an event that died when the ledger was written', async () => {
  const site = await open('cron', { options: { limits: { maxAttempts: 1 } } })
  await site.rows('alter table ledger_payments add constraint planted check (false)')
  const { id } = await site
    .sell()
    .finally(() => site.rows('alter table ledger_payments drop constraint planted'))
  expect((await site.overview()).causes).toMatchObject([{ order_id: id, money: usd(4900) }])
  expect(await site.rows('select distinct kind, order_id from findings')).toEqual([
    { kind: 'dead_event', order_id: id },
  ])
})

it('names the order of an event that died in its decision', async () => {
  const billing = { subject: ({ nothing }) => nothing.id }
  const site = await open('cron', {
    shop: 'billing',
    billing,
    options: { limits: { maxAttempts: 1 } },
  })
  const { id } = await site.sell(true, { metadata: {} })
  expect(await site.rows('select kind, order_id from findings')).toEqual([
    { kind: 'dead_event', order_id: expect.stringContaining(id) },
  ])
})

it('gives the money of a failed refund and of an order that was paid twice', async () => {
  const site = await open('cron', { shop: 'rows' })
  await site.sell()
  await site.sell(true, { paymentIntentMetadata: { hookledger_order: 'shop:0' } })
  const refund = site.stripe.refund({
    paymentIntent: (await site.sell()).payment_intent,
    amount: 700,
  })
  await site.deliver()
  site.stripe.failRefund(refund.id)
  await site.deliver()
  const { causes } = await site.overview()
  expect(Object.fromEntries(causes.map(({ name, money }) => [name, money]))).toEqual({
    paid_twice: usd(9800),
    refund_failed: usd(700),
  })
})

it('gives one verdict in status and the overview while a first retry is due', async () => {
  const site = await open('cron', {
    fulfill: () => Promise.reject(new Error('once')),
    options: { limits: { firstRetryMs: 600_000 } },
  })
  const { id } = await site.sell()
  await site.pass(2)
  const { summary, unserved } = await site.overview()
  expect(summary.text).toBe('Some paid customers may still be waiting.')
  expect(unserved.items).toMatchObject([{ about: { kind: 'order', id }, cause: 'failing' }])
  expect((await site.cli('status')).stdout).toContain(summary.text)
})

it('names events that wait after a rollback, until the newer deploy is retired', async () => {
  const site = await open('cron')
  site.broken.options = { handlers: [handle('stripe', 'customer.created', async () => {})] }
  await site.tick()
  delete site.broken.options
  site.stripe.createCustomer({})
  await site.deliver()
  await site.keepRunning(2)
  const { causes } = await site.expectFirst('rolled_back', /^Events wait for a newer configuration/)
  const [, version] = /--retire (\w+)/.exec(causes[0].reason)
  expect((await site.cli('migrate', '--retire', version)).code).toBe(0)
  await site.tick()
  // The retired deploy's handler is gone now, which the owner confirms.
  const [question] = await site.rows(
    `select finding_id from findings where kind = 'handler_removed'`,
  )
  expect(
    (
      await site.cli(
        'problems',
        'dismiss',
        question.finding_id,
        '--until',
        '1d',
        '--reason',
        'intended',
      )
    ).code,
  ).toBe(0)
  expect(await site.causes()).toEqual([])
  await site.expectOver()
})

it('calls a hanging hook a timeout, and serves its buyer with the advised command', async () => {
  const limits = { watchdogMs: 200, maxAttempts: 1 }
  const site = await open('cron', { fulfill: () => new Promise(() => {}), options: { limits } })
  await site.sell()
  await site.tick()
  const { causes } = await site.expectFirst('hook_fails', /did not return/, /times out/)
  expect(causes[0].action).toContain('hookledger replay --failed')
  site.broken = {}
  const replay = site.cli('replay', '--failed')
  await site.until('not exists (select from inbox_dead)')
  await site.tick()
  expect((await replay).code).toBe(0)
  await site.expectOver()
  expect(site.notifications.at(-1).text).toBe('Resolved: fulfill fails for 1 sale (Dead events).')
})

it('ends a long backoff with the advised replay, and says what is still open before that', async () => {
  const fulfill = () => Promise.reject(new Error('no column'))
  const site = await open('cron', { fulfill, options: { limits: { maxAttempts: 1 } } })
  await site.sell()
  await site.tick()
  site.broken.options = { limits: { firstRetryMs: 3_600_000 } }
  await site.sell()
  await site.rows(`update inbox_delayed set due_at = now() + interval '1 hour', attempts = 5`)
  site.broken = {}
  await site.cli('replay', '--all-dead')
  await site.tick()
  expect(site.notifications.at(-1).text).toMatch(
    /^Resolved: Dead events. Still open: fulfill fails for 1 sale.+replay --failed/,
  )
  await site.cli('replay', '--failed')
  await site.tick()
  expect(await site.causes()).toEqual([])
  await site.expectOver()
  expect(site.notifications.at(-1).text).toMatch(/^Resolved: fulfill fails/)
})

it('counts only a buyer’s own sale in their problem’s title', async () => {
  const site = await open('cron')
  const buyers = []
  for (const [at, error] of ['no key for', 'no key for', 'no stock for'].entries()) {
    site.broken.fulfill = ({ order }) => Promise.reject(new TypeError(`${error} ${order.id}`))
    const { id } = site.stripe.createSession({ lines: [{ price: 'price_ebook' }] })
    buyers.push(`buyer${at}@example.com`)
    site.stripe.completeSession(id, { email: buyers[at] })
    await site.rows(`update inbox_delayed set due_at = now() + interval '1 hour'`)
    await site.deliver()
  }
  await site.pass(6, ['invocations'])
  const summaries = await site.invoke(async (hookledger) => {
    const api = await startApi(hookledger)
    return Promise.all(buyers.map((each) => api.get(`/subjects/${each}/summary`)))
  })
  expect(summaries.map(({ problems }) => problems[0].title)).toEqual(
    buyers.map(() => 'fulfill fails for 1 sale'),
  )
})

it('ends the backoff of a fetch with the advised reconciliation', async () => {
  const site = await open('cron', { creates: (sale) => sale.nothing.id })
  const { email } = (await site.sell()).customer_details
  await site.pass(6, ['invocations'])
  await site.rows(`update fetches set due_at = now() + interval '5 minutes', told = false`)
  const [{ action }] = (await site.overview()).causes
  expect(action).toContain('hookledger reconcile')
  const { problems } = await site.invoke(async (hookledger) =>
    (await startApi(hookledger)).get(`/subjects/${email}/summary`),
  )
  expect(problems[0]).toMatchObject({ title: 'creates fails', advice: action })
  site.broken = {}
  await site.invoke((hookledger) => hookledger.reconcile())
  await site.tick()
  expect(await site.causes()).toEqual([])
})

it.each([429, 500])('ends the backoff of an email after a %i as advised', async (statusCode) => {
  const site = await open('cron', { mail: () => ({ error: { statusCode } }) })
  await site.sell()
  await site.pass(6, ['invocations'])
  await site.rows(`update outbox_operations set next_attempt_at = now() + interval '1 hour'`)
  const [, line] = /run hookledger (.+)\.$/.exec((await site.overview()).causes[0].action)
  site.broken = {}
  expect((await site.cli(...line.split(' '))).stdout).toContain('1 operation to email queued')
  await site.tick()
  expect(await site.causes()).toEqual([])
})

it('announces no recovery while a locked row waits and other buyers are served', async () => {
  const site = await open('cron', { shop: 'rows' })
  await site.rows(`insert into shop.carts (id) values ('locked')`)
  const holder = await site.bench.pool.connect()
  onTestFinished(() => holder.release(true))
  await holder.query('begin; select from shop.carts for update')
  await site.sell(true, { paymentIntentMetadata: { hookledger_order: 'shop:locked' } })
  const wait = (minutes) =>
    site.pass(minutes, ['invocations', 'reconciliation_runs']).then(() => site.tick())
  await wait(16)
  await site.sell()
  for (let runs = 0; runs < 2; runs++) await wait(1)
  expect(site.notifications).toMatchObject([{ name: 'worker_stuck', status: 'firing' }])
  await holder.query('rollback')
  await site.expectOver()
})

it('ends an alarm about webhooks with a copy of any event', async () => {
  const site = await open('cron')
  const events = []
  site.stripe.onEvent((event) => events.push(event))
  await site.sell()
  await site.pass(1, ['invocations'])
  for (let sales = 0; sales < 2; sales++) await site.sell(false)
  await site.keepRunning(11)
  expect(await site.causes()).toEqual([expect.stringContaining('do not arrive')])
  site.events.push(events[0])
  await site.deliver()
  expect(await site.causes()).toEqual([])
})

it('raises no alarm in the scheduled call that ends a silence', async () => {
  const site = await open('cron')
  await site.pass(180)
  await site.tick()
  expect([await site.causes(), site.notifications]).toEqual([[], []])
})

it('does not take a run over an old range for a recent reconciliation', async () => {
  const site = await open('cron')
  await site.pass(180, ['invocations'])
  await site.cli('reconcile', '--from', '20h', '--to', '19h', '--unserved')
  expect(
    await site.rows(`select from reconciliation_runs where how = 'range' and state = 'complete'`),
  ).toHaveLength(1)
  expect(await site.causes()).toEqual([expect.stringMatching(/^Reconciliation of stripe is late/)])
  expect(
    Date.now() / 1000 - (await gauge(site, 'reconcile_last_success_timestamp_seconds')),
  ).toBeGreaterThan(10_000)
  await site.invoke((hookledger) => notifyChanges(partsOf(hookledger)))
  expect(await site.rows('select kind from notified_problems')).toEqual([
    { kind: 'reconciliation_stalled' },
  ])
})

it('does not blame the endpoint for one sale that lost its webhooks', async () => {
  const site = await open('cron')
  await site.sell(false)
  await site.keepRunning(11)
  await site.tick()
  expect(await site.rows('select from shop.delivered')).toHaveLength(1)
  expect([await site.causes(), site.notifications]).toEqual([[], []])
})

it('names a missing Connect endpoint without waiting for doctor', async () => {
  const site = await open('cron', { hasRun: false })
  const access = {
    signingSecrets: [signingSecret],
    apiKey: 'sk_test_diagnosis',
    apiBase: site.apiBase,
  }
  site.broken.options = {
    sources: { stripe: stripe({ ...access, connect: true }) },
    orders: { ...orders, accounts: true },
  }
  await site.tick()
  expect((await site.overview()).causes[0].code).toBe('connect_endpoint_unfit')
  expect(site.notifications[0].text).toMatch(/^Webhooks of connected accounts/)
  site.stripe.setWebhookEndpoints([
    { url: 'https://shop.example/' },
    { url: 'https://shop.example/', connect: true },
  ])
  await site.expectOver()
})

it.each([undefined, 'billing'])(
  'alarms only while a dispute needs a response (%s)',
  async (shop) => {
    const site = await open('cron', { shop })
    const { id } = site.stripe.openDispute({
      paymentIntent: (await site.sell()).payment_intent,
      inquiry: true,
    })
    const needsResponse = async (reason) => {
      site.notifications.length = 0
      await site.deliver()
      await site.tick()
      const { causes } = await site.expectFirst('dispute_open', reason)
      expect(causes).toMatchObject([{ count: 1, money: [{ amount: '4900', currency: 'USD' }] }])
    }
    const respond = async (dispute) => {
      site.stripe.answerDispute(dispute)
      await site.deliver()
      await site.expectOver()
    }
    await needsResponse(/An inquiry.+is due 20/)
    await respond(id)
    site.stripe.escalateDispute(id)
    await needsResponse(/The buyer keeps the money/)
    await respond(id)

    const second = site.stripe.openDispute({ paymentIntent: (await site.sell()).payment_intent })
    await needsResponse(/^1 dispute needs a response/)
    site.stripe.closeDispute(second.id, 'lost')
    await site.deliver()
    await site.expectOver()
    expect(site.notifications.at(-1).text).toBe('The dispute was lost.')
  },
)

it('keeps the newest turn of a PayPal dispute, and skips an unreadable one', async () => {
  const site = await open('cron')
  const store = async (status, day, due = '2030-01-01T00:00:00Z') => {
    const resource = {
      dispute_id: 'PP-D-1',
      status,
      seller_response_due_date: due,
      disputed_transactions: [{ seller_transaction_id: 'C1' }],
    }
    await site.rows(
      `with e as (insert into inbox_events (source_id, event_id, event_type, occurred_at, body_sha256, body_bytes)
          select min(source_id), gen_random_uuid(), 'CUSTOMER.DISPUTE.UPDATED', now() + interval '${day} days', sha256($1), 1 from sources returning *)
        insert into payloads (event_key, received_on, body) select event_key, (received_at at time zone 'UTC')::date, $1 from e`,
      [Buffer.from(JSON.stringify({ resource }))],
    )
    await site.rows('select index_customers(10)')
    return (await site.rows('select needs_response from dispute_turns'))[0].needs_response
  }
  expect(await store('WAITING_FOR_SELLER_RESPONSE', 1)).toBe(true)
  expect(await store('UNDER_REVIEW', 3)).toBe(false)
  expect(await store('WAITING_FOR_SELLER_RESPONSE', 2)).toBe(false)
  expect(await store('OPEN', 4, 'soon')).toBe(false)
})

describe('the database', () => {
  /** The call in an hour's first minute always sends a message. */
  async function callAtMinute(site, minute) {
    vi.useFakeTimers({ toFake: ['Date'], now: new Date().setUTCMinutes(minute, 0) })
    await site
      .callCron()
      .catch(() => {})
      .finally(() => vi.useRealTimers())
  }

  it('is named if it is read-only, instead of the scheduler', async () => {
    const site = await open('cron')
    const admin = await site.bench.pool.connect()
    const set = (value) =>
      admin.query(
        `alter database ${site.bench.database.name} set default_transaction_read_only = ${value}`,
      )
    onTestFinished(() => set('off').finally(() => admin.release()))
    await set('on')
    site.broken.options = { database: site.bench.database.url }
    for (const [minutes, messages] of [
      [5, 1],
      [10, 1],
      [65, 2],
    ]) {
      await admin.query(`update hookledger.invocations set gaps_ms = '{300000}',
        called_at = now() - interval '${minutes} minutes', completed_at = now() - interval '${minutes} minutes'`)
      await callAtMinute(site, 30)
      expect(site.notifications).toHaveLength(messages)
    }
    const { all } = await site.expectFirst('database_read_only', /^The database is read-only/)
    expect(all).not.toMatch(/scheduler|deploy/)
    await set('off')
    await site.tick()
    expect(await site.causes()).toEqual([])
  })

  it('is named once by a worker that can no longer report', async () => {
    const site = await open('worker', { hasRun: false })
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    const { watch } = partsOf(site.instance())
    const report = watch.jobs('worker').find(({ name }) => name === 'report')
    const silence = async () => {
      await report.turn()
      vi.advanceTimersByTime(180_000)
      await watch.close()
      return site.notifications.map(({ name }) => name)
    }
    expect(await silence()).toEqual([])
    const holder = await site.bench.pool.connect()
    onTestFinished(() => holder.release(true))
    await holder.query('begin; lock table hookledger.orders in share mode')
    for (let times = 0; times < 2; times++) expect(await silence()).toEqual(['database_blocked'])
  })

  it('may be read through a read-only connection while the host works', async () => {
    const site = await open('cron')
    const url = new URL(site.bench.database.url)
    url.searchParams.set('options', '-c default_transaction_read_only=on')
    site.broken.options = { database: url.href }
    expect((await site.overview()).causes).toEqual([])
    await site.pass(20)
    expect((await site.overview()).causes).toMatchObject([{ code: 'database_read_only' }])
  })

  it('is named by every reader while a lock blocks it', async () => {
    const site = await open('cron')
    const holder = await site.bench.pool.connect()
    onTestFinished(() => holder.release(true))
    await holder.query('begin; lock table hookledger.inbox_ready')
    site.broken.options = {
      database: site.bench.database.url,
      limits: { statementTimeoutMs: 5000 },
    }
    const [status, doctor, overview] = await Promise.all([
      site.cli('status', '--check'),
      site.cli('doctor'),
      site.invoke(async (hookledger) => (await startApi(hookledger)).ask('GET', '/overview')),
      site.callCron().catch(() => {}),
    ])
    expect([status.code, doctor.code, overview.status]).toEqual([3, 3, 503])
    for (const text of [
      status.stdout,
      doctor.stdout,
      overview.data.error.message,
      site.notifications[0].text,
    ])
      expect(text).toMatch(
        RegExp(`The database is blocked[^]+inbox_ready[^]+backend\\(${holder.processID}\\)`),
      )
    await holder.query('rollback')
    await site.expectOver()
  })

  it('is named if it drops every connection', async () => {
    const server = createServer((socket) => socket.resume().end())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const database = `postgres://shop@127.0.0.1:${server.address().port}/shop`
    const site = await open('cron', { hasRun: false, options: { database } })
    await callAtMinute(site, 0)
    expect(site.notifications).toMatchObject([{ name: 'database_unreachable' }])
    for (const command of ['status', 'doctor'])
      expect(await site.cli(command)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('cannot reach PostgreSQL'),
      })
    await expect(site.overview()).rejects.toThrow(/503.+the database is unavailable/)
  })
})
