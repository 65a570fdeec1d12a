// @module-tag slow
import { expect, onTestFinished, test } from 'vitest'
import { createDatabase } from '../../../src/base/postgres/connection/pool.ts'
import { keepBuyers } from '../../../src/engine/maintenance/customer-index.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'

const sales = 10_000

test('a batch of the first copy for keepBuyers does not read the earlier ones again', async () => {
  const database = await createHookledgerDatabase()
  onTestFinished(() => database.drop())
  const pool = database.pool({ max: 1, options: '-c search_path=hookledger' })
  // These statistics say that no sale has its buyer yet, so every index looks as good as any other.
  await pool.query(`alter table sale_items set (autovacuum_enabled = off);
    insert into sale_items (event_key, summary) select n, '{}' from generate_series(1, ${sales}) n;
    analyze sale_items`)
  expect(await keepBuyers(createDatabase(pool, 'hookledger'), Infinity)).toBe(true)
  await pool.query('select pg_stat_force_next_flush()')
  const { rows } =
    await pool.query(`select (seq_tup_read + idx_tup_fetch)::integer as read, n_tup_upd::integer as copied
    from pg_stat_user_tables where relname = 'sale_items'`)
  expect(rows[0].copied).toBe(sales)
  expect(rows[0].read).toBeLessThan(4 * sales)
})
