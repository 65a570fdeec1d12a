/**
 * A setup fee is often a one-time price of the plan's own product. If the catalogue lists that product's id, the fee
 * would buy the plan for life. So a one-time line on a subscription's invoice grants nothing if only its product's id
 * leads to a subscribed plan. Listing its price makes it grant. Pure.
 */
import type { FindingDraft } from '../../../engine/workflow/outcome.ts'
import { planOf, productOf, type Catalogue, type CatalogueProduct } from '../catalogue.ts'
import type { Line } from '../facts.ts'
import { finding } from '../finding-kinds.ts'

/** The part of a recorded sale that tells its fees. */
interface SaleLines {
  readonly lines: readonly Line[]
  readonly subscribed?: readonly string[] | undefined
}

/** A sale with the lines that it has granted. */
interface GrantedSale {
  readonly sale: SaleLines
  readonly items: readonly { readonly line: string }[]
}

export function isFee(catalogue: Catalogue, source: string, sale: SaleLines, line: Line): boolean {
  const product = productOf(catalogue, source, line)
  // The last of several ids is the product's.
  const ofPrice = { ...line, ids: line.ids.slice(0, Math.max(1, line.ids.length - 1)) }
  if (line.recurring || product === undefined || productOf(catalogue, source, ofPrice)) return false
  const held = (sale.subscribed ?? []).map((id) => ({ ids: [id], quantity: 1 }))
  return [...sale.lines.filter(({ recurring }) => recurring), ...held]
    .flatMap((item) => productOf(catalogue, source, item) ?? [])
    .some((each) => planOf(each) === planOf(product))
}

/** The product that a line of this sale grants. */
export function productOfLine(
  catalogue: Catalogue,
  source: string,
  sale: SaleLines,
  line: Line,
): CatalogueProduct | undefined {
  return isFee(catalogue, source, sale, line) ? undefined : productOf(catalogue, source, line)
}

/** The prices of the fees that have granted nothing. A price that was made for one sale goes by its product. */
export function feePrices(
  catalogue: Catalogue,
  source: string,
  { sale, items }: GrantedSale,
): string[] {
  return sale.lines
    .filter(({ id }) => !items.some((item) => item.line === id))
    .filter((line) => isFee(catalogue, source, sale, line))
    .flatMap(
      ({ ids, price, hasCustomPrice }) => (hasCustomPrice ? ids.at(-1) : (price ?? ids[0])) ?? [],
    )
}

/** Its evidence names no sale, so that one dismissal covers all buyers. */
export function feeFindings(
  catalogue: Catalogue,
  source: string,
  record: GrantedSale,
): FindingDraft[] {
  return feePrices(catalogue, source, record).map((price) =>
    finding('unlisted_fee', `price:${source}:${price}`, { source, price }),
  )
}
