// @module-tag isolated
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createHookledger, stripe } from 'hookledger'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createDatabase } from '../../src/base/postgres/connection/pool.ts'
import {
  migrate,
  pendingMigrations,
  schemaVersion,
} from '../../src/base/postgres/schema/migrate.ts'
import { createTableSql } from '../../src/engine/inbox/inline-table.ts'
import { configFile } from '../../src/cli/commands/init/init-files.ts'
import { partsOf } from '../../src/hookledger.ts'
import { root } from '../docs/pages.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { run } from './memory-world.ts'

const signingSecrets = ['whsec_0123456789abcdef']
const limits = { partitionsAheadDays: 7 }

async function open(create = createTestDatabase) {
  const database = await create()
  onTestFinished(() => database.drop())
  const pool = database.pool()
  /** Runs a command with a configuration that has these options, given as code. */
  const cli = (line, options = '') => {
    const cwd = mkdtempSync(join(tmpdir(), 'hookledger-refused-'))
    onTestFinished(() => rmSync(cwd, { recursive: true }))
    symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'))
    writeFileSync(
      join(cwd, 'hookledger.config.ts'),
      `import { createHookledger, handle, http, stripe } from 'hookledger'
      const pay = (more) => ({ pay: stripe({ signingSecrets: ['${signingSecrets[0]}'], ...more }) })
      export default createHookledger({
        ...{ database: '${database.url}', sources: pay(), limits: ${JSON.stringify(limits)} }, ${options} })`,
    )
    return run(line.split(' '), { cwd })
  }
  const start = async (options) => {
    const sources = { pay: stripe({ signingSecrets }) }
    const app = createHookledger({ database: pool, sources, limits, ...options })
    await app.runOnce({ budgetMs: 60_000 }).finally(() => app.stop())
  }
  return { pool, db: createDatabase(pool, 'hookledger'), cli, start }
}

it('lists the refused settings on the schema of 0.12.0, and migrates only after their fixes', async () => {
  const { pool, db, cli } = await open()
  for (const { sql } of (await pendingMigrations(db)).slice(0, 102)) await pool.query(sql)
  await pool.query(`insert into hookledger.installation (environment) values ('test')`)
  const configuration = (type, contract) => `sources: pay({ apiKey: 'sk_live_1' }),
    handlers: [handle('pay', '${type}', () => {})],
    destinations: { mail: http({ url: 'https://mail.example/', contract: { ${contract} } }) }`
  const unsafe = configuration('invoice.payed', '')
  const doctor = await cli('doctor --json', unsafe)
  const { refused } = JSON.parse(doctor.stdout)
  expect([doctor.code, ...refused]).toEqual([
    3,
    ...['write "invoice.paid"', "idempotency: 'none' }", 'holds the test environment'].map((fix) =>
      expect.stringContaining(fix),
    ),
  ])
  const [text, waiting] = [await cli('doctor', unsafe), await cli('migrate', unsafe)]
  for (const line of refused)
    expect([text.stdout, waiting.stderr]).toEqual(Array(2).fill(expect.stringContaining(line)))
  expect([waiting.code, await schemaVersion(db)]).toEqual([2, 102])

  const fixed = `environment: 'test', ${configuration('invoice.paid', "idempotency: 'key'")}`
  expect((await cli('migrate', fixed)).code).toBe(0)
  expect(await schemaVersion(db)).toBeGreaterThan(102)
})

it('takes the environment from its variable, and never guesses it', async () => {
  const { cli } = await open()
  expect((await cli('migrate')).stderr).toContain('set HOOKLEDGER_ENVIRONMENT=live')
  vi.stubEnv('HOOKLEDGER_ENVIRONMENT', 'live')
  onTestFinished(() => vi.unstubAllEnvs())
  // A build often lacks the API key.
  expect((await cli('migrate', 'sources: pay({ apiKey: undefined })')).stdout).toContain('(live)')
})

it("refuses a test schema in production's database, but not in a copy of it", async () => {
  const { pool, cli, start } = await open(createHookledgerDatabase)
  await migrate(createDatabase(pool, 'live'), { environment: 'live', ...limits })
  await start({ environment: 'live', schema: 'live' })
  const refusal = "shares production's database"
  await expect(start()).rejects.toThrow(refusal)
  const preview = `environment: 'test', schema: 'preview'`
  for (const line of ['migrate', 'doctor']) {
    const { stdout, stderr } = await cli(line, preview)
    expect(stdout + stderr).toContain(refusal)
  }
  expect(await schemaVersion(createDatabase(pool, 'preview'))).toBe(0)

  await start({ acceptLiveDatabase: 'it has tables of its own' })
  await expect(start()).rejects.toThrow(refusal)
  await pool.query(
    `set local session_replication_role = replica; update live.incarnations set storage = 'elsewhere'`,
  )
  await start()
})

it('restarts beside a live schema that appeared later, and stops the next deploy', async () => {
  const { pool, cli, start } = await open(createHookledgerDatabase)
  await start()
  await migrate(createDatabase(pool, 'live'), { environment: 'live', ...limits })
  await start({ environment: 'live', schema: 'live' })
  await pool.query('update hookledger.workflow_versions set stamp = null')
  const log = { debug() {}, info() {}, warn: vi.fn(), error() {} }
  await start({ log })
  const refusal = expect.stringContaining("shares production's database")
  expect(log.warn).toHaveBeenCalledWith({}, refusal)
  expect(await cli('migrate', `environment: 'test'`)).toMatchObject({ code: 2, stderr: refusal })
})

it('stops a first migration at an inline table until the configuration says whose it is', async () => {
  const { pool, db, cli } = await open()
  await pool.query(createTableSql('public.seen_webhooks'))
  const { stderr } = await cli('migrate', `environment: 'test'`)
  expect(stderr).toMatch(/inlineTable: 'public.seen_webhooks' if .+ inlineTable: false if/)
  expect(await schemaVersion(db)).toBe(0)
  expect(
    (await cli('migrate', `environment: 'test', inlineTable: 'public.seen_webhooks'`)).code,
  ).toBe(0)
})

it('stops a first start at an inline table too, but never a later one', async () => {
  const { pool, start } = await open(createHookledgerDatabase)
  await pool.query(createTableSql('public.hookledger_events'))
  await expect(start()).rejects.toThrow("inlineTable: 'public.hookledger_events'")
  await start({ inlineTable: false })
  await pool.query('update hookledger.workflow_versions set stamp = null')
  await start()
})

it.each([
  ['sk_test_1', 'sent'],
  ['rk_live_1', 'retry'],
])('gives the warehouse of init --orders with the key %s the result %s', async (key, kind) => {
  const cwd = mkdtempSync(join(tmpdir(), 'hookledger-template-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'))
  const file = join(cwd, 'hookledger.config.ts')
  writeFileSync(file, configFile({}, false, 'orders'))
  vi.stubEnv('STRIPE_API_KEY', key)
  onTestFinished(() => vi.unstubAllEnvs())
  const { hookledger } = await import(file)
  const { encode, call } = partsOf(hookledger).config.destinations.get('warehouse')
  const request = encode({ operationId: 'op', orderId: '1', body: { order: '1' } })
  const operation = { operationId: 'op', key: 'op', request }
  expect(await call(operation, AbortSignal.timeout(60_000))).toMatchObject({ kind })
})
