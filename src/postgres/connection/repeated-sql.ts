/**
 * Prepares the statements that the app repeats within one transaction, and only for that transaction. A prepared
 * statement keeps its parameters' types, so a longer life would round or cut values after a column has changed its
 * own type. Within a transaction, the statement's locks keep its tables as they are.
 */
import { isWorkerd } from '../../runtime/workerd.ts'
import type { Statement } from '../executor.ts'
import type { QueryConfig } from './older-pg.ts'
import { keepsPrepared } from './prepared.ts'
import { sqlstateOf } from '../sqlstate.ts'

/** The names are reused by every transaction, which bounds what a connection keeps. */
const names = Array.from({ length: 32 }, (_, index) => `hookledger_app_${index}`)

/** Any other statement may release locks, change a table or change what a name means. */
const queryOrWrite = /^\s*(?:select|insert|update|delete|with)\b/i

/** Keywords and built-in functions that can stand before a parenthesis and change no setting. */
const harmless =
  'select|from|join|where|and|or|not|in|any|exists|on|as|set|values|conflict|coalesce|now|count|sum'

/** A parenthesis after any other name, except an insert's table. Such a function may switch the search path. */
const functionCall = new RegExp(
  String.raw`\((?<=[\p{L}\d_$"/]\s*\()(?<!(?:[\s(,=](?:${harmless})|\sinto\s+[\w."]+)\s*\()`,
  'iu',
)

const keepsTables = (text: string): boolean => queryOrWrite.test(text) && !functionCall.test(text)

/** The pools in which a prepared statement has not fitted its tables. */
const mismatched = new WeakSet<object>()

/** The app's statements in one transaction. */
export class RepeatedSql {
  readonly #pool: object
  /** Null for a text that was sent once. */
  readonly #seen = new Map<string, string | null>()
  #named = 0

  constructor(pool: object) {
    this.#pool = pool
  }

  /** Call it for every statement, in order. It names the query if the app has sent its text before. */
  name({ text, extended }: Statement, query: QueryConfig): void {
    if (extended !== true) return void (text.startsWith('rollback') && this.#forget())
    const name = this.#seen.get(text)
    if (typeof name === 'string') query.name = name
    else if (name === undefined && !keepsTables(text)) this.#forget()
    else if (name === undefined) this.#seen.set(text, null)
    else if (this.#mayPrepare()) {
      this.#seen.set(text, (query.name = names[this.#named++] as string))
      query.replaces = true
    }
  }

  /** A trigger can switch to tables of another shape by setting the search path. The event's retry is not prepared. */
  failed(statement: Statement | undefined, error: unknown): void {
    if (this.#seen.get(statement?.text ?? '') && /^(?:0A|42)/.test(sqlstateOf(error) ?? ''))
      mismatched.add(this.#pool)
    this.#forget()
  }

  /** A pooler, such as Hyperdrive on Workers, could keep the statement beyond the transaction. */
  #mayPrepare(): boolean {
    const pool = this.#pool
    return (
      this.#named < names.length && keepsPrepared(pool) && !mismatched.has(pool) && !isWorkerd()
    )
  }

  #forget(): void {
    this.#seen.clear()
    this.#named = 0
  }
}
