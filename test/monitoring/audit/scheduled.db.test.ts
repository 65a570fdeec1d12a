// @module-tag slow
import { expect, it, onTestFinished } from 'vitest'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { paid, refund, useOwnShop } from '../../orders/own-scene.ts'
import { rowsQuery } from '../../orders/own-shop.ts'
import { until } from '../../support/until.ts'

const openShop = useOwnShop()
const hour = 3_600_000

async function open({ installedHoursAgo = 26, ...setup } = {}) {
  const shop = await openShop(setup)
  await shop.rows(`update installation set created_at = now() - interval '${installedHoursAgo} hours';
    delete from invocations`)
  const round = async () => {
    const [text] = await shop.column(
      `select after_order from check_rotations where name = 'audit-round'`,
    )
    return text && JSON.parse(text)
  }
  return {
    ...shop,
    round,
    cron: (budgetMs = 120_000) => shop.hookledger.runOnce({ budgetMs }),
    /** Only the audit's own times move. */
    async pass(ms) {
      const earlier = JSON.stringify(await round()).replace(/\d{13}/g, (time) => time - ms)
      await shop.rows(
        `update check_rotations set after_order = '${earlier}' where name = 'audit-round'`,
      )
    },
    problems: () =>
      shop.column(
        `select evidence ->> 'check' from findings where kind = 'audit_failed' and state = 'open'`,
      ),
    status: async () => (await diagnoseCauses(shop.parts.database(), shop.parts.config)).report,
    setVersion: (version) =>
      shop.rows(`begin; set local session_replication_role = replica;
        update ledger_decisions set workflow_version = '${version}' where kind = 'fulfilled'; commit`),
    /** Only one check reads this table, and it waits until the lock is released. */
    async lockHolds() {
      const client = await shop.pool.connect()
      await client.query('begin; lock table credit_holds')
      let released
      const release = () => (released ??= client.query('rollback').then(() => client.release()))
      onTestFinished(release)
      return release
    },
    waiting: () =>
      shop.column(`select pid from pg_locks where not granted and relation = 'credit_holds'::regclass
        and database = (select oid from pg_database where datname = current_database())`),
  }
}

const clean = { left: [], nextMs: null, failing: {}, unchecked: {} }

it('follows the daily run of a cron host, once a day, and finds nothing in a healthy shop', async () => {
  const shop = await open({ installedHoursAgo: 19 })
  await shop.play(paid(), refund(900))
  await shop.cron()
  expect(await shop.round()).toBeUndefined()

  await shop.rows(`update installation set created_at = created_at - interval '5 hours';
    update reconciliation_runs set started_at = started_at - interval '23 hours'`)
  expect((await shop.cron()).reconciliation.runs).toMatchObject([{ how: 'scheduled' }])
  expect(await shop.round()).toBeUndefined()

  await shop.rows(`update reconciliation_runs set started_at = started_at - interval '2 hours'`)
  expect(await shop.cron()).toMatchObject({
    idle: true,
    reconciliation: { runs: [{ how: 'deep' }] },
  })
  const round = await shop.round()
  expect(round).toEqual({ ...round, ...clean })
  await shop.cron()
  expect(await shop.round()).toEqual(round)
  expect(await shop.status()).toMatchObject({ causes: [], never_run: [] })
})

it('runs without reconciliation too, but not for a success page', async () => {
  const shop = await open({ reconcile: false })
  await shop.send()
  expect(await shop.round()).toBeUndefined()
  await shop.cron()
  expect((await shop.round()).left).toEqual([])
})

it('reports a violation that has lasted for an hour, until it is corrected', async () => {
  const shop = await open()
  await shop.play(paid())
  await shop.setVersion('')
  await shop.cron()
  expect(await shop.problems()).toEqual([])
  await shop.pass(hour)
  await shop.cron()
  expect(await shop.problems()).toEqual(['decision_without_reason'])
  expect((await shop.status()).causes).toMatchObject([{ name: 'audit_failed' }])

  await shop.setVersion('1')
  await shop.pass(hour)
  await shop.cron()
  expect([await shop.problems(), (await shop.round()).nextMs]).toEqual([[], null])
})

it('raises no alarm for rows that differ only for a moment, or for broad grants', async () => {
  const shop = await open({
    before: 'insert into shop.carts (id) values (1), (2)',
    reconcile: false,
    orders: {
      rows: rowsQuery.replace('buyer as subject', 'buyer::boolean as access'),
      columns: { granted: 'access' },
    },
  })
  await shop.rows('grant all on repairs to public')
  onTestFinished(() => shop.rows('revoke all on repairs from public'))
  for (const id of [1, 2]) {
    await shop.play(`buyer = (id = ${id})::text`)
    await shop.cron()
    expect(Object.keys((await shop.round()).failing)).toEqual(['access_differs_unreported'])
    expect(await shop.problems()).toEqual([])
    await shop.pass(hour)
  }
  await shop.cron()
  expect(await shop.problems()).toEqual(['access_differs_unreported'])
})

it('ends a check with the budget, and goes on without one that never fits', async () => {
  const shop = await open({ reconcile: false })
  await shop.play(paid())
  await shop.setVersion('')
  const release = await shop.lockHolds()
  const round = await until(
    async () => {
      expect((await shop.cron(1000)).failures).toBeUndefined()
      return shop.round()
    },
    (each) => each?.left.length === 0,
  )
  expect(round.unchecked).toEqual({ credit_hold_differs: 'time' })
  expect(Object.keys(round.failing)).toEqual(['decision_without_reason'])
  await release()
  const { causes, never_run: unchecked } = await shop.status()
  expect([causes, unchecked.at(-1)]).toEqual([
    [],
    'the daily audit ran out of time for credit_hold_differs: run hookledger audit',
  ])

  await shop.pass(25 * hour)
  await shop.cron()
  expect((await shop.status()).never_run.join()).not.toContain('audit')
})

it('leaves a running check to its process, and skips one in which two processes died', async () => {
  const shop = await open({ reconcile: false })
  const release = await shop.lockHolds()
  const calls = []
  for (const count of [1, 2]) {
    calls.push(shop.cron())
    await until(shop.waiting, (pids) => pids.length === count)
    const round = await shop.round()
    expect([round.left[0], round.attempts]).toEqual(['credit_hold_differs', count])
    await shop.cron()
    expect(await shop.round()).toEqual(round)
    // To the others, a process that hangs is like one that has died.
    await shop.pass(hour)
  }
  await shop.cron()
  const round = await shop.round()
  expect(round).toMatchObject({ left: [], unchecked: { credit_hold_differs: 'time' } })
  await release()
  await Promise.all(calls)
  expect(await shop.round()).toEqual(round)
})

it('runs in two workers, whose other work does not wait for a slow check', async () => {
  const shop = await open()
  const release = await shop.lockHolds()
  const workers = [await shop.parts.worker(), await shop.parts.worker()]
  onTestFinished(() => Promise.all(workers.map((each) => each.stop(60_000))))
  for (const worker of workers) await worker.start()
  await until(shop.waiting, (pids) => pids.length > 0)
  await shop.deliver(paid())
  await expect.poll(shop.summary).toBe('paid fulfilled')
  await expect.poll(() => shop.column('select caller from invocations')).toContain('worker')
  expect(await shop.waiting()).toHaveLength(1)
  await release()
  const round = await until(shop.round, ({ left }) => left.length === 0)
  expect(round).toEqual({ ...round, ...clean })
})
