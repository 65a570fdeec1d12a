/** The `db` of a user function. It runs statements in the engine's transaction, but cannot end it. */
import { HookledgerError, isPermanent } from '../../core/errors.ts'
import type { Executor, Result, Statement } from '../../postgres/executor.ts'
import { guardedClient, onTransactionEnd } from '../../postgres/connection/guarded-client.ts'
import type { EndListener, OnCommit, TransactionClient } from '../../workflow/transaction-client.ts'
import { requireFinished, translateControl, type Savepoints } from './nested-transactions.ts'

/** A handler's access to a transaction, as the engine holds it. */
export interface HeldExecutor {
  /** What the user's code receives as `db`. */
  readonly client: TransactionClient
  readonly onCommit: OnCommit
  /** The database error behind an ORM's wrapper, which hides the SQLSTATE and quotes values. */
  unwrap(error: unknown): unknown
  /**
   * Runs the engine's own SQL under the same rules as the function's. A database error fails the event even
   * if the function catches it. A validation error may be caught.
   */
  guarded<T>(run: (tx: Executor) => Promise<T>): Promise<T>
  /** Refuses all further statements. */
  close(): void
  /** Throws the first SQL error, even if the function caught it, because it has aborted the transaction. */
  throwFailure(): void
  /** Resolves when every query that was sent has finished, even if the function did not await it. */
  drained(): Promise<void>
}

/** A {@link HeldExecutor} over a transaction. What waits for the transaction's end is added to `listeners`. */
export function userExecutor(tx: Executor, listeners: EndListener[] = []): HeldExecutor {
  return new UserSession(tx, listeners)
}

class UserSession implements HeldExecutor {
  readonly client = guardedClient(
    (statement) => this.#enqueue(() => this.#run(statement)),
    (listener) => this.#onEnd(listener),
  )
  readonly #tx: Executor
  readonly #listeners: EndListener[]
  /** For each listener, how many of the function's own savepoints enclose it. */
  readonly #marks: { depth: number; isUndone: boolean }[] = []
  #open = true
  #savepoints: Savepoints = []
  /** The first error. One inside a savepoint is cleared by rolling that back. */
  #failure: { readonly error: unknown; readonly isRecoverable: boolean } | null = null
  #lastError: unknown
  #queue: Promise<unknown> = Promise.resolve()

  constructor(tx: Executor, listeners: EndListener[]) {
    this.#tx = tx
    this.#listeners = listeners
  }

  readonly onCommit: OnCommit = (callback) => {
    if (typeof callback !== 'function')
      throw new HookledgerError(
        'HKL_CONFIG_INVALID',
        'onCommit takes a function: write onCommit(() => send()), not onCommit(send())',
      )
    onTransactionEnd(this.client, (outcome) => outcome === 'committed' && callback())
  }

  #onEnd(listener: EndListener): void {
    this.#requireOpen()
    const mark = { depth: 0, isUndone: false }
    this.#listeners.push((outcome) => listener(mark.isUndone ? 'rolled_back' : outcome))
    // A BEGIN or ROLLBACK that was sent earlier may still be in the queue.
    this.#queue = this.#queue.then(() => {
      mark.depth = this.#savepoints.length
      this.#marks.push(mark)
    })
  }

  close(): void {
    if (!this.#open) return
    this.#open = false
    this.client.emit('end')
  }

  throwFailure(): void {
    if (this.#failure !== null) throw this.#failure.error
    requireFinished(this.#savepoints)
  }

  unwrap(error: unknown): unknown {
    if (!(error instanceof Error)) return error
    if ('query' in error && 'params' in error) return error.cause ?? error
    // Prisma 8, TypeORM and Sequelize keep the original under these names.
    const originals = ['cause', 'driverError', 'parent'].map(
      (name) => Reflect.get(error, name) as unknown,
    )
    const isWrapper = 'sqlState' in error || 'driverError' in error || 'sql' in error
    if (isWrapper && this.#lastError && originals.includes(this.#lastError)) return this.#lastError
    // Prisma 7 keeps no reference to the original, which is the last one that was thrown here.
    const { meta } = error as { meta?: { driverAdapterError?: Error } }
    const isFromPrisma = (meta?.driverAdapterError ?? error).name === 'DriverAdapterError'
    return isFromPrisma ? (this.#lastError ?? error) : error
  }

  async drained(): Promise<void> {
    for (let last; last !== this.#queue;) await (last = this.#queue)
  }

  guarded<T>(run: (tx: Executor) => Promise<T>): Promise<T> {
    return this.#enqueue(async () => {
      try {
        return await run(this.#tx)
      } catch (error) {
        if (!(error instanceof HookledgerError || isPermanent(error))) this.#fail(error)
        throw error
      }
    })
  }

  /** Runs work in order. Work that is not awaited fails its event, by `throwFailure`, not the process. */
  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(() => {
      this.#requireOpen()
      return work()
    })
    this.#queue = result.catch(() => {})
    return result
  }

  #requireOpen(): void {
    if (this.#open) return
    throw new HookledgerError(
      'HKL_TRANSACTION_CONTROL',
      'this db ended with its transaction: await every query before returning',
    )
  }

  async #run(statement: Statement): Promise<Result<object>> {
    try {
      const text = statement.text.slice(startOfStatement(statement.text))
      if (control.test(text)) return await this.#control(text)
      return await this.#tx.execute(statement)
    } catch (error) {
      this.#fail(error)
      throw error
    }
  }

  async #control(given: string): Promise<Result<object>> {
    const {
      command,
      statements,
      open,
      undoesAbove = Infinity,
    } = translateControl(given, this.#savepoints)
    for (const text of statements) {
      this.#requireOpen()
      await this.#tx.execute({ text, extended: true })
    }
    this.#savepoints = open
    for (const mark of this.#marks) {
      mark.isUndone ||= mark.depth > undoesAbove
      mark.depth = Math.min(mark.depth, open.length)
    }
    if (command === 'ROLLBACK' && this.#failure?.isRecoverable === true) this.#failure = null
    return { command, rows: [], rowCount: 0, fields: [] }
  }

  #fail(error: unknown): void {
    const isRecoverable = this.#savepoints.length > 0 && !(error instanceof HookledgerError)
    this.#failure ??= { error, isRecoverable }
    this.#lastError = this.#failure.error
  }
}

/** Statements that could end the engine's transaction, or take away its right to write. */
const control =
  /^(begin|start\s+transaction|commit|end|rollback|abort|savepoint|release|prepare\s+transaction|(?:set|reset)\s+(?:local\s+|session\s+)?(?:transaction|transaction_\w+|session\s+characteristics|synchronous_commit|role|session\s+authorization|authorization))\b/i

/** Where the first word begins: after spaces, semicolons and comments, which nest in PostgreSQL. */
function startOfStatement(text: string): number {
  let at = 0
  for (;;) {
    const from = at
    while (/[\s;]/.test(text.charAt(at))) at++
    if (text.startsWith('--', at)) {
      const end = text.slice(at).search(/[\n\r]/)
      at = end === -1 ? text.length : at + end
    } else if (text.startsWith('/*', at)) at = endOfComment(text, at)
    if (at === from) return at
  }
}

function endOfComment(text: string, start: number): number {
  let depth = 0
  for (let at = start; at < text.length; at++) {
    if (text.startsWith('/*', at)) depth++
    else if (text.startsWith('*/', at)) depth--
    else continue
    at++
    if (depth === 0) return at + 1
  }
  return text.length
}
