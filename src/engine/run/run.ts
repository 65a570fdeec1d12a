/**
 * Stage 3: runs the user's functions, first the plain handlers and then those of the decisions. `steps.ts` says
 * what happens if one fails, and `step-writes.ts` when the decisions are written.
 */
import { areStepsPlanned, reach } from '../../core/failpoints.ts'
import type { Limits } from '../../core/limits.ts'
import type { Database, Executor } from '../../postgres/executor.ts'
import { hasEffectSql } from '../../workflow/effect-functions.ts'
import { emptyOutcome, type Outcome } from '../../workflow/outcome.ts'
import type { BatchTracer } from '../batch-traces.ts'
import type { Pacing } from '../schedule/batch-size.ts'
import { rowsOf } from '../shared/batch-data.ts'
import type { DecidedBatch, Postponed, Retried, Settled } from '../shared/batch-data.ts'
import type { Write } from '../write/write.ts'
import { applyEffects, runClosers, type Closer } from './effects.ts'
import { lockHandlerKeys } from './handler-keys.ts'
import { Steps } from './steps.ts'
import { runPlainHandler, type FunctionContext } from './user-functions.ts'

/** What running functions needs. */
export interface RunContext extends FunctionContext {
  readonly db: Database
  readonly limits: Limits
  readonly pacing?: Pacing
}

/** The parts of a batch that were written, and the events that are left for a later batch. */
export interface WrittenBatch {
  readonly written: readonly DecidedBatch[]
  readonly postponed: readonly Postponed[]
  /** Events whose `oneAtATime` key is busy. Running them again at once would not help. */
  readonly cooling: readonly bigint[]
}

/** Runs the batch's functions, and calls `write` for every event that is not postponed. */
export async function runAndWrite(
  ctx: RunContext,
  tx: Executor,
  batch: DecidedBatch,
  write: Write,
  tracer?: BatchTracer,
): Promise<WrittenBatch> {
  const withFunction = new Set(
    batch.settled.filter((each) => each.companion ?? hasEffectSql(ctx.registry, each.outcome)),
  )
  const functions = batch.plain.length + withFunction.size
  const { rows, unread } = batch.claimed
  if (unread.length < rows.length) ctx.pacing?.claimed(rows.length - unread.length, functions)
  let result: WrittenBatch = { written: [batch], postponed: [], cooling: [] }
  if (functions === 0) {
    tracer?.decided(batch)
    await write(tx, batch, batch.settled)
  } else {
    const keys = await lockHandlerKeys(ctx.db.schema, tx, batch, ctx.inlineTable !== undefined)
    const steps = new Steps(ctx, tx, batch, write, keys)
    const retried = (): Retried[] => [...batch.retried, ...steps.retried]
    await runHandlers(ctx, steps, batch)
    tracer?.decided({ ...batch, settled: [...batch.settled, ...steps.settled], retried: retried() })
    const closers = await runDecisions(ctx, steps, batch, withFunction)
    const afterSteps = await steps.writes.finish({ settled: steps.settled, retried: retried() })
    await runClosers(ctx, afterSteps, closers)
    ctx.pacing?.measured(steps.savepoints.quickestMs)
    ctx.pacing?.nested(steps.finished, steps.savepoints.userSavepoints)
    result = {
      written: steps.writes.written,
      postponed: postponedOf(batch, steps),
      cooling: [...keys.busy],
    }
    tracer?.written(batch, result.written)
  }
  // A fault at W5 must come after the writes that were not waited for.
  if (batch.isOptimistic && areStepsPlanned()) await tx.query({ text: 'select' })
  await reach('W5')
  return result
}

async function runHandlers(ctx: RunContext, steps: Steps, batch: DecidedBatch): Promise<void> {
  for (const { claimed, plain } of batch.plain) {
    const { row, event, decisionId } = claimed
    await steps.run(claimed, async ({ user }, listeners) => {
      const scope = { ctx, tx: user, listeners, earlier: steps.earlier }
      const ignored = await steps.timed(() => runPlainHandler(scope, plain))
      const kind = ignored === null ? 'handled' : 'ignored'
      const reason = ignored ?? `handled ${event.eventType}`
      steps.settle(row, { decisionId, event, kind, reason, ...emptyOutcome })
    })
  }
}

