/** Who has answered that they delivered an order by hand, and when. */
import { z } from 'zod'
import { readTakenBack } from '../../billing/calls/answered-sale.ts'
import { orderScope } from '../../engine/ledger/hand-deliveries.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { queryView, text, time, type View } from '../shared/columns.ts'
import { takenBackNotes } from '../../monitoring/manual-deliveries/billing-notes.ts'
import { queryTexts } from '../shared/row-values.ts'

const storedAnswer = z.strictObject({
  /** The id under which the answer is stored, and which `--undo` takes. */
  sale: text,
  /** `refunded` says that nobody has delivered it, because its money went back. */
  choice: z.enum(['rest', 'myself', 'refunded']),
  actor: text.nullable(),
  at: time,
})

export const handDeliveryView = storedAnswer.extend({
  /** All of it in sentences, with what billing has taken back. */
  text,
})
export type HandDeliveryView = View<typeof handDeliveryView>

/** SQL for whether the row `h` of `hand_deliveries` is about this order. */
function coversSql(s: string, order: string): string {
  return `(h.scope, h.object_id) = ('${orderScope}', ${order}) or h.scope = any (array(select provider from ${s}sources))
    and h.object_id = any (array[${order}, split_part(${order}, ':sale:', 2)] || array(select payment_id from ${s}ledger_payments where order_id = ${order}))`
}

/** One for each answer about these orders. */
export async function readHandDeliveries(
  db: Database,
  orderIds: readonly string[],
): Promise<(HandDeliveryView & { order_id: string })[]> {
  const answered = await queryTexts(
    db,
    `select id from unnest($1::text[]) id where exists (select from ${db.schema}hand_deliveries h where ${coversSql(db.schema, 'id')} offset 0)`,
    [orderIds],
  )
  const found = new Map<string, HandDeliveryView & { order_id: string }>()
  for (const id of answered) {
    const answer = await readHandDelivery(db, id)
    if (answer) found.getOrInsert(answer.sale, { ...answer, order_id: id })
  }
  return [...found.values()]
}

/** The recorded order of each of these answered sales, by the id of its answer. */
export async function answeredOrders(
  db: Database,
  sales: readonly string[],
): Promise<Map<string, string>> {
  const s = db.schema
  const rows = await db.query<Record<'sale' | 'order_id', string>>({
    text: `select h.sale, min(o.order_id) as order_id from ${s}hand_deliveries h, lateral (
        select order_id from ${s}orders where order_id = any (array[h.object_id, h.scope || ':sale:' || h.object_id]) and state <> 'receipt'
        union all select order_id from ${s}ledger_payments
          where source_id = any (array(select source_id from ${s}sources where provider = h.scope)) and payment_id = h.object_id offset 0) o
      where h.sale = any ($1::text[]) group by h.sale`,
    values: [sales],
  })
  return new Map(rows.map(({ sale, order_id: order }) => [sale, order]))
}

export async function readHandDelivery(
  db: Database,
  orderId: string,
): Promise<HandDeliveryView | undefined> {
  const s = db.schema
  const [found] = await queryView(db, storedAnswer, {
    text: `select own.sale, a.actor, coalesce(a.acted_at, own.marked_at) as at,
        case when own.given is not null then 'rest' when a.details ? 'refunded' then 'refunded' else 'myself' end as choice
      from ${s}hand_deliveries h join ${s}hand_deliveries own on (own.scope, own.object_id, own.sale) = (h.scope, h.sale, h.sale)
      left join lateral (select * from ${s}operator_acts where target = 'order:' || own.sale and act = 'takings delivered'
        and details -> 'undo' = 'false' order by act_id desc limit 1) a on true
      where ${coversSql(s, '$1')}
      order by own.given is null, own.marked_at limit 1`,
    values: [orderId],
  })
  if (found === undefined) return undefined
  const who = `${found.actor === null ? '' : ` by ${found.actor}`} on ${found.at.slice(0, 16).replace('T', ' at ')} UTC`
  if (found.choice === 'refunded')
    return {
      ...found,
      text: `It was settled${who}, because it was refunded before it was delivered.`,
    }
  const order =
    found.choice === 'rest' ? (await readOrders(s, db, [orderId])).get(orderId) : undefined
  const taken = order && (await readTakenBack(db, order))
  const rest = taken
    ? ['Billing has given the rest.', ...takenBackNotes(taken)]
    : ['Billing has not given the rest yet.']
  const sentences = [`It was marked as delivered${who}.`, ...(found.choice === 'rest' ? rest : [])]
  return { ...found, text: sentences.join(' ') }
}
