/** `hookledger billing import|sync`. Both only preview unless `--apply` is given. */
import type { CommandDef } from 'citty'
import type { CommandOptions, Unfinished } from '../../../billing/import/commands.ts'
import { importBilling } from '../../../billing/import/import.ts'
import { syncBilling } from '../../../billing/import/sync.ts'
import {
  importRows,
  InvalidRows,
  isMatched,
  type RowsOptions,
} from '../../../billing/import/rows/import-rows.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import {
  endSubscriptions,
  type EndedSubscriptions,
} from '../../../billing/repairs/end-subscriptions.ts'
import { endingProblems } from '../../../billing/rules/subscription/memo.ts'
import { syncProblems } from '../../../billing/rules/routing.ts'
import { flag, oneOf, option } from '../../args.ts'
import { command, commandGroup, usageError, type CommandInput } from '../../command.ts'
import type { ExitCode } from '../../exit-codes.ts'
import {
  importLines,
  problemsText,
  rowsLines,
  section,
  syncLines,
} from '../../format/import-text.ts'
import { withDatabase, type Parts } from '../../project.ts'
import { optionalTime, timeOption } from '../../time-option.ts'
import { cancelCommand, refundCommand } from './billing-actions.ts'
import { moveCommand } from './corrections.ts'
import { actorOf } from '../../actor.ts'
import { keepTerms, type KeptTerms } from '../../../billing/import/keep-terms.ts'

const commonArgs = {
  apply: flag('Make the changes (default: preview only)'),
  source: option('Limit it to one source (default: all)', 'NAME'),
  reason: option('Record this reason in the audit log (default: the command)'),
  actor: option('Record this actor in the audit log (default: OS user)'),
}

const importCommand: CommandDef = command(
  "Import subscriptions and past sales without hooks, and match the app's rows",
  {
    ...commonArgs,
    'take-over': option(
      "Move this workflow's objects and access to billing (default: skip them)",
      'WORKFLOW',
    ),
    link: flag(
      "Link each of the provider's customers that belongs to exactly one of yours (default: false)",
    ),
    rows: option(
      "Link, grant and match balances from the app's rows: a .sql query, CSV or JSON",
      'FILE',
    ),
    exported: option(
      'With --rows, state when the export began, in UTC unless it has a zone (required for a data file with balances)',
      'TIME',
    ),
    settle: option(
      'With --rows, skip customers with a sale or refund this recent (default: 60s, or 2s on the simulated Stripe of dev)',
      'TIME',
    ),
    finish: flag('With --rows and --apply, end the move if nothing differs (default: false)'),
  },
  async (input) => {
    const { 'take-over': takeOver, link, rows: file, settle, finish, apply } = input.args
    const exportedAt = optionalTime('exported', input.args.exported)
    if (file === undefined) {
      if (exportedAt !== undefined || settle !== undefined || finish === true)
        throw usageError('--exported, --settle and --finish need --rows')
      return run(input, 'import', importBilling, { takeOver, link }, importLines)
    }
    if (link === true) throw usageError('--rows excludes --link: the rows say whom to link')
    if (finish === true && apply !== true) throw usageError('--finish needs --apply')
    if (exportedAt !== undefined && exportedAt.getTime() > Date.now())
      throw usageError('--exported is in the future: add its zone, as in 2027-01-31T14:00+01:00')
    const settledAt = timeOption('settle', settle ?? '60s').getTime()
    const settleMs = Date.now() - settledAt
    if (settleMs < 0) throw usageError('--settle must be a duration such as 60s or 5m')
    try {
      return await run(
        input,
        'import',
        (parts, options: RowsOptions) => {
          // Only the simulator has no lag under dev, and it delivers to both handlers at once.
          const isSimulated = parts.isDev && parts.config.reconcileByHand.lagMs === 0
          const isShort = settle === undefined && isSimulated
          return importRows(parts, isShort ? { ...options, settleMs: 2000 } : options)
        },
        { takeOver, file, exportedAt, settleMs, finish },
        (report) => [...importLines(report), ...rowsLines(report, finish === true)],
        isMatched,
      )
    } catch (error) {
      if (!(error instanceof InvalidRows)) throw error
      input.out.result({ problems: error.problems }, ({ problems }) => problemsText(problems))
      return 2
    }
  },
)

