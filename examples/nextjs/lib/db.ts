import { drizzle } from 'drizzle-orm/node-postgres'
import { joinable } from 'hookledger'
import pg from 'pg'

// Kept on globalThis so that a hot reload reuses the pool.
const shared = globalThis as { pool?: pg.Pool }
shared.pool ??= new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 3 }).on(
  'error',
  console.error,
)

// Inside a hook, a joinable pool uses the event's transaction.
export const db = drizzle({ client: joinable(shared.pool) })
