/** Which offers can replace each other, and which are sold side by side. Pure. */
import { planOf, type Catalogue } from '../billing/rules/catalogue.ts'
import type { OfferList } from './offers.ts'

/**
 * Two products replace each other only if this is the same for both. It is the catalogue's group.
 * If no recurring offer has one, all products without a group are one family, apart from add-ons.
 */
export function familyOf({ products }: Catalogue, { offers }: OfferList, name: string): string {
  const hasGroups = offers.some(
    ({ product, prices }) =>
      products.get(product)?.group !== undefined &&
      (prices.length === 0 || prices.some(({ interval }) => interval !== null)),
  )
  const isAddOn = offers.some((offer) =>
    [...offer.addOns, ...offer.with].some(({ product }) => product === name),
  )
  const product = products.get(name)
  return product && (hasGroups || isAddOn || product.group !== undefined)
    ? planOf(product)
    : 'plans'
}
