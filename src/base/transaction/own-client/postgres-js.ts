/**
 * Wraps a client of postgres.js 3 or 4. Its queries are lazy, and also serve as fragments of others, so the original
 * builds each one, and only the `handler` that sends it is replaced.
 */
import { unsupportedClient } from '../../core/errors.ts'
import { globalParsers } from '../../postgres/connection/app-parsers.ts'
import { resultParsers } from '../../postgres/connection/result-parsers.ts'
import type { Result, Statement } from '../../postgres/executor.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import { currentScope, withoutScope } from '../../runtime/call-scope.ts'
import type { Method } from '../joined/libraries/pool.ts'
import { clientKey, ownScope, rawSqlOf, type OwnClient, type OwnScope } from './own-client.ts'
import { refuseWrite } from './original-writes.ts'
import { textOf } from './pg-values.ts'

interface Sql {
  (...args: unknown[]): unknown
  readonly options: {
    readonly max: number
    readonly transform: { readonly column: { readonly to?: (name: string) => string } }
  }
  unsafe(text: string, values?: unknown[], options?: object): Query
  typed(value: unknown, oid: number): unknown
  begin<T>(mode: string, work: (tx: Sql) => Promise<T>): Promise<T>
}

interface Query extends Promise<RawRows> {
  handler: ((query: Query) => void) & { readonly isRouted?: true }
  readonly options: { prepare?: boolean }
  executed: boolean
  catch: Promise<RawRows>['catch']
  watch: unknown
  readonly strings: readonly string[]
  readonly args: readonly unknown[]
  readonly cursorRows?: number
  readonly streaming?: boolean
  /** The queries of `sql.batch`. */
  readonly parts?: readonly Query[]
  /** Starts it, when it is first awaited. */
  handle(): unknown
  resolve(result: unknown): void
  reject(error: unknown): void
  raw(): Query
  /** Since version 4. */
  transform?(isOn: false): Query
}

interface RawRows extends Array<(Buffer | null)[]> {
  readonly command: string
  readonly count: number | null
  readonly state?: { readonly pid?: number }
  readonly columns: readonly { readonly name: string; readonly type: number }[] | null
}

export function isPostgresJs(client: unknown): client is Sql {
  return (
    typeof client === 'function' && 'begin' in client && 'unsafe' in client && 'options' in client
  )
}

export function joinPostgresJs(sql: Sql): Sql {
  if (typeof sql.unsafe('').handler !== 'function')
    throw unsupportedClient(
      'joinable does not support this version of postgres.js: update hookledger',
    )
  guardOriginal(sql)
  const own: OwnClient<Sql> = {
    original: sql,
    poolSize: Number(sql.options.max),
    pipelines: true,
    transaction: (work, { isReadCommitted }) =>
      transaction(sql, isReadCommitted ? 'isolation level read committed' : '', work),
    execute: (tx, statement) => execute(sql, tx, statement),
    sqlstateOf,
  }
  return wrap(sql, () => ownScope(sql), { [clientKey]: own })
}

const guardedKey = Symbol.for('hookledger.original-writes')

/** By handler, the check of its latest query. The next one waits for it, so that a transaction keeps its order. */
const checks = new WeakMap<Query['handler'], Promise<unknown>>()

/** All clients of one copy of the driver share the class of their queries. */
function guardOriginal(sql: Sql): void {
  const queries = Reflect.getPrototypeOf(sql.unsafe('')) as Pick<Query, 'handle'>
  if (guardedKey in queries) return
  Reflect.set(queries, guardedKey, true)
  const usual = Reflect.get(queries, 'handle')
  queries.handle = function (this: Query) {
    const { handler } = this
    const call = this.executed || handler.isRouted ? undefined : currentScope()?.call
    if (call === undefined) return usual.call(this)
    // The query's own connection reads the catalog, because events may hold every connection of `sql`.
    const own = { unsafe: () => ({ handler }) } as unknown as Sql
    const read = async <R>(statement: Statement): Promise<R[]> =>
      (await withoutScope(() => execute(sql, own, statement))).rows as R[]
    const guarded = (query: Query): void => {
      const checked = Promise.resolve(checks.get(handler))
        .then(() => refuseWrite(call, sqlOf(query, []).replaceAll('%', ' value '), read))
        .then(() => (query.handler = handler)(query))
        .catch((error: unknown) => query.reject(error))
      checks.set(handler, checked)
    }
    this.handler = Object.assign(guarded, handler)
    return usual.call(this)
  }
}

