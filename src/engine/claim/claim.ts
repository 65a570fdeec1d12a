/**
 * Claims ready events by row locks that live as long as the transaction: no lease, no clock, no
 * zombie. A worker's scan goes round: each claim starts after the last key, so that events left behind
 * (their order is held by somebody else) do not stand in the way of those after them.
 */
import type { Priority } from '../../core/priority.ts'
import type { Settings, Statement } from '../../postgres/executor.ts'
import { keyedSettings } from '../../postgres/keyed-plans.ts'

/** What to claim: the next ones after a key, the most urgent in a range of classes, exactly these, or a suspect (the one longest due, or this). */
export type Selection =
  | {
      readonly kind: 'next'
      readonly after: bigint
      readonly limit: number
      readonly except?: readonly bigint[]
    }
  | {
      readonly kind: 'ranked'
      readonly from: Priority
      readonly to: Priority
      readonly limit: number
      readonly except: readonly bigint[]
    }
  | { readonly kind: 'these'; readonly keys: readonly bigint[] }
  | { readonly kind: 'suspect'; readonly key?: bigint }

/**
 * Settings of a claiming transaction, sent together with BEGIN. The lock timeout is shorter than the
 * server's deadlock_timeout, so that a worker always yields; plans of keyed access stay what they are
 * whatever the statistics say.
 */
export function claimSettings(limits: {
  readonly lockTimeoutMs: number
  readonly statementTimeoutMs: number
}): Settings {
  return {
    lock_timeout: Math.trunc(limits.lockTimeoutMs),
    statement_timeout: Math.trunc(limits.statementTimeoutMs),
    ...keyedSettings,
  }
}

/** Locks the selection and returns its keys. Exported so that its plan can be asserted. */
export function claimStatement(schema: string, selection: Selection): Statement {
  if (selection.kind === 'suspect') {
    const only = selection.key === undefined ? '' : `and event_key = ${selection.key}`
    return {
      text: `select event_key from ${schema}inbox_suspects where due_at <= now() ${only}
        order by due_at, event_key limit 1 for update skip locked`,
    }
  }
  if (selection.kind === 'ranked') {
    const { from, to, except, limit } = selection
    // An equality would let the planner walk the primary key through a backlog of another class.
    return {
      text: `select event_key from ${schema}inbox_ready
        where priority between ${from} and ${to} and event_key <> all ('{${except.join()}}')
        order by priority, event_key limit ${limit} for update skip locked`,
    }
  }
  const [which, ...values] =
    selection.kind === 'these'
      ? ['event_key = any ($1::bigint[]) order by event_key', selection.keys.map(String)]
      : [
          'event_key > $1::bigint and event_key not in (select unnest($2::bigint[])) order by event_key limit $3::integer',
          String(selection.after),
          selection.except?.map(String) ?? [],
          selection.limit,
        ]
  const text = `select event_key from ${schema}inbox_ready where ${which as string} for update skip locked`
  return { text, values, repeated: true }
}

/** SQL for whether an event of a crashed batch is due to run alone. */
export function suspectCondition(schema: string): string {
  return `exists (select from ${schema}inbox_suspects where due_at <= now())`
}
