import { expect, it, onTestFinished } from 'vitest'
import { createHookledger } from 'hookledger'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { Provider } from './own-shop.ts'

it("checks orders.rows on a driver that omits a column's table, as pg-native does", async () => {
  const database = await createHookledgerDatabase()
  onTestFinished(() => database.drop())
  const pool = database.pool()
  pool.on('connect', ({ connection }) =>
    connection.prependListener('rowDescription', ({ fields }) => {
      for (const field of fields) delete field.tableID
    }),
  )
  await pool.query(
    'create table sales (id integer primary key, total integer, currency text, state text)',
  )
  const start = (rows) => {
    const orders = { app: 'shop', rows, fulfill: async () => {} }
    const sources = { pay: new Provider().source() }
    const shop = createHookledger({
      database: pool,
      environment: 'test',
      sources,
      orders,
      reconcile: false,
    })
    return shop.start().finally(() => shop.stop())
  }
  await start('select * from sales')
  await expect(start('with s as (select * from sales) select * from s')).rejects.toThrow(
    'cannot be locked',
  )
})
