/** A payment counts for one order. If another order has it already, a new sale is held without it, and a row's is reported. */
import type { BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import { heldPhrases } from '../held-reasons.ts'
import { checkedPayment } from '../route/read-report.ts'
import { largestOrZero, sum } from '../facts/amounts.ts'
import { ordersWorkflowName } from '../options/options.ts'
import type { ProviderPayment } from '../options/payments.ts'
import { refundedOf } from '../options/payment-records.ts'
import { saleName } from '../route/find-order.ts'
import type { SaleParts, Terms } from './events.ts'
import { twinsSql } from '../route/own-sources.ts'
import type { OrdersSetup } from '../options/setup.ts'

interface Owner {
  readonly payment: string
  /** The order that has the payment. */
  readonly id: string
  readonly workflow: string
  /** That order has this sale's checkout or invoice among its names. */
  readonly is_named: boolean
  /** That order began as one of the app's rows. */
  readonly is_row: boolean
}

export async function withoutTakenPayments(
  setup: OrdersSetup,
  sql: BuiltInSql,
  sourceId: number,
  judged: SaleParts,
): Promise<SaleParts> {
  const { tagged, parts } = judged
  const whole = parts[0]?.terms
  const hasPayments = whole ? !whole.isForeign && whole.payments > 0 : tagged && parts.length > 0
  if (!hasPayments) return judged
  const payments = parts.map((part) => checkedPayment(part['payment'] as ProviderPayment))
  const owners = await sql.query<Owner>({
    text: `with own as (select $1::integer as id union select unnest(ids) from (${twinsSql(setup)}) t where $1 = any (ids))
      select k.id as payment, o.order_id as id, o.workflow, exists (select from ${sql.schema}order_names n
        where n.source_id = any (array(table own)) and n.kind = '${saleName}' and n.name = any ($3::text[]) and n.order_id = o.order_id offset 0) as is_named,
        o.workflow = '${ordersWorkflowName}' and not exists (select from ${sql.schema}fulfillment_effects e
          where e.order_id = o.order_id and e.effect_type = 'sale' offset 0) as is_row
      from unnest($2::text[]) as k(id)
      cross join lateral (select o.order_id, o.workflow from ${sql.schema}ledger_payments p
        join ${sql.schema}orders o on o.order_id = p.order_id
        where p.source_id = any (array(table own)) and p.payment_id = k.id collate "C" limit 1) o order by 1`,
    values: [sourceId, payments.map(({ id }) => id), whole?.names ?? []],
    repeated: true,
  })
  if (whole !== undefined) return heldWithout(judged, whole, payments, owners)
  // Billing reports its own payments, as `fulfilled_twice`.
  const other = owners.find(
    ({ id, workflow }) => workflow === ordersWorkflowName && !tagged?.rows.includes(id),
  )
  if (tagged === undefined || other === undefined) return judged
  const reason = `order ${other.id} has payment ${other.payment}, so it cannot count for this row: settle the row yourself`
  return { uncounted: { row: tagged.rows[0], sale: tagged.sale, reason }, ...judged }
}

/**
 * Whether the owner is this sale's order, perhaps under another id. While the provider's lists lag, a sale can be
 * seen as its payment alone, or as its invoice alone. Two invoices or checkouts are always two sales, even if one
 * payment was moved between them.
 */
function isSameSale({ id, payment, workflow, is_named: isNamed }: Owner, sale: Terms): boolean {
  const isEitherBare = sale.names.length === 0 || (sale.payments === 1 && id === payment)
  return workflow === ordersWorkflowName && (isNamed || sale.names.includes(id) || isEitherBare)
}

function heldWithout(
  judged: SaleParts,
  whole: Terms,
  payments: readonly ProviderPayment[],
  owners: readonly Owner[],
): SaleParts {
  const others = owners.filter((each) => !isSameSale(each, whole))
  if (others.length === 0) return judged
  // The app has removed the tag from the checkout's payment since that paid its row. If the payment was attached to
  // the row's invoice instead, takings report the checkout, because `creates` has accepted it.
  if (whole.ids?.checkout && whole.payments === 1 && others[0]?.is_row)
    return { reason: `order ${others[0].id} has the payment of the checkout`, parts: [] }
  const isTaken = payments.map(({ id }) => others.some(({ payment }) => payment === id))
  const taken = payments.filter((_, index) => isTaken[index])
  const own = judged.parts.filter((_, index) => !isTaken[index])
  const areRefunded = taken.every((each) => refundedOf(each, 'succeeded') === each.amount?.amount)
  if (own.length === 0 && areRefunded)
    return { reason: 'other orders have the payments, which were refunded', parts: [] }
  const listed = others.map(({ payment, id }) => `order ${id} has payment ${payment}`).join(', ')
  const reason = `${listed}, so ${heldPhrases.takenPayment} of that money`
  const rest = BigInt(whole.total) - sum(taken.map(({ amount }) => amount?.amount ?? 0n))
  const terms: Terms = {
    ...whole,
    total: String(own.length === 0 ? 0n : largestOrZero([rest, 0n])),
    payments: own.length,
    refusal: [whole.refusal, whole.doubt, reason].filter(Boolean).join('; '),
  }
  return {
    ...judged,
    parts: own.length > 0 ? own.map((part) => ({ ...part, terms })) : [{ terms }],
  }
}
