/**
 * `hookledger drill`: proves the configuration's own workflows on a scratch database, with processes that are killed at
 * every named step. Exit 0 when everything that ran held and every promise had a case; 3 when not.
 */
import type { CommandDef } from 'citty'
import { runDrill } from '../../../testing/drill/drill.ts'
import { drillConfigOf } from '../../../testing/drill/drill-config.ts'
import { caseKinds, type CaseKind } from '../../../testing/drill/drill-case.ts'
import { destinationUrl } from '../../../testing/drill/drilled-options.ts'
import type { DrillWorld } from '../../../testing/drill/messages.ts'
import { drillHtml } from '../../../testing/drill/report/drill-html.ts'
import { drillJunit } from '../../../testing/drill/report/drill-junit.ts'
import { partsOf } from '../../../hookledger.ts'
import { migrate } from '../../../base/postgres/schema/migrate.ts'
import { flag, option } from '../../args.ts'
import { command, requireAmong, usageError, type CommandWorld } from '../../command.ts'
import { durationMs } from '../../time-option.ts'
import { withPool } from '../../project.ts'
import { readSetup } from './drill-setup.ts'
import { findConfigFile, loadConfig } from '../../config-file.ts'
import { worldVariable } from './drill-child.ts'
import { replayCommand } from './drill-replay.ts'
import { keyVariables } from '../../dev/simulated-variables.ts'
import { drillText } from '../../format/drill-text.ts'
import type { ExitCode } from '../../exit-codes.ts'
import { reportFile, writeReport } from '../../report-files.ts'

const kinds = ['pure', ...Object.keys(caseKinds).filter((kind) => kind !== 'plain')]
const scratchPool = { max: 2, applicationName: 'hookledger-drill', statementTimeoutMs: 60_000 }

/** The command. */
export const drillCommand: CommandDef = command(
  'Run crash drills on a scratch database; exit 3 if a guarantee fails',
  {
    budget: option(
      'Start no new case after this time, such as 45s or 10m (default: no limit)',
      'TIME',
    ),
    seed: option('Seed the event orders and samples (default: 1)', 'N'),
    case: option(
      'Run cases by name, or by its start, such as kill/R8.kill (separate with commas)',
      'NAME',
    ),
    'crash-points': flag(
      'Run only the six basic failures: three kills, concurrent copies, an early refund and a stopped worker',
    ),
    only: option(`Run only these kinds: ${kinds.join(', ')}`, 'KINDS'),
    setup: option(
      "Create the app's tables from this SQL file, such as the output of pg_dump",
      'FILE',
    ),
    'database-url': option(
      'Use this EMPTY database, which is wiped repeatedly (default: a temporary one)',
      'URL',
    ),
    junit: option('Write a JUnit report', 'FILE'),
    html: option('Write a self-contained HTML report', 'FILE'),
    verbose: flag(
      'Also show each guarantee, the names of cases, the recovery times and every case that was left out',
    ),
  },
  async ({ args, list, out, world }) => {
    const budgetMs = args.budget === undefined ? null : milliseconds(args.budget)
    const seed = args.seed === undefined ? 1 : wholeNumber(args.seed)
    requireAmong('only', 'kind', list('only'), kinds)
    const only = args.only === undefined ? null : (list('only') as (CaseKind | 'pure')[])
    const hasCrashPoints = args['crash-points'] === true
    if (hasCrashPoints && only !== null)
      throw usageError('use only one of --crash-points and --only')
    const databaseUrl = args['database-url']
    if (databaseUrl !== undefined) requireDatabaseUrl(databaseUrl)
    const file = findConfigFile(world.cwd, args.config)
    const runSetup = args.setup === undefined ? undefined : readSetup(world.cwd, args.setup)
    const junit = reportFile('junit', args.junit, world.cwd)
    const html = reportFile('html', args.html, world.cwd)
    shield(world.cwd)
    const loaded = await loadConfig(file, world.cwd)
    const drill = drillConfigOf(loaded.drill)
    const { config, options } = partsOf(loaded.hookledger)
    return withInterruption(async (signal) => {
      const report = await runDrill({
        config,
        drill,
        catalogue: {
          products: options.billing?.products ?? {},
          prices: loaded.simulatedPrices,
          subject: drill.subject || 'user:1',
        },
        budgetMs,
        seed,
        only,
        named: args.case === undefined && !hasCrashPoints ? null : list('case'),
        hasCrashPoints,
        databaseUrl,
        migrate: (url) =>
          withPool({ ...scratchPool, connectionString: url }, config.schemaName, async (db) => {
            await migrate(db, { environment: 'test', partitionsAheadDays: 3 })
          }),
        setup: (url) =>
          withPool({ ...scratchPool, connectionString: url }, config.schemaName, async (db) => {
            await (drill.setup ?? loaded.setup)?.({ query: (text) => db.query({ text }) })
            await runSetup?.(db)
          }),
        program: (drilled) => ({
          module: process.argv[1] ?? '',
          args: ['internal-drill', '--config', file],
          env: childEnvironment(world, drilled),
          cwd: world.cwd,
        }),
        replay: (name) =>
          replayCommand(world.program, name, {
            config: args.config ?? file,
            seed: String(seed),
            setup: args.setup,
            databaseUrl,
          }),
        progress: (text) => out.progress(args.verbose ? text : text.replace(/, \S+\/\S+/, '')),
        note: (text) => out.note(text),
        signal,
      })
      out.result(report, (safe, style) => drillText(safe, args.verbose === true, style))
      const unwritten = [
        writeReport(junit, () => drillJunit(report)),
        writeReport(html, () => drillHtml(report)),
      ].filter((why) => why !== null)
      for (const why of unwritten) out.error(why)
      // A report that is missing fails what would pass, and hides no fault.
      if (!report.go) return 3
      return unwritten.length === 0 ? 0 : 1
    })
  },
)

