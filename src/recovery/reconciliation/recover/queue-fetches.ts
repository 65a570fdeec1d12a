/**
 * Has objects such as subscriptions fetched again. The caller chooses them, as refresh-stale.ts does.
 *
 * Each has a *mirror*: an order whose workflow fetches the object for each event about it. So `queueFetches` only
 * has to build any such event (`refreshEvent`), and insert it. It also marks the object's row in `looked_at`, the
 * table of mirrored objects, so that the next run takes others.
 */
import type { InjectedEvent } from '../../../engine/inbox/inject.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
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
export function mayReappear({ source }: SourceRun): boolean {
  return source.source.records.checkKey !== undefined
}

export function skipMalformed(error: unknown): null {
  if (error instanceof MalformedRecord) return null
  throw error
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
