/**
 * `hookledger problems list|show|assign|dismiss`: what differs, since when, who answers for it, until when.
 */
import type { CommandDef } from 'citty'
import { suggestion } from '../../../base/core/unknown-options.ts'
import { mainEvidence } from '../../../base/core/outline.ts'
import { isSettled } from '../../../base/core/finding-states.ts'
import { printable } from '../../../base/telemetry/printable.ts'
import type { Cause } from '../../../monitoring/health/causes/cause.ts'
import { findCauses } from '../../../monitoring/health/diagnose.ts'
import { total } from '../../../monitoring/health/signals/signal.ts'
import { casesOf } from '../../../monitoring/health/summary.ts'
import { allKinds, causeOf } from '../../../monitoring/registry/finding-kinds.ts'
import { recordOf } from '../../../engine/workflow/kinds/kind.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import {
  knownFindingKinds,
  operationOf,
  type FindingView,
} from '../../../operator/findings/findings.ts'
import { listFindings } from '../../../operator/findings/list.ts'
import { figures, isInternal } from '../../../operator/explain/timeline.ts'
import { flag, oneOf, option } from '../../args.ts'
import { command, commandGroup, usageError } from '../../command.ts'
import { warnUnknownOwner } from '../../filter-warnings.ts'
import {
  presentWordsOf,
  withPresentTitles,
  withPresentWords,
} from '../../../operator/findings/present-words.ts'
import { limitArg, rowLimit } from '../../limit.ts'
import { adviceText } from '../../format/advice-text.ts'
import type { Style } from '../../format/output.ts'
import { assignCommand, dismissCommand, idArg } from './finding-acts.ts'
import { requireEnough, requireFinding } from '../../named-finding.ts'
import { paymentLine, paymentLines, type PaymentLines } from '../../payment-lines.ts'
import { databaseCommand, withDatabase } from '../../project.ts'
import { joinLines, moment, plural, relative, tableOf } from '../../format/table.ts'

const states = ['open', 'repairing', 'closed', 'dismissed', 'all'] as const

const listCommand: CommandDef = databaseCommand(
  'List problems by due date',
  {
    state: oneOf('Filter by state (default: open and repairing)', states),
    kind: option('Filter by kind, such as paid_twice'),
    class: oneOf('Filter by class', ['lag', 'contradiction']),
    owner: option('Filter by owner'),
    order: option('Filter by order', 'ID'),
    account: option('Filter by connected account or merchant', 'ID'),
    overdue: flag('Show only overdue problems'),
    limit: limitArg,
    verbose: flag("Also show each problem's kind and its order's id"),
  },
  async ({ args, out, world, db, parts }) => {
    const limit = rowLimit(args.limit)
    if (args.kind !== undefined) await requireKind(db, args.kind)
    if (args.owner !== undefined) await warnUnknownOwner(out, db, parts.config, args.owner)
    const rows = await listFindings(db, {
      states: args.state === 'all' ? [] : args.state ? [args.state] : ['open', 'repairing'],
      kind: args.kind,
      class: args.class,
      owner: args.owner,
      orderId: args.order,
      account: args.account,
      overdue: args.overdue === true,
      limit: limit + 1,
    })
    const shown = await withPresentTitles(db, parts.config, rows.slice(0, limit))
    const orders = shown.flatMap((row) => row.order_id ?? [])
    const lineOf = out.json ? () => null : await paymentLines(db, parts, world, orders)
    const isCut = rows.length > limit
    out.rows(shown, (safe, style) => listText(safe, lineOf, isCut, args.verbose === true, style))
    const filters = [args.state, args.kind, args.class, args.owner, args.order, args.account]
    if (isCut) out.note(`only the first ${limit}: raise --limit to see more`)
    else if (!out.json && !args.overdue && !filters.some(Boolean)) {
      const { found } = await findCauses(db, parts.config, [], false, false)
      if (found.some(({ kind }) => kind !== 'finding') && total(found, casesOf) !== casesIn(shown))
        out.note(unlistedNote(found))
    }
  },
)

const showCommand: CommandDef = command(
  'Show a problem and its evidence',
  {
    id: idArg,
    verbose: flag('Also show its kind, its full id, and the effects and decisions in its evidence'),
  },
  async ({ args, out, world }) => {
    requireEnough(args.id)
    return withDatabase(world, args.config, async (db, { parts }) => {
      const wordsOf = presentWordsOf(db, parts.config)
      const finding = await withPresentWords(db, wordsOf, await requireFinding(db, args.id))
      const payment = out.json ? null : await paymentLine(db, parts, world, finding.order_id)
      out.result(finding, (safe, style) => findingText(safe, payment, args.verbose === true, style))
    })
  },
)

/** The commands about findings. */
export const findingsCommand: CommandDef = commandGroup(
  'List, show, assign and dismiss problems',
  { list: listCommand, show: showCommand, assign: assignCommand, dismiss: dismissCommand },
  'list',
)

