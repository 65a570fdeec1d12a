/** Creates and finds Checkout Sessions. */
import { randomUUID } from 'node:crypto'
import type Stripe from 'stripe'
import type {
  CheckoutInput,
  CheckoutResult,
  EmbeddedCheckout,
} from '../../../billing/rules/adapter.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { fingerprint } from '../../../base/core/fingerprint.ts'
import { idOf } from '../../../engine/workflow/route/resolution.ts'
import { unlessMissing } from '../subscription/pages.ts'
import { priceIds } from '../subscription/prices.ts'
import { itemParams, timeIn } from './fields.ts'
import { oneSession } from './one-session.ts'

type Params = Stripe.Checkout.SessionCreateParams

/** The API version that renamed the `ui_mode` `embedded`. */
const embeddedPageVersion = '2026-03-25'

/** A session on Stripe's own page. */
export async function createCheckout(
  api: Stripe,
  input: CheckoutInput,
): Promise<{ readonly url: string; readonly id: string }> {
  if (!String(input.params['ui_mode'] ?? 'hosted').startsWith('hosted')) throw withoutUrl()
  const { id, url } = await openSession(api, input, {
    success_url: input.successUrl,
    ...(input.cancelUrl !== undefined && { cancel_url: input.cancelUrl }),
  })
  if (typeof url !== 'string') throw withoutUrl()
  return { url, id }
}

/** A session that Stripe.js shows inside the app. */
export async function createEmbeddedCheckout(
  api: Stripe,
  input: CheckoutInput,
): Promise<EmbeddedCheckout> {
  for (const name of ['ui_mode', 'return_url', 'success_url', 'cancel_url'])
    if (input.params[name] !== undefined)
      throw invalid(`an embedded checkout takes no params.${name}: remove it`)
  const { id, client_secret: listed } = await openSession(api, input, {
    ui_mode: api.getApiField('version') < embeddedPageVersion ? 'embedded' : 'embedded_page',
    ...(input.params['redirect_on_completion'] !== 'never' && { return_url: input.successUrl }),
  })
  const clientSecret = listed ?? (await api.checkout.sessions.retrieve(id)).client_secret
  if (typeof clientSecret === 'string') return { id, clientSecret }
  throw new HookledgerError('HKL_BILLING_REFUSED', 'Stripe returned no client secret: try again')
}

/** Tags the session and, because Stripe copies no metadata, also its subscription. */
async function openSession(
  api: Stripe,
  input: CheckoutInput,
  display: Params,
): Promise<Stripe.Checkout.Session> {
  const { tag, quantity, plan } = input
  const price = await priceToSell(api, input.id)
  const {
    customer_email: email,
    customer_creation: _,
    customer_account: account,
    ...params
  } = input.params as Params
  if (account != null) warnOfAccount()
  await refuseOtherPrice(api, input, price)
  // Free days that were paid elsewhere cover only the items that billing has checked.
  const isFixed = tag.hookledger_paid_days !== undefined
  if (isFixed) {
    delete params.optional_items
    // The app's own trial would charge before the paid time ends.
    const { trial_end: _end, trial_period_days: _days, ...data } = params.subscription_data ?? {}
    params.subscription_data = data
  }
  const settingsOf = (prices: readonly unknown[]): object => ({
    ...lineSettings(params, prices),
    ...(isFixed && { adjustable_quantity: undefined }),
  })
  const open = (all: Params & { customer: string }): Promise<Stripe.Checkout.Session> =>
    price.recurring && plan !== undefined
      ? oneSession(api, all, plan, (id) => input.isRecorded?.(id) !== true)
      : api.checkout.sessions.create(all)
  const create = (customer: string): Promise<Stripe.Checkout.Session> =>
    open({
      ...params,
      ...customerUpdate(params),
      customer,
      mode: price.recurring ? 'subscription' : 'payment',
      line_items: [
        {
          ...settingsOf([price.id, price.lookup_key, undefined]),
          price: price.id,
          ...(price.recurring?.usage_type !== 'metered' && { quantity }),
        },
        ...(input.addOns ?? []).map((each) => ({
          ...settingsOf([each.price]),
          ...itemParams(each),
        })),
      ],
      ...(input.saveCard === true &&
        !price.recurring && {
          payment_intent_data: { ...params.payment_intent_data, setup_future_usage: 'off_session' },
        }),
      ...display,
      metadata: { ...params.metadata, ...tag },
      ...(price.recurring && {
        subscription_data: {
          ...(input.trialDays &&
            params.subscription_data?.trial_end === undefined && {
              trial_period_days: input.trialDays,
            }),
          ...params.subscription_data,
          metadata: { ...params.subscription_data?.metadata, ...tag },
        },
      }),
    })
  if (Object.keys(params).some((key) => key.includes('[')))
    throw invalid('params must be nested objects, not keys with brackets')
  return (
    (input.customer !== undefined && (await create(input.customer).catch(unlessCustomerDeleted))) ||
    (await create(await createCustomer(api, input, email)))
  )
}

let hasWarnedOfAccount = false

/** It does not throw, because such a checkout has always served its buyer. */
function warnOfAccount(): void {
  if (hasWarnedOfAccount) return
  hasWarnedOfAccount = true
  process.emitWarning(
    "billing.checkout ignores params.customer_account, and bills the subject's own customer: remove it, or create the session yourself with billing.tag",
    { type: 'HookledgerWarning', code: 'HOOKLEDGER_UNKNOWN_OPTION' },
  )
}

function withoutUrl(): HookledgerError {
  return invalid(
    'the session has no URL: pass embedded: true instead of ui_mode, or create it yourself with billing.tag',
  )
}

