/**
 * Runs the user functions of a batch. Each event with a function is one step under one savepoint, so a
 * failure undoes only that event. An event that meets a lock is postponed. When time is up or a second one
 * does, the finished steps commit and the remaining events are postponed too.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Limits } from '../../core/limits.ts'
import type { Executor } from '../../postgres/executor.ts'
import { blockedNote, DecideAgain } from '../../workflow/built-in.ts'
import { linkedOutcome } from '../../workflow/caused-by.ts'
import { hasEffectSql } from '../../workflow/effect-functions.ts'
import type { InboxEvent } from '../../workflow/event.ts'
import { deadOutcome } from '../../workflow/orderless-outcome.ts'
import { emptyOutcome, type Outcome } from '../../workflow/outcome.ts'
import type { EndListener } from '../../workflow/transaction-client.ts'
import { EventFailure, judgeEventFailure, remedyOf } from '../batch-failure.ts'
import { maxFunctions, type Pacing } from '../schedule/batch-size.ts'
import { rowsOf } from '../shared/batch-data.ts'
import type { ClaimedRow, PlannedBatch, WorkedBatch } from '../shared/batch-data.ts'
import type { Postponed, Retried, Settled } from '../shared/batch-data.ts'
import { addNote } from '../shared/event-notes.ts'
import { applyEffects, runClosers, type Closer } from './effects.ts'
import { Savepoints, type Step } from './savepoints.ts'
import { StepWrites, type Write, type WriteContext } from './step-writes.ts'
import { runPlainHandler, type FunctionContext } from './user-functions.ts'

/** What steps need of the worker. */
export interface StepContext extends WriteContext, FunctionContext {
  readonly limits: Limits
  readonly pacing?: Pacing
}

interface StepEvent {
  readonly row: ClaimedRow
  readonly event: InboxEvent
  readonly decisionId: bigint
  /** The decision that is lost if the step fails. */
  readonly outcome?: Outcome
}

/** The steps of one batch. Call `runHandlers`, `runEffects` and `finish` in that order. */
export class BatchSteps {
  /** Handler results and failures, which `finish` writes. */
  readonly results: { settled: Settled[]; retried: Retried[] } = { settled: [], retried: [] }
  readonly #ctx: StepContext
  readonly #tx: Executor
  readonly #plan: PlannedBatch
  readonly #writes: StepWrites
  readonly #isShared: boolean
  readonly #savepoints: Savepoints
  /** Orders with a step that did not succeed. Their later decisions are void. */
  readonly #voided = new Set<string | null>()
  readonly #slow = new Set<bigint>()
  readonly #contended = new Set<bigint>()
  readonly #closing: Closer[] = []
  #finished = 0
  #userMs = 0
  #stopped = false

  constructor(ctx: StepContext, tx: Executor, plan: PlannedBatch, write: Write, events: number) {
    this.#ctx = ctx
    this.#tx = tx
    this.#plan = plan
    this.#isShared = events > 1
    this.#savepoints = new Savepoints(tx, ctx.limits.lockTimeoutMs)
    this.#writes = new StepWrites(ctx, plan, this.#savepoints, write)
  }

