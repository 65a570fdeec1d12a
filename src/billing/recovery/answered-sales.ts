/**
 * Decides a recorded sale again when the owner's answer about it has changed. The decision needs the provider's record,
 * so `sale_reviews` keeps the sale until that has happened, and reconciliation finishes what a command could not.
 */
import { randomUUID } from 'node:crypto'
import type { InjectedEvent, NewEvent } from '../../engine/inbox/inject.ts'
import { isBilledDeliveredSql, type HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { skipMalformed } from '../../recovery/reconciliation/recover/queue-fetches.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { viewEffects } from '../../engine/workflow/fold/fold-context.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import { commandEvent } from '../import/commands.ts'
import { isServedByOrdersSql } from '../import/sync.ts'
import { productOf, type Catalogue } from '../rules/catalogue.ts'
import { findOpening, identityOf } from '../rules/openings.ts'
import { workflowName } from '../rules/routing.ts'
import { advancesOf } from '../rules/sale/advances.ts'
import { isFee } from '../rules/sale/fees.ts'
import { recordOf } from '../rules/sale/record.ts'

const returnedStates: readonly string[] = ['refunded', 'lost']

/** SQL for the orders of the recorded sales that have one of the ids which `ids` selects as `(scope, id)`. */
function recordedSalesSql(s: string, ids: string): string {
  return `select e.order_id from (${ids}) k(scope, id)
    cross join lateral (select order_id from ${s}fulfillment_effects where effect_type = 'sale' and order_id = any (
      (k.scope || ':sale:' || k.id) || array(select p.order_id from ${s}sources n join ${s}ledger_payments p using (source_id)
        where n.provider = k.scope and p.payment_id = k.id and starts_with(p.order_id, k.scope || ':sale:'))) offset 0) e`
}

/** The orders of billing's recorded sales among these deliveries. */
export async function recordedSales(
  s: string,
  tx: Pick<Executor, 'query'>,
  deliveries: readonly HandDelivery[],
): Promise<string[]> {
  const ids = deliveries.flatMap(({ scope, sale, objects }) =>
    [sale, ...objects].map((id) => ({ scope, id })),
  )
  const rows = await tx.query<{ order_id: string }>({
    text: `${recordedSalesSql(s, 'select * from unnest($1::text[], $2::text[])')} group by 1 order by 1`,
    values: [ids.map(({ scope }) => scope), ids.map(({ id }) => id)],
  })
  return rows.map(({ order_id: id }) => id)
}

/** Whether billing has given the rest of one of these sales, and no undo has reversed that yet. */
export async function hasAdvance(
  db: Database,
  deliveries: readonly HandDelivery[],
): Promise<boolean> {
  const orders = await readOrders(db.schema, db, await recordedSales(db.schema, db, deliveries))
  return [...orders.values()].some(({ effects }) => advancesOf(viewEffects(effects, [])).length > 0)
}

/** SQL for the orders of the recorded sales with the answer "Give the rest". */
export function restSalesSql(s: string): string {
  return recordedSalesSql(
    s,
    `select scope, object_id from ${s}hand_deliveries
      where (scope, sale) in (select scope, sale from ${s}hand_deliveries where given is not null)`,
  )
}

export async function queueReviews(
  s: string,
  tx: Pick<Executor, 'query'>,
  orderIds: readonly string[],
): Promise<void> {
  if (orderIds.length === 0) return
  await tx.query({
    text: `insert into ${s}sale_reviews (order_id) select unnest($1::text[]) order by 1
      on conflict (order_id) do update set event_key = null, attempts = 0`,
    values: [orderIds],
  })
}

/** Whether the review of one of these sales has no event yet, because its provider could not be read. */
export async function awaitsReview(
  db: Database,
  deliveries: readonly HandDelivery[],
): Promise<boolean> {
  const s = db.schema
  const rows = await db.query({
    text: `select from ${s}sale_reviews r join ${s}orders o using (order_id)
      where order_id = any ($1::text[]) and r.event_key is null and o.state <> all ($2::text[])`,
    values: [await recordedSales(s, db, deliveries), returnedStates],
  })
  return rows.length > 0
}

interface Review {
  readonly id: string
  readonly sourceId: number
  /** The event of its latest attempt. */
  readonly eventKey: string | null
  /** Its answer has changed, and no event has followed that yet. */
  readonly isNew: boolean
  readonly hasAnswer: boolean
  /** Billing must not grant it. */
  readonly isWithheld: boolean
  readonly mergedInto: string | null
}

/**
 * A sale with the answer "Give the rest" needs no row to be found: a worker of 0.11.0 withholds it, and its price may
 * join the catalogue later. A review that keeps changing nothing is repeated only daily.
 */
function reviewsSql(s: string): string {
  return `select o.order_id as id, o.source_id as "sourceId", r.event_key::text as "eventKey",
      r.order_id is not null and r.event_key is null as "isNew", rest.order_id is not null as "hasAnswer",
      ${isBilledDeliveredSql(s, 'o.order_id')} or ${isServedByOrdersSql(s, '$3', '$2')} as "isWithheld",
      (select into_subject from ${s}subject_merges where from_subject = o.subject) as "mergedInto"
    from ${s}sale_reviews r full join (select distinct order_id from (${restSalesSql(s)}) x) rest using (order_id)
    cross join lateral (select * from ${s}orders where order_id = coalesce(r.order_id, rest.order_id) offset 0) o
    where o.workflow = $1 and o.provider_account = $2 and ($4::text[] is null or o.order_id = any ($4::text[]))
      and (r.order_id is not null or (select count(*) filter (where effect_type = 'item' and not data ? 'isSupplement')
        < max(jsonb_array_length(data -> 'lines')) filter (where effect_type = 'sale') from ${s}fulfillment_effects e where e.order_id = o.order_id))
      and (r.event_key is null or (r.attempts < 3 or r.asked_at < now() - interval '1 day')
        and exists (select from ${s}ledger_decisions d where d.event_key = r.event_key and d.final))
    order by 1`
}

/** Stores an event for each of the source's sales that does not show its answer yet, and returns those events. */
export async function reviewSales(
  db: Database,
  catalogue: Catalogue,
  { source, client }: Pick<SourceRun, 'source' | 'client'>,
  insert: (tx: Executor, events: readonly InjectedEvent[]) => Promise<readonly NewEvent[]>,
  only: readonly string[] | null = null,
): Promise<NewEvent[]> {
  const s = db.schema
  const { provider, billing: adapter, records } = source.source
  if (adapter === undefined || !catalogue.byId.has(source.name)) return []
  const reviews = await db.query<Review>({
    text: reviewsSql(s),
    values: [workflowName(provider, 'sale'), source.account, provider, only],
  })
  if (reviews.length === 0) return []
  const orders = await readOrders(
    s,
    db,
    reviews.map(({ id }) => id),
  )
  const stored: NewEvent[] = []
  for (const review of reviews) {
    const order = orders.get(review.id) as OrderLedger
    const undoes = mustUndo(order, review)
    const sale = recordOf(order)?.sale
    if (sale === undefined || !(undoes || mustGrant(catalogue, source.name, order, review))) {
      // An answer that has changed meanwhile has emptied the key.
      await db.query({
        text: `delete from ${s}sale_reviews where order_id = $1 and event_key is not distinct from $2::bigint`,
        values: [order.id, review.eventKey],
      })
      continue
    }
    // The review waits, because the sale is due after all if its refund fails.
    if (!undoes && returnedStates.includes(order.state)) continue
    const reference = { kind: sale.record, id: order.id.replace(/^[^:]+:sale:/, '') }
    const found = await client.fetch({ ...reference, account: source.account }).catch(skipMalformed)
    const opening = found && findOpening(adapter.sales, identityOf(source), records.eventsOf(found))
    if (!opening) continue
    const event = commandEvent(opening, {
      action: 'sync',
      run: randomUUID(),
      problem: 'unknown_price',
      review: undoes ? 'undo' : 'grant',
      mergedInto: review.mergedInto ?? undefined,
    })
    await db.transaction(async (tx) => {
      const inserted = await insert(tx, [{ sourceId: review.sourceId, event }])
      await tx.query({
        text: `insert into ${s}sale_reviews as r (order_id, event_key, attempts) values ($1, $2::bigint, 1)
          on conflict (order_id) do update set event_key = excluded.event_key, attempts = r.attempts + 1, asked_at = now()`,
        values: [order.id, inserted[0]?.eventKey.toString() ?? null],
      })
      stored.push(...inserted)
    })
  }
  return stored
}

function mustUndo({ effects }: OrderLedger, { hasAnswer, isWithheld }: Review): boolean {
  return !hasAnswer && !isWithheld && advancesOf(viewEffects(effects, [])).length > 0
}

/** A new review also decides a line whose price is unknown, because that reopens its problem. */
function mustGrant(
  catalogue: Catalogue,
  source: string,
  order: OrderLedger,
  { isNew, hasAnswer, isWithheld }: Review,
): boolean {
  const record = recordOf(order)
  if (record === undefined || isWithheld) return false
  if (hasAnswer && order.state === 'disputed') return false
  const { sale, items } = record
  if (order.subject === null && (sale.app ?? catalogue.app) !== catalogue.app) return false
  return sale.lines.some(
    (line) =>
      !items.some((item) => item.line === line.id) &&
      !isFee(catalogue, source, sale, line) &&
      (isNew || productOf(catalogue, source, line) !== undefined),
  )
}
