// @module-tag slow
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { createServer } from 'node:http'
import { type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Express } from 'express'
import type { FastifyInstance } from 'fastify'
import { PgBoss } from 'pg-boss'
import Stripe from 'stripe'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createHookledger, stripe, type Hookledger, type HookledgerOptions } from 'hookledger'
import { recordOperations, refundCreated, simulateStripe } from 'hookledger/testing'
import { configFile } from '../../src/cli/commands/init/init-files.ts'
import { stripeDelivery } from '../../src/testing/kit/deliveries.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import {
  checkoutSessionCompleted,
  stripeBody,
} from '../../src/testing/simulators/stripe/builders/stripe-events.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { oncePool } from '../support/once-pool.ts'
import { startResendMock } from '../support/resend-mock.ts'
import type { TestDatabase } from '../support/test-database.ts'
import { writeExamples, type ExampleProject } from './example-project.ts'
import { blocks, page } from './pages.ts'

const secret = 'whsec_of_the_documents_0123456789'
let database: TestDatabase
let project: ExampleProject | undefined
const closing: (() => unknown)[] = []

beforeEach(async () => {
  database = await createHookledgerDatabase()
  vi.stubEnv('DATABASE_URL', database.url)
  vi.stubEnv('STRIPE_WEBHOOK_SECRET', secret)
  vi.stubEnv('PORT', '0')
})
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close()
  vi.unstubAllEnvs()
  project?.remove()
  await database.drop()
})

/** The files of a document, loaded by name; what they opened is closed after the test. */
async function open(path: string): Promise<ExampleProject> {
  project = writeExamples(page(path))
  return project
}

async function configuration(
  of: ExampleProject,
  file = 'hookledger.config.ts',
): Promise<Hookledger> {
  const { hookledger } = (await of.load(file)) as { hookledger: Hookledger }
  closing.push(() => hookledger.stop())
  return hookledger
}

/** A document's files, with its configuration connected to a simulated Stripe. */
async function withStripe(path: string, config?: string) {
  const simulated = await simulateStripe()
  closing.push(() => simulated.close())
  for (const [name, value] of Object.entries(simulated.env)) vi.stubEnv(name, value)
  const files = await open(path)
  if (config) writeFileSync(join(files.directory, 'hookledger.config.ts'), config)
  const hookledger = await configuration(files)
  simulated.connect(hookledger)
  return { simulated, files, hookledger }
}

function delivery(order: string): RequestInit {
  const body = stripeBody(checkoutSessionCompleted({ order, email: 'ada@example.com' }))
  return { method: 'POST', body, headers: signStripe(body, secret) }
}

