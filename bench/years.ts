/** `years`: what operators' work reads at `--records` orders and at a tenth of them, in buffers. */
import { setTimeout as sleep } from 'node:timers/promises'
import type pg from 'pg'
import { applyErasure } from '../src/library/calls/erase.ts'
import { createHookledger, partsOf, type Hookledger } from '../src/hookledger.ts'
import { indexCustomers } from '../src/engine/maintenance/customer-index.ts'
import { status } from '../src/operator/status/status.ts'
import { createDatabase } from '../src/base/postgres/connection/pool.ts'
import { migrate } from '../src/base/postgres/schema/migrate.ts'
import { createCluster } from '../test/across/infrastructure/support/cluster.ts'
import { deliver, eur, Provider, shopConfig, shopTables } from '../test/orders/own-shop.ts'
import { rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool } from './server.ts'
import { consoleRequests } from './years-console.ts'

type Figures = Record<string, number>

const payment = {
  id: 'pay_first',
  metadata: { hookledger_order: 'shop:1' },
  status: 'paid',
  amount: eur(4900),
} as const

/** It starts a server of its own, because `pg_stat_statements` must be loaded at the start. */
export async function benchYears({ options }: BenchContext): Promise<Report> {
  const [young, old] = [
    await measure(Math.ceil(options.records / 10)),
    await measure(options.records),
  ]
  const ratios: Figures = {
    budget_vs_migrate: rounded(30 / old['migrate_round_trips']!),
    budget_vs_reconcile: rounded(100_000 / old['reconcile']!),
  }
  // A request that reads a handful of pages doubles when an index gains a level.
  const paths = Object.keys(old).filter((name) => name.startsWith('/') && old[name]! > 50)
  for (const name of ['status', ...paths, 'erase_under_locks'])
    ratios[`twice_young_vs_old ${name}`] = rounded((2 * young[name]!) / old[name]!)
  const floors = Object.fromEntries(Object.keys(ratios).map((name) => [name, 1]))
  return { bench: 'years', unit: 'buffers', conditions: {}, results: [young, old], ratios, floors }
}

async function measure(orders: number): Promise<Figures> {
  const cluster = await createCluster({
    shared_preload_libraries: 'pg_stat_statements',
    'pg_stat_statements.track': 'all',
    search_path: 'hookledger,public',
    autovacuum: 'off',
  })
  const pool = createBenchPool(cluster.url, 10)
  const provider = new Provider()
  provider.change(payment)
  const hookledger = createHookledger({
    ...shopConfig(provider),
    environment: 'test',
    database: pool,
  })
  try {
    await pool.query(`create extension pg_stat_statements; create schema shop; ${shopTables}`)
    const figures: Figures = { orders, migrate_round_trips: await countMigrate(cluster.url) }
    await fill(pool, hookledger, orders)
    const parts = partsOf(hookledger)
    const buffers = async (work: () => unknown): Promise<number> => {
      await pool.query('select pg_stat_statements_reset()')
      await work()
      return buffersOf(pool, 'toplevel')
    }
    // The first use of a connection also reads the catalogs.
    await status(parts.database())
    figures['status'] = await buffers(() => status(parts.database()))
    const reconciler = await parts.reconciler({ decides: true })
    const reconcile = async (): Promise<void> => {
      const { runs } = await reconciler.run({ how: 'scheduled', actor: 'bench' })
      if (runs.some(({ error }) => error))
        throw new Error(`the run failed: ${JSON.stringify(runs)}`)
    }
    await reconcile()
    figures['reconcile'] = await buffers(reconcile)
    figures['findings'] = (await pool.query('select from findings')).rows.length
    figures['estimated_events'] = (await status(parts.database())).events.total
    Object.assign(figures, await measureErasure(pool), await measureGuard(pool))
    for (const [path, ask] of await consoleRequests(pool, hookledger, orders))
      figures[path] = await buffers(ask)
    return figures
  } finally {
    await hookledger.stop()
    await pool.end()
    await cluster.remove()
  }
}

async function buffersOf(pool: pg.Pool, where: string): Promise<number> {
  const { rows } = await pool.query<{ n: number }>(
    `select sum(shared_blks_hit + shared_blks_read)::integer as n from pg_stat_statements where ${where}`,
  )
  return rows[0]?.n ?? Number.NaN
}

