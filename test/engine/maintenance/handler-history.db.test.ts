// @module-tag slow
// @module-tag isolated
/** Handlers that are added, removed or miss a webhook, on all six payment providers. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createHookledger, handle, stripe } from 'hookledger'
import { createInline } from 'hookledger/inline'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { adviceFor } from '../../../src/monitoring/registry/finding-kinds.ts'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { createTableSql } from '../../../src/engine/inbox/inline-table.ts'
import { audit } from '../../../src/operator/audit/audit.ts'
import {
  markDelivered,
  undoDelivered,
} from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { answerSales } from '../../../src/monitoring/manual-deliveries/answers.ts'
import { handlerRecovery } from '../../../src/providers/shared/records/handler-recovery.ts'
import { dismissFinding } from '../../../src/recovery/reconciliation/findings/actions.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { run } from '../../cli/memory-world.ts'
import { ago, signed } from '../../providers/shared/payments/account.ts'
import { mollieAccount, posted } from '../../providers/shared/payments/mollie-account.ts'
import { paypalAccount } from '../../providers/shared/payments/paypal-account.ts'
import { mockLemonSqueezy, mockPaddle, mockPolar } from '../../providers/shared/seller/mocks.ts'
import { createBench } from '../../support/hookledger-database.ts'
import { emptyTables } from '../../support/probe.ts'

const webhookUrl = 'https://shop.example/webhooks'
const inlineTable = 'shop.inline_events'
const minuteMs = 60_000
let bench
beforeAll(async () => {
  bench = await createBench({ sources: {} })
  await bench.pool.query(
    `${createTableSql(inlineTable)}; update installation set created_at = now() - interval '1 hour'`,
  )
})
afterAll(() => bench.close())

const seller = (mock, type, list, checkout) => async () => {
  const account = await mock()
  return {
    type,
    source: account.source,
    sell(agoMs) {
      account.advance(-agoMs / 86_400_000)
      account.pay(account.add(list, checkout(account.ids.once)).id)
      account.advance(agoMs / 86_400_000)
      return account.takeDeliveries()
    },
  }
}

/** `sell` makes a sale in the past, and returns its webhooks. */
const providers = {
  async Stripe() {
    const signingSecret = 'whsec_of_the_handlers_0123456789'
    let behindMs = 0
    const double = createStripeDouble({ signingSecret, clock: () => Date.now() - behindMs })
    const served = await serveStripeDouble(double)
    onTestFinished(() => served.close())
    const source = stripe({
      signingSecrets: [signingSecret],
      apiKey: 'sk_test_1',
      apiBase: served.url,
    })
    const lines = [{ price: double.createPrice({ unitAmount: 900 }).id }]
    const webhooks = []
    double.onEvent((event) => webhooks.push(signed(source, event)))
    const sell = (agoMs) => {
      behindMs = agoMs
      double.completeSession(double.createSession({ lines }).id)
      return webhooks.splice(0)
    }
    return { type: 'checkout.session.completed', source, sell }
  },
  Paddle: seller(mockPaddle, 'transaction.completed', 'transactions', (id) => ({
    items: [{ price_id: id, quantity: 1 }],
  })),
  async PayPal() {
    const { source, state, emit, webhooks } = await paypalAccount()
    const type = 'PAYMENT.SALE.COMPLETED'
    const sell = (agoMs) => {
      state.ageMs = agoMs
      emit(type, { id: 'S1' })
      return webhooks.splice(0)
    }
    return { type, source, sell }
  },
  async Mollie(options) {
    const { source, pay, refund } = await mollieAccount(options)
    const sell = (agoMs, fields) => [
      posted(pay('paid', { webhookUrl, createdAt: ago(agoMs), ...fields })),
    ]
    return { type: 'payment.updated', source, sell, refund }
  },
  Polar: seller(mockPolar, 'order.paid', 'checkouts', (id) => ({ products: [id], metadata: {} })),
  'Lemon Squeezy': seller(mockLemonSqueezy, 'order_created', 'checkouts', (id) => ({
    variant_id: id,
    checkout_data: { custom: {}, variant_quantities: [{ quantity: 1 }] },
  })),
}

