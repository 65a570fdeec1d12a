/** Finds the subscription that an action means, and turns the request into a command for it. */
import { isSamePlan } from '../../billing/actions.ts'
import type { Command, CurrentPrice, CurrentSubscription, When } from '../../billing/actions.ts'
import { productOf, type Catalogue, type CatalogueProduct } from '../../billing/catalogue.ts'
import { mergedSubjectsSql, subscriptionsOf } from '../../billing/overview.ts'
import { standings } from '../../billing/subscription/decide.ts'
import { requireKnown } from '../../config/config-problem.ts'
import { HookledgerError } from '../../core/errors.ts'
import { actionsOf, invalid, objectId } from './action-operations.ts'
import { refuseUnsupported, sellerOfOrder } from './action-operations.ts'
import { planOf } from './eligibility.ts'
import { billingOf, checkedSubject, type BillingParts, type Seller } from './sellers.ts'

/** Names a subscription. */
export interface SubscriptionChoice {
  readonly subject: string
  /** Its `id` or `order` in `overview`. Default: the only running one, in the product's group if it has one. */
  readonly subscription?: string | undefined
}

/** The argument of `billing.previewChange`. What is omitted stays as it is. */
export interface PlanChange<Product extends string = string> extends SubscriptionChoice {
  readonly product?: Product | undefined
  /** One of the product's ids. Default: the first with the present interval, or else the first. */
  readonly price?: string | undefined
  readonly quantity?: number | undefined
}

/** A subscription of the subject, as the provider has it now. */
export interface Found {
  readonly seller: Seller
  readonly order: string
  readonly current: CurrentSubscription
}

/** Fetches the subscription. With a product, no other subscription may have its plan. */
export async function findSubscription(
  parts: BillingParts,
  choice: SubscriptionChoice,
  product?: CatalogueProduct,
): Promise<Found> {
  const order = await chooseOrder(parts, choice, product)
  const seller = await sellerOfOrder(parts, order)
  const current = await seller.call((api) => actionsOf(seller).subscription(api, objectId(order)))
  return { seller, order, current }
}

/** The order of the subscription that a request means, from the database alone. */
export async function chooseOrder(
  parts: BillingParts,
  { subject, subscription }: SubscriptionChoice,
  product: CatalogueProduct | undefined,
): Promise<string> {
  const { catalogue } = billingOf(parts.config)
  const db = parts.database()
  const all = await subscriptionsOf(db.schema, db, checkedSubject(subject), catalogue)
  const running = all.filter(({ state }) => standings[state] !== undefined)
  const holders = running.filter(({ items }) =>
    items.some((item) => {
      const held = catalogue.products.get(item.product)
      return held !== undefined && product !== undefined && planOf(held) === planOf(product)
    }),
  )
  const implied = holders.length > 0 || product?.group !== undefined ? holders : running
  const [chosen, another] =
    subscription === undefined
      ? implied
      : all.filter(({ id, order }) => subscription === id || subscription === order)
  if (another !== undefined)
    throw invalid('the subject has several subscriptions: pass one from overview as subscription')
  if (chosen === undefined) {
    const group = product?.group === undefined ? '' : ` of the group "${product.group}"`
    throw invalid(
      subscription === undefined
        ? `the subject has no running subscription${group}: start one with billing.checkout`
        : 'the subject has no such subscription: pass the id or order of one from overview',
    )
  }
  if (holders.length > 0 && !holders.includes(chosen))
    throw new HookledgerError(
      'HKL_BILLING_SUBSCRIBED',
      `another subscription of the subject has "${product?.name}" or its group: change that one`,
    )
  return chosen.order
}

