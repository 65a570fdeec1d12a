/**
 * The parameters of `POST /v1/checkout/sessions`.
 */
import { invalidRequest, missingParameter } from './api-error.ts'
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
  textList,
} from './parameter-readers.ts'
import { requireActive } from './price-amounts.ts'
import type { Transaction } from './transaction.ts'

/** Parameters that Stripe accepts. Those that only affect its page or taxes have no effect here. */
export const sessionParameters: string = `
  adaptive_pricing after_expiration allow_promotion_codes allowed_payment_method_types automatic_tax
  billing_address_collection branding_settings cancel_url client_reference_id consent_collection
  currency custom_fields custom_text customer customer_creation customer_email customer_update
  discounts excluded_payment_method_types expires_at integration_identifier invoice_creation
  line_items locale managed_payments metadata mode name_collection optional_items origin_context
  payment_intent_data payment_method_collection payment_method_configuration payment_method_data
  payment_method_options payment_method_types permissions phone_number_collection
  redirect_on_completion return_url saved_payment_method_options shipping_address_collection
  shipping_options submit_type subscription_data success_url tax_id_collection ui_mode wallet_options`

/**
 * What the session sells. Amounts come from the prices, which is why this reads the state.
 *
 * @throws StripeApiError 400 for parameters that are missing or of the wrong kind.
 */
export function readSession(tx: Transaction, parameters: Parameters): CreateSessionInput {
  requiredText(parameters, 'mode')
  const mode = oneOf(parameters, 'mode', ['payment', 'subscription'])!
  refuseCombinations(tx, parameters, mode)
  const lines = nestedList(parameters, 'line_items').map((line) => readLine(tx, line))
  if (lines.length === 0) throw missingParameter('line_items')
  const intent = nested(parameters, 'payment_intent_data')
  const subscription = nested(parameters, 'subscription_data')
  const trialEnd = integer(subscription, 'trial_end')
  const expiresAt = integer(parameters, 'expires_at')
  const [discount = {}] = nestedList(parameters, 'discounts')
  const atTrialEnd = nested(nested(subscription, 'trial_settings'), 'end_behavior')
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
      coupon: text(discount, 'coupon'),
      promotionCode: text(discount, 'promotion_code'),
      isManaged: isManaged(tx, parameters, lines),
      skipsCard: text(parameters, 'payment_method_collection') === 'if_required' || undefined,
      withoutCard: oneOf(atTrialEnd, 'missing_payment_method', [
        'cancel',
        'pause',
        'create_invoice',
      ]),
      customerCreation: oneOf(parameters, 'customer_creation', ['always', 'if_required']),
      invoiceCreation: flag(nested(parameters, 'invoice_creation'), 'enabled'),
      manualCapture: text(intent, 'capture_method') === 'manual' || undefined,
      savesCard: text(intent, 'setup_future_usage') !== undefined || undefined,
      automaticTax: flag(nested(parameters, 'automatic_tax'), 'enabled'),
      isEmbedded: isEmbedded(parameters) || undefined,
      currency: text(parameters, 'currency')?.toLowerCase(),
      returnUrl: text(parameters, 'return_url'),
      shippingCountries: textList(
        nested(parameters, 'shipping_address_collection'),
        'allowed_countries',
      ),
      cancelUrl: text(parameters, 'cancel_url'),
      expiresInSeconds: expiresAt === undefined ? undefined : expiresAt - tx.now,
      clientReferenceId: text(parameters, 'client_reference_id'),
      customer: text(parameters, 'customer'),
      customerEmail: text(parameters, 'customer_email'),
      successUrl: text(parameters, 'success_url'),
    }),
  }
}

