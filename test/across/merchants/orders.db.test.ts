// @module-tag slow
/** Orders whose rows name the account that may pay them. */
import { describe, expect, it } from 'vitest'
import { custom, stripe, type OrdersOptions } from 'hookledger'
import { mollie, paypal, perAccount } from 'hookledger/providers'
import { listFindings } from '../../../src/operator/findings/list.ts'
import { ordersPage } from '../../../src/cli/dev/orders-page.ts'
import { readAppOrder } from '../../../src/operator/explain/app-order.ts'
import { search } from '../../../src/operator/explain/search.ts'
import { connectProblems } from '../../../src/monitoring/health/setup/connect-endpoints.ts'
import { sourceNeeds } from '../../../src/monitoring/health/setup/source-needs.ts'
import { migrationSql } from '../../../src/base/postgres/schema/migrate.ts'
import { migrations } from '../../../src/base/postgres/schema/migrations.ts'
import { rowsQuery, shopOrders } from '../../orders/own-shop.ts'
import { mollieAccount } from '../../providers/shared/payments/mollie-account.ts'
import { paypalAccount } from '../../providers/shared/payments/paypal-account.ts'
import { usePlatform, ways } from './platform.ts'

const open = usePlatform()
const orders = {
  ...shopOrders,
  accounts: true,
  rows: rowsQuery.replace('select', 'select account,'),
}

async function market(way: (typeof ways)[number], own: Partial<OrdersOptions> = {}, more = {}) {
  const warehouse = custom({ contract: { idempotency: 'key' }, call: async () => {} })
  const made = await open(way, 2, {
    orders: { ...orders, ...own },
    destinations: { warehouse },
    limits: { partitionsAheadDays: 3, deferralMs: 1 },
    ...more,
  })
  const [a, b] = made.ids
  await made.rows('insert into shop.carts (id, account) values (1, $1)', [a])
  const intent = (by: string | null, fields = {}) => {
    const verbs = by === null ? made.double : made.verbs(by)
    const metadata = made.hookledger.orders.tag(1)
    return verbs.payPaymentIntent(
      verbs.createPaymentIntent({ amount: 4900, currency: 'eur', metadata, ...fields }).id,
    ).id
  }
  return {
    ...made,
    ...{ a, b, intent },
    async pay(by: string | null, fields = {}) {
      const id = intent(by, fields)
      await made.simulated.settle()
      return id
    },
    assign: (account: string | null) => made.rows('update shop.carts set account = $1', [account]),
    /** The row's status, the hooks that have run, and the open findings. */
    summary: async () =>
      [
        ...(await made.column('select status from shop.carts')),
        ...(await made.column('select hook from shop.calls order by number')),
        ...(await made.findings()),
      ].join(' '),
  }
}

describe.each(ways)('with %s', (way) => {
  it("fulfills the row's account's payment, whatever another does with a copied tag", async () => {
    const shop = await market(way)
    const copied = await shop.pay(shop.b)
    expect(await shop.summary()).toBe('pending foreign_account')
    await shop.pay(shop.a)
    shop.verbs(shop.b).refund({ paymentIntent: await shop.pay(shop.b) })
    shop.verbs(shop.b).openDispute({ paymentIntent: copied })
    await shop.simulated.settle()
    expect((await shop.run('deep')).error).toBeNull()
    // The refunded copy's finding has closed.
    expect(await shop.summary()).toBe('paid fulfill changed foreign_account')
    expect((await shop.hookledger.orders.get(1)).payments).toMatchObject([
      { account: shop.a, source: 'stripe' },
    ])

    const db = shop.parts.database()
    const [found] = await listFindings(db, { states: ['open'], account: shop.b, limit: 9 })
    expect(found).toMatchObject({ account: shop.b, order_id: '1', evidence: { payment: copied } })
    expect(await listFindings(db, { account: shop.a, limit: 9 })).toEqual([])
    expect((await search(db, '1')).items[0].where).toContain(`account ${shop.a}`)
    expect((await readAppOrder(db, shop.parts.config.orders, '1')).row.account).toBe(shop.a)
    const repairs = await shop.parts.repairs()
    await expect(
      repairs.apply(
        found.finding_id,
        { reason: 'asked', actor: 'ada' },
        { choice: `refund:${copied}` },
      ),
    ).rejects.toThrow()
  })

  it("confirms and refunds on the row's account, and recovers a lost webhook there", async () => {
    const shop = await market(way)
    const confirm = (payment: string) =>
      shop.hookledger.orders.confirm({ id: 1, source: 'stripe', payment, timeoutMs: 30_000 })
    const [copied, own] = shop.double.hold(() => [shop.intent(shop.b), shop.intent(shop.a)]).result
    expect(await confirm(copied)).toEqual({ outcome: 'unknown' })
    expect(await confirm(own)).toMatchObject({ state: 'paid' })
    const second = shop.double.hold(() => shop.intent(shop.a)).result
    await shop.run('scheduled')
    expect(await shop.findings()).toEqual(['foreign_account', 'paid_twice'])

    await shop.assign(shop.b)
    const [id] = await shop.column(`select finding_id from findings where kind = 'paid_twice'`)
    await (
      await shop.parts.repairs()
    ).apply(id, { reason: 'twice', actor: 'ada' }, { choice: `refund:${second}` })
    await expect
      .poll(async () => (await shop.simulated.settle(), shop.verbs(shop.a).all('refund')))
      .toMatchObject([{ payment_intent: second, amount: 4900 }])
  })
})

