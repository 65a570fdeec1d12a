/** Plays docs/guides/porting.md as it is printed, on the simulated Stripe, and two recipes that a port may need. */
import { createHookledger, stripe } from 'hookledger'
import { recordOperations, simulateStripe } from 'hookledger/testing'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { writeExamples } from './example-project.ts'
import { page } from './pages.ts'

async function open() {
  const { path, text } = page('docs/guides/porting.md')
  const switchedAt = new Date(Date.now() - 60_000).toISOString().slice(0, 19)
  const project = writeExamples({ path, text: text.replace('2026-12-01T09:00:00', switchedAt) })
  const database = await createHookledgerDatabase()
  const db = database.pool()
  await db.query(`create table public.purchases (id text, email text, refunded boolean default false);
    create table public.versions (id text primary key, version bigint);
    create table public.plans (id text, status text); create table public.members (subscription text, account text)`)
  vi.stubEnv('DATABASE_URL', database.url)
  // The page's own test assigns these.
  for (const name of ['STRIPE_WEBHOOK_SECRET', 'STRIPE_API_KEY', 'STRIPE_API_BASE'])
    vi.stubEnv(name, undefined)
  const closing: (() => unknown)[] = []
  onTestFinished(async () => {
    for (const close of closing.reverse()) await close()
    vi.unstubAllEnvs()
    project.remove()
    await database.drop()
  })
  const rows = async (sql: string) => (await db.query(sql)).rows
  return { project, db, rows, closing }
}

it('passes the test that it prints', async () => {
  const { project, rows } = await open()
  await project.load('sale.example.ts')
  expect(await rows('select email from purchases')).toEqual([{ email: 'ada@example.com' }])
})

it('serves a subscription once through a failed hook, and forwards the old types', async () => {
  const { project, db, rows, closing } = await open()
  const simulated = await simulateStripe()
  Object.assign(process.env, simulated.env)
  const { hookledger } = await project.load('hookledger.config.ts')
  const { pool } = await project.load('db.ts')
  closing.push(() => Promise.all([hookledger.stop(), simulated.close(), pool.end()]))
  const sent = recordOperations(hookledger)
  simulated.connect(hookledger)
  const { double } = simulated
  // `changed` fails once, after `fulfill` has saved its row and sent its mail.
  await db.query(`create sequence public.runs;
    alter table purchases add check (nextval('public.runs') <> 2)`)
  double.createPrice({ id: 'price_pro', unitAmount: 900, interval: 'month' })
  const { id } = double.createSession({ lines: [{ price: 'price_pro' }] })
  await expect(simulated.pay(id, { email: 'ada@example.com' })).rejects.toThrow('23514')
  await db.query('update hookledger.inbox_delayed set due_at = now()')
  await simulated.settle()
  await simulated.renew(id)
  expect(await rows('select left(id, 3) as id from purchases order by id')).toEqual([
    { id: 'cs_' },
    { id: 'in_' },
  ])
  expect([sent.length, await rows('select status from plans')]).toEqual([2, [{ status: 'active' }]])

  const old = double.payPaymentIntent(double.createPaymentIntent({ amount: 500 }).id).id
  await db.query('insert into purchases values ($1)', [old])
  await simulated.refund(old)
  expect(await rows('select id from purchases where refunded')).toEqual([{ id: old }])
})

it("retries a method after the commit, and finds a renewal's seller", async () => {
  const { project, db, closing } = await open()
  const [outbox, recipes] = ['outbox', 'shop-recipes'].map((name) =>
    writeExamples(page(`docs/guides/${name}.md`)),
  )
  closing.push(outbox.remove, recipes.remove)
  const { cancelAll } = await outbox.load('cancel-all.ts')
  const { createsRenewal } = await recipes.load('renewals.ts')
  const { pool } = await project.load('db.ts')
  const cancelAllOf = vi.fn().mockRejectedValueOnce(new Error('down'))
  const hookledger = createHookledger({
    environment: 'test',
    sources: { stripe: stripe({ signingSecrets: ['whsec_of_the_documents_0123456789'] }) },
    destinations: { cancelAll: cancelAll({ cancelAllOf }) },
  })
  closing.push(() => Promise.all([hookledger.stop(), pool.end()]))
  await hookledger.outbox.add(pool, { to: 'cancelAll', key: '7', body: { team: '7' } })
  const calls = () =>
    hookledger.runOnce({ budgetMs: 60_000, checks: false }).then(() => cancelAllOf.mock.calls)
  await expect.poll(calls).toEqual([['7'], ['7']])

  const sale = (app) => ({ subscription: 'sub_1', firstCheckout: { metadata: { app } } })
  expect(await createsRenewal(pool, sale('another'))).toBe(false)
  await expect(createsRenewal(pool, sale('shop'))).rejects.toThrow('not recorded')
  await db.query(`insert into members values ('sub_1', 'acct_1')`)
  expect(await createsRenewal(pool, sale('shop'))).toEqual({ account: 'acct_1' })
})