const syncCommand: CommandDef = command(
  'Apply the current catalogue to past sales and running subscriptions',
  {
    ...commonArgs,
    'grant-credits': flag(
      'Grant credits that past sales lack (default: list those sales and exit 3)',
    ),
    'include-skipped': flag(
      'With --grant-credits or --problem unknown_price, also grant to buyers who may have had those credits (default: list them and exit 3)',
    ),
    lower: flag(
      'Also take from past purchases the access that the catalogue no longer gives (default: list those purchases)',
    ),
    problem: oneOf(
      'Give only what the orders with this problem lack, and take nothing from a sale; for source_removed and refunded_but_running, only end their subscriptions (default: all changes)',
      [...syncProblems, ...endingProblems],
    ),
    'keep-terms': flag(
      'Change no sale, and stop reporting what earlier buyers lack (default: false)',
    ),
  },
  (input) => {
    const { 'grant-credits': grantCredits, 'include-skipped': includeSkipped } = input.args
    const { 'keep-terms': keeps, problem, lower } = input.args
    if (lower === true && (keeps === true || problem !== undefined))
      throw usageError(
        '--lower excludes --keep-terms and --problem, which take nothing from a sale',
      )
    if (includeSkipped === true && grantCredits !== true && problem !== 'unknown_price')
      throw usageError('--include-skipped needs --grant-credits or --problem unknown_price')
    if (grantCredits === true && (problem ?? 'credit_missing') !== 'credit_missing')
      throw usageError(`--problem ${problem} excludes --grant-credits`)
    if (problem === 'source_removed' || problem === 'refunded_but_running') {
      if (keeps === true) throw usageError(`--keep-terms excludes --problem ${problem}`)
      return run(input, 'sync', endSubscriptions, { problem }, endedLines)
    }
    if (keeps !== true)
      return run(
        input,
        'sync',
        syncBilling,
        { grantCredits, includeSkipped, lower, problem },
        (report) => syncLines(report, problem),
      )
    if (grantCredits === true) throw usageError('--keep-terms excludes --grant-credits')
    if (problem === 'unknown_price')
      throw usageError('--keep-terms excludes --problem unknown_price')
    return run(input, 'sync', keepTerms, { problem }, keptLines)
  },
)

function endedLines({ ending }: EndedSubscriptions): string[] {
  if (ending.length === 0)
    return ['No subscription needs an end. Right after a change, run hookledger reconcile first.']
  return section(
    'Set to end, without a call to the provider',
    ending.map(({ order, subject, until }) => `${order} (${subject}): ${until}`),
  )
}

function keptLines({ kept }: KeptTerms): string[] {
  if (kept.length === 0)
    return [
      'No buyer is reported to lack anything. Right after a deploy, run hookledger reconcile first.',
    ]
  return section(
    'Keeping their terms',
    kept.map(({ order, subject, lacks }) => `${order} (${subject}): without ${lacks}`),
  )
}

/** The commands about the catalogue. */
export const billingCommand: CommandDef = commandGroup(
  'Import customers, apply a corrected catalogue, refund, cancel or move',
  {
    import: importCommand,
    sync: syncCommand,
    refund: refundCommand,
    cancel: cancelCommand,
    move: moveCommand,
  },
)

function run<
  Report extends {
    readonly applied: boolean
    readonly unfinished: readonly Unfinished[]
    readonly missing_credits?: readonly object[]
    readonly reopened?: readonly object[]
  },
  Own,
>(
  { args, out, world }: CommandInput<typeof commonArgs>,
  name: string,
  work: (parts: Parts, options: CommandOptions & NoInfer<Own>) => Promise<Report>,
  own: Own,
  linesOf: (report: Report) => string[],
  isDone = ({
    applied,
    unfinished,
    missing_credits: missing = [],
    reopened = [],
  }: Report): boolean =>
    !(applied && unfinished.length > 0) && missing.length + reopened.length === 0,
): Promise<ExitCode> {
  const by = { reason: args.reason ?? `billing ${name}`, actor: args.actor ?? actorOf(world) }
  if (by.reason.trim() === '' || by.actor.trim() === '')
    throw usageError('--reason and --actor must not be empty')
  return withDatabase(world, args.config, async (_, { parts }) => {
    try {
      const report = await work(parts, {
        ...own,
        apply: args.apply === true ? by : undefined,
        source: args.source,
        onProgress: (count, what = 'checked') => out.progress(`${count} ${what}`),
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
      return isDone(report) ? 0 : 3
    } catch (cause) {
      if (!(cause instanceof RecordsError)) throw cause
      const code = cause.trouble === 'refused' ? 'HKL_BILLING_REFUSED' : 'HKL_BILLING_UNAVAILABLE'
      throw new HookledgerError(code, `${cause.message}. Run the command again to continue`, {
        cause,
      })
    }
  })
}
