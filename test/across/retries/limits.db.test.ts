// @module-tag slow
// @module-tag isolated
/** What slow retries leave alone, and what they cost. */
import { handle, PermanentError } from 'hookledger'
import { expect, it } from 'vitest'
import { adoptDeadBatches } from '../../../src/engine/worker/upkeep/crashed-batches.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { provokes } from '../../support/provokes.ts'
import { until } from '../../support/until.ts'
import { day, hour, minute, tenAttemptsMs, useShop } from './shop.ts'

provokes("used the application's pool")
const open = useShop()
const serve = ({ db, event }) => db.query('insert into shop.served values ($1)', [event.type])
const eventOf = (type, id, object = id) => ({
  id: `evt_${id}`,
  object: 'event',
  type,
  livemode: false,
  created: Math.floor(Date.now() / 1000),
  data: { object: { id: `sub_${object}` } },
})

it('retries no PermanentError', async () => {
  let runs = 0
  const refuse = () => Promise.reject(new PermanentError(`failed ${++runs} times, last: never`))
  const shop = await open('handler', { handlers: [handle('stripe', 'customer.created', refuse)] })
  await shop.deliver([eventOf('customer.created', 1)])
  await shop.wait(3 * hour, hour)
  expect([runs, await shop.problems()]).toEqual([1, ['dead_event']])
})

it('retries nothing slowly if maxAttempts is set', async () => {
  const shop = await open('fulfill', { limits: { maxAttempts: 2 } })
  await shop.failSale()
  await shop.repair()
  await shop.wait(3 * hour, hour)
  expect(await shop.served()).toEqual([])
})

it('revives no event that died before the upgrade', async () => {
  const shop = await open('handler')
  await shop.failSale()
  await shop.pool.query('delete from event_failures')
  await shop.repair()
  await shop.wait(3 * hour, hour)
  expect(await shop.served()).toEqual([])
})

it.each(['handler', 'fulfill', 'outbox'])('%s waits for an unnoticed restore', async (kind) => {
  const shop = await open(kind)
  await shop.failSale()
  await shop.repair()
  await partsOf(shop.app).restoreCheck.run()
  await shop.pool.query(`update incarnations set system_identifier = '1'`)
  await shop.wait(3 * hour, hour)
  expect(await shop.problems()).toContain('database_went_back')
  expect(await shop.served()).toEqual([])
  await shop.pool.query(
    `update findings set state = 'closed', closed_at = now() where kind = 'database_went_back'`,
  )
  await shop.wait(hour, 20 * minute)
  // An order is held instead, because its payment may have been served in the lost period.
  expect(await shop.column('table inbox_dead')).toEqual([])
  if (kind !== 'fulfill') expect(await shop.served()).toEqual(['paid'])
})

const changes = ['created', 'updated', 'deleted'].map((each) => `customer.subscription.${each}`)
const mirror = { handlers: changes.map((type) => handle('stripe', type, serve)) }

it("retries an object's events in their order", async () => {
  const shop = await open('handler', mirror)
  await shop.break()
  for (const [index, type] of changes.entries()) {
    await shop.deliver([eventOf(type, index, 'one')])
    await shop.wait(tenAttemptsMs)
  }
  await shop.wait(day, 6 * hour)
  await shop.repair()
  await shop.wait(hour, 10 * minute)
  expect([await shop.served(), await shop.problems()]).toEqual([changes, []])
})

it('stops an update once a later event about its object has succeeded', async () => {
  const shop = await open('handler', mirror)
  await shop.break()
  await shop.deliver([eventOf(changes[1], 1, 'one'), eventOf(changes[1], 2, 'two')])
  await shop.wait(tenAttemptsMs)
  await shop.repair()
  await shop.deliver([eventOf(changes[2], 3, 'one')])
  await shop.wait(hour, 5 * minute)
  expect(await shop.served()).toEqual([changes[2], changes[1]])
  expect(await shop.column('select reason from inbox_dead')).toEqual([
    expect.stringContaining('a later event'),
  ])
})

it.each([
  ['one error', () => 'it is hopeless'],
  ['their own errors', (id) => id.replace(/\d/g, (digit) => 'abcdefghij'[digit])],
])('gives 10,000 hopeless events with %s five attempts a minute', async (_, errorOf) => {
  let attempts = 0
  const fail = ({ event }) => Promise.reject(new Error(errorOf(event.id), { cause: attempts++ }))
  const shop = await open('handler', {
    handlers: [
      handle('stripe', 'customer.created', fail),
      handle('stripe', 'checkout.session.completed', serve),
    ],
  })
  await shop.deliver([eventOf('customer.created', 'first')])
  await shop.wait(tenAttemptsMs)
  // Failing 100,000 times would take minutes, so the others are copies of that event's rows.
  await shop.pool
    .query(`select copy_event(event_key, '_' || n) from inbox_dead, generate_series(2, 10000) n;
    with copies as (delete from inbox_ready returning event_key),
      dead as (insert into inbox_dead select (jsonb_populate_record(d, to_jsonb(c))).* from inbox_dead d, copies c)
    insert into event_failures select (jsonb_populate_record(f, to_jsonb(c))).* from event_failures f, copies c`)
  if (errorOf('1') !== errorOf('2'))
    await shop.pool.query('update event_failures set cause = event_key')
  await shop.failSale()

  const other = shop.instance()
  const perMinute = []
  for (let count = 0; count < 5; count++) {
    attempts = 0
    for (let calls = 0; calls < 3; calls++) {
      await shop.pass(20_000)
      await Promise.all([shop.cron(), shop.cron(other)])
    }
    perMinute.push(attempts)
  }
  expect(Math.max(...perMinute)).toBeLessThanOrEqual(5)
  expect(Math.max(...perMinute)).toBeGreaterThan(0)

  await shop.repair()
  shop.buy()
  await shop.deliver()
  expect((await shop.served()).length).toBeGreaterThan(0)
  await shop.wait(3 * minute)
  expect(await shop.served()).toHaveLength(2)
})

it('takes no lost connection for a crash', async () => {
  let runs = 0
  const batches = () => shop.column('select 1 from inbox_batches')
  async function loseConnection({ db, event }) {
    if (++runs > 5) return serve({ db, event })
    const { rows } = await db.query('select pg_backend_pid() as pid')
    await shop.pool.query('select pg_terminate_backend($1)', [rows[0].pid])
    // The function is still running when the sweep finds its marker.
    await shop.pass(minute)
    const { sweep } = await partsOf(shop.app).contexts()
    await until(
      () => adoptDeadBatches(sweep).then(batches),
      (left) => left.length === 0,
    )
  }
  const handlers = [handle('stripe', 'customer.created', loseConnection)]
  const shop = await open('handler', { handlers })
  await shop.receive([eventOf('customer.created', 1)])
  for (let count = 0; count < 7; count++) {
    await shop.pass(minute)
    await shop.app.runOnce({ budgetMs: 60_000, checks: false })
  }
  expect([runs, await shop.served(), await shop.problems()]).toEqual([6, ['customer.created'], []])
})
