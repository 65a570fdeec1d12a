/** Plays the rehearsal of docs/guides/moving-in.md: `dev`, and an old app on the real Stripe SDK. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { parseEnv } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { listen } from '../across/cases/case-stripe.ts'
import { Spawned } from '../cli/spawned-dev.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { until } from '../support/until.ts'
import { writeExamples } from './example-project.ts'
import { blocks, page, root } from './pages.ts'

const guide = page('docs/guides/moving-in.md')
const commands = blocks(guide)
  .filter(({ language }) => language === 'sh')
  .flatMap(({ text }) => [...text.matchAll(/^npx hookledger (.*)/gm)])
  .map(([, line]) => line.split(' '))
const [beforeMove, , preview, apply, finish] = commands

/** The guide says to leave hooks out. These show that none would repeat for an earlier sale. */
const hooks = `billing: { inTransaction: Object.fromEntries(['paid', 'subscribed'].map((name) =>
  [name, ({ db, subject }) => db.query('insert into public.hooks values ($1)', [name + ' ' + subject])])),`

test('two subscribers of the old webhook move in, nobody is busy, and no hook repeats', async () => {
  const database = await createTestDatabase()
  onTestFinished(() => database.drop())
  const pool = database.pool()
  const column = async (sql) => (await pool.query(sql)).rows.flatMap(Object.values)
  await pool.query(`create table hooks (called text);
    create table teams (id int, stripe_customer_id text, plan text, seats int, status text, credits int)`)
  const project = writeExamples(guide)
  onTestFinished(() => project.remove())
  // There, the configuration imports the same compiled Hookledger as the command.
  const cwd = mkdtempSync(join(root, '.build/init-'))
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }))
  const path = (name) => join(cwd, name)
  const config = readFileSync(join(project.directory, 'hookledger.config.ts'), 'utf8')
  writeFileSync(path('hookledger.config.ts'), config.replace('billing: {', hooks))
  writeFileSync(path('teams.sql'), readFileSync(join(project.directory, 'teams.sql')))
  writeFileSync(path('.env.example'), 'STRIPE_SECRET_KEY=\nSTRIPE_SIGNING_SECRET=\n')

  const old = { isUp: true, refused: 0, env: {}, stripe: undefined }
  await using webhook = await listen(async (request, response) => {
    if (!old.isUp) return response.writeHead(500).end(() => old.refused++)
    const { type, data } = old.stripe.webhooks.constructEvent(
      await buffer(request),
      request.headers['stripe-signature'],
      old.env.STRIPE_SIGNING_SECRET,
    )
    if (type === 'invoice.paid')
      await pool.query(
        `update teams set plan = 'pro', seats = 1, credits = credits + 1000 where stripe_customer_id = $1`,
        [data.object.customer],
      )
    response.end()
  })
  const cli = (line) =>
    new Spawned(
      [...line, '--config', path('hookledger.config.ts')],
      { DATABASE_URL: database.url },
      cwd,
    )
  const withRoute = beforeMove.map((word) => (word.startsWith('http') ? webhook.url : word))
  async function startDev(line) {
    const dev = cli([...line, '--no-console'])
    const stop = async () => void (dev.child.kill() && (await dev.ended))
    onTestFinished(stop)
    await dev.until(() => dev.stdout.includes(`old webhook POST ${webhook.url}`))
    return stop
  }
  const click = (url, action) =>
    fetch(url, { method: 'POST', body: new URLSearchParams({ action }), redirect: 'manual' })
  async function subscribe(team) {
    const { id: customer } = await old.stripe.customers.create()
    await pool.query('insert into teams values ($1, $2, null, null, null, 0)', [team, customer])
    const { url } = await old.stripe.checkout.sessions.create({
      mode: 'subscription',
      customer,
      line_items: [{ price: 'price_monthly', quantity: 1 }],
      success_url: 'http://localhost:3000/thanks',
    })
    await click(url, 'pay')
    return url
  }
  const oldCredits = () => column('select credits from teams order by id')
  const credits = () =>
    column('select balance::int from hookledger.credit_balances order by subject')
  async function expectMatched(line) {
    // Under dev, a sale is recent for two seconds, and events have whole seconds.
    const since = Date.now()
    await until(Date.now, (now) => now > since + 3000)
    const { code, stdout, stderr } = await cli([...line, '--json']).ended
    expect(JSON.parse(stdout).differences, stderr).toEqual([])
    expect(code).toBe(0)
  }

  const stop = await startDev(withRoute)
  old.env = parseEnv(readFileSync(path('.hookledger/dev.env'), 'utf8'))
  onTestFinished(() => void vi.unstubAllEnvs())
  for (const name of ['STRIPE_API_BASE', 'STRIPE_SECRET_KEY']) vi.stubEnv(name, old.env[name])
  old.stripe = (await project.load('stripe-client.ts')).stripe
  const first = await subscribe(1)
  await expect.poll(oldCredits).toEqual([1000])
  await pool.query('update teams set credits = credits - 300')
  // An event that the old webhook has not taken yet is still owed to it, and never to Hookledger.
  old.isUp = false
  await subscribe(2)
  await expect.poll(() => old.refused).toBeGreaterThan(0)
  expect(await column(`select to_regnamespace('hookledger')`)).toEqual([null])
  await stop()
  old.isUp = true

  const stopMove = await startDev(withRoute.filter((word) => word !== '--before-move'))
  await expect.poll(oldCredits).toEqual([700, 1000])
  await expect
    .poll(() => column('select state from hookledger.reconciliation_runs'))
    .toEqual(['complete'])
  const { stdout } = await cli(preview).ended
  expect(stdout).toContain('team:1: app 700, Hookledger 0')
  await expectMatched(apply)
  expect(await credits()).toEqual([700, 1000])
  expect(await column('select called from hooks')).toEqual([])

  await click(first, 'renew')
  await expect.poll(oldCredits).toEqual([1700, 1000])
  await expect.poll(credits).toEqual([1700, 1000])
  await expectMatched(finish)
  expect(await cli(['reconcile']).ended).toMatchObject({ code: 0 })
  expect(await credits()).toEqual([1700, 1000])
  expect(await column('select called from hooks')).toEqual(['paid team:1'])
  expect(await column(`select kind from hookledger.findings where state = 'open'`)).toEqual([])

  await stopMove()
  expect(await cli(withRoute).ended).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('Hookledger has already started on this database'),
  })
  expect(await cli(['reset', '--drop', '--confirm', 'hookledger']).ended).toMatchObject({ code: 0 })
  await startDev(withRoute)
}, 300_000)
