/**
 * The executor of a transaction. Statements of one tick share a round trip, in their order. A write that
 * checks itself is not waited for, and travels with the next statement or the commit. If such a write fails, the
 * whole transaction fails with its error, whatever the app's function catches.
 */
import type pg from 'pg'
import { isBehindPooler } from './session-settings.ts'
import type { Executor, Result, Row, Statement } from '../executor.ts'
import { canFly, fly, NotSubmitted, type Landing } from './flight.ts'
import { withLiterals } from '../literal.ts'
import { submit } from './older-pg.ts'
import { answered, configOf, failureOf, resultOf } from './run-statement.ts'
import { uncached } from './uncached.ts'

interface Entry {
  readonly statement: Statement
  /** Absent for a statement that only precedes another. */
  readonly resolve?: (result: Result<never>) => void
  readonly reject?: (error: unknown) => void
}

/** Pools whose instrumentation has replaced a flight by a copy. */
const copyingPools = new WeakSet<object>()

/** The statements of one checked-out connection. */
export class Pipeline implements Executor {
  /** The error of a write that nobody waited for. The transaction is lost, and this is the reason. */
  failure: { readonly error: unknown } | undefined
  /** False while all statements are `later` ones, so that not even BEGIN has reached the server. */
  hasSent: boolean = false
  readonly #client: pg.PoolClient
  readonly #answerWithinMs: number | undefined
  readonly #pool: object
  readonly canFly: boolean
  #queue: Entry[] = []
  #isAwaited = false
  #isSending = false
  #isClosed = false

  constructor(client: pg.PoolClient, answerWithinMs: number | undefined, pool: object) {
    this.#client = client
    this.#answerWithinMs = answerWithinMs
    this.#pool = pool
    this.canFly = canFly(client) && !copyingPools.has(pool)
  }

  readonly query = async <R extends object>(statement: Statement): Promise<R[]> =>
    (await this.execute<R>(statement)).rows

  readonly execute = <R extends object>(statement: Statement): Promise<Result<R>> => {
    const { between, before = [] } = statement
    if (between === undefined) return this.#add(statement)
    return Promise.all([
      this.query<Row>({ ...between, before }),
      this.#add<R>({ ...statement, before: [] }),
      this.query<Row>(between),
    ]).then(([first, result, last]) => ({ ...result, around: [first, last] }))
  }

  readonly #add = <R extends object>(statement: Statement): Promise<Result<R>> =>
    new Promise((resolve, reject) => {
      if (this.failure !== undefined) throw this.failure.error
      if (this.#isClosed) throw new Error('a statement was sent after its transaction had ended')
      for (const each of statement.before ?? [])
        this.#queue.push({ statement: typeof each === 'string' ? { text: each } : each })
      const { later } = statement
      if (later !== undefined) {
        const fail = (error: unknown): void => void (this.failure ??= { error: later(error) })
        this.#queue.push({ statement, reject: fail })
        return resolve({ rows: [], rowCount: 0 })
      }
      this.#queue.push({ statement, resolve, reject })
      const isScheduled = this.#isAwaited
      this.#isAwaited = true
      // The app's statements come one at a time. The engine's may be a few microtasks apart.
      if (statement.extended === true && statement.between === undefined) void this.#send()
      else if (!isScheduled) queueMicrotask(() => process.nextTick(() => void this.#send()))
    })

  /** Refuses further statements, and drops those that were not sent. */
  close(): void {
    this.#isClosed = true
    for (const { resolve, reject } of this.#queue.splice(0))
      if (resolve !== undefined) reject?.(new Error('its transaction has ended'))
  }

  async #send(): Promise<void> {
    if (this.#isSending) return
    this.#isSending = this.hasSent = true
    while (this.#isAwaited && this.#queue.length > 0) {
      const group = this.#takeGroup()
      this.#isAwaited = this.#queue.some(({ resolve }) => resolve !== undefined)
      const { results, failure } = await this.#run(group)
      for (const [index, result] of results.entries())
        group[index]?.resolve?.(resultOf(group[index].statement, result))
      if (failure === undefined || results.length === group.length) continue
      if (failure.error instanceof NotSubmitted) {
        copyingPools.add(this.#pool)
        this.failure ??= failure
      }
      const failed = group.slice(results.length)
      const error = failureOf(failed[0]?.statement, failure.error, this.#pool)
      // What only precedes a statement fails that statement, also if the two were not sent together.
      while (failed.at(-1)?.reject === undefined && this.#queue.length > 0)
        failed.push(this.#queue.shift() as Entry)
      for (const { reject } of failed) reject?.(this.failure?.error ?? error)
      if (this.failure !== undefined)
        for (const { reject } of this.#queue.splice(0)) reject?.(this.failure.error)
    }
    this.#isSending = this.#isAwaited = false
  }

  /** The next statements that can share a round trip. */
  #takeGroup(): Entry[] {
    const { canFly: flies } = this
    const fits = ({ statement: { text, values = [], extended, isPublic } }: Entry): boolean =>
      flies
        ? extended === true || values.length > 0 || !text.includes(';')
        : extended !== true && (isPublic ?? (values.length === 0 && !/;|^commit$/.test(text)))
    const misfit = this.#queue.findIndex((entry) => !fits(entry))
    return this.#queue.splice(0, misfit === -1 ? Infinity : Math.max(1, misfit))
  }

  async #run(group: readonly Entry[]): Promise<Landing> {
    const statements = group.map(({ statement }) => statement)
    const client = this.#client
    try {
      const configs = statements.map((each) => configOf(each, this.#pool))
      const ms = Math.max(...statements.map((each) => each.withinMs ?? this.#answerWithinMs ?? 0))
      for (const each of statements) each.onSend?.()
      const [first = { text: '' }] = configs
      if (configs.length === 1 && !(this.canFly && first.name !== undefined))
        return { results: [await answered(submit(client, first), ms)] }
      if (this.canFly) {
        configs.forEach((config, index) => {
          // The app's statement is read with the parsers of the app's client.
          config.types ??= client
          config.isUnread = !group[index]?.reject && !config.onResult && !config.values?.length
        })
        // PgCat does not know the Flush message. Without it, early results arrive with the others.
        return await answered(fly(client, configs, !isBehindPooler(this.#pool)), ms)
      }
      const texts = statements.map(({ text, values = [] }) =>
        uncached(withLiterals(text, values as never)),
      )
      const { types, query_timeout } = first
      const answer = submit(client, { text: texts.join('; '), types, query_timeout })
      return { results: (await answered<unknown>(answer, ms)) as pg.QueryResult[] }
    } catch (error) {
      return { results: [], failure: { error } }
    }
  }
}