function urlOf(server: Server): string {
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function listening(server: Server): Promise<string> {
  if (!server.listening) await new Promise<void>((resolve) => server.once('listening', resolve))
  closing.push(() => new Promise((resolve) => server.close(resolve)))
  return urlOf(server)
}

const rowsOf = (text: string): Promise<unknown[]> =>
  oncePool(database.url, async (pool) => (await pool.query(text)).rows)

/** An instance for a page that shows only one option. */
function configured(options: Partial<HookledgerOptions>): Hookledger {
  const sources = { stripe: stripe({ signingSecrets: [secret] }) }
  const hookledger = createHookledger({ sources, ...options })
  closing.push(() => hookledger.stop())
  return hookledger
}

async function deliverThrice(hookledger: Hookledger, event: object): Promise<void> {
  for (let copy = 0; copy < 3; copy++) {
    expect((await hookledger.ingest(stripeDelivery(event, { secret }))).status).toBe(200)
    await hookledger.runOnce({ budgetMs: 60_000 })
  }
}

async function stored(): Promise<number> {
  return oncePool(database.url, async (pool) => {
    const { rows } = await pool.query<{ events: number }>(
      'select count(*)::int as events from hookledger.webhook_inbox',
    )
    return rows[0]?.events ?? 0
  })
}

it.each([
  ['handlers', 'handler.example.ts', 1],
  ['orders', 'orders.example.ts', 2],
])('docs/guides/testing.md has a test that passes after init --%s', async (way, file, events) => {
  const { directory, load } = await open('docs/guides/testing.md')
  writeFileSync(join(directory, 'hookledger.config.ts'), configFile({}, false, way))
  await (await load('hookledger.config.ts')).setup(database.pool())
  await load(file)
  expect(await stored()).toBe(events)
  const { hookledger } = await load('hookledger.config.ts')
  if (way === 'orders') expect(() => recordOperations(hookledger)).toThrow('already in use')
  expect(() => recordOperations(configured({ environment: 'live' }))).toThrow('real operations')
})

describe('docs/guides/frameworks.md', () => {
  let files: ExampleProject
  beforeEach(async () => {
    files = await open('docs/guides/frameworks.md')
    await configuration(files)
  })

  it('receives in Express, before its body parser', async () => {
    const { app } = (await files.load('express.ts')) as { app: Express }
    const url = await listening(app.listen(0))
    expect((await fetch(`${url}/webhooks/stripe`, delivery('1'))).status).toBe(200)
    expect(await stored()).toBe(1)
  })

  it('receives in Fastify', async () => {
    const { app } = (await files.load('fastify.ts')) as { app: FastifyInstance }
    closing.push(() => app.close())
    const url = await app.listen({ port: 0, host: '127.0.0.1' })
    expect((await fetch(`${url}/webhooks/stripe`, delivery('1'))).status).toBe(200)
    expect(await stored()).toBe(1)
  })

  it('receives a Request, and bytes', async () => {
    const { POST } = (await files.load('route.ts')) as {
      POST: (request: Request) => Promise<Response>
    }
    expect((await POST(new Request('http://app/hook', delivery('1')))).status).toBe(200)
    const { server, deliver } = (await files.load('node.ts')) as {
      server: ReturnType<typeof createServer>
      deliver: (headers: Headers, rawBody: Uint8Array) => Promise<number>
    }
    const { headers, body } = delivery('2')
    expect(await deliver(new Headers(headers), Buffer.from(String(body)))).toBe(200)
    const url = await listening(server.listen(0, '127.0.0.1'))
    expect((await fetch(url, delivery('3'))).status).toBe(200)
    expect(await stored()).toBe(3)
  })

  it('starts a worker beside the server', async () => {
    const url = await listening((await files.load('main.ts')).server)
    expect((await fetch(`${url}/webhooks/stripe`, delivery('1'))).status).toBe(200)
    await expect
      .poll(() => rowsOf('select state from hookledger.webhook_inbox'))
      .toEqual([{ state: 'ignored' }])
  })
})

it('docs/guides/workflows.md opens an order, is paid, and gives access', async () => {
  const { load } = await open('docs/guides/workflows.md')
  const hookledger = configured({ workflows: [(await load('sale.ts')).sale] })
  await (await load('checkout.ts')).open(hookledger, database.pool(), '1', 'user:42')
  await deliverThrice(hookledger, checkoutSessionCompleted({ order: '1' }))
  expect(await hookledger.entitlements('user:42')).toMatchObject([{ entitlement: 'pro' }])
})

it('docs/guides/handlers.md logs one refund for three deliveries', async () => {
  await rowsOf('create table refund_log (id text, amount bigint)')
  const hookledger = await configuration(await open('docs/guides/handlers.md'))
  await deliverThrice(hookledger, refundCreated({ order: '1', id: 're_1', amount: 900 }))
  expect(await rowsOf('table refund_log')).toEqual([{ id: 're_1', amount: '900' }])
})

describe('docs/guides/checkout.md', () => {
  it('emails a sale once, through a 429 and a lost response, and revokes it after a refund', async () => {
    const resend = await startResendMock()
    closing.push(resend.close)
    resend.faults.push('rate limit', 'lost response')
    vi.stubEnv('RESEND_BASE_URL', resend.url)
    vi.stubEnv('RESEND_API_KEY', 're_test')
    vi.stubEnv('APP_URL', 'https://shop.example')
    vi.stubEnv('DOWNLOAD_SECRET', 'a_secret_of_the_shop')
    await rowsOf(`create table public.downloads
      (token text, order_id text, product text, file text, quantity numeric, revoked boolean)`)
    const { simulated, files } = await withStripe('docs/guides/checkout.md')
    const { double } = simulated
    const url = await listening((await files.load('app.ts')).app.listen(0))
    const bodies = []
    double.onEvent((event) => bodies.push(JSON.stringify(event)))
    const [{ id }] = ['price_ebook', 'price_other'].map((id) => {
      const lines = [{ price: double.createPrice({ id, unitAmount: 1900 }).id }]
      return double.completeSession(double.createSession({ lines }).id, {
        email: 'ada@example.com',
      })
    })
    for (const body of [...bodies, ...bodies])
      await fetch(`${url}/webhooks/stripe`, {
        method: 'POST',
        body,
        headers: signStripe(body, double.signingSecret),
      })
    await expect
      .poll(() => rowsOf('select state, attempts from hookledger.outbox_operations'))
      .toEqual([{ state: 'sent', attempts: 3 }])
    await simulated.refund(id)
    const rows = await rowsOf('table public.downloads')
    expect(rows).toMatchObject([{ order_id: id, revoked: true }])
    const text = `Download it here: https://shop.example/download/${rows[0].token}`
    expect(resend.emails).toMatchObject([{ to: 'ada@example.com', text }])
  })
})

describe('README.md', () => {
  it('sells and refunds on the table of init --orders, and spends the credits of a plan', async () => {
    const [example] = blocks(page('README.md'))
    const pasted = configFile({}, false, 'orders').replace(
      /^import [^]*?^\}\)$/m,
      () => example.text,
    )
    const { simulated, files, hookledger } = await withStripe('README.md', pasted)
    const { charge, setup, drill } = await files.load('hookledger.config.ts')
    await oncePool(database.url, (pool) => setup(pool).then(() => drill.order(pool)))
    const events = []
    simulated.double.onEvent((event) => events.push(event))
    const session = {
      amount: 4900,
      currency: 'eur',
      paymentIntentMetadata: hookledger.orders.tag(1),
    }
    await simulated.pay(simulated.double.createSession(session).id)
    for (const event of events)
      await hookledger.ingest(stripeDelivery(event, { secret: simulated.double.signingSecret }))
    await hookledger.runOnce({ budgetMs: 60_000, checks: false })
    expect(await rowsOf('select status from public.orders')).toEqual([{ status: 'paid' }])
    simulated.double.refund({
      charge: events.find(({ type }) => type === 'charge.succeeded').data.object.id,
    })
    await simulated.settle()
    expect(await rowsOf('select status from public.orders')).toEqual([{ status: 'refunded' }])
    await hookledger.reconcile()

    const sale = { subject: 'user:1', product: 'pro', successUrl: 'https://example.com/' }
    await simulated.pay((await hookledger.billing.checkout(sale)).id)
    await Promise.all(['a', 'a', 'b'].map((job) => charge('1', job)))
    expect(await hookledger.billing.balance('user:1', 'tokens')).toBe(980)
    expect(await rowsOf('select kind from hookledger.findings')).toEqual([])
  })

  it('says how many tables migrate creates', async () => {
    const [{ tables }] = await rowsOf(`select count(*)::int as tables from pg_class
      where relnamespace = 'hookledger'::regnamespace and relkind in ('r', 'p') and not relispartition`)
    expect(page('README.md').text).toContain(`about ${Math.round(tables / 10) * 10} tables`)
    await rowsOf('select hookledger.make_payload_partitions(35)')
    const { length } = await rowsOf(`select from pg_class where relkind = 'r' and relispartition`)
    expect(page('docs/operations/database.md').text).toContain(`shows as ${length} more`)
  })
})

