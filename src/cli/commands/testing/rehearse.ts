/** `hookledger rehearse`: plays customers' lives with the catalogue and orders, on the simulated Stripe, in a sandbox or from a recording. */
import { randomUUID } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import type { CommandDef } from 'citty'
import { drillConfigOf } from '../../../testing/drill/drill-config.ts'
import { parseRecording } from '../../../testing/rehearsal/recording.ts'
import { cleanSandbox, rehearse, type RehearsalInput } from '../../../testing/rehearsal/rehearse.ts'
import { countSteps } from '../../../testing/rehearsal/report.ts'
import type { Sandbox } from '../../../testing/rehearsal/sandbox.ts'
import { rehearsedParts } from '../../../testing/rehearsal/shop.ts'
import { flag, option } from '../../args.ts'
import { command, usageError, type CommandInput, type CommandWorld } from '../../command.ts'
import { findConfigFile, loadConfig } from '../../config-file.ts'
import type { ExitCode } from '../../exit-codes.ts'
import { rehearsalText } from '../../format/rehearsal-text.ts'
import { reportFile, writeReport, type ReportFile } from '../../report-files.ts'
import { requireDatabaseUrl, shield, withInterruption } from './drill.ts'

const options = {
  sandbox: flag(
    'Use the Stripe sandbox of HOOKLEDGER_SANDBOX_KEY; experimental (default: the simulated Stripe)',
  ),
  'built-in': flag('Play orders and a built-in catalogue, without a configuration'),
  only: option('Play only these lives and probes (separate with commas)', 'NAMES'),
  product: option('Play with these products (default: the first that fits each life)', 'NAMES'),
  'allow-endpoints': flag('Run although the sandbox has webhook endpoints'),
  record: option('Write a recording (default: one in .hookledger/ for a sandbox run)', 'FILE'),
  replay: option('Play a recording, without a network or configuration', 'FILE'),
  clean: flag('Only remove what killed runs left in the sandbox'),
  'database-url': option(
    'Use this EMPTY database, which is wiped (default: a temporary one)',
    'URL',
  ),
}

type Input = CommandInput<typeof options>

/** The command. */
export const rehearseCommand: CommandDef = command(
  "Play customers' lives with your catalogue and orders; exit 3 if a step differs",
  options,
  async (input) => {
    const { args, out } = input
    refuseTogether(args, 'replay', ['sandbox', 'record', 'clean', 'allow-endpoints', 'built-in'])
    refuseTogether(args, 'clean', ['only', 'product', 'record', 'database-url'])
    if (args['allow-endpoints'] && !args.sandbox)
      throw usageError('--allow-endpoints applies only to a sandbox: add --sandbox')
    if (args['database-url'] !== undefined) requireDatabaseUrl(args['database-url'])
    const sandbox = {
      base: 'https://api.stripe.com',
      key: process.env['HOOKLEDGER_SANDBOX_KEY'],
      allowsEndpoints: args['allow-endpoints'],
    }
    if (!args.clean) return play(input, args.sandbox ? sandbox : undefined)
    const leftBehind = await cleanSandbox(sandbox)
    out.result(
      { leftBehind },
      (safe) =>
        safe.leftBehind.map((each) => `Left behind: ${each}`).join('\n') ||
        'Nothing is left running.',
    )
    return leftBehind.length === 0 ? 0 : 1
  },
)

async function play(input: Input, sandbox: Sandbox | undefined): Promise<ExitCode> {
  const { args, list, out, world } = input
  const what = await load(input, sandbox)
  const file = reportFile('record', args.record ?? (sandbox && defaultRecording(world)), world.cwd)
  if (sandbox)
    out.warn(
      '--sandbox is experimental. Stop "stripe listen" first: it cannot be detected, and would forward the events.',
    )
  return withInterruption(async (signal) => {
    const { report, recording } = await rehearse(what, {
      only: args.only === undefined ? undefined : list('only'),
      products: args.product === undefined ? undefined : list('product'),
      databaseUrl: args['database-url'],
      signal,
      progress: (text) => out.progress(text),
      instruct:
        sandbox && world.stderr.isTTY === true && process.stdin.isTTY
          ? (text) => out.warn(text)
          : undefined,
    })
    out.result(report, rehearsalText)
    const unwritten = file && write(file, recording)
    if (unwritten) out.error(unwritten)
    else if (file) out.note(`Recording: ${relative(world.cwd, file.path)}`)
    const isContradicted =
      !sandbox && report.questions?.some(({ result }) => result === 'contradicts')
    if (countSteps(report.lives).differs > 0 || isContradicted) return 3
    return report.ok && !unwritten ? 0 : 1
  })
}

async function load({ args, world }: Input, sandbox: Sandbox | undefined): Promise<RehearsalInput> {
  shield(world.cwd)
  // The fence belongs to the app's own database.
  delete process.env['HOOKLEDGER_FENCE_FILE']
  if (args['built-in']) return { catalogue: 'built-in', orders: {}, sandbox }
  if (args.replay === undefined) {
    const { hookledger, simulatedPrices, drill } = await loadConfig(
      findConfigFile(world.cwd, args.config),
      world.cwd,
    )
    const { catalogue, hasOrders } = rehearsedParts(hookledger)
    const orders = hasOrders ? drillConfigOf(drill) : undefined
    return { catalogue, orders, prices: simulatedPrices, sandbox }
  }
  try {
    return { recording: parseRecording(readFileSync(resolve(world.cwd, args.replay))) }
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException
    throw syscall
      ? usageError(`--replay: ${args.replay} cannot be read (${code}); check the path`)
      : error
  }
}

/** Returns why the recording was not written, or null. */
function write(file: ReportFile, recording: () => string): string | null {
  try {
    const text = recording()
    return writeReport(file, () => text)
  } catch (error) {
    return (error as Error).message
  }
}

function defaultRecording({ environment: { dataDir } }: CommandWorld): string {
  mkdirSync(dataDir, { recursive: true })
  return join(dataDir, `rehearsal-${randomUUID().slice(0, 4)}.json`)
}

function refuseTogether(
  args: Readonly<Record<string, unknown>>,
  option: string,
  others: readonly string[],
): void {
  const other = others.find((name) => args[name])
  if (args[option] && other)
    throw usageError(`--${option} cannot be combined with --${other}: remove one of them`)
}
