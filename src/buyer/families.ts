/** Which offers can replace each other, and which are sold side by side. Pure. */
import { planOf, type Catalogue, type CatalogueProduct } from '../billing/rules/catalogue.ts'
import type { OfferList } from './offers.ts'

/** Whether a subscriber of `held` takes the offer `offered` instead of it, rather than beside it. */
export function replaces(
  { products }: Catalogue,
  { offers }: OfferList,
  held: string,
  offered: string,
): boolean {
  const hasGroups = offers.some(
    ({ product, prices }) =>
      products.get(product)?.group !== undefined &&
      (prices.length === 0 || prices.some(({ interval }) => interval !== null)),
  )
  const isAddOn = (name: string): boolean =>
    offers.some((offer) => [...offer.addOns, ...offer.with].some(({ product }) => product === name))
  const from = products.get(held)
  const to = products.get(offered) as CatalogueProduct
  // A product that has left the catalogue has no known group, so any plan can follow it.
  if (from === undefined) return hasGroups ? to.group !== undefined : !isAddOn(offered)
  if (planOf(from) === planOf(to)) return true
  if (from.group !== undefined) return false
  if (from.meter !== undefined && to.with?.includes(held)) return true
  if (isAddOn(held) || isAddOn(offered)) return false
  if (!hasGroups) return to.group === undefined
  // Plans can be older than the catalogue's groups. Side by side, they would bill the same access twice.
  const isRetired = !offers.some(({ product }) => product === held)
  return (
    (to.group === undefined || isRetired) &&
    Object.keys(from.entitlements).some((name) => Object.hasOwn(to.entitlements, name))
  )
}
