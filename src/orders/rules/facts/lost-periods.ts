/**
 * Tracks which orders are in doubt after the database was restored from a backup.
 * It does no I/O, and only adds to the order's `facts` in memory.
 *
 * Suppose that the backup is from 10:00, and the database failed at 10:20. The commits of that *lost period* are
 * gone, which endangers two kinds of order:
 *
 * - A payment of 10:05 names order 7. The app has lost that order, and may have given the id 7 to another since.
 * - A sale that was paid before 10:20 may have been fulfilled in the period, and would be fulfilled again.
 *
 * Such an order is held, and its facts record a *doubted time* within the period. A database that was only moved
 * to another server can look restored too. An operator then confirms that nothing was lost, and a `notLost` fact
 * clears those times.
 */
import type { PaymentKey, Sighting } from './fact-data.ts'
import type { OrderFacts } from './order-facts.ts'

/** The times are milliseconds. */
export type LostPeriod = readonly [from: number, to: number, lacksEvents?: boolean]

/** Whether reconciliation has yet to fetch the providers' events of a lost period. */
export function isRecovering(periods: readonly LostPeriod[]): boolean {
  return periods.some(([_from, _to, lacksEvents]) => lacksEvents)
}

/** The order's doubted times that are not cleared yet. */
export function doubtedTimes(facts: OrderFacts): number[] {
  const notLost = facts.all('notLost').flatMap(({ data }) => data.times)
  const ofPayments = [...facts.all('captured'), ...facts.all('attempt')].flatMap(({ data }) =>
    doubtedTimesOf(data),
  )
  const ofSale = facts.last('hold')?.doubtedTimes ?? []
  return [...ofPayments, ...ofSale].filter((ms) => !notLost.includes(ms))
}

/** Whether any report of the payment (a *sighting*) has a doubted time that is not cleared yet. */
export function isFromLostPeriod(facts: OrderFacts, key: PaymentKey): boolean {
  return facts
    .sightings(key)
    .flatMap(doubtedTimesOf)
    .some((ms) => doubtedTimes(facts).includes(ms))
}

/** When the payment was made, if that is in a lost period, and when it may have succeeded in one. */
function doubtedTimesOf(sighting: Sighting): number[] {
  const { madeMs, doubtedTimes: timesOfSuccess = [] } = sighting
  const wasMadeInLostPeriod = sighting.isFromLostPeriod && madeMs !== undefined
  return [...(wasMadeInLostPeriod ? [madeMs] : []), ...timesOfSuccess]
}

/**
 * The doubted times of a sale that was paid at `paidMs`: the end of each lost period since then. Even a sale of
 * 09:00 is in doubt, because its event may still have been queued at 10:00, and been fulfilled at 10:05.
 */
export function endsOfLostPeriodsAfter(periods: readonly LostPeriod[], paidMs: number): number[] {
  return periods.flatMap(([, to]) => (paidMs <= to ? Math.floor(to) : []))
}

/** Clears these times, and ends the order's hold if it has no other doubted time. */
export function recordNotLost(facts: OrderFacts, times: readonly number[]): void {
  facts.append('notLost', { times })
  const { doubtedTimes: timesOfHold, rowHash = '' } = facts.last('hold') ?? {}

  // A fully refunded order stays held. It has no finding, so no operator has checked it. If its refund failed
  // later, it would otherwise be fulfilled unchecked.
  const isRefunded = facts.captures.length > 0 && facts.captures.every(({ kept }) => kept === 0n)
  if (isRefunded) return

  // A hold with a null reason ends the previous one.
  const isHoldCleared = timesOfHold?.every((ms) => !doubtedTimes(facts).includes(ms))
  if (isHoldCleared) facts.append('hold', { reason: null, rowHash })
}
