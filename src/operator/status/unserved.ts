/**
 * Whether everybody who paid has what they paid for, as far as anybody can know: findings that say otherwise,
 * events that nobody has decided, and what orders asked for and was not sent. Whatever is left open counts as
 * not served: a provider's success only means that its request was stored.
 */
import { z } from 'zod'
import { allKinds, findingKinds } from '../../features/finding-kinds.ts'
import type { Database } from '../../postgres/executor.ts'
import { count, queryView, text, time, type View } from '../shared/columns.ts'
import { eventReference, reference } from '../shared/reference.ts'
import { counted } from '../shared/row-values.ts'

/** A customer who may have paid without being served. */
const unservedItem = z.strictObject({
  about: reference,
  order_id: text.nullable(),
  subject: text.nullable(),
  why: text,
  since: time,
})
type Unserved = View<typeof unservedItem>

export const unservedView = z.strictObject({
  count,
  /** Orders with findings or unsent operations, plus findings that name no order. */
  orders: count,
  /** Events that have waited longer than `patienceMs` for a decision. */
  events: count,
  /** The oldest ones. */
  items: z.array(unservedItem),
})
export type UnservedReport = View<typeof unservedView>

/** How long an event may wait for its decision before its customer counts as not served, in milliseconds. */
export const patienceMs = 60_000

/** How long an operation of an effect may be on its way, in milliseconds. */
const sendingMs = 300_000

/** How many are named. */
const shown = 20

/** The kinds that may leave a buyer without what they paid for. */
const withholding = findingKinds.filter((kind) => allKinds[kind]?.unserved)

/** Of those, the ones that matter also where the order entitles. */
const evenEntitled = withholding.filter((kind) => allKinds[kind]?.isUnservedDespiteAccess)

/** Reads who may not be served. */
export async function readUnserved(db: Database): Promise<UnservedReport> {
  const [counts, findings, events, operations] = await Promise.all([
    db.query<{ orders: string; events: string }>({
      text: countsStatement(db.schema),
      values: [withholding, evenEntitled, findingKinds],
    }),
    unservedFindings(db),
    unservedEvents(db),
    unservedOperations(db),
  ])
  const orders = counted(counts[0]?.orders)
  // a row of an event that is finished already is only waiting to be dropped
  const undecided = events.length === 0 ? 0 : counted(counts[0]?.events)
  const items = [...findings, ...events, ...operations]
  const distinct = items.filter(
    ({ order_id: order }, at) =>
      order === null || items.findIndex((each) => each.order_id === order) === at,
  )
  return { count: orders + undecided, orders, events: undecided, items: distinct.slice(0, shown) }
}

/** Findings `f` that withhold; few are open, whatever the size of the ledger. */
function withheld(s: string, columns: string): string {
  return `select ${columns} from ${s}findings f
    left join ${s}orders o on o.order_id = coalesce(f.order_id, f.evidence ->> 'order')
    left join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
    where f.state in ('open', 'repairing')
      and (f.kind = any ($1::text[])
        or not f.kind = any ($3::text[]) and exists (select from ${s}ledger_decisions d
          where d.event_key = f.event_key and d.final and d.kind = 'contradicted' offset 0))
      and (w.entitles is not true or f.kind = any ($2::text[]))`
}

/** Operations `p` of effects that are on their way for too long. */
function unsent(s: string): string {
  return `${s}outbox_operations p where p.next_attempt_at is not null and p.effect_type is not null
    and p.created_at < now() - ${sendingMs} * interval '1 millisecond'`
}

const pendingTables = ['inbox_ready', 'inbox_delayed', 'inbox_suspects', 'inbox_gathers'] as const

function pendingRows(s: string, table: string): string {
  return `${s}${table} t where t.event_key <= (select event_key from old)${table === 'inbox_gathers' ? ' and t.waiting' : ''}`
}

/** Keys are given in order of arrival: the newest event that is old enough bounds all of them. */
function oldEvent(s: string): string {
  return `old as materialized (select event_key from ${s}inbox_events
    where received_at < now() - ${patienceMs} * interval '1 millisecond' order by event_key desc limit 1)`
}

/** $1 kinds, $2 those even where entitled, $3 kinds known. */
function countsStatement(s: string): string {
  const about = `coalesce(f.order_id, f.evidence ->> 'order', f.finding_id::text)`
  const events = pendingTables.map((table) => `(select count(*) from ${pendingRows(s, table)})`)
  return `with ${oldEvent(s)}
    select (select count(*) from (
        ${withheld(s, `${about} collate "C" as about`)}
        union
        select p.order_id from ${unsent(s)}) u) as orders,
      ${events.join(' + ')} as events`
}

async function unservedFindings(db: Database): Promise<Unserved[]> {
  const columns = `f.finding_id::text as finding_id, f.kind, coalesce(f.order_id, f.evidence ->> 'order') as order_id,
    o.order_id is not null as is_order, o.subject, f.first_seen_at as since,
    substring(f.evidence ->> 'waits_for' from 'customer (\\S+) to be linked') as unlinked`
  return queryView(db, unservedItem, {
    text: `${withheld(db.schema, columns)} order by f.first_seen_at, f.finding_id limit ${shown}`,
    values: [withholding, evenEntitled, findingKinds],
    computed: ({ finding_id, kind, order_id, is_order, unlinked }) => ({
      about: is_order ? { kind: 'order', id: order_id } : { kind: 'finding', id: finding_id },
      why:
        unlinked === null
          ? (allKinds[String(kind)]?.unserved ?? `${String(kind)}: the event was rejected`)
          : `customer ${String(unlinked)} has paid, but is not linked to a user`,
    }),
  })
}

async function unservedEvents(db: Database): Promise<Unserved[]> {
  const s = db.schema
  const oldest = pendingTables.map(
    (table) =>
      `(select t.event_key from ${pendingRows(s, table)} order by t.event_key limit ${shown})`,
  )
  return queryView(db, unservedItem, {
    text: `with ${oldEvent(s)}
      select concat_ws(':', n.provider, n.provider_account, n.environment) as source, e.event_id, e.event_type, e.received_at as since
      from (${oldest.join(' union all ')}) k
      join ${s}inbox_events e on e.event_key = k.event_key
      join ${s}sources n on n.source_id = e.source_id
      where not exists (select from ${s}ledger_decisions d where d.event_key = e.event_key and d.final)
      order by e.event_key limit ${shown}`,
    computed: (row: Record<'source' | 'event_id' | 'event_type', string>) => ({
      about: eventReference(row),
      order_id: null,
      subject: null,
      why: `${row.event_type} arrived, but is not processed yet`,
    }),
  })
}

async function unservedOperations(db: Database): Promise<Unserved[]> {
  const s = db.schema
  return queryView(db, unservedItem, {
    text: `select p.operation_id::text as operation_id, p.name, p.destination, p.order_id, o.subject, p.created_at as since
      from (select * from ${unsent(s)} order by p.sequence limit ${shown}) p
      left join ${s}orders o on o.order_id = p.order_id order by p.sequence`,
    computed: (row: Record<'operation_id' | 'name' | 'destination', string>) => ({
      about: { kind: 'operation', id: row.operation_id },
      why: `${row.name} to ${row.destination} was not sent yet`,
    }),
  })
}
