// @module-tag infrastructure
/** A slow or failing function harms only its own event, on a direct connection and behind PgBouncer. */
import { setTimeout as sleep } from 'node:timers/promises'
import { handle, joinable, notOurs } from 'hookledger'
import { inlineTableSql } from 'hookledger/inline'
import postgres from 'postgres'
import { describe, expect, it, onTestFinished } from 'vitest'
import { fulfill } from '../../../src/engine/workflow/decision.ts'
import { setDeadlines } from '../../support/deadlines.ts'
import { createProbe, probe, probeWorkflow, workOff } from '../../support/probe.ts'
import { provokes } from '../../support/provokes.ts'
import { until } from '../../support/until.ts'
import { pooled } from './support/pooled-url.ts'

provokes("used the application's pool")

const inlineTable = 'public.hookledger_events'
const note = (db, n) => db.query('insert into public.seen values ($1)', [n])
const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500)
const lockRow = (id) => `select from public.users where id = ${id} for update`

describe.each(['directly', 'behind PgBouncer'])('%s', (place) => {
  async function open(poolerSettings = '') {
    const bench = await createProbe({ workflows: [], limits: { partitionsAheadDays: 3 } })
    onTestFinished(() => bench.close())
    await bench.rows(`set local search_path = public; ${inlineTableSql};
      create table seen (n int); create table users as select generate_series(1, 2) as id`)
    const pooler =
      place === 'directly' ? null : await pooled(bench.database.url, 20, poolerSettings)
    if (pooler) onTestFinished(pooler.kill)
    const url = pooler?.url ?? bench.database.url
    const pool = (config = {}) => bench.database.pool({ connectionString: url, ...config })
    const app = (run, { limits, ...options } = {}, over = pool()) => {
      const handlers = run ? [handle('probe', 'plain', run)] : []
      const fixed = { partitionsAheadDays: 3, pollMs: 20, firstRetryMs: 600_000, ...limits }
      const made = bench.another({ handlers, limits: fixed, inlineTable: false, ...options }, over)
      onTestFinished(() => made.stop())
      return made
    }
    const client = (options = {}) => {
      const sql = joinable(postgres(url, { onnotice() {}, ...options }))
      onTestFinished(() => sql.end({ timeout: 0 }))
      return sql
    }
    const store = (count) =>
      bench.deliver(...Array.from({ length: count }, (_, n) => probe('plain', { n })))
    const states = async () =>
      (
        await bench.rows(`select concat_ws(' ', count(*), state, attempts, last_error) as line
          from webhook_inbox group by state, attempts, last_error order by state, attempts`)
      ).map(({ line }) => line)
    const atCommit = (body) =>
      bench.rows(`create function public.audit() returns trigger language plpgsql as $$ begin ${body}; return null; end $$;
        create constraint trigger audit after insert on public.seen initially deferred for each row execute function public.audit()`)
    const drain = async (worker) => {
      await worker.start()
      const isPending = `select from inbox_ready union all select from inbox_suspects`
      await until(async () => (await bench.rows(isPending)).length === 0)
      await worker.stop()
    }
    return { ...bench, pool, app, client, store, states, atCommit, drain }
  }

  it('resets the connection after every event of a backlog', async () => {
    const scene = await open('server_reset_query_always = 1')
    const pool = scene.pool()
    const wrapped = (...args) => void args[1].query('discard temp').catch(() => {})
    if (place === 'directly') pool.on('release', wrapped)
    await scene.store(150)
    const run = async ({ db }) => {
      await db.query('create temp table if not exists lines (credits int)')
      await db.query('insert into lines values (100)')
      await db.query('insert into public.seen select sum(credits) from lines')
    }
    await scene.drain(scene.app(run, {}, pool))
    expect(await scene.rows('select sum(n)::int from public.seen')).toEqual([{ sum: 15_000 }])
  })

  describe('watchdogMs', () => {
    it('lets a handler wait for longer than the usual idle timeout', async () => {
      const scene = await open()
      await scene.store(1)
      onTestFinished(setDeadlines({ idleTransaction: 2000 }))
      let runs = 0
      await scene.drain(scene.app(({ db }) => note(db, ++runs).then(() => sleep(2500))))
      expect([runs, await scene.states()]).toEqual([1, ['1 processed 1']])
    })

    it('can be as large as a timer allows, in every event of a backlog', async () => {
      const scene = await open()
      await scene.store(50)
      const seen = new Set()
      const setting = `select setting from pg_settings where name = 'idle_in_transaction_session_timeout'`
      const run = async ({ db }) => void seen.add((await db.query(setting)).rows[0].setting)
      await scene.drain(scene.app(run, { limits: { watchdogMs: 2 ** 31 - 1 } }))
      expect([...seen, ...(await scene.states())]).toEqual([`${2 ** 31 - 1}`, '50 processed 1'])
    })

    it('applies to each of several functions of one event', async () => {
      const scene = await open()
      await scene.deliver(probe('pay', { order: '1' }))
      onTestFinished(setDeadlines({ idleAfterFunction: 2000 }))
      const effects = Array.from({ length: 12 }, (_, n) => ({ type: 'note', reference: `${n}` }))
      let runs = 0
      const hooks = { decide: () => fulfill({ effects }), apply: () => (runs++, sleep(500)) }
      const limits = { watchdogMs: 3000 }
      await scene.drain(scene.app(null, { workflows: [probeWorkflow(hooks)], limits }))
      expect([runs, await scene.states()]).toEqual([12, ['1 processed 1']])
    })

    it('keeps the claims of events that wait for their turn on a client', async () => {
      const scene = await open()
      await scene.store(8)
      onTestFinished(setDeadlines({ idleAfterFunction: 2000 }))
      const pool = scene.pool()
      const lost = []
      pool.on('connect', (each) => each.on('error', ({ message }) => lost.push(message)))
      const options = {
        client: scene.client({ max: 2 }),
        inlineTable,
        limits: { watchdogMs: 3000 },
      }
      await scene.drain(scene.app(() => sleep(1000), options, pool))
      expect([lost, await scene.states()]).toEqual([[], ['8 processed 1']])
    })

    it.each([
      ['waits', () => sleep(2500)],
      ['blocks the process', block],
      ['queries after blocking the process', ({ db }) => (block(), note(db, 1))],
    ])('calls a function too slow that %s past the idle timeout', async (_, spend) => {
      const scene = await open()
      await scene.store(1)
      onTestFinished(setDeadlines({ idleAfterFunction: 1500 }))
      const limits = { watchdogMs: 500, maxAttempts: 1 }
      await workOff(scene.app(async (input) => void (await spend(input)), { limits }))
      expect(await scene.states()).toEqual([
        '1 dead 1 failed 1 times, last: its function did not return within 500 ms',
      ])
    })
  })

  describe('an error at COMMIT', () => {
    const raise = (code) => `raise exception 'planned' using errcode = '${code}'`

    it.each([
      ['a missing right', raise('42501'), '42501'],
      ['a missing table', 'perform from public.missing', '42P01'],
      ['a missing function', 'perform public.missing()', '42883'],
      ['an unsupported feature', raise('0A000'), '0A000'],
      ['a plain exception', `raise exception 'planned'`, 'P0001'],
      ['a refusal to wait', raise('55P03'), '55P03'],
      ["an extension's internal error", raise('XX000'), 'XX000'],
      ['a failed connection to another database', raise('08001'), '08001'],
      ['a quota of the app', raise('insufficient_resources'), '53000'],
      ['a code of the app that looks like one of the system', raise('ELIMT'), 'ELIMT'],
      ['too large a temporary file', raise('53400'), '53400'],
    ])('uses one attempt of its event for %s, and stops no other', async (_, body, code) => {
      const scene = await open()
      await scene.atCommit(`if new.n = 20 then ${body}; end if`)
      await scene.store(50)
      let runs = 0
      await workOff(scene.app(({ db, event }) => (runs++, note(db, event.n).then(() => {}))))
      expect([runs, ...(await scene.states())]).toEqual([
        50,
        expect.stringMatching(`^1 pending 1 SQLSTATE ${code}`),
        '49 processed 1',
      ])
    })

    it('makes a dead letter that names its order and payment', async () => {
      const scene = await open()
      await scene.atCommit(raise('42501'))
      await scene.deliver(probe('pay', { order: '1' }))
      const payment = { id: 'p', money: { amount: 1n, currency: 'USD' } }
      const decide = () => fulfill({ to: 'paid', payment, effects: [{ type: 'grant' }] })
      const workflows = [probeWorkflow({ decide, apply: ({ db }) => note(db, 1) })]
      await workOff(scene.app(null, { workflows, limits: { maxAttempts: 1 } }))
      expect(await scene.rows('select kind, evidence from ledger_decisions')).toMatchObject([
        { kind: 'dead', evidence: { order: '1', payment: 'p' } },
      ])
    })

    it.each([
      ['a full server', raise('53100')],
      ['corrupted data', raise('XX001')],
      ['a lost connection', 'perform pg_terminate_backend(pg_backend_pid()), pg_sleep(60)'],
      ['a serialization failure', raise('40001')],
    ])('uses no attempt for %s', async (_, body) => {
      const scene = await open()
      await scene.rows('create sequence public.commits')
      await scene.atCommit(`if nextval('public.commits') <= 2 then ${body}; end if`)
      await scene.store(1)
      await scene.drain(scene.app(async ({ db }) => void (await note(db, 1))))
      expect(await scene.states()).toEqual(['1 processed 1'])
    })

    it("uses no attempt if Hookledger's own write fails beside the commit", async () => {
      const scene = await open()
      await scene.store(1)
      const run = async () => void (await scene.rows('alter function finish_event rename to gone'))
      await expect(workOff(scene.app(run))).rejects.toMatchObject({ code: '42883' })
      expect(await scene.states()).toEqual(['1 pending 0'])
    })
  })

  describe.each(['db', 'client'])('a wait on %s', (mode) => {
    /** `run` gets a function that sends SQL in the event's transaction. */
    function waiting(scene, run, limits = {}) {
      const sql = mode === 'client' ? scene.client() : undefined
      const handler = async ({ db, event }) =>
        void (await run((text) => (sql ? sql.unsafe(text) : db.query(text)), event.n))
      return scene.app(handler, {
        ...(sql && { client: sql, inlineTable }),
        limits: { maxAttempts: 1, lockTimeoutMs: 60_000, ...limits },
      })
    }

    it.each([
      ['as it is', (error) => error],
      ['wrapped', (cause) => new Error('the service failed', { cause })],
    ])('uses an attempt if a second connection waited, and its error is %s', async (_, wrap) => {
      const scene = await open()
      await scene.store(1)
      const service = scene.pool()
      const run = async (send) => {
        await send(lockRow(1))
        await service
          .query(`set local lock_timeout = 20; ${lockRow(1)}`)
          .catch((error) => Promise.reject(wrap(error)))
      }
      await workOff(waiting(scene, run))
      expect(await scene.states()).toEqual([expect.stringMatching(/^1 dead 1/)])
    })

    it('uses an attempt for another failure after a caught wait', async () => {
      const scene = await open()
      await scene.store(1)
      const other = await scene.database.pool().connect()
      onTestFinished(() => other.release(true))
      await other.query(`begin; ${lockRow(1)}`)
      const run = async (send) => {
        await send('set local lock_timeout = 20')
        await send(lockRow(1)).catch(() => {})
        throw new Error('planned')
      }
      await workOff(waiting(scene, run))
      expect(await scene.states()).toEqual(['1 dead 1 failed 1 times, last: planned'])
    })

    it.each(['a statement', 'the commit'])(
      'is free if it ends in a deadlock in %s',
      async (step) => {
        const scene = await open()
        await scene.atCommit('perform from public.users where id = new.n for update')
        await scene.store(2)
        let holders = 0
        const run = async (send, n) => {
          await send(lockRow(n + 1))
          holders++
          await until(() => holders >= 2)
          await send(
            step === 'the commit' ? `insert into public.seen values (${2 - n})` : lockRow(2 - n),
          )
        }
        await waiting(scene, run, { firstRetryMs: 20 }).start()
        await expect.poll(scene.states).toEqual(['2 processed 1'])
        expect(holders).toBeGreaterThan(2)
      },
    )

    it('is free if it ends in a timeout in the commit', async () => {
      const scene = await open()
      await scene.atCommit(`set local lock_timeout = 20; perform from public.users for update`)
      await scene.store(1)
      const other = await scene.database.pool().connect()
      onTestFinished(() => other.release(true))
      await other.query(`begin; ${lockRow(1)}`)
      let runs = 0
      const run = (send) => (runs++, send('insert into public.seen values (1)'))
      await waiting(scene, run, { firstRetryMs: 20 }).start()
      await until(() => runs > 8)
      await other.query('rollback')
      await expect.poll(scene.states).toEqual(['1 processed 1'])
    })
  })

  it("uses no attempt for a serialization failure at a client's commit", async () => {
    const scene = await open()
    const { pathname } = new URL(scene.database.url)
    await scene.rows(
      `alter database "${pathname.slice(1)}" set default_transaction_isolation = serializable`,
    )
    await scene.store(2)
    const client = scene.client()
    let [reads, writes] = [0, 0]
    const run = async () => {
      await client`table public.seen`
      reads++
      await until(() => reads >= 2)
      await client`insert into public.seen values (1)`
      writes++
      await until(() => writes >= 2)
    }
    const limits = { maxAttempts: 1, firstRetryMs: 20 }
    await scene.app(run, { client, inlineTable, limits }).start()
    await expect.poll(scene.states).toEqual(['2 processed 1'])
    expect([reads, (await scene.rows('table public.seen')).length]).toEqual([3, 2])
  })

  it("runs deferred triggers with the app's planner settings", async () => {
    const scene = await open()
    await scene.rows('create table public.settings (value text)')
    await scene.atCommit(`insert into public.settings select concat_ws(' ', current_setting('enable_seqscan'),
      current_setting('enable_hashjoin'), current_setting('plan_cache_mode'))`)
    await scene.deliver(probe('pay', { order: '1' }), probe('plain'), probe('keyed'))
    const run = async ({ db }) => void (await note(db, 1))
    const handlers = [
      handle('probe', 'plain', run),
      handle('probe', 'keyed', run, { oneAtATime: () => 'key' }),
    ]
    await workOff(scene.app(null, { handlers, workflows: [probeWorkflow({ apply: run })] }))
    expect(await scene.rows('table public.settings')).toEqual(
      Array(3).fill({ value: 'on on auto' }),
    )
  })

  it.each([
    ['ignored', notOurs('no'), false, 0],
    ['ignored', notOurs('no'), true, 2],
    ['processed', undefined, true, 1],
  ])(
    'calls an event %s on a client that may not delete ids (%o, commit lost: %s)',
    async (state, result, isLost, rows) => {
      const scene = await open()
      const role = `app_${crypto.randomUUID().slice(0, 8)}`
      await scene.rows(`create role ${role} login password 'secret';
        grant select, insert on ${inlineTable}, public.seen to ${role}`)
      onTestFinished(() => scene.rows(`drop owned by ${role}; drop role ${role}`))
      const own = Object.assign(new URL(scene.database.url), { username: role, password: 'secret' })
      const pooler = place === 'directly' ? null : await pooled(own.href, 2)
      const client = joinable(postgres(pooler?.url ?? own.href))
      onTestFinished(() => client.end({ timeout: 0 }).then(() => pooler?.kill()))
      await scene.store(1)
      const run = async () => {
        await client`insert into public.seen values (1)`
        if (isLost)
          await scene.rows(`select pg_terminate_backend(pid) from pg_locks
            where relation = 'inbox_ready'::regclass and mode = 'RowShareLock'
              and database = (select oid from pg_database where datname = current_database())`)
        return result
      }
      const app = scene.app(run, { client, inlineTable, limits: { maxAttempts: 1 } })
      await expect
        .poll(() => workOff(app).then(scene.states))
        .toEqual([expect.stringMatching(`^1 ${state}`)])
      expect(await scene.rows('table public.seen')).toHaveLength(1)
      expect(await scene.rows(`table ${inlineTable}`)).toHaveLength(rows)
    },
  )
})
