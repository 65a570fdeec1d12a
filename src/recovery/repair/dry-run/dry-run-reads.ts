/**
 * Reads history for a dry run, page by page, without writing or locking. It follows the decisions, so an undecided
 * event is not part of it.
 */
import type { PaymentKey } from '../../../engine/ledger/ledger.ts'
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import type { InboxEvent } from '../../../engine/workflow/events/event.ts'
import { ownSource } from '../../../engine/inbox/own-event.ts'
import {
  eventOf,
  type EventReading,
  type StoredEvent,
} from '../../../engine/worker/shared/stored-events.ts'
import type { Payers } from '../../../engine/workflow/route/plan-batch.ts'
import type { RecordedStep } from './dry-run-compare.ts'
import type { SourceRow } from '../findings/finding.ts'

/** The decisions from a given time until the dry run began. */
export interface HistoryWindow {
  readonly since: string
  readonly first: string
  readonly last: string
}

/** The transaction of a dry run, and the window that it reads. */
export interface HistoryReader {
  readonly db: Database
  readonly tx: Executor
  readonly reading: EventReading
  readonly window: HistoryWindow
}

/** Null if nothing was decided since that time. */
export async function windowSince(
  db: Database,
  tx: Executor,
  since: Date,
): Promise<HistoryWindow | null> {
  const [row] = await tx.query<{ first: string | null; last: string | null }>({
    text: `select min(decision_id)::text as first, max(decision_id)::text as last
      from ${db.schema}ledger_decisions where decided_at >= $1::timestamptz`,
    values: [since.toISOString()],
  })
  if (row === undefined || row.first === null || row.last === null) return null
  return { since: since.toISOString(), first: row.first, last: row.last }
}

/**
 * Pages of events or orders, sorted by their first decision in the window. Each therefore comes once, and the
 * caller need not remember them.
 */
