/**
 * Customers, products and prices: what the merchant writes down, with the events of each writing.
 */
import type Stripe from 'stripe'
import { invalidRequest } from './api-error.ts'
import { buildCustomer, buildPrice, buildProduct } from './catalog-objects.ts'
import { mergeMetadata } from './metadata.ts'
import type { Metadata, ObjectKinds } from './object-kinds.ts'
import type { Transaction } from './transaction.ts'

/** What is known of a customer. */
export interface CustomerInput {
  email?: string
  name?: string
  description?: string
  metadata?: Metadata
}

/** What a price asks for. */
export interface CreatePriceInput {
  /** Default: a generated id. */
  id?: string
  /** Default: a new product. */
  product?: string
  /** Lower case; `usd` when absent. */
  currency?: string
  /** Minor units. */
  unitAmount: number
  /** Absent: paid once. */
  interval?: 'day' | 'week' | 'month' | 'year'
  /** Bills usage after the period, which is always none here. Its item has no quantity. */
  metered?: boolean
  lookupKey?: string
  /** Takes the lookup key away from the price that has it. */
  transferLookupKey?: boolean
  nickname?: string
  metadata?: Metadata
}

/** Writes a customer down: `customer.created`. */
export function createCustomer(tx: Transaction, input: CustomerInput = {}): Stripe.Customer {
  const customer = tx.create(
    buildCustomer(tx, {
      email: input.email ?? null,
      name: input.name ?? null,
      description: input.description ?? null,
      metadata: input.metadata ?? {},
    }),
  )
  tx.emit('customer.created', customer)
  return customer
}

/** Changes what is known of a customer: `customer.updated`. */
export function updateCustomer(
  tx: Transaction,
  id: string,
  input: Omit<CustomerInput, 'metadata'> & { metadata?: Metadata | '' },
): Stripe.Customer {
  const before = tx.get('customer', id)
  const { metadata, ...fields } = input
  const customer = tx.change(before, {
    ...fields,
    ...(metadata !== undefined && { metadata: mergeMetadata(before.metadata, metadata) }),
  })
  tx.emit('customer.updated', customer)
  return customer
}

/** Adds a product: `product.created`. */
export function createProduct(
  tx: Transaction,
  input: { id?: string; name: string; defaultPrice?: string; metadata?: Metadata },
): Stripe.Product {
  const product = tx.create({
    ...buildProduct(tx, { name: input.name, metadata: input.metadata ?? {} }),
    ...givenId(tx, input.id),
    default_price: input.defaultPrice ?? null,
  })
  tx.emit('product.created', product)
  return product
}

/** Adds a price: `price.created`. */
export function createPrice(tx: Transaction, input: CreatePriceInput): Stripe.Price {
  const product =
    input.product === undefined
      ? createProduct(tx, { name: input.nickname ?? input.lookupKey ?? 'Product' })
      : tx.get('product', input.product, 'product')
  const taken = tx
    .list('price')
    .find((price) => input.lookupKey !== undefined && price.lookup_key === input.lookupKey)
  if (taken && input.transferLookupKey) updatePrice(tx, taken.id, { lookup_key: null })
  else if (taken) {
    throw invalidRequest('A price already uses that lookup key.', {
      param: 'lookup_key',
      code: 'lookup_key_in_use',
    })
  }
  const price = tx.create({
    ...buildPrice(tx, {
      product: product.id,
      currency: input.currency ?? 'usd',
      unitAmount: input.unitAmount,
      lookupKey: input.lookupKey ?? null,
      nickname: input.nickname ?? null,
      metadata: input.metadata ?? {},
      isMetered: input.metered === true,
      ...(input.interval !== undefined && { interval: input.interval }),
    }),
    ...givenId(tx, input.id),
  })
  tx.emit('price.created', price)
  return price
}

/** Archives a price or changes its lookup key, also in the subscriptions that embed it: `price.updated`. */
export function updatePrice(
  tx: Transaction,
  id: string,
  fields: Partial<Pick<Stripe.Price, 'active' | 'lookup_key'>>,
): Stripe.Price {
  const price = tx.change<Stripe.Price>(tx.get('price', id), fields)
  for (const subscription of tx.list('subscription')) {
    const { items } = subscription
    if (!items.data.some((item) => item.price.id === id)) continue
    const data = items.data.map((item) => (item.price.id === id ? { ...item, price } : item))
    tx.change(subscription, { items: { ...items, data } })
  }
  tx.emit('price.updated', price)
  return price
}

/** Adds a coupon that a Checkout Session can name in `discounts`. It applies to one payment. */
export function createCoupon(
  tx: Transaction,
  input: { id: string; percentOff?: number; amountOff?: number },
): ObjectKinds['coupon'] {
  const { id, amountOff = null, percentOff = null } = input
  givenId(tx, id)
  return tx.create({ id, object: 'coupon', amount_off: amountOff, percent_off: percentOff })
}

function givenId(tx: Transaction, id: string | undefined): { id?: string } {
  if (id === undefined) return {}
  if (!tx.findAny(id)) return { id }
  throw invalidRequest(`The id ${id} is already in use.`, { code: 'resource_already_exists' })
}
