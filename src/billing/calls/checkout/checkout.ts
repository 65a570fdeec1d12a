/** The calls around a provider's hosted pages: checkout, its success page and the customer portal. */
import { deadlines } from '../../../base/core/deadlines.ts'
import { unlinkedPayer } from '../unlinked-payer.ts'
import type { CheckoutInput, CheckoutResult, EmbeddedCheckout } from '../../rules/adapter.ts'
import { planOf, type CatalogueProduct } from '../../rules/catalogue.ts'
import { readCutover } from '../../rules/context.ts'
import { checkedName } from '../../rules/credits/input.ts'
import { currentPlan, mergedSubjectsSql, subscriptionsOf } from '../../rules/overview.ts'
import type { BillingOverview } from '../../rules/overview.ts'
import { billingOrderId, type OrderKind } from '../../rules/routing.ts'
import { readTag } from '../../rules/subject.ts'
import { toleratedDays } from '../../rules/subscription/payments.ts'
import { paidDaysKey } from '../../rules/subscription/trials.ts'
import { requireKnown } from '../../../base/core/config-problem.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { presentSubjects } from '../../../engine/ledger/merge-subjects.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { permanentId } from '../../../base/postgres/permanent-id.ts'
import { readOrderFor } from '../../../library/calls/confirm/confirm-reads.ts'
import type { Confirmation } from '../../../library/calls/confirm/confirm.ts'
import type { Confirm } from '../../../library/calls/confirm/create-confirm.ts'
import { linkCustomer } from '../../../library/calls/subjects/subjects.ts'
import { invalid, unsupported } from '../action-operations.ts'
import { checkoutAddOns, requireQuantity, type AddOns, type Offer } from '../add-ons.ts'
import { checkEligibility, type Eligibility } from './eligibility.ts'
import { readServedCheckout } from './served-checkout.ts'
import { checkFields } from '../request-fields.ts'
import { billingOf, checkedSubject, ownSellerFirst, sellersOf } from '../sellers.ts'
import type { BillingParts, Seller } from '../sellers.ts'
import { customerOf } from '../subscription-customer.ts'
import { tagOf } from '../tag.ts'

/** The argument of `billing.checkout`. */
export interface CheckoutRequest<Product extends string = string> {
  readonly subject: string
  readonly product: Product
  /** One of the product's ids. Default: the first. */
  readonly price?: string | undefined
  readonly successUrl: string
  readonly cancelUrl?: string | undefined
  /**
   * The number of units, such as seats. Default: 1.
   *
   * To sell a pack of any size, list a one-time price of one cent whose product grants the credits
   * that a cent buys, and pass the amount in cents. The provider's smallest charge still applies.
   */
  readonly quantity?: number | undefined
  /** Further products with their quantities. Each takes its price with the plan's interval. */
  readonly addOns?: AddOns<Product> | undefined
  /** Default: the product's first source that has the price. */
  readonly source?: string | undefined
  /** Saves the card of a one-time purchase for `buy` and top-up. Default: false. */
  readonly saveCard?: boolean | undefined
  /**
   * Charges at once, although the product or its price has a trial. The subject's trial stays
   * unused.
   *
   * On Paddle, a price with a trial throws. In a move from another source, the days that are left
   * there are then paid twice.
   */
  readonly skipTrial?: boolean | undefined
  /**
   * Passed to the provider. They cannot replace the tag, the item or the customer.
   *
   * Another price in `line_items` throws, so use `addOns`. A line's settings, such as
   * `adjustable_quantity`, apply to the item with its price, or to the product if it names none. On
   * Polar, `subscription_id` upgrades a free subscription, and another subject's subscription
   * throws.
   *
   * For a trial without a card on Stripe, set `payment_method_collection` to `'if_required'`, and
   * `subscription_data.trial_settings.end_behavior.missing_payment_method` to `'cancel'`. The
   * subscription then ends with its trial, unless the buyer adds a card in the portal.
   *
   * On Stripe, `automatic_tax` or `tax_id_collection` lets Stripe save the buyer's address and name, unless you set
   * `customer_update` yourself. `customer_account` is ignored with a warning.
   */
  readonly params?: Readonly<Record<string, unknown>> | undefined
}

/** The argument of `billing.confirm`. */
export interface CheckoutConfirmation {
  /** The checkout's id. */
  readonly id: string
  /** The signed-in subject. Another subject's checkout is `unknown`. */
  readonly subject: string
  /** Default: the source that knows the checkout. */
  readonly source?: string | undefined
}