/** Buyers can edit tags and email addresses, so only a link lets a subject use a customer's card. */
export async function requireChargeable(
  parts: BillingParts,
  subject: string,
  { order, current }: Found,
): Promise<void> {
  const db = parts.database()
  const s = db.schema
  const links = await db.query({
    text: `select 1 from ${s}orders o join ${s}customer_links l using (source_id)
      where o.order_id = $1 and l.customer_id = $2 and l.subject = any (${mergedSubjectsSql(s, '$3::text')})`,
    values: [order, current.customer ?? '', subject],
  })
  if (links.length === 0)
    throw new HookledgerError(
      'HKL_BILLING_NO_CUSTOMER',
      "the subscription's customer is not linked with the subject: if the subject is who pays, call linkCustomer",
    )
  if (current.ends === 'ended')
    throw invalid('the subscription has ended: start a new one with billing.checkout')
}

/** Validates a change and resolves its absolute target. */
export async function resolveChange(
  parts: BillingParts,
  request: PlanChange,
  when: When,
): Promise<Found & { command: Command & { kind: 'change' }; price: CurrentPrice }> {
  const { catalogue } = billingOf(parts.config)
  const { quantity } = request
  if (quantity !== undefined && !(Number.isSafeInteger(quantity) && quantity >= 1))
    throw invalid('quantity must be a positive integer')
  const wanted = wantedProduct(catalogue, request)
  const found = await findSubscription(parts, request, wanted)
  const { seller, current } = found
  await requireChargeable(parts, request.subject, found)
  if (current.itemCount !== 1)
    refuseUnsupported(seller, 'the subscription has several items: change it in billing.portal')
  const held = productOf(catalogue, seller.name, { ids: current.ids, quantity: 1 })
  const isKept = wanted === undefined || (wanted === held && request.price === undefined)
  const ids = isKept ? [current.plan.price] : idsOf(wanted, seller, request.price)
  const price = await priceAmong(found, ids)
  if (price.isUsage === true && quantity !== undefined)
    throw invalid('the price is metered: omit quantity')
  const units = price.isUsage === true ? 0 : (quantity ?? (current.plan.quantity || 1))
  const command = { kind: 'change', when, to: { price: price.id, quantity: units } } as const
  const hasCredits = [held, wanted].some((each) => Object.keys(each?.credits ?? {}).length > 0)
  if (!isSamePlan(current.plan, command.to))
    refuseUnsupported(seller, actionsOf(seller).cannotUpdate(current, command, hasCredits))
  return { ...found, command, price }
}

function wantedProduct(
  { products, byId }: Catalogue,
  { product, price, quantity }: PlanChange,
): CatalogueProduct | undefined {
  if (product !== undefined) {
    requireKnown('product', String(product), products.keys())
    return products.get(product)
  }
  if (price === undefined && quantity === undefined)
    throw invalid('there is nothing to change: pass a product, a price or a quantity')
  if (price === undefined) return undefined
  const listed = new Map([...byId.values()].flatMap((each) => [...each]))
  requireKnown('price', String(price), listed.keys())
  return listed.get(price)
}

function idsOf(product: CatalogueProduct, { name }: Seller, price?: string): readonly string[] {
  const ids = product.ids.get(name)
  if (ids === undefined)
    throw invalid(`product "${product.name}" has no id for source "${name}": add one to its ids`)
  if (price === undefined) return ids
  requireKnown(`price of product "${product.name}"`, String(price), ids)
  return [price]
}

/** Keeps the interval where it can, so that an upgrade does not turn a yearly plan into a monthly one. */
async function priceAmong(
  { seller, current }: Found,
  ids: readonly string[],
): Promise<CurrentPrice> {
  const { unit, count } = current.interval ?? {}
  let first: CurrentPrice | undefined
  for (const id of ids) {
    const price = await seller.call((api) => actionsOf(seller).price(api, id))
    if (price?.interval === undefined) continue
    if (price.interval.unit === unit && price.interval.count === count) return price
    first ??= price
  }
  if (first !== undefined) return first
  throw invalid(
    `"${ids[0]}" is no recurring price of source "${seller.name}": check the id, or sell it with billing.checkout`,
  )
}
