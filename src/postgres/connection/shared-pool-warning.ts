/**
 * Warns when a handler takes a connection from the application's pool instead of using `db`. Async
 * context tracking slows every promise in the process, so only the first handler calls are watched.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type pg from 'pg'
import { processWide } from '../../runtime/process-wide.ts'

const handlerCall = processWide(
  'handler-call',
  () => new AsyncLocalStorage<{ running: boolean } | undefined>(),
)
const watchedPools = processWide('watched-pools', () => new WeakSet<object>())
const callsToWatch = 200
let callsLeft = 0
let callsRunning = 0

/** Starts watching a pool that the application also uses. Warns at most once per pool. */
export function watchSharedPool(pool: Pick<pg.Pool, 'on'>): void {
  callsLeft = callsToWatch
  if (watchedPools.has(pool)) return
  watchedPools.add(pool)
  let warned = false
  pool.on('acquire', () => {
    if (warned || handlerCall.getStore()?.running !== true) return
    warned = true
    process.emitWarning(
      "A Hookledger handler used the application's pool. Those queries run outside the event's transaction, so a retry repeats their writes. Use the handler's db: drizzle({ client: db }), hookledger/kysely, hookledger/prisma or hookledger/typeorm.",
      { code: 'HOOKLEDGER_SHARED_POOL' },
    )
  })
}

/** Runs a handler, attributing pool use to it until it settles. */
export async function watchHandler<T>(run: () => Promise<T>): Promise<T> {
  if (callsLeft === 0) return run()
  const call = { running: true }
  callsLeft--
  callsRunning++
  try {
    return await handlerCall.run(call, run)
  } finally {
    call.running = false
    if (--callsRunning === 0) handlerCall.disable()
  }
}

/** Takes a connection for Hookledger itself, which is never the handler's mistake. */
export function connectUnwatched(pool: Pick<pg.Pool, 'connect'>): Promise<pg.PoolClient> {
  return callsRunning === 0 ? pool.connect() : handlerCall.run(undefined, () => pool.connect())
}
