/**
 * One batch of work: claim, resolve, lock, decide, apply, in one transaction and one commit. What
 * fails is rolled back and tried again without its cause; no event leaves the ready list in any other
 * way than by this commit.
 */
import { areStepsPlanned, reach } from '../core/failpoints.ts'
import type { Signals } from '../core/signals.ts'
import type { Tracing } from '../core/tracing.ts'
import { wakeParts } from '../inbox/wake-parts.ts'
import type { FoundDiscrepancy } from '../ledger/findings.ts'
import { operationParts } from '../outbox/operations-part.ts'
import type { Destinations } from '../outbox/outbox-port.ts'
import type { Database, Executor, TransactionOptions } from '../postgres/executor.ts'
import { runParts, type WritePart } from '../postgres/write-parts.ts'
import { linkedOutcome } from '../workflow/caused-by.ts'
import { hasEffectSql } from '../workflow/effect-functions.ts'
import type { InboxEvent } from '../workflow/event.ts'
import { nameKey, type Name, type SourceName } from '../workflow/order.ts'
import { deadOutcome, orderlessOutcome, type Orderless } from '../workflow/orderless-outcome.ts'
import type { Outcome } from '../workflow/outcome.ts'
import type { BoundNames } from '../workflow/plan-batch.ts'
import { BatchOutdated, judgeEventFailure } from './batch-failure.ts'
import { BatchTracer } from './batch-traces.ts'
import type { Selection } from './claim/claim.ts'
import { BatchRow } from './claim/crash-marker.ts'
import { readClaimed } from './claim/read-claimed.ts'
import { dueCompanions, withCompanion } from './decide/companions.ts'
import { awaitCustomers } from './decide/customer-links.ts'
import { failedIf, isKnown, partAsks, unboundOf, waitedNames, waitsFor } from './decide/decide.ts'
import { moveEarly } from './decide/early-events.ts'
import { ClaimLoader, type LoadContext } from './decide/lock-orders.ts'
import { foldClaims, routeEvents, type Routed } from './decide/route-and-fold.ts'
import { BatchSteps, type StepContext } from './run/run.ts'
import type { Closing } from './run/step-writes.ts'
import { rowsOf } from './shared/batch-data.ts'
import type { ClaimedRow, DecidedBatch, UnopenedEvent, WorkedBatch } from './shared/batch-data.ts'
import type { Retried, Settled } from './shared/batch-data.ts'
import type { ClaimedEvent, PlannedBatch, Postponed } from './shared/batch-data.ts'
import type { LookedAt } from './shared/fetch-targets.ts'
import type { ApiVersions } from './write/api-versions.ts'
import { askParts } from './write/fetch-parts.ts'
import { inboxParts } from './write/inbox-parts.ts'
import { ledgerBatch, newNames, wakesOf, type LearnedName } from './write/ledger-parts.ts'
import { runProjections } from './write/write.ts'

/** What working on batches needs. */
export interface WorkContext extends LoadContext, StepContext {
  readonly db: Database
  readonly destinations: Destinations
  /** Tells of events that another version of the provider's API has shaped. */
  readonly versions: ApiVersions
  /** Whether this process is the newest of its configuration, held until the transaction ends. */
  readonly mayIgnore: (tx: Executor) => Promise<boolean>
  /** Closes what was found about requests that nobody makes any more. */
  readonly unaskedFindings: (looked: readonly LookedAt[]) => readonly WritePart[]
  readonly signals: Signals
  /** Names this worker in batch rows and decisions. */
  readonly worker: string
  /** Told which keys a run has claimed, before anything can fail. */
  readonly onClaimed?: (keys: readonly bigint[]) => void
  readonly onLookupFailed?: (message: string) => void
  readonly thenRead?: TransactionOptions['thenRead']
  readonly handOver?: TransactionOptions['handOver']
  /** Absent or null: traces are off. */
  readonly tracing?: Tracing | null
}

/** How a batch is run. */
export interface BatchMode {
  /** False after a lock timeout: events that would write a new order or name, as somebody else may be doing, stay ready. */
  readonly openNew: boolean
  /** True after a count that differed: payments' owners are read before deciding, and nothing is guessed. */
  readonly checkPayers: boolean
  /** Events that must wait, because their lookup has failed. */
  readonly broken?: ReadonlyMap<bigint, Error>
}

