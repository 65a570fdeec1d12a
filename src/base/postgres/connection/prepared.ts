/**
 * Statements that run again and again are prepared, once for each connection: a batch of a few events
 * would otherwise spend more time on planning than on its work. The name has the text's hash in it, so
 * that behind a pooler one name can never mean two texts.
 *
 * A cached plan may date from empty tables, so these statements look rows up by key, in forms that cannot become
 * table scans: `lateral … offset 0` and `= any`.
 *
 * The app's statements are never prepared. A prepared statement keeps its parameters' types after a column or the
 * search path has changed, and its generic plan cannot match an upsert to a partial index.
 */
import { hash } from 'node:crypto'
import type { Statement } from '../executor.ts'

/** From this use on a text is prepared: what runs once or twice is not worth a place in the server. */
const worthItAt = 3

/** So many texts are kept: what is written for a batch has as many forms as there are mixes of events. */
const mostTexts = 200

interface Known {
  uses: number
  name: string | undefined
}

const knownByPool = new WeakMap<object, Map<string, Known>>()

/** The name under which a statement is to be prepared; undefined while it is not worth it, or if the pool keeps none. */
export function preparedName(
  { name, text, repeated }: Statement,
  pool: object,
): string | undefined {
  if (unprepared.has(pool)) return undefined
  if (name !== undefined || !repeated) return name
  const known = knownByPool.get(pool) ?? new Map<string, Known>()
  knownByPool.set(pool, known)
  const entry = known.get(text)
  if (entry === undefined) {
    if (known.size < mostTexts) known.set(text, { uses: 1, name: undefined })
    return undefined
  }
  entry.uses++
  if (entry.uses >= worthItAt)
    entry.name ??= `hookledger_${hash('sha256', text, 'hex').slice(0, 24)}`
  return entry.name
}

const unprepared = new WeakSet<object>()

/** The server said that a connection of this pool does not keep what was prepared on it. */
export function forgetPrepared(pool: object): void {
  unprepared.add(pool)
}

/** A pooler gave another server connection: the statement is not prepared there, or already is. */
export function isPreparedElsewhere(sqlstate: string | undefined): boolean {
  return sqlstate === '26000' || sqlstate === '42P05'
}
