/**
 * Refunds and disputes as Stripe's API writes them.
 */
import type Stripe from 'stripe'
import { defaults } from './object-defaults.ts'
import type { Metadata } from './object-kinds.ts'
import type { Transaction } from './transaction.ts'

/** What is given back, and how far it has come. */
export interface RefundInput {
  /** Minor units. */
  amount: number
  metadata: Metadata
  reason: Stripe.Refund.Reason | null
  status: 'succeeded' | 'pending'
}

/** A new refund of a charge. */
export function buildRefund(
  tx: Transaction,
  charge: Stripe.Charge,
  input: RefundInput,
): Stripe.Refund {
  const type = charge.payment_method_details?.type ?? 'card'
  const settled = input.status === 'succeeded'
  return {
    ...defaults.refund,
    id: tx.id('refund'),
    amount: input.amount,
    balance_transaction: settled ? tx.id('transaction') : null,
    charge: charge.id,
    created: tx.now,
    currency: charge.currency,
    customer: charge.customer,
    destination_details:
      type === 'card'
        ? {
            type: 'card',
            card: {
              reference_status: 'pending',
              reference_type: 'acquirer_reference_number',
              type: 'refund',
            },
          }
        : { type },
    metadata: input.metadata,
    payment_intent: charge.payment_intent,
    payment_method: charge.payment_method,
    ...(!settled && { pending_reason: 'processing' }),
    reason: input.reason,
    status: input.status,
  }
}

/** A new dispute of a charge; an inquiry is a question of the bank that has taken no money yet. */
export function buildDispute(
  tx: Transaction,
  charge: Stripe.Charge,
  input: { amount: number; reason: string; inquiry: boolean },
): Stripe.Dispute {
  return {
    ...defaults.dispute,
    id: tx.id('dispute'),
    amount: input.amount,
    charge: charge.id,
    created: tx.now,
    currency: charge.currency,
    evidence: {
      ...defaults.dispute.evidence,
      billing_address: null,
      customer_email_address: null,
      customer_name: null,
    },
    evidence_details: {
      due_by: tx.now + 9 * 86_400,
      enhanced_eligibility: {},
      has_evidence: false,
      past_due: false,
      submission_count: 0,
      submission_method: 'not_submitted',
    },
    is_charge_refundable: input.inquiry,
    livemode: tx.livemode,
    payment_intent: charge.payment_intent,
    payment_method_details: {
      type: 'card',
      card: {
        brand: 'visa',
        case_type: input.inquiry ? 'inquiry' : 'chargeback',
        network: 'visa',
        network_reason_code: '10.4',
      },
    },
    reason: input.reason,
    status: input.inquiry ? 'warning_needs_response' : 'needs_response',
  }
}
