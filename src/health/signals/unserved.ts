/** Who may have paid without being served. Unfinished work counts, because a webhook's 200 only means that it was stored. */
import { allKinds, findingKinds } from '../../feature-registry/finding-kinds.ts'
import { literal } from '../../postgres/literal.ts'
import { eventSql, pendingQueues } from './inbox.ts'
import { isLateSql } from './outbox.ts'
import { list, ms, one, type SignalSql } from './signal.ts'

export interface Waiting {
  readonly id: string
  readonly order_id: string | null
  readonly subject: string | null
  readonly since: number
}

export interface UnservedSignals {
  /** The lists have the oldest of each sort. */
  readonly unserved: {
    /** Orders with findings or unsent operations, plus findings that name no order. */
    readonly orderCount: number
    /** Events that have waited a minute for a decision. */
    readonly eventCount: number
    readonly findings: readonly (Waiting & {
      readonly kind: string
      readonly isOrder: boolean
      readonly waitsFor: string | null
    })[]
    readonly events: readonly (Waiting & { readonly type: string })[]
    readonly operations: readonly (Waiting & Record<'name' | 'destination', string>)[]
  }
}

export const mostUnserved = 20

const withholding = findingKinds.filter((kind) => allKinds[kind]?.unserved)
const despiteAccess = withholding.filter((kind) => allKinds[kind]?.isUnservedDespiteAccess)
const isOneOf = (kinds: readonly string[]): string => `f.kind in (${kinds.map(literal).join()})`

/** A workflow's own kind of finding counts if it has rejected its event. */
function withheldSql(s: string): string {
  return `select f.finding_id::text as id, f.kind, coalesce(f.order_id, f.evidence ->> 'order') as order_id, o.subject,
      o.order_id is not null as "isOrder", ${ms('f.first_seen_at')} as since, f.evidence ->> 'waits_for' as "waitsFor"
    from ${s}findings f
    left join ${s}orders o on o.order_id = coalesce(f.order_id, f.evidence ->> 'order')
    left join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
    where f.state in ('open', 'repairing') and (w.entitles is not true or ${isOneOf(despiteAccess)})
      and (${isOneOf(withholding)} or not ${isOneOf(findingKinds)} and exists (
        select from ${s}ledger_decisions d where d.event_key = f.event_key and d.final and d.kind = 'contradicted' offset 0))`
}

/** Keys are given in order of arrival, so the newest event that is old enough bounds all of them. */
function lateEventsSql(s: string): string {
  const pending = Object.values(pendingQueues).map((queue) => `select event_key from ${s}${queue}`)
  return `select event_key from (${pending.join(' union all ')} offset 0) q where event_key <= (
    select event_key from ${s}inbox_events where received_at < now() - interval '1 minute' order by event_key desc limit 1)`
}

export const unservedSignals: SignalSql<UnservedSignals> = {
  unserved: (s) =>
    one(`with withheld as materialized (${withheldSql(s)}), late as materialized (${lateEventsSql(s)}),
      unsent as materialized (select operation_id, sequence, name, destination, order_id, created_at from ${s}outbox_operations
        where next_attempt_at is not null and effect_type is not null and ${isLateSql('created_at')}),
      -- The row of a finished event only waits to be dropped.
      undecided as materialized (select event_key from (select * from late order by 1 offset 0) k
        where not exists (select from ${s}ledger_decisions d where d.event_key = k.event_key and d.final offset 0) limit ${mostUnserved})
      select (select count(*) from (select coalesce(order_id, id) collate "C" from withheld union select order_id from unsent) u) as "orderCount",
        (select count(*) from late where exists (select from undecided)) as "eventCount",
        ${list(`select * from withheld order by since, id limit ${mostUnserved}`)} as findings,
        ${list(`select e.id, e.event_type as type, null as order_id, null as subject, ${ms('e.received_at')} as since
          from undecided k, ${eventSql(s, 'k.event_key')} order by k.event_key`)} as events,
        ${list(`select operation_id as id, name, destination, order_id, ${ms('created_at')} as since,
            (select subject from ${s}orders where order_id = p.order_id) as subject
          from unsent p order by sequence limit ${mostUnserved}`)} as operations`),
}
