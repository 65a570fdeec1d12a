/**
 * `billing import --rows`: links, imports, and matches the app's own rows. Every step looks at what is
 * stored and adds what is missing, so a run can be repeated or killed at any point.
 */
import { billingOf, sellersOf, type BillingParts, type Seller } from '../../calls/sellers.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { recordAction } from '../../../engine/ledger/operator-actions.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { inSlices } from '../../../recovery/reconciliation/in-slices.ts'
import { decide } from '../commands.ts'
import { importBilling, type ImportOptions, type ImportReport } from '../import.ts'
import type { RowScope } from '../row-scope.ts'
import { accessDifferences } from './access.ts'
import { AppRows, type AppSubject, type RowProblem } from './app-rows.ts'
import { busyReasons, busySubjects } from './busy.ts'
import { difference, type Difference } from './difference.ts'
import { applyLinks, planLinks, type LinkPlan } from './links.ts'
import { isQuery, readRows, UnreadableRows } from './read-rows.ts'

/** The options of {@link importRows}. */
export interface RowsOptions extends Omit<ImportOptions, 'link' | 'scope'> {
  /** A query (`.sql`), CSV or JSON. */
  readonly file: string
  /** When the rows were exported. A data file with balances needs it, because a copy looks newer than its rows. */
  readonly exportedAt?: Date | undefined
  /**
   * How long before the rows were read a sale or refund must have happened.
   *
   * A query is read again if the import took longer than this, so a long import at most doubles
   * that window.
   */
  readonly settleMs: number
  /** Record the end of the move if nothing differs. It needs `apply`. */
  readonly finish?: boolean | undefined
}

/** The import's report, and the comparison. */
export interface RowsReport extends ImportReport {
  readonly subjects: number
  /** The headers of a CSV file that were not read, if there are any. */
  readonly unused_columns?: readonly string[]
  /** Sales and subscriptions that were left out, because their customer is in no row. */
  readonly without_subject: number
  readonly manual_grants: number
  /** How many balances this run changed. */
  booked: number
  /** Whether the move has ended, in this run or an earlier one. */
  finished: boolean
  readonly differences: Difference[]
  /** What was spent through Hookledger, which the app's balances do not show. */
  readonly spent: { readonly subject: string; readonly credit: string; readonly amount: number }[]
}

/** The rows cannot be used. */
export class InvalidRows extends Error {
  readonly problems: readonly RowProblem[]

  constructor(problems: readonly RowProblem[]) {
    super('the rows are invalid')
    this.problems = problems.toSorted((a, b) => (a.row ?? 0) - (b.row ?? 0))
  }
}

interface Run {
  readonly parts: BillingParts
  readonly seller: Seller
  readonly options: RowsOptions
}

interface Snapshot {
  readonly rows: AppRows
  readonly plan: LinkPlan
  /** Sales and refunds from this time on may be missing on one side. */
  readonly since: Date
}

/** Whether the run left nothing to look at. */
export function isMatched({ differences, unknown_prices, unfinished }: RowsReport): boolean {
  return differences.length + unknown_prices.length + unfinished.length === 0
}

/** @throws InvalidRows with every problem, before anything is written */
export async function importRows(parts: BillingParts, options: RowsOptions): Promise<RowsReport> {
  const [seller, another] = sellersOf(parts.config, options.source)
  if (seller === undefined || another !== undefined)
    throw new HookledgerError(
      'HKL_CLI_USAGE',
      "--rows needs --source here, because a customer id belongs to one provider: run it once with each source's rows",
    )
  const db = parts.database()
  const target = `billing:move:${seller.name}`
  const [ended] = await db.query({
    text: `select from ${db.schema}operator_acts where target = $1 limit 1`,
    values: [target],
  })
  const isFinished = ended !== undefined
  const run = { parts, seller, options }
  const { scope, imported, kept } = await linkAndImport(run, isFinished)
  // An import can take an hour. Against rows that old, every subject that has paid since would be busy.
  const snapshot = kept ?? (await takeSnapshot(run))
  const { unusedColumns } = snapshot.rows
  const report: RowsReport = {
    ...imported,
    unknown_prices: [...new Set([...imported.unknown_prices, ...(await flaggedPrices(db))])],
    subjects: snapshot.rows.subjects.size,
    ...(unusedColumns.length > 0 && { unused_columns: unusedColumns }),
    without_subject: scope.skipped,
    booked: 0,
    finished: isFinished,
    differences: scope.unlisted.map(({ id, ...buyer }) => ({
      ...{ kind: 'no_subject', subject: null, app: null, hookledger: null, ...buyer },
      reason: `subscription ${id} is running, and its customer is in no row`,
    })),
    spent: [],
  }
  await compare({ ...run, snapshot, scope, report })
  if (options.finish === true && options.apply && !isFinished && isMatched(report)) {
    const details = { subjects: report.subjects }
    const action = 'billing import finish'
    await recordAction(db.schema, db, { action, target, by: options.apply, details })
    report.finished = true
  }
  return report
}

