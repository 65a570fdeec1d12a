/** What `billing sync` would change of a recorded sale. Pure. */
import type { OrderLedger } from '../../engine/workflow/order.ts'
import type { Catalogue } from '../rules/catalogue.ts'
import { productOfLine } from '../rules/sale/fees.ts'
import {
  entitlementsOfSale,
  recordOf,
  standingOfSale,
  type SaleRecord,
} from '../rules/sale/record.ts'
import { isReturned } from '../rules/sale/skipped-paid.ts'

/** The sale as if the catalogue listed only the lines that it has granted. */
export function withoutNewLines(record: SaleRecord): SaleRecord {
  const { sale, items } = record
  const lines = sale.lines.map((line) =>
    items.some((item) => item.line === line.id) ? line : { ...line, ids: [] },
  )
  return { ...record, sale: { ...sale, lines } }
}

/** The lines that a person has delivered grant nothing. One decision still gives the sale its buyer, and ends `unknown_price`. */
export function changesAfterHandDelivery(
  changesOf: (record: SaleRecord) => string[],
  order: OrderLedger,
  record: SaleRecord,
  isCurrent: boolean,
): string[] {
  if (changesOf(record).length === 0) return []
  return [
    ...(isCurrent && order.state !== 'foreign' ? [] : ['record its delivery by hand']),
    ...(record.items.length === 0 ? [] : changesOf(withoutNewLines(record))),
  ]
}

export function saleChanges(
  catalogue: Catalogue,
  source: string,
  order: OrderLedger,
  record: SaleRecord,
  lowers: boolean,
): string[] {
  const { sale, items } = record
  if (order.subject === null && (sale.app ?? catalogue.app) !== catalogue.app) return []
  const fresh = sale.lines.flatMap((line) => {
    const product = productOfLine(catalogue, source, sale, line)
    if (product === undefined || items.some((item) => item.line === line.id)) return []
    const sold = `${product.name} × ${line.quantity}`
    return isReturned(catalogue, record)
      ? `record ${sold} (its payment has gone back)`
      : `grant ${sold}`
  })
  const isUnlisted = order.subject === null && items.length + fresh.length === 0
  if (isUnlisted)
    return catalogue.sharedAccount && order.state !== 'foreign' ? ['mark as foreign'] : []
  const { raised, lowered } = compareEntitlements(
    order,
    entitlementsOfSale(catalogue, source, record),
  )
  const { state } = standingOfSale(catalogue, record)
  const moved = [state, 'foreign'].includes(order.state) ? [] : [`${order.state} to ${state}`]
  return [...fresh, ...raised, ...(lowers ? lowered : []), ...moved]
}

/** Whether any decision would end the sale's access, because `partialRefund` or `openDispute` has become stricter. */
export function wouldEnd(catalogue: Catalogue, order: OrderLedger, record: SaleRecord): boolean {
  const hasAccess = order.state === 'paid' && order.entitlements.some(({ active }) => active)
  return hasAccess && standingOfSale(catalogue, record).state !== 'paid'
}

/** What only `--lower` takes from the order, or empty. */
export function lossOf(catalogue: Catalogue, source: string, order: OrderLedger): string {
  const record = recordOf(order)
  if (record === undefined || order.state === 'refunded' || order.state === 'lost') return ''
  if (wouldEnd(catalogue, order, record))
    return `paid to ${standingOfSale(catalogue, record).state}`
  return compareEntitlements(order, entitlementsOfSale(catalogue, source, record)).lowered.join(
    ', ',
  )
}

/** Each change is a text such as `seats: 2 to 5`. */
export interface Restatement {
  readonly raised: readonly string[]
  readonly lowered: readonly string[]
}

export function compareEntitlements(
  order: OrderLedger,
  wanted: ReadonlyMap<string, number>,
): Restatement {
  const stated = new Map(
    order.entitlements.filter((row) => row.stated).map((row) => [row.entitlement, row.quantity]),
  )
  const [raised, lowered]: [string[], string[]] = [[], []]
  for (const name of new Set([...stated.keys(), ...wanted.keys()])) {
    const [from, to] = [stated.get(name) ?? 0, wanted.get(name) ?? 0]
    const changes = to > from ? raised : lowered
    if (from !== to) changes.push(`${name}: ${from} to ${to}`)
  }
  return { raised, lowered }
}
