/** An old database of release 0.6.0, moved without its sequences, is upgraded. */
import { expect, it, onTestFinished } from 'vitest'
import { page } from '../../docs/pages.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { config, payingShop } from './paying-shop.ts'
import { checkOutRelease, current, runCliIn } from './released.ts'
import { startRemoteApp } from './remote-app.ts'
import { shopTables } from './shop.ts'

it('finds and recovers swallowed events, drops leftovers and finishes an erasure', async () => {
  const { released } = await checkOutRelease('0.6.0')
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const { pay, envFor } = await payingShop()
  const env = envFor(database.url)
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const column = async (text) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const cli = (directory, ...args) => runCliIn(directory, [...args, ...config], env)
  const rewind = () => pool.query(`select setval('inbox_events_event_key_seq', 1, false)`)
  const shipped = async () => (await column('select id from public.parcels order by 1')).join()
  await pool.query(`${shopTables}; insert into public.carts (id) select generate_series(1, 5)`)
  await cli(released, 'migrate')
  let app = startRemoteApp(released, env)
  const work = (...events) => app.call('receive', events).then(() => app.call('runOnce'))
  const paid = (id) => pay(id).find(({ type }) => type === 'payment_intent.succeeded')
  const first = paid(1)
  await work(first, paid(2), { ...first, id: 'evt_ignored', type: 'coupon.created' })
  await pool.query(`begin; set local session_replication_role = replica; delete from payloads;
    update inbox_events set received_at = now() - interval '500 days';
    update ledger_decisions set decided_at = now() - interval '500 days';
    update outbox_operations set finished_at = now() - interval '500 days', created_at = now() - interval '501 days';
    update outbox_attempts set started_at = now() - interval '500 days';
    update outbox_answers set answer = 'Main Street 1'; update orders set subject = 'user:' || order_id; commit`)
  await cli(released, 'prune')
  await rewind()
  const expired = paid(4)
  await work(paid(3), expired)
  await pool.query(`delete from payloads where event_key = 2;
    insert into customer_links (source_id, customer_id, subject) select min(source_id), 'cus_ada', 'user:ada' from sources;
    select request_erasure('user:ada', 'asked', 'app')`)
  const leftovers = () =>
    column(
      `select kind from ledger_decisions where kind = 'ignored' union select 'response' from outbox_answers where answer is not null order by 1`,
    )
  expect([await shipped(), await leftovers()]).toEqual(['1,2', ['ignored', 'response']])

  await app.kill()
  await cli(current, 'migrate')
  app = startRemoteApp(current, env)
  await cli(current, 'prune')
  expect(await leftovers()).toEqual([])
  const reused = async () =>
    JSON.parse(await cli(current, 'audit', '--json').catch(({ stdout }) => stdout)).checks.find(
      ({ check }) => check === 'event_key_reused',
    ).violations
  expect(await reused()).toBe(2)
  const [, recover] = /```sql\n(with reused[^`]*)```/.exec(
    page('docs/operations/upgrades/earlier.md').text,
  )
  expect(await column(recover)).toEqual([expired.id])
  await rewind()
  await work(expired, paid(5))
  expect([await shipped(), await reused()]).toEqual(['1,2,3,4,5', 0])

  await app.kill()
  app = startRemoteApp(current, env)
  await app.call('start')
  await expect
    .poll(() => column('select count(*)::int from erasures'), { timeout: 90_000 })
    .toEqual([1])
  const erase = ['erase', 'user:1', '--apply', '--confirm', 'user:1', '--reason', 'asked', '--json']
  expect(JSON.parse(await cli(current, ...erase))).toMatchObject({ applied: true, remaining: [] })
}, 300_000)
