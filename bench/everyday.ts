/** `everyday`: the calls that people wait for, on the busy shop's data at `--records` sales a day. */
import type pg from 'pg'
import { catalogueProblems } from '../src/billing/calls/check-ids.ts'
import { indexCustomers, keepBuyers } from '../src/engine/maintenance/customer-index.ts'
import { createHookledger, partsOf, type Hookledger } from '../src/hookledger.ts'
import { stripe } from '../src/index.ts'
import { applyErasure } from '../src/library/calls/erase.ts'
import { explain } from '../src/operator/explain/explain.ts'
import { signStripe } from '../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../src/testing/simulators/stripe/serve.ts'
import type { StripeDouble } from '../src/testing/simulators/stripe/stripe-double.ts'
import { createBuyer } from '../src/web/buyer/handler.ts'
import { mountConsole } from '../src/web/hosts/console/console.ts'
import { usualDays } from './busy-shop/copies.ts'
import { fillShop } from './busy-shop/data.ts'
import { meterOf, type Meter } from './busy-shop/meter.ts'
import { withDatabase } from './busy-shop/server.ts'
import { createShop, playSales, secret } from './busy-shop/shop.ts'
import { serveCopies } from './busy-shop/stripe-copies.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, type BenchServer } from './server.ts'

type Figures = Record<string, number>
type Work = () => Promise<unknown>

interface Shop {
  readonly pool: pg.Pool
  readonly meter: Meter
  readonly hookledger: Hookledger
  readonly double: StripeDouble
  readonly apiBase: string
  readonly rounds: number
}

/** The most that a figure may be. The others are only reported. */
const budgets: Figures = {
  account_vs_select: 12,
  get_account_vs_select: 12,
  entitlements_vs_select: 2,
  confirm_statements: 6,
  doctor_requests: 30,
  explain_40_orders_vs_10: 1,
  keep_buyers_vs_a_tenth: 13,
  reconcile_vs_a_tenth: 2,
}

const calls = 300
const by = { reason: 'bench', actor: 'bench' }
const ada = { subject: 'user:ada', email: 'ada@example.com' }

export async function benchEveryday({ server, options, log }: BenchContext): Promise<Report> {
  const withShop = <T>(perDay: number, work: (shop: Shop) => Promise<T>): Promise<T> =>
    withDatabase(server, async (pool) => {
      const meter = await meterOf(server, pool)
      await fillShop(pool, perDay, { hasAllBodies: true })
      const { double } = playSales(Date.now())
      const served = await serveStripeDouble(double)
      const hookledger = createShop(pool, served.url)
      try {
        return await work({ pool, meter, hookledger, double, apiBase: served.url, ...options })
      } finally {
        await hookledger.stop()
        await served.close()
      }
    })
  const figures: Figures = {}
  const record = (found: Figures): void => {
    const entries = Object.entries(found).map(([name, value]) => [name, rounded(value)])
    log(entries.map((each) => each.join(' ')).join(', '))
    Object.assign(figures, Object.fromEntries(entries))
  }
  const { only = ['calls', 'reconcile'] } = options
  if (only.includes('calls')) {
    const ofTenth = await withShop(Math.ceil(options.records / 10), keptBuffers)
    const keep = async (shop: Shop): Promise<Figures> => ({
      keep_buyers_vs_a_tenth: (await keptBuffers(shop)) / ofTenth,
    })
    // The last three change the data that the others read.
    const parts = [confirmAgain, warmReads, doctor, consolePages, keep, explainTeams, erasures]
    await withShop(options.records, async (shop) => {
      for (const part of parts) record(await part(shop))
    })
  }
  if (only.includes('reconcile')) {
    const young = await reconcileBuffers(server, usualDays)
    record({ reconcile_vs_a_tenth: (await reconcileBuffers(server, 10 * usualDays)) / young })
  }
  const ratios = Object.fromEntries(
    Object.entries(budgets)
      .filter(([name]) => name in figures)
      .map(([name, most]) => [`budget_vs_${name}`, rounded(most / figures[name]!)]),
  )
  const floors = Object.fromEntries(Object.keys(ratios).map((name) => [name, 1]))
  const conditions = { sales_per_day: String(options.records) }
  return {
    bench: 'everyday',
    unit: 'counts and ratios',
    conditions,
    results: [figures],
    ratios,
    floors,
  }
}