/** What the caller's line for one of these prices sets beside the item, such as `adjustable_quantity`. */
function lineSettings({ line_items: lines }: Params, prices: readonly unknown[]): object {
  const line = [lines ?? []].flat().find((each) => prices.includes(each?.price))
  const { price: _price, price_data: _data, quantity: _quantity, ...settings } = line ?? {}
  return settings
}

/** `line_items` chooses no price, so a caller who names another one there would not sell it. */
async function refuseOtherPrice(
  api: Stripe,
  { params, isListed = () => false, addOns = [] }: CheckoutInput,
  sold: Stripe.Price,
): Promise<void> {
  const own = [sold.id, sold.lookup_key, ...addOns.map(({ price }) => price)]
  for (const line of [params['line_items'] ?? []].flat()) {
    const { price: id, price_data: inline } = (line ?? {}) as Readonly<Record<string, unknown>>
    if (typeof id === 'string' ? own.includes(id) : inline === undefined) continue
    const listed =
      typeof id === 'string' &&
      (isListed(id)
        ? id
        : priceIds({ ...(await unlessMissing(api.prices.retrieve(id))) }).ids.find(isListed))
    throw invalid(
      listed
        ? `params.line_items cannot choose the price: remove it, and pass price: "${listed}" with its product, or that product in addOns`
        : "params.line_items cannot add a price: list it in the catalogue, and name its product in addOns or in the plan's with",
    )
  }
}

/** Stripe refuses to calculate tax or collect a tax id unless it may save these on the customer. */
function customerUpdate(params: Params): Pick<Params, 'customer_update'> {
  const collectsId = params.tax_id_collection?.enabled === true
  if (!collectsId && params.automatic_tax?.enabled !== true) return {}
  return {
    customer_update: {
      address: 'auto',
      ...(collectsId && { name: 'auto' }),
      ...(params.shipping_address_collection && { shipping: 'auto' }),
      ...params.customer_update,
    },
  }
}

async function createCustomer(
  api: Stripe,
  { tag, customerKey, link }: CheckoutInput,
  email: string | undefined,
): Promise<string> {
  const params = { metadata: { hookledger: tag.hookledger }, ...(email !== undefined && { email }) }
  // Concurrent first checkouts share the key. The SDK retries the conflict and gets the same customer.
  const key = `${customerKey}-${fingerprint(params)}`
  const create = (idempotencyKey: string): Promise<Stripe.Customer> =>
    api.customers.create(params, { idempotencyKey, maxNetworkRetries: 2 })
  // Stripe replays a key's first response for a day, even a 500. Such a key is given up.
  const orWith = (next: string) => (error: Stripe.errors.StripeError) => {
    if (Number(error.statusCode) >= 500 && error.headers?.['idempotent-replayed'] === 'true')
      return create(next)
    throw error
  }
  const { id } = await create(key)
    .catch(orWith(`${key}-2`))
    .catch(orWith(`${key}-${randomUUID()}`))
  await link(id)
  return id
}

function unlessCustomerDeleted(error: Stripe.errors.StripeError): false {
  if (error.code === 'resource_missing' && error.param === 'customer') return false
  throw error
}

/** @throws HookledgerError HKL_BILLING_INVALID if the catalogue id leads to no single price */
export async function priceToSell(api: Stripe, id: string): Promise<Stripe.Price> {
  const found = await findPriceOrProduct(api, id)
  if (found === null)
    throw invalid(
      `Stripe has no lookup key, price or product "${id}": check the id and the key's mode`,
    )
  if (found.object === 'price') return found
  const preferred = idOf(found.default_price)
  if (preferred !== null) return api.prices.retrieve(preferred)
  const [only, another] = (await api.prices.list({ product: id, active: true, limit: 2 })).data
  if (only !== undefined && another === undefined) return only
  throw invalid(
    `Stripe product "${id}" has no default price: set one, or list a price first in ids`,
  )
}

/** Resolves a catalogue id as a lookup key, then a price, then a product. */
export async function findPriceOrProduct(
  api: Stripe,
  id: string,
): Promise<Stripe.Price | Stripe.Product | null> {
  const byKey = async (filter: Stripe.PriceListParams): Promise<Stripe.Price | undefined> =>
    (await api.prices.list({ lookup_keys: [id], ...filter })).data.find(
      (price) => price.lookup_key === id,
    )
  return (
    (await byKey({})) ??
    (await unlessMissing(api.prices.retrieve(id))) ??
    (await unlessMissing(api.products.retrieve(id))) ??
    (await byKey({ active: false })) ??
    null
  )
}

/** The sale of a subscription's checkout is its first invoice. */
export async function findCheckout(api: Stripe, id: string): Promise<CheckoutResult | null> {
  const session = /^cs_\w+$/.test(id)
    ? await unlessMissing(api.checkout.sessions.retrieve(id))
    : null
  if (session === null || session.status === 'expired' || session.mode === 'setup') return null
  const isPaid = session.status === 'complete' && session.payment_status !== 'unpaid'
  const isPurchase = session.mode === 'payment'
  const sale = isPurchase ? id : idOf(session.invoice)
  return {
    tag: session.metadata?.['hookledger'],
    createdAt: timeIn({ ...session }, 'created'),
    isUnpaid: session.status === 'open',
    subscription: (isPaid && idOf(session.subscription)) || undefined,
    sale:
      isPaid && sale !== null
        ? { id: sale, record: isPurchase ? 'checkout.session' : 'invoice' }
        : undefined,
  }
}

export function invalid(message: string): HookledgerError {
  return new HookledgerError('HKL_BILLING_INVALID', message)
}
