// @module-tag isolated
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createHookledger, handle, stripe } from 'hookledger'
import { invoicePaid, stripeDelivery } from 'hookledger/testing'
import { paddle } from '../../src/providers/index.ts'
import { partsOf } from '../../src/hookledger.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { deliverTo, probe, probeSecret } from '../support/probe.ts'
import { run } from './memory-world.ts'
import { noKeyOptions, secret } from './no-key.config.ts'
import { runProcess } from './spawned-dev.ts'

it('explains a rollback', async () => {
  const database = await createTestDatabase()
  onTestFinished(() => database.drop())
  const config = join(import.meta.dirname, 'plain.config.ts')
  const cli = (...line: string[]) =>
    run([...line, '--config', config], { variables: { DATABASE_URL: database.url } })
  const pool = database.pool()
  expect((await cli('migrate', '--environment', 'test')).code).toBe(0)
  expect((await cli('migrate')).code).toBe(0)

  const source = stripe({ signingSecrets: [probeSecret] })
  await partsOf(createHookledger({ database: pool, sources: { stripe: source } })).register()
  const newer = createHookledger({
    database: pool,
    sources: { probe: source },
    handlers: [handle('probe', 'note', async () => {})],
  })
  await partsOf(newer).register()
  await deliverTo(newer, [probe('note')])
  await newer.stop()
  const advice = /1 event waits .* "npx hookledger (migrate --retire \w+)"/
  expect(await cli('doctor')).toMatchObject({ code: 3, stdout: expect.stringMatching(advice) })
  const [, command] = advice.exec((await cli('status')).stdout)!
  expect((await cli(...command!.split(' '))).code).toBe(0)
  expect((await cli('status')).stdout).not.toMatch(advice)
})

it('asks for the environment if no key tells it, and doctor reports ignored live events', async () => {
  const database = await createTestDatabase()
  onTestFinished(() => database.drop())
  const config = join(import.meta.dirname, 'no-key.config.ts')
  const cli = (variables: object, ...line: string[]) =>
    runProcess([...line, '--config', config], { DATABASE_URL: database.url, ...variables })
  for (const flags of [[], ['--environment', 'live']])
    expect((await cli({}, 'migrate', ...flags)).stderr).toContain('set HOOKLEDGER_ENVIRONMENT=live')
  expect(
    (await database.pool().query(`select from pg_namespace where nspname = 'hookledger'`)).rows,
  ).toEqual([])
  const production = { HOOKLEDGER_ENVIRONMENT: 'live', HOOKLEDGER_SCHEMA: 'production' }
  expect((await cli(production, 'migrate')).stdout).toContain('(live) is at migration')
  const forgotten = await cli({ HOOKLEDGER_SCHEMA: 'production' }, 'migrate')
  expect(forgotten.stderr).toMatch(/holds the live environment.*HOOKLEDGER_ENVIRONMENT/)

  await database.pool().query('drop schema production cascade')
  expect((await cli({}, 'migrate', '--environment', 'test')).code).toBe(0)
  const app = createHookledger({ ...noKeyOptions, database: database.pool() })
  await app.ingest(stripeDelivery({ ...invoicePaid({}), livemode: true }, { secret }))
  await app.runOnce({ budgetMs: 60_000, checks: false })
  await app.stop()
  expect(await cli({}, 'doctor')).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('live events are ignored'),
  })
})

it.each([
  [stripe, 'rk_live_example', true],
  [stripe, 'sk_test_live_example', undefined],
  [paddle, 'pdl_live_apikey_example', true],
  [paddle, 'pdl_sdbx_apikey_example', undefined],
])('knows its key and environment without a signing secret: %#', (make, apiKey, hasLiveKey) => {
  const source = make({ signingSecrets: [undefined], apiKey, environment: 'live' })
  expect([source.environment, source.hasLiveKey]).toEqual(['live', hasLiveKey])
})
