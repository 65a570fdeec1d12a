// @module-tag slow
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { custom, type Hookledger, type HookledgerOptions } from 'hookledger'
import { runDueJobs } from '../../../src/engine/worker/upkeep/due-jobs.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { runningOf } from '../../../src/library/start/registration.ts'
import { describeRollback } from '../../../src/engine/maintenance/rollbacks.ts'
import { retireVersion } from '../../../src/cli/commands/database/retire-version.ts'
import { createProbe, probe, probeWorkflow, type Probe } from '../../support/probe.ts'

const older = { workflows: [probeWorkflow({}, { types: ['pay'] })] }
const newer = { workflows: [probeWorkflow({}, { types: ['pay', 'note'] })] }
let bench: Probe
beforeAll(async () => {
  bench = await createProbe({ ...older, limits: { partitionsAheadDays: 3 } })
})
afterAll(() => bench.close())
beforeEach(async () => {
  await bench.reset()
  await bench.rows('delete from workflow_versions')
  await cold()
})

const tick = (hookledger: Hookledger) => hookledger.runOnce({ budgetMs: 30_000, checks: false })
const cold = (options: Partial<HookledgerOptions> = {}) => tick(bench.another(options))
const column = async (sql: string) => (await bench.rows(sql)).map((row) => Object.values(row)[0])

describe('a new instance of a known configuration', () => {
  it('starts while the versions are locked', async () => {
    await bench.db.transaction(async (tx) => {
      await tx.query({ text: 'select from workflow_versions for update' })
      expect(await cold()).toMatchObject({ idle: true })
    })
  })

  it.each([
    [
      'HKL_SCHEMA_NEWER',
      `insert into migrations values (9999, 'next', 9999)`,
      'delete from migrations where migration_id = 9999',
    ],
    [
      'HKL_SCHEMA_OLDER',
      'update migrations set migration_id = -migration_id where migration_id > 50',
      'update migrations set migration_id = abs(migration_id)',
    ],
    [
      'HKL_CONFIG_ENVIRONMENT',
      `update installation set environment = 'live'`,
      `update installation set environment = 'test'`,
    ],
    [
      'HKL_SCHEMA_BROKEN',
      // The stamp stays valid, so that only its age causes the check.
      `alter table repairs disable trigger repairs_append_only;
      update workflow_versions set last_registered_at = last_registered_at - interval '1 hour', stamp =
        replace(stamp, extract(epoch from last_registered_at)::text, (extract(epoch from last_registered_at) - 3600)::text)`,
      'alter table repairs enable trigger repairs_append_only',
    ],
  ])('still refuses with %s', async (code, change, undo) => {
    const force = async (sql: string) =>
      void (await bench.pool.query(`set local session_replication_role = replica; ${sql}`))
    await force(change)
    onTestFinished(() => force(undo))
    await expect(cold()).rejects.toMatchObject({ code })
  })

  it('still refuses unsafe durability', async () => {
    const pool = bench.database.pool({ options: '-c synchronous_commit=off' })
    await expect(tick(bench.another({}, pool))).rejects.toMatchObject({
      code: 'HKL_DATABASE_UNSAFE',
    })
  })

  it('registers changed rules, destinations and shadows, also after a rollback', async () => {
    for (const [seats, more] of [
      ['sum', older],
      ['max', older],
      ['sum', newer],
      ['max', older],
    ] as const) {
      await cold({ ...more, entitlements: { seats } })
      expect(await column('select combine from entitlement_rules')).toEqual([seats])
    }
    await cold()
    await cold({
      destinations: { mail: custom({ contract: { idempotency: 'key' }, call: async () => {} }) },
    })
    expect(await column('select destination from outbox_destinations')).toEqual(['mail'])
    await cold()
    await cold({ shadow: ['probe'] })
    expect(await column('select workflow from shadow_workflows')).toEqual(['probe'])
  })
})

describe('a rollback', () => {
  const states = () => column('select state from webhook_inbox order by event_type')
  const advice = () => describeRollback(runningOf(bench.db, partsOf(bench.hookledger).config))
  const pass = (minutes: number) =>
    bench.rows(
      `update workflow_versions set ${['first_registered_at', 'last_registered_at', 'seen_at'].map((name) => `${name} = ${name} - interval '${minutes} minutes'`).join()}`,
    )
  let next: Hookledger
  beforeEach(async () => {
    await tick((next = bench.another(newer)))
    expect(await advice()).toBeUndefined()
    await bench.deliver(probe('note', { order: 'x' }), probe('other'))
  })

  it.each(['warm', 'cold'])('ends by itself, and keeps events for a %s return', async (how) => {
    await pass(14)
    await cold()
    expect(await states()).toEqual(['pending', 'pending'])
    await pass(2)
    await cold()
    expect(await states()).toEqual(['ignored', 'ignored'])
    await (how === 'warm' ? tick(next) : cold(newer))
    expect(await states()).toEqual(['processed', 'ignored'])
    expect(
      await column('select version from workflow_versions where retired_at is not null'),
    ).toEqual([])
  })

  it('names the command that ends the wait', async () => {
    const text = await advice()
    expect(text).toMatch(/^2 events wait .*\(note, other\)/)
    await retireVersion(bench.db, /--retire (\w+)"$/.exec(text!)![1]!, 'ada')
    await cold()
    expect(await states()).toEqual(['ignored', 'ignored'])
  })

  it.each([
    ['still runs', () => tick(next)],
    [
      'has an unfinished import',
      () =>
        bench.rows(`insert into command_events (event_key, catalogue) values (-1, $1)`, [
          newer.workflows[0]!.version,
        ]),
    ],
  ])('keeps a newer version that %s', async (_, keep) => {
    await pass(10)
    await keep()
    await pass(10)
    await bench.deliver(probe('unknown'))
    await cold()
    expect((await states()).at(-1)).toBe('pending')
  })
})

describe('a broken condition', () => {
  it('blocks no other job, and its job reports the error', async () => {
    const ran: string[] = []
    const jobs = ['missing_column', 'false', 'true'].map((condition) => ({
      name: condition,
      condition,
      async turn() {
        ran.push(condition)
        await bench.rows(`select ${condition}`)
        return false
      },
    }))
    const { signals } = partsOf(bench.hookledger)
    await expect(runDueJobs({ db: bench.db, signals }, jobs, Infinity)).rejects.toThrow(
      'missing_column',
    )
    expect(ran.slice(0, 2)).toEqual(['true', 'missing_column'])
    expect(ran).not.toContain('false')
  })

  it('does not fail the commit that it travels with, or hide a commit that failed', async () => {
    await bench.rows('create table shop.once (id integer unique deferrable initially deferred)')
    const thenRead = { text: 'select missing_column', onRows: vi.fn() }
    const insert = () =>
      bench.db.transaction((tx) => tx.query({ text: 'insert into shop.once values (1)' }), {
        thenRead: () => thenRead,
      })
    await insert()
    await expect(insert()).rejects.toMatchObject({ code: '23505' })
    expect(await column('select id from shop.once')).toEqual([1])
    expect(thenRead.onRows).not.toHaveBeenCalled()
  })
})
