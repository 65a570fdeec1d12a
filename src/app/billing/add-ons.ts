/** The prices of the products that are sold beside a plan. */
import type { CurrentPrice, Feature, Plan } from '../../billing/actions.ts'
import type { Catalogue, CatalogueProduct } from '../../billing/catalogue.ts'
import { isSameInterval } from '../../billing/commands/items.ts'
import type { Interval } from '../../billing/facts.ts'
import { requireKnown } from '../../config/config-problem.ts'
import { actionsOf, invalid, unsupported } from './action-operations.ts'
import { planOf } from './checkout/eligibility.ts'
import type { Seller } from './sellers.ts'

/** Quantities by product. */
export type AddOns<Product extends string = string> = {
  readonly [Name in Product]?: number | undefined
}

type Entries = readonly (readonly [product: string, quantity: number])[]

/** The entries, sorted by name. */
export function checkedAddOns(addOns: unknown): Entries {
  if (addOns === undefined) return []
  if (Object.prototype.toString.call(addOns) !== '[object Object]')
    throw invalid('addOns must be an object with a quantity for each product')
  const entries = Object.entries(addOns as Record<string, number>).filter(
    ([, n]) => n !== undefined,
  )
  for (const [name, quantity] of entries)
    if (!Number.isSafeInteger(quantity) || quantity < 0)
      throw invalid(
        `addOns: the quantity of ${JSON.stringify(name.slice(0, 80))} must be an integer from 0`,
      )
  return entries.sort(([a], [b]) => (a < b ? -1 : 1))
}

/** The add-ons by product, which must fit the plan. */
export function addOnsOf(
  { products }: Catalogue,
  plan: CatalogueProduct | undefined,
  entries: Entries,
): Map<CatalogueProduct, number> {
  return new Map(
    entries.map(([name, quantity]) => {
      requireKnown('product in addOns', name, products.keys())
      const product = products.get(name) as CatalogueProduct
      if (plan !== undefined && planOf(product) === planOf(plan))
        throw invalid(`addOns: "${name}" is the plan or in its group: pass it as product`)
      if (quantity === 0 && plan?.with?.includes(name))
        throw invalid(`addOns: "${name}" always comes with "${plan.name}": omit it`)
      return [product, quantity]
    }),
  )
}

/** The products that always come with a plan. */
export function companionsOf({ products }: Catalogue, plan?: CatalogueProduct): CatalogueProduct[] {
  return (plan?.with ?? []).flatMap((name) => products.get(name) ?? [])
}

/** @throws HookledgerError HKL_BILLING_UNSUPPORTED */
export function requireFeature(seller: Seller, feature: Feature, option: string): void {
  if (actionsOf(seller).supports?.includes(feature) !== true)
    throw unsupported(seller, `the provider does not support ${option}: omit it`)
}

/** The product's ids for the source. */
export function idsOf(product: CatalogueProduct, { name }: Seller): readonly string[] {
  const ids = product.ids.get(name)
  if (ids !== undefined) return ids
  throw invalid(`product "${product.name}" has no id for source "${name}": add one to its ids`)
}

/** The prices of these ids, up to the first that has the interval. One that `isPreferred` comes before the others. */
export async function pricesUpTo(
  seller: Seller,
  ids: readonly string[],
  interval: Interval | undefined,
  isPreferred: (price: CurrentPrice) => boolean = () => true,
): Promise<{ readonly match?: CurrentPrice; readonly others: readonly CurrentPrice[] }> {
  const others: CurrentPrice[] = []
  for (const id of ids) {
    const price = await seller.call((api) => actionsOf(seller).price(api, id))
    if (price === null) continue
    if (isSameInterval(price.interval, interval) && isPreferred(price))
      return { match: price, others }
    others.push(price)
  }
  const match = others.find((price) => isSameInterval(price.interval, interval))
  return { others, ...(match && { match }) }
}

/** A new item with the plan's interval. Without a quantity it is one unit, or metered. */
export async function newItem(
  seller: Seller,
  product: CatalogueProduct,
  interval: Interval | undefined,
  quantity: number | undefined,
  isPreferred?: (price: CurrentPrice) => boolean,
): Promise<Plan> {
  const { match } = await pricesUpTo(seller, idsOf(product, seller), interval, isPreferred)
  if (match === undefined)
    throw invalid(
      `product "${product.name}" has no price with the plan's interval: add one to its ids`,
    )
  if (match.isUsage !== true) return { price: match.id, quantity: quantity ?? 1 }
  if (quantity !== undefined) throw meteredQuantity(product)
  return { price: match.id, quantity: 0 }
}

/** The error for a quantity of a metered add-on. */
export function meteredQuantity({ name }: CatalogueProduct): Error {
  return invalid(`addOns: "${name}" is metered, so it has no quantity: list it in the plan's with`)
}

/** The further items of a checkout. Undefined if there are none. */
export async function checkoutAddOns(
  catalogue: Catalogue,
  seller: Seller,
  { sold, id }: { readonly sold: CatalogueProduct; readonly id: string },
  entries: Entries,
): Promise<Plan[] | undefined> {
  const named = addOnsOf(catalogue, sold, entries)
  const products = [...new Set([...companionsOf(catalogue, sold), ...named.keys()])].filter(
    (product) => named.get(product) !== 0,
  )
  if (products.length === 0) return undefined
  requireFeature(seller, 'items', 'addOns or with')
  const plan = await seller.call((api) => actionsOf(seller).price(api, id))
  if (plan === null) throw invalid(`"${id}" is no price of source "${seller.name}": check the id`)
  const hasSameTrial = ({ trial }: CurrentPrice): boolean => isSameInterval(trial, plan.trial)
  return Promise.all(
    products.map((each) => newItem(seller, each, plan.interval, named.get(each), hasSameTrial)),
  )
}
