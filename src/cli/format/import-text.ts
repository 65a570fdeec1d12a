/** The reports of `billing import` and `billing sync`, as text. */
import type { ImportReport } from '../../billing/import/import.ts'
import type { SyncReport } from '../../billing/import/sync.ts'
import type { RowProblem } from '../../billing/import/rows/app-rows.ts'
import type { Difference } from '../../billing/import/rows/difference.ts'
import { isMatched, type RowsReport } from '../../billing/import/rows/import-rows.ts'
import { plural } from './table.ts'

const titles: Readonly<Record<Difference['kind'], string>> = {
  access_lost: 'less access than in the app',
  access_gained: 'more access than in the app',
  no_subject: 'subscribers that are in no row',
  balance: 'balances that differ',
  not_imported: 'not compared yet',
  busy: 'skipped in this run',
}

/** What `--rows` adds to the import's report. */
export function rowsLines(report: RowsReport, asksToFinish: boolean): string[] {
  const { applied, finished, differences, without_subject: skipped } = report
  const grants = plural(report.manual_grants, 'manual grant')
  const done = applied
    ? `made ${grants} and changed ${plural(report.booked, 'balance')}`
    : `would make ${grants}`
  const lines = [
    `Read ${plural(report.subjects, 'subject')}; ${done}.`,
    ...section('Unused columns', report.unused_columns ?? []),
    skipped > 0 && `Skipped: ${skipped} whose customer is in no row.`,
    report.unknown_prices.length > 0 &&
      'Add those prices to the catalogue, then run "hookledger billing sync --apply --problem unknown_price".',
    ...Object.entries(titles).flatMap(([kind, title]) =>
      section(`${kind}: ${title}`, differences.filter((each) => each.kind === kind).map(lineOf)),
    ),
    !finished && isMatched(report) && 'Nothing differs.',
    finished && 'The move is finished. Later runs only link and import.',
    !finished && asksToFinish && 'The move is not finished, because something is left.',
  ]
  return lines.filter((line) => line !== false)
}

function lineOf({ subject, customer, email, app, hookledger, reason }: Difference): string {
  const side = (value: Difference['app']): string =>
    typeof value === 'number'
      ? String(value)
      : Object.entries(value ?? {})
          .map(([name, quantity]) => `${quantity} ${name}`)
          .join(', ')
  const values = app === null ? '' : `app ${side(app)}, Hookledger ${side(hookledger)}: `
  return `${subject ?? `${customer} (${email ?? 'no address'})`}: ${values}${reason}`
}

/** Every problem, with its row and column. */
export function problemsText(problems: readonly RowProblem[]): string {
  const lines = problems.map(({ row, column, message }) =>
    row === null ? message : `row ${row}${column === null ? '' : `, ${column}`}: ${message}`,
  )
  return [`The rows have ${plural(lines.length, 'problem')}:`, ...lines].join('\n  ')
}

/** What was imported, or would be. */
export function importLines(report: ImportReport): string[] {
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

/** What sync changed, or would change. */
export function syncLines(report: SyncReport, problem?: string): string[] {
  const { checked, changes, missing_credits: missing, changed_amounts: changed } = report
  const isEmpty = changes.length + missing.length + changed.length + report.reopened.length === 0
  const gaps = (some: SyncReport['changed_amounts']): string[] =>
    some.map(
      ({ order, subject, credits, spent, manual_grants: manual, delivered_by_hand: byHand }) =>
        [
          `${order} (${subject}): ${credits}`,
          spent && `spent ${spent}`,
          manual && `given ${manual} by hand since`,
          byHand && 'marked as delivered by hand',
        ]
          .filter(Boolean)
          .join('; '),
    )
  return [
    `Checked ${plural(checked, 'order')}${isEmpty ? ': nothing to change' : ''}.`,
    ...(isEmpty && problem !== undefined
      ? [
          `Only ${problem === 'unknown_price' ? 'problems of that kind count' : `open problems of the kind ${problem} count, and a dismissed one is skipped`}. Right after a deploy, run hookledger reconcile first.`,
        ]
      : []),
    ...section(
      'Changes',
      changes.map(
        ({ order, subject, change, warning }) =>
          `${order} (${subject ?? 'no subject'}): ${change}${warning ? `; warning: ${warning}` : ''}`,
      ),
    ),
    ...section(
      'Sales that get nothing, and whose settled problem reopens, because manual credits were granted since to the buyer, or to anyone if the sale has no subject yet. If those were for the sale, run "hookledger payments delivered SALE --rest --given CREDIT=NUMBER". Then grant the others by repeating this sync with --include-skipped',
      report.reopened.map(({ order, subject }) => `${order} (${subject ?? 'no subject'})`),
    ),
    ...section(
      'Purchases that keep access which the catalogue no longer gives; a sync with --lower takes it',
      report.not_lowered.map(({ order, subject, change }) => `${order} (${subject}): ${change}`),
    ),
    ...report.renamed_credits.flatMap(({ product, from, to, bought_since: bought }) => [
      `${product} gave ${from}, and now gives ${to}. If that is a rename, restore the name ${from}, because balances stay under it.`,
      ...section(
        `Bought under the name ${to}`,
        bought.map(({ order, subject }) => `${order} (${subject})`),
      ),
    ]),
    ...section(
      'Sales that lack credits of their product; --grant-credits grants them, less refunds',
      gaps(missing.filter(({ skipped }) => !skipped)),
    ),
    ...section(
      'Sales that --grant-credits skips, because the buyer may have had those credits; give what is left with "hookledger credits grant" and dismiss the problem as settled, or give everything with --include-skipped',
      gaps(missing.filter(({ skipped }) => skipped)),
    ),
    ...section(
      'Sales that keep an earlier amount; to correct one, use "hookledger credits grant"',
      gaps(changed),
    ),
  ]
}

/** A titled list of at most 50 lines. Nothing if it is empty. */
export function section(title: string, lines: readonly string[]): string[] {
  if (lines.length === 0) return []
  const more = lines.length > 50 ? [`and ${lines.length - 50} more (--json lists all)`] : []
  return [
    `${title} (${lines.length}):`,
    ...[...lines.slice(0, 50), ...more].map((line) => `  ${line}`),
  ]
}
