/** Refunds, captures and cancels Stripe's PaymentIntents. */
import type Stripe from 'stripe'
import type {
  CaptureRequest,
  PaymentRequest,
  Payments,
  RefundRequest,
} from '../../orders/rules/payments.ts'
import type { Receipt } from '../../outbox/destination.ts'
import type { ProviderApi } from '../../workflow/provider-api.ts'
import { paymentCall } from '../payment-requests.ts'
import { metadataIn } from './billing/fields.ts'
import { listFor } from './billing/returns.ts'
import { operationMetadata, stripeContract } from './destination/stripe-objects.ts'

/** What refunds of `orders` do to a Connect charge. Each is sent only for a charge that has a transfer or a fee. */
export type StripeRefundParams = {
  /** Takes the refunded share of a destination charge back from the seller. */
  readonly reverse_transfer?: boolean
  /** Returns the refunded share of the application fee. */
  readonly refund_application_fee?: boolean
}

export interface StripeAccess {
  readonly calls: ProviderApi
  /** The account to name in a request, or empty for the API key's own. Throws for one that is not admitted. */
  readonly accountOf: (account: string | undefined) => string
  readonly refundParams: StripeRefundParams | undefined
}

export function stripeRequests({
  calls,
  accountOf,
  refundParams,
}: StripeAccess): Pick<Payments, 'refund' | 'capture' | 'cancel'> {
  const api = ({ account, signal }: PaymentRequest): Stripe =>
    calls.client(accountOf(account), signal) as Stripe
  const hasStatus =
    (...wanted: readonly string[]) =>
    async (request: PaymentRequest): Promise<Receipt | null> => {
      const intent = await api(request).paymentIntents.retrieve(request.id)
      return wanted.includes(intent.status) ? receiptOf(intent) : null
    }
  return {
    refund: {
      params: refundParams,
      ...paymentCall<RefundRequest>(calls, {
        contract: stripeContract,
        send: (request) => refund(api(request), request),
        async find(request) {
          const refunds = await listFor(api(request), 'refunds', request.id)
          const own = refunds.find(
            (each) => metadataIn(each)[operationMetadata] === request.operationId,
          )
          if (own) return { id: String(own['id']), status: String(own['status']) }
          // A key of another account gets an empty list too, but not the intent.
          await api(request).paymentIntents.retrieve(request.id)
          return null
        },
      }),
    },
    capture: paymentCall<CaptureRequest>(calls, {
      contract: stripeContract,
      // Stripe releases the rest unless `final_capture` is false.
      send: (request) =>
        api(request)
          .paymentIntents.capture(
            request.id,
            { amount_to_capture: Number(request.amount.amount) },
            { idempotencyKey: request.key },
          )
          .then(receiptOf),
      // Some payment methods are `processing` between the capture and its result.
      find: hasStatus('succeeded', 'processing'),
    }),
    cancel: paymentCall(calls, {
      contract: stripeContract,
      send: (request) =>
        api(request)
          .paymentIntents.cancel(request.id, {}, { idempotencyKey: request.key })
          .then(receiptOf),
      find: hasStatus('canceled'),
    }),
  }
}

async function refund(
  api: Stripe,
  { id, amount, key, operationId, params = {} }: RefundRequest,
): Promise<Receipt> {
  // The intent's fields are final after the capture, while the charge's transfer can appear later.
  const intent = Object.values(params).includes(true)
    ? await api.paymentIntents.retrieve(id)
    : undefined
  const body: Stripe.RefundCreateParams = { payment_intent: id, amount: Number(amount.amount) }
  if (operationId !== undefined) body.metadata = { [operationMetadata]: operationId }
  if (params['reverse_transfer'] === true && intent?.transfer_data) body.reverse_transfer = true
  if (params['refund_application_fee'] === true && intent?.application_fee_amount)
    body.refund_application_fee = true
  return receiptOf(await api.refunds.create(body, { idempotencyKey: key }))
}

function receiptOf({ id, status }: Stripe.PaymentIntent | Stripe.Refund): Receipt {
  return { id, status }
}
