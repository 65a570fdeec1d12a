/** Compares a subscription's recorded state with what the provider last stated. Pure. */
import { addUnits, productOf, type Units } from './lines.ts'
import type { Subscription, Terms } from './records.ts'
import { apart, msOf, unequal, type Difference, type StatedLine } from './stated.ts'

/** The states that each of the providers' statuses allows. */
const states = new Map<string | undefined, readonly string[]>([
  ['incomplete', ['pending']],
  ['incomplete_expired', ['expired']],
  ['trialing', ['trialing']],
  ['on_trial', ['trialing']],
  ['active', ['active']],
  ['past_due', ['past_due']],
  ['unpaid', ['unpaid']],
  // Stripe can pause a subscription because its payment has failed.
  ['paused', ['paused', 'unpaid']],
  ['canceled', ['ended']],
  ['expired', ['ended']],
  // Lemon Squeezy's word for a subscription that runs until its end, paid or not. It also hides a pause.
  ['cancelled', ['active', 'past_due', 'paused']],
])

const billStatuses = new Map<string | undefined, readonly string[]>([
  ...['paid', 'completed'].map((each) => [each, ['paid']] as const),
  ...['open', 'pending', 'billed', 'past_due'].map(
    (each) => [each, ['pending', 'failed']] as const,
  ),
  ...['void', 'uncollectible', 'canceled'].map((each) => [each, ['failed', 'waived']] as const),
])

export function subscriptionDifferences(terms: Terms, of: Subscription): Difference[] {
  const { stated, memo, orderId } = of
  // A paused subscription that the provider has ended keeps its paid time.
  const state = of.state === 'paused' && memo.endedAt !== undefined ? 'ended' : of.state
  if (stated === undefined || !memo.items?.some(({ price }) => price !== undefined)) return []
  const { status, pause, endsAt, bills } = stated
  const isAllowed =
    states.get(status)?.includes(state) !== false ||
    // The catalogue decides what paused collection means.
    (pause !== undefined && state === (status === 'paused' ? 'active' : 'paused')) ||
    // A first payment can fail without changing the status.
    (state === 'unpaid' && memo.needsBills === true)
  if (!isAllowed) return unequal('status', state, status)
  if (state === 'ended' || state === 'expired') return []
  const held: Units = new Map()
  for (const { product, quantity, isUsage } of memo.items)
    addUnits(held, product, isUsage === true ? 0 : quantity)
  const returnsTime = status === 'paused' && state !== 'unpaid' && orderId.startsWith('stripe:')
  return [
    ...unequal('pause', memo.pause ?? null, pause ?? null),
    ...unequal('unused time returned', memo.returnsUnusedTime === true, returnsTime),
    ...apart('end', memo.endsAt, endsAt === undefined ? null : msOf(endsAt)),
    ...unequal('items', describe(held), statedItems(terms, of, stated.items ?? []) || undefined),
    ...(memo.bills ?? []).flatMap(({ id, status: recorded }) =>
      billStatuses.get(bills?.[id])?.includes(recorded) === false
        ? unequal(`bill ${id}`, recorded, bills?.[id])
        : [],
    ),
  ]
}

/** The listed products among these items, in words that are equal if the units are. */
export function statedItems(
  terms: Terms,
  { memo }: Subscription,
  items: readonly StatedLine[],
): string {
  const { items: known = [], keys = {} } = memo
  const stated: Units = new Map()
  for (const { ids: given = [], quantity, isUsage } of items) {
    const ids = given.flatMap((id) => (id === null ? [] : [id, keys[id] ?? id]))
    // The catalogue may have changed since, so the product that billing found for the same id comes first.
    const product =
      known.find(({ price = '' }) => ids.includes(price))?.product ??
      productOf(terms, { ids })?.name
    if (product !== undefined) addUnits(stated, product, isUsage === true ? 0 : Number(quantity))
  }
  return describe(stated)
}

function describe(units: Units): string {
  return [...units]
    .map(([name, quantity]) => `${name} × ${quantity}`)
    .sort()
    .join(' and ')
}
