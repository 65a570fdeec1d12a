/** What a subscriber's items cost that subscriber. A catalogue id can lead to a newer price, or show another currency. */
import type { TaxBehavior } from '../../rules/actions.ts'
import { actionsOf } from '../action-operations.ts'
import { itemsWithProducts } from '../commands/change-target.ts'
import type { Found } from '../commands/subscription-commands.ts'
import { costOf, currencyOf, priceTermsOf, type PriceTerms } from '../prices.ts'
import { billingOf, type BillingParts } from '../sellers.ts'

/** An item of a subscription at its own price, before discounts. */
export interface PricedItem<Product extends string = string> extends PriceTerms {
  readonly product: Product
  readonly source: string
  /** The id as the catalogue lists it. */
  readonly price: string
  readonly quantity: number
  /** One period of the whole quantity. Null for usage, and if it is unknown. */
  readonly total: number | null
}

/** A subscription's prices. */
export interface OwnPrices<Product extends string = string> {
  /** Null if the provider does not say. */
  readonly currency: string | null
  /** Set if the subscription decides it for all of its prices. */
  readonly tax: TaxBehavior | null
  readonly items: readonly PricedItem<Product>[]
  /** True if a discount is known to reduce these prices. */
  readonly isDiscounted: boolean
}

/** An item whose price the provider does not state has no amount. */
export async function ownPrices(parts: BillingParts, found: Found): Promise<OwnPrices> {
  const { seller, current } = found
  const { catalogue } = billingOf(parts.config)
  const [held, prices = [], discounts = []] = await Promise.all([
    itemsWithProducts(parts, found),
    seller.call(async (api) => seller.adapter.outlook?.prices(api, current)),
    seller.call(async (api) => actionsOf(seller).discounts?.(api, current, true)),
  ])
  const { currency = prices[0]?.currency, tax = null } = current
  if (currency === undefined) return { currency: null, tax, items: [], isDiscounted: false }
  const items = held.flatMap((item): PricedItem[] => {
    const product = item.product?.name
    const price = item.ids.find((id) => catalogue.byId.get(seller.name)?.has(id))
    if (product === undefined || price === undefined) return []
    const { quantity, interval } = item
    const unknown = { id: item.price, amount: null, currency, interval }
    const own = prices.find(({ id }) => id === item.price) ?? unknown
    const terms = { ...priceTermsOf(own), ...(tax && { tax }) }
    return [
      { product, source: seller.name, price, quantity, ...terms, total: costOf(own, quantity) },
    ]
  })
  const isDiscounted =
    discounts.length > 0 || seller.adapter.outlook?.hasUnlistedDiscount?.(current) === true
  return { currency: currencyOf({ currency }), tax, items, isDiscounted }
}