/** @throws StripeApiError 400 for what Managed Payments excludes */
function isManaged(
  tx: Transaction,
  given: Parameters,
  lines: readonly { price: string }[],
): boolean {
  const isDefault = tx.behavior.managedPayments === true
  if (!(flag(nested(given, 'managed_payments'), 'enabled') ?? isDefault)) return false
  const all = { ...given, ...nested(given, 'payment_intent_data') }
  const param = ['setup_future_usage', 'automatic_tax', 'invoice_creation'].find(
    (name) => name in all,
  )
  if (param !== undefined)
    throw invalidRequest(`You can not pass ${param} with Managed Payments.`, { param })
  const products = lines.map(({ price }) =>
    tx.get('product', tx.get('price', price).product as string),
  )
  if (isDefault && products.some(({ tax_code }) => !tax_code))
    throw invalidRequest('Managed Payments needs a tax code on each product.', {
      param: 'line_items',
    })
  return true
}

function isEmbedded(parameters: Parameters): boolean {
  return !(text(parameters, 'ui_mode') ?? 'hosted').startsWith('hosted')
}

/** The rules that Stripe enforces and its types cannot express. */
function refuseCombinations(tx: Transaction, parameters: Parameters, mode: string): void {
  const refuse = (params: readonly string[], why: string): void => {
    const param = params.find((each) => each in parameters)
    if (param !== undefined) throw invalidRequest(`You can not pass ${param} ${why}.`, { param })
  }
  refuse(
    mode === 'payment'
      ? ['subscription_data']
      : ['payment_intent_data', 'customer_creation', 'invoice_creation'],
    `in ${mode} mode`,
  )
  if (isEmbedded(parameters)) refuse(['success_url', 'cancel_url'], 'with an embedded ui_mode')
  const customer = text(parameters, 'customer')
  if (customer === undefined) return refuse(['customer_update'], 'without customer')
  for (const param of ['customer_email', 'customer_creation']) {
    if (param in parameters)
      throw invalidRequest(`You may only specify one of these parameters: customer, ${param}.`, {
        param,
      })
  }
  const isOn = (name: string): boolean => flag(nested(parameters, name), 'enabled') === true
  const requireUpdate = (field: string, feature: string): void => {
    const param = `customer_update[${field}]`
    if (text(nested(parameters, 'customer_update'), field) !== 'auto')
      throw invalidRequest(`${feature} needs the customer's ${field}: set ${param} to 'auto'.`, {
        param,
      })
  }
  if (isOn('automatic_tax') && !tx.get('customer', customer, 'customer').address)
    requireUpdate('address', 'Automatic tax calculation')
  if (isOn('tax_id_collection')) requireUpdate('name', 'Tax ID collection')
}

function readLine(
  tx: Transaction,
  line: Parameters,
): { price: string; quantity: number; description?: string } {
  const quantity = integer(line, 'quantity') ?? 1
  const id = text(line, 'price')
  if (id !== undefined) {
    const param = 'line_items[0][price]'
    const price = tx.get('price', id, param)
    if (price.recurring?.meter && 'quantity' in line)
      throw invalidRequest('Quantity should not be specified where usage_type is `metered`.', {
        param,
      })
    requireActive(price, param)
    return { price: id, quantity }
  }
  const data = nested(line, 'price_data')
  requiredText(data, 'unit_amount')
  const known = text(data, 'product')
  const product =
    known === undefined
      ? tx.create({
          ...buildProduct(tx, { name: requiredText(nested(data, 'product_data'), 'name') }),
          active: false,
          tax_code: text(nested(data, 'product_data'), 'tax_code') ?? null,
          description: text(nested(data, 'product_data'), 'description') ?? null,
        })
      : tx.get('product', known, 'product')
  const price = buildPrice(tx, product.id, {
    unitAmount: integer(data, 'unit_amount')!,
    currency: requiredText(data, 'currency').toLowerCase(),
    ...defined({
      interval: oneOf(nested(data, 'recurring'), 'interval', ['day', 'week', 'month', 'year']),
    }),
  })
  // Stripe archives an inline price at once.
  tx.create({ ...price, active: false })
  return { price: price.id, quantity, description: product.name }
}