async function open(name, options?) {
  await emptyTables(bench.pool)
  await bench.rows('delete from workflow_versions')
  const { type, source, sell, refund } = await providers[name](options)
  let runs = 0
  let hookledger
  onTestFinished(() => hookledger?.stop())
  const base = {
    database: bench.pool,
    sources: { pay: source },
    handlers: [handle('pay', type, async () => void runs++)],
  }
  const findings = () => bench.rows(`select * from findings where state <> 'closed' order by kind`)
  const app = {
    source,
    refund,
    base,
    findings,
    sell: (minutesAgo = 1, fields?) => sell(minutesAgo * minuteMs, fields),
    async deploy(more = {}) {
      await hookledger?.stop()
      const quick = {
        inlineTable: false,
        reconcile: { callsPerSecond: 10_000, lagMs: 0 },
        limits: { partitionsAheadDays: 3 },
      }
      hookledger = createHookledger({ ...base, ...quick, ...more })
      await partsOf(hookledger).register()
    },
    /** Returns how often the handler has run, and the findings. */
    async deliver(webhooks = [], to = hookledger) {
      for (const { headers, body, name = 'pay' } of webhooks)
        await to.ingest({ source: name, headers, rawBody: Buffer.from(body) })
      await hookledger?.runOnce({ budgetMs: 60_000, checks: false })
      return [runs, ...(await findings()).map(({ kind }) => kind)].join(' ')
    },
    async reconcile(range = {}, error = null) {
      const reconciler = await partsOf(hookledger).reconciler({ decides: true })
      expect((await reconciler.run({ how: 'deep', actor: 'test', ...range })).runs).toMatchObject([
        { error },
      ])
      return app.deliver()
    },
    async dismiss() {
      const [{ finding_id: id }] = await findings()
      await dismissFinding(bench.db, id, new Date(Date.now() + minuteMs), {
        reason: 'served',
        actor: 'ada',
      })
    },
    parts: () => partsOf(hookledger),
    async diagnose() {
      await partsOf(hookledger).background()
      return (await diagnoseCauses(bench.db, partsOf(hookledger).config)).report
    },
  }
  return app
}

const none = { handlers: [] }
const everything = () => ({ how: 'range', from: new Date(ago(50 * minuteMs)) })

/** Moves the handlers' history into the past, and lets all but the last configuration fall silent. */
const pass = (minutes) =>
  bench.pool
    .query(`update handler_history set began_at = began_at - d, asks_from = asks_from - d, upgraded_at = upgraded_at - d,
      absences = coalesce((select range_agg(tstzrange(lower(a) - d, upper(a) - d)) from unnest(absences) a), '{}')
    from make_interval(mins => ${minutes}) d;
    update workflow_versions set retired_at = now() where workflow = '(configuration)' and retired_at is null
      and last_registered_at < (select max(last_registered_at) from workflow_versions)`)

async function upgrade() {
  await bench.rows('delete from handler_history')
  await bench.rows(/^insert [^;]+/m.exec(readFileSync('migrations/0090_handlers.sql', 'utf8'))[0])
}

function cli(command) {
  const config = join(import.meta.dirname, '../../../examples/shop/hookledger.config.ts')
  const variables = { DATABASE_URL: bench.database.url }
  return run([...command.split(' '), '--config', config], { variables })
}

async function followAdvice(app) {
  const [, command] = /hookledger (replay .+Z)/.exec(adviceFor((await app.findings())[0]))
  expect(await cli(command)).toMatchObject({ code: 0 })
  return app.deliver()
}

