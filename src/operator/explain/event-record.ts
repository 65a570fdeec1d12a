/** The page of one event. Its body is read only through `read_payload`, which is audited. */
import { codeSql, type FailureCode } from '../../base/core/failure-codes.ts'
import { z } from 'zod'
import { sideHookFails } from '../unserved/side-hook.ts'
import { failingEventProblem, type Problem } from '../../monitoring/health/causes/problem-words.ts'
import { hasFailedSql, eventCodeSql } from '../../monitoring/health/stored-errors.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { supersedingOf } from '../../recovery/repair/redecide/redecide-target.ts'
import { eventFailureSql, handlerFails } from '../findings/findings.ts'
import { presentWordsOf, withPresentWords, type WordsOf } from '../findings/present-words.ts'
import { eventView, type EventView } from '../ledger/views.ts'
import { operationsAbout, type Sequenced } from '../outbox/operations.ts'
import { describeOperation } from '../outbox/story.ts'
import { operationDetail } from '../outbox/views.ts'
import { count, flag, queryOne, queryView, text, time, type View } from '../shared/columns.ts'
import { reference } from '../shared/reference.ts'
import { queryTexts, textIn } from '../shared/row-values.ts'
import { readEffectsOf, readRecord, recordView, type OrderRecord } from './order-record.ts'
import { timelineEntry } from './timeline-entry.ts'
import { timelineOf } from './timeline.ts'

const eventHead = z.strictObject({
  order_id: text.nullable(),
  api_version: text.nullable(),
  body_sha256: text,
  body_bytes: count,
  /** Whether its body is still stored. Without it, the event cannot be replayed. */
  has_body: flag,
  /** What can revive a dead event: `redelivery` or `operator`. */
  rearmed_by: text.nullable(),
  rearmed_at: time.nullable(),
  /** A worker is processing it now. */
  in_work: flag,
})

const deliveryView = z.strictObject({
  delivery_id: text,
  received_at: time,
  body_sha256: text,
  /** Whether its body equals the first one, which is the one that is used. */
  same_body: flag,
})

/** What wakes a waiting event: a change of an order (kind `order`), or a name. */
const waitView = z.strictObject({
  kind: text,
  name: text,
  source: text.nullable(),
  about: reference.nullable(),
})

export const eventDetail = recordView
  .pick({ decisions: true, effects: true, findings: true, looks: true, answers: true })
  .extend({
    event: eventView,
    head: eventHead,
    /** What became of the event, as a sentence. */
    verdict: text,
    /** The result of its latest re-evaluation, which replaces its own decision. */
    redecided: z.strictObject({ kind: text, reason: text }).nullable(),
    /** The cause of an event that has failed and will be retried. It has no finding yet. */
    retrying: z.strictObject({ title: text, advice: text, order_id: text.nullable() }).nullable(),
    /** Whether its handler has failed, so that an operator can answer that its work was done by hand. */
    handler_fails: flag,
    /** The same for a hook that serves no sale, such as `refunded`. */
    hook_fails: flag,
    deliveries: z.array(deliveryView),
    waits: z.array(waitView),
    operations: z.array(operationDetail),
    /** The operation that caused the event at the provider. */
    caused_by: reference.nullable(),
    timeline: z.array(timelineEntry),
  })
type EventDetail = View<typeof eventDetail>

/** Only the earliest deliveries are shown. */
export const shownDeliveries = 200

/** Reads an event; null when there is none with this key. */
export async function eventRecord(
  db: Database,
  key: string,
  sequenced: Sequenced,
  wordsOf: WordsOf = presentWordsOf(db, undefined),
): Promise<EventDetail | null> {
  const s = db.schema
  const own = await readRecord(db, null, [key], [], sequenced)
  const event = own.events.find((each) => each.event_key === key)
  if (event === undefined) return null
  const decisions = own.decisions.map((each) => each.decision_id)
  const askedSql = `select operation_id::text as operation_id from ${s}outbox_operations
        where decision_id = any ($1::bigint[]) order by sequence limit 200`
  const [head, deliveries, waits, effects, ids] = await Promise.all([
    queryOne(db, eventHead, { text: headSql(s), values: [key] }),
    queryView(db, deliveryView, { text: deliveriesSql(s), values: [key] }),
    readWaits(db, key),
    readEffectsOf(db, own.decisions),
    queryTexts(db, askedSql, [decisions]),
  ])
  const operations = await operationsAbout(db, { orderId: null, ids, eventKeys: [key] }, sequenced)
  const findings = await Promise.all(
    own.findings.map((each) => withPresentWords(db, wordsOf, each)),
  )
  const [cause] = own.decisions
    .filter(({ kind }) => kind !== 'canceled')
    .flatMap(({ evidence }) => textIn(evidence, 'operation') ?? [])
  return {
    event,
    head,
    deliveries,
    waits,
    effects,
    operations: operations.map(describeOperation),
    verdict: verdictOf(event, own),
    redecided: await lastRedecision(
      db,
      own.decisions.find(({ final }) => final),
    ),
    retrying: await readRetrying(db, event, wordsOf),
    handler_fails: await handlerFails(db, key),
    hook_fails: await sideHookFails(db, key),
    decisions: own.decisions,
    findings,
    looks: own.looks,
    answers: own.answers,
    caused_by: cause === undefined ? null : { kind: 'operation', id: cause },
    timeline: timelineOf({ ...own, effects, findings, operations }),
  }
}

