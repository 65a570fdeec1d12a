/**
 * The parts of the write that concern fetches. An event that needs one leaves the ready list, and waits for a
 * request with a higher number than any so far. The targets are locked, so a running request never counts as
 * new.
 */
import { priority } from '../../../base/core/priority.ts'
import { storedPriority } from '../../inbox/wake-parts.ts'
import type { WritePart } from '../../../base/postgres/write-parts.ts'
import { gatheredEvent } from '../../workflow/provider-reads/gathering.ts'
import type { OrderLedger } from '../../workflow/order.ts'
import { isFinal } from '../../workflow/outcome.ts'
import type { DecidedBatch, Fetching, Settled } from '../shared/batch-data.ts'
import { maxRefetches, sameTarget, targetColumns, targetKey } from '../shared/fetch-targets.ts'
import type { FetchState } from '../shared/fetch-targets.ts'

/** The events of a batch that need a fetch, and those that were decided from one. */
export type FetchWrites = Pick<DecidedBatch, 'fetching' | 'settled' | 'retried' | 'fetches'> & {
  /** The orders as the batch found them. */
  readonly before?: ReadonlyMap<string, OrderLedger>
}

/** Returns no parts if no event of the batch uses a fetch. */
export function fetchParts(s: string, writes: FetchWrites): WritePart[] {
  const { fetching, fetches } = writes
  if (fetches.size === 0) return []
  const parts: WritePart[] = []
  const fresh = distinct(fetching).filter(({ fetch }) => !fetch.known)
  if (fresh.length > 0) parts.push(targetsPart(s, fresh))
  if (fetching.length > 0) parts.push(waitingPart(s, fetching), fetchesPart(s, writes))
  return [...parts, ...doneParts(s, writes)]
}

const columns = ':1::text[], :2::integer[], :3::text[], :4::text[]'
const keyColumns = 'order_id, source_id, kind, object_id'

/**
 * A new target's numbers continue after those of its stored responses, in case its row was deleted. For a mirrored
 * object, the responses of every source count, because its order keeps comparing numbers after a source is renamed.
 */
function lastNumber(s: string): string {
  const newest = (condition: string): string =>
    `coalesce((select max(e.number) from ${s}evidence e where ${condition}), 0)`
  return `case when n.known then 0
    when n.kind = '${gatheredEvent}' then ${newest(sameTarget('e', 'n'))}
    else ${newest('e.order_id = n.order_id and e.kind = n.kind and e.object_id = n.object_id')} end`
}

/** The first event for each target. */
function distinct(fetching: readonly Fetching[]): Fetching[] {
  const byTarget = Map.groupBy(fetching, ({ fetch }) => targetKey(fetch))
  return [...byTarget.values()].flatMap(([first]) => first ?? [])
}

/** Inserts new targets. The order's lock prevents a concurrent insert. */
function targetsPart(s: string, rows: readonly Fetching[]): WritePart {
  return {
    name: 'looked',
    sql: `looked as (
      insert into ${s}looked_at (${keyColumns}, workflow, sent, answered)
      select n.order_id, n.source_id, n.kind, n.object_id, n.workflow, last, last
      from unnest(${columns}, :5::text[], :6::boolean[]) as n(${keyColumns}, workflow, known)
      cross join lateral (select ${lastNumber(s)} as last) l
      order by n.order_id, n.source_id, n.kind, n.object_id returning 1)`,
    values: [
      ...targetColumns(rows.map(({ fetch }) => fetch)),
      rows.map(({ claim }) => claim.candidate.workflow.name),
      rows.map(({ fetch }) => fetch.known),
    ],
    expected: rows.length,
  }
}

/** The events wait in `inbox_gathers` for the next request. */
function waitingPart(s: string, fetching: readonly Fetching[]): WritePart {
  return {
    name: 'asked',
    sql: `asked as (
      insert into ${s}inbox_gathers (event_key, received_on, ${keyColumns}, wanted, waiting, tries, attempts, deadline_at, waits_for, overdue)
      select event_key, received_on, ${keyColumns}, wanted + ${lastNumber(s)}, true, tries, attempts, deadline_at, waits_for, overdue
      from unnest(${columns}, :5::bigint[], :6::date[], :7::bigint[], :8::smallint[], :9::smallint[], :10::timestamptz[], :11::text[], :12::boolean[], :13::boolean[])
        as n(${keyColumns}, event_key, received_on, wanted, tries, attempts, deadline_at, waits_for, overdue, known)
      order by event_key
      on conflict (event_key) do update set order_id = excluded.order_id, source_id = excluded.source_id, kind = excluded.kind,
        object_id = excluded.object_id, wanted = excluded.wanted, waiting = true, tries = excluded.tries,
        attempts = excluded.attempts, deadline_at = excluded.deadline_at, waits_for = excluded.waits_for, overdue = excluded.overdue
      returning 1)`,
    values: [
      ...targetColumns(fetching.map(({ fetch }) => fetch)),
      fetching.map(({ row }) => row.key.toString()),
      fetching.map(({ row }) => row.receivedOn),
      fetching.map(({ fetch }) => (fetch.sent + 1n).toString()),
      fetching.map(({ fetch }) => (fetch.asked === null ? 0 : fetch.asked.tries + 1)),
      fetching.map(({ row }) => row.attempts),
      fetching.map(({ row }) => row.deadlineAt?.toISOString() ?? null),
      fetching.map(({ row }) => row.waitsFor),
      fetching.map(({ row }) => row.overdue),
      fetching.map(({ fetch }) => fetch.known),
    ],
    expected: fetching.length,
  }
}

