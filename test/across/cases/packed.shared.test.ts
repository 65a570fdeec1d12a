// @module-tag long
/** The packed package, installed into an empty project, on the Stripe cases and the recorded lives over HTTP. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { setup } from '../../../examples/demo/hookledger.config.ts'
import { isQuiet } from '../../../src/testing/drill/oracle/judge.ts'
import { freePort } from '../../support/free-port.ts'
import { installPacked, pinned, userEnvironment, type Project } from '../../support/packed.ts'
import { sampled } from '../../support/size.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { startCaseStripe } from './case-stripe.ts'
import { playCase, readCases, signingSecret } from './play-case.ts'
import { backdateSql, deliveries, livesBilling, livesLinks, playLives } from './play-lives.ts'

const cli = 'node_modules/.bin/hookledger'
let project: Project

beforeAll(async () => {
  project = await installPacked([pinned('pg'), pinned('stripe')])
})

afterAll(() => project.remove())

/** A fetch that the provider refuses opens a problem and is retried without end, so its event may stay pending. */
async function isSettled(pool) {
  if (await isQuiet(pool, 'hookledger')) return true
  const { rows } = await pool.query(`select bool_and(f.told is true) as reported
    from hookledger.webhook_inbox i left join hookledger.fetches f using (order_id) where i.state = 'pending'`)
  return rows[0].reported === true
}

