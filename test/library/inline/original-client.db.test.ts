/** A handler's write through the postgres.js client that `joinable` was given. */
import { sql as raw } from 'drizzle-orm'
import { pgTable, text } from 'drizzle-orm/pg-core'
import { drizzle } from 'drizzle-orm/postgres-js'
import { joinable, outsideTransaction } from 'hookledger/inline'
import postgres4 from 'postgres'
import postgres3 from 'postgres-3'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { writeTemporary } from '../../support/temporary-file.ts'
import { useScene } from './scene.ts'
import { signed } from './sender.ts'

const scene = useScene()
const credits = pgTable('credits', { id: text() })

beforeAll(() =>
  scene.pool.query(`
    create function public.give(id text) returns void language sql as 'insert into public.credits values (id)';
    create function public.balance() returns bigint language sql as 'select count(*) from public.credits'`),
)

describe.each([
  ['3', postgres3],
  ['4', postgres4],
])('postgres.js %s', (_, postgres) => {
  function apply(make) {
    const sql = postgres(scene.database.url, { max: 2 })
    onTestFinished(() => sql.end())
    const orm = drizzle(sql)
    const run = make(sql, orm)
    return scene.inline(async () => void (await run()), { client: joinable(orm) }).apply(signed())
  }

  it.each([
    ['a query', (sql) => () => sql`insert into ${sql('credits')} ${sql({ id: 'a' })}`],
    ['a transaction', (sql) => () => sql.begin((tx) => tx`insert into credits values ('a')`)],
    ['a query whose error is caught', (sql) => () => sql`select give('a')`.catch(() => {})],
    ['a function', (sql) => () => sql`select give(${'a'})`],
    ['a file', (sql) => () => sql.file(writeTemporary(`insert into credits values ('a')`))],
    [
      'a query of Drizzle that was prepared before',
      (_sql, orm) => {
        const add = orm.insert(credits).values({ id: 'a' }).prepare('add')
        return () => add.execute()
      },
    ],
  ])('refuses a write in %s', async (_name, make) => {
    await expect(apply(make)).rejects.toThrow(/each retry.*joinable\(/)
    expect(await scene.credits()).toEqual([])
  })

  it('allows reads, joined writes and outsideTransaction', async () => {
    await apply((sql, orm) => async () => {
      await sql`select balance(), string_agg(id, 'update credits set') from credits`
      await sql.begin((tx) => tx`with rows as (table credits) select * from credits for update`)
      await outsideTransaction(() => sql`insert into credits values ('outside')`)
      await orm.execute(raw`insert into credits values ('joined')`)
    })
    expect((await scene.credits()).toSorted()).toEqual(['joined', 'outside'])
  })

  it('keeps the order of a transaction while it reads the catalog', async () => {
    let results
    await apply((sql) => async () => {
      results = await sql.begin((tx) => [
        tx.unsafe(`select set_config('app.a', balance()::text, true), '${crypto.randomUUID()}'`),
        tx`show app.a`,
      ])
    })
    expect(Object.values(results[1][0])).toEqual(['0'])
  })
})