/** What a batch came to. */
export interface BatchReport {
  readonly claimed: readonly bigint[]
  readonly settled: readonly Settled[]
  readonly retried: readonly Retried[]
  /** They wait for an answer of the provider. */
  readonly asked: readonly bigint[]
  /** Left on the ready list: their order is held, or their type is for a newer worker. */
  readonly left: readonly bigint[]
  /** Of those, the ones that would write a new order or name, which this run was not to do. */
  readonly unopened: readonly UnopenedEvent[]
}

const nothing: BatchReport = {
  claimed: [],
  settled: [],
  retried: [],
  asked: [],
  left: [],
  unopened: [],
}

/**
 * Runs one batch in one transaction. Throws what made it roll back; the batch row is gone then, so
 * that nobody takes this worker for dead.
 */
export async function workBatch(
  ctx: WorkContext,
  selection: Selection,
  mode: BatchMode,
): Promise<BatchReport> {
  await ctx.functions.prepared()
  await reach('W0')
  const batch = new Batch(ctx, selection, mode)
  try {
    const report = await ctx.db.transaction((tx) => batch.run(tx), {
      ...batch.row.claiming(selection, ctx.worker, ctx.limits),
      thenRead: ctx.thenRead,
      handOver: ctx.handOver,
      beforeCommit: async () => reach('W6'),
      afterCommit: async () => reach('W7'),
    })
    batch.tracer?.end(null)
    ctx.versions.told(batch.otherVersions)
    for (const event of batch.postponed) ctx.turn?.postpone(event)
    return report
  } catch (error) {
    batch.tracer?.end('rolled_back')
    await batch.row.unregister()
    throw error
  }
}

class Batch {
  readonly #ctx: WorkContext
  readonly #selection: Selection
  readonly #mode: BatchMode
  readonly row: BatchRow
  readonly tracer: BatchTracer | null
  otherVersions: readonly FoundDiscrepancy[] = []
  postponed: readonly Postponed[] = []
  /** A lone event saves round trips by not waiting for answers that are nearly certain. A wrong guess repeats only it. */
  #isHasty = false

  constructor(ctx: WorkContext, selection: Selection, mode: BatchMode) {
    this.row = new BatchRow(ctx)
    this.tracer = ctx.tracing == null ? null : new BatchTracer(ctx.tracing)
    this.#ctx = ctx
    this.#selection = selection
    this.#mode = mode
  }

