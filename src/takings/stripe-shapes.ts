/** The fields that takings read of Stripe's objects, before and after API version 2025-03-31. */
import * as z from 'zod'
import { MalformedRecord } from '../workflow/records.ts'

type Maybe<T> = T | null | undefined
type Metadata = Record<string, string>

export interface Charge {
  readonly id: string
  readonly created: number
  readonly amount: number
  readonly amount_captured: number
  readonly amount_refunded: number
  readonly currency: string
  readonly status: 'succeeded' | 'pending' | 'failed'
  readonly captured: boolean
  readonly refunded: boolean
  readonly metadata: Metadata
  readonly source_transfer?: unknown
  readonly invoice: string | null
  readonly payment_intent?: Maybe<string | { id: string; status: string; metadata: Metadata }>
}

/** A refund or a dispute. */
export interface Return {
  readonly id: string
  readonly created: number
  readonly amount: number
  readonly currency: string
  readonly status: string
  readonly payment_intent: string | null
  readonly charge?: Maybe<string | Charge>
}

export interface Session {
  readonly id: string
  readonly mode: 'payment' | 'subscription' | 'setup'
  readonly payment_status: 'paid' | 'unpaid' | 'no_payment_required'
  readonly amount_total?: Maybe<number>
  readonly currency?: Maybe<string>
  readonly metadata: Metadata
  readonly client_reference_id?: Maybe<string>
  readonly invoice_creation?: Maybe<{ invoice_data?: Maybe<{ metadata: Metadata }> }>
  readonly payment_intent: string | null
  readonly invoice: string | null
  readonly subscription: string | null
  readonly line_items?: Maybe<{ data: SaleLine[] }>
}

export interface Invoice {
  readonly id: string
  readonly status: string
  readonly total: number
  readonly amount_paid: number
  readonly currency: string
  readonly metadata: Metadata
  readonly billing_reason?: Maybe<string>
  readonly period_end?: Maybe<number>
  readonly status_transitions?: Maybe<{ paid_at?: Maybe<number> }>
  readonly customer: string | null
  readonly payment_intent: string | null
  readonly charge: string | null
  readonly subscription: string | null
  readonly subscription_details?: Maybe<SubscriptionDetails>
  readonly parent?: Maybe<{ subscription_details?: Maybe<SubscriptionDetails> }>
  readonly lines?: Maybe<{ data: SaleLine[] }>
}

interface SubscriptionDetails {
  readonly subscription: string | null
  readonly metadata: Metadata
}

export interface SaleLine {
  readonly amount?: Maybe<number>
  readonly proration?: Maybe<boolean>
  readonly period?: Maybe<{ end: number }>
  readonly parent?: Maybe<Record<string, unknown>>
  readonly price?: Maybe<{ id: string; lookup_key?: Maybe<string>; product: string | null }>
  readonly pricing?: Maybe<{ price_details?: Maybe<Record<'price' | 'product', string | null>> }>
}

export interface InvoicePayment {
  readonly invoice: string | null
  readonly status: string
  readonly payment: Record<'payment_intent' | 'charge', string | null>
}

const maybe = z.nullish
const text = z.string()
const id = text.min(1).max(255)
const amount = z.int()
const time = z.int().min(0).max(1e11)
const currency = text.regex(/^[a-z]{3,5}$/i)
const metadata = maybe(z.record(text, text)).transform((given) => given ?? {})
/** An id, which Stripe may have expanded to its object. */
const named = maybe(z.union([id, z.object({ id }).transform((each) => each.id)])).transform(
  (given) => given ?? null,
)

export const charge: z.ZodType<Charge> = z.object({
  ...{ id, created: time, amount, amount_refunded: amount, currency },
  // Before 2025-03-31, it is null once an authorization is canceled.
  amount_captured: maybe(amount).transform((given) => given ?? 0),
  status: z.enum(['succeeded', 'pending', 'failed']),
  ...{ captured: z.boolean(), refunded: z.boolean().default(false), metadata },
  source_transfer: z.unknown().optional(),
  invoice: named,
  payment_intent: maybe(z.union([id, z.object({ id, status: text, metadata })])),
})

export const moneyBack: z.ZodType<Return> = z.object({
  ...{ id, created: time, amount, currency, status: text },
  payment_intent: named,
  charge: maybe(z.union([id, charge])),
})

export const price: z.ZodType<NonNullable<SaleLine['price']>> = z.object({
  id,
  lookup_key: maybe(text),
  product: named,
})

const saleLines = maybe(
  z.object({
    data: z.array(
      z.object({
        amount: maybe(amount),
        proration: maybe(z.boolean()),
        period: maybe(z.object({ end: time })),
        parent: maybe(z.record(text, z.unknown())),
        price: maybe(price),
        pricing: maybe(
          z.object({ price_details: maybe(z.object({ price: named, product: named })) }),
        ),
      }),
    ),
  }),
)

export const session: z.ZodType<Session> = z.object({
  ...{ id, amount_total: maybe(amount), currency: maybe(currency), metadata },
  mode: z.enum(['payment', 'subscription', 'setup']),
  payment_status: z.enum(['paid', 'unpaid', 'no_payment_required']),
  client_reference_id: maybe(text),
  invoice_creation: maybe(z.object({ invoice_data: maybe(z.object({ metadata })) })),
  ...{ payment_intent: named, invoice: named, subscription: named, line_items: saleLines },
})

const details = maybe(z.object({ subscription: named, metadata }))

export const invoice: z.ZodType<Invoice> = z.object({
  ...{ id, status: text, total: amount, amount_paid: amount, currency, metadata },
  billing_reason: maybe(text),
  period_end: maybe(time),
  status_transitions: maybe(z.object({ paid_at: maybe(time) })),
  ...{ customer: named, payment_intent: named, charge: named, subscription: named },
  subscription_details: details,
  parent: maybe(z.object({ subscription_details: details })),
  lines: saleLines,
})

export const invoicePayment: z.ZodType<InvoicePayment> = z.object({
  invoice: named,
  status: text,
  payment: z.object({ payment_intent: named, charge: named }),
})

export const event: z.ZodType<{
  id: string
  created: number
  type: string
  data: { object: unknown }
}> = z.object({ id, created: time, type: text, data: z.object({ object: z.unknown() }) })

/** The message names the object and its field, and never a value. @throws MalformedRecord */
export function parsed<T>(shape: z.ZodType<T>, object: unknown): T {
  const { data, error } = shape.safeParse(object)
  if (error === undefined) return data
  throw malformed(object, String(error.issues[0]?.path[0] ?? 'the object'))
}

export function malformed(object: unknown, field: string): MalformedRecord {
  const given: unknown = Reflect.get(Object(object), 'id')
  const name = typeof given === 'string' && /^\w{1,255}$/.test(given) ? given : 'an object'
  return new MalformedRecord('object', name, `Stripe: ${field} of ${name} has an unexpected value`)
}