it.each(ways)("captures and refunds on the payment's account: %s", async (way) => {
  const shop = await market(way, { autoCapture: true })
  const id = await shop.pay(shop.a, { captureMethod: 'manual' })
  const state = async () => (
    await shop.simulated.settle(),
    (await shop.hookledger.orders.get(1)).state
  )
  await expect.poll(state).toBe('paid')
  await shop.assign(shop.b)
  await shop.rows(`select hookledger.request_refund('1', 'returned')`)
  await expect.poll(state).toBe('refunded')
  expect(shop.verbs(shop.a).all('refund')).toMatchObject([{ payment_intent: id }])
})

it("keeps an order's facts when an erased subject equals its merchant's id, and restores damaged ones", async () => {
  const shop = await market('keys', { autoCapture: true })
  const facts = () =>
    shop.column('select data::text from fulfillment_effects order by effect_type, effect_reference')
  await shop.rows('update shop.carts set buyer = account')
  await shop.pay(shop.a, { captureMethod: 'manual' })
  await expect.poll(async () => (await shop.simulated.settle(), shop.summary())).toMatch(/^paid/)
  await shop.simulated.settle()
  const before = await facts()
  const erased = await shop.hookledger.erase({ subject: shop.a, reason: 'asked', actor: 'app' })
  expect([erased.status, await facts()]).toEqual(['done', before])

  await shop.pool.query(`begin; set local session_replication_role = replica;
    update fulfillment_effects set data = erased_json(data, '{${shop.a}}', '{erased:1}', 1, null); commit`)
  expect(await facts()).not.toEqual(before)
  const { sql } = migrations.find(({ name }) => name.endsWith('order_erasure'))
  await shop.pool.query(migrationSql(sql.slice(sql.lastIndexOf('do $$')), 'hookledger'))
  expect(await facts()).toEqual(before)
  await expect(shop.rows('delete from fulfillment_effects')).rejects.toThrow('append-only')
})

it("lists an order under the account that paid it, although a stranger's refund came first", async () => {
  const shop = await market('keys')
  shop.verbs(shop.b).refund({ paymentIntent: await shop.pay(shop.b) })
  shop.verbs(shop.b).openDispute({ paymentIntent: await shop.pay(shop.b) })
  await shop.simulated.settle()
  await shop.run('deep')
  await shop.pay(shop.a)
  expect(await shop.column('select provider_account from orders')).toEqual([shop.a])
  expect((await search(shop.parts.database(), '1')).items[0].where).toContain(`account ${shop.a}`)
})

describe('a row whose account changes', () => {
  it('gets a payment that came before the row, once reconciliation sees the account', async () => {
    const shop = await market('connect')
    await shop.rows('delete from shop.carts')
    await shop.pay(shop.b)
    await shop.rows('insert into shop.carts (id, account) values (1, $1)', [shop.a])
    await shop.run('deep')
    expect(await shop.summary()).toBe('pending foreign_account')
    await shop.assign(shop.b)
    await shop.run('scheduled')
    expect(await shop.summary()).toBe('paid fulfill changed')
  })

  it('leaves the run complete if that merchant has revoked its key', async () => {
    const shop = await market('keys')
    await shop.pay(shop.b)
    await shop.assign(shop.b)
    shop.keys.set(shop.b, { ...shop.keys.get(shop.b), apiKey: 'revoked_0123456789abcdef' })
    expect((await shop.run('scheduled')).error).toBeNull()
    expect(await shop.summary()).toBe('pending account_unreadable foreign_account')
  })

  it('is only out of time if the time ends during that fetch, and is paid in the next run', async () => {
    const shop = await market('connect')
    const id = await shop.pay(shop.b)
    await shop.run('deep')
    await shop.assign(shop.b)
    const fault = shop.double.fault({
      match: { path: `/v1/payment_intents/${id}` },
      delayMs: 60_000,
    })
    const stop = new AbortController()
    const running = shop.run('scheduled', { signal: stop.signal, listUntil: Infinity })
    await expect.poll(() => fault.hits).toBe(1)
    stop.abort()
    expect((await running).error).toMatch(/^the time budget ran out[^;]*$/)
    fault.remove()
    await shop.run('scheduled')
    expect(await shop.summary()).toBe('paid fulfill changed')
  })

  it("is not paid by the platform's account, or by a merchant once it is null", async () => {
    const shop = await market('connect')
    await shop.pay(null)
    await shop.assign(null)
    await shop.pay(shop.a)
    expect(await shop.summary()).toBe('pending foreign_account foreign_account')
    await shop.run('scheduled')
    expect(await shop.summary()).toBe('paid fulfill changed foreign_account')
  })

  it("does not wait for the former account's authorization, or take its capture", async () => {
    const shop = await market('connect')
    const authorized = await shop.pay(shop.a, { captureMethod: 'manual' })
    await shop.assign(shop.b)
    shop.verbs(shop.a).capturePaymentIntent(authorized)
    await shop.simulated.settle()
    expect(await shop.hookledger.orders.get(1)).toMatchObject({ state: 'unpaid', fulfilled: false })
    expect(await shop.findings()).toEqual(['foreign_account'])
  })
})

