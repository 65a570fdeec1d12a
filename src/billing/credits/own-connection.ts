/**
 * Runs credit writes that are in no transaction of the app, so that a locked account delays only its own subject.
 * A subject's calls take turns, and none of them waits for the lock while it holds a shared connection.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Database, Statement } from '../../postgres/executor.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import type { Queryable } from './call.ts'

/** Long enough for another process's call to finish. */
const lockWaitMs = 20
const longestPauseMs = 200

interface Queue {
  last: Promise<unknown>
  /** Since when the account has been locked by someone else. */
  lockedSince: number | undefined
}

/** The writer of one database. */
export class CreditWriter {
  readonly #db: Database
  readonly #timeoutMs: number
  readonly #queues = new Map<string, Queue>()
  /** True once the database's default isolation has turned out to be above READ COMMITTED. */
  #isStrict = false

  /** A call fails with SQLSTATE 55P03 after it has waited `timeoutMs` for a locked account. */
  constructor(db: Database, timeoutMs: number) {
    this.#db = db
    this.#timeoutMs = timeoutMs
  }

  /** Runs statements that lock this subject's account. */
  of(subject: string): Queryable {
    return { query: (statement) => this.#enqueue(subject, statement) }
  }

  async #enqueue<R extends object>(subject: string, statement: Statement): Promise<R[]> {
    const calledAt = performance.now()
    const queue = this.#queues.get(subject) ?? { last: Promise.resolve(), lockedSince: undefined }
    const run = (): Promise<R[]> => this.#run(queue, statement, calledAt)
    const turn = queue.last.then(run, run)
    queue.last = turn
    this.#queues.set(subject, queue)
    try {
      return await turn
    } finally {
      if (queue.last === turn) this.#queues.delete(subject)
    }
  }

  async #run<R extends object>(queue: Queue, given: Statement, calledAt: number): Promise<R[]> {
    // The subquery runs first, and its setting ends with the statement's transaction.
    const text = `select * from (${given.text}) call where (select set_config('lock_timeout', '${lockWaitMs}', true)) is not null`
    const statement = { ...given, text, repeated: true }
    for (;;) {
      const wasStrict = this.#isStrict
      try {
        const rows = await (wasStrict
          ? this.#db.transaction((tx) => tx.query<R>(statement))
          : this.#db.query<R>(statement))
        queue.lockedSince = undefined
        return rows
      } catch (error) {
        const state = sqlstateOf(error)
        if (state === '40001' && !wasStrict) {
          this.#isStrict = true
          continue
        }
        if (state !== '55P03') throw error
        const now = performance.now()
        queue.lockedSince ??= now
        if (now - Math.max(calledAt, queue.lockedSince) >= this.#timeoutMs) throw error
        await sleep(Math.min(now - queue.lockedSince, longestPauseMs))
      }
    }
  }
}
