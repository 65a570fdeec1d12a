/** SQL about the table `event_failures`, which has a row for each event that has failed. `row` is a table's alias. */
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { phrases } from '../../base/core/stored-phrases.ts'

/** The `retry_until` of an event whose handler an operator has replayed although a refund or dispute had stopped it. */
export const overruledSql: string = `'-infinity'`

/** An error without its numbers and ids. */
export function errorGroupSql(column: string): string {
  return `regexp_replace(left(${column}, 500), '[[:alnum:]_.+-]*[0-9@][[:alnum:]_.@-]*|[a-z]+_[a-z]*[A-Z][[:alnum:]_]*', '*', 'g')`
}

/** Whether the event has ended since it failed. Its row stays until retention deletes it. */
export function isFinishedSql(s: string, key: string): string {
  return `(exists (select from ${s}ledger_decisions d where d.event_key = ${key} and d.final offset 0)
    or exists (select from ${s}inbox_ignored i where i.event_key = ${key} offset 0))`
}

/** Whether a worker of 0.12.0 is running, or that release has had the cron route's last call. It lacks the guards of a retry. */
export function hasUnguardedWorkerSql(s: string): string {
  return `(exists (select from ${s}processes where not guards_retries and seen_at > now() - interval '30 seconds')
    or exists (select from ${s}invocations where caller = 'cron' and completed_at > greatest(guarded_at, now() - interval '1 hour')))`
}

export function isBuiltInSql(row: string): string {
  return `(${row}.workflow = 'app-orders' or ${row}.workflow like 'billing-%') is true`
}

/** Whether what fails is `orders`, billing or one of their hooks, and not a handler beside them. */
export function isOwnedSql(row: string): string {
  return `(${isBuiltInSql(row)} and (${row}.hook like '${phrases.handlerOf} %') is not true)`
}

/**
 * Whether the event is dead, and gets slow retries. Its last one comes over an hour after `retry_until`, so that it
 * outlasts an outage of just that length, also on a host whose cron route is called only daily.
 *
 * Release 0.12.0 does not update the row. If its worker has ended a later attempt, only the reason tells whether that
 * can heal. It also lets an owner settle one event of a sale, and the other events must not repeat that work.
 */
export function isRetriedWhenDeadSql(s: string, row: string): string {
  const workOf = (of: string): string =>
    `${of}.order_id || ' ' || ${of}.effect_type || ' ' || ${of}.effect_reference`
  const settledWork = `select ${workOf('other')} from ${s}event_failures other where ${isSettledEventSql(s, 'other.event_key')}
    and not exists (select from ${s}findings x join ${s}operator_acts a on a.target = 'finding:' || x.finding_id
      where x.event_key = other.event_key and a.details ->> 'answer' is not null)`
  return `(${row}.retry_until > greatest(${row}.tried_at - interval '1 hour', now() - interval '25 hours') and not ${row}.is_returned
    and exists (select from ${s}inbox_dead d where d.event_key = ${row}.event_key and d.rearmed_by = 'redelivery'
      and (d.died_at <= ${row}.tried_at or d.reason like 'failed % ${phrases.lastError} %'))
    and not ${isSettledEventSql(s, `${row}.event_key`)} and (${workOf(row)} in (${settledWork})) is not true)`
}