/** `scopeOf` gives the transaction for a query, or undefined for the pool. */
function wrap(
  sql: Sql,
  scopeOf: () => OwnScope<Sql> | undefined,
  members: Record<string | symbol, unknown>,
): Sql {
  const call = (name: string, args: unknown[]): unknown =>
    (Reflect.get(sql, name) as Method)(...args)
  for (const name of ['unsafe', 'batch'].filter((each) => each in sql))
    members[name] = (...args: unknown[]) => route(sql, call(name, args), scopeOf)
  for (const name of ['reserve', 'file', 'largeObject'])
    members[name] = (...args: unknown[]) => {
      const scope = scopeOf()
      if (scope === undefined) return call(name, args)
      throw scope.fail(refusal(`sql.${name}()`))
    }
  members['notify'] = async (channel: string, payload: unknown) =>
    await joined`select pg_notify(${channel}, ${String(payload)})`
  members['begin'] = (...args: unknown[]) => {
    const scope = scopeOf()
    if (scope === undefined) return call('begin', args)
    return nest(sql, scope, args.at(-1) as Method, args.length > 1 ? String(args[0]) : '')
  }
  const joined = new Proxy(sql, {
    apply: (_, __, args: unknown[]) => route(sql, sql(...args), scopeOf),
    get: (_, key) =>
      (Object.hasOwn(members, key) ? members[key] : Reflect.get(sql, key)) as unknown,
  })
  return joined
}

function nest(sql: Sql, scope: OwnScope<Sql>, work: Method, mode = ''): Promise<unknown> {
  const run = (inner: OwnScope<Sql>): unknown => {
    const savepoint = (...args: unknown[]): Promise<unknown> =>
      nest(
        sql,
        inner,
        Array.isArray(args[0]) ? (tx) => (tx as Sql)(...args) : (args.at(-1) as Method),
      )
    const result = work(wrap(sql, () => inner, { savepoint }))
    return Array.isArray(result) ? Promise.all(result) : result
  }
  return scope.nest(run, () => sql.begin(mode, work as () => Promise<unknown>), mode)
}

/** Identifiers and other helpers are returned as they are. */
function route(sql: Sql, built: unknown, scopeOf: () => OwnScope<Sql> | undefined): unknown {
  if (!(built instanceof Promise)) return built
  const [{ handler }, builtIn] = [built as Query, scopeOf()]
  const routing = (query: Query): void => {
    const scope = scopeOf() ?? builtIn
    if (scope === undefined) return handler(query)
    if (query.cursorRows || query.streaming)
      return query.reject(scope.fail(refusal('a cursor or stream')))
    const values: unknown[] = []
    const rawSql = rawSqlOf(sqlOf(query, values), values)
    const sending = scope.send(async (tx) => {
      await unanswered.get(tx)
      return sendOn(sql, tx, query)
    }, rawSql)
    // The scope knows of a failure, so a query that nobody awaits fails its event, and not the process.
    resultOf(query).catch(() => {})
    sending.catch((error: unknown) => query.reject(error))
  }
  return Object.assign(built, { handler: Object.assign(routing, handler, { isRouted: true }) })
}

/** The text of a query with its fragments. All else is added to `values`, and `%` stands for it. */
function sqlOf(part: unknown, values: unknown[]): string {
  if (Array.isArray(part) && part[0] instanceof Promise)
    return part.map((each) => sqlOf(each, values)).join(' ')
  if (!(part instanceof Promise && 'strings' in part)) {
    // An identifier has quotes around each part of its name.
    const { value } = Object(part) as { value?: unknown }
    values.push(typeof value === 'string' ? value.replaceAll('"', '') : part)
    return '%'
  }
  const { strings, args, parts } = part as Query
  if (parts) return parts.map((each) => sqlOf(each, values)).join('\n;')
  if (strings.length <= 1) values.push(args)
  return strings.map((text, n) => (n > 0 ? sqlOf(args[n - 1], values) : '') + text).join('')
}

const refusal = (what: string): Error =>
  unsupportedClient(
    `${what} cannot join the event's transaction: use plain queries, or outsideTransaction`,
  )

/** A query's own `then` would send it. */
const resultOf = (query: Query): Promise<RawRows> =>
  Promise.prototype.then.call(query) as Promise<RawRows>

const ignore = (): void => {}

/** By client, whether it reaches PostgreSQL without a pooler. */
const isDirect = new WeakMap<Sql, boolean>()

