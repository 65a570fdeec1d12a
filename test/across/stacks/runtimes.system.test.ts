// @module-tag infrastructure
/** The packed package on Bun, on Deno, and bundled by Wrangler on workerd. Nothing leaves loopback. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from 'vitest'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../../src/testing/simulators/stripe/stripe-double.ts'
import { program } from '../infrastructure/support/packages.ts'
import { answers, startServer } from '../../engine/outbox/destinations/scripted-server.ts'
import { testCertificate } from '../../engine/outbox/destinations/test-certificate.ts'
import { freePort } from '../../support/free-port.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import { installPacked, pinned, type Project } from '../../support/packed.ts'
import { tools } from '../../support/tools.ts'
import { expectInlineToWork } from './inline-route.ts'

const secret = 'whsec_0123456789abcdef'
const subject = 'user:1'
const tool = (path: string) => program([`${tools}/${path}`], 'what .ci/setup installs')

let project: Project
beforeAll(async () => {
  project = await installPacked(
    ['pg', 'stripe'].map(pinned),
    'test/across/stacks/fixtures/runtimes',
  )
}, 400_000)
afterAll(() => project?.remove())

const commands = {
  Bun: () => [tool('bun/bin/bun'), '--no-install', 'server.mjs'],
  Deno: () => [
    tool('deno/bin/deno'),
    ...'run --cached-only --allow-net=127.0.0.1 --allow-env --allow-read --allow-sys'.split(' '),
    'server.mjs',
  ],
  async Workers({ PORT, DATABASE_URL, MAIN = 'worker.mjs', ...vars }) {
    project.write('wrangler.json', {
      name: 'shop',
      main: MAIN,
      compatibility_date: '2026-03-01',
      compatibility_flags: ['nodejs_compat'],
      triggers: { crons: ['* * * * *'] },
      hyperdrive: [{ binding: 'HYPERDRIVE', id: 'local', localConnectionString: DATABASE_URL }],
      vars,
    })
    // After an error Wrangler checks for updates even without its banner, unless this cache is fresh.
    project.write('update-check/wrangler-latest.json', { latest: null, lastUpdate: Date.now() })
    return [
      process.execPath,
      tool('wrangler/node_modules/wrangler/bin/wrangler.js'),
      ...`dev --local --ip 127.0.0.1 --port ${PORT} --inspector-port ${await freePort()}`.split(
        ' ',
      ),
    ]
  },
}

const offline = {
  DO_NOT_TRACK: '1',
  BUN_ENABLE_CRASH_REPORTING: '0',
  DENO_NO_UPDATE_CHECK: '1',
  WRANGLER_SEND_METRICS: 'false',
  WRANGLER_SEND_ERROR_REPORTS: 'false',
  WRANGLER_HIDE_BANNER: 'true',
  WRANGLER_NO_SKILLS_UPDATE_PROMPTS: 'true',
  CLOUDFLARE_TELEMETRY_DISABLED: 'true',
  CLOUDFLARE_CF_FETCH_ENABLED: 'false',
}

async function openShop(runtime: keyof typeof commands, more = {}) {
  const database = await createHookledgerDatabase()
  onTestFinished(() => database.drop())
  const double = createStripeDouble({ signingSecret: secret })
  double.createPrice({ unitAmount: 2000, interval: 'month', lookupKey: 'pro_monthly' })
  const stripe = await serveStripeDouble(double)
  onTestFinished(() => stripe.close())
  const mail = await startServer()
  onTestFinished(() => mail[Symbol.asyncDispose]())
  const variables = {
    PORT: String(await freePort()),
    DATABASE_URL: database.url,
    STRIPE_API_BASE: stripe.url,
    STRIPE_WEBHOOK_SECRET: secret,
    EMAIL_URL: mail.url,
    ...more,
  }
  const [command, ...args] = await commands[runtime](variables)
  const { dir } = project
  const env = { PATH: process.env.PATH, HOME: join(dir, '.home'), TMPDIR: dir, NO_COLOR: '1' }
  const child = spawn(command, args, {
    cwd: dir,
    env: { ...env, ...offline, ...variables },
    detached: true,
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  onTestFailed(() => console.error(output.slice(-6000)))
  onTestFinished(() => void (child.exitCode === null && process.kill(-child.pid, 'SIGKILL')))

  const url = `http://127.0.0.1:${variables.PORT}`
  const isUp = () =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    )
  await expect
    .poll(async () => child.exitCode !== null || (await isUp()), { interval: 200 })
    .toBe(true)
  async function post(path: string, input: unknown) {
    const response = await fetch(url + path, { method: 'POST', body: JSON.stringify(input) })
    if (!response.ok) throw new Error(`${path}: ${(await response.text()).slice(0, 2000)}`)
    return response.json()
  }
  const billing = (...call: unknown[]) => post('/billing', call)
  return { url, database, double, mail, variables, post, billing }
}

type Shop = Awaited<ReturnType<typeof openShop>>

async function expectSaleAndSpends({ url, double, billing, post }: Shop) {
  const { id } = await billing('checkout', { subject, product: 'pro', successUrl: url })
  const { events } = double.hold(() => double.completeSession(id))
  const deliver = async (event: object) => {
    const body = JSON.stringify(event)
    const request = { method: 'POST', body, headers: signStripe(body, secret) }
    return (await fetch(`${url}/webhooks/stripe`, request)).status
  }
  expect(new Set(await Promise.all([...events, ...events].map(deliver)))).toEqual(new Set([200]))
  expect((await fetch(`${url}/webhooks/stripe`, { method: 'POST', body: '{}' })).status).toBe(400)
  await expect.poll(() => billing('balance', subject, 'tokens'), { interval: 200 }).toBe(2000)
  await expect.poll(() => billing('has', subject, 'pro'), { interval: 200 }).toBe(true)

  const spend = (key: number) =>
    billing('spend', { subject, credit: 'tokens', amount: 150, key: `job ${key}` })
  const spends = await Promise.all(Array.from({ length: 20 }, (_, key) => spend(key)))
  expect(spends.filter(({ ok }) => ok)).toHaveLength(13)
  await post('/stream', { subject, credit: 'tokens', amount: 30, key: 'stream' })
  expect(await billing('balance', subject, 'tokens')).toBe(20)
}

async function expectMerchantsApart({ url, database }: Shop) {
  const pool = database.pool({ max: 1 })
  await pool.query(`create table public.merchants as
    select id, '${secret}' || id as secret, 0 as customers from unnest(array['a', 'b']) id`)
  const body = JSON.stringify({ id: 'evt_1', type: 'customer.created', data: { object: {} } })
  const request = { method: 'POST', body, headers: signStripe(body, `${secret}a`) }
  const statuses = [(await fetch(`${url}/page`, request)).status]
  for (const id of ['a', 'b', 'nobody'])
    statuses.push((await fetch(`${url}/webhooks/shops/${id}`, request)).status)
  expect(statuses).toEqual([200, 200, 400, 400])
  const counts = 'select customers from public.merchants order by id'
  await expect
    .poll(async () => (await pool.query(counts)).rows, { interval: 200 })
    .toEqual([{ customers: 1 }, { customers: 0 }])
  const states = `select state from hookledger.webhook_inbox where event_id = 'evt_1'`
  expect((await pool.query(states)).rows).toEqual([{ state: 'processed' }])
}

async function expectActionAndCalls(shop: Shop, runBackgroundWork: () => Promise<unknown>) {
  const { double, mail, billing, post } = shop
  const cancel = () => billing('cancel', { subject, key: 'cancel' })
  await expect.poll(cancel, { interval: 200 }).toMatchObject({ status: 'done' })
  expect(double.all('subscription')).toMatchObject([{ cancel_at_period_end: true }])
  const buyer = async (path, request?) => (await fetch(`${shop.url}/buyer/${path}`, request)).json()
  expect(await buyer('offers')).toMatchObject({ offers: [{ prices: [{ amount: 2000 }] }] })
  await expect.poll(() => buyer('account'), { interval: 200 }).toMatchObject({ status: 'ending' })
  const headers = { origin: 'https://shop.example', 'content-type': 'application/json' }
  const body = JSON.stringify({ key: 'resume', revision: (await buyer('account')).revision })
  const resume = () => buyer('resume', { method: 'POST', headers, body })
  await expect.poll(resume, { interval: 200 }).toMatchObject({ status: 'done' })

  const email = 'outbox@example.com'
  await post('/outbox', { to: 'email', key: 'welcome', body: { text: 'Grüße' } })
  const call = { call: 'customers.create', params: { email } }
  await post('/outbox', { to: 'stripe', key: 'customer', body: call })
  const pool = shop.database.pool({ max: 1 })
  const states = `select state from hookledger.outbox_operations where destination in ('email', 'stripe')`
  await expect
    .poll(async () => (await runBackgroundWork(), (await pool.query(states)).rows), {
      interval: 200,
    })
    .toEqual([{ state: 'sent' }, { state: 'sent' }])
  expect(mail.seen.map(({ body }) => body.toString())).toEqual(['{"text":"Grüße"}'])
  expect(double.all('customer').filter((each) => each.email === email)).toHaveLength(1)

  mail.script = answers(307, '', { location: `${mail.url}/elsewhere` })
  expect(await post('/call', { url: mail.url, allow: [mail.host] })).toMatchObject({
    kind: 'refused',
  })
  expect(mail.seen).toHaveLength(2)
  expect(await (await fetch(`${shop.url}/console`)).text()).toContain('<script')
}

async function expectInlineRoutes({ url, database }: Shop) {
  const pool = database.pool({ max: 1 })
  for (const route of ['inline', 'inline-joined']) await expectInlineToWork(`${url}/${route}`, pool)
}

async function expectNoConnection(shop: Shop) {
  const pool = shop.database.pool({ max: 1 })
  const open = `select from pg_stat_activity where datname = current_database() and application_name = 'hookledger'`
  await expect.poll(async () => (await pool.query(open)).rowCount, { interval: 200 }).toBe(0)
}

describe.each(['Bun', 'Deno'] as const)('on %s', (runtime) => {
  it('sells, spends, cancels and calls, with TLS and the address guard', async () => {
    const shop = await openShop(runtime)
    await expectSaleAndSpends(shop)
    await expectMerchantsApart(shop)
    await expectActionAndCalls(shop, async () => {})
    await expectInlineRoutes(shop)

    let calls = 0
    const server = createServer(testCertificate, (_, response) => (calls++, response.end('{}')))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close().closeAllConnections())
    const { port } = server.address()
    const call = (host: string, options: object) =>
      shop.post('/call', { url: `https://${host}:${port}`, ports: [port], ...options })
    const [host, other, ca] = ['mail.example.test', 'other.example.test', testCertificate.cert]
    expect(await call(host, { ca })).toMatchObject({ error: expect.stringContaining('loopback') })
    // An unknown authority, and a certificate for another name.
    expect(await call(host, { allow: [host] })).toMatchObject({ kind: 'retry' })
    expect(await call(other, { allow: [other], ca })).toMatchObject({ kind: 'retry' })
    expect(calls).toBe(0)
    expect(await call(host, { allow: [host], ca })).toMatchObject({ kind: 'sent' })
  })
})

it("runs a handler on Workers with the app's pool as its database", async () => {
  const shop = await openShop('Workers', { SHARES_POOL: '1' })
  await expectMerchantsApart(shop)
  await expectInlineRoutes(shop)
})

it('runs inline handlers in a Worker without the engine, and keeps no connection', async () => {
  const shop = await openShop('Workers', { MAIN: 'inline-worker.mjs' })
  await expectInlineToWork(shop.url, shop.database.pool({ max: 1 }))
  await expectNoConnection(shop)
})

it('does the same on Workers, refuses a host that is not listed, and keeps no connection', async () => {
  const shop = await openShop('Workers')
  const cron = async () =>
    expect((await fetch(`${shop.url}/cdn-cgi/local/scheduled`)).status).toBe(200)
  await expectSaleAndSpends(shop)
  await expectMerchantsApart(shop)
  await expectActionAndCalls(shop, cron)
  expect(await shop.post('/call', { url: 'https://mail.example.test' })).toEqual({
    problem: expect.stringMatching(/cannot check which address.*allow: \['mail.example.test'\]/),
  })

  await expectNoConnection(shop)
  // The CLI loads the same configuration on Node.
  await project.run(['node_modules/.bin/hookledger', 'audit'], shop.variables)
})