async function readRetrying(
  db: Database,
  { event_key: key, state, attempts, last_error: error }: EventView,
  wordsOf: WordsOf,
): Promise<EventDetail['retrying']> {
  if (error === null || state === 'dead') return null
  const [row] = await db.query<Pick<Problem, 'failure'> & { code: FailureCode | null }>({
    text: `select ${eventFailureSql(db.schema, '$1::bigint')} as failure, ${codeSql('$3::text')} as code
      from (select ${eventCodeSql(db.schema, '$1::bigint')} as error_code) c
      where ${hasFailedSql('$2::integer', '$3::text', 'error_code')}`,
    values: [key, attempts, error],
  })
  if (row === undefined) return null
  const words = await wordsOf(failingEventProblem({ error, errorCode: row.code }, row.failure))
  return { ...words, order_id: row.failure?.order ?? null }
}

async function lastRedecision(
  db: Database,
  of: Readonly<Record<'decision_id' | 'kind', string>> | undefined,
): Promise<EventDetail['redecided']> {
  if (of?.kind !== 'skipped' && of?.kind !== 'contradicted') return null
  const next = await supersedingOf(db, of.decision_id)
  if (next === null) return null
  const { decision, kind, reason } = next
  return (await lastRedecision(db, { ...decision, kind })) ?? { kind, reason }
}

function headSql(s: string): string {
  return `select v.order_id, e.api_version, encode(e.body_sha256, 'hex') as body_sha256, e.body_bytes,
        exists (select from ${s}payloads p where p.event_key = e.event_key and p.received_on = (e.received_at at time zone 'UTC')::date)
          or exists (select from ${s}payloads_held h where h.event_key = e.event_key) as has_body,
        x.rearmed_by, r.rearmed_at,
        exists (select from ${s}inbox_batches b where e.event_key = any (b.event_keys))
          -- The marker of a chain also lists events that no worker has locked yet.
          and not exists (select from ${s}inbox_ready q where q.event_key = e.event_key and q.xmax::text = '0') as in_work
      from ${s}inbox_events e
      join ${s}webhook_inbox v on v.event_key = e.event_key
      left join ${s}inbox_dead x on x.event_key = e.event_key
      left join ${s}inbox_rearmed r on r.event_key = e.event_key
      where e.event_key = $1::bigint`
}

function deliveriesSql(s: string): string {
  return `select d.delivery_id, d.received_at, encode(d.body_sha256, 'hex') as body_sha256,
        d.body_sha256 = e.body_sha256 as same_body
      from ${s}inbox_events e
      join ${s}deliveries d on d.source_id = e.source_id and d.event_id = e.event_id
      where e.event_key = $1::bigint order by d.delivery_id limit ${shownDeliveries}`
}

async function readWaits(db: Database, key: string): Promise<EventDetail['waits']> {
  const s = db.schema
  return queryView(db, waitView, {
    text: `select w.kind, w.name,
        case when n.source_id is not null then concat_ws(':', n.provider, n.provider_account, n.environment) end as source
      from ${s}inbox_waits w left join ${s}sources n on n.source_id = w.source_id
      where w.event_key = $1::bigint order by w.kind, w.name limit 100`,
    values: [key],
    computed: ({ kind, name }) => ({ about: kind === 'order' ? { kind, id: name } : null }),
  })
}

/** What became of it, as a sentence. */
function verdictOf(event: EventView, record: OrderRecord): string {
  const last = record.decisions.findLast((each) => each.event_key === event.event_key)
  if (event.state === 'processed' || event.state === 'ignored')
    return last === undefined ? event.state : `${last.kind}: ${last.reason}`
  if (event.state === 'deferred') return `waits for ${event.waits_for}`
  if (event.state === 'dead') return `processing failed: ${event.last_error}`
  const after = event.last_error === null ? '' : ` after ${event.last_error}`
  return event.waits_for === null
    ? `not processed yet${after}`
    : `waits for ${event.waits_for}${after}`
}