describe('the recipes for a Checkout shop', () => {
  it('has a test that passes after init --checkout', async () => {
    // The example assigns these, so they must be restored.
    for (const name of ['STRIPE_API_KEY', 'STRIPE_API_BASE', 'DOWNLOAD_SECRET'])
      vi.stubEnv(name, '')
    const { directory, load } = await open('docs/guides/checkout.md')
    writeFileSync(join(directory, 'hookledger.config.ts'), configFile({}, false, 'checkout'))
    await load('sale.mts')
    expect(await rowsOf('select revoked from public.downloads')).toEqual([{ revoked: false }])
  })

  it('adds one job for a repeated call, and fails without the queue', async () => {
    const boss = await new PgBoss({
      connectionString: database.url,
      supervise: false,
      schedule: false,
    }).start()
    closing.push(() => boss.stop({ graceful: false }))
    const email = (await (await open('docs/guides/outbox.md')).load('queue.ts')).queuedEmail(boss)
    const operation = {
      operationId: crypto.randomUUID(),
      request: email.encode({ body: { to: 'ada' } }),
    }
    const call = async () => (await email.call(operation, new AbortController().signal)).kind
    expect(await call()).toBe('uncertain')
    await boss.createQueue('email')
    expect([await call(), await call()]).toEqual(['sent', 'sent'])
    expect(await boss.fetch('email', { batchSize: 5 })).toMatchObject([{ data: { to: 'ada' } }])
  })
})

