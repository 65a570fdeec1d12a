// @module-tag slow
// @module-tag isolated
/** `doctor` on a live schema, beside a simulated Stripe in live mode. */
import { join } from 'node:path'
import { createHookledger, stripe } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { confirmations } from '../../src/monitoring/health/setup/confirmations.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../../src/testing/simulators/stripe/stripe-double.ts'
import { use } from '../across/advice/cli.config.ts'
import { page, section } from '../docs/pages.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { run } from './memory-world.ts'

const signingSecret = 'whsec_of_going_live_0123456789'
const billing = { products: { pro: { ids: { stripe: 'price_pro' }, entitlements: ['pro'] } } }
const log = { debug() {}, info() {}, warn() {}, error() {} }

async function open(options, apiKey = 'rk_live_example') {
  const database = await createTestDatabase()
  const pool = database.pool()
  const double = createStripeDouble({ signingSecret, livemode: apiKey.includes('live') })
  double.createPrice({ id: 'price_pro', unitAmount: 900, interval: 'month' })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close().then(() => database.drop()))
  async function withApp(work, more = {}) {
    const source = stripe({ signingSecrets: [signingSecret], apiKey, apiBase: served.url })
    const limits = { partitionsAheadDays: 10 }
    const base = { log, database: pool, sources: { stripe: source }, limits }
    const app = createHookledger({ ...base, ...options, ...more })
    return work(app).finally(() => app.stop())
  }
  const config = join(import.meta.dirname, '../across/advice/cli.config.ts')
  const cli = (line, { variables, ...more } = {}) =>
    withApp((app) => (use(app), run([...line.split(' '), '--config', config], { variables })), more)
  await cli('migrate')
  return { pool, double, served, withApp, cli, apiKey }
}

it('shows a new SaaS what is left, and ticks it off once the app runs', async () => {
  const { double, withApp, cli } = await open({ billing })
  const before = await cli('doctor')
  expect(before.code).toBe(0)
  for (const line of [
    'ok stripe: the API key reads',
    'ok stripe: the endpoint sends',
    'not yet start a worker',
    'not yet stripe: no webhook has arrived',
    'optional set notifications.heartbeatUrl',
  ])
    expect(before.stdout).toContain(line)
  const last = before.stdout.trimEnd().split('\n\n').at(-1)
  expect(last.match(/^ {2}\[ \] /gm)).toHaveLength(10)

  const events = []
  double.onEvent((event) => events.push(event))
  double.createCustomer({})
  await withApp(async (app) => {
    const rawBody = Buffer.from(JSON.stringify(events[0]))
    await app.ingest({ source: 'stripe', rawBody, headers: signStripe(rawBody, signingSecret) })
    await app.runOnce({ budgetMs: 60_000 })
  })
  const notifications = { call() {}, heartbeatUrl: 'https://uptime.example/never-requested' }
  const after = JSON.parse((await cli('doctor --json', { notifications })).stdout)
  expect(after.going_live.map(({ status }) => status)).toEqual(Array(7).fill('ok'))
})

it('exits 3 for an endpoint, a key or a variable that would lose sales', async () => {
  const { double, served, pool, cli, apiKey } = await open({ billing })
  const fails = async (text, options?) =>
    expect(await cli('doctor', options)).toMatchObject({
      code: 3,
      stdout: expect.stringMatching(text),
    })
  await fails(/look at STRIPE_API_BASE is set/, { variables: { STRIPE_API_BASE: served.url } })

  double.setWebhookEndpoints([
    { url: 'https://shop.example/hook', enabledEvents: ['invoice.paid'] },
  ])
  await fails(/^the setup has 1 problem.*look at stripe: .*not delivered: .*charge\.refunded/s)
  await cli('reconcile')
  const [{ id }] = (await pool.query('select finding_id as id from hookledger.findings')).rows
  await cli(`problems dismiss ${id} --reason intended --until 7d --yes`)
  expect((await cli('doctor')).code).toBe(0)

  double.setKey(apiKey, { permissions: { '*': 'write', event: 'none' } })
  await fails(/look at stripe: .*event/i)
})

it('leaves the exit code alone for what it cannot read', async () => {
  const { double, pool, cli, apiKey } = await open({})
  await pool.query(
    'create table public.carts (id serial primary key, total int, currency text, state text)',
  )
  const orders = { app: 'shop', rows: 'select * from public.carts', fulfill() {} }
  double.setKey(apiKey, { permissions: { '*': 'write', webhook: 'none' } })
  const { code, stdout } = await cli('doctor', { orders })
  expect([code, stdout]).toEqual([0, expect.stringContaining('not checked stripe: the endpoint')])
  expect(stdout).toContain('optional return created_at')
  expect(stdout).toContain('[ ] Every payment has its tag')
  expect(stdout).not.toContain('moved in')
})

it('prints no list for a test schema', async () => {
  const { cli } = await open({ billing }, 'sk_test_example')
  expect((await cli('doctor')).stdout).not.toMatch(/Going live|\[ \]/)
})

it('prints the items of the page', () => {
  const { text } = page('docs/operations/going-live.md')
  const itemsIn = (part) =>
    [...part.matchAll(/^- \[ \] (.*)/gm)].map(([, item]) => item.replace(/\[(.*?)\]\(.*?\)/g, '$1'))
  for (const [heading, items] of Object.entries(confirmations))
    expect(itemsIn(section(text, heading))).toEqual(items)
  expect(itemsIn(text)).toEqual(Object.values(confirmations).flat())
})
