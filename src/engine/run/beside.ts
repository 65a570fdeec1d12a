/**
 * On its own connection, a write would wait for the row locks of a transaction that is open beside it. Savepoints
 * share their locks, so a write to one of that transaction's tables waits for its end instead.
 */
import { besideRefusal, type Owner } from './nested-transactions.ts'
import type { Reach } from './reach.ts'

/** The statement has not run, and should wait for another's transaction. */
export class Overlap extends Error {}

/** A table that an open transaction has written or locked. */
interface Held {
  /** The transaction has received rows of it, from which it may compute a later write. */
  isRead?: boolean
  /** Another connection has written to it since then. */
  isStale?: boolean
}

/** The tables that the open transactions of one function's joinable clients hold. */
export class OpenWrites {
  readonly #open = new Map<Owner, Map<string, Held>>()

  /**
   * Call it before a statement runs. One that cannot wait any longer runs as if the transaction had ended.
   *
   * @throws Overlap if it should wait, or HKL_TRANSACTION_CONTROL if it could lose an update or miss a lock
   */
  admit(sender: Owner, { locked, skipsLocks }: Reach, mayWait: boolean): void {
    for (const [owner, tables] of this.#open)
      for (const held of [...locked].flatMap((table) => tables.get(table) ?? [])) {
        if (owner !== sender && mayWait) throw new Overlap()
        if (owner === sender ? held.isStale : skipsLocks)
          throw besideRefusal('a statement needed the row locks of a nested transaction')
        if (owner !== sender && held.isRead) held.isStale = true
      }
  }

  /** Records a statement that has run in its sender's transaction. */
  note(sender: Owner, { locked, writes, reads }: Reach, hasRows: boolean): void {
    const tables = this.#open.get(sender) ?? new Map<string, Held>()
    this.#open.set(sender, tables)
    for (const table of [...locked, ...writes]) if (!tables.has(table)) tables.set(table, {})
    for (const [table, held] of tables) held.isRead ||= hasRows && reads.has(table)
  }

  end(sender: Owner): void {
    this.#open.delete(sender)
  }
}
