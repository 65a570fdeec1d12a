/** How many seats or units an item of a Polar order bills. An item has no quantity, except in its label. */

interface Counted {
  readonly seats?: number | undefined
  readonly units?: number | undefined
}

interface Item {
  readonly label?: string | undefined
  readonly amount?: number | undefined
  readonly proration: boolean
  readonly start_timestamp?: string | undefined
}

/** An order. Only that of a checkout has a count, and its subscription has the count of today. */
export interface CountedOrder extends Counted {
  readonly subscription?: (Counted & { readonly product_id: string }) | undefined
  readonly items: readonly Item[]
}

/** An item with the kind and product of its price, where they are known. */
export interface PricedItem {
  readonly item: Item
  readonly kind: string | undefined
  readonly product: string | undefined
}

/** `Team (5 seats) — From …`, or `Team (3 → 5 seats) — From …` for a change. */
function countsOf({
  label = '',
}: Item): { readonly from?: number; readonly to: number } | undefined {
  const [, from, to] =
    /\((?:(\d+) (?:[^()→]+ )?→ )?(\d+) [^()]+\)(?: — From [^()]+)?$/.exec(label) ?? []
  return to === undefined ? undefined : { ...(from && { from: Number(from) }), to: Number(to) }
}

/** The count of the items that bill one product and period. Undefined if the order does not tell. */
export function quantityOf(
  order: CountedOrder,
  group: readonly PricedItem[],
  isWholePeriod: boolean,
): number | undefined {
  const { subscription: plan, items } = order
  const bought = order.seats ?? order.units
  const current = bought ?? plan?.seats ?? plan?.units
  const counted = group.filter(
    ({ kind }) => kind === 'counted' || (kind !== 'flat' && current !== undefined),
  )
  const { item, product } = counted.at(-1) ?? {}
  if (item === undefined) return 1
  // A flat price's label has no count, but its product's name may look like one.
  const labeled = counted.flatMap((each) => countsOf(each.item) ?? [])
  const counts = labeled.find(({ to }) => to === current) ?? labeled.at(-1)
  if (!item.proration)
    return bought ?? counts?.to ?? current ?? (product === plan?.product_id ? 1 : undefined)
  // A change that restarts the period bills all seats, and any other only the difference.
  if (counts?.from !== undefined)
    return isWholePeriod ? counts.to : Math.abs(counts.to - counts.from)
  const start = item.start_timestamp ?? ''
  const isSwitch = items.some(
    (other) => other.start_timestamp === start && (other.amount ?? 0) * (item.amount ?? 0) < 0,
  )
  if (!isSwitch && !isWholePeriod && counts === undefined) return undefined
  // A switch of products is labeled with the count at the time of the order, not of the switch.
  const [next] = items
    .filter((other) => (other.start_timestamp ?? '') > start && countsOf(other)?.from !== undefined)
    .sort((a, b) => String(a.start_timestamp).localeCompare(String(b.start_timestamp)))
  return (next && countsOf(next)?.from) ?? counts?.to ?? current
}
