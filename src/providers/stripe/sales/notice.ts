/**
 * Which of Stripe's events complete a sale.
 *
 * Only Stripe has sales that create orders. To add them to another provider, follow this folder:
 *
 * 1. Add `saleTypes` and `saleOf` to its `payments`. They say from an event alone which object may be complete.
 * 2. Add `sale`, which fetches it with its payments. Every object of one sale must lead to the same `sale.id`, which
 *    becomes the order's id. Leave the members of `raw` empty, because they are Stripe's.
 * 3. Throw `RetryAfter` while a part may still appear, because an object is announced only once.
 * 4. Add the provider's ids to `isSaleId` in `src/orders`, so that a held sale gets the right advice.
 *
 * Reconciliation recovers a sale from the provider's list of events, and passes an event's id to `sale` after a
 * rollback. A provider without such a list, such as Mollie, must also announce its listed payments, or a lost webhook
 * loses the sale.
 */
import type { SaleNotice } from '../../../orders/rules/options/payments.ts'
import { metadataIn } from '../billing/fields.ts'
import { idIn, objectIn, textIn, type Json } from '../records/json-fields.ts'
import { invoiceOf } from '../records/stripe-facts.ts'
import { kindOfId } from '../records/stripe-kinds.ts'

export const saleTypes: readonly string[] = [
  'checkout.session.completed',
  'checkout.session.async_payment_succeeded',
  'invoice.paid',
  'payment_intent.succeeded',
]

export function saleOf(event: Json): SaleNotice | null {
  const object = objectIn(event, 'data', 'object')
  const [type, id] = [textIn(event, 'type') ?? '', textIn(object, 'id') ?? '']
  if (!saleTypes.includes(type) || id.length > 200 || kindOfId(id) === undefined) return null
  const metadata = metadataIn(object)
  if (type === 'invoice.paid')
    return {
      id,
      metadata,
      // An invoice that credit pays has collected nothing, but it is not free.
      isFree: Number(object['total']) <= 0,
      usedCredit: Number(object['ending_balance'] ?? NaN) > Number(object['starting_balance']),
      receiptAmount: String(object['amount_paid']),
    }
  if (type === 'payment_intent.succeeded') {
    // An invoice has its own event. A session with manual capture completes as unpaid, and has no later one.
    const isInvoices = invoiceOf(object) !== null && object['capture_method'] !== 'manual'
    return isInvoices ? null : { id, metadata, payment: id, isFree: false }
  }
  if (object['mode'] === 'setup' || object['payment_status'] === 'unpaid') return null
  const payment = idIn(object, 'payment_intent') ?? undefined
  return { id, metadata, payment, isFree: object['amount_total'] === 0 }
}

export function sessionMetadata(session: Json): Record<string, string> {
  const reference = textIn(session, 'client_reference_id')
  return { ...(reference !== null && { client_reference_id: reference }), ...metadataIn(session) }
}