async function takeSnapshot({ parts, seller, options }: Run): Promise<Snapshot> {
  const { file, exportedAt, settleMs, onProgress } = options
  const rows = new AppRows(billingOf(parts.config).catalogue)
  const ofFile = (message: string): InvalidRows =>
    new InvalidRows([...rows.problems, { row: null, column: null, message }])
  let count = 0
  const readAt = await readRows(parts.database(), file, (record) => {
    rows.add(record)
    if (++count % 1000 === 0) onProgress?.(count, 'rows read')
  }).catch((error: unknown) => {
    throw error instanceof UnreadableRows ? ofFile(error.message) : error
  })
  if (rows.subjects.size + rows.problems.length === 0) throw ofFile(`${file} gives no rows`)
  const hasBalances = rows.subjects.values().some(({ balances }) => balances.length > 0)
  if (hasBalances && exportedAt === undefined && !isQuery(file))
    throw ofFile(
      `${file} has balances, and would take back the credits of a sale that it does not show yet: pass the time at which its export began, with its zone, as in --exported 2027-01-31T14:00+01:00`,
    )
  const plan = await planLinks(parts.database(), seller, rows)
  if (rows.problems.length > 0) throw new InvalidRows(rows.problems)
  const readMs = Math.min(readAt.getTime(), exportedAt?.getTime() ?? Infinity)
  return { rows, plan, since: new Date(readMs - settleMs) }
}

/** `kept` is the snapshot, unless a newer one is worth its time and memory. */
async function linkAndImport(
  run: Run,
  isFinished: boolean,
): Promise<{
  readonly scope: RowScope
  readonly imported: ImportReport & Pick<RowsReport, 'manual_grants'>
  readonly kept: Snapshot | undefined
}> {
  const { parts, seller, options } = run
  const { apply: by, onProgress } = options
  const db = parts.database()
  const startedAt = performance.now()
  const snapshot = await takeSnapshot(run)
  const plan = isFinished ? { ...snapshot.plan, grants: [] } : snapshot.plan
  if (by !== undefined) {
    await parts.registration.ensure()
    const waiting = await db.query<{ key: string }>({
      text: `select event_key::text as key from ${db.schema}inbox_deferred where $1`,
      values: [plan.links.length > 0],
    })
    await applyLinks(parts, seller, plan, by, (count) => onProgress?.(count, 'customers linked'))
    // Sales that waited for these links would otherwise make their subjects busy.
    const keys = waiting.map(({ key }) => BigInt(key))
    for (const some of inSlices(keys, 500)) await decide(parts, some)
  }
  const scope: RowScope = {
    planned: new Set(),
    unrecorded: new Map(),
    elsewhere: new Map(),
    unlisted: [],
    skipped: 0,
    isFinished,
    customers: snapshot.rows.byCustomer,
  }
  const report = await importBilling(parts, { ...options, source: seller.name, scope })
  scope.customers = new Map()
  const links = plan.links.map((link) => ({ source: seller.name, ...link }))
  const isCurrent = links.length === 0 && performance.now() - startedAt < options.settleMs
  return {
    scope,
    imported: { ...report, links, manual_grants: plan.grants.length },
    kept: isQuery(options.file) && !isFinished && !isCurrent ? undefined : snapshot,
  }
}

/** The import inspects only what is new. Prices of what is already recorded are known from its findings. */
async function flaggedPrices(db: Database): Promise<string[]> {
  const rows = await db.query<{ price: string }>({
    text: `select distinct string_to_table(evidence ->> 'prices', ', ') as price
      from ${db.schema}findings where kind = 'unknown_price' and state = 'open'`,
  })
  return rows.map(({ price }) => price)
}