export async function* pagesOf(
  { db, tx, window }: HistoryReader,
  what: 'event_key' | 'order_id',
  limit: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<string[]> {
  const s = db.schema
  const earlier = (final: string): string =>
    `not exists (select 1 from ${s}ledger_decisions e where e.${what} = d.${what} ${final}
        and e.decision_id >= $1::bigint and e.decision_id < d.decision_id and e.decided_at >= $2::timestamptz)`
  // Final and other decisions have separate indexes by event.
  const isFirst =
    what === 'event_key'
      ? `${earlier('and e.final')} and ${earlier('and not e.final')}`
      : earlier('')
  for (let after = '0'; ;) {
    signal?.throwIfAborted()
    const page = await tx.query<{ decision_id: string; about: string }>({
      text: `select d.decision_id::text as decision_id, d.${what}::text as about
        from ${s}ledger_decisions d
        where d.decision_id > $4::bigint and d.decision_id between $1::bigint and $3::bigint
          and d.decided_at >= $2::timestamptz and d.${what} is not null and ${isFirst}
        order by d.decision_id limit $5::integer`,
      values: [window.first, window.since, window.last, after, limit],
    })
    const last = page.at(-1)
    if (last === undefined) return
    after = last.decision_id
    yield page.map(({ about }) => about)
  }
}

/** A decided event. Its body is read separately. */
export interface HistoricEvent {
  readonly event: InboxEvent
  /** `provider:account`. */
  readonly source: string
  /** An operator's action created it, so no workflow decided it. */
  readonly isOwn: boolean
  /** The order of its latest decision. */
  readonly orderId: string | null
  /** The kind of its latest decision. */
  readonly kind: string
  readonly bodyBytes: number
}

interface HistoricRow extends StoredEvent, Omit<SourceRow, 'sourceId'> {
  readonly event_key: string
  readonly body_bytes: number
  readonly kind: string | null
  readonly order_id: string | null
}

const unread = Object.freeze({ readable: false, reason: 'payload expired' } as const)

/** Reads events with their latest decisions, sorted by key and without bodies. */
export async function readEvents(
  { db, tx, reading }: HistoryReader,
  keys: readonly string[],
): Promise<readonly HistoricEvent[]> {
  if (keys.length === 0) return []
  const s = db.schema
  const rows = await tx.query<HistoricRow>({
    text: `select e.event_key::text as event_key, e.source_id, n.provider, n.provider_account as account, n.environment,
        e.event_id, e.event_type, e.via, e.body_bytes,
        floor(extract(epoch from e.received_at) * 1000)::bigint::text as received_ms,
        floor(extract(epoch from e.occurred_at) * 1000)::bigint::text as occurred_ms,
        coalesce(a.kind, f.kind, o.kind) as kind,
        case when a.kind is not null then a.order_id when f.kind is not null then f.order_id else o.order_id end as order_id
      from unnest($1::bigint[]) as k(event_key)
      join ${s}inbox_events e on e.event_key = k.event_key
      join ${s}sources n on n.source_id = e.source_id
      left join ${s}ledger_decisions f on f.event_key = k.event_key and f.final
      left join lateral (select d.kind, d.order_id from ${s}ledger_decisions d
        where d.event_key = k.event_key and not d.final order by d.decision_id desc limit 1) o on f.decision_id is null
      left join lateral (select d.evidence -> 'redecided' ->> 'as' as kind, d.order_id
        from ${s}sources w
        join ${s}inbox_events r on r.source_id = w.source_id and r.event_id = 'redecide:' || f.decision_id
        join ${s}ledger_decisions d on d.event_key = r.event_key and d.final
        where w.provider = $2) a on true
      order by e.event_key`,
    values: [keys, ownSource],
  })
  return rows.map((row) => ({
    event: eventOf(BigInt(row.event_key), row, reading.sources.identify(row), unread),
    source: `${row.provider}:${row.account}`,
    isOwn: row.provider === ownSource,
    orderId: row.order_id,
    kind: row.kind ?? 'pending',
    bodyBytes: row.body_bytes,
  }))
}

/** The most bytes of bodies that are in memory at once. */
const bodiesAtOnce = 8 * 1024 * 1024

/** The same events with their bodies, in slices of limited size. If a body is gone, `event.content` says so. */
export async function* withBodies(
  reader: HistoryReader,
  events: readonly HistoricEvent[],
): AsyncGenerator<readonly HistoricEvent[]> {
  let slice: HistoricEvent[] = []
  let bytes = 0
  for (const each of events) {
    if (slice.length > 0 && bytes + each.bodyBytes > bodiesAtOnce) {
      yield await readBodies(reader, slice)
      slice = []
      bytes = 0
    }
    slice.push(each)
    bytes += each.bodyBytes
  }
  if (slice.length > 0) yield readBodies(reader, slice)
}

async function readBodies(
  { db, tx, reading }: HistoryReader,
  events: readonly HistoricEvent[],
): Promise<readonly HistoricEvent[]> {
  const s = db.schema
  const rows = await tx.query<{ event_key: string; body: Uint8Array | null }>({
    text: `select k.event_key::text as event_key, coalesce(
        (select p.body from ${s}payloads p where p.event_key = k.event_key
          and p.received_on = (to_timestamp(k.received_ms / 1000.0) at time zone 'UTC')::date),
        (select h.body from ${s}payloads_held h where h.event_key = k.event_key)) as body
      from unnest($1::bigint[], $2::bigint[]) as k(event_key, received_ms)`,
    values: [
      events.map(({ event }) => event.key.toString()),
      events.map(({ event }) => event.receivedAt.getTime()),
    ],
  })
  const bodies = new Map(rows.map((row) => [row.event_key, row.body]))
  return events.map((each) => {
    const body = bodies.get(each.event.key.toString()) ?? null
    if (body === null) return each
    const { synthetic, source } = each.event
    const content = reading.parse(body, synthetic ? 'fetch' : 'webhook', source.provider)
    return { ...each, event: { ...each.event, content } }
  })
}

/** Whether the body is no longer stored. */
export function isExpired({ event }: HistoricEvent): boolean {
  return event.content === unread
}

/** A decision about an order, with its event. */
export interface HistoricStep extends RecordedStep {
  readonly order_id: string
  readonly at_ms: string
  /** Null for an action of an operator or the app. */
  readonly event_key: string | null
  /** Whether this opening created the order. Any other opening found an order that an event had created. */
  readonly creates: boolean
}

/**
 * The orders' next decisions in the window, at most `limit` for each. A decision that a later one of the same
 * event has replaced is left out.
 */
export async function readSteps(
  { db, tx, window }: HistoryReader,
  ids: readonly string[],
  after: string,
  limit: number,
): Promise<{
  readonly steps: readonly HistoricStep[]
  readonly read: ReadonlyMap<string, string>
}> {
  const s = db.schema
  const rows = await tx.query<
    HistoricStep & { readonly isDropped: boolean; readonly place: number }
  >({
    text: `select d.order_id, d.decision_id::text as "decisionId", d.from_state as "from", d.to_state as "to",
        coalesce(nullif(d.evidence, 'null'), '{}') as evidence, d.place::integer as place,
        coalesce(d.evidence -> 'redecided' ->> 'as', d.kind) as kind,
        coalesce(d.kind = 'opened' and d.decided_at = o.opened_at, false) as creates,
        floor(extract(epoch from d.decided_at) * 1000)::bigint::text as at_ms,
        case when n.provider = $6 then d.evidence -> 'redecided' ->> 'event_key' else d.event_key::text end as event_key,
        case when d.event_key is null then false
          when d.final then exists (select 1 from ${s}sources w
            join ${s}inbox_events r on r.source_id = w.source_id and r.event_id = 'redecide:' || d.decision_id
            where w.provider = $6)
          else exists (select 1 from ${s}ledger_decisions f where f.event_key = d.event_key and f.final)
            or exists (select 1 from ${s}ledger_decisions l where l.event_key = d.event_key and not l.final
              and l.decision_id > d.decision_id) end as "isDropped"
      from unnest($1::text[]) as k(order_id)
      cross join lateral (
        select d.*, row_number() over (order by d.decision_id) as place from ${s}ledger_decisions d
        where d.order_id = k.order_id and d.decision_id > $4::bigint and d.decision_id between $2::bigint and $3::bigint
          and d.decided_at >= $5::timestamptz
        order by d.decision_id limit $7::integer) d
      left join ${s}orders o on o.order_id = d.order_id
      left join ${s}inbox_events e on e.event_key = d.event_key
      left join ${s}sources n on n.source_id = e.source_id
      order by d.order_id, d.decision_id`,
    values: [ids, window.first, window.last, after, window.since, ownSource, limit],
  })
  const read = new Map<string, string>()
  for (const row of rows) if (row.place >= limit) read.set(row.order_id, row.decisionId)
  return { steps: rows.filter(({ isDropped }) => !isDropped), read }
}

/** The orders that own these payments, except for the payments that this event recorded. */
export async function payersOf(
  { db, tx }: HistoryReader,
  payments: readonly PaymentKey[],
  { key }: InboxEvent,
): Promise<Payers> {
  if (payments.length === 0) return new Map()
  const rows = await tx.query<PaymentKey & { order_id: string; event_key: string | null }>({
    text: `select p.source_id as "sourceId", p.payment_id as id, p.order_id, d.event_key::text as event_key
      from unnest($1::integer[], $2::text[]) as k(source_id, payment_id)
      join ${db.schema}ledger_payments p on p.source_id = k.source_id and p.payment_id = k.payment_id
      left join ${db.schema}ledger_decisions d on d.decision_id = p.decision_id`,
    values: [payments.map(({ sourceId }) => sourceId), payments.map(({ id }) => id)],
  })
  // If this event recorded a payment for another order, the current code would record it for this one.
  const others = rows.filter((row) => row.event_key !== key.toString())
  return new Map(others.map((row) => [`${row.sourceId}\n${row.id}`, row.order_id]))
}