/** The argument of `billing.portal`. */
export interface PortalRequest {
  readonly subject: string
  readonly returnUrl: string
  /** The id of a Stripe portal configuration, `bpc_…`. Default: the account's default. */
  readonly configuration?: string | undefined
  /** Opens the portal of this subscription's customer, by its id. Default: the customer that the subject pays with. */
  readonly subscription?: string | undefined
  /**
   * Opens Stripe's page for the card that the plan's renewals use, and then returns. Other
   * providers open their portal.
   *
   * Stripe's page sets the customer's default, but Checkout gives a subscription a card of its own,
   * which takes precedence. So the call first makes that card the customer's default and removes it
   * from the subscription. Other subscriptions that used an earlier default get that as their own.
   * If the buyer gives up, each renewal is still charged to the same card, and top-ups use the
   * plan's.
   *
   * This needs a key that may write Customers and Subscriptions. It leaves a subscription with
   * Managed Payments to the portal, and does not rewrite a schedule that has terms of its own,
   * whose next phase can keep the old card. The statement's `paymentMethod` then shows that card.
   */
  readonly flow?: 'payment_method' | undefined
  /** Stripe's `flow_data`, `locale` and `on_behalf_of`. */
  readonly params?: Readonly<Record<string, unknown>> | undefined
  /** Default: the source of the subscription or plan, or else the first with a linked customer. */
  readonly source?: string | undefined
}

const portalFields = [
  'subject',
  'returnUrl',
  'configuration',
  'flow',
  'subscription',
  'params',
  'source',
]
const checkoutFields = [
  'subject',
  'product',
  'price',
  'successUrl',
  'cancelUrl',
  'quantity',
  'addOns',
  'source',
  'saveCard',
  'skipTrial',
  'embedded',
  'params',
]

type AnyRequest = CheckoutRequest & { readonly embedded?: boolean | undefined }
type AnyCheckout = EmbeddedCheckout | { readonly url: string; readonly id: string }

/** Creates a tagged checkout. */
export async function checkout(parts: BillingParts, request: AnyRequest): Promise<AnyCheckout> {
  const { config } = parts
  checkFields(parts, 'checkout', request, checkoutFields)
  const tag = tagOf(parts, request?.subject)
  const { subject, successUrl, cancelUrl, quantity = 1, params = {} } = request
  const { catalogue } = billingOf(config)
  const offer = offerOf(parts, request)
  const { sold, seller, id } = offer
  if (!Number.isSafeInteger(quantity) || quantity < 1)
    throw invalid('quantity must be a positive integer')
  requireQuantity(sold, quantity)
  if (typeof params !== 'object' || params === null) throw invalid('params must be an object')
  const open = openerOf(seller, request)
  const saveCard = savesCard(seller, request)
  const { skipTrial = false } = request
  if (typeof skipTrial !== 'boolean') throw invalid('skipTrial must be true or false')
  requireUrl('successUrl', successUrl)
  if (cancelUrl !== undefined) requireUrl('cancelUrl', cancelUrl)
  const addOns = await checkoutAddOns(catalogue, offer, request.addOns)

  // The cutover must precede the first sale, also on a host that has not run a worker yet.
  await parts.registration.ensure()
  const db = parts.database()
  const replaced = seller.adapter.upgradedBy?.(params)
  const orderOf = (of: string): string => billingOrderId(seller.provider, 'subscription', of)
  const upgrades = replaced && orderOf(replaced)
  const basket = { ...request.addOns, [sold.name]: quantity }
  const eligibility = await checkEligibility(parts, subject, offer, basket, upgrades)
  const { erasures, orders } = eligibility
  const trial = skipTrial ? { trialDays: 0 } : trialOf(seller, tag, eligibility)
  const isRecorded = (subscription: string): boolean => orders.includes(orderOf(subscription))
  const [customer] = await linkedCustomers(db, seller, subject)
  const customerKey = permanentId((await parts.installation()).id, [
    'customer',
    subject,
    customer ?? '',
    ...(erasures === '' ? [] : [erasures]),
  ])
  const link = async (created: string): Promise<void> => {
    const by = { reason: 'created for a checkout', actor: 'billing' }
    await db.transaction((tx) =>
      linkCustomer({ db, config }, tx, { source: seller.name, customer: created, subject, ...by }),
    )
  }
  const input = { id, quantity, tag, successUrl, cancelUrl, params, customer, customerKey, link }
  const isListed = (each: string): boolean => catalogue.byId.get(seller.name)?.has(each) === true
  return seller.call((api) =>
    open(api, {
      ...input,
      addOns,
      saveCard,
      ...trial,
      plan: planOf(sold),
      isListed,
      isRecorded,
      isAnothers: (other) => isAnothers(db, seller, subject, other),
    }),
  )
}