/** Queues the request, or joins a queued one without ending its backoff. It gets the most urgent priority. */
function fetchesPart(s: string, { fetching: rows, before }: FetchWrites): WritePart {
  const isUrgent = ({ claim: { candidate, orderId } }: Fetching): boolean =>
    candidate.handler.urgentStates?.includes(before?.get(orderId)?.state ?? '') === true
  return {
    name: 'fetches_due',
    sql: `fetches_due as (
      insert into ${s}fetches as f (${keyColumns}, workflow, event_type, event_key, wanted, priority)
      select distinct on (${keyColumns}) ${keyColumns}, workflow, event_type, event_key, wanted + ${lastNumber(s)},
        min(case when n.is_urgent and p.own < ${priority.background} then least(p.own, ${priority.access}) else p.own end)
          over (partition by ${keyColumns})
      from unnest(${columns}, :5::text[], :6::text[], :7::bigint[], :8::bigint[], :9::boolean[], :10::boolean[])
        with ordinality as n(${keyColumns}, workflow, event_type, event_key, wanted, known, is_urgent, position)
      cross join lateral (select coalesce(${storedPriority(s, 'n.event_key')}, ${priority.change}) as own offset 0) p
      order by ${keyColumns}, position
      on conflict (${keyColumns}) do update set wanted = greatest(f.wanted, excluded.wanted), workflow = excluded.workflow,
        event_type = excluded.event_type, event_key = excluded.event_key, priority = least(f.priority, excluded.priority)
      returning 1)`,
    values: [
      ...targetColumns(rows.map(({ fetch }) => fetch)),
      rows.map(({ claim }) => claim.candidate.workflow.name),
      rows.map(({ claim }) => claim.event.eventType),
      rows.map(({ row }) => row.key.toString()),
      rows.map(({ fetch }) => (fetch.sent + 1n).toString()),
      rows.map(({ fetch }) => fetch.known),
      rows.map(isUrgent),
    ],
    expected: distinct(rows).length,
  }
}

/** Ends the waits of events that became dead letters outside a batch. */
export function stopFetchingPart(s: string, keys: readonly string[]): WritePart {
  return {
    name: 'not_gathered',
    sql: `not_gathered as (delete from ${s}inbox_gathers where event_key = any (:1::bigint[]) returning 1)`,
    values: [keys],
  }
}

/** Ends the waits of decided events, and records which response was applied. */
function doneParts(s: string, { settled, retried, fetches }: FetchWrites): WritePart[] {
  const parts: WritePart[] = []
  // An event that has used up its refetches starts from zero at its retry.
  const worn = retried.filter(
    ({ row }) => (fetches.get(row.key)?.asked?.tries ?? 0) >= maxRefetches,
  )
  const ended = [...settled, ...worn].flatMap(({ row: { key } }) =>
    fetches.get(key)?.asked == null ? [] : [key],
  )
  if (ended.length > 0) {
    parts.push({
      name: 'gathers_done',
      sql: `gathers_done as (delete from ${s}inbox_gathers where event_key = any (:1::bigint[]) returning 1)`,
      values: [ended.map(String)],
      expected: ended.length,
    })
  }
  const applied = appliedOf(settled, fetches)
  if (applied.length > 0) {
    parts.push({
      name: 'looks_applied',
      sql: `looks_applied as (
        update ${s}looked_at l set applied = n.number,
          applied_by = case when l.applied = n.number then l.applied_by else n.decision_id end
        from unnest(${columns}, :5::bigint[], :6::bigint[]) as n(${keyColumns}, number, decision_id)
        where ${sameTarget('l', 'n')} returning 1)`,
      values: [
        ...targetColumns(applied.map(({ fetch }) => fetch)),
        applied.map(({ fetch }) => fetch.answered.toString()),
        applied.map(({ decisionId }) => decisionId.toString()),
      ],
      expected: applied.length,
    })
  }
  const gathered = settled.flatMap(({ row, outcome }) => {
    const fetch = fetches.get(row.key)
    return fetch?.kind === gatheredEvent && fetch.known && isFinal(outcome.kind) ? [fetch] : []
  })
  if (gathered.length > 0) {
    parts.push({
      name: 'looks_done',
      sql: `looks_done as (
        delete from ${s}looked_at l using unnest(${columns}) as n(${keyColumns})
        where ${sameTarget('l', 'n')} returning 1)`,
      values: targetColumns(gathered),
      expected: gathered.length,
    })
  }
  return parts
}

/** The first decision from each target's newest response, unless that was already applied. */
function appliedOf(
  settled: readonly Settled[],
  fetches: ReadonlyMap<bigint, FetchState>,
): { readonly fetch: FetchState; readonly decisionId: bigint }[] {
  const applied = new Map<string, { readonly fetch: FetchState; readonly decisionId: bigint }>()
  for (const { row, outcome } of settled) {
    const fetch = fetches.get(row.key)
    if (fetch === undefined || fetch.kind === gatheredEvent || fetch.answered <= fetch.applied)
      continue
    // An event of the wrong account or workflow used no response, and a deferred one will fetch again.
    if (outcome.evidence['fetch'] === undefined || !isFinal(outcome.kind)) continue
    const before = applied.get(targetKey(fetch))
    if (before === undefined || outcome.decisionId < before.decisionId)
      applied.set(targetKey(fetch), { fetch, decisionId: outcome.decisionId })
  }
  return [...applied.values()]
}
