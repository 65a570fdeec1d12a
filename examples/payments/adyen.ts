/**
 * Adyen's payments for `orders`. Adyen signs a payment's `reference`
 * but not its metadata, so set `reference` to `hookledger.orders.tag(id).hookledger_order`.
 * `idOf` receives any other reference as `metadata.merchantReference`.
 *
 * There is no reconciliation or `confirm`, because Adyen's Checkout API cannot fetch or list payments.
 *
 * `CAPTURE_FAILED` becomes a dead letter and leaves the order as it is, because Adyen often captures again by itself.
 * Check the payment in the Customer Area. Dismiss the problem if the money has arrived, and otherwise take the order back.
 */
import {
  NotDone,
  PermanentError,
  type Money,
  type PaymentRequest,
  type Payments,
  type ProviderDispute,
  type ProviderPayment,
} from 'hookledger'
import { amountsWith } from './amounts.ts'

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
  /** Set it if the merchant account captures manually, and all its payment methods support that. */
  manualCapture?: boolean
}

const { toMoney, toValue } = amountsWith({ CLP: 2, CVE: 0, IDR: 0, UGX: 0 })

const disputeStatuses: Record<string, ProviderDispute['status']> = {
  NOTIFICATION_OF_CHARGEBACK: 'open',
  CHARGEBACK: 'lost',
  CHARGEBACK_REVERSED: 'won',
  SECOND_CHARGEBACK: 'lost',
  PREARBITRATION_WON: 'won',
  PREARBITRATION_LOST: 'lost',
  SCHEME_ARBITRATION_WON: 'won',
  SCHEME_ARBITRATION_LOST: 'lost',
}
const refunds = ['REFUND', 'CANCEL_OR_REFUND']
const failedRefunds = ['REFUND_FAILED', 'REFUNDED_REVERSED']
const cancellations = ['CANCELLATION', 'TECHNICAL_CANCEL', 'EXPIRE']

function translate(item: Notification, manualCapture: boolean): ProviderPayment | null {
  const { eventCode, pspReference, merchantReference } = item
  const amount = toMoney(item.amount.value, item.amount.currency)
  const isSuccess = item.success === 'true'
  const id = item.originalReference || pspReference
  if (eventCode === 'AUTHORISATION') {
    const tag = /^[\w.-]+:./.test(merchantReference) && { hookledger_order: merchantReference }
    const payment = { id: pspReference, metadata: { merchantReference, ...tag } }
    if (!isSuccess) return { ...payment, status: 'failed' }
    return manualCapture
      ? { ...payment, status: 'processing', authorized: amount }
      : { ...payment, status: 'paid', amount }
  }
  if (eventCode === 'CAPTURE') {
    if (isSuccess) return { id, status: 'paid', amount, authorized: amount }
    // The payment is still authorized, so only a dead letter can tell someone.
    throw new PermanentError(
      'Adyen rejected the capture: capture or cancel the payment in the Customer Area',
    )
  }
  // Adyen accepts every refund request, and rejects it later with `success: false`.
  if (refunds.includes(eventCode) || (isSuccess && failedRefunds.includes(eventCode))) {
    const status = isSuccess && refunds.includes(eventCode) ? 'succeeded' : 'failed'
    return { id, refunds: [{ id: pspReference, amount, status, operationId: merchantReference }] }
  }
  if (!isSuccess) return null
  // Adyen often captures again by itself, but no signed field tells that capture from a repeat of the failed one.
  if (eventCode === 'CAPTURE_FAILED')
    throw new PermanentError(
      'The capture failed, and Adyen may retry it: check the payment in the Customer Area, and take the order back if the money does not arrive',
    )
  const verdict = disputeStatuses[eventCode]
  // All stages of a payment's chargeback count as one dispute, so that the latest one decides.
  if (verdict) return { id, disputes: [{ id: 'chargeback', status: verdict, amount }] }
  if (manualCapture && cancellations.includes(eventCode))
    return { id, status: 'failed', canceled: true }
  // The payment was counted, but its money never arrives.
  return { id, disputes: [{ id: 'uncaptured', status: 'lost' }] }
}

/** Adyen's Checkout API cannot fetch or list payments, so there is no `confirm`, lookup or recovery of lost webhooks. */
export function adyenPayments({
  merchantAccount,
  apiKey,
  apiBase,
  manualCapture = false,
}: AdyenAccount): Payments<Notification> {
  async function post(action: string, { id, key, signal }: PaymentRequest, body: object = {}) {
    const response = await fetch(`${apiBase}/payments/${encodeURIComponent(id)}/${action}`, {
      method: 'POST',
      headers: { 'x-api-key': apiKey, 'idempotency-key': key, 'content-type': 'application/json' },
      body: JSON.stringify({ merchantAccount, ...body }),
      signal,
    })
    const result = (await response.json()) as { pspReference: string; message?: string }
    if (response.ok) return { id: action === 'refunds' ? result.pspReference : id }
    const text = `Adyen returned ${response.status}: ${result.message ?? 'no reason'}`
    if (response.status === 429) throw new NotDone(text)
    const isRejected =
      [400, 401, 403, 422].includes(response.status) &&
      response.headers.get('transient-error') !== 'true'
    throw isRejected ? new PermanentError(text) : new Error(text)
  }
  const contract = { idempotency: 'key' } as const
  const amountOf = (amount: Money) => ({ currency: amount.currency, value: toValue(amount) })
  return {
    types: [
      'AUTHORISATION',
      ...(manualCapture ? ['CAPTURE'] : []),
      'CAPTURE_FAILED',
      ...refunds,
      ...failedRefunds,
      ...cancellations,
      ...Object.keys(disputeStatuses),
    ],
    read: (item) =>
      item.merchantAccountCode === merchantAccount ? translate(item, manualCapture) : null,
    refund: {
      contract,
      call: async (request) =>
        post('refunds', request, {
          amount: amountOf(request.amount),
          reference: request.operationId,
        }),
    },
    // Adyen releases the rest of a partial capture, unless the account has multiple partial captures enabled.
    ...(manualCapture && {
      capture: {
        contract,
        call: async (request) => post('captures', request, { amount: amountOf(request.amount) }),
      },
      cancel: { contract, call: (request) => post('cancels', request) },
    }),
  }
}
