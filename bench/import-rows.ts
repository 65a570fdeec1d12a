/** `import-rows`: the time and memory of a repeated `billing import --rows` that has nothing to change. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { serveStripeDouble } from '../src/testing/simulators/stripe/serve.ts'
import { createStripeDouble } from '../src/testing/simulators/stripe/stripe-double.ts'
import { migrateInbox } from './contestants/inbox.ts'
import { median, rounded } from './figures.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, dropSchemas } from './server.ts'

const limitMb = 300
const subscriberEvery = 50

interface Run {
  readonly seconds: number
  readonly peakMb: number
  readonly progressLines: number
  readonly booked: number
}

interface Result {
  readonly rows: number
  readonly first_seconds: number
  readonly seconds: number
  readonly peak_mb: number
  readonly progress_lines: number
}

/** Measures `--records` rows, and a tenth as many. */
export async function benchImportRows(context: BenchContext): Promise<Report> {
  const { records } = context.options
  const small = await measure(context, Math.ceil(records / 10))
  const large = await measure(context, records)
  return {
    bench: 'import-rows',
    unit: 'seconds of the whole command, median',
    conditions: { subscribers: `1 in ${subscriberEvery}` },
    results: [small, large],
    ratios: {
      limit_vs_growth: rounded(12 / (large.seconds / small.seconds)),
      limit_vs_peak_memory: rounded(limitMb / large.peak_mb),
    },
    floors: { limit_vs_growth: 1, limit_vs_peak_memory: 1 },
  }
}

async function measure({ server, options, log }: BenchContext, rows: number): Promise<Result> {
  const schema = `import_rows_${process.pid}`
  const pool = createBenchPool(server.url, 2)
  const double = createStripeDouble({
    signingSecret: 'whsec_bench_0123456789',
    clock: () => Date.now() - 86_400_000,
  })
  double.createPrice({ id: 'price_pro', unitAmount: 2000, interval: 'month' })
  const subscribers = Array.from({ length: Math.floor(rows / subscriberEvery) }, () => {
    const { id: customer } = double.createCustomer()
    double.createSubscription({ customer, price: 'price_pro' })
    return customer
  })
  const served = await serveStripeDouble(double)
  const folder = await mkdtemp(join(tmpdir(), 'hookledger-bench-'))
  try {
    await (await migrateInbox({ pool, schema })).stop()
    await pool.query(`create table ${schema}.teams (id int, customer text, plan text)`)
    await pool.query(
      `insert into ${schema}.teams select n, coalesce(c.id, 'cus_idle_' || n), case when c.id is not null then 'pro' end
      from generate_series(1, $1::int) n left join unnest($2::text[]) with ordinality c(id, n) using (n)`,
      [rows, subscribers],
    )
    const file = join(folder, 'teams.sql')
    await writeFile(
      file,
      `select 'team:' || id as subject, customer, plan as product, 1 + id % 5000 as "balance.tokens" from ${schema}.teams`,
    )
    const env = { BENCH_URL: server.url, BENCH_SCHEMA: schema, BENCH_API: served.url }
    const first = await runImport(file, env)
    log(`${rows} rows imported in ${rounded(first.seconds)} s`)
    const runs: Run[] = []
    while (runs.length < options.rounds) runs.push(await runImport(file, env))
    if (first.booked !== rows || runs.some(({ booked }) => booked > 0))
      throw new Error('the first run must book every balance, and the others none')
    return {
      rows,
      first_seconds: rounded(first.seconds),
      seconds: rounded(median(runs.map(({ seconds }) => seconds))),
      peak_mb: Math.round(Math.max(...runs.map(({ peakMb }) => peakMb))),
      progress_lines: runs[0]?.progressLines ?? 0,
    }
  } finally {
    await Promise.all([pool.end(), served.close(), rm(folder, { recursive: true })])
    await dropSchemas(server.url, [schema])
  }
}

/** Runs the command in a process of its own, so that its memory is its own. */
async function runImport(file: string, env: NodeJS.ProcessEnv): Promise<Run> {
  const path = (name: string): string => fileURLToPath(new URL(name, import.meta.url))
  const args = ['billing', 'import', '--rows', file, '--exported', 'now', '--apply', '--json']
  const started = performance.now()
  const child = spawn(
    process.execPath,
    [path('export-child.js'), ...args, '--config', path('import-rows.config.js')],
    { env: { ...process.env, ...env } },
  )
  const [report, messages] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ])
  if (child.exitCode !== 0) throw new Error(`the import failed: ${messages}${report.slice(-2000)}`)
  const lines = messages.split('\n')
  return {
    seconds: (performance.now() - started) / 1000,
    peakMb: Number(lines.at(-1)),
    progressLines: lines.filter((line) => /^\d+ /.test(line)).length,
    booked: (JSON.parse(report) as { booked: number }).booked,
  }
}
