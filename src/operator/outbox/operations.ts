/** Reads operations, their attempts, what blocks them and what they caused. */
import { codeSql } from '../../base/core/failure-codes.ts'
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { appOperationId } from '../../base/postgres/permanent-id.ts'
import { fromRow, queryView, text, type View } from '../shared/columns.ts'
import {
  attemptView,
  operationView,
  queuedOperation,
  type AttemptView,
  type BlockingOperation,
  type OperationRecord,
  type OperationView,
} from './views.ts'

/** States in which an operation is not finished. */
export const openStates: readonly string[] = ['pending', 'sending', 'uncertain', 'dead']

/** How many operations of one order are read, the newest; and how many attempts of each. */
export const shownOperations = 500
const shownAttempts = 200

/**
 * Finds operations by an id prefix of at least six digits, an idempotency key (`id:2`),
 * `operation:id`, or the key given to `outbox.add`. It does not look for what blocks them.
 */
export async function findOperations(db: Database, id: string): Promise<OperationView[]> {
  const bounds = idBounds(id)
  const named =
    bounds === null
      ? []
      : await queryView(db, operationView, {
          text: `${selectOperations(db.schema)} where t.operation_id between $1::uuid and $2::uuid order by t.operation_id limit 10`,
          values: bounds,
        })
  return named.length > 0 ? named : findByKey(db, id)
}

/** The id of an operation from `outbox.add` is derived from its key and its destination. */
async function findByKey(db: Database, key: string): Promise<OperationView[]> {
  const s = db.schema
  const destinations = await db.query<{ destination: string; installation_id: string }>({
    text: `select d.destination, i.installation_id::text as installation_id
      from ${s}outbox_destinations d cross join ${s}installation i order by 1`,
  })
  if (destinations.length === 0) return []
  const ids = destinations.map((each) =>
    appOperationId(each.installation_id, each.destination, key),
  )
  return queryView(db, operationView, {
    text: `${selectOperations(s)} where t.operation_id = any ($1::uuid[]) and t.effect_type is null order by t.operation_id`,
    values: [ids],
  })
}

/** The range of ids with this prefix, or null if it is not a prefix of an id. */
function idBounds(id: string): [string, string] | null {
  const [, start = ''] = /^(?:operation:)?([0-9a-f-]{6,36})(?::\d{1,9})?$/i.exec(id) ?? []
  const digits = start.replaceAll('-', '').toLowerCase()
  if (digits.length < 6 || digits.length > 32) return null
  const whole = digits.padEnd(32, '0').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  const isWritten = whole.startsWith(start.toLowerCase()) || digits === start.toLowerCase()
  if (!isWritten) return null
  return [digits.padEnd(32, '0'), digits.padEnd(32, 'f')]
}

/** The operations of an order, those that these events queued, and further ones by their ids, oldest first. */
export async function operationsAbout(
  db: Database,
  about: {
    readonly orderId: string | null
    readonly ids: readonly string[]
    readonly eventKeys?: readonly string[]
  },
  sequenced: Sequenced,
): Promise<OperationRecord[]> {
  const { orderId, ids, eventKeys = [] } = about
  if (orderId === null && ids.length + eventKeys.length === 0) return []
  const s = db.schema
  const rows = await queryView(db, queuedOperation, {
    text: `select c.*, ${queuedBySql(s)} as queued_by from (
        (${selectOperations(s)} where t.order_id = $1 order by t.sequence desc limit ${shownOperations})
        union all
        (${selectOperations(s)} where t.operation_id = any ($2::uuid[] || array(${queuedSql(s, '$3')} limit ${shownOperations}))
          and ($1::text is null or t.order_id is distinct from $1))
      ) c order by c.sequence`,
    values: [orderId, ids, eventKeys],
  })
  const tries = await readAttempts(db, rows)
  const views = await markBlocked(db, rows, sequenced)
  return views.map((view) => ({ ...view, tries: tries.get(view.operation_id) ?? [] }))
}

/** Selects the ids of the operations that the handlers and hooks of these events queued, the newest event's first. */
export function queuedSql(s: string, eventKeys: string): string {
  return `select operation_id from ${s}operation_events where event_key = any (${eventKeys}::bigint[]) order by event_key desc`
}

function queuedBySql(s: string): string {
  return `(select json_build_object('source', concat_ws(':', n.provider, n.provider_account, n.environment),
      'event_id', e.event_id, 'event_type', e.event_type)
    from ${s}inbox_events e join ${s}sources n using (source_id) where e.event_key = coalesce(
      (select event_key from ${s}ledger_decisions where decision_id = c.decision_id),
      (select event_key from ${s}operation_events where operation_id = c.operation_id)))`
}

