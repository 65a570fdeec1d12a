/**
 * Users' own functions inside the engine's transaction: plain handlers, and the `apply` of effects.
 * A failure names its event, so that the rest of the batch goes on without it.
 */
import type { AddOperation } from '../outbox/add.ts'
import { executorFrom, type Executor } from '../postgres/executor.ts'
import { withTimeout } from '../runtime/timeout.ts'
import type { Outcome } from '../workflow/outcome.ts'
import { printable } from '../workflow/checked-text.ts'
import { operationsOf, viewEffects } from '../workflow/fold-context.ts'
import { reversedSuffix, type LedgerEffect, type OrderLedger } from '../workflow/order.ts'
import type { AppOperation, HandlerOutbox } from '../workflow/outbox-port.ts'
import type { Registry } from '../workflow/registry.ts'
import type { Resolved } from '../workflow/resolve-event.ts'
import type { ApplyInput, BuiltInApplyInput, Workflow } from '../workflow/workflow.ts'
import { EventFailure } from './batch-failure.ts'
import { runProjections } from './built-in-sql.ts'
import { userPlannerSetup } from './claim.ts'
import type { Settled } from './outcome-parts.ts'
import { userExecutor, type HeldExecutor } from './user-executor.ts'
import { watchHandler } from '../postgres/shared-pool-warning.ts'

/** An event with a plain handler. */
export type Plain = Extract<Resolved, { kind: 'plain' }>

/**
 * Runs one function of the user's, at the longest `withinMs`: one that never returns must hold up
 * neither the batch nor this worker. It cannot be stopped, but its db refuses whatever it still tries.
 */
async function runOne<T>(
  tx: Executor,
  key: bigint,
  withinMs: number,
  run: (db: HeldExecutor) => Promise<T>,
): Promise<T> {
  const db = userExecutor(tx)
  try {
    // a query that was not awaited would fail the commit, or the next event, in place of its own
    const result = await withTimeout(withinMs, answeredRun(db, run), () => {
      throw new Error(`its function did not return within ${withinMs} ms`)
    })
    db.throwFailure()
    return result
  } catch (error) {
    throw new EventFailure(key, db.unwrap(error))
  } finally {
    db.close()
  }
}

async function answeredRun<T>(db: HeldExecutor, run: (db: HeldExecutor) => Promise<T>): Promise<T> {
  const result = await watchHandler(() => run(db))
  await db.answered()
  return result
}

/** Runs a plain handler. Returns the reason if it ignores the event. */
export async function runPlainHandler(
  tx: Executor,
  { event, body, handler }: Plain,
  withinMs: number,
  addOperation: AddOperation,
): Promise<string | null> {
  const answer = await runOne(tx, event.key, withinMs, async (db) => {
    const outbox = handlerOutbox(db, addOperation)
    return handler.run({ event: body, db: db.client, outbox })
  })
  const refused = typeof answer === 'object' && answer !== null && answer.kind === 'not_ours'
  return refused ? printable(answer.reason) : null
}

/** What a handler sends through: what it adds stands and falls with what it writes. */
function handlerOutbox(db: HeldExecutor, addOperation: AddOperation): HandlerOutbox {
  return Object.freeze({
    add: (operation: AppOperation) => db.guarded((tx) => addOperation(tx, operation)),
  })
}

/** Runs `apply` once for each effect that this batch newly inserted, in the order of the decisions. */
export async function applyEffects(
  tx: Executor,
  settled: readonly Settled[],
  registry: Registry,
  orders: ReadonlyMap<string, OrderLedger>,
  withinMs: number,
  addOperation: AddOperation,
): Promise<void> {
  const ahead: string[] = []
  const sending = executorFrom((statement) =>
    tx.execute(ahead.length === 0 ? statement : { ...statement, before: ahead.splice(0) }),
  )
  for (const { outcome } of settled) {
    const ledger = orders.get(outcome.orderId ?? '')
    const state = ledger?.state ?? ''
    const order = { id: outcome.orderId ?? '', subject: ledger?.subject ?? null, state }
    for (const effect of outcome.effects) {
      const run = functionOf(registry, outcome.workflow, effect)
      if (run === undefined) continue
      await runOne(sending, outcome.event.key, withinMs, async (db) => {
        await run({
          db: db.client,
          order: { ...order },
          effect: viewOf(effect, ledger),
          state,
          send: (operation, whileStates) =>
            db.guarded((on) => addOperation(on, operation, whileStates)),
          ahead: (text) => void ahead.push(text),
        })
        if (ahead.length > 0) await db.client.query('select')
      })
    }
    const changed = stateFunction(registry, outcome)
    if (changed === undefined) continue
    await runOne(tx, outcome.event.key, withinMs, async (db) =>
      changed({ db: db.client, order, from: outcome.from ?? '' }),
    )
  }
}

function stateFunction(registry: Registry, { workflow, from, to }: Outcome): Workflow['changed'] {
  return from === to ? undefined : registry.workflows.get(workflow ?? '')?.changed
}

/** Restores the default planner settings, then calls {@link applyEffects}. */
export async function runEffectSql(...input: Parameters<typeof applyEffects>): Promise<void> {
  const [tx, settled, registry, orders] = input
  await runProjections(tx, settled, registry, orders)
  if (!settled.some(({ outcome }) => hasEffectSql(registry, outcome))) return
  await tx.query({ text: userPlannerSetup })
  await applyEffects(...input)
}

/** Whether the outcome has a function to run. */
export function hasEffectSql(registry: Registry, outcome: Outcome): boolean {
  const { workflow, effects } = outcome
  if (stateFunction(registry, outcome) !== undefined) return true
  return effects.some((effect) => functionOf(registry, workflow, effect) !== undefined)
}

/** Whether the configuration has any handler, `apply` or `reverse`. */
export function hasUserSql(registry: Registry): boolean {
  const effects = [...registry.workflows.values()].flatMap((each) => [...each.effects.values()])
  return (
    [...registry.workflows.values()].some(({ changed }) => changed !== undefined) ||
    effects.some((effect) => (effect.apply ?? effect.reverse) !== undefined) ||
    [...registry.types].some(([source, types]) =>
      [...types].some((type) => registry.candidates(source, type)?.plain != null),
    )
  )
}

function functionOf(
  registry: Registry,
  workflow: string | null,
  effect: LedgerEffect,
): ((input: BuiltInApplyInput) => Promise<void>) | undefined {
  const effects = workflow === null ? undefined : registry.workflows.get(workflow)?.effects
  if (effect.type.endsWith(reversedSuffix))
    return effects?.get(effect.type.slice(0, -reversedSuffix.length))?.reverse
  return effects?.get(effect.type)?.apply
}

/** The effect as `apply` sees it; a reversal is shown as the effect that it reverses. */
function viewOf(effect: LedgerEffect, order: OrderLedger | undefined): ApplyInput['effect'] {
  const operations = order?.operations ?? []
  if (!effect.type.endsWith(reversedSuffix)) {
    return Object.freeze({
      ...effect,
      reversed: false,
      operations: operationsOf(effect, operations),
    })
  }
  const type = effect.type.slice(0, -reversedSuffix.length)
  const original = viewEffects(order?.effects ?? [], operations).find(
    (each) => each.type === type && each.reference === effect.reference,
  )
  return original ?? Object.freeze({ ...effect, type, reversed: true, operations: [] })
}
