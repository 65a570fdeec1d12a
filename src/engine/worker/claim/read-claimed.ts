/** Turns the rows that `open_batch` locked and returned into events. */
import type { SourceNamespace } from '../../inbox/source.ts'
import type { Database, Executor, Row } from '../../../base/postgres/executor.ts'
import type { KnownSource, SourceLookup } from '../../inbox/known-source.ts'
import type { EventContent } from '../../workflow/events/event.ts'
import type { ClaimedBatch, ClaimedEvent, ClaimedRow } from '../shared/batch-data.ts'
import { readBytes, type BodyBudget } from '../shared/body-budget.ts'
import { eventOf, identifyRow } from '../shared/stored-events.ts'
import type { EventReading, SourceColumns, StoredEvent } from '../shared/stored-events.ts'

/** A row of `open_batch`. The event's columns are null if its record no longer exists. */
interface EventRow extends StoredEvent {
  readonly event_key: string
  readonly received_on: string
  readonly attempts: string
  readonly deadline_ms: string | null
  readonly waits_for: string | null
  readonly overdue: string
  readonly finished: string | null
  readonly decision_id: string
  readonly body: string | null
  /** The end of the ready list. */
  readonly last_key?: string | null
  /** The source's namespace as JSON, if {@link claimedColumns} selected it. */
  readonly namespace?: string | null
}

/** A claimed ready row and what is stored of its event. */
export interface LockedEvent {
  readonly row: ClaimedRow
  readonly stored: Omit<EventRow, 'body'>
  readonly body: Uint8Array | null
}

/** Parses a row of `open_batch`, or the same columns from a chain. */
export function lockedEvent(given: Row): LockedEvent {
  const stored = given as unknown as EventRow
  const row = {
    key: BigInt(stored.event_key),
    receivedOn: stored.received_on,
    attempts: Number(stored.attempts),
    deadlineAt: stored.deadline_ms === null ? null : new Date(Number(stored.deadline_ms)),
    waitsFor: stored.waits_for,
    overdue: stored.overdue === 'true',
  }
  const body = stored.body === null ? null : Buffer.from(stored.body, 'hex')
  given['body'] = null // twice the size of the bytes, and the row lives as long as its batch
  return { row, stored, body }
}

/** The unfinished events in the same order, with their bodies and an id for each one's decision. */
export async function readClaimed(
  db: Database,
  tx: Executor,
  locked: readonly LockedEvent[],
  reading: EventReading,
  budget: BodyBudget,
): Promise<Pick<ClaimedBatch, 'open' | 'unread'>> {
  const found = locked.filter(({ stored }) => stored.finished !== null)
  const sources = await knownSources(db, tx, found, reading.sources)
  const bodies = await otherBodies(db, tx, found)
  await budget.room()
  const claimed: ClaimedEvent[] = []
  const unread: bigint[] = []
  for (const { row, stored, body: small } of found) {
    const source = sources.get(Number(stored.source_id))
    if (source === undefined || stored.finished === 'true') continue
    const body = small ?? bodies.get(stored.event_key)
    // Every event after the first that does not fit stays too, so that none overtakes it.
    if (unread.length > 0 || body === null || (body !== undefined && !budget.take(body))) {
      unread.push(row.key)
      continue
    }
    const content =
      body === undefined ? expired : reading.parse(body, stored.via, source.identity.provider)
    const event = eventOf(row.key, stored, source, content)
    claimed.push({ row, event, decisionId: BigInt(stored.decision_id) })
  }
  return { open: claimed, unread }
}

const expired: EventContent = Object.freeze({
  readable: false,
  reason: 'payload expired',
  errorCode: 'gone',
})

const sourceRows = new WeakMap<SourceLookup, Map<number, KnownSource>>()

/** What to select from `open_batch() b`. The first batch also reads its sources, which saves a round trip. */
export function claimedColumns(schema: string, { sources }: EventReading): string {
  if (sourceRows.has(sources)) return 'b.*'
  return `b.*, (select json_build_object('provider', provider, 'account', provider_account, 'environment', environment)::text
    from ${schema}sources where source_id = b.source_id::integer) as namespace`
}

/** Source rows never change and never go: each is read once for a configuration. */
async function knownSources(
  db: Database,
  tx: Executor,
  events: readonly LockedEvent[],
  lookup: SourceLookup,
): Promise<ReadonlyMap<number, KnownSource>> {
  const known = sourceRows.get(lookup) ?? new Map<number, KnownSource>()
  sourceRows.set(lookup, known)
  const missing = new Set<number>()
  for (const { stored } of events) {
    const id = Number(stored.source_id)
    if (known.has(id)) continue
    if (stored.namespace == null) missing.add(id)
    else known.set(id, lookup.identify(JSON.parse(stored.namespace) as SourceNamespace))
  }
  if (missing.size === 0) return known
  const rows = await tx.query<SourceColumns & { source_id: number }>({
    text: `select source_id, provider, provider_account, environment from ${db.schema}sources
      where source_id = any ($1::integer[])`,
    values: [[...missing]],
  })
  for (const row of rows) known.set(row.source_id, identifyRow(lookup, row))
  return known
}

/** Bodies that are large, or held beyond their retention. Those after the first `readBytes` are null. */
async function otherBodies(
  db: Database,
  tx: Executor,
  events: readonly LockedEvent[],
): Promise<ReadonlyMap<string, Uint8Array | null>> {
  const missing = events.filter(({ body, stored }) => body === null && stored.finished === 'false')
  if (missing.length === 0) return new Map()
  const rows = await tx.query<{ event_key: string; body: Uint8Array | null }>({
    text: `select p.event_key::text as event_key,
        case when sum(octet_length(body)) over (order by p.event_key) - octet_length(body) < ${readBytes} then body end as body
      from ${db.schema}claimed_payloads($1::bigint[]) p where body is not null`,
    values: [missing.map(({ stored }) => stored.event_key)],
  })
  return new Map(rows.map((row) => [row.event_key, row.body]))
}
