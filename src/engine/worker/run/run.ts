/**
 * Stage 3: runs the user's functions. They run only in a transaction that has claimed one event, because a shared
 * one would share its clock, its temporary tables and its deferred triggers, and hide earlier events from other
 * connections. A larger batch writes the events without a function, and postpones the others.
 *
 * - If a function throws, its savepoint rolls back. Its event is retried or becomes a dead letter.
 * - If it hangs, `callFunction` gives up after `watchdogMs`, which counts as throwing.
 * - If its `oneAtATime` key is busy, its event is postponed without using an attempt.
 * - If it ends the process, `upkeep/crashed-batches.ts` finds the culprit.
 */
import type { Limits } from '../../../base/core/limits.ts'
import type { Signals } from '../../../base/core/signals.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { linkedOutcome } from '../../workflow/events/caused-by.ts'
import { hasEffectSql } from '../../workflow/define/effect-functions.ts'
import { emptyOutcome, type Outcome } from '../../workflow/outcome.ts'
import type { EndListener } from '../../../base/core/transaction-client.ts'
import { EventFailure, remedyOf } from '../batch-failure.ts'
import type { BatchTracer } from '../batch-traces.ts'
import type { ClaimTurn } from '../shared/turn.ts'
import type { ClaimedEvent, DecidedBatch, Plain, Postponed, Settled } from '../shared/batch-data.ts'
import { mayRepeat } from '../shared/batch-data.ts'
import type { Write } from '../write/write.ts'
import { applyEffects, runClosers, type Closer } from './effects.ts'
import { failedEvent } from './failed-event.ts'
import { handlerKeyOf, lockHandlerKey, type HandlerKey } from './handler-keys.ts'
import { postpone } from './postpone.ts'
import { EventSavepoint } from './savepoint.ts'
import { runPlainHandler, type FunctionContext } from './user-functions.ts'

/** What running functions needs. */
export interface RunContext extends FunctionContext {
  readonly db: Database
  readonly limits: Limits
  readonly signals: Signals
  readonly turn?: Pick<ClaimTurn, 'admit'>
}

/** What a transaction has written, and the events that it leaves for a later one. */
export interface WrittenBatch {
  readonly written: DecidedBatch
  readonly postponed: readonly Postponed[]
  /** Events whose `oneAtATime` key is busy. Running them again at once would not help. */
  readonly cooling: readonly bigint[]
  /** How many events have a function. */
  readonly functions: number
}

/** An event with a handler, with a decision that calls functions, or with both. */
interface Call extends Postponed, HandlerKey {
  readonly claimed: ClaimedEvent
  readonly handler: Plain | undefined
  readonly outcome: Outcome | undefined
}

/** Runs the functions of a lone event, and calls `write` for every event that is not postponed. */
export async function runAndWrite(
  ctx: RunContext,
  tx: Executor,
  batch: DecidedBatch,
  write: Write,
  tracer?: BatchTracer,
): Promise<WrittenBatch> {
  const calls = callsOf(ctx, batch)
  const keyed = calls.filter(({ lock }) => lock !== undefined)
  // Without a function, later claims wait for the commit, and so find an event that is deferred for their names.
  const admitted = calls.length > 0 && ctx.turn ? await ctx.turn.admit(keyed) : keyed
  const isLone = batch.claimed.rows.length === 1 && admitted.length === keyed.length
  const call = isLone ? calls[0] : undefined
  // A client takes the lock of inline handlers in its own transaction.
  const locksInline = ctx.inlineTable !== undefined && ctx.client === undefined
  const key =
    call?.lock === undefined
      ? 'taken'
      : await lockHandlerKey(ctx.db.schema, tx, call.lock, locksInline)
  let result: Pick<WrittenBatch, 'written' | 'postponed'>
  if (call !== undefined && key === 'taken')
    result = await runAlone(ctx, tx, { batch, call, write, tracer })
  else {
    result = postpone(batch, calls)
    tracer?.decided(result.written)
    await write(tx, result.written)
  }
  return {
    written: result.written,
    postponed: key === 'busy' ? [] : result.postponed,
    cooling: key === 'busy' ? calls.map((each) => each.key) : [],
    functions: calls.length,
  }
}

