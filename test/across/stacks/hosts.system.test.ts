// @module-tag infrastructure
/**
 * Follows the recipes of docs/operations/hosts.md, with the app that `init` writes. A local PostgreSQL imitates each
 * host, with a plain owner, required TLS and 20 connections. PgBouncer stands in for the poolers.
 */
import { execSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { joinable } from 'hookledger/inline'
import postgres from 'postgres'
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { doctorInline } from '../../../src/cli/commands/database/doctor-inline.ts'
import { handlerConfig } from '../../../src/cli/commands/init/init-handlers.ts'
import { createTableSql } from '../../../src/engine/inbox/inline-table.ts'
import { cronRoute } from '../../../src/web/hosts/next.ts'
import { run } from '../../cli/memory-world.ts'
import { runProcess } from '../../cli/spawned-dev.ts'
import { blocks, page, root, section, tableRows } from '../../docs/pages.ts'
import { postgresPrograms } from '../infrastructure/support/packages.ts'
import { pay, signed, signingSecrets } from '../../library/inline/sender.ts'
import { oncePool } from '../../support/once-pool.ts'
import { createProject } from '../../support/packed.ts'
import { imitateHost } from './imitated-host.ts'

const guide = page('docs/operations/hosts.md')
const commandOf = (title) =>
  /npx hookledger (migrate(?: --environment \w+)?)/.exec(section(guide.text, title))[1]
const succeeds = { code: 0 }

let host
beforeAll(async () => void (host = await imitateHost()))
afterAll(() => host.remove())
afterEach(() => vi.unstubAllEnvs())

const query = (url, sql) =>
  oncePool(url + host.trusted, async (pool) => (await pool.query(sql)).rows)
const invoices = async (url) => (await query(url, 'select from paid_invoices')).length
const ownDatabase = (name, more?) =>
  host.addLogin(name, more).then(() => host.addDatabase(name, name))

/** One process of the app. With `hasPool`, it uses the pool that the page prints. */
function deploy(variables, { hasPool = false, isInline = false } = {}) {
  const env = {
    HOOKLEDGER_ENVIRONMENT: 'live',
    HMAC_WEBHOOK_SECRET: signingSecrets[0],
    ...variables,
  }
  const folder = mkdtempSync(join(root, '.build/host-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'hookledger.config.ts')
  const config = handlerConfig({}, false, isInline, 'x-signature')
  const pool = blocks(guide).find((each) => each.file === 'db.ts').text
  writeFileSync(file, hasPool ? pool + config.replace('process.env.DATABASE_URL', 'pool') : config)
  return {
    cli: (line) => runProcess([...line.split(' '), '--config', file], env),
    async open(url) {
      for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
      const app = await import(/* @vite-ignore */ file)
      onTestFinished(() => app.hookledger.stop().then(() => app.pool?.end()))
      await app.setup({ query: (sql) => query(url, sql) })
      return app.hookledger
    },
  }
}

async function withoutConfig(url, line) {
  const { dir, remove } = createProject()
  onTestFinished(remove)
  return run(line.split(' '), { cwd: dir, variables: { DATABASE_URL: url + host.trusted } })
}

/** Sends the same 30 events to each app at once. */
async function sell(...apps) {
  const events = Array.from({ length: 30 }, () =>
    signed({ type: 'invoice.paid', data: { amount: 1 } }),
  )
  const sent = apps.flatMap((app) =>
    events.map((each) => app.ingest({ ...each, source: 'payments' })),
  )
  expect(new Set((await Promise.all(sent)).map(({ status }) => status))).toEqual(new Set([200]))
}

async function schedule(app) {
  const secret = 'a secret of the scheduler'
  const request = new Request('http://localhost/', {
    method: 'POST',
    headers: { authorization: `Bearer ${secret}` },
  })
  expect((await cronRoute(app, { secret })(request)).status).toBe(200)
}

it('Vercel with Neon: a preview branch sells without touching production', async () => {
  const rows = tableRows(section(guide.text, 'Vercel with Neon')).filter(([name]) =>
    name.startsWith('HOOKLEDGER'),
  )
  const release = async (url, column) => {
    const variables = Object.fromEntries(rows.map((row) => [row[0], row[column]]))
    const { cli, open } = deploy({ ...variables, DATABASE_URL: url + host.trusted })
    const [migrate, doctor] = [await cli(commandOf('Vercel with Neon')), await cli('doctor')]
    expect([migrate, doctor]).toMatchObject([succeeds, succeeds])
    const app = await open(url)
    await sell(app, app)
    await schedule(app)
    // These stay pending, and the branch must not process its copies of them.
    await sell(app)
    await app.stop()
    return [migrate.stderr, doctor.stdout].map((text) => text.includes('another Hookledger schema'))
  }
  const production = await host.addDatabase('neon', 'pooled')
  expect(await release(production, 1)).toEqual([false, false])
  await host.pooler.kill()
  const branch = await host.addDatabase('branch', 'pooled', 'neon')
  await host.pooler.start()
  expect(await release(branch, 2)).toEqual([false, false])
  expect([await invoices(production), await invoices(branch)]).toEqual([30, 60])
})

it.each([false, true])('Supabase: visitors reach no table (inline: %s)', async (isInline) => {
  const url = await host.addDatabase(`supabase_${isInline}`, 'pooled')
  await query(
    url,
    'alter default privileges in schema public grant all on tables to anon, authenticated',
  )
  const DATABASE_URL = `${url}?sslmode=require`
  const untrusted = await deploy({ DATABASE_URL }, { isInline }).cli('doctor')
  expect(untrusted.stderr).toMatch(/self.signed certificate.*hosts.md#tls/)
  const { cli, open } = deploy({ DATABASE_URL, DATABASE_CA: host.ca }, { hasPool: true, isInline })
  if (isInline)
    expect(await cli('doctor')).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('create table'),
    })
  else expect(await cli(commandOf('Supabase'))).toMatchObject(succeeds)
  const app = await open(url)
  await sell(app, app)
  if (!isInline) {
    await schedule(app)
    // Before the first start, an inline table that no option names would be refused.
    await query(url, createTableSql('hookledger_events'))
  }
  expect(await invoices(url)).toBe(30)
  const reachable = `select distinct table_name from information_schema.table_privileges where grantee in ('anon', 'authenticated')`
  expect(await query(url, reachable)).toEqual([])

  // Tables of an earlier release keep their rights at the next start, until the owner follows doctor.
  await query(url, 'grant all on hookledger_events, paid_invoices to anon, authenticated')
  await deploy({}, { isInline }).open(url)
  expect(await query(url, reachable)).toHaveLength(2)
  const { code, stdout } = await cli('doctor')
  await query(url, stdout.match(/revoke all .*;/g).join(''))
  expect([code, await query(url, reachable), await cli('doctor')]).toMatchObject([3, [], succeeds])
})

it("Supabase: doctor finds open tables through the app's own client", async () => {
  const url = await ownDatabase('own_client')
  await query(
    url,
    `${createTableSql('hookledger_events')};
    create table downloads (token text, order_id text, revoked boolean); create table paid_invoices (other text);
    grant select on all tables in schema public to anon; alter table hookledger_events enable row level security`,
  )
  const client = joinable(postgres(url, { ssl: 'require' }))
  onTestFinished(() => client.end())
  const result = vi.fn()
  expect(
    await doctorInline({ client, environment: 'live', sources: { pay }, handlers: [] }, { result }),
  ).toBe(3)
  expect(result.mock.calls[0][0].found).toMatchObject([
    { message: expect.stringContaining('revoke all on public.downloads from anon;') },
  ])
})

it('Heroku: three dynos and a release share 20 connections', async () => {
  const url = await ownDatabase('heroku')
  const { stderr } = await deploy({ DATABASE_URL: url }).cli('migrate')
  expect(stderr).toMatch(/no encryption.*requires TLS/)
  expect(stderr).not.toMatch(/password|hunter2/)
  const settings = /config:set (.*)/
    .exec(guide.text)[1]
    .split(' ')
    .map((each) => each.split('='))
  const dyno = () =>
    deploy({ DATABASE_URL: url, ...Object.fromEntries(settings) }, { hasPool: true })
  const { cli } = dyno()
  expect(await cli(commandOf('Heroku'))).toMatchObject(succeeds)
  const apps = [await dyno().open(url), await dyno().open(url), await dyno().open(url)]
  for (const app of apps) await app.start()
  const [release] = await Promise.all([cli(commandOf('Heroku')), sell(...apps)])
  expect(release).toMatchObject(succeeds)
  await expect.poll(() => invoices(url)).toBe(30)
  // The next release has migrated, and this one still runs.
  await query(url, `insert into hookledger.migrations values (9999, 'next')`)
  expect(await cli('doctor', '--verbose')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/note log_min_duration_statement[^]*note .*it is compatible/),
  })
})

