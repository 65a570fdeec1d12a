/** Runs a handler once, in a transaction that the app's own client opens and in which the event's id is inserted. */
import { coded } from '../../../base/core/failure-codes.ts'
import { deadlines } from '../../../base/core/deadlines.ts'
import type { OwnClient } from '../../../base/transaction/own-client/own-client.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import { warnOnce } from '../../../base/core/warn-once.ts'
import { NotYet } from '../../workflow/define/built-in.ts'
import type { Limits } from '../../../base/core/limits.ts'
import {
  claimIdWithLimits,
  endReservation,
  findReservation,
  flushEarlier,
} from '../../inbox/inline-table.ts'
import type { AddOperation } from '../../outbox/record/add.ts'
import { isMarkedAsOwn } from '../../../base/postgres/busy-lock.ts'
import { executorFrom, type Executor, type Statement } from '../../../base/postgres/executor.ts'
import { withoutScope } from '../../../base/runtime/call-scope.ts'
import { inOwnContext } from '../../../base/runtime/own-context.ts'
import { withTimeout } from '../../../base/runtime/timeout.ts'
import type { UserFunctions } from '../../../base/runtime/user-functions.ts'
import { handlerEvent } from '../../workflow/events/handler-event.ts'
import type { HandlerOutbox } from '../../workflow/outbox-port.ts'
import type { Resolution } from '../../workflow/route/resolution.ts'
import type { TransactionOutcome } from '../../../base/core/transaction-client.ts'
import { LockWait } from '../batch-failure.ts'
import type { Plain } from '../shared/batch-data.ts'
import { ClientCall } from '../../../base/transaction/own-client/client-call.ts'
import { keyTurn, type KeyTurn } from './key-turn.ts'
import { asConflict, asLockWait, watchLocks } from './lock-watch.ts'

export interface ClientContext {
  readonly client: OwnClient
  /** Quoted. */
  readonly table: string
  readonly limits: Pick<
    Limits,
    'watchdogMs' | 'statementTimeoutMs' | 'requestTimeoutMs' | 'lockTimeoutMs'
  >
  readonly functions: UserFunctions
  readonly addOperation: AddOperation
  /** The lock of its `oneAtATime` key. */
  readonly lockId: string | undefined
  /** The transaction in which a worker has claimed the event. A worker also runs an event whose id is reserved. */
  readonly worker?: Executor
  /** Called once the id is inserted. If it throws, the handler does not run. */
  readonly onClaimed?: () => void
  /** Runs in the transaction if the handler returns `notOurs`. */
  readonly ifDeclined?: Statement
}

export const alreadyHandled: unique symbol = Symbol('already handled')

export type Handled = Resolution | void | typeof alreadyHandled

/** Resolves after the commit. */
export async function runOnClient(ctx: ClientContext, plain: Plain): Promise<Handled> {
  const { client, table, limits, functions, lockId } = ctx
  const { event } = plain
  let call: ClientCall | undefined
  let state: TransactionOutcome = 'rolled_back'
  let hasEnded = false
  let settle: (outcome: TransactionOutcome) => void = () => {}
  const outcome = new Promise<TransactionOutcome>((resolve) => (settle = resolve))
  const connection = ctx.worker && secondConnection(limits.lockTimeoutMs)
  const work = async (tx: unknown): Promise<Handled> => {
    connection?.stopWaiting()
    if (hasEnded) throw new Error('the transaction began too late')
    const find = async (statement: Statement): Promise<{ pid: string } | undefined> =>
      (await client.execute(tx, statement)).rows[0] as { pid: string } | undefined
    // A worker had the key before it began this transaction.
    if (lockId !== undefined && !ctx.worker)
      await takeTurn(client, tx, keyTurn(table, lockId, limits))
    const claim = claimIdWithLimits(table, event, lockId, limits)
    let claimed = await find(claim)
    if (!claimed && ctx.worker && (await find(findReservation(table, event))))
      claimed = (await find(endReservation(table, event))) && (await find(claim))
    if (hasEnded) throw new Error('the transaction began too late')
    if (!claimed) {
      const { before = [], text: last } = flushEarlier(table)
      for (const text of [...(before as string[]), last]) await client.execute(tx, { text })
      return alreadyHandled
    }
    ctx.onClaimed?.()
    call = new ClientCall(`${phrases.handlerOf} ${event.eventType}`, client, tx, outcome)
    functions.eventKeys.set(call, event.key)
    const result = await callHandler(ctx, call, plain, claimed.pid)
    if (result?.kind === 'not_ours' && ctx.ifDeclined) await client.execute(tx, ctx.ifDeclined)
    state = 'unknown'
    return result
  }
  // The claim can wait for two locks, and a statement can outlast the handler.
  const timeoutMs = limits.watchdogMs + 3 * limits.statementTimeoutMs + deadlines.silentConnection
  // At a higher level, the snapshot would be older than the lock.
  const options = {
    waitMs: limits.requestTimeoutMs,
    timeoutMs,
    isReadCommitted: lockId !== undefined,
  }
  try {
    const committing = withoutScope(() => client.transaction(work, options))
    const result = await withTimeout(
      Math.min(options.waitMs + timeoutMs, 2 ** 31 - 1),
      connection ? Promise.race([committing, connection.overdue]) : committing,
      () => {
        throw new Error(
          "the client's transaction did not end in time: check its pool and the database",
        )
      },
    )
    state = 'committed'
    if (call) call.isCommitted = true
    return result
  } catch (error) {
    // Before and after the handler, every error is that of the client's own connection.
    const isCommit = (state as TransactionOutcome) === 'unknown'
    if (!ctx.worker || (call !== undefined && !isCommit)) throw error
    throw asLockWait(client, error) ?? asConflict(client, error) ?? error
  } finally {
    hasEnded = true
    connection?.stopWaiting()
    call?.close()
    settle(state)
    functions.notify(event.key, call?.listeners ?? [], state)
  }
}

