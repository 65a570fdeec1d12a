/**
 * Adyen's payments for `orders`, on an account that captures immediately. Adyen signs a payment's `reference`
 * but not its metadata, so set `reference` to `hookledger.orders.tag(id).hookledger_order`.
 */
import {
  money,
  NotDone,
  PermanentError,
  type Payments,
  type ProviderDispute,
  type ProviderPayment,
} from 'hookledger'

/** The signed fields of a notification. */
interface Notification {
  eventCode: string
  success: string
  pspReference: string
  originalReference?: string
  merchantAccountCode: string
  merchantReference: string
  amount: { value: number; currency: string }
}

interface AdyenAccount {
  merchantAccount: string
  apiKey: string
  /** The Checkout API with its version, such as `https://checkout-test.adyen.com/v72`. */
  apiBase: string
}

const disputeStatuses: Record<string, ProviderDispute['status']> = {
  NOTIFICATION_OF_CHARGEBACK: 'open',
  CHARGEBACK: 'lost',
  CHARGEBACK_REVERSED: 'won',
  SECOND_CHARGEBACK: 'lost',
  PREARBITRATION_WON: 'won',
  PREARBITRATION_LOST: 'lost',
}
const refunds = ['REFUND', 'CANCEL_OR_REFUND']
const failedRefunds = ['REFUND_FAILED', 'REFUNDED_REVERSED']
/** After these, the authorized money never arrives. */
const losses = ['CAPTURE_FAILED', 'CANCELLATION', 'TECHNICAL_CANCEL', 'EXPIRE']

function translate(item: Notification): ProviderPayment | null {
  const { eventCode, pspReference } = item
  const amount = money(item.amount.value, item.amount.currency)
  if (eventCode === 'AUTHORISATION') {
    const metadata = { hookledger_order: item.merchantReference }
    return {
      id: pspReference,
      metadata,
      status: item.success === 'true' ? 'paid' : 'failed',
      amount,
    }
  }
  if (item.success !== 'true') return null
  const id = item.originalReference || pspReference
  if (losses.includes(eventCode)) return { id, disputes: [{ id: 'uncaptured', status: 'lost' }] }
  const verdict = disputeStatuses[eventCode]
  // All stages of a payment's chargeback count as one dispute, so that the latest one decides.
  if (verdict) return { id, disputes: [{ id: 'chargeback', status: verdict }] }
  return {
    id,
    refunds: [
      { id: pspReference, amount, status: refunds.includes(eventCode) ? 'succeeded' : 'failed' },
    ],
  }
}

/** Adyen's Checkout API cannot fetch or list payments, so there is no `confirm` and no recovery of lost webhooks. */
export function adyenPayments({
  merchantAccount,
  apiKey,
  apiBase,
}: AdyenAccount): Payments<Notification> {
  return {
    types: [
      'AUTHORISATION',
      ...refunds,
      ...failedRefunds,
      ...losses,
      ...Object.keys(disputeStatuses),
    ],
    read: (item) => (item.merchantAccountCode === merchantAccount ? translate(item) : null),
    refund: {
      contract: { idempotency: 'key' },
      async call({ id, amount, key, signal }) {
        const response = await fetch(`${apiBase}/payments/${encodeURIComponent(id)}/refunds`, {
          method: 'POST',
          headers: {
            'x-api-key': apiKey,
            'idempotency-key': key,
            'content-type': 'application/json',
          },
          body: JSON.stringify({
            merchantAccount,
            amount: { currency: amount.currency, value: Number(amount.amount) },
          }),
          signal,
        })
        if (response.ok) return { id: ((await response.json()) as Notification).pspReference }
        const text = `Adyen returned ${response.status}`
        if (response.status === 429) throw new NotDone(text)
        const isRejected =
          [400, 401, 403, 422].includes(response.status) &&
          response.headers.get('transient-error') !== 'true'
        throw isRejected ? new PermanentError(text) : new Error(text)
      },
    },
  }
}