describe.each(Object.keys(providers))('on %s', (name) => {
  const manual = readFileSync('docs/guides/handlers.md', 'utf8')
  const promise = new RegExp(`^\\| ${name} \\| (.+) \\|$`, 'm').exec(manual)[1].toLowerCase()
  const isReported = promise === 'reported'

  it('does with a lost webhook what the manual says', async () => {
    const app = await open(name)
    expect(handlerRecovery(app.source.records)).toBe(promise)
    await app.deploy()
    const first = app.sell(4)
    expect(await app.reconcile()).toBe(promise === 'recovered' ? '1' : '0 sale_unhandled')
    await app.deliver(first)
    expect(await app.reconcile()).toBe('1')
    const { never_run: notes } = await app.diagnose()
    expect(notes.some((each) => each.includes('are not recovered'))).toBe(isReported)
    app.sell()
    expect(await app.reconcile()).toBe(isReported ? '1 sale_unhandled' : '2')
  })

  it('begins a new handler at its deploy, and keeps that start through downtime', async () => {
    const app = await open(name, { webhookUrl })
    await app.deploy(none)
    app.sell(20)
    await app.deploy()
    await pass(10)
    app.sell(5)
    await app.deploy()
    expect(await app.reconcile()).toBe(isReported ? '0 sale_unhandled' : '1')
    if (!isReported) expect(await app.reconcile(everything())).toBe('2')
  })

  it('keeps the start of a handler at the upgrade, and reports no older sale', async () => {
    const app = await open(name)
    await app.deploy(none)
    await app.deploy()
    app.sell(20)
    await upgrade()
    await app.deploy()
    expect(await app.reconcile()).toBe(promise === 'recovered' ? '1' : '0')
  })

  it('asks once about a removed handler whose webhooks are all lost', async () => {
    const app = await open(name)
    await app.deploy()
    await app.deploy(none)
    await pass(10)
    app.sell(5)
    expect(await app.reconcile()).toBe(
      promise === 'recovered' ? '0 handler_removed' : '0 handler_removed sale_unhandled',
    )
    await app.dismiss()
    expect(await app.deliver()).toBe('0')
    app.sell()
    expect(await app.reconcile()).toBe('0')
  })

  it('asks about a removed handler, and runs its events only on request', async () => {
    const app = await open(name, { webhookUrl })
    await app.deploy()
    await app.deploy(none)
    await pass(10)
    expect(await app.deliver()).toBe('0')
    expect(await app.deliver(app.sell(6))).toBe('0 handler_removed')
    const late = app.sell(5)
    await app.deploy()
    await pass(0)
    expect(await app.reconcile()).toMatch(/^0 handler_removed/)
    expect(await followAdvice(app)).toBe(isReported ? '1 sale_unhandled' : '2')
    await app.deliver(late)
    expect(await app.reconcile()).toBe('2')
    expect((await audit(bench.db)).checks.filter(({ violations }) => violations > 0)).toEqual([])
  })
})

it("advises no replay of another source's events", async () => {
  const app = await open('Stripe')
  const sources = { pay: app.source, other: app.source }
  await app.deploy({ sources })
  await app.deploy({ sources, ...none })
  await pass(10)
  const servedElsewhere = app.sell().map((each) => ({ ...each, name: 'other' }))
  expect(await app.deliver([...app.sell(), ...servedElsewhere])).toBe('0 handler_removed')
  let repeats = 0
  const added = handle('other', 'checkout.session.completed', async () => void repeats++)
  await app.deploy({ sources, handlers: [...app.base.handlers, added] })
  await pass(0)
  expect([await followAdvice(app), repeats]).toEqual(['1', 0])
})

