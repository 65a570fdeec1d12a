/**
 * Tells that this process is at work, and in which roles, every few seconds: for `status`, metrics and the
 * person who asks whether anybody is there; and looks whether the database is still the one that it was. A process that is gone is one that was not heard of for a while.
 */
import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import type { Signals } from '../../base/core/signals.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { createLoop } from '../../base/runtime/loop.ts'
import type { Fence } from './fence.ts'
import { version } from '../../base/core/version.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'

const beatMs = 5000

/** Says so until it is stopped. */
export interface Heartbeat {
  start(): void
  /** Takes the row away. */
  stop(): Promise<void>
}

/** Creates the heartbeat of a process in these roles; nothing is told before `start`. */
export function createHeartbeat(
  db: Database,
  signals: Signals,
  roles: readonly string[],
  fence: Pick<Fence, 'advance' | 'look' | 'end'>,
): Heartbeat {
  const id = randomUUID()
  const s = db.schema
  const beat = {
    text: `gone as (delete from ${s}processes where seen_at < clock_timestamp() - interval '1 day'),
      seen as (insert into ${s}processes as p (process_id, host, pid, roles, version, guards_retries)
        values ($1::uuid, $2, $3::integer, $4::text[], $5, true)
        on conflict (process_id) do update set seen_at = clock_timestamp())`,
    values: [id, hostname(), process.pid, [...roles].sort(), version],
  }
  const loop = createLoop({
    name: 'fence',
    minIdleMs: beatMs,
    maxIdleMs: beatMs,
    signals,
    turn: async () => {
      if (await fence.advance(beat)) return beatMs
      await db.query({ ...beat, text: `with ${beat.text} select` }).catch((error: unknown) => {
        signals.emit('worker.loop.failed', {
          loop: 'heartbeat',
          message: describeDatabaseError(error),
        })
      })
      await fence.look()
      return beatMs
    },
  })
  return {
    start: () => loop.start(),
    async stop() {
      await loop.stop()
      // what cannot be taken away now is not heard of any more, which says the same a little later
      await fence.end().catch(() => {})
      await db
        .query({
          text: `delete from ${s}processes where process_id = $1::uuid`,
          values: [id],
        })
        .catch(() => {})
    },
  }
}
