import { handle } from 'hookledger'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { partsOf } from '../../../../src/hookledger.ts'
import { createProbe, probe, workOff, type Probe } from '../../../support/probe.ts'
import { until } from '../../../support/until.ts'

let bench: Probe
let during: (id: string) => unknown

const states = () =>
  bench.rows('select event_id as id, state, attempts from webhook_inbox order by 1')

async function lockStock() {
  const request = await bench.pool.connect()
  onTestFinished(() => request.release(true))
  await request.query('begin; select from stock for update')
}

beforeAll(async () => {
  const sell = handle('probe', 'sell', async ({ db, event }) => {
    await db.query(event.sql ?? 'update public.stock set sold = sold + 1')
    await during(event.id)
  })
  bench = await createProbe({
    workflows: [],
    handlers: [sell],
    // A shorter timeout can also end the worker's own write of the failure, as while a vacuum locks that table.
    limits: { maxAttempts: 1, lockTimeoutMs: 500, firstRetryMs: 5000 },
  })
  await bench.rows('create table public.stock as select 0 as sold')
})
afterAll(() => bench.close())
beforeEach(async () => {
  during = () => {}
  await bench.reset()
})

it("uses no attempt while it waits for another handler's row, and shows why it waits", async () => {
  let finish
  during = (id) => id === 'a' && new Promise((resolve) => (finish = resolve))
  const errors: string[] = []
  partsOf(bench.hookledger).signals.on('inbox.events.retried', ({ error }) => errors.push(error))
  await bench.deliver(probe('sell', { id: 'a' }))
  const first = workOff(bench.another({}))
  await until(async () => finish, Boolean)
  await bench.deliver(probe('sell', { id: 'b' }))
  await bench.work()
  const [, waiting] = await states()
  finish()
  await first
  expect(waiting).toEqual({ id: 'b', state: 'pending', attempts: 0 })
  expect(errors[0]).toContain('SQLSTATE 55P03')
  await bench.rows('update inbox_delayed set due_at = now()')
  await bench.work()
  expect((await states())[1]).toEqual({ id: 'b', state: 'processed', attempts: 1 })
  expect(await bench.rows('table stock')).toEqual([{ sold: 2 }])
})

it('retries an old event less often, so that a row that stays locked cannot fill the worker', async () => {
  await lockStock()
  await bench.deliver(probe('sell'))
  await bench.rows(`begin; set local session_replication_role = replica;
    update inbox_events set received_at = received_at - interval '1 hour'; commit`)
  await bench.work()
  expect(await bench.rows('select state, last_error from webhook_inbox')).toEqual([
    { state: 'pending', last_error: expect.stringContaining('55P03') },
  ])
  expect(
    await bench.rows(
      `select attempts, due_at - now() between '6 s' and '30 s' as is_later from inbox_delayed`,
    ),
  ).toEqual([{ attempts: 0, is_later: true }])
})

it('counts the failure of a statement that refuses to wait', async () => {
  await lockStock()
  await bench.deliver(probe('sell', { id: 'a', sql: 'select from public.stock for update nowait' }))
  await bench.work()
  expect(await states()).toEqual([{ id: 'a', state: 'dead', attempts: 1 }])
})
