/** Calls one user function inside the engine's transaction. Every handler and hook goes through `callFunction`. */
import { coded } from '../../../base/core/failure-codes.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import type { OwnClient } from '../../../base/transaction/own-client/own-client.ts'
import { deadlines } from '../../../base/core/deadlines.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { idleTimeoutMs } from '../../../base/core/limits.ts'
import {
  claimId,
  endReservation,
  findNewerId,
  markDeclined,
  releaseId,
} from '../../inbox/inline-table.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { AddOperation } from '../../outbox/record/add.ts'
import { appCodeOf } from '../../../base/postgres/app-code.ts'
import { isAwaited } from '../../../base/postgres/busy-lock.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { inScope } from '../../../base/runtime/call-scope.ts'
import { inOwnContext } from '../../../base/runtime/own-context.ts'
import { inSlot } from '../../../base/runtime/slots.ts'
import { withTimeout } from '../../../base/runtime/timeout.ts'
import type { UserFunctions } from '../../../base/runtime/user-functions.ts'
import { printable } from '../../workflow/fold/checked-text.ts'
import { handlerEvent } from '../../workflow/events/handler-event.ts'
import type { HandlerOutbox } from '../../workflow/outbox-port.ts'
import type { Registry } from '../../workflow/define/registry.ts'
import type { EndListener } from '../../../base/core/transaction-client.ts'
import { EventFailure } from '../batch-failure.ts'
import type { Plain } from '../shared/batch-data.ts'
import { alreadyHandled, runOnClient, type ClientContext, type Handled } from './client-handler.ts'
import { inlineLockId } from './handler-keys.ts'
import { Level } from '../../../base/transaction/joined/level.ts'
import { UserSession, type Earlier } from '../../../base/transaction/db/user-executor.ts'

/** What calling a user function needs. */
export interface CallContext {
  readonly limits: ClientContext['limits']
  readonly addOperation: AddOperation
  readonly functions: UserFunctions
  /** The quoted table in which a handler must claim its event first. */
  readonly inlineTable?: string | undefined
  /** It runs handlers in transactions of its own. */
  readonly client?: OwnClient | undefined
}

/** What the functions of workflows need too. */
export interface FunctionContext extends CallContext {
  readonly registry: Registry
  readonly ledger: Ledger
}

/** Where the functions of one event run. */
export interface FunctionScope<Context = FunctionContext> {
  readonly ctx: Context
  readonly tx: Executor
  /** Receives what they register for the end of the transaction. */
  readonly listeners: EndListener[]
  /** Shared by all functions in the transaction. */
  readonly earlier?: Earlier
}

/**
 * Gives up after `watchdogMs`. A function cannot be stopped, but its `db` then refuses further statements.
 *
 * @throws EventFailure, which names the event, so that the batch can continue without it
 */
export async function callFunction<T>(
  { ctx, tx, listeners, earlier }: FunctionScope<CallContext>,
  key: bigint,
  name: string,
  run: (db: UserSession) => Promise<T>,
): Promise<T> {
  const { watchdogMs } = ctx.limits
  const startedAt = performance.now()
  // Several functions in a row may each wait for a long time without a query, so the idle timeout must start over.
  if (earlier && startedAt - (earlier.idleSince ??= startedAt) > keepAliveMs()) {
    await tx.query(keepAlive)
    earlier.idleSince = startedAt
  }
  const db = new UserSession(name, tx, listeners, appCodeOf(ctx.functions), earlier)
  ctx.functions.eventKeys.set(db, key)
  const runToEnd = async (): Promise<T> => {
    const level = new Level(db, ctx.functions)
    const result = await inOwnContext(() => inScope(level, () => run(db)), key)
    await db.finish()
    return result
  }
  // A function that blocks the event loop ends before the timer fires, even if the server has ended its transaction.
  const mayBeEnded = (): boolean => performance.now() - startedAt > idleTimeoutMs(ctx.limits)
  try {
    const result = await withTimeout(watchdogMs, runToEnd(), () => overdue).catch(
      (error: unknown) => (mayBeEnded() ? overdue : Promise.reject(error)),
    )
    if (result !== overdue && !mayBeEnded()) return result as T
    db.close(
      `this query was refused, because ${name} timed out after ${watchdogMs} ms: move slow work out of it, or raise limits.watchdogMs`,
    )
    throw coded('slow', await overdueError(tx, db, watchdogMs))
  } catch (error) {
    throw new EventFailure(key, db.failure.causeOf(error), name)
  } finally {
    db.close()
  }
}

