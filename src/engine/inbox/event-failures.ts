/** SQL about the table `event_failures`, which has a row for each event that has failed. `row` is a table's alias. */
import { phrases } from '../../base/core/stored-phrases.ts'

/** An error without its numbers and ids. */
export function errorGroupSql(column: string): string {
  return `regexp_replace(left(${column}, 500), '[[:alnum:]_.+-]*[0-9@][[:alnum:]_.@-]*|[a-z]+_[a-z]*[A-Z][[:alnum:]_]*', '*', 'g')`
}

/** Whether the event has ended since it failed. Its row stays until retention deletes it. */
export function isFinishedSql(s: string, key: string): string {
  return `(exists (select from ${s}ledger_decisions d where d.event_key = ${key} and d.final offset 0)
    or exists (select from ${s}inbox_ignored i where i.event_key = ${key} offset 0))`
}

function isBuiltInSql(row: string): string {
  return `(${row}.workflow = 'app-orders' or ${row}.workflow like 'billing-%') is true`
}

/** Whether what fails is `orders`, billing or one of their hooks, and not a handler beside them. */
export function isOwnedSql(row: string): string {
  return `(${isBuiltInSql(row)} and (${row}.hook like '${phrases.handlerOf} %') is not true)`
}
