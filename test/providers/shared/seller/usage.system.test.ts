/** Usage on the simulated Polar: each unit is billed once, and a meter that would miscount is refused. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createHookledger } from 'hookledger'
import * as providers from 'hookledger/providers'
import { expect, it } from 'vitest'
import { simulatedSecret } from '../../../../src/testing/kit/simulate-seller.ts'
import { Rejection } from '../../../../src/testing/simulators/simulated-account.ts'
import { openFinding } from '../../../../src/billing/calls/action-attempt.ts'
import { finding } from '../../../../src/billing/rules/finding-kinds.ts'
import { partsOf } from '../../../../src/hookledger.ts'
import { later } from '../../../billing/later.ts'
import { backUpChecked } from '../../../support/backup.ts'
import { compiled } from '../../../support/compiled.ts'
import { actingShop, ids, productsOf } from './acting-shop.ts'
import { mockPolar } from './mocks.ts'

const subject = 'ada'
const minutes = 1 / 1440

const metered = (products) => ({ ...products, pro: { ...products.pro, meter: 'events' } })

async function meteredShop() {
  const shop = await actingShop('polar', metered)
  const { seller, billing } = shop
  const { current } = await shop.subscribe(subject)
  await shop.settle()
  return {
    ...shop,
    current,
    /** The length of the present period. */
    days: () =>
      (Date.parse(current.current_period_end) - Date.parse(current.current_period_start)) /
      86_400_000,
    report: (amount, key = `${amount}`) =>
      billing.report({ subject, meter: 'events', amount, key }),
    /** Moves both clocks, and lets a worker run. */
    async pass(days) {
      seller.advance(days)
      await shop.rows(`select advance_billing_clock(${Math.round(days * 86_400_000)})`)
      await shop.settle()
    },
    /** The units on each order, oldest first. */
    billed: () =>
      seller
        .all('orders')
        .toReversed()
        .flatMap(({ items }) => items.filter(({ label }) => label?.includes('consumed')))
        .map(({ amount }) => amount),
    async reconcile() {
      const reconciler = await partsOf(shop.hookledger).reconciler({ decides: true })
      await reconciler.run({ actor: 'test', how: 'deep' })
      return shop.findings()
    },
  }
}

it('opens the subscribers of a product whose meter is added, and reports the units until then', async () => {
  const shop = await actingShop('polar')
  await shop.subscribe(subject)
  await shop.settle()
  const next = createHookledger({
    database: shop.pool,
    sources: { shop: shop.seller.source },
    billing: { products: metered(productsOf('polar')) },
  })
  const report = (amount) =>
    next.billing.report({ subject, meter: 'events', amount, key: `${amount}` })
  await partsOf(next).register()
  expect(await report(40)).toMatchObject({ billable: false })
  await next.runOnce({ budgetMs: 30_000, checks: false })
  expect(await report(5)).toMatchObject({ billable: true })
  await (await partsOf(next).reconciler({ decides: true })).run({ actor: 'test', how: 'deep' })
  await next.stop()
  expect(await shop.rows(`select kind, evidence ->> 'units' as units from findings`)).toEqual([
    { kind: 'usage_withheld', units: '40' },
  ])
})

it('bills each unit once: after a lost response, late in a period and before a cancellation', async () => {
  const shop = await meteredShop()
  const { seller, billing, report, pass } = shop
  seller.usageDelayMs = 15 * 60_000
  await report(1200)
  expect(await report(1200)).toMatchObject({ replayed: true, used: 1200, billable: true })
  seller.loseResponse()
  await pass(2)
  await later(shop, 1)
  expect(await shop.rows(`select state, attempts from outbox_operations`)).toEqual([
    { state: 'sent', attempts: 2 },
  ])
  expect(await shop.reconcile()).toEqual([])

  await pass(shop.days() - 2 - 5 * minutes)
  await report(30)
  await pass(2 * minutes)
  await pass(1)
  expect(await billing.usage(subject, 'events')).toMatchObject({
    used: 0,
    periodStart: expect.toSatisfy(
      (start) => +new Date(start) === Date.parse(shop.current.current_period_start),
    ),
  })
  expect([shop.billed(), await shop.reconcile()]).toEqual([[1200], []])

  seller.usageDelayMs = 0
  await report(4)
  expect(await billing.cancel({ subject, key: 'end' })).toMatchObject({
    status: 'done',
  })
  await pass(1)
  await pass(shop.days() - 1)
  expect([shop.billed(), await shop.reconcile()]).toEqual([[1200, 34], []])
})

