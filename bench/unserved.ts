/** `unserved`: the list of waiting buyers, with 50 failing sales among `--records` served ones. */
import { createHookledger, partsOf } from '../src/hookledger.ts'
import { listUnserved } from '../src/operator/unserved/list.ts'
import { migrate } from '../src/base/postgres/schema/migrate.ts'
import { mountConsole } from '../src/web/hosts/console/console.ts'
import { createCluster } from '../test/across/infrastructure/support/cluster.ts'
import { deliver, eur, Provider, shopConfig, shopTables } from '../test/orders/own-shop.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool } from './server.ts'
import { fill } from './years.ts'

const failing = 50
const calls = 50
const budgetMs = 50

export async function benchUnserved({ options }: BenchContext): Promise<Report> {
  const [few, many] = [
    await measure(Math.ceil(options.records / 10)),
    await measure(options.records),
  ]
  const ratios = { budget_vs_list: rounded(budgetMs / many.list_ms) }
  const floors = { budget_vs_list: 1 }
  return { bench: 'unserved', unit: 'ms', conditions: {}, results: [few, many], ratios, floors }
}

async function measure(sales: number): Promise<Record<'sales' | 'list_ms' | 'page_ms', number>> {
  const cluster = await createCluster({ search_path: 'hookledger,public' })
  const pool = createBenchPool(cluster.url, 10)
  const hookledger = createHookledger({
    ...shopConfig(new Provider()),
    environment: 'test',
    database: pool,
    limits: { maxAttempts: 1, slowRetryMs: 86_400_000 },
  })
  try {
    const db = partsOf(hookledger).database()
    await pool.query(`create schema shop; ${shopTables}`)
    await migrate(db, { environment: 'test' })
    await fill(pool, hookledger, sales)
    await pool.query('alter table shop.calls add check (false) not valid')
    for (let id = sales + 1; id <= sales + failing; id++) {
      await pool.query(`insert into shop.carts (id, buyer) values ($1, $2)`, [id, `user:${id}`])
      const metadata = { hookledger_order: `shop:${id}` }
      await deliver(hookledger, { id: `pay_${id}`, metadata, status: 'paid', amount: eur(4900) })
    }
    await hookledger.runOnce({ budgetMs: 60_000, checks: false })
    const api = mountConsole(partsOf(hookledger), {
      authorize: () => ({ actor: 'bench', roles: ['admin'] }),
    })
    const page = async (): Promise<Listed> =>
      (await api.fetch(new Request('http://bench.test/api/unserved'))).json() as Promise<Listed>
    const list = (): Promise<Listed> => listUnserved(db, { limit: failing })
    return { sales, list_ms: await medianMs(list), page_ms: await medianMs(page) }
  } finally {
    await hookledger.stop()
    await pool.end()
    await cluster.remove()
  }
}

interface Listed {
  readonly items: readonly unknown[]
}

/** The first calls do not count, because a connection reads the catalogs then. */
async function medianMs(read: () => Promise<Listed>): Promise<number> {
  const times: number[] = []
  for (let call = -10; call < calls; call++) {
    const start = performance.now()
    const { items } = await read()
    if (items.length !== failing) throw new Error(`the list has ${items.length} sales`)
    if (call >= 0) times.push(performance.now() - start)
  }
  return rounded(median(times))
}
