/**
 * The kinds of objects that the simulated provider keeps, under the names that Stripe gives them in the
 * `object` field, with the SDK's own types: a builder that forgets a field does not compile.
 */
import type Stripe from 'stripe'

/** From the value of `object` to the type of the object. */
export interface ObjectKinds {
  'checkout.session': Stripe.Checkout.Session
  payment_intent: Stripe.PaymentIntent
  charge: Stripe.Charge
  refund: Stripe.Refund
  dispute: Stripe.Dispute
  customer: Stripe.Customer
  product: Stripe.Product
  price: Stripe.Price
  subscription: Stripe.Subscription
  invoice: Stripe.Invoice
  invoice_payment: Stripe.InvoicePayment
  credit_note: Stripe.CreditNote
  event: Stripe.Event
  'billing_portal.session': Stripe.BillingPortal.Session
  coupon: Stripe.Coupon
  discount: Stripe.Discount
  promotion_code: Stripe.PromotionCode
  /** Older SDKs lack this type, and users compile these declarations against theirs. */
  'product_catalog.trial_offer': {
    id: string
    object: 'product_catalog.trial_offer'
    price: unknown
  }
  invoiceitem: Stripe.InvoiceItem
  payment_method: Stripe.PaymentMethod
  subscription_schedule: Stripe.SubscriptionSchedule
  'billing.meter': Stripe.Billing.Meter
  'billing.meter_event': Stripe.Billing.MeterEvent & { id: string }
  'test_helpers.test_clock': Stripe.TestHelpers.TestClock
  payment_link: Stripe.PaymentLink
  setup_intent: Stripe.SetupIntent
  /** The options of a link's sessions. The id is `plan_<link>`. */
  link_plan: { id: string; object: 'link_plan'; session: object }
  session_plan: SessionPlan
  invoice_plan: InvoicePlan
  /** The id is `card_<customer or payment method>`. Older data directories have `declines` instead of `state`. */
  saved_card: {
    id: string
    object: 'saved_card'
    state?: CardState
    declines?: boolean
    isMissing?: boolean
    /** The test token that made a payment method, or that paid an intent. */
    token?: string
  }
  /** When a metered item got its price. The id is `usage_<item>_<price>`. */
  usage_start: { id: string; object: 'usage_start'; at: number }
  /** All lines of an invoice that has more than it embeds. The id is `lines_<invoice>`. */
  invoice_lines: { id: string; object: 'invoice_lines'; data: Stripe.InvoiceLineItem[] }
  /** The same for a credit note. */
  credit_note_lines: { id: string; object: 'credit_note_lines'; data: Stripe.CreditNoteLineItem[] }
  /** Prorations that the next invoice will include. The id is `pending_<subscription>`. */
  pending_lines: { id: string; object: 'pending_lines'; data: LineInput[] }
}

/** What happens when a saved payment method is charged. */
export type CardState = 'works' | 'declines' | 'authenticates' | 'debits' | 'disputes'

/** What a draft bills. The id is `plan_<invoice>`. */
interface InvoicePlan {
  id: string
  object: 'invoice_plan'
  lines: readonly LineInput[]
  period: { start: number; end: number }
  discount: number
  discounts: readonly string[]
  taxPercent?: number
}

/** One line of an invoice. */
export interface LineInput {
  /** A subscription item, or a one-time price. */
  item: Pick<Stripe.SubscriptionItem, 'id' | 'price' | 'quantity'> & {
    subscription: string | null
    current_period_start?: number
    current_period_end?: number
  }
  /** Minor units; below zero for what comes back. */
  amount: number
  description: string
  /** The part of a period that a proration covers, in Unix seconds. */
  prorated?: { start: number; end: number }
  /** The invoiced debit that a credit reverses. */
  credited?: { invoice: string; invoice_line_items: string[] }
  /** The past period of metered usage. */
  used?: { start: number; end: number }
  /** Usage in a trial. */
  isFree?: boolean
}

/** What an open session will do when it completes; Stripe knows it too and shows it nowhere. */
export interface SessionPlan {
  /** `plan_` and the session's id. */
  id: string
  object: 'session_plan'
  /** The `payment_intent_data.metadata` that the intent will get. */
  paymentIntentMetadata: Metadata
  description: string | null
  price: string | null
  quantity: number
  /** Replaces `price` and `quantity` if the session was created with line items. */
  lines?: { price: string; quantity: number; amount: number }[]
  /** Whether a paid session creates an invoice for its lines. */
  invoiceCreation?: boolean
  manualCapture?: boolean
  /** Whether a purchase saves its payment method, as `setup_future_usage` asks. */
  savesCard?: boolean
  /** Whether a free checkout asks for no payment method. */
  skipsCard?: boolean
  withoutCard?: 'cancel' | 'pause' | 'create_invoice'
  /** A coupon that outlasts a subscription's first invoice. */
  coupon?: string
  promotionCode?: string
  /** The session's `subscription_data`. */
  subscription?: { metadata?: Metadata; trialDays?: number }
}

/** The value of an object's `object` field. */
export type ObjectKind = keyof ObjectKinds

/** Any object that is kept. */
export type StoredObject = ObjectKinds[ObjectKind]

/** Keys and values that the merchant attaches to an object. */
export type Metadata = Record<string, string>

/** The version of Stripe's API that the objects follow (that of the SDK 23.4). */
export const apiVersion = '2026-12-16.endive'