const requestsOf = (double: StripeDouble): number => double.log.entries('api_call').length

/** Serves the one buyer whose address no copy shares, and reloads her success page. */
async function confirmAgain({ hookledger, double, meter }: Shop): Promise<Figures> {
  const { subject, email } = ada
  const { id } = double.createSession({
    lines: [{ price: 'price_pack' }],
    metadata: hookledger.billing.tag(subject),
  })
  for (const event of double.hold(() => double.completeSession(id, { email })).events) {
    const rawBody = Buffer.from(JSON.stringify(event))
    await hookledger.ingest({ source: 'stripe', headers: signStripe(rawBody, secret), rawBody })
  }
  await hookledger.runOnce({ budgetMs: 60_000, checks: false })
  await indexCustomers(partsOf(hookledger).database(), Infinity)
  const before = requestsOf(double)
  const { statements } = await meter.measure(async () => {
    const { outcome } = await hookledger.billing.confirm({ id, subject })
    if (outcome !== 'decided') throw new Error(`the sale is ${outcome}`)
  })
  const requests = requestsOf(double) - before
  if (requests > 0) throw new Error(`a served sale cost ${requests} requests`)
  return { confirm_requests: requests, confirm_statements: statements }
}

/** Elapsed times of one caller, in turns. The pool is its own, because the meter slows every round trip. */
async function warmReads({ pool: metered, apiBase }: Shop): Promise<Figures> {
  const { rows } = await metered.query<{ subject: string }>(
    'select subject from entitlements limit 1',
  )
  const subject = rows[0]!.subject
  const pool = createBenchPool(metered.options.connectionString!, 1)
  const hookledger = createShop(pool, apiBase)
  const page = createBuyer(hookledger, {
    prefix: '/billing',
    pageUrl: 'https://bench.test/account',
    authorize: () => ({ subject, canManage: true }),
    offers: [{ product: 'pro' }],
  })
  const reads: Record<string, Work> = {
    select: () => pool.query('select $1::text', [subject]),
    account: () => hookledger.billing.account(subject),
    get_account: () => textOf(page.fetch(new Request('https://bench.test/billing/account'))),
    entitlements: () => hookledger.entitlements(subject),
    view: () => pool.query('select * from current_entitlements where subject = $1', [subject]),
  }
  const times = new Map<string, number[]>()
  try {
    for (let call = -calls; call < calls; call++)
      for (const [name, read] of Object.entries(reads)) {
        const start = performance.now()
        await read()
        if (call >= 0) times.getOrInsert(name, []).push(performance.now() - start)
      }
  } finally {
    await hookledger.stop()
    await pool.end()
  }
  const [[, select], ...others] = [...times] as [[string, number[]], ...[string, number[]][]]
  return Object.fromEntries(
    others.map(([name, own]) => [`${name}_vs_select`, median(own) / median(select)]),
  )
}

/** The check of 100 products, which are the oldest of 2,000 prices. */
async function doctor({ pool, double, apiBase }: Shop): Promise<Figures> {
  const ids = Array.from({ length: 100 }, () => double.createPrice({ unitAmount: 100 }).id)
  const product = double.createProduct({ name: 'Other' }).id
  for (let prices = double.all('price').length; prices < 2000; prices++)
    double.createPrice({ product, unitAmount: 100 })
  const hookledger = createHookledger({
    database: pool,
    sources: { stripe: stripe({ signingSecrets: [secret], apiKey: 'sk_test_bench', apiBase }) },
    billing: {
      products: Object.fromEntries(
        ids.map((id, n) => [`pack${n}`, { ids: { stripe: id }, credits: { tokens: 1 } }]),
      ),
    },
  })
  const before = requestsOf(double)
  const [problem] = await catalogueProblems(partsOf(hookledger).config).finally(() =>
    hookledger.stop(),
  )
  if (problem !== undefined) throw new Error(problem)
  return { doctor_requests: requestsOf(double) - before }
}

