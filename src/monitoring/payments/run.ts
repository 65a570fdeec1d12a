/**
 * One run of takings over one source, after all other stages of reconciliation. It lists what the provider took, and looks
 * for each item in the ledger. It only reads and reports, and shares no code with the routing that it checks.
 *
 * Beyond the limits in docs/operations/reconciliation.md#limits, takings cannot see:
 *
 * - A wrong `order.kept`, if each payment, refund and dispute is recorded correctly.
 * - Missing items of an order that a repair fulfilled, of a trial, or of an invoice whose event does not show
 *   their sum. That is one with prorations or credits beside taxes or discounts, or a renewal of over ten
 *   lines.
 * - An excess after a partially won dispute in another currency, if Stripe gives no exchange rate for it.
 * - Credit that paid a part of an invoice whose payments were then refunded. The sale is `returned`.
 * - A lost payment that was refunded in full, which also counts as `returned`.
 * - A fault that makes `creates` see a wrong price. The sale is only listed as `declined`.
 * - A bank transfer that sits in a customer's balance and pays nothing yet.
 * - A wrong subject of a sale without a tag, if `billing.subject` needs an address or metadata that the
 *   checkout lacks, or if no checkout is read within two days.
 * - A payment that an app's own adapter lists wrongly, such as one that was paid more than `reconcile.deepMs`
 *   after its creation.
 *
 * Its tests were written with known faults in view, so they say little about unexpected ones.
 */
import { BudgetSpent } from '../../recovery/reconciliation/provider/client.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import type { ReconcileSetup } from '../../recovery/reconciliation/setup.ts'
import { registerSource } from './accounts.ts'
import { adapterFeed } from './adapter-feed.ts'
import { isUnreadableSql, query, unsettled, type TakingsRun } from './context.ts'
import { ownershipOf, type TakingsConfig } from './coverage.ts'
import { examine } from './examine.ts'
import type { Feed, LineToExamine } from './feed.ts'
import { closeFindings, openFindings, readUnexplained } from './findings.ts'
import { registerForeignSales } from './foreign-sales.ts'
import { judgeLines, prune, storeCounts } from './judge.ts'
import { keptMs, readLists } from './lists.ts'
import { mollieFeed } from './mollie-feed.ts'
import { hourMs } from '../../base/core/durations.ts'
import { paypalFeed } from './paypal-feed.ts'
import { createReaders, isPassing } from './reader.ts'
import {
  continueReview,
  followClaims,
  followDecisions,
  planDay,
  planFirstFetches,
  planFullReview,
} from './review.ts'
import { findSkipped } from './skipped.ts'
import { stripeFeed } from './stripe-feed.ts'

export async function runTakings(
  config: TakingsConfig,
  { db, findings }: Pick<ReconcileSetup, 'db' | 'findings'>,
  run: SourceRun,
): Promise<void> {
  const { source, options, steps, signal } = run
  const context: TakingsRun = {
    ...{ db, findings, config, run },
    owner: ownershipOf(config, source.name),
    feed: feedOf(config, run),
    isThorough: options.how !== 'scheduled' && !options.isDue,
    readerOf: createReaders(run, config.reconcileByHand),
  }
  const isReconfigured = await registerSource(context)
  if (context.owner.billingApp !== null) await planFirstFetches(context)
  // On a cron host, a deep run has several parts, and only the last begins the daily work.
  const beginsDay = options.how === 'deep' && !run.isRoutine
  if (context.isThorough) await planFullReview(context)
  else if (beginsDay) await planDay(context)
  const hasPlanned = isReconfigured || context.isThorough || beginsDay
  // A provider that has just failed reconciliation is not asked again.
  const fetcher = new Fetcher(context, steps.isStopped ? (steps.problems.at(-1) ?? null) : null)
  // The lists have a budget of their own, so that one that does not end cannot keep a finding from opening.
  const spent = steps.isStopped
    ? null
    : await readLists({ ...context, readerOf: createReaders(run, config.reconcileByHand) })

  let isChanged = await judgeLines(db, source.name, { signal })
  isChanged = (await followDecisions(context)) || isChanged
  isChanged = (await followClaims(context)) || isChanged
  if (hasPlanned && !signal.aborted) await continueReview(context)
  const judgeAfter = async (lines: readonly LineToExamine[]): Promise<void> => {
    if (await fetcher.fetch(lines))
      isChanged = (await judgeLines(db, source.name, { signal })) || isChanged
  }
  await judgeAfter(await linesToFetch(context))
  const unexplained = await readUnexplained(context)
  await judgeAfter(unexplained.filter((each) => context.isThorough || each.is_due))
  await closeFindings(context)
  if (unexplained.length > 0) {
    await openFindings(context, (line) => fetcher.has(line))
    // A line can move to a new finding, as after its source was renamed.
    await closeFindings(context)
  }
  // The rest of an earlier run's review comes last, so that it delays no finding about a new sale.
  const hasContinued = !hasPlanned && !signal.aborted && (await continueReview(context))
  await storeCounts(db, source.name, isChanged || hasPlanned || hasContinued)
  if (config.reconcileByHand.askAboutSkipped) await findSkipped(db, source.name)
  const problem = signal.aborted
    ? 'the time ran out, and the next run continues'
    : (fetcher.problem ?? spent)
  // The problem of a refused fetch stays until its line is fetched again, because no finding can open before that.
  const isPutOff =
    !context.isThorough &&
    unexplained.some((each) => each.finding_id === null && !each.is_due && !fetcher.has(each))
  if (problem !== null || !isPutOff)
    await query(db, {
      text: `update ${db.schema}takings_sources set problem = $2 where source = $1 and problem is distinct from $2`,
      values: [source.name, problem?.slice(0, 500) ?? null],
    })
  if ((beginsDay || hasContinued) && !signal.aborted) await prune(context, keptMs)
  if (signal.aborted) run.continueLater()
}