interface Comparison extends Run {
  readonly snapshot: Snapshot
  readonly scope: RowScope
  readonly report: RowsReport
}

async function compare(comparison: Comparison): Promise<void> {
  const { parts, seller, options, snapshot, scope, report } = comparison
  const { rows, plan, since } = snapshot
  const db = parts.database()
  // Unprocessed events come first: one that is decided meanwhile is then found in the ledger.
  const busy = report.finished
    ? new Map<string, string>()
    : await busySubjects(parts, seller, since)
  for (const [subject, reason] of scope.unrecorded) busy.set(subject, busy.get(subject) ?? reason)
  if (report.applied && isQuery(options.file))
    for (const { subject } of plan.links) busy.set(subject, 'its customer is new: run again')
  const ungranted = new Set(report.applied ? [] : plan.grants.map(({ grant }) => grant))
  let compared = 0
  for (const batch of inSlices([...rows.subjects.values()], 1000)) {
    const sold = await db.query<{ subject: string }>({
      text: `select subject from ${db.schema}subjects_sold_since($1::text[], $2::timestamptz) subject`,
      values: [batch.map(({ subject }) => subject), since.toISOString()],
    })
    for (const { subject } of sold) if (!busy.has(subject)) busy.set(subject, busyReasons.recent)
    await matchBalances(db, comparison, batch, busy)
    options.onProgress?.((compared += batch.length), `of ${rows.subjects.size} subjects compared`)
    if (report.finished) continue
    const comparable = batch.filter((own) => {
      const reason = busy.get(own.subject)
      const isPlanned = !report.applied && scope.planned.has(own.subject)
      if (reason !== undefined) report.differences.push(difference('busy', own, reason))
      else if (isPlanned)
        report.differences.push(difference('not_imported', own, 'run it with --apply to compare'))
      return reason === undefined && !isPlanned
    })
    report.differences.push(...(await accessDifferences(parts, comparable, ungranted, scope)))
  }
}

/**
 * One statement reads the batch. Only the accounts that differ are locked, and read again under the
 * lock.
 *
 * The balance becomes the row's, less what was spent or is held through Hookledger, but not less
 * than 0. The difference is booked with a key that starts with `import:`, and starts no automatic
 * top-up.
 */
async function matchBalances(
  db: Database,
  { options: { apply: by }, snapshot, report }: Comparison,
  batch: readonly AppSubject[],
  busy: Map<string, string>,
): Promise<void> {
  const given = batch.flatMap((own) => own.balances.map((each) => ({ own, ...each })))
  const json = (some: readonly (typeof given)[number][]): string =>
    JSON.stringify(some.map(({ own, ...each }) => ({ subject: own.subject, ...each })))
  const rows = await db.query<Record<'place' | 'has' | 'wanted' | 'spent', string>>({
    text: `select b.ordinality as place, has, wanted, spent
      from ${db.schema}import_balances($1::text::jsonb) with ordinality b where has <> wanted or spent <> 0`,
    values: [json(given)],
  })
  const differing = rows.flatMap(({ place, has, wanted, spent }) => {
    const each = given[Number(place) - 1] as (typeof given)[number]
    const { own, credit } = each
    if (Number(spent) !== 0)
      report.spent.push({ subject: own.subject, credit, amount: Number(spent) })
    if (has === wanted || report.finished || busy.has(own.subject)) return []
    if (by !== undefined) return [each]
    const values = { credit, app: Number(wanted), hookledger: Number(has) }
    const change = values.app - values.hookledger
    const reason = `--apply would ${change > 0 ? 'add' : 'take'} ${Math.abs(change)} ${credit}`
    report.differences.push(difference('balance', own, reason, values))
    return []
  })
  if (by === undefined) return
  for (const some of inSlices(differing, 50)) {
    const results = await db.query<{ subject: string; booked: string | null }>({
      text: `select subject, booked from ${db.schema}match_balances($1::text::jsonb, $2::timestamptz, $3, $4)`,
      values: [json(some), snapshot.since.toISOString(), by.reason, by.actor],
    })
    for (const { subject, booked } of results)
      if (booked === null) busy.set(subject, busyReasons.recent)
      else if (Number(booked) !== 0) report.booked++
  }
}
