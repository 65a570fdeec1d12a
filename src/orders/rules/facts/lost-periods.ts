/**
 * The doubts that a restore casts on an order, and their end. Pure.
 *
 * A restore loses the commits of a period. A payment from that period may be for a lost row whose id a new row has
 * taken. An order that was paid before the period's end may have been fulfilled in it. Both are held, and both record
 * a time within the period. If the database was only moved, an operator dismisses its finding, reconciliation
 * records those times as `notLost`, and both holds end.
 */
import type { PaymentKey, Sighting } from './fact-data.ts'
import type { OrderFacts } from './order-facts.ts'

/** From and to, in milliseconds. */
export type LostPeriod = readonly [number, number]

/** The times of the order's doubts that have not ended. */
export function doubtedTimes(facts: OrderFacts): number[] {
  const cleared = facts.all('notLost').flatMap(({ data }) => data.times)
  const ofPayments = [...facts.all('captured'), ...facts.all('attempt')].flatMap(({ data }) =>
    timesOf(data),
  )
  const ofSale = facts.last('hold')?.doubtedTimes ?? []
  return [...ofPayments, ...ofSale].filter((ms) => !cleared.includes(ms))
}

/** A debit or an authorization that began earlier counts if it succeeded in the period, because its row may have shipped then. */
export function isFromLostPeriod(facts: OrderFacts, key: PaymentKey): boolean {
  return facts
    .sightings(key)
    .flatMap(timesOf)
    .some((ms) => doubtedTimes(facts).includes(ms))
}

function timesOf(sighting: Sighting): number[] {
  const { madeMs, doubtedTimes: ofSuccess = [] } = sighting
  return [...(sighting.isFromLostPeriod && madeMs !== undefined ? [madeMs] : []), ...ofSuccess]
}

/** A time within each period in which the sale may have been fulfilled. It may have been queued in the backup. */
export function timesOfSale(periods: readonly LostPeriod[], paidMs: number): number[] {
  return periods.flatMap(([, to]) => (paidMs <= to ? Math.floor(to) : []))
}

/**
 * Records that nothing was lost at these times, and ends a sale's hold that had no other reason. A refunded sale
 * keeps it: it had no finding that the operator could check, and would be fulfilled if its refund failed.
 */
export function recordNotLost(facts: OrderFacts, times: readonly number[]): void {
  facts.append('notLost', { times })
  const { doubtedTimes: own, rowHash = '' } = facts.last('hold') ?? {}
  const isGone = facts.captures.length > 0 && facts.captures.every(({ kept }) => kept === 0n)
  if (!isGone && own?.every((ms) => !doubtedTimes(facts).includes(ms)))
    facts.append('hold', { reason: null, rowHash })
}
