/** This database has none of the engine's tables. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import express from 'express'
import fastify from 'fastify'
import { createExpressHandler } from 'hookledger/express'
import { createFastifyPlugin } from 'hookledger/fastify'
import { handle } from 'hookledger/inline'
import { createNodeHandler } from 'hookledger/node'
import { gocardless } from 'hookledger/providers'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createTableSql } from '../../../src/engine/inbox/inline-table.ts'
import { AppCode } from '../../../src/base/postgres/app-code.ts'
import { writeExamples } from '../../docs/example-project.ts'
import { blocks, page } from '../../docs/pages.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { useScene } from './scene.ts'
import { credit, post, signed, signingSecrets, sourceWith } from './sender.ts'

const scene = useScene(createTestDatabase)
const statusOf = async (app, request = signed()) => (await app.ingest(request)).status
const never = () => new Promise(() => {})

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${server.address().port}`
}

it.each([
  ['Node', (app) => createServer(createNodeHandler({ ...app, source: 'pay' }))],
  [
    'Express',
    (app) => createServer(express().post('/webhooks/:source', createExpressHandler(app))),
  ],
  ['Fastify', async (app) => (await fastify().register(createFastifyPlugin(app)).ready()).server],
])('serves the %s mount', async (_, mount) => {
  const warn = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => warn.mockRestore())
  const url = `http://${await listen(await mount(scene.inline()))}/webhooks/pay`
  const request = signed({ id: 'a' })
  expect([await post(url, request), await post(url, request), await scene.credits()]).toEqual([
    200,
    200,
    ['a'],
  ])
  expect(warn).not.toHaveBeenCalled()
})

it('commits the other events of a delivery when one fails', async () => {
  const pay = gocardless({ signingSecrets })
  let calls = 0
  const run = (input) => (++calls === 1 ? Promise.reject(new Error('planned')) : credit(input))
  const app = scene.inline(run, {
    sources: { pay },
    handlers: [handle('pay', ['p.a', 'p.b'], run)],
  })
  const request = signed(
    { events: [...'abc'].map((id) => ({ id, resource_type: 'p', action: id })) },
    pay,
  )
  expect(await statusOf(app, request)).toBe(503)
  expect(await app.apply(request)).toEqual(['processed', 'duplicate', 'ignored'])
  expect(await scene.credits()).toEqual(['a', 'b'])
})

const twoSources = {
  pay: sourceWith(),
  other: sourceWith({ signingSecrets: ['another_secret_0123'] }),
}

it.each([
  ['a wrong signature', 400, { ...signed(), headers: signed().headers }],
  ['an oversized body', 413, signed(), { limits: { bodyBytes: 10 } }],
  ['an unknown source', 404, { ...signed(), source: 'constructor' }],
  ['a type without a handler', 200, signed({ type: 'other', mode: 'live' })],
  ['a test event in live mode', 200, signed({ mode: 'test' }), { environment: 'live' }],
  ['a live event in test mode', 503, signed({ mode: 'live' })],
  ["another source's account", 503, signed({ account: 'other' }), { sources: twoSources }],
  [
    'an event that counts as that of a source without a handler',
    503,
    signed(),
    { sources: { other: sourceWith({ account: 'a' }), pay: sourceWith({ account: 'a' }) } },
  ],
  ['an event without a type', 503, signed({ type: null })],
  ['an unreadable event', 503, signed({ a: 1 }), { limits: { jsonKeys: 1 } }],
  ['an unknown environment', 503, signed(), { environment: undefined }],
  [
    'a missing secret',
    503,
    signed(),
    { sources: { pay: sourceWith({ signingSecrets: [undefined] }) } },
  ],
])('answers %s with %i, and does not connect', async (_, status, request, options = {}) => {
  const database = scene.database.pool()
  expect(await statusOf(scene.inline(credit, { database, ...options }), request)).toBe(status)
  expect([database.totalCount, scene.errors.length]).toEqual([0, status === 503 ? 1 : 0])
})

describe('a failure', () => {
  const limits = { requestTimeoutMs: 200 }

  it("has the handler's error in the log and in apply, but not in the response", async () => {
    const error = new Error('private')
    const app = scene.inline(() => Promise.reject(error))
    const response = await app.receive(
      new Request('http://localhost', { method: 'POST', ...signed() }),
      { source: 'pay' },
    )
    expect([response.status, scene.errors]).toEqual([503, ['private']])
    expect(await response.text()).not.toContain('private')
    await expect(app.apply({ ...signed(), headers: {} })).rejects.toBe(error)
  })

  it('logs the statement of a missing table', async () => {
    const app = scene.inline(credit, { table: 'public.seen' })
    expect(await statusOf(app)).toBe(503)
    await scene.pool.query(scene.errors[0].replace(/.*\n/, ''))
    expect(await statusOf(app)).toBe(200)
  })

  it.each([
    ['hangs', never],
    ['hangs in SQL', ({ db }) => db.query('select pg_sleep(1000)')],
    ['loses its connection', ({ db }) => db.query('select pg_terminate_backend(pg_backend_pid())')],
  ])('of a handler that %s frees its connection and its id', async (_, run) => {
    const [database, request] = [scene.database.pool({ max: 1 }), signed()]
    await scene.inline(credit, { database }).apply(signed())
    const app = scene.inline(run, {
      database,
      limits: { ...limits, watchdogMs: 400, statementTimeoutMs: 600 },
    })
    expect(await statusOf(app, request)).toBe(503)
    expect(await scene.inline(credit, { database }).apply(request)).toEqual(['processed'])
  })

  it('after the commit, or before a late one, makes the retry a duplicate', async () => {
    const [late, unheard] = [signed({ id: 'late' }), signed({ id: 'unheard' })]
    let [release, socket] = []
    const gate = new Promise((resolve) => (release = resolve))
    const slow = scene.inline((input) => gate.then(() => credit(input)), {
      limits: { requestTimeoutMs: 1000 },
    })
    expect(await statusOf(slow, late)).toBe(503)
    const retry = statusOf(scene.inline(), late)
    release()

    const database = scene.database.pool({ max: 1 })
    database.on('connect', ({ connection }) => (socket = connection.stream))
    const deaf = async (input) => {
      await credit(input)
      socket.removeAllListeners('data').on('data', () => socket.destroy())
    }
    expect(await statusOf(scene.inline(deaf, { database }), unheard)).toBe(503)
    expect(scene.errors.at(-1)).toContain('COMMIT is not known')
    expect(await scene.inline(credit, { database }).apply(unheard)).toEqual(['duplicate'])
    expect([await retry, await scene.credits()]).toEqual([200, ['late', 'unheard']])
  })

  it('commits nothing of a transaction that the app left open on its pool', async () => {
    const database = scene.database.pool({ max: 1 })
    const [app, request] = [scene.inline(credit, { database }), signed({ id: 'b' })]
    await app.apply(signed({ id: 'a' }))
    const client = await database.connect()
    void client
      .query(`begin; insert into credits values ('left'); select pg_sleep(0.1)`)
      .catch(() => {})
    client.release()
    await app.ingest(request)
    expect([await statusOf(app, request), await scene.credits()]).toEqual([200, ['a', 'b']])
  })

  it('of an exhausted pool starts no handler later', async () => {
    const database = scene.database.pool({ max: 1 })
    const held = await database.connect()
    const app = scene.inline(credit, { database, limits })
    expect(await statusOf(app)).toBe(503)
    held.release()
    await app.stop()
    expect([await scene.ids(), database.idleCount]).toEqual([[], 1])
  })

  it('of a silent database gets 503', async () => {
    const sockets = []
    const server = createServer()
      .removeAllListeners('connection')
      .on('connection', (each) => sockets.push(each))
    const app = scene.inline(credit, {
      database: `postgres://app@${await listen(server)}/app`,
      limits,
    })
    expect(await statusOf(app)).toBe(503)
    for (const each of sockets) each.destroy()
  })
})

it('refuses what needs the engine, and bad options', async () => {
  const create = (options) => () => scene.inline(credit, options)
  expect(create({ orders: {} })).toThrow('"orders" needs the engine')
  expect(create({ table: 'a"b' })).toThrow('must have a name')
  await expect(scene.inline(({ outbox }) => outbox.add({})).apply(signed())).rejects.toThrow(
    'outbox.add needs the engine',
  )
})

it('finishes a running request before it ends its own pool', async () => {
  const app = scene.inline(credit, { database: scene.database.url })
  const status = statusOf(app, signed({ id: 'a' }))
  await app.stop()
  expect([await scene.credits(), await status]).toEqual([['a'], 200])
})

it('works on a pool whose instrumentation replaces query', async () => {
  const database = scene.database.pool({ max: 1 })
  database.on('connect', (client) => (client.query = client.query.bind(client)))
  const id = `it's $1 \\`
  const deliver = () => scene.inline(credit, { database }).apply(signed({ id }))
  expect([await deliver(), await deliver()]).toEqual([['processed'], ['duplicate']])
  expect([await scene.credits(), await scene.ids()]).toEqual([[id], [id]])
})

it('prunes old ids across batches', async () => {
  await scene.pool.query(`insert into hookledger_events
    select 'hmac', 'pay', 'test', n, 'paid', now() - n % 3 * interval '250 days' from generate_series(1, 6000) n`)
  const app = scene.inline()
  await expect(app.prune({ days: 29 })).rejects.toThrow('from 30')
  expect([await app.prune(), await app.prune({ days: 30 }), (await scene.ids()).length]).toEqual([
    2000, 2000, 2000,
  ])
})

it("needs two round trips beside the handler's, also after a quiet minute", async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  let trips = 0
  const database = scene.database.pool({ max: 1 })
  database.on('connect', ({ connection }) => connection.on('readyForQuery', () => trips++))
  const app = scene.inline(credit, { database })
  const tripsOf = async (request) => {
    trips = 0
    await app.apply(request)
    return trips
  }
  await tripsOf(signed())
  const request = signed()
  expect([await tripsOf(request), await tripsOf(request)]).toEqual([2 + 1, 2])
  clock.mockReturnValue(60_000)
  expect(await tripsOf(signed())).toBe(2 + 1)
})

it('reads the catalog once for concurrent requests, and sees a new trigger in it', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0)
  const load = vi.spyOn(AppCode.prototype, 'load')
  onTestFinished(async () => {
    for (const spy of [clock, load]) spy.mockRestore()
    await scene.pool.query('drop function leak cascade')
  })
  const database = scene.database.pool()
  const app = scene.inline(credit, { database })
  await app.apply(signed())
  load.mockClear()
  for (const now of [900, 1100]) {
    clock.mockReturnValue(now)
    await Promise.all(Array.from({ length: 8 }, () => app.apply(signed())))
  }
  expect(load).toHaveBeenCalledOnce()

  await scene.pool.query(`create function leak() returns trigger language plpgsql as $$
      begin perform set_config('app.tenant', 'a', false); return new; end $$;
    create trigger leak before insert on credits for each row execute function leak()`)
  clock.mockReturnValue(2200)
  for (const request of [signed(), signed()]) await app.apply(request)
  const { rows } = await database.query(`select current_setting('app.tenant') as tenant`)
  expect(rows).toEqual([{ tenant: '' }])
})

it('runs the test and the SQL of docs/guides/inline.md', async () => {
  const guide = page('docs/guides/inline.md')
  const project = writeExamples(guide)
  onTestFinished(() => {
    project.remove()
    vi.unstubAllEnvs()
  })
  vi.stubEnv('DATABASE_URL', scene.database.url).stubEnv('HMAC_WEBHOOK_SECRET', 'x')
  const [table, , copy] = blocks(guide).filter(({ language }) => language === 'sql')
  expect(table.text.trim()).toBe(createTableSql('hookledger_events'))
  await scene.pool.query(`create table accounts (id text, credits integer);
    create table processed_events as select 'old' as event_id; ${copy.text}`)
  const { hookledger } = await project.load('credits/hookledger.config.ts')
  const old = { ...signed({ id: 'old', type: 'invoice.paid' }), source: 'payments' }
  expect(await hookledger.apply(old)).toEqual(['duplicate'])
  await project.load('credits/credit.test.ts')
})
