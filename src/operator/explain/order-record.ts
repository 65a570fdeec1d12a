/** Everything that is recorded about one order, or about events that belong to no order. */
import { z } from 'zod'
import type { Database } from '../../base/postgres/executor.ts'
import { failedEvents } from '../orders/failing.ts'
import { answersOf, answerView, gatheringEvents, looksOf, lookView } from '../events/looks.ts'
import { findingsAbout, findingView, isSeenByPasses } from '../findings/findings.ts'
import { repairsAbout, repairView, runsAt, runView } from '../findings/reconciliation.ts'
import { paidAtSql } from '../ledger/products.ts'
import {
  actNameSql,
  actView,
  decisionView,
  effectView,
  entitlementView,
  eventView,
  orderView,
  paymentView,
  type DecisionView,
  type EffectView,
  type EventView,
  type OrderView,
} from '../ledger/views.ts'
import { operationsAbout, type Sequenced } from '../outbox/operations.ts'
import { operationRecord } from '../outbox/views.ts'
import { count, json, queryView, type View } from '../shared/columns.ts'
import { counted, queryTexts, type Count } from '../shared/row-values.ts'

/** `request` is what a billing action asked for, such as its price and quantity. */
const recordedAct = actView.extend({ request: json.optional() })

export const recordView = z.strictObject({
  /** Null if the order was never opened, because the events that named it were refused. */
  order: orderView.nullable(),
  events: z.array(eventView),
  decisions: z.array(decisionView),
  payments: z.array(paymentView),
  effects: z.array(effectView),
  entitlements: z.array(entitlementView),
  operations: z.array(operationRecord),
  findings: z.array(findingView),
  acts: z.array(recordedAct),
  /** The provider's objects that the order follows, and the responses about them. */
  looks: z.array(lookView),
  answers: z.array(answerView),
  repairs: z.array(repairView),
  /** The reconciliation runs that saw these findings. */
  runs: z.array(runView),
  /** How many decisions are older than the newest `shownDecisions`. */
  omitted_decisions: count,
})
export type OrderRecord = View<typeof recordView>

/** How many decisions of one order are read, the newest. */
export const shownDecisions = 500

/** Reads what is recorded about an order (or null), and about further events and operations. */
export async function readRecord(
  db: Database,
  orderId: string | null,
  eventKeys: readonly string[],
  operationIds: readonly string[],
  sequenced: Sequenced,
): Promise<OrderRecord> {
  const { decisions, omitted } = await readDecisions(db, orderId, eventKeys)
  let waiting: string[] = []
  if (orderId !== null)
    for (const eventsOf of [waitingEvents, gatheringEvents, failedEvents])
      waiting = waiting.concat(await eventsOf(db, orderId))
  const operations = await operationsAbout(db, { orderId, ids: operationIds, eventKeys }, sequenced)
  const others = operations.filter((each) => orderId === null || each.order_id !== orderId)
  const findings = await findingsAbout(db, {
    orderId,
    eventKeys,
    operationIds: [...operationIds, ...others.map((each) => each.operation_id)],
  })
  const concerned = [...decisions, ...findings].flatMap((row) => row.event_key ?? [])
  const keys = [...new Set([...eventKeys, ...waiting, ...concerned])]
  const repairs = await repairsAbout(db, {
    orderId,
    findingIds: findings.map((finding) => finding.finding_id),
  })
  const targets = [
    ...(orderId === null ? [] : [`order:${orderId}`]),
    ...keys.map((key) => `event:${key}`),
    ...findings.map((finding) => `finding:${finding.finding_id}`),
    ...operations.map((operation) => `operation:${operation.operation_id}`),
  ]
  // When each finding was seen, and when it ended.
  const moments = findings
    .filter(isSeenByPasses)
    .flatMap((each) => [each.first_seen_at, each.last_seen_at].concat(each.closed_at ?? []))
  const ofOrder = async <Schema extends z.ZodObject>(
    view: Schema,
    text: string,
  ): Promise<View<Schema>[]> =>
    orderId === null ? [] : queryView(db, view, { text, values: [orderId] })
  return {
    order: orderId === null ? null : await readOrder(db, orderId),
    events: await readEvents(db, keys),
    decisions,
    payments: await ofOrder(
      paymentView,
      `select payment_id, amount, currency, applied, decision_id, recorded_at, ${paidAtSql(db.schema)} as paid_at
      from ${db.schema}ledger_payments p where order_id = $1 order by recorded_at, payment_id`,
    ),
    effects: await ofOrder(
      effectView,
      `select ${effectColumns}
      from ${db.schema}fulfillment_effects where order_id = $1 order by decision_id, effect_type, effect_reference`,
    ),
    entitlements: await ofOrder(
      entitlementView,
      `select subject, entitlement, quantity, valid_until, active, stated, granted_by, changed_by
      from ${db.schema}entitlements where order_id = $1 order by subject, entitlement`,
    ),
    operations,
    findings,
    acts: await actsAbout(db, targets),
    looks: orderId === null ? [] : await looksOf(db, orderId),
    answers: orderId === null ? [] : await answersOf(db, orderId),
    repairs,
    runs: await runsAt(db, moments),
    omitted_decisions: omitted,
  }
}