/** Runs `hookledger start` with the project's configuration, on a new database. */
async function start({ reconciles = false, hasCatalogue = true, createTables = undefined } = {}) {
  const database = await createTestDatabase()
  const stripe = await startCaseStripe()
  const port = await freePort()
  const url = `http://127.0.0.1:${port}`
  const env = {
    DATABASE_URL: database.url,
    STRIPE_API_BASE: stripe.url,
    STRIPE_API_KEY: 'sk_test_cases',
    STRIPE_WEBHOOK_SECRET: signingSecret,
    HOST: '127.0.0.1',
    PORT: String(port),
    LOG_LEVEL: 'error',
  }
  await project.run([cli, 'migrate'], env)
  const pool = database.pool()
  await createTables?.(pool)
  const server = spawn(process.execPath, [cli, 'start'], {
    cwd: project.dir,
    env: userEnvironment(env),
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const closed = once(server, 'close')
  const stop = async () => {
    if (server.kill()) await closed
    await stripe[Symbol.asyncDispose]()
    await database.drop()
  }
  await vi
    .waitFor(async () => {
      expect((await fetch(`${url}/readyz`)).status).toBe(200)
      // The first reconciliation rightly finds no prices in the empty mock, which must not count against a case.
      const finished = `select from hookledger.reconciliation_runs where state <> 'running'`
      if (hasCatalogue) expect((await pool.query(finished)).rowCount).toBeGreaterThan(0)
    }, 60_000)
    .catch((error) => stop().then(() => Promise.reject(error)))
  return {
    webhookUrl: `${url}/webhooks/stripe`,
    pool,
    stripe,
    settle: () => vi.waitUntil(() => isSettled(pool), 60_000),
    // Most cases allow a reconciliation run, but their result must not depend on one.
    reconcile: async () => reconciles && project.run([cli, 'reconcile', '--deep'], env),
    run: (script, input) => project.run([process.execPath, script, JSON.stringify(input)], env),
    link: ({ customer, subject }) =>
      project.run([cli, 'subject', 'link', customer, subject, '--reason', 'test'], env),
    spend: async (request) =>
      JSON.parse(await project.run([process.execPath, 'spend.js', JSON.stringify(request)], env)),
    [Symbol.asyncDispose]: stop,
  }
}

describe('the catalogue example', () => {
  let target: Awaited<ReturnType<typeof start>>

  beforeAll(async () => {
    project.copy('examples/catalogue')
    target = await start()
    return target[Symbol.asyncDispose]
  })

  test('has at most 20 lines', () =>
    expect(project.read('hookledger.config.ts').trim().split('\n').length).toBeLessThanOrEqual(20))

  test.each(readCases().filter(({ on }) => on.includes('purchase')))('passes $name', (each) =>
    playCase(each, target),
  )
})

test('the demo passes the cases of its shop', async () => {
  for (const name of ['demo', 'shop', 'saas', 'tickets']) project.copy(`examples/${name}`, name)
  project.write('hookledger.config.ts', `export * from './demo/hookledger.config.ts'`)
  await using target = await start({ hasCatalogue: false, createTables: setup })
  const cases = readCases().filter(({ on }) => on[0] === 'shop')
  // The demo reconciles by itself, so the case that counts events comes before the others' objects.
  for (const each of cases.toSorted(
    (a, b) => (b.expected.handled ?? 0) - (a.expected.handled ?? 0),
  ))
    await playCase(each, target)
})

test('a handler gets the messages of other senders', async () => {
  const cases = readCases().filter(({ on }) => on.includes('sender'))
  const sources = cases.map(({ name, settings }) => [name, settings.source])
  project.write(
    'hookledger.config.ts',
    `import { createHookledger, handle, standardWebhooks } from 'hookledger'
    const sources = ${JSON.stringify(sources)}
    export const hookledger = createHookledger({
      environment: 'test',
      sources: Object.fromEntries(sources.map(([name, { secrets, ...options }]) => [name, standardWebhooks({ signingSecrets: secrets, ...options })])),
      handlers: sources.map(([name]) => handle(name, 'order.paid', async () => {})),
    })`,
  )
  await using target = await start({ hasCatalogue: false })
  for (const each of cases)
    await playCase(each, { ...target, webhookUrl: new URL(each.name, target.webhookUrl).href })
})

/** `subject` is the source text of that option. */
function configure({ billing, source = {}, subject = 'undefined' }) {
  project.write(
    'hookledger.config.ts',
    `import { createHookledger, stripe } from 'hookledger'
    const { STRIPE_WEBHOOK_SECRET, STRIPE_API_KEY: apiKey, STRIPE_API_BASE: apiBase } = process.env
    const source = { signingSecrets: [STRIPE_WEBHOOK_SECRET], apiKey, apiBase }
    export const hookledger = createHookledger({
      environment: 'test',
      sources: { stripe: stripe({ ...source, ...${JSON.stringify(source)} }) },
      billing: { ...${JSON.stringify(billing)}, subject: ${subject} },
      reconcile: { callsPerSecond: 500 },
      gather: { callsPerSecond: 500, callsPerSecondPerAccount: 500 },
    })`,
  )
  project.write('app.js', project.read('hookledger.config.ts'))
  project.write(
    'spend.js',
    `import { hookledger } from './app.js'
    console.log(JSON.stringify(await hookledger.billing.spend(JSON.parse(process.argv[2]))))
    await hookledger.stop()`,
  )
  project.write(
    'link.js',
    `import pg from 'pg'
    import { hookledger } from './app.js'
    const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
    for (const link of JSON.parse(process.argv[2]))
      await hookledger.linkCustomer(pool, { ...link, source: 'stripe', reason: 'test', actor: 'test' })
    await Promise.all([hookledger.stop(), pool.end()])`,
  )
}

test.each(sampled(1, [...readCases('cases-credits'), ...readCases('cases-4/stripe')]))(
  'its own catalogue passes $name',
  async (each) => {
    configure(each.settings!)
    await using target = await start({ reconciles: each.folder !== 'cases-credits' })
    await playCase(each, target)
  },
)

const subscriptionCases = readCases().filter(({ on }) => on.includes('subscription'))

const allSettings = new Set(subscriptionCases.map(({ settings = {} }) => JSON.stringify(settings)))

test.each(sampled(1, [...allSettings]))(
  'a catalogue of plans passes the subscription cases with the settings %s',
  async (text) => {
    const { source, subscription } = JSON.parse(text)
    const products = {
      pro: { ids: { stripe: 'pro_monthly' }, entitlements: ['pro'] },
      team: { ids: { stripe: 'team_monthly' }, entitlements: ['team'] },
    }
    const subject = `({ metadata }) => metadata.org && 'org:' + metadata.org`
    configure({ billing: { products, ...subscription }, source, subject })
    await using target = await start({ reconciles: true })
    await target.pool.query(backdateSql)
    for (const each of subscriptionCases) {
      if (JSON.stringify(each.settings ?? {}) !== text) continue
      await playCase(each, target)
      if (each.name !== 'key-of-other-account') continue
      // That case accepts a problem instead, but a wrong key must not end anyone's access.
      const held = `select entitlement, quantity::int from hookledger.current_entitlements where subject = 'org:144'`
      expect((await target.pool.query(held)).rows).toEqual([{ entitlement: 'pro', quantity: 1 }])
    }
  },
)

test.each(sampled(1, deliveries))(
  'every recorded life ends right, with its webhooks %s',
  async (delivery) => {
    configure({ billing: livesBilling })
    await using target = await start({ reconciles: true })
    await target.run('link.js', livesLinks)
    await target.pool.query(backdateSql)
    await playLives(target, delivery)
  },
)
