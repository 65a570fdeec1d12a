import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { createDatabase } from '../../src/postgres/pool.ts'
import { forgetPrepared } from '../../src/postgres/prepared.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'

let database
let pool
let other

beforeAll(async () => {
  database = await createHookledgerDatabase()
  other = database.pool({ max: 1 })
})
afterAll(() => database.drop())
beforeEach(async () => {
  pool = database.pool({ max: 1 })
  await other.query('drop table if exists kept; create table kept (value real)')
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

it('follows the search path, and stops preparing if a function has changed it', async () => {
  await other.query(`create schema tenant; create table tenant.kept (value float8);
    create function enter(name text) returns text language sql return set_config('search_path', name, true)`)
  const across = (switching) =>
    asApp(async (send) => {
      await thrice(send)
      await send(switching, 'tenant')
      return thrice(send)
    })
  expect(await across(`select set_config('search_path', $1, true)`)).toEqual([{ value: precise }])
  await expect(across('select enter($1)')).rejects.toMatchObject({ code: '0A000' })
  expect(await across('select enter($1)')).toEqual([{ value: precise }])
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
