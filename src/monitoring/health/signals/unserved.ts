/** Who may have paid without being served. Unfinished work counts, because a webhook's 200 only means that it was stored. */
import { allKinds, findingKinds } from '../../registry/finding-kinds.ts'
import { literal } from '../../../base/postgres/literal.ts'
import { isSymptomSql } from './findings.ts'
import { eventSql, pendingQueues } from './inbox.ts'
import { isLateSql } from './outbox.ts'
import { list, ms, one, type SignalSql } from './signal.ts'
import { unservedSql, type UnservedCause } from '../../manual-deliveries/unserved-sql.ts'

export interface Waiting {
  readonly id: string
  readonly order_id: string | null
  readonly subject: string | null
  readonly since: number
}

export interface UnservedSignals {
  /** The paid sales that are not served. */
  readonly unservedSales: {
    readonly count: number
    readonly causes: readonly { readonly cause: UnservedCause; readonly count: number }[]
    readonly oldest: readonly (Omit<Waiting, 'order_id'> & {
      readonly cause: UnservedCause
      /** Its oldest event that fails or waits. */
      readonly event: string | null
    })[]
    /** Those that nothing else reports. */
    readonly forgotten: { readonly count: number; readonly since: number | null }
  }
  /** The lists have the oldest of each sort, without those sales. */
  readonly unserved: {
    /** Other orders with findings or unsent operations, plus findings that name no order. */
    readonly orderCount: number
    /** Those of them that are a failed event or operation without an order, and so may not be a purchase. */
    readonly failureCount: number
    /** Whether such failures or late events were left out, because their source takes no money. */
    readonly hasOthers: boolean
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

const failures = ['dead_event', 'event_stuck', 'operation_dead', 'operation_uncertain']

/** False for an event whose source is unknown, unless no source takes money. */
function isMoneylessSql(s: string, eventKey: string): string {
  return `coalesce((select not bool_or(c."takesMoney") from configured c where c.provider = coalesce((
    select n.provider from ${s}inbox_events e join ${s}sources n using (source_id) where e.event_key = ${eventKey}), c.provider)), false)`
}

/** A workflow's own kind of finding counts if it has rejected its event. */
function withheldSql(s: string): string {
  return `select f.finding_id::text as id, f.kind, coalesce(f.order_id, f.evidence ->> 'order') as order_id, o.subject,
      o.order_id is not null as "isOrder", ${ms('f.first_seen_at')} as since, f.evidence ->> 'waits_for' as "waitsFor",
      ${isOneOf(failures)} and f.order_id is null and not f.evidence ? 'order' as is_failure,
      coalesce(f.event_key, (select q.event_key from ${s}operation_events q
        where q.operation_id = case when starts_with(f.kind, 'operation_') and f.evidence ->> 'operation' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$'
          then (f.evidence ->> 'operation')::uuid end)) as event_key
    from ${s}findings f
    left join ${s}orders o on o.order_id = coalesce(f.order_id, f.evidence ->> 'order')
    left join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
    where f.state in ('open', 'repairing') and (w.entitles is not true or ${isOneOf(despiteAccess)}) and not ${isSymptomSql(s, 'f')}
      and (${isOneOf(withholding)} or not ${isOneOf(findingKinds)} and exists (
        select from ${s}ledger_decisions d where d.event_key = f.event_key and d.final and d.kind = 'contradicted' offset 0))`
}

/** Keys are given in order of arrival, so the newest event that is old enough bounds all of them. */
function lateEventsSql(s: string): string {
  const pending = Object.values(pendingQueues).map((queue) => `select event_key from ${s}${queue}`)
  return `select event_key from (${pending.join(' union all ')} offset 0) q where event_key <= (
    select event_key from ${s}inbox_events where received_at < now() - interval '1 minute' order by event_key desc limit 1)`
}

/** An event that is between its first attempts has a cause of its own. Only reconciliation opens the problem of a wait. */
function isForgottenSql(s: string): string {
  return `not "hasOpenProblem" and "remindAt" is null
    and since < now() - case when cause = 'no_user' and problems = '{}' then interval '1 hour' else interval '15 minutes' end
    and not exists (select from ${s}inbox_delayed d where d.event_key = any (events::bigint[]) offset 0)`
}

export const unservedSignals: SignalSql<UnservedSignals> = {
  unservedSales: (s) =>
    one(`with sales as materialized (${unservedSql(s)})
      select (select count(*) from sales) as count,
        ${list('select cause, count(*) from sales group by 1 order by 2 desc, 1')} as causes,
        ${list(`select x.id, cause, subject, ${ms('since')} as since, e.id as event from (select * from sales order by since, id limit ${mostUnserved}) x
          left join ${eventSql(s, 'x.events[1]::bigint')} on true order by x.since, x.id`)} as oldest,
        ${one(`select count(*), ${ms('min(since)')} as since from sales where ${isForgottenSql(s)}`)} as forgotten`),
  unserved: (s) =>
    one(`with sales as materialized (${unservedSql(s)}),
      found as materialized (select *, is_failure and ${isMoneylessSql(s, 'f.event_key')} as is_other from (${withheldSql(s)}) f
        where id not in (select unnest(problems) from sales) and coalesce(order_id, '') not in (select id from sales)),
      withheld as (select id, kind, order_id, subject, "isOrder", since, "waitsFor" from found where not is_other),
      waiting as materialized (${lateEventsSql(s)}),
      -- Each event costs a lookup, so only the oldest of a backlog are told apart.
      others as materialized (select event_key from (select * from waiting order by 1 limit 1000) k
        where exists (select from configured where not "takesMoney") and ${isMoneylessSql(s, 'k.event_key')}),
      late as materialized (select event_key from waiting where event_key not in (select event_key from others union all select unnest(events)::bigint from sales)
        and (select bool_or("takesMoney") from configured) is not false),
      unsent as materialized (select operation_id, sequence, name, destination, order_id, created_at from ${s}outbox_operations
        where next_attempt_at is not null and effect_type is not null and ${isLateSql('created_at')}),
      -- The row of a finished event only waits to be dropped.
      undecided as materialized (select event_key from (select * from late order by 1 offset 0) k
        where not exists (select from ${s}ledger_decisions d where d.event_key = k.event_key and d.final offset 0) limit ${mostUnserved})
      select (select count(*) from (select coalesce(order_id, id) collate "C" from withheld union select order_id from unsent) u) as "orderCount",
        (select count(*) from found where is_failure and not is_other) as "failureCount",
        exists (select from found where is_other union all select from others) as "hasOthers",
        (select count(*) from late where exists (select from undecided)) as "eventCount",
        ${list(`select * from withheld order by since, id limit ${mostUnserved}`)} as findings,
        ${list(`select e.id, e.event_type as type, null as order_id, null as subject, ${ms('e.received_at')} as since
          from undecided k, ${eventSql(s, 'k.event_key')} order by k.event_key`)} as events,
        ${list(`select operation_id as id, name, destination, order_id, ${ms('created_at')} as since,
            (select subject from ${s}orders where order_id = p.order_id) as subject
          from unsent p order by sequence limit ${mostUnserved}`)} as operations`),
}
