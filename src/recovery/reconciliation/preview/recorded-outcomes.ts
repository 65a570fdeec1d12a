/**
 * Whether a previewed outcome is already recorded, so that its event need not be inserted: the event itself
 * is stored, the same contradiction is recorded, or an event of its type waits for the same thing.
 */
import { comparedSql } from '../../../engine/workflow/kinds/causes.ts'
import { toJson } from '../../../base/core/json.ts'
import { isToldAlready } from '../../../engine/inbox/look-events.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type { Outcome } from '../../../engine/workflow/outcome.ts'
import type { ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import type { Previewed, PreviewScope } from './inputs.ts'
import { anyBacklogSql, backlogSql, wokenFor } from './backlog.ts'
import { columnsOf } from '../../../base/postgres/columns.ts'

export interface RecordedOutcome {
  /** Set if the inbox already has an event with this id. */
  readonly eventKey: bigint | null
  /** True if the same contradiction, wait, failure or fetch is already recorded under another event. */
  readonly known: boolean
  /** True if this event or a related one is still undecided, so the outcome may be out of date. */
  readonly isPending: boolean
  /** True if only related events are undecided. They may not cover this one, so it must be read again. */
  readonly isHeldUp: boolean
  /** True if it would open or close a finding, even if its order stays the same. */
  readonly hasNews: boolean
}

/** Reads what is recorded, and returns a function that gives the result for each of the events. */
export async function recordedOutcomes(
  context: PreviewScope,
  events: readonly Previewed[],
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<(event: Previewed) => RecordedOutcome> {
  const keys = await eventKeys(context, events)
  const contradictions = await knownContradictions(context, events, orders)
  const waits = await knownWaits(context, events)
  const failed = await typesIn(context, events.filter(isFailure), failedSql)
  const pending = await typesIn(context, events.filter(isChanging), backlogSql)
  const overtaken = await typesIn(context, events.filter(isDeferred), anyBacklogSql)
  const woken = await wokenFor(context, events.filter(isChanging))
  const undecided = await keysWhere(context, [...keys.values()], undecidedSql)
  const refused = await keysWhere(context, [...keys.values()], contradictedSql)
  const news = await eventsWithNews(context, events, keys)
  return (each) => {
    const eventKey = keys.get(each.made.eventId) ?? null
    const { eventType } = each.made
    const isHeldUp = isDeferred(each)
      ? overtaken.has(eventType)
      : isChanging(each) && (pending.has(eventType) || woken.has(each))
    return {
      eventKey,
      known:
        contradictions.has(each) ||
        waits.has(each) ||
        (isFailure(each) && failed.has(eventType)) ||
        isFetchRedundant(each) ||
        (each.needsFacts && knowsRecord(orders.get(each.orderId ?? ''), each.record)) ||
        (each.outcome?.kind === 'contradicted' && eventKey !== null && refused.has(eventKey)),
      isPending:
        (eventKey !== null && undecided.has(eventKey)) ||
        each.look?.knowledge.isWaiting === true ||
        isHeldUp,
      isHeldUp,
      hasNews: news.has(each),
    }
  }
}

/** True if this version of the record already led to a fetch, or if an unlisted object was fetched before. */
function isFetchRedundant({ made, look }: Previewed): boolean {
  if (look === null) return false
  return look.isSeen ? isToldAlready(made, look.knowledge) : look.knowledge.answered > 0n
}

/**
 * Whether an order has the record's id as a payment, or as what an effect refers to. An adapter may give a sale
 * another id than its record's, such as `order-38` for 38, so a sale also counts if it was made from a record of this kind.
 */
function knowsRecord(order: OrderLedger | undefined, record: ProviderRecord | null): boolean {
  if (order === undefined || record === null) return false
  return (
    order.effects.some(({ reference }) => reference === record.id) ||
    order.effects.some(({ type, data }) => type === 'sale' && data['record'] === record.kind) ||
    order.payments.some(({ id }) => id === record.id)
  )
}

/**
 * The fetches that would leave their order as it is, but open or close a finding. Another event counts only if it
 * is not stored and shows an unknown status, which no webhook may ever report.
 */
async function eventsWithNews(
  context: PreviewScope,
  events: readonly Previewed[],
  keys: ReadonlyMap<string, bigint>,
): Promise<ReadonlySet<Previewed>> {
  const still = events.filter(({ outcome }) => outcome?.kind === 'absorbed')
  const flagging = still.filter(({ look, made, outcome }) =>
    outcome?.findings.some(
      ({ kind }) => look !== null || (kind === 'unknown_status' && !keys.has(made.eventId)),
    ),
  )
  const flagged = await sameFindings(context, flagging)
  const fetches = still.filter(({ look }) => look !== null)
  const settling = await resolvingFetches(context, fetches)
  return new Set([...flagging.filter((each) => !flagged.has(each)), ...settling])
}

/** The fetches that would close an open finding of their order. */
async function resolvingFetches(
  { db, tx, text, ledger }: PreviewScope,
  fetches: readonly Previewed[],
): Promise<ReadonlySet<Previewed>> {
  const settling = fetches.flatMap((each) =>
    (each.outcome?.settles ?? []).map((kind) => ({ each, kind })),
  )
  if (settling.length === 0) return new Set()
  const rows = await tx.query<{ position: number }>({
    text: `select k.position::integer as position from unnest($1::uuid[]) with ordinality as k(id, position)
      where exists (select 1 from ${db.schema}findings f
        where f.finding_id = k.id and f.state in ('open', 'repairing') offset 0)`,
    repeated: true,
    values: [
      settling.map(({ each, kind }) => ledger.findingId(kind, text, `order:${each.orderId}`)),
    ],
  })
  return new Set(rows.flatMap(({ position }) => settling[position - 1]?.each ?? []))
}

function isFailure({ outcome, failure }: Previewed): boolean {
  return outcome === null && failure !== null
}

function isDeferred({ outcome }: Previewed): boolean {
  return outcome?.kind === 'deferred'
}

function isChanging({ outcome }: Previewed): boolean {
  return (
    outcome !== null && ['fulfilled', 'moved', 'reversed', 'contradicted'].includes(outcome.kind)
  )
}

/** An event of this type has already failed. It is being retried, or is dead with a finding. */
const failedSql = (s: string): string => `
  select 1 from ${s}inbox_events e join (
    select event_key from ${s}inbox_dead union all select event_key from ${s}inbox_delayed
    union all select event_key from ${s}inbox_suspects) u on u.event_key = e.event_key
  where e.source_id = $1 and e.event_type = k.event_type`

/** The event types for which `sql` finds a row. */
async function typesIn(
  { db, tx, sourceId }: PreviewScope,
  events: readonly Previewed[],
  sql: (schema: string) => string,
): Promise<ReadonlySet<string>> {
  if (events.length === 0) return new Set()
  const rows = await tx.query<{ event_type: string }>({
    text: `select k.event_type from unnest($2::text[]) as k(event_type) where exists (${sql(db.schema)} offset 0)`,
    repeated: true,
    values: [sourceId, [...new Set(events.map(({ made }) => made.eventType))]],
  })
  return new Set(rows.map((row) => row.event_type))
}

/** The event is still to be decided. */
const undecidedSql = (s: string): string => `
  exists (select 1 from ${s}inbox_ready r where r.event_key = k.event_key offset 0)
    or exists (select 1 from ${s}inbox_delayed d where d.event_key = k.event_key offset 0)
    or exists (select 1 from ${s}inbox_suspects u where u.event_key = k.event_key offset 0)
    or exists (select 1 from ${s}inbox_gathers g where g.event_key = k.event_key and g.waiting offset 0)`

/** The event's final decision is a contradiction. */
const contradictedSql = (s: string): string => `
  exists (select 1 from ${s}ledger_decisions d
    where d.event_key = k.event_key and d.final and d.kind = 'contradicted' offset 0)`

async function keysWhere(
  { db, tx }: PreviewScope,
  keys: readonly bigint[],
  condition: (schema: string) => string,
): Promise<ReadonlySet<bigint>> {
  if (keys.length === 0) return new Set()
  const rows = await tx.query<{ event_key: string }>({
    text: `select k.event_key::text as event_key from unnest($1::bigint[]) as k(event_key) where ${condition(db.schema)}`,
    repeated: true,
    values: [keys.map(String)],
  })
  return new Set(rows.map((row) => BigInt(row.event_key)))
}

async function eventKeys(
  { db, tx, sourceId }: PreviewScope,
  events: readonly Previewed[],
): Promise<ReadonlyMap<string, bigint>> {
  const rows = await tx.query<{ event_id: string; event_key: string }>({
    text: `select e.event_id, e.event_key::text as event_key from unnest($2::text[]) as k(id)
      cross join lateral (select i.event_id, i.event_key from ${db.schema}inbox_events i
        where i.source_id = $1 and i.event_id = k.id collate "C" offset 0) e`,
    repeated: true,
    values: [sourceId, [...new Set(events.map(({ made }) => made.eventId))]],
  })
  return new Map(rows.map((row) => [row.event_id, BigInt(row.event_key)]))
}

async function knownContradictions(
  context: PreviewScope,
  events: readonly Previewed[],
  orders: ReadonlyMap<string, OrderLedger>,
): Promise<ReadonlySet<Previewed>> {
  const refused = events.filter(({ outcome }) => outcome?.kind === 'contradicted')
  const kept = new Set(
    refused.filter(({ outcome }) => outcome && isPaymentKept(context, outcome, orders)),
  )
  const open = refused.filter((each) => !kept.has(each))
  const decided = await sameDecisions(context, open)
  return new Set([...kept, ...decided, ...(await sameFindings(context, open))])
}

/** The payment of a contradicted decision is kept, as not applied. */
function isPaymentKept(
  { sourceId }: PreviewScope,
  outcome: Outcome,
  orders: ReadonlyMap<string, OrderLedger>,
): boolean {
  const payments = orders.get(outcome.orderId ?? '')?.payments ?? []
  return outcome.findings.some(({ figures }) =>
    payments.some(
      ({ id, sourceId: of, applied }) => of === sourceId && !applied && id === figures['payment'],
    ),
  )
}

async function sameDecisions(
  { db, tx }: PreviewScope,
  events: readonly Previewed[],
): Promise<ReadonlySet<Previewed>> {
  const withOrder = events.filter(({ outcome }) => outcome?.orderId != null)
  if (withOrder.length === 0) return new Set()
  const rows = await tx.query<{ position: number }>({
    text: `select k.position::integer as position
      from unnest($1::text[], $2::text[]) with ordinality as k(order_id, reason, position)
      where exists (select 1 from ${db.schema}ledger_decisions d
        where d.order_id = k.order_id collate "C" and d.kind = 'contradicted' and d.reason = k.reason offset 0)`,
    repeated: true,
    values: [
      withOrder.map(({ outcome }) => outcome?.orderId ?? ''),
      withOrder.map(({ outcome }) => storable(outcome?.reason ?? '')),
    ],
  })
  return new Set(rows.flatMap(({ position }) => withOrder[position - 1] ?? []))
}

/** A finding about an event has that event in its id, so it is also matched by its evidence. */
async function sameFindings(
  { db, tx, text, ledger }: PreviewScope,
  events: readonly Previewed[],
): Promise<ReadonlySet<Previewed>> {
  const drafts = events.flatMap((each) =>
    (each.outcome?.findings ?? []).map((draft) => ({ each, draft })),
  )
  if (drafts.length === 0) return new Set()
  const isSame = `${comparedSql('f.evidence')} = ${comparedSql('k.evidence::jsonb')}`
  const rows = await tx.query<{ position: number }>({
    text: `select k.position::integer as position
      from unnest($1::uuid[], $2::text[], $3::text[]) with ordinality as k(id, kind, evidence, position)
      where exists (select 1 from ${db.schema}findings f where f.finding_id = k.id
          and f.state <> 'closed' and ${isSame} offset 0)
        or exists (select 1 from ${db.schema}findings f where f.kind = k.kind collate "C"
          and f.state in ('open', 'repairing') and ${isSame} offset 0)
        or exists (select 1 from ${db.schema}findings f where f.kind = k.kind collate "C"
          and f.state = 'dismissed' and ${isSame} offset 0)`,
    repeated: true,
    values: [
      drafts.map(({ draft }) => ledger.findingId(draft.kind, text, draft.about)),
      drafts.map(({ draft }) => draft.kind),
      drafts.map(({ draft }) => storable(toJson(draft.figures))),
    ],
  })
  return new Set(rows.flatMap(({ position }) => drafts[position - 1]?.each ?? []))
}

async function knownWaits(
  { db, tx, sourceId }: PreviewScope,
  events: readonly Previewed[],
): Promise<ReadonlySet<Previewed>> {
  const waits = events.flatMap((each) => {
    const { outcome } = each
    if (outcome?.kind !== 'deferred' || outcome.wait === null) return []
    const names = outcome.wait.names.map(({ kind, value }) => ({ each, kind, sourceId, value }))
    for (const value of outcome.wait.customers ?? [])
      names.push({ each, kind: 'customer', sourceId, value })
    const { orderId } = outcome.wait
    return orderId === null
      ? names
      : [...names, { each, kind: 'order', sourceId: 0, value: orderId }]
  })
  if (waits.length === 0) return new Set()
  const rows = await tx.query<{ position: number }>({
    text: `select k.position::integer as position
      from unnest($1::text[], $2::integer[], $3::text[], $4::text[]) with ordinality
        as k(kind, source_id, name, event_type, position)
      where exists (
        select 1 from ${db.schema}inbox_waits w
        cross join lateral (select i.event_type from ${db.schema}inbox_events i where i.event_key = w.event_key offset 0) e
        where w.kind = k.kind collate "C" and w.source_id = k.source_id and w.name = k.name collate "C"
          and e.event_type = k.event_type offset 0)`,
    repeated: true,
    values: [
      ...columnsOf(waits, 'kind', 'sourceId', 'value'),
      waits.map(({ each }) => each.made.eventType),
    ],
  })
  return new Set(rows.flatMap(({ position }) => waits[position - 1]?.each ?? []))
}