/** A pooler announces a process id of its own. The query shares the round trip of the transaction's first statement. */
function recognizePooler(sql: Sql, tx: Sql): void {
  isDirect.set(sql, false)
  sendOn(sql, tx, sql.unsafe('select pg_backend_pid()').raw()).then(
    ({ 0: row, state }) => isDirect.set(sql, String(row?.[0]) === String(state?.pid)),
    () => isDirect.delete(sql),
  )
}

/**
 * By transaction of version 3, the statement that the app's next one waits for. If a query cannot be built, as with an
 * undefined value, older releases reject the one ahead of it instead, and then give each answer to the wrong query.
 */
const unanswered = new WeakMap<Sql, Promise<unknown>>()

/** Through `catch` or `watch`, `begin` would remember even an error that a savepoint has undone. */
function sendOn(sql: Sql, tx: Sql, query: Query): Promise<RawRows> {
  // The driver repeats a prepared statement that a pooler's connection lacks, but a transaction is aborted by then.
  if (!isDirect.get(sql))
    for (const { options } of [query, ...(query.parts ?? [])]) options.prepare = false
  const { catch: usualCatch, watch } = query
  query.executed = true
  query.catch = query.watch = ignore as never
  tx.unsafe('').handler(query)
  query.catch = usualCatch
  query.watch = watch
  const result = resultOf(query)
  if (watch !== undefined || tx === sql) return result
  const forget = (): unknown => unanswered.get(tx) === result && unanswered.delete(tx)
  unanswered.set(tx, result)
  result.then(forget, forget)
  return result
}

/**
 * When its connection is lost, version 3 rejects at once. It would still send COMMIT or ROLLBACK when the callback
 * ends, on a connection that may be another's by then, so that callback never ends.
 */
async function transaction<T>(sql: Sql, mode: string, work: (tx: Sql) => Promise<T>): Promise<T> {
  let committing: Promise<T> | undefined
  const stayIfEnded = (): unknown => work === never && never()
  const run = async (tx: Sql): Promise<void> => {
    if (!isDirect.has(sql)) recognizePooler(sql, tx)
    const result = await work(tx)
      .catch(async (error: unknown) => {
        // A query can fail a moment before its socket closes.
        await new Promise((resolve) => setTimeout(resolve, 1))
        throw error
      })
      .finally(stayIfEnded)
    // Waiting here would let version 3 lend the connection after a failed commit, and then send ROLLBACK on it.
    committing = commit(sql, tx).then(() => result)
    committing.catch(ignore)
  }
  try {
    await sql.begin(mode, run)
  } catch (error) {
    if (committing === undefined) throw error
  } finally {
    // The callback stays in memory until a full collection, so it must let go of the event.
    work = never
  }
  return committing as Promise<T>
}

/**
 * Version 3 prepares its COMMIT, and repeats it if a pooler's connection lacks that statement. The first attempt has
 * aborted the transaction by then, but `begin` resolves. So this commits first, and leaves it an empty transaction.
 */
async function commit(sql: Sql, tx: Sql): Promise<void> {
  const { command } = await sendOn(sql, tx, sql.unsafe('commit and chain'))
  if (command !== 'COMMIT') throw new Error('PostgreSQL rolled the transaction back at its commit')
}

const never = (): Promise<never> => new Promise(() => {})

/** PostgreSQL infers the type of such a value, and postgres.js does not serialize it again. */
const unknownOid = 705

/** Bypasses the client's serializers, parsers and renaming, which Drizzle and apps replace. */
async function execute(sql: Sql, tx: Sql, statement: Statement): Promise<Result<object>> {
  const { text, values = [], extended, repeated = false, rowMode } = statement
  const bound = values.map((value) => sql.typed(textOf(value), unknownOid))
  const query = sql.unsafe(text, bound, { prepare: repeated, simple: false }).raw()
  const restore = query.transform?.(false) ? undefined : sql.options.transform.column.to
  const result = await sendOn(sql, tx, query)
  const types = (statement.types ?? (extended ? globalParsers : resultParsers)) as {
    getTypeParser(oid: number, format: 'text'): (text: string) => unknown
  }
  const fields = (result.columns ?? []).map(({ name, type }) => ({
    name: restore && !text.includes(`"${name}"`) ? restore(name) : name,
    dataTypeID: type,
  }))
  const rows = Array.from(result, (cells) => {
    const entries = fields.map(({ name, dataTypeID }, index) => {
      const cell = cells[index]
      return [name, cell ? types.getTypeParser(dataTypeID, 'text')(cell.toString()) : null] as const
    })
    return rowMode === 'array' ? entries.map(([, value]) => value) : Object.fromEntries(entries)
  })
  return { rows, rowCount: result.count ?? 0, command: result.command, fields }
}
