/** The validated catalogue, and how items are matched against it. */
import type { Figures, Flag } from '../../engine/workflow/decision.ts'
import type { CreditRule } from './credits/line-lots.ts'
import type { Item, UnknownValue } from './facts.ts'
import type { Allowance, BillingOptions, Hooks, Product } from './options.ts'

/** A product with its short forms expanded. */
export interface CatalogueProduct extends Hooks, Pick<Product, 'with' | 'meter' | 'maxQuantity'> {
  readonly name: string
  /** By source name. */
  readonly ids: ReadonlyMap<string, readonly string[]>
  readonly entitlements: Readonly<Record<string, number>>
  /** The entitlements that count once, whatever the quantity is. */
  readonly flat: readonly string[]
  readonly credits: Readonly<Record<string, CreditRule>>
  readonly group: string | undefined
  readonly trialDays: number | undefined
}

/** How `Infinity` is stored. Any quantity from here up is unlimited. */
export const unlimited = 1e15

/** The free plan with its short forms expanded. */
export interface FreeRules {
  readonly unless: readonly string[]
  readonly entitlements: Readonly<Record<string, number>>
  readonly credits: Readonly<Record<string, Allowance>>
}

/** The `billing` option with every default filled in. */
export interface Catalogue extends Hooks {
  readonly app: string
  readonly afterCommit?: BillingOptions['afterCommit']
  readonly products: ReadonlyMap<string, CatalogueProduct>
  /** By source name, then by id. */
  readonly byId: ReadonlyMap<string, ReadonlyMap<string, CatalogueProduct>>
  readonly free: FreeRules | undefined
  readonly subject: BillingOptions['subject']
  readonly graceDays: number
  readonly partialRefund: 'keep' | 'revoke'
  readonly openDispute: 'suspend' | 'keep'
  readonly sharedAccount: boolean
  readonly pausedBy: readonly string[]
  readonly operatorActions: NonNullable<BillingOptions['operatorActions']>
}

/** The credits of all products and of the free plan. A name can occur more than once. */
export function creditNames({ products, free }: Pick<Catalogue, 'products' | 'free'>): string[] {
  return [...products.values(), free].flatMap((each) => Object.keys(each?.credits ?? {}))
}

/** The product of the item's most specific listed id. */
export function productOf(
  { byId }: Catalogue,
  source: string,
  { ids }: Item,
): CatalogueProduct | undefined {
  return ids.map((id) => byId.get(source)?.get(id)).find((each) => each !== undefined)
}

/** A subject has one subscription per plan: the product's group, or else the product. */
export function planOf({ name, group }: CatalogueProduct): string {
  return group === undefined ? `product:${name}` : `group:${group}`
}

/** A product that has left the catalogue is a plan of its own. */
export function planOfName({ products }: Catalogue, name: string): string {
  const product = products.get(name)
  return product === undefined ? `product:${name}` : planOf(product)
}

/** The present name of a recorded product. If it was renamed, its ids lead to it. */
export function presentName(
  { products, byId }: Catalogue,
  recorded: string,
  ids: readonly string[] = [],
): string {
  if (products.has(recorded)) return recorded
  const found = ids.flatMap((id) => [...byId.values()].flatMap((each) => each.get(id) ?? []))
  return found[0]?.name ?? recorded
}

/** The most specific id of each item that the catalogue does not list. */
export function unknownIds(catalogue: Catalogue, source: string, items: readonly Item[]): string[] {
  const unknown = items.filter((item) => productOf(catalogue, source, item) === undefined)
  return [...new Set(unknown.map(({ ids }) => ids[0] ?? '(no price)'))]
}

/** Units of a product. */
export interface Units extends Pick<CatalogueProduct, 'entitlements'> {
  readonly product: string
  readonly flat?: readonly string[] | undefined
  readonly quantity: number
}

/** Total quantities by entitlement. */
export function sumEntitlements(items: readonly Units[]): Map<string, number> {
  const sums = new Map<string, number>()
  const seen = new Set<string>()
  for (const { product, entitlements, flat, quantity } of items) {
    if (quantity <= 0) continue
    for (const [name, each] of Object.entries(entitlements)) {
      const units = flat?.includes(name) === true ? Number(!seen.has(product)) : quantity
      sums.set(name, Math.min((sums.get(name) ?? 0) + each * units, unlimited))
    }
    seen.add(product)
  }
  return sums
}

/** The finding for values that the adapter does not list. */
export function unknownValues(about: Figures, values: readonly UnknownValue[]): Flag {
  const status = [...new Set(values.map(({ field, value }) => `${field} ${value}`))].join(', ')
  return { kind: 'unknown_status', figures: { ...about, status: status.slice(0, 400) } }
}

/** The finding for ids that the catalogue does not list. */
export function unknownPrice(about: Figures, ids: readonly string[]): Flag {
  const prices = ids.join(', ').slice(0, 400)
  return { kind: 'unknown_price', figures: { ...about, prices, cause_code: 'catalogue' } }
}
