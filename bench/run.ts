/** Runs one benchmark and prints its report. */
import { parseArgs } from 'node:util'
import { cpus } from 'node:os'
import { benchAccept } from './accept.ts'
import { benchAccount } from './account.ts'
import { benchBacklog } from './backlog.ts'
import { benchBilling } from './billing.ts'
import { benchBusyShop } from './busy-shop/busy-shop.ts'
import { benchErasure } from './busy-shop/erasure.ts'
import { startMeteredServer } from './busy-shop/server.ts'
import { benchColdImport } from './cold-import.ts'
import { benchConsole } from './console.ts'
import { benchDispatch } from './dispatch.ts'
import { benchEveryday } from './everyday.ts'
import { benchHotOrder } from './hot-order.ts'
import { benchHotSubject } from './hot-subject/hot-subject.ts'
import { benchImportRows } from './import-rows.ts'
import { benchClient, benchInline } from './inline.ts'
import { benchLatency } from './latency.ts'
import { benchLockedAccount } from './locked-account.ts'
import { benchPrisma } from './prisma.ts'
import { benchProcess } from './process.ts'
import { benchQuietDay } from './quiet-day/quiet-day.ts'
import { benchReconcile } from './reconcile.ts'
import { benchReconcileRows } from './reconcile-rows.ts'
import { benchLaunchDay } from './launch-day/launch-day.ts'
import { benchRenewalDay } from './renewal-day/renewal-day.ts'
import { belowFloor, type BenchContext, type BenchOptions, type Report } from './report.ts'
import { startBenchServer } from './server.ts'
import { benchEndToEnd, benchWorkers } from './end-to-end/end-to-end.ts'
import { benchSources } from './sources.ts'
import { benchSupport } from './support.ts'
import { benchSuspects } from './suspects.ts'
import { benchUsage } from './usage/usage.ts'
import { benchTakings } from './takings.ts'
import { benchUnserved } from './unserved.ts'
import { benchYears } from './years.ts'
import { benchIdle } from './idle.ts'
import { benchSlowHandler } from './slow-handler.ts'

const benches: Readonly<Record<string, (context: BenchContext) => Promise<Report>>> = {
  'end-to-end': benchEndToEnd,
  idle: benchIdle,
  'quiet-day': benchQuietDay,
  workers: benchWorkers,
  'cold-import': benchColdImport,
  accept: benchAccept,
  inline: benchInline,
  client: benchClient,
  sources: benchSources,
  process: benchProcess,
  prisma: benchPrisma,
  latency: benchLatency,
  'slow-handler': benchSlowHandler,
  backlog: benchBacklog,
  suspects: benchSuspects,
  'hot-order': benchHotOrder,
  dispatch: benchDispatch,
  'reconcile-rows': benchReconcileRows,
  reconcile: benchReconcile,
  console: benchConsole,
  support: benchSupport,
  'import-rows': benchImportRows,
  account: benchAccount,
  billing: benchBilling,
  'hot-subject': benchHotSubject,
  'locked-account': benchLockedAccount,
  'renewal-day': benchRenewalDay,
  'launch-day': benchLaunchDay,
  usage: benchUsage,
  takings: benchTakings,
  unserved: benchUnserved,
  years: benchYears,
  'busy-shop': benchBusyShop,
  erasure: benchErasure,
  everyday: benchEveryday,
}

/** Defaults that keep a run to about five minutes. */
const smaller: Readonly<
  Record<string, Partial<Record<'events' | 'rounds' | 'backlog' | 'seconds' | 'records', string>>>
> = {
  'end-to-end': { events: '1000', rounds: '5' },
  inline: { events: '2000', rounds: '9' },
  client: { events: '2000', rounds: '9' },
  prisma: { events: '300', rounds: '5' },
  suspects: { events: '1000' },
  workers: { events: '3000' },
  'renewal-day': { events: '2000', rounds: '1' },
  'launch-day': { events: '2000', rounds: '1' },
  'locked-account': { seconds: '10', rounds: '1' },
  dispatch: { events: '6000' },
  'hot-subject': { rounds: '5' },
  backlog: { backlog: '100000' },
  // Both histories must be longer than the 20,000 rows that one page of a list scans.
  takings: { records: '60000' },
  unserved: { records: '700000' },
  years: { records: '250000' },
  erasure: { records: '200', rounds: '3' },
  everyday: { records: '100', rounds: '3' },
  'busy-shop': { records: '2000', rounds: '1' },
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      json: { type: 'boolean', default: false },
      prepared: { type: 'boolean', default: false },
      events: { type: 'string' },
      only: { type: 'string' },
      releases: { type: 'string', default: '0.13.0' },
      rounds: { type: 'string' },
      seconds: { type: 'string' },
      backlog: { type: 'string' },
      records: { type: 'string' },
      workers: { type: 'string', default: '1' },
      provider: { type: 'string', default: 'stripe' },
    },
  })
  const run = benches[positionals[0] ?? '']
  if (run === undefined) {
    process.stderr.write(
      `usage: npm run bench -- ${Object.keys(benches).join('|')} [--json] [--rounds N] [--events N]\n`,
    )
    return 2
  }
  const defaults = smaller[positionals[0] ?? '']
  const options: BenchOptions = {
    json: values.json,
    prepared: values.prepared,
    events: positive(values.events ?? defaults?.events ?? '20000'),
    only: values.only?.split(','),
    releases: values.releases === 'none' ? [] : values.releases.split(','),
    rounds: positive(values.rounds ?? defaults?.rounds ?? '3'),
    seconds: positive(values.seconds ?? defaults?.seconds ?? '8'),
    backlog: positive(values.backlog ?? defaults?.backlog ?? '1000000'),
    records: positive(values.records ?? defaults?.records ?? '100000'),
    workers: positive(values.workers),
    provider: values.provider,
  }
  const server = await ([benchBusyShop, benchErasure, benchEveryday].includes(run)
    ? startMeteredServer()
    : startBenchServer())
  try {
    const report = await run({ server, options, log: (line) => process.stderr.write(`${line}\n`) })
    await print(report, await server.conditions(), options)
    const below = belowFloor(report)
    for (const line of below) process.stderr.write(`${line}\n`)
    return below.length === 0 ? 0 : 3
  } finally {
    await server.stop()
  }
}

async function print(
  report: Report,
  database: Readonly<Record<string, string>>,
  options: BenchOptions,
): Promise<void> {
  const conditions = {
    ...report.conditions,
    date: new Date().toISOString().slice(0, 10),
    node: process.version,
    cpus: `${cpus().length} × ${cpus()[0]?.model ?? 'unknown'}`,
    rounds: String(options.rounds),
    ...database,
  }
  const whole = { ...report, conditions }
  if (options.json) return void process.stdout.write(`${JSON.stringify(whole, null, 2)}\n`)
  process.stdout.write(`${report.bench}, ${report.unit}\n`)
  for (const result of report.results) process.stdout.write(`  ${JSON.stringify(result)}\n`)
  for (const [name, ratio] of Object.entries(report.ratios)) {
    const floor = report.floors[name]
    process.stdout.write(`  ${name} ${ratio}${floor === undefined ? '' : ` (floor ${floor})`}\n`)
  }
  for (const [name, value] of Object.entries(conditions))
    process.stdout.write(`  ${name}: ${value}\n`)
}

function positive(text: string): number {
  const value = Number(text)
  if (Number.isSafeInteger(value) && value > 0) return value
  throw new Error(`"${text}" must be a positive integer`)
}

process.exitCode = await main()
