/** The credits that `billing import` and `billing sync` add to a recorded sale. Pure. */
import { productOf, type Catalogue } from '../catalogue.ts'
import type { SaleLot } from '../credits/line-lots.ts'
import type { Line } from '../facts.ts'
import { itemOfLine } from './changes.ts'
import { standingOfSale, type ItemData, type SaleRecord } from './record.ts'

/**
 * The monthly credits that an imported sale has paid for, and that the app had not given by the cutover.
 * Each line with a monthly credit gets one supplement. One without lots records that no month was left.
 */
export function remainingMonths(
  catalogue: Catalogue,
  source: string,
  { sale, items }: SaleRecord,
  cutoverMs: number,
): ItemData[] {
  return sale.lines.flatMap((line) => {
    const item = items.find((each) => each.line === line.id)
    const isMonthly = Object.values(item?.rates ?? {}).some(({ every }) => every !== undefined)
    if (!sale.imported || item === undefined || !isMonthly || item.lots.length > 0) return []
    const product = productOf(catalogue, source, line)
    const lotsOf = (each: Line): readonly SaleLot[] =>
      product === undefined || item.isReversed === true
        ? []
        : itemOfLine(catalogue, { ...sale, imported: false }, each, product).lots
    const all = lotsOf(line)
    const share = line.share ?? 0
    const later = (share < 0 ? lotsOf({ ...line, share: -share }) : all).filter(
      ({ startsAt = '' }) => Date.parse(startsAt) > cutoverMs,
    )
    // A plan change from before the cutover returns only the months that are granted here.
    const lots =
      share < 0
        ? all
            .map((lot) => ({ ...lot, amount: -amountOf(later, lot.credit) }))
            .filter(({ amount }) => amount < 0)
        : later
    const sold = Object.fromEntries(lots.map(({ credit }) => [credit, amountOf(all, credit)]))
    return { ...item, quantity: 0, lots, sold, isSupplement: true }
  })
}

function amountOf(lots: readonly SaleLot[], credit: string): number {
  return lots.reduce((sum, lot) => sum + (lot.credit === credit ? lot.amount : 0), 0)
}

/** One supplement per line whose product has gained a credit since the sale. A sale that was returned in full is owed nothing. */
export function missingCredits(
  catalogue: Catalogue,
  source: string,
  record: SaleRecord,
): ItemData[] {
  const { sale, items, total } = record
  if (total > 0n && standingOfSale(catalogue, record).returned >= total) return []
  return sale.lines.flatMap((line) => {
    const item = items.find((each) => each.line === line.id)
    const product = productOf(catalogue, source, line)
    if (item === undefined || item.isReversed === true || product === undefined) return []
    const had = [...Object.keys(item.rates ?? {}), ...item.lots.map(({ credit }) => credit)]
    const credits = Object.entries(product.credits).filter(([credit]) => !had.includes(credit))
    const { lots, rates = {} } = itemOfLine(catalogue, sale, line, {
      ...product,
      credits: Object.fromEntries(credits),
    })
    return lots.length === 0 ? [] : { ...item, quantity: 0, lots, rates, isSupplement: true }
  })
}
