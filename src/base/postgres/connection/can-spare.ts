/** Decides whether a connection may run another transaction without returning to its pool first. */
import type pg from 'pg'
import { isBehindPooler } from './session-settings.ts'
import { isWatcher } from './shared-pool-warning.ts'

/** False if anything waits for the pool, if a wrapper hides that, or if the connection may need a reset. */
export function canSpare(pool: Partial<pg.Pool>, client: object): boolean {
  // Without a process id, a client cannot show that its connection is direct.
  const isDirect = Reflect.get(client, 'processID') != null
  return pool.waitingCount === 0 && pool.ending !== true && isDirect && !mayReset(pool)
}

/**
 * The app may rely on its pool or on a pooler to clear what a function has left in the session, such as a temporary
 * table. Nothing shows whether a pooler or a listener does that, so each of them counts.
 */
export function mayReset(pool: Partial<pg.Pool>): boolean {
  const hasListener = ['acquire', 'release'].some(
    (name) => pool.listeners?.(name).every(isWatcher) !== true,
  )
  return (
    isBehindPooler(pool) || hasListener || pool.options?.maxUses === 1 || !hasDriversMethods(pool)
  )
}

/** The driver's class is the one that counts the waiters. It may come from any copy of pg. */
function hasDriversMethods(pool: object | null): boolean {
  if (pool === null || Object.hasOwn(pool, 'waitingCount')) return true
  const isOverridden = Object.hasOwn(pool, 'connect') || Object.hasOwn(pool, 'emit')
  return !isOverridden && hasDriversMethods(Reflect.getPrototypeOf(pool))
}
