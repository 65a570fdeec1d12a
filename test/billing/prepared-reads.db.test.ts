// @module-tag slow
/** The reads of a request are prepared, and a plan that dates from empty tables still reads by key. */
import { createHookledger, stripe } from 'hookledger'
import { expect, onTestFinished, test } from 'vitest'
import { readOrders } from '../../src/engine/ledger/read-orders.ts'
import { partsOf } from '../../src/hookledger.ts'
import { products, secret, useStore } from './store.ts'

const open = useStore()
const others = 5000

const grow = `
  insert into orders (order_id, workflow, state, subject)
    select 'stripe:' || kind || ':' || n, 'billing-stripe-' || kind, 'ended', 'user:' || n
    from generate_series(1, ${others}) n, unnest('{sale,subscription}'::text[]) kind;
  insert into fulfillment_effects (order_id, effect_type, effect_reference, decision_id)
    select order_id, 'sale', order_id, 1 from orders where state = 'ended';
  insert into entitlements (order_id, subject, entitlement, active, changed_by)
    select order_id, subject, 'pro', false, 1 from orders where state = 'ended';
  insert into customer_links (source_id, customer_id, subject)
    select source_id, 'cus_' || n, 'user:' || n from sources, generate_series(1, ${others}) n;
  insert into credit_accounts (subject) select 'user:' || n from generate_series(1, ${others}) n`

test('a warm read is not planned again, and does not read other subjects', async () => {
  const store = await open()
  const { id } = store.buy('bundle')
  store.subscribe('solo')
  await store.deliver()
  const pool = store.bench.database.pool({ max: 1, options: '-c search_path=hookledger' })
  const source = stripe({ signingSecrets: [secret], apiKey: 'sk_test_store', apiBase: store.url })
  const hookledger = createHookledger({
    database: pool,
    sources: { stripe: source },
    billing: { products },
  })
  onTestFinished(() => hookledger.stop())
  const { billing } = hookledger
  const db = partsOf(hookledger).database()
  const reads = {
    account: [3, () => billing.account('ada')],
    entitlements: [1, () => hookledger.entitlements('ada')],
    overview: [6, () => billing.overview('ada')],
    balance: [1, () => billing.balance('ada', 'tokens')],
    history: [2, () => billing.history({ subject: 'ada' })],
    confirm: [2, () => billing.confirm({ id, subject: 'ada' })],
    order: [1, () => readOrders(db.schema, db, [`stripe:sale:${id}`])],
  }
  const totals = async () => {
    await pool.query('select pg_stat_force_next_flush()')
    const { rows } =
      await pool.query(`select (select sum(generic_plans) from pg_prepared_statements)::integer as kept,
      sum(seq_tup_read + coalesce(idx_tup_fetch, 0))::integer as read from pg_stat_user_tables`)
    return rows[0]
  }
  for (const [, read] of Object.values(reads)) for (let n = 0; n < 10; n++) await read()
  await pool.query(grow)
  for (const [name, [statements, read]] of Object.entries(reads)) {
    const before = await totals()
    await read()
    const after = await totals()
    expect(after.kept - before.kept, name).toBe(statements)
    expect(after.read - before.read, name).toBeLessThan(others / 10)
  }
})

test('an order that is read alone equals the same order in a batch', async () => {
  const store = await open()
  store.stripe.refund({ paymentIntent: store.buy('bundle').paymentIntent, amount: 100 })
  store.subscribe('solo')
  await store.deliver()
  const { db } = store.bench
  const ids = await store.column('select order_id from orders')
  const batch = await readOrders(db.schema, db, ids)
  expect(batch.size).toBe(3)
  for (const id of ids)
    expect(await readOrders(db.schema, db, [id])).toEqual(new Map([[id, batch.get(id)]]))
})

test("one source's subscriptions add up without being compared with each other", async () => {
  const store = await open()
  for (let n = 0; n < 3; n++) store.subscribe('team')
  expect(await store.settled()).toMatchObject({ seats: 3 })
  const plan = await store.column(
    `explain analyze select * from current_entitlements where subject = 'ada'`,
  )
  expect(plan.join('\n')).toMatch(/CTE Scan on held older .*never executed/)
})
