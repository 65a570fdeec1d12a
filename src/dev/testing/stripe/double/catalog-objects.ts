/**
 * Customers, products and prices as Stripe's API writes them.
 */
import type Stripe from 'stripe'
import { defaults } from './object-defaults.ts'
import type { Metadata } from './object-kinds.ts'
import type { Transaction } from './transaction.ts'

/** A new customer. */
export function buildCustomer(
  tx: Transaction,
  input: {
    email: string | null
    name: string | null
    description: string | null
    metadata: Metadata
  },
): Stripe.Customer {
  return {
    ...defaults.customer,
    id: tx.id('customer'),
    created: tx.now,
    currency: null,
    customer_account: null,
    description: input.description,
    email: input.email,
    invoice_prefix: null,
    livemode: tx.livemode,
    metadata: input.metadata,
    name: input.name,
    next_invoice_sequence: 1,
  }
}

/** A new product. */
export function buildProduct(
  tx: Transaction,
  input: { name: string; metadata: Metadata },
): Stripe.Product {
  return {
    id: tx.id('product'),
    object: 'product',
    active: true,
    created: tx.now,
    default_price: null,
    description: null,
    images: [],
    livemode: tx.livemode,
    marketing_features: [],
    metadata: input.metadata,
    name: input.name,
    package_dimensions: null,
    shippable: null,
    statement_descriptor: null,
    tax_code: null,
    tax_details: null,
    type: 'service',
    unit_label: null,
    updated: tx.now,
    url: null,
  }
}

/** One tier of a price, in minor units. */
export interface TierInput {
  upTo?: number
  unitAmount: number
  flatAmount?: number
}

/** What a price asks for. */
export interface PriceInput {
  product: string
  currency: string
  /** Minor units. */
  unitAmount: number
  /** Absent: paid once. */
  interval?: 'day' | 'week' | 'month' | 'year'
  intervalCount?: number
  isMetered?: boolean
  meter?: string
  tiers?: readonly TierInput[]
  tiersMode?: 'graduated' | 'volume'
  lookupKey: string | null
  nickname: string | null
  metadata: Metadata
}

/** A new price. */
export function buildPrice(tx: Transaction, input: PriceInput): Stripe.Price {
  return {
    ...defaults.item.price,
    id: tx.id('price'),
    created: tx.now,
    currency: input.currency,
    livemode: tx.livemode,
    lookup_key: input.lookupKey,
    metadata: input.metadata,
    nickname: input.nickname,
    product: input.product,
    recurring:
      input.interval === undefined
        ? null
        : {
            interval: input.interval,
            interval_count: input.intervalCount ?? 1,
            meter: input.meter ?? null,
            trial_period_days: null,
            usage_type: input.isMetered ? 'metered' : 'licensed',
          },
    type: input.interval === undefined ? 'one_time' : 'recurring',
    ...unitAmount(input.unitAmount),
    ...(input.tiers && {
      billing_scheme: 'tiered',
      tiers: input.tiers.map((tier) => ({
        flat_amount: tier.flatAmount ?? null,
        flat_amount_decimal: tier.flatAmount === undefined ? null : decimal(tier.flatAmount),
        ...unitAmount(tier.unitAmount),
        up_to: tier.upTo ?? null,
      })),
      tiers_mode: input.tiersMode ?? 'graduated',
      unit_amount: null,
      unit_amount_decimal: null,
    }),
  }
}

function unitAmount(amount: number): Pick<Stripe.Price, 'unit_amount' | 'unit_amount_decimal'> {
  return {
    unit_amount: Number.isInteger(amount) ? amount : null,
    unit_amount_decimal: decimal(amount),
  }
}

/** On the wire it is a string; the SDK makes its decimal type of it. */
function decimal(amount: number): Stripe.Decimal {
  return String(amount) as unknown as Stripe.Decimal
}
