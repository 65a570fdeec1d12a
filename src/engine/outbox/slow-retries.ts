/**
 * Calls dead operations again whose calls have all certainly failed. Between two such calls an operation is dead as any
 * other, so an operator can discard or resolve it, and that ends its retries.
 */
import type { Database, Executor } from '../../base/postgres/executor.ts'
import type { Job } from '../../base/runtime/jobs.ts'
import { isRestoreOpenSql } from '../ledger/restore-open.ts'

/** An operation's last call is the first one after it has become this old, so it outlasts an outage of three days. */
export const slowCallsMs: number = 73 * 3_600_000
const callsAtOnce = 20

export interface SlowCall {
  readonly operationId: string
  readonly inMs: number
}

export async function scheduleCalls(
  s: string,
  tx: Executor,
  calls: readonly SlowCall[],
): Promise<void> {
  if (calls.length === 0) return
  await tx.query({
    text: `insert into ${s}operation_retries (operation_id, due_at)
      select id, clock_timestamp() + ms * interval '1 millisecond' from unnest($1::uuid[], $2::float8[]) n(id, ms) order by id
      on conflict (operation_id) do update set due_at = excluded.due_at`,
    values: [calls.map(({ operationId }) => operationId), calls.map(({ inMs }) => inMs)],
  })
}

/** They wait for their destination's other calls, so that they delay none, and are pending only for a moment. */
function dueSql(s: string): string {
  return `from ${s}operation_retries r left join ${s}outbox_operations o using (operation_id) left join ${s}outbox_destinations d using (destination)
    where r.due_at <= now() and not ${isRestoreOpenSql(s)} and (o.state is distinct from 'dead' or d.paused_at is null and (d.closed_until > now()) is not true
      and not exists (select from ${s}outbox_operations other where other.destination = o.destination and other.next_attempt_at <= now() offset 0))`
}

/** Those of these operations that would deliver what has been refunded or disputed. */
export async function returnedOperations(
  s: string,
  tx: Executor,
  operationIds: readonly string[],
): Promise<ReadonlySet<string>> {
  if (operationIds.length === 0) return new Set()
  const rows = await tx.query<{ id: string }>({
    text: `select operation_id::text as id from ${s}outbox_operations o where operation_id = any ($1::uuid[]) and ${isReturnedSql(s)}`,
    values: [[...operationIds]],
  })
  return new Set(rows.map(({ id }) => id))
}

/**
 * Whether the operation with this alias would deliver what has been refunded or disputed. One whose order has left its
 * `while_states` is not held, because the dispatcher cancels it, unless it is uncertain. A sale of billing can still be
 * `paid` during a refund or a dispute, so there the recorded events count too.
 */
export function isReturnedSql(s: string, o: string = 'o'): string {
  const event = `coalesce((select event_key from ${s}operation_events where operation_id = ${o}.operation_id),
    (select event_key from ${s}ledger_decisions where decision_id = ${o}.decision_id))`
  const state = `(select state from ${s}orders where order_id = ${o}.order_id)`
  const isReturned = `${state} in ('refunded', 'disputed', 'lost') or ${s}is_payment_returned(${event}, ${o}.order_id)`
  return `case when ${o}.state <> 'uncertain' and ${state} <> all (${o}.while_states) then false
    when ${o}.while_states = '{paid,disputed}' then ${isReturned}
    when ${o}.effect_type = 'hook' and ${o}.effect_reference ~ '^paid(:|$)' then ${isReturned} or ${s}is_payment_returned(${event}, null)
    when strpos(${o}.destination, ':') = 0 and (${o}.order_id is null
      or exists (select from ${s}ledger_decisions where event_key = ${event} and final and kind = 'handled')) then ${s}is_payment_returned(${event}, null) end is true`
}

/** A dead operation also stays dead if its workflow has reversed its effect since. */
function isHeldSql(s: string): string {
  return `(${isReturnedSql(s)} or (select state from ${s}orders where order_id = o.order_id) <> all (o.while_states) is not true
    and exists (select from ${s}fulfillment_effects e
      where (e.order_id, e.effect_type, e.effect_reference) = (o.order_id, o.effect_type || ':reversed', o.effect_reference)))`
}

/** `requireSameDatabase` records a restore that nobody has noticed yet. */
export function slowCallsJob(db: Database, requireSameDatabase: () => Promise<void>): Job {
  const s = db.schema
  return {
    name: 'slow calls',
    condition: `exists (select ${dueSql(s)})`,
    async turn() {
      if ((await db.query({ text: `select ${dueSql(s)} limit 1` })).length === 0) return false
      await requireSameDatabase()
      // A destination that has just failed gets one call, because its circuit breaker would leave the others pending.
      // A pending call with the code `returned` counts as an operator's wish, so that code is removed.
      const rows = await db.query({
        text: `with due as materialized (
            select operation_id from (select r.operation_id, d.failures, row_number() over (partition by o.destination order by r.due_at) as place
              ${dueSql(s)}) x where place <= case when failures > 0 then 1 else ${callsAtOnce} end),
          mine as materialized (select operation_id from ${s}operation_retries
            where operation_id in (table due) and due_at <= now() order by 1 for update skip locked),
          dead as materialized (select operation_id, created_at, ${isHeldSql(s)} as is_held from ${s}outbox_operations o
            where operation_id in (table mine) and state = 'dead' order by operation_id for no key update skip locked),
          revived as (update ${s}outbox_operations set state = 'pending', next_attempt_at = now(),
              error_code = case when error_code not like 'returned:%' then error_code end
            where operation_id in (select operation_id from dead where not is_held) returning operation_id),
          postponed as (update ${s}operation_retries set due_at = now() + interval '1 hour' where operation_id in (
              select operation_id from ${s}outbox_operations where operation_id in (table mine except table revived)
                and state = 'dead' and created_at > now() - ${slowCallsMs} * interval '1 millisecond') returning operation_id),
          ended as (delete from ${s}operation_retries where operation_id in (table mine except table postponed))
          select from mine`,
      })
      return rows.length > 0
    },
  }
}
