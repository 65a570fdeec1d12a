/** A payment counts for one order. If billing or a deposit's order has it already, its sale is held without it. */
import type { BuiltInSql } from '../../../workflow/built-in.ts'
import { checkedPayment } from '../route/read-report.ts'
import { largest, sum } from '../facts/order-facts.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { refundedOf } from '../options/payment-records.ts'
import type { SaleParts, Terms } from './events.ts'

export async function withoutTakenPayments(
  sql: BuiltInSql,
  sourceId: number,
  judged: SaleParts,
): Promise<SaleParts> {
  const whole = judged.parts[0]?.terms
  if (whole === undefined || whole.isForeign || whole.payments === 0) return judged
  const payments = judged.parts.map((part) => checkedPayment(part['payment'] as ProviderPayment))
  const owners = await sql.query<{ payment: string; id: string; workflow: string }>({
    text: `select k.id as payment, o.order_id as id, o.workflow from unnest($2::text[]) as k(id)
      cross join lateral (select o.order_id, o.workflow from ${sql.schema}ledger_payments p
        join ${sql.schema}orders o on o.order_id = p.order_id
        where p.source_id = $1 and p.payment_id = k.id collate "C" offset 0) o order by 1`,
    values: [sourceId, payments.map(({ id }) => id)],
    repeated: true,
  })
  // The order of a sale's only payment is that sale's order, even under another id.
  const others = owners.filter(
    ({ id, workflow }) =>
      workflow !== ordersWorkflowName || (whole.payments > 1 && !whole.names.includes(id)),
  )
  if (others.length === 0) return judged
  const isTaken = payments.map(({ id }) => others.some(({ payment }) => payment === id))
  const taken = payments.filter((_, index) => isTaken[index])
  const own = judged.parts.filter((_, index) => !isTaken[index])
  const areRefunded = taken.every((each) => refundedOf(each, 'succeeded') === each.amount?.amount)
  if (own.length === 0 && areRefunded)
    return { reason: 'other orders have the payments, which were refunded', parts: [] }
  const listed = others.map(({ payment, id }) => `order ${id} has payment ${payment}`).join(', ')
  const reason = `${listed}, so this order cannot follow refunds or disputes of that money`
  const rest = BigInt(whole.total) - sum(taken.map(({ amount }) => amount?.amount ?? 0n))
  const terms: Terms = {
    ...whole,
    total: String(own.length === 0 ? 0n : largest([rest, 0n])),
    payments: own.length,
    refusal: [whole.refusal, whole.doubt, reason].filter(Boolean).join('; '),
  }
  return {
    ...judged,
    parts: own.length > 0 ? own.map((part) => ({ ...part, terms })) : [{ terms }],
  }
}