/** A subscriber who moves gets the days that are paid at the old source, instead of the product's trial. */
function trialOf(
  seller: Seller,
  tag: CheckoutInput['tag'],
  { trialDays, paidDays }: Eligibility,
): Partial<Pick<CheckoutInput, 'trialDays' | 'tag'>> {
  if (paidDays === undefined) return { trialDays }
  if (seller.adapter.trialBelongsToPrice !== true) {
    const marked = paidDays > 0 ? { ...tag, [paidDaysKey]: String(paidDays) } : tag
    return { trialDays: paidDays, tag: marked }
  }
  if (paidDays <= toleratedDays) return {}
  // Apps catch this code for every buyer who still has the plan.
  throw new HookledgerError(
    'HKL_BILLING_SUBSCRIBED',
    `the first charge at source "${seller.name}" cannot wait for the ${paidDays} days that the subject has paid at another source: open the checkout in the last ${toleratedDays} days, or pass skipTrial to charge now`,
  )
}

function openerOf(
  seller: Seller,
  { embedded = false, cancelUrl }: AnyRequest,
): (api: unknown, input: CheckoutInput) => Promise<AnyCheckout> {
  const { adapter } = seller
  if (typeof embedded !== 'boolean') throw invalid('embedded must be true or false')
  if (!embedded) return adapter.checkout.bind(adapter)
  if (adapter.embeddedCheckout === undefined)
    throw unsupported(seller, 'its checkout has no client secret: remove embedded, and use the url')
  if (cancelUrl !== undefined) throw invalid('an embedded checkout has no cancelUrl: remove it')
  return adapter.embeddedCheckout.bind(adapter)
}

async function isAnothers(
  db: Database,
  { provider }: Seller,
  subject: string,
  customer: string,
): Promise<boolean> {
  const s = db.schema
  const rows = await db.query({
    text: `select 1 from ${s}sources n join ${s}customer_links l using (source_id)
      where n.provider = $1 and l.customer_id = $2 and l.subject <> all (${mergedSubjectsSql(s, '$3::text')})`,
    values: [provider, customer, subject],
  })
  return rows.length > 0
}

function savesCard(seller: Seller, { saveCard = false }: CheckoutRequest): boolean {
  if (typeof saveCard !== 'boolean') throw invalid('saveCard must be true or false')
  if (!saveCard || seller.adapter.purchases !== undefined) return saveCard
  throw unsupported(seller, 'it cannot charge a saved card: remove saveCard')
}

function offerOf({ config }: BillingParts, { product, price, source }: CheckoutRequest): Offer {
  const { products } = billingOf(config).catalogue
  requireKnown('product', String(product), products.keys())
  const sold = products.get(product) as CatalogueProduct
  const sources = [...sold.ids.keys()]
  const [seller] = sellersOf(
    config,
    source ?? sources.find((each) => sold.ids.get(each)?.includes(price ?? '')) ?? sources[0],
  )
  const ids = sold.ids.get(seller?.name ?? '') ?? []
  if (seller === undefined || ids[0] === undefined)
    throw invalid(`product "${product}" has no id for source "${source}": add one to its ids`)
  if (price !== undefined) requireKnown(`price of product "${product}"`, String(price), ids)
  return { sold, seller, id: price ?? ids[0] }
}

/** Opens the portal of a linked customer. A tag is not enough, because buyers can edit tags. */
export async function portal(
  parts: BillingParts,
  request: PortalRequest,
): Promise<{ readonly url: string }> {
  checkFields(parts, 'portal', request, portalFields)
  const subject = checkedSubject(request?.subject)
  const { returnUrl, configuration, flow, params: given } = request
  if (flow !== undefined && flow !== 'payment_method')
    throw invalid("flow must be 'payment_method': pass any other as params.flow_data")
  requireUrl('returnUrl', returnUrl)
  const paying = await payingSubscription(parts, subject, request.subscription)
  const sellers = await ownSellerFirst(parts, request.source, paying?.order)
  for (const seller of sellers) {
    const customer = await portalCustomer(parts.database(), seller, subject, request.subscription)
    if (customer === undefined) continue
    if (configuration !== undefined && seller.provider !== 'stripe')
      throw unsupported(seller, 'only Stripe has portal configurations')
    const { portalParams = [] } = seller.adapter
    checkFields(parts, 'portal.params', given, portalParams)
    const params = Object.fromEntries(portalParams.map((name) => [name, given?.[name]]))
    const subscription = flow && paying?.id
    const input = { customer, returnUrl, configuration, flow, subscription, params }
    return seller.call((api) => seller.adapter.portal(api, input))
  }
  const seller = sellers.find(({ provider }) => paying?.order.startsWith(`${provider}:`))
  // The customer's id only improves the message, so a failed lookup must not change the error's code.
  if (paying && seller)
    throw unlinkedPayer(await customerOf(seller, paying.order).catch(() => null))
  throw new HookledgerError(
    'HKL_BILLING_NO_CUSTOMER',
    'no customer is linked with the subject: billing.checkout links one; for an earlier customer or a checkout of your own, call linkCustomer or run "hookledger billing import --link"',
  )
}