function callsOf({ registry }: RunContext, batch: DecidedBatch): Call[] {
  const callOf = (claimed: ClaimedEvent, handler?: Plain, outcome?: Outcome): Call => {
    const [key, orderId] = [claimed.row.key, outcome?.orderId ?? null]
    return { key, orderId, alone: true, claimed, handler, outcome, ...handlerKeyOf(handler) }
  }
  const calls = batch.plain.map(({ claimed, plain }) => callOf(claimed, plain))
  for (const { row, outcome, companion } of batch.settled) {
    const { event, decisionId } = outcome
    if (companion !== undefined || hasEffectSql(registry, outcome))
      calls.push(callOf({ row, event, decisionId }, companion, outcome))
  }
  return calls
}

interface LoneEvent {
  readonly batch: DecidedBatch
  readonly call: Call
  readonly write: Write
  readonly tracer: BatchTracer | undefined
}

/** A workflow's decision is written first, because its functions may read it. A handler's follows from its result. */
async function runAlone(
  ctx: RunContext,
  tx: Executor,
  { batch, call, write, tracer }: LoneEvent,
): Promise<Pick<WrittenBatch, 'written' | 'postponed'>> {
  const { key, claimed, handler, outcome, keyFailure } = call
  const hasUserPlanner = batch.claimed.enginePlanner !== undefined
  const savepoint = new EventSavepoint(tx, ctx.limits.lockTimeoutMs, hasUserPlanner)
  const listeners: EndListener[] = []
  const closing: Closer[] = []
  let ignored: string | null = null
  let isKept = false
  tx.onEnd?.((end) => ctx.functions.notify(key, listeners, isKept ? end : 'rolled_back'))
  const failure = await savepoint.run(async (user) => {
    if (outcome !== undefined) tracer?.decided(batch)
    if (keyFailure !== undefined) throw keyFailure
    const scope = { ctx, tx: user, listeners, closing, earlier: { writes: new Set<string>() } }
    // On a client's connection, the handler would otherwise wait for the locks of this event's hooks.
    if (handler && ctx.client) ignored = await runPlainHandler(scope, handler)
    if (outcome !== undefined) {
      const order = batch.after.get(outcome.orderId ?? '')
      await write(savepoint.engine, batch, (statement) => closing.push(statement))
      const done = await doneByHand(ctx, savepoint.engine, claimed, outcome)
      await applyEffects(scope, outcome, order?.stored === true ? order : undefined, done)
    }
    if (handler && !ctx.client) ignored = await runPlainHandler(scope, handler)
  })
  isKept = failure === null
  if (isKept && outcome !== undefined) {
    await runClosers(ctx, savepoint.engine, closing)
    await savepoint.beforeCommit()
    return { written: batch, postponed: [] }
  }
  const result =
    failure === null
      ? { written: { ...batch, settled: [handled(claimed, ignored)] }, postponed: [] }
      : afterFailure(ctx, batch, call, failure.error)
  if (outcome === undefined) tracer?.decided(result.written)
  else tracer?.undone(key)
  await write(savepoint.engine, result.written)
  await savepoint.beforeCommit()
  return result
}

/** The lock makes an answer that arrives now wait, so that it can tell whether the function has run. */
async function doneByHand(
  { db, registry }: RunContext,
  tx: Executor,
  { row, event }: ClaimedEvent,
  { orderId, workflow }: Outcome,
): Promise<string[]> {
  if (!mayRepeat(row, event, registry.workflows.get(workflow ?? ''))) return []
  const rows = await tx.query<{ done: string[] }>({
    text: `select done_effects as done from ${db.schema}event_failures where order_id = $1 order by event_key for update`,
    values: [orderId],
  })
  return rows.flatMap(({ done }) => done)
}

function handled({ row, event, decisionId }: ClaimedEvent, ignored: string | null): Settled {
  const kind = ignored === null ? 'handled' : 'ignored'
  const reason = ignored ?? `handled ${event.eventType}`
  const outcome = linkedOutcome({ decisionId, event, kind, reason, ...emptyOutcome })
  return { row, outcome, waits: [] }
}

/** @throws the error if it is not the event's fault, so that `recover-batch.ts` handles it */
function afterFailure(
  ctx: RunContext,
  batch: DecidedBatch,
  call: Call,
  error: unknown,
): Pick<WrittenBatch, 'written' | 'postponed'> {
  if (!(error instanceof EventFailure) || remedyOf(error) !== 'without_event') throw error
  const undone = postpone(batch, [call])
  const subject = batch.after.get(call.orderId ?? '')?.subject
  const failed = failedEvent(ctx, call.claimed, call.outcome, error, subject)
  return failed === null ? undone : { written: { ...undone.written, ...failed }, postponed: [] }
}
