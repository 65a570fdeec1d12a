// @module-tag crash
/** Plays docs/guides/moving-in.md from the packed package, beside an old app that keeps working. */
import { fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { installPacked, pinned, root, userEnvironment } from '../support/packed.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { OldApp } from './old-app.ts'
import { blocks, page, section } from './pages.ts'

const guide = page('docs/guides/moving-in.md')
const commandsOf = (title) =>
  blocks({ ...guide, text: section(guide.text, title) })
    .filter(({ language }) => language === 'sh')
    .flatMap((block) => block.text.trim().split('\n'))
const tsx = ['--import', pathToFileURL(join(root, 'node_modules/tsx/dist/loader.mjs')).href]
const patience = { timeout: 120_000, interval: 100 }

/** The app's process: the guide's files, a worker, and calls from the test. */
const appSource = `
import pg from 'pg'
import { hookledger } from './hookledger.config.ts'
import { storeCustomer } from './customers.ts'
import * as usage from './usage.ts'
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
const calls = {
  ...usage,
  started: () => true,
  checkout: (request) => hookledger.billing.checkout(request),
  ingest: async (headers, body) =>
    (await hookledger.ingest({ source: 'stripe', headers, rawBody: Buffer.from(body) })).status,
  async storeCustomer(...args) {
    const tx = await pool.connect()
    await tx.query('begin')
    await storeCustomer(tx, ...args)
    await tx.query('commit')
    tx.release()
  },
}
const started = hookledger.start()
process.on('message', ({ id, name, args }) =>
  started.then(() => calls[name](...args)).then(
    (result) => process.send({ id, result }),
    (error) => process.send({ id, error: error.stack }),
  ),
)`

function startApp(cwd, env) {
  const child = fork('app.mjs', { cwd, env, execArgv: tsx, stdio: ['ignore', 'ignore', 2, 'ipc'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const waiting = []
  child.on('message', ({ id, result, error }) =>
    error ? waiting[id].reject(new Error(error)) : waiting[id].resolve(result),
  )
  child.on('exit', () => waiting.forEach(({ reject }) => reject(new Error('the app exited'))))
  return (name, ...args) =>
    new Promise((resolve, reject) =>
      child.send({ id: waiting.push({ resolve, reject }) - 1, name, args }),
    )
}

test('nobody loses access, every balance is exact, and both ways back work', async () => {
  const database = await createTestDatabase()
  onTestFinished(() => database.drop())
  const project = await installPacked([pinned('pg'), pinned('stripe')])
  onTestFinished(() => project.remove())
  for (const { file, text: content } of blocks(guide)) if (file) project.write(file, content)
  project.write('app.mjs', appSource)
  const pool = database.pool()
  const old = await OldApp.open(pool)
  const env = userEnvironment({ ...old.env, DATABASE_URL: database.url, LOG_LEVEL: 'error' })
  const rows = async (sql) => (await pool.query(sql)).rows

  /** A line of the guide. Only the wait for recent sales is shortened, and npx is skipped. */
  const start = (line) => {
    const command = line
      .replace('npx ', 'exec node_modules/.bin/')
      .replace('--rows', '--settle 2s --rows')
    const child = spawn('sh', ['-c', command], { cwd: project.dir, env })
    const ended = Promise.all([once(child, 'close'), text(child.stdout), text(child.stderr)])
    return { child, ended: ended.then(([[code], out, err]) => ({ code, output: out + err })) }
  }
  /** The old app sells during the first run, and spends during all of them. */
  const repeatUntilMatched = async (line, selling) => {
    const [first] = await Promise.all([old.whileSpending(start(line).ended), selling()])
    expect([0, 3], first.output).toContain(first.code)
    await vi.waitFor(async () => {
      const { code, output } = await old.whileSpending(start(line).ended)
      expect(code, output).toBe(0)
    }, patience)
  }
  const expectExact = () =>
    vi.waitFor(async () => {
      const held =
        await rows(`select id, coalesce(b.balance, 0)::int as credits, coalesce(e.quantity, 0)::int as seats
        from teams left join hookledger.credit_balances b on b.subject = 'team:' || id
        left join hookledger.current_entitlements e on e.subject = 'team:' || id order by id`)
      expect(held).toEqual(old.truth())
    }, patience)
  const expectRestored = async () =>
    expect(
      await rows(
        `select id, credits, case when plan is null then 0 else seats end as seats from teams order by id`,
      ),
    ).toEqual(old.truth())

  const [migrate] = commandsOf('2. Deploy beside the old handler')
  expect(await start(migrate).ended).toMatchObject({ code: 0 })
  const app = startApp(project.dir, env)
  await app('started')
  old.beside(app)
  await sleep(1000) // The provider's times are whole seconds.
  await old.renew(1)
  await old.buyPack(2)

  const [preview, apply] = commandsOf('3. Import until nothing differs')
  expect(await start(preview).ended).toMatchObject({
    code: 3,
    output: expect.stringMatching(/team:3: app 7000, Hookledger 0[^]*not_imported/),
  })
  // A run is killed while it waits for an account that another transaction holds.
  const holder = await pool.connect()
  await holder.query(`begin; select hookledger.lock_credit_accounts('["team:6"]')`)
  const killed = start(apply)
  await vi.waitFor(async () => {
    const waits = `select from pg_stat_activity where wait_event_type = 'Lock'
      and datname = current_database() and query like '%match_balances%'`
    expect(await rows(waits)).toHaveLength(1)
  }, patience)
  killed.child.kill('SIGKILL')
  await killed.ended
  await holder.query('rollback')
  holder.release()
  await repeatUntilMatched(apply, async () => {
    await old.renew(2)
    await old.refundPack(1)
    await old.subscribe(7)
  })

  // Step 4: old and new processes both spend.
  for (const { id, seats } of old.truth()) expect(await app('seatsOf', id)).toBe(seats)
  await old.spend(1, 300)
  await old.spendThroughHookledger(1, 200)
  old.stopSpending()
  await old.refundPack(2)
  const [finish] = commandsOf('5. Finish')
  await repeatUntilMatched(finish, () => old.renew(4))
  await expectExact()
  expect(
    await rows(`select upcoming::int from hookledger.credit_balances where subject = 'team:3'`),
  ).toEqual([{ upcoming: 7000 }])

  await old.renew(1)
  await start(commandsOf('The way back')[0]).ended
  for (const _ of [1, 2]) await project.run([process.execPath, ...tsx, 'subtract-spent.ts'], env)
  await expectRestored()

  // Step 6: an old checkout is still open, and a former subscriber returns without a second trial.
  old.removeHandler()
  await old.subscribe(8)
  await old.renew(2)
  const request = { subject: 'team:5', product: 'pro', successUrl: 'https://app.example' }
  await old.pay(5, (await app('checkout', request)).id)
  await old.spendThroughHookledger(2, 150)
  await expectExact()
  await pool.query(project.read('restore.sql'))
  await expectRestored()
  expect(await start('npx hookledger audit').ended).toMatchObject({ code: 0 })
}, 900_000)
