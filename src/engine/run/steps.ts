/**
 * Runs each event's functions as one step under a savepoint, so that they cannot harm the other events.
 *
 * - If a function throws, only its step rolls back. Its event is retried or becomes a dead letter.
 * - If it hangs, `callFunction` gives up after `watchdogMs`, which counts as throwing.
 * - If it waits for a lock, or its `oneAtATime` key is busy, its event is postponed without using an attempt.
 * - If the batch's time is up or a second step meets a lock, the finished steps commit and the rest are
 *   postponed.
 * - If it ends the process, the whole batch rolls back, and `upkeep/crashed-batches.ts` finds the culprit.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Limits } from '../../core/limits.ts'
import type { Signals } from '../../core/signals.ts'
import type { Executor } from '../../postgres/executor.ts'
import { blockedNote, DecideAgain } from '../../workflow/built-in.ts'
import { linkedOutcome } from '../../workflow/caused-by.ts'
import { deadOutcome } from '../../workflow/orderless-outcome.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import type { EndListener } from '../../workflow/transaction-client.ts'
import { EventFailure, judgeEventFailure, remedyOf } from '../batch-failure.ts'
import { maxFunctions, type Pacing } from '../schedule/batch-size.ts'
import type { ClaimedEvent, FunctionFailure, Settled } from '../shared/batch-data.ts'
import type { ClaimedRow, DecidedBatch, Retried } from '../shared/batch-data.ts'
import { addNote } from '../shared/event-notes.ts'
import type { Write, WriteContext } from '../write/write.ts'
import type { HandlerKeys } from './handler-keys.ts'
import { isBesideRefusal } from './nested-transactions.ts'
import { Savepoints, type Step } from './savepoints.ts'
import { StepWrites } from './step-writes.ts'
import type { Earlier } from './user-executor.ts'
import type { FunctionContext } from './user-functions.ts'

interface StepsContext extends FunctionContext {
  readonly limits: Limits
  readonly pacing?: Pacing
  readonly signals?: Signals
}

interface StepEvent extends ClaimedEvent {
  /** The decision that is lost if the step fails. */
  readonly outcome?: Outcome
}

/** The steps of one batch. */
export class Steps {
  /** The results of handlers and of failed steps, which the last write records. */
  readonly settled: Settled[] = []
  readonly retried: Retried[] = []
  /** Events that were skipped because they need a batch of their own. */
  readonly slow: Set<bigint> = new Set()
  /** Events that gave way in a lock conflict. */
  readonly contended: Set<bigint> = new Set()
  readonly earlier: Earlier = { writes: new Set() }
  readonly keys: HandlerKeys
  readonly savepoints: Savepoints
  readonly writes: StepWrites
  /** How many steps have run, with or without success. */
  finished = 0
  readonly #ctx: StepsContext
  readonly #tx: Executor
  readonly #isShared: boolean
  #userMs = 0
  #stopped = false

  constructor(
    ctx: StepsContext & Pick<WriteContext, 'db'>,
    tx: Executor,
    batch: DecidedBatch,
    write: Write,
    keys: HandlerKeys,
  ) {
    this.keys = keys
    this.#ctx = ctx
    this.#tx = tx
    this.#isShared = batch.claimed.rows.length > 1
    this.savepoints = new Savepoints(tx, ctx.limits.lockTimeoutMs)
    this.writes = new StepWrites(ctx, batch, this.savepoints, write)
  }

  /** Returns whether the step ran and succeeded. */
  async run(
    of: StepEvent,
    work: (step: Step, listeners: EndListener[]) => Promise<void>,
  ): Promise<boolean> {
    const { pacing, functions } = this.#ctx
    const { key, eventType } = of.event
    if (this.keys.busy.has(key) || this.keys.unlocked.has(key)) return false
    if (this.#isShared && pacing?.isSlow(eventType) === true) this.slow.add(key)
    if (this.slow.has(key) || this.#isFull()) return false
    const startedAt = performance.now()
    const listeners: EndListener[] = []
    let isKept = false
    this.#tx.onEnd?.((outcome) =>
      functions.notify(key, listeners, isKept ? outcome : 'rolled_back'),
    )
    const failure = await this.savepoints.run(async (step) => {
      if (this.keys.failed.has(key)) throw new EventFailure(key, this.keys.failed.get(key))
      await work(step, listeners)
    })
    isKept = failure === null
    this.writes.throwFailure()
    pacing?.ran(eventType, performance.now() - startedAt, failure?.yielded === true)
    if (failure !== null) {
      const { error, yielded } = failure
      // The writes of earlier events may be the cause, and a batch of its own has none.
      if (this.finished > 0 && error instanceof EventFailure && isBesideRefusal(error.cause))
        this.slow.add(key)
      else if (error instanceof EventFailure && !yielded && remedyOf(error) === 'without_event')
        this.#fail(of, error)
      // Nothing is lost by rolling back, so the caller handles it as a failure of the batch.
      else if (this.finished === 0) throw error
      else if (yielded) this.#stopped = this.contended.add(key).size > 1
      else this.#stopped = true
    }
    this.finished++
    return failure === null
  }

  #isFull(): boolean {
    const { limits, pacing } = this.#ctx
    const lockedMs = performance.now() - (this.savepoints.userSqlSince ?? Infinity)
    return (
      this.#stopped ||
      this.finished >= (pacing?.functionLimit ?? maxFunctions) ||
      this.finished + this.savepoints.userSavepoints >= maxFunctions ||
      Math.max(lockedMs, this.#userMs) >= limits.workBatchMs
    )
  }

  /** Counts a function's time against the batch's limit. */
  async timed<T>(run: () => Promise<T>): Promise<T> {
    const startedAt = performance.now()
    try {
      return await run()
    } finally {
      this.#userMs += performance.now() - startedAt
    }
  }

  #fail(
    { row, event, decisionId, outcome }: StepEvent,
    { cause: error, hook }: EventFailure,
  ): void {
    const workflow = this.#ctx.registry.workflows.get(outcome?.workflow ?? '')
    if (workflow !== undefined) {
      // An event without a result is postponed.
      if (error instanceof DecideAgain && addNote(workflow, event.key, error.note)) return
      if (error instanceof HookledgerError && error.code === 'HKL_FUNCTION_BLOCKED')
        addNote(workflow, event.key, blockedNote)
    }
    // A dead letter names its order and the payment that it could not record, so that later requests can find it.
    const evidence = outcome?.orderId
      ? {
          workflow: outcome.workflow,
          ...(outcome.payment && { payment: outcome.payment.id }),
          order: outcome.orderId,
        }
      : {}
    const verdict = judgeEventFailure(error, row.attempts, this.#ctx.limits)
    if (hook !== undefined && (verdict.dead || !verdict.isWait))
      this.#ctx.signals?.emit('function.failed', { hook, error })
    const failure = { undone: outcome, hook }
    if (verdict.dead) {
      const dead = deadOutcome(event, decisionId, verdict.reason)
      this.settle(row, { ...dead, evidence }, verdict.poison, failure)
    } else this.retried.push({ row, delayMs: verdict.delayMs, error: verdict.error, ...failure })
  }

  settle(row: ClaimedRow, outcome: Outcome, poison = false, failure?: FunctionFailure): void {
    this.settled.push({ row, outcome: linkedOutcome(outcome), waits: [], poison, ...failure })
  }
}
