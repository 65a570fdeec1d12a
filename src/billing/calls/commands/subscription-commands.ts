/** Finds the subscription that an action means. */
import { unlinkedPayer } from '../unlinked-payer.ts'
import type { CurrentSubscription } from '../../rules/actions.ts'
import { planOf, type CatalogueProduct } from '../../rules/catalogue.ts'
import { isOver } from '../../rules/commands/conditions.ts'
import { mergedSubjectsSql, subscriptionsOf, withoutReplaced } from '../../rules/overview.ts'
import { standings } from '../../rules/subscription/decide.ts'
import { memoSql } from '../../rules/subscription/memo.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { actionsOf, invalid, objectId, sellerOfOrder } from '../action-operations.ts'
import { billingOf, checkedSubject, type BillingParts, type Seller } from '../sellers.ts'

/** Names a subscription. */
export interface SubscriptionChoice {
  readonly subject: string
  /** Its `id` or `order` in `overview`. Default: the only running one, in the product's group if it has one. One that is set to end gives way to a newer one of its plan. */
  readonly subscription?: string | undefined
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

/** A subscription whose access went with its refund counts as ended, but can still be ended at its provider. */
export async function findCancelable(
  parts: BillingParts,
  choice: SubscriptionChoice,
): Promise<Found> {
  if (choice.subscription !== undefined) return findSubscription(parts, choice)
  const db = parts.database()
  const s = db.schema
  const [row] = await db.query<{ order: string }>({
    text: `select min(o.order_id) as "order" from ${s}orders o cross join lateral (select ${memoSql(s, 'o.order_id')} as memo offset 0) l
      where o.subject = any (${mergedSubjectsSql(s, '$1::text')}) and o.workflow like 'billing-%-subscription' and o.state = any ($2::text[])
      having count(*) = 1 and bool_and(l.memo ? 'returned')`,
    values: [checkedSubject(choice.subject), Object.keys(standings)],
  })
  return findSubscription(parts, { subject: choice.subject, subscription: row?.order })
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
  const isNamed = ({ id, order }: (typeof all)[number]): boolean =>
    subscription === id || subscription === order
  const present = withoutReplaced(catalogue, all)
  const running = present.filter(({ state }) => standings[state] !== undefined)
  const holders = running.filter(({ items }) =>
    items.some((item) => {
      const held = catalogue.products.get(item.product)
      return held !== undefined && product !== undefined && planOf(held) === planOf(product)
    }),
  )
  const implied = holders.length > 0 || product?.group !== undefined ? holders : running
  const [chosen, another] = subscription === undefined ? implied : all.filter(isNamed)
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
  if (holders.length > 0 && present.includes(chosen) && !holders.includes(chosen))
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
  if (links.length === 0) throw unlinkedPayer(current.customer)
  if (isOver(current))
    throw invalid(
      'the subscription has ended or never started: start a new one with billing.checkout',
    )
}
