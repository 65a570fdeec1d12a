import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createHookledger, handle, stripe } from 'hookledger'
import { paddle } from '../../src/providers/index.ts'
import { partsOf } from '../../src/hookledger.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { deliverTo, probe, probeSecret } from '../support/probe.ts'
import { run } from './memory-world.ts'

it('refuses a test schema by default for a live key, and explains a later rollback', async () => {
  const database = await createTestDatabase()
  onTestFinished(() => database.drop())
  const config = join(import.meta.dirname, 'live-key.config.ts')
  const cli = (...line: string[]) =>
    run([...line, '--config', config], { variables: { DATABASE_URL: database.url } })
  const pool = database.pool()
  expect((await cli('migrate')).stderr).toContain(`set environment: 'live'`)
  expect((await pool.query(`select from pg_namespace where nspname = 'hookledger'`)).rowCount).toBe(
    0,
  )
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

it.each([
  [stripe, 'rk_live_example', true],
  [stripe, 'sk_test_live_example', undefined],
  [paddle, 'pdl_live_apikey_example', true],
  [paddle, 'pdl_sdbx_apikey_example', undefined],
])('knows its key and environment without a signing secret: %#', (make, apiKey, hasLiveKey) => {
  const source = make({ signingSecrets: [undefined], apiKey, environment: 'live' })
  expect([source.environment, source.hasLiveKey]).toEqual(['live', hasLiveKey])
})
