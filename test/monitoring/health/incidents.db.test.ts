// @module-tag slow
// @module-tag isolated
/** Each ordinary incident, on both kinds of host, must name its cause first wherever the owner looks. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { useSite } from './site.ts'

const open = useSite()

describe.each(['cron', 'worker'] as const)('with a %s', (host) => {
  it('names a wrong signing secret, until a retry gets through', async () => {
    const site = await open(host)
    await site.sell()
    await site.pass(1, ['invocations'])
    site.broken.secret = 'whsec_of_another_endpoint_012345'
    await site.tick()
    const retries = []
    site.stripe.onEvent((event) => retries.push(event))
    await site.sell()
    expect(await site.causes()).toEqual([])
    await site.keepRunning(11)
    await site.tick()
    const { causes } = await site.expectFirst(
      'webhooks_refused',
      /webhooks are refused.+does not match/,
    )
    expect(causes).toMatchObject([{ action: expect.stringContaining('Check the signing secret') }])

    delete site.broken.secret
    site.events.push(...retries)
    await site.deliver()
    expect(await site.causes()).toEqual([])
  })

  it('counts a declined sale in the headline, and asks about it', async () => {
    const site = await open(host)
    await site.sell()
    await site.sell(true, { metadata: { declined: 'yes' } })
    await site.keepRunning(90)
    const headline = 'Stripe took 2 payments: 1 was served, and 1 was skipped by your code.'
    await site.tick()
    await site.expectFirst('buyers_skipped', /^1 buyer paid, and your code skipped them/)
    for (const command of ['status', 'doctor'])
      expect((await site.cli(command)).stdout).toContain(headline)
    await site.cli('payments', 'mark', 'stripe:price_ebook')
    await site.expectOver()
  })

  it('names a payment that nobody served', async () => {
    const site = await open(host)
    await site.sell()
    // As after a fault in routing, the ledger has nothing of a sale that creates accepted.
    await site.rows(`begin; set local session_replication_role = replica; delete from fulfillment_effects; delete from ledger_payments;
      delete from order_names; delete from orders; delete from ledger_decisions where order_id is not null; commit`)
    for (let runs = 0; runs < 2; runs++) await site.keepRunning(90)
    await site.tick()
    await site.expectFirst('unexplained_money', /^Unexplained money/)
    for (const { id } of await site.rows(
      `select finding_id as id from findings where state = 'open'`,
    ))
      await site.cli('problems', 'dismiss', id, '--until', '365d', '--reason', 'served by hand')
    await site.expectOver()
  })

  it('names a redirect before the endpoint', async () => {
    const site = await open(host)
    await site.sell(false)
    await site.sell(false)
    await site.keepRunning(11)
    await site.tick()
    await site.expectFirst('webhooks_missing', /Stripe’s webhooks do not arrive/)
    await site.sell()
    await site.expectOver()
  })

  it('names an open dispute and its deadline, until it is decided', async () => {
    const site = await open(host)
    const { id } = await site.sell()
    const paymentIntent = site.stripe.all('checkout.session')[0].payment_intent
    const dispute = site.stripe.openDispute({ paymentIntent })
    await site.deliver()
    await site.tick()
    const due = new Date(dispute.evidence_details.due_by * 1000).toISOString().slice(0, 10)
    const { causes } = await site.expectFirst(
      'dispute_open',
      RegExp(`^1 dispute needs a response.+ due ${due}`),
    )
    expect(causes).toMatchObject([{ kind: 'order', id }])
    site.stripe.closeDispute(dispute.id, 'won')
    await site.deliver()
    expect(await site.causes()).toEqual([])
  })

  it('names a fulfill that throws, and keeps its text out of notifications and the terminal', async () => {
    const warnings = []
    const log = { debug() {}, info() {}, error() {}, warn: (_, line) => warnings.push(line) }
    const fulfill = () => {
      throw new TypeError('no key for ada@example.com\u001b[2J')
    }
    const site = await open(host, { fulfill, options: { log } })
    for (let sales = 0; sales < 3; sales++) await site.sell()
    await site.keepRunning(6)
    await site.tick()
    const { causes, all } = await site.expectFirst(
      'hook_fails',
      /^fulfill fails for 3 sales: TypeError: no key for ada@/,
      /^fulfill fails for 3 sales \(TypeError\)\./,
    )
    expect(causes).toHaveLength(1)
    expect(all).not.toContain('u001b')
    expect(JSON.stringify(site.notifications)).not.toContain('ada@')
    expect(warnings.find((line) => line.includes(' threw at '))).toContain('incidents.db.test.ts')
    delete site.broken.fulfill
    await site.expectOver()
  })

  it('names a missing table', async () => {
    const fulfill = ({ db }) => db.query('insert into shop.licenses values (1)')
    const site = await open(host, { fulfill })
    await site.sell()
    await site.keepRunning(6)
    await site.tick()
    await site.expectFirst(
      'hook_fails',
      /^fulfill fails for 1 sale: .+"shop.licenses" does not exist/,
      /^fulfill fails for 1 sale \(SQLSTATE 42P01\)/,
    )
    await site.rows('create table shop.licenses (id integer)')
    onTestFinished(() => site.rows('drop table shop.licenses'))
    await site.expectOver()
  })

  it('names a creates that throws, and does not blame Stripe', async () => {
    const site = await open(host, { creates: (sale) => sale.nothing.id })
    await site.sell()
    await site.pass(6, ['invocations', 'reconciliation_runs'])
    await site.tick()
    const { all } = await site.expectFirst('hook_fails', /^creates fails/)
    expect(all).not.toContain('API')
    delete site.broken.creates
    await site.expectOver()
  })

  it('names a mail service that answers 403, whose email is not done', async () => {
    const error = { name: 'validation_error', statusCode: 403, message: 'domain is not verified' }
    const site = await open(host, { mail: () => ({ data: null, error }) })
    await site.sell()
    expect(await site.causes()).toEqual([])
    await site.keepRunning(6)
    await site.expectFirst('destination_fails', /^1 email is failing.+403/)
    expect(
      await site.rows(`select state from outbox_operations where destination = 'email'`),
    ).toEqual([{ state: 'pending' }])
    delete site.broken.mail
    await site.expectOver()
  })

  it('names a revoked key', async () => {
    const site = await open(host)
    const fault = site.stripe.fault({
      respond: { status: 401, body: { error: { type: 'invalid_request_error' } } },
    })
    await site.sell()
    await site.tick()
    await site.expectFirst('api_key_refused', /^Stripe refuses the API key.+401/)
    await site.keepRunning(11)
    expect(await site.causes()).toEqual([expect.stringMatching(/^Stripe refuses the API key.+401/)])
    fault.remove()
    await site.invoke((hookledger) => hookledger.reconcile())
    await site.expectOver()
  })

  it('names an outage of Stripe, also if nothing is sold during it', async () => {
    const site = await open(host)
    const fault = site.stripe.fault({
      respond: {
        status: 503,
        headers: { 'stripe-should-retry': 'false', 'retry-after': '0' },
        body: { error: { type: 'api_error' } },
      },
    })
    await site.keepRunning(11)
    expect(site.notifications).toEqual([])
    await site.keepRunning(11)
    await site.tick()
    await site.expectFirst('provider_fails', /^Stripe’s API is failing.+503/)
    fault.remove()
    // A call reconciles after it has notified, so the message follows one call later.
    await site.keepRunning(11)
    expect(await site.causes()).toEqual([])
    await site.expectOver()
  })

  it('names a migration that was not run, once an hour', async () => {
    const site = await open(host)
    await site.pass(3)
    await site.rows(`create table shop.last as select * from migrations order by migration_id desc limit 1;
      begin; set local session_replication_role = replica; delete from migrations where migration_id = (select migration_id from shop.last); commit`)
    const migrate = 'insert into migrations table shop.last on conflict do nothing'
    onTestFinished(() => site.rows(`${migrate}; drop table shop.last`))
    for (let starts = 0; starts < 2; starts++)
      await expect(site.tick()).rejects.toThrow('hookledger migrate')
    await site.expectFirst('cannot_start', /^This release processes nothing.+hookledger migrate/)
    expect(site.notifications).toHaveLength(1)
    expect((await site.cli('status')).code).toBe(1)
    await site.rows(migrate)
    await site.expectOver()
  })
})

it('names a cron route that was never set up, at the next sale', async () => {
  const site = await open('cron', { hasRun: false })
  await site.sell()
  expect(await site.causes()).toEqual([])
  await site.pass(90)
  await site.sell()
  const { causes } = await site.expectFirst(
    'no_cron',
    /^The cron route is not called. It was never called/,
  )
  expect(causes).toHaveLength(1)

  expect((await site.callCron('the secret of another app')).status).toBe(401)
  expect(await site.causes()).toEqual([
    expect.stringMatching(/last call.+401, wrong or missing secret/),
  ])
  await site.tick()
  expect(await site.causes()).toEqual([])
})

it('names the next deadline of several disputes, and announces each new one', async () => {
  const site = await open('cron')
  const dispute = async () => {
    const { id, payment_intent: paymentIntent } = await site.sell()
    const opened = site.stripe.openDispute({ paymentIntent })
    await site.deliver()
    await site.tick()
    return { id, opened }
  }
  const [missed, won, next] = [await dispute(), await dispute(), await dispute()]
  // A bank takes months to decide, so a dispute stays open long after its deadline.
  await site.rows(
    `update dispute_turns set due_at = now() where dispute_id = '${missed.opened.id}'`,
  )
  await site.keepRunning(16)
  site.stripe.closeDispute(won.opened.id, 'won')
  await site.deliver()
  await site.keepRunning(16)
  expect((await site.overview()).todo[0].text).toMatch(/^1 dispute needs a response/)
  site.notifications.length = 0
  await dispute()
  const { causes } = await site.expectFirst(
    'dispute_open',
    /^2 disputes need a response.+The next response is due/,
  )
  expect(causes).toMatchObject([{ id: next.id }])
})

it('does not take the success page for the cron route', async () => {
  const site = await open('cron')
  await site.pass(16)
  await site.invoke((hookledger) => hookledger.runOnce({ budgetMs: 60_000, checks: false }))
  await site.expectFirst('no_cron', /^The cron route is not called. It last ran at/)
})

it('names a worker that froze on an event, at the next sale', async () => {
  const site = await open('worker')
  await site.sell()
  await site.stop()
  // What a frozen process leaves behind: its last heartbeat, and its batch.
  await site.rows(`insert into processes (process_id, host, pid, roles, version) values (gen_random_uuid(), 'a', 1, '{work}', '1');
    insert into inbox_batches (batch_id, event_keys, alone, worker) select gen_random_uuid(), array[max(event_key)], true, 'a' from inbox_events`)
  await site.pass(6)
  await site.sell()
  const { causes } = await site.expectFirst(
    'no_worker',
    /^No worker is running. The worker stopped at .+ while it was processing an event/,
  )
  expect(causes).toMatchObject([{ kind: 'event' }])
  // The process that raised the alarm did none of the worker's other work.
  expect(await site.rows('select from shop.delivered')).toHaveLength(1)

  await site.expectOver()
})

it.each([
  ['a worker', 'worker', ['invocations', 'reconciliation_runs']],
  ['a cron route that is called every minute', 'cron', ['invocations', 'reconciliation_runs']],
  ['a cron route that is called once a day', 'cron', []],
] as const)('stays silent for 35 days with %s', async (_, host, running) => {
  const site = await open(host)
  if (running.length === 0) await site.rows(`update invocations set gaps_ms = '{86400000}'`)
  for (let day = 1; day <= 35; day++) await site.expectQuietDay(day, running)
  expect(await site.rows('select from shop.delivered')).toHaveLength(35)
  expect(await site.overview()).toMatchObject({ todo: [], host: { kind: host } })
  expect((await site.cli('status', '--check')).code).toBe(0)
})
