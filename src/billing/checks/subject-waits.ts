/** Groups the events that wait for one missing subject, so that they share one finding. */
import { customerKind } from '../../engine/ledger/link-customer.ts'
import type { Executor } from '../../base/postgres/executor.ts'
import type { WaitingEvent } from '../../engine/worker/upkeep/wait-finding.ts'
import { noSubjectOfOurs } from '../../providers/stripe/subscription/states.ts'
import { noSubject } from '../rules/subject.ts'

/** A sale, or a subscription with its invoices, that has no subject. */
export interface SubjectWait {
  /** The oldest event that needs the subject. The finding is about this one. */
  readonly first: WaitingEvent & { readonly source: string; readonly sourceId: number }
  /** Every waiting event, including refunds that wait for the sale. */
  readonly keys: readonly bigint[]
  readonly orderIds: readonly string[]
  /** Whether it was paid at least five minutes ago, on billing's clock. */
  readonly isDue: boolean
  /** When the last of the events began to wait, in epoch milliseconds. */
  readonly changedMs: number
}

/** Wait descriptions are stored data, so their wording identifies billing and `stripeSubscription`. */
function groupsSql(s: string): string {
  const named = (kinds: string): string =>
    `(select min(name) from ${s}inbox_waits where event_key = w.event_key and kind in (${kinds}))`
  return `with waits as materialized (
        select w.event_key, w.source_id, ${named(`'order'`)} as order_id, ${named(`'subscriber', 'subscription'`)} as subscription,
          (select least(occurred_at, received_at) from ${s}inbox_events where event_key = w.event_key) as paid_at
        from ${s}inbox_waits w cross join lateral (select from ${s}inbox_deferred d where d.event_key = w.event_key
          and d.at_deadline = 'finding' and d.waits_for ~ '${noSubject}|${noSubjectOfOurs}' offset 0) d
        where w.kind = '${customerKind}'),
      groups as (
        select source_id, min(event_key) as event_key, array_agg(distinct order_id) as orders, min(paid_at) as paid_at from waits
        group by source_id, coalesce(subscription, regexp_replace(order_id, '^[^:]+:subscription:', ''), event_key::text))`
}

export async function readSubjectWaits(
  s: string,
  tx: Pick<Executor, 'query'>,
): Promise<SubjectWait[]> {
  const rows = await tx.query<
    Omit<SubjectWait, 'first' | 'keys'> &
      Omit<SubjectWait['first'], 'key'> & { key: string; keys: string[] }
  >({
    text: `${groupsSql(s)}
      select g.event_key::text as key, e.event_id as id, e.event_type as type, g.source_id as "sourceId", g.orders as "orderIds",
        (select waits_for from ${s}inbox_deferred where event_key = g.event_key) as "waitsFor",
        (select concat_ws(':', provider, provider_account, environment) from ${s}sources where source_id = g.source_id) as source,
        g.paid_at <= ${s}billing_time() - interval '5 minutes' as "isDue", a.keys, a."changedMs"
      from groups g cross join lateral (select * from ${s}inbox_events where event_key = g.event_key offset 0) e
      cross join lateral (
        select array_agg(d.event_key::text) as keys, extract(epoch from max(d.deferred_at))::float8 * 1000 as "changedMs"
        from ${s}inbox_waits w cross join lateral (select * from ${s}inbox_deferred where event_key = w.event_key offset 0) d
        where w.kind = 'order' and w.source_id = 0 and w.name = any (g.orders)) a`,
  })
  return rows.map(({ key, id, type, waitsFor, source, sourceId, keys, ...wait }) => ({
    ...wait,
    first: { key: BigInt(key), id, type, waitsFor, source, sourceId },
    keys: (keys ?? [key]).map(BigInt),
  }))
}

/** The events that need no finding, because that of an older event covers them. */
export function coveredEvents(waits: readonly SubjectWait[]): Set<bigint> {
  return new Set(waits.flatMap(({ keys, first }) => keys.filter((key) => key !== first.key)))
}

/** SQL that selects the keys of the {@link coveredEvents}. */
export function coveredEventsSql(s: string): string {
  return `${groupsSql(s)} select w.event_key from groups g
    join ${s}inbox_waits w on w.kind = 'order' and w.source_id = 0 and w.name = any (g.orders) and w.event_key <> g.event_key`
}

/** SQL that selects each order that waits for a subject, with the key of the event whose finding covers it. */
export function waitingOrdersSql(s: string): string {
  return `${groupsSql(s)} select unnest(orders) as order_id, event_key from groups`
}
