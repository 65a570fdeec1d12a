/**
 * Users' own functions inside the engine's transaction: plain handlers, and the `apply` of effects.
 * A failure names its event, so that the rest of the batch goes on without it.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Limits } from '../../core/limits.ts'
import { conditionalFindings, type FoundDiscrepancy } from '../../ledger/findings.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { AddOperation } from '../../outbox/add.ts'
import { executorFrom, type Executor, type Statement } from '../../postgres/executor.ts'
import { withTimeout } from '../../runtime/timeout.ts'
import type { UserFunctions } from '../../runtime/user-functions.ts'
import type { Outcome } from '../../workflow/outcome.ts'
import { printable } from '../../workflow/checked-text.ts'
import { operationsOf, viewEffects } from '../../workflow/fold-context.ts'
import { reversedSuffix, type LedgerEffect, type OrderLedger } from '../../workflow/order.ts'
import type { AppOperation, HandlerOutbox } from '../../workflow/outbox-port.ts'
import type { Registry } from '../../workflow/registry.ts'
import type { Resolved } from '../../workflow/resolve-event.ts'
import type { EndListener } from '../../workflow/transaction-client.ts'
import type { ApplyInput, BuiltInApplyInput, Workflow } from '../../workflow/workflow.ts'
import { EventFailure } from '../batch-failure.ts'
import { runProjections } from '../decide/built-in-sql.ts'
import { userPlannerSetup } from '../claim/claim.ts'
import { userExecutor, type HeldExecutor } from './user-executor.ts'
import { watchHandler } from '../../postgres/connection/shared-pool-warning.ts'

/** An event with a plain handler. */
export type Plain = Extract<Resolved, { kind: 'plain' }>

/** What running user functions needs of the instance. */
export interface FunctionContext {
  readonly registry: Registry
  readonly ledger: Ledger
  readonly limits: Pick<Limits, 'watchdogMs'>
  readonly addOperation: AddOperation
  readonly functions: UserFunctions
}

/** Where the functions of one event run. */
export interface FunctionScope {
  readonly ctx: FunctionContext
  readonly tx: Executor
  /** Receives what they register for the end of the transaction. */
  readonly listeners: EndListener[]
  /** Receives the writes that depend on what all functions have written. */
  readonly closing: Closer[]
}

/** A statement, or a finding with the SQL condition under which it opens. */
export type Closer =
  | { readonly text: string; readonly orderId: string }
  | (FoundDiscrepancy & { readonly condition: string })

/** Call it after the last function and the last write of the ledger. They travel with the commit. */
export async function runClosers(
  { ledger }: FunctionContext,
  tx: Executor,
  closers: readonly Closer[],
): Promise<void> {
  const later = (error: unknown): unknown => error
  const statements = closers.filter((each) => 'text' in each)
  for (const text of new Set(statements.map((each) => each.text))) {
    const ids = statements.flatMap((each) => (each.text === text ? each.orderId : []))
    await tx.query({ text, values: [[...new Set(ids)]], repeated: true, later })
  }
  const flags = closers.filter((each) => 'condition' in each)
  for (const condition of new Set(flags.map((each) => each.condition))) {
    const part = ledger.findingsPart(flags.filter((each) => each.condition === condition))
    if (part !== null) await tx.query({ ...conditionalFindings(part, condition), later })
  }
}

/**
 * Runs one function of the user's, at the longest `watchdogMs`: one that never returns must hold up
 * neither the batch nor this worker. It cannot be stopped, but its db refuses whatever it still tries.
 */
async function runOne<T>(
  { ctx, tx, listeners }: FunctionScope,
  key: bigint,
  run: (db: HeldExecutor) => Promise<T>,
): Promise<T> {
  const { watchdogMs } = ctx.limits
  const db = userExecutor(tx, listeners)
  try {
    // a query that was not awaited would fail the commit, or the next event, in place of its own
    const result = await withTimeout(watchdogMs, answeredRun(db, run), () => overdue)
    if (result === overdue) {
      db.close()
      throw await overdueError(tx, watchdogMs)
    }
    db.throwFailure()
    return result as T
  } catch (error) {
    throw new EventFailure(key, db.unwrap(error))
  } finally {
    db.close()
  }
}