/** The orders with a step that did not succeed. Their later decisions assumed that it would, so they are void. */
type Voided = Set<string | null>

/** A step covers one decision with a function, and the unwritten decisions of its order before it. */
async function runDecisions(
  ctx: RunContext,
  steps: Steps,
  batch: DecidedBatch,
  withFunction: ReadonlySet<Settled>,
): Promise<Closer[]> {
  const closers: Closer[] = []
  const voided: Voided = new Set()
  const unwritten = new Map<string | null, Settled[]>()
  steps.writes.begin(withFunction.size)
  for (const each of batch.settled) {
    const { outcome, companion } = each
    const { orderId, event, decisionId } = outcome
    const settled = unwritten.get(orderId) ?? []
    unwritten.set(orderId, settled)
    settled.push(each)
    voidIfStale(voided, outcome)
    if (voided.has(orderId) || !withFunction.has(each)) continue
    const order = batch.checkpoints.get(event) ?? batch.after.get(orderId ?? '')
    const orders = order?.stored === true ? [order] : []
    const write = steps.writes.step({ settled, orders })
    const closing: Closer[] = []
    const isDone = await steps.run({ ...each, event, decisionId }, async (step, listeners) => {
      const scope = { ctx, tx: await write.open(step), listeners, closing, earlier: steps.earlier }
      await steps.timed(() => applyEffects(scope, outcome, orders[0]))
      if (companion !== undefined) await steps.timed(() => runPlainHandler(scope, companion))
    })
    if (isDone) {
      closers.push(...closing)
      write.keep()
    } else voided.add(orderId)
    // The events before a slow one run singly too, so that it reaches the front of its order.
    if (steps.slow.has(event.key)) for (const { row } of settled) steps.slow.add(row.key)
    unwritten.delete(orderId)
  }
  await writeOthers(steps, batch, [...unwritten.values()].flat(), voided)
  return closers
}

/** Writes all events without a function in one step. It comes last, so that no step wakes those that wait. */
async function writeOthers(
  steps: Steps,
  batch: DecidedBatch,
  others: readonly Settled[],
  voided: Voided,
): Promise<void> {
  for (const { outcome } of others) voidIfStale(voided, outcome)
  const settled = others.filter(({ outcome }) => !voided.has(outcome.orderId))
  const fetching = batch.fetching.filter(({ claim }) => !voided.has(claim.orderId))
  if (settled.length + fetching.length === 0) return
  const orders = [...batch.after.values()].filter(({ id, stored }) => stored && !voided.has(id))
  const write = steps.writes.step({ settled, fetching, orders })
  const failure = await steps.savepoints.run(async (step) => void (await write.open(step)))
  if (failure === null) write.keep()
  else if (steps.finished === 0) throw failure.error
}

/** A wait or a finding may rest on a name or payment of another order that was not written. */
function voidIfStale(voided: Voided, { orderId, wait, findings }: Outcome): void {
  if (voided.size > 0 && orderId !== null && (wait !== null || findings.length > 0))
    voided.add(orderId)
}

function postponedOf(batch: DecidedBatch, { writes, slow, contended, keys }: Steps): Postponed[] {
  const written = new Set(writes.written.flatMap(rowsOf).map(({ key }) => key))
  return [
    ...batch.plain.map(({ claimed }) => ({ key: claimed.row.key, orderId: null })),
    ...batch.settled.map(({ row, outcome }) => ({ key: row.key, orderId: outcome.orderId })),
    ...batch.fetching.map(({ row, claim }) => ({ key: row.key, orderId: claim.orderId })),
  ]
    .filter(({ key }) => !written.has(key) && !keys.busy.has(key))
    .map((each) => ({ ...each, alone: slow.has(each.key), contended: contended.has(each.key) }))
}
