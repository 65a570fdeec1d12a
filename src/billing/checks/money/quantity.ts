/** Compares an active subscription's items with what its current period's invoice billed. Pure. */
import {
  addUnits,
  buysTime,
  covers,
  entitlementsOf,
  productOf,
  signOf,
  type Units,
} from './lines.ts'
import { dayMs } from '../../../base/core/durations.ts'
import type { Line, Mismatch, Subscription, Terms } from './records.ts'

/** Beside a paid item, the free line of a trial offer accounts for its item too. */
function isBilled(line: Line): boolean {
  return buysTime({ ...line, trial: line.trial === true && signOf(line) < 0 })
}

/** The caller exempts a mismatch that a change of items explains. */
export function quantityMismatch(
  terms: Terms,
  of: Subscription,
  nowMs: number,
): (Mismatch & { readonly hasAllBilled: boolean }) | undefined {
  const { items = [], periodEnd = '' } = of.memo
  const endMs = Date.parse(periodEnd)
  if (of.state !== 'active' || !(endMs > nowMs)) return undefined
  // An item with another interval may have been billed before the cutover.
  const isMixed = new Set(items.map(({ interval }) => JSON.stringify(interval))).size > 1
  const billed: Units = new Map()
  for (const sale of of.sales) {
    const own: Units = new Map()
    for (const line of sale.lines.filter((each) => isBilled(each) && covers(each, nowMs))) {
      // Some providers state no period, so the computed ones of two renewals can overlap.
      if (!isMixed && Math.abs(Date.parse(line.period?.end ?? '') - endMs) > dayMs / 2) continue
      const product = productOf(terms, line)
      const isChange = sale.reason === 'change' || signOf(line) < 0 || line.share === null
      if (isChange || sale.imported || line.amount === undefined || !product) return undefined
      addUnits(own, product.name, line.quantity)
    }
    // A period that was restarted on its first day is billed twice, and its units do not add up.
    for (const [name, quantity] of own) billed.set(name, quantity)
  }
  const held: Units = new Map()
  for (const { product, quantity, isUsage } of items) {
    if (!terms.products.has(product)) return undefined
    if (isUsage !== true && (!isMixed || billed.has(product))) addUnits(held, product, quantity)
  }
  const differing = [...new Set([...held.keys(), ...billed.keys()])]
    .filter((name) => Object.keys(terms.products.get(name)?.entitlements ?? {}).length > 0)
    .filter((name) => (held.get(name) ?? 0) !== (billed.get(name) ?? 0))
    .sort()
  if (billed.size === 0 || differing.length === 0) return undefined
  const describe = (units: Units): string =>
    differing.map((name) => `${name} × ${units.get(name) ?? 0}`).join(', ')
  const given = entitlementsOf(terms, held)
  return {
    hasAllBilled: [...entitlementsOf(terms, billed)].every(
      ([name, quantity]) => (given.get(name) ?? 0) >= quantity,
    ),
    kind: 'quantity_differs',
    key: periodEnd,
    has: describe(held),
    paidFor: describe(billed),
  }
}
