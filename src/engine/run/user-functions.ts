/**
 * Users' own functions inside the engine's transaction: plain handlers, and the `apply` of effects.
 * A failure names its event, so that the rest of the batch goes on without it.
 */
import { HookledgerError } from '../../core/errors.ts'
import type { Limits } from '../../core/limits.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { AddOperation } from '../../outbox/add.ts'
import { watchHandler } from '../../postgres/connection/shared-pool-warning.ts'
import type { Executor } from '../../postgres/executor.ts'
import { withTimeout } from '../../runtime/timeout.ts'
import type { UserFunctions } from '../../runtime/user-functions.ts'
import { printable } from '../../workflow/checked-text.ts'
import type { AppOperation, HandlerOutbox } from '../../workflow/outbox-port.ts'
import type { Registry } from '../../workflow/registry.ts'
import type { EndListener } from '../../workflow/transaction-client.ts'
import { EventFailure } from '../batch-failure.ts'
import type { Plain } from '../shared/batch-data.ts'
import { userExecutor, type HeldExecutor } from './user-executor.ts'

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
}

/**
 * Runs one function of the user's, at the longest `watchdogMs`: one that never returns must hold up
 * neither the batch nor this worker. It cannot be stopped, but its db refuses whatever it still tries.
 */
export async function runOne<T>(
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
