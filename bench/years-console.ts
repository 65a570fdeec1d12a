/** The console's requests for `years`: every GET route, and the filters that `console` times. */
import type pg from 'pg'
import { apiRoutes } from '../src/operator/api/routes.ts'
import { partsOf, type Hookledger } from '../src/hookledger.ts'
import { mountConsole } from '../src/web/hosts/console/console.ts'
import { deliver, eur } from '../test/orders/own-shop.ts'
import { fillBilling } from './console-billing-data.ts'
import { paths as timedPaths } from './console.ts'

/** Exports and the audit read the history by design. */
const readsEverything = /^\/(export\/|promises$)/

const requiredQueries: Readonly<Record<string, string>> = {
  '/search': '?q=77',
  '/takings/question': '?sale={order_id}',
}

/** Adds what the routes show, and returns each request with a function that makes it. */
export async function consoleRequests(
  pool: pg.Pool,
  hookledger: Hookledger,
  orders: number,
): Promise<[string, () => Promise<void>][]> {
  const metadata = { hookledger_order: 'shop:0' }
  await pool.query(`insert into shop.carts (id, status) values (0, 'canceled')`)
  await deliver(hookledger, { id: 'pay_held', metadata, status: 'paid', amount: eur(4900) })
  await hookledger.runOnce({ budgetMs: 60_000, checks: false })
  await fillSubscribers(pool, Math.ceil(orders / 1000))
  const { rows } = await pool.query<Record<string, string>>(`with bulk as (
      insert into bulk_acts (bulk_id, act, filter, details, targets, reason, actor, needs_approval)
      values (gen_random_uuid(), 'replay', '{}', '{}', 1, 'bench', 'bench', false) returning bulk_id)
    select bulk_id, finding_id, (select operation_id from outbox_operations where order_id = '77'),
      '77' as order_id, event_id,
      concat_ws(':', provider, provider_account, environment) as source, 'other:77' as subject, 'app-orders' as name
    from bulk, findings, webhook_inbox where kind = 'payment_held' and event_id = '77'`)
  const api = mountConsole(partsOf(hookledger), {
    authorize: () => ({ actor: 'bench', roles: ['admin'] }),
  })
  const routes = apiRoutes
    .filter(({ method, path }) => method === 'GET' && !readsEverything.test(path))
    .map(({ path }) => path + (requiredQueries[path] ?? ''))
  const filters = timedPaths
    .filter((path) => path.includes('?'))
    .map((path) =>
      path
        .replace(/(order-|evt_)77001/, '77')
        .replace(/user:77(001)?/, 'other:77')
        .replace('pi_77001', 'pay_77'),
    )
  return [...new Set([...routes, ...filters])].map((path) => [
    path,
    async () => {
      const url = path.replace(/{(\w+)}/g, (_, name: string) => encodeURIComponent(rows[0]![name]!))
      const response = await api.fetch(new Request(`http://bench.test/api${url}`))
      if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    },
  ])
}

/** There are 500 subscribers at any age. Each past month has left their used lots, and 15 who ended with credits unspent. */
async function fillSubscribers(pool: pg.Pool, months: number): Promise<void> {
  await fillBilling(pool, 'hookledger', 5000)
  const past = `generate_series(1, ${months}) month`
  await pool.query(`insert into orders (order_id, workflow, state, subject, opened_at)
      select 'stripe:subscription:sub_ended_' || month || '_' || n, 'billing-stripe-subscription', 'canceled', 'ended:' || month || '_' || n,
        now() - month * interval '1 month'
      from ${past}, generate_series(1, 15) n;
    insert into credit_lots (account_id, credit, granted, spent, closed, expires_at)
      select account_id, 'tokens', 1000, 300, n > 15, now() - month * interval '1 month'
      from ${past}, (select account_id, row_number() over () as n from credit_accounts limit 500) a order by month, n`)
  await pool.query('vacuum analyze')
}
