/** `migrate` and its printed SQL refuse while a release is running that cannot run on the new schema. */
import pg from 'pg'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createDatabase } from '../../../../src/base/postgres/connection/pool.ts'
import {
  migrate,
  newestMigration,
  pendingMigrations,
  readVersions,
} from '../../../../src/base/postgres/schema/migrate.ts'
import { createTestDatabase } from '../../../support/test-database.ts'

/** The schema of 0.11.0, so that other migrations come before the one that shuts it out. */
const template = {
  name: 'migration_97',
  async prepare(url) {
    const pool = new pg.Pool({ connectionString: url })
    const pending = await pendingMigrations(createDatabase(pool, 'shop'))
    for (const { sql } of pending.slice(0, 97)) await pool.query(sql)
    await pool.end()
  },
}

let database, pool, db
beforeEach(async () => {
  database = await createTestDatabase({ template })
  pool = database.pool()
  db = createDatabase(pool, 'shop')
})
afterEach(() => database.drop())

const beat = (version, secondsAgo = 0) =>
  pool.query(
    `insert into shop.processes (process_id, host, pid, roles, version, seen_at)
     values (gen_random_uuid(), 'web-' || $1, 1, '{work}', $1, now() - $2 * interval '1 second')`,
    [version, secondsAgo],
  )

it('names the hosts of older releases, and changes nothing', async () => {
  for (const version of ['0.9.0', '0.11.0', '0.12.0']) await beat(version)
  await expect(migrate(db, { environment: 'test' })).rejects.toMatchObject({
    code: 'HKL_SCHEMA_IN_USE',
    message: expect.stringMatching(
      /^a release before 0.12.0 is running on web-0.11.0, web-0.9.0, .+ stop all its processes, or deploy 0.12.0 first/,
    ),
  })
  expect(await readVersions(db)).toEqual({ version: 97, runsFrom: 0 })
})

it('refuses in each printed migration, because psql continues after an error', async () => {
  const printed = await pendingMigrations(db)
  await beat('0.11.0')
  for (const { sql } of printed)
    await expect(pool.query(sql)).rejects.toThrow('a release before 0.12.0 is running')
  await pool.query('delete from shop.processes')
  for (const { sql } of printed) await pool.query(sql)
  expect(await readVersions(db)).toEqual({ version: newestMigration, runsFrom: 102 })
})

it('migrates beside later releases, and after an older one has fallen silent', async () => {
  await beat('0.11.0', 30)
  for (const version of ['0.12.0', '0.12.1', '0.13.0-rc.1', '1.0.0']) await beat(version)
  await migrate(db, { environment: 'test' })
  expect(await readVersions(db)).toEqual({ version: newestMigration, runsFrom: 102 })
})

it('does not refuse when nothing is pending', async () => {
  await migrate(db, { environment: 'test' })
  await beat('0.11.0')
  expect(await migrate(db, { environment: 'test' })).toMatchObject({ applied: [] })
})
