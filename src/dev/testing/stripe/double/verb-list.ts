/** Every export of this file becomes a method of `StripeVerbs`, without its first parameter. */
import type Stripe from 'stripe'
import type { Transaction } from './transaction.ts'

export {
  createCustomer,
  updateCustomer,
  createProduct,
  createPrice,
  updatePrice,
} from './catalog-verbs.ts'
export { setCard, attachMethod, detachMethod, saveCardInPortal } from './cards.ts'
export { createCoupon, discountCustomer } from './discounts.ts'
export { createSession, completeSession, declineSession, expireSession } from './checkout-verbs.ts'
export {
  asyncPaymentSucceeded,
  asyncPaymentFailed,
  captureSession,
  capturePayment as capturePaymentIntent,
} from './delayed-payments.ts'
export {
  createPaymentIntent,
  payPaymentIntent,
  requireAction,
  settlePaymentIntent,
  cancelPaymentIntent,
  updatePaymentIntent,
} from './payment-verbs.ts'
export {
  refund,
  succeedRefund,
  failRefund,
  cancelRefund,
  referenceRefund,
  updateRefund,
} from './refund-verbs.ts'
export { openDispute, closeDispute, escalateDispute, reverseDispute } from './dispute-verbs.ts'
export {
  createSubscription,
  renewSubscription,
  announceTrialEnd,
  giveUpPayment,
  expireSubscription,
  cancelSubscription,
} from './billing-verbs.ts'
export {
  changeSubscription,
  cancelAtPeriodEnd,
  pauseSubscription,
  pauseCollection,
  resumeSubscription,
} from './subscription-changes.ts'
export {
  createInvoice,
  payInvoice,
  attachPayment,
  detachPayment,
  voidInvoice,
  markUncollectible,
  missDueDate,
  invoicePendingItems,
  settleDebit,
} from './invoice-verbs.ts'
export { createCreditNote, voidCreditNote } from './credit-note-verbs.ts'
export { updateInvoice, advanceInvoice } from './invoice-drafts.ts'
export { createSchedule, updateSchedule, releaseSchedule, endPhase } from './schedule-verbs.ts'
export { createMeter, deactivateMeter, createMeterEvent } from './meters.ts'
export { createPaymentLink, openPaymentLink } from './payment-links.ts'
export { confirmSetupIntent } from './setup-intents.ts'
export { setTestClock } from './test-clocks.ts'

/** Makes an event of any type about any object: what the provider invents, or what nobody handles. */
export function emit(
  tx: Transaction,
  type: string,
  object: { id?: string; object: string },
): Stripe.Event {
  return tx.createEvent(type, object)
}
