/** Who has answered that they delivered an order by hand, and when. */
import { z } from 'zod'
import { readTakenBack } from '../../billing/calls/answered-sale.ts'
import { orderScope } from '../../engine/ledger/hand-deliveries.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { queryView, text, time, type View } from '../shared/columns.ts'
import { takenBackNotes } from '../../monitoring/manual-deliveries/billing-notes.ts'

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
      where (h.scope, h.object_id) = ('${orderScope}', $1) or h.scope = any (array(select provider from ${s}sources))
        and h.object_id = any (array[$1, split_part($1, ':sale:', 2)] || array(select payment_id from ${s}ledger_payments where order_id = $1))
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
