/**
 * On its own connection, a statement would not see the writes of a transaction that is open beside it, and would
 * wait for its row locks. Savepoints give neither. So a statement that uses one of that transaction's tables is
 * first tried on a real connection of its pool, and rolled back there. It counts only if both runs agree.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Code } from '../../postgres/app-code.ts'
import { connectUnwatched } from '../../postgres/connection/shared-pool-warning.ts'
import type { Result, Statement } from '../../postgres/executor.ts'
import type { Pool, QueryConfig } from '../../workflow/transaction-client.ts'
import type { Owner } from './nested-transactions.ts'
import { reachOf, type Reach } from './reach.ts'
import { setStatement, type Values } from './sessions.ts'
import { codeOf } from './user-sql.ts'

/** The statement would give another result than on its own connection, and has changed nothing. */
export class Overlap extends Error {}

const locks = /\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b|^lock\b/i
const inverses: Record<string, string> = { insert: 'delete', update: 'update', delete: 'insert' }

/** What the open transactions of one function's joinable clients have written or locked. */
export class OpenWrites {
  readonly #code: Code
  /** The function's statements. They are looked into only if one runs beside a transaction, which is rare. */
  readonly #sent: { readonly text: string; readonly transaction: object | undefined }[] = []
  readonly #open = new Map<Owner, object>()

  constructor(code: Code) {
    this.#code = code
  }

  /** The statements of a sender that is in a transaction stay open until `end`. */
  note(sender: Owner, text: string, isInTransaction: boolean): void {
    if (isInTransaction && !this.#open.has(sender)) this.#open.set(sender, {})
    this.#sent.push({ text, transaction: this.#open.get(sender) })
  }

  end(sender: Owner): void {
    this.#open.delete(sender)
  }

  isOpenBeside(sender: Owner): boolean {
    return this.#open.size > (this.#open.has(sender) ? 1 : 0)
  }

  /**
   * The tables of others' open transactions, where `*` is any table. One is true if a write to it may have reversed
   * an earlier one of the function. A real connection sees neither of the two, so it would agree by mistake.
   */
  #tablesBeside(sender: Owner): Map<string, boolean> {
    const others = [...this.#open].flatMap(([owner, each]) => (owner === sender ? [] : [each]))
    const tables = new Map<string, boolean>()
    const add = (table: string, reverses = false): unknown =>
      tables.set(table, reverses || tables.get(table) === true)
    const earlier = new Set<string>()
    for (const { text, transaction = {} } of this.#sent) {
      const { writes, reads, isOpenEnded } = reachOf(this.#code, text)
      if (!others.includes(transaction)) {
        for (const write of writes) earlier.add(write)
        continue
      }
      if (isOpenEnded) add('*')
      if (locks.test(text)) for (const table of reads) add(table)
      for (const write of writes) {
        const [verb, table] = [write.slice(0, 6), write.slice(7)]
        add(table, earlier.has(`${inverses[verb]} ${table}`))
      }
    }
    return tables
  }

  /**
   * Whether the statement uses a table of another's open transaction, and so needs a trial.
   *
   * @throws Overlap if no trial could show that its result is the same
   */
  needsTrial(sender: Owner, text: string, reach: Reach): boolean {
    const isUsed = (table: string): boolean =>
      reach.isOpenEnded ||
      reach.reads.has(table) ||
      (table === '*' && /\b(?:from|update)\b/i.test(text))
    const shared = [...this.#tablesBeside(sender)].filter(([table]) => isUsed(table))
    if (shared.length === 0) return false
    // Only the number of a write's rows can be compared, which says nothing of values that it reads elsewhere.
    const readsElsewhere =
      /\b(?:select|using|call)\b|^do\b|\bupdate\b.*\bfrom\b/is.test(codeOf(text)) ||
      shared.some(([table]) => reach.indirect.has(table))
    const canStandIn = isRead(reach) ? shared.every(([, reverses]) => !reverses) : !readsElsewhere
    // A session's advisory lock would outlast the trial.
    if (!canStandIn || /advisory/i.test(text)) throw new Overlap()
    return true
  }
}

export function isRead({ writes, isOpenEnded }: Reach): boolean {
  return writes.size === 0 && !isOpenEnded
}

/** The statement's result on a real connection, which keeps nothing. @throws Overlap if it fails or meets a lock */
export async function tryOnOwn(
  pool: Pool,
  values: Values,
  statement: Statement,
): Promise<Result<object>> {
  const settings = Object.entries({ ...values, lock_timeout: '20' })
  const real = (await connectUnwatched(pool)).on('error', ignore)
  try {
    await real.query('begin')
    await real.query(
      setStatement(settings.map(([name, value]) => [name, value, true])) as QueryConfig,
    )
    const config: Statement = Object.assign({ queryMode: 'extended' }, statement)
    return (await real.query(config as QueryConfig)) as Result<object>
  } catch {
    throw new Overlap()
  } finally {
    const failure = await real.query('rollback').then(ignore, (error: Error) => error)
    real.off('error', ignore).release(failure)
  }
}

const ignore = (): undefined => undefined

export function isSameResult(own: Result<object>, joined: Result<object>, reach: Reach): boolean {
  return isRead(reach) ? isDeepStrictEqual(own.rows, joined.rows) : own.rowCount === joined.rowCount
}