/** For a source without lists. Its open questions stay after `sharedAccount` is turned off, until a sync takes their sales. */
export async function askAboutForeignSales(
  config: TakingsConfig,
  { db }: Pick<ReconcileSetup, 'db'>,
  run: SourceRun,
): Promise<void> {
  if (config.billing?.catalogue.sharedAccount) await registerForeignSales(db, run)
  await findSkipped(db, run.source.name)
}

function feedOf({ sources }: TakingsConfig, { source }: SourceRun): Feed {
  const { records, provider } = source.source
  if (records.readForTakings) return stripeFeed
  const apiOf = sources.get(source.name)?.source.payments?.apiForTakings
  if (apiOf && provider.startsWith('mollie')) return mollieFeed(apiOf)
  if (apiOf && provider.startsWith('paypal')) return paypalFeed(apiOf)
  return adapterFeed(records, source.account)
}

/** Fetches each line at most once per run. One that fails does not hide the others, unless the provider is down. */
class Fetcher {
  problem: string | null
  #isStopped: boolean
  #outages = 0
  readonly #context: TakingsRun
  /** Whether each fetch succeeded. */
  readonly #tried = new Map<string, boolean>()

  constructor(context: TakingsRun, problem: string | null) {
    this.#context = context
    this.problem = problem
    this.#isStopped = problem !== null
  }

  has(line: LineToExamine): boolean {
    return this.#tried.get(keyOf(line)) === true
  }

  /** Returns true if it tried any. */
  async fetch(lines: readonly LineToExamine[]): Promise<boolean> {
    const before = this.#tried.size
    for (const line of lines) {
      if (this.#isStopped) break
      if (this.#tried.has(keyOf(line))) continue
      try {
        await examine(this.#context, line)
        this.#tried.set(keyOf(line), true)
      } catch (error) {
        await this.#failed(line, error)
      }
    }
    return this.#tried.size > before
  }

  async #failed(line: LineToExamine, error: unknown): Promise<void> {
    const { db } = this.#context
    const passes = isPassing(error)
    this.#tried.set(keyOf(line), false)
    this.problem =
      error instanceof BudgetSpent
        ? error.message
        : `${line.id} could not be fetched: ${(error as Error).message}`
    this.#isStopped =
      passes && (error instanceof BudgetSpent || line.account === null || ++this.#outages >= 3)
    // Otherwise every run would ask again for what the provider refuses.
    if (!passes)
      await query(db, {
        text: `update ${db.schema}takings_lines set fetched_at = now() where source_id = $1 and id = $2`,
        values: [line.source_id, line.id],
      })
  }
}

/** A fetch of an invoice's payments alone does not count as one of the invoice. */
function keyOf({ source_id: sourceId, id, is_explained: isPartial }: LineToExamine): string {
  return `${sourceId} ${id} ${isPartial === true}`
}

/** The view says which lines want a fetch. One that was fetched before, or that has not ended yet, waits for the daily run, unless its order has changed. */
function linesToFetch({
  db,
  owner,
  config,
  run,
  isThorough,
}: TakingsRun): Promise<LineToExamine[]> {
  const s = db.schema
  const staleMs = isThorough ? 0 : config.reconcileByHand.deepEveryMs + hourMs
  return query<LineToExamine>(db, {
    text: `select l.source_id, a.account, l.kind, l.id, l.payments[1] as payment,
        l.kind = 'payment' and l.outcome = 'served'
          or l.payments is null and l.outcome not in ('waiting', 'unexplained') and not ($3 and l.outcome = 'unclaimed') as is_explained
      from ${s}takings_lines l join ${s}takings_accounts a using (source_id) join ${s}takings_sources t using (source)
      where a.source = $1 and ${unsettled} and l.wants_fetch and not ${isUnreadableSql(s)}
        and (coalesce(l.fetched_at, case when l.status in ('pending', 'open') then l.seen_at end, '-infinity') < greatest($2::timestamptz, t.day_began_at)
          or l.outcome = 'waiting' and l.status not in ('pending', 'open', 'appealed') and not l.is_deposit)
      order by l.fetched_at nulls first, l.occurred_at limit ${config.reconcileByHand.callsPerPass}`,
    values: [owner.source, new Date(+run.now - staleMs).toISOString(), owner.billingApp !== null],
  })
}
