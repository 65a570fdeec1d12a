// @module-tag slow
// @module-tag isolated
import { expect, it, vi } from 'vitest'
import { drain } from '../../../src/engine/worker/run-once.ts'
import { createWorker } from '../../../src/engine/worker/worker.ts'
import { dueConditions } from '../../../src/base/postgres/conditions.ts'
import { HandOver } from '../../../src/base/postgres/connection/hand-over.ts'
import { Poller } from '../../../src/base/postgres/poller.ts'
import { startupWait } from '../../../src/recovery/reconciliation/schedule/startup-wait.ts'
import { useStore } from '../../billing/store.ts'

const open = useStore()

it('runs each job under a worker and under runOnce', async () => {
  const { parts } = await open({
    billing: { products: { calls: { ids: { stripe: 'calls' }, meter: 'calls' } } },
    notifications: { call: () => {} },
    limits: { creditRetentionDays: 90, partitionsAheadDays: 3 },
    shadow: ['billing-stripe-sale', 'billing-stripe-subscription'],
    appEntitlements: async () => [],
  })
  const once = await parts.runOnceParts()
  const { db, signals } = once
  await dueConditions(
    db,
    once.jobs.map(({ condition }) => condition),
  )
  const ran = new Set<string>()
  const jobs = once.jobs.map((job) => ({
    ...job,
    condition: 'true',
    turn: (until: number) => job.turn(until).then((hasWorked) => (ran.add(job.name), hasWorked)),
  }))
  const all = new Set([
    'sweep',
    'versions',
    'source accounts',
    'handler history',
    'removed handlers',
    'entitlements',
    'lost payments',
    'usage',
    'meters',
    'new problems',
    'notifications',
    'customer index',
    'upkeep',
    'healed events',
    'returned payments',
    'slow retries',
    'slow calls',
    'stuck events',
    'shadow',
    'roll-up',
  ])
  await drain({ ...once, jobs }, performance.now() + 30_000)
  expect(ran).toEqual(all)
  ran.clear()
  const worker = createWorker(
    {
      ...(await parts.contexts()),
      jobs,
      poller: new Poller(db, signals, 100),
      handOver: new HandOver(),
    },
    {},
  )
  await worker.start()
  await expect
    .poll(() => ran)
    .toEqual(all)
    .finally(() => worker.stop())
})

it('decides a payment once if its invoice is queued behind it, and defers one without', async () => {
  const store = await open({ limits: { workBatch: 1, partitionsAheadDays: 3 } })
  const subscriptions = [store.subscribe('solo'), store.subscribe('solo')]
  await store.deliver()
  const decisions = []
  for (const [index, types] of [/^invoice(?:_payment)?\.paid/, /^invoice_payment/].entries()) {
    store.stripe.renewSubscription(subscriptions[index]!.id)
    const events = store.take(types)
    expect(events[0]?.type).toBe('invoice_payment.paid')
    await store.receive(events)
    await store.hookledger.runOnce({ budgetMs: 30_000, checks: false })
    decisions.push(
      await store.column(`select final from decisions where event_id = '${events[0]!.id}'`),
    )
  }
  expect(decisions).toEqual([[true], [false]])
})

it('delays the first reconciliation only during a burst', async () => {
  const { bench } = await open()
  expect(await startupWait(bench.db, 900_000)()).toBe(0)
  await bench.rows(`with events as (insert into inbox_events (source_id, event_id, event_type, body_sha256, body_bytes, received_at)
      select 1, n, 'a', '', 0, now() - interval '1 hour' from generate_series(1, 200) n returning event_key)
    insert into inbox_ready (event_key, received_on) select event_key, current_date from events`)
  const wait = startupWait(bench.db, 900_000)
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 5000)
  const during = await wait()
  await bench.rows('delete from inbox_ready')
  const after = await wait()
  clock.mockRestore()
  expect([during, after]).toEqual([2000, 0])
})

it('reports catalogues that keep taking turns, but not a deploy with its rollback', async () => {
  const store = await open()
  for (const tokens of [1, 9, 1, 9, 1]) {
    await store.deploy({
      billing: { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens } } } },
    })
    store.buy('pack')
    await store.deliver(store.take(/^checkout/))
  }
  for (const [minutesAgo, findings] of [
    [[5, 4, 3, 2, 1], []],
    [[90, 60, 59, 30, 1], []],
    [[120, 90, 60, 30, 1], ['catalogues_compete']],
    [[1620, 1590, 1560, 1530, 1], []],
  ]) {
    await store.bench.pool.query(`set local session_replication_role = replica;
      update ledger_decisions d set decided_at = now() - (array[${minutesAgo!.join()}])[n] * interval '1 minute'
      from (select decision_id, row_number() over (order by decision_id) as n from ledger_decisions where workflow = 'billing-stripe-sale') r
      where r.decision_id = d.decision_id and n <= 5`)
    await (await store.parts.reconciler({ decides: true })).run({ actor: 'test', how: 'manual' })
    expect((await store.findings()).filter((kind) => kind === 'catalogues_compete')).toEqual(
      findings,
    )
  }
})
