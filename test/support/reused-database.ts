/**
 * One database and pool for all tests of a file, which saves a copy and new connections per test.
 * Tests that change roles, settings or table definitions need a database of their own.
 */
import { afterAll, beforeAll } from 'vitest'
import { benchOver, createBench } from './hookledger-database.ts'

const tables = `select c.oid::regclass::text as name, c.oid from pg_class c
  where relkind in ('r', 'p') and not relispartition
    and relnamespace::regnamespace::text in ('hookledger', 'shop', 'public')`

/** Returns a `createBench` that restores the template's rows and sequences instead of copying it. */
export function useReusedBench(): typeof createBench {
  let first
  const restore = []
  beforeAll(async () => {
    first = await createBench({ sources: {} })
    await first.rows('create schema template')
    for (const { name, oid } of await first.rows(tables)) {
      if ((await first.rows(`select from ${name} limit 1`)).length === 0) continue
      await first.rows(`create table template.t${oid} as table ${name}`)
      restore.push(`insert into ${name} overriding system value table template.t${oid}`)
    }
    const sequences = await first.rows(`select format('select setval(%L, %s, %L)',
      schemaname || '.' || sequencename, coalesce(last_value, start_value), last_value is not null) as text
      from pg_sequences`)
    // Moving the billing clock redefines this function.
    const clock = await first.rows(`select pg_get_functiondef('billing_time'::regproc) as text`)
    restore.push(...[...sequences, ...clock].map(({ text }) => text))
  })
  afterAll(() => first.close())
  return async (options) => {
    const deletes = (await first.rows(tables)).map(({ name }) => `delete from ${name}`)
    // The replica role turns off foreign keys and the triggers that keep history append-only.
    await first.rows(
      ['set local session_replication_role = replica', ...deletes, ...restore].join(';'),
    )
    return benchOver({ ...first.database, drop: async () => {} }, first.pool, options)
  }
}
