/** `hookledger billing import|sync`. Both only preview unless `--apply` is given. */
import type { CommandDef } from 'citty'
import type { CommandOptions, Unfinished } from '../../import/billing/commands.ts'
import { importBilling, type ImportReport } from '../../import/billing/import.ts'
import { syncBilling, type SyncReport } from '../../import/billing/sync.ts'
import { HookledgerError } from '../../core/errors.ts'
import { RecordsError } from '../../workflow/records.ts'
import { command, commandGroup, usageError, type CommandWorld } from '../command.ts'
import type { ExitCode } from '../exit-codes.ts'
import type { Output } from '../format/output.ts'
import { plural } from '../format/table.ts'
import { withDatabase, type Parts } from '../project.ts'
import { cancelCommand, refundCommand } from './billing-actions.ts'
import { actorOf } from './replay.ts'

const commonArgs = {
  apply: { type: 'boolean', description: 'Make the changes (default: preview only)' },
  source: {
    type: 'string',
    description: 'Limit it to one source (default: all)',
    valueHint: 'NAME',
  },
  reason: {
    type: 'string',
    description: 'Record this reason in the audit log (default: the command)',
  },
  actor: { type: 'string', description: 'Record this actor in the audit log (default: OS user)' },
} as const

const importCommand: CommandDef = command(
  {
    name: 'import',
    description: 'Import current subscriptions and past sales, without credits or hooks',
  },
  {
    ...commonArgs,
    'take-over': {
      type: 'string',
      description: "Move this workflow's objects and access to billing (default: skip them)",
      valueHint: 'WORKFLOW',
    },
    link: {
      type: 'boolean',
      description: 'Link customers that have exactly one subject (default: false)',
    },
  },
  (input) => {
    const { 'take-over': takeOver, link } = input.args
    return run(
      input,
      'import',
      (parts, options) => importBilling(parts, { ...options, takeOver, link }),
      importLines,
    )
  },
)

const syncCommand: CommandDef = command(
  {
    name: 'sync',
    description: 'Apply the current catalogue to past sales and running subscriptions',
  },
  {
    ...commonArgs,
    'grant-credits': {
      type: 'boolean',
      description: 'Grant credits that past sales lack (default: list those sales and exit 3)',
    },
  },
  (input) => {
    const grantCredits = input.args['grant-credits']
    return run(
      input,
      'sync',
      (parts, options) => syncBilling(parts, { ...options, grantCredits }),
      syncLines,
    )
  },
)

/** The commands about the catalogue. */
export const billingCommand: CommandDef = commandGroup(
  {
    name: 'billing',
    description: 'Import customers, apply a corrected catalogue, refund or cancel',
  },
  { import: importCommand, sync: syncCommand, refund: refundCommand, cancel: cancelCommand },
)

interface Invocation {
  readonly args: {
    readonly [Name in 'config' | 'source' | 'reason' | 'actor']?: string | undefined
  } & { readonly apply?: boolean | undefined }
  readonly out: Output
  readonly world: CommandWorld
}

function run<
  Report extends {
    readonly applied: boolean
    readonly unfinished: readonly Unfinished[]
    readonly missing_credits?: readonly object[]
  },
>(
  { args, out, world }: Invocation,
  name: string,
  work: (parts: Parts, options: CommandOptions) => Promise<Report>,
  linesOf: (report: Report) => string[],
): Promise<ExitCode> {
  const by = { reason: args.reason ?? `billing ${name}`, actor: args.actor ?? actorOf(world) }
  if (by.reason.trim() === '' || by.actor.trim() === '')
    throw usageError('--reason and --actor must not be empty')
  return withDatabase(world, args.config, async (_, { parts }) => {
    try {
      const report = await work(parts, {
        apply: args.apply === true ? by : undefined,
        source: args.source,
        onProgress: (checked) => out.progress(`${checked} checked`),
      })
      out.result(report, (safe) =>
        [
          ...linesOf(safe),
          ...section(
            'Not finished',
            safe.unfinished.map(({ id, reason }) => `${id}: ${reason}`),
          ),
          ...(safe.applied ? [] : ['This was a preview. Add --apply to make the changes.']),
        ].join('\n'),
      )
      const { applied, unfinished, missing_credits: missing = [] } = report
      return (applied && unfinished.length > 0) || missing.length > 0 ? 3 : 0
    } catch (cause) {
      if (!(cause instanceof RecordsError)) throw cause
      const code = cause.trouble === 'refused' ? 'HKL_BILLING_REFUSED' : 'HKL_BILLING_UNAVAILABLE'
      throw new HookledgerError(code, `${cause.message}. Run the command again to continue`, {
        cause,
      })
    } finally {
      await parts.close()
    }
  })
}

function importLines(report: ImportReport): string[] {
  const found = `${plural(report.subscriptions, 'subscription')} and ${plural(report.sales, 'sale')}`
  const verb = !report.applied
    ? 'Would import'
    : report.unfinished.length > 0
      ? 'Submitted'
      : 'Imported'
  return [
    `${verb} ${found} (${report.taken_over} taken over).`,
    `Skipped: ${report.already_recorded} already recorded, ${report.foreign} of other apps.`,
    ...Object.entries(report.owned).map(
      ([workflow, count]) =>
        `Skipped: ${count} of workflow ${workflow}; move them with --take-over ${workflow}.`,
    ),
    ...section('Prices that are not in the catalogue', report.unknown_prices),
    ...section(
      'Customer links',
      report.links.map(({ customer, subject }) => `${customer}: ${subject}`),
    ),
    ...section('Customers with several subjects, not linked', report.ambiguous_customers),
  ]
}

function syncLines({ checked, changes, missing_credits: missing }: SyncReport): string[] {
  const lines = changes.map(
    ({ order, subject, change }) => `${order} (${subject ?? 'no subject'}): ${change}`,
  )
  return [
    `Checked ${plural(checked, 'order')}${lines.length + missing.length === 0 ? ': nothing to change' : ''}.`,
    ...section('Changes', lines),
    ...section(
      'Sales that lack credits of their product; --grant-credits grants them, less refunds',
      missing.map(({ order, subject, credits }) => `${order} (${subject}): ${credits}`),
    ),
  ]
}

function section(title: string, lines: readonly string[]): string[] {
  if (lines.length === 0) return []
  const more = lines.length > 50 ? [`and ${lines.length - 50} more (--json lists all)`] : []
  return [
    `${title} (${lines.length}):`,
    ...[...lines.slice(0, 50), ...more].map((line) => `  ${line}`),
  ]
}
