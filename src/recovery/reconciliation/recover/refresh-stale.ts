/**
 * Has subscriptions and similar objects fetched again, because no list of the provider would show their changes.
 *
 * Lists are filtered by creation time. So if the webhook for the cancellation of a year-old subscription is
 * lost, no list has it. But the subscription has a *mirror*: an order whose workflow fetches the object for each
 * event about it. Inserting any such event therefore updates the order.
 *
 * - `refreshStale` does that for the 100 objects that have gone longest without a fetch, after a run's lists.
 * - `refreshSuspects` does it for *suspects*, which are subscriptions whose money a check doubts.
 *   `verifiedSuspects` then tells the check which of them it may judge.
 * - `retryFailedFetches` inserts no event. It ends the backoff of failing fetches, when an operator starts a run.
 *
 * This file chooses the objects, and queue-fetches.ts builds and inserts their events.
 *
 * The table `looked_at` has a row for each mirrored object. `answered_at` is when it was last fetched. The
 * fetches are numbered: `answered` is the number of the newest response, and `applied` that of the newest one
 * which a decision has used.
 */
import { anyCodeSql } from '../../../base/core/codes-in-text.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { withKeyedPlans } from '../../../base/postgres/transactions.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import { mayReappear, queueFetches, staleColumns } from './queue-fetches.ts'
import type { RefreshDeps, Stale } from './queue-fetches.ts'
import type { RecoveredEvents } from './recovered-events.ts'

const maxPerRun = 100

type StaleRow = Omit<Stale, 'account'>

/** Queues the fetches that are due, in one transaction. `ids` maps accounts to source ids. */
export async function refreshStale(
  deps: RefreshDeps,
  run: SourceRun,
  ids: ReadonlyMap<string, number>,
  recovered: RecoveredEvents,
): Promise<void> {
  const { db, settings, workflows } = deps

  // An order in a final state needs no fetch. `gone` means that the provider no longer had the object.
  // That is not final if the object may reappear.
  const finals = workflows
    .flatMap(finalStates)
    .filter(({ state }) => state !== 'gone' || !mayReappear(run))
  const accounts = new Map([...ids].map(([account, id]) => [id, account]))

  const read = {
    text: stalestObjectsSql(db.schema),
    values: [
      [...accounts.keys()],
      settings.relookMs,
      finals.map(({ workflow }) => workflow),
      finals.map(({ state }) => state),
    ],
  }
  const rows = await withKeyedPlans(db, (tx) => tx.query<StaleRow>(read))
  const stale = rows.map((row) => ({ ...row, account: accounts.get(row.sourceId) ?? '' }))
  await queueFetches(deps, run, stale, recovered, 'checked_at')
}

/**
 * Selects the objects that have gone longest without a fetch. `offset 0` makes the planner look each row up by its key.
 *
 * - $1: the sources' ids
 * - $2: how many milliseconds make an object stale
 * - $3 and $4: the workflows and their final states, as parallel arrays
 */
function stalestObjectsSql(s: string): string {
  const isOrderFinal = `exists (
    select 1
    from unnest($3::text[], $4::text[]) as e(workflow, state)
    where e.workflow = o.workflow and e.state = o.state)`
  const isFetchAwaited = `exists (
    select 1
    from ${s}inbox_gathers g
    where g.order_id = l.order_id and g.source_id = l.source_id
      and g.kind = l.kind and g.object_id = l.object_id
      and g.waiting
    offset 0)`
  const lastFetchedOrQueued = 'greatest(l.answered_at, l.checked_at)'

  return `select ${staleColumns}, l.answered::text,
      -- An object is skipped if its order is final or missing, or if an event already waits for its fetch.
      ${isOrderFinal} or o.order_id is null or ${isFetchAwaited} as "isSkipped"
    from (
      -- The stalest objects. Rows of the kind event belong to single events, and are no mirrors.
      select * from ${s}looked_at l
      where l.kind <> 'event'
        and l.source_id = any ($1::integer[])
        and ${lastFetchedOrQueued} < now() - $2::bigint * interval '1 millisecond'
      order by ${lastFetchedOrQueued}
      limit ${maxPerRun}) l
    left join lateral (
      select o.order_id, o.workflow, o.state
      from ${s}orders o
      where o.order_id = l.order_id
      offset 0) o on true`
}