const overdue = Symbol('overdue')

/** PostgreSQL sees no deadlock when a function awaits a second connection that waits for the first. */
async function overdueError(tx: Executor, withinMs: number): Promise<Error> {
  const message = `its function did not return within ${withinMs} ms`
  const text = `select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid)) limit 1`
  const waiting = await tx.query({ text }).catch(() => [])
  if (waiting.length === 0) return new Error(message)
  return new HookledgerError(
    'HKL_FUNCTION_BLOCKED',
    `${message}, while another connection waited for one of its locks: if the function used that connection, its write commits separately now, so run its queries on db`,
  )
}

async function answeredRun<T>(db: HeldExecutor, run: (db: HeldExecutor) => Promise<T>): Promise<T> {
  const result = await watchHandler(() => run(db))
  await db.answered()
  return result
}

/** Runs a plain handler. Returns the reason if it ignores the event. */
export async function runPlainHandler(
  scope: FunctionScope,
  { event, body, handler }: Plain,
): Promise<string | null> {
  const answer = await runOne(scope, event.key, async (db) => {
    const outbox = handlerOutbox(db, scope.ctx.addOperation)
    return handler.run({ event: body, db: db.client, outbox, onCommit: db.onCommit })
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
  scope: FunctionScope,
  outcome: Outcome,
  ledger: OrderLedger | undefined,
): Promise<void> {
  const { registry, addOperation } = scope.ctx
  const ahead: (string | Statement)[] = []
  const tx = executorFrom((statement) =>
    scope.tx.execute(ahead.length === 0 ? statement : { ...statement, before: ahead.splice(0) }),
  )
  const state = ledger?.state ?? ''
  const order = { id: outcome.orderId ?? '', subject: ledger?.subject ?? null, state }
  for (const effect of outcome.effects) {
    const run = functionOf(registry, outcome.workflow, effect)
    if (run === undefined) continue
    await runOne({ ...scope, tx }, outcome.event.key, async (db) => {
      await run({
        db: db.client,
        onCommit: db.onCommit,
        ledger,
        event: outcome.event,
        beforeCommit: (text) => void scope.closing.push({ text, orderId: order.id }),
        flagIf: (condition, draft) =>
          void scope.closing.push({
            condition,
            draft,
            source: '',
            orderId: order.id,
            eventKey: outcome.event.key,
          }),
        order: { ...order },
        effect: viewOf(effect, ledger),
        state,
        send: (operation, whileStates) =>
          db.guarded((on) => addOperation(on, operation, whileStates)),
        ahead: (statement) => void ahead.push(statement as string | Statement),
      })
      if (ahead.length > 0) await db.client.query('select')
    })
  }
  const changed = stateFunction(registry, outcome)
  if (changed === undefined) return
  await runOne(scope, outcome.event.key, async (db) =>
    changed({ db: db.client, onCommit: db.onCommit, order, from: outcome.from ?? '' }),
  )
}

function stateFunction(registry: Registry, { workflow, from, to }: Outcome): Workflow['changed'] {
  return from === to ? undefined : registry.workflows.get(workflow ?? '')?.changed
}

/** Runs the projections and functions of a decision outside a batch. A failure must end the transaction. */
export async function runEffectSql(
  ctx: FunctionContext,
  tx: Executor,
  outcome: Outcome,
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<void> {
  await runProjections(tx, [{ outcome }], ctx.registry, orders)
  if (!hasEffectSql(ctx.registry, outcome)) return
  await tx.query({ text: userPlannerSetup })
  const listeners: EndListener[] = []
  tx.onEnd?.((ending) => ctx.functions.notify(outcome.event.key, listeners, ending))
  const closing: Closer[] = []
  await applyEffects({ ctx, tx, listeners, closing }, outcome, orders.get(outcome.orderId ?? ''))
  await runClosers(ctx, tx, closing)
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