it('a container migrates without a configuration, and its database can move to another host', async () => {
  const url = await ownDatabase('container')
  const migrate = commandOf('A container')
  expect((await withoutConfig(url, `${migrate} --dry-run`)).code).toBe(3)
  expect(await withoutConfig(url, migrate)).toMatchObject(succeeds)
  const app = await deploy({ DATABASE_URL: url + host.trusted }).open(url)
  await app.start()
  await sell(app, app)
  await expect.poll(() => invoices(url)).toBe(30)
  await app.stop()

  const next = await ownDatabase('moved', 'createrole')
  const [dump] = blocks({
    text: section(page('docs/operations/database.md').text, 'Move with a dump'),
  })
  const env = { PATH: postgresPrograms(), OLD_URL: url, NEW_URL: next }
  execSync(dump.text, { cwd: join(host.cluster.dataDir, '..'), env })
  const open = `select from pg_proc where prosecdef and has_function_privilege('anon', oid, 'execute')`
  const { cli } = deploy({ DATABASE_URL: next + host.trusted })
  expect(await cli('doctor')).toMatchObject({
    code: 3,
    stdout: expect.stringContaining('--no-acl'),
  })
  const racing = [withoutConfig(next, migrate), withoutConfig(next, migrate)]
  expect(await Promise.all(racing)).toMatchObject([succeeds, succeeds])
  expect([await query(next, open), await invoices(next)]).toEqual([[], 30])
  expect(await withoutConfig(next, `${migrate} --roles`)).toMatchObject(succeeds)
})

it('migrates as a login that owns only the schema', async () => {
  const url = await ownDatabase('landlord')
  await host.addLogin('tenant', 'role landlord')
  const migrate = () =>
    withoutConfig(url.replace('landlord:', 'tenant:'), 'migrate --environment live')
  expect((await migrate()).stderr).toContain('permission denied for database')
  await query(url, 'create schema hookledger authorization tenant')
  expect(await migrate()).toMatchObject(succeeds)
})
