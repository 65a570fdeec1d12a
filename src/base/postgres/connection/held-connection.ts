/** A connection from its checkout to its release. It runs one transaction, and then the sequels of that one. */
import type pg from 'pg'
import { deadlines } from '../../core/deadlines.ts'
import { HookledgerError } from '../../core/errors.ts'
import type { TransactionOutcome } from '../../core/transaction-client.ts'
import { executorFrom, type Executor, type Result, type Row } from '../executor.ts'
import type { Sequel, Settings, TransactionOptions } from '../executor.ts'
import { setLocal } from '../keyed-plans.ts'
import { classify, isFailureOfFunction, sqlstateOf } from '../sqlstate.ts'
import { canSpare } from './can-spare.ts'
import { giveBack, guardConnection, isOutside, statusOf } from './connection-guard.ts'
import type { ConnectionGuard } from './connection-guard.ts'
import { NotSubmitted } from './flight.ts'
import { beginStatement, open } from './opening.ts'
import { Pipeline } from './pipeline.ts'
import { resultOf, send } from './run-statement.ts'
import { localSettings } from './session-settings.ts'

/** No sequel begins on a connection that has been held for this many milliseconds. */
const keptMs = 1000

const refusedCommits = new WeakSet<object>()

/**
 * Whether a working server has returned this error for COMMIT itself, as it does when a deferred trigger or
 * constraint fails. The error of a write that only travels with the commit does not count.
 */
export function isRefusedCommit(error: unknown): boolean {
  return refusedCommits.has(error as object)
}

export class HeldConnection {
  readonly #client: pg.PoolClient
  readonly #pool: object
  readonly #answerWithinMs: number | undefined
  readonly #guard: ConnectionGuard
  readonly #pipeline: Pipeline
  readonly #since = performance.now()

  constructor(client: pg.PoolClient, pool: object, answerWithinMs: number | undefined) {
    this.#client = client
    this.#pool = pool
    this.#answerWithinMs = answerWithinMs
    this.#guard = guardConnection(client)
    this.#pipeline = new Pipeline(client, answerWithinMs, pool)
  }

