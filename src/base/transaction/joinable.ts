/** Recognizes the app's client by its shape, so that no library is imported. */
import { unsupportedClient } from '../core/errors.ts'
import { isPool, joinPool, originalKey } from './joined/libraries/pool.ts'
import { joinPrisma, runsOnPg } from './joined/libraries/prisma.ts'
import { joinTypeorm } from './joined/libraries/typeorm.ts'
import { clientKey } from './own-client/own-client.ts'
import { isPostgresJs, joinPostgresJs } from './own-client/postgres-js.ts'
import { wrapPrisma } from './own-client/prisma.ts'
import { keepConnected } from './prisma-disconnect.ts'
import { readEarly } from './joined/early-readings.ts'
import { enableJoining } from './joined/joined-connection.ts'

/**
 * Makes your app's own client use the event's transaction inside handlers and hooks. Elsewhere it works as
 * before. It takes a `pg.Pool` (for pg, Drizzle, Kysely, Knex and Prisma 8), a `PrismaClient` of version 5 to 7,
 * TypeORM's `DataSource`, postgres.js, or Drizzle on postgres.js. Use the result in place of the argument.
 * Postgres.js and Prisma's default engine join only handlers, and only as the option `client`.
 *
 * A duplicate outside your transactions can be caught, because each such write gets a savepoint. So
 * can the error that has ended one of your transactions, or a nested write of Prisma. Any other SQL
 * error fails the event, as does a statement timeout or a deadlock inside a transaction.
 * Hookledger's lock timeout, a right that its role lacks, and a cursor or temporary table from an
 * earlier transaction postpone or retry the event, whatever the function does with the error.
 * `nowait` and your own timeouts stay catchable.
 *
 * A statement on the shared client runs beside an open transaction, and may see its writes. An
 * update, delete or lock that may need the transaction's rows waits up to a second for its end. A
 * second transaction waits for the first, so one that begins inside another waits until the
 * function times out: nest through `tx`. In the callbacks of Prisma 6 and 7 and TypeORM, nothing
 * waits, and a second transaction nests. Outside the callback, every statement of Prisma waits.
 *
 * An advisory lock lasts until the event commits, because the writes under it do, and
 * `pg_advisory_unlock` releases nothing. Two connections of one function that want the same lock
 * are refused, and so is work that continues after rolling back the transaction that took one.
 * `now()` is the start of the event's transaction, and deferred constraints are checked at its
 * commit.
 *
 * These are refused in a handler or hook:
 *
 * - Cursors, streams, COPY and several statements in one string.
 * - `listen`, `set role`, a computed `is_local` of `set_config`, a plain `set` of a custom setting
 *   in a `do` block, and `on commit delete rows`. `set_config('role', name, true)` and
 *   `create temp table if not exists … on commit drop` work.
 * - A transaction that does not ask for READ COMMITTED, if the client's
 *   `default_transaction_isolation` is higher.
 * - A write on a connection that you took before the function began, or a read there of a table
 *   that the event has written. `outsideTransaction` allows both.
 *
 * `pool.query('begin')` is refused outside them too, because the next statement could take another
 * connection. The exceptions there are a pool with `max: 1`, and a whole transaction in one string.
 *
 * The client must have Hookledger's server, database and search path, apart from the schema that
 * `"$user"` adds for Hookledger's login. Otherwise its first event fails. Each write outside your
 * transactions takes a savepoint. More than 64 in one event slow down other sessions' reads, so write
 * many rows with one statement, or in a transaction.
 *
 * Before 0.45, Drizzle recognizes a pool only from its own copy of `pg`. If its transactions are
 * refused, check that `npm ls pg` shows one copy. If you give Prisma 8 the function's `db` instead,
 * `verifyContractSignature: false` saves a check in each handler.
 *
 * @throws HookledgerError HKL_CLIENT_UNSUPPORTED for any other client
 * @example export const pool = joinable(new pg.Pool({ connectionString: process.env.DATABASE_URL }))
 */
export function joinable<Client extends object>(client: Client): Client {
  enableJoining()
  const shape = Object(client) as Record<string | symbol, unknown>
  if ((shape[originalKey] ?? shape[clientKey]) !== undefined) return client
  if (isPool(client)) {
    readEarly(client)
    return joinPool(client) as Client
  }
  if (isPostgresJs(client)) return joinPostgresJs(client) as Client
  const session = shape['session'] as { client?: unknown } | undefined
  if (typeof shape['$transaction'] === 'function' && shape['$queryRawUnsafe'] !== undefined) {
    keepConnected(client)
    if (!runsOnPg(client)) return wrapPrisma(client as never) as Client
    readEarly(joinPrisma(client))
  } else if (typeof shape['createQueryRunner'] === 'function')
    readEarly(joinTypeorm(client as never))
  // All of Drizzle's query builders share its session.
  else if (isPostgresJs(session?.client))
    shape['$client'] = session.client = joinable(session.client)
  else
    throw unsupportedClient(
      "joinable takes a pg.Pool, a PrismaClient, TypeORM's DataSource, postgres.js or Drizzle on it: for Drizzle on pg, Kysely, Knex and Prisma 8, wrap the pool that you give them. With other libraries, such as supabase-js or Neon's HTTP driver, use the db of your handler or hook",
    )
  return client
}