async function readDecisions(
  db: Database,
  orderId: string | null,
  eventKeys: readonly string[],
): Promise<{ decisions: DecisionView[]; omitted: Count }> {
  const columns = `d.decision_id, d.event_key, d.order_id, d.kind, d.final, d.from_state, d.to_state, d.reason,
    d.evidence::text as evidence, d.workflow_version, d.actor, d.attempts, d.decided_at`
  const rows = await queryView(db, decisionView, {
    text: `select * from (
        (select ${columns} from ${db.schema}ledger_decisions d where d.order_id = $1 order by d.decision_id desc limit ${shownDecisions + 1})
        union
        (select ${columns} from ${db.schema}ledger_decisions d where d.event_key = any ($2::bigint[]) and d.final)
        union
        (select ${columns} from ${db.schema}ledger_decisions d where d.event_key = any ($2::bigint[]) and not d.final)
      ) c order by decision_id desc limit ${shownDecisions + 1}`,
    values: [orderId, eventKeys],
  })
  const shown = rows.slice(0, shownDecisions).reverse()
  if (rows.length <= shownDecisions) return { omitted: 0, decisions: shown }
  const [all] = await db.query<{ decisions: string }>({
    text: `select count(*) as decisions from ${db.schema}ledger_decisions where order_id = $1`,
    values: [orderId],
  })
  return { omitted: Math.max(0, counted(all?.decisions) - shown.length), decisions: shown }
}

/** Events that wait for this order to change, or for one of its names. */
async function waitingEvents(db: Database, orderId: string): Promise<string[]> {
  const s = db.schema
  const sql = `select event_key from ${s}inbox_waits where kind = 'order' and name = $1
        and source_id in (select 0 union all select source_id from ${s}sources)
      union
      select w.event_key from ${s}order_names n
      join ${s}inbox_waits w on w.kind = n.kind and w.source_id = n.source_id and w.name = n.name
      where n.order_id = $1`
  return queryTexts(db, sql, [orderId])
}

async function readOrder(db: Database, orderId: string): Promise<OrderView | null> {
  const s = db.schema
  const [order] = await queryView(db, orderView, {
    text: `select o.order_id, o.workflow, o.state, coalesce(w.entitles, false) as entitles, o.subject, o.expected_amount,
        o.currency, o.provider_account, o.version, o.opened_at, o.updated_at,
        to_json(array(select json_build_object('kind', kind, 'name', name) from ${s}order_names
          where order_id = $1 and kind <> 'order' order by kind, name)) as names
      from ${s}orders o left join ${s}workflow_states w on w.workflow = o.workflow and w.state = o.state
      where o.order_id = $1`,
    values: [orderId],
  })
  return order ?? null
}

async function readEvents(db: Database, keys: readonly string[]): Promise<EventView[]> {
  if (keys.length === 0) return []
  const s = db.schema
  return queryView(db, eventView, {
    text: `select v.event_key, concat_ws(':', v.provider, v.provider_account, v.environment) as source, v.event_id, v.event_type,
        v.via, v.state, v.attempts, v.last_error, v.received_at, v.occurred_at, v.deliveries, l.last_delivered_at, l.bodies,
        v.waits_for, v.deadline_at, v.next_attempt_at
      from ${s}webhook_inbox v
      join ${s}inbox_events e on e.event_key = v.event_key
      left join lateral (
        select max(d.received_at) as last_delivered_at, count(distinct d.body_sha256) as bodies
        from ${s}deliveries d where d.source_id = e.source_id and d.event_id = e.event_id) l on true
      where v.event_key = any ($1::bigint[]) order by v.event_key`,
    values: [keys],
  })
}

const effectColumns =
  'effect_type, effect_reference, amount, currency, payment_id, data::text as data, decision_id, recorded_at'

/** The effects that these decisions made, by the key of their orders. */
export async function readEffectsOf(
  db: Database,
  decisions: readonly Pick<DecisionView, 'decision_id' | 'order_id'>[],
): Promise<EffectView[]> {
  const orders = decisions.flatMap(({ order_id: id }) => id ?? [])
  if (orders.length === 0) return []
  return queryView(db, effectView, {
    text: `select ${effectColumns} from ${db.schema}fulfillment_effects
      where order_id = any ($1::text[]) and decision_id = any ($2::bigint[])
      order by decision_id, effect_type, effect_reference`,
    values: [[...new Set(orders)], decisions.map((each) => each.decision_id)],
  })
}

/** The audit records of these targets, such as `operation:<id>`, oldest first. */
export async function actsAbout(
  db: Database,
  targets: readonly string[],
): Promise<View<typeof recordedAct>[]> {
  if (targets.length === 0) return []
  return queryView(db, recordedAct, {
    text: `select ${actNameSql('a')} as act, target, reason, actor, acted_at,
        case when details ? 'digest' then (details - 'digest')::text end as request
      from ${db.schema}operator_acts a where target = any ($1::text[]) order by act_id`,
    values: [targets],
  })
}
