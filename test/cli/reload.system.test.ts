// @module-tag isolated
// @module-tag core
/** `dev` follows a user's edits, in a project that `init` has written. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { createHookledger, stripe } from 'hookledger'
import { invoicePaid } from 'hookledger/testing'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { makeTestDir, removeDataDir } from '../support/data-dirs.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { run } from './memory-world.ts'
import { childrenOf, isAlive, post, runProcess, secret, Spawned } from './spawned-dev.ts'

/** `fulfill` logs each run with the version that `lib/version.ts` exports. */
const withLog = (text) =>
  `import { version } from './lib/index'\n${text}`
    .replace(
      'await outbox.add',
      `await db.query('insert into served values ($1, $2)', [order.id, version])\n$&`,
    )
    .replace(
      '// On Supabase',
      `await db.query('create table if not exists served (id int, version text)')\n$&`,
    )

async function start(way, edit, exitCode = 0) {
  // In this folder, without the checkout's path aliases, "hookledger" is the compiled source.
  const cwd = mkdtempSync(join(import.meta.dirname, '../../.build/init-'))
  const save = (file, text) => writeFileSync(join(cwd, file), text)
  mkdirSync(join(cwd, 'lib'))
  save('tsconfig.json', '{}')
  save('lib/index.ts', `export { version } from './version.js'`)
  save('lib/version.ts', `export const version = 'a'`)
  await run(['init', way], { cwd })
  const config = join(cwd, 'hookledger.config.ts')
  const text = edit(readFileSync(config, 'utf8'))
  writeFileSync(config, text)
  const dataDir = makeTestDir()
  const database = await createTestDatabase()
  const env = { HOOKLEDGER_DATA_DIR: dataDir, DATABASE_URL: database.url }
  const dev = new Spawned(['dev', '--no-console', '--config', config], env, cwd)
  onTestFinished(async () => {
    dev.child.kill()
    const { code } = await dev.ended
    rmSync(cwd, { recursive: true })
    await database.drop().finally(() => removeDataDir(dataDir))
    expect(code).toBe(exitCode)
  })
  const at = await dev.until(
    () =>
      dev.stdout.includes('watching') &&
      JSON.parse(readFileSync(join(dataDir, 'dev.json'), 'utf8')),
  )
  const pool = database.pool()
  const column = async (sql) => (await pool.query({ text: sql, rowMode: 'array' })).rows.flat()
  const order = async () => (await fetch(at.providerUrl, { method: 'POST', body: '' })).url
  const pay = async (url) => {
    const response = await fetch(url, { method: 'POST', body: 'action=pay', redirect: 'manual' })
    expect(response.status).toBe(303)
  }
  const served = () =>
    expect.poll(async () => (await column('select version from served order by id')).join(''))
  const says = (pattern) => dev.until(() => pattern.test(dev.stderr))
  return { cwd, config, text, dev, at, env, dataDir, save, column, order, pay, served, says }
}

test('serves every order after an edit with the new code, at the same addresses', async () => {
  const shop = await start('--orders', withLog)
  const { dev, save, order, pay, served } = shop
  const opened = await order()
  await pay(await order())
  await served().toBe('a')
  const files = () =>
    ['dev.json', 'dev.env'].map((name) => readFileSync(join(shop.dataDir, name), 'utf8'))
  const before = files()

  // An editor saves by renaming. Nothing waits for the reload.
  save('lib/next', `export const version = 'b'`)
  renameSync(join(shop.cwd, 'lib/next'), join(shop.cwd, 'lib/version.ts'))
  await shop.says(/version.ts changed: reloading/)
  await pay(opened)
  for (let count = 0; count < 3; count++) await pay(await order())
  await served().toBe('babbb')

  save('hookledger.config.ts', shop.text.replace('order.id, version]', `order.id, 'c']`))
  for (let count = 0; count < 3; count++) await pay(await order())
  await served().toBe('babbbccc')
  expect(files()).toEqual(before)
  expect(dev.stdout.match(/hookledger at/g)).toHaveLength(1)
  expect(dev.stderr).not.toContain('warning')
})

