/** `hookledger payments`: what your providers took, and what became of it. */
import type { CommandDef } from 'citty'
import { readPurchases } from '../../../operator/orders/purchases.ts'
import {
  confirmSales,
  findSale,
  saleOf,
  type SaleToConfirm,
} from '../../../operator/takings/confirm.ts'
import { findDeclined, listLines, type TakingsLine } from '../../../operator/takings/lines.ts'
import { moneyText } from '../../../monitoring/health/causes/cause.ts'
import { printable, printableData } from '../../../base/telemetry/printable.ts'
import { answers, listSkipped, markGroup, salesOfGroup } from '../../../operator/takings/skipped.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { countTakings, takingsSummary } from '../../../monitoring/payments/counts.ts'
import { notCountedAfter } from '../../../monitoring/payments/headline.ts'
import {
  lineKinds,
  outcomes,
  periodMs,
  type TakingsOutcome,
} from '../../../monitoring/payments/outcomes.ts'
import { actorOf, byArgs } from '../../actor.ts'
import { flag, oneOf, option, optionalPositional, positional } from '../../args.ts'
import { commandGroup, usageError, type CommandWorld } from '../../command.ts'
import { columns, plural } from '../../format/table.ts'
import { linesText, takingsText, type ShownLine } from '../../format/takings-text.ts'
import { limitArg, rowLimit } from '../../limit.ts'
import { databaseCommand, type Parts } from '../../project.ts'
import { timeRange } from '../../time-option.ts'
import { deliveredCommand, idsIn } from './delivered.ts'
import { unservedCommand } from './unserved.ts'

const periodArgs = {
  since: option('Start at this time (default: 30 days before the end)', 'TIME'),
  until: option('End before this time (default: now)', 'TIME'),
}

type PeriodArgs = Parameters<typeof timeRange>[0]

const countCommand: CommandDef = databaseCommand(
  'Count payments, sales, refunds and disputes by outcome',
  periodArgs,
  async ({ args, out, world, db, parts }) => {
    const { since: from, until: to } = timeRange(args)
    const summary = await takingsSummary(db, parts.config, { from, to })
    const takings = await countTakings(db, parts.config, { from, to })
    const page = out.json
      ? null
      : await listLines(db, { ...filterOf(args), kind: 'payment', limit: 10 })
    const newest = printableData(await withPurchases(db, parts, world, page?.items ?? []))
    const limit =
      !to && summary.readThrough ? notCountedAfter(summary.readThrough, summary.since) : false
    out.result(takings, (_, style) => takingsText({ ...summary, ...takings }, limit, newest, style))
    if (out.json && limit) out.note(limit)
    const isUnexplained = lineKinds.some((kind) => takings.counts[kind].unexplained > 0)
    return isUnexplained ? 3 : takings.complete ? 0 : 1
  },
)

const listCommand: CommandDef = databaseCommand(
  'List what your providers took, newest first',
  {
    outcome: oneOf('Limit to this outcome (default: all)', outcomes),
    kind: oneOf('Limit to this kind (default: all)', lineKinds),
    ...periodArgs,
    limit: limitArg,
  },
  async ({ args, out, world, db, parts }) => {
    const { outcome, kind } = args
    const limit = rowLimit(args.limit)
    const { items, next } = await listLines(db, { ...filterOf(args), outcome, kind, limit })
    out.rows(out.json ? items : await withPurchases(db, parts, world, items), linesText)
    if (next !== null) out.note(`only the first ${limit}: raise --limit to see more`)
    const { since: from, until: to } = timeRange(args)
    const { notes, readThrough } = await takingsSummary(db, parts.config, { from, to })
    for (const note of notes) out.warn(note)
    if (!to && readThrough) out.note(notCountedAfter(readThrough))
  },
)

const confirmCommand: CommandDef = databaseCommand(
  'Offer sales to creates again, and fulfill those that it accepts',
  {
    sale: optionalPositional('Ids of checkouts, invoices or payments, separated by commas'),
    all: flag('Offer every sale of the period that has the outcome'),
    group: option('Offer the sales of one group that "skipped" lists', 'GROUP'),
    outcome: oneOf('The outcome for --all (default: declined)', ['declined', 'unexplained']),
    ...periodArgs,
    reason: option('Reason for the audit log (default: the command)'),
    actor: byArgs.actor,
  },
  async ({ args, out, world, db, parts }) => {
    const ids = idsIn(args.sale)
    if ([ids.length, args.all, args.group].filter(Boolean).length !== 1)
      throw usageError('give either SALE or --all, or one --group')
    if (!args.all && (args.outcome ?? args.since ?? args.until) !== undefined)
      throw usageError('--outcome, --since and --until need --all')
    const sales = args.all ? await salesWith(db, args.outcome ?? 'declined', args) : []
    if (args.group) sales.push(...(await salesOfGroup(db, args.group)))
    for (const id of ids) sales.push(await findSale(parts, id))
    const { reason = 'hookledger payments confirm', actor = actorOf(world) } = args
    const offered = sales.map((each) => ({ ...each, isInBulk: ids.length === 0 }))
    const results = await confirmSales(parts, offered, { reason, actor }, ({ sale, result }) =>
      out.progress(`${sale}: ${result}`),
    )
    const fulfilled = results.filter(({ result }) => result === 'fulfilled').length
    out.rows(results, (rows) =>
      `${columns(rows.map(({ sale, result, detail }) => [sale, result, detail]))}\n${fulfilled} of ${plural(rows.length, 'sale')} fulfilled`.trim(),
    )
    return fulfilled === results.length ? 0 : 1
  },
)