it('docs/guides/credits.md neither runs nor refunds a job whose key is repeated', async () => {
  const { files, hookledger } = await withStripe('docs/guides/credits.md')
  const { render } = await files.load('render.ts')
  const grant = { credit: 'tokens', amount: 100, key: 'bonus', reason: 'bonus', actor: 'test' }
  await hookledger.billing.grantCredits({ subject: 'user:1', ...grant })
  await render('user:1', 'job', async () => {})
  const failing = () => Promise.reject(new Error('failed'))
  await expect(render('user:1', 'job', failing)).rejects.toThrow('already started')
  expect(await hookledger.billing.balance('user:1', 'tokens')).toBe(75)
})

describe('docs/guides/saas.md', () => {
  it("gives the balances that it promises, and never two months' tokens", async () => {
    const { simulated, files, hookledger } = await withStripe('docs/guides/saas.md')
    simulated.connect(hookledger, (await files.load('hookledger.config.ts')).simulatedPrices)
    const { buy, planOf, spend } = await files.load('billing.ts')
    const id = (await buy('user:1', 'pro')).split('/').at(-1)
    await simulated.pay(id)
    expect(await planOf('user:1', id)).toEqual({ pro: true, tokens: 200 })
    expect(await buy('user:1', 'pro')).not.toContain('/c/pay/')
    await simulated.advance({ days: 15 })
    expect(await planOf('user:1')).toEqual({ pro: true, tokens: 2000 })
    expect([await spend('user:1', 'a', 10), await spend('user:1', 'b', 2000)]).toEqual([
      true,
      false,
    ])
    await simulated.advance({ days: 31 })
    expect(await planOf('user:1')).toEqual({ pro: true, tokens: 2000 })
    expect(simulated.double.all('invoice').map(({ total }) => total)).toEqual([0, 2000, 2000])
  })

  it('limits projects, warns once of a low balance and starts a trial', async () => {
    const { simulated, files, hookledger } = await withStripe('docs/guides/saas.md')
    const { createProject } = await files.load('projects.ts')
    const { charge } = await files.load('charge.ts')
    const printed = vi.spyOn(console, 'log').mockImplementation(() => {})
    const tx = await database.pool().connect()
    closing.push(
      () => tx.release(),
      () => printed.mockRestore(),
    )
    await tx.query('begin; create table projects (owner text)')
    for (let count = 0; count < 3; count++) await createProject(tx, 'user:1')
    await expect(createProject(tx, 'user:1')).rejects.toThrow('Upgrade')
    const charged = []
    for (const job of ['a', 'b', 'c', 'c', 'd', 'e'])
      charged.push(await charge(tx, 'user:1', job, 12))
    // Another user crosses the threshold with the same job id.
    charged.push(await charge(tx, 'user:2', 'c', 36))
    await tx.query('commit')
    expect(charged).toEqual([true, true, true, true, true, false, true])

    const sale = { product: 'pro', price: 'pro_yearly', successUrl: 'https://example.com/thanks' }
    await simulated.pay((await hookledger.billing.checkout({ subject: 'user:1', ...sale })).id)
    await hookledger.runOnce({ budgetMs: 60_000, checks: false })
    expect(printed.mock.calls.toSorted()).toEqual(
      ['user:1', 'user:2'].map((subject) => [subject, 'low-balance', expect.any(String)]),
    )
    expect(await hookledger.billing.limit('user:1', 'projects')).toBe(Infinity)
    expect(await hookledger.billing.overview('user:1')).toMatchObject({
      subscriptions: [{ state: 'trialing', price: 'pro_yearly' }],
      balances: { tokens: 202 },
    })
  })
})

