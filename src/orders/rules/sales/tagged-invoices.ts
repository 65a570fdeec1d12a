/**
 * Reports a paid invoice with a row's tag, if no payment of it can count for the row. Either nothing is fetched,
 * because the options for sales are off, or the invoice has no payment, as when the customer's credit paid it.
 */
import { NotYet, type BuiltInSql } from '../../../engine/workflow/define/built-in.ts'
import type { Decision } from '../../../engine/workflow/decision.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import type { AnyEvent, AnyHandler, DecideInput } from '../../../engine/workflow/workflow.ts'
import { sum } from '../facts/amounts.ts'
import type { OrdersSetup } from '../options/setup.ts'
import type { AppRows } from '../rows/app-rows.ts'
import { bodyOf, unopened } from './events.ts'

interface TaggedInvoice {
  readonly row: string
  /** What the provider has collected for it, in minor units. Undefined for a checkout, which is never a receipt. */
  readonly collected: string | undefined
}

/** A checkout's receipt does not name its payment, but it has the same amount and is paid within this time. */
const receiptMs = 120_000

/** Handles the announcements of a configuration that has neither `creates` nor `fetchSale`. */
export function reportingHandler(setup: OrdersSetup): Pick<AnyHandler, 'lookup' | 'decide'> {
  const invoiceOf = (event: AnyEvent): TaggedInvoice & { readonly sale: string } => {
    const { object, tagged = '', receiptAmount } = bodyOf(event)
    return { sale: object, row: tagged, collected: receiptAmount }
  }
  return {
    async lookup(sql, inputs) {
      const results: { isExplained: boolean }[] = []
      for (const { event } of inputs)
        results.push({ isExplained: await rowExplains(sql, setup.rows, event, invoiceOf(event)) })
      return results
    },
    decide: ({ event, context }: DecideInput & { readonly context?: { isExplained: boolean } }) =>
      context?.isExplained === true
        ? unopened('the order was paid in another way')
        : reportInvoice(setup, event, invoiceOf(event)),
  }
}

/**
 * Whether the invoice needs no finding. A paid row alone explains nothing: if a card has paid it, the invoice is a
 * second payment.
 */
export async function rowExplains(
  sql: BuiltInSql,
  rows: AppRows,
  event: AnyEvent,
  { row, collected }: TaggedInvoice,
): Promise<boolean> {
  await rows.shape(sql)
  const id = rows.canonical(row)
  const state = (await rows.read(sql, [id])).get(id)?.state
  // Only a tagged invoice's event says how it was settled. A checkout that has no payment was paid from credit.
  const { receiptAmount, usedCredit = receiptAmount === undefined } = bodyOf(event)
  // It was canceled by a credit note or marked as paid, so the buyer has given nothing through the provider.
  if (collected === '0' && !usedCredit) return state !== 'open'
  // `confirm` dates a debit by its start, so the time at which a payment was recorded counts too.
  const payments = await sql.query<{ amount: string; is_near: boolean }>({
    text: `select p.amount::text, abs(extract(epoch from p.recorded_at) * 1000 - $2::bigint) <= ${receiptMs}
        or exists (select from ${sql.schema}fulfillment_effects c where c.order_id = p.order_id and c.effect_type = 'captured'
          and c.data ->> 'payment' = p.payment_id and abs((c.data ->> 'madeMs')::numeric - $2::bigint) <= ${receiptMs}) as is_near
      from ${sql.schema}ledger_payments p where p.order_id = $1`,
    values: [id, Number(event.occurredAt ?? event.receivedAt)],
  })
  // The app has settled the row itself, probably for this invoice.
  if (payments.length === 0) return state === 'paid' || state === 'external'
  // It is the receipt of a recorded payment, or the row's installments were attached to it.
  return (
    payments.some(({ amount, is_near: isNear }) => isNear && amount === collected) ||
    (payments.length > 1 && String(sum(payments.map(({ amount }) => BigInt(amount)))) === collected)
  )
}

export const unfetchedReason =
  'a paid invoice has the tag, but its payment does not: settle the row yourself, or refund the invoice if another payment has paid the row, and set orders.fetchSale to count such payments'

export function reportInvoice(
  { rowWaitMs }: OrdersSetup,
  event: AnyEvent,
  { row, sale, collected }: TaggedInvoice & { readonly sale: string },
): Decision {
  // The event of a payment that explains the invoice may still be under way.
  const leftMs = event.receivedAt.getTime() + rowWaitMs - Date.now()
  if (leftMs > 0) throw new NotYet(`waits for a payment of order ${row}`, leftMs)
  const reason =
    collected === '0'
      ? 'an invoice with the tag was settled without a payment, as from credit: settle the row yourself, or return the credit if the row was already paid'
      : unfetchedReason
  return unopened(reason, {
    findings: [finding('payment_without_order', `sale:${sale}`, { row, sale, reason })],
  })
}