describe("merchants' own keys", () => {
  it.each([
    ['mollie', mollie, mollieAccount],
    ['paypal', paypal, paypalAccount],
  ] as const)('take payments and recover a lost refund on %s', async (name, make, account) => {
    const accounts = { m0: await account(), m1: await account() }
    const source = perAccount(make as typeof mollie, {
      find: (id) => accounts[id]?.options,
      list: () => ['m0', 'm1'],
    })
    const shop = await market('keys', {}, { sources: { stripe: source } })
    const send = async (id: string) => {
      for (const { headers, body } of accounts[id].webhooks.splice(0))
        await shop.hookledger.ingest({
          source: 'stripe',
          account: id,
          headers,
          rawBody: Buffer.from(body),
        })
      await shop.hookledger.runOnce({ budgetMs: 60_000, checks: false })
    }
    if (name === 'paypal') {
      accounts.m0.pay('paid', { payee: { merchant_id: 'THEBUYER' } })
      await send('m0')
      expect(await shop.summary()).toBe('pending dead_event')
      await shop.rows(`update findings set state = 'closed', closed_at = now()`)
    }
    accounts.m1.pay()
    await send('m1')
    const own = accounts.m0.pay()
    await send('m0')
    expect(await shop.summary()).toBe('paid fulfill changed foreign_account')
    accounts.m0.refund(own, 4900)
    await shop.run('deep')
    expect(await shop.column('select status from shop.carts')).toEqual(['returned'])
  })

  it("cannot pay for a connected account by taking its id as the merchant's", async () => {
    const keys = { signingSecrets: ['whsec_squatter_0123456789abcdef'] }
    const shop = await market(
      'connect',
      {},
      { moreSources: { shops: perAccount(stripe, { find: () => keys }) } },
    )
    const [event] = shop.double
      .hold(() => shop.intent(shop.b))
      .events.filter(({ type }) => type === 'payment_intent.succeeded')
    const { headers, body } = stripe(keys).sign(
      { id: '', type: '', body: JSON.stringify(event) },
      Date.now(),
    )
    await shop.hookledger.ingest({
      source: 'shops',
      account: shop.a,
      headers,
      rawBody: Buffer.from(body),
    })
    await shop.hookledger.runOnce({ budgetMs: 60_000, checks: false })
    expect(await shop.summary()).toBe('pending dead_event')
  })
})

it("opens the store's checkout on the row's account", async () => {
  const shop = await market('connect')
  const desk = { ...shop, rows: shop.parts.config.orders.rows, insert: undefined }
  const page = (await ordersPage(
    desk,
    new URL('http://localhost/'),
    new URLSearchParams({ id: '1' }),
  )) as URL
  const id = page.pathname.split('/').at(-1)
  expect(shop.double.ownerOf(id).account).toBe(shop.a)
  await shop.simulated.pay(id)
  expect(await shop.summary()).toBe('paid fulfill changed')
})

it('ignores connected accounts without the option, and doctor says so', async () => {
  const shop = await market('connect', { accounts: undefined })
  await shop.pay(shop.a)
  expect(await shop.summary()).toBe('pending')
  const { config } = shop.parts
  expect(sourceNeeds(config)[0].warning).toContain('set orders.accounts')
  expect(await connectProblems(config)).toEqual([expect.stringContaining('none is enabled')])
  shop.double.setWebhookEndpoints([{ url: 'https://shop.example/', connect: true }])
  expect(await connectProblems(config)).toEqual([])
})
