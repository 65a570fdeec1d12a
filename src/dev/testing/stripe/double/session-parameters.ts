/**
 * The parameters of `POST /v1/checkout/sessions`.
 */
import { invalidRequest } from './api-error.ts'
import { buildPrice, buildProduct } from './catalog-objects.ts'
import type { CreateSessionInput } from './checkout-verbs.ts'
import type { Parameters } from './form-parameters.ts'
import {
  defined,
  flag,
  integer,
  nested,
  nestedList,
  newMetadata,
  oneOf,
  requiredText,
  text,
} from './parameter-readers.ts'
import type { Transaction } from './transaction.ts'

/** Parameters that Stripe accepts. Those that only affect its page or taxes have no effect here. */
export const sessionParameters: readonly string[] = `
  adaptive_pricing after_expiration allow_promotion_codes allowed_payment_method_types automatic_tax
  billing_address_collection branding_settings cancel_url client_reference_id consent_collection
  currency custom_fields custom_text customer customer_creation customer_email customer_update
  discounts excluded_payment_method_types expires_at invoice_creation line_items locale metadata mode
  name_collection optional_items payment_intent_data payment_method_collection
  payment_method_configuration payment_method_options payment_method_types phone_number_collection
  saved_payment_method_options shipping_address_collection shipping_options submit_type
  subscription_data success_url tax_id_collection ui_mode`
  .trim()
  .split(/\s+/)

/**
 * What the session sells. Amounts come from the prices, which is why this reads the state.
 *
 * @throws StripeApiError 400 for parameters that are missing or of the wrong kind.
 */
export function readSession(tx: Transaction, parameters: Parameters): CreateSessionInput {
  requiredText(parameters, 'mode')
  const mode = oneOf(parameters, 'mode', ['payment', 'subscription'])!
  const otherMode =
    mode === 'payment'
      ? ['subscription_data']
      : ['payment_intent_data', 'customer_creation', 'invoice_creation']
  for (const param of otherMode) {
    if (param in parameters)
      throw invalidRequest(`You can not pass ${param} in ${mode} mode.`, { param })
  }
  for (const param of ['customer_email', 'customer_creation']) {
    if ('customer' in parameters && param in parameters)
      throw invalidRequest(`You may only specify one of these parameters: customer, ${param}.`, {
        param,
      })
  }
  const lines = nestedList(parameters, 'line_items').map((line) => readLine(tx, line))
  if (lines.length === 0)
    throw invalidRequest('Missing required param: line_items.', {
      code: 'parameter_missing',
      param: 'line_items',
    })
  const intent = nested(parameters, 'payment_intent_data')
  const subscription = nested(parameters, 'subscription_data')
  const trialEnd = integer(subscription, 'trial_end')
  const expiresAt = integer(parameters, 'expires_at')
  return {
    mode,
    lines,
    metadata: newMetadata(parameters),
    paymentIntentMetadata: newMetadata(intent),
    subscriptionMetadata: newMetadata(subscription),
    ...defined({
      description: text(intent, 'description') ?? lines[0]!.description,
      trialDays:
        trialEnd === undefined
          ? integer(subscription, 'trial_period_days')
          : (trialEnd - tx.now) / 86_400,
      coupon: text(nestedList(parameters, 'discounts')[0] ?? {}, 'coupon'),
      customerCreation: oneOf(parameters, 'customer_creation', ['always', 'if_required']),
      invoiceCreation: flag(nested(parameters, 'invoice_creation'), 'enabled'),
      cancelUrl: text(parameters, 'cancel_url'),
      expiresInSeconds: expiresAt === undefined ? undefined : expiresAt - tx.now,
      clientReferenceId: text(parameters, 'client_reference_id'),
      customer: text(parameters, 'customer'),
      customerEmail: text(parameters, 'customer_email'),
      successUrl: text(parameters, 'success_url'),
    }),
  }
}

function readLine(
  tx: Transaction,
  line: Parameters,
): { price: string; quantity: number; description?: string } {
  const quantity = integer(line, 'quantity') ?? 1
  const id = text(line, 'price')
  if (id !== undefined) return { price: id, quantity }
  const data = nested(line, 'price_data')
  requiredText(data, 'unit_amount')
  const known = text(data, 'product')
  const product =
    known === undefined
      ? tx.create({
          ...buildProduct(tx, {
            name: requiredText(nested(data, 'product_data'), 'name'),
            metadata: {},
          }),
          active: false,
        })
      : tx.get('product', known, 'product')
  const price = buildPrice(tx, {
    product: product.id,
    unitAmount: integer(data, 'unit_amount')!,
    currency: requiredText(data, 'currency').toLowerCase(),
    lookupKey: null,
    nickname: null,
    metadata: {},
    ...defined({
      interval: oneOf(nested(data, 'recurring'), 'interval', ['day', 'week', 'month', 'year']),
    }),
  })
  // Stripe archives an inline price at once.
  tx.create({ ...price, active: false })
  return { price: price.id, quantity, description: product.name }
}
