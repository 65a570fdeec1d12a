/** The README's example, installed from the packed package into an empty project, on every `purchase` case. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { isQuiet } from '../../src/dev/drill/oracle/judge.ts'
import { installPacked, pinned, userEnvironment } from '../support/packed.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { listen, startCaseStripe } from './case-stripe.ts'
import { playCase, readCases, signingSecret } from './play-case.ts'

const cli = 'node_modules/.bin/hookledger'
const cleanups: (() => Promise<unknown>)[] = []
let target: Parameters<typeof playCase>[1]
let config: string

beforeAll(async () => {
  const project = await installPacked([pinned('pg'), pinned('stripe')])
  const database = await createTestDatabase()
  const stripe = await startCaseStripe()
  cleanups.push(project.remove, database.drop, stripe[Symbol.asyncDispose])
  project.copy('examples/catalogue')
  config = project.read('hookledger.config.ts')
  const free = await listen(() => {})
  const env = {
    DATABASE_URL: database.url,
    STRIPE_API_BASE: stripe.url,
    STRIPE_API_KEY: 'sk_test_cases',
    STRIPE_WEBHOOK_SECRET: signingSecret,
    HOST: '127.0.0.1',
    PORT: new URL(free.url).port,
    LOG_LEVEL: 'error',
  }
  await project.run([cli, 'migrate'], env).finally(free[Symbol.asyncDispose])
  const server = spawn(process.execPath, [cli, 'start'], {
    cwd: project.dir,
    env: userEnvironment(env),
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const closed = once(server, 'close')
  cleanups.push(async () => server.kill() && closed)
  await vi.waitFor(async () => expect((await fetch(`${free.url}/readyz`)).status).toBe(200), 60_000)
  const pool = database.pool()
  target = {
    webhookUrl: `${free.url}/webhooks/stripe`,
    pool,
    stripe,
    settle: () => vi.waitUntil(() => isQuiet(pool, 'hookledger'), 60_000),
    // A case allows a reconciliation run, but the example must not depend on one.
    reconcile: async () => {},
  }
}, 240_000)

afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

test('has at most 20 lines', () => expect(config.trim().split('\n').length).toBeLessThanOrEqual(20))

test.each(readCases().flatMap(({ name, on }) => (on.includes('purchase') ? name : [])))(
  'passes %s',
  (name) => playCase(name, target),
)
