/**
 * Says where and when a provider's report about a payment came from. A report is either a webhook, or a fetch of
 * the payment from the provider's API.
 *
 * A *lost period* is the time between a backup and the failure after which the database was restored from it.
 */
import type { EventMeta } from '../../../engine/workflow/events/event.ts'
import type { Sighting } from './fact-data.ts'
import type { LostPeriod } from './lost-periods.ts'

/** Where a payment's report came from. */
export interface Origin {
  readonly event: Pick<EventMeta, 'receivedAt' | 'occurredAt'>
  readonly sourceId: number
  /** True for a fetch, and false for a webhook. */
  readonly isFetched: boolean
  /** The connected account that has the payment. Undefined for the source's own account. */
  readonly account?: string | undefined
  readonly lostPeriods?: readonly LostPeriod[]
}

/**
 * When the reported change happened. A fetch does not say, so the time of its receipt stands in. Undefined for
 * the report of an operator's repair, whose time is zero.
 */
export function timeOf({ event, isFetched }: Origin): number | undefined {
  const providerTime = isFetched ? null : event.occurredAt
  return (providerTime ?? event.receivedAt).getTime() || undefined
}

/** Where and when the payment was made (a *sighting*), and whether that time is in a lost period. */
export function sightingOf(origin: Origin, at: Date | undefined): Sighting {
  const { account, lostPeriods = [] } = origin
  const madeMs = at?.getTime() ?? timeOf(origin)
  const isLost = lostPeriods.some(([from, to]) => madeMs && madeMs >= from && madeMs <= to)
  return {
    ...(account !== undefined && { account }),
    ...(madeMs !== undefined && { madeMs }),
    ...(isLost && { isFromLostPeriod: true }),
  }
}