const overdue = Symbol('overdue')

/** Any statement restarts the server's idle timeout. */
const keepAlive = { text: 'select' }
const keepAliveMs = (): number => deadlines.idleAfterFunction / 4

/** PostgreSQL sees no deadlock when a function awaits a second connection that waits for the first. */
async function overdueError(tx: Executor, db: UserSession, withinMs: number): Promise<Error> {
  const message = `its function did not return within ${withinMs} ms`
  const text = `select where ${isAwaited}`
  const waiting = await tx.query({ text }).catch(() => [])
  const advice = db.hasJoinedTransaction
    ? ', while a nested transaction was open: a second one waits for the first, so inside a transaction use its tx'
    : ''
  if (waiting.length === 0) return new Error(message + advice)
  return new HookledgerError(
    'HKL_FUNCTION_BLOCKED',
    `${message}, while another connection waited for one of its locks: if the function used that connection, its write commits separately now, so run its queries on db, or make its client joinable`,
  )
}

/** Runs a plain handler. Returns the reason if it ignores the event. */
export async function runPlainHandler(
  scope: FunctionScope<CallContext>,
  plain: Plain,
): Promise<string | null> {
  const { inlineTable: table, client } = scope.ctx
  const name = `${phrases.handlerOf} ${plain.event.eventType}`
  const result = await (client && table
    ? runBesideClaim(scope, name, plain, { client, table })
    : runOnDb(scope, name, plain))
  if (result === alreadyHandled) {
    // The client commits before the engine does, so the engine's record of an earlier run may have been lost.
    const own = client && table ? await scope.tx.query(findNewerId(table, plain.event)) : []
    return own.length > 0 ? null : 'its handler has already run: inlineTable has its id'
  }
  if (result?.kind !== 'not_ours') return null
  // The id goes with the decision, so that a crash after a client's commit repeats none of its writes.
  if (table !== undefined) await scope.tx.execute(releaseId(table, plain.event))
  return printable(result.reason)
}

/** Runs the handler in a transaction of the option `client`, while the worker's transaction holds the event. */
async function runBesideClaim(
  { ctx: { limits, functions, addOperation }, tx }: FunctionScope<CallContext>,
  name: string,
  plain: Plain,
  { client, table }: Pick<ClientContext, 'client' | 'table'>,
): Promise<Handled> {
  // The claim also waits for the handlers that are ahead on the client, so `watchdogMs` does not limit its idle time.
  const timer = setInterval(() => void tx.query(keepAlive).catch(() => {}), keepAliveMs())
  const run = (): Promise<Handled> => {
    const [lockId, ifDeclined] = [inlineLockId(plain), markDeclined(table, plain.event)]
    return runOnClient(
      { client, table, limits, functions, addOperation, lockId, ifDeclined, worker: tx },
      plain,
    )
  }
  try {
    return await inSlot(client.original, client.poolSize - 1, run)
  } catch (error) {
    throw new EventFailure(plain.event.key, error, name)
  } finally {
    clearInterval(timer)
  }
}

function runOnDb(scope: FunctionScope<CallContext>, name: string, plain: Plain): Promise<Handled> {
  const { event, handler } = plain
  const { inlineTable } = scope.ctx
  return callFunction(scope, event.key, name, async (db) => {
    if (inlineTable !== undefined) {
      const finds = async (statement: typeof claimId): Promise<boolean> =>
        (await db.guarded((tx) => tx.query(statement(inlineTable, event)))).length > 0
      while (!(await finds(claimId))) if (!(await finds(endReservation))) return alreadyHandled
    }
    // A handler's operations commit or roll back with its other writes.
    const outbox = Object.freeze<HandlerOutbox>({
      add: (operation) =>
        db.guarded((tx) => scope.ctx.addOperation(tx, operation, { eventKey: event.key })),
    })
    return handler.run({ db: db.client, outbox, onCommit: db.onCommit, ...handlerEvent(plain) })
  })
}
