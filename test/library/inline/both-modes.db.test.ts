import { drizzle } from 'drizzle-orm/node-postgres'
import { handle, joinable, notOurs, PermanentError } from 'hookledger'
import { inlineTableSql } from 'hookledger/inline'
import { kysely } from 'hookledger/kysely'
import { describe, expect, it, onTestFinished } from 'vitest'
import { diagnoseInlineTable } from '../../../src/engine/maintenance/inline-check.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { runUpkeep } from '../../../src/engine/maintenance/upkeep.ts'
import { describeLibraries } from './libraries.ts'
import { deliver, useScene } from './scene.ts'
import { add, credit, signed } from './sender.ts'

const scene = useScene()
const ignore = async () => {}
const fail = () => Promise.reject(new Error('planned'))

const viaDrizzle = (client) => (id, end) =>
  drizzle({ client }).transaction((tx) =>
    tx.execute(`insert into credits values ('${id}')`).then(end),
  )
const libraries = {
  Drizzle: viaDrizzle,
  'Drizzle on the joinable pool': () => viaDrizzle(joinable(scene.pool)),
  'Drizzle on another joinable pool': () => viaDrizzle(joinable(scene.database.pool())),
  Kysely: (db) => (id, end) =>
    kysely(db)
      .transaction()
      .execute((tx) => tx.insertInto('credits').values({ id }).execute().then(end)),
}

describeLibraries(scene, libraries)

describe.each(['inline', 'engine'])('a handler in the mode %s', (mode) => {
  const result = async (run, options) => {
    await deliver(scene[mode](run, options), signed())
    return [await scene.credits(), (await scene.ids()).length]
  }

  it('runs once for racing duplicates, with a frozen event', async () => {
    const seen = []
    await deliver(
      scene[mode](async ({ event }) => void seen.push(event)),
      ...Array(20).fill(signed({ id: mode })),
    )
    const source = { name: 'pay', provider: 'hmac', account: 'pay', environment: 'test' }
    expect(seen).toEqual([
      {
        id: mode,
        type: 'paid',
        source,
        synthetic: false,
        occurredAt: null,
        receivedAt: expect.any(Date),
      },
    ])
    expect(Object.isFrozen(seen[0])).toBe(true)
    expect((await scene.column('table hookledger_events')).slice(0, 5)).toEqual([
      'hmac',
      'pay',
      'test',
      mode,
      'paid',
    ])
  })

  it.each([
    ['throws', fail],
    ['throws PermanentError', () => Promise.reject(new PermanentError('planned'))],
    ['catches an SQL error', (db) => db.query('select 1 / 0').catch(ignore)],
    ['does not await an SQL error', (db) => void db.query('select 1 / 0').catch(ignore)],
    ['leaves a transaction open', (db) => db.query('begin')],
  ])('leaves nothing if it %s', async (_, end) => {
    const calls = []
    const run = async ({ db, onCommit }) => {
      onCommit(() => calls.push('committed'))
      await add(db, 'a')
      calls.push('wrote')
      await end(db)
    }
    expect([await result(run), calls]).toEqual([[[], 0], ['wrote']])
  })

  it('keeps its writes but not the id after notOurs', async () => {
    expect(await result(({ db }) => add(db, 'a').then(() => notOurs('no')))).toEqual([['a'], 0])
  })

  it('runs after prepare, and before onCommit', async () => {
    const calls = []
    const run = ({ db, onCommit }) => {
      calls.push('run')
      onCommit(async () => calls.push(await scene.credits()))
      return add(db, 'a')
    }
    await result(run, { prepare: () => calls.push('prepare') })
    await expect.poll(() => calls).toEqual(['prepare', 'run', ['a']])
  })

  it.each([
    ['returns', ignore, 'ended'],
    ['hangs', () => new Promise(ignore), 'timed out'],
  ])('loses its db when it %s', async (_, end, message) => {
    let kept
    const run = async ({ db }) => {
      kept = db
      await end()
    }
    await result(run, end === ignore ? {} : { limits: { watchdogMs: 1000 } })
    await expect(add(kept, 'late')).rejects.toThrow(message)
  })
})

it('creates one table for a second app, also if its processes start together', async () => {
  await scene.pool.query('create schema second')
  onTestFinished(() => scene.pool.query('drop schema second cascade'))
  const start = `set local search_path = second, public; ${inlineTableSql}; select pg_sleep(0.1)`
  await Promise.all([1, 2, 3].map(() => scene.pool.query(start)))
  expect(await scene.column('select event_id from second.hookledger_events')).toEqual([])
})

describe('moving up', () => {
  it('skips in each mode what the other has run', async () => {
    const [inline, engine] = [scene.inline(), scene.engine()]
    const [first, second] = [signed({ id: 'first' }), signed({ id: 'second' })]
    await deliver(inline, first)
    await deliver(engine, first, second)
    expect(await inline.apply(second)).toEqual(['duplicate'])
    expect(await scene.credits()).toEqual(['first', 'second'])
  })

  it.each(['inline', 'engine'])(
    'waits for a key of oneAtATime that the mode %s holds',
    async (mode) => {
      let release
      const keyed = (run) => ({
        handlers: [handle('pay', 'paid', run, { oneAtATime: () => 'key' })],
      })
      const holding = deliver(
        scene[mode](
          ignore,
          keyed(() => new Promise((resolve) => (release = resolve))),
        ),
        signed(),
      )
      await expect.poll(() => release).toBeDefined()
      const waiting = scene.inline(ignore, keyed(credit)).apply(signed())
      const waits = `select wait_event from pg_stat_activity where datname = current_database()`
      await expect.poll(() => scene.column(waits)).toContain('advisory')
      release()
      await holding
      expect(await waiting).toEqual(['processed'])
    },
  )

  it("keeps its ids if the table's statement runs again in the new schema", async () => {
    const delivery = signed({ id: 'once' })
    await deliver(scene.inline(), delivery)
    expect(await scene.column('select current_schema')).toEqual(['hookledger'])
    await scene.pool.query(inlineTableSql)
    await deliver(scene.inline(), delivery)
    expect(await scene.credits()).toEqual(['once'])
  })

  it('reports a table that is not named or is missing, and prunes the named one', async () => {
    const parts = partsOf(scene.engine())
    const { inlineTable, limits } = parts.config
    const report = async (table) =>
      (await diagnoseInlineTable(parts.database(), table)).map(({ message }) => message).join()
    expect(await report()).toBe('')
    expect(await report('"other"')).toContain('is missing')
    await deliver(scene.inline(), signed({ id: 'old' }), signed({ id: 'new' }))
    expect(await report()).toContain("set inlineTable: 'public.hookledger_events'")
    expect(await report()).toContain("If they are another app's, set inlineTable: false")
    expect(await report(inlineTable)).toBe('')
    await scene.pool.query(
      `update hookledger_events set received_at = now() - interval '401 days' where event_id = 'old'`,
    )
    await runUpkeep(parts.database(), limits, inlineTable)
    expect(await scene.ids()).toEqual(['new'])
  })
})
