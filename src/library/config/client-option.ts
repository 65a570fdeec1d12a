/** The option `client` of both modes. */
import { quotedTable } from '../../engine/inbox/inline-table.ts'
import { clientKey, type OwnClient } from '../../base/transaction/own-client/own-client.ts'
import { invalid } from '../../base/core/config-problem.ts'
import { unsupportedClient } from '../../base/core/errors.ts'
import type { PoolLike } from '../../base/postgres/connection/pool.ts'

/** A client on pg joins Hookledger's transaction, so it only supplies its pool. */
export function resolveClient(client: unknown): {
  readonly own?: OwnClient
  readonly pool?: PoolLike
} {
  if (client === undefined) return {}
  const { $client: driver = client } = Object(client) as { $client?: unknown }
  const found = Reflect.get(Object(driver), clientKey) as OwnClient | PoolLike | undefined
  if (found === undefined)
    throw unsupportedClient(
      "the option client takes what joinable() returns: wrap your client where you create it. One without interactive transactions, such as supabase-js or Neon's HTTP driver, cannot join, so use the handler's db (docs/guides/orms.md)",
    )
  return 'original' in found ? { own: found } : { pool: found }
}

/** The client commits before the engine does, so only the id in its own transaction keeps a handler from repeating. */
export function engineClient(options: {
  readonly client?: unknown
  readonly inlineTable?: unknown
}): OwnClient | undefined {
  const { own } = resolveClient(options.client)
  if (own && !options.inlineTable)
    throw invalid(
      "the option client needs inlineTable: create the table of docs/guides/inline.md, and set inlineTable: 'public.hookledger_events'",
    )
  return own
}

/** The quoted table of the option `inlineTable`, if it names one. */
export function inlineTableOf({
  inlineTable,
}: {
  readonly inlineTable?: string | false | undefined
}): string | undefined {
  return inlineTable === undefined || inlineTable === false ? undefined : quotedTable(inlineTable)
}