/** The named subscription of the subject, or else its plan. */
export async function payingSubscription(
  parts: BillingParts,
  subject: string,
  named?: string,
): Promise<BillingOverview['subscriptions'][number] | null> {
  const { catalogue } = billingOf(parts.config)
  const db = parts.database()
  const all = await subscriptionsOf(db.schema, db, subject, catalogue)
  const chosen = all.find(({ id, order }) => named === id || named === order)
  return chosen ?? currentPlan(catalogue, all)
}

/** After a move or merge, a subscription can have another customer than the subject's purchases. */
export async function portalCustomer(
  db: Database,
  seller: Seller,
  subject: string,
  subscription: unknown,
): Promise<string | undefined> {
  const linked = await linkedCustomers(db, seller, subject)
  if (typeof subscription !== 'string' || linked.length < 2) return linked[0]
  const id = checkedName(subscription, 'subscription', 'HKL_BILLING_INVALID')
  const order = id.includes(':') ? id : billingOrderId(seller.provider, 'subscription', id)
  const billed = await customerOf(seller, order)
  return linked.find((each) => each === billed)
}

/** Finds the checkout, then confirms its subscription and its sale. */
export async function confirmCheckout(
  parts: BillingParts,
  confirm: Confirm,
  request: CheckoutConfirmation,
): Promise<Confirmation> {
  const subject = checkedSubject(request?.subject)
  const id = checkedName(request.id, 'checkout id', 'HKL_CONFIRM_INVALID')
  const sellers = sellersOf(parts.config, request.source)
  const served = await readServedCheckout(parts, sellers, { id, subject })
  if (served !== null) return served
  let outcome: 'unknown' | 'pending' = 'unknown'
  for (const seller of sellers) {
    const found = await seller
      .call((api) => seller.adapter.findCheckout(api, id), deadlines.confirm)
      .catch(({ message }: Error) => {
        parts.signals.emit('worker.loop.failed', { loop: 'confirm', message })
        outcome = 'pending'
        return null
      })
    if (found !== null) return confirmOrders(parts, confirm, { seller, subject, ...found })
  }
  return { outcome }
}

async function confirmOrders(
  parts: BillingParts,
  confirm: Confirm,
  found: CheckoutResult & { readonly seller: Seller; readonly subject: string },
): Promise<Confirmation> {
  const { seller, subject, subscription, sale } = found
  const db = parts.database()
  const tag = readTag(billingOf(parts.config).catalogue.app, found.tag)
  const present = await presentSubjects(db, db, [subject, tag.subject ?? subject])
  if (tag.isForeign || present.get(subject) !== present.get(tag.subject ?? subject))
    return { outcome: 'unknown' }
  if (found.isUnpaid === true) return { outcome: 'pending', isUnpaid: true }
  const results: Confirmation[] = []
  const add = async (of: OrderKind, kind: string, id: string): Promise<void> => {
    const order = billingOrderId(seller.provider, of, id)
    results.push(await confirm({ source: seller.name, reference: { kind, id }, order, subject }))
  }
  if (subscription !== undefined)
    await add('subscription', seller.adapter.records.subscription, subscription)
  if (sale !== undefined) {
    const order = billingOrderId(seller.provider, 'sale', sale.id)
    // Revisiting a success page from before the cutover must not fulfill its sale a second time.
    const isEarlier =
      tag.subject === undefined &&
      Date.parse(found.createdAt) < (await readCutover(db, seller.provider))
    if (!isEarlier || (await readOrderFor(db, { order, subject })) !== null)
      await add('sale', sale.record, sale.id)
  }
  const [first = { outcome: 'pending' } as const] = results
  if (first.outcome !== 'decided') return first
  if (results.some(({ outcome }) => outcome === 'pending')) return { outcome: 'pending' }
  return {
    ...first,
    entitlements: results.flatMap((each) => (each.outcome === 'decided' ? each.entitlements : [])),
  }
}

/** The subject's customers. It pays with the first. Links of guests' orders are not customers. */
export async function linkedCustomers(
  db: Database,
  { provider, account, environment }: Seller,
  subject: string,
): Promise<string[]> {
  const s = db.schema
  const rows = await db.query<{ customer_id: string }>({
    text: `select l.customer_id from ${s}customer_links l join ${s}sources n using (source_id)
      where l.subject = any (${mergedSubjectsSql(s, '$4::text')}) and not starts_with(l.customer_id, n.provider || ':')
        and n.provider = $1 and n.provider_account = $2 and n.environment = $3
      order by l.linked_at desc`,
    values: [provider, account, environment, subject],
  })
  return rows.map((row) => row.customer_id)
}

function requireUrl(field: string, value: unknown): void {
  if (typeof value !== 'string' || !URL.canParse(value))
    throw invalid(`${field} must be an absolute URL, such as https://example.com/account`)
}