it('bills each unit once if the reports are repeated after a restore', async () => {
  const shop = await meteredShop()
  const restore = await backUpChecked(shop.pool, shop.hookledger)
  const send = async (...amounts) => {
    for (const amount of amounts) await shop.report(amount)
    await shop.pass(70 * minutes)
  }
  await send(100)
  await send(200)
  await restore()
  // Polar would drop this batch, because the first lost one had its id.
  await send(30, 100)
  await send(200)
  await shop.pass(shop.days())
  expect([shop.billed(), await shop.reconcile()]).toEqual([
    [330],
    ['database_went_back', 'usage_deducted'],
  ])
})

it('sends each unit once if the process is killed at any request of a cancellation', async () => {
  const shop = await meteredShop()
  const { seller, billing } = shop
  const source = { signingSecrets: [simulatedSecret], apiKey: 'key', apiBase: seller.apiBase }
  const respond = seller.respond.bind(seller)
  const faults = [1, 2].flatMap((nth) => [
    [nth, 'before'],
    [nth, 'after'],
  ])
  for (const [nth, when] of faults) {
    const request = { subject: `${when}-${nth}`, key: `${when}-${nth}`, when: 'now' }
    await shop.subscribe(request.subject)
    await shop.settle()
    await billing.report({ subject: request.subject, meter: 'events', amount: 17, key: 'job' })
    const call = {
      provider: 'polar',
      source,
      billing: { products: metered(productsOf('polar')) },
      method: 'cancel',
      request,
    }
    const child = spawn(
      process.execPath,
      [compiled('test/providers/shared/seller/acting-process.ts'), JSON.stringify(call)],
      { env: { ...process.env, DATABASE_URL: shop.database.url }, stdio: 'inherit' },
    )
    // The first write sends the usage, and the second one cancels.
    let writes = 0
    seller.respond = (each) => {
      if (each.method === 'GET' || ++writes !== nth) return respond(each)
      child.kill('SIGKILL')
      return when === 'after' ? respond(each) : {}
    }
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
    seller.respond = respond
    await shop.rows(`update outbox_operations set leased_until = now() where state = 'sending'`)
    for (const wait of [0, 11, 0]) await later(shop, wait)
    expect(await billing.cancel(request)).toMatchObject({ status: 'done' })
  }
  expect(seller.all('events').map(({ metadata }) => metadata.units)).toEqual(faults.map(() => 17))
})

it("reports another sender's units on the order", async () => {
  const shop = await meteredShop()
  await shop.report(10)
  await shop.pass(1)
  const event = { name: 'usage', customer_id: shop.current.customer_id, metadata: { units: 5 } }
  const url = new URL('/v1/events/ingest', shop.seller.apiBase)
  shop.seller.respond({ method: 'POST', url, body: { events: [event] } })
  await shop.pass(shop.days())
  expect(await shop.reconcile()).toEqual(['usage_mismatch'])
  expect(await shop.rows('select evidence from findings')).toMatchObject([
    { evidence: { reported: '10', provider: '15', compared_with: 'invoice' } },
  ])
})

const change = (shop, product, more) =>
  shop.billing.change({ subject, key: product, product, ...more })
const cancelNow = (shop) => shop.billing.cancel({ subject, key: 'end', when: 'now' })
const matched = (shop) =>
  shop.rows(
    `select invoiced::int, is_matched from usage_checks where invoiced > 0 order by period_id`,
  )

it.each([
  ['a change', (shop) => change(shop, 'max')],
  ['a change without a bill', (shop) => change(shop, 'max', { prorate: 'next_invoice' })],
  ['a scheduled change', (shop) => change(shop, 'max', { when: 'period_end' })],
  ['a change to a year', (shop) => change(shop, 'yearly'), 366],
  ['a cancellation now', cancelNow],
])(
  'advises collecting nothing after %s, because Polar bills the usage',
  async (_, act, days = 31) => {
    const shop = await meteredShop()
    shop.seller.includedUnits = 1000
    await shop.pass(0.1)
    await shop.report(5000)
    await shop.pass(0.1)
    const result = await act(shop)
    expect([result.status, result.losses, await shop.findings()]).toEqual([
      expect.stringMatching(/done|scheduled/),
      undefined,
      [],
    ])
    await shop.pass(10)
    expect(await shop.reconcile()).toEqual([])
    await shop.pass(days - 3)
    await shop.reconcile()
    expect(
      await shop.rows(`select kind from findings where kind ~ 'usage|forfeit|differs'`),
    ).toEqual([])
    expect([shop.billed(), await matched(shop)]).toEqual([
      [4000],
      [{ invoiced: 5000, is_matched: true }],
    ])
  },
)

