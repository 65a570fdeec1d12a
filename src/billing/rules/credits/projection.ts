/** Writes the credits that an order's effects record, in the decision's transaction. */
import type { Projection } from '../../../engine/workflow/define/built-in.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type { Catalogue } from '../catalogue.ts'
import { recordOf, returnedOfLots, standingOfSale } from '../sale/record.ts'
import { applyTakeOvers } from '../take-over.ts'
import { followAdvances } from './advance-credits.ts'
import type { SaleLot } from './line-lots.ts'
import { followImportedReturns } from './opening-refunds.ts'
import { stateSaleCredits, type SaleCredits } from './sale-credits.ts'

/** The projection of both of billing's workflows. */
export function creditProjection(catalogue: Catalogue): Projection {
  return async (sql, changes) => {
    await applyTakeOvers(sql, changes)
    const orders = [...new Set(changes.map(({ order }) => order))]
    const sales = orders.flatMap((order) => {
      const hasLots = order.effects.some(({ data: { lots } }) => Array.isArray(lots) && lots.length)
      if (!hasLots || order.subject === null) return []
      const sale = soldCredits(catalogue, order) ?? unbilledCredits(order)
      if (sale === undefined) return []
      const lots = sale.lots.map((lot) => ({ ...lot, aliases: aliasesOf(catalogue, lot) }))
      return { ...sale, orderId: order.id, subject: order.subject, lots }
    })
    await stateSaleCredits(sql.schema, sql, sales)
    await followAdvances(sql, changes)
    await followImportedReturns(catalogue, sql, orders)
  }
}

type Credits = Omit<SaleCredits, 'orderId' | 'subject'>

function soldCredits(catalogue: Catalogue, order: OrderLedger): Credits | undefined {
  const record = recordOf(order)
  if (record === undefined) return undefined
  const { returned, frozen } = standingOfSale(catalogue, record)
  const { total, items, sale } = record
  return {
    subscription: sale.subscription,
    lots: items.flatMap((item) => item.lots.map((lot) => ({ ...lot, paidAt: sale.paidAt }))),
    total,
    returned,
    frozen,
    balance: sale.balance,
    lines: returnedOfLots(record, returned),
  }
}

function unbilledCredits({ effects }: OrderLedger): Credits | undefined {
  const period = effects.find(({ type }) => type === 'period')
  const data = period?.data as Pick<Credits, 'subscription' | 'lots'> | undefined
  return data && { ...data, total: 0, returned: 0, frozen: false }
}

/** Lots belong together if they share a name or an alias. So a rename changes nothing, and a group has one trial. */
function aliasesOf({ products }: Catalogue, { product, trial }: SaleLot): string[] {
  const group = trial === true ? products.get(product)?.group : undefined
  return [...products.values()]
    .filter((each) => each.name === product || (group !== undefined && each.group === group))
    .flatMap(({ name, ids }) => [
      ...(name === product ? [] : [name]),
      ...[...ids].flatMap(([source, list]) => list.map((id) => `${source}:${id}`)),
    ])
}
