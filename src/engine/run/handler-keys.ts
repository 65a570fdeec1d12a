/**
 * Makes the handlers of one `oneAtATime` key take turns. A batch locks its keys in one statement before its first
 * function, outside every savepoint, so they stay locked until the commit. It never waits for one, so it cannot
 * deadlock. Events of one key in the same batch run in turn, and each sees the writes of those before it.
 */
import { hash } from 'node:crypto'
import { invalid } from '../../core/config-problem.ts'
import type { Executor } from '../../postgres/executor.ts'
import { maxFunctions } from '../schedule/batch-size.ts'
import type { DecidedBatch, Plain } from '../shared/batch-data.ts'

/** The events of a batch that cannot run their handlers. */
export interface HandlerKeys {
  /** Another transaction has their key. */
  readonly busy: Set<bigint>
  /** They are beyond the number of functions that a batch can run. */
  readonly unlocked: Set<bigint>
  /** What their key's function has thrown. */
  readonly failed: Map<bigint, unknown>
}

/** Sends nothing if no handler of the batch has a key. */
export async function lockHandlerKeys(
  schema: string,
  tx: Executor,
  { plain, settled }: DecidedBatch,
  hasInline: boolean,
): Promise<HandlerKeys> {
  const keys: HandlerKeys = { busy: new Set(), unlocked: new Set(), failed: new Map() }
  const ids = new Map<bigint, string[]>()
  const scopes = hasInline ? [schema, inlineScope] : [schema]
  const all = [
    ...plain.map((each) => each.plain),
    ...settled.flatMap((each) => each.companion ?? []),
  ]
  for (const each of all.filter(({ handler }) => handler.oneAtATime !== undefined)) {
    try {
      if (ids.size === maxFunctions) keys.unlocked.add(each.event.key)
      else ids.set(each.event.key, lockIds(scopes, keyOf(each)))
    } catch (error) {
      keys.failed.set(each.event.key, error)
    }
  }
  if (ids.size === 0) return keys
  const rows = await tx.query<{ id: string }>({
    text: 'select id::text from unnest($1::bigint[]) id where not pg_try_advisory_xact_lock(id)',
    values: [[...new Set([...ids.values()].flat())]],
    repeated: true,
  })
  for (const [event, own] of ids) if (rows.some((row) => own.includes(row.id))) keys.busy.add(event)
  return keys
}

/** It does not name the table, which two configurations may spell differently. */
const inlineScope = 'inline'

/** The lock for which an inline handler waits, if it has a key. */
export function inlineLockId(plain: Plain): string | undefined {
  return plain.handler.oneAtATime && lockIds([inlineScope], keyOf(plain))[0]
}

function keyOf({ handler, body, event }: Plain): string {
  const key: unknown = handler.oneAtATime?.(body)
  if (typeof key === 'string') return key
  if (key instanceof Promise) key.catch(() => {})
  throw invalid(
    `oneAtATime gave no string for this ${event.eventType} event: give it a function that returns the key, and is not async`,
  )
}

/** Two keys with the same hash only take turns needlessly. */
function lockIds(scopes: readonly string[], key: string): string[] {
  return scopes.map((scope) =>
    hash('sha256', `hookledger ${scope} ${key}`, 'buffer').readBigInt64BE().toString(),
  )
}
