// @module-tag slow
// @module-tag isolated
/** After an outage, every buyer is served once, and nobody presses anything. */
import { describe, expect, it } from 'vitest'
import { until } from '../../support/until.ts'
import { kinds } from './config.ts'
import { day, hour, minute, tenAttemptsMs, useShop } from './shop.ts'

const open = useShop()
const outages = [
  ['30 minutes', 30 * minute],
  ['3 hours', 3 * hour],
  ['2 days', 2 * day],
]
const healingMs = (kind) => (/fulfill|inTransaction/.test(kind) ? 5 * minute : 61 * minute)
const attemptsSql = `select coalesce((select sum(attempts) from inbox_dead), 0) + coalesce((select sum(attempts) from inbox_delayed), 0)
  + coalesce((select sum(attempts) from outbox_operations where state in ('pending', 'dead') and last_error is not null), 0)`
const recordsSql = `select (select count(*) from ledger_decisions) || ' ' || (select sum(times_seen) from findings)`

describe.each(kinds)('%s', (kind) => {
  it.each(outages)('heals on a cron host after %s', async (_, ms) => {
    const shop = await open(kind)
    await shop.failSale()
    const records = await shop.column(recordsSql)
    await shop.wait(ms - tenAttemptsMs, ms / 8)
    expect(await shop.column(recordsSql)).toEqual(records)

    await shop.repair()
    await shop.wait(healingMs(kind), healingMs(kind) / 5)
    expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
    await shop.wait(2 * hour, hour)
    expect(await shop.served()).toEqual(['paid'])
    expect(await shop.column('table event_failures')).toEqual([])
    expect(await shop.column('table operation_retries')).toEqual([])
  })

  it.each(outages)('heals on a worker after %s', async (_, ms) => {
    const shop = await open(kind)
    const attempts = async () => Number(await shop.column(attemptsSql))
    // A worker probes once in a real minute, and at its start.
    const restartAfter = async (worker, laterMs) => {
      await worker.stop()
      await shop.pass(laterMs)
      const next = shop.instance()
      await next.start()
      return next
    }
    await shop.break()
    const endsAt = Date.now() + ms
    let worker = await restartAfter(shop.instance(), 0)
    shop.buy()
    await shop.receive()
    for (let count = 1; count < 10; count++) {
      await until(attempts, (seen) => seen >= count)
      await shop.pass(1000 * 2 ** (count - 1))
    }
    await until(shop.problems, (seen) => seen.length > 0)
    worker = await restartAfter(worker, endsAt - Date.now())
    await until(attempts, (seen) => seen > 10)

    await shop.repair()
    await restartAfter(worker, healingMs(kind))
    await until(shop.problems, (seen) => seen.length === 0)
    expect(await shop.served()).toEqual(['paid'])
  })
})

it.each(kinds)('%s heals after three days', async (kind) => {
  const shop = await open(kind)
  await shop.failSale()
  await shop.wait(3 * day - tenAttemptsMs, day)
  await shop.repair()
  await shop.wait(healingMs(kind), healingMs(kind) / 5)
  expect(await shop.served()).toEqual(['paid'])
})

it.each([
  ['handler', []],
  ['outbox', []],
  ['fulfill', ['paid']],
  ['inTransaction', ['paid']],
])('after four days, %s gives %j', async (kind, served) => {
  const shop = await open(kind)
  await shop.failSale()
  await shop.wait(4 * day, day)
  await shop.repair()
  await shop.wait(2 * hour, hour)
  expect(await shop.served()).toEqual(served)
})

it('serves forty sales within five minutes of the repair', async () => {
  const shop = await open('fulfill')
  await shop.break()
  for (let count = 0; count < 40; count++) shop.buy()
  await shop.deliver()
  await shop.wait(3 * hour, 15 * minute)
  await shop.repair()
  await shop.wait(5 * minute)
  expect([(await shop.served()).length, await shop.problems()]).toEqual([40, []])
})

it.each(['required integer not null', 'short varchar(1) default current_user'])(
  'retries a handler whose SQL is rejected for a column %s',
  async (column) => {
    const shop = await open('handler')
    const [name, type, ...rest] = column.split(' ')
    await shop.pool.query(`alter table shop.served add ${name} ${type};
      alter table shop.served alter ${name} set ${rest.join(' ')}`)
    shop.buy()
    await shop.deliver()
    expect(await shop.column('select attempts from inbox_delayed')).toEqual([1])
    await shop.pool.query(`alter table shop.served drop ${name}`)
    await shop.wait(minute)
    expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
  },
)

it('reports a wait for a lock after 30 minutes, until it ends', async () => {
  const shop = await open('handler', { limits: { lockTimeoutMs: 20 } })
  const holder = await shop.pool.connect()
  await holder.query('begin; lock table shop.served')
  shop.buy()
  await shop.deliver()
  await shop.wait(25 * minute, 5 * minute)
  const early = await shop.problems()
  await shop.wait(10 * minute, 5 * minute)
  const late = await shop.problems()
  await holder.query('rollback').finally(() => holder.release())
  expect([early, late]).toEqual([[], ['event_stuck']])
  await shop.wait(2 * minute)
  expect([await shop.served(), await shop.problems()]).toEqual([['paid'], []])
})