test('keeps events while the code does not load, and says why', async () => {
  const shop = await start('--orders', withLog)
  const { save, order, pay, says } = shop
  const [first, second] = [await order(), await order()]
  save('lib/version.ts', `type Unused = 1\n\nthrow new Error('not today')`)
  await says(/not today, at lib\/version.ts:3 [^]*events wait/)
  save('lib/version.ts', `\nexport const version = = 1`)
  await says(/Unexpected token.*lib\/version.ts:2:\d+ \(HKL[^]*events wait/)
  await pay(first)
  expect((await fetch(shop.at.providerUrl)).status).toBe(503)
  expect(await post(shop.at.url, invoicePaid())).toBe(503)

  // The missing file is watched too.
  save('lib/version.ts', `export { version } from './later.js'`)
  await says(/later\.js[^]*events wait/)
  await pay(second)
  expect(await shop.column('table served')).toEqual([])
  save('lib/later.ts', `export const version = 'b'`)
  await shop.served().toBe('bb')
})

test('fulfills each order once while the file is saved again and again', async () => {
  const shop = await start('--orders', withLog)
  const checkouts = []
  for (let count = 0; count < 16; count++) checkouts.push(await shop.order())
  for (const [index, pauseMs] of [0, 30, 120, 300, 600, 900, 1500, 2500].entries()) {
    await shop.pay(checkouts.pop())
    shop.save('lib/version.ts', `export const version = '${index}'`)
    await Promise.all([sleep(pauseMs), sleep(20).then(() => shop.pay(checkouts.pop()))])
  }
  await shop.served().toMatch(/^77.{14}$/)
  await expect
    .poll(() =>
      shop.column(`select count(*)::int from hookledger.outbox_operations where state = 'sent'`),
    )
    .toEqual([16])
  expect(await shop.column('select count(distinct id)::int from served')).toEqual([16])
  expect(shop.dev.stderr.match(/It would ship/g)).toHaveLength(16)
})

test('lets no worker begin with code that was edited while it loaded', async () => {
  const shop = await start('--orders', withLog)
  const { save, says } = shop
  const checkout = await shop.order()
  save('lib/version.ts', `throw new Error('not today')`)
  await says(/events wait/)
  // Stores the events as the app's route would, while no worker runs.
  await shop.pay(checkout)
  const headers = { authorization: 'Bearer sk_test_app' }
  const { data } = await (await fetch(`${shop.at.providerUrl}/v1/events`, { headers })).json()
  save(
    'lib/version.ts',
    `import { existsSync } from 'node:fs'
    export const version = 'old'
    if (process.argv.includes('internal-work')) {
      console.error('the worker loads')
      while (!existsSync('go')) await new Promise((resolve) => setTimeout(resolve, 20))
    }`,
  )
  await says(/the worker loads/)
  const source = stripe({ signingSecrets: [secret] })
  const app = createHookledger({
    database: shop.env.DATABASE_URL,
    environment: 'test',
    sources: { stripe: source },
  })
  for (const event of data.filter(({ type }) => type === 'payment_intent.succeeded')) {
    const body = JSON.stringify(event)
    const request = new Request('http://shop.test', {
      method: 'POST',
      body,
      headers: signStripe(body, secret),
    })
    expect((await app.receive(request, { source: 'stripe' })).status).toBe(200)
  }
  await app.stop()
  save('lib/version.ts', `export const version = 'new'`)
  await says(/the worker loads[^]*reloading/)
  save('go', '')
  await shop.served().toBe('new')
  expect(shop.dev.stderr).not.toContain('before it was ready')
})

test('lets a running hook finish once, and gives the next order the new code', async () => {
  const wait = `console.error('fulfilling'); while (!existsSync('go')) await db.query('select pg_sleep(0.02)')`
  const shop = await start('--orders', (text) =>
    `import { existsSync } from 'node:fs'\n${withLog(text)}`.replace(
      'await outbox.add',
      `${wait}\n$&`,
    ),
  )
  const [first, second] = [await shop.order(), await shop.order()]
  await shop.pay(first)
  await shop.says(/fulfilling/)
  shop.save('lib/version.ts', `export const version = 'b'`)
  await shop.says(/reloading/)
  // Before the edit, the worker may rightly begin this order beside the slow one.
  const paying = shop.pay(second)
  await sleep(500) // Gives a worker that failed to stop the time to take it.
  shop.save('go', '')
  await paying
  await shop.served().toBe('ab')
})

test('outlives a broken tsconfig.json, and says what it cannot follow', async () => {
  const { dev, save, says } = await start('--orders', withLog)
  save('tsconfig.json', '{ "extends": "./absent.json" }')
  await says(/tsconfig.json changed: reloading/)
  save('lib/version.ts', 'export const version = (name) => import(`./${name}.js`)')
  await says(/lib\/version.ts imports a computed name/)
  save('tsconfig.json', '{}')
  save('.env', 'PRICE=2')
  await says(/\.env changed: restart dev/)
  save('package-lock.json', '{}')
  await says(/package-lock.json changed: restart dev/)
  await says(/computed name[^]*reloaded/)
  expect(dev.stderr.match(/computed name/g)).toHaveLength(1)
})

test('leaves no process after a second Ctrl-C while the code blocks', async () => {
  const { dev, save, says } = await start('--orders', withLog, 130)
  save('lib/version.ts', `export const version = 'b'\nconsole.error('spinning')\nfor (;;);`)
  await says(/spinning/)
  const [session] = childrenOf(dev.pid)
  onTestFinished(() => void (isAlive(session) && process.kill(session, 'SIGKILL')))
  await dev.until(() => dev.child.kill('SIGINT') && false).catch(() => {})
  await expect.poll(() => isAlive(session)).toBe(false)
})

test('reconciles after a reload only if the last run was interrupted', async () => {
  const { save, says, column } = await start('--orders', withLog)
  const runs = () => column('select state from hookledger.reconciliation_runs order by started_at')
  await expect.poll(runs).toEqual(['complete'])
  save('lib/version.ts', `export const version = 'b'`)
  await says(/reloaded/)
  // With code that does not load, no session can read the runs during the update.
  save('lib/version.ts', 'export {')
  await says(/events wait/)
  await column(`update hookledger.reconciliation_runs set state = 'incomplete'`)
  save('lib/version.ts', `export const version = 'c'`)
  await says(/reloaded[^]*reloaded/)
  await expect.poll(runs).toEqual(['incomplete', 'complete'])
})

test('reloads an inline handler', async () => {
  const { at, text, save, says, column } = await start('--inline', (same) => same)
  expect(await post(at.url, invoicePaid({ id: 'in_1', amount: 1 }))).toBe(200)
  save('hookledger.config.ts', text.replace('[id, amount_paid]', '[id, 2]'))
  await says(/reloading/)
  expect(await post(at.url, invoicePaid({ id: 'in_2', amount: 1 }))).toBe(200)
  expect(await column('select amount::int from paid_invoices order by id')).toEqual([1, 2])
})

test('keeps the advanced clock while the code does not load', async () => {
  const { at, save, says } = await start('--billing', (same) => same)
  await fetch(at.providerUrl, { method: 'POST', body: 'days=40' })
  save('hookledger.config.ts', 'export default {')
  await says(/events wait/)
  const headers = { authorization: 'Bearer sk_test_app' }
  const response = await fetch(`${at.providerUrl}/v1/customers`, { method: 'POST', headers })
  expect((await response.json()).created).toBeGreaterThan(Date.now() / 1000 + 39 * 86_400)
})

test('sells a new product, and processes every event after that edit is undone', async () => {
  const { at, text, save, says, pay, column } = await start('--billing', (same) => same)
  const buy = async (product) =>
    pay((await fetch(at.providerUrl, { method: 'POST', body: `product=${product}` })).url)
  const shows = (line) =>
    expect.poll(async () => (await fetch(at.providerUrl)).text()).toContain(line)
  const more = `big: { ids: { stripe: 'big_pack' }, credits: { tokens: 7 }, entitlements: { seats: Infinity } }, pack: {`
  save('hookledger.config.ts', text.replace('pack: {', more))
  await says(/reloading/)
  await buy('big')
  await shows('Credits: 7 tokens')
  await shows('Access: unlimited × seats')
  save('hookledger.config.ts', text)
  await says(/reloaded[^]*reloaded/)
  await buy('pack')
  await shows('Credits: 507 tokens')
  await expect.poll(() => column('select event_key from hookledger.inbox_ready')).toEqual([])
})

test("warns of the app's worker beside its own", async () => {
  const { cwd, dataDir, dev, save, says } = await start('--orders', (same) => same)
  save('app.ts', `import { hookledger } from './hookledger.config.ts'\nawait hookledger.start()`)
  const args = ['--import=tsx', `--env-file=${dataDir}/dev.env`, 'app.ts']
  const app = spawn(process.execPath, args, { cwd, env: {}, stdio: 'ignore' })
  try {
    await says(/2 workers run on this database .* --no-worker/)
    expect(dev.stderr).toContain(`, ${app.pid})`)
    expect(dev.stderr).not.toContain('reloading')
  } finally {
    app.kill('SIGKILL')
    await once(app, 'exit')
  }
})

test('lets commands find it when DATABASE_URL names its database', async () => {
  const { config, env } = await start('--orders', (same) => same)
  const DATABASE_URL = env.DATABASE_URL.replace('127.0.0.1', 'localhost')
  const ended = await runProcess(['reconcile', '--json', '--config', config], {
    ...env,
    DATABASE_URL,
  })
  expect(ended.stderr).not.toContain('API access')
  expect(JSON.parse(ended.stdout)).toHaveProperty('complete')
})
