/**
 * The free days of a move were paid at another source, for the items of the checkout. `billing.change` refuses an
 * upgrade during them, but the provider's portal and dashboard can make one. Pure.
 */
import { addUnits, covers, entitlementsOf, productOf, type Units } from './lines.ts'
import type { Mismatch, Subscription, Terms } from './records.ts'

/** Reports items that give more access than the trial's first invoice lists, unless a cheaper product has replaced one. */
export function freeUpgradeMismatch(
  terms: Terms,
  { state, memo, sales }: Subscription,
  nowMs: number,
): Mismatch | undefined {
  if (state !== 'trialing' || memo.hasFreeDays !== true) return undefined
  const lines = (sales[0]?.lines ?? []).filter((line) => line.trial && covers(line, nowMs))
  const until = lines[0]?.period?.end
  if (until === undefined) return undefined
  const [moved, held]: [Units, Units] = [new Map(), new Map()]
  for (const line of lines.filter(({ quantity }) => quantity > 0))
    addUnits(moved, productOf(terms, line)?.name ?? '', line.quantity)
  for (const { product, quantity, isUsage } of memo.items ?? [])
    if (isUsage !== true) addUnits(held, product, quantity)

  const paid = entitlementsOf(terms, moved)
  const givesMore = [...entitlementsOf(terms, held)].some(
    ([entitlement, quantity]) => quantity > (paid.get(entitlement) ?? 0),
  )
  const isCovered = ([product, quantity]: [string, number]): boolean =>
    [...moved].some(
      ([original, most]) =>
        quantity <= most &&
        (original === product || (!held.has(original) && costsLess(memo, product, original))),
    )
  if (!givesMore || [...held].every(isCovered)) return undefined
  return {
    kind: 'quantity_differs',
    key: `free:${until}`,
    has: describe(held),
    paidFor: `${describe(moved)} when it moved, and is free until ${until.slice(0, 10)}`,
  }
}

/** Only prices of the same interval are compared, as in `billing.change`. */
function costsLess(
  { unitAmounts = {} }: Subscription['memo'],
  product: string,
  other: string,
): boolean {
  return Object.entries(unitAmounts[product] ?? {}).some(
    ([interval, amount]) => amount < (unitAmounts[other]?.[interval] ?? NaN),
  )
}

function describe(units: Units): string {
  const texts = [...units].map(([product, quantity]) => `${product} × ${quantity}`)
  return texts.sort().join(', ')
}
