// @module-tag slow
import { createRequire } from 'node:module'
import { drizzle } from 'drizzle-orm/node-postgres'
import { drizzle as overHttp } from 'drizzle-orm/pg-proxy'
import { drizzle as onPostgresJs } from 'drizzle-orm/postgres-js'
import { handle, joinable, stripe } from 'hookledger/inline'
import { stripeDelivery } from 'hookledger/testing'
import postgres from 'postgres'
import { describe, expect, it, onTestFinished } from 'vitest'
import { provokes } from '../../support/provokes.ts'
import { describeClient } from './client-cases.ts'
import { localClients } from './own-clients.ts'
import { deliver, useScene } from './scene.ts'
import { credit, signed, signingSecrets } from './sender.ts'

provokes("used the application's pool")

const scene = useScene()
describe.each(localClients)(
  '%s',
  (name) => void describeClient(scene, name, createRequire(import.meta.url)),
)

function open(options = {}) {
  const sql = postgres(scene.database.url, options)
  onTestFinished(() => sql.end())
  return sql
}

it('binds and reads on db as pg does, whatever the client renames', async () => {
  const text = `select $1::jsonb as a_doc, $2::jsonb as "bDoc", $3::bool, $4::timestamp, $5::bytea, $6::text[], $7::int8, $8::int`
  const values = [
    { a_b: 1 },
    '[1]',
    'true',
    new Date(),
    Buffer.from([0, 255]),
    ['a"\\', null],
    5n,
    undefined,
  ]
  const client = joinable(open({ transform: postgres.camel }))
  let rows
  await scene
    .inline(async ({ db }) => void ({ rows } = await db.query(text, values)), { client })
    .apply(signed())
  expect(rows).toEqual((await scene.pool.query(text, values)).rows)
})

it('ends settings where postgres.js itself does', async () => {
  async function program(sql) {
    const look = async (on) =>
      (await on`select concat(current_setting('app.a', true), current_setting('app.b', true))`)[0]
        .concat
    const inside = await sql.begin(async (tx) => {
      await tx.savepoint((inner) => inner`${sql`set local ${sql('app.a')}`} = 1`)
      await tx`set app.b = 2`
      await tx`do $$ begin perform ';commit'; end $$;`
      return look(tx)
    })
    return [inside, await look(sql)]
  }
  const [client, seen] = [joinable(open()), [await program(open({ max: 1 }))]]
  const run = async ({ db }) => {
    for (const text of ['begin', 'set local app.a = 3', 'commit']) await db.query(text)
    seen.push(await program(client))
  }
  await scene.inline(run, { client }).apply(signed())
  expect(seen).toEqual([
    ['12', '2'],
    ['12', '2'],
  ])
})

it('flushes the commit, and keeps the lock timeout of the client', async () => {
  const sql = joinable(open({ connection: { synchronous_commit: 'off', lock_timeout: 7 } }))
  const setting = (name) => sql`current_setting(${name})`
  const builtBefore =
    sql`select ${setting('synchronous_commit')}, ${setting('lock_timeout')}`.values()
  let row
  await scene.inline(async () => void ([row] = await builtBefore), { client: sql }).apply(signed())
  expect(row).toEqual(['on', '7ms'])
})

it.each([
  ['a joinable pool', () => drizzle(joinable(scene.pool))],
  ['a joinable postgres.js with one connection', () => onPostgresJs(joinable(open({ max: 1 })))],
])('takes Drizzle on %s', async (_, make) => {
  const client = make()
  const run = async ({ event }) => {
    await client.execute(`insert into credits values ('${event.id}')`)
    if (event.id === 'b') throw new Error('planned')
  }
  const app = scene.inline(run, { client, database: undefined })
  await Promise.all([...'aab'].map((id) => app.ingest(signed({ id }))))
  expect([await scene.credits(), scene.errors]).toEqual([['a'], ['planned']])
})

it('lets a handler update the same row as the hook of its event', async () => {
  const [client, type] = [joinable(open()), 'payment_intent.succeeded']
  await scene.pool.query(
    `insert into credits values (''); create table public.carts (id int primary key); insert into carts values (7)`,
  )
  const app = scene.engine(undefined, {
    client,
    sources: { stripe: stripe({ signingSecrets }) },
    handlers: [
      handle(
        'stripe',
        type,
        async () => void (await client`update credits set id = id || 'handler '`),
      ),
    ],
    orders: {
      app: 'shop',
      rows: `select id, 4900 as total, 'EUR' as currency, 'open' as state from public.carts`,
      fulfill: ({ db }) => db.query(`update credits set id = id || 'hook'`),
    },
  })
  const payment = { id: 'pi_1', object: 'payment_intent', status: 'succeeded', currency: 'eur' }
  const object = { ...payment, amount: 4900, amount_received: 4900, metadata: app.orders.tag(7) }
  const event = {
    id: 'evt_1',
    type,
    created: Math.ceil(Date.now() / 1000),
    livemode: false,
    data: { object },
  }
  await deliver(app, stripeDelivery(event, { secret: signingSecrets[0] }))
  expect(await scene.credits()).toEqual(['handler hook'])
})

it('leaves a reserved event to the worker', async () => {
  const client = joinable(open())
  const request = signed({ id: 'reserved' })
  await scene.inline(async () => {}, { client }).apply(request)
  await scene.pool.query(`update hookledger_events set event_type = 'hookledger.reserved'`)
  await deliver(scene.inline(credit, { client }), request)
  expect(await scene.credits()).toEqual([])
  await deliver(scene.engine(credit, { client }), request)
  expect(await scene.credits()).toEqual(['reserved'])
})

it('refuses at the start a client that cannot join', async () => {
  const unsupported = expect.objectContaining({ code: 'HKL_CLIENT_UNSUPPORTED' })
  const http = overHttp(async () => ({ rows: [] }))
  expect(() => joinable(http)).toThrow(unsupported)
  const start = async (options) => scene.engine(credit, options).start()
  for (const client of [http, open(), null, 'postgres://']) {
    expect(() => scene.inline(credit, { client })).toThrow(unsupported)
    await expect(start({ client })).rejects.toEqual(unsupported)
  }
  await expect(start({ client: joinable(open()), inlineTable: undefined })).rejects.toThrow(
    'needs inlineTable',
  )
})