async function readAttempts(
  db: Database,
  operations: readonly OperationView[],
): Promise<Map<string, AttemptView[]>> {
  const s = db.schema
  const ids = operations.map((each) => each.operation_id)
  const found = new Map<string, AttemptView[]>(ids.map((id) => [id, []]))
  if (ids.length === 0) return found
  const rows = await db.query<{ operation_id: string }>({
    text: `select a.operation_id, a.number, a.kind, a.key_generation, a.dispatcher, a.started_at,
        w.outcome, w.status, w.error, w.late is true as late, w.answered_at
      from unnest($1::uuid[]) as k(id)
      cross join lateral (
        select * from ${s}outbox_attempts t where t.operation_id = k.id order by t.number desc limit ${shownAttempts}) a
      left join ${s}outbox_answers w on w.attempt_id = a.attempt_id
      order by a.operation_id, a.number`,
    values: [ids],
  })
  for (const row of rows) found.get(row.operation_id)?.push(fromRow(attemptView, row))
  return found
}

/** The columns of `operationView`, from the row `t`. `markBlocked` fills in `blocked_by`. */
export function operationColumns(s: string): string {
  return `t.operation_id, t.sequence, t.destination, t.name, t.order_id, t.effect_type, t.effect_reference,
    t.decision_id, t.state, t.promise, t.key_generation, t.attempts, t.created_at, t.next_attempt_at, t.first_attempt_at,
    t.operation_id || case when t.key_generation > 1 then ':' || t.key_generation else '' end as key,
    case when t.promise = 'once' then t.first_attempt_at + t.window_ms * interval '1 millisecond' end as key_until,
    t.uncertain_since, t.leased_until, t.leased_by, t.last_error, ${codeSql('t.last_error', 't.error_code')} as error_code, t.receipt::text, t.while_states,
    encode(t.request_sha256, 'hex') as request_sha256, t.request_bytes, t.finished_at, null as blocked_by,
    exists (select 1 from ${s}outbox_requests r where r.operation_id = t.operation_id) as has_request`
}

function selectOperations(s: string): string {
  return `select ${operationColumns(s)} from ${s}outbox_operations t`
}

/** The destinations that take the operations of an order in sequence, by name. */
export type Sequenced = ReadonlySet<string>

/** For callers that do not show `blocked_by`. */
export const noneInSequence: Sequenced = new Set()

/** Sets `blocked_by` to the first unfinished operation of the same order and destination. */
export async function markBlocked<Operation extends OperationView>(
  db: Database,
  operations: readonly Operation[],
  sequenced: Sequenced,
): Promise<Operation[]> {
  // An operation that is being sent, or that needs an operator, does not wait for another.
  const waiting = operations.filter(
    (each) =>
      each.order_id !== null && each.next_attempt_at !== null && sequenced.has(each.destination),
  )
  if (waiting.length === 0) return [...operations]
  const s = db.schema
  const rows = await db.query<BlockingOperation & { blocked: string }>({
    text: `select o.operation_id::text as blocked, e.operation_id::text as operation_id, e.name, e.destination,
        e.effect_reference, e.state, (e.state in ('dead', 'uncertain') and e.next_attempt_at is null) as asks
      from unnest($1::uuid[]) as k(id)
      join ${s}outbox_operations o on o.operation_id = k.id
      cross join lateral (
        select * from ${s}outbox_operations f
        where f.order_id = o.order_id and f.destination = o.destination and f.sequence < o.sequence
          and f.state not in ('sent', 'canceled', 'discarded')
        order by f.sequence limit 1) e`,
    values: [waiting.map((each) => each.operation_id)],
  })
  const blockers = new Map(rows.map(({ blocked, ...blocker }) => [blocked, blocker]))
  return operations.map((each) => ({
    ...each,
    blocked_by: blockers.get(each.operation_id) ?? null,
  }))
}

/** An event that an operation caused at the provider, with its decision. */
export const causedEvent = z.strictObject({
  event_id: text,
  event_type: text,
  decision_id: text,
  kind: text,
})
export type CausedEvent = View<typeof causedEvent>

/** The events whose decision names the operation as their cause, by the index of its order. */
export async function causedBy(
  db: Database,
  operation: Pick<OperationView, 'operation_id' | 'order_id'>,
): Promise<CausedEvent[]> {
  if (operation.order_id === null) return []
  const s = db.schema
  return db.query<CausedEvent>({
    text: `select e.event_id, e.event_type, d.decision_id, d.kind
      from ${s}ledger_decisions d join ${s}inbox_events e on e.event_key = d.event_key
      where d.order_id = $1 and d.evidence ->> 'operation' = $2 order by d.decision_id limit 100`,
    values: [operation.order_id, operation.operation_id],
  })
}
