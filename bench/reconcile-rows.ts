/** `reconcile-rows`: a routine reconciliation of the app's own orders, over `--backlog` rows and a tenth as many. */
import { randomBytes } from 'node:crypto'
import { money, standardWebhooks, type ProviderPayment } from '../src/index.ts'
import { expectAll } from './contestants/contestant.ts'
import { migrateInbox } from './contestants/inbox.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, dropSchemas } from './server.ts'

const recent = 200

export async function benchReconcileRows(context: BenchContext): Promise<Report> {
  const small = await measure(context, Math.ceil(context.options.backlog / 10))
  const large = await measure(context, context.options.backlog)
  return {
    bench: 'reconcile-rows',
    unit: 'ms',
    conditions: {
      rows: `all paid, a fifth of them with an order in the ledger; ${recent} more have recent payments`,
    },
    results: [small, large],
    ratios: { small_vs_large: rounded(small.runMs / large.runMs) },
    floors: { small_vs_large: 0.5 },
  }
}

async function measure(
  { server, options, log }: BenchContext,
  rows: number,
): Promise<{ rows: number; migrateAndStartMs: number; runMs: number }> {
  const schema = `bench_${randomBytes(4).toString('hex')}`
  const table = `${schema}_app.orders`
  const pool = createBenchPool(server.url, 10)
  const listed = Array.from({ length: recent }, (_, at): ProviderPayment => ({
    id: `new_${at}`,
    metadata: { hookledger_order: `shop:${rows + at + 1}` },
    status: 'paid',
    amount: money(4900, 'EUR'),
  }))
  const pay = standardWebhooks({
    signingSecrets: [`whsec_${randomBytes(32).toString('base64')}`],
    payments: {
      types: ['payment'],
      read: () => null,
      fetch: (id) => Promise.resolve(listed.find((each) => each.id === id) ?? null),
      list: () => Promise.resolve({ payments: listed, next: null }),
    },
  })
  try {
    await pool.query(`create schema ${schema}_app create table orders (id integer primary key, state text not null);
      insert into ${table} select n, case when n <= ${rows} then 'paid' else 'open' end from generate_series(1, ${rows + recent}) n`)
    const startedAt = performance.now()
    const hookledger = await migrateInbox(
      { pool, schema },
      {
        workflows: [],
        sources: { pay },
        reconcile: { callsPerSecond: 10_000 },
        orders: {
          app: 'shop',
          rows: `select id, 4900 as total, 'EUR' as currency, state from ${table}`,
          fulfill: ({ db, order }) =>
            db.query(`update ${table} set state = 'paid' where id = $1`, [order.id]),
        },
      },
    )
    const migrateAndStartMs = Math.round(performance.now() - startedAt)
    await pool.query(`update ${schema}.installation set created_at = now() - interval '30 minutes'`)
    await hookledger.reconcile()
    await pool.query(olderOrders(schema, rows))
    await pool.query('vacuum analyze')
    const times: number[] = []
    for (let round = 0; round < options.rounds; round++) {
      const from = performance.now()
      const { runs } = await hookledger.reconcile()
      times.push(performance.now() - from)
      if (runs.some(({ error, opened }) => error !== null || opened > 0))
        throw new Error(`the run was not routine: ${JSON.stringify(runs)}`)
      log(`${rows} rows: ${Math.round(times.at(-1) ?? 0)} ms`)
    }
    await hookledger.stop()
    expectAll(
      (await pool.query(`select from ${table} where id > ${rows} and state = 'paid'`)).rows.length,
      recent,
    )
    return { rows, migrateAndStartMs, runMs: Math.round(median(times)) }
  } finally {
    await pool.end()
    await dropSchemas(server.url, [schema, `${schema}_app`])
  }
}

/** Copies one real order for every fifth row, so long ago that its event has expired. */
function olderOrders(s: string, rows: number): string {
  const copies = (table: string): string => `now() - interval '3 years'
    from ${s}.${table}, generate_series(5, ${rows}, 5) n where order_id = '${rows + 1}'`
  return `insert into ${s}.orders (order_id, workflow, source_id, provider_account, state, opened_at)
      select n, workflow, source_id, provider_account, state, ${copies('orders')};
    insert into ${s}.ledger_decisions (decision_id, order_id, workflow, kind, final, from_state, to_state, entitles, reason, evidence, actor, decided_at)
      select -n, n, workflow, kind, final, from_state, to_state, entitles, reason, evidence, actor, ${copies('ledger_decisions')};
    insert into ${s}.ledger_payments (source_id, payment_id, order_id, amount, currency, applied, decision_id, recorded_at)
      select source_id, n, n, amount, currency, applied, -n, ${copies('ledger_payments')};
    insert into ${s}.fulfillment_effects (order_id, effect_type, effect_reference, decision_id, data, recorded_at)
      select n, effect_type, effect_reference, -n, data, ${copies('fulfillment_effects')}`
}
