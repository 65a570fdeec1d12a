/** The reason of a sale's decision, which `explain` and the console show. */
import { formatMoney } from '../../../base/core/money.ts'
import { unknownIds, type Catalogue } from '../catalogue.ts'
import { feePrices } from './fees.ts'
import { standingOfSale, type ItemData, type SaleRecord } from './record.ts'

/** What was sold and what has gone back, such as `2 × pack (1000 tokens); 5.00 USD of 20.00 USD returned`. */
export function describeSale(
  catalogue: Catalogue,
  source: string,
  record: SaleRecord,
  isDeliveredByHand: boolean = false,
): string {
  const { sale, items, total, currency } = record
  const { returned, frozen } = standingOfSale(catalogue, record)
  const ungranted = sale.lines.filter((line) => !items.some((item) => item.line === line.id))
  const unknown = unknownIds(catalogue, source, ungranted)
  const text = (amount: bigint): string => formatMoney({ amount, currency })
  return [
    items.map(describeItem).join(', '),
    isDeliveredByHand && 'delivered by hand',
    unknown.length > 0 && `not in the catalogue: ${unknown.join(', ')}`,
    ...feePrices(catalogue, source, record).map((price) => `the fee ${price} grants nothing`),
    sale.reason === 'trial' && 'trial',
    sale.imported &&
      (items.some(({ lots }) => lots.length > 0)
        ? 'imported with its remaining months'
        : 'imported without credits'),
    returned > 0n && `${text(returned)} of ${text(total)} returned`,
    frozen && 'a dispute is open',
  ]
    .filter(Boolean)
    .join('; ')
}

function describeItem({ product, quantity, lots }: ItemData): string {
  const credits = describeLots(lots).join(', ')
  return `${quantity} × ${product}${credits && ` (${credits})`}`
}

/** The sum of each credit, such as `500 tokens`. */
export function describeLots(lots: ItemData['lots']): string[] {
  const sums = new Map<string, number>()
  for (const { credit, amount } of lots) sums.set(credit, (sums.get(credit) ?? 0) + amount)
  return [...sums].map(([credit, amount]) => `${amount} ${credit}`)
}
