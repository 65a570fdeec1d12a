/**
 * The queue and circuit breaker of each destination. Partial indexes limit the read to unfinished
 * operations.
 */
import { z } from 'zod'
import type { Database } from '../../postgres/executor.ts'
import { age, count, queryView, text, time, type View } from '../shared/columns.ts'

export const destinationView = z.strictObject({
  destination: text,
  /** `once` or `at_least_once`. Null until a dispatcher registers the destination. */
  promise: text.nullable(),
  pending: count,
  due: count,
  oldest_due_age_ms: age.nullable(),
  sending: count,
  uncertain: count,
  dead: count,
  /** Operations that need an operator: dead, or uncertain with nothing left to try. */
  asking: count,
  /** Consecutive failures. */
  failures: count,
  /** Until when the circuit breaker is open. */
  closed_until: time.nullable(),
  paused_at: time.optional(),
})
export type DestinationStatus = View<typeof destinationView>

/** Every destination that was registered, or that something unfinished goes to. */
export async function destinationStatus(db: Database): Promise<DestinationStatus[]> {
  const s = db.schema
  return queryView(db, destinationView, {
    text: `with unfinished as (
        select destination, state, next_attempt_at from ${s}outbox_operations where next_attempt_at is not null
        union all
        select destination, state, null from ${s}outbox_operations where state = 'sending'
        union all
        select destination, state, null from ${s}outbox_operations where state in ('dead', 'uncertain') and next_attempt_at is null
      ), counts as (
        select destination, count(*) filter (where state = 'pending') as pending,
          count(*) filter (where next_attempt_at <= now()) as due,
          ceil(extract(epoch from clock_timestamp() - min(next_attempt_at) filter (where next_attempt_at <= now())) * 1000)::bigint as oldest_due_ms,
          count(*) filter (where state = 'sending') as sending,
          count(*) filter (where state = 'uncertain') as uncertain,
          count(*) filter (where state = 'dead') as dead,
          count(*) filter (where state in ('dead', 'uncertain') and next_attempt_at is null) as asking
        from unfinished group by destination
      )
      select coalesce(d.destination, c.destination) as destination, d.promise, c.oldest_due_ms as oldest_due_age_ms, d.paused_at,
        c.pending, c.due, c.sending, c.uncertain, c.dead, c.asking, d.failures,
        case when d.closed_until > now() and d.paused_at is null then d.closed_until end as closed_until
      from ${s}outbox_destinations d full join counts c on c.destination = d.destination
      order by 1`,
  })
}
