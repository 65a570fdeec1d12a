/**
 * On its own connection, a statement would not see the writes of a transaction that is open beside it, and would
 * wait for its row locks. Savepoints give neither. So a statement that uses one of that transaction's tables is
 * first tried on a real connection of its pool, and rolled back there. It counts only if both runs agree.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Code } from '../../postgres/app-code.ts'
import { connectUnwatched } from '../../postgres/connection/shared-pool-warning.ts'
import type { Executor, Result, Statement } from '../../postgres/executor.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import { within } from '../../runtime/timeout.ts'
import type { Pool, PoolClient, QueryConfig } from '../../workflow/transaction-client.ts'
import { gaveWay, isAwaited } from './caught-timeouts.ts'
import type { Owner } from './nested-transactions.ts'
import { reachOf, type Reach } from './reach.ts'
import { setStatement, type Values } from './sessions.ts'
import { codeOf, wordsOf } from './user-sql.ts'

/** The statement would give another result than on its own connection, and has changed nothing. */
export class Overlap extends Error {}

/** A statement of one of the batch's functions. It is looked into only when that is needed, which is rare. */
export interface Sent {
  readonly text: string
  readonly transaction: object | undefined
  reach?: Reach
}

/** All that follows the start of a subquery, a join or a call. */
const source = /(?:\b(?:select|using|call|table)\b|^do\b|\bfrom\b(?<=\bupdate\b.*))(.*)/is
/** In `stock.n`, the table is only the place of a column. */
const qualifier = /(?:"[^"]+"|\b\w+)\./g

/** What the open transactions of one function's joinable clients have written or locked. */
export class OpenWrites {
  readonly #code: Code
  readonly #sent: Sent[]
  readonly #open = new Map<Owner, object>()

  constructor(code: Code, sent: Sent[]) {
    this.#code = code
    this.#sent = sent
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

  /** Whether the statement reads a table that the batch has written. */
  readsWritten(text: string): boolean {
    const { reads } = reachOf(this.#code, text)
    return this.#sent.some((each) =>
      [...this.#reachOf(each).writes].some((write) => reads.has(write.slice(7))),
    )
  }

  #reachOf(sent: Sent): Reach {
    return (sent.reach ??= reachOf(this.#code, sent.text))
  }

  /**
   * The tables of others' open transactions, where `*` is any table. One is true if a write to it may have reversed
   * an earlier one of the batch, which only two inserts cannot. A real connection sees neither of the two, so it
   * would agree by mistake.
   */
  #tablesBeside(sender: Owner): Map<string, boolean> {
    const others = [...this.#open].flatMap(([owner, each]) => (owner === sender ? [] : [each]))
    const tables = new Map<string, boolean>()
    const add = (table: string, reverses = false): unknown =>
      tables.set(table, reverses || tables.get(table) === true)
    const earlier = new Set<string>()
    for (const sent of this.#sent) {
      const { writes, reads, isOpenEnded, locks } = this.#reachOf(sent)
      if (!others.includes(sent.transaction ?? {})) {
        for (const write of writes) earlier.add(write)
        continue
      }
      if (isOpenEnded) add('*')
      if (locks) for (const table of reads) add(table)
      for (const write of writes) {
        const table = write.slice(7)
        const verbs = ['update', 'delete', ...(write.startsWith('insert') ? [] : ['insert'])]
        add(
          table,
          verbs.some((verb) => earlier.has(`${verb} ${table}`)),
        )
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
    const [, sources] = source.exec(codeOf(text)) ?? []
    const names = wordsOf(sources?.replace(qualifier, '') ?? '')
    const readsElsewhere = shared.some(
      ([table]) =>
        reach.indirect.has(table) ||
        names.includes(table) ||
        (sources !== undefined && (table === '*' || reach.isOpenEnded)),
    )
    const canStandIn = isRead(reach) ? shared.every(([, reverses]) => !reverses) : !readsElsewhere
    // A session's advisory lock would outlast the trial.
    if (!canStandIn || /advisory/i.test(text)) throw new Overlap()
    return true
  }
}

export function isRead({ writes, isOpenEnded }: Reach): boolean {
  return writes.size === 0 && !isOpenEnded
}

/**
 * The statement's result on a real connection, which keeps nothing.
 *
 * @throws Overlap if it fails or meets a lock of `tx`. Any other lock postpones the event, as it does on `tx`.
 */
export async function tryOnOwn(
  pool: Pool,
  values: Values,
  statement: Statement,
  tx: Executor,
): Promise<Result<object>> {
  const settings = Object.entries({ ...values, lock_timeout: '100' })
  const real = (await connectAtOnce(pool)).on('error', ignore)
  let isOwnLock = false
  try {
    await real.query('begin')
    await real.query(
      setStatement(settings.map(([name, value]) => [name, value, true])) as QueryConfig,
    )
    const config: Statement = Object.assign({ queryMode: 'extended' }, statement)
    const result = real.query(config as QueryConfig)
    while (!(await within(10, result)))
      isOwnLock ||= (await tx.query({ text: `select where ${isAwaited}` })).length > 0
    return (await result) as Result<object>
  } catch (error) {
    // NOWAIT has the same code, but is not raised by the timeout.
    const hasWaited =
      sqlstateOf(error) === '55P03' && Reflect.get(Object(error), 'routine') === 'ProcessInterrupts'
    throw hasWaited && !isOwnLock ? gaveWay('another connection has a lock') : new Overlap()
  } finally {
    const failure = await real.query('rollback').then(ignore, (error: Error) => error)
    real.release(failure)
    real.off('error', ignore)
  }
}

/** A full pool may be waiting for this batch, as when its only connection is the batch's own. */
async function connectAtOnce(pool: Pool): Promise<PoolClient> {
  const { idleCount, waitingCount, totalCount, options } = pool
  if (idleCount > waitingCount || totalCount < options.max) return connectUnwatched(pool)
  const { Client } = pool as unknown as { Client: new (options: object) => PoolClient & Endable }
  const client = new Client(options).on('error', ignore)
  await client.connect()
  return Object.assign(client, { release: () => void client.end() })
}

interface Endable {
  end(): Promise<void>
}

const ignore = (): undefined => undefined

export function isSameResult(own: Result<object>, joined: Result<object>, reach: Reach): boolean {
  return isRead(reach) ? isDeepStrictEqual(own.rows, joined.rows) : own.rowCount === joined.rowCount
}