  /** A sequel has sent its opening already, and `opened` has the rows. */
  async transact<T>(
    work: (tx: Executor) => Promise<T>,
    options: TransactionOptions,
    opened?: Promise<Row[]>,
  ): Promise<T> {
    const [client, guard, pipeline] = [this.#client, this.#guard, this.#pipeline]
    let [isOpen, committing] = [true, false]
    // The pipeline may outlive this transaction, so a late statement would otherwise enter the sequel.
    const { query, execute } = executorFrom((statement) =>
      isOpen
        ? pipeline.execute(statement)
        : Promise.reject(new Error('a statement was sent after its transaction had ended')),
    )
    const listeners: ((outcome: TransactionOutcome) => void)[] = []
    const tx: Executor = { query, execute, onEnd: (listener) => void listeners.push(listener) }
    const end = (outcome: TransactionOutcome): void => {
      for (const listener of listeners.splice(0)) listener(outcome)
    }
    try {
      const rows = await (opened ?? this.#begin(options))
      if (guard.wasInside()) throw notCommitted()
      options.onSetup?.(rows)
      const result = await work(tx)
      if (options.beforeCommit !== undefined) await options.beforeCommit()
      const hasBegun = options.opening === undefined || pipeline.hasSent
      if (hasBegun && statusOf(client) === 'I') throw endedInside()
      const sequel = options.sequel?.(tx, this.#canKeep())
      isOpen = false
      committing = true
      const read = sequel === undefined && pipeline.canFly ? options.thenRead?.() : undefined
      const committed = commit(pipeline, read)
      const handOver = sequel && this.#beginSequel(sequel)
      // COMMIT of a transaction that failed answers ROLLBACK without an error
      if ((await committed).command !== 'COMMIT') throw rolledBack()
      guard.assertDurable()
      if (handOver === undefined) this.#release()
      end('committed')
      if (options.afterCommit !== undefined) await options.afterCommit()
      handOver?.()
      return result
    } catch (thrown) {
      pipeline.close()
      const error = pipeline.failure?.error ?? thrown
      // The server skips a COMMIT that follows a write which it refused.
      const isRefused = error instanceof HookledgerError || error instanceof NotSubmitted
      if (pipeline.failure !== undefined && (isRefused || isSound(error))) committing = false
      const rollback = ['rollback', options.afterRollback].filter(Boolean).join('; ')
      if (!guard.isSettled())
        await abandon(client, committing ? null : rollback, error, this.#answerWithinMs)
      guard.settle()
      const isUnconfirmed =
        error instanceof HookledgerError && error.code === 'HKL_TRANSACTION_UNKNOWN'
      end(committing && (isUnconfirmed || isUnknown(error)) ? 'unknown' : 'rolled_back')
      if (committing && isUnknown(error)) {
        throw new HookledgerError(
          'HKL_TRANSACTION_UNKNOWN',
          'the outcome of a COMMIT is not known',
          { cause: error },
        )
      }
      throw error
    }
  }

  /** Returns the rows of the last statement that was sent with BEGIN. */
  #begin({ opening, setup, handOver, withOpening }: TransactionOptions): Promise<Row[]> {
    const pipeline = this.#pipeline
    // A process that is stopped in here keeps its locks for so long, and no longer.
    const own: Settings = {
      idle_in_transaction_session_timeout: deadlines.idleTransaction,
      ...localSettings(this.#pool),
    }
    let begun: Promise<Row[]>
    if (opening !== undefined) {
      // An offer commits with the first transaction, which therefore must not be the one that stays open.
      const offer = pipeline.canFly && opening.length > 1 ? handOver?.take() : undefined
      begun = open(pipeline, this.#guard, opening, own, offer)
    } else {
      const text = [beginStatement, setLocal(own), setup].filter(Boolean).join('; ')
      const sent = send(this.#client, text, this.#answerWithinMs)
      begun = sent.then((result) => resultOf<Row>({}, result).rows)
    }
    const more = withOpening?.(pipeline)
    return more ? Promise.all([begun, more]).then(([rows]) => rows) : begun
  }

  /** Sends the opening behind the commit. The returned function hands the connection to the sequel. */
  #beginSequel(sequel: Sequel): () => void {
    const opened = this.#begin({ ...sequel, opening: [sequel.opening] })
    // It fails with the commit, or else it fails the sequel.
    opened.catch(() => {})
    return () =>
      sequel.onBegun({ transaction: (work, options = {}) => this.transact(work, options, opened) })
  }

  #canKeep(): boolean {
    return performance.now() - this.#since < keptMs && canSpare(this.#pool, this.#client)
  }

  #release(): void {
    this.#pipeline.close()
    this.#guard.settle()
    this.#client.release()
  }
}

/** Sends COMMIT, with the writes that are still due and a read after it. */
function commit(
  pipeline: Pipeline,
  read: ReturnType<NonNullable<TransactionOptions['thenRead']>>,
): Promise<Result<Row>> {
  const committed = pipeline
    .execute<Row>({ text: 'commit', isTagged: true })
    .catch((error: unknown) => {
      const isRefusal = sqlstateOf(error) && (!isUnknown(error) || isFailureOfFunction(error))
      if (isRefusal && pipeline.failure === undefined) refusedCommits.add(error as object)
      throw error
    })
  const done =
    read &&
    pipeline.query<Row>(read).then(read.onRows, (error: unknown) => {
      if (!isSound(error)) throw error
    })
  return done ? Promise.all([committed, done]).then(([result]) => result) : committed
}

/** Whether a connection can be reused after a statement of its own transaction failed like this. */
export function isSound(error: unknown): boolean {
  return (
    sqlstateOf(error) !== undefined &&
    !['unknown', 'unavailable', 'reconnect'].includes(classify(error))
  )
}

/** Rolls back where the connection still answers; otherwise the server does when it is closed. */
async function abandon(
  client: pg.PoolClient,
  rollback: string | null,
  error: unknown,
  answerWithinMs: number | undefined,
): Promise<void> {
  let failure: Error | undefined = asError(error)
  // an error of the server, or of our own code, leaves a connection that can roll back and be reused
  if (
    rollback !== null &&
    (isSound(error) || (sqlstateOf(error) === undefined && !looksLikeConnection(error)))
  ) {
    try {
      await send(client, rollback, answerWithinMs ?? deadlines.silentConnection)
      failure = isOutside(client) ? undefined : failure
    } catch (rollbackError) {
      failure = asError(rollbackError)
    }
  }
  giveBack(client, failure)
}

function looksLikeConnection(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ('code' in error && typeof error.code === 'string' && /^E[A-Z]+$/.test(error.code)) return true
  return /terminated|not queryable|timeout|Connection|connection/.test(error.message)
}

function isUnknown(error: unknown): boolean {
  if (error instanceof HookledgerError || isRefusedCommit(error)) return false
  // a server that is out of space or broken while it commits may have committed
  return sqlstateOf(error) === undefined || ['unknown', 'unavailable'].includes(classify(error))
}

function rolledBack(): HookledgerError {
  return new HookledgerError(
    'HKL_LEDGER_CLAIM_LOST',
    'the transaction was rolled back by the server',
  )
}

export function notCommitted(): HookledgerError {
  return new HookledgerError(
    'HKL_TRANSACTION_UNKNOWN',
    'the pool returned a connection with an open transaction, so it was closed: end every transaction before releasing its client',
  )
}

function endedInside(): HookledgerError {
  return new HookledgerError(
    'HKL_TRANSACTION_CONTROL',
    'SQL inside the transaction ended it: remove the transaction control',
  )
}

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error('not an error', { cause: error })
}
