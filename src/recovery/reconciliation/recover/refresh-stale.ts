/**
 * Has subscriptions and similar objects fetched again, because no list of the provider would show their changes.
 * A reconciliation run does that after it has read the lists.
 *
 * Lists are filtered by creation time. So if the webhook for the cancellation of a year-old subscription is
 * lost, no list has it. But the subscription has a *mirror*: an order whose workflow fetches the object for each
 * event about it. Inserting any such event therefore updates the order.
 *
 * - `refreshStale` does that for the 100 objects that have gone longest without a fetch.
 * - `refreshSuspects` does it for *suspects*, which are subscriptions whose money a check doubts.
 * - Both call `queueFetches`, which builds each event (`refreshEvent`) and inserts it.
 *
 * The table `looked_at` has a row for each mirrored object. `answered_at` is when it was last fetched. The
 * fetches are numbered: `answered` is the number of the newest response, and `applied` that of the newest one
 * which a decision has used.
 */
import { phrases } from '../../../base/core/stored-phrases.ts'
import { withKeyedPlans } from '../../../base/postgres/transactions.ts'
import type { InjectedEvent } from '../../../engine/inbox/inject.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { keyedPlans } from '../../../base/postgres/keyed-plans.ts'
import type { EventContent } from '../../../engine/workflow/events/event.ts'
import type { Name } from '../../../engine/workflow/order.ts'
import {
  MalformedRecord,
  type MadeEvent,
  type ProviderRecord,
  type Records,
} from '../../../engine/workflow/provider-reads/records.ts'
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import type { RecoveredEvents } from './recovered-events.ts'
import { requireStorable } from './storable-event.ts'
import type { SourceRun } from '../schedule/source-run.ts'
import type { CompareDeps } from '../compare/judge-records.ts'

export interface RefreshDeps extends CompareDeps {
  readonly workflows: readonly Workflow[]
  /** Parses a stored response with the inbox's limits. */
  readonly parse: (bytes: Uint8Array) => EventContent
}

const maxPerRun = 100

/** The column of `looked_at` that records when a fetch was queued: as a routine, or for a suspect. */
type Mark = 'checked_at' | 'suspected_at'

/** SQL for the columns of a {@link Stale}, from a row `l` of `looked_at`. */
export const staleColumns = `l.order_id as "orderId", l.source_id as "sourceId", l.evidence_id as "evidenceId",
  json_build_object('kind', l.kind, 'value', l.object_id) as object`

/** An object whose fetch is due. */
export interface Stale {
  readonly orderId: string
  readonly sourceId: number
  readonly account: string
  /** Its kind and id, such as `subscription` and `sub_1`. */
  readonly object: Name
  /** The id of its last stored response. */
  readonly evidenceId: string | null
  /** True if it needs no fetch, and only moves to the end of the line. */
  readonly isSkipped: boolean
  /** The number of its newest response when it was read. */
  readonly answered?: string | undefined
}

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

/** The suspects that a check may now judge: their fetch has been decided, or was queued over an hour ago. */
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
 * Inserts an event for each object that is not skipped, and marks all of them as queued, in one transaction. An
 * event's id is derived from the object's last response, so concurrent runs insert the same event only once.
 */
export async function queueFetches(
  deps: RefreshDeps,
  run: SourceRun,
  stale: readonly Stale[],
  recovered: RecoveredEvents,
  mark: Mark,
): Promise<void> {
  if (stale.length === 0) return
  const events: InjectedEvent[] = []
  for (const each of stale) {
    const event = each.isSkipped ? null : await refreshEvent(deps, run, each)
    if (event !== null && !(await wasFetchedMeanwhile(deps, each)))
      events.push({ sourceId: each.sourceId, event })
  }

  const { db, lockTimeoutMs } = deps
  const inserted = await db.transaction(
    async (tx) => {
      await markQueued(tx, db.schema, stale, mark)
      return recovered.insert(tx, events)
    },
    { setup: `set local lock_timeout = ${lockTimeoutMs}; ${keyedPlans}` },
  )
  recovered.announce(inserted)
}