const skippedCommand: CommandDef = databaseCommand(
  'List the groups of paid sales that no code took',
  {},
  async ({ out, db, parts }) => {
    out.rows(await listSkipped(db, parts.config), (groups) => {
      const rows = groups.flatMap(
        ({
          group,
          state,
          handler_ran: handlerRan,
          count,
          money,
          product,
          sales: [first = '', ...others],
        }) => [
          [
            group,
            handlerRan ? `${state} (a handler ran)` : state,
            String(count),
            moneyText(money),
            product ?? '',
            first,
          ].map((cell) => printable(cell)),
          ...(state === 'open' || state === 'earlier' ? others : []).map((sale) => [
            '',
            '',
            '',
            '',
            '',
            printable(sale),
          ]),
        ],
      )
      return rows.length === 0
        ? 'no skipped sales'
        : columns([['group', 'state', 'sales', 'paid', 'product', 'oldest sales'], ...rows], [2])
    })
  },
)

const markCommand: CommandDef = databaseCommand(
  "Mark a group of skipped sales as another app's or a handler's",
  {
    group: positional('A group that "skipped" lists'),
    as: oneOf('Give this answer; unanswered takes the last back (default: other_app)', answers),
    reason: option('Reason for the audit log (default: the command)'),
    actor: byArgs.actor,
  },
  async ({ args, out, world, parts }) => {
    const {
      group,
      as = 'other_app',
      reason = 'hookledger payments mark',
      actor = actorOf(world),
    } = args
    const changed = await markGroup(parts, group, as, { reason, actor })
    out.result(
      { group, changed },
      () => `${printable(group)}: ${changed ? `marked as ${as}` : 'nothing changed'}`,
    )
  },
)

export const takingsCommand: CommandDef = commandGroup(
  'Show what became of every payment that your providers took',
  {
    count: countCommand,
    list: listCommand,
    unserved: unservedCommand,
    skipped: skippedCommand,
    confirm: confirmCommand,
    delivered: deliveredCommand,
    mark: markCommand,
  },
  'count',
)

/** As in the console, each buyer's address is logged as a read. So `--json`, which monitors use, has none. */
async function withPurchases(
  db: Database,
  { config }: Parts,
  world: CommandWorld,
  lines: readonly TakingsLine[],
): Promise<ShownLine[]> {
  const ids = lines.flatMap((line) => line.order_id ?? [])
  const purchaseOf = await readPurchases(db, config.orders, ids, {
    actor: actorOf(world),
    roles: ['admin'],
  })
  return lines.map((line) => {
    const { buyer, product } = purchaseOf(line.order_id)
    return { ...line, buyer, bought: line.bought ?? product }
  })
}

function filterOf(args: PeriodArgs): { from: string; to: string | undefined; unbounded: true } {
  const { since, until } = timeRange(args)
  const from = since ?? new Date(Number(until ?? Date.now()) - periodMs)
  return { from: from.toISOString(), to: until?.toISOString(), unbounded: true }
}

/** Oldest first, so that a subscription's first sale comes before its renewals. */
async function salesWith(
  db: Database,
  outcome: TakingsOutcome,
  args: PeriodArgs,
): Promise<SaleToConfirm[]> {
  const linesWith = async (wanted: TakingsOutcome): Promise<TakingsLine[]> => {
    const { items } = await listLines(db, { ...filterOf(args), outcome: wanted, limit: 10_000_000 })
    return items.filter(({ kind }) => kind === 'payment' || kind === 'sale')
  }
  const lines = await linesWith(outcome)
  // A declined renewal can have a finding.
  for (const line of outcome === 'declined' ? await linesWith('reported') : [])
    if (await findDeclined(db, saleOf(line).sale)) lines.push(line)
  return lines.sort((a, b) => a.occurred_at.localeCompare(b.occurred_at)).map(saleOf)
}
