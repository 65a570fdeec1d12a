/**
 * Translates a handler's transaction control into savepoints. Savepoints get generated names, so a
 * handler can only release or roll back to those that it created.
 */
import { HookledgerError } from '../../core/errors.ts'

/** What runs in place of a transaction control statement. */
export interface Translation {
  /** The command tag that the caller expects. */
  readonly command: 'BEGIN' | 'COMMIT' | 'ROLLBACK' | 'SAVEPOINT' | 'RELEASE'
  readonly statements: readonly string[]
  /** The savepoints that are open once the statements have succeeded. */
  readonly open: Savepoints
  /** For a rollback: what was done under more savepoints than this is undone. */
  readonly undoesAbove?: number
}

/** The handler's names for its open savepoints, outermost first. Null stands for BEGIN. */
export type Savepoints = readonly (string | null)[]

const begin =
  /^(?:begin(?: work| transaction)?|start transaction)(?:,? isolation level read committed|,? read write)*$/i
const end = /^(?:(commit|end)|rollback|abort)(?: work| transaction)?$/i
const named =
  /^(?:(savepoint)|(?:(release)|rollback(?: work| transaction)? to)(?: savepoint)?) (?:(\w+)|"([^"]+)")$/i

/**
 * @param statement transaction control, without leading comments
 * @throws HookledgerError HKL_TRANSACTION_CONTROL if it would affect the engine's transaction
 */
export function translateControl(statement: string, open: Savepoints): Translation {
  const text = statement.replace(/[\s;]+/g, ' ').trim()
  const create = [`savepoint hookledger_user_${open.length}`]
  if (begin.test(text)) {
    if (!open.includes(null)) return { command: 'BEGIN', statements: create, open: [...open, null] }
    throw refused('await one nested transaction before starting the next')
  }
  const ending = end.exec(text)
  const [, creates, releases, bare, quoted] = named.exec(text) ?? []
  const name = ending === null ? (quoted ?? bare?.toLowerCase()) : null
  if (name === undefined) throw refused('remove the transaction control or its options')
  if (creates) return { command: 'SAVEPOINT', statements: create, open: [...open, name] }

  const depth = open.lastIndexOf(name)
  if (depth === -1) throw refused('remove the transaction control')
  const release = `release savepoint hookledger_user_${depth}`
  const rollback = `rollback to savepoint hookledger_user_${depth}`
  const outer = open.slice(0, depth)
  if (releases) return { command: 'RELEASE', statements: [release], open: outer }
  if (ending === null)
    return {
      command: 'ROLLBACK',
      statements: [rollback],
      open: [...outer, name],
      undoesAbove: depth,
    }
  if (ending[1]) return { command: 'COMMIT', statements: [release], open: outer }
  return { command: 'ROLLBACK', statements: [rollback, release], open: outer, undoesAbove: depth }
}

/** @throws HookledgerError HKL_TRANSACTION_CONTROL if a BEGIN was neither committed nor rolled back */
export function requireFinished(open: Savepoints): void {
  if (open.includes(null)) throw refused('finish the nested transaction before returning')
}

function refused(fix: string): HookledgerError {
  return new HookledgerError(
    'HKL_TRANSACTION_CONTROL',
    `this db runs inside the engine's transaction, which commits everything or nothing: ${fix}`,
  )
}