async function countMigrate(url: string): Promise<number> {
  const pool = createBenchPool(url, 1)
  let trips = 0
  pool.on('connect', (client) =>
    (client as unknown as pg.Client).connection.on('readyForQuery', () => trips++),
  )
  await migrate(createDatabase(pool, 'hookledger'), { environment: 'test' })
  await pool.end()
  return trips
}

/** The trigger that runs before each statement that stores or claims events, and the check at a worker's start. */
async function measureGuard(pool: pg.Pool): Promise<Figures> {
  const times = 1000
  const guarded = `insert into inbox_batches select * from inbox_batches where false;`
  const client = await pool.connect()
  await client.query(`${guarded.repeat(10)} select require_sequences()`)
  await client.query(`select pg_stat_statements_reset(); ${guarded.repeat(times)}`)
  await client.query('select require_sequences()').finally(() => client.release())
  return {
    sequence_guard:
      (await buffersOf(pool, `toplevel and query ~ '^insert into inbox_batches'`)) / times,
    sequences_at_start: await buffersOf(pool, `toplevel and query ~ 'require_sequences'`),
  }
}

/** Stops the erasure at its first lock, and subtracts the two searches that it has finished by then. */
async function measureErasure(pool: pg.Pool): Promise<Figures> {
  const blocker = await pool.connect()
  await blocker.query('begin; lock subject_merges in share mode; select pg_stat_statements_reset()')
  const request = { subject: 'user:1', confirm: 'user:1', reason: 'bench', actor: 'bench' }
  const erasing = applyErasure(createDatabase(pool, 'hookledger'), request)
  while ((await pool.query('select from pg_locks where not granted')).rowCount === 0)
    await Promise.race([sleep(100), erasing])
  const before = await buffersOf(pool, `query ~ '^(stored :=|(SELECT )?jsonb_build_object)'`)
  await blocker.query('rollback').finally(() => blocker.release())
  await erasing
  return {
    erase: await buffersOf(pool, 'toplevel'),
    erase_under_locks: (await buffersOf(pool, `toplevel and query ~ 'erase_subject'`)) - before,
  }
}

const copied =
  `shop.carts inbox_events deliveries payloads customer_index ledger_decisions orders order_names ledger_payments
  fulfillment_effects outbox_operations outbox_attempts outbox_answers`.split(/\s+/)

/** The value of a column in copy number `n` of order 1. More orders go further back, at the same daily rate. */
function copyOf(column: string, orders: number): string {
  if (/^(?:id|event_key|sequence|(?:decision|delivery|attempt)_id)$/.test(column)) return 'n'
  if (column.endsWith('_at'))
    return `${column} - interval '3 days' - (${orders} - n) * interval '5 minutes'`
  if (['order_id', 'event_id'].includes(column)) return 'n::text'
  if (['subject', 'buyer'].includes(column)) return `'other:' || n`
  if (['terms', 'links'].includes(column)) return 'array[n]'
  if (column === 'operation_id')
    return `overlay(overlay(md5(n::text) placing '4' from 13) placing '8' from 17)::uuid`
  const text = `replace(replace(${column}::text, 'pay_first', 'pay_' || n), 'user:1', 'other:' || n)`
  if (['data', 'evidence'].includes(column)) return `${text}::jsonb`
  return ['payment_id', 'name', 'effect_reference', 'reason'].includes(column) ? text : column
}

/** Fulfills one real order, and copies its rows. */
export async function fill(pool: pg.Pool, hookledger: Hookledger, orders: number): Promise<void> {
  await pool.query(`insert into shop.carts (id, buyer) values (1, 'user:1')`)
  await partsOf(hookledger).register()
  await deliver(hookledger, payment)
  await hookledger.runOnce({ budgetMs: 60_000, checks: false })
  await indexCustomers(partsOf(hookledger).database(), Infinity)
  for (const table of copied) {
    const { fields } = await pool.query(`select * from ${table} limit 0`)
    await pool.query(`begin; set local session_replication_role = replica; insert into ${table} overriding system value
      select ${fields.map(({ name }) => copyOf(name, orders)).join()} from ${table}, generate_series(2, ${orders}) n; commit`)
  }
  await pool.query(
    `select raise_sequences(); insert into customer_index_progress (event_key) values (${orders})`,
  )
  await pool.query('vacuum analyze')
}