/** The database's CPU time. The server counts it in steps of 10 ms, so short work is repeated. */
async function consolePages({ pool, meter, hookledger, rounds }: Shop): Promise<Figures> {
  const api = mountConsole(partsOf(hookledger), {
    authorize: () => ({ actor: 'bench', roles: ['admin'] }),
  })
  const get = (path: string) => () => textOf(api.fetch(new Request(`http://bench.test/api${path}`)))
  const cpuMs = async (times: number, work: Work): Promise<number> => {
    const all: number[] = []
    for (let round = 0; round < rounds; round++) {
      const cost = await meter.measure(async () => {
        for (let n = 0; n < times; n++) await work()
      })
      all.push(cost.cpu_ms / times)
    }
    return median(all)
  }
  const join = await cpuMs(10, () =>
    pool.query(
      'select p.*, o.subject from ledger_payments p join orders o using (order_id) order by decision_id desc',
    ),
  )
  const select = await cpuMs(5000, () => pool.query('select $1::text', [ada.email]))
  return {
    payments_export_vs_join: (await cpuMs(1, get('/export/payments.csv'))) / join,
    customers_export_vs_join: (await cpuMs(1, get('/export/customers.csv'))) / join,
    search_vs_select: (await cpuMs(20, get(`/search?q=${ada.email}`))) / select,
  }
}

async function keptBuffers({ meter, hookledger }: Shop): Promise<number> {
  return (await meter.measure(() => keepBuyers(partsOf(hookledger).database(), Infinity))).buffers
}

async function explainTeams({ pool, meter, hookledger }: Shop): Promise<Figures> {
  const parts = partsOf(hookledger)
  const { billing, orders } = parts.config
  const buyers = await packBuyers(pool, 50)
  const statements = async (into: string, members: readonly string[]): Promise<number> => {
    const client = await pool.connect()
    try {
      await client.query('begin')
      for (const from of members) await hookledger.mergeSubjects(client, { from, into, ...by })
      await client.query('commit')
    } finally {
      client.release()
    }
    const cost = await meter.measure(async () => {
      const found = await explain(parts.database(), into, undefined, billing?.catalogue, orders)
      if (found?.records.length !== members.length) throw new Error(`${into} lacks orders`)
    })
    return cost.statements
  }
  const [few, many] = [
    await statements('team:a', buyers.slice(0, 10)),
    await statements('team:b', buyers.slice(10)),
  ]
  return { explain_statements: many, explain_40_orders_vs_10: many / few }
}

async function erasures({ pool, meter, hookledger, rounds }: Shop): Promise<Figures> {
  const db = partsOf(hookledger).database()
  const ratios: number[] = []
  // The first turn does not count, because a connection compiles the functions at their first use.
  for (let turn = 0; turn <= rounds; turn++) {
    const [first = '', second = ''] = await packBuyers(pool, 2)
    const call = await meter.measure(() => hookledger.erase({ subject: first, ...by }))
    const command = await meter.measure(() =>
      applyErasure(db, { subject: second, confirm: second, ...by }),
    )
    if (turn > 0) ratios.push(command.cpu_ms / call.cpu_ms)
  }
  return { erase_apply_vs_erase: median(ratios) }
}

/** A manual run after one that has caught up. At 150 sales a day, both histories fill its share of 5,000 older orders. */
function reconcileBuffers(server: BenchServer, days: number): Promise<number> {
  return withDatabase(server, async (pool) => {
    const meter = await meterOf(server, pool)
    const served = await serveCopies(await fillShop(pool, 150, { days }), () => {})
    const hookledger = createShop(pool, served.url)
    const reconcile = async (): Promise<void> => {
      if (!(await hookledger.reconcile()).complete) throw new Error('the run is not complete')
    }
    try {
      await reconcile()
      return (await meter.measure(reconcile)).buffers
    } finally {
      await hookledger.stop()
      await served.close()
    }
  })
}

async function packBuyers(pool: pg.Pool, count: number): Promise<string[]> {
  const { rows } = await pool.query<{ subject: string }>(
    `select subject from orders where subject like 'user\\_%' and order_id like 'stripe:sale:cs%'
      except select from_subject from subject_merges order by 1 limit ${count}`,
  )
  if (rows.length < count) throw new Error('the shop has too few buyers: raise --records')
  return rows.map(({ subject }) => subject)
}

async function textOf(pending: Response | Promise<Response>): Promise<string> {
  const response = await pending
  const text = await response.text()
  if (!response.ok) throw new Error(text)
  return text
}