/** The states that have no transition. A workflow that declares no transitions at all has no final states. */
function finalStates({
  name,
  states,
  transitions,
}: Workflow): { workflow: string; state: string }[] {
  const hasNoTransitions = [...transitions.values()].every((next) => next.length === 0)
  if (hasNoTransitions) return []
  return [...states.keys()]
    .filter((state) => (transitions.get(state) ?? []).length === 0)
    .map((state) => ({ workflow: name, state }))
}

/**
 * Queues a fetch of each suspect, unless it was already suspected in the last day. The mark `suspected_at` makes
 * the fetch read the subscription's invoices too.
 */
export async function refreshSuspects(
  deps: RefreshDeps,
  run: SourceRun,
  { sourceId, orderIds }: { readonly sourceId: number; readonly orderIds: readonly string[] },
  recovered: RecoveredEvents,
): Promise<void> {
  // $1: the source's id. $2: the suspects' order ids.
  const rows = await deps.db.query<StaleRow>({
    text: `select ${staleColumns}, false as "isSkipped"
      from unnest($2::text[]) k(id)
      cross join lateral (
        select * from ${deps.db.schema}looked_at
        where order_id = k.id collate "C" and kind = 'subscription' offset 0) l
      where l.source_id = $1
        and (l.suspected_at > now() - interval '1 day') is not true
      order by l.suspected_at nulls first
      limit ${maxPerRun}`,
    values: [sourceId, orderIds],
  })
  const suspects = rows.map((row) => ({ ...row, account: run.source.account }))
  await queueFetches(deps, run, suspects, recovered, 'suspected_at')
}

/**
 * The suspects that a check may now judge. Their fetch was queued within the last day, and either has been decided
 * or was queued over an hour ago. After a day, `refreshSuspects` queues a new one, and the check waits for that.
 */
export async function verifiedSuspects(
  db: Database,
  orderIds: readonly string[],
): Promise<Set<string>> {
  const isFetchDecided = 'l.answered_at > l.suspected_at and l.applied = l.answered'
  // $1: the suspects' order ids.
  const rows = await db.query<{ order_id: string }>({
    text: `select l.order_id
      from unnest($1::text[]) k(id)
      cross join lateral (
        select * from ${db.schema}looked_at where order_id = k.id collate "C" offset 0) l
      where l.suspected_at > now() - interval '1 day'
        and (${isFetchDecided} or l.suspected_at < now() - interval '1 hour')`,
    values: [orderIds],
  })
  return new Set(rows.map((row) => row.order_id))
}

/**
 * Makes the failing fetches of these sources ($1) due now. An operator starts a run after fixing their cause, and
 * should not have to wait for their next retry. A fetch is failing if a finding or an alarm reports it.
 */
export async function retryFailedFetches(
  { db }: RefreshDeps,
  sourceIds: readonly number[],
): Promise<void> {
  const key = 'order_id, source_id, kind, object_id'
  const hasFinding = 'told'

  // The alarm `provider_fails` is raised after five minutes of failures, and advises such a run.
  const hasFailedForLong = `attempts > 0 and asked_at < now() - interval '5 minutes'`
  // Code that throws `RetryAfter` has chosen its own delay. That is stored like an error, but must not be cut short.
  const hasRealError = `${anyCodeSql('last_error')} <> 'postponed'`

  const text = `update ${db.schema}fetches
    set due_at = now()
    where (${key}) in (
      select ${key}
      from ${db.schema}fetches
      where source_id = any ($1::integer[])
        and leased_until is null
        and due_at > now()
        and (${hasFinding} or ${hasFailedForLong} and ${hasRealError})
      for update skip locked)`
  await withKeyedPlans(db, (tx) => tx.query({ text, values: [sourceIds] }))
}
