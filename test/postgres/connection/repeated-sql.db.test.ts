import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { createDatabase } from '../../../src/postgres/connection/pool.ts'
import { forgetPrepared } from '../../../src/postgres/connection/prepared.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'

let database
let pool
let other

beforeAll(async () => {
  database = await createHookledgerDatabase()
  other = database.pool({ max: 1 })
  await other.query(`create schema tenant; create table tenant.kept (value float8); create table visits (name text);
    create function enter(name text) returns text language sql return set_config('search_path', name, true)`)
})
afterAll(() => database.drop())
beforeEach(async () => {
  pool = database.pool({ max: 1 })
  await other.query(
    'drop table if exists kept; create table kept (value real); truncate tenant.kept',
  )
})

/** Runs `work` with a function that sends SQL as a handler's `db` does. */
const asApp = (work) =>
  createDatabase(pool, 'hookledger').transaction((tx) =>
    work((text, ...values) => tx.query({ text, values, extended: true }), tx),
  )

const precise = 0.123456789012
const insert = 'insert into kept values ($1) returning *'
const widen = 'alter table kept alter value type float8, add extra integer default 7'

async function thrice(send, text = insert, value = precise) {
  await send(text, value)
  await send(text, value)
  return send(text, value)
}

async function preparedRuns() {
  const { rows } =
    await pool.query(`select coalesce(sum(generic_plans + custom_plans), 0)::integer as runs
    from pg_prepared_statements where name like 'hookledger_app%'`)
  return rows[0].runs
}

it('prepares a statement from its second use in a transaction', async () => {
  await asApp((send) => send(insert, 1))
  await asApp((send) => send(insert, 1))
  expect(await preparedRuns()).toBe(0)
  expect(await asApp((send) => thrice(send, insert, 2))).toEqual([{ value: 2 }])
  expect(await preparedRuns()).toBe(2)
})

it('prepares nothing behind a pooler', async () => {
  forgetPrepared(pool)
  await asApp((send) => thrice(send))
  expect(await preparedRuns()).toBe(0)
})

it('gives each of many texts its own result, in every transaction', async () => {
  for (const first of [0, 100]) {
    const numbers = Array.from({ length: 40 }, (_, index) => first + index)
    const results = await asApp(async (send) => {
      const found = []
      for (const n of numbers) found.push(...(await thrice(send, `select ${n} + $1 as sum`, 1)))
      return found
    })
    expect(results).toEqual(numbers.map((n) => ({ sum: n + 1 })))
  }
})

const changes = {
  'the app itself': (send) => send(widen),
  "another session, after the app's rollback": (send) =>
    send('rollback to savepoint step').then(() => other.query(widen)),
  "another session, after the engine's rollback": (_, tx) =>
    tx.query({ text: 'rollback to savepoint step' }).then(() => other.query(widen)),
}

it.each(Object.keys(changes))('follows a column that %s has changed', async (by) => {
  const rows = await asApp(async (send, tx) => {
    await tx.query({ text: 'savepoint step' })
    await thrice(send)
    await changes[by](send, tx)
    return thrice(send)
  })
  expect(rows).toEqual([{ value: precise, extra: 7 }])
})

it('follows a column that has changed between two transactions', async () => {
  await asApp((send) => thrice(send))
  await other.query(widen)
  expect(await asApp((send) => thrice(send))).toEqual([{ value: precise, extra: 7 }])
})

const across = (switching, text = insert) =>
  asApp(async (send) => {
    await thrice(send, text)
    await send(switching, 'tenant')
    await thrice(send, text)
    return send('select distinct value from tenant.kept')
  })

it.each([
  `select set_config('search_path', $1, true)`,
  'select enter($1)',
  'select * from hookledger."enter" ($1)',
  'select 1 where not (enter/* tenant */($1) is null)',
  'insert into visits(name)values(enter($1))',
])('rounds no value after %s has switched the search path', async (switching) => {
  const rows = await across(switching, 'insert into kept values ($1)')
  expect(rows).toEqual([{ value: precise }])
})

it('stops preparing if a trigger has switched to a table of another shape', async () => {
  await other.query(`create table switches (name text);
    create function switch() returns trigger language plpgsql as 'begin perform enter(new.name); return new; end';
    create trigger switch after insert on switches for each row execute function switch()`)
  const switching = 'insert into switches values ($1)'
  await expect(across(switching)).rejects.toMatchObject({ code: '0A000' })
  expect(await across(switching)).toEqual([{ value: precise }])
})

it.each([
  'insert into "hookledger"."kept" ("value") values ($1) on conflict do nothing',
  'update kept set value = coalesce(value, 0) + $1 where (value in (1, 2) or not (value > 0))',
  'select count(*) from kept where value = any(array[$1::real])',
])('prepares %s', async (text) => {
  await asApp((send) => thrice(send, text))
  expect(await preparedRuns()).toBe(2)
})

it('keeps working after a value that cannot be sent or stored', async () => {
  const unsendable = {
    toPostgres() {
      throw new Error('unsendable')
    },
  }
  const rows = await asApp(async (send) => {
    await send(insert, 1)
    await expect(send(insert, unsendable)).rejects.toThrow('unsendable')
    await thrice(send)
    await send('savepoint own')
    await expect(send(insert, 'text')).rejects.toMatchObject({ code: '22P02' })
    await send('rollback to savepoint own')
    return thrice(send, insert, 3)
  })
  expect(rows).toEqual([{ value: 3 }])
})