/**
 * A mistyped kind would be told as "no problems".
 *
 * @throws HookledgerError HKL_CLI_USAGE for a kind that neither the engine makes nor a finding here has
 */
async function requireKind(db: Database, kind: string): Promise<void> {
  const known = await knownFindingKinds(db)
  if (known.includes(kind)) return
  const shown = kind.slice(0, 80)
  throw usageError(`no problem is of kind "${shown}"${suggestion(shown, known)}`)
}

/** As in `status`, the dead events of one sale are one problem. */
function casesIn(rows: readonly FindingView[]): number {
  return new Set(rows.map((row) => (row.kind === 'dead_event' && row.order_id) || row.finding_id))
    .size
}

function unlistedNote(causes: readonly Cause[]): string {
  const titles = causes.flatMap(({ kind, title }) => (kind === 'finding' ? [] : title))
  return printable(
    `hookledger status counts ${plural(total(causes, casesOf), 'problem')}, because it includes what has no row here, such as an event that is still retried: ${titles.join('; ')}`,
  )
}

function listText(
  rows: readonly FindingView[],
  lineOf: PaymentLines,
  isCut: boolean,
  isVerbose: boolean,
  style: Style,
): string {
  if (rows.length === 0)
    return 'no problems in this list; hookledger status also checks webhooks, hooks, disputes and skipped sales'
  const hasAccounts = new Set(rows.flatMap((row) => row.account ?? [])).size > 1
  const table = tableOf(rows, (row) => ({
    id: row.finding_id.slice(0, 8),
    problem: row.title,
    ...(isVerbose && { kind: row.kind }),
    severity: row.severity,
    state: row.state,
    about: lineOf(row.order_id) ?? aboutOf(row),
    ...(isVerbose && { order: row.order_id ?? '' }),
    ...(hasAccounts && { account: row.account ?? '' }),
    owner: row.owner,
    due: row.overdue ? style.bad(`overdue, ${relative(row.due_at)}`) : relative(row.due_at),
  }))
  const cases = casesIn(rows)
  const ofRows = cases === rows.length ? '' : `, with a row for each dead event`
  return `${isCut ? 'more than ' : ''}${plural(cases, 'problem')}${ofRows}\n${table}`
}

function endOf(row: FindingView): string[] {
  if (isSettled(row.dismissed_until)) return ['settled, unless its evidence changes']
  if (row.dismissed_until !== null)
    return [`dismissed until ${moment(row.dismissed_until)}, unless its evidence changes`]
  if (row.state === 'dismissed') return ['dismissed permanently']
  const why = row.closed_because === null ? '' : `: ${row.closed_because}`
  if (row.closed_at !== null) return [`ended ${moment(row.closed_at)}${why}`]
  const plan = `hookledger repair plan ${row.finding_id.slice(0, 8)}`
  const hasRepair = row.class === 'contradiction' && recordOf(allKinds, row.kind)?.repairs !== null
  const advice = adviceText(row.advice, row.finding_id)
  const isNamed = advice.includes(plan)
  return [`what to do: ${advice}`, ...(hasRepair && !isNamed ? [`preview a fix: ${plan}`] : [])]
}

function aboutOf(row: FindingView): string {
  if (row.order_id !== null) return `order ${row.order_id}`
  if (row.event_id !== null) return `event ${row.event_id}`
  const operation = operationOf(row)
  if (operation !== null) return `operation ${operation.slice(0, 8)}`
  return row.record === null ? '' : `${row.record.kind} ${row.record.id}`
}

function findingText(
  row: FindingView,
  payment: string | null,
  isVerbose: boolean,
  style: Style,
): string {
  const about = aboutOf(row)
  const hasEvent =
    row.event_id !== null && row.order_id !== null && (isVerbose || !isInternal(row.event_type))
  return joinLines([
    `${style.strong(row.title)} (${row.severity} severity, ${row.state})`,
    causeOf(row) ?? false,
    about !== '' && `about ${about}${hasEvent ? `, by ${row.event_type} ${row.event_id}` : ''}`,
    payment ?? false,
    ...endOf(row),
    ...figures(isVerbose ? row.evidence : mainEvidence(row.evidence)),
    `first seen ${moment(row.first_seen_at)}${isVerbose ? `, last ${moment(row.last_seen_at)}, ${plural(row.times_seen, 'time')}` : ''}`,
    `owner ${row.owner}, due ${moment(row.due_at)} (${row.overdue ? style.bad(`overdue, ${relative(row.due_at)}`) : relative(row.due_at)})`,
    row.record !== null && `compared with ${row.record.kind} ${row.record.id}`,
    row.account !== null && !('account' in Object(row.evidence)) && `account ${row.account}`,
    `timeline: hookledger explain ${row.order_id ?? row.event_id ?? operationOf(row) ?? row.finding_id}`,
    isVerbose && style.faint(`${row.kind} ${row.finding_id}`),
  ])
}