/**
 * Behind a pooler, claims can hold every connection, and each then waits for a second one. So a worker yields, as
 * it does for a lock. The time varies, because the connection that one gives back lets the others continue.
 */
function secondConnection(lockTimeoutMs: number): { overdue: Promise<never>; stopWaiting(): void } {
  let timer: NodeJS.Timeout
  const overdue = new Promise<never>((_, reject) => {
    const giveUp = (): void => {
      warnOnce(
        'An event was postponed, because the client in the option client got no connection in time. Each stored event needs two connections at once, so check that its pool and your pooler have room (docs/operations/deployment.md#connections).',
      )
      reject(new NotYet('waits for a connection of the option client', lockTimeoutMs))
    }
    timer = setTimeout(giveUp, Math.min(4 * lockTimeoutMs * (1 + Math.random()), 2 ** 31 - 1))
  })
  return { overdue, stopWaiting: () => clearTimeout(timer) }
}

async function takeTurn(client: OwnClient, tx: unknown, turn: KeyTurn): Promise<void> {
  const send = (text: string): Promise<unknown> => client.execute(tx, { text })
  try {
    await send(turn.wait)
    if (client.pipelines) await Promise.all(turn.restart.map(send))
    else for (const text of turn.restart) await send(text)
  } catch (error) {
    // Any other failure has closed the connection, which frees the lock. The client may have reopened it for another.
    if (/^(?!08|57P)/.test(client.sqlstateOf(error) ?? '08'))
      for (const text of ['rollback and chain', turn.cleanUp]) await send(text)
    throw error
  }
}

async function callHandler(
  { limits, addOperation, client, worker }: ClientContext,
  call: ClientCall,
  plain: Plain,
  pid: string,
): Promise<Resolution | void> {
  const { event, handler } = plain
  const outbox = Object.freeze<HandlerOutbox>({
    add(operation) {
      const adding = addOperation(
        executorFrom(call.execute.bind(call) as Executor['execute']),
        operation,
        { eventKey: event.key },
      )
      call.waitFor(adding.catch(() => {}))
      return adding
    },
  })
  const input = { db: call.client, outbox, onCommit: call.onCommit, ...handlerEvent(plain) }
  const hasWaited = worker && watchLocks(worker, pid, limits)
  let isOverdue = false
  try {
    const running = inOwnContext(() => call.run(() => handler.run(input)), event.key)
    return await withTimeout(limits.watchdogMs, running, () => {
      isOverdue = true
      throw coded('slow', new Error(`its function did not return within ${limits.watchdogMs} ms`))
    })
  } catch (error) {
    call.close()
    await call.drained()
    if (hasWaited === undefined) throw error
    const isTimeout = isOverdue || client.sqlstateOf(error) === '57014'
    if (isTimeout) throw (await hasWaited()) ? new LockWait('55P03', error) : error
    // Drizzle wraps the driver's error.
    const own = [error, (error as Error | undefined)?.cause].find(isMarkedAsOwn)
    throw asLockWait(client, own) ?? error
  } finally {
    await hasWaited?.()
  }
}
