/** A backup of Hookledger's rows in memory. It costs far less than a copy of the database. */
import type { Hookledger } from 'hookledger'
import type pg from 'pg'
import { partsOf } from '../../src/hookledger.ts'

/** Returns a function that restores the rows as they are now, as if on another server. No process may be at work. */
export async function backUp(pool: pg.Pool): Promise<() => Promise<void>> {
  const { rows: tables } =
    await pool.query(`select relname as name, (select string_agg(quote_ident(attname), ', ')
      from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns from pg_class c
    where relnamespace = 'hookledger'::regnamespace and relkind in ('r', 'p') and not relispartition`)
  const { rows } = await pool.query(
    tables
      .map(
        ({ name, columns }) =>
          `select '${name}' as name, '${columns}' as columns, array(select row(t.*)::text from hookledger.${name} t) as data`,
      )
      .join(' union all '),
  )
  return async () => {
    const client = await pool.connect()
    try {
      await client.query(`begin; set local session_replication_role = replica;
        ${tables.map(({ name }) => `delete from hookledger.${name}`).join(';')}`)
      for (const { name, columns, data } of rows.filter((each) => each.data.length > 0))
        await client.query(
          `insert into hookledger.${name} (${columns}) overriding system value
            select ${columns} from unnest($1::text[]::hookledger.${name}[])`,
          [data],
        )
      await client.query(`update hookledger.incarnations set system_identifier = '1'; commit`)
    } finally {
      // The change of the replication role has discarded its plans.
      client.release(true)
    }
  }
}

/** The same, with the checks that a running process makes before the backup and after the restore. */
export async function backUpChecked(pool: pg.Pool, hookledger: Hookledger) {
  const check = () => partsOf(hookledger).fence().look()
  await check()
  const restore = await backUp(pool)
  return async () => {
    await restore()
    await check()
  }
}