it('says that a dismissal is final where it is', async () => {
  const app = await open('Polar')
  await app.deploy()
  await app.deploy(none)
  await pass(10)
  app.sell(5)
  expect(await app.reconcile()).toBe('0 handler_removed sale_unhandled')
  for (const { finding_id: id } of await app.findings())
    for (const command of [`dismiss ${id} --until 1d --reason later`, `show ${id}`]) {
      expect((await cli(`problems ${command}`)).stdout).toContain('dismissed permanently')
      expect((await cli(`problems ${command} --json`)).stdout).toMatch(/until": ?null/)
    }
  expect(await app.reconcile()).toBe('0')
})

it.each([
  ['subscription-invoice', 0, undefined],
  ['subscription-invoice', 900, ['subscription_payment_success']],
  ['order', 0, ['order_created']],
])("knows which webhook is certain for Lemon Squeezy's %s of %i", async (kind, total, types) => {
  const { source } = await mockLemonSqueezy()
  const attributes = { status: 'paid', total, created_at: ago(0), updated_at: ago(0) }
  const object = { type: `${kind}s`, id: '1', attributes }
  expect(source.records.paidSaleOf({ kind, object })?.types).toEqual(types)
})

it('asks once after a rollback, and leaves the answered events alone', async () => {
  const app = await open('PayPal')
  for (const more of [none, {}, none]) await app.deploy(more)
  await pass(0)
  expect(await app.deliver(app.sell())).toBe('0 handler_removed')
  await app.dismiss()
  expect(await app.deliver()).toBe('0')
  await app.deploy(none)
  expect(await app.deliver(app.sell())).toBe('0')
  await pass(10)
  app.sell()
  await app.deploy()
  expect(await app.reconcile()).toBe('0')
  await app.deploy(none)
  await pass(0)
  expect(await app.deliver(app.sell())).toBe('0 handler_removed')
})

it.each([
  ['before', none, '0'],
  ['with', {}, '0 handler_removed'],
])('judges a handler that was removed %s the upgrade', async (_, last, expected) => {
  const app = await open('PayPal')
  await app.deploy()
  await app.deploy(last)
  await upgrade()
  await app.deploy(none)
  expect(await app.deliver(app.sell())).toBe(expected)
})

it('gives orders a lost event from before a handler of the same type, and asks nothing when that goes', async () => {
  const app = await open('Stripe')
  let fulfilled = 0
  const orders = {
    app: 'shop',
    createsFrom: new Date(ago(30 * minuteMs)),
    creates: () => true,
    fulfill: async () => void fulfilled++,
    changed: async () => {},
  }
  await app.deploy({ ...none, orders })
  const late = app.sell()
  await app.deploy({ orders })
  expect([await app.reconcile(), await app.reconcile(), fulfilled]).toEqual(['0', '0', 1])
  expect([await app.deliver(late), fulfilled]).toEqual(['1', 1])
  await app.deploy({ ...none, orders })
  await pass(0)
  expect([await app.deliver(app.sell()), fulfilled]).toEqual(['1', 2])
})

it.each(['noticed', 'declared'])(
  'recovers the lost period for a handler whose deploy a %s restore has lost',
  async (how) => {
    const app = await open('PayPal')
    await app.deploy(none)
    const fence = partsOf(bench.hookledger).fence()
    await fence.look()
    await bench.pool.query(`delete from fence_marks; update workflow_versions
    set (first_registered_at, last_registered_at, seen_at) = (select t, t, t from (select now() - interval '10 minutes' as t) x)`)
    app.sell(20)
    app.sell(5)
    if (how === 'noticed') await bench.rows(`update incarnations set storage = 'older'`)
    else await fence.declare(new Date(ago(30 * minuteMs)), { reason: 'snapshot', actor: 'ada' })
    await app.deploy()
    expect(await app.reconcile()).toBe('1 database_went_back')
  },
)

it('keeps the events from before a handler out of the replay after its removal', async () => {
  const app = await open('Stripe')
  await app.deploy(none)
  app.sell(20)
  await app.deploy()
  await app.deploy(none)
  await pass(10)
  await app.deliver(app.sell())
  expect(await app.reconcile()).toBe('0 handler_removed')
  await app.deploy()
  expect(await followAdvice(app)).toBe('1')
})

it('begins a Mollie URL at its first delivery', async () => {
  const app = await open('Mollie')
  const older = { webhookUrl: `${webhookUrl}/older` }
  await app.deploy()
  await app.deliver(app.sell(30))
  await bench.rows(`update inbox_events set received_at = occurred_at`)
  app.sell(20, older)
  await app.deliver(app.sell(2, older))
  app.sell(1, older)
  expect([await app.reconcile(), await app.reconcile(everything())]).toEqual(['3', '4'])
})

describe.each([
  ['Polar', ''],
  ['Lemon Squeezy', 'order-'],
])('an answer by hand on %s', (name, prefix) => {
  const by = { reason: 'served', actor: 'ada' }
  const idsIn = (webhooks) => {
    const sales = webhooks.filter(({ body }) => /"order(?:\.paid|_created)"/.test(body))
    return [prefix + JSON.parse(sales[0].body).data.id]
  }
  const passDays = () =>
    bench.rows(`update hand_deliveries set marked_at = now() - interval '2 days'`)

  it.each(['before', 'after'])(
    'ends sale_unhandled if given %s it, until an undo',
    async (when) => {
      const app = await open(name)
      await app.deploy()
      const ids = idsIn(app.sell())
      if (when === 'after') expect(await app.reconcile()).toBe('0 sale_unhandled')
      await markDelivered(app.parts(), ids, by, true)
      expect(await app.deliver()).toBe('0')
      await passDays()
      expect(await app.reconcile()).toBe('0')
      await undoDelivered(app.parts(), ids, by)
      expect(await app.deliver()).toBe('0 sale_unhandled')
    },
  )

  it('keeps a late webhook from its handler, until an undo', async () => {
    const app = await open(name)
    await app.deploy()
    const late = app.sell()
    await app.reconcile()
    const { notes } = await answerSales(app.parts(), idsIn(late), { unknown: true }, by)
    expect(notes).toEqual([])
    expect([await app.deliver(late), await app.reconcile()]).toEqual(['0', '0'])
    await undoDelivered(app.parts(), idsIn(late), by)
    expect(await app.reconcile()).toBe('1')
  })

  it('knows the sale by its stored event', async () => {
    const app = await open(name)
    await app.deploy()
    const webhooks = app.sell()
    await app.deliver(webhooks)
    await expect(markDelivered(app.parts(), idsIn(webhooks), by)).rejects.toThrow(
      'handler has already run',
    )
    await passDays()
    expect(await app.reconcile()).toBe('1')
  })
})

it.each(['Polar', 'Lemon Squeezy', 'Mollie'])(
  'keeps a late webhook of %s from its handler after a dismissal',
  async (name) => {
    const app = await open(name)
    await app.deploy()
    const [first, second] = [app.sell(), app.sell()]
    expect(await app.reconcile()).toBe('0 sale_unhandled sale_unhandled')
    for (const { finding_id: id } of await app.findings())
      await cli(`problems dismiss ${id} --reason served`)
    expect(await app.deliver(first).then(() => app.reconcile())).toBe('0')
    expect(await app.deliver([...second, ...app.sell()])).toBe('1')
    expect(await app.reconcile()).toBe('1')
  },
)

it('runs the handler for a webhook that is resent after a dismissal with a date', async () => {
  const app = await open('Polar')
  await app.deploy()
  const webhooks = app.sell()
  await app.reconcile().then(app.dismiss)
  expect([await app.reconcile(), await app.deliver(webhooks)]).toEqual(['0', '1'])
})

it('runs the handler for a refund of a dismissed Mollie payment', async () => {
  const app = await open('Mollie')
  await app.deploy()
  const webhooks = app.sell()
  const [{ finding_id: id }] = await app.reconcile().then(app.findings)
  await cli(`problems dismiss ${id} --reason served`)
  expect(await app.deliver(webhooks).then(() => app.reconcile())).toBe('0')
  app.refund(new URLSearchParams(webhooks[0].body).get('id'), 100)
  expect(await app.deliver(webhooks)).toBe('1')
})

it('reports a Mollie payment that lacks a URL, until the owner answers', async () => {
  const app = await open('Mollie')
  await app.deploy()
  app.sell(1, { webhookUrl: null })
  expect(await app.reconcile()).toBe('0 sale_unhandled')
  await app.dismiss()
  expect([await app.reconcile(), await app.reconcile()]).toEqual(['0', '0'])
})

describe.each(['Polar', 'Lemon Squeezy'])('without a list of events, on %s', (name) => {
  it('reports refusals although the source has a key', async () => {
    const app = await open(name)
    await app.deploy()
    const [{ headers, body }] = app.sell()
    await app.deliver(Array.from({ length: 5 }, () => ({ headers, body: `${body} ` })))
    await expect
      .poll(async () => (await app.diagnose()).causes.map(({ code }) => code))
      .toContain('webhooks_refused')
  })

  it('keeps reporting a sale from before a removal that the owner confirms', async () => {
    const app = await open(name)
    await app.deploy()
    app.sell(20)
    await app.deploy(none)
    await pass(10)
    await app.deliver(app.sell())
    expect(await app.reconcile()).toBe('0 handler_removed sale_unhandled')
    await app.dismiss()
    expect(await app.reconcile()).toBe('0 sale_unhandled')
  })

  it('reports only the sales that no inline handler can have served', async () => {
    const app = await open(name)
    expect(await app.deliver(app.sell(10), createInline({ ...app.base, table: inlineTable }))).toBe(
      '1',
    )
    await bench.rows(`update ${inlineTable} set received_at = received_at - interval '9 minutes'`)
    await app.deploy({ inlineTable })
    app.sell(5)
    await app.deliver(app.sell())
    expect(await app.reconcile()).toBe('2 sale_unhandled')
  })

  it.each([
    ['has expired', 'delete from payloads'],
    ['is not indexed yet', 'delete from customer_index'],
    [
      'was erased',
      'set local session_replication_role = replica; select forget_event(event_key, gen_random_uuid()) from inbox_events',
    ],
  ])('reports no sale whose body %s', async (_, sql) => {
    const app = await open(name)
    await app.deploy()
    await app.deliver(app.sell())
    await bench.pool.query(`select index_customers(100); ${sql}`)
    expect(await app.reconcile()).toBe('1')
  })
})

it('reports a failure of the search for sales, and finds them in the next deep run', async () => {
  const app = await open('Polar')
  await app.deploy({ inlineTable: 'hookledger.sources' })
  app.sell()
  expect(await app.reconcile({}, expect.stringContaining('sales without a webhook'))).toBe('0')
  await app.deploy()
  expect(await app.reconcile()).toBe('0 sale_unhandled')
})
