// @module-tag isolated
/** A slow retry never runs what an owner has answered or settled, and 0.12.0 may run beside it. */
import { beforeAll, describe, expect, it } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import {
  answerEvent,
  eventContext,
} from '../../../src/monitoring/manual-deliveries/handler-answers.ts'
import { skipFailingHook } from '../../../src/monitoring/manual-deliveries/skip-hook.ts'
import { until } from '../../support/until.ts'
import { loadRelease } from '../lives/owner/release.ts'
import { hour, minute, tenAttemptsMs, useShop } from './shop.ts'

const open = useShop()
const releases = {}
beforeAll(async () => {
  releases.current = await loadRelease()
  releases.last = await loadRelease('0.12.0')
}, 600_000)

const command = (shop, version, line) =>
  releases[version].run(shop.instance(releases[version]), line)
const flags = { handler: '', fulfill: '', inTransaction: ' --myself' }

async function settleOne(shop, version) {
  const [id] = await shop.column(`select finding_id from findings where kind = 'dead_event'`)
  // Only 0.12.0 lets a bare dismissal settle a sale.
  const flag = version === 'current' ? ' --done' : ''
  return command(shop, version, `problems dismiss ${id}${flag} --reason served`)
}

async function expectNeverServed(shop) {
  await shop.repair()
  await shop.wait(3 * hour, hour)
  expect(await shop.served()).toEqual([])
}

describe.each(['current', 'last'])('an answer of the %s release', (version) => {
  it.each(Object.keys(flags))('stops the retries of %s', async (kind) => {
    const shop = await open(kind)
    const { id } = await shop.failSale()
    const ran = await command(shop, version, `payments delivered ${id}${flags[kind]}`)
    expect(ran).toMatchObject({ code: 0 })
    await expectNeverServed(shop)
  })

  it('stops a settled handler', async () => {
    const shop = await open('handler')
    await shop.failSale()
    expect(await settleOne(shop, version)).toMatchObject({ code: 0 })
    await expectNeverServed(shop)
  })

  it.each(['outbox', 'afterCommit'])('stops a discarded operation of %s', async (kind) => {
    const shop = await open(kind)
    await shop.failSale()
    await shop.wait(hour, 20 * minute)
    const [id] = await shop.column('select operation_id from outbox_operations')
    const ran = await command(shop, version, `outbox discard ${id} --reason sent`)
    expect(ran).toMatchObject({ code: 0 })
    await expectNeverServed(shop)
  })
})

it.each(['outbox', 'afterCommit'])(
  'names the dead call of %s in a refused answer',
  async (kind) => {
    const shop = await open(kind)
    const { id } = await shop.failSale()
    const { stderr } = await command(shop, 'current', `payments delivered ${id}`)
    const [, advised] = /"hookledger (outbox discard .*?)"/.exec(stderr)
    expect(await command(shop, 'current', advised)).toMatchObject({ code: 0 })
    await expectNeverServed(shop)
  },
)