/** Whether a concurrent run has had the object fetched. The event would then have a new id, and fetch it again. */
async function wasFetchedMeanwhile({ db }: RefreshDeps, stale: Stale): Promise<boolean> {
  const { orderId, sourceId, object, answered } = stale
  if (answered === undefined) return false
  const rows = await db.query({
    text: `select from ${db.schema}looked_at
      where order_id = $1 and source_id = $2 and kind = $3 and object_id = $4 and answered > $5::bigint`,
    values: [orderId, sourceId, object.kind, object.value, answered],
  })
  return rows.length > 0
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
 * Sets the column `mark` to now, so that the next run takes other objects. A locked row is skipped. $1 to $4 are
 * the objects' keys, as parallel arrays.
 */
async function markQueued(
  tx: Executor,
  s: string,
  stale: readonly Stale[],
  mark: Mark,
): Promise<void> {
  await tx.query({
    text: `update ${s}looked_at
      set ${mark} = now()
      where (order_id, source_id, kind, object_id) in (
        select l.order_id, l.source_id, l.kind, l.object_id
        from unnest($1::text[], $2::integer[], $3::text[], $4::text[]) as k(order_id, source_id, kind, object_id)
        join ${s}looked_at l on l.order_id = k.order_id collate "C" and l.source_id = k.source_id
          and l.kind = k.kind collate "C" and l.object_id = k.object_id collate "C"
        order by l.order_id, l.source_id, l.kind, l.object_id
        for update of l skip locked)`,
    values: [
      stale.map(({ orderId }) => orderId),
      stale.map(({ sourceId }) => sourceId),
      stale.map(({ object }) => object.kind),
      stale.map(({ object }) => object.value),
    ],
  })
}

/**
 * Builds the event that makes the mirror fetch this object, or returns null if there is none to insert. An event
 * has to contain a copy of the object, although any old one will do.
 */
async function refreshEvent(
  deps: RefreshDeps,
  run: SourceRun,
  stale: Stale,
): Promise<MadeEvent | null> {
  const { records } = run.source.source
  const { object, account } = stale
  const asStored = { kind: object.kind, id: object.value, account }
  // How the provider's adapter addresses this object.
  const reference = records.namedBy(object, account) ?? asStored

  // 1. Use the last stored response as the copy.
  const last = await lastResponse(deps, stale)
  if (last === 'gone' && !mayReappear(run)) return null
  if (last !== null && last !== 'gone') {
    const made = await fetchingEventOf(deps, run, stale, {
      ...reference,
      createdAt: run.now,
      object: last,
    })
    if (made !== null) return made
  }

  // 2. Otherwise fetch a copy, if the provider's adapter can read this kind of object.
  const canFetchKind = records.kinds.some(({ kind }) => kind === reference.kind)
  const record = canFetchKind ? await run.client.fetch(reference).catch(skipMalformed) : null
  return record === null ? null : fetchingEventOf(deps, run, stale, record)
}

/**
 * Whether an object that seemed deleted is fetched again. With an API key of the wrong account, every object
 * seems deleted until the key is corrected. The adapters for which that can happen have `checkKey`.
 */
function mayReappear({ source }: SourceRun): boolean {
  return source.source.records.checkKey !== undefined
}

export function skipMalformed(error: unknown): null {
  if (error instanceof MalformedRecord) return null
  throw error
}

/**
 * Makes the failing fetches of these sources ($1) due now, for a run that an operator has started. A delay that a
 * fetch has asked for itself is no error.
 */
export async function retryFailedFetches(
  { db }: RefreshDeps,
  sourceIds: readonly number[],
): Promise<void> {
  const key = 'order_id, source_id, kind, object_id'
  const hasFinding = 'told'
  const hasLastingErrors = `attempts > 0
    and asked_at < now() - interval '5 minutes'
    and last_error <> '${phrases.retryRequested}'`
  const text = `update ${db.schema}fetches
    set due_at = now()
    where (${key}) in (
      select ${key}
      from ${db.schema}fetches
      where source_id = any ($1::integer[])
        and leased_until is null
        and due_at > now()
        and (${hasFinding} or ${hasLastingErrors})
      for update skip locked)`
  await withKeyedPlans(db, (tx) => tx.query({ text, values: [sourceIds] }))
}

/**
 * The object as it was last fetched. `gone` means that the provider did not have it, and null that no readable
 * response is stored.
 */
async function lastResponse(
  { db, parse }: RefreshDeps,
  { evidenceId }: Stale,
): Promise<Readonly<Record<string, unknown>> | 'gone' | null> {
  if (evidenceId === null) return null
  const [row] = await db.query<{ is_found: boolean; body: Uint8Array | null }>({
    text: `select is_found, body from ${db.schema}newest_answers(array[$1::bigint], 0)`,
    values: [evidenceId],
  })
  if (row?.is_found === false) return 'gone'
  if (row === undefined || row.body === null) return null
  const content = parse(row.body)
  const value = content.readable ? content.value['value'] : null
  return typeof value === 'object' && value !== null
    ? (value as Readonly<Record<string, unknown>>)
    : null
}

/** Makes events from a copy of the object, decides them in memory, and returns the first that would fetch it. */
async function fetchingEventOf(
  { preview }: RefreshDeps,
  { source }: SourceRun,
  { account, orderId, object }: Stale,
  record: ProviderRecord,
): Promise<MadeEvent | null> {
  const events = eventsOf(source.source.records, record)
  // A preview decides events without storing anything, and returns an outcome for each.
  const [outcomes = []] = await preview.previewEach(source, account, [events], [record])
  const found = outcomes.find(
    (each) =>
      each.orderId === orderId &&
      // It is not in the inbox yet, and no related event is still undecided.
      each.eventKey === null &&
      !each.isPending &&
      // `look` is the object that it would fetch.
      each.look?.object.kind === object.kind &&
      each.look.object.value === object.value,
  )
  if (found === undefined) return null
  requireStorable(found.made)
  return found.made
}

/** A custom source's `eventsOf` may throw for an old response. */
function eventsOf(records: Records, record: ProviderRecord): readonly MadeEvent[] {
  try {
    return records.eventsOf(record)
  } catch {
    return []
  }
}
