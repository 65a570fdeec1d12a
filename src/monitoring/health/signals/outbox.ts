/** The operations that are not finished, and the circuit breakers of their destinations. */
import { codeSql } from '../../../base/core/failure-codes.ts'
import { errorGroupSql } from '../../../engine/inbox/event-failures.ts'
import { isWaitSql, statusSql } from '../stored-errors.ts'
import { first, list, ms, paidSql, type Amount, type Failing, type SignalSql } from './signal.ts'

/** `asking` need an operator: they are dead, or uncertain with nothing left to try. `queued` are all others. */
type Counted =
  | 'pending'
  | 'due'
  | 'sending'
  | 'uncertain'
  | 'dead'
  | 'asking'
  | 'queued'
  | 'failures'

interface DestinationQueue extends Readonly<Record<Counted, number>> {
  readonly name: string
  readonly promise: string | null
  readonly dueAt: number | null
  /** When the oldest queued operation was added. */
  readonly queuedAt: number | null
  readonly pausedAt: number | null
  /** Set until a success closes the circuit breaker. After this time, it lets a trial through. */
  readonly closedUntil: number | null
  /** The circuit breaker, and not an operator, stops all calls now. */
  readonly isBreakerOpen: boolean
}

export interface OutboxSignals {
  readonly destinations: readonly DestinationQueue[]
  /** By destination and error, so that an old refusal does not hide a new outage. */
  readonly failingOperations: readonly (Failing & {
    readonly destination: string
    readonly dead: number
    /** Those of the dead that are retried slowly. */
    readonly retried: number
    readonly unknown: number
    readonly money: readonly Amount[]
    readonly order: string | null
    readonly newestAt: number
  })[]
}

function unfinished(s: string): string {
  const columns =
    'operation_id, sequence, destination, state, next_attempt_at, created_at, last_error, error_code, order_id'
  return `(select ${columns}, false as is_asking from ${s}outbox_operations where next_attempt_at is not null
    union all select ${columns}, false from ${s}outbox_operations where state = 'sending'
    union all select ${columns}, true from ${s}outbox_operations where state in ('dead', 'uncertain') and next_attempt_at is null)`
}

/** A younger operation may only have met a short outage. */
export const isLateSql = (createdAt: string): string =>
  `${createdAt} < now() - interval '5 minutes'`

const oldest = (column: string): string => first(column, 'is_asking desc, sequence')

export const outboxSignals: SignalSql<OutboxSignals> = {
  destinations: (s) =>
    list(`select destination as name, min(promise) as promise, coalesce(min(failures), 0) as failures,
        ${['pending', 'sending', 'uncertain', 'dead'].map((state) => `count(*) filter (where state = '${state}') as ${state}`).join()},
        count(*) filter (where is_asking) as asking, count(*) filter (where not is_asking) as queued,
        count(*) filter (where next_attempt_at <= now()) as due, ${ms('min(next_attempt_at)')} as "dueAt",
        ${ms('min(o.created_at) filter (where not is_asking)')} as "queuedAt",
        ${ms('min(paused_at)')} as "pausedAt", ${ms('min(closed_until)')} as "closedUntil",
        bool_or(closed_until > now() and paused_at is null) is true as "isBreakerOpen"
      from ${s}outbox_destinations full join ${unfinished(s)} o using (destination) group by destination order by destination`),
  failingOperations: (s) =>
    list(`select destination, count, dead, retried, unknown, since, "newestAt", error, "errorCode", id, "order", ${paidSql(s, 'g.orders')} as money
      from (select destination, array_agg(order_id) as orders, count(*), count(*) filter (where state = 'dead') as dead,
        count(*) filter (where state = 'dead' and operation_id in (select operation_id from ${s}operation_retries)) as retried,
        count(*) filter (where is_asking and state = 'uncertain') as unknown, ${ms('min(created_at)')} as since, ${ms('max(created_at)')} as "newestAt",
        coalesce(${oldest('last_error')}, 'no error was recorded') as error, ${oldest(codeSql('last_error'))} as "errorCode",
        ${oldest('operation_id')} as id, ${oldest('order_id')} as "order"
      from ${unfinished(s)} o left join ${s}outbox_destinations d using (destination)
      where is_asking or d.paused_at is null and not ${isWaitSql('last_error')}
      group by destination, coalesce(${statusSql('last_error')}, ${errorGroupSql('last_error')})
      having bool_or(is_asking) or ${isLateSql('min(created_at)')} order by "newestAt" desc limit 20) g order by "newestAt" desc`),
}
