// @module-tag slow
// @module-tag isolated
/** Slow retries under the worker's restricted role, an erasure and retention. */
import { randomBytes } from 'node:crypto'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { runtimeRights } from '../../../src/base/postgres/schema/role-rights.ts'
import { runUpkeep } from '../../../src/engine/maintenance/upkeep.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { answerEvent } from '../../../src/monitoring/manual-deliveries/handler-answers.ts'
import { unservedSales } from '../../../src/monitoring/manual-deliveries/unserved.ts'
import { day, hour, minute, useShop } from './shop.ts'

const open = useShop()
const by = { reason: 'done', actor: 'ada' }

/** Roles belong to the whole server, so each test makes its own with the worker's rights. */
async function openAsWorker(kind) {
  const shop = await open(kind)
  const role = `worker_${randomBytes(5).toString('hex')}`
  const grants = runtimeRights.worker.map(
    ([rights, type, name]) => `grant ${rights} on ${type} ${name} to ${role}`,
  )
  await shop.pool.query(`create role ${role}; grant usage on schema hookledger, shop to ${role};
    grant all on shop.served, shop.served_number_seq, public.ahead_ms to ${role}; ${grants.join('; ')}`)
  const database = new pg.Pool({ connectionString: shop.url, options: `-c role=${role}` })
  onTestFinished(async () => {
    await database.end()
    await shop.pool.query(`drop owned by ${role}; drop role ${role}`)
  })
  shop.options = { database }
  const worker = shop.instance()
  const cron = shop.cron.bind(shop)
  return Object.assign(shop, { worker, cron: () => cron(worker) })
}

it.each(['handler', 'fulfill', 'inTransaction', 'outbox'])(
  'withholds and heals %s as the worker',
  async (kind) => {
    const shop = await openAsWorker(kind)
    const { paymentIntent } = await shop.failSale()
    const { id } = shop.stripe.openDispute({ paymentIntent })
    await shop.deliver()
    await shop.repair()
    await shop.wait(hour, 30 * minute)
    expect(await shop.served()).not.toContain('paid')
    shop.stripe.closeDispute(id, 'won')
    await shop.deliver()
    await shop.wait(4 * hour, 2 * hour)
    expect([(await shop.served()).includes('paid'), await shop.problems()]).toEqual([true, []])
  },
)

it('skips a hook as the worker', async () => {
  const shop = await openAsWorker('inTransaction')
  const { paymentIntent } = shop.buy()
  await shop.deliver()
  await shop.break()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  const [key] = await shop.column('select event_key from event_failures')
  await answerEvent(partsOf(shop.worker), key, by)
  expect([await shop.served(), await shop.credits()]).toEqual([['paid'], 0])
})

it('keeps a failure through retention, and drops it once it has healed', async () => {
  const shop = await open('inTransaction')
  await shop.failSale()
  const db = partsOf(shop.app).database()
  await shop.pass(2 * day)
  await runUpkeep(db, partsOf(shop.app).config.limits)
  expect(await unservedSales(db, { subjects: ['ada'] })).toMatchObject([{ cause: 'failing' }])
  await shop.repair()
  await shop.wait(2 * hour, hour)
  await runUpkeep(db, partsOf(shop.app).config.limits)
  expect([await shop.served(), await shop.column('table event_failures')]).toEqual([['paid'], []])
})

it('finishes the erasure of a buyer whose only sale fails once that has healed', async () => {
  const shop = await open('inTransaction')
  await shop.failSale()
  expect(await shop.app.erase({ subject: 'ada', ...by })).toEqual({ status: 'pending' })
  await shop.repair()
  await shop.wait(2 * hour, hour)
  const names = await shop.column(
    'select subject from event_failures union select subject from orders',
  )
  expect([await shop.served(), names]).toEqual([['paid'], [expect.stringMatching(/^erased:/)]])
})