  async run(tx: Executor): Promise<BatchReport> {
    const { db } = this.#ctx
    const rows = this.row.claimed.map(({ row }) => row)
    if (rows.length === 0) return nothing
    this.#ctx.onClaimed?.(rows.map((row) => row.key))
    const claimed = await readClaimed(db, tx, this.row.claimed, this.#ctx.reading)
    await reach('W1')
    const open = claimed.filter((each) => !each.finished)
    await this.tracer?.read(db.schema, tx, open)
    const { registry } = this.#ctx
    const asks = open.some(({ event }) => !isKnown(event, registry))
    const mayIgnore = asks && (await this.#ctx.mayIgnore(tx))
    const events = open.map(({ event }) => event)
    const { openNew, checkPayers, broken } = this.#mode
    this.#isHasty = rows.length === 1 && openNew && !checkPayers && broken === undefined
    const loader = new ClaimLoader(this.#ctx, tx, openNew)
    const meanwhile = this.#isHasty ? loader.guess.bind(loader) : undefined
    const [routed] = await routeEvents(this.#ctx, tx, [events], { mayIgnore, meanwhile })
    const moved = await moveEarly(db.schema, tx, this.#selection, routed.resolved)
    const resolved = routed.resolved.filter(({ event }) => !moved.has(event.key))
    const decided = await this.#decide(tx, loader, open, { ...routed, resolved })
    await reach('W2')
    const isOpen = new Set(open.map((each) => each.row))
    const finished = rows.filter((row) => !isOpen.has(row))
    const written = await this.#write(tx, decided, finished)
    // A fault at W5 must meet the writes that would otherwise travel with the commit.
    if (this.#isHasty && areStepsPlanned()) await tx.query({ text: 'select' })
    await reach('W5')
    const settled = written.flatMap((part) => part.settled)
    for (const row of written.flatMap(rowsOf)) isOpen.delete(row)
    return {
      claimed: rows.map((row) => row.key),
      settled: this.tracer?.traced(settled) ?? settled,
      retried: written.flatMap((part) => part.retried).filter(({ isWait }) => !isWait),
      asked: written.flatMap((part) => part.asking).map((each) => each.row.key),
      left: [...isOpen].map((row) => row.key).filter((key) => !moved.has(key)),
      unopened: decided.unopened,
    }
  }

  /** Writes the batch, in one statement unless it runs user functions. Returns what was written. */
  async #write(
    tx: Executor,
    plan: PlannedBatch,
    finished: readonly ClaimedRow[],
  ): Promise<readonly WorkedBatch[]> {
    const ctx = this.#ctx
    const events = this.row.claimed.length
    const applied = plan.settled.filter(
      ({ outcome, companion }) => companion ?? hasEffectSql(ctx.registry, outcome),
    )
    const functions = plan.plain.length + applied.length
    ctx.pacing?.claimed(events, functions)
    if (functions === 0) {
      this.tracer?.decided(plan)
      await this.#apply(tx, plan, { finished, settled: plan.settled })
      return [plan]
    }
    const steps = new BatchSteps(ctx, tx, plan, this.#apply.bind(this), events)
    await steps.runHandlers()
    this.tracer?.decided({
      ...plan,
      settled: [...plan.settled, ...steps.results.settled],
      retried: [...plan.retried, ...steps.results.retried],
    })
    await steps.runEffects(applied.length)
    const { written, postponed } = await steps.finish(finished)
    this.postponed = postponed
    this.tracer?.written(plan, written)
    return written
  }

  async #decide(
    tx: Executor,
    loader: ClaimLoader,
    open: readonly ClaimedEvent[],
    { resolved, names, bound }: Routed,
  ): Promise<PlannedBatch> {
    const rowOf = new Map(open.map((each) => [each.event, each]))
    const naming = this.#mode.openNew ? [] : resolved.flatMap((each) => unboundOf(each, bound))
    const later = new Set(naming.map((each) => each.key))
    const present = resolved
      .filter(({ event }) => !later.has(event.key))
      .map((each) => failedIf(each, this.#mode.broken?.get(each.event.key)))
    const wanted = present.filter((each) => each.kind === 'claim')
    const { before, unopened, claims, failures: unread, looks } = await loader.load(wanted)
    const companions = await dueCompanions(this.#ctx.db.schema, tx, present)
    const needsCheckpoint = (outcome: Outcome): boolean =>
      companions.has(outcome.event) || hasEffectSql(this.#ctx.registry, outcome)
    const decisionId = (event: InboxEvent): bigint => rowOf.get(event)?.decisionId ?? 0n
    const [folded] = await foldClaims(
      this.#ctx,
      tx,
      [{ claims, ledgers: before, names, decisionId, needsCheckpoint }],
      this.#mode.checkPayers ? undefined : null,
    )
    const outcomes: Outcome[] = [...folded.outcomes]
    const failures = [...unread, ...folded.failures].map(({ claim: { event }, error }) => ({
      event,
      error,
    }))
    for (const each of present) {
      if (each.kind === 'failed') failures.push({ event: each.event, error: each.error })
      // plain handlers run later; what is for a newer worker stays on the list
      if (['failed', 'claim', 'plain', 'left'].includes(each.kind)) continue
      outcomes.push(orderlessOutcome(each as Orderless, decisionId(each.event)))
    }
    const plain = present.flatMap((each) => {
      const found = rowOf.get(each.event)
      return each.kind === 'plain' && found !== undefined ? [{ claimed: found, plain: each }] : []
    })
    const settled: Settled[] = []
    const { limits } = this.#ctx
    const parted = partAsks(folded.asks, ({ event }) => rowOf.get(event)?.row, looks, limits)
    const retried: Retried[] = [...parted.retried]
    for (const { event, error } of failures) {
      const found = rowOf.get(event)
      if (found === undefined) continue
      const verdict = judgeEventFailure(error, found.row.attempts, limits)
      if (verdict.dead) outcomes.push(deadOutcome(event, found.decisionId, verdict.reason))
      else retried.push({ row: found.row, ...verdict })
    }
    const taken = await this.#boundNames(tx, outcomes, bound)
    const isBound = (name: SourceName): boolean => taken.has(nameKey(name))
    const isNew = (name: SourceName): boolean => isBound(name) && !bound.has(nameKey(name))
    for (const outcome of outcomes) {
      const found = rowOf.get(outcome.event)
      // A name that it waits for is bound by this very commit, to an order that was opened a moment ago:
      // it stays ready and looks again, since nothing would wake it.
      if (
        found === undefined ||
        ((outcome.orderId === null || outcome.unopened) && waitsFor(outcome, isNew))
      )
        continue
      const waits = waitedNames(outcome, isBound)
      // Billing waits for a subscription's subject only while that name is free. If the name is bound
      // now, the decision read its context too early, and no later write would wake the event.
      const isBilling = this.#ctx.registry.workflows.get(outcome.workflow ?? '')?.builtIn
        ?.projection
      const isOutdated = isBilling !== undefined && waitsFor(outcome, isBound)
      const decided = { row: found.row, outcome: linkedOutcome(outcome), waits, isOutdated }
      settled.push(withCompanion(decided, companions.get(outcome.event)))
    }
    const { asking } = parted
    const all = [...naming, ...unopened]
    const { after, checkpoints } = folded
    const orders = { before, after, checkpoints }
    return { ...orders, settled, retried, asking, looks, plain, unopened: all, bound }
  }

  /**
   * The names that need not be waited for: bound already, or by this very batch. What a decision says
   * is missing was not looked up before it, so that it is now.
   */
  async #boundNames(
    tx: Executor,
    outcomes: readonly Outcome[],
    bound: BoundNames,
  ): Promise<ReadonlySet<string>> {
    const { ledger } = this.#ctx
    const full = ({ event }: Outcome, names: readonly Name[]): SourceName[] =>
      names.map((name) => ({ sourceId: event.sourceId, kind: name.kind, value: name.value }))
    const taken = new Set(bound.keys())
    for (const outcome of outcomes) {
      if (outcome.orderId !== null)
        for (const name of full(outcome, outcome.learned)) taken.add(nameKey(name))
    }
    const missing = outcomes.flatMap((each) =>
      each.orderId === null ? [] : full(each, each.wait?.names ?? []),
    )
    for (const key of (await ledger.lookupNames(tx, missing)).keys()) taken.add(key)
    return taken
  }

  async #apply(
    tx: Executor,
    decided: WorkedBatch,
    closing: Closing = { finished: [], settled: [] },
  ): Promise<void> {
    const { ledger, db, limits, worker } = this.#ctx
    const { settled, retried } = decided
    const learned = newNames(decided)
    await this.#writeNames(tx, decided, learned)
    await reach('W3')
    const wakes = wakesOf(decided, learned)
    await reach('W4')
    this.otherVersions = this.#ctx.versions.found(closing.settled)
    const batch = ledgerBatch(decided, ledger, worker, this.otherVersions)
    await ledger.apply(
      tx,
      batch,
      [
        ...operationParts(this.#ctx, settled, (key) => this.tracer?.contextOf(key) ?? null),
        ...askParts(db.schema, decided),
        ...inboxParts(db.schema, {
          from: this.#selection.kind === 'suspect' ? 'inbox_suspects' : 'inbox_ready',
          taken: [...closing.finished, ...rowsOf(decided)],
          settled,
          retried,
          defaultDeferralMs: limits.deferralMs,
          operatorOnly: new Set(
            settled
              .filter(({ outcome, poison }) => poison === true || !outcome.event.content.readable)
              .map(({ row }) => row.key),
          ),
          wakes,
        }),
      ],
      this.#isHasty,
    )
    const outdated = settled.flatMap(({ isOutdated, waits }) => (isOutdated === true ? waits : []))
    if (outdated.length > 0) await runParts(tx, wakeParts(db.schema, outdated))
    await runProjections(tx, settled, this.#ctx.registry, decided.after)
    if (decided.asking.length > 0) await reach('G7')
  }

  async #writeNames(
    tx: Executor,
    decided: DecidedBatch,
    learned: readonly LearnedName[],
  ): Promise<void> {
    const { ledger } = this.#ctx
    const waited = decided.settled.flatMap(({ waits }) =>
      // an order that exists is locked already: only names and missing orders need a placeholder
      waits.filter((name) => name.sourceId !== 0 || decided.after.get(name.value)?.stored !== true),
    )
    const conflicts = await ledger.writeNames(
      tx,
      [...learned, ...waited.map((name) => ({ ...name, orderId: null }))],
      this.#isHasty,
    )
    if (conflicts.length > 0) throw new BatchOutdated()
    const outcomes = decided.settled.map((each) => each.outcome)
    await awaitCustomers(this.#ctx.db, tx, outcomes)
  }
}