it('reports and retries a settled handler again once it is replayed by its id', async () => {
  const shop = await open('handler')
  await shop.failSale()
  expect(await settleOne(shop, 'current')).toMatchObject({ code: 0 })
  expect(await shop.problems()).toEqual([])
  const [event] = await shop.column(`select event_id from webhook_inbox where state = 'dead'`)
  await command(shop, 'current', `replay ${event} --reason mistaken`)
  await shop.wait(tenAttemptsMs)
  expect(await shop.problems()).toEqual(['dead_event'])
  await shop.repair()
  await shop.wait(hour, 10 * minute)
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it('warns of a call that is still retried in a refused answer', async () => {
  const shop = await open('afterCommit')
  await shop.break()
  const { id } = shop.buy()
  await shop.deliver()
  const { stderr } = await command(shop, 'current', `payments delivered ${id}`)
  expect(stderr).toContain('do not do that work by hand')
})

it('stops all events of a sale of which 0.12.0 has settled one', async () => {
  const shop = await open('inTransaction')
  await shop.failSale()
  await shop.pool.query(`select copy_event(event_key, ':copy') from inbox_dead`)
  await shop.wait(tenAttemptsMs)
  expect(await shop.column('select count(*)::integer from inbox_dead')).toEqual([2])
  expect(await settleOne(shop, 'last')).toMatchObject({ code: 0 })
  await expectNeverServed(shop)
})

it('skips an event whose settlement has yet to commit', async () => {
  const shop = await open('handler')
  await shop.failSale()
  await shop.repair()
  await shop.pass(hour)
  // The settlement's last write is its audit entry.
  const holder = await shop.pool.connect()
  await holder.query('begin; lock table operator_acts in share mode')
  const settling = settleOne(shop, 'current')
  await until(
    () =>
      shop.column(`select 1 from pg_locks where not granted and relation = 'operator_acts'::regclass
      and database = (select oid from pg_database where datname = current_database())`),
    (waits) => waits.length > 0,
  )
  const isQueued = await shop.queueRetries()
  await holder.query('commit').finally(() => holder.release())
  expect(isQueued).toBe(false)
  expect(await settling).toMatchObject({ code: 0 })
  await expectNeverServed(shop)
})

it.each(Object.keys(flags))('tells the owner who has won a race for %s', async (kind) => {
  for (const headStartMs of [0, 40, 150]) {
    const shop = await open(kind)
    const { id } = await shop.failSale()
    await shop.repair()
    await shop.pass(hour)
    const [{ code }] = await Promise.all([
      command(shop, 'current', `payments delivered ${id}${flags[kind]}`),
      new Promise((resolve) => setTimeout(resolve, headStartMs)).then(() => shop.cron()),
    ])
    await shop.wait(2 * hour, hour)
    const answered = await shop.column(`select 1 from findings where dismissed_until > now()`)
    const isTooLate = code !== 0 || (kind === 'handler' && answered.length === 0)
    expect(await shop.served()).toEqual(isTooLate ? ['paid'] : [])
    await shop.app.stop()
  }
})

it.each(Object.keys(flags))('keeps a refunded sale of %s from a worker of 0.12.0', async (kind) => {
  const shop = await open(kind)
  const { paymentIntent } = await shop.failSale()
  const old = shop.instance(releases.last)
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  await shop.pass(hour)
  await old.start()
  await until(
    () => shop.column('select 1 from processes'),
    (rows) => rows.length > 0,
  )
  const attempts = `select sum(attempts) from inbox_dead where hook is not null and hook !~ 'change'`
  const before = await shop.column(attempts)
  await shop.cron()
  expect(await shop.column(attempts)).toEqual(before)
  await old.stop()
  await shop.wait(2 * hour, 30 * minute)
  expect(await shop.served()).not.toContain('paid')
})

it.each([
  ['is dead', tenAttemptsMs],
  ['has failed once', 0],
])('keeps a hook that was done by hand from a worker of 0.12.0 if its event %s', async (_, ms) => {
  const shop = await open('inTransaction')
  const { paymentIntent } = shop.buy()
  await shop.deliver()
  await shop.break()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.wait(ms)
  const [key] = await shop.column('select event_key from event_failures')
  await shop.pool.query(`insert into processes (process_id, host, pid, roles, version, seen_at)
    values (gen_random_uuid(), 'old', 1, '{work}', '0.12.0', now() + interval '30 minutes')`)
  await answerEvent(partsOf(shop.app), key, { reason: 'done', actor: 'ada' })
  await shop.repair()
  await shop.pass(20 * minute)
  await shop.queueRetries()
  await shop.cron(shop.instance(releases.last))
  expect([await shop.served(), await shop.credits()]).toEqual([['paid'], 500])

  await shop.wait(hour, 20 * minute)
  expect([await shop.served(), await shop.credits(), await shop.problems()]).toEqual([
    ['paid'],
    0,
    [],
  ])
})

it.each(['handler', 'inTransaction'])(
  'takes an answer for %s again after a restore',
  async (kind) => {
    const shop = await open(kind)
    const { id } = await shop.failSale()
    await shop.repair()
    // This is the backup's state. The owner has served the buyer and answered since.
    await partsOf(shop.app).restoreCheck.run()
    await shop.pool.query(`update incarnations set system_identifier = '1'`)
    await expectNeverServed(shop)
    const [[restore], [lost]] = await Promise.all(
      ['finding_id', `evidence ->> 'not_recoverable'`].map((column) =>
        shop.column(`select ${column} from findings where kind = 'database_went_back'`),
      ),
    )
    expect(lost).toContain('work done by hand')
    for (const line of [
      `payments delivered ${id}${flags[kind]}`,
      `problems dismiss ${restore} --reason restored`,
    ])
      expect(await command(shop, 'current', line)).toMatchObject({ code: 0 })
    await expectNeverServed(shop)
  },
)

it.each(Object.keys(flags))('lets 0.12.0 finish a slow retry of %s', async (kind) => {
  const shop = await open(kind)
  await shop.failSale()
  const old = shop.instance(releases.last)
  for (const isRepaired of [false, true]) {
    if (isRepaired) await shop.repair()
    await shop.pass(hour)
    expect(await shop.queueRetries()).toBe(true)
    await shop.cron(old)
  }
  await shop.wait(hour, hour)
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it('lets reconciliation serve a withheld sale whose dispute 0.12.0 has recorded as won', async () => {
  const shop = await open('inTransaction')
  const { paymentIntent } = await shop.failSale()
  const { id } = shop.stripe.openDispute({ paymentIntent })
  await shop.deliver()
  await shop.repair()
  await shop.wait(10 * minute, 5 * minute)
  shop.stripe.closeDispute(id, 'won')
  await shop.receive()
  await shop.cron(shop.instance(releases.last))
  expect([await shop.column('select state from orders'), await shop.served()]).toEqual([
    ['paid'],
    [],
  ])

  shop.options = { reconcile: { callsPerSecond: 10_000 } }
  shop.app = shop.instance()
  for (const hours of [1, 3, 25, 3]) {
    await shop.pass(hours * hour)
    await shop.app.runOnce({ budgetMs: 120_000 })
  }
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})

it('keeps a hook that was done by hand from a cron host of 0.12.0', async () => {
  const shop = await open('inTransaction')
  const old = shop.instance(releases.last)
  const { paymentIntent } = shop.buy()
  await shop.deliver()
  await shop.break()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  await shop.wait(tenAttemptsMs)
  // The app is rolled back, which repairs its hook.
  await shop.repair()
  await shop.pass(2 * minute)
  await old.runOnce({ budgetMs: 120_000 })
  const [key] = await shop.column('select event_key from event_failures')
  // The cron route is called between the answer's commit and its own attempt.
  const ctx = await eventContext(partsOf(shop.app))
  await skipFailingHook(ctx, key, { reason: 'done', actor: 'ada' })
  await old.runOnce({ budgetMs: 120_000 })
  expect(await shop.served()).toEqual(['paid'])

  await shop.pass(2 * minute)
  await shop.app.runOnce({ budgetMs: 120_000 })
  await shop.wait(10 * minute, 5 * minute)
  expect([await shop.served(), await shop.credits(), await shop.problems()]).toEqual([
    ['paid'],
    0,
    [],
  ])
})