/**
 * The first signal lets the case in hand end and everything be removed, and decides the exit code; another one ends
 * the process.
 */
export async function withInterruption(
  work: (signal: AbortSignal) => Promise<ExitCode>,
): Promise<ExitCode> {
  const controller = new AbortController()
  let code: ExitCode | undefined
  const interrupt = (signal: NodeJS.Signals): void => {
    code = signal === 'SIGINT' ? 130 : 143
    controller.abort()
  }
  const signals = ['SIGINT', 'SIGTERM'] as const
  for (const signal of signals) process.once(signal, interrupt)
  try {
    const result = await work(controller.signal)
    return code ?? result
  } finally {
    for (const signal of signals) process.off(signal, interrupt)
  }
}

function milliseconds(text: string): number {
  const value = durationMs(/^\d+$/.test(text) ? `${text}s` : text)
  if (!Number.isFinite(value) || value === 0)
    throw usageError(`--budget must be a time such as 45s or 10m, not "${text}"`)
  return value
}

/** It is never shown: it may hold a password. */
export function requireDatabaseUrl(text: string): void {
  const url = URL.canParse(text) ? new URL(text) : null
  if (url === null || !/^postgres(ql)?:$/.test(url.protocol) || url.hostname === '')
    throw usageError(
      '--database-url must be a URL such as postgres://user:password@host:5432/database',
    )
}

function wholeNumber(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw usageError(`--seed must be a whole number, not "${text}"`)
  return Number(text)
}

const apiKey = 'sk_test_drill_only_0123456789'

/** Nothing that the configuration makes in this process may lead anywhere: only children connect, to the drill's own. */
export function shield(cwd: string): void {
  process.env['DATABASE_URL'] = 'postgresql://127.0.0.1:1/drill'
  process.env[worldVariable] = '{}'
  process.env['STRIPE_WEBHOOK_SECRET'] ||= 'whsec_drill_only_0123456789abcdef'
  process.env['DOWNLOAD_SECRET'] ||= 'drill_only_0123456789'
  // where the configuration reads a key, the provider's records are drilled: those of the drill's provider
  Object.assign(process.env, keyVariables(cwd, apiKey))
}

function childEnvironment(world: CommandWorld, drilled: DrillWorld): NodeJS.ProcessEnv {
  return {
    ...process.env,
    HOOKLEDGER_FAULT_PLAN: '',
    DATABASE_URL: drilled.databaseUrl,
    STRIPE_API_BASE: drilled.providerUrl,
    STRIPE_WEBHOOK_SECRET: drilled.stripeSecret,
    STRIPE_API_KEY: apiKey,
    SHOP_EMAIL_URL: destinationUrl(drilled, 'email'),
    [worldVariable]: JSON.stringify(drilled),
    ...(world.environment.noColor && { NO_COLOR: '1' }),
  }
}