it.each([
  ['change', (shop) => change(shop, 'max'), []],
  ['cancel', cancelNow, ['money_forfeited']],
])(
  "the upgrade ends an earlier release's advice to collect the usage after a %s",
  async (action, act, atOnce) => {
    const shop = await meteredShop()
    await shop.report(900)
    await act(shop)
    await shop.pass(1)
    await shop.rows('update usage_checks set due_at = null')
    const parts = partsOf(shop.hookledger)
    const draft = finding('money_forfeited', 'losses', { action, lost_usage: '900 unbilled units' })
    await openFinding({ parts, order: `polar:subscription:${shop.current.id}` }, draft)
    const file = readdirSync('migrations').find((name) => name.endsWith('_polar_usage.sql'))
    await shop.pool.query(
      readFileSync(`migrations/${file}`, 'utf8').replaceAll(
        '/* schema */',
        parts.database().schema,
      ),
    )
    expect(await shop.findings()).toEqual(atOnce)
    expect(await shop.reconcile()).toEqual([])
  },
)

it('finds the usage of an archived price on the order of the product that has replaced it', async () => {
  const shop = await meteredShop()
  await shop.report(900)
  await shop.pass(1)
  const product = shop.seller.get('products', ids.pro)
  product.prices = product.prices.map((each) => ({ ...each, id: `new ${each.id}` }))
  await change(shop, 'max')
  await shop.pass(shop.days())
  expect([await shop.reconcile(), await matched(shop)]).toEqual([
    [],
    [{ invoiced: 900, is_matched: true }],
  ])
})

it('opens one problem if Polar rejects the comparison of an ended subscription, and completes the run', async () => {
  const shop = await meteredShop()
  await shop.report(900)
  await cancelNow(shop)
  await shop.pass(1)
  const respond = shop.seller.respond.bind(shop.seller)
  shop.seller.respond = (request) => {
    if (request.url.searchParams.has('subscription_id')) throw new Rejection(400, {})
    return respond(request)
  }
  expect(await shop.reconcile()).toEqual(['money_unchecked'])
  expect(await shop.rows('select error from reconciliation_runs')).toEqual([{ error: null }])
  shop.seller.respond = respond
  await shop.pass(8)
  expect(await shop.reconcile()).toEqual([])
})

it('reports the usage that a lost dispute leaves unbilled', async () => {
  const shop = await meteredShop()
  await shop.report(900)
  await shop.pass(1)
  shop.seller.dispute(shop.seller.all('orders')[0].id, 'lost')
  await shop.settle()
  await shop.pass(5)
  expect(await shop.reconcile()).toContain('usage_mismatch')
})

it.each([
  ['(5,000 consumed units - 1,000 credited units) × $0.01', []],
  ['(5,000 consumed units, volume pricing) — Capped at $20.00', []],
  ['(5,000 consumed units from the previous period)', []],
  ['(4,500 consumed units - 1,000 credited units) × $0.01', ['usage_mismatch']],
  ['(2,000 consumed units - 1,000 credited units, graduated pricing)', ['usage_mismatch']],
  // Polar's older labels have the credited units deducted.
  ['(4,000 consumed units) × $0.01', []],
  ['5,000 used', ['unknown_status']],
])(
  'compares 5,000 units, of which 1,000 are included, with the label %s',
  async (label, findings) => {
    const shop = await meteredShop()
    const { seller, current } = shop
    const metadata = { meter_id: 'meter', units: 1000 }
    const credit = { name: 'meter.credited', source: 'system', metadata }
    seller.add('events', { ...credit, customer_id: current.customer_id, timestamp: seller.now() })
    await shop.report(5000)
    await shop.pass(1)
    await shop.pass(shop.days())
    const item = seller.all('orders')[0].items.at(-1)
    item.label = `Usage — ${label}`
    expect(await shop.reconcile()).toEqual(findings)
    item.label = 'Usage — (5,000 consumed units) × $0.01'
    await shop.pass(2)
    expect(await shop.reconcile()).toEqual([])
  },
)

it.each([
  [{}, undefined],
  [{ aggregation: { func: 'count' } }, 'aggregation sum'],
  [{ aggregation: { func: 'max', property: 'units' } }, 'aggregation sum'],
  [{ filter: { clauses: [{ property: 'model', operator: 'eq', value: 'a' }] } }, 'only filter'],
])('reads the meter %j', async (fields, problem) => {
  const seller = await mockPolar()
  Object.assign(seller.get('meters', 'meter'), fields)
  const { billing, calls } = seller.source
  const api = calls.client('', new AbortController().signal)
  const meter = await billing.usage.meter(api, seller.ids.monthly, 'events')
  expect(meter.problem).toEqual(problem && expect.stringContaining(problem))
})

it.each(['paddle', 'lemonSqueezy'])('refuses a meter on %s at startup', async (name) => {
  const start = async () =>
    createHookledger({
      sources: { shop: providers[name]({ signingSecrets: ['secret'], apiKey: 'key' }) },
      billing: { products: { pro: { ids: { shop: ids.pro }, meter: 'events' } } },
    }).start()
  await expect(start()).rejects.toThrow('billing.products.pro.meter')
})
