// @module-tag slow
/** After an import, renewal day can come before PostgreSQL has statistics. No lookup may then search all subscriptions. */
import { expect, test } from 'vitest'
import { checkBillingOrders } from '../../src/billing/checks/billing.ts'
import { createExplainingPool } from '../support/captured-plans.ts'
import { useStore } from './store.ts'

const open = useStore()
const many = 3000
const tables = ['looked_at', 'orders', 'entitlements', 'ledger_decisions']

test('a renewal and the checks for double payments read only their own rows', async () => {
  const store = await open()
  const { bench } = store
  const { pool, plans } = createExplainingPool(bench.database)
  for (const table of tables)
    await bench.rows(`alter table ${table} set (autovacuum_enabled = off)`)
  const { id } = store.subscribe('team')
  await store.deliver()
  const copies = (table, columns) => `insert into ${table} (order_id, ${Object.keys(columns)})
    select 'stripe:subscription:old' || n, ${Object.values(columns)} from generate_series(1, ${many}) n`
  const [source] = await store.column('select source_id from looked_at')
  const workflow = "'billing-stripe-subscription'"
  await bench.rows(`${copies('orders', { workflow, state: "'active'", subject: "'user:' || n" })};
    ${copies('looked_at', { source_id: source, kind: "'subscription'", object_id: "'old' || n", workflow, sent: 1, answered: 1 })};
    with decided as (${copies('ledger_decisions', { workflow, kind: "'opened'", final: false, to_state: "'active'", entitles: true, reason: "'test'", actor: "'test'" })} returning *)
    insert into entitlements (order_id, subject, entitlement, active, granted_by, changed_by)
    select order_id, order_id, 'seats', true, decision_id, decision_id from decided`)

  await store.deploy({ database: pool })
  plans.length = 0
  store.stripe.renewSubscription(id, { early: true })
  await store.deliver()
  const ids = await store.column('select order_id from orders order by 1 limit 500')
  const { config } = store.parts
  const db = store.parts.database()
  await db.transaction((tx) => checkBillingOrders({ ...config, db }, tx, ids, [], false))

  const measured = plans.filter(({ text }) => /"settledFetch"|earlier_order/.test(text))
  expect(measured.length).toBeGreaterThan(2)
  const searches = measured.flatMap(({ nodes }) =>
    nodes.filter(({ table, rows }) => tables.includes(table) && rows > 2000),
  )
  expect(searches).toEqual([])
})
