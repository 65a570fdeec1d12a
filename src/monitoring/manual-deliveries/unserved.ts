/**
 * The paid sales of `orders` and billing that are not served, because their code fails, they wait for their user, or
 * their price is unknown. Dismissing such a sale's problem does not keep it from being delivered.
 */
import { phrases } from '../../base/core/stored-phrases.ts'
import { readSubjectWaits } from '../../billing/checks/subject-waits.ts'
import { noSubject } from '../../billing/rules/subject.ts'
import { isBilledDeliveredSql } from '../../engine/ledger/hand-deliveries.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { reportsPayment } from './trace.ts'

export interface UnservedSale {
  /** The id of its order, which `payments delivered` accepts. */
  readonly order: string
  /** It waits for its user. */
  readonly waits: boolean
  /** What fails is a handler that runs beside `orders` or billing. */
  readonly isHandler: boolean
}

/** Those with one of these orders or events. */
export async function unservedSales(
  db: Database,
  orderIds: readonly string[],
  eventKeys: readonly string[] = [],
): Promise<UnservedSale[]> {
  const s = db.schema
  const effect = (type: string): string =>
    `(select count(*) from ${s}fulfillment_effects f where f.order_id = x.order_id and f.effect_type = '${type}')`
  // An order shows its delivery by hand until the event that takes it back succeeds.
  const isUndo = `exists (select from ${s}inbox_events e where e.event_key = x.event_key and starts_with(e.event_id, 'undelivered:'))`
  const rows = await db.query<UnservedSale & { type: string | null }>({
    text: `select x.order_id as "order", x.waits, (x.hook like '${phrases.handlerOf} %') is true as "isHandler",
        (select event_type from ${s}inbox_events e where e.event_key = x.event_key) as type
      from (select event_key, order_id, hook, false as waits from (select event_key, order_id, hook, workflow from ${s}inbox_dead
          union all select event_key, order_id, hook, workflow from ${s}inbox_delayed) x
          where (order_id = any ($1::text[]) or event_key = any ($2::bigint[])) and case when workflow = '${ordersWorkflowName}'
            then ${effect('fulfillment')} = ${effect('fulfillment:reversed')} or ${isUndo}
            else workflow like 'billing-%-sale' and (${effect('item')} = 0 or event_key in (select event_key from ${s}sale_reviews)) end
        union all select event_key, w.name, null, true from ${s}inbox_deferred d join ${s}inbox_waits w using (event_key)
          where (w.name = any ($1::text[]) or event_key = any ($2::bigint[])) and w.kind = 'order' and w.source_id = 0
            and w.name like '%:sale:%' and d.at_deadline = 'finding' and d.waits_for ~ '${noSubject}'
        union all select null, order_id, null, false from ${s}findings
          where order_id = any ($1::text[]) and order_id like '%:sale:%' and kind || '' = 'unknown_price' and state <> 'closed') x
      where not ${isBilledDeliveredSql(s, 'x.order_id')} order by 1, x.event_key`,
    values: [orderIds, eventKeys],
  })
  return rows.flatMap(({ type, ...sale }) => (type === null || reportsPayment(type) ? sale : []))
}

export interface SaleProblem {
  readonly kind: string
  readonly order_id: string | null
  readonly event_key: string | null
}

/** The sales that these problems are about. One problem covers all that waits for one user. */
export async function unservedOf(
  db: Database,
  problems: readonly SaleProblem[],
): Promise<UnservedSale[]> {
  const having = (kind: string, column: 'order_id' | 'event_key'): string[] =>
    problems.flatMap((each) => (each.kind === kind ? (each[column] ?? []) : []))
  const waiting = having('wait_overdue', 'event_key')
  const waits = waiting.length === 0 ? [] : await readSubjectWaits(db.schema, db)
  const orders = [
    ...having('unknown_price', 'order_id'),
    ...waits.flatMap(({ first, orderIds }) =>
      waiting.includes(String(first.key)) ? orderIds : [],
    ),
  ]
  const keys = [...having('dead_event', 'event_key'), ...waiting]
  return orders.length + keys.length === 0 ? [] : unservedSales(db, orders, keys)
}

export function ordersIn(sales: readonly UnservedSale[]): string[] {
  return [...new Set(sales.map(({ order }) => order))]
}

const mostNotes = 20

/** What a dismissal must say about these sales. */
export function dismissalNotes(sales: readonly UnservedSale[]): string[] {
  const orders = ordersIn(sales)
  const notes = orders.slice(0, mostNotes).map((order) => {
    const command = `hookledger payments delivered ${order}`
    const ofHandler = sales.some((each) => each.order === order && each.isHandler)
      ? ` If you have done only its handler's work, run "${command} --handler" instead.`
      : ''
    return `The sale ${order} can still be delivered, because a dismissal does not stop its other events, reconciliation or a sync. If you have served its buyer, prevent that with "${command}".${ofHandler}`
  })
  const more = orders.length - mostNotes
  return more > 0 ? [...notes, `The same applies to ${more} more.`] : notes
}
