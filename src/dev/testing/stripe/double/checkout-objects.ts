/**
 * Checkout sessions as Stripe's API writes them. The session's metadata is its own: the payment intent
 * gets `payment_intent_data.metadata` only, which is why so many intents name no order.
 */
import type Stripe from 'stripe'
import { defaults } from './object-defaults.ts'
import type { Metadata } from './object-kinds.ts'
import type { Transaction } from './transaction.ts'

/** What a session sells and to whom. */
export interface SessionInput {
  /** Minor units before the discount. */
  amount: number
  /** Minor units taken off; the whole amount makes a session that needs no payment. */
  discount: number
  currency: string
  clientReferenceId: string | null
  customerEmail: string | null
  customer: string | null
  metadata: Metadata
  /** Seconds until an unfinished session expires. */
  expiresInSeconds: number
  successUrl: string | null
}

/** A new, open session. */
export function buildSession(tx: Transaction, input: SessionInput): Stripe.Checkout.Session {
  const id = tx.id('checkout_session')
  return {
    ...defaults.session,
    id,
    adaptive_pricing: { enabled: false },
    amount_subtotal: input.amount,
    amount_total: input.amount - input.discount,
    cancel_url: null,
    client_reference_id: input.clientReferenceId,
    created: tx.now,
    currency: input.currency,
    customer: input.customer,
    customer_creation: input.customer === null ? 'if_required' : null,
    customer_details:
      input.customerEmail === null ? null : customerDetails(input.customerEmail, null),
    customer_email: input.customer === null ? input.customerEmail : null,
    expires_at: tx.now + input.expiresInSeconds,
    livemode: tx.livemode,
    managed_payments: null,
    metadata: input.metadata,
    payment_intent: null,
    payment_method_options: {},
    payment_method_types: ['card', 'us_bank_account'],
    payment_status: 'unpaid',
    status: 'open',
    success_url: input.successUrl,
    total_details: { amount_discount: input.discount, amount_shipping: 0, amount_tax: 0 },
    url: `${tx.origin ?? 'https://checkout.stripe.com'}/c/pay/${id}`,
  }
}

/** What the customer typed into the payment page. */
export function customerDetails(
  email: string,
  name: string | null,
): Stripe.Checkout.Session.CustomerDetails {
  return { ...defaults.session.customer_details!, email, name }
}
