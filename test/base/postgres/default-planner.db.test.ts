// @module-tag slow
// @module-tag isolated
/**
 * By default, PostgreSQL compiles each statement whose estimated cost exceeds `jit_above_cost`, which can take
 * seconds for a query of milliseconds. This judges the plans that really ran, on an app's own pool, whose
 * sessions Hookledger may not configure.
 */
import { createHookledger, stripe } from 'hookledger'
import { simulateStripe } from 'hookledger/testing'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { fillBilling } from '../../../bench/console-billing-data.ts'
import { fillLedger } from '../../../bench/console-data.ts'
import { apiRoutes } from '../../../src/operator/api/routes.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { exportNames } from '../../../src/operator/ledger/export.ts'
import { mountConsole } from '../../../src/web/hosts/console/console.ts'
import { run } from '../../cli/memory-world.ts'
import { blocks, headings, page, pages, section } from '../../docs/pages.ts'
import { createExplainingPool } from '../../support/captured-plans.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import { shopOptions } from '../../support/shop.ts'
import { writeTemporary } from '../../support/temporary-file.ts'

const reference = section(page('docs/reference/database.md').text, 'Tables and views')
const views = headings(reference)
  .map(({ title }) => title)
  .filter((name) => section(reference, name).trim().startsWith('A view'))
const queries = [
  ...[...views, 'usage_totals', 'usage_sends'].map(
    (name) => `select * from hookledger.${name} limit 1000`,
  ),
  ...pages()
    .flatMap(blocks)
    .filter(
      ({ language, text }) =>
        language === 'sql' && /^(?:select|with|--)[\s\S]*from hookledger\.\w+(?![\w(])/.test(text),
    )
    .map(({ text }) => text),
]

const by = '--reason test --actor test'
const commands = [
  ...['status', 'doctor', 'audit', 'explain order-77', 'explain evt_77', 'explain user:76'],
  ...['payments count', 'payments list', 'problems list --state all', 'problems show {finding_id}'],
  ...['dead list', 'dead errors', 'outbox list --state all', 'outbox show {operation_id}'],
  ...exportNames.map((name) => `export ${name} --since 1d`),
  ...['billing import', 'billing sync', 'erase user:76', 'prune', 'migrate', 'reconcile'],
  'replay --dry-run --since 2h',
  `problems assign {finding_id} --owner ada ${by}`,
  `problems dismiss {finding_id} --until ${new Date(Date.now() + 7 * 86_400_000).toISOString().slice(0, 10)} ${by}`,
  `outbox retry --destination email ${by}`,
  `grant user:76 --entitlement pro --until never ${by}`,
  `credits grant user:76 tokens 5 --key a ${by}`,
  `credits take-back user:76 tokens 5 --key b --apply ${by}`,
  `subject link cus_76 user:76 ${by}`,
  `subject merge user:71 user:76 ${by}`,
]

describe.each([
  ['a new database without statistics', 1000, false],
  ['an analyzed database of 20,000 orders', 20_000, true],
])('%s', (_, orders, isAnalyzed) => {
  let database, simulated, pool, plans, ids
  const create = () =>
    createHookledger({
      ...shopOptions,
      sources: { stripe: stripe(simulated.options) },
      billing: { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens: 100 } } } },
      reconcile: { callsPerSecond: 1000 },
      database: pool,
    })
  const filled = (text) => text.replaceAll(/\{(\w+)\}/g, (_, name) => encodeURIComponent(ids[name]))
  const compiled = () =>
    plans
      .splice(0)
      .flatMap(({ text, cost, hasJit }) =>
        hasJit && cost > 100_000 ? `cost ${cost}: ${text}` : [],
      )

  beforeAll(async () => {
    database = await createHookledgerDatabase()
    simulated = await simulateStripe()
    // The plans are those of `jit = on`, but the test spends no time on compiling them.
    ;({ pool, plans } = createExplainingPool(database, { jit: 'on', jit_expressions: 'off' }))
    await partsOf(create()).register()
    const admin = database.pool({ options: '-c jit=off' })
    const tables = await admin.query(
      `select oid::regclass as name from pg_class where relkind = 'r' and relnamespace = 'hookledger'::regnamespace`,
    )
    for (const { name } of tables.rows)
      await admin.query(`alter table ${name} set (autovacuum_enabled = off)`)
    await fillLedger(admin, 'hookledger', { events: 3 * orders, orders })
    await fillBilling(admin, 'hookledger', orders)
    if (isAnalyzed) await admin.query('analyze')
    const { rows } = await admin.query(`select finding_id, operation_id, 'order-77' as order_id,
        'user:76' as subject, 'evt_77' as event_id, 'stripe:acct_bench:test' as source, 'license' as name
      from hookledger.findings f, hookledger.outbox where f.state = 'open' limit 1`)
    ids = rows[0]
  }, 600_000)
  beforeEach(() => void plans.splice(0))
  afterAll(() => Promise.all([simulated.close(), database.drop()]))

  it('would notice a costly plan', async () => {
    await pool.query(
      'select count(*) from generate_series(1, 1e9::int) where random() > 2 and now() is null',
    )
    expect(compiled()).toHaveLength(1)
  })

  it('compiles no documented view or query', async () => {
    for (const text of queries) await pool.query(`begin; ${text}\n; rollback`)
    expect(compiled()).toEqual([])
  })

  it("compiles nothing for the console's pages", async () => {
    const api = mountConsole(partsOf(create()), {
      authorize: () => ({ actor: 'test', roles: ['admin'] }),
    })
    for (const { method, path } of apiRoutes) {
      if (method !== 'GET' || /^\/export|bulk_id/.test(path)) continue
      const query =
        { '/search': '?q=order-77', '/takings/question': '?sale=cs_test_77' }[path] ?? ''
      const url = `http://localhost/api${filled(path + query)}`
      expect.soft((await api.fetch(new Request(url))).status, path).toBe(200)
    }
    expect(compiled()).toEqual([])
  })

  it.each(commands)('compiles nothing for %s', async (line) => {
    vi.stubGlobal('hookledger', create())
    const config = writeTemporary('export default globalThis.hookledger', 'config.mjs')
    const { code, stderr } = await run([...filled(line).split(' '), '--config', config])
    // With 3, a command has run and found something. The count exits with 1 until Stripe's lists were read.
    expect(line === 'payments count' ? [0, 1] : [0, 3], stderr).toContain(code)
    expect(plans).not.toEqual([])
    expect(compiled()).toEqual([])
  })
})