describe('docs/guides/billing.md', () => {
  it('shows the catalogue example', () => {
    const example = page('examples/catalogue/hookledger.config.ts').text
    expect(page('docs/guides/billing.md').text).toContain(example)
  })

  it('has an app that grants a purchase and revokes it after a refund', async () => {
    const { simulated, files } = await withStripe('docs/guides/billing.md')
    const url = await listening((await files.load('app.ts')).server)
    const get = (path: string) =>
      fetch(url + path, { redirect: 'manual', headers: { connection: 'close' } })
    const id = (await get('/buy')).headers.get('location').split('/').at(-1)
    const account = async () => (await get(`/account?id=${id}`)).json()
    expect(await account()).toEqual({ pro: false })
    await simulated.pay(id)
    await expect.poll(account).toEqual({ pro: true })
    await simulated.refund(id)
    await expect.poll(account).toEqual({ pro: false })
  })
})

it.each([
  ['docs/guides/testing.md', 'stripe-purchase.ts'],
  ['docs/providers/README.md', 'paddle-purchase.ts'],
])('%s has a test whose assertions hold: %s', async (path, file) => {
  await (await open(path)).load(file)
  const sales = `select from hookledger.orders where state in ('paid', 'refunded')`
  const pool = database.pool()
  expect((await pool.query(sales)).rowCount).toBeGreaterThan(0)
})

it("docs/guides/billing.md opens the portal after the app's own checkout, and names an unlinked payer", async () => {
  const { simulated, files, hookledger } = await withStripe('docs/guides/billing.md')
  const { billing } = hookledger
  const { hostname: host, port } = new URL(simulated.env.STRIPE_API_BASE)
  const client = new Stripe(simulated.env.STRIPE_API_KEY, { host, port, protocol: 'http' })
  const [{ id: price }] = (await client.prices.list({ lookup_keys: ['team_monthly'] })).data
  const portal = (subject) => billing.portal({ subject, returnUrl: 'https://example.com/' })
  const { ownCheckout } = await files.load('own-checkout.ts')
  const own = await client.customers.create()
  await simulated.pay((await ownCheckout(client, database.pool(), 'user:1', own.id, price)).id)
  expect(await portal('user:1')).toHaveProperty('url')

  const [subject, metadata] = ['user:2', billing.tag('user:2')]
  const { id } = simulated.double.createSession({
    lines: [{ price }],
    subscriptionMetadata: metadata,
  })
  await simulated.pay(id)
  const { customer } = await client.checkout.sessions.retrieve(id)
  const named = { code: 'HKL_BILLING_NO_CUSTOMER', message: expect.stringContaining(customer) }
  await expect(portal(subject)).rejects.toMatchObject(named)
  await expect(billing.change({ subject, quantity: 2, key: 'a' })).rejects.toMatchObject(named)
  await hookledger.linkCustomer(database.pool(), {
    source: 'stripe',
    customer,
    subject,
    reason: 'pays',
    actor: 'app',
  })
  expect(await portal(subject)).toHaveProperty('url')
})
