/** Recognizes the app's client by its shape, so that no library is imported. */
import { unsupportedClient } from '../../core/errors.ts'
import { isPool, joinPool, originalKey } from '../../adapters/joinable/pool.ts'
import { joinPrisma } from '../../adapters/joinable/prisma.ts'
import { joinTypeorm } from '../../adapters/joinable/typeorm.ts'
import { enableJoining } from './joined-connection.ts'

/**
 * Makes your app's own client use the event's transaction inside handlers and hooks. Elsewhere it works as
 * before. It takes a `pg.Pool` (for pg, Drizzle, Kysely, Knex and Prisma 8), a `PrismaClient` of version 6 or 7,
 * or TypeORM's `DataSource`. Use the result in place of the argument.
 *
 * @throws HookledgerError HKL_CLIENT_UNSUPPORTED for any other client
 * @example export const pool = joinable(new pg.Pool({ connectionString: process.env.DATABASE_URL }))
 */
export function joinable<Client extends object>(client: Client): Client {
  enableJoining()
  const shape = Object(client) as Record<string | symbol, unknown>
  if (shape[originalKey] !== undefined) return client
  if (isPool(client)) return joinPool(client) as Client
  if (typeof shape['$transaction'] === 'function') joinPrisma(client)
  else if (typeof shape['createQueryRunner'] === 'function') joinTypeorm(client as never)
  else
    throw unsupportedClient(
      "joinable takes a pg.Pool, a PrismaClient of version 6 or 7, or TypeORM's DataSource: for Drizzle, Kysely, Knex and Prisma 8, wrap the pool that you give them, and with other libraries use the db of your handler or hook",
    )
  return client
}
