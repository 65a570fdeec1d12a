/** Whose work fails for an event, and whether the owner may say that they have done it. */
import { phrases } from '../../base/core/stored-phrases.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { isFinishedSql } from '../../engine/inbox/event-failures.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'

export interface FailedWork {
  /** `orders` or billing has still to record the event. */
  readonly isOwed: boolean
  readonly isHandler: boolean
  /** What fails is a handler, or a hook that serves no sale. A sale's own hooks have the answer "Already delivered". */
  readonly canSkip: boolean
}

/** SQL for whether this row of `event_failures` is about a hook that serves no sale, such as `refunded` or `changed`. */
export function isSideHookSql(row: string): string {
  return `(${isOwedSql(row)} and ${row}.effect_type in ('hook', 'change') and ${row}.effect_reference !~ '^paid(:|$)') is true`
}

function isOwedSql(row: string): string {
  return `(${row}.workflow = '${ordersWorkflowName}' or ${row}.workflow like 'billing-%') is true`
}

/** By key, for those of these events that have failed and are not finished. */
export async function failedWorkOf(
  db: Database,
  keys: readonly string[],
): Promise<Map<string, FailedWork>> {
  if (keys.length === 0) return new Map()
  const s = db.schema
  const isHandler = `(hook like '${phrases.handlerOf} %') is true`
  // An event that failed under an earlier release has only its row in a queue.
  const rows = await db.query<FailedWork & { key: string }>({
    text: `select event_key::text as key, bool_or(${isOwedSql('x')}) and not bool_or(is_returned) as "isOwed", bool_or(${isHandler}) as "isHandler",
        bool_or(${isHandler} or ${isSideHookSql('x')}) as "canSkip"
      from (select event_key, workflow, hook, effect_type, effect_reference, is_returned from ${s}event_failures
        union all select event_key, workflow, hook, null, null, false from ${s}inbox_dead
        union all select event_key, workflow, hook, null, null, false from ${s}inbox_delayed) x
      where event_key = any ($1::bigint[]) and not ${isFinishedSql(s, 'x.event_key')} group by event_key`,
    values: [keys],
  })
  return new Map(rows.map(({ key, ...work }) => [key, work]))
}
