/** Stops the event of a `dead_event` that is being settled. Its buyer may have been served by hand. */
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Executor } from '../../../base/postgres/executor.ts'

/**
 * A problem stays open while a replayed event is retried, so such an event becomes dead again. A dead one gets a new
 * row, which a replay or redelivery that began before this commit does not see.
 *
 * @throws HookledgerError HKL_FINDING_NOT_OPEN if a worker may have the event
 */
export async function keepDead(s: string, tx: Executor, eventKey: string): Promise<void> {
  const columns =
    'event_key, received_on, attempts, order_id, workflow, hook, amount, currency, error_code'
  const stopped = await tx.query({
    text: `with dead as (delete from ${s}inbox_dead where event_key = $1::bigint returning ${columns}, reason, rearmed_by, died_at),
        retried as (delete from ${s}inbox_delayed where event_key = $1::bigint returning ${columns}, last_error, 'redelivery', now())
      insert into ${s}inbox_dead (${columns}, reason, rearmed_by, died_at)
      select * from dead union all select * from retried returning 1`,
    values: [eventKey],
  })
  if (stopped.length > 0) return
  const unfinished = await tx.query({
    text: `select from ${s}webhook_inbox where event_key = $1::bigint and state not in ('processed', 'ignored')`,
    values: [eventKey],
  })
  if (unfinished.length > 0)
    throw new HookledgerError(
      'HKL_FINDING_NOT_OPEN',
      'its event is being processed again, and cannot be stopped now: serve nobody by hand, and settle it if that attempt fails',
    )
}