  async runHandlers(): Promise<void> {
    const ctx = this.#ctx
    for (const { claimed, plain } of this.#plan.plain) {
      const { row, event, decisionId } = claimed
      await this.#step(claimed, async ({ user }, listeners) => {
        const ignored = await this.#timed(() =>
          runPlainHandler({ ctx, tx: user, listeners }, plain),
        )
        const kind = ignored === null ? 'handled' : 'ignored'
        const reason = ignored ?? `handled ${event.eventType}`
        this.#settle(row, { decisionId, event, kind, reason, ...emptyOutcome })
      })
    }
  }

  /** `functions` is the number of decisions that have one. */
  async runEffects(functions: number): Promise<void> {
    const ctx = this.#ctx
    const { registry } = ctx
    const plan = this.#plan
    this.#writes.begin(functions)
    const unwritten = new Map<string | null, Settled[]>()
    for (const each of plan.settled) {
      const { orderId, event, decisionId } = each.outcome
      const settled = unwritten.get(orderId) ?? []
      unwritten.set(orderId, settled)
      settled.push(each)
      if (this.#isStale(each)) this.#voided.add(orderId)
      const { companion } = each
      if (this.#voided.has(orderId) || !(companion ?? hasEffectSql(registry, each.outcome)))
        continue
      const order = plan.checkpoints.get(event) ?? plan.after.get(orderId ?? '')
      const orders = order?.stored === true ? [order] : []
      const write = this.#writes.step({ settled, orders })
      const closing: Closer[] = []
      const done = await this.#step({ ...each, event, decisionId }, async (step, listeners) => {
        const scope = { ctx, tx: await write.open(step), listeners, closing }
        await this.#timed(() => applyEffects(scope, each.outcome, orders[0]))
        if (companion !== undefined) await this.#timed(() => runPlainHandler(scope, companion))
      })
      if (done) this.#closing.push(...closing)
      if (done) write.keep()
      else this.#voided.add(orderId)
      // The events before a slow one run singly too, so that it reaches the front of its order.
      if (this.#slow.has(event.key)) for (const { row } of settled) this.#slow.add(row.key)
      unwritten.delete(orderId)
    }
    await this.#writeOthers([...unwritten.values()].flat())
  }

  /** Writes the results and drops the ready rows of events that were already `finished`. */
  async finish(finished: readonly ClaimedRow[]): Promise<{
    readonly written: readonly WorkedBatch[]
    readonly postponed: readonly Postponed[]
  }> {
    const plan = this.#plan
    const { settled, retried } = this.results
    const tx = await this.#writes.finish(
      { settled, retried: [...plan.retried, ...retried] },
      finished,
    )
    await runClosers(this.#ctx, tx, this.#closing)
    this.#ctx.pacing?.measured(this.#savepoints.quickestMs)
    const { written } = this.#writes
    const done = new Set(written.flatMap(rowsOf))
    const postponed = [
      ...plan.plain.map(({ claimed: { row } }) => ({ row, orderId: null })),
      ...plan.settled.map(({ row, outcome }) => ({ row, orderId: outcome.orderId })),
      ...plan.asking.map(({ row, claim }) => ({ row, orderId: claim.orderId })),
    ]
      .filter(({ row }) => !done.has(row))
      .map(({ row: { key }, orderId }) => ({
        key,
        orderId,
        alone: this.#slow.has(key),
        contended: this.#contended.has(key),
      }))
    return { written, postponed }
  }

  /** Writes all events without a function in one step, last, so that no step wakes those that wait. */
  async #writeOthers(others: readonly Settled[]): Promise<void> {
    for (const each of others) if (this.#isStale(each)) this.#voided.add(each.outcome.orderId)
    const isValid = (orderId: string | null): boolean => !this.#voided.has(orderId)
    const settled = others.filter(({ outcome }) => isValid(outcome.orderId))
    const asking = this.#plan.asking.filter(({ claim }) => isValid(claim.orderId))
    if (settled.length + asking.length === 0) return
    const orders = [...this.#plan.after.values()].filter(({ id, stored }) => stored && isValid(id))
    const write = this.#writes.step({ settled, asking, orders })
    const failure = await this.#savepoints.run(async (step) => void (await write.open(step)))
    if (failure === null) write.keep()
    else if (this.#finished === 0) throw failure.error
  }

  /** A wait or a finding may rest on a name or payment of another order that was not written. */
  #isStale({ outcome: { orderId, wait, findings } }: Settled): boolean {
    return this.#voided.size > 0 && orderId !== null && (wait !== null || findings.length > 0)
  }

  /** Returns whether the step ran and succeeded. */
  async #step(
    of: StepEvent,
    work: (step: Step, listeners: EndListener[]) => Promise<void>,
  ): Promise<boolean> {
    const { pacing, functions } = this.#ctx
    const { key, eventType } = of.event
    if (this.#isShared && pacing?.isSlow(eventType) === true) this.#slow.add(key)
    if (this.#slow.has(key) || this.#isFull()) return false
    const startedAt = performance.now()
    const listeners: EndListener[] = []
    let isKept = false
    this.#tx.onEnd?.((outcome) =>
      functions.notify(key, listeners, isKept ? outcome : 'rolled_back'),
    )
    const failure = await this.#savepoints.run((step) => work(step, listeners))
    isKept = failure === null
    this.#writes.throwFailure()
    pacing?.ran(eventType, performance.now() - startedAt, failure?.yielded === true)
    if (failure !== null) {
      const { error, yielded } = failure
      if (error instanceof EventFailure && !yielded && remedyOf(error) === 'without_event')
        this.#fail(of, error.cause)
      // Nothing is lost by rolling back, so the caller handles it as a failure of the batch.
      else if (this.#finished === 0) throw error
      else if (yielded) this.#stopped = this.#contended.add(key).size > 1
      else this.#stopped = true
    }
    this.#finished++
    return failure === null
  }

  #isFull(): boolean {
    const { limits, pacing } = this.#ctx
    const lockedMs = performance.now() - (this.#savepoints.userSqlSince ?? Infinity)
    return (
      this.#stopped ||
      this.#finished >= (pacing?.functionLimit ?? maxFunctions) ||
      Math.max(lockedMs, this.#userMs) >= limits.workBatchMs
    )
  }

  async #timed<T>(run: () => Promise<T>): Promise<T> {
    const startedAt = performance.now()
    try {
      return await run()
    } finally {
      this.#userMs += performance.now() - startedAt
    }
  }

  #fail({ row, event, decisionId, outcome }: StepEvent, error: unknown): void {
    const workflow = this.#ctx.registry.workflows.get(outcome?.workflow ?? '')
    if (workflow !== undefined) {
      // An event without a result is postponed.
      if (error instanceof DecideAgain && addNote(workflow, event.key, error.note)) return
      if (error instanceof HookledgerError && error.code === 'HKL_FUNCTION_BLOCKED')
        addNote(workflow, event.key, blockedNote)
    }
    // A dead letter names the payment that it could not record, so that a later refund can find it.
    const evidence = outcome?.payment
      ? { workflow: outcome.workflow, payment: outcome.payment.id }
      : {}
    const verdict = judgeEventFailure(error, row.attempts, this.#ctx.limits)
    if (verdict.dead)
      this.#settle(
        row,
        { ...deadOutcome(event, decisionId, verdict.reason), evidence },
        verdict.poison,
      )
    else this.results.retried.push({ row, delayMs: verdict.delayMs, error: verdict.error })
  }

  #settle(row: ClaimedRow, outcome: Outcome, poison = false): void {
    this.results.settled.push({ row, outcome: linkedOutcome(outcome), waits: [], poison })
  }
}
